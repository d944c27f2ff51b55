//! `rapidmq txn`: list, describe, abort.
//!
//! Owns: finding open and hanging transactions, and aborting them.
//! Never: ends one that its producer may still end, unless it is named.
//! Invariants: a transaction hangs if a partition waits for its end and no coordinator knows of it.
//! Source: docs/design/interface.md#conventions, docs/design/kafka.md#transactions; KIP-664.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker::metadata::names::TRANSACTIONS_TOPIC;
use clap::{Args, Subcommand};
use kafka_wire::describe_producers_request::{DescribeProducersRequest, TopicRequest};
use kafka_wire::describe_transactions_request::DescribeTransactionsRequest;
use kafka_wire::describe_transactions_response::TransactionState;
use kafka_wire::init_producer_id_request::InitProducerIdRequest;
use kafka_wire::list_transactions_request::ListTransactionsRequest;
use kafka_wire::metadata_response::MetadataResponse;
use kafka_wire::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use kafka_wire_core::StrBytes;
use serde_json::{Value, json};

use super::client::{Cluster, Coordinated, Creates};
use super::failure::{Failure, Kind};
use super::output::{self, Format, Listing};
use super::{Remote, clock, wire_error};

/// Transactional ids that one request describes.
const DESCRIBED_MAX: usize = 1_000;
/// The error while the previous transaction's markers are still being written.
const CONCURRENT: i16 = 51;
const NOT_LEADER: i16 = 6;
const ID_NOT_FOUND: i16 = 105;
/// The state of a committed transaction whose markers are still pending.
const COMMITTED: &str = "PrepareCommit";
/// The timeout and polling interval for waiting on partitions.
const PATIENCE: Duration = Duration::from_secs(30);
const AGAIN_AFTER: Duration = Duration::from_millis(100);
/// The displayed state of a transaction that no coordinator will end.
const HANGING: &str = "Hanging";

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List transactions, hanging ones first.
    List(List),
    /// Show producer, age and partitions of a transactional id.
    Describe(Describe),
    /// Abort a transaction that its producer has left open.
    Abort(Abort),
}

#[derive(Debug, Args)]
pub(crate) struct List {
    /// Only open, completing and hanging transactions.
    #[arg(long)]
    open: bool,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Args)]
pub(crate) struct Describe {
    /// Transactional id.
    id: String,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Args)]
pub(crate) struct Abort {
    /// Transactional id: its open transaction is aborted, and its producer must initialize again.
    #[arg(required_unless_present = "partition", conflicts_with = "partition")]
    id: Option<String>,
    /// Abort the hanging transactions of this partition instead.
    #[arg(long, value_name = "TOPIC/PARTITION")]
    partition: Option<String>,
    /// Do not ask, although the context is marked production.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    remote: Remote,
}

/// Runs a transaction verb.
///
/// # Errors
/// The broker refused the request or cannot be reached.
pub(crate) fn run(verb: &Verb) -> Result<(), Failure> {
    match verb {
        Verb::List(args) => list(args),
        Verb::Describe(args) => describe(args),
        Verb::Abort(args) => abort(args),
    }
}

/// An open transaction as its partition knows it.
#[derive(PartialEq, Eq)]
struct Open {
    topic: String,
    partition: i32,
    producer: i64,
    epoch: i16,
    since_ms: i64,
    /// Offset of its first record there.
    first: i64,
    coordinator_epoch: i32,
}

fn list(args: &List) -> Result<(), Failure> {
    let mut cluster = args.remote.open()?;
    let (known, hanging) = find_transactions(&mut cluster)?;
    let mut rows: Vec<Vec<Value>> = hanging
        .iter()
        .map(|open| {
            vec![
                Value::Null,
                json!(HANGING),
                json!(open.producer),
                json!(age(open.since_ms)),
                json!(format!("{}/{}", open.topic, open.partition)),
            ]
        })
        .collect();
    let is_wanted = |state: &&TransactionState| !args.open || is_open(state);
    rows.extend(known.iter().filter(is_wanted).map(|state| {
        vec![
            json!(state.transactional_id.as_str()),
            json!(state.transaction_state.as_str()),
            json!(state.producer_id),
            json!(seconds_open(state)),
            json!(names(state).join(" ")),
        ]
    }));
    if !hanging.is_empty() {
        output::remark(
            "readers of committed records wait for hanging transactions; fix: rapidmq txn abort --partition TOPIC/PARTITION",
        );
    }
    let columns = &[
        "transaction",
        "state",
        "producer",
        "seconds open",
        "partitions",
    ];
    output::listing(&Listing { columns, rows }, args.remote.output)
}

fn describe(args: &Describe) -> Result<(), Failure> {
    let mut cluster = args.remote.open()?;
    let state = described(&mut cluster, &args.id)?;
    let partitions = names(&state);
    match args.remote.output {
        format @ (Format::Json | Format::Yaml) => output::document(
            &json!({
                "transaction": args.id,
                "state": state.transaction_state.as_str(),
                "producer": state.producer_id,
                "epoch": state.producer_epoch,
                "timeout_ms": state.transaction_timeout_ms,
                "seconds_open": seconds_open(&state),
                "partitions": partitions,
            }),
            format,
        ),
        Format::Name => output::line(&args.id),
        Format::Table => {
            output::line(&format!(
                "transaction {}  state {}  producer {}  epoch {}  timeout {} ms",
                args.id,
                state.transaction_state.as_str(),
                state.producer_id,
                state.producer_epoch,
                state.transaction_timeout_ms,
            ))?;
            output::line("")?;
            let row = |name: String| vec![json!(name)];
            let listing = Listing {
                columns: &["partition"],
                rows: partitions.into_iter().map(row).collect(),
            };
            output::listing(&listing, Format::Table)
        }
    }
}

fn abort(args: &Abort) -> Result<(), Failure> {
    match (&args.id, &args.partition) {
        (Some(id), _) => abort_known(args, id),
        (None, Some(partition)) => abort_hanging(args, partition),
        (None, None) => Err(Failure::new(Kind::Usage, "nothing is named")),
    }
}

/// Initializing a transactional id aborts its open transaction and fences its producer.
fn abort_known(args: &Abort, id: &str) -> Result<(), Failure> {
    args.remote.confirm(
        "aborts a transaction and fences its producer",
        (id, args.yes),
    )?;
    let mut cluster = args.remote.open()?;
    let state = described(&mut cluster, id)?;
    if !is_open(&state) {
        output::report(&format!("{id} has no open transaction"));
        return Ok(());
    }
    if state.transaction_state.as_str() == COMMITTED {
        let what = format!("`{id}` is committed; its markers are being written");
        return Err(Failure::new(Kind::Failed, what).fix("rapidmq txn describe ID"));
    }
    let mut request = InitProducerIdRequest::default();
    request.transactional_id = Some(StrBytes::from(id));
    request.transaction_timeout_ms = state.transaction_timeout_ms;
    request.producer_id = -1;
    request.producer_epoch = -1;
    let begun = clock::now();
    cluster.on_coordinator(Coordinated::Transaction(id), |coordinator| {
        loop {
            let code = coordinator.call(&request)?.error_code;
            if code != CONCURRENT || begun.elapsed() > PATIENCE {
                return wire_error::check(code, &format!("aborting `{id}`"));
            }
            clock::pause(AGAIN_AFTER);
        }
    })?;
    output::report(&format!("{id} aborted"));
    Ok(())
}

fn abort_hanging(args: &Abort, name: &str) -> Result<(), Failure> {
    args.remote.confirm(
        "aborts the hanging transactions of a partition",
        (name, args.yes),
    )?;
    let mut cluster = args.remote.open()?;
    let (_, mut hanging) = find_transactions(&mut cluster)?;
    hanging.retain(|open| format!("{}/{}", open.topic, open.partition) == name);
    if hanging.is_empty() {
        let what = format!("no transaction hangs in `{name}`");
        return Err(Failure::new(Kind::NotFound, what).fix("rapidmq txn list"));
    }
    for open in hanging {
        let mut topic = WritableTxnMarkerTopic::default();
        topic.name = StrBytes::from(open.topic.as_str());
        topic.partition_indexes = vec![open.partition];
        let mut marker = WritableTxnMarker::default();
        marker.producer_id = open.producer;
        marker.producer_epoch = open.epoch;
        marker.coordinator_epoch = open.coordinator_epoch.max(0);
        marker.transaction_result = false;
        marker.topics = vec![topic];
        let mut request = WriteTxnMarkersRequest::default();
        request.markers = vec![marker];
        let metadata = cluster.topic(&open.topic, Creates::Nothing)?;
        cluster.on_leader(&metadata, open.partition, |leader| {
            let response = leader.call(&request)?;
            let topics = response.markers.iter().flat_map(|marker| &marker.topics);
            for result in topics.flat_map(|topic| &topic.partitions) {
                wire_error::check(
                    result.error_code,
                    &format!("aborting the hanging transactions in `{name}`"),
                )?;
            }
            Ok(())
        })?;
        output::report(&format!(
            "{name}: transaction of producer {} aborted",
            open.producer
        ));
    }
    Ok(())
}

/// Every transactional id, described, in order. Each broker knows those that it coordinates.
fn known(cluster: &mut Cluster) -> Result<Vec<TransactionState>, Failure> {
    let mut known = cluster.on_each(|broker| {
        let mut known = Vec::new();
        let mut request = ListTransactionsRequest::default();
        request.duration_filter = -1;
        let response = broker.call(&request)?;
        wire_error::check(response.error_code, "listing transactions")?;
        let listed = response.transaction_states.into_iter();
        let ids: Vec<StrBytes> = listed.map(|state| state.transactional_id).collect();
        for ids in ids.chunks(DESCRIBED_MAX) {
            let mut request = DescribeTransactionsRequest::default();
            request.transactional_ids = ids.to_vec();
            let response = broker.call(&request)?;
            for state in response.transaction_states {
                // Skip an id that expired meanwhile.
                if state.error_code != ID_NOT_FOUND {
                    wire_error::check(state.error_code, "describing transactions")?;
                    known.push(state);
                }
            }
        }
        Ok(known)
    })?;
    known.sort_by(|left, right| left.transactional_id.cmp(&right.transactional_id));
    Ok(known)
}

fn described(cluster: &mut Cluster, id: &str) -> Result<TransactionState, Failure> {
    let mut request = DescribeTransactionsRequest::default();
    request.transactional_ids = vec![StrBytes::from(id)];
    cluster.on_coordinator(Coordinated::Transaction(id), |coordinator| {
        let response = coordinator.call(&request)?;
        let state = response.transaction_states.into_iter().next();
        let state =
            state.ok_or_else(|| Failure::new(Kind::Failed, "the broker answered nothing"))?;
        wire_error::check(state.error_code, &format!("describing transaction `{id}`"))?;
        Ok(state)
    })
}

/// Every transactional id, and the hanging transactions: open in a partition but unknown to any
/// coordinator. Partitions are queried before and after, to exclude transactions that began or
/// ended meanwhile.
fn find_transactions(cluster: &mut Cluster) -> Result<(Vec<TransactionState>, Vec<Open>), Failure> {
    cluster.discover()?;
    cluster.persist(|cluster| {
        let first = cluster.metadata(None, Creates::Nothing)?;
        let before = opened(cluster, &first)?;
        let known = known(cluster)?;
        let mut hanging = unknown(before, &known);
        if !hanging.is_empty() {
            let second = cluster.metadata(None, Creates::Nothing)?;
            // The transactions of an absent or moving coordinator only seem to hang. Aborting one could split a commit.
            if coordinator_epochs(&first).is_none_or(|epochs| Some(epochs) != coordinator_epochs(&second)) {
                let what = "a transaction coordinator is unavailable, so hanging transactions cannot be identified";
                return Err(Failure::new(Kind::Unavailable, what).fix("rapidmq cluster status"));
            }
            let after = opened(cluster, &second)?;
            hanging.retain(|open| after.contains(open));
        }
        Ok((known, hanging))
    })
}

/// The leader epoch of each coordinator's partition; `None` if one is not led by a live broker.
fn coordinator_epochs(metadata: &MetadataResponse) -> Option<BTreeMap<i32, i32>> {
    let topics = metadata
        .topics
        .iter()
        .filter(|topic| topic.name.as_deref() == Some(TRANSACTIONS_TOPIC));
    let epochs = topics.flat_map(|topic| &topic.partitions).map(|partition| {
        let is_led = metadata
            .brokers
            .iter()
            .any(|broker| broker.node_id == partition.leader_id);
        is_led.then_some((partition.partition_index, partition.leader_epoch))
    });
    epochs.collect()
}

/// Transactions that are open in a partition but unknown to the coordinators.
fn unknown(mut open: Vec<Open>, known: &[TransactionState]) -> Vec<Open> {
    let alive: BTreeSet<(i64, String)> = known
        .iter()
        .filter(|state| is_open(state))
        .flat_map(|state| {
            names(state)
                .into_iter()
                .map(|name| (state.producer_id, name))
        })
        .collect();
    open.retain(|one| {
        let place = (one.producer, format!("{}/{}", one.topic, one.partition));
        !alive.contains(&place)
    });
    open
}

/// Every open transaction, as the partitions know it.
fn opened(cluster: &mut Cluster, metadata: &MetadataResponse) -> Result<Vec<Open>, Failure> {
    let mut by_leader = BTreeMap::<i32, Vec<TopicRequest>>::new();
    for topic in &metadata.topics {
        for partition in &topic.partitions {
            let mut wanted = TopicRequest::default();
            wanted.name = topic.name.clone().unwrap_or_default();
            wanted.partition_indexes = vec![partition.partition_index];
            by_leader
                .entry(partition.leader_id)
                .or_default()
                .push(wanted);
        }
    }
    let mut open = Vec::new();
    for (leader, topics) in by_leader.into_iter().filter(|(leader, _)| *leader >= 0) {
        let mut request = DescribeProducersRequest::default();
        request.topics = topics;
        let response = cluster.broker(leader)?.call(&request)?;
        for topic in response.topics {
            for partition in topic.partitions {
                if partition.error_code == NOT_LEADER {
                    wire_error::check(NOT_LEADER, "listing open transactions")?;
                }
                let writers = partition.active_producers.into_iter();
                let writers = writers.filter(|writer| writer.current_txn_start_offset >= 0);
                open.extend(writers.map(|writer| Open {
                    topic: topic.name.as_str().to_owned(),
                    partition: partition.partition_index,
                    producer: writer.producer_id,
                    epoch: i16::try_from(writer.producer_epoch).unwrap_or(i16::MAX),
                    since_ms: writer.last_timestamp,
                    first: writer.current_txn_start_offset,
                    coordinator_epoch: writer.coordinator_epoch,
                }));
            }
        }
    }
    Ok(open)
}

fn is_open(state: &TransactionState) -> bool {
    matches!(
        state.transaction_state.as_str(),
        "Ongoing" | "PrepareCommit" | "PrepareAbort"
    )
}

/// A transaction that has ended keeps its start time.
fn seconds_open(state: &TransactionState) -> Option<i64> {
    age(state.transaction_start_time_ms).filter(|_| is_open(state))
}

fn names(state: &TransactionState) -> Vec<String> {
    let topics = state.topics.iter();
    let names = topics.flat_map(|topic| {
        let partitions = topic.partitions.iter();
        partitions.map(|partition| format!("{}/{partition}", topic.topic.as_str()))
    });
    names.collect()
}

/// Seconds since then; `None` if there is no time.
fn age(since_ms: i64) -> Option<i64> {
    (since_ms >= 0).then(|| clock::wall_ms().saturating_sub(since_ms).max(0) / 1_000)
}

#[cfg(test)]
mod tests {
    use kafka_wire::describe_transactions_response::TopicData;

    use super::*;

    fn open(partition: i32, producer: i64) -> Open {
        Open {
            topic: "orders".to_owned(),
            partition,
            producer,
            epoch: 0,
            since_ms: 0,
            first: 0,
            coordinator_epoch: 0,
        }
    }

    #[test]
    fn a_transaction_hangs_if_its_partition_waits_and_nobody_will_end_it() {
        let state = |name: &str, partition| {
            let mut topic = TopicData::default();
            topic.topic = StrBytes::from("orders");
            topic.partitions = vec![partition];
            let mut state = TransactionState::default();
            state.transaction_state = StrBytes::from(name);
            state.producer_id = 7;
            state.topics = vec![topic];
            state
        };
        let known = [state("Ongoing", 0), state("CompleteCommit", 1)];
        let all = vec![open(0, 7), open(1, 7), open(0, 8)];
        let hanging = unknown(all, &known);
        let places: Vec<_> = hanging
            .iter()
            .map(|one| (one.partition, one.producer))
            .collect();
        assert_eq!(places, [(1, 7), (0, 8)]);
    }
}
