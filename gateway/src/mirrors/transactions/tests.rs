//! Tests of transactions without a marker.
//!
//! Owns: the cases that stop a partition.
//! Never: uses a log.
//! Invariants: none.
//! Source: docs/migration.md#lost-transaction-markers.

use model::batch::{BatchBuilder, BatchProducer, Batches, NewRecord, clear_transaction, hollow};
use model::ids::ProducerEpoch;

use super::*;

fn active(id: u64) -> ActiveProducer {
    ActiveProducer {
        id: ProducerId::new(id),
        epoch: ProducerEpoch::new(0),
        last_sequence: None,
        last_used_ms: 0,
        transaction: Some(offset_of(0)),
        coordinator_epoch: None,
    }
}

#[test]
fn a_transaction_that_ends_without_a_marker_stops_the_copy() {
    let ActiveProducer { id, epoch, .. } = active(7);
    let mut builder = BatchBuilder::new(1)
        .producer(BatchProducer {
            id,
            epoch,
            base_sequence: None,
        })
        .transactional();
    builder.push(&NewRecord::value(1, b"v")).unwrap();
    let record = builder.build();
    let marker = abort_markers(&[active(7)], 1..2, 1).unwrap();
    let mut compacted = record.clone();
    clear_transaction(&mut compacted);
    for leftover in [hollow(&marker), compacted] {
        let mut open = BTreeSet::new();
        let whole = [&record[..], &marker, &hollow(&record), &leftover, &record];
        track(&mut open, &whole.concat()).unwrap();
        assert_eq!(
            track(&mut open, &leftover).unwrap_err().kind,
            MIRROR_STOPPED
        );
    }
}

#[test]
fn a_gap_needs_an_offset_for_each_open_transaction() {
    let open = [active(1), active(2)];
    let markers = abort_markers(&open, 5..7, 1).unwrap();
    let offsets = Batches::new(&markers).map(|batch| batch.unwrap().0.base_offset.get());
    assert_eq!(Vec::from_iter(offsets), [5, 6]);
    assert_eq!(
        abort_markers(&open, 5..6, 1).unwrap_err().kind,
        MIRROR_STOPPED
    );
}
