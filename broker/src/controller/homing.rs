//! Returning leaderships to their preferred replicas.
//!
//! Owns: when they return, and how many at a time.
//! Never: touches a partition that moves, or whose record has changed lately.
//! Invariants: a step elects a bounded share of the partitions.
//! Source: docs/design/controller.md#preferred-leaders, ADR-0044.

use std::collections::BTreeMap;
use std::time::Duration;

use model::ids::{BrokerId, MetaIndex, TopicPartition};
use model::time::Instant;

use super::operator::preferred;
use crate::metadata::configs::check::boolean;
use crate::metadata::{Election, Image, REQUESTS_MAX};

/// Time between two steps. Each election costs the partition's clients a retry.
const STEP_INTERVAL: Duration = Duration::from_secs(5);

/// How long a record must stay unchanged. A broker that fails again and again then gets nothing back.
const CALM: Duration = Duration::from_secs(30);

/// A step returns one in this many partitions of the cluster.
const STEP_SHARE: u64 = 100;

/// Elections that a step may make in a cluster of any size.
const STEP_ELECTIONS_MIN: usize = 10;

const SWITCH: &str = "auto.leader.rebalance.enable";

#[derive(Debug, Default)]
pub(super) struct Homing {
    step_at: Instant,
    /// The image of the last step.
    scanned: MetaIndex,
    /// The partitions that could return, each with its partition epoch and the time at which that was first seen.
    displaced: BTreeMap<TopicPartition, (u32, Instant)>,
}

impl Homing {
    /// The elections that are due.
    pub(super) fn plan(&mut self, now: Instant, image: &Image) -> Vec<Election> {
        debug_assert!(self.scanned <= image.index(), "images come in order");
        if now < self.step_at || (self.displaced.is_empty() && self.scanned == image.index()) {
            return Vec::new();
        }
        (self.step_at, self.scanned) = (now.after(STEP_INTERVAL), image.index());
        let share = usize::try_from(image.partition_count() / STEP_SHARE).unwrap_or(REQUESTS_MAX);
        let room = share.clamp(STEP_ELECTIONS_MIN, REQUESTS_MAX);
        let (known, mut due) = (std::mem::take(&mut self.displaced), Vec::new());
        for election in possible(image) {
            let seen = known.get(&election.tp).copied();
            let seen = seen.filter(|(epoch, _)| *epoch == election.partition_epoch);
            let (epoch, since) = seen.unwrap_or((election.partition_epoch, now));
            self.displaced.insert(election.tp, (epoch, since));
            if now.since(since) >= CALM && due.len() < room {
                due.push(election);
            }
        }
        debug_assert!(due.len() <= REQUESTS_MAX, "the elections fit one command");
        due
    }
}

fn possible(image: &Image) -> impl Iterator<Item = Election> {
    let displaced = image.partitions().filter(|(tp, state)| {
        state.moving.is_none()
            && state.leader.as_ref() != state.replicas.first()
            && image.beside(*tp).is_none()
    });
    let elections = displaced.filter_map(|(tp, _)| preferred(image, tp).ok());
    elections.filter(|election| is_wanted(image, election.leader))
}

/// Whether leaderships return to a broker, by its own configs or those of the cluster.
fn is_wanted(image: &Image, broker: BrokerId) -> bool {
    debug_assert!(image.is_active(broker), "only an active broker leads");
    let of = |broker| boolean(image.broker_configs(broker)?.get(SWITCH)?);
    of(Some(broker)).or_else(|| of(None)).unwrap_or(true)
}
