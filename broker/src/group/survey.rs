//! Paged listing of groups for display and monitoring.
//!
//! Owns: the paging.
//! Never: walks more than was asked for.
//! Invariants: every durable commit is in one row, whatever the size of the pages.
//! Source: docs/design/gateway.md#meters.

use std::ops::Bound;

use api::error::GroupError;
use api::survey::{GroupPlace, GroupRow};
use model::ids::PartitionId;

use super::Groups;
use super::state::Group;
use crate::coordinator::Unserved;

impl Groups {
    /// One page of groups and commits after a cursor, and the next cursor. The limit counts both.
    ///
    /// # Errors
    /// A partition is not served, so the list would be incomplete.
    pub fn survey(
        &self,
        served: Result<(), Unserved>,
        after: Option<&GroupPlace>,
        commits_max: usize,
    ) -> Result<(Vec<GroupRow>, Option<GroupPlace>), GroupError> {
        served?;
        let from = after.map_or(Bound::Unbounded, |place| {
            Bound::Included(place.group.as_str())
        });
        let mut rows = Vec::new();
        let mut room = commits_max.max(1);
        let mut last = None;
        for group in self.groups.range::<str, _>((from, Bound::Unbounded)) {
            if room == 0 {
                return Ok((rows, last));
            }
            let group = group.1;
            let seen = after.filter(|place| place.group == group.name);
            let seen_commit = seen.and_then(|place| place.commit.as_ref());
            let commits: Vec<_> = group.commits_after(seen_commit).take(room).collect();
            if seen.is_some() && commits.is_empty() {
                continue;
            }
            room = room.saturating_sub(commits.len().max(1));
            let commit = commits.last().map(|(topic, at, _)| (topic.clone(), *at));
            last = Some(GroupPlace {
                group: group.name.clone(),
                commit,
            });
            rows.push(group.row(commits));
        }
        // A partial page is the last. After a full page the last group may have more commits.
        Ok((rows, last.filter(|_| room == 0)))
    }
}

impl Group {
    fn commits_after(
        &self,
        seen: Option<&(String, PartitionId)>,
    ) -> impl Iterator<Item = (String, PartitionId, i64)> {
        let commits = self.offsets.iter_after(seen);
        commits
            .map(|(topic, partition, value)| (topic.to_owned(), partition, value.position.offset))
    }

    fn row(&self, commits: Vec<(String, PartitionId, i64)>) -> GroupRow {
        let listing = self.listing();
        GroupRow {
            group: listing.group,
            state: listing.state,
            protocol_type: listing.protocol_type,
            members: self.member_count(),
            commits,
        }
    }
}
