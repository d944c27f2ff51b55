//! Tests of the append rules: order of judgement, edges of sizes and times.

use api::error::AppendError;
use api::partition::{HeaderFound, Scrutiny};
use bytes::BytesMut;
use model::batch::{BatchBuilder, BatchInfo, Compression, KeyRule, NewRecord};
use model::time::Timestamp;

use super::{AppendRules, Depth, Examined, Judged, TimeRule};

const NOW: i64 = 1_000_000;
const LOOK: Scrutiny = Scrutiny::Records(1 << 20);

fn rules() -> AppendRules {
    AppendRules {
        batch_bytes_max: 1_000,
        segment_bytes: 2_000,
        time: TimeRule::CreateTime {
            before_max_ms: 100,
            after_max_ms: 50,
        },
        keys: KeyRule::Optional,
        depth: Depth::Uncompressed,
        packing: None,
        schemas: None,
    }
}

fn batch(times: &[i64], compression: Compression) -> BytesMut {
    let mut builder = BatchBuilder::new(times[0]).compression(compression);
    for time in times {
        builder.push(&NewRecord::value(*time, b"value")).unwrap();
    }
    builder.build()
}

fn judge(rules: AppendRules, batch: &[u8]) -> Result<(), AppendError> {
    judge_within(rules, batch, 1 << 20)
}

fn judge_within(rules: AppendRules, batch: &[u8], bytes_max: usize) -> Result<(), AppendError> {
    let info = BatchInfo::parse(batch).unwrap();
    let examined = Examined {
        batch,
        info: &info,
        bytes_max,
        scrutiny: Scrutiny::Header,
    };
    let judged = rules.check(examined, Timestamp::from_millis(NOW));
    judged.map(drop)
}

/// The verdict on a batch of records at these times whose header claims another largest one.
fn judge_claim(
    scrutiny: Scrutiny,
    (times, compression): (&[i64], Compression),
    claimed: i64,
) -> Result<Judged, AppendError> {
    let batch = batch(times, compression);
    let info = BatchInfo {
        max_timestamp: claimed,
        ..BatchInfo::parse(&batch).unwrap()
    };
    let examined = Examined {
        batch: &batch,
        info: &info,
        bytes_max: 1 << 20,
        scrutiny,
    };
    rules().check(examined, Timestamp::from_millis(NOW))
}

fn outside(timestamp: i64, records: &[u32]) -> Result<(), AppendError> {
    let records = records.to_vec();
    Err(AppendError::InvalidTimestamp { timestamp, records })
}

#[test]
fn a_batch_as_large_as_the_limit_is_accepted_and_one_byte_more_is_not() {
    let batch = batch(&[NOW], Compression::None);
    let bytes = u32::try_from(batch.len()).unwrap();
    let limited = |limit| AppendRules {
        batch_bytes_max: limit,
        ..rules()
    };
    assert_eq!(judge(limited(bytes), &batch), Ok(()));
    let limit = bytes - 1;
    assert_eq!(
        judge(limited(limit), &batch),
        Err(AppendError::TooLarge { bytes, limit })
    );
    let small = AppendRules {
        segment_bytes: u64::from(limit),
        ..rules()
    };
    assert_eq!(
        judge(small, &batch),
        Err(AppendError::LargerThanSegment { bytes })
    );
}

#[test]
fn every_record_of_a_plain_batch_must_be_in_time() {
    assert_eq!(
        judge(rules(), &batch(&[NOW - 100, NOW + 50], Compression::None)),
        Ok(())
    );
    let old = batch(&[NOW, NOW - 101, -1], Compression::None);
    assert_eq!(judge(rules(), &old), outside(NOW - 101, &[1]));
    let young = batch(&[NOW + 51, NOW, NOW + 52], Compression::None);
    assert_eq!(judge(rules(), &young), outside(NOW + 52, &[0, 2]));
    let compressed = batch(&[NOW, NOW + 51], Compression::Lz4);
    assert_eq!(judge(rules(), &compressed), outside(NOW + 51, &[1]));
    assert_eq!(
        judge_within(rules(), &compressed, 0),
        outside(NOW + 51, &[]),
        "by its header where the records have no room"
    );
}

#[test]
fn the_time_of_records_is_found_whatever_their_header_claims() {
    let times = &[NOW - 1, NOW, -1][..];
    for claimed in [NOW + 51, NOW - 200, 0, -1, i64::MAX, i64::MIN] {
        let latest = NOW;
        let plain = judge_claim(Scrutiny::Header, (times, Compression::None), claimed);
        let header = HeaderFound::Believed;
        assert_eq!(
            plain,
            Ok(Judged {
                latest,
                header,
                has_instructions: false
            }),
            "plain {claimed}"
        );
        for compression in [Compression::Gzip, Compression::Zstd] {
            let looked = judge_claim(LOOK, (times, compression), claimed);
            let header = HeaderFound::Corrected;
            assert_eq!(
                looked,
                Ok(Judged {
                    latest,
                    header,
                    has_instructions: false
                }),
                "{claimed}"
            );
        }
    }
    let header = HeaderFound::Right;
    let latest = NOW;
    let looked = judge_claim(LOOK, (times, Compression::Lz4), NOW);
    assert_eq!(
        looked,
        Ok(Judged {
            latest,
            header,
            has_instructions: false
        })
    );
}

#[test]
fn a_believed_header_refuses_nothing_and_is_no_older_than_its_first_record() {
    let times = &[NOW - 1, NOW][..];
    let believe = |claimed| judge_claim(Scrutiny::Header, (times, Compression::Lz4), claimed);
    let judged = |latest, header| {
        Ok(Judged {
            latest,
            header,
            has_instructions: false,
        })
    };
    assert_eq!(believe(NOW), judged(NOW, HeaderFound::Believed));
    assert_eq!(believe(-1), judged(NOW - 1, HeaderFound::Believed));
    assert_eq!(
        believe(NOW + 51),
        judged(NOW, HeaderFound::Corrected),
        "its records are in time"
    );
}

#[test]
fn a_look_that_nothing_demands_ends_where_it_would_take_long() {
    let zeros = vec![0; 10_000];
    let mut builder = BatchBuilder::new(NOW).compression(Compression::Zstd);
    builder.push(&NewRecord::value(NOW, &zeros)).unwrap();
    let batch = builder.build();
    let info = BatchInfo::parse(&batch).unwrap();
    for (bytes, header) in [
        (10_000, HeaderFound::Believed),
        (10_100, HeaderFound::Right),
    ] {
        let examined = Examined {
            batch: &batch,
            info: &info,
            bytes_max: 0,
            scrutiny: Scrutiny::Records(bytes),
        };
        let judged = rules().check(examined, Timestamp::from_millis(NOW));
        let latest = NOW;
        assert_eq!(
            judged,
            Ok(Judged {
                latest,
                header,
                has_instructions: false
            })
        );
    }
}

#[test]
fn records_are_decompressed_no_further_than_allowed() {
    let inspecting = AppendRules {
        batch_bytes_max: 1 << 20,
        segment_bytes: 1 << 20,
        depth: Depth::All,
        ..rules()
    };
    let zeros = vec![0; 200_000];
    for compression in Compression::ALL {
        if compression == Compression::None {
            continue;
        }
        let mut builder = BatchBuilder::new(NOW).compression(compression);
        builder.push(&NewRecord::value(NOW, &zeros)).unwrap();
        let bomb = builder.build();
        assert!(bomb.len() < 20_000, "{compression:?} shrinks it");
        assert_eq!(judge_within(inspecting, &bomb, 250_000), Ok(()));
        assert!(matches!(
            judge_within(inspecting, &bomb, 150_000),
            Err(AppendError::Batch(_))
        ));
        assert_eq!(
            judge_within(rules_of_size(1 << 20), &bomb, 0),
            Ok(()),
            "what is not looked into needs no room"
        );
    }
}

fn rules_of_size(bytes: u32) -> AppendRules {
    AppendRules {
        batch_bytes_max: bytes,
        segment_bytes: bytes.into(),
        ..rules()
    }
}

#[test]
fn append_time_takes_any_producer_time() {
    let any = AppendRules {
        time: TimeRule::LogAppendTime,
        ..rules()
    };
    assert_eq!(
        judge(any, &batch(&[5, i64::MAX / 2], Compression::None)),
        Ok(())
    );
}

#[test]
fn keys_are_looked_for_in_compressed_batches_too() {
    let keyed = AppendRules {
        keys: KeyRule::Required,
        ..rules()
    };
    for compression in [Compression::None, Compression::Lz4, Compression::Zstd] {
        let mut builder = BatchBuilder::new(NOW).compression(compression);
        builder.push(&NewRecord::keyed(NOW, b"k", b"v")).unwrap();
        builder.push(&NewRecord::value(NOW, b"v")).unwrap();
        assert_eq!(
            judge(keyed, &builder.build()),
            Err(AppendError::KeylessRecords(vec![1]))
        );
    }
}

#[test]
fn control_batches_are_refused() {
    let record = NewRecord::keyed(NOW, b"k", b"v");
    let mut control = BatchBuilder::new(NOW).control();
    control.push(&record).unwrap();
    assert!(matches!(
        judge(rules(), &control.build()),
        Err(AppendError::InvalidRecord(_))
    ));
}
