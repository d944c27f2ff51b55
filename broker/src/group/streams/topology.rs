//! From a topology and the existing topics to tasks and internal topics.
//!
//! Owns: the rules for a valid topology, partition counts, copartitioning.
//! Never: creates a topic; the front end does, as the member's user.
//! Invariants: counts are those that Kafka Streams computes under the classic protocol, so its topics stay usable; the work
//! is linear in the size of the topology, apart from lookups.
//! Source: KIP-1071 (topology validation, internal topics).

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::group::streams::{Copartition, InternalTopic, Status, Subtopology, Task, Topology};
use api::metadata::{NewTopic, TopicKey};
use model::limits::{STREAMS_INPUTS_MAX, SUBTOPOLOGY_ID_BYTES_MAX};

use super::ENTRY_BYTES;
use crate::coordinator::Topics;
use crate::group::config::{TEXT_BYTES_MAX, TOPICS_PER_HEARTBEAT_MAX, TOPOLOGY_BYTES_MAX};
use crate::group::readers::hash_of;
use crate::metadata::names;

/// Topics that one status names. It is sent with every heartbeat.
const NAMED_MAX: usize = 5;
/// Copies of a text: in the topology, in an index and in the layout.
const TEXT_COPIES: usize = 3;

/// Partitions by topic.
type Counts<'a> = BTreeMap<&'a str, u32>;
/// Why there are no tasks.
type Obstacle = (Status, String);

/// A topology resolved against the current topics.
#[derive(Debug, Default)]
pub(super) struct Layout {
    /// The number of tasks of each subtopology; empty while there is an obstacle.
    pub tasks: BTreeMap<Arc<str>, u32>,
    /// Partitions of every input and changelog, once they are known.
    pub partitions: BTreeMap<String, u32>,
    /// Why there are no tasks.
    pub obstacle: Option<Obstacle>,
    /// The internal topics to create next.
    pub missing: Vec<NewTopic>,
    /// Changes when a topic of the topology is created, grows or is deleted.
    pub hash: u64,
}

impl Layout {
    /// Looks up the topics of a topology that passed [`check`].
    pub(super) fn of(topology: &Topology, topics: &dyn Topics) -> Self {
        let found = topology.topics().filter_map(|name| {
            let (name, id, partitions) = topics.resolve(&TopicKey::Name(name.to_owned()))?;
            Some((name, (id, partitions)))
        });
        let found: BTreeMap<_, _> = found.collect();
        let existing = found.iter().map(|(name, (_, count))| (&**name, *count));
        let mut layout = Self {
            hash: hash_of(found.iter()),
            ..Self::default()
        };
        layout.obstacle = layout.fill(topology, &existing.collect()).err();
        debug_assert!(
            layout.obstacle.is_none() || layout.tasks.is_empty(),
            "there are no tasks while there is an obstacle"
        );
        layout
    }

    /// Whether the task exists.
    pub(super) fn has(&self, task: &Task) -> bool {
        let count = self.tasks.get(&task.subtopology);
        count.is_some_and(|count| task.partition.get() < *count)
    }

    fn fill(&mut self, topology: &Topology, existing: &Counts<'_>) -> Result<(), Obstacle> {
        let mut counts = source_counts(topology, existing)?;
        propagate(topology, &mut counts);
        for part in topology.subtopologies.values() {
            for group in &part.copartitions {
                copartition(part, group, &mut counts)?;
            }
        }
        let tasks = count_tasks(topology, &mut counts)?;
        debug_assert!(
            tasks.keys().eq(topology.subtopologies.keys()),
            "task counts line up with the subtopologies"
        );
        let missing = missing_topics(topology, &counts, existing)?;
        let named = counts.iter().map(|(name, count)| ((*name).into(), *count));
        self.partitions = named.collect();
        if missing.is_empty() {
            self.tasks = tasks;
            return Ok(());
        }
        let detail = format!("Internal topics are missing: {}.", some(missing.keys()));
        let next = missing.into_values().take(TOPICS_PER_HEARTBEAT_MAX);
        self.missing = next.collect();
        Err((Status::MissingInternalTopics, detail))
    }
}

/// The bytes that a topology and its layout hold.
pub(super) fn weight(topology: &Topology) -> usize {
    let ids = topology.subtopologies.keys().map(|id| &**id);
    let texts = ids.chain(topology.topics()).chain(config_texts(topology));
    let texts = texts.map(|text| ENTRY_BYTES + TEXT_COPIES * text.len());
    let parts = topology.subtopologies.values();
    let groups = parts.flat_map(|part| &part.copartitions);
    let indexes = groups.map(|group| 1 + group.sources.len() + group.repartition_sources.len());
    texts.sum::<usize>() + ENTRY_BYTES * indexes.sum::<usize>()
}

/// Checks everything that does not depend on the existing topics.
///
/// # Errors
/// A sentence for the user.
pub(super) fn check(topology: &Topology) -> Result<(), String> {
    let bytes = weight(topology);
    if bytes > TOPOLOGY_BYTES_MAX {
        return Err(format!(
            "the topology needs {bytes} bytes, and the limit is {TOPOLOGY_BYTES_MAX}: split the application"
        ));
    }
    if config_texts(topology).any(|text| text.len() > TEXT_BYTES_MAX) {
        return Err(format!("a topic config exceeds {TEXT_BYTES_MAX} bytes"));
    }
    for name in topology.topics() {
        names::check(name).map_err(|error| format!("topic `{name:.300}`: {error}"))?;
        if names::is_internal(name) {
            return Err(format!("topic {name} belongs to the broker"));
        }
    }
    let mut read = BTreeSet::new();
    for (id, part) in &topology.subtopologies {
        check_part(id, part)?;
        if let Some(name) = part.inputs().find(|name| !read.insert(*name)) {
            return Err(format!(
                "topic {name} is read twice, but a group has one offset per partition"
            ));
        }
    }
    let mut counts = sources(topology).map(|name| (name, 1)).collect();
    propagate(topology, &mut counts);
    match read.into_iter().find(|name| !counts.contains_key(name)) {
        Some(name) => Err(format!(
            "no source topic leads to the repartition topic {name}: write to it, or set its number of partitions"
        )),
        None => Ok(()),
    }
}

fn check_part(id: &str, part: &Subtopology) -> Result<(), String> {
    if id.len() > SUBTOPOLOGY_ID_BYTES_MAX {
        return Err(format!(
            "a subtopology id exceeds {SUBTOPOLOGY_ID_BYTES_MAX} bytes"
        ));
    }
    if part.inputs().next().is_none() {
        return Err(format!("subtopology {id} reads no topic"));
    }
    let mut changelogs = part.changelogs.iter();
    if let Some(InternalTopic { name, .. }) = changelogs.find(|topic| topic.partitions.is_some()) {
        return Err(format!(
            "the changelog topic {name} must not set its number of partitions: it gets one per task"
        ));
    }
    let fits = |indexes: &BTreeSet<u16>, count: usize| {
        indexes.last().is_none_or(|last| usize::from(*last) < count)
    };
    let are_known = part.copartitions.iter().all(|group| {
        fits(&group.sources, part.sources.len())
            && fits(&group.repartition_sources, part.repartition_sources.len())
    });
    match are_known {
        true => Ok(()),
        false => Err(format!(
            "a copartition group of subtopology {id} names a topic that it does not read"
        )),
    }
}

fn sources(topology: &Topology) -> impl Iterator<Item = &str> {
    let parts = topology.subtopologies.values();
    parts.flat_map(|part| &part.sources).map(String::as_str)
}

fn internal_topics(topology: &Topology) -> impl Iterator<Item = &InternalTopic> {
    let parts = topology.subtopologies.values();
    parts.flat_map(|part| part.repartition_sources.iter().chain(&part.changelogs))
}

fn config_texts(topology: &Topology) -> impl Iterator<Item = &str> {
    let configs = internal_topics(topology).flat_map(|topic| &topic.configs);
    configs.flat_map(|(key, value)| [key.as_str(), value.as_str()])
}

fn source_counts<'a>(
    topology: &'a Topology,
    existing: &Counts<'_>,
) -> Result<Counts<'a>, Obstacle> {
    let counts = sources(topology).map(|name| Some((name, *existing.get(name)?)));
    counts.collect::<Option<_>>().ok_or_else(|| {
        let missing = some(sources(topology).filter(|name| !existing.contains_key(name)));
        let detail = format!("Source topics are missing: {missing}. Create them.");
        (Status::MissingSourceTopics, detail)
    })
}

/// Gives each repartition topic the partitions of the largest input of its writer.
///
/// Foreign-key joins make cycles, so a subtopology counts as soon as one of its inputs is known. The order therefore
/// matters: it is that of repeated passes over the subtopologies by number.
fn propagate<'a>(topology: &'a Topology, counts: &mut Counts<'a>) {
    let fixed = internal_topics(topology);
    counts.extend(fixed.filter_map(|topic| Some((&*topic.name, topic.partitions?))));
    let mut parts: Vec<_> = topology.subtopologies.iter().collect();
    parts.sort_by_key(|(id, _)| id.len());
    let mut waiting = BTreeMap::new();
    let mut ready = BTreeSet::new();
    for (index, (_, part)) in parts.iter().enumerate() {
        if largest_input(part, counts) > 0 {
            ready.insert((0_usize, index));
        } else {
            waiting.extend(part.inputs().map(|name| (name, index)));
        }
    }
    let mut done = BTreeSet::new();
    while let Some((pass, index)) = ready.pop_first() {
        if !done.insert(index) {
            continue;
        }
        let (_, part) = parts[index];
        let count = largest_input(part, counts);
        for sink in &part.repartition_sinks {
            counts.entry(sink).or_insert(count);
            let reader = waiting.remove(sink.as_str());
            ready.extend(reader.map(|reader| (pass + usize::from(reader < index), reader)));
        }
    }
}

fn largest_input(part: &Subtopology, counts: &Counts<'_>) -> u32 {
    let known = part.inputs().filter_map(|name| counts.get(name));
    known.copied().max().unwrap_or(0)
}

/// Gives the repartition topics of a join the partitions of the inputs that cannot change.
fn copartition<'a>(
    part: &'a Subtopology,
    group: &Copartition,
    counts: &mut Counts<'a>,
) -> Result<(), Obstacle> {
    let sources = group.sources.iter();
    let sources = sources.filter_map(|at| part.sources.get(usize::from(*at)));
    let internal = group.repartition_sources.iter();
    let internal = internal.filter_map(|at| part.repartition_sources.get(usize::from(*at)));
    let (fixed, flexible): (Vec<_>, Vec<_>) =
        internal.partition(|topic| topic.partitions.is_some());
    let count_of = |name: &str| counts.get(name).copied().unwrap_or(0);
    let fixed = sources.chain(fixed.into_iter().map(|topic| &topic.name));
    let fixed: BTreeMap<_, _> = fixed.map(|name| (count_of(name), name)).collect();
    if fixed.len() > 1 {
        let listed = fixed.iter();
        let listed = some(listed.map(|(count, name)| format!("{name} has {count}")));
        let detail = format!(
            "Joined topics need the same number of partitions, but {listed}. Add partitions, or repartition before the join."
        );
        return Err((Status::IncorrectlyPartitioned, detail));
    }
    let largest = flexible.iter().map(|topic| count_of(&topic.name)).max();
    if let Some(count) = fixed.into_keys().next().or(largest) {
        counts.extend(flexible.into_iter().map(|topic| (&*topic.name, count)));
    }
    Ok(())
}

/// The tasks of each subtopology. Each of its changelogs gets a partition per task.
fn count_tasks<'a>(
    topology: &'a Topology,
    counts: &mut Counts<'a>,
) -> Result<BTreeMap<Arc<str>, u32>, Obstacle> {
    let mut tasks = BTreeMap::new();
    let mut inputs = 0_u64;
    for (id, part) in &topology.subtopologies {
        let count = largest_input(part, counts);
        inputs += part.inputs().map(|_| u64::from(count)).sum::<u64>();
        tasks.insert(Arc::clone(id), count);
        for topic in &part.changelogs {
            // An optimised topology uses the source topic of a table as its changelog.
            counts.entry(&topic.name).or_insert(count);
        }
    }
    if inputs > STREAMS_INPUTS_MAX {
        let detail = format!(
            "The tasks have {inputs} inputs, and the limit is {STREAMS_INPUTS_MAX}. Use fewer partitions, or split the application."
        );
        return Err((Status::IncorrectlyPartitioned, detail));
    }
    Ok(tasks)
}

fn missing_topics<'a>(
    topology: &'a Topology,
    counts: &Counts<'_>,
    existing: &Counts<'_>,
) -> Result<BTreeMap<&'a str, NewTopic>, Obstacle> {
    let mut missing = BTreeMap::new();
    for topic in internal_topics(topology) {
        let name = topic.name.as_str();
        let needed = counts.get(name).copied().unwrap_or(0);
        match existing.get(name) {
            Some(found) if *found == needed => {}
            Some(found) => {
                let detail = format!(
                    "The internal topic {name} has {found} partitions, but the topology needs {needed}. Reset the application, or give it a new application.id."
                );
                return Err((Status::IncorrectlyPartitioned, detail));
            }
            None => {
                missing.insert(name, new_topic(topic, needed));
            }
        }
    }
    Ok(missing)
}

fn new_topic(topic: &InternalTopic, partitions: u32) -> NewTopic {
    let configs = topic.configs.clone().into_iter();
    NewTopic {
        name: topic.name.clone(),
        partitions: Some(partitions),
        replication_factor: topic.replication_factor,
        assignment: Vec::new(),
        configs: configs.map(|(key, value)| (key, Some(value))).collect(),
    }
}

/// The first few names, and the number of the rest. Each is cut, so that a status fits a text of the protocol.
pub(super) fn some(mut names: impl Iterator<Item = impl std::fmt::Display>) -> String {
    let first = names.by_ref().take(NAMED_MAX);
    let first: Vec<String> = first.map(|name| format!("{name:.300}")).collect();
    match names.count() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}
