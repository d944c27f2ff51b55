//! How far each replica of the metadata log has come, and when.
//!
//! Owns: the leader's notes about its replicas, and the copy that other nodes take from its pings.
//! Never: decides anything; only operators read it.
//! Invariants: ages travel instead of times, so no two clocks are compared.
//! Source: docs/design/metadata.md#control-links, KIP-836.

use std::collections::BTreeMap;

use api::cluster::QuorumMember;
use broker::metadata::membership::broker_of;
use model::time::Instant;
use raft_host::Member;

use crate::frame::Ping;

/// The age of an event that has not happened.
const NEVER: u64 = u64::MAX;

/// What is known of each replica, by Raft id.
#[derive(Debug, Default)]
pub(super) struct Progress(BTreeMap<u64, Sighting>);

#[derive(Clone, Copy, Debug)]
struct Sighting {
    last_index: u64,
    at: Instant,
    /// Both ages are milliseconds before `at`.
    heard: u64,
    caught_up: u64,
}

impl Progress {
    /// Notes a message that a replica sent to the leader.
    pub(super) fn hear(&mut self, now: Instant, member: &Member, committed: u64) {
        let caught_up = match member.last_index >= committed {
            true => 0,
            false => self.ages(now, member.node).1,
        };
        let last_index = member.last_index;
        self.0.insert(
            member.node,
            Sighting {
                last_index,
                at: now,
                heard: 0,
                caught_up,
            },
        );
    }

    /// Forgets the replicas that have left.
    pub(super) fn keep_only(&mut self, members: &[Member]) {
        self.0
            .retain(|node, _| members.binary_search_by_key(node, |one| one.node).is_ok());
    }

    /// Takes the leader's notes.
    pub(super) fn learn(&mut self, at: Instant, ping: &Ping) {
        let ages = ping
            .ages
            .iter()
            .copied()
            .chain(std::iter::repeat((NEVER, NEVER)));
        let each = ping.progress.iter().copied().zip(ages);
        let sightings = each.map(|((node, last_index), (heard, caught_up))| {
            (
                node,
                Sighting {
                    last_index,
                    at,
                    heard,
                    caught_up,
                },
            )
        });
        self.0 = sightings.collect();
    }

    /// A new leader knows nothing of a replica that is down, but it has the notes of its predecessor.
    pub(super) fn last_index(&self, member: &Member) -> u64 {
        let noted = self.0.get(&member.node).filter(|_| member.last_index == 0);
        noted.map_or(member.last_index, |one| one.last_index)
    }

    /// Milliseconds since the leader heard from a replica, and since the replica was caught up.
    pub(super) fn ages(&self, now: Instant, node: u64) -> (u64, u64) {
        self.0.get(&node).map_or((NEVER, NEVER), |one| {
            let passed = u64::try_from(now.since(one.at).as_millis()).unwrap_or(NEVER);
            (
                one.heard.saturating_add(passed),
                one.caught_up.saturating_add(passed),
            )
        })
    }

    /// A replica as operators see it. `leader` is the leader's Raft id, with the index that it has at least.
    pub(super) fn describe(
        &self,
        now: Instant,
        member: &Member,
        leader: Option<(u64, u64)>,
    ) -> QuorumMember {
        let last_index = self.last_index(member);
        let (last_index, (heard, caught_up)) = match leader {
            Some((node, least)) if node == member.node => (last_index.max(least), (0, 0)),
            Some(_) | None => (last_index, self.ages(now, member.node)),
        };
        QuorumMember {
            broker: broker_of(member.node),
            log_end: last_index.saturating_add(1),
            heard_ms_ago: (heard != NEVER).then_some(heard),
            caught_up_ms_ago: (caught_up != NEVER).then_some(caught_up),
        }
    }
}
