//! Recent sizes, offsets and traffic of every partition and group.
//!
//! Owns: the newest survey, rates since the one before.
//! Never: asks a core more often than once a second, however many clients look.
//! Invariants: a value that no core reported is unknown, not zero.
//! Source: docs/design/gateway.md#meters.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::{Duration, Instant};

use api::access::Resource;
use api::error::GroupError;
use api::group::GroupState;
use api::metadata::TopicView;
use api::problem::NO_ANSWER;
use api::survey::{GroupRow, PartitionRow, Traffic};
use api::{Problem, Reply, SurveyCommand, SurveyReply};
use model::ids::{BrokerId, PartitionId, ShardId, TopicId, TopicPartition};
use tokio::sync::Mutex;
use tokio::task::spawn_local;

use crate::clock;
use crate::cores::Cores;

/// The topic whose leaders coordinate the groups.
pub(crate) const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// How old a survey may be.
const AGE_MAX: Duration = Duration::from_secs(1);

/// A data core, with its broker unless that is this one.
pub(crate) type Core = (Option<BrokerId>, ShardId);

/// The rest of the cluster, as a survey needs it.
#[derive(Debug, Default)]
pub(crate) struct Others {
    /// The cores of the other brokers that are not fenced.
    pub(crate) cores: Vec<Core>,
    /// Some groups have no coordinator, so no list of groups is complete.
    pub(crate) lacks_coordinator: bool,
}

/// Addresses a survey to the broker of its core.
pub(crate) fn at(broker: Option<BrokerId>, survey: SurveyCommand) -> SurveyCommand {
    match broker {
        Some(broker) => SurveyCommand::Remote {
            broker,
            survey: Box::new(survey),
        },
        None => survey,
    }
}

/// A group's commits: (topic, partition, offset).
pub(crate) type Commits = Vec<(String, PartitionId, i64)>;

/// A consumer group.
#[derive(Clone, Debug)]
pub(crate) struct Group {
    pub(crate) state: GroupState,
    pub(crate) protocol_type: String,
    pub(crate) members: usize,
    pub(crate) commits: Commits,
    /// Commits of hidden topics were left out.
    pub(crate) is_filtered: bool,
    /// Another broker coordinates it.
    pub(crate) is_remote: bool,
}

impl Group {
    /// The topics that it has commits in.
    pub(crate) fn topics(&self) -> impl Iterator<Item = &str> {
        // Commits are in the order of their topics.
        let topics = self.commits.chunk_by(|one, next| one.0 == next.0);
        topics.filter_map(|commits| Some(commits.first()?.0.as_str()))
    }
}

/// A topic's traffic per second.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Rates {
    pub(crate) records_in: f64,
    pub(crate) bytes_in: f64,
    pub(crate) bytes_out: f64,
}

/// The traffic totals of each partition at one moment.
#[derive(Debug)]
struct Seen {
    at: Instant,
    partitions: Rc<BTreeMap<TopicPartition, PartitionRow>>,
}

/// One survey of all cores.
#[derive(Debug)]
pub(crate) struct Tables {
    taken: Instant,
    partitions: Rc<BTreeMap<TopicPartition, PartitionRow>>,
    /// The partitions that other brokers lead.
    remote: Rc<BTreeSet<TopicPartition>>,
    traffic: BTreeMap<TopicId, Traffic>,
    rates: BTreeMap<TopicId, Rates>,
    /// The baseline for the next rates.
    seen: Rc<Seen>,
    groups: Result<BTreeMap<String, Rc<Group>>, GroupError>,
}

/// The newest survey.
#[derive(Debug, Default)]
pub(crate) struct Kept {
    tables: RefCell<Option<Rc<Tables>>>,
    /// Set if a change was made after the survey began.
    is_old: Cell<bool>,
    /// Held while the next survey runs.
    turn: Mutex<()>,
}

impl Kept {
    /// A survey that is at most a second old. Concurrent callers share one survey, which completes
    /// even if they leave.
    ///
    /// # Errors
    /// The cores do not answer.
    pub(crate) async fn fresh(
        self: &Rc<Self>,
        cores: &Rc<Cores>,
        others: Others,
    ) -> Result<Rc<Tables>, Problem> {
        let made = spawn_local(Rc::clone(self).renew(Rc::clone(cores), others)).await;
        made.unwrap_or_else(|_| {
            Err(Problem::new(
                NO_ANSWER,
                "the survey of the cores was cancelled",
            ))
        })
    }

    /// The newest, however old it is.
    pub(crate) fn newest(&self) -> Option<Rc<Tables>> {
        self.tables.borrow().clone()
    }

    /// Invalidates the cached survey.
    pub(crate) fn forget(&self) {
        self.is_old.set(true);
    }

    async fn renew(
        self: Rc<Self>,
        cores: Rc<Cores>,
        others: Others,
    ) -> Result<Rc<Tables>, Problem> {
        let _turn = self.turn.lock().await;
        let before = self.newest();
        let is_old = self.is_old.replace(false);
        if let Some(tables) = &before
            && !is_old
            && clock::now().duration_since(tables.taken) < AGE_MAX
        {
            return Ok(Rc::clone(tables));
        }
        let tables = Rc::new(Tables::survey_cores(&cores, others, before.as_deref()).await?);
        self.tables.replace(Some(Rc::clone(&tables)));
        Ok(tables)
    }
}

impl Tables {
    async fn survey_cores(
        cores: &Cores,
        others: Others,
        before: Option<&Self>,
    ) -> Result<Self, Problem> {
        let (mut partitions, mut elsewhere) = (BTreeMap::new(), BTreeMap::new());
        let mut groups = match others.lacks_coordinator {
            true => Err(GroupError::NotAvailable),
            false => Ok(BTreeMap::new()),
        };
        let own = (0..cores.shards()).map(|shard| (None, ShardId::new(shard)));
        for core in own.chain(others.cores) {
            let into = if core.0.is_some() {
                &mut elsewhere
            } else {
                &mut partitions
            };
            take_partitions(cores, core, into).await?;
            if let Ok(known) = &mut groups
                && let Err(error) = take_groups(cores, core, known).await?
            {
                groups = Err(error);
            }
        }
        let mut traffic = BTreeMap::<TopicId, Traffic>::new();
        for row in partitions.values() {
            let topic = traffic.entry(row.partition.topic).or_default();
            topic.appended_records += row.traffic.appended_records;
            topic.appended_bytes += row.traffic.appended_bytes;
            topic.fetched_bytes += row.traffic.fetched_bytes;
        }
        let remote = Rc::new(elsewhere.keys().copied().collect());
        partitions.append(&mut elsewhere);
        let partitions = Rc::new(partitions);
        let taken = clock::now();
        let (rates, seen) = match before {
            // Over a shorter time a single record would look like hundreds per second.
            Some(before) if taken.duration_since(before.seen.at) < AGE_MAX => {
                (before.rates.clone(), Rc::clone(&before.seen))
            }
            _ => {
                let rates = before.map(|before| before.seen.rates(taken, &partitions));
                let seen = Seen {
                    at: taken,
                    partitions: Rc::clone(&partitions),
                };
                (rates.unwrap_or_default(), Rc::new(seen))
            }
        };
        Ok(Self {
            taken,
            partitions,
            remote,
            traffic,
            rates,
            seen,
            groups,
        })
    }

    /// The same with only the visible groups and their commits in visible topics. Partitions and traffic stay: they are
    /// found only by the id of a visible topic.
    pub(crate) fn only(&self, is_visible: impl Fn(Resource<'_>) -> bool) -> Self {
        let mut groups = self.groups.clone();
        if let Ok(groups) = &mut groups {
            groups.retain(|name, _| is_visible(Resource::Group(name)));
        }
        for group in groups.iter_mut().flat_map(BTreeMap::values_mut) {
            if !group
                .topics()
                .all(|topic| is_visible(Resource::Topic(topic)))
            {
                let group = Rc::make_mut(group);
                group
                    .commits
                    .retain(|(topic, ..)| is_visible(Resource::Topic(topic)));
                group.is_filtered = true;
            }
        }
        Self {
            taken: self.taken,
            partitions: Rc::clone(&self.partitions),
            remote: Rc::clone(&self.remote),
            traffic: self.traffic.clone(),
            rates: self.rates.clone(),
            seen: Rc::clone(&self.seen),
            groups,
        }
    }

    /// A partition, if its core reported it.
    pub(crate) fn partition(
        &self,
        topic: TopicId,
        partition: PartitionId,
    ) -> Option<&PartitionRow> {
        self.partitions.get(&TopicPartition { topic, partition })
    }

    /// Every partition of a topic that a core reported.
    pub(crate) fn of_topic(&self, topic: &TopicView) -> impl Iterator<Item = &PartitionRow> {
        let at = |partition| TopicPartition {
            topic: topic.id,
            partition: PartitionId::new(partition),
        };
        self.partitions
            .range(at(0)..=at(u32::MAX))
            .map(|(_, row)| row)
    }

    /// The partitions of a topic that this broker leads.
    pub(crate) fn led_here(&self, topic: &TopicView) -> impl Iterator<Item = &PartitionRow> {
        self.of_topic(topic)
            .filter(|row| !self.remote.contains(&row.partition))
    }

    /// A topic's traffic in the partitions that this broker leads.
    pub(crate) fn traffic(&self, topic: TopicId) -> Traffic {
        self.traffic.get(&topic).copied().unwrap_or_default()
    }

    /// A topic's rates; `None` until there were two surveys.
    pub(crate) fn rates(&self, topic: TopicId) -> Option<Rates> {
        self.rates.get(&topic).copied()
    }

    /// Every group by name.
    ///
    /// # Errors
    /// A coordinator is still loading, so the list would be incomplete.
    pub(crate) fn groups(&self) -> Result<&BTreeMap<String, Rc<Group>>, Problem> {
        self.groups.as_ref().map_err(|error| Problem::from(*error))
    }

    /// The number of records after a committed offset; `None` if unknown.
    pub(crate) fn lag(
        &self,
        topic: TopicId,
        partition: PartitionId,
        committed: i64,
    ) -> Option<u64> {
        let committed = u64::try_from(committed).ok()?;
        let row = self.partition(topic, partition)?;
        Some(row.high_watermark.get().saturating_sub(committed))
    }
}

pub(crate) async fn take_partitions(
    cores: &Cores,
    (broker, shard): Core,
    into: &mut BTreeMap<TopicPartition, PartitionRow>,
) -> Result<(), Problem> {
    let mut after = None;
    loop {
        let rows_max = usize::MAX;
        let command = SurveyCommand::Partitions {
            shard,
            after,
            rows_max,
        };
        let Reply::Survey(SurveyReply::Partitions(rows)) = cores.ask(at(broker, command)).await?
        else {
            return Ok(());
        };
        let Some(last) = rows.last() else {
            return Ok(());
        };
        after = Some(last.partition);
        into.extend(rows.into_iter().map(|row| (row.partition, row)));
    }
}

async fn take_groups(
    cores: &Cores,
    (broker, shard): Core,
    into: &mut BTreeMap<String, Rc<Group>>,
) -> Result<Result<(), GroupError>, Problem> {
    let mut after = None;
    loop {
        let commits_max = usize::MAX;
        let command = SurveyCommand::Groups {
            shard,
            after,
            commits_max,
        };
        let Reply::Survey(SurveyReply::Groups(answer)) = cores.ask(at(broker, command)).await?
        else {
            return Ok(Ok(()));
        };
        let (rows, next) = match answer {
            Ok(rows) => rows,
            Err(error) => return Ok(Err(error)),
        };
        for row in rows {
            add(into, row, broker);
        }
        match next {
            Some(place) => after = Some(place),
            None => return Ok(Ok(())),
        }
    }
}

/// A group with many commits comes in several rows.
fn add(into: &mut BTreeMap<String, Rc<Group>>, row: GroupRow, broker: Option<BrokerId>) {
    let group = into.entry(row.group).or_insert_with(|| {
        Rc::new(Group {
            state: row.state,
            protocol_type: row.protocol_type,
            members: row.members,
            commits: Vec::new(),
            is_filtered: false,
            is_remote: broker.is_some(),
        })
    });
    let commits = &mut Rc::make_mut(group).commits;
    // A group that moves during the survey comes from two brokers.
    let last = commits
        .last()
        .map(|(topic, partition, _)| (topic.clone(), *partition));
    let is_new = |(topic, partition, _): &(String, PartitionId, i64)| {
        last.as_ref()
            .is_none_or(|last| (topic, *partition) > (&last.0, last.1))
    };
    commits.extend(row.commits.into_iter().filter(is_new));
}

impl Seen {
    fn rates(
        &self,
        now: Instant,
        partitions: &BTreeMap<TopicPartition, PartitionRow>,
    ) -> BTreeMap<TopicId, Rates> {
        let seconds = now.duration_since(self.at).as_secs_f64();
        #[expect(clippy::cast_precision_loss, reason = "a rate is read by people")]
        let per_second = |then: u64, now: u64| now.saturating_sub(then) as f64 / seconds;
        let mut topics = BTreeMap::<TopicId, Rates>::new();
        // Totals start again with a new leader, so they are compared by partition.
        for (partition, row) in partitions {
            let Some(then) = self.partitions.get(partition) else {
                continue;
            };
            let (then, now) = (then.traffic, row.traffic);
            let rates = topics.entry(partition.topic).or_default();
            rates.records_in += per_second(then.appended_records, now.appended_records);
            rates.bytes_in += per_second(then.appended_bytes, now.appended_bytes);
            rates.bytes_out += per_second(then.fetched_bytes, now.fetched_bytes);
        }
        topics
    }
}
