//! Deadlines of a guest.
//!
//! Owns: the ordered set of wake-ups.
//! Never: decides what a passed deadline means.
//! Invariants: at most one wake-up per [`Deadline`]; moving a deadline later does not touch the set, so a
//! heartbeat costs no tree operation.
//! Source: docs/design/kafka.md#classic-groups (session, rebalance and pending-sync timers).

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use model::time::Instant;

/// A movable deadline and its scheduled wake-up.
#[derive(Debug, Default)]
pub struct Deadline {
    due: Option<Instant>,
    /// The time of the scheduled wake-up; never later than `due`.
    armed: Option<Instant>,
}

impl Deadline {
    /// No longer due. The wake-up stays and will find nothing to do.
    pub const fn clear(&mut self) {
        self.due = None;
    }

    /// Whether the deadline is set.
    pub const fn is_set(&self) -> bool {
        self.due.is_some()
    }
}

/// Wake-ups in order; `K` identifies each one's deadline.
#[derive(Debug)]
pub struct Timers<K> {
    set: BTreeSet<(Instant, K)>,
}

impl<K> Default for Timers<K> {
    fn default() -> Self {
        Self {
            set: BTreeSet::new(),
        }
    }
}

impl<K: Clone + Ord> Timers<K> {
    /// Makes `deadline` due at `due`.
    pub fn set(&mut self, deadline: &mut Deadline, due: Instant, key: impl FnOnce() -> K) {
        debug_assert!(
            deadline
                .armed
                .zip(deadline.due)
                .is_none_or(|(armed, due)| armed <= due),
            "a wake-up is never later than its deadline"
        );
        deadline.due = Some(due);
        if deadline.armed.is_some_and(|armed| armed <= due) {
            return;
        }
        let key = key();
        if let Some(armed) = deadline.armed.replace(due) {
            self.set.remove(&(armed, key.clone()));
        }
        self.set.insert((due, key));
    }

    /// Removes the wake-up before its owner is dropped.
    pub fn disarm(&mut self, deadline: &mut Deadline, key: K) {
        debug_assert!(
            deadline.due.is_none() || deadline.armed.is_some(),
            "a set deadline has a wake-up"
        );
        deadline.due = None;
        if let Some(armed) = deadline.armed.take() {
            self.set.remove(&(armed, key));
        }
    }

    /// First wake-up.
    pub fn next(&self) -> Option<Instant> {
        self.set.first().map(|(at, _)| *at)
    }

    /// Takes the first wake-up that is not after `now`.
    pub fn pop(&mut self, now: Instant) -> Option<(Instant, K)> {
        if self.next()? > now {
            None
        } else {
            self.set.pop_first()
        }
    }

    /// Whether a wake-up that was popped means that `deadline` has passed; if it moved, it is armed again.
    pub fn has_passed(
        &mut self,
        deadline: &mut Deadline,
        wake_up: (Instant, K),
        now: Instant,
    ) -> bool {
        let (at, key) = wake_up;
        debug_assert!(at <= now, "a wake-up is never early");
        if deadline.armed == Some(at) {
            deadline.armed = None;
        }
        match deadline.due {
            None => false,
            Some(due) if due <= now => {
                deadline.due = None;
                true
            }
            Some(due) => {
                self.set(deadline, due, || key);
                debug_assert!(
                    deadline.armed.is_some_and(|armed| armed <= due),
                    "a moved deadline is armed again"
                );
                false
            }
        }
    }

    /// Wake-ups in the set.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.set.len()
    }
}
