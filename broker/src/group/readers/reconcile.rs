//! Reconciliation of a member's assignment with its target.
//!
//! Owns: [`Standing`], and the step that one heartbeat takes.
//! Never: gives a member a partition that another one holds.
//! Invariants: a member moves to the epoch of a target only after it has released all partitions
//! outside it.
//! Source: KIP-848 (reconciliation), KIP-1251 (epochs of partitions).

use std::collections::{BTreeMap, BTreeSet};

use model::ids::{Generation, TopicPartition};

/// Partitions with the epochs in which their member got them.
pub(super) type Held = BTreeMap<TopicPartition, Generation>;

/// A member's reconciliation progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::group) enum Progress {
    /// It owns its whole target.
    #[default]
    Stable,
    /// It must give partitions up.
    Revoking,
    /// It waits for partitions that others have not given up.
    Waiting,
}

/// Whether a member is present.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::group) enum Presence {
    /// It is present.
    #[default]
    Here,
    /// A static member that left and may return before its session expires.
    Away,
}

/// A member's reconciliation state for partitions.
pub(super) type Standing = StandingWith<Held>;

/// A member's reconciliation state. `H` holds partitions, or the tasks of a streams group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::group) struct StandingWith<H> {
    /// Its epoch.
    pub epoch: Generation,
    /// The previous epoch, which the member sends if it missed the last response.
    pub previous: Generation,
    /// Whether it is present.
    pub presence: Presence,
    /// Its progress.
    pub progress: Progress,
    /// Its current assignment.
    pub assigned: H,
    /// The part that it must release.
    pub revoking: H,
}

/// The goal of a reconciliation.
#[derive(Clone, Copy, Debug)]
pub(super) struct Goal<'a> {
    /// The epoch of the target.
    pub epoch: Generation,
    /// The target assignment.
    pub target: &'a BTreeSet<TopicPartition>,
    /// The partitions that it reports to own; `None` if it reports nothing.
    pub owned: Option<&'a BTreeSet<TopicPartition>>,
}

/// Leaves every partition with one member: the one that got it last, and was not told to give it up.
pub(super) fn leave_one_holder(mut standings: Vec<&mut Standing>) {
    let mut holders = BTreeMap::<TopicPartition, (Generation, bool, usize)>::new();
    for (member, standing) in standings.iter().enumerate() {
        let claims = [(true, &standing.assigned), (false, &standing.revoking)];
        for (is_assigned, held) in claims {
            for (one, epoch) in held {
                let claim = (*epoch, is_assigned, member);
                let best = holders.entry(*one).or_insert(claim);
                *best = claim.max(*best);
            }
        }
    }
    for (member, standing) in standings.iter_mut().enumerate() {
        let is_holder = |one: &TopicPartition| {
            let holder = holders.get(one);
            holder.is_some_and(|(_, _, holder)| *holder == member)
        };
        standing.assigned.retain(|one, _| is_holder(one));
        standing.revoking.retain(|one, _| is_holder(one));
    }
}

/// The effect of a step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Change {
    /// Nothing.
    #[default]
    Nothing,
    /// The member's progress changed.
    Progress,
    /// The assignment changed.
    Assignment,
}

/// A step towards a goal.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Step {
    /// The kind of change.
    pub kind: Change,
    /// Partitions that others may get now.
    pub given_up: Vec<TopicPartition>,
    /// Partitions that the member got.
    pub taken: Vec<TopicPartition>,
}

impl Standing {
    /// Partitions that no other member may get.
    pub(super) fn held(&self) -> impl Iterator<Item = TopicPartition> {
        self.assigned.keys().chain(self.revoking.keys()).copied()
    }

    /// Takes the member as near to its goal as it can get now. Each partition is free as soon as it was given up.
    pub(super) fn approach(
        &mut self,
        goal: &Goal<'_>,
        is_free: impl Fn(&TopicPartition) -> bool,
    ) -> Step {
        let mut step = Step::default();
        if self.progress == Progress::Stable && self.epoch == goal.epoch {
            return step;
        }
        let before = (self.epoch, self.progress);
        let revoking = self.revoking.len();
        let unwanted = self
            .assigned
            .extract_if(.., |one, _| !goal.target.contains(one));
        self.revoking.extend(unwanted);
        let is_told = self.revoking.len() > revoking;
        if let Some(owned) = goal.owned {
            let given_up = self.revoking.extract_if(.., |one, _| !owned.contains(one));
            step.given_up = given_up.map(|(one, _)| one).collect();
        }
        if self.revoking.is_empty() {
            step.taken = self.take_free_partitions(goal, is_free);
        } else {
            self.progress = Progress::Revoking;
        }
        if self.epoch != before.0 {
            self.previous = before.0;
        }
        if is_told || !step.taken.is_empty() {
            step.kind = Change::Assignment;
        } else if !step.given_up.is_empty() || before != (self.epoch, self.progress) {
            step.kind = Change::Progress;
        }
        debug_assert!(
            step.taken.is_empty() || self.epoch == goal.epoch,
            "partitions are granted in the target's epoch"
        );
        debug_assert!(
            self.revoking.is_empty() || self.epoch == before.0,
            "a revoking member keeps its epoch"
        );
        debug_assert_eq!(
            self.progress == Progress::Revoking,
            !self.revoking.is_empty(),
            "progress mirrors the revoked partitions"
        );
        step
    }

    /// Moves to the goal's epoch, takes the free target partitions and returns them.
    fn take_free_partitions(
        &mut self,
        goal: &Goal<'_>,
        is_free: impl Fn(&TopicPartition) -> bool,
    ) -> Vec<TopicPartition> {
        debug_assert!(
            self.assigned.keys().all(|one| goal.target.contains(one)),
            "partitions outside the target were revoked"
        );
        debug_assert!(
            self.revoking.is_empty(),
            "a member releases before it advances"
        );
        self.epoch = goal.epoch;
        self.progress = Progress::Stable;
        let mut taken = Vec::new();
        for one in goal.target {
            if self.assigned.contains_key(one) {
                continue;
            }
            if is_free(one) {
                self.assigned.insert(*one, goal.epoch);
                taken.push(*one);
            } else {
                self.progress = Progress::Waiting;
            }
        }
        debug_assert!(
            self.progress != Progress::Stable || self.assigned.len() == goal.target.len(),
            "a stable member has exactly its target"
        );
        taken
    }

    /// Whether this epoch is valid for the member, allowing for one lost response.
    pub(super) fn knows(
        &self,
        epoch: Generation,
        owned: Option<&BTreeSet<TopicPartition>>,
    ) -> bool {
        let is_behind = || {
            let owned = owned.is_some_and(|owned| {
                let mut owned = owned.iter();
                owned.all(|one| self.assigned.contains_key(one))
            });
            epoch < self.epoch && epoch == self.previous && owned
        };
        self.presence == Presence::Here && (epoch == self.epoch || is_behind())
    }

    /// Marks the member as away. It keeps its assignment.
    pub(super) fn pause(&mut self) {
        self.presence = Presence::Away;
        self.progress = Progress::Stable;
        self.revoking.clear();
        for epoch in self.assigned.values_mut() {
            *epoch = Generation::new(0);
        }
    }

    /// Restarts the member with its current assignment.
    pub(super) fn begin_again(&mut self) {
        self.presence = Presence::Here;
        self.epoch = Generation::new(0);
        self.previous = Generation::new(0);
    }
}
