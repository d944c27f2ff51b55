//! Scans against a plain search for later records.
//!
//! Owns: the cases.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/design/gateway.md#slow-readers.

use model::prng::Prng;

use super::*;

#[test]
fn a_record_is_replaced_exactly_if_its_stretch_has_a_later_one_of_its_key() {
    let mut prng = Prng::new(23);
    for _ in 0..200 {
        let (start, keys) = (prng.below(100), 1 + prng.below(40));
        let range = start..start + prng.below(200);
        // The log has gaps, and records before and behind the stretch. Key 0 stands for none.
        let all = (0..300).map(|offset| (offset, prng.below(keys + 1)));
        let log = Vec::from_iter(all.filter(|(_, key)| *key < keys));
        let mut scan = Scan::new(Offset::new(range.start)..Offset::new(range.end));
        for (offset, key) in &log {
            scan.push(
                Offset::new(*offset),
                (*key > 0).then_some(&key.to_le_bytes()[..]),
            );
        }
        let stretch = scan.finish();
        let inside = Vec::from_iter(log.iter().filter(|(offset, _)| range.contains(offset)));
        let has_later = |one: &(u64, u64)| {
            inside
                .iter()
                .any(|other| other.0 > one.0 && other.1 == one.1)
        };
        let wanted = Vec::from_iter(inside.iter().filter(|one| has_later(one)).map(|one| one.0));
        assert_eq!(
            Vec::from_iter((0..400).filter(|at| stretch.has(*at))),
            wanted
        );
        let ends = wanted.first().zip(wanted.last());
        assert_eq!(
            stretch.within(Offset::ZERO..Offset::MAX),
            ends.map(|(first, last)| (*first, *last, wanted.len() as u64))
        );
    }
}

#[test]
fn a_stretch_ends_where_its_keys_reach_their_bound() {
    let mut scan = Scan::new(Offset::ZERO..Offset::new(1_000));
    for offset in 0..100 {
        scan.push(
            Offset::new(offset.into()),
            Some(&vec![offset % 50; 1 << 20]),
        );
    }
    assert!(scan.is_full());
    assert_eq!(scan.finish().end(), Offset::new(8));
}
