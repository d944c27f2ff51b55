//! The streams protocol: Kafka Streams sends its topology, and the broker assigns tasks.
//!
//! Owns: the topology, the heartbeat with its answer, and the description of a streams group.
//! Never: computes partition counts or assignments; the coordinator does.
//! Invariants: a member may run a task as soon as an answer names it.
//! Source: KIP-1071, ADR-0027.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::ids::{Generation, PartitionId};

use super::consumer::Wish;
use crate::error::GroupError;
use crate::metadata::NewTopic;

/// The topics that an application reads and writes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topology {
    /// The version that the application gives its topology.
    pub epoch: i32,
    /// Its independent parts, by id.
    pub subtopologies: BTreeMap<Arc<str>, Subtopology>,
}

impl Topology {
    /// Every topic that the topology names. A name may come more than once.
    pub fn topics(&self) -> impl Iterator<Item = &str> {
        self.subtopologies.values().flat_map(|part| {
            let changelogs = part.changelogs.iter().map(|topic| topic.name.as_str());
            let sinks = part.repartition_sinks.iter().map(String::as_str);
            part.inputs().chain(changelogs).chain(sinks)
        })
    }
}

/// A part of a topology. It has one task for each partition of its largest input.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subtopology {
    /// The user's topics that it reads.
    pub sources: Vec<String>,
    /// The topics that back its state stores.
    pub changelogs: Vec<InternalTopic>,
    /// The repartition topics that it writes.
    pub repartition_sinks: Vec<String>,
    /// The repartition topics that it reads.
    pub repartition_sources: Vec<InternalTopic>,
    /// Inputs that are joined.
    pub copartitions: Vec<Copartition>,
}

impl Subtopology {
    /// The topics that it reads.
    pub fn inputs(&self) -> impl Iterator<Item = &str> {
        let repartitioned = self.repartition_sources.iter().map(|topic| &topic.name);
        self.sources.iter().chain(repartitioned).map(String::as_str)
    }
}

/// A topic that the broker creates for an application.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InternalTopic {
    /// Name.
    pub name: String,
    /// `None` lets the broker derive the count from the source topics.
    pub partitions: Option<u32>,
    /// `None` is the broker's default.
    pub replication_factor: Option<u16>,
    /// Topic configs.
    pub configs: BTreeMap<String, String>,
}

/// Inputs of a subtopology that must have the same number of partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Copartition {
    /// Indexes into [`Subtopology::sources`].
    pub sources: BTreeSet<u16>,
    /// Indexes into [`Subtopology::repartition_sources`].
    pub repartition_sources: BTreeSet<u16>,
}

/// One partition of every input of a subtopology.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Task {
    /// Id of the subtopology.
    pub subtopology: Arc<str>,
    /// Partition.
    pub partition: PartitionId,
}

/// How a member runs a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// The member processes the records.
    Active,
    /// The member keeps a copy of the state.
    Standby,
}

/// A task in one role.
pub type Replica = (Task, Role);

/// The tasks of one member.
pub type Tasks = BTreeSet<Replica>;

/// The partitions of the tasks that have a role, by subtopology.
pub fn by_subtopology<'a>(
    tasks: impl IntoIterator<Item = &'a Replica>,
    role: Role,
) -> BTreeMap<&'a Arc<str>, Vec<PartitionId>> {
    let mut parts = BTreeMap::<_, Vec<_>>::new();
    for (task, _) in tasks.into_iter().filter(|(_, own)| *own == role) {
        let partitions = parts.entry(&task.subtopology).or_default();
        partitions.push(task.partition);
    }
    parts
}

/// The sum of the changelog offsets of each task.
pub type TaskOffsets = BTreeMap<Task, i64>;

/// Where an instance answers interactive queries.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Endpoint {
    /// Host.
    pub host: String,
    /// Port.
    pub port: u16,
}

/// A member's attributes. In a heartbeat, `None` means unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Profile {
    /// Static instance id.
    pub instance: Option<String>,
    /// Rack.
    pub rack: Option<String>,
    /// Client id.
    pub client_id: String,
    /// Client address.
    pub client_host: String,
    /// How long the member may take to give up tasks, ms.
    pub rebalance_timeout_ms: Option<u32>,
    /// The process that the member is a thread of. Its threads share one state directory.
    pub process: Option<Arc<str>>,
    /// Endpoint for interactive queries.
    pub endpoint: Option<Endpoint>,
    /// Client tags.
    pub tags: Option<BTreeMap<String, String>>,
}

/// StreamsGroupHeartbeat. `None` means unchanged since the last one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsBeat {
    /// Group, which is the application id.
    pub group: String,
    /// Member id, chosen by the client.
    pub member: String,
    /// The requested membership change.
    pub wish: Wish,
    /// The member's attributes.
    pub profile: Profile,
    /// Set exactly when the member joins.
    pub topology: Option<Topology>,
    /// The tasks that the member runs now.
    pub owned: Option<Tasks>,
    /// The changelog offsets of its local state.
    pub offsets: Option<TaskOffsets>,
    /// Where the changelogs of that state end.
    pub end_offsets: Option<TaskOffsets>,
    /// The last [`StreamsBeaten::routes_epoch`] that the member saw.
    pub routes_epoch: i32,
    /// The member asks all instances to shut down.
    pub wants_shutdown: bool,
}

/// A condition that a member is told about with every heartbeat while it lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// The member's topology is older than the group's.
    StaleTopology,
    /// Source topics do not exist.
    MissingSourceTopics,
    /// Partition counts do not fit the topology.
    IncorrectlyPartitioned,
    /// Internal topics do not exist yet.
    MissingInternalTopics,
    /// A member asked all instances to shut down.
    Shutdown,
    /// The next assignment is computed later.
    AssignmentDelayed,
    /// The member lacks tags that the group's config names.
    MissingClientTags,
}

/// Partitions by topic name.
pub type Partitions = BTreeMap<String, BTreeSet<PartitionId>>;

/// The input partitions whose state one endpoint has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hosted {
    /// Partitions of active tasks.
    pub active: Partitions,
    /// Partitions of standby tasks.
    pub standby: Partitions,
}

/// Where interactive queries go.
pub type Routes = BTreeMap<Endpoint, Hosted>;

/// Answer to a [`StreamsBeat`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamsBeaten {
    /// Member id.
    pub member: String,
    /// The member's epoch; without meaning if it leaves.
    pub epoch: Generation,
    /// When to send the next heartbeat, ms.
    pub interval_ms: u32,
    /// Conditions, each with a sentence for the user.
    pub statuses: Vec<(Status, String)>,
    /// All tasks of the member, unless it knows them.
    pub tasks: Option<Tasks>,
    /// Changes whenever the routes do.
    pub routes_epoch: i32,
    /// The routes, unless the member knows them.
    pub routes: Option<Arc<Routes>>,
    /// Internal topics that the front end is to create, with the caller's rights and quota.
    pub missing_topics: Vec<NewTopic>,
}

/// A heartbeat that was refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsRefused {
    /// The cause, for the client.
    pub error: GroupError,
    /// The cause and its remedy, for the user.
    pub message: String,
}

impl From<GroupError> for StreamsRefused {
    fn from(error: GroupError) -> Self {
        let message = error.to_string();
        Self { error, message }
    }
}

/// One member as describe shows it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ThreadView {
    /// Member id.
    pub member: String,
    /// Its epoch; `None` while a static member is away.
    pub epoch: Option<Generation>,
    /// The member's attributes.
    pub profile: Profile,
    /// The epoch of the topology that it joined with.
    pub topology_epoch: i32,
    /// The changelog offsets of its local state.
    pub offsets: TaskOffsets,
    /// Where the changelogs of that state end.
    pub end_offsets: TaskOffsets,
    /// The tasks that it may run.
    pub tasks: Tasks,
    /// Its target assignment.
    pub target: Tasks,
}

/// Description of a streams group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamsView {
    /// Rises when members, topics or the number of standbys change.
    pub epoch: Generation,
    /// The epoch that the targets were computed for.
    pub target_epoch: Generation,
    /// The topology, with the partition counts of its internal topics once they are known.
    pub topology: Topology,
    /// Members.
    pub members: Vec<ThreadView>,
}
