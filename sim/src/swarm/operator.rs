//! A simulated admin client.
//!
//! Owns: a queue of requests about topics, and the newest end offset that it was told.
//! Never: has two requests under way.
//! Invariants: it repeats a request until it succeeds. The end offset never falls.
//! Source: docs/design/testing.md#checked-properties (S5), KIP-207.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use kafka_wire::AlterPartitionReassignmentsRequest;
use kafka_wire::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_wire::create_partitions_request::{CreatePartitionsRequest, CreatePartitionsTopic};
use kafka_wire::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_wire::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_wire::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_wire::{
    CreateTopicsRequest, DeleteRecordsRequest, DeleteTopicsRequest, IncrementalAlterConfigsRequest,
    ListOffsetsRequest,
};
use kafka_wire_core::{ApiVersion, StrBytes};
use model::ids::ConnectionId;
use model::priority::{LEVELS, RULES, WEIGHTS};

use super::truth::{DEAD, JOBS, LATER, PRICES, SCRATCH, TICKS, TRADES, TRIMMED, VOLATILE};
use super::worker;
use crate::client::{CREATE, creation, frame, response};
use crate::network::{Network, Target};

const VERSION: ApiVersion = ApiVersion::new(1);
/// The first version of ListOffsets with OFFSET_NOT_AVAILABLE.
const LIST: ApiVersion = ApiVersion::new(5);
const TIMEOUT_MS: i32 = 1_500;

/// Levels, rules and weights. The rules mix the levels within a batch, and each gives most records another level than the
/// others do.
pub(super) const PRIORITIES: [[&str; 3]; 4] = [
    [
        "3",
        "2: size > 450 || value.contains('7:'); 1: size > 250",
        "",
    ],
    [
        "2",
        "0: size > 300 || value.contains('8:'); 1: size >= 0",
        "3,1",
    ],
    [
        "8",
        "0: value.contains('9:'); 7: size < 100; 4: size < 500",
        "",
    ],
    ["1", "", ""],
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Chore {
    /// With a replication factor, or -1.
    Create(&'static str, i16),
    DeleteScratch,
    /// Sets the configs of the share group.
    ConfigureGroup,
    /// Gives a topic one of [`PRIORITIES`].
    Prioritise(&'static str, usize),
    /// To this number of partitions.
    GrowScratch(i32),
    MinIsr(&'static str, u64),
    Trim(i64),
    /// A partition and its target, with one digit for each broker. Zero cancels its move.
    Move(&'static str, i32, i32),
    ListEnd,
}

#[derive(Debug, Default)]
pub(super) struct Operator {
    pub(super) chores: VecDeque<Chore>,
    connection: Option<ConnectionId>,
    is_asking: bool,
    end: i64,
}

pub(super) fn partitions_of(topic: &str) -> i32 {
    if [TICKS, TRADES].contains(&topic) {
        2
    } else {
        1
    }
}

fn configs_of(topic: &str) -> &'static [(&'static str, &'static str)] {
    match topic {
        PRICES => &[
            ("cleanup.policy", "compact"),
            ("delete.retention.ms", "0"),
            ("segment.ms", "300"),
        ],
        TRIMMED => &[
            ("retention.ms", "1500"),
            ("segment.ms", "300"),
            ("rapidmq.queue.retention", "hold"),
        ],
        JOBS => &[("rapidmq.queue.retention", "drain")],
        LATER => &[
            ("rapidmq.headers.enable", "true"),
            ("retention.ms", "100"),
            ("segment.ms", "300"),
            ("rapidmq.queue.retention", "hold"),
        ],
        DEAD => &[("errors.deadletterqueue.group.enable", "true")],
        VOLATILE => &[("rapidmq.durability", "memory")],
        _ => &[],
    }
}

fn reassignment(name: &'static str, index: i32, target: i32) -> Bytes {
    let digits = std::iter::successors(Some(target), |rest| Some(rest / 10));
    let brokers = digits.take_while(|rest| *rest > 0).map(|rest| rest % 10);
    let mut partition = ReassignablePartition::default();
    (partition.partition_index, partition.replicas) =
        (index, (target > 0).then(|| brokers.collect()));
    let mut topic = ReassignableTopic::default();
    (topic.name, topic.partitions) = (StrBytes::from(name), vec![partition]);
    let mut request = AlterPartitionReassignmentsRequest::default();
    (request.topics, request.timeout_ms) = (vec![topic], TIMEOUT_MS);
    frame(&request, VERSION, 0)
}

impl Operator {
    pub(super) fn work(&mut self, world: &mut dyn Network) -> Result<(), String> {
        let Some(chore) = self.chores.front().copied() else {
            return Ok(());
        };
        match self.connection.and_then(|id| world.inbox(id)) {
            None => (self.connection, self.is_asking) = (Some(world.connect()), false),
            Some(inbox) => {
                if let Some((code, end)) = chore.answer(inbox) {
                    self.is_asking = false;
                    self.judge(world, chore, (code, end))?;
                }
            }
        }
        if let Some((connection, chore)) = self
            .connection
            .zip(self.chores.front())
            .filter(|_| !self.is_asking)
        {
            self.is_asking = true;
            let (target, request) = chore.request(world);
            world.send(connection, target, request);
        }
        Ok(())
    }

    fn judge(
        &mut self,
        world: &mut dyn Network,
        chore: Chore,
        (code, end): (i16, i64),
    ) -> Result<(), String> {
        let is_retriable = world.excuses(code);
        match (chore, code) {
            (Chore::ListEnd, 0) if end < self.end => {
                return Err(format!(
                    "S5 the latest offset fell: from {} to {end}",
                    self.end
                ));
            }
            (Chore::ListEnd, 0) => self.end = end,
            // An earlier attempt has succeeded, or the broker's metadata or watermark is behind.
            (_, 0)
            | (Chore::Create(..), 36)
            | (Chore::GrowScratch(_), 3 | 37)
            | (Chore::DeleteScratch | Chore::MinIsr(..) | Chore::Prioritise(..), 3 | 100)
            | (Chore::Move(..), 3 | 39 | 85)
            | (Chore::Trim(_), 1 | 3) => {}
            // Too few brokers are active.
            (Chore::Create(..) | Chore::GrowScratch(_), 38) => return Ok(()),
            _ if is_retriable => return Ok(()),
            _ => return Err(format!("H an operator gets error {code}: {chore:?}")),
        }
        self.chores.pop_front();
        Ok(())
    }
}

impl Chore {
    fn request(self, world: &dyn Network) -> (Target, Bytes) {
        match self {
            Self::Create(topic, factor) => (
                Target::Any,
                creation(topic, (partitions_of(topic), factor), configs_of(topic)),
            ),
            Self::DeleteScratch => {
                let mut request = DeleteTopicsRequest::default();
                (request.topic_names, request.timeout_ms) =
                    (vec![StrBytes::from(SCRATCH)], TIMEOUT_MS);
                (Target::Any, frame(&request, VERSION, 0))
            }
            Self::GrowScratch(count) => (Target::Any, growth(count)),
            Self::MinIsr(topic, count) => {
                let configs = [("min.insync.replicas", &*count.to_string())];
                (Target::Any, alteration((2, topic), &configs))
            }
            Self::Prioritise(topic, index) => {
                let [levels, rules, weights] = PRIORITIES[index];
                let configs = [(LEVELS, levels), (RULES, rules), (WEIGHTS, weights)];
                (Target::Any, alteration((2, topic), &configs))
            }
            Self::ConfigureGroup => (
                Target::Any,
                alteration((32, worker::GROUP), &worker::CONFIGS),
            ),
            Self::Move(topic, partition, target) => {
                (Target::Any, reassignment(topic, partition, target))
            }
            Self::Trim(offset) => {
                let mut partition = DeleteRecordsPartition::default();
                partition.offset = offset;
                let mut topic = DeleteRecordsTopic::default();
                (topic.name, topic.partitions) = (StrBytes::from(TRIMMED), vec![partition]);
                let mut request = DeleteRecordsRequest::default();
                (request.topics, request.timeout_ms) = (vec![topic], TIMEOUT_MS);
                (Target::Leader(TRIMMED, 0), frame(&request, VERSION, 0))
            }
            Self::ListEnd => {
                let leader = Target::Leader(TICKS, 0);
                let mut partition = ListOffsetsPartition::default();
                (partition.timestamp, partition.current_leader_epoch) =
                    (-1, world.leader_epoch(&leader));
                let mut topic = ListOffsetsTopic::default();
                (topic.name, topic.partitions) = (StrBytes::from(TICKS), vec![partition]);
                let mut request = ListOffsetsRequest::default();
                (request.replica_id, request.topics) = (-1, vec![topic]);
                (leader, frame(&request, LIST, 0))
            }
        }
    }

    /// The error code, and the offset if the request asked for one.
    fn answer(self, inbox: &mut BytesMut) -> Option<(i16, i64)> {
        let code = match self {
            Self::Create(..) => {
                response::<CreateTopicsRequest>(inbox, CREATE)?.1.topics[0].error_code
            }
            Self::DeleteScratch => {
                response::<DeleteTopicsRequest>(inbox, VERSION)?.1.responses[0].error_code
            }
            Self::GrowScratch(_) => {
                response::<CreatePartitionsRequest>(inbox, VERSION)?
                    .1
                    .results[0]
                    .error_code
            }
            Self::MinIsr(..) | Self::Prioritise(..) | Self::ConfigureGroup => {
                response::<IncrementalAlterConfigsRequest>(inbox, VERSION)?
                    .1
                    .responses[0]
                    .error_code
            }
            Self::Move(..) => {
                let (_, answer) = response::<AlterPartitionReassignmentsRequest>(inbox, VERSION)?;
                let topic = answer.responses.first();
                topic.map_or(answer.error_code, |topic| topic.partitions[0].error_code)
            }
            Self::Trim(_) => {
                response::<DeleteRecordsRequest>(inbox, VERSION)?.1.topics[0].partitions[0]
                    .error_code
            }
            Self::ListEnd => {
                let (_, answer) = response::<ListOffsetsRequest>(inbox, LIST)?;
                let partition = &answer.topics[0].partitions[0];
                return Some((partition.error_code, partition.offset));
            }
        };
        Some((code, -1))
    }
}

fn alteration((kind, name): (i8, &'static str), configs: &[(&'static str, &str)]) -> Bytes {
    let configs = configs.iter().map(|(key, value)| {
        let mut config = AlterableConfig::default();
        config.name = StrBytes::from(*key);
        config.value = Some(StrBytes::from((*value).to_owned()));
        config
    });
    let mut resource = AlterConfigsResource::default();
    (resource.resource_type, resource.resource_name) = (kind, StrBytes::from(name));
    resource.configs = configs.collect();
    let mut request = IncrementalAlterConfigsRequest::default();
    request.resources = vec![resource];
    frame(&request, VERSION, 0)
}

fn growth(count: i32) -> Bytes {
    let mut topic = CreatePartitionsTopic::default();
    (topic.name, topic.count, topic.assignments) = (StrBytes::from(SCRATCH), count, None);
    let mut request = CreatePartitionsRequest::default();
    (request.topics, request.timeout_ms) = (vec![topic], TIMEOUT_MS);
    frame(&request, VERSION, 0)
}
