//! Tests of hiding.
//!
//! Owns: mixed batches, stages and carriers.
//! Never: reads a clock.
//! Invariants: none.
//! Source: docs/design/delays.md#hidden-offsets.

use super::*;
use crate::batch::{Compression, Records, stamp_max_timestamp};

fn offsets(batch: &[u8]) -> Vec<u64> {
    let (info, mut scratch) = (BatchInfo::parse(batch).unwrap(), Vec::new());
    let records = Records::open(batch, &info, &mut scratch).unwrap();
    records
        .map(|one| one.unwrap().offset(&info).get())
        .collect()
}

fn parked(delays: &[&str]) -> (BytesMut, BatchInfo) {
    let mut builder = BatchBuilder::new(5).compression(Compression::Lz4);
    for delay in delays {
        let headers = [(&b"rmq-delay"[..], Some(delay.as_bytes()))];
        let record = NewRecord {
            headers: &headers,
            ..NewRecord::value(5, b"v")
        };
        builder.push(&record).unwrap();
    }
    let mut batch = builder.build();
    stamp_max_timestamp(&mut batch, 100);
    stamp_stage(&mut batch, Stage::Parked);
    let info = BatchInfo::parse(&batch).unwrap();
    (batch, info)
}

#[test]
fn a_reader_gets_the_records_that_do_not_wait_at_their_own_offsets() {
    let (batch, info) = parked(&["0", "1s", "0", "1s"]);
    let read = |from| visible(&batch, &info, Offset::new(from), &mut Vec::new()).unwrap();
    let Retained::Some(rest) = read(0) else {
        panic!("two records are in place");
    };
    assert_eq!(offsets(&rest), [0, 2]);
    let rest = BatchInfo::parse(&rest).unwrap();
    assert_eq!((rest.stage, rest.max_timestamp), (Stage::Ordinary, 5));
    assert_eq!(read(3), Retained::None);
}

#[test]
fn no_client_may_send_a_stage() {
    let (mut batch, _) = parked(&["1s"]);
    for stage in [
        Stage::Parked,
        Stage::Published,
        Stage::Note,
        Stage::Ordinary,
    ] {
        stamp_stage(&mut batch, stage);
        let info = BatchInfo::parse(&batch).unwrap();
        assert_eq!(info.stage, stage);
        assert_eq!(info.check_produced().is_ok(), stage == Stage::Ordinary);
    }
}

#[test]
fn a_carrier_ends_with_the_hidden_range_and_holds_nothing_to_deliver() {
    for (from, records) in [(0, vec![]), (1, vec![0]), (7, vec![6])] {
        let batch = carrier(Offset::new(from), Offset::new(8), LeaderEpoch::new(3));
        let info = BatchInfo::parse(&batch).unwrap();
        assert_eq!(offsets(&batch), records);
        assert_eq!(info.end_offset(), Offset::new(8));
        assert_eq!(info.leader_epoch, Some(LeaderEpoch::new(3)));
    }
}
