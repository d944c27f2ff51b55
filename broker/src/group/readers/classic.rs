//! Classic members of a broker-assigned group, during a protocol migration.
//!
//! Owns: JoinGroup, SyncGroup, Heartbeat and LeaveGroup for these members.
//! Never: makes such a member the leader: only the broker assigns.
//! Invariants: a member's generation is its epoch.
//! Source: KIP-848 (online migration).

use std::collections::BTreeSet;

use api::GroupReply;
use api::error::GroupError;
use api::group::consumer::{Beat, Wish};
use api::group::{Join, JoinRefused, Joined, MemberKey, Sync, Synced};
use api::metadata::TopicKey;
use model::ids::{PartitionId, TopicPartition};
use model::time::Now;

use super::reconcile::Progress;
use super::{ClassicReader, Reader};
use crate::coordinator::{Place, Topics};
use crate::group::effects::Effects;
use crate::group::state::Group;
use crate::group::subscription::{CONSUMER_PROTOCOL_TYPE, Subscription, assignment};

impl Group {
    /// Carries out a join that passed the checks that need no group.
    pub(in crate::group) fn join_readers(
        &mut self,
        effects: &mut Effects,
        place: Place,
        join: Join,
        topics: &dyn Topics,
    ) {
        debug_assert!(
            !self.readers.is_empty(),
            "an empty group turns classic for a classic join"
        );
        let member = join.member.clone();
        let result = self.take_join(effects, place.now, join, topics);
        let result = result.map_err(|(error, id)| JoinRefused {
            error,
            member: id.unwrap_or(member),
        });
        self.write_readers(effects);
        // It may have taken the place of the last member of the other protocol.
        self.release_classic(effects, place.now, topics);
        self.answer_written(effects, place.origin, GroupReply::Joined(result));
    }

    fn take_join(
        &mut self,
        effects: &mut Effects,
        now: Now,
        join: Join,
        topics: &dyn Topics,
    ) -> Result<Joined, (GroupError, Option<String>)> {
        debug_assert!(!join.protocols.is_empty(), "the join was validated");
        self.check_classic(&join).map_err(|error| (error, None))?;
        if join.member.is_empty() && join.requires_known_member && join.instance.is_none() {
            let id = effects.member_id(&join.client_id);
            return Err((GroupError::MemberIdRequired, Some(id)));
        }
        if !join.member.is_empty() && join.instance.is_some() {
            let named = self.readers.named(&join.member, join.instance.as_deref());
            named.map_err(|error| (error, None))?;
        }
        let protocol = join.protocols.first().map(|(name, _)| name.clone());
        let (beat, classic) =
            as_beat(join, topics).ok_or((GroupError::InconsistentProtocol, None))?;
        let room = self.check_room(effects, &beat, Some(&classic));
        room.map_err(|error| (error, None))?;
        let found = self.readers.newcomer(&beat);
        let taken = self.attend(effects, now, (found, beat, Some(classic)), topics);
        let beaten = taken.map_err(|error| (error, None))?;
        // The same timeout applies to fetching its assignment.
        self.limit_reader(effects, now.instant, &beaten.member);
        Ok(Joined {
            generation: beaten.epoch,
            protocol_type: CONSUMER_PROTOCOL_TYPE.to_owned(),
            protocol: protocol.unwrap_or_default(),
            leader: String::new(),
            member: beaten.member,
            skip_assignment: false,
            members: Vec::new(),
        })
    }

    /// Checks that the new member shares a protocol with all other classic members.
    fn check_classic(&self, join: &Join) -> Result<(), GroupError> {
        let others = self
            .readers
            .members
            .iter()
            .filter(|(id, _)| **id != join.member);
        let mut others = others.filter_map(|(_, reader)| reader.classic.as_ref());
        let mut common: BTreeSet<&str> = join
            .protocols
            .iter()
            .map(|(name, _)| name.as_str())
            .collect();
        let is_common = others.all(|classic| {
            common.retain(|name| classic.protocols.iter().any(|(other, _)| other == name));
            !common.is_empty()
        });
        match join.protocol_type == CONSUMER_PROTOCOL_TYPE && is_common {
            true => Ok(()),
            false => Err(GroupError::InconsistentProtocol),
        }
    }

    /// Hands a member the partitions that it got when it joined.
    pub(in crate::group) fn sync_readers(
        &mut self,
        effects: &mut Effects,
        place: Place,
        sync: &Sync,
        topics: &dyn Topics,
    ) {
        let result = self.take_sync(effects, place.now, sync, topics);
        // This response may depend on records that were refused earlier.
        self.write_readers(effects);
        self.answer_written(effects, place.origin, GroupReply::Synced(result));
    }

    fn take_sync(
        &mut self,
        effects: &mut Effects,
        now: Now,
        sync: &Sync,
        topics: &dyn Topics,
    ) -> Result<Synced, GroupError> {
        let id = self.classic_member(&sync.key)?;
        let target_epoch = self.readers.target_epoch;
        let reader = self
            .readers
            .members
            .get(&id)
            .ok_or(GroupError::UnknownMember)?;
        let protocols = reader.classic.iter().flat_map(|classic| &classic.protocols);
        let (protocol, metadata) = protocols
            .into_iter()
            .next()
            .ok_or(GroupError::UnknownMember)?;
        let differs =
            |asked: &Option<String>, ours: &str| asked.as_ref().is_some_and(|asked| asked != ours);
        if differs(&sync.protocol_type, CONSUMER_PROTOCOL_TYPE) || differs(&sync.protocol, protocol)
        {
            return Err(GroupError::InconsistentProtocol);
        }
        if reader.standing.epoch < target_epoch && reader.standing.progress != Progress::Revoking {
            self.call_in(effects, now, &id);
            return Err(GroupError::RebalanceInProgress);
        }
        let partitions = reader.standing.assigned.keys().copied();
        let synced = Synced {
            protocol_type: CONSUMER_PROTOCOL_TYPE.to_owned(),
            protocol: protocol.clone(),
            assignment: assignment(metadata, super::view::named(partitions, topics)),
        };
        self.acquit_reader(&id);
        self.refresh_reader(effects, now.instant, &id);
        Ok(synced)
    }

    /// Carries out a heartbeat.
    ///
    /// # Errors
    /// The member must rejoin, or is unknown.
    pub(in crate::group) fn beat_classic(
        &mut self,
        effects: &mut Effects,
        now: Now,
        key: &MemberKey,
    ) -> Result<(), GroupError> {
        let id = self.classic_member(key)?;
        self.refresh_reader(effects, now.instant, &id);
        let reader = self
            .readers
            .members
            .get(&id)
            .ok_or(GroupError::UnknownMember)?;
        let is_called = match reader.standing.progress {
            Progress::Revoking => true,
            Progress::Waiting => self.can_take_more(reader),
            Progress::Stable => false,
        };
        if is_called || reader.standing.epoch < self.readers.epoch {
            self.call_in(effects, now, &id);
            return Err(GroupError::RebalanceInProgress);
        }
        Ok(())
    }

    /// Whether all partitions that a member waits for have been released.
    fn can_take_more(&self, reader: &Reader) -> bool {
        debug_assert_eq!(
            reader.standing.progress,
            Progress::Waiting,
            "only a waiting member lacks partitions"
        );
        let mut missing = reader.target.iter();
        missing.all(|one| {
            let is_held = reader.standing.assigned.contains_key(one);
            is_held || !self.readers.owners.contains_key(one)
        })
    }

    /// Requires the member to rejoin. The first call starts its rebalance timeout.
    fn call_in(&mut self, effects: &mut Effects, now: Now, id: &str) {
        let reader = self.readers.members.get(id);
        debug_assert!(
            reader.is_some_and(|reader| reader.classic.is_some()),
            "only classic members rejoin"
        );
        if reader.is_some_and(|reader| !reader.overdue.is_set()) {
            self.limit_reader(effects, now.instant, id);
        }
    }

    fn classic_member(&self, key: &MemberKey) -> Result<String, GroupError> {
        debug_assert!(self.members.is_empty(), "classic members were converted");
        let id = self.readers.named(&key.member, key.instance.as_deref())?;
        let reader = self.readers.members.get(&id);
        let reader = reader.filter(|reader| reader.classic.is_some());
        let reader = reader.ok_or(GroupError::UnknownMember)?;
        match key.generation == Some(reader.standing.epoch) {
            true => Ok(id),
            false => Err(GroupError::IllegalGeneration),
        }
    }

    /// Removes members of either protocol, one result for each.
    pub(in crate::group) fn leave_readers(
        &mut self,
        effects: &mut Effects,
        now: Now,
        members: &[(String, Option<String>)],
        topics: &dyn Topics,
    ) -> Vec<Result<(), GroupError>> {
        let mut gone = Vec::new();
        let results = members.iter().map(|(id, instance)| {
            let by_instance = instance.as_ref().filter(|_| id.is_empty());
            let by_instance = by_instance.and_then(|name| self.readers.statics.get(name));
            let id = by_instance.unwrap_or(id);
            gone.push(self.readers.named(id, instance.as_deref())?);
            Ok(())
        });
        let results = results.collect();
        self.remove_readers(effects, now, &gone, topics);
        results
    }
}

/// Partitions by the ids of their topics; those of topics that are gone are left out.
pub(super) fn places(
    named: Vec<(String, Vec<PartitionId>)>,
    topics: &dyn Topics,
) -> impl Iterator<Item = TopicPartition> {
    named.into_iter().flat_map(|(name, partitions)| {
        let topic = topics.resolve(&TopicKey::Name(name)).map(|(_, id, _)| id);
        let partitions = partitions.into_iter();
        partitions
            .filter_map(move |partition| topic.map(|topic| TopicPartition { topic, partition }))
    })
}

/// Translates a join into a heartbeat.
fn as_beat(join: Join, topics: &dyn Topics) -> Option<(Beat, ClassicReader)> {
    let (_, metadata) = join.protocols.first()?;
    let subscription = Subscription::read(metadata)?;
    let beat = Beat {
        principal: None,
        owned: Some(places(subscription.owned, topics).collect()),
        topics: Some(subscription.topics),
        pattern: Some(String::new()),
        assignor: None,
        rack: None,
        wish: Wish::Join,
        group: join.group,
        member: join.member,
        instance: join.instance,
        client_id: join.client_id,
        client_host: join.client_host,
        rebalance_timeout_ms: Some(join.rebalance_timeout_ms),
    };
    let classic = ClassicReader {
        session_timeout_ms: join.session_timeout_ms,
        protocols: join.protocols,
    };
    Some((beat, classic))
}
