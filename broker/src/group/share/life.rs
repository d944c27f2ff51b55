//! How a share group begins, loses members and ends.
//!
//! Owns: routing a heartbeat to its group; expiry of members; the conditions for a change of its queues.
//! Never: turns a group with members or offsets into a share group, or a share group into another one.
//! Invariants: `Group::share` is set exactly in `Phase::Share`; a share group ends only by deletion, because its queues remain.
//! Source: KIP-932, ADR-0052.

use api::GroupReply;
use api::error::GroupError;
use api::group::consumer::{Beaten, Wish};
use api::group::share::{PROTOCOL_TYPE, QueueWork, ShareBeat};
use model::limits::queue::NAME_BYTES_MAX;
use model::time::{Instant, Now};

use super::Share;
use super::records::Entry;
use crate::coordinator::{Place, Topics};
use crate::group::Groups;
use crate::group::config::TEXT_BYTES_MAX;
use crate::group::effects::{Effects, TimerKey};
use crate::group::join::clip;
use crate::group::readers::records::Part;
use crate::group::state::{Group, Phase};

impl Groups {
    pub(in crate::group) fn share_beat(
        &mut self,
        place: Place,
        mut beat: ShareBeat,
        topics: &dyn Topics,
    ) {
        let found = check(&mut beat).and_then(|()| match beat.wish {
            Wish::Join => self.ensure(place, &beat.group),
            Wish::Stay(_) | Wish::Leave | Wish::Pause => Ok(()),
        });
        let group = self.groups.get_mut(&beat.group);
        let effects = &mut self.effects;
        // The member of a deleted group joins again, whereas `NotFound` would stop its application.
        match found.and_then(|()| group.ok_or(GroupError::UnknownMember)) {
            Ok(group) => {
                let result = group.hear_worker(effects, place.now, beat, topics);
                group.write_readers(effects);
                group.answer_written(effects, place.origin, GroupReply::Beaten(result));
                group.recount_memory(effects);
            }
            Err(error) => effects.reply(place.origin, GroupReply::Beaten(Err(error))),
        }
    }

    /// Checks that this is a share group without members, whose queues may be changed.
    ///
    /// # Errors
    /// It is unknown, of another kind, being deleted, or has members.
    pub fn check_idle_share(&self, name: &str) -> Result<(), GroupError> {
        let group = self.groups.get(name).ok_or(GroupError::NotFound)?;
        match &group.share {
            Some(share) if share.members.is_empty() => Ok(()),
            Some(_) => Err(GroupError::NonEmpty),
            None if group.phase == Phase::Dead => Err(GroupError::NotAvailable),
            None => Err(GroupError::OtherProtocol),
        }
    }

    pub(in crate::group) fn admit_to_queues(&mut self, place: Place, name: &str, work: QueueWork) {
        let result = check_name(name).and_then(|()| match work {
            QueueWork::Describe => Ok(()),
            QueueWork::Start => self.ensure_share(place, name),
            QueueWork::Delete => self.check_idle_share(name),
        });
        let reply = GroupReply::AdmittedToQueues(result);
        match self
            .groups
            .get_mut(name)
            .filter(|group| group.phase == Phase::Share)
        {
            Some(group) => {
                group.write_readers(&mut self.effects);
                group.answer_written(&mut self.effects, place.origin, reply);
            }
            None => self.effects.reply(place.origin, reply),
        }
    }

    /// Creates a share group unless a group has the name, and checks that it has no members.
    fn ensure_share(&mut self, place: Place, name: &str) -> Result<(), GroupError> {
        self.ensure(place, name)?;
        if let Some(group) = self.groups.get_mut(name).filter(|group| group.is_blank()) {
            group.become_share(&mut self.effects, place.now, Share::new(name));
            group.recount_memory(&mut self.effects);
        }
        self.check_idle_share(name)
    }
}

/// Runs the checks that need no group.
fn check(beat: &mut ShareBeat) -> Result<(), GroupError> {
    check_name(&beat.group)?;
    clip(&mut beat.client_id);
    let mut texts = beat.topics.iter().flatten().chain(&beat.rack);
    match beat.member.len() > NAME_BYTES_MAX || texts.any(|text| text.len() > TEXT_BYTES_MAX) {
        true => Err(GroupError::InvalidHeartbeat),
        false => Ok(()),
    }
}

/// A group needs a name that its queues can have.
fn check_name(name: &str) -> Result<(), GroupError> {
    match (1..=NAME_BYTES_MAX).contains(&name.len()) {
        true => Ok(()),
        false => Err(GroupError::InvalidGroupId),
    }
}

impl Group {
    fn hear_worker(
        &mut self,
        effects: &mut Effects,
        now: Now,
        beat: ShareBeat,
        topics: &dyn Topics,
    ) -> Result<Beaten, GroupError> {
        if let Some(share) = &mut self.share {
            return share.handle_heartbeat(effects, now, beat, topics);
        }
        if self.phase == Phase::Dead {
            return Err(GroupError::NotAvailable);
        }
        if !self.is_blank() {
            return Err(GroupError::OtherProtocol);
        }
        // The group changes only for a member that is admitted.
        let mut share = Share::new(&self.name);
        let answer = share.handle_heartbeat(effects, now, beat, topics)?;
        self.become_share(effects, now, share);
        Ok(answer)
    }

    /// Whether the group has nothing that another kind of group would lose.
    fn is_blank(&self) -> bool {
        self.phase == Phase::Empty
            && self.pending.is_empty()
            && self.offsets.bytes() == 0
            && !self.offsets.has_pending()
    }

    pub(super) fn become_share(&mut self, effects: &mut Effects, now: Now, share: Share) {
        debug_assert_eq!(share.name, self.name, "the members' timers name this group");
        debug_assert_eq!(
            self.member_count(),
            0,
            "only an empty group changes its kind"
        );
        if !self.protocol_type.is_empty() {
            self.readers.remember([Part::Classic]);
        }
        self.dissolve(effects);
        debug_assert!(self.streams.is_none(), "a group has one kind");
        self.enter(Phase::Share, now.wall);
        PROTOCOL_TYPE.clone_into(&mut self.protocol_type);
        self.share = Some(Box::new(share));
    }

    /// Turns a share group into an empty one. The tombstones go with the next batch.
    pub(in crate::group) fn end_share(&mut self, effects: &mut Effects) {
        let Some(mut share) = self.share.take() else {
            return;
        };
        debug_assert_eq!(self.phase, Phase::Share, "only a share group has workers");
        let ids: Vec<String> = share.members.keys().cloned().collect();
        for id in ids {
            share.remove(effects, &id);
        }
        let entries = share.changed.into_iter().chain(Entry::OF_GROUP);
        self.readers.remember(entries.map(Part::Share));
        self.enter(Phase::Empty, self.since);
    }

    /// Makes a share group whose deletion was refused one again.
    pub(in crate::group) fn revive_share(&mut self, effects: &mut Effects, now: Now) {
        if self.protocol_type == PROTOCOL_TYPE && self.is_blank() {
            self.become_share(effects, now, Share::new(&self.name));
        }
    }

    /// A member's session may have ended.
    pub(in crate::group) fn worker_due(
        &mut self,
        effects: &mut Effects,
        now: Now,
        (wake_up, id): ((Instant, TimerKey), &str),
        topics: &dyn Topics,
    ) {
        let Some(share) = &mut self.share else { return };
        debug_assert!(
            matches!(wake_up.1, TimerKey::Session { .. }),
            "a worker has no other timer"
        );
        let Some(worker) = share.members.get_mut(id) else {
            return;
        };
        let timers = &mut effects.desk.timers;
        if timers.has_passed(&mut worker.session, wake_up, now.instant) {
            share.dismiss(effects, id, topics);
            self.write_readers(effects);
        }
    }
}
