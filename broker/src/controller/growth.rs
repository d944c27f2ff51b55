//! Adding replicas as brokers join.
//!
//! Owns: which partitions grow next.
//! Never: moves or removes a replica.
//! Invariants: internal topics come first; the number of copies under way is bounded.
//! Source: docs/design/controller.md#growth.

use model::ids::{BrokerId, TopicPartition};

use crate::metadata::placement::next_replica;
use crate::metadata::{Image, PartitionState};

/// Replicas that are being added at a time. The offsets topic gets both of its new replicas within this bound.
pub(super) const ADDING_MAX: usize = 128;

/// The replicas to add now.
pub(super) fn plan(image: &Image) -> Vec<(TopicPartition, BrokerId)> {
    // A copy that cannot advance must not hold up the others, and neither must a throttled move.
    let copied = image
        .partitions()
        .filter(|(_, state)| has_source(state) && state.moving.is_none());
    let adding = copied
        .flat_map(|(_, state)| &state.adding)
        .filter(|broker| image.is_active(**broker))
        .count();
    let brokers = image.serving().count();
    let of_kind = |is_internal: bool| -> Vec<_> {
        let topics = image
            .topics()
            .filter(|topic| topic.is_internal == is_internal);
        let short = topics.flat_map(|topic| {
            let wanted = topic.factor_wanted().min(brokers);
            topic
                .records()
                .filter(move |(_, state)| state.replicas.len() < wanted && has_source(state))
                .filter(|(_, state)| state.moving.is_none())
        });
        let added = short.filter_map(|(tp, state)| Some((tp, next_replica(image, tp, state)?)));
        added.take(ADDING_MAX.saturating_sub(adding)).collect()
    };
    let internal = of_kind(true);
    debug_assert!(
        internal.len() <= crate::metadata::REQUESTS_MAX,
        "the replicas fit one command"
    );
    debug_assert!(
        internal.is_empty() || adding + internal.len() <= ADDING_MAX,
        "the copies under way are bounded"
    );
    if internal.is_empty() {
        of_kind(false)
    } else {
        internal
    }
}

fn has_source(state: &PartitionState) -> bool {
    debug_assert!(
        state
            .leader
            .is_none_or(|leader| !state.adding.contains(&leader)),
        "an incomplete copy is never the source"
    );
    state
        .leader
        .is_some_and(|leader| !state.holed.contains(&leader))
}
