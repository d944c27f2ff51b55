//! A member of a consumer group of the classic protocol, which joins, commits and leaves all the time.
//!
//! Owns: the member's id, generation and partitions, as it was told them.
//! Never: has two requests under way, or commits a partition that it was not given.
//! Invariants: every answer is judged against the group's [`Ledger`].
//! Source: docs/design/kafka.md#classic-groups, docs/design/testing.md#checked-properties (S21), KIP-345, KIP-394.

use bytes::{Bytes, BytesMut};
use kafka_wire::join_group_request::JoinGroupRequestProtocol;
use kafka_wire::leave_group_request::MemberIdentity;
use kafka_wire::sync_group_request::SyncGroupRequestAssignment;
use kafka_wire::{
    HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, OffsetCommitRequest,
    OffsetFetchRequest, SyncGroupRequest,
};
use kafka_wire_core::{ApiVersion, StrBytes};
use model::ids::ConnectionId;
use model::time::Instant;

use super::library::Port;
use super::notes::Rare;
use super::plan::{index, pick};
use super::truth::{Assignment, Commit, Ledger, PARTITIONS, TICKS};
use crate::client::{Writes, frame, response};
use crate::committer::{COMMIT, FETCH, commit_request, fetch_request};
use crate::network::{Network, Target};

const GROUP: &str = "classic";
const JOIN: ApiVersion = ApiVersion::new(7);
/// The version of SyncGroup, Heartbeat and LeaveGroup.
const VERSION: ApiVersion = ApiVersion::new(4);
/// The shortest session that a broker accepts.
const SESSION_MS: i32 = 6_000;
/// Two of the longest pauses of a client.
const REBALANCE_MS: i32 = 1_500;
const HEARTBEAT_MS: u64 = 300;

const ILLEGAL_GENERATION: i16 = 22;
const UNKNOWN_MEMBER_ID: i16 = 25;
const REBALANCE_IN_PROGRESS: i16 = 27;
const MEMBER_ID_REQUIRED: i16 = 79;
const FENCED_INSTANCE_ID: i16 = 82;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Request {
    Join,
    Sync,
    /// With the offsets that were acknowledged when it was sent.
    Fetch([i64; PARTITIONS]),
    Heartbeat,
    Commit(Commit),
    Leave,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Joining,
    Syncing,
    /// It reads the offsets before it commits, because a new commit would cover a lost one.
    Fetching,
    Reading,
}

enum Answer {
    Joined(Box<JoinGroupResponse>),
    Assigned(Bytes),
    Offsets(Vec<i64>),
    Plain,
}

#[derive(Debug)]
pub(super) struct Classic {
    number: u8,
    instance: Option<StrBytes>,
    id: StrBytes,
    generation: i32,
    stage: Stage,
    /// The ids and numbers of all members, if this one leads.
    members: Vec<(StrBytes, u8)>,
    reads: Vec<usize>,
    connection: Option<ConnectionId>,
    asked: Option<Request>,
    heartbeat_at: Instant,
}

impl Classic {
    /// The third member of a group is static.
    pub(super) fn new(number: u8) -> Self {
        Self {
            number,
            instance: (number == 2).then(|| StrBytes::from("static")),
            id: StrBytes::default(),
            generation: -1,
            stage: Stage::Joining,
            members: Vec::new(),
            reads: Vec::new(),
            connection: None,
            asked: None,
            heartbeat_at: Instant::ZERO,
        }
    }

    /// The generation and the partitions of a member that has checked its offsets.
    pub(super) fn reading(&self) -> Option<(i32, &[usize])> {
        (self.stage == Stage::Reading).then_some((self.generation, &self.reads))
    }

    /// Makes the member read its offsets again.
    pub(super) fn doubt(&mut self) {
        if self.stage == Stage::Reading {
            self.stage = Stage::Fetching;
        }
    }

    pub(super) fn work(&mut self, port: &mut Port<'_>, writes: Writes) -> Result<(), String> {
        let Some(connection) = self.connection.filter(|id| port.inbox(*id).is_some()) else {
            (self.connection, self.asked) = (Some(port.connect()), None);
            self.doubt();
            return self.work(port, writes);
        };
        if let Some(request) = self.asked {
            let Some(answer) = port
                .inbox(connection)
                .and_then(|inbox| request.answer(inbox))
            else {
                return Ok(());
            };
            self.asked = None;
            self.handle_answer(port, request, answer)
                .map_err(|property| {
                    format!("{property}: {request:?} of {self:?} in {:?}", ledger(port))
                })?;
        }
        self.asked = self.choose(port, writes);
        if let Some(request) = self.asked {
            let bytes = self.encode(port, request);
            port.send(connection, Target::Group(GROUP.to_owned()), bytes);
        }
        Ok(())
    }

    fn choose(&mut self, port: &mut Port<'_>, writes: Writes) -> Option<Request> {
        match self.stage {
            Stage::Joining => return Some(Request::Join),
            Stage::Syncing => return Some(Request::Sync),
            Stage::Fetching => return Some(Request::Fetch(ledger(port).acknowledged)),
            Stage::Reading if writes == Writes::Nothing => {
                return (port.now().instant >= self.heartbeat_at).then_some(Request::Heartbeat);
            }
            Stage::Reading => {}
        }
        Some(match port.prng().below(24) {
            0 => Request::Leave,
            1 => {
                // The process crashes, and its successor has no id.
                *self = Self {
                    connection: self.connection,
                    ..Self::new(self.number)
                };
                Request::Join
            }
            2..16 if !self.reads.is_empty() => {
                let partition = pick(port.prng(), &self.reads);
                Request::Commit(ledger(port).plan_commit(self.generation, partition))
            }
            _ => Request::Heartbeat,
        })
    }

    fn handle_answer(
        &mut self,
        port: &mut Port<'_>,
        request: Request,
        (code, answer): (i16, Answer),
    ) -> Result<(), String> {
        self.heartbeat_at = port.fleet.net.after_ms(HEARTBEAT_MS);
        match (code, answer) {
            (0, answer) => {
                port.excuses(code);
                return Ok(self.handle_success(port, request, answer)?);
            }
            (MEMBER_ID_REQUIRED, Answer::Joined(joined)) => self.id = joined.member_id,
            // A coordinator stores ids only with an assignment, so its successor may know an older id of the instance.
            (UNKNOWN_MEMBER_ID | FENCED_INSTANCE_ID, _) => self.id = StrBytes::default(),
            (ILLEGAL_GENERATION | REBALANCE_IN_PROGRESS, _) => {}
            _ if port.excuses(code) => {
                self.doubt();
                return Ok(());
            }
            _ => return Err(format!("S21 a classic member gets error {code}")),
        }
        if let Request::Commit(commit) = request {
            ledger(port).observe_refusal(commit);
            port.fleet.notes.reached.insert(Rare::CommitFenced);
        }
        self.stage = Stage::Joining;
        Ok(())
    }

    fn handle_success(
        &mut self,
        port: &mut Port<'_>,
        request: Request,
        answer: Answer,
    ) -> Result<(), &'static str> {
        match (request, answer) {
            (_, Answer::Joined(joined)) => {
                let members = joined.members.into_iter();
                self.members = members
                    .map(|one| (one.member_id, one.metadata[0]))
                    .collect();
                (self.id, self.generation) = (joined.member_id, joined.generation_id);
                self.stage = Stage::Syncing;
                port.fleet.reach_at_coordinator(Rare::Rebalance);
            }
            (_, Answer::Assigned(bytes)) => {
                self.reads =
                    ledger(port).observe_assignment(self.generation, self.number, &bytes)?;
                self.stage = Stage::Fetching;
            }
            (Request::Fetch(acknowledged), Answer::Offsets(offsets)) => {
                ledger(port).observe_offsets(acknowledged, &offsets)?;
                self.stage = Stage::Reading;
            }
            (Request::Commit(commit), _) => ledger(port).observe_commit(commit)?,
            (Request::Leave, _) => (self.id, self.stage) = (StrBytes::default(), Stage::Joining),
            _ => {}
        }
        Ok(())
    }

    fn encode(&self, port: &mut Port<'_>, request: Request) -> Bytes {
        let (group, id, instance) = (
            StrBytes::from(GROUP),
            self.id.clone(),
            self.instance.clone(),
        );
        match request {
            Request::Join => {
                let mut protocol = JoinGroupRequestProtocol::default();
                protocol.name = StrBytes::from("random");
                protocol.metadata = Bytes::from(vec![self.number]);
                let mut join = JoinGroupRequest::default();
                (join.group_id, join.member_id, join.group_instance_id) = (group, id, instance);
                (join.session_timeout_ms, join.rebalance_timeout_ms) = (SESSION_MS, REBALANCE_MS);
                (join.protocol_type, join.protocols) = (StrBytes::from("sim"), vec![protocol]);
                frame(&join, JOIN, 0)
            }
            Request::Sync => {
                let mut sync = SyncGroupRequest::default();
                (sync.group_id, sync.member_id, sync.group_instance_id) = (group, id, instance);
                (sync.generation_id, sync.assignments) = (self.generation, self.assign(port));
                frame(&sync, VERSION, 0)
            }
            Request::Fetch(_) => frame(&fetch_request(GROUP, (TICKS, 2)), FETCH, 0),
            Request::Heartbeat => {
                let mut beat = HeartbeatRequest::default();
                (beat.group_id, beat.member_id, beat.group_instance_id) = (group, id, instance);
                beat.generation_id = self.generation;
                frame(&beat, VERSION, 0)
            }
            Request::Commit(Commit {
                partition, offset, ..
            }) => {
                let partition = i32::try_from(partition).unwrap_or(0);
                let mut commit = commit_request(GROUP, (TICKS, partition), offset);
                (commit.member_id, commit.group_instance_id) = (id, instance);
                commit.generation_id_or_member_epoch = self.generation;
                frame(&commit, COMMIT, 0)
            }
            Request::Leave => {
                let mut member = MemberIdentity::default();
                (member.member_id, member.group_instance_id) = (id, instance);
                let mut leave = LeaveGroupRequest::default();
                (leave.group_id, leave.members) = (group, vec![member]);
                frame(&leave, VERSION, 0)
            }
        }
    }

    /// Every attempt draws new owners, so that a mix of two attempts shows.
    fn assign(&self, port: &mut Port<'_>) -> Vec<SyncGroupRequestAssignment> {
        let parts = self
            .members
            .iter()
            .map(|(id, number)| (id.clone(), *number));
        let mut owner = || self.members.get(index(port.prng(), self.members.len()));
        let owners: Assignment = std::array::from_fn(|_| owner().map_or(0, |(_, number)| *number));
        let parts = parts.map(|(id, number)| {
            let mut part = SyncGroupRequestAssignment::default();
            (part.member_id, part.assignment) = (id, [&[number], &owners[..]].concat().into());
            part
        });
        parts.collect()
    }
}

impl Request {
    /// The first error code of the response, and its content.
    fn answer(self, inbox: &mut BytesMut) -> Option<(i16, Answer)> {
        Some(match self {
            Self::Join => {
                let (_, joined) = response::<JoinGroupRequest>(inbox, JOIN)?;
                (joined.error_code, Answer::Joined(Box::new(joined)))
            }
            Self::Sync => {
                let (_, synced) = response::<SyncGroupRequest>(inbox, VERSION)?;
                (synced.error_code, Answer::Assigned(synced.assignment))
            }
            Self::Fetch(_) => {
                let (_, fetched) = response::<OffsetFetchRequest>(inbox, FETCH)?;
                let partitions = || fetched.topics.iter().flat_map(|topic| &topic.partitions);
                let offsets = partitions().map(|one| one.committed_offset).collect();
                let codes = partitions().map(|one| one.error_code);
                (
                    first_error(fetched.error_code, codes),
                    Answer::Offsets(offsets),
                )
            }
            Self::Heartbeat => {
                let (_, beat) = response::<HeartbeatRequest>(inbox, VERSION)?;
                (beat.error_code, Answer::Plain)
            }
            Self::Commit(_) => {
                let (_, committed) = response::<OffsetCommitRequest>(inbox, COMMIT)?;
                (committed.topics[0].partitions[0].error_code, Answer::Plain)
            }
            Self::Leave => {
                let (_, left) = response::<LeaveGroupRequest>(inbox, VERSION)?;
                let codes = left.members.iter().map(|one| one.error_code);
                (first_error(left.error_code, codes), Answer::Plain)
            }
        })
    }
}

fn first_error(top: i16, parts: impl Iterator<Item = i16>) -> i16 {
    let mut codes = [top].into_iter().chain(parts);
    codes.find(|code| *code != 0).unwrap_or(0)
}

fn ledger<'a>(port: &'a mut Port<'_>) -> &'a mut Ledger {
    &mut port.fleet.truth.ledger
}
