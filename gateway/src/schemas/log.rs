//! The topic `_schemas`.
//!
//! Owns: its creation, the reading of its committed records, and the conditional append.
//! Never: applies a record twice, or one of an aborted transaction.
//! Invariants: after [`catch_up`] the machine has every record that was acknowledged before the call, through any broker.
//! Source: docs/design/schemas.md#reading-and-writing.

use std::time::Duration;

use api::error::{AppendError, MetadataError, ReadError};
use api::metadata::{ConfigResource, NewTopic, TopicKey};
use api::partition::{
    Acks, Append, AppendIf, Fetch, Fetched, Isolation, ListOffset, OffsetQuery, Scrutiny,
    Uncommitted,
};
use api::problem::{DAMAGED, NOT_LEADER, SCHEMA_REFUSED, TOO_LARGE};
use api::schema::SCHEMAS_TOPIC;
use api::{PartitionCommand, PartitionReply, Problem, Reply, TopicCommand, TopicReply};
use model::batch::{BatchBuilder, BatchError, BatchInfo, Batches, NewRecord, Records};
use model::ids::{PartitionId, TopicId};
use model::limits::http::{ANSWER_TIME_MAX, BODY_BYTES_MAX, READ_BYTES_MAX};
use model::offset::Offset;
use registry::Entry;
use tokio::time::timeout;

use super::{Position, SchemaMode};
use crate::ask::Ask;
use crate::clock;
use crate::desk::Desk;

const PARTITION: PartitionId = PartitionId::new(0);

/// The topic's configs. A batch may hold the largest schema, or the tombstones of the longest subject.
const CONFIGS: [(&str, &str); 4] = [
    ("cleanup.policy", "compact"),
    ("max.message.bytes", "16777216"),
    ("rapidmq.durability", "disk"),
    ("message.timestamp.type", "LogAppendTime"),
];

/// Reads up to the present end of the topic.
///
/// # Errors
/// Its leader does not answer.
pub(super) async fn catch_up(desk: &Desk) -> Result<(), Problem> {
    let (schemas, cores) = (&desk.schemas, desk.cores_as_broker()?);
    let began = cores.after(Duration::ZERO);
    // Another broker may just have made the topic. Only the metadata log can tell.
    if schemas.mode == SchemaMode::Write
        && desk.topic(SCHEMAS_TOPIC).is_none()
        && !desk.peers().is_empty()
    {
        create(desk).await?;
    }
    let topic = desk.topic(SCHEMAS_TOPIC).map(|topic| topic.id);
    if topic != schemas.position.get().topic {
        schemas.restart(topic, Offset::ZERO);
    }
    if let Some(topic) = topic {
        let before = schemas.position.get();
        let end = end_of(desk, topic).await?;
        if end < before.next && before.starts == schemas.position.get().starts {
            tracing::warn!(%end, read = %before.next, "the topic _schemas has lost records: the registry reads it again");
            schemas.restart(Some(topic), Offset::ZERO);
        }
        let _turn = schemas.reading.lock().await;
        while let position = schemas.position.get()
            && position.next < end
        {
            pull(desk, None).await?;
            if position == schemas.position.get() {
                return Err(Problem::new(
                    NOT_LEADER,
                    "the leader of _schemas is changing",
                ));
            }
        }
    }
    schemas.read_at.set(schemas.read_at.get().max(Some(began)));
    Ok(())
}

/// Fetches once, and applies what is new.
///
/// # Errors
/// The topic cannot be read.
pub(super) async fn pull(desk: &Desk, wait: Option<Duration>) -> Result<(), Problem> {
    let (schemas, cores) = (&desk.schemas, desk.cores_as_broker()?);
    let from = schemas.position.get();
    let Some(topic) = from.topic else {
        return Ok(());
    };
    let fetch = PartitionCommand::Fetch(Fetch {
        topic: TopicKey::Id(topic),
        partition: PARTITION,
        offset: from.next,
        leader_epoch: None,
        last_fetched_epoch: None,
        isolation: Isolation::ReadCommitted,
        bytes_max: READ_BYTES_MAX,
        at_least_one: true,
        wait_until: wait.map(|wait| cores.after(wait)),
        rack: None,
    });
    let reply = cores
        .ask_for(fetch, ANSWER_TIME_MAX + wait.unwrap_or_default())
        .await?;
    let Reply::Partition(PartitionReply::Fetched(fetched)) = reply else {
        return Err(Ask::no_answer());
    };
    let start = match &fetched {
        _ if schemas.position.get().starts != from.starts => return Ok(()),
        Ok(Fetched { log_start, .. }) | Err(ReadError::OutOfRange { log_start, .. }) => *log_start,
        Err(_) => Offset::ZERO,
    };
    if start.get() > schemas.machine.borrow().start() {
        // What this broker remembers must not differ from what a restarted one can read.
        tracing::warn!(%start, "the topic _schemas has lost its start: set its cleanup.policy to compact");
        schemas.restart(Some(topic), start);
        return Ok(());
    }
    apply(desk, &fetched?).map_err(|error| Problem::new(DAMAGED, format!("_schemas: {error}")))
}

fn apply(desk: &Desk, fetched: &Fetched) -> Result<(), BatchError> {
    let schemas = &desk.schemas;
    let (mut machine, mut hidden, mut scratch) = (
        schemas.machine.borrow_mut(),
        Uncommitted::of(fetched),
        Vec::new(),
    );
    let bytes = fetched.records.concat();
    for batch in Batches::new(&bytes) {
        let (info, batch) = batch?;
        let position = schemas.position.get();
        // Any client with the right may write here, so a batch that cannot be read must not stop the registry.
        let records = (!hidden.has(&info))
            .then(|| Records::open(batch, &info, &mut scratch).ok())
            .flatten();
        for record in records
            .into_iter()
            .flatten()
            .flatten()
            .filter(|record| record.offset(&info) >= position.next)
        {
            if let Err(why) = machine.apply(record.key.unwrap_or_default(), record.value)
                && desk.may_remark()
            {
                tracing::warn!(offset = %record.offset(&info), "the schema registry skips a record of _schemas: {why}");
            }
        }
        schemas.position.set(Position {
            next: position.next.max(info.last_offset().next()),
            ..position
        });
    }
    Ok(())
}

async fn end_of(desk: &Desk, topic: TopicId) -> Result<Offset, Problem> {
    let query = PartitionCommand::ListOffset(ListOffset {
        topic: TopicKey::Id(topic),
        partition: PARTITION,
        leader_epoch: None,
        isolation: Isolation::ReadCommitted,
        query: OffsetQuery::Latest,
    });
    match desk.cores_as_broker()?.ask(query).await? {
        Reply::Partition(PartitionReply::Offset(found)) => {
            Ok(found?.offset.unwrap_or(Offset::ZERO))
        }
        _ => Err(Ask::no_answer()),
    }
}

/// Makes the topic unless it exists, and waits until this thread's metadata has it.
///
/// # Errors
/// The metadata cannot be changed.
pub(super) async fn create(desk: &Desk) -> Result<(), Problem> {
    let topic = NewTopic {
        name: SCHEMAS_TOPIC.to_owned(),
        partitions: Some(1),
        replication_factor: None,
        assignment: Vec::new(),
        configs: CONFIGS
            .map(|(key, value)| (key.to_owned(), Some(value.to_owned())))
            .into(),
    };
    let mut catalogues = desk.state.catalogues();
    let reply = desk
        .cores_as_broker()?
        .ask(TopicCommand::Create {
            topics: vec![topic],
            validate_only: false,
        })
        .await?;
    let Reply::Topic(TopicReply::Created(mut results)) = reply else {
        return Err(Ask::no_answer());
    };
    match results.pop().ok_or_else(Ask::no_answer)?.1 {
        Ok(_) | Err(MetadataError::TopicExists(_)) => {}
        Err(error) => return Err(error.into()),
    }
    let known = async {
        while desk.topic(SCHEMAS_TOPIC).is_none() && catalogues.changed().await.is_ok() {}
    };
    timeout(ANSWER_TIME_MAX, known)
        .await
        .map_err(|_| MetadataError::TimedOut.into())
}

/// Appends the entries if the log still ends at `end`; `false` if it does not.
///
/// # Errors
/// They were refused, or not confirmed.
pub(super) async fn append(
    desk: &Desk,
    (topic, end): (TopicId, Offset),
    entries: &[Entry],
) -> Result<bool, Problem> {
    check_policy(desk).await?;
    let too_large = |error: BatchError| Problem::new(TOO_LARGE, error.to_string());
    let now = clock::wall_ms();
    let mut builder = BatchBuilder::new(now);
    for (key, value) in entries {
        let record = NewRecord {
            value: value.as_ref().map(String::as_bytes),
            ..NewRecord::tombstone(now, key)
        };
        builder.push(&record).map_err(too_large)?;
    }
    let batch = builder.build();
    let append = Append {
        topic: TopicKey::Id(topic),
        partition: PARTITION,
        acks: Acks::All,
        timeout_ms: u32::try_from(ANSWER_TIME_MAX.as_millis()).unwrap_or(u32::MAX),
        info: BatchInfo::parse(&batch).map_err(too_large)?,
        batch,
        inspect_bytes_max: BODY_BYTES_MAX,
        scrutiny: Scrutiny::Header,
        transaction: None,
    };
    match desk
        .cores_as_broker()?
        .ask(PartitionCommand::AppendIf(Box::new(AppendIf {
            append,
            expects: api::keys::Expects::End(end),
        })))
        .await?
    {
        Reply::Partition(PartitionReply::Appended(Ok(_))) => Ok(true),
        Reply::Partition(PartitionReply::Appended(Err(AppendError::Conflict { .. }))) => Ok(false),
        Reply::Partition(PartitionReply::Appended(Err(error))) => Err(error.into()),
        _ => Err(Ask::no_answer()),
    }
}

/// A client may have made the topic with the defaults, and retention or a crash would then remove schemas.
async fn check_policy(desk: &Desk) -> Result<(), Problem> {
    let (cores, topic) = (desk.cores_as_broker()?, SCHEMAS_TOPIC.to_owned());
    let entries = crate::configs::entries(&cores, ConfigResource::Topic(topic)).await?;
    for (name, harmful, safe) in [
        ("cleanup.policy", "delete", "compact"),
        ("rapidmq.durability", "memory", "disk"),
    ] {
        let entry = entries.iter().find(|entry| entry.name == name);
        if entry
            .and_then(|entry| entry.value.as_deref())
            .is_some_and(|value| value.contains(harmful))
        {
            let detail = format!("schemas could be lost: set {name}={safe} on the topic _schemas");
            return Err(Problem::new(SCHEMA_REFUSED, detail));
        }
    }
    Ok(())
}
