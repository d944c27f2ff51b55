//! How a member gets from its tasks to its target.
//!
//! Owns: [`Standing`], [`Holders`], and the step that one heartbeat takes.
//! Never: hands out an active task that is still held, or any task that another thread of the process holds.
//! Invariants: a member reaches the epoch of a target only after it released its revoked tasks; a
//! task that only changes its role stays with its member throughout, so that state in memory
//! survives.
//! Source: KIP-1071 (reconciliation), KIP-1251.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::group::streams::{Replica, Role, Task, Tasks};
use model::ids::Generation;

use crate::group::readers::reconcile::{Presence, Progress, StandingWith};

/// Tasks with the epochs in which their member got them.
pub(super) type Held = BTreeMap<Replica, Generation>;

/// A member's reconciliation state for tasks.
pub(super) type Standing = StandingWith<Held>;

/// A member among the holders.
#[derive(Debug)]
pub(super) struct Seat {
    /// Its number in the group.
    pub number: u64,
    /// Its process.
    pub process: Arc<str>,
}

/// The process of every member that runs a task or has not given it up.
#[derive(Debug, Default)]
pub(super) struct Holders(BTreeMap<(Replica, u64), Arc<str>>);

impl Holders {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn add(&mut self, seat: &Seat, standing: &Standing) {
        debug_assert!(seat.number > 0, "a holder has an issued number");
        for (replica, _) in standing.held() {
            let process = Arc::clone(&seat.process);
            self.0.insert((replica.clone(), seat.number), process);
        }
    }

    pub(super) fn remove(&mut self, seat: &Seat, standing: &Standing) {
        debug_assert!(
            standing
                .held()
                .all(|(replica, _)| self.0.get(&(replica.clone(), seat.number))
                    == Some(&seat.process)),
            "holders mirror the members"
        );
        for (replica, _) in standing.held() {
            self.0.remove(&(replica.clone(), seat.number));
        }
    }

    /// Whether no other member stands in the way.
    pub(super) fn is_free(&self, seat: &Seat, (task, role): &Replica) -> bool {
        let first = (as_role(task, Role::Active), 0);
        let last = (as_role(task, Role::Standby), u64::MAX);
        let mut holders = self.0.range(first..=last);
        holders.all(|(((_, held), number), process)| {
            let are_both_active = *role == Role::Active && *held == Role::Active;
            *number == seat.number || (!are_both_active && *process != seat.process)
        })
    }
}

impl Standing {
    /// The tasks that the member may still be running.
    pub(super) fn held(&self) -> impl Iterator<Item = (&Replica, &Generation)> {
        self.assigned.iter().chain(&self.revoking)
    }

    /// The epoch in which the member got a task that it still holds.
    pub(super) fn since(&self, replica: &Replica) -> Option<Generation> {
        let assigned = self.assigned.get(replica);
        assigned.or_else(|| self.revoking.get(replica)).copied()
    }

    /// Whether the member has its whole target of this epoch.
    pub(super) fn has_reached(&self, epoch: Generation) -> bool {
        self.progress == Progress::Stable && self.epoch == epoch
    }

    /// Whether a heartbeat with this epoch comes from the known member, which may have missed the last answer.
    pub(super) fn knows(&self, epoch: Generation, owned: Option<&Tasks>) -> bool {
        // The missed answer may have promoted a standby.
        let is_own = |replica: &Replica| {
            self.since(replica).is_some()
                || self.since(&as_role(&replica.0, Role::Active)).is_some()
        };
        let is_behind =
            || epoch == self.previous && owned.is_some_and(|owned| owned.iter().all(is_own));
        self.presence == Presence::Here && (epoch == self.epoch || is_behind())
    }

    /// Moves the member as close to its target as possible. `owned` holds the tasks that it
    /// reports.
    pub(super) fn approach(
        &mut self,
        (epoch, target): (Generation, &Tasks),
        owned: Option<&Tasks>,
        is_free: impl Fn(&Replica) -> bool,
    ) {
        debug_assert!(!self.has_reached(epoch), "a stable heartbeat does no work");
        self.revoke(target);
        if let Some(owned) = owned {
            self.release(owned);
        }
        if !self.revoking.is_empty() {
            self.progress = Progress::Revoking;
            return;
        }
        if self.epoch != epoch {
            self.previous = std::mem::replace(&mut self.epoch, epoch);
        }
        self.progress = Progress::Stable;
        for replica in target {
            if self.assigned.contains_key(replica) {
                continue;
            }
            if is_free(replica) {
                self.assigned.remove(&as_role(&replica.0, Role::Standby));
                self.assigned.insert(replica.clone(), epoch);
            } else {
                self.progress = Progress::Waiting;
            }
        }
    }

    fn revoke(&mut self, target: &Tasks) {
        // A standby that is to become active goes on until the active task is free.
        let is_unwanted = |replica: &Replica, _: &mut Generation| {
            !target.contains(replica) && !target.contains(&as_role(&replica.0, Role::Active))
        };
        let unwanted: Vec<_> = self.assigned.extract_if(.., is_unwanted).collect();
        for (replica, since) in unwanted {
            let standby = as_role(&replica.0, Role::Standby);
            if target.contains(&standby) {
                self.assigned.insert(standby, since);
            }
            self.revoking.insert(replica, since);
        }
    }

    fn release(&mut self, owned: &Tasks) {
        let assigned = &self.assigned;
        self.revoking.retain(|replica, _| {
            // A member that missed a promotion still has the state open as a standby.
            let standby = as_role(&replica.0, Role::Standby);
            owned.contains(replica)
                || (owned.contains(&standby) && !assigned.contains_key(&standby))
        });
    }

    /// The member has stopped all its tasks, and keeps its claim to those that it was assigned.
    pub(super) fn restart(&mut self, presence: Presence) {
        let assigned = std::mem::take(&mut self.assigned);
        *self = Self {
            presence,
            assigned,
            ..Self::default()
        };
    }
}

fn as_role(task: &Task, role: Role) -> Replica {
    (task.clone(), role)
}
