//! How many connections and stored bytes each user has, over all cores.
//!
//! Owns: the counts of this core, and the last counts that the other cores sent.
//! Never: waits for another core: logins on several cores in the same moment may pass a limit together.
//! Invariants: the other cores hear of a user only while that user has a limit; no count of zero is kept.
//! Source: ADR-0022.

use std::collections::{BTreeMap, BTreeSet};

use api::quota::{Quota, Usage};
use model::ids::ShardId;

use crate::metadata::QuotaTable;

/// Usage per user.
#[derive(Debug)]
pub(crate) struct Census {
    me: ShardId,
    quotas: QuotaTable,
    users: BTreeMap<String, BTreeMap<ShardId, Usage>>,
    /// Users whose count on this core the other cores do not know.
    news: BTreeSet<String>,
    /// Users of whom the other cores hold a count. They must also hear when it ends.
    told: BTreeSet<String>,
    is_newly_full: bool,
}

impl Census {
    pub(super) const fn new(me: ShardId, quotas: QuotaTable) -> Self {
        Self {
            me,
            quotas,
            users: BTreeMap::new(),
            news: BTreeSet::new(),
            told: BTreeSet::new(),
            is_newly_full: false,
        }
    }

    /// Takes the stored bytes of all users on this core.
    pub(crate) fn store(&mut self, mut bytes: BTreeMap<String, u64>) {
        for user in self
            .users
            .keys()
            .filter(|user| self.own(user).stored_bytes > 0)
        {
            bytes.entry(user.clone()).or_default();
        }
        for (user, stored_bytes) in bytes {
            self.set_own(
                &user,
                Usage {
                    stored_bytes,
                    ..self.own(&user)
                },
            );
        }
    }

    /// Stores one core's count for a user.
    pub(crate) fn set(&mut self, core: ShardId, user: &str, usage: Usage) {
        let was_full = self.is_full(user);
        let cores = self.users.entry(user.to_owned()).or_default();
        cores.insert(core, usage);
        cores.retain(|_, usage| *usage != Usage::default());
        if cores.is_empty() {
            self.users.remove(user);
        }
        self.is_newly_full |= !was_full && self.is_full(user);
    }

    /// The counts that the other cores are to be sent.
    pub(crate) fn take_news(&mut self) -> Vec<(String, Usage)> {
        let news = std::mem::take(&mut self.news).into_iter();
        let news: Vec<_> = news.map(|user| (user.clone(), self.own(&user))).collect();
        for (user, usage) in &news {
            match *usage == Usage::default() {
                true => self.told.remove(user),
                false => self.told.insert(user.clone()),
            };
        }
        news
    }

    pub(super) fn has_news(&self) -> bool {
        !self.news.is_empty()
    }

    /// Whether a user may have reached `max_stored_bytes` since the last call.
    pub(super) fn take_newly_full(&mut self) -> bool {
        std::mem::take(&mut self.is_newly_full)
    }

    pub(super) fn replace_quotas(&mut self, quotas: QuotaTable) {
        self.quotas = quotas;
        let limited: Vec<_> = self
            .users
            .keys()
            .filter(|user| self.is_limited(user))
            .cloned()
            .collect();
        self.news.extend(limited);
        self.is_newly_full = true;
    }

    pub(super) fn connect(&mut self, user: &str) {
        let mut usage = self.own(user);
        usage.connections += 1;
        self.set_own(user, usage);
    }

    pub(super) fn disconnect(&mut self, user: &str) {
        let mut usage = self.own(user);
        assert!(
            usage.connections > 0,
            "a connection was counted before it ends"
        );
        usage.connections -= 1;
        self.set_own(user, usage);
    }

    /// Whether a user may open one more connection.
    pub(super) fn has_room_for(&self, user: &str) -> bool {
        !self.has_reached(user, Quota::OpenConnections, |usage| usage.connections)
    }

    /// Whether the topics of a user take no more records.
    pub(super) fn is_full(&self, user: &str) -> bool {
        self.has_reached(user, Quota::StoredBytes, |usage| usage.stored_bytes)
    }

    fn has_reached(&self, user: &str, quota: Quota, part: fn(&Usage) -> u64) -> bool {
        debug_assert!(
            self.users.get(user).is_none_or(|cores| !cores.is_empty()),
            "a user leaves with the last count"
        );
        debug_assert!(
            matches!(quota, Quota::OpenConnections | Quota::StoredBytes),
            "the cores exchange counts for these limits only"
        );
        let cores = self.users.get(user).into_iter().flat_map(BTreeMap::values);
        self.quotas
            .total_max(user, quota)
            .is_some_and(|limit| cores.map(part).sum::<u64>() >= limit)
    }

    fn is_limited(&self, user: &str) -> bool {
        [Quota::OpenConnections, Quota::StoredBytes]
            .into_iter()
            .any(|quota| self.quotas.total_max(user, quota).is_some())
    }

    fn own(&self, user: &str) -> Usage {
        self.users
            .get(user)
            .and_then(|cores| cores.get(&self.me))
            .copied()
            .unwrap_or_default()
    }

    fn set_own(&mut self, user: &str, usage: Usage) {
        if usage != self.own(user) && (self.told.contains(user) || self.is_limited(user)) {
            self.news.insert(user.to_owned());
        }
        self.set(self.me, user, usage);
        debug_assert!(
            self.own(user) == usage,
            "a count reads back, also one of zero"
        );
    }
}
