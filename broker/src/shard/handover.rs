//! What follows from the beginning and the end of a leadership.
//!
//! Owns: the loading and unloading of coordinators.
//! Never: decides who leads.
//! Invariants: a coordinator serves only when every record of earlier leaders is committed.
//! Source: docs/design/failover.md#coordinators.

use model::ids::TopicPartition;
use model::time::Now;
use storage::LogId;

use super::Shard;
use super::errands::Purpose;
use crate::metadata::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};

impl Shard {
    pub(super) fn leadership_began(&mut self, _: Now, tp: TopicPartition, log: LogId) {
        debug_assert_eq!(
            self.directory.log_of(tp),
            Some(log),
            "the partition is led here"
        );
        let Some(end) = self.directory.get(log).map(|led| led.epoch_start) else {
            return;
        };
        self.take_over_queues(tp);
        match self.image.topic(tp.topic).map(|topic| topic.name.as_str()) {
            Some(OFFSETS_TOPIC) => self.groups.take_over(tp, log, end),
            Some(TRANSACTIONS_TOPIC) => self.transactions.take_over(tp, log, end),
            _ => {}
        }
    }

    pub(super) fn leadership_committed(&mut self, _: Now, tp: TopicPartition, log: LogId) {
        debug_assert_eq!(
            self.directory.log_of(tp),
            Some(log),
            "the partition is led here"
        );
        self.groups.handle_readable(log);
        self.transactions.handle_readable(log);
    }

    pub(super) fn leadership_ended(&mut self, now: Now, tp: TopicPartition) {
        debug_assert!(
            self.directory.log_of(tp).is_none(),
            "no request can follow the unloading"
        );
        if self.transactions.check(tp).is_ok() {
            self.forget_errands(|purpose| matches!(purpose, Purpose::Marker(of, _) if *of == tp));
        }
        self.give_up_queues(now, tp);
        self.groups.unload(tp);
        self.transactions.unload(tp);
        self.abandon_joins();
    }
}
