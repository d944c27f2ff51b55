//! The check of an audit log, with nothing but a public key.
//!
//! Owns: [`Verifier`] and the faults that it names.
//! Never: trusts a record that no signed head follows.
//! Invariants: the first fault is reported; memory grows only with the number of heads.
//! Source: docs/audit.md#prove-that-nothing-was-changed.

use std::collections::BTreeMap;
use std::ops::Range;

use crypto::signature::{PublicKey, sha256};
use serde_json::Value;

use super::chain::{HEAD, SIGNATURE};

/// The first fault in a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The bytes are not a record.
    #[error("record {0} is not an audit record of version 1")]
    Unreadable(u64),
    /// A record has the wrong sequence number.
    #[error("record {expected} is missing or out of order: record {found} stands in its place")]
    Misplaced {
        /// The expected number.
        expected: u64,
        /// The number found.
        found: u64,
    },
    /// The next record holds another hash of it.
    #[error("record {0} was edited, or the hash of it in the next record was")]
    Edited(u64),
    /// A signature does not fit.
    #[error(
        "head {0} is not signed with this key: it was edited, the records before it were rewritten, or the key is another one"
    )]
    Forged(u64),
    /// A signed head is known and the chain has another record in its place.
    #[error("head {0} was replaced: the chain was rewritten")]
    Replaced(u64),
    /// The chain ends before a signed head.
    #[error("the log was cut: records {from} to {head} are missing")]
    Cut {
        /// The first missing record.
        from: u64,
        /// The head that proves it.
        head: u64,
    },
    /// The chain begins behind a signed head.
    #[error(
        "the log begins behind head {0}: it was cut at the front, or audit.retention has passed since that head"
    )]
    BeginsLate(u64),
    /// The chain has no signed head, so it proves nothing.
    #[error("the log has no signed head, so it proves nothing")]
    Unsigned,
}

/// A chain without a fault.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The `seq` of its first record.
    pub first: u64,
    /// The time of its first head. Unlike that of an earlier record, it cannot be forged.
    pub since: String,
    /// The `seq` of its last head.
    pub signed_last: u64,
    /// The number of records after that head.
    pub unsigned: u64,
    /// Records that a start of the broker found after the last head. A crash leaves such records,
    /// and so does a forger.
    pub unproven: Vec<Range<u64>>,
}

/// Checks records one by one, oldest first.
#[derive(Debug)]
pub struct Verifier {
    key: PublicKey,
    /// Hashes of heads that are known from elsewhere and were not met yet.
    awaited: BTreeMap<u64, String>,
    /// The heads so far, ascending.
    heads: Vec<u64>,
    /// The number and hash of the last record.
    last: Option<(u64, String)>,
    summary: Summary,
}

impl Verifier {
    /// A verifier that has seen no record.
    #[must_use]
    pub fn new(key: PublicKey) -> Self {
        Self {
            key,
            awaited: BTreeMap::new(),
            heads: Vec::new(),
            last: None,
            summary: Summary::default(),
        }
    }

    /// Demands that the chain contains a head that was kept elsewhere.
    ///
    /// # Errors
    /// The head is not signed by this key, or contradicts another one.
    pub fn await_head(&mut self, head: &[u8]) -> Result<(), Fault> {
        let (seq, _) = read(head).ok_or(Fault::Unreadable(0))?;
        self.check_signature(seq, head)?;
        match self.awaited.insert(seq, sha256(head)) {
            Some(other) if other != sha256(head) => Err(Fault::Replaced(seq)),
            Some(_) | None => Ok(()),
        }
    }

    /// Checks the next record.
    ///
    /// # Errors
    /// It does not continue the chain.
    pub fn push(&mut self, record: &[u8]) -> Result<(), Fault> {
        let expected = self.next();
        let (seq, fields) = read(record).ok_or(Fault::Unreadable(expected))?;
        match &self.last {
            None => self.summary.first = seq,
            Some(_) if seq != expected => {
                return Err(Fault::Misplaced {
                    expected,
                    found: seq,
                });
            }
            Some((last, hash)) if fields["prev"] != hash.as_str() => {
                return Err(Fault::Edited(*last));
            }
            Some(_) => {}
        }
        if fields["action"] == HEAD {
            self.check_signature(seq, record)?;
            self.take_head(seq, &fields)?;
        }
        let hash = sha256(record);
        if self.awaited.remove(&seq).is_some_and(|known| known != hash) {
            return Err(Fault::Replaced(seq));
        }
        self.last = Some((seq, hash));
        Ok(())
    }

    /// Ends the check.
    ///
    /// # Errors
    /// A known head was not met, or there was no head.
    pub fn finish(self) -> Result<Summary, Fault> {
        let from = self.next();
        match self.awaited.last_key_value() {
            Some((&head, _)) if head >= from => return Err(Fault::Cut { from, head }),
            Some((&head, _)) => return Err(Fault::BeginsLate(head)),
            None => {}
        }
        let signed_last = *self.heads.last().ok_or(Fault::Unsigned)?;
        Ok(Summary {
            signed_last,
            unsigned: from - signed_last - 1,
            ..self.summary
        })
    }

    /// A restart continues whatever chain it finds. So a head names the head before it, which comes from the metadata, and
    /// the first record that its own process wrote.
    fn take_head(&mut self, seq: u64, fields: &Value) -> Result<(), Fault> {
        debug_assert!(
            self.last.is_none() || seq == self.next(),
            "a head is taken only in its place"
        );
        debug_assert!(fields["action"] == HEAD, "only a head vouches for records");
        let before = fields["prev_head"]
            .as_u64()
            .filter(|head| *head >= self.summary.first);
        if let Some(head) = before.filter(|head| self.heads.binary_search(head).is_err()) {
            return Err(Fault::Replaced(head));
        }
        let started = fields["started"].as_u64().ok_or(Fault::Unreadable(seq))?;
        let found = self
            .heads
            .last()
            .map_or(self.summary.first, |head| head + 1)..started;
        if !found.is_empty() {
            self.summary.unproven.push(found);
        }
        if self.heads.is_empty() {
            self.summary.since = fields["time"].as_str().unwrap_or_default().to_owned();
        }
        self.heads.push(seq);
        debug_assert!(
            self.summary.unproven.len() <= self.heads.len(),
            "memory grows only with the heads"
        );
        Ok(())
    }

    fn next(&self) -> u64 {
        self.last.as_ref().map_or(0, |(seq, _)| seq + 1)
    }

    fn check_signature(&self, seq: u64, head: &[u8]) -> Result<(), Fault> {
        let text = str::from_utf8(head)
            .ok()
            .and_then(|text| text.strip_suffix("\"}"));
        match text.and_then(|text| text.rsplit_once(SIGNATURE)) {
            Some((signed, signature)) if self.key.accepts(signed.as_bytes(), signature) => Ok(()),
            Some(_) | None => Err(Fault::Forged(seq)),
        }
    }
}

fn read(record: &[u8]) -> Option<(u64, Value)> {
    let fields: Value = serde_json::from_slice(record).ok()?;
    let seq = fields["seq"].as_u64().filter(|seq| *seq < u64::MAX)?;
    (fields["v"] == 1).then_some((seq, fields))
}
