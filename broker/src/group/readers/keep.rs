//! Persistence of member state, and the responses that wait for it.
//!
//! Owns: the batch with everything that changed; answers until their records are durable.
//! Never: shows an epoch or an assignment that a crash could take back.
//! Invariants: a refused change is retried with the next batch.
//! Source: docs/design/runtime.md#contracts; docs/design/kafka.md#classic-groups.

use std::collections::BTreeSet;

use api::error::GroupError;
use api::group::JoinRefused;
use api::{GroupReply, Origin};

use super::Readers;
use super::records::{self, Part};
use crate::coordinator::{Record, WriteId};
use crate::group::effects::{Effects, Write};
use crate::group::records::group_tombstone;
use crate::group::state::{Group, Phase};

impl Group {
    /// Writes what changed, as one batch.
    pub(in crate::group) fn write_readers(&mut self, effects: &mut Effects) {
        if self.phase == Phase::Dead {
            // Its tombstones are in flight.
            return;
        }
        let mut parts = std::mem::take(&mut self.readers.unwritten);
        if let Some(streams) = &mut self.streams {
            parts.extend(streams.take_changed().into_iter().map(Part::Streams));
        }
        if let Some(share) = &mut self.share {
            parts.extend(share.take_changed().into_iter().map(Part::Share));
        }
        if self.is_assigning && parts.remove(&Part::Classic) {
            // A record with new assignments is in flight. One with the current assignments must not
            // follow it.
            self.readers.unwritten.insert(Part::Classic);
        }
        if parts.is_empty() {
            return;
        }
        self.has_records = true;
        let records = parts.iter().map(|part| self.record_of(part)).collect();
        let then = Write::Readers {
            group: self.name.clone(),
        };
        let write = effects.desk.append(self.partition, records, then);
        debug_assert!(
            self.readers
                .writes
                .last_key_value()
                .is_none_or(|(last, _)| *last < write),
            "answers wait for the newest write"
        );
        self.readers.writes.insert(write, parts);
    }

    /// The current record of a part; a tombstone if the part is gone.
    fn record_of(&self, part: &Part) -> Record {
        debug_assert_ne!(
            self.phase,
            Phase::Dead,
            "no record follows the group's tombstone"
        );
        if let (Part::Streams(piece), Some(streams)) = (part, &self.streams) {
            return Record {
                value: streams.value(piece),
                ..records::tombstone(&self.name, part)
            };
        }
        if let (Part::Share(entry), Some(share)) = (part, &self.share) {
            return Record {
                value: share.value(entry),
                ..records::tombstone(&self.name, part)
            };
        }
        let is_managed = self.phase == Phase::Consumer;
        if *part != Part::Classic {
            return records::record(&self.name, part, (&self.readers, is_managed));
        }
        debug_assert!(
            !self.is_assigning,
            "old assignments never overwrite new ones"
        );
        match is_managed || matches!(self.phase, Phase::Streams | Phase::Share) {
            true => group_tombstone(&self.name),
            false => self.record(None),
        }
    }

    /// Tombstones for every member record that may be in the log, and their parts.
    pub(in crate::group) fn bury_readers(&mut self) -> (Vec<Record>, BTreeSet<Part>) {
        debug_assert_eq!(self.phase, Phase::Dead, "only a dead group is buried");
        debug_assert!(self.readers.is_empty(), "live members get no tombstones");
        let mut parts = std::mem::take(&mut self.readers.unwritten);
        // Writes in flight may still succeed or fail.
        parts.extend(self.readers.writes.values().flatten().cloned());
        let of_members = parts.iter().filter(|part| **part != Part::Classic);
        let records = of_members.map(|part| records::tombstone(&self.name, part));
        (records.collect(), parts)
    }

    /// Answers as soon as everything that was written before is durable.
    pub(in crate::group) fn answer_written(
        &mut self,
        effects: &mut Effects,
        origin: Origin,
        reply: GroupReply,
    ) {
        debug_assert!(
            self.phase != Phase::Consumer || self.readers.unwritten.is_empty(),
            "changes go to the log before their answer"
        );
        match self.readers.writes.last_key_value() {
            Some((write, _)) => self.readers.waiting.push_back((*write, origin, reply)),
            None => effects.reply(origin, reply),
        }
    }

    /// A batch could not be written.
    pub(in crate::group) fn readers_refused(&mut self, effects: &mut Effects, write: WriteId) {
        let parts = self.readers.writes.remove(&write);
        self.readers.unwritten.extend(parts.unwrap_or_default());
        if let Some(streams) = &mut self.streams {
            let waiting = self.readers.waiting.iter();
            for id in waiting.filter_map(|(_, _, reply)| told(reply)) {
                streams.excuse(id);
            }
        }
        self.readers
            .refuse_waiting(effects, GroupError::NotAvailable);
        debug_assert!(
            self.readers.waiting.is_empty(),
            "no answer shows a refused change"
        );
    }

    /// A batch is durable.
    pub(in crate::group) fn readers_written(&mut self, effects: &mut Effects, write: WriteId) {
        let readers = &mut self.readers;
        readers.writes.remove(&write);
        let first = readers.writes.first_key_value().map(|(first, _)| *first);
        while let Some((last, ..)) = readers.waiting.front()
            && first.is_none_or(|first| *last < first)
            && let Some((_, origin, reply)) = readers.waiting.pop_front()
        {
            effects.reply(origin, reply);
        }
        debug_assert!(
            readers.waiting.is_empty() || !readers.writes.is_empty(),
            "an answer waits only for a write"
        );
    }

    /// The group leaves memory.
    pub(in crate::group) fn abandon_readers(&mut self, effects: &mut Effects) {
        let readers = &mut self.readers;
        readers.refuse_waiting(effects, GroupError::NotCoordinator);
        let ids: Vec<String> = readers.members.keys().cloned().collect();
        for id in ids {
            readers.remove(effects, &self.name, &id);
        }
        debug_assert!(readers.waiting.is_empty(), "no request is left unanswered");
        let next = &mut readers.subscriptions.patterns.next;
        effects
            .desk
            .timers
            .disarm(next, records::patterns_key(&self.name));
    }
}

impl Readers {
    /// Marks the group's own records for deletion.
    pub(in crate::group) fn forget_group(&mut self) {
        debug_assert!(
            self.members.is_empty(),
            "a group with members keeps its records"
        );
        let parts = [Part::Classic, Part::Epoch, Part::TargetEpoch];
        self.unwritten.extend(parts);
    }

    /// Queues refused parts for the next batch.
    pub(in crate::group) fn remember(&mut self, parts: impl IntoIterator<Item = Part>) {
        self.unwritten.extend(parts);
    }

    /// Whether a member waits for an answer.
    pub(in crate::group) fn has_answer_for(&self, id: &str) -> bool {
        let mut waiting = self.waiting.iter();
        waiting.any(|(_, _, reply)| told(reply) == Some(id))
    }

    fn refuse_waiting(&mut self, effects: &mut Effects, error: GroupError) {
        for (_, origin, reply) in std::mem::take(&mut self.waiting) {
            // A member's rebalance timeout starts only once it has received its assignment.
            let member = told(&reply).and_then(|id| self.members.get_mut(id));
            if let Some(reader) = member {
                reader.overdue.clear();
            }
            effects.reply(origin, refused(reply, error));
        }
    }
}

/// The member whose assignment a response carries.
fn told(reply: &GroupReply) -> Option<&str> {
    match reply {
        GroupReply::Beaten(Ok(beaten)) => Some(&beaten.member),
        GroupReply::StreamsBeaten(Ok(beaten)) => Some(&beaten.member),
        GroupReply::Joined(Ok(joined)) => Some(&joined.member),
        _ => None,
    }
}

/// The error response for a refused write.
fn refused(reply: GroupReply, error: GroupError) -> GroupReply {
    match reply {
        GroupReply::Beaten(Ok(_)) => GroupReply::Beaten(Err(error)),
        GroupReply::Joined(Ok(joined)) => GroupReply::Joined(Err(JoinRefused {
            error,
            member: joined.member,
        })),
        GroupReply::StreamsBeaten(Ok(_)) => GroupReply::StreamsBeaten(Err(error.into())),
        GroupReply::AdmittedToQueues(Ok(())) => GroupReply::AdmittedToQueues(Err(error)),
        GroupReply::Synced(Ok(_)) => GroupReply::Synced(Err(error)),
        GroupReply::Left(Ok(_)) => GroupReply::Left(Err(error)),
        other => other,
    }
}
