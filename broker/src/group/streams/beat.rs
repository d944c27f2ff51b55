//! StreamsGroupHeartbeat: a member joins, stays or leaves.
//!
//! Owns: membership, the bounds on member data, and the moment of a new assignment.
//! Never: changes a member for a heartbeat that it refuses.
//! Invariants: a heartbeat in a stable group writes nothing and looks at no other member.
//! Source: KIP-1071, KIP-1263.

use std::sync::Arc;
use std::time::Duration;

use api::error::GroupError;
use api::group::consumer::Wish;
use api::group::streams::{
    Profile, StreamsBeat, StreamsBeaten, StreamsRefused, Task, Tasks, Topology,
};
use model::ids::PartitionId;
use model::time::Now;

use super::assign::{Candidate, Demand, assign};
use super::records::Piece;
use super::settings::Settings;
use super::topology::Layout;
use super::{ENTRY_BYTES, REPLICA_BYTES, Streams, Thread, offsets_weight};
use crate::coordinator::Topics;
use crate::group::effects::Effects;
use crate::group::readers::reconcile::{Presence, Progress};
use crate::group::readers::{overdue_key, session_key};

/// The context of a group while it handles one input.
pub(super) struct Turn<'a> {
    pub effects: &'a mut Effects,
    pub now: Now,
    pub topics: &'a dyn Topics,
    pub settings: Settings<'a>,
}

impl<'a> Turn<'a> {
    pub(super) fn new(
        group: &str,
        effects: &'a mut Effects,
        now: Now,
        topics: &'a dyn Topics,
    ) -> Self {
        Self {
            settings: Settings::of(group, &effects.config, topics),
            effects,
            now,
            topics,
        }
    }

    /// Whether the groups of this core may grow by this many bytes.
    pub(super) const fn has_room(&self, bytes: usize) -> bool {
        bytes == 0 || self.effects.held + bytes <= self.effects.config.held_bytes_max
    }
}

impl Streams {
    pub(super) fn handle_heartbeat(
        &mut self,
        turn: &mut Turn<'_>,
        mut beat: StreamsBeat,
    ) -> Result<StreamsBeaten, StreamsRefused> {
        debug_assert_eq!(
            beat.group, self.name,
            "timers are keyed by the sender's group"
        );
        self.look_at_topics(turn);
        match beat.wish {
            Wish::Join => self.join(turn, &mut beat)?,
            Wish::Stay(epoch) => {
                let thread = self.named(&beat)?;
                if !thread.standing.knows(epoch, beat.owned.as_ref()) {
                    return Err(GroupError::FencedEpoch.into());
                }
                self.check_owned(thread, beat.owned.as_ref())?;
                self.update(turn, &mut beat)?;
            }
            Wish::Leave | Wish::Pause => return self.leave(turn.effects, beat),
        }
        debug_assert!(
            self.members.contains_key(&beat.member),
            "the sender is now a member"
        );
        self.note_shutdown(&beat);
        self.note_offsets(turn, &mut beat);
        let delay = self.retarget(turn).err();
        self.reconcile(&beat.member, beat.owned.as_ref());
        self.set_timers(turn, &beat.member);
        let answer = self.answer(&turn.settings, beat, delay);
        Ok(answer.ok_or(GroupError::UnknownMember)?)
    }

    /// Asks for new targets if the topics of the topology, or the number of standbys, changed.
    pub(super) fn look_at_topics(&mut self, turn: &Turn<'_>) {
        let seen = Some((turn.topics.version(), turn.settings.standbys));
        if std::mem::replace(&mut self.seen, seen) == seen {
            return;
        }
        self.layout = Layout::of(&self.topology, turn.topics);
        let fingerprint = self.layout.hash ^ u64::from(turn.settings.standbys);
        if std::mem::replace(&mut self.fingerprint, fingerprint) != fingerprint {
            self.begin_epoch();
            self.reroute();
        }
    }

    fn join(&mut self, turn: &mut Turn<'_>, beat: &mut StreamsBeat) -> Result<(), StreamsRefused> {
        let topology = beat.topology.as_ref().ok_or(GroupError::InvalidTopology)?;
        self.check_topology(topology)?;
        let id = &beat.member;
        let place = self.place_of(turn, beat)?;
        if self.members.is_empty() {
            self.assign_at = turn.now.instant.after(turn.settings.initial_delay);
        }
        let mut thread = Thread {
            profile: std::mem::take(&mut beat.profile),
            topology_epoch: topology.epoch,
            ..Thread::default()
        };
        match self.remove(turn.effects, &place) {
            Some(old) if old.seat().process == thread.seat().process => {
                (thread.standing, thread.target) = (old.standing, old.target);
                thread.standing.restart(Presence::Here);
            }
            // In another process its tasks may meet their own standbys.
            Some(old) => {
                thread.target = old.target;
                self.begin_epoch();
            }
            None => self.begin_epoch(),
        }
        // It was a member under its own id too, and goes on in the static member's place.
        if self.remove(turn.effects, id).is_some() {
            self.begin_epoch();
        }
        debug_assert!(
            thread
                .profile
                .instance
                .as_ref()
                .is_none_or(|one| !self.statics.contains_key(one)),
            "the instance id was released"
        );
        debug_assert!(
            thread.standing.revoking.is_empty(),
            "a joining member has stopped its tasks"
        );
        self.insert(id, thread);
        Ok(())
    }

    fn check_topology(&self, topology: &Topology) -> Result<(), StreamsRefused> {
        if topology.epoch < self.topology.epoch || *topology == self.topology {
            return Ok(());
        }
        Err(StreamsRefused {
            error: GroupError::InvalidHeartbeat,
            message: "the topology differs from the group's, and a streams group cannot change its topology: \
                use a new application.id, or stop all instances and delete the group"
                .to_owned(),
        })
    }

    /// The id of the member that a joining one replaces, or its own id.
    fn place_of(&self, turn: &Turn<'_>, beat: &StreamsBeat) -> Result<String, GroupError> {
        let instance = beat.profile.instance.as_ref();
        let holder = instance.and_then(|instance| self.statics.get(instance));
        debug_assert!(
            holder.is_none_or(|id| self.members.contains_key(id)),
            "an instance id names a member"
        );
        let place = holder.unwrap_or(&beat.member);
        let before = match self.members.get(place) {
            Some(old) if *place != beat.member && old.standing.presence == Presence::Here => {
                return Err(GroupError::UnreleasedInstance);
            }
            Some(old) => old.weight,
            None if self.members.len() < turn.effects.config.members_max => 0,
            None => return Err(GroupError::Full),
        };
        let after = self.profile_weight(&beat.member, &beat.profile);
        self.check_room(turn, before..after)?;
        Ok(place.clone())
    }

    /// Whether a member may grow from one weight to another.
    fn check_room(&self, turn: &Turn<'_>, bytes: std::ops::Range<usize>) -> Result<(), GroupError> {
        debug_assert!(
            bytes.start <= self.said,
            "a member's data is part of the group's"
        );
        let config = &turn.effects.config;
        let fits = bytes.end <= config.protocol_bytes_max
            && self.said + bytes.len() <= config.group_bytes_max
            && turn.has_room(bytes.len());
        match fits || bytes.is_empty() {
            true => Ok(()),
            false => Err(GroupError::Full),
        }
    }

    /// The member that a heartbeat names.
    fn named(&self, beat: &StreamsBeat) -> Result<&Thread, GroupError> {
        if let Some(instance) = &beat.profile.instance {
            let owner = self.statics.get(instance);
            if *owner.ok_or(GroupError::UnknownMember)? != beat.member {
                return Err(GroupError::FencedInstance);
            }
        }
        let thread = self.members.get(&beat.member);
        thread.ok_or(GroupError::UnknownMember)
    }

    fn check_owned(&self, thread: &Thread, owned: Option<&Tasks>) -> Result<(), StreamsRefused> {
        debug_assert!(
            self.seen.is_some(),
            "tasks are checked against a resolved layout"
        );
        let owned = owned.filter(|_| self.layout.obstacle.is_none());
        // A member may still hold tasks of a topic that was created again with fewer partitions.
        let unknown = owned.into_iter().flatten().find(|replica| {
            !self.layout.has(&replica.0) && thread.standing.since(replica).is_none()
        });
        unknown.map_or(Ok(()), |(task, _)| {
            let (id, partition) = (&task.subtopology, task.partition.get());
            Err(StreamsRefused {
                error: GroupError::InvalidHeartbeat,
                message: format!("the topology has no task {id:.300}_{partition}"),
            })
        })
    }

    /// Applies the attributes in a heartbeat.
    fn update(&mut self, turn: &Turn<'_>, beat: &mut StreamsBeat) -> Result<(), GroupError> {
        let id = &beat.member;
        let thread = self.members.get(id).ok_or(GroupError::UnknownMember)?;
        let Some(profile) = changed(&thread.profile, std::mem::take(&mut beat.profile)) else {
            return Ok(());
        };
        debug_assert_eq!(
            profile.instance, thread.profile.instance,
            "only a join changes the instance id"
        );
        let rest = thread.weight - self.profile_weight(id, &thread.profile);
        let after = rest + self.profile_weight(id, &profile);
        self.check_room(turn, thread.weight..after)?;
        if profile.process != thread.profile.process {
            self.begin_epoch();
        }
        if let Some(thread) = self.detach(id) {
            self.insert(id, Thread { profile, ..thread });
        }
        Ok(())
    }

    fn leave(
        &mut self,
        effects: &mut Effects,
        beat: StreamsBeat,
    ) -> Result<StreamsBeaten, StreamsRefused> {
        debug_assert!(
            matches!(beat.wish, Wish::Leave | Wish::Pause),
            "only a leaving member is removed"
        );
        // A member that was dropped may still have met the error that must stop the application.
        self.note_shutdown(&beat);
        self.end_shutdown();
        self.named(&beat)?;
        let id = beat.member;
        if beat.wish == Wish::Leave {
            self.dismiss(effects, &id);
        } else if let Some(mut thread) = self.detach(&id) {
            thread.standing.restart(Presence::Away);
            thread.overdue.clear();
            self.insert(&id, thread);
            self.end_shutdown();
        }
        Ok(StreamsBeaten {
            member: id,
            ..StreamsBeaten::default()
        })
    }

    fn note_shutdown(&mut self, beat: &StreamsBeat) {
        if beat.wants_shutdown {
            self.shutdown.get_or_insert_with(|| beat.member.clone());
        }
    }

    /// Offsets are hints. Those without room are dropped, and the member stays.
    fn note_offsets(&mut self, turn: &Turn<'_>, beat: &mut StreamsBeat) {
        let Some(thread) = self.members.get(&beat.member) else {
            return;
        };
        let (before, mut after) = (thread.weight, thread.weight);
        let pairs = [
            (&thread.offsets, &beat.offsets),
            (&thread.end_offsets, &beat.end_offsets),
        ];
        for (old, new) in pairs {
            if let Some(new) = new {
                after = after - offsets_weight(old) + offsets_weight(new);
            }
        }
        // Half of the group's room stays free for members that want to join.
        let is_crowded = 2 * (self.said - before + after) > turn.effects.config.group_bytes_max;
        if (after > before && is_crowded) || self.check_room(turn, before..after).is_err() {
            return;
        }
        if let Some(thread) = self.members.get_mut(&beat.member) {
            self.said = self.said - before + after;
            thread.weight = after;
            if let Some(offsets) = beat.offsets.take() {
                thread.offsets = offsets;
            }
            if let Some(offsets) = beat.end_offsets.take() {
                thread.end_offsets = offsets;
            }
        }
    }

    /// Computes new targets if the group needs them.
    ///
    /// # Errors
    /// Why they must wait, as a sentence for the user.
    fn retarget(&mut self, turn: &mut Turn<'_>) -> Result<(), &'static str> {
        if self.target_epoch == self.epoch {
            return Ok(());
        }
        if turn.now.instant < self.assign_at {
            return Err(
                "The assignment waits for streams.initial.rebalance.delay.ms or streams.assignment.interval.ms.",
            );
        }
        let reserved = self.reservation(&turn.settings);
        if !turn.has_room(reserved.saturating_sub(self.reserved)) {
            return Err("The coordinator has no memory for the tasks. Delete unused groups.");
        }
        self.reserved = reserved;
        let candidates = self.members.values().map(|thread| Candidate {
            process: thread.profile.process.as_deref().unwrap_or_default(),
            target: &thread.target,
            offsets: &thread.offsets,
        });
        let candidates: Vec<_> = candidates.collect();
        let targets = assign(&self.demand(&turn.settings), &candidates);
        debug_assert_eq!(
            targets.len(),
            self.members.len(),
            "every member gets a target"
        );
        for ((id, thread), target) in self.members.iter_mut().zip(targets) {
            if thread.target != target {
                thread.target = target;
                self.changed.insert(Piece::Target(id.clone()));
            }
        }
        debug_assert!(
            self.target_epoch < self.epoch,
            "the epoch of the targets rises"
        );
        self.target_epoch = self.epoch;
        self.changed.insert(Piece::TargetEpoch);
        self.reroute();
        self.assign_at = turn.now.instant.after(turn.settings.assignment_interval);
        turn.effects.meters.rebalances.add(1);
        Ok(())
    }

    /// The bytes that all tasks, with their standbys and routes, take at most.
    pub(super) fn reservation(&self, settings: &Settings<'_>) -> usize {
        debug_assert_eq!(
            self.seen.map(|(_, standbys)| standbys),
            Some(settings.standbys),
            "the epoch covers the present number of standbys"
        );
        let parts = self.topology.subtopologies.values();
        let bytes = parts.zip(self.layout.tasks.values()).map(|(part, tasks)| {
            let routes: usize = part.inputs().map(|name| ENTRY_BYTES + name.len()).sum();
            *tasks as usize * (REPLICA_BYTES + routes)
        });
        bytes.sum::<usize>() * (1 + settings.standbys as usize)
    }

    fn demand(&self, settings: &Settings<'_>) -> Demand {
        let mut demand = Demand {
            standbys: settings.standbys as usize,
            ..Demand::default()
        };
        let parts = self.topology.subtopologies.values();
        for (part, (id, count)) in parts.zip(&self.layout.tasks) {
            let tasks = (0..*count).map(|partition| Task {
                subtopology: Arc::clone(id),
                partition: PartitionId::new(partition),
            });
            match part.changelogs.is_empty() {
                true => demand.stateless.extend(tasks),
                false => demand.stateful.extend(tasks),
            }
        }
        demand
    }

    fn reconcile(&mut self, id: &str, owned: Option<&Tasks>) {
        let epoch = self.target_epoch;
        debug_assert!(epoch.get() > 0, "only a joining member has epoch 0");
        let thread = self.members.get_mut(id);
        let Some(thread) = thread.filter(|thread| !thread.standing.has_reached(epoch)) else {
            return;
        };
        debug_assert_eq!(
            thread.standing.presence,
            Presence::Here,
            "an absent member gets no tasks"
        );
        let (seat, before) = (thread.seat(), thread.standing.clone());
        let standing = &mut thread.standing;
        let is_free = |replica: &_| self.holders.is_free(&seat, replica);
        standing.approach((epoch, &thread.target), owned, is_free);
        debug_assert!(
            standing.epoch >= before.epoch,
            "a member's epoch does not fall"
        );
        if *standing == before {
            return;
        }
        self.holders.remove(&seat, &before);
        self.holders.add(&seat, standing);
        self.changed.insert(Piece::Standing(id.to_owned()));
        let mut revoked = before.revoking.keys();
        if revoked.any(|replica| !standing.revoking.contains_key(replica)) {
            // A member that released tasks gets a fresh timeout for the rest.
            thread.overdue.clear();
        }
        if standing.assigned != before.assigned {
            thread.is_informed = false;
            if thread.profile.endpoint.is_some() {
                self.reroute();
            }
        }
    }

    /// Restarts a member's session, and starts its rebalance timeout unless that is running.
    pub(super) fn set_timers(&mut self, turn: &mut Turn<'_>, id: &str) {
        debug_assert!(self.members.contains_key(id), "only a member has a session");
        let Some(thread) = self.members.get_mut(id) else {
            return;
        };
        let (timers, now) = (&mut turn.effects.desk.timers, turn.now.instant);
        let due = now.after(turn.settings.session);
        timers.set(&mut thread.session, due, || session_key(&self.name, id));
        if thread.standing.progress != Progress::Revoking {
            thread.overdue.clear();
        } else if !thread.overdue.is_set() {
            let timeout_ms = thread.profile.rebalance_timeout_ms.unwrap_or(0);
            let due = now.after(Duration::from_millis(timeout_ms.into()));
            timers.set(&mut thread.overdue, due, || overdue_key(&self.name, id));
        }
    }
}

/// The profile after a heartbeat, if the heartbeat changes it.
fn changed(old: &Profile, new: Profile) -> Option<Profile> {
    fn differs<T: PartialEq>(old: Option<&T>, new: Option<&T>) -> bool {
        new.is_some() && new != old
    }
    let rebalance_timeout_ms = new.rebalance_timeout_ms.or(old.rebalance_timeout_ms);
    let is_changed = (&old.client_id, &old.client_host) != (&new.client_id, &new.client_host)
        || rebalance_timeout_ms != old.rebalance_timeout_ms
        || differs(old.rack.as_ref(), new.rack.as_ref())
        || differs(old.process.as_ref(), new.process.as_ref())
        || differs(old.endpoint.as_ref(), new.endpoint.as_ref())
        || differs(old.tags.as_ref(), new.tags.as_ref());
    is_changed.then(|| Profile {
        instance: old.instance.clone(),
        rack: new.rack.or_else(|| old.rack.clone()),
        rebalance_timeout_ms,
        process: new.process.or_else(|| old.process.clone()),
        endpoint: new.endpoint.or_else(|| old.endpoint.clone()),
        tags: new.tags.or_else(|| old.tags.clone()),
        ..new
    })
}
