//! What the members of the classic group were told, all together.
//!
//! Owns: the assignment of each generation, and the fate of each commit.
//! Never: demands that a join survives a failover. A generation is durable only with its assignment.
//! Invariants: a later commit of a partition has a higher offset.
//! Source: docs/design/testing.md#checked-properties (S21, H18).

use std::collections::{BTreeMap, BTreeSet};

use super::require;

/// The partitions that the group reads.
pub(in crate::swarm) const PARTITIONS: usize = 2;

/// The number of the member that owns each partition. A member's part is its own number, followed by this.
pub(in crate::swarm) type Assignment = [u8; PARTITIONS];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::swarm) struct Commit {
    pub(in crate::swarm) partition: usize,
    pub(in crate::swarm) offset: i64,
    /// Whether a member had the assignment of a newer generation before this commit was sent.
    is_stale: bool,
}

#[derive(Debug, Default)]
pub(in crate::swarm) struct Ledger {
    pub(in crate::swarm) acknowledged: [i64; PARTITIONS],
    tried: [i64; PARTITIONS],
    assignments: BTreeMap<i32, Assignment>,
    /// The commits that must have no effect, by partition and offset.
    void: BTreeSet<(usize, i64)>,
}

impl Ledger {
    /// Returns the partitions of the member.
    pub(in crate::swarm) fn observe_assignment(
        &mut self,
        generation: i32,
        member: u8,
        part: &[u8],
    ) -> Result<Vec<usize>, &'static str> {
        let owners = part.strip_prefix(&[member]);
        let owners = owners.and_then(|owners| Assignment::try_from(owners).ok());
        let owners = owners.ok_or("S21 a member does not get its own assignment")?;
        let first = *self.assignments.entry(generation).or_insert(owners);
        require("S21 a generation has two assignments", || first == owners)?;
        Ok((0..PARTITIONS)
            .filter(|partition| owners[*partition] == member)
            .collect())
    }

    pub(in crate::swarm) fn plan_commit(&mut self, generation: i32, partition: usize) -> Commit {
        self.tried[partition] += 1;
        let commit = Commit {
            partition,
            offset: self.tried[partition],
            is_stale: self.assignments.range(generation + 1..).next().is_some(),
        };
        if commit.is_stale {
            self.observe_refusal(commit);
        }
        commit
    }

    pub(in crate::swarm) fn observe_commit(&mut self, commit: Commit) -> Result<(), &'static str> {
        let acknowledged = &mut self.acknowledged[commit.partition];
        *acknowledged = commit.offset.max(*acknowledged);
        require("S21 a member of an old generation commits", || {
            !commit.is_stale
        })
    }

    pub(in crate::swarm) fn observe_refusal(&mut self, commit: Commit) {
        self.void.insert((commit.partition, commit.offset));
    }

    /// Judges fetched offsets by those that were acknowledged before the request.
    pub(in crate::swarm) fn observe_offsets(
        &self,
        acknowledged: [i64; PARTITIONS],
        offsets: &[i64],
    ) -> Result<(), &'static str> {
        require("S21 a group's offsets are incomplete", || {
            offsets.len() == PARTITIONS
        })?;
        offsets.iter().enumerate().try_for_each(|(at, offset)| {
            // Nothing committed reads as -1.
            require("S21 an acknowledged commit is lost", || {
                acknowledged[at] <= (*offset).max(0)
            })?;
            require("S21 an offset comes from no valid commit", || {
                *offset <= self.tried[at] && !self.void.contains(&(at, *offset))
            })
        })
    }
}
