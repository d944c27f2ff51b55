//! A simulated member of a share group, which works on one partition.
//!
//! Owns: its share session, the records in its hand, and its verdicts.
//! Never: has two requests under way, or sends a heartbeat: the leader asks for no membership.
//! Invariants: after any error it drops its records and its connection, as a worker that dies would.
//! Source: docs/design/testing.md#checked-properties (S29 to S32), KIP-932.

use bytes::{Bytes, BytesMut};
use kafka_wire::share_fetch_request::{AcknowledgementBatch, FetchPartition, FetchTopic};
use kafka_wire::{ShareFetchRequest, share_fetch_response::PartitionData};
use kafka_wire_core::{ApiVersion, StrBytes, Uuid};
use model::ids::{ConnectionId, TopicId};
use model::time::Instant;

use super::library::Port;
use super::notes::Rare;
use super::plan::{below_one_of, pick};
use super::truth::{DEAD, Exchange, Job, SCRATCH, Term, batches_of};
use super::workload::Pace;
use crate::client::{Newest, frame, response};
use crate::network::{Network, Target};

/// The share group of all workers.
pub(super) const GROUP: &str = "crew";

/// The configs of the group. It gives records up early, so that dead letters are common.
pub(super) const CONFIGS: [(&str, &str); 8] = [
    ("errors.deadletterqueue.topic.name", DEAD),
    ("rapidmq.retry.backoff.max.ms", "400"),
    ("rapidmq.retry.backoff.ms", "50"),
    ("share.auto.offset.reset", "earliest"),
    ("share.delivery.count.limit", "3"),
    ("share.isolation.level", "read_committed"),
    ("share.partition.max.record.locks", "100"),
    ("share.record.lock.duration.ms", "1500"),
];
const DELIVERIES_MAX: i16 = 3;
const LOCK_MS: u64 = 1_500;

const VERSION: ApiVersion = ApiVersion::new(2);
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
/// An unknown topic id, a lock that has ended, and a session that is gone.
const EXPECTED: [i16; 3] = [100, 121, 122];

#[derive(Debug)]
struct Asked {
    sent: Instant,
    term: Option<Term>,
    records_max: usize,
    verdicts: Vec<(Job, i8)>,
}

#[derive(Debug)]
pub(super) struct Worker {
    pub(super) topic: &'static str,
    pub(super) partition: i32,
    connection: Option<ConnectionId>,
    epoch: i32,
    asked: Option<Asked>,
    held: Vec<Job>,
    /// The request that brought `held`.
    fetch: Option<Exchange>,
    done_at: Instant,
    /// When it last had an answer without an error.
    pub(super) served_at: Instant,
}

impl Worker {
    pub(super) fn new(topic: &'static str, partition: i32) -> Self {
        Self {
            topic,
            partition,
            connection: None,
            epoch: 0,
            asked: None,
            held: Vec::new(),
            fetch: None,
            done_at: Instant::ZERO,
            served_at: Instant::ZERO,
        }
    }

    pub(super) fn work(&mut self, port: &mut Port<'_>, pace: Pace) -> Result<(), String> {
        let image = &port.fleet.truth.image;
        let Some(topic) = image.topic_by_name(self.topic).map(|topic| topic.id) else {
            return Ok(());
        };
        match self.connection.and_then(|id| port.inbox(id)) {
            None => self.reconnect(port),
            Some(inbox) => {
                if let Some((codes, data)) = take_answer(inbox) {
                    self.hear(port, (codes, &data), pace).map_err(|property| {
                        let (topic, index) = (self.topic, self.partition);
                        format!("{property} of {topic}/{index}")
                    })?;
                }
            }
        }
        if self.asked.is_none() && (self.held.is_empty() || self.done_at <= port.now().instant) {
            self.ask(port, topic, pace);
        }
        Ok(())
    }

    fn reconnect(&mut self, port: &mut Port<'_>) {
        (self.connection, self.epoch, self.asked) = (Some(port.connect()), 0, None);
        self.held.clear();
        if self.topic == SCRATCH {
            port.forget_epochs();
        }
    }

    fn ask(&mut self, port: &mut Port<'_>, topic: TopicId, pace: Pace) {
        let is_calm = !matches!(pace, Pace::Every(_));
        if !is_calm && !self.held.is_empty() && port.prng().chance(1, 20) {
            self.reconnect(port);
        }
        let choices: &[i8] = match is_calm {
            true => &[ACCEPT],
            false => &[ACCEPT, ACCEPT, ACCEPT, ACCEPT, RELEASE, RELEASE, REJECT],
        };
        let held = std::mem::take(&mut self.held).into_iter();
        let asked = Asked {
            verdicts: held.map(|job| (job, pick(port.prng(), choices))).collect(),
            records_max: pick(port.prng(), &[1, 3, 50]),
            sent: port.now().instant,
            term: port.fleet.truth.term(self.topic, self.partition),
        };
        if let Some(partition) = port.fleet.truth.find(self.topic, self.partition) {
            let accepted = asked.verdicts.iter().filter(|(_, kind)| *kind == ACCEPT);
            accepted.for_each(|(job, _)| partition.jobs.observe_try(job));
        }
        let request = self.request(topic, &asked, port.library.address.thread);
        self.asked = Some(asked);
        if let Some(connection) = self.connection {
            let leader = Target::Leader(self.topic, self.partition);
            port.send(connection, leader, request);
        }
    }

    fn request(&self, id: TopicId, asked: &Asked, member: usize) -> Bytes {
        let batches = asked.verdicts.iter().map(|((offset, _), kind)| {
            let mut batch = AcknowledgementBatch::default();
            (batch.first_offset, batch.last_offset) = (offset.cast_signed(), offset.cast_signed());
            batch.acknowledge_types = vec![*kind];
            batch
        });
        let mut partition = FetchPartition::default();
        partition.partition_index = self.partition;
        partition.acknowledgement_batches = batches.collect();
        let mut topic = FetchTopic::default();
        (topic.topic_id, topic.partitions) = (Uuid::from_bytes(*id.as_bytes()), vec![partition]);
        let mut request = ShareFetchRequest::default();
        request.group_id = Some(StrBytes::from(GROUP));
        request.member_id = Some(StrBytes::from(format!("worker-{member}")));
        request.share_session_epoch = self.epoch;
        // An acceptance that is answered at once gives a crash the least time to make it durable.
        request.max_wait_ms = if asked.verdicts.is_empty() { 400 } else { 0 };
        (request.min_bytes, request.max_bytes) = (1, 1 << 20);
        request.max_records = i32::try_from(asked.records_max).unwrap_or(1);
        (request.batch_size, request.share_acquire_mode) = (request.max_records, 1);
        request.topics = vec![topic];
        frame(&request, VERSION, 0)
    }

    fn hear(
        &mut self,
        port: &mut Port<'_>,
        (codes, data): ([i16; 3], &PartitionData),
        pace: Pace,
    ) -> Result<(), String> {
        let asked = self.asked.take().ok_or("H a worker hears twice: nothing")?;
        let term = port.fleet.truth.term(self.topic, self.partition);
        let node = port.node_of(&Target::Leader(self.topic, self.partition));
        let exchange = Exchange {
            sent: asked.sent,
            answered: port.now().instant,
            term: term.filter(|term| Some(*term) == asked.term && Some(term.0) == node),
        };
        if codes[..2] == [0, 0] {
            self.judge_verdicts(port, &asked.verdicts, exchange)?;
        }
        let code = codes.into_iter().find(|code| *code != 0).unwrap_or(0);
        if !port.excuses(code) && code != 0 && !EXPECTED.contains(&code) {
            return Err(format!("H a worker gets error {code}: {data:?}"));
        }
        if code != 0 {
            self.reconnect(port);
            return Ok(());
        }
        (self.epoch, self.served_at) = (self.epoch + 1, exchange.answered);
        (self.held, self.fetch) = (jobs_of(data, asked.records_max)?, Some(exchange));
        if data
            .acquired_records
            .iter()
            .any(|one| one.delivery_count > 1)
        {
            port.fleet.notes.reached.insert(Rare::Redelivered);
        }
        let keeps_ms = match pace {
            Pace::Every(_) if port.prng().chance(1, 12) => LOCK_MS + port.prng().below(400),
            Pace::Every(_) => below_one_of(port.prng(), &[1, 1, 1, 20, 600]),
            Pace::Drain | Pace::Verify => 0,
        };
        self.done_at = port.fleet.net.after_ms(keeps_ms);
        self.judge_delivery(port, exchange)
    }

    fn judge_verdicts(
        &self,
        port: &mut Port<'_>,
        verdicts: &[(Job, i8)],
        exchange: Exchange,
    ) -> Result<(), String> {
        let found = port.fleet.truth.find(self.topic, self.partition);
        let Some((partition, fetch)) = found.filter(|_| self.topic != SCRATCH).zip(self.fetch)
        else {
            return Ok(());
        };
        // After a loss, the queue forgets what it knew of the lost end, and a producer may write the same again.
        let is_promised = !partition.has_lost();
        for (job, kind) in verdicts {
            let mut judged = partition.jobs.observe_verdict(job, [fetch, exchange]);
            if *kind == ACCEPT && is_promised {
                judged = judged.and(partition.jobs.observe_acceptance(job, exchange.answered));
            }
            judged.map_err(|property| format!("{property}: {}", job.0))?;
        }
        if let Some((node, ..)) = exchange.term.filter(|_| !verdicts.is_empty()) {
            port.fleet.notes.reach(Rare::Settled, node);
        }
        Ok(())
    }

    fn judge_delivery(&self, port: &mut Port<'_>, fetch: Exchange) -> Result<(), String> {
        let found = port.fleet.truth.find(self.topic, self.partition);
        let Some(partition) = found.filter(|one| self.topic != SCRATCH && !one.has_lost()) else {
            return Ok(());
        };
        for job @ (offset, value) in &self.held {
            partition.jobs.floor.get_or_insert(partition.start_decided);
            let judged = if *offset >= partition.committed() {
                Err("S6 an uncommitted record is delivered")
            } else if partition.history.is_parked(*offset) {
                Err("S33 a hidden record is delivered")
            } else if partition.history.is_hidden(*offset) {
                Err("S20 an aborted record is delivered")
            } else {
                let known = partition.history.witness(*offset, value);
                known.and(partition.jobs.observe_delivery(job, fetch))
            };
            judged.map_err(|property| format!("{property}: {offset}"))?;
        }
        Ok(())
    }
}

/// The errors of the request, of its verdicts and of its fetch, and the partition's answer.
fn take_answer(inbox: &mut BytesMut) -> Option<([i16; 3], PartitionData)> {
    let (_, answer) = response::<ShareFetchRequest>(inbox, VERSION)?;
    let mut partitions = answer.responses.into_iter().flat_map(|one| one.partitions);
    let data = partitions.next().unwrap_or_default();
    let codes = [
        answer.error_code,
        data.acknowledge_error_code,
        data.error_code,
    ];
    Some((codes, data))
}

fn jobs_of(data: &PartitionData, records_max: usize) -> Result<Vec<Job>, String> {
    let ranges = &data.acquired_records;
    let offsets = ranges
        .iter()
        .flat_map(|one| one.first_offset..=one.last_offset);
    let offsets: Vec<u64> = offsets
        .take(records_max + 1)
        .map(i64::cast_unsigned)
        .collect();
    let records = batches_of(data.records.clone()).flat_map(|one| one.unpack(&mut Newest::new()));
    let jobs: Vec<Job> = records.filter(|(at, _)| offsets.contains(at)).collect();
    let is_bounded = offsets.len() <= records_max
        && jobs.iter().map(|(at, _)| at).eq(&offsets)
        && ranges
            .iter()
            .all(|one| (1..=DELIVERIES_MAX).contains(&one.delivery_count));
    match is_bounded {
        true => Ok(jobs),
        false => Err(format!("S32 a hand-out breaks its bounds: {ranges:?}")),
    }
}
