//! The join phase: when it begins, how long it lasts, who is dropped.
//!
//! Owns: the moves Stable/CompletingRebalance/Empty -> PreparingRebalance -> CompletingRebalance/Empty,
//! session ends and removals.
//! Never: reads a request.
//! Invariants: a generation begins only when every member in it has joined or is static; dynamic members that
//! did not rejoin before the rebalance timeout are gone.
//! Source: docs/design/kafka.md#classic-groups (JoinGroup, session refresh), KIP-134 (initial delay).

use std::time::Duration;

use api::GroupReply;
use api::error::GroupError;
use model::ids::Generation;
use model::time::{Instant, Now};

use super::effects::{Effects, TimerKey, Write};
use super::join::answer_parked;
use super::state::{Group, InitialDelay, Member, Phase};

/// Shortest wait for static members whose sessions still run; keeps a zero timeout from spinning.
const POSTPONE_MIN: Duration = Duration::from_secs(1);

impl Group {
    /// Begins a join phase. Called in `Empty`, `CompletingRebalance` and `Stable`.
    pub(super) fn prepare_rebalance(&mut self, effects: &mut Effects, now: Now) {
        debug_assert!(
            !self.rebalance.is_set(),
            "the last join phase stopped its timer"
        );
        let was_empty = self.phase == Phase::Empty;
        self.refuse_syncs(effects, now, GroupError::RebalanceInProgress);
        debug_assert!(
            self.members.values().all(|member| member.sync.is_none()),
            "no sync outlives its generation"
        );
        self.pending_sync.clear();
        self.sync_phase.clear();
        self.is_assigning = false;
        self.enter(Phase::PreparingRebalance, now.wall);
        if was_empty {
            self.begin_initial_delay(effects, now);
        } else {
            self.set_rebalance_timer(effects, now.instant, self.rebalance_timeout());
            self.try_complete_join(effects, now);
        }
    }

    fn begin_initial_delay(&mut self, effects: &mut Effects, now: Now) {
        debug_assert_eq!(self.members.len(), 1, "the first member starts the delay");
        debug_assert!(self.initial.is_none(), "the initial delay starts once");
        let timeout = self.rebalance_timeout();
        let delay = effects.config.initial_rebalance_delay.min(timeout);
        if delay.is_zero() {
            self.complete_join(effects, now);
            return;
        }
        self.initial = Some(InitialDelay {
            remaining: timeout - delay,
            has_grown: false,
        });
        self.set_rebalance_timer(effects, now.instant, delay);
    }

    fn set_rebalance_timer(&mut self, effects: &mut Effects, now: Instant, wait: Duration) {
        debug_assert_eq!(
            self.phase,
            Phase::PreparingRebalance,
            "this timer ends the join phase"
        );
        let group = &self.name;
        effects
            .desk
            .timers
            .set(&mut self.rebalance, now.after(wait), || {
                TimerKey::Rebalance {
                    group: group.clone(),
                }
            });
    }

    pub(super) fn set_sync_timer(&mut self, effects: &mut Effects, now: Instant) {
        debug_assert!(!self.sync_phase.is_set(), "a sync phase is never extended");
        let due = now.after(self.rebalance_timeout());
        let group = &self.name;
        effects
            .desk
            .timers
            .set(&mut self.sync_phase, due, || TimerKey::PendingSync {
                group: group.clone(),
            });
    }

    /// Ends the join phase if all expected members have joined and no initial delay runs.
    pub(super) fn try_complete_join(&mut self, effects: &mut Effects, now: Now) {
        let is_complete = self.phase == Phase::PreparingRebalance
            && self.initial.is_none()
            && self.pending.is_empty()
            && self.members.values().all(|member| member.join.is_some());
        if is_complete {
            self.complete_join(effects, now);
        }
    }

    /// Ends the join phase with the members that have joined.
    fn complete_join(&mut self, effects: &mut Effects, now: Now) {
        debug_assert_eq!(
            self.phase,
            Phase::PreparingRebalance,
            "a join phase ends once"
        );
        self.initial = None;
        self.rebalance.clear();
        self.drop_laggards(effects);
        if self.members.is_empty() {
            self.become_empty(effects, now);
        } else if self.elect_leader() {
            self.begin_generation(effects, now);
        } else {
            debug_assert!(
                self.members
                    .values()
                    .all(|member| member.instance.is_some()),
                "only static members are waited for"
            );
            // Only static members that have not come back: their sessions decide.
            let wait = self.rebalance_timeout().max(POSTPONE_MIN);
            self.set_rebalance_timer(effects, now.instant, wait);
        }
    }

    /// Removes dynamic members that did not rejoin.
    fn drop_laggards(&mut self, effects: &mut Effects) {
        let is_laggard = |member: &Member| member.join.is_none() && member.instance.is_none();
        let laggards: Vec<String> = self
            .members
            .iter()
            .filter(|(_, member)| is_laggard(member))
            .map(|(id, _)| id.clone())
            .collect();
        for id in laggards {
            self.expel(effects, &id);
        }
    }

    /// Makes sure that the leader has joined; false if no member has.
    fn elect_leader(&mut self) -> bool {
        debug_assert!(self.leader.is_some(), "a group with members has a leader");
        let has_joined = |id: &String| {
            self.members
                .get(id)
                .is_some_and(|member| member.join.is_some())
        };
        if self.leader.as_ref().is_some_and(has_joined) {
            return true;
        }
        let mut joined = self
            .members
            .iter()
            .filter(|(_, member)| member.join.is_some());
        let Some((id, _)) = joined.next() else {
            return false;
        };
        self.leader = Some(id.clone());
        true
    }

    fn next_generation(&mut self) {
        debug_assert_eq!(
            self.phase,
            Phase::PreparingRebalance,
            "a generation follows a join phase"
        );
        let next = self
            .generation
            .get()
            .checked_add(1)
            .filter(|next| i32::try_from(*next).is_ok());
        self.generation = Generation::new(next.unwrap_or(1));
    }

    fn become_empty(&mut self, effects: &mut Effects, now: Now) {
        debug_assert!(self.members.is_empty(), "an empty group has no members");
        debug_assert!(self.pending_sync.is_empty(), "only members sync");
        self.next_generation();
        self.leader = None;
        self.protocol.clear();
        self.enter(Phase::Empty, now.wall);
        self.has_records = true;
        let record = self.record(None);
        effects.append(self.partition, vec![record], Write::Emptied);
        assert!(
            self.statics.is_empty() && self.supported.is_empty(),
            "indexes mirror the members"
        );
    }

    fn begin_generation(&mut self, effects: &mut Effects, now: Now) {
        debug_assert!(
            self.pending_sync.is_empty(),
            "no sync of an old generation is awaited"
        );
        debug_assert!(
            self.members
                .values()
                .all(|member| member.join.is_some() || member.instance.is_some()),
            "every dynamic member has rejoined"
        );
        debug_assert!(!self.is_assigning, "no assignment outlives its generation");
        self.next_generation();
        // Every admission checked that a common protocol remains.
        self.protocol = self.select_protocol().unwrap_or_default();
        self.enter(Phase::CompletingRebalance, now.wall);
        let ids: Vec<String> = self.members.keys().cloned().collect();
        for id in ids {
            self.answer_join(effects, now, &id);
        }
        self.set_sync_timer(effects, now.instant);
        debug_assert!(
            self.leader
                .as_ref()
                .is_some_and(|id| self.pending_sync.contains(id)),
            "the leader was asked to assign"
        );
        debug_assert!(
            self.members.values().all(Member::is_idle),
            "every parked join was answered"
        );
    }

    fn answer_join(&mut self, effects: &mut Effects, now: Now, id: &str) {
        debug_assert_eq!(
            self.phase,
            Phase::CompletingRebalance,
            "the generation has begun"
        );
        let joined = self.joined(id);
        let Some(member) = self.members.get_mut(id) else {
            return;
        };
        let Some(origin) = member.join.take() else {
            return;
        };
        debug_assert!(member.sync.is_none(), "a member parks one request");
        member.is_new = false;
        self.pending_sync.insert(id.to_owned());
        self.refresh(effects, now.instant, id);
        effects.reply(origin, GroupReply::Joined(Ok(joined)));
    }

    /// Answers every parked sync with an error.
    pub(super) fn refuse_syncs(&mut self, effects: &mut Effects, now: Now, error: GroupError) {
        let ids: Vec<String> = self.members.keys().cloned().collect();
        for id in ids {
            let Some(member) = self.members.get_mut(&id) else {
                continue;
            };
            let Some(origin) = member.sync.take() else {
                continue;
            };
            debug_assert_eq!(
                self.phase,
                Phase::CompletingRebalance,
                "syncs are parked only in the sync phase"
            );
            effects.reply(origin, GroupReply::Synced(Err(error)));
            self.refresh(effects, now.instant, &id);
        }
    }

    /// Removes a member and answers its parked requests. The caller calls `after_removal`.
    pub(super) fn expel(&mut self, effects: &mut Effects, id: &str) {
        debug_assert!(self.members.contains_key(id), "only a member is expelled");
        if let Some(mut member) = self.remove(effects, id) {
            answer_parked(effects, &mut member, id, GroupError::UnknownMember);
        }
    }

    /// Rebalances, or completes the rebalance that waited for the removed members.
    pub(super) fn after_removal(&mut self, effects: &mut Effects, now: Now) {
        debug_assert!(
            matches!(
                self.phase,
                Phase::PreparingRebalance | Phase::CompletingRebalance | Phase::Stable
            ),
            "the group had classic members"
        );
        match self.phase {
            Phase::Stable | Phase::CompletingRebalance => self.prepare_rebalance(effects, now),
            Phase::PreparingRebalance => self.try_complete_join(effects, now),
            Phase::Empty | Phase::Consumer | Phase::Streams | Phase::Share | Phase::Dead => {}
        }
    }

    /// A session's wake-up.
    pub(super) fn session_due(
        &mut self,
        effects: &mut Effects,
        now: Now,
        wake_up: (Instant, TimerKey),
        id: &str,
    ) {
        if let Some(deadline) = self.pending.get_mut(id) {
            if effects
                .desk
                .timers
                .has_passed(deadline, wake_up, now.instant)
            {
                debug_assert!(
                    !self.members.contains_key(id),
                    "a pending id is not a member"
                );
                self.pending.remove(id);
                self.try_complete_join(effects, now);
            }
        } else if let Some(member) = self.members.get_mut(id)
            && effects
                .desk
                .timers
                .has_passed(&mut member.session, wake_up, now.instant)
        {
            debug_assert!(
                member.is_new || member.is_idle(),
                "a parked request suspends the session"
            );
            self.expel(effects, id);
            self.after_removal(effects, now);
        }
    }

    /// The join phase's wake-up.
    pub(super) fn rebalance_due(
        &mut self,
        effects: &mut Effects,
        now: Now,
        wake_up: (Instant, TimerKey),
    ) {
        if !effects
            .desk
            .timers
            .has_passed(&mut self.rebalance, wake_up, now.instant)
            || self.phase != Phase::PreparingRebalance
        {
            return;
        }
        match self.initial {
            Some(initial) if initial.has_grown && !initial.remaining.is_zero() => {
                let delay = effects
                    .config
                    .initial_rebalance_delay
                    .min(initial.remaining);
                let remaining = initial.remaining - delay;
                self.initial = Some(InitialDelay {
                    remaining,
                    has_grown: false,
                });
                self.set_rebalance_timer(effects, now.instant, delay);
            }
            Some(_) | None => self.complete_join(effects, now),
        }
    }

    /// Handles the sync timeout: removes the members that did not sync.
    pub(super) fn sync_phase_due(
        &mut self,
        effects: &mut Effects,
        now: Now,
        wake_up: (Instant, TimerKey),
    ) {
        let has_passed = effects
            .desk
            .timers
            .has_passed(&mut self.sync_phase, wake_up, now.instant);
        let is_waiting = matches!(self.phase, Phase::CompletingRebalance | Phase::Stable);
        if !has_passed || !is_waiting || self.pending_sync.is_empty() {
            return;
        }
        for id in std::mem::take(&mut self.pending_sync) {
            self.expel(effects, &id);
        }
        self.after_removal(effects, now);
    }
}
