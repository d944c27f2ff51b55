//! Adding replicas as brokers join.
//!
//! Owns: which partitions grow next.
//! Never: moves or removes a replica.
//! Invariants: internal topics come first; the number of copies under way to each broker is bounded.
//! Source: docs/design/controller.md#growth.

use std::collections::BTreeMap;

use model::ids::{BrokerId, TopicPartition};

use crate::metadata::placement::next_replica;
use crate::metadata::{Image, PartitionState, REQUESTS_MAX};

/// Replicas that are being added to one broker at a time. A broker that cannot copy thus holds up no other.
pub(super) const ADDING_MAX: usize = 64;

/// The replicas to add now.
pub(super) fn plan(image: &Image) -> Vec<(TopicPartition, BrokerId)> {
    // A copy that cannot advance must not hold up the others, and neither must a throttled move.
    let copied = image
        .partitions()
        .filter(|(_, state)| has_source(state) && state.moving.is_none());
    let mut adding = BTreeMap::<BrokerId, usize>::new();
    for broker in copied.flat_map(|(_, state)| &state.adding) {
        *adding.entry(*broker).or_default() += 1;
    }
    let mut take_place = |broker: BrokerId| {
        let count = adding.entry(broker).or_default();
        *count += 1;
        *count <= ADDING_MAX
    };
    let brokers = image.serving().count();
    let mut of_kind = |is_internal: bool| -> Vec<_> {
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
        let added = added.filter(|(_, broker)| take_place(*broker));
        added.take(REQUESTS_MAX).collect()
    };
    let internal = of_kind(true);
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
