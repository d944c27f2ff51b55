//! The steps of a move, on the record of one partition.
//!
//! Owns: its start, its end and its cancellation.
//! Never: drops a replica that was in sync before the replicas that stay are in sync.
//! Invariants: a moving partition keeps all its original replicas; dropping a replica ends the leader epoch.
//! Source: docs/design/controller.md#moves, KIP-455, KAFKA-15665, ADR-0044.

use api::moves::Moving;
use model::ids::{BrokerId, TopicPartition};

use super::replicas::next_epoch;
use super::{Image, PartitionState, RunningMove};

impl PartitionState {
    /// The replicas after the running move, or the present ones.
    pub fn target(&self) -> impl Iterator<Item = BrokerId> + Clone {
        let replicas = self.replicas.iter().copied();
        replicas.filter(|one| !self.removing.contains(one))
    }

    /// The replicas before the running move, or the present ones.
    #[must_use]
    pub fn original(&self) -> &[BrokerId] {
        let moving = self.moving.as_ref();
        moving.map_or(&self.replicas, |moving| &moving.original)
    }

    /// Starts a move, or gives the running one another target. Call [`Self::settle`] afterwards.
    pub(super) fn aim(&mut self, target: &[BrokerId], throttle: Option<u64>) {
        debug_assert!(!target.is_empty(), "a partition keeps a replica");
        let original = self.original().to_vec();
        // An unfinished copy for an earlier target is of no use any more, unless an unclean election may need it.
        let is_useful = |one: &BrokerId| {
            let is_unfinished = self.adding.contains(one) && !self.isr.is_empty();
            target.contains(one) || original.contains(one) || !is_unfinished
        };
        let useful: Vec<BrokerId> = self.replicas.iter().copied().filter(is_useful).collect();
        self.keep_only(&useful);
        self.adding
            .extend(target.iter().filter(|one| !useful.contains(one)));
        self.removing = useful;
        self.removing.retain(|one| !target.contains(one));
        self.replicas = [target, &self.removing].concat();
        // A new order of the same replicas has nothing to wait for.
        let is_reordering = self.removing.is_empty() && target.len() == original.len();
        self.moving = (!is_reordering).then(|| Box::new(RunningMove { original, throttle }));
        debug_assert!(self.target().eq(target.iter().copied()), "the order stays");
    }

    /// Ends the move if its target can do without the other replicas. Call [`Self::settle`] afterwards.
    pub(super) fn try_finish(&mut self) -> bool {
        let is_ready = self.moving.is_some()
            && self.target().all(|one| self.isr.contains(&one))
            && !self.has_leaver_with_more();
        if is_ready {
            self.end_move(&self.target().collect::<Vec<_>>());
        }
        is_ready
    }

    /// Whether a replica that leaves, in sync or not, may have the only copy of a range.
    fn has_leaver_with_more(&self) -> bool {
        debug_assert!(self.moving.is_some(), "only a move has leavers");
        // The copies of a sole replica have its holes, so waiting would gain nothing.
        let is_inherited = matches!(self.original(), [only] if self.holed.contains(only));
        !self.removing.is_empty()
            && !is_inherited
            && self.target().all(|one| self.holed.contains(&one))
    }

    /// Returns to the original replicas, unless the new ones are needed by now. Call [`Self::settle`] afterwards.
    pub(super) fn try_cancel(&mut self, min_isr: u16) -> bool {
        debug_assert!(self.moving.is_some(), "only a running move is cancelled");
        let original = self.original().to_vec();
        let counted = original.iter().filter(|one| !self.adding.contains(one));
        let needed = counted.count().min(usize::from(min_isr));
        let in_sync = self.isr.iter().filter(|one| original.contains(one));
        let mut complete = self.isr.iter().chain(&self.elr);
        let intact = complete.clone().filter(|one| !self.holed.contains(one));
        let (kept, dropped): (Vec<BrokerId>, Vec<BrokerId>) =
            intact.partition(|one| original.contains(one));
        // Without a leader, even an unfinished copy may be the best one that is left.
        let is_safe = !self.isr.is_empty()
            && (dropped.is_empty() || !kept.is_empty())
            && (in_sync.count() >= needed || complete.all(|one| original.contains(one)));
        if is_safe {
            self.end_move(&original);
        }
        is_safe
    }

    fn end_move(&mut self, replicas: &[BrokerId]) {
        debug_assert!(
            self.isr.is_empty() || self.isr.iter().any(|one| replicas.contains(one)),
            "the end of a move leaves a leader"
        );
        self.keep_only(replicas);
        self.removing.clear();
        self.moving = None;
    }

    fn keep_only(&mut self, replicas: &[BrokerId]) {
        debug_assert!(
            replicas.iter().all(|one| self.replicas.contains(one)),
            "a new replica begins as one that is being added"
        );
        // The leader must forget what a dropped replica acknowledged, because that replica may return empty. A leader
        // that is dropped itself loses its epoch to its successor.
        let is_deposed = self.leader.is_some_and(|one| !replicas.contains(&one));
        if replicas.len() < self.replicas.len() && !is_deposed {
            self.leader_epoch = next_epoch(self.leader_epoch);
        }
        self.replicas = replicas.to_vec();
        for set in [
            &mut self.adding,
            &mut self.isr,
            &mut self.elr,
            &mut self.restarted,
            &mut self.holed,
        ] {
            set.retain(|one| replicas.contains(one));
        }
    }
}

impl Image {
    /// The partitions that move, in the order of topic ids.
    pub fn moving(&self) -> impl Iterator<Item = (TopicPartition, &PartitionState)> {
        self.moving.iter().filter_map(|tp| {
            let state = self.partition(*tp);
            debug_assert!(
                state.is_some_and(|state| state.moving.is_some()),
                "the index names only running moves"
            );
            Some((*tp, state?))
        })
    }

    /// The running moves, by topic name and partition. Side partitions only follow, and are left out.
    #[must_use]
    pub fn moves(&self) -> Vec<Moving> {
        let visible = self.moving().filter(|(tp, _)| self.beside(*tp).is_none());
        let each = visible.filter_map(|(tp, state)| {
            Some(Moving {
                topic: self.topic(tp.topic)?.name.clone(),
                partition: tp.partition,
                original: state.original().to_vec(),
                target: state.target().collect(),
                removing: state.removing.clone(),
                awaited: state
                    .target()
                    .filter(|one| !state.isr.contains(one))
                    .collect(),
                throttle: state.moving.as_ref()?.throttle,
            })
        });
        let mut moves: Vec<Moving> = each.collect();
        moves.sort_by(|one, next| one.topic.cmp(&next.topic));
        debug_assert!(
            moves.len() == self.moving.size() || self.side_partitions > 0,
            "every move is listed"
        );
        moves
    }
}
