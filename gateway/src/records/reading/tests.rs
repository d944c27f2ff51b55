//! Orders and cursors.
//!
//! Owns: page contents and cursors.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/design/gateway.md#records.

use super::*;

fn found(time: i64, partition: u32, offset: u64) -> Found {
    Found {
        time,
        partition: PartitionId::new(partition),
        offset: Offset::new(offset),
        shown: String::new(),
    }
}

#[test]
fn records_of_a_partition_keep_their_order_whatever_their_times() {
    let mut all = vec![found(5, 0, 1), found(1, 0, 2), found(3, 1, 7)];
    all.sort_by_key(|one| one.time);
    let order: Vec<_> = in_order(all)
        .iter()
        .map(|one| (one.partition.get(), one.offset.get()))
        .collect();
    assert_eq!(order, [(0, 1), (1, 7), (0, 2)]);
}

#[test]
fn a_cursor_is_read_as_it_was_written() {
    let cursor = parse("0:42,7:0").unwrap();
    assert_eq!(write(&cursor), "0:42,7:0");
    for wrong in [
        "",
        "0",
        "0:",
        "0:-1",
        "x:1",
        "0:99999999999999999999",
        "0:9223372036854775808",
    ] {
        assert!(parse(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn no_text_is_too_strange_for_what_takes_it_apart() {
    let mut prng = model::prng::Prng::new(7);
    let letters = b"0123456789:,-+@%=&*?./Tdhms \xff";
    for _ in 0..20_000 {
        let length = prng.below(24);
        let text: Vec<u8> = (0..length)
            .filter_map(|_| {
                letters
                    .get(usize::try_from(prng.below(30)).unwrap_or(0))
                    .copied()
            })
            .collect();
        let text = String::from_utf8_lossy(&text);
        drop(parse(&text));
        drop(places::parse(&text));
        drop(crate::query::Query::parse(&text, &["0"]));
        drop(crate::query::decode_path(&text));
    }
}
