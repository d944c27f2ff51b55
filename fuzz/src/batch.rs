//! Record batches from a client or from a file.
//!
//! Owns: the promises of `model::batch` about arbitrary bytes.
//! Never: reads a file or a clock.
//! Invariants: no panic; a view never reaches beyond the bytes; stamping keeps a valid batch valid.
//! Source: docs/design/testing.md#fuzzing, docs/design/kafka.md#validation.

use model::batch::{
    BatchInfo, Batches, HEADER_BYTES, KeyRule, Marker, Records, Retained, Stage, batch_len,
    check_outline, deep_check, parked, stamp_log_append_time, stamp_offset_epoch,
};
use model::instructions::{Instructions, Wait};
use model::offset::{LeaderEpoch, Offset};

/// Payloads above this are not decompressed, to keep runs short.
const PAYLOAD_BYTES_MAX: usize = 4 * 1024;

/// Reads the input as batches, as it is and with the CRC of the first one made right.
///
/// # Panics
/// If an invariant of `model::batch` is violated.
pub fn run(data: &[u8]) {
    read(data);
    if let Some(repaired) = with_right_crc(data) {
        read(&repaired);
    }
}

/// A data core asserts that the runs of a mirror are dense.
fn mirror(data: &[u8]) {
    let mut end = Offset::ZERO;
    for run in api::mirror::plan(end, data).unwrap_or_default() {
        assert_eq!(run.at(), end);
        for (info, batch) in run.into_batches() {
            assert_eq!(BatchInfo::parse(&batch), Ok(info));
            assert_eq!(info.base_offset, end);
            end = info.end_offset();
        }
    }
}

fn read(data: &[u8]) {
    mirror(data);
    let mut taken = 0;
    for item in Batches::new(data) {
        let Ok((info, batch)) = item else { break };
        assert_eq!(
            info.len(),
            batch.len(),
            "a batch is as long as its view says"
        );
        assert_eq!(batch_len(batch), Some(batch.len()));
        assert_eq!(
            BatchInfo::parse_header(batch),
            Ok(info),
            "both parsers agree"
        );
        taken += batch.len();
        assert!(taken <= data.len(), "batches lie inside the input");
        walk(batch, &info);
        delays(batch, &info);
        stamp(batch, &info);
    }
    if let Ok(info) = BatchInfo::parse_header(data) {
        walk(data, &info);
    }
}

/// Instructions come from clients, and notes from a file.
fn delays(batch: &[u8], info: &BatchInfo) {
    if info.len() > HEADER_BYTES + PAYLOAD_BYTES_MAX {
        return;
    }
    let _is_understood = broker::delay::note::is_understood(batch, info);
    let mut scratch = Vec::new();
    if let Ok(Retained::Some(rest)) = parked::visible(batch, info, Offset::ZERO, &mut scratch) {
        assert_eq!(
            BatchInfo::parse(&rest).map(|rest| rest.stage),
            Ok(Stage::Ordinary)
        );
    }
    let records = Records::open(batch, info, &mut scratch)
        .into_iter()
        .flatten();
    for record in records.map_while(Result::ok) {
        let wanted = Instructions::parse(record.headers).unwrap_or_default();
        let (arrival, after) = (info.max_timestamp, record.timestamp(info));
        if let Some(Wait::Repeating(schedule)) = wanted.wait(arrival) {
            let next = schedule.next(arrival, after);
            let count = schedule
                .between(arrival, after, next)
                .map_or(0, |all| all.count);
            assert!(count <= 1, "no occurrence lies before the next one");
        }
    }
}

fn walk(batch: &[u8], info: &BatchInfo) {
    if info.len() > HEADER_BYTES + PAYLOAD_BYTES_MAX {
        return;
    }
    let mut scratch = Vec::new();
    let mut seen = 0_u32;
    let payload = batch.get(HEADER_BYTES..info.len()).unwrap_or_default();
    let outline = check_outline(info.compression, payload);
    let Ok(records) = Records::open(batch, info, &mut scratch) else {
        return;
    };
    assert!(
        outline.is_ok() || payload.is_empty(),
        "what decompresses has the outline of its codec"
    );
    let mut is_whole = true;
    for record in records {
        let Ok(record) = record else {
            is_whole = false;
            break;
        };
        assert!(
            record.offset_delta <= info.last_offset_delta,
            "offsets lie inside the batch"
        );
        let headers = record.headers.len();
        assert_eq!(record.headers.count(), headers, "headers are all there");
        seen += 1;
    }
    if is_whole {
        assert_eq!(seen, info.records, "a walk without error saw every record");
    }
    let checked = deep_check(batch, info, KeyRule::Required);
    assert_eq!(
        checked.is_ok(),
        is_whole,
        "the deep check and the walk agree"
    );
    // The outcome may be any; it must not panic.
    let _outcome = Marker::read(batch, info);
}

fn stamp(batch: &[u8], before: &BatchInfo) {
    let mut stamped = batch.to_vec();
    stamp_offset_epoch(&mut stamped, Offset::new(1_000), LeaderEpoch::new(7));
    stamp_log_append_time(&mut stamped, 1_700_000_000_000);
    let after = BatchInfo::parse(&stamped).expect("a valid batch stays valid");
    let expected = BatchInfo {
        base_offset: Offset::new(1_000),
        leader_epoch: Some(LeaderEpoch::new(7)),
        is_log_append_time: true,
        max_timestamp: 1_700_000_000_000,
        crc: after.crc,
        ..*before
    };
    assert_eq!(after, expected, "stamping changes nothing else");
}

fn with_right_crc(data: &[u8]) -> Option<Vec<u8>> {
    let total = batch_len(data)?;
    let mut bytes = data.to_vec();
    let covered = bytes.get(21..total)?;
    let crc = crc32c::crc32c(covered);
    bytes.get_mut(17..21)?.copy_from_slice(&crc.to_be_bytes());
    Some(bytes)
}
