//! Tests of record filtering with every codec.

use super::*;
use crate::batch::{BatchBuilder, BatchProducer, NewRecord, stamp_offset_epoch};
use crate::ids::{BatchSequence, ProducerEpoch, ProducerId};
use crate::offset::{LeaderEpoch, Offset};

const CODECS: [Compression; 5] = [
    Compression::None,
    Compression::Gzip,
    Compression::Snappy,
    Compression::Lz4,
    Compression::Zstd,
];

/// Ten records with keys 0 to 9, at offset 100.
fn ten(codec: Compression) -> BytesMut {
    let producer = BatchProducer {
        id: ProducerId::new(7),
        epoch: ProducerEpoch::new(3),
        base_sequence: Some(BatchSequence::new(40)),
    };
    let mut builder = BatchBuilder::new(1_000)
        .producer(producer)
        .compression(codec);
    for number in 0..10_u8 {
        let headers: [(&[u8], Option<&[u8]>); 2] = [(b"h", None), (b"h", Some(&[number]))];
        let record = NewRecord {
            timestamp_ms: 1_000 + i64::from(number),
            key: Some(&[number]),
            value: Some(b"value"),
            headers: &headers,
        };
        builder.push(&record).expect("it fits");
    }
    let mut batch = builder.build();
    stamp_offset_epoch(&mut batch, Offset::new(100), LeaderEpoch::new(2));
    batch
}

fn raw_records(batch: &[u8]) -> Vec<(u64, i64, Vec<u8>)> {
    let info = BatchInfo::parse(batch).expect("a whole batch");
    let mut scratch = Vec::new();
    let records = Records::open(batch, &info, &mut scratch).expect("records");
    let one = |record: Record<'_>| {
        let offset = record.offset(&info).get();
        (offset, record.timestamp(&info), record.raw.to_vec())
    };
    records
        .map(|record| one(record.expect("a record")))
        .collect()
}

#[test]
fn records_that_stay_are_the_same_byte_for_byte_and_the_header_says_what_it_said() {
    for codec in CODECS {
        let batch = ten(codec);
        let before = BatchInfo::parse(&batch).expect("a whole batch");
        let is_kept = |key: u8| key == 2 || key == 5;
        let kept = retain(&batch, &before, &mut Vec::new(), |record| {
            is_kept(record.key.expect("a key")[0])
        });
        let Ok(Retained::Some(kept)) = kept else {
            panic!("{codec:?}: {kept:?}")
        };
        let expected: Vec<_> = raw_records(&batch)
            .into_iter()
            .filter(|(offset, ..)| [102, 105].contains(offset))
            .collect();
        assert_eq!(raw_records(&kept), expected, "{codec:?}");
        let after = BatchInfo::parse(&kept).expect("a whole batch");
        let same = BatchInfo {
            bytes: after.bytes,
            crc: after.crc,
            records: 2,
            max_timestamp: 1_005,
            ..before
        };
        assert_eq!(after, same, "{codec:?}");
    }
}

#[test]
fn all_and_none_are_told_apart() {
    for codec in CODECS {
        let batch = ten(codec);
        let info = BatchInfo::parse(&batch).expect("a whole batch");
        let all = retain(&batch, &info, &mut Vec::new(), |_| true);
        assert_eq!(all, Ok(Retained::All));
        let none = retain(&batch, &info, &mut Vec::new(), |_| false);
        assert_eq!(none, Ok(Retained::None));
    }
}

#[test]
fn a_hollow_batch_still_tells_its_producer_and_sequence() {
    for codec in CODECS {
        let batch = ten(codec);
        let before = BatchInfo::parse(&batch).expect("a whole batch");
        let left = hollow(&batch);
        let after = BatchInfo::parse(&left).expect("a whole batch");
        assert!(after.is_empty() && left.len() == HEADER_BYTES);
        assert_eq!(after.producer, before.producer);
        assert_eq!(after.last_offset(), before.last_offset());
        assert_eq!(raw_records(&left), []);
    }
}
