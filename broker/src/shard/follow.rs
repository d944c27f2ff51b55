//! The replicas of a shard that do not lead.
//!
//! Owns: their subscriptions, the changes to their logs, and their acknowledgements.
//! Never: decides where to truncate; `peer::follower` does.
//! Invariants: a log has no stream while it is cut; only stored records are acknowledged.
//! Source: docs/design/replication.md#the-follower.

use model::ids::TopicPartition;
use model::offset::Offset;
use model::time::Now;
use storage::{Election, Gap, LogId, Origin, Refusal, SpaceLimit};

use super::{Phase, Shard};
use crate::metadata::PartitionState;
use crate::partition::Waiters;
use crate::peer::follower::{Follower, Step};
use crate::peer::lineage::Stored;
use crate::peer::message::{Feed, Marks, Message, StreamId};
use crate::peer::{LinkId, PeerCore, Severity};

/// A follower goes on copying when its disk already refuses producers, but keeps this much for the store's own files.
const SPACE_RESERVE: SpaceLimit = SpaceLimit {
    permille: 20,
    bytes_enough: 2 << 30,
};

/// A replica that does not lead.
#[derive(Debug)]
pub(super) struct Standby {
    pub(super) tp: TopicPartition,
    pub(super) follower: Follower,
    /// The core that it follows.
    pub(super) source: Option<PeerCore>,
    /// How far it had compacted when the sweep last looked.
    pub(super) cleaned: Offset,
    pub(super) stream: Option<(LinkId, StreamId)>,
    /// The parked fetches, from the first consumer until the end of the stream.
    pub(super) readers: Option<Box<Waiters>>,
    acked: Option<Marks>,
    /// The log start that it has asked the store for.
    wanted_start: Offset,
    is_listed: bool,
}

impl Standby {
    /// Its stream, once the leader has accepted it.
    pub(super) fn accepted_stream(&self) -> Option<(LinkId, StreamId)> {
        self.follower.leader_marks().and(self.stream)
    }
}

impl Shard {
    /// Makes a log follow this core, or none, in the record's epoch. Idempotent.
    pub(super) fn stand_by(
        &mut self,
        (tp, log): (TopicPartition, LogId),
        record: &PartitionState,
        source: Option<PeerCore>,
    ) {
        debug_assert!(
            source.is_none_or(|core| Some(core.broker) == record.leader),
            "a replica follows the leader of its epoch"
        );
        debug_assert!(
            source.is_none() || self.is_registered(),
            "only a registered process acknowledges"
        );
        debug_assert!(self.directory.get(log).is_none(), "a replica has one role");
        let known = self.peers.standby.get(&log);
        if known
            .is_some_and(|one| one.source == source && one.follower.epoch() == record.leader_epoch)
        {
            // It may have left the ISR.
            return self.wake_all_readers(log);
        }
        self.remove_standby(log);
        let standby = Standby {
            tp,
            follower: Follower::new(record),
            source,
            cleaned: Offset::ZERO,
            stream: None,
            readers: None,
            acked: None,
            wanted_start: Offset::ZERO,
            is_listed: false,
        };
        self.peers.standby.insert(log, Box::new(standby));
        self.peers.standby_logs.insert(tp, log);
        self.subscribe(log);
    }

    pub(super) fn remove_standby(&mut self, log: LogId) {
        self.leave_stream(log);
        self.peers.elected.remove(&log);
        let Some(standby) = self.peers.standby.remove(&log) else {
            return;
        };
        let listed = self.peers.standby_logs.remove(&standby.tp);
        assert_eq!(listed, Some(log), "the index names this log");
        if let Some(route) = standby
            .source
            .and_then(|peer| self.peers.routes.get_mut(&peer))
        {
            route.logs.remove(&log);
        }
    }

    /// Opens a stream, now or when that is possible. The end of a cut calls this again.
    pub(super) fn subscribe(&mut self, log: LogId) {
        let standby = self
            .peers
            .standby
            .get(&log)
            .filter(|one| one.follower.is_idle());
        let (Some(source), Some(epoch)) = (standby.and_then(|one| one.source), self.peers.epoch)
        else {
            return;
        };
        if self.phase != Phase::Running || self.store.is_cutting(log) {
            return;
        }
        // A follower without space still asks now and then, because the leader's log start may free some.
        let must_wait = self.store.is_overfull()
            || self.is_out_of_space() && !self.peers.reports.has_just_swept();
        let Some(link) = self.link_to(source).filter(|_| !must_wait) else {
            return self.subscribe_later(log);
        };
        let peers = &mut self.peers;
        if let (Some(standby), Some(channel)) =
            (peers.standby.get_mut(&log), peers.channels.get_mut(&link))
        {
            debug_assert!(standby.stream.is_none(), "an idle follower has no stream");
            peers.last_stream += 1;
            let stream = StreamId(peers.last_stream);
            let asked =
                standby
                    .follower
                    .subscribe(standby.tp, (epoch, stream), &Stored(&self.store, log));
            standby.stream = Some((link, stream));
            channel.streams.insert(stream, log);
            channel.outbox.push(Message::Subscribe(asked));
        }
    }

    pub(super) fn is_out_of_space(&self) -> bool {
        let is_crossed = |(free, total)| SPACE_RESERVE.is_crossed(free, total);
        self.peers.reports.is_disk_full && self.store.space().is_some_and(is_crossed)
    }

    /// Ends a log's stream, and opens another at a later tick.
    pub(super) fn subscribe_later(&mut self, log: LogId) {
        self.leave_stream(log);
        if let Some(source) = self.peers.standby.get(&log).and_then(|one| one.source) {
            self.peers
                .routes
                .entry(source)
                .or_default()
                .logs
                .insert(log);
        }
    }

    pub(super) fn leave_stream(&mut self, log: LogId) {
        self.dismiss_readers(log);
        let Some(standby) = self.peers.standby.get_mut(&log) else {
            return;
        };
        standby.follower.disconnect();
        // A cut may follow, which can lower both offsets.
        (standby.acked, standby.cleaned, standby.wanted_start) = (None, Offset::ZERO, Offset::ZERO);
        if let Some((link, stream)) = standby.stream.take()
            && let Some(channel) = self.peers.channels.get_mut(&link)
        {
            let listed = channel.streams.remove(&stream);
            debug_assert_eq!(listed, Some(log), "the link knows its streams");
            channel.outbox.push(Message::Leave(stream, standby.tp));
        }
    }

    pub(super) fn handle_feed(&mut self, now: Now, log: LogId, feed: Feed) {
        debug_assert!(
            self.directory.get(log).is_none(),
            "no peer changes the log of a leader"
        );
        debug_assert!(
            !self.peers.elected.contains(&log),
            "an elected replica has left its stream"
        );
        let Some(standby) = self.peers.standby.get_mut(&log) else {
            return;
        };
        debug_assert!(
            standby.stream.is_some(),
            "messages of an ended stream are dropped"
        );
        let (tp, epoch) = (standby.tp, standby.follower.epoch());
        let step = standby.follower.handle(feed, &Stored(&self.store, log));
        if let Some((severity, text)) = describe(&step) {
            self.notify_about(tp, severity, &text);
        }
        if !matches!(step, Step::Follow | Step::Append(_)) {
            self.leave_stream(log);
        }
        let outcome = match step {
            Step::Follow | Step::Diverge(_) => Ok(()),
            Step::Append(_) if self.is_out_of_space() => Err(Refusal::Overfull),
            Step::Append(batches) => self
                .store
                .append_replicated(now, log, &batches, epoch)
                .map(drop),
            Step::Truncate(to, election) => self.store.truncate(log, to, election),
            Step::Discard(start) => self.store.truncate(log, start, Election::Unclean),
            Step::StartOver(start, producers) => {
                self.store.start_over(log, &Origin { start, producers })
            }
            Step::Skip(epoch, upto) => self.store.skip_gap(log, Gap { upto, epoch }),
            Step::Reject => Err(Refusal::Misplaced),
        };
        match outcome {
            Ok(()) => self.advance_follower(now, log),
            Err(Refusal::Overfull) => self.subscribe_later(log),
            Err(refusal) => {
                let text = format!(
                    "this replica refused a message of the leader and subscribes again: {refusal}"
                );
                self.notify_about(tp, Severity::Warning, &text);
                self.subscribe_later(log);
            }
        }
    }

    /// Applies the leader's marks as far as the log has come, and schedules an acknowledgement.
    pub(super) fn advance_follower(&mut self, now: Now, log: LogId) {
        let Some(standby) = self.peers.standby.get_mut(&log) else {
            return;
        };
        let (Some(leader), Some(bounds)) =
            (standby.follower.leader_marks(), self.store.bounds(log))
        else {
            return;
        };
        debug_assert!(
            !self.store.is_cutting(log),
            "a log has no stream during a cut"
        );
        let committed = leader.stored.min(bounds.stored_upto);
        self.store.commit(log, committed);
        self.store.note_leader_high(log, leader.stored);
        if leader.purged > Offset::ZERO {
            self.store.note_purged(log, leader.purged);
        }
        self.store.allow_purge(log, leader.cleaned);
        if committed == leader.stored {
            self.store.clear_health(log);
        }
        let start = leader.start.min(committed);
        if start > bounds.log_start.max(standby.wanted_start) {
            standby.wanted_start = start;
            self.store.delete_records(now, log, start);
        }
        if standby.readers.is_some() {
            self.wake_readers(log);
        }
        self.schedule_ack(log);
    }

    pub(super) fn schedule_ack(&mut self, log: LogId) {
        if let Some(standby) = self.peers.standby.get_mut(&log)
            && !std::mem::replace(&mut standby.is_listed, true)
        {
            self.peers.unacked.push(log);
        }
    }

    pub(super) fn send_acks(&mut self) {
        for log in self.peers.unacked.drain(..) {
            let (Some(standby), Some(bounds)) =
                (self.peers.standby.get_mut(&log), self.store.bounds(log))
            else {
                continue;
            };
            standby.is_listed = false;
            let marks = Marks {
                stored: bounds.stored_upto,
                flushed: bounds.flushed_upto,
                start: bounds.log_start,
                cleaned: standby.cleaned,
                purged: Offset::ZERO,
            };
            if let Some((link, stream)) = standby.stream
                && standby.follower.leader_marks().is_some()
                && standby.acked != Some(marks)
                && let Some(channel) = self.peers.channels.get_mut(&link)
            {
                debug_assert!(
                    standby
                        .acked
                        .is_none_or(|acked| acked.stored <= marks.stored),
                    "an acknowledgement is never taken back"
                );
                standby.acked = Some(marks);
                channel.outbox.push(Message::Ack(stream, marks));
            }
        }
    }
}

/// The line for the operator's log.
fn describe(step: &Step) -> Option<(Severity, String)> {
    Some(match step {
        Step::Follow | Step::Append(_) | Step::Reject => return None,
        Step::Truncate(to, Election::Clean) => (
            Severity::Info,
            format!("this replica drops its uncommitted records from offset {to} on"),
        ),
        Step::Truncate(to, Election::Unclean) => (
            Severity::Warning,
            format!(
                "an unclean election lost the records from offset {to} on; this replica moves its copy to quarantine/"
            ),
        ),
        Step::Discard(_) => (
            Severity::Warning,
            "this replica ends before tombstones that the others have dropped, so its directory is an older copy; \
             it moves its records to quarantine/ and copies the whole log again"
                .to_owned(),
        ),
        Step::StartOver(start, _) => (
            Severity::Info,
            format!("this replica starts over at offset {start}, where the leader's log starts"),
        ),
        Step::Skip(_, upto) => (
            Severity::Warning,
            format!(
                "this replica skips to offset {upto}, because no in-sync replica has the records before it"
            ),
        ),
        Step::Diverge(from) => (
            Severity::Error,
            format!(
                "the leader lacks committed records from offset {from} on, so its disk has lost writes; \
                 this replica keeps them and stops following; save its data directory, then check the leader's disk"
            ),
        ),
    })
}
