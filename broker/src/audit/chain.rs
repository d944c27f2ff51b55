//! The records of the audit log.
//!
//! Owns: their text, and the end of the chain.
//! Never: continues a chain that contradicts the head in the metadata: the contradiction must stay visible.
//! Invariants: `seq` begins at zero and rises by one; a record is one line.
//! Source: docs/audit.md#a-record.

use api::audit::AuditEntry;
use crypto::signature::{SigningKey, sha256};
use model::ids::BrokerId;
use model::time::Timestamp;
use model::time::words::date_text;
use serde_json::{Value, json};

/// The signature of a head covers everything before this text.
pub(super) const SIGNATURE: &str = r#","signature":""#;
/// The action of a head.
pub(super) const HEAD: &str = "HEAD";

/// The end of a chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chain {
    broker: BrokerId,
    next: u64,
    /// The hash of the last record; empty before the first.
    hash: String,
    /// The `seq` of the last head.
    head: Option<u64>,
    /// The first record of this process. It vouches for nothing before that.
    started: u64,
}

impl Chain {
    /// Continues after the last record of the topic, or after the head of the metadata if the topic
    /// does not go further.
    #[must_use]
    pub fn resume(broker: BrokerId, last: Option<&[u8]>, head: Option<&str>) -> Self {
        let place = |record: &[u8]| {
            let fields: Value = serde_json::from_slice(record).ok()?;
            // Half of the range leaves room to count on from a forged number.
            let seq = fields["seq"].as_u64().filter(|seq| *seq < u64::MAX / 2)?;
            Some((seq, sha256(record)))
        };
        let head = head.map(str::as_bytes).and_then(place);
        let head_seq = head.as_ref().map(|(seq, _)| *seq);
        let last = last
            .and_then(place)
            .filter(|(seq, _)| Some(*seq) > head_seq);
        let (next, hash) = last
            .or(head)
            .map(|(seq, hash)| (seq + 1, hash))
            .unwrap_or_default();
        debug_assert!(
            head_seq < Some(next),
            "the chain continues behind the known head"
        );
        Self {
            broker,
            next,
            hash,
            head: head_seq,
            started: next,
        }
    }

    /// The number of records behind the last head.
    #[must_use]
    pub fn unsigned(&self) -> u64 {
        self.next - self.head.map_or(0, |head| head + 1)
    }

    /// Adds an event and returns its record.
    pub fn record(&mut self, entry: &AuditEntry) -> String {
        let event = &entry.event;
        debug_assert_ne!(event.action, HEAD, "no event passes for a head");
        let fields = [
            ("principal", json!(event.principal)),
            ("address", json!(event.address.to_string())),
            ("action", json!(event.action)),
            ("resource", json!(event.resource)),
            ("result", json!(event.result.name())),
            ("rule", json!(event.rule)),
            ("detail", json!(entry.detail)),
            ("count", json!(entry.count)),
        ];
        self.link(self.unclosed(entry.time, &fields) + "}")
    }

    /// Adds a signed head and returns its record.
    pub fn sign(&mut self, time: Timestamp, cluster: &str, key: &SigningKey) -> String {
        debug_assert!(
            self.head.is_none_or(|head| head < self.next),
            "a head follows the previous head"
        );
        debug_assert!(
            self.started <= self.next,
            "a head is a record of its own process"
        );
        let fields = [
            ("action", json!(HEAD)),
            ("cluster", json!(cluster)),
            ("prev_head", json!(self.head)),
            ("started", json!(self.started)),
        ];
        let signed = self.unclosed(time, &fields);
        let signature = key.sign(signed.as_bytes());
        self.head = Some(self.next);
        self.link(format!("{signed}{SIGNATURE}{signature}\"}}"))
    }

    /// The text is put together by hand because people read the fields in this order.
    fn unclosed(&self, time: Timestamp, fields: &[(&str, Value)]) -> String {
        let Self {
            broker, next, hash, ..
        } = self;
        debug_assert_eq!(
            hash.is_empty(),
            *next == 0,
            "every record but the first names the one before"
        );
        debug_assert!(
            fields
                .iter()
                .all(|(key, _)| !matches!(*key, "v" | "seq" | "time" | "broker" | "prev")),
            "no field hides one of the chain"
        );
        let time = date_text(time.as_millis());
        let fields: String = fields
            .iter()
            .map(|(key, value)| format!(r#""{key}":{value},"#))
            .collect();
        format!(r#"{{"v":1,"seq":{next},"time":"{time}","broker":{broker},{fields}"prev":"{hash}""#)
    }

    fn link(&mut self, record: String) -> String {
        debug_assert!(!record.contains('\n'), "an export has a record per line");
        debug_assert!(record.ends_with('}'), "the hash covers the closed record");
        debug_assert_eq!(
            record.contains(SIGNATURE),
            self.head == Some(self.next),
            "heads are signed, and no text of an event looks so"
        );
        self.next += 1;
        self.hash = sha256(record.as_bytes());
        record
    }
}
