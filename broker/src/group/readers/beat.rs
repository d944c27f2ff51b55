//! ConsumerGroupHeartbeat: a member joins, stays, leaves.
//!
//! Owns: membership, subscriptions and the timing of new targets.
//! Never: answers before the state in the answer is durable.
//! Invariants: every target belongs to the epoch stored with it; a session expires on time
//! regardless of its member's state.
//! Source: docs/design/kafka.md#newer-protocols; KIP-848, KIP-1082.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::GroupReply;
use api::error::GroupError;
use api::group::consumer::{Beat, Beaten, Wish};
use model::ids::{Generation, TopicId, TopicPartition};
use model::time::{Instant, Now};

use super::assign::{Assignor, Demand, Subscriber};
use super::pattern::{self, Look};
use super::reconcile::{Change, Goal, Presence, Progress};
use super::records::{Part, patterns_key};
use super::{ClassicReader, Reader, Readers, overdue_key, session_key};
use crate::coordinator::{Place, Topics};
use crate::group::Groups;
use crate::group::config::TEXT_BYTES_MAX;
use crate::group::effects::{Effects, TimerKey};
use crate::group::join::clip;
use crate::group::state::{Group, Phase};

/// The sender of a heartbeat.
#[derive(Debug)]
pub(super) enum Found {
    /// A member.
    Known,
    /// A new member.
    New,
    /// A static member that replaces this one.
    Back(String),
}

/// Runs the checks that need no group, and truncates display-only strings.
///
/// # Errors
/// The error to answer.
fn check_beat(beat: &mut Beat) -> Result<(), GroupError> {
    let fits = |text: &str| text.len() <= TEXT_BYTES_MAX;
    if !beat.instance.as_deref().is_none_or(fits) {
        return Err(GroupError::InvalidGroupId);
    }
    if !fits(&beat.member) {
        return Err(GroupError::UnknownMember);
    }
    if let Some(name) = &beat.assignor {
        Assignor::from_name(name).ok_or(GroupError::UnsupportedAssignor)?;
    }
    if let Some(text) = beat.pattern.as_deref().filter(|text| !text.is_empty()) {
        pattern::compile(text)?;
    }
    if let Some(topics) = &mut beat.topics {
        // No topic has such a name.
        topics.retain(|name| fits(name));
    }
    clip(&mut beat.client_id);
    clip(&mut beat.client_host);
    if let Some(rack) = &mut beat.rack {
        clip(rack);
    }
    Ok(())
}

impl Groups {
    pub(in crate::group) fn beat(&mut self, place: Place, mut beat: Beat, topics: &dyn Topics) {
        let found = check_beat(&mut beat).and_then(|()| match beat.wish {
            Wish::Join => self.ensure(place, &beat.group),
            Wish::Stay(_) | Wish::Leave | Wish::Pause => Ok(()),
        });
        let group = self.groups.get_mut(&beat.group);
        match found.and_then(|()| group.ok_or(GroupError::NotFound)) {
            Ok(group) => {
                let effects = &mut self.effects;
                let result = group.handle_heartbeat(effects, place.now, beat, topics);
                group.write_readers(effects);
                group.answer_written(effects, place.origin, GroupReply::Beaten(result));
                group.recount_memory(effects);
            }
            Err(error) => {
                let refused = GroupReply::Beaten(Err(error));
                self.effects.reply(place.origin, refused);
            }
        }
    }
}

impl Group {
    fn handle_heartbeat(
        &mut self,
        effects: &mut Effects,
        now: Now,
        beat: Beat,
        topics: &dyn Topics,
    ) -> Result<Beaten, GroupError> {
        let found = match beat.wish {
            Wish::Join => {
                // Check first, so that the group does not change protocol for a member that it must
                // refuse.
                self.check_room(effects, &beat, None)?;
                self.become_managed(effects, now, topics)?;
                self.readers.find_sender(&beat)?
            }
            Wish::Stay(_) => {
                self.check_managed()?;
                let found = self.readers.find_sender(&beat)?;
                self.check_room(effects, &beat, None)?;
                found
            }
            Wish::Leave | Wish::Pause => {
                self.check_managed()?;
                return self.part_with(effects, now, &beat, topics);
            }
        };
        self.attend(effects, now, (found, beat, None), topics)
    }

    /// Applies a heartbeat and answers with the member's assignment.
    pub(super) fn attend(
        &mut self,
        effects: &mut Effects,
        now: Now,
        (found, mut beat, classic): (Found, Beat, Option<ClassicReader>),
        topics: &dyn Topics,
    ) -> Result<Beaten, GroupError> {
        debug_assert_eq!(
            self.phase,
            Phase::Consumer,
            "the broker assigns in this group"
        );
        let is_whole = beat.rebalance_timeout_ms.is_some()
            && (beat.topics.is_some() || beat.pattern.is_some())
            && beat.owned.is_some();
        let owned = beat.owned.take();
        let wish = beat.wish;
        if let Some(principal) = beat.principal.take() {
            self.readers.subscriptions.patterns.principal = Some(principal);
        }
        self.readers.pace = topics.pace_of(&self.name);
        let id = self.enrol(effects, found, &mut beat);
        self.readers.update(&id, beat, classic);
        self.look_at_topics(effects, now.instant, topics);
        if self.readers.target_epoch < self.readers.epoch {
            self.readers.assign();
            self.readers.begin_targets();
            effects.meters.rebalances.add(1);
        }
        debug_assert!(
            self.readers.target_epoch.get() > 0 || self.readers.epoch.get() == 0,
            "a group with an epoch has targets"
        );
        let is_news = self.reconcile(effects, now.instant, &id, owned.as_ref());
        self.refresh_reader(effects, now.instant, &id);
        let reader = self.readers.members.get(&id);
        let standing = &reader.ok_or(GroupError::UnknownMember)?.standing;
        // A member with an older epoch has missed the last response.
        let is_behind = wish != Wish::Stay(standing.epoch);
        let assigned = || standing.assigned.keys().copied().collect();
        Ok(Beaten {
            member: id,
            epoch: standing.epoch,
            interval_ms: self.reader_interval_ms(effects),
            assignment: (is_whole || is_news || is_behind).then(assigned),
        })
    }

    /// Creates the member if it is new, and returns its id.
    fn enrol(&mut self, effects: &mut Effects, found: Found, beat: &mut Beat) -> String {
        debug_assert!(
            matches!(found, Found::Known) || beat.wish == Wish::Join,
            "only a join makes a member"
        );
        if beat.member.is_empty() {
            beat.member = effects.member_id(&beat.client_id);
        }
        let id = beat.member.clone();
        match found {
            Found::Known => {
                if beat.wish == Wish::Join
                    && let Some(reader) = self.readers.members.get_mut(&id)
                    && reader.standing.presence == Presence::Away
                {
                    reader.standing.begin_again();
                }
            }
            Found::New => {
                let reader = Reader {
                    instance: beat.instance.clone(),
                    ..Reader::default()
                };
                self.readers.insert(&id, reader);
                self.readers.unwritten.insert(Part::Standing(id.clone()));
                self.readers.begin_epoch();
            }
            Found::Back(old) => {
                let name = self.name.clone();
                // It also was a member under its own id. It continues as the static member, and its
                // old partitions are released.
                if self.readers.remove(effects, &name, &id).is_some() {
                    self.readers.begin_epoch();
                }
                if let Some(mut reader) = self.readers.remove(effects, &name, &old) {
                    reader.standing.begin_again();
                    self.readers.insert(&id, reader);
                    let parts = [Part::Member(id.clone()), Part::Target(id.clone())];
                    self.readers.unwritten.extend(parts);
                }
            }
        }
        debug_assert!(
            self.readers.members.contains_key(&id),
            "the sender is now a member"
        );
        id
    }

    /// Resolves the subscriptions to topics if topics or subscriptions changed.
    pub(super) fn look_at_topics(
        &mut self,
        effects: &mut Effects,
        now: Instant,
        topics: &dyn Topics,
    ) {
        debug_assert_eq!(
            self.phase,
            Phase::Consumer,
            "only a consumer group resolves topics"
        );
        let readers = &mut self.readers;
        // Run at most one matching step per pause, however many heartbeats arrive.
        let is_pausing = readers.subscriptions.patterns.next.is_set();
        if is_pausing || readers.subscriptions.match_topics(now, topics) == Look::Under {
            let next = &mut readers.subscriptions.patterns.next;
            if !is_pausing {
                let due = now.after(pattern::PAUSE);
                let timers = &mut effects.desk.timers;
                timers.set(next, due, || patterns_key(&self.name));
            }
            if readers.topics.is_none() && !readers.subscriptions.patterns.knows_first() {
                // After a restart, targets stay unchanged until the patterns are resolved.
                return;
            }
        }
        readers.refresh_topics(topics);
    }

    /// Runs the next pattern-matching step.
    pub(in crate::group) fn patterns_due(
        &mut self,
        effects: &mut Effects,
        now: Now,
        wake_up: (Instant, TimerKey),
        topics: &dyn Topics,
    ) {
        let next = &mut self.readers.subscriptions.patterns.next;
        if effects.desk.timers.has_passed(next, wake_up, now.instant)
            && self.phase == Phase::Consumer
        {
            self.look_at_topics(effects, now.instant, topics);
            self.write_readers(effects);
        }
    }

    /// Moves a member towards its target. Returns whether its assignment changed.
    fn reconcile(
        &mut self,
        effects: &mut Effects,
        now: Instant,
        id: &str,
        owned: Option<&BTreeSet<TopicPartition>>,
    ) -> bool {
        let Readers {
            members,
            owners,
            target_epoch,
            ..
        } = &mut self.readers;
        let Some(reader) = members.get_mut(id) else {
            return false;
        };
        let goal = Goal {
            epoch: *target_epoch,
            target: &reader.target,
            owned,
        };
        let number = reader.number;
        let is_free = |one: &_| owners.get(one).is_none_or(|owner| *owner == number);
        let step = reader.standing.approach(&goal, is_free);
        let is_revoking = reader.standing.progress == Progress::Revoking;
        // A member that released partitions gets a fresh timeout for the rest.
        let is_limited = reader.overdue.is_set() && step.given_up.is_empty();
        if !is_revoking {
            self.acquit_reader(id);
        } else if !is_limited {
            self.limit_reader(effects, now, id);
        }
        debug_assert!(
            step.kind != Change::Nothing || step.given_up.is_empty(),
            "a release is recorded"
        );
        if step.kind == Change::Nothing {
            return false;
        }
        debug_assert!(
            !is_revoking || step.taken.is_empty(),
            "a member releases before it takes"
        );
        self.readers.release(number, step.given_up);
        debug_assert!(
            step.taken.iter().all(|one| self
                .readers
                .owners
                .get(one)
                .is_none_or(|owner| *owner == number)),
            "a partition has one owner"
        );
        let taken = step.taken.into_iter().map(|one| (one, number));
        self.readers.owners.extend(taken);
        self.readers.unwritten.insert(Part::Standing(id.to_owned()));
        self.readers.reweigh(id);
        step.kind == Change::Assignment
    }

    fn part_with(
        &mut self,
        effects: &mut Effects,
        now: Now,
        beat: &Beat,
        topics: &dyn Topics,
    ) -> Result<Beaten, GroupError> {
        debug_assert!(
            matches!(beat.wish, Wish::Leave | Wish::Pause),
            "only a leaving member is removed"
        );
        let id = self.readers.named(&beat.member, beat.instance.as_deref())?;
        if beat.wish == Wish::Pause {
            self.pause_reader(&id);
        } else {
            self.remove_readers(effects, now, &[id], topics);
        }
        Ok(Beaten {
            member: beat.member.clone(),
            epoch: self.readers.epoch,
            interval_ms: self.reader_interval_ms(effects),
            assignment: None,
        })
    }

    fn pause_reader(&mut self, id: &str) {
        debug_assert!(
            self.readers.members.contains_key(id),
            "the member was validated"
        );
        let Some(reader) = self.readers.members.get_mut(id) else {
            return;
        };
        let number = reader.number;
        let revoking: Vec<_> = reader.standing.revoking.keys().copied().collect();
        reader.standing.pause();
        self.readers.release(number, revoking);
        self.readers.unwritten.insert(Part::Standing(id.to_owned()));
        self.acquit_reader(id);
    }

    /// Removes members and redistributes their partitions.
    pub(in crate::group) fn remove_readers(
        &mut self,
        effects: &mut Effects,
        now: Now,
        ids: &[String],
        topics: &dyn Topics,
    ) {
        debug_assert_eq!(
            self.phase,
            Phase::Consumer,
            "the broker assigns in this group"
        );
        let before = self.readers.len();
        for id in ids {
            self.readers.remove(effects, &self.name, id);
        }
        if self.readers.len() == before {
            return;
        }
        self.readers.subscriptions.forget_patterns();
        self.readers.begin_epoch();
        if self.readers.is_empty() {
            self.since = now.wall;
        }
        self.release_classic(effects, now, topics);
    }

    fn reader_interval_ms(&self, effects: &Effects) -> u32 {
        let own = self.readers.pace.interval_ms;
        own.unwrap_or(effects.config.reader_interval_ms)
    }

    /// Starts a member's session anew.
    pub(super) fn refresh_reader(&mut self, effects: &mut Effects, now: Instant, id: &str) {
        debug_assert!(
            self.readers.members.contains_key(id),
            "only a member has a session"
        );
        let session = self.readers.pace.session_ms;
        let session = session.map(|ms| Duration::from_millis(ms.into()));
        let session = session.unwrap_or(effects.config.reader_session);
        if let Some(reader) = self.readers.members.get_mut(id) {
            let own = reader.classic.as_ref();
            let own = own.map(|classic| Duration::from_millis(classic.session_timeout_ms.into()));
            let due = now.after(own.unwrap_or(session));
            let timers = &mut effects.desk.timers;
            timers.set(&mut reader.session, due, || session_key(&self.name, id));
        }
    }

    /// Starts the member's rebalance timeout.
    pub(super) fn limit_reader(&mut self, effects: &mut Effects, now: Instant, id: &str) {
        debug_assert!(
            self.readers.members.contains_key(id),
            "only a member can be overdue"
        );
        if let Some(reader) = self.readers.members.get_mut(id) {
            let due = now.after(Duration::from_millis(reader.rebalance_timeout_ms.into()));
            let timers = &mut effects.desk.timers;
            timers.set(&mut reader.overdue, due, || overdue_key(&self.name, id));
        }
    }

    /// Stops the member's rebalance timeout.
    pub(super) fn acquit_reader(&mut self, id: &str) {
        if let Some(reader) = self.readers.members.get_mut(id) {
            reader.overdue.clear();
        }
    }

    /// Handles an expired session or rebalance timeout.
    pub(in crate::group) fn reader_due(
        &mut self,
        effects: &mut Effects,
        now: Now,
        wake_up: (Instant, TimerKey),
        topics: &dyn Topics,
    ) {
        let (TimerKey::Session { member, .. } | TimerKey::Overdue { member, .. }) = &wake_up.1
        else {
            return;
        };
        let id = member.clone();
        let Some(reader) = self.readers.members.get_mut(&id) else {
            return;
        };
        let deadline = match &wake_up.1 {
            TimerKey::Overdue { .. } => &mut reader.overdue,
            _ => &mut reader.session,
        };
        let is_overdue = matches!(&wake_up.1, TimerKey::Overdue { .. });
        if !effects
            .desk
            .timers
            .has_passed(deadline, wake_up, now.instant)
        {
            return;
        }
        if is_overdue && self.readers.has_answer_for(&id) {
            // The member has not received its assignment yet.
            self.limit_reader(effects, now.instant, &id);
        } else {
            self.remove_readers(effects, now, &[id], topics);
            self.write_readers(effects);
        }
    }
}

impl Readers {
    /// Finds the sender of a heartbeat.
    ///
    /// # Errors
    /// The member is unknown, has the wrong epoch, or does not own its instance id.
    fn find_sender(&self, beat: &Beat) -> Result<Found, GroupError> {
        if let Wish::Stay(epoch) = beat.wish {
            let id = self.named(&beat.member, beat.instance.as_deref())?;
            let reader = self.members.get(&id).ok_or(GroupError::UnknownMember)?;
            return match reader.standing.knows(epoch, beat.owned.as_ref()) {
                true => Ok(Found::Known),
                false => Err(GroupError::FencedEpoch),
            };
        }
        debug_assert!(
            matches!(beat.wish, Wish::Join),
            "a leaving member is no newcomer"
        );
        let found = self.newcomer(beat);
        if let Found::Back(old) = &found
            && let Some(reader) = self.members.get(old)
            && reader.classic.is_none()
            && reader.standing.presence == Presence::Here
        {
            return Err(GroupError::UnreleasedInstance);
        }
        Ok(found)
    }

    /// Classifies a joining member.
    pub(super) fn newcomer(&self, beat: &Beat) -> Found {
        let holder = beat.instance.as_ref().and_then(|one| self.statics.get(one));
        debug_assert!(
            holder.is_none_or(|id| self.members.contains_key(id)),
            "an instance id names a member"
        );
        match holder.filter(|id| **id != beat.member) {
            Some(old) => Found::Back(old.clone()),
            None if self.members.contains_key(&beat.member) => Found::Known,
            None => Found::New,
        }
    }

    /// Resolves a member id and instance id to a member.
    ///
    /// # Errors
    /// The member is unknown or does not own the instance id.
    pub(super) fn named(&self, id: &str, instance: Option<&str>) -> Result<String, GroupError> {
        if let Some(instance) = instance {
            let owner = self
                .statics
                .get(instance)
                .ok_or(GroupError::UnknownMember)?;
            if owner != id {
                return Err(GroupError::FencedInstance);
            }
        }
        match self.members.contains_key(id) {
            true => Ok(id.to_owned()),
            false => Err(GroupError::UnknownMember),
        }
    }

    /// Applies the attributes in a heartbeat.
    fn update(&mut self, id: &str, beat: Beat, classic: Option<ClassicReader>) {
        debug_assert!(self.members.contains_key(id), "the member was enrolled");
        let Some(reader) = self.members.get_mut(id) else {
            return;
        };
        let mut is_news = self.unwritten.contains(&Part::Member(id.to_owned()));
        let mut take = |is_other: bool| is_news |= is_other;
        take(replace(&mut reader.client_id, Some(beat.client_id)));
        take(replace(&mut reader.client_host, Some(beat.client_host)));
        take(replace(&mut reader.rack, beat.rack.map(Some)));
        take(replace(&mut reader.classic, Some(classic)));
        let timeout = beat.rebalance_timeout_ms;
        take(replace(&mut reader.rebalance_timeout_ms, timeout));
        let assignor = beat.assignor.map(|name| Assignor::from_name(&name));
        take(replace(&mut reader.assignor, assignor));
        let pattern = beat
            .pattern
            .map(|text| Some(text).filter(|text| !text.is_empty()));
        let is_other = beat
            .topics
            .as_ref()
            .is_some_and(|new| reader.topics != *new)
            || pattern.as_ref().is_some_and(|new| reader.pattern != *new);
        if is_other {
            let subscriptions = &mut self.subscriptions;
            subscriptions.remove(&reader.topics, reader.pattern.as_deref());
            replace(&mut reader.topics, beat.topics);
            replace(&mut reader.pattern, pattern);
            let pattern = reader.pattern.as_deref();
            reader.subscription = subscriptions.add(&reader.topics, pattern);
        }
        take(is_other);
        if let Some(instance) = beat.instance
            && reader.instance.as_ref() != Some(&instance)
        {
            take(true);
            self.statics.insert(instance.clone(), id.to_owned());
            if let Some(old) = reader.instance.replace(instance) {
                self.statics.remove(&old);
            }
        }
        if is_news {
            self.unwritten.insert(Part::Member(id.to_owned()));
            self.reweigh(id);
        }
        if is_other {
            self.begin_epoch();
        }
        debug_assert!(
            self.statics.len() <= self.members.len(),
            "a member has one instance id"
        );
    }

    /// Only a joining member has epoch 0. If the topics are not known yet, the first target is
    /// empty.
    fn begin_targets(&mut self) {
        if self.target_epoch == Generation::default() {
            self.target_epoch = self.epoch;
            self.unwritten.insert(Part::TargetEpoch);
        }
    }

    /// Resolves the topics of all subscriptions. A change triggers a new assignment.
    fn refresh_topics(&mut self, topics: &dyn Topics) {
        let is_first = self.topics.is_none();
        if !self.subscriptions.refresh(&mut self.topics, topics) {
            return;
        }
        debug_assert!(self.topics.is_some(), "the hash is of resolved topics");
        let hash = hash_of(self.topics.iter().flatten());
        let is_same = is_first && self.topics_hash == hash;
        if self.topics_hash != hash {
            self.topics_hash = hash;
            self.unwritten.insert(Part::Epoch);
        }
        if !is_same {
            self.begin_epoch();
        }
    }

    /// The assignor that most members want.
    pub(super) fn assignor(&self) -> Assignor {
        let mut votes = BTreeMap::<Assignor, usize>::new();
        for assignor in self.members.values().filter_map(|one| one.assignor) {
            *votes.entry(assignor).or_default() += 1;
        }
        let most = votes.into_iter().rev().max_by_key(|(_, count)| *count);
        most.map_or_else(Assignor::default, |(assignor, _)| assignor)
    }

    /// Makes new targets.
    fn assign(&mut self) {
        debug_assert!(
            self.target_epoch < self.epoch,
            "an epoch has one assignment"
        );
        let assignor = self.assignor();
        let Some(found) = &self.topics else {
            // A restarted group keeps its targets until its topics are known. A new one has none:
            // its members wait without partitions.
            self.begin_targets();
            return;
        };
        let topics: Vec<_> = found.values().copied().collect();
        let (places, numbers) = self.subscriptions.places(found);
        debug_assert!(
            self.members
                .values()
                .all(|reader| numbers.contains_key(&reader.subscription.number)),
            "subscriptions mirror the members"
        );
        let subscribers = self.members.iter().map(|(id, reader)| Subscriber {
            id,
            instance: reader.instance.as_deref(),
            subscription: numbers
                .get(&reader.subscription.number)
                .copied()
                .unwrap_or_default(),
            target: &reader.target,
        });
        let subscribers: Vec<_> = subscribers.collect();
        let targets = assignor.assign(&Demand {
            topics: &topics,
            subscriptions: &places,
            subscribers: &subscribers,
        });
        let targets = targets.into_iter();
        let targets = targets.map(|(reader, target)| (subscribers[reader].id.to_owned(), target));
        for (id, target) in targets.collect::<Vec<_>>() {
            if let Some(reader) = self.members.get_mut(&id)
                && reader.target != target
            {
                reader.target = target;
                self.reweigh(&id);
                self.unwritten.insert(Part::Target(id));
            }
        }
        self.target_epoch = self.epoch;
        self.unwritten.insert(Part::TargetEpoch);
    }
}

/// Replaces a value if a new one is given. Returns whether it changed.
fn replace<T: PartialEq>(old: &mut T, new: Option<T>) -> bool {
    match new {
        Some(new) if *old != new => {
            *old = new;
            true
        }
        Some(_) | None => false,
    }
}

/// FNV-1a over names, ids and partitions.
pub(in crate::group) fn hash_of<'a>(
    topics: impl Iterator<Item = (&'a String, &'a (TopicId, u32))>,
) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for (name, (id, partitions)) in topics {
        let bytes = name.as_bytes().iter().chain(id.as_bytes());
        for byte in bytes.chain(&partitions.to_be_bytes()) {
            hash = (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }
    hash
}
