//! `StreamsGroupHeartbeat` (88): the one request of a member of a streams group.
//!
//! Owns: the response; the creation of missing internal topics.
//! Never: creates a topic in the broker's name: it sends an ordinary command, with the caller's rights and quota.
//! Invariants: a topic that cannot be created does not fail the heartbeat; the status says why it is missing.
//! Source: KIP-1071 (0), KIP-1331 (1), ADR-0027.

mod request;

use api::error::MetadataError;
use api::group::streams::{Partitions, Role, Routes, Status, StreamsBeaten, Tasks, by_subtopology};
use api::{GroupCommand, GroupReply, Reply, SessionError, TopicCommand, TopicReply};

use super::mutations::Charge;
use super::values;
use crate::codec::message::streams_group_heartbeat_response as wire;
use crate::codec::message::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use crate::codec::{StrBytes, build};
use crate::error_map;
use crate::frame::Request;
use crate::gather::{Call, Gather, Refusal, Response, Step, Work};

/// First version whose clients know the status for missing tags. Older ones fail on it.
const FIRST_WITH_TAG_STATUS: i16 = 1;
/// How often a member reports the offsets of its state, ms: Kafka's default.
const TASK_OFFSET_INTERVAL_MS: i32 = 60_000;
/// Records by which a copy of state may lag and still count as current: Kafka's default.
const ACCEPTABLE_RECOVERY_LAG: i64 = 10_000;

struct Heartbeat {
    /// The member epoch of the request.
    epoch: i32,
    /// The coordinator's answer, while internal topics are created.
    creating: Option<(Box<StreamsBeaten>, Charge)>,
}

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let client_id = request.client_id().into_owned();
    let body: StreamsGroupHeartbeatRequest = call.decode(request)?;
    match request::beat(call, &body, client_id) {
        Ok(beat) => call.send(0, GroupCommand::StreamsBeat(Box::new(beat))),
        Err(refusal) => return refuse(call, refusal).map(Step::Done),
    }
    Ok(Step::Wait(Work::Other(Box::new(Heartbeat {
        epoch: body.member_epoch,
        creating: None,
    }))))
}

impl Gather for Heartbeat {
    fn handle_reply(
        &mut self,
        call: &mut Call<'_>,
        _index: u32,
        reply: Reply,
    ) -> Result<Option<Response>, SessionError> {
        let mut beaten = match (reply, self.creating.take()) {
            (Reply::Group(GroupReply::StreamsBeaten(Ok(beaten))), None) => beaten,
            (Reply::Group(GroupReply::StreamsBeaten(Err(refused))), None) => {
                let refusal = Refusal::new(error_map::group(refused.error), refused.message);
                return refuse(call, refusal).map(Some);
            }
            (Reply::Topic(TopicReply::Created(topics)), Some((mut beaten, charge))) => {
                let topics = topics.iter();
                let failed = topics.filter_map(|(name, made)| Some((name, made.as_ref().err()?)));
                explain(&mut beaten, failed.clone());
                charge.throttle_client(call, failed.map(|(_, error)| error));
                beaten
            }
            _ => return Err(call.unexpected()),
        };
        if beaten.missing_topics.is_empty() {
            return call
                .respond(&self.answer(*beaten, call.version()))
                .map(Some);
        }
        let charge = Charge::begin(call, 0);
        let command = TopicCommand::Create {
            topics: std::mem::take(&mut beaten.missing_topics),
            validate_only: false,
        };
        call.send(1, charge.on(command));
        self.creating = Some((beaten, charge));
        Ok(None)
    }
}

/// Adds the first failure to the status. A topic that another member just created is no failure.
fn explain<'a>(
    beaten: &mut StreamsBeaten,
    mut failed: impl Iterator<Item = (&'a String, &'a MetadataError)>,
) {
    let first = failed.find(|(_, error)| !matches!(error, MetadataError::TopicExists(_)));
    let mut statuses = beaten.statuses.iter_mut();
    let status = statuses.find(|(status, _)| *status == Status::MissingInternalTopics);
    if let (Some((name, error)), Some((_, detail))) = (first, status) {
        let why = error.to_string();
        *detail = format!("{detail} Creating {name} failed: {why:.1000}.");
    }
}

impl Heartbeat {
    fn answer(&self, beaten: StreamsBeaten, version: i16) -> StreamsGroupHeartbeatResponse {
        let mut response = build!(StreamsGroupHeartbeatResponse {
            member_id: StrBytes::from(beaten.member),
            member_epoch: self.epoch,
            status: Some(statuses(beaten.statuses, version)),
        });
        if self.epoch < 0 {
            return response;
        }
        response.member_epoch = values::wire_generation(beaten.epoch);
        response.heartbeat_interval_ms = i32::try_from(beaten.interval_ms).unwrap_or(i32::MAX);
        response.task_offset_interval_ms = TASK_OFFSET_INTERVAL_MS;
        response.acceptable_recovery_lag = ACCEPTABLE_RECOVERY_LAG;
        if let Some(tasks) = &beaten.tasks {
            response.active_tasks = Some(task_ids(tasks, Role::Active));
            response.standby_tasks = Some(task_ids(tasks, Role::Standby));
            response.warmup_tasks = Some(Vec::new());
        }
        response.endpoint_information_epoch = beaten.routes_epoch;
        response.partitions_by_user_endpoint = beaten.routes.as_deref().map(routes);
        response
    }
}

fn statuses(statuses: Vec<(Status, String)>, version: i16) -> Vec<wire::Status> {
    let known = statuses.into_iter().filter_map(|(status, detail)| {
        let status_code = match status {
            Status::StaleTopology => 0,
            Status::MissingSourceTopics => 1,
            Status::IncorrectlyPartitioned => 2,
            Status::MissingInternalTopics => 3,
            Status::Shutdown => 4,
            Status::AssignmentDelayed => 5,
            Status::MissingClientTags if version < FIRST_WITH_TAG_STATUS => return None,
            Status::MissingClientTags => 6,
        };
        Some(build!(wire::Status {
            status_code,
            status_detail: StrBytes::from(detail),
        }))
    });
    known.collect()
}

fn task_ids(tasks: &Tasks, role: Role) -> Vec<wire::TaskIds> {
    let parts = by_subtopology(tasks, role).into_iter();
    let parts = parts.map(|(id, partitions)| {
        build!(wire::TaskIds {
            subtopology_id: StrBytes::from(&**id),
            partitions: partitions.into_iter().map(values::wire_partition).collect(),
        })
    });
    parts.collect()
}

fn routes(routes: &Routes) -> Vec<wire::EndpointToPartitions> {
    let routes = routes.iter().map(|(endpoint, hosted)| {
        build!(wire::EndpointToPartitions {
            user_endpoint: build!(wire::Endpoint {
                host: StrBytes::from(endpoint.host.as_str()),
                port: endpoint.port,
            }),
            active_partitions: partitions(&hosted.active),
            standby_partitions: partitions(&hosted.standby),
        })
    });
    routes.collect()
}

fn partitions(topics: &Partitions) -> Vec<wire::TopicPartition> {
    let topics = topics.iter().map(|(name, partitions)| {
        let partitions = partitions.iter().copied().map(values::wire_partition);
        build!(wire::TopicPartition {
            topic: StrBytes::from(name.as_str()),
            partitions: partitions.collect(),
        })
    });
    topics.collect()
}

fn refuse(call: &Call<'_>, refusal: Refusal) -> Result<Response, SessionError> {
    call.respond(&build!(StreamsGroupHeartbeatResponse {
        error_code: refusal.code.to_wire(),
        error_message: Some(StrBytes::from(refusal.message)),
        status: Some(Vec::new()),
    }))
}
