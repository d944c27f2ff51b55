//! Why the replicas of a shard are not in sync.
//!
//! Owns: the choice of one reason for each replica.
//! Never: walks more than a bounded piece at a time; changes a replica.
//! Invariants: a replica without a leader has no row, and a new replica of a move has one only if something is wrong.
//! Source: docs/cluster-status.md#replicas-that-are-not-in-sync.

use std::cell::LazyCell;
use std::ops::Bound;

use api::SurveyReply;
use api::survey::Hindrance;
use model::ids::TopicPartition;
use model::limits::guest::SURVEY_ROWS_MAX;
use model::time::Now;

use super::Shard;
use super::follow::Standby;
use crate::peer::throttle::Throttle;

impl Shard {
    pub(super) fn survey_behind(&self, now: Now, after: Option<TopicPartition>) -> SurveyReply {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let page = self.peers.standby_logs.range((from, Bound::Unbounded));
        let page = page.take(SURVEY_ROWS_MAX);
        let own = self.config.broker.broker;
        let throttled = LazyCell::new(|| Throttle::throttled(&self.image));
        let rows = page.clone().filter_map(|(tp, log)| {
            let (record, standby) = (self.image.partition(*tp)?, self.peers.standby.get(log)?);
            debug_assert_eq!(standby.tp, *tp, "the index names this replica");
            if record.isr.contains(&own) || standby.source.is_none() {
                return None;
            }
            let usual = || match throttled.contains(&(*tp, own)) {
                true => Hindrance::Throttled,
                false => Hindrance::CatchingUp,
            };
            let is_expected = !record.original().contains(&own);
            let found = self.obstacle(now, standby);
            Some((*tp, found.or_else(|| (!is_expected).then(usual))?))
        });
        let rows = rows.collect();
        let last = page.map(|(tp, _)| *tp).nth(SURVEY_ROWS_MAX - 1);
        SurveyReply::Behind(rows, last)
    }

    fn obstacle(&self, now: Now, standby: &Standby) -> Option<Hindrance> {
        debug_assert!(standby.source.is_some(), "the replica has a leader");
        let mut channels = self.peers.channels.values();
        if standby.follower.is_diverged() {
            Some(Hindrance::Diverged)
        } else if self.is_out_of_space() {
            Some(Hindrance::DiskFull)
        } else if self.store.is_overfull() || self.peers.reports.is_disk_stalled {
            Some(Hindrance::DiskSlow)
        } else if standby.follower.leader_marks().is_none()
            && !channels.any(|one| Some(one.peer) == standby.source && one.is_prompt(now.instant))
        {
            Some(Hindrance::LeaderUnreachable)
        } else {
            None
        }
    }
}
