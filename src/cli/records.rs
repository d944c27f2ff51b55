//! Records as the client verbs produce and consume them.
//!
//! Owns: produce and fetch of one partition, formatting of one record.
//! Never: keeps more than one fetch answer in memory.
//! Invariants: a key goes to the same partition as with the Java client (`model::partitioner`).
//! Source: docs/design/kafka.md#record-batches, docs/design/interface.md#conventions.

use api::partition::{Isolation, Uncommitted};
use kafka_wire::fetch_request::{FetchPartition, FetchRequest, FetchTopic};
use kafka_wire::metadata_response::MetadataResponseTopic;
use kafka_wire::produce_request::{PartitionProduceData, ProduceRequest, TopicProduceData};
use kafka_wire_core::{StrBytes, Uuid};
use model::batch::{
    BatchBuilder, BatchError, BatchInfo, BatchProducer, Compression, Record, Records,
};
use model::filter::{Candidate, Filter};
use model::ids::{PartitionId, ProducerId};
use model::offset::Offset;
use model::replay::Piece;

use super::client::{Cluster, Connection};
use super::failure::{Failure, Kind};
use super::wire_error;

/// Record names and contents in order; duplicates allowed.
pub(crate) type HeaderList = Vec<(String, Option<Vec<u8>>)>;

/// One record to be written.
#[derive(Clone, Debug, Default)]
pub(crate) struct NewRecord {
    /// Key.
    pub(crate) key: Option<Vec<u8>>,
    /// Value.
    pub(crate) value: Option<Vec<u8>>,
    /// Headers.
    pub(crate) headers: HeaderList,
    /// Milliseconds since the epoch.
    pub(crate) timestamp: i64,
}

/// One record that was read.
#[derive(Clone, Debug)]
pub(crate) struct ReadRecord {
    /// Partition.
    pub(crate) partition: i32,
    /// Offset.
    pub(crate) offset: i64,
    /// Milliseconds since the epoch; -1 if none.
    pub(crate) timestamp: i64,
    /// Key.
    pub(crate) key: Option<Vec<u8>>,
    /// Value.
    pub(crate) value: Option<Vec<u8>>,
    /// Headers.
    pub(crate) headers: HeaderList,
}

/// The codec of that name.
///
/// # Errors
/// The codec is unknown.
pub(crate) fn compression(name: &str) -> Result<Compression, Failure> {
    match name {
        "none" => Ok(Compression::None),
        "gzip" => Ok(Compression::Gzip),
        "snappy" => Ok(Compression::Snappy),
        "lz4" => Ok(Compression::Lz4),
        "zstd" => Ok(Compression::Zstd),
        _ => Err(Failure::new(Kind::Usage, format!("unknown codec `{name}`"))
            .fix("use none, gzip, snappy, lz4 or zstd")),
    }
}

/// Where and how records are written.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Target<'a> {
    /// Topic.
    pub(crate) topic: &'a MetadataResponseTopic,
    /// Partition.
    pub(crate) partition: i32,
    /// -1 all, 1 leader, 0 none.
    pub(crate) acks: i16,
    /// Codec.
    pub(crate) compression: Compression,
    /// Give up after this, ms.
    pub(crate) timeout_ms: i32,
}

/// Writes records as one batch; the offset of the first, or `None` with acks=0.
///
/// # Errors
/// The broker refused the batch.
pub(crate) fn produce(
    cluster: &mut Cluster,
    target: Target<'_>,
    records: &[NewRecord],
) -> Result<Option<i64>, Failure> {
    // With weaker acks a failover may lose a batch, and the next sequence number would then be refused.
    let count = u32::try_from(records.len())
        .ok()
        .filter(|_| target.acks == -1);
    let producer = count.and_then(|count| cluster.number_batch(target.partition, count));
    let request = produce_request(target, producer, records)?;
    cluster.on_leader(target.topic, target.partition, |leader| {
        send_batch(leader, &request)
    })
}

fn send_batch(leader: &mut Connection, request: &ProduceRequest) -> Result<Option<i64>, Failure> {
    if request.acks == 0 {
        let version = leader.version_of::<ProduceRequest>()?;
        leader.send(request, version)?;
        return Ok(None);
    }
    let response = leader.call(request)?;
    let answer = response
        .responses
        .first()
        .and_then(|topic| topic.partition_responses.first());
    let answer =
        answer.ok_or_else(|| Failure::new(Kind::Failed, "the broker answered no partition"))?;
    let message = answer.error_message.as_ref().map(StrBytes::as_str);
    wire_error::check_with(answer.error_code, message, "producing")?;
    Ok(Some(answer.base_offset))
}

fn produce_request(
    target: Target<'_>,
    producer: Option<BatchProducer>,
    records: &[NewRecord],
) -> Result<ProduceRequest, Failure> {
    let first = records.first().map_or(-1, |record| record.timestamp);
    let mut builder = BatchBuilder::new(first).compression(target.compression);
    if let Some(producer) = producer {
        builder = builder.producer(producer);
    }
    for record in records {
        let headers: Vec<(&[u8], Option<&[u8]>)> = record
            .headers
            .iter()
            .map(|(name, value)| (name.as_bytes(), value.as_deref()))
            .collect();
        let record = model::batch::NewRecord {
            timestamp_ms: record.timestamp,
            key: record.key.as_deref(),
            value: record.value.as_deref(),
            headers: &headers,
        };
        builder.push(&record).map_err(|error| {
            Failure::new(Kind::Failed, format!("records cannot be encoded: {error}"))
        })?;
    }
    let batch = builder.build();
    let mut partition = PartitionProduceData::default();
    partition.index = target.partition;
    partition.records = Some(batch.freeze());
    let mut topic = TopicProduceData::default();
    topic.name = target.topic.name.clone().unwrap_or_default();
    topic.topic_id = target.topic.topic_id;
    topic.partition_data = vec![partition];
    let mut request = ProduceRequest::default();
    request.acks = target.acks;
    request.timeout_ms = target.timeout_ms;
    request.topic_data = vec![topic];
    Ok(request)
}

/// The parameters of a fetch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wanted {
    /// Partition.
    pub(crate) partition: i32,
    /// First offset.
    pub(crate) offset: i64,
    /// How long the broker may wait for data, ms.
    pub(crate) wait_ms: i32,
    /// Bytes wanted; one batch comes whole in any case.
    pub(crate) bytes_max: i32,
    /// Whether records of open and aborted transactions are read.
    pub(crate) isolation: Isolation,
}

/// The result of a fetch.
pub(crate) struct Answer {
    /// Records from the wanted offset on.
    pub(crate) records: Vec<ReadRecord>,
    /// The offset to resume from.
    pub(crate) next_offset: i64,
    /// End of what may be read now.
    pub(crate) end: i64,
    /// End of the replicated records.
    pub(crate) high_watermark: i64,
}

/// Reads some records of one partition.
///
/// # Errors
/// The broker refused, or sent bytes that are no record batches.
pub(crate) fn fetch(
    cluster: &mut Cluster,
    topic: &MetadataResponseTopic,
    wanted: Wanted,
) -> Result<Answer, Failure> {
    fetch_where(cluster, topic, wanted, None)
}

/// As [`fetch`], but only the records that a filter matches.
///
/// # Errors
/// As [`fetch`].
pub(crate) fn fetch_where(
    cluster: &mut Cluster,
    topic: &MetadataResponseTopic,
    wanted: Wanted,
    filter: Option<&Filter>,
) -> Result<Answer, Failure> {
    let fetched = cluster.on_leader(topic, wanted.partition, |leader| {
        fetch_from(leader, topic, wanted)
    });
    let (piece, high_watermark) = fetched?;
    let (mut records, mut scratch) = (Vec::new(), Vec::new());
    for (info, batch) in &piece.batches {
        for record in Records::open(batch, info, &mut scratch).map_err(damaged)? {
            let record = record.map_err(damaged)?;
            if record.offset(info).to_wire() >= wanted.offset {
                records.extend(chosen((wanted.partition, info), &record, filter));
            }
        }
    }
    Ok(Answer {
        records,
        next_offset: piece.next.to_wire().max(wanted.offset),
        end: piece.readable_end.to_wire(),
        high_watermark,
    })
}

/// The batches of one fetch, unopened.
///
/// # Errors
/// As [`fetch`].
pub(crate) fn fetch_piece(
    cluster: &mut Cluster,
    topic: &MetadataResponseTopic,
    wanted: Wanted,
) -> Result<Piece, Failure> {
    let fetched = cluster.on_leader(topic, wanted.partition, |leader| {
        fetch_from(leader, topic, wanted)
    });
    fetched.map(|(piece, _)| piece)
}

/// Compiles the text of `--where`.
///
/// # Errors
/// It has a mistake.
pub(crate) fn filter(text: &str) -> Result<Filter, Failure> {
    Filter::parse_search(text).map_err(|error| {
        let what = format!("the filter is wrong at character {}", error.place);
        Failure::new(Kind::Usage, what)
            .why(error.why)
            .fix(error.fix)
    })
}

/// A copy of the record, unless a filter passes it by.
pub(crate) fn chosen(
    (partition, batch): (i32, &BatchInfo),
    record: &Record<'_>,
    filter: Option<&Filter>,
) -> Option<ReadRecord> {
    let candidate = Candidate::new(record, batch, PartitionId::new(partition.cast_unsigned()));
    let header = |(name, value): (&[u8], Option<&[u8]>)| {
        (
            String::from_utf8_lossy(name).into_owned(),
            value.map(<[u8]>::to_vec),
        )
    };
    let is_wanted = filter.is_none_or(|filter| filter.matches(&candidate));
    is_wanted.then(|| ReadRecord {
        partition,
        offset: candidate.offset.to_wire(),
        timestamp: candidate.timestamp_ms,
        key: record.key.map(<[u8]>::to_vec),
        value: record.value.map(<[u8]>::to_vec),
        headers: record.headers.map(header).collect(),
    })
}

/// The failure for bytes that are no record batches.
pub(crate) fn damaged(error: BatchError) -> Failure {
    Failure::new(
        Kind::Failed,
        format!("the broker sent damaged records: {error}"),
    )
}

/// The batches, and the high watermark.
fn fetch_from(
    leader: &mut Connection,
    topic: &MetadataResponseTopic,
    wanted: Wanted,
) -> Result<(Piece, i64), Failure> {
    let response = leader.call(&fetch_request(topic, wanted))?;
    wire_error::check(response.error_code, "fetching")?;
    let answer = response
        .responses
        .first()
        .and_then(|topic| topic.partitions.first());
    let answer =
        answer.ok_or_else(|| Failure::new(Kind::Failed, "the broker answered no partition"))?;
    wire_error::check(
        answer.error_code,
        &format!("reading partition {}", wanted.partition),
    )?;
    let end = match wanted.isolation {
        Isolation::ReadUncommitted | Isolation::Stored => answer.high_watermark,
        Isolation::ReadCommitted => answer.last_stable_offset,
    };
    let aborted = answer
        .aborted_transactions
        .iter()
        .flatten()
        .filter_map(|aborted| {
            let producer = ProducerId::new(aborted.producer_id.try_into().ok()?);
            Some((producer, Offset::from_wire(aborted.first_offset)?))
        });
    let mut uncommitted = Uncommitted::new(aborted.collect());
    let end = Offset::from_wire(end).unwrap_or(Offset::ZERO);
    let piece = Piece::new(&answer.records, end, |batch| uncommitted.has(batch));
    Ok((piece.map_err(damaged)?, answer.high_watermark))
}

fn fetch_request(topic: &MetadataResponseTopic, wanted: Wanted) -> FetchRequest {
    let mut partition = FetchPartition::default();
    partition.partition = wanted.partition;
    partition.current_leader_epoch = -1;
    partition.fetch_offset = wanted.offset;
    partition.last_fetched_epoch = -1;
    partition.log_start_offset = -1;
    partition.partition_max_bytes = wanted.bytes_max;
    let mut of_topic = FetchTopic::default();
    of_topic.topic = topic.name.clone().unwrap_or_default();
    of_topic.topic_id = Uuid::from_bytes(topic.topic_id.to_bytes());
    of_topic.partitions = vec![partition];
    let mut request = FetchRequest::default();
    request.replica_id = -1;
    request.max_wait_ms = wanted.wait_ms;
    request.min_bytes = 1;
    request.isolation_level = i8::from(wanted.isolation == Isolation::ReadCommitted);
    request.max_bytes = 16 * 1024 * 1024;
    request.session_id = 0;
    request.session_epoch = -1;
    request.topics = vec![of_topic];
    request
}
