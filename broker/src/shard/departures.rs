//! What clients learn while another broker leaves.
//!
//! Owns: the metadata requests that wait for a failover, and the brokers that were fenced a moment ago.
//! Never: decides who leads; delays anything but a description of topics.
//! Invariants: a request waits for at most [`HOLD_MAX`]; one process of a broker causes at most one wait.
//! Source: docs/design/failover.md#clients, ADR-0043.

use std::collections::BTreeMap;
use std::time::Duration;

use api::Origin;
use api::metadata::{MetadataView, TopicFilter};
use model::ids::BrokerId;
use model::time::Now;

use super::{Due, Shard};
use crate::deadlines::TimerId;
use crate::metadata::{BrokerEpoch, BrokerState, Image, Standing};

/// How long requests wait for the controller's verdict. It usually comes within 20 ms, an election included.
const HOLD_MAX: Duration = Duration::from_millis(500);

/// Requests that wait. Further ones get the old leaders, and their clients ask again.
const HELD_MAX: usize = 16_384;

/// How long a broker that has ended stays in the list of brokers. librdkafka asks once a second while a leader is down.
const LISTED_FOR: Duration = Duration::from_secs(2);

/// The brokers that are leaving.
#[derive(Debug, Default)]
pub(super) struct Departures {
    /// The last process of each broker that was suspected.
    suspected: BTreeMap<BrokerId, BrokerEpoch>,
    /// The suspects without a verdict, and the end of the wait for each.
    awaited: BTreeMap<BrokerId, TimerId>,
    held: Vec<(Origin, TopicFilter)>,
    listed: Vec<BrokerId>,
}

impl Shard {
    /// The link to this process has broken, so the controller is about to replace its leaders.
    pub(super) fn suspect(&mut self, now: Now, broker: BrokerId, epoch: BrokerEpoch) {
        debug_assert_ne!(
            broker, self.config.broker.broker,
            "a link leads to another broker"
        );
        let is_new = self.departures.suspected.insert(broker, epoch) != Some(epoch);
        if is_new && self.is_suspect_active(broker) {
            let wait = || {
                self.deadlines
                    .insert(now.instant.after(HOLD_MAX), Due::Verdict(broker))
            };
            self.departures.awaited.entry(broker).or_insert_with(wait);
        }
    }

    /// Answers now, or after the failover that is under way. A client that was told of a dead leader asks again only
    /// after a pause of its own, which is far longer than the failover.
    pub(super) fn describe_after_failover(&mut self, origin: Origin, filter: TopicFilter) {
        let Departures { awaited, held, .. } = &mut self.departures;
        debug_assert!(
            held.is_empty() || !awaited.is_empty(),
            "a held request has a deadline"
        );
        if awaited.is_empty() || held.len() == HELD_MAX {
            return self.reply_metadata(origin, &filter);
        }
        held.push((origin, filter));
    }

    /// Names the brokers that have ended a moment ago. One that is only silent must vanish at once, because that makes
    /// franz-go give up the connections on which it waits.
    pub(super) fn name_leavers(&self, view: &mut MetadataView) {
        let has_ended =
            |state: &BrokerState| state.standing == Standing::Stopped || self.is_suspect(state);
        let is_leaving = |id| {
            self.departures.listed.contains(&id)
                && self.image.broker(id).is_some_and(has_ended)
                && view.brokers.iter().all(|one| one.id != id)
        };
        let leaving = view.fenced.iter().filter(|one| is_leaving(one.id));
        view.leaving = leaving.cloned().collect();
    }

    /// Compares the new image with the one before it.
    pub(super) fn note_departures(&mut self, now: Now, old: &Image) {
        for broker in old.brokers().filter(|one| !self.image.is_active(one.id)) {
            self.departures.listed.push(broker.id);
            self.deadlines
                .insert(now.instant.after(LISTED_FOR), Due::Unlisting(broker.id));
        }
        let awaited = self.departures.awaited.keys().copied();
        for broker in Vec::from_iter(awaited.filter(|broker| !self.is_suspect_active(*broker))) {
            self.cancel_wait(broker);
        }
        debug_assert!(
            self.departures
                .awaited
                .keys()
                .all(|one| self.image.is_active(*one)),
            "no request waits for a fenced broker"
        );
    }

    pub(super) fn unlist(&mut self, broker: BrokerId) {
        let listed = &mut self.departures.listed;
        let Some(at) = listed.iter().position(|one| *one == broker) else {
            model::invariant!("each entry has one timer")
        };
        listed.swap_remove(at);
    }

    /// Stops waiting for any verdict.
    pub(super) fn cancel_waits(&mut self) {
        while let Some(broker) = self.departures.awaited.keys().next().copied() {
            self.cancel_wait(broker);
        }
        debug_assert!(
            self.departures.held.is_empty(),
            "every request was answered"
        );
    }

    fn cancel_wait(&mut self, broker: BrokerId) {
        let due = self
            .departures
            .awaited
            .get(&broker)
            .map(|timer| self.deadlines.cancel(*timer));
        debug_assert_eq!(due, Some(Due::Verdict(broker)), "the timer is this wait's");
        self.end_wait(broker);
    }

    /// Any verdict answers all requests, so that suspects who follow each other do not add up their waits.
    pub(super) fn end_wait(&mut self, broker: BrokerId) {
        let timer = self.departures.awaited.remove(&broker);
        debug_assert!(timer.is_some(), "a wait ends once");
        for (origin, filter) in std::mem::take(&mut self.departures.held) {
            self.reply_metadata(origin, &filter);
        }
    }

    fn is_suspect_active(&self, broker: BrokerId) -> bool {
        let state = self.image.broker(broker);
        state.is_some_and(|state| state.is_active() && self.is_suspect(state))
    }

    fn is_suspect(&self, state: &BrokerState) -> bool {
        self.departures.suspected.get(&state.id()) == Some(&state.registered_at)
    }
}
