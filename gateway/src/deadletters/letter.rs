//! One dead letter, as its headers describe it.
//!
//! Owns: the names of these headers, and the copy that a replay appends.
//! Never: trusts them: whoever may write to the topic can forge a dead letter.
//! Invariants: every text is bounded; of two headers with one name the last counts, because the broker adds its own at the end.
//! Source: docs/design/gateway.md#dead-letters; KIP-1191.

use std::str::from_utf8;

use model::batch::{BatchBuilder, BatchInfo, NewRecord, Record, Records};
use model::ids::PartitionId;
use model::offset::Offset;
use serde_json::json;

use crate::records::Ready;

/// The longest name of a topic or group that is believed.
const NAME_BYTES_MAX: usize = 1_024;

/// Headers that describe an earlier delivery, or that would keep a copy from being delivered.
const LEFT_OUT: [&str; 9] = [
    "__dlq.errors.",
    "rmq-dlq-",
    "rmq-id",
    "rmq-replayed-from",
    "rmq-parked-at",
    "rmq-pass",
    "rmq-missed",
    "rmq-schedule",
    "rmq-expire-at",
];

/// The record that a queue gave up.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Origin {
    pub(super) topic: String,
    pub(super) group: String,
    pub(super) partition: PartitionId,
    pub(super) offset: Offset,
}

/// A record of a dead-letter topic.
pub(super) struct Letter {
    pub(super) partition: PartitionId,
    pub(super) offset: Offset,
    pub(super) time: i64,
    /// It was neither replayed nor purged.
    pub(super) is_open: bool,
    pub(super) origin: Option<Origin>,
    /// `rejected`, `attempts`, `expired` or `unknown`.
    pub(super) reason: String,
    /// As JSON, if it is to be shown.
    pub(super) shown: String,
    /// Its record, if it is to be replayed.
    pub(super) copy: Option<Ready>,
}

fn header<'r>(record: &Record<'r>, name: &str) -> Option<&'r str> {
    let (_, value) = record
        .headers
        .filter(|(own, _)| *own == name.as_bytes())
        .last()?;
    from_utf8(value?).ok()
}

impl Origin {
    fn of(record: &Record<'_>) -> Option<Self> {
        let name = |name| header(record, name).filter(|text| text.len() <= NAME_BYTES_MAX);
        let offset = header(record, "__dlq.errors.offset")?.parse().ok();
        Some(Self {
            topic: name("__dlq.errors.topic")?.to_owned(),
            group: name("__dlq.errors.group")?.to_owned(),
            partition: PartitionId::new(header(record, "__dlq.errors.partition")?.parse().ok()?),
            offset: Offset::new(offset.filter(|offset| *offset < Offset::MAX.get())?),
        })
    }
}

impl Letter {
    pub(super) fn of(partition: PartitionId, record: &Record<'_>, batch: &BatchInfo) -> Self {
        let reason = header(record, "rmq-dlq-reason");
        let reason = reason.filter(|word| ["rejected", "attempts", "expired"].contains(word));
        Self {
            partition,
            offset: record.offset(batch),
            time: record.timestamp(batch),
            is_open: true,
            origin: Origin::of(record),
            reason: reason.unwrap_or("unknown").to_owned(),
            shown: String::new(),
            copy: None,
        }
    }

    /// The fields that it has besides those of any record, without braces.
    pub(super) fn fields(&self, record: &Record<'_>) -> String {
        let origin = self.origin.as_ref().map(|origin| {
            json!({ "topic": origin.topic, "group": origin.group, "partition": origin.partition.get(), "offset": origin.offset.get() })
        });
        let deliveries = header(record, "__dlq.errors.delivery.count");
        format!(
            r#""letter":"{}@{}","open":{},"origin":{},"reason":"{}","message":{},"client":{},"deliveries":{}"#,
            self.partition,
            self.offset,
            self.is_open,
            json!(origin),
            self.reason,
            json!(header(record, "__dlq.errors.message")),
            json!(header(record, "rmq-dlq-client")),
            json!(deliveries.and_then(|count| count.parse::<u16>().ok())),
        )
    }

    /// Its record for an append, with a header that names the dead letter.
    pub(super) fn copy(&self, record: &Record<'_>, topic: &str) -> Ready {
        let is_own = |name: &str| {
            LEFT_OUT
                .iter()
                .any(|own| name == *own || own.ends_with(['.', '-']) && name.starts_with(own))
        };
        let headers = record.headers.map(|(name, value)| {
            (
                String::from_utf8_lossy(name).into_owned(),
                value.map(<[u8]>::to_vec),
            )
        });
        let place = format!("{topic}/{}@{}", self.partition, self.offset);
        let mark = ("rmq-replayed-from".to_owned(), Some(place.into_bytes()));
        Ready {
            partition: PartitionId::new(0),
            key: record.key.map(<[u8]>::to_vec),
            value: record.value.map(<[u8]>::to_vec),
            headers: headers
                .filter(|(name, _)| !is_own(name))
                .chain([mark])
                .collect(),
        }
    }
}

/// Reads `0@17`.
pub(super) fn place(text: &str) -> Option<(PartitionId, Offset)> {
    let (partition, offset) = text.split_once('@')?;
    let offset = offset
        .parse()
        .ok()
        .filter(|offset| *offset < Offset::MAX.get())?;
    Some((
        PartitionId::new(partition.parse().ok()?),
        Offset::new(offset),
    ))
}

/// For the fuzzer: reads lines as the values of the headers of a dead letter.
///
/// # Panics
/// If its fields are not JSON.
pub(crate) fn check(lines: &[u8]) {
    let names = [
        "topic",
        "group",
        "partition",
        "offset",
        "delivery.count",
        "message",
    ];
    let names = names.map(|name| format!("__dlq.errors.{name}"));
    let values = lines.split(|byte| *byte == b'\n').map(Some);
    let headers: Vec<_> = names.iter().map(String::as_bytes).zip(values).collect();
    let mut builder = BatchBuilder::new(0);
    builder
        .push(&NewRecord {
            headers: &headers,
            ..NewRecord::keyed(0, b"k", b"v")
        })
        .ok();
    let (batch, mut scratch) = (builder.build(), Vec::new());
    let Ok(info) = BatchInfo::parse(&batch) else {
        return;
    };
    let records = Records::open_within(&batch, &info, &mut scratch, 1 << 20);
    for record in records.into_iter().flatten().flatten() {
        let letter = Letter::of(PartitionId::new(0), &record, &info);
        let text = format!("{{{}}}", letter.fields(&record));
        assert!(
            serde_json::from_str::<serde_json::Value>(&text).is_ok(),
            "a dead letter is shown as JSON"
        );
        assert_eq!(
            letter.copy(&record, "t").headers.len(),
            1,
            "a copy loses these headers"
        );
    }
    place(from_utf8(lines).unwrap_or_default());
}
