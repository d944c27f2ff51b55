//! ShareGroupHeartbeat: a member joins, stays or leaves.
//!
//! Owns: membership, sessions, and the bounds on members.
//! Never: changes a member for a heartbeat that it refuses.
//! Invariants: a heartbeat in an unchanged group writes nothing and looks at no other member; a member that may have missed an
//! answer gets its assignment again.
//! Source: KIP-932, ADR-0052.

use std::time::Duration;

use api::error::GroupError;
use api::group::consumer::{Beaten, Wish};
use api::group::share::ShareBeat;
use model::limits::SHARE_GROUP_MEMBERS_MAX;
use model::time::Now;

use super::records::Entry;
use super::{Profile, Share, Worker};
use crate::coordinator::Topics;
use crate::group::effects::Effects;
use crate::group::readers::session_key;

impl Share {
    pub(super) fn handle_heartbeat(
        &mut self,
        effects: &mut Effects,
        now: Now,
        mut beat: ShareBeat,
        topics: &dyn Topics,
    ) -> Result<Beaten, GroupError> {
        debug_assert_eq!(beat.group, self.name, "timers are keyed by this group");
        let id = std::mem::take(&mut beat.member);
        let (wish, is_full) = (beat.wish, beat.topics.is_some());
        match wish {
            Wish::Join => self.update(effects, &id, beat, topics)?,
            _ if !self.members.contains_key(&id) => return Err(GroupError::UnknownMember),
            // An older epoch does no harm, because a member needs no partition for itself.
            Wish::Stay(epoch) if epoch > self.epoch => return Err(GroupError::FencedEpoch),
            Wish::Stay(_) => self.update(effects, &id, beat, topics)?,
            Wish::Leave | Wish::Pause => {
                self.dismiss(effects, &id, topics);
                return Ok(Beaten {
                    member: id,
                    epoch: self.epoch,
                    interval_ms: 0,
                    assignment: None,
                });
            }
        }
        self.look_at_topics(effects, topics);
        debug_assert_eq!(
            self.seen,
            Some(topics.version()),
            "the epoch covers the present topics"
        );
        self.refresh(effects, now, &id, topics);
        let worker = self.members.get_mut(&id);
        let told = worker.and_then(|worker| worker.told.replace(self.epoch));
        let is_informed = told == Some(self.epoch) && wish == Wish::Stay(self.epoch) && !is_full;
        let interval_ms = self.setting("share.heartbeat.interval.ms", topics);
        Ok(Beaten {
            epoch: self.epoch,
            interval_ms: interval_ms.unwrap_or(effects.config.reader_interval_ms),
            assignment: (!is_informed).then(|| self.assignment(&id, topics)),
            member: id,
        })
    }

    /// Removes a member for good.
    pub(super) fn dismiss(&mut self, effects: &mut Effects, id: &str, topics: &dyn Topics) {
        let removed = self.remove(effects, id);
        debug_assert!(removed.is_some(), "only a member is dismissed");
        self.begin_epoch(effects, topics);
        debug_assert!(
            self.changed.contains(&Entry::Member(id.to_owned())),
            "its tombstone is due"
        );
    }

    /// Restarts a member's session.
    pub(super) fn refresh(
        &mut self,
        effects: &mut Effects,
        now: Now,
        id: &str,
        topics: &dyn Topics,
    ) {
        debug_assert!(self.members.contains_key(id), "only a member has a session");
        let own = self.setting("share.session.timeout.ms", topics);
        let own = own.map(|ms| Duration::from_millis(ms.into()));
        let due = now
            .instant
            .after(own.unwrap_or(effects.config.reader_session));
        if let Some(worker) = self.members.get_mut(id) {
            let timers = &mut effects.desk.timers;
            timers.set(&mut worker.session, due, || session_key(&self.name, id));
        }
    }

    /// Adds a member, or applies what its heartbeat changes.
    fn update(
        &mut self,
        effects: &mut Effects,
        id: &str,
        beat: ShareBeat,
        topics: &dyn Topics,
    ) -> Result<(), GroupError> {
        let old = self.members.get(id).map(|worker| &worker.profile);
        if old.is_some_and(|old| !changes(&beat, old)) {
            return Ok(());
        }
        let old_topics = old.map(|old| &old.topics);
        let profile = Profile {
            rack: beat.rack.or_else(|| old.and_then(|old| old.rack.clone())),
            client_id: beat.client_id,
            client_host: beat.client_host,
            topics: beat
                .topics
                .or_else(|| old_topics.cloned())
                .unwrap_or_default(),
        };
        let is_reassigned = old_topics != Some(&profile.topics);
        let before = old.map(|old| self.weight(id, old));
        if !self.has_room(effects, before, self.weight(id, &profile)) {
            return Err(GroupError::Full);
        }
        let worker = self.remove(effects, id).unwrap_or_default();
        self.insert(id, Worker { profile, ..worker });
        if is_reassigned {
            self.begin_epoch(effects, topics);
            effects.meters.rebalances.add(1);
        }
        Ok(())
    }

    /// Whether a member may come to weigh so much. A new member has no weight before.
    fn has_room(&self, effects: &Effects, before: Option<usize>, after: usize) -> bool {
        let config = &effects.config;
        let members_max = config.members_max.min(SHARE_GROUP_MEMBERS_MAX);
        let growth = after.saturating_sub(before.unwrap_or(0));
        debug_assert!(
            before.unwrap_or(0) <= self.said,
            "a member's bytes are part of the group's"
        );
        growth == 0
            || (before.is_some() || self.members.len() < members_max)
                && after <= config.protocol_bytes_max
                && self.said + growth <= config.group_bytes_max
                && effects.held + growth <= config.held_bytes_max
    }

    /// Begins an epoch if a subscribed topic was created or deleted.
    fn look_at_topics(&mut self, effects: &Effects, topics: &dyn Topics) {
        let version = topics.version();
        if self.seen.replace(version) == Some(version) {
            return;
        }
        self.learn_topics(effects, topics);
        if self.fingerprint_of(topics) != self.fingerprint {
            self.begin_epoch(effects, topics);
        }
    }

    /// A config of the group. It is read with every heartbeat, so a change needs no restart.
    fn setting(&self, key: &str, topics: &dyn Topics) -> Option<u32> {
        topics.group_config(&self.name, key)?.trim().parse().ok()
    }
}

fn changes(beat: &ShareBeat, old: &Profile) -> bool {
    (&beat.client_id, &beat.client_host) != (&old.client_id, &old.client_host)
        || beat.rack.is_some() && beat.rack != old.rack
        || beat.topics.as_ref().is_some_and(|new| *new != old.topics)
}
