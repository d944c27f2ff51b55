//! Metadata as clients see it.
//!
//! Owns: the answer to `TopicCommand::Describe`.
//! Never: creates topics.
//! Invariants: every topic asked for is answered, found or not, in the order asked for.
//! Source: docs/design/kafka.md#topics.

use api::error::MetadataError;
use api::metadata::{MetadataView, PartitionView, TopicFilter, TopicKey, TopicView};
use api::replication::{NodeView, ReplicationView, WeakPartition, Weakness};
use model::ids::PartitionId;

use super::{Image, PartitionState, SIDE_PREFIX, TopicState, ViewState, names};
use crate::config::BrokerConfig;

/// Answers a metadata request from an image.
#[must_use]
pub fn metadata_view(image: &Image, config: &BrokerConfig, filter: &TopicFilter) -> MetadataView {
    let topics = match filter {
        TopicFilter::All => {
            let views = image.views().filter_map(|view| describe_view(image, view));
            let all = image
                .topics()
                .map(|topic| topic_view(image, topic))
                .chain(views);
            let mut all =
                Vec::from_iter(all.map(|one| (TopicKey::Name(one.name.clone()), Ok(one))));
            if image.view_count() > 0 {
                all.sort_by(|(one, _), (next, _)| one.cmp(next));
            }
            all
        }
        TopicFilter::These(keys) => keys
            .iter()
            .map(|key| (key.clone(), describe_topic(image, key)))
            .collect(),
    };
    // Clients take an empty list for a failed cluster, so a fenced broker that knows no other names itself.
    let is_last = image.brokers().next().is_none();
    let endpoints = image.registrations().map(|broker| broker.endpoint.clone());
    let (brokers, fenced) =
        endpoints.partition(|one| image.is_active(one.id) || is_last && one.id == config.broker);
    MetadataView {
        cluster_id: config.cluster_id.clone(),
        controller: image.controller(config.broker),
        brokers,
        fenced,
        leaving: Vec::new(),
        topics,
    }
}

/// One topic as clients see it.
#[must_use]
pub fn topic_view(image: &Image, topic: &TopicState) -> TopicView {
    let partitions = topic
        .records()
        .map(|(tp, state)| partition_view(image, tp.partition, state))
        .collect();
    TopicView {
        name: topic.name.clone(),
        id: topic.id,
        is_internal: topic.is_internal,
        partitions,
        source: None,
    }
}

/// A view as clients see it: a topic with the partitions of its source.
#[must_use]
pub fn describe_view(image: &Image, view: &ViewState) -> Option<TopicView> {
    let topic = topic_view(image, image.topic(view.source)?);
    let filter = view
        .configs
        .get(api::view::FILTER)
        .filter(|text| !text.is_empty());
    let source = api::view::Source {
        id: topic.id,
        name: topic.name,
        filter: filter.cloned(),
        is_newest: view.rule.as_ref().is_some_and(|rule| rule.is_newest),
    };
    Some(TopicView {
        name: view.name.clone(),
        id: view.id,
        is_internal: false,
        partitions: topic.partitions,
        source: Some(Box::new(source)),
    })
}

/// The state of brokers and replicas.
#[must_use]
pub fn replication_view(image: &Image) -> ReplicationView {
    let nodes = image.registrations().map(|broker| NodeView {
        endpoint: broker.endpoint.clone(),
        standing: broker.standing,
        duty: image.duty(broker.id()),
        staying: 0,
        unfit_cores: broker.unfit.len(),
        leaders: 0,
        replicas: 0,
        in_sync: 0,
    });
    let mut all = ReplicationView {
        nodes: nodes.collect(),
        partitions: image.visible_partition_count(),
        moves: image.moves(),
        ..ReplicationView::default()
    };
    debug_assert!(
        all.nodes.is_sorted_by_key(|node| node.endpoint.id),
        "the nodes can be searched"
    );
    let serving = image.serving().count();
    for topic in image.topics() {
        let wanted = topic.factor_wanted().min(serving);
        for (tp, state) in topic.records() {
            for id in &state.replicas {
                if let Ok(at) = all.nodes.binary_search_by_key(id, |node| node.endpoint.id) {
                    all.nodes[at].replicas += 1;
                    all.nodes[at].staying +=
                        u64::from(!state.removing.contains(id) && !topic.is_audit_log());
                    all.nodes[at].in_sync += u64::from(state.isr.contains(id));
                    all.nodes[at].leaders += u64::from(state.leader == Some(*id));
                }
            }
            all.growing += u64::from(state.replicas.len() < wanted);
            let displaced = state
                .replicas
                .first()
                .filter(|first| state.leader != Some(**first) && state.moving.is_none());
            all.not_preferred +=
                u64::from(displaced.is_some_and(|first| image.may_take_over(*first, tp)));
            // A broker's audit log is down with that broker, which is a problem of its own.
            let weakness = weakness(state)
                .filter(|found| *found != Weakness::Offline || !topic.is_audit_log());
            all.weak.extend(weakness.map(|weakness| WeakPartition {
                weakness,
                topic: topic.name.clone(),
                view: partition_view(image, tp.partition, state),
                holed: state.holed.clone(),
            }));
        }
    }
    add_sides(image, &mut all);
    all.weak.sort_by_key(|one| {
        let is_side = one.topic.starts_with(SIDE_PREFIX);
        (one.weakness, is_side, names::is_internal(&one.topic))
    });
    all
}

/// Adds what an operator must know of side partitions, and cannot tell from the partitions beside them.
fn add_sides(image: &Image, all: &mut ReplicationView) {
    for topic in image.topics_and_sides().filter(|topic| topic.is_side()) {
        for (tp, state) in topic.records() {
            let Some(beside) = image.beside(tp).and_then(|tp| image.partition(tp)) else {
                continue;
            };
            // A drained broker is not empty while a side log has yet to leave it.
            for node in &mut all.nodes {
                let has = |one: &PartitionState| one.replicas.contains(&node.endpoint.id);
                node.replicas += u64::from(has(state) && !has(beside));
            }
            // Each log without a leader may need an election of its own.
            let news = weakness(state)
                .filter(|found| *found == Weakness::Offline || Some(*found) != weakness(beside));
            all.weak.extend(news.map(|weakness| WeakPartition {
                weakness,
                topic: topic.name.clone(),
                view: partition_view(image, tp.partition, state),
                holed: state.holed.clone(),
            }));
        }
    }
}

fn weakness(state: &PartitionState) -> Option<Weakness> {
    debug_assert!(
        state.isr.len() <= state.replicas.len(),
        "only replicas are in sync"
    );
    if state.leader.is_none() {
        Some(Weakness::Offline)
    } else if !state.has_min_isr() {
        Some(Weakness::BelowMinimum)
    } else if !state.holed.is_empty() {
        Some(Weakness::Damaged)
    } else {
        // A move does not weaken its partition.
        let is_short = !state.original().iter().all(|one| state.isr.contains(one));
        is_short.then_some(Weakness::UnderReplicated)
    }
}

fn partition_view(image: &Image, partition: PartitionId, state: &PartitionState) -> PartitionView {
    PartitionView {
        partition,
        leader: state.leader,
        leader_epoch: state.leader_epoch,
        replicas: state.replicas.clone(),
        isr: state.isr.clone(),
        elr: state.elr.clone(),
        offline: state
            .replicas
            .iter()
            .copied()
            .filter(|id| !image.is_active(*id))
            .collect(),
        adding: state.adding.clone(),
    }
}

pub(super) fn describe_topic(image: &Image, key: &TopicKey) -> Result<TopicView, MetadataError> {
    match image.resolve(key) {
        Some(topic) => Ok(topic_view(image, topic)),
        None => (image.resolve_view(key))
            .and_then(|view| describe_view(image, view))
            .ok_or_else(|| missing(key)),
    }
}

/// The error for a topic that is not there: an illegal name is told apart from an unknown one.
#[must_use]
pub fn missing(key: &TopicKey) -> MetadataError {
    match key {
        TopicKey::Id(_) => MetadataError::UnknownTopicId,
        TopicKey::Name(name) => names::check(name)
            .err()
            .unwrap_or(MetadataError::UnknownTopic),
    }
}
