//! The layout of every value in an errand or an answer.
//!
//! Owns: the order of fields and the tags of variants.
//! Never: carries a refusal of rights; the receiver of an errand checks none.
//! Invariants: a tag keeps its meaning within a version; numbers stay in the ranges of Kafka's protocol; a batch is checked as
//! a client's would be.
//! Source: docs/design/failover.md#errands.

use api::Ticket;
use api::command::Command;
use api::delay::{DelayCommand, DelayError, DelayWish, Waiting, Waitlist};
use api::error::{
    AppendError, DeleteRecordsError, GroupError, PartitionError, ReadError, TransactionError,
};
use api::group::consumer::{AssignedTopic, Dialect, ReaderView, ReadersView};
use api::group::streams::{
    Copartition, Endpoint, InternalTopic, Profile, Role, StreamsView, Subtopology, Task,
    ThreadView, Topology,
};
use api::group::{
    Commit, Committed, CommittedQuery, GroupCommand, GroupReply, GroupState, GroupView, MemberKey,
    MemberView, OffsetToCommit, Position,
};
use api::keys::{Expects, IndexError, KeyCommand, KeyWish, Newest, Version};
use api::metadata::{BrokerEndpoint, Leader, ListenerEndpoint, TopicKey};
use api::partition::{
    Acks, Append, AppendIf, Appended, DeleteRecords, EndTransaction, Fetch, Fetched, HeaderFound,
    Isolation, ListOffset, ListedOffset, OffsetQuery, PartitionCommand, PartitionReply, Scrutiny,
};
use api::reply::Reply;
use api::survey::{GroupPlace, GroupRow, PartitionRow, SurveyCommand, SurveyReply, Traffic};
use api::transaction::{
    Enrolment, Identity, Join, Membership, TransactionCommand, TransactionReply,
};
use bytes::BytesMut;
use model::batch::{BatchInfo, Outcome};
use model::ids::{
    BrokerId, Generation, MetaIndex, PartitionId, ProducerEpoch, ProducerId, ShardId, TopicId,
    TopicPartition,
};
use model::offset::{LeaderEpoch, Offset};
use model::wire::{DecodeError, Reader, Writer};

use super::field::{Field, NO_LAYOUT, enums, fields, illegal, structs};
use super::{Answer, Errand};
use crate::peer::{FRAME_BYTES_MAX, PeerCore};

/// Numbers that must fit the given type.
macro_rules! numbers {
    ($($type:ident: $range:ty),+) => {
        $(fields! {
            [] $type: |value, out| value.get().put(out), |from| {
                let value = Self::new(Field::read(from)?);
                let fits = i128::from(value.get()) <= i128::from(<$range>::MAX);
                fits.then_some(value).ok_or_else(|| illegal(stringify!($type), value.get()))
            };
        })+
    };
}

numbers! {
    BrokerId: u32, Generation: i32, LeaderEpoch: i32, MetaIndex: u64, Offset: i64, PartitionId: u32, ProducerEpoch: i16,
    ProducerId: i64, ShardId: u16
}

/// The name of an assignor.
type Assignor = &'static str;

fields! {
    [] Ticket: |ticket, out| out.u64(ticket.0), |from| from.u64().map(Self);
    [] TopicId: |id, out| out.raw(id.as_bytes()), |from| from.array().map(Self::from_bytes);
    [] Assignor: |name, out| out.text(name), |from| {
        let name = from.text(FRAME_BYTES_MAX)?;
        Ok(["uniform", "range", "simple"].into_iter().find(|known| *known == name).unwrap_or_default())
    };
}

impl Field for Append {
    fn put(&self, out: &mut Writer) {
        debug_assert_eq!(
            self.info.len(),
            self.batch.len(),
            "the header describes this batch"
        );
        self.topic.put(out.bytes(&self.batch));
        (self.partition, self.acks, self.timeout_ms).put(out);
        (self.inspect_bytes_max, self.scrutiny).put(out);
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let batch = from.bytes(FRAME_BYTES_MAX)?;
        let is_plain = |info: &BatchInfo| {
            info.len() == batch.len() && info.check_produced().is_ok() && !info.is_transactional
        };
        let info = BatchInfo::parse(batch).ok().filter(is_plain);
        Ok(Self {
            info: info.ok_or_else(|| illegal("batch of bytes", batch.len() as u64))?,
            batch: BytesMut::from(batch),
            topic: Field::read(from)?,
            partition: Field::read(from)?,
            acks: Field::read(from)?,
            timeout_ms: Field::read(from)?,
            inspect_bytes_max: usize::read(from)?.min(model::limits::DECOMPRESSED_BYTES_MAX),
            scrutiny: Field::read(from)?,
            transaction: None,
        })
    }
}

structs! {
    Errand { from, number, leader_epoch, wait_ms }
    PeerCore { broker, shard }
    TopicPartition { topic, partition }
    EndTransaction { topic, partition, producer, outcome, coordinator_epoch }
    Fetch {
        topic, partition, offset, leader_epoch, last_fetched_epoch, isolation, bytes_max, at_least_one; wait_until: None; rack: None
    }
    ListOffset { topic, partition, leader_epoch, isolation, query }
    DeleteRecords { topic, partition, before }
    AppendIf { append, expects }
    KeyCommand { topic, partition, wish }
    DelayCommand { topic, partition, wish }
    Waitlist { first, records, schedules }
    Waiting { offset, due_ms, arrival_ms, key, value, value_bytes, schedule }
    Appended { base_offset, log_append_time, log_start, header }
    Fetched { records, bytes, high_watermark, last_stable, log_start, diverging, aborted }
    ListedOffset { offset, timestamp, leader_epoch }
    BrokerEndpoint { id, host, port, rack, listeners }
    ListenerEndpoint { name, host, port }
    Leader { endpoint, epoch }
    Identity { id, epoch }
    Membership { id, enrolment }
    Join { membership, producer, partition, known }
    MemberKey { group, generation, member, instance }
    Position { offset, leader_epoch }
    OffsetToCommit { topic, partition, position, metadata }
    Commit { key, offsets; transaction: None }
    CommittedQuery { group, partitions, requires_stable, member }
    Committed { position, metadata }
    MemberView { member, instance, client_id, client_host, metadata, assignment }
    GroupView { group, state, protocol_type, protocol, members, readers, streams }
    AssignedTopic { id, name, partitions }
    ReaderView { member, instance, rack, epoch, client_id, client_host, topics, pattern, assignment, target, dialect }
    ReadersView { epoch, target_epoch, assignor, members }
    Topology { epoch, subtopologies }
    Subtopology { sources, changelogs, repartition_sinks, repartition_sources, copartitions }
    InternalTopic { name, partitions, replication_factor, configs }
    Copartition { sources, repartition_sources }
    Task { subtopology, partition }
    Endpoint { host, port }
    Profile { instance, rack, client_id, client_host, rebalance_timeout_ms, process, endpoint, tags }
    ThreadView { member, epoch, profile, topology_epoch, offsets, end_offsets, tasks, target }
    StreamsView { epoch, target_epoch, topology, members }
    PartitionRow { partition, log_start, high_watermark, compacted_upto, bytes, newest, traffic }
    Traffic { appended_records, appended_bytes, fetched_bytes }
    GroupPlace { group, commit }
    GroupRow { group, state, protocol_type, members, commits }
}

enums! {
    Answer { 0 Declined, 1 Unknown, 2 Reply(one) }
    Outcome { 0 Aborted, 1 Committed }
    Acks { 0 None, 1 Leader, 2 All }
    Scrutiny { 0 Header, 1 Records(one), 2 Exact }
    Isolation { 0 ReadUncommitted, 1 ReadCommitted, 2 Stored }
    OffsetQuery { 0 Latest, 1 Earliest, 2 MaxTimestamp, 3 AtTimestamp(one) }
    HeaderFound { 0 Believed, 1 Right, 2 Corrected, 3 Repeated }
    PartitionCommand {
        0 Append(one), 1 Fetch(one), 2 CancelFetch { topic, partition, ticket }, 3 ListOffset(one),
        4 DeleteRecords(one), 5 EndTransaction(one), 6 Key(one), 18 Delay(one), 24 AppendIf(one); _ => NO_LAYOUT
    }
    PartitionReply {
        0 Appended(one), 1 Fetched(one), 2 Offset(one), 3 RecordsDeleted(one), 4 TransactionEnded(one),
        18 Waiting(one), 19 Cancelled(one); _ => NO_LAYOUT
    }
    TopicKey { 0 Name(one), 1 Id(one) }
    Enrolment { 0 Explicit, 1 Implicit }
    TransactionCommand { 0 Join(one); _ => NO_LAYOUT }
    TransactionReply { 0 Done(one); _ => NO_LAYOUT }
    GroupState {
        0 Empty, 1 PreparingRebalance, 2 CompletingRebalance, 3 NotReady, 4 Assigning, 5 Reconciling, 6 Stable, 7 Dead
    }
    GroupCommand {
        0 Commit(one), 1 FetchCommitted(one), 2 Describe { group }, 3 Delete { group },
        4 DeleteOffsets { group, partitions }; _ => NO_LAYOUT
    }
    GroupReply {
        0 OffsetsCommitted(one), 1 CommittedOffsets(one), 2 Described(one), 3 Deleted(one), 4 OffsetsDeleted(one);
        _ => NO_LAYOUT
    }
    Dialect { 0 Classic, 1 Consumer }
    Role { 0 Active, 1 Standby }
    SurveyCommand {
        0 Partitions { shard, after, rows_max }, 1 Bytes { shard, places }, 2 Groups { shard, after, commits_max },
        22 Call(one); _ => NO_LAYOUT
    }
    SurveyReply { 0 Partitions(one), 1 Bytes(one), 2 Groups(one), 22 Called(one); _ => NO_LAYOUT }
    PartitionError {
        0 UnknownTopicOrPartition, 1 UnknownTopicId, 2 NotLeader, 3 LedBy(one), 4 FencedLeaderEpoch { got, current },
        5 UnknownLeaderEpoch { got, current }, 6 Storage(one), 7 Busy, 16 View; Self::Denied(_) => NO_LAYOUT
    }
    AppendError {
        0 Partition(one), 1 TooLarge { bytes, limit }, 2 LargerThanSegment { bytes }, 3 InvalidRecord(one),
        4 KeylessRecords(one), 5 InvalidTimestamp { timestamp, records }, 6 OutOfOrder { expected, got },
        7 ProducerFenced, 8 Transaction(one), 9 InternalTopic, 10 NotEnoughReplicas, 11 NotEnoughReplicasAfterAppend,
        12 CoordinatorFenced, 13 TimedOut, 14 StoredBytes, 15 Mirrored, 16 DiskFull, 17 KeyConflict { newest }, 18 Index(one),
        27 PartlyRepeated,
        35 Conflict { end }, 36 SchemaPending, 37 WrongSchema { why, records };
        Self::Batch(error) => Self::InvalidRecord(error.to_string())
    }
    ReadError {
        0 Partition(one), 1 OutOfRange { offset, log_start, log_end }, 2 OffsetNotAvailable, 3 Damaged { offset },
        4 Index(one);
        Self::Referred(_) => NO_LAYOUT
    }
    DeleteRecordsError { 0 Read(one), 1 Policy, 2 InternalTopic, 3 Waiting(one) }
    KeyWish { 0 One(one), 1 Snapshot(one) }
    Expects { 0 End(one), 1 Key { key, version } }
    Version { 0 None, 1 Any, 2 At(one) }
    Newest { 0 None, 1 At(one), 2 Undecided(one) }
    IndexError { 0 Off, 1 Behind }
    DelayWish { 0 List(one), 1 Cancel(one) }
    DelayError { 0 Partition(one), 1 NotWaiting(one), 2 TooLate(one), 3 TooManyCancelled(one), 4 Stalled(one) }
    GroupError {
        0 Loading, 1 NotCoordinator, 2 NotAvailable, 3 InvalidGroupId, 4 NotFound, 5 UnknownMember, 6 MemberIdRequired,
        7 IllegalGeneration, 8 RebalanceInProgress, 9 InconsistentProtocol, 10 InvalidSessionTimeout, 11 Full,
        12 FencedInstance, 13 FencedEpoch, 14 StaleEpoch, 15 UnreleasedInstance, 16 ForeignMembers, 17 OtherProtocol,
        18 InvalidTopology, 19 InvalidHeartbeat, 20 UnsupportedAssignor, 21 InvalidPattern, 22 NonEmpty,
        23 MetadataTooLarge, 24 TooMuchCommitted, 25 UnknownTopicOrPartition, 26 UnknownTopicId, 27 Subscribed,
        28 Storage, 29 Unstable, 30 Transaction(one); Self::Denied(_) => NO_LAYOUT
    }
    TransactionError {
        0 Loading, 1 NotCoordinator, 2 NotAvailable, 3 InvalidTimeout, 4 InvalidId, 5 UnknownId, 6 OtherProducer,
        7 Fenced, 8 Ending, 9 InvalidState, 10 NotMember, 11 TooMany; Self::Denied(_) => NO_LAYOUT
    }
    Command { 0 Partition(one), 1 Group(one), 2 Transaction(one), 3 Survey(one), 4 Queue(one); _ => NO_LAYOUT }
    Reply { 0 Partition(one), 1 Group(one), 2 Transaction(one), 3 Survey(one), 4 Queue(one); _ => NO_LAYOUT }
}
