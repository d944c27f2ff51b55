//! `POST /v1/queues/{topic}/{group}/take`.
//!
//! Owns: the order in which partitions are asked, and the wait for work.
//! Never: locks more records than the client asked for; locks any while it waits.
//! Invariants: a record that is locked and not sent is released.
//! Source: docs/design/gateway.md#queues.

use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::access::{Operation, Resource};
use api::error::PartitionError;
use api::metadata::TopicView;
use api::problem::{BAD_PARAMETER, BUSY, NO_ANSWER, UNKNOWN_PARTITION};
use api::queue::{Acquire, AcquireMode, Acquired, QueueCommand, QueueKey, QueueReply, Verdict};
use api::{Problem, Reply};
use model::batch::{Batches, Records};
use model::ids::PartitionId;
use model::limits::http::{ANSWER_TIME_MAX, READ_BYTES_MAX, RECORDS_MAX};
use model::offset::Offset;
use tokio::task::{JoinSet, spawn_blocking, spawn_local};
use tokio::time::{sleep, timeout};

use super::receipt::{Receipt, Worker};
use super::settling::{milliseconds, settle_all};
use super::{key, led, send};
use crate::answer::{Answer, JSON};
use crate::ask::Ask;
use crate::cores::Cores;
use crate::list::number;
use crate::records::{self, ANSWER_BYTES, Lens, UNPACKED_BYTES_MAX};
use crate::{clock, topics};

/// Parameters of a take.
pub(crate) const PARAMETERS: &[&str] = &["max", "wait", "lock", "json"];

/// Partitions that a worker waits on at once. It finds work in the others at its next look.
const WAITING_MAX: usize = 64;
/// The time between two looks if it does not wait on all partitions, or if a wait has failed.
const LOOK_PAUSE: Duration = Duration::from_secs(1);
/// The same if it does. The topic may get more.
const RENEWAL_PAUSE: Duration = Duration::from_secs(10);
/// How long an `Acquire` may take before its partition counts as stalled.
const STALL_TIME: Duration = Duration::from_millis(250);

/// A take under way. If it ends without an answer, its records are released.
struct Take<'a> {
    ask: &'a Ask,
    cores: Rc<Cores>,
    lens: Arc<Lens>,
    max: usize,
    lock_ms: Option<u32>,
    /// The queues in which it may hold records, and as which worker.
    holds: Vec<(QueueKey, Worker)>,
    records: Vec<String>,
    bytes: usize,
}

/// Locks records for the client.
///
/// # Errors
/// A parameter is wrong, or no partition answers.
pub(crate) async fn take(ask: Ask) -> Result<Answer, Problem> {
    let lock = ask.query.get("lock");
    let lock = lock.map(|text| milliseconds(("lock", text), BAD_PARAMETER));
    let deadline = clock::now() + records::wait(&ask)?;
    let mut take = Take {
        ask: &ask,
        cores: ask.visitor.cores()?,
        lens: Arc::new(Lens::read(&ask.query)?),
        max: number(&ask.query, "max")?
            .unwrap_or(1)
            .clamp(1, RECORDS_MAX),
        lock_ms: lock.transpose()?,
        holds: Vec::new(),
        records: Vec::new(),
        bytes: 0,
    };
    let judge = || {
        ask.visitor
            .require(Operation::Read, Resource::Topic(ask.name(0)))?;
        ask.visitor
            .require(Operation::Read, Resource::Group(ask.name(1)))
    };
    ask.visitor
        .watching(judge, Box::pin(take.run(deadline)))
        .await?;
    // The guard knows nothing of a logout.
    ask.visitor.check()?;
    take.holds.clear();
    let lock = take.lock_ms.map(|ms| f64::from(ms) / 1_000.0);
    let (records, lock) = (take.records.join(","), serde_json::Value::from(lock));
    Ok(Answer::new(
        JSON,
        format!("{{\"records\":[{records}],\"lock_seconds\":{lock}}}\n"),
    ))
}

impl Take<'_> {
    async fn run(&mut self, deadline: Instant) -> Result<(), Problem> {
        let mut woken = None;
        loop {
            let topic = topics::find(&self.ask.visitor, self.ask.name(0))?;
            let mut partitions = led(&topic);
            let first = partitions.iter().position(|one| Some(*one) == woken);
            // Workers begin at different partitions, so that a busy one starves no other.
            let turn = self.ask.desk.queues.next_turn(partitions.len());
            partitions.rotate_left(first.unwrap_or(turn));
            self.gather(&topic, &partitions).await?;
            let left = deadline.saturating_duration_since(clock::now());
            if !self.records.is_empty() || left.is_zero() {
                return Ok(());
            }
            let pause = match partitions.len().min(WAITING_MAX) == topic.partitions.len() {
                true => RENEWAL_PAUSE,
                false => LOOK_PAUSE,
            };
            woken = self.wait(&topic, &partitions, left.min(pause)).await;
        }
    }

    /// Asks one partition after the other for what is still wanted. A failover of some does not stop the others.
    async fn gather(&mut self, topic: &TopicView, order: &[PartitionId]) -> Result<(), Problem> {
        let mut outcome = Err(PartitionError::NotLeader.into());
        for partition in order {
            if self.records.len() >= self.max || self.bytes >= ANSWER_BYTES / 2 {
                break;
            }
            // The locks of the records in hand are running.
            let stalls = &self.ask.desk.queues.stalls;
            if !self.records.is_empty() && stalls.has((topic.id, *partition), clock::now()) {
                continue;
            }
            match self.acquire(topic, *partition).await {
                Ok(()) => outcome = Ok(()),
                Err(_) if !self.records.is_empty() => break,
                Err(problem) if !is_of_one_partition(&problem) => return Err(problem),
                Err(problem) => outcome = outcome.or(Err(problem)),
            }
        }
        outcome
    }

    async fn acquire(&mut self, topic: &TopicView, partition: PartitionId) -> Result<(), Problem> {
        let (ask, queue) = (self.ask, key(topic, partition, self.ask.name(1)));
        // The release after a lost answer must not hit the records of a later try.
        let worker = Worker::draw()?;
        let command = QueueCommand::Acquire(Acquire {
            queue: queue.clone(),
            member: worker.member(),
            client: format!("http {}", ask.visitor.principal().user).into(),
            records_max: u32::try_from(self.max - self.records.len()).unwrap_or(1),
            bytes_max: READ_BYTES_MAX,
            mode: AcquireMode::RecordLimit,
            lock_ms: self.lock_ms,
        });
        // Many may wait, few have records in memory.
        let mut turn = Some(ask.desk.readers.acquire().await);
        self.holds.push((queue, worker));
        let (cores, stalls) = (Rc::clone(&self.cores), &ask.desk.queues.stalls);
        let mut sending = Box::pin(send(&cores, command));
        let reply = if let Ok(reply) = timeout(STALL_TIME, &mut sending).await {
            stalls.clear((topic.id, partition));
            reply
        } else {
            // All readers of this broker would wait for the turn.
            turn = None;
            stalls.note((topic.id, partition), clock::now());
            sending.await
        };
        let acquired = match reply {
            Ok(QueueReply::Acquired(Ok(acquired))) if !acquired.ranges.is_empty() => acquired,
            other => {
                let hold = self.holds.pop();
                if let Some(hold) = hold.filter(|_| other.as_ref().is_err_and(may_have_locked)) {
                    leave(ask, hold);
                }
                return other.map(drop);
            }
        };
        let turn = match turn {
            Some(turn) => turn,
            None => ask.desk.readers.acquire().await,
        };
        self.lock_ms = Some(acquired.lock_ms);
        let (place, lens) = ((worker, partition), Arc::clone(&self.lens));
        let opened = spawn_blocking(move || open(place, &acquired, &lens)).await;
        drop(turn);
        let (shown, unsent) = opened.map_err(|_| Problem::new(NO_ANSWER, "the broker stops"))?;
        self.bytes += shown.iter().map(String::len).sum::<usize>();
        self.records.extend(shown);
        // A record that can never be decoded reaches the delivery limit in this way.
        let unsent = unsent
            .into_iter()
            .map(|one| (one, Verdict::Release { after_ms: None }));
        settle_all(&self.cores, (topic, ask.name(1)), unsent.collect()).await;
        Ok(())
    }

    /// Waits for work, and names the partition that has some.
    async fn wait(
        &self,
        topic: &TopicView,
        order: &[PartitionId],
        time: Duration,
    ) -> Option<PartitionId> {
        // The waits that are left at the end are cancelled.
        let (mut waits, begun) = (JoinSet::new(), clock::now());
        for partition in order.iter().copied().take(WAITING_MAX) {
            let cores = Rc::clone(&self.cores);
            let command = QueueCommand::AwaitWork {
                queue: key(topic, partition, self.ask.name(1)),
                until: cores.after(time),
            };
            waits.spawn_local(async move {
                (
                    partition,
                    cores.ask_for(command, ANSWER_TIME_MAX + time).await,
                )
            });
        }
        if let Some(Ok((partition, Ok(Reply::Queue(QueueReply::Woken(Ok(has_work))))))) =
            waits.join_next().await
        {
            return has_work.then_some(partition);
        }
        // A look at once would meet the same error. The other partitions may get work meanwhile.
        let others = async {
            while let Some(ended) = waits.join_next().await {
                if let Ok((partition, Ok(Reply::Queue(QueueReply::Woken(Ok(true)))))) = ended {
                    return Some(partition);
                }
            }
            sleep(LOOK_PAUSE).await;
            None
        };
        let left = time.saturating_sub(clock::now() - begun);
        timeout(LOOK_PAUSE.min(left), others).await.ok().flatten()
    }
}

impl Drop for Take<'_> {
    fn drop(&mut self) {
        for hold in self.holds.drain(..) {
            leave(self.ask, hold);
        }
    }
}

/// Releases all that a worker holds in a queue.
fn leave(ask: &Ask, (queue, worker): (QueueKey, Worker)) {
    // The client may have lost its rights. If this fails too, the locks end by themselves.
    let (cores, member) = (ask.desk.cores_as_broker(), worker.member());
    spawn_local(async move { send(&*cores?, QueueCommand::Leave { queue, member }).await });
}

/// Whether other partitions may still have work. A leader may not know an added partition yet.
fn is_of_one_partition(problem: &Problem) -> bool {
    problem.kind.status >= 500 || problem.kind.code == UNKNOWN_PARTITION.code
}

/// Whether an `Acquire` may have been carried out although it has failed.
fn may_have_locked(problem: &Problem) -> bool {
    problem.kind.status >= 500 && problem.kind.code != BUSY.code
}

/// Renders the locked records. Also gives the receipts of those that cannot be decoded, or that have no room.
fn open(
    (worker, partition): (Worker, PartitionId),
    acquired: &Acquired,
    lens: &Lens,
) -> (Vec<String>, Vec<Receipt>) {
    let receipts = acquired.ranges.iter().flat_map(|range| {
        (range.first.get()..=range.last.get()).map(|offset| Receipt {
            worker,
            partition,
            offset: Offset::new(offset),
            deliveries: range.deliveries,
        })
    });
    let mut unsent: Vec<Receipt> = receipts.collect();
    let (mut shown, mut bytes, mut scratch) = (Vec::new(), 0, Vec::new());
    let batches = acquired
        .records
        .iter()
        .flat_map(|chunk| Batches::new(chunk).map_while(Result::ok));
    for (info, batch) in batches {
        let records = Records::open_within(batch, &info, &mut scratch, UNPACKED_BYTES_MAX);
        for record in records.into_iter().flatten().map_while(Result::ok) {
            let place = unsent.binary_search_by_key(&record.offset(&info), |one| one.offset);
            let (Ok(place), true) = (place, bytes < ANSWER_BYTES) else {
                continue;
            };
            if let Some(found) = lens.show(partition, &record, &info) {
                let receipt = unsent.remove(place);
                let fields = format!(
                    r#""receipt":"{receipt}","deliveries":{}"#,
                    receipt.deliveries
                );
                bytes += found.shown.len();
                shown.push(found.with(&fields));
            }
        }
    }
    (shown, unsent)
}

#[cfg(test)]
mod tests;
