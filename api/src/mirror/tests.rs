//! Tests of planning runs.
//!
//! Owns: gaps, epochs, and the leftovers of Kafka's cleaner.
//! Never: uses a log.
//! Invariants: none.
//! Source: ADR-0031.

use model::batch::{BatchProducer, NewRecord, Outcome, hollow};
use model::ids::{ProducerEpoch, ProducerId};

use super::*;

fn stamped(mut batch: BytesMut, base: u64, epoch: u32) -> BytesMut {
    stamp_offset_epoch(&mut batch, Offset::new(base), LeaderEpoch::new(epoch));
    batch
}

fn record(base: u64, epoch: u32) -> BytesMut {
    let mut builder = BatchBuilder::new(1);
    builder.push(&NewRecord::value(1, b"v")).unwrap();
    stamped(builder.build(), base, epoch)
}

/// First offset, end and epoch of each run.
fn planned(at: u64, batches: &[BytesMut]) -> Result<Vec<(u64, u64, Option<u32>)>, PlanError> {
    let outline = |run: &Run| (run.at.get(), run.end.get(), run.epoch.map(LeaderEpoch::get));
    Ok(plan(Offset::new(at), &batches.concat())?
        .iter()
        .map(outline)
        .collect())
}

#[test]
fn a_gap_belongs_to_the_epoch_before_it() {
    let runs = planned(2, &[record(5, 1), record(7, 1), record(20, 4)]);
    assert_eq!(
        runs.unwrap(),
        [(2, 5, None), (5, 20, Some(1)), (20, 21, Some(4))]
    );
}

#[test]
fn a_run_has_a_bounded_number_of_batches() {
    let most = RUN_BATCHES_MAX as u64;
    let batches: Vec<_> = (0..=most).map(|at| record(at, 0)).collect();
    assert_eq!(
        planned(0, &batches).unwrap(),
        [(0, most, Some(0)), (most, most + 1, Some(0))]
    );
}

#[test]
fn only_an_empty_batch_may_overlap_the_log() {
    let empty = stamped(BatchBuilder::new(-1).reaching(9).build(), 0, 0);
    assert_eq!(planned(4, &[empty]).unwrap(), [(4, 10, None)]);
    assert!(matches!(
        planned(4, &[record(3, 0)]),
        Err(PlanError::Overlap { .. })
    ));
}

#[test]
fn damaged_batches_and_absurd_offsets_are_refused() {
    let mut damaged = record(0, 0);
    *damaged.last_mut().unwrap() ^= 1;
    assert!(matches!(
        planned(0, &[damaged]),
        Err(PlanError::Batch(BatchError::BadCrc { .. }))
    ));
    assert!(matches!(
        planned(0, &[record(1 << 60, 0)]),
        Err(PlanError::TooFar(_))
    ));
}

#[test]
fn leftovers_of_the_cleaner_open_no_transaction() {
    let (id, epoch) = (ProducerId::new(7), ProducerEpoch::new(0));
    let producer = BatchProducer {
        id,
        epoch,
        base_sequence: None,
    };
    let emptied = BatchBuilder::new(1)
        .producer(producer)
        .transactional()
        .reaching(0)
        .build();
    let marker = Marker {
        outcome: Outcome::Committed,
        coordinator_epoch: 0,
    };
    let bytes = [
        stamped(emptied, 0, 0),
        stamped(hollow(&marker.build(id, epoch, 1)), 1, 0),
    ]
    .concat();
    let batches = plan(Offset::ZERO, &bytes)
        .unwrap()
        .into_iter()
        .flat_map(Run::into_batches);
    let flags = batches.map(|(_, bytes)| BatchInfo::parse(&bytes).unwrap().is_transactional);
    assert_eq!(Vec::from_iter(flags), [false, false]);
}

#[test]
fn a_compressed_marker_is_refused() {
    let producer = BatchProducer {
        id: ProducerId::new(7),
        epoch: ProducerEpoch::new(0),
        base_sequence: None,
    };
    let marker = |codec| {
        let mut builder = BatchBuilder::new(1)
            .producer(producer)
            .transactional()
            .control()
            .compression(codec);
        builder
            .push(&NewRecord::keyed(1, &[0; 4], &[0; 4_096]))
            .unwrap();
        planned(0, &[stamped(builder.build(), 0, 0)])
    };
    assert_eq!(marker(Compression::None).unwrap(), [(0, 1, Some(0))]);
    assert_eq!(
        marker(Compression::Zstd),
        Err(BatchError::Inconsistent("a control batch is compressed").into())
    );
}

#[test]
fn a_carrier_is_a_gap_and_a_copy_is_an_ordinary_record() {
    let carrier = model::batch::parked::carrier(Offset::new(3), Offset::new(9), LeaderEpoch::ZERO);
    let mut copy = record(9, 0);
    stamp_stage(&mut copy, Stage::Published);
    let runs = plan(Offset::new(3), &[carrier, copy].concat()).unwrap();
    let batches = runs.into_iter().flat_map(Run::into_batches);
    let outline = batches.map(|(info, _)| (info.end_offset().get(), info.records, info.stage));
    let expected = [(9, 0, Stage::Ordinary), (10, 1, Stage::Ordinary)];
    assert_eq!(outline.collect::<Vec<_>>(), expected);
}
