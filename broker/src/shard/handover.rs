//! What follows from the beginning and the end of a leadership.
//!
//! Owns: the loading and unloading of coordinators.
//! Never: decides who leads.
//! Invariants: a coordinator loads only when every record of earlier leaders is committed.
//! Source: docs/design/replication.md#roles.

use bytes::Bytes;
use model::ids::TopicPartition;
use model::time::Now;
use storage::LogId;

use super::Shard;
use crate::metadata::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use crate::peer::Asker;

impl Shard {
    pub(super) fn leadership_began(&mut self, _: Now, _: TopicPartition, _: LogId) {}

    pub(super) fn leadership_committed(&mut self, _: Now, tp: TopicPartition, log: LogId) {
        match self.image.topic(tp.topic).map(|topic| topic.name.as_str()) {
            Some(OFFSETS_TOPIC) => self.groups.take_over(tp, log),
            Some(TRANSACTIONS_TOPIC) => self.transactions.take_over(tp, log),
            _ => {}
        }
    }

    pub(super) fn leadership_ended(&mut self, _: Now, tp: TopicPartition) {
        self.groups.unload(tp);
        self.transactions.unload(tp);
    }

    pub(super) fn handle_peer_ask(&mut self, _: Now, asker: Asker, _: Bytes) {
        self.answer_peer(asker, Bytes::new());
    }

    pub(super) fn handle_peer_answer(&mut self, _: Now, _: u64, _: Option<Bytes>) {}
}
