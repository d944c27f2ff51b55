//! Migration between the classic and consumer protocols.
//!
//! Owns: the conversion of members and records.
//! Never: revokes a partition: each member keeps reading until it is told otherwise.
//! Invariants: the log names the members of one protocol only.
//! Source: KIP-848 (online and offline migration).

use api::error::GroupError;
use model::time::Now;

use super::classic::places;
use super::reconcile::{Progress, Standing, leave_one_holder};
use super::records::Part;
use super::view::named;
use super::{ClassicReader, Reader};
use crate::coordinator::{Deadline, Topics};
use crate::group::effects::Effects;
use crate::group::join::answer_parked;
use crate::group::state::{Group, Member, Phase};
use crate::group::subscription::{CONSUMER_PROTOCOL_TYPE, Subscription, assigned, assignment};

impl Group {
    /// Checks that the group uses the consumer protocol.
    ///
    /// # Errors
    /// It does not. Members from before a migration may rejoin.
    pub(super) const fn check_managed(&self) -> Result<(), GroupError> {
        match self.phase {
            Phase::Consumer => Ok(()),
            Phase::Streams | Phase::Share => Err(GroupError::OtherProtocol),
            Phase::Dead => Err(GroupError::NotAvailable),
            Phase::Empty
            | Phase::PreparingRebalance
            | Phase::CompletingRebalance
            | Phase::Stable => Err(GroupError::UnknownMember),
        }
    }

    /// Makes sure that the broker assigns, so that a member of the consumer protocol can join.
    ///
    /// # Errors
    /// The group is being deleted, or the broker cannot decode its members' metadata.
    pub(super) fn become_managed(
        &mut self,
        effects: &mut Effects,
        now: Now,
        topics: &dyn Topics,
    ) -> Result<(), GroupError> {
        match self.phase {
            Phase::Consumer => return Ok(()),
            Phase::Streams | Phase::Share => return Err(GroupError::OtherProtocol),
            Phase::Dead => return Err(GroupError::NotAvailable),
            Phase::Empty
            | Phase::PreparingRebalance
            | Phase::CompletingRebalance
            | Phase::Stable => {}
        }
        debug_assert!(
            self.readers.is_empty(),
            "a classic group has only classic members"
        );
        let members = self.members.iter();
        let readers =
            members.map(|(id, member)| Some((id.clone(), self.as_reader(member, topics)?)));
        let readers: Option<Vec<_>> = readers.collect();
        let mut readers = readers.ok_or(GroupError::ForeignMembers)?;
        let standings = readers.iter_mut().map(|(_, reader)| &mut reader.standing);
        leave_one_holder(standings.collect());
        debug_assert_eq!(
            readers.len(),
            self.members.len(),
            "an upgrade drops no member"
        );
        self.dissolve(effects);
        self.enter(Phase::Consumer, now.wall);
        self.protocol_type = CONSUMER_PROTOCOL_TYPE.to_owned();
        self.readers.epoch = self.generation;
        self.readers.target_epoch = self.generation;
        self.readers.topics = None;
        // Every member gets a new target, regardless of earlier assignments.
        self.readers.begin_epoch();
        let parts = [Part::Classic, Part::Epoch, Part::TargetEpoch];
        self.readers.unwritten.extend(parts);
        for (id, mut reader) in readers {
            if !reader.standing.revoking.is_empty() {
                reader.standing.progress = Progress::Revoking;
            }
            self.readers.insert(&id, reader);
            self.refresh_reader(effects, now.instant, &id);
            let parts = [
                Part::Member(id.clone()),
                Part::Target(id.clone()),
                Part::Standing(id),
            ];
            self.readers.unwritten.extend(parts);
        }
        debug_assert!(
            self.readers.epoch > self.generation,
            "epochs go on from the last generation"
        );
        Ok(())
    }

    /// Converts a classic member; `None` if its metadata cannot be decoded.
    fn as_reader(&self, member: &Member, topics: &dyn Topics) -> Option<Reader> {
        if self.protocol_type != CONSUMER_PROTOCOL_TYPE {
            return None;
        }
        let subscription = Subscription::read(&member.protocols.first()?.1)?;
        let mut standing = Standing {
            epoch: self.generation,
            previous: self.generation,
            ..Standing::default()
        };
        let assigned = places(assigned(&member.assignment)?, topics);
        let assigned = assigned.map(|one| (one, self.generation));
        standing.assigned.extend(assigned);
        // A cooperative member gives partitions up only after it has seen that its assignment omits them.
        let owned = places(subscription.owned, topics).map(|one| (one, self.generation));
        let omitted = owned.filter(|(one, _)| !standing.assigned.contains_key(one));
        standing.revoking.extend(omitted);
        Some(Reader {
            instance: member.instance.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            topics: subscription.topics,
            classic: Some(ClassicReader {
                session_timeout_ms: member.session_timeout_ms,
                protocols: member.protocols.clone(),
            }),
            target: standing.assigned.keys().copied().collect(),
            standing,
            ..Reader::default()
        })
    }

    /// Removes the classic members and tells parked requests to retry.
    pub(in crate::group) fn dissolve(&mut self, effects: &mut Effects) {
        let ids: Vec<String> = self.members.keys().cloned().collect();
        for id in ids {
            if let Some(mut member) = self.remove(effects, &id) {
                answer_parked(effects, &mut member, &id, GroupError::RebalanceInProgress);
            }
        }
        let pending: Vec<String> = self.pending.keys().cloned().collect();
        for id in pending {
            self.forget_pending(effects, &id);
        }
        self.leader = None;
        self.protocol.clear();
        self.initial = None;
        self.is_assigning = false;
        self.rebalance.clear();
        self.sync_phase.clear();
        debug_assert!(self.statics.is_empty(), "an instance id names a member");
        debug_assert!(self.supported.is_empty(), "only members offer protocols");
        debug_assert!(self.pending_sync.is_empty(), "only members sync");
        debug_assert!(
            self.pending.is_empty(),
            "issued ids end with the classic protocol"
        );
    }

    /// Downgrades the group once only classic members remain.
    pub(super) fn release_classic(&mut self, effects: &mut Effects, now: Now, topics: &dyn Topics) {
        let mut members = self.readers.members.values();
        let are_classic = members.all(|reader| reader.classic.is_some());
        if are_classic && !self.readers.is_empty() {
            self.become_classic(effects, now, topics);
        }
    }

    /// Switches to the classic protocol. The remaining members rebalance.
    pub(in crate::group) fn become_classic(
        &mut self,
        effects: &mut Effects,
        now: Now,
        topics: &dyn Topics,
    ) {
        debug_assert_eq!(self.phase, Phase::Consumer, "the broker assigned until now");
        debug_assert!(
            self.readers
                .members
                .values()
                .all(|reader| reader.classic.is_some()),
            "a downgrade drops no member"
        );
        let ids: Vec<String> = self.readers.members.keys().cloned().collect();
        let mut members = Vec::with_capacity(ids.len());
        for id in ids {
            let reader = self.readers.remove(effects, &self.name, &id);
            if let Some(member) = reader.and_then(|reader| as_member(reader, topics)) {
                members.push((id, member));
            }
        }
        debug_assert!(
            self.readers.statics.is_empty(),
            "instance ids move with their members"
        );
        let parts = [Part::Classic, Part::Epoch, Part::TargetEpoch];
        self.readers.unwritten.extend(parts);
        // Use the epoch that the members know, so that they see an ordinary rebalance.
        let (phase, generation) = match members.is_empty() {
            true => (Phase::Empty, self.readers.epoch),
            false => (Phase::Stable, self.readers.target_epoch),
        };
        self.generation = generation;
        self.enter(phase, now.wall);
        for (id, member) in members {
            self.insert(id.clone(), member);
            self.refresh(effects, now.instant, &id);
        }
        if phase == Phase::Stable {
            self.protocol = self.select_protocol().unwrap_or_default();
            self.prepare_rebalance(effects, now);
        }
        self.write_readers(effects);
    }
}

/// Converts to a classic member, whose assignment is every partition that it may still read.
fn as_member(reader: Reader, topics: &dyn Topics) -> Option<Member> {
    let classic = reader.classic?;
    let mut held: Vec<_> = reader.standing.held().collect();
    held.sort_unstable();
    let (_, subscription) = classic.protocols.first()?;
    let kept = assignment(subscription, named(held.into_iter(), topics));
    Some(Member {
        instance: reader.instance,
        client_id: reader.client_id,
        client_host: reader.client_host,
        session_timeout_ms: classic.session_timeout_ms,
        rebalance_timeout_ms: reader.rebalance_timeout_ms,
        protocols: classic.protocols,
        assignment: kept,
        join: None,
        sync: None,
        is_new: false,
        session: Deadline::default(),
        weight: 0,
    })
}
