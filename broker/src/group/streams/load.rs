//! A streams group from the log.
//!
//! Owns: the records of a group that were read so far.
//! Never: trusts that all batches were written: an earlier one may have failed.
//! Invariants: the last record of a key wins; members keep epoch and tasks and get a whole session; a record that
//! belongs to nothing gets its tombstone with the next batch.
//! Source: KIP-1071 (records), docs/format.md#committed-offsets.

use std::collections::BTreeMap;

use api::group::streams::Role;
use model::time::{Now, Timestamp};

use super::beat::Turn;
use super::records::{self, Piece, Value};
use super::{Streams, Thread};
use crate::coordinator::Topics;
use crate::coordinator::wire::RecordError;
use crate::group::effects::Effects;
use crate::group::readers::reconcile::Progress;
use crate::group::readers::records::Part;
use crate::group::state::{Group, Phase};

/// The replayed state of one group.
#[derive(Debug, Default)]
pub(in crate::group) struct Loaded {
    values: BTreeMap<Piece, Value>,
    /// When the last record was written.
    changed: Timestamp,
}

impl Loaded {
    /// Takes a record.
    ///
    /// # Errors
    /// Unknown version or malformed bytes; nothing changed.
    pub(in crate::group) fn replay(
        &mut self,
        piece: Piece,
        value: Option<&[u8]>,
        timestamp: Timestamp,
    ) -> Result<(), RecordError> {
        match value.map(|bytes| records::read(&piece, bytes)) {
            Some(value) => self.values.insert(piece, value?),
            None => self.values.remove(&piece),
        };
        self.changed = self.changed.max(timestamp);
        Ok(())
    }

    /// Whether the log has no live record of the group.
    pub(in crate::group) fn is_nothing(&self) -> bool {
        self.values.is_empty()
    }

    /// Makes the group a streams group, unless it has gone on with another protocol.
    pub(in crate::group) fn restore(
        mut self,
        group: &mut Group,
        effects: &mut Effects,
        (now, topics): (Now, &dyn Topics),
    ) {
        debug_assert!(!self.is_nothing(), "a deleted group is not restored");
        group.has_records = true;
        let is_free = group.phase == Phase::Empty && group.protocol_type.is_empty();
        if is_free && let Some(mut streams) = self.take_group(&group.name, now) {
            let mut turn = Turn::new(&group.name, effects, now, topics);
            let mut threads = self.take_threads();
            let is_mended = leave_one_holder(&mut threads);
            for (id, thread) in threads {
                streams.insert(&id, thread);
                streams.set_timers(&mut turn, &id);
            }
            if !is_mended {
                streams.changed.clear();
            }
            streams.look_at_topics(&turn);
            if !streams.members.is_empty() {
                streams.reserved = streams.reservation(&turn.settings);
                streams.check_targets();
            }
            group.become_streams(effects, now, streams);
            group.since = self.changed;
        }
        let strays = self.values.into_keys().map(Part::Streams);
        group.readers.remember(strays);
    }

    fn take_group(&mut self, name: &str, now: Now) -> Option<Streams> {
        let Value::Epoch(epoch, fingerprint) = *self.values.get(&Piece::Epoch)? else {
            return None;
        };
        let Value::Topology(topology) = self.values.remove(&Piece::Topology)? else {
            return None;
        };
        self.values.remove(&Piece::Epoch);
        let mut streams = Streams::new(name, topology, now);
        if let Some(Value::Epoch(epoch, _)) = self.values.remove(&Piece::TargetEpoch) {
            streams.target_epoch = streams.target_epoch.max(epoch);
        }
        streams.epoch = epoch.max(streams.target_epoch);
        streams.fingerprint = fingerprint;
        Some(streams)
    }

    fn take_threads(&mut self) -> Vec<(String, Thread)> {
        let is_member = |piece: &Piece, _: &mut Value| matches!(piece, Piece::Member(_));
        let members: Vec<_> = self.values.extract_if(.., is_member).collect();
        let mut threads = Vec::with_capacity(members.len());
        for member in members {
            let (Piece::Member(id), Value::Member(profile, topology_epoch)) = member else {
                continue;
            };
            let mut thread = Thread {
                profile,
                topology_epoch,
                ..Thread::default()
            };
            if let Some(Value::Target(target)) = self.values.remove(&Piece::Target(id.clone())) {
                thread.target = target;
            }
            let standing = self.values.remove(&Piece::Standing(id.clone()));
            if let Some(Value::Standing(standing)) = standing {
                thread.standing = standing;
            }
            threads.push((id, thread));
        }
        threads
    }
}

impl Streams {
    /// Asks for new targets if a lost batch left a task with two members or none, or a member ahead of its group.
    fn check_targets(&mut self) {
        debug_assert!(
            self.seen.is_some(),
            "targets are checked against a resolved layout"
        );
        let targets = self.members.values().flat_map(|thread| &thread.target);
        let mut actives: Vec<_> = targets.filter(|(_, role)| *role == Role::Active).collect();
        actives.sort_unstable();
        let are_whole = actives.len() == self.layout.tasks.values().sum::<u32>() as usize
            && actives.is_sorted_by(|left, right| left < right);
        let epochs = self.members.values().map(|thread| thread.standing.epoch);
        let newest = epochs.fold(self.target_epoch, Ord::max);
        if !are_whole || newest > self.target_epoch {
            self.target_epoch = newest;
            self.epoch = self.epoch.max(newest);
            self.begin_epoch();
        }
        debug_assert!(
            self.members
                .values()
                .all(|thread| thread.standing.epoch <= self.target_epoch),
            "no member is ahead of its group"
        );
    }
}

/// Leaves every active task with the member that got it last; whether another one had it too.
fn leave_one_holder(threads: &mut [(String, Thread)]) -> bool {
    let mut claims = Vec::new();
    for (at, (_, thread)) in threads.iter().enumerate() {
        let held = thread.standing.held();
        let actives = held.filter(|((_, role), _)| *role == Role::Active);
        claims.extend(actives.map(|(replica, since)| (replica.clone(), *since, at)));
    }
    claims.sort_unstable();
    let mut is_mended = false;
    for ((replica, _, at), (next, ..)) in claims.iter().zip(claims.iter().skip(1)) {
        if replica == next {
            let standing = &mut threads[*at].1.standing;
            standing.assigned.remove(replica);
            standing.revoking.remove(replica);
            standing.progress = Progress::Waiting;
            is_mended = true;
        }
    }
    is_mended
}
