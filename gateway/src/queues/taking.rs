//! `POST /v1/queues/{topic}/{group}/take`, and the takes of a stream.
//!
//! Owns: the order in which partitions are asked, and the wait for work.
//! Never: locks more records than the client asked for; locks any while it waits.
//! Invariants: a record that is locked and not sent is given back.
//! Source: docs/design/gateway.md#queues.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use api::access::{Operation, Resource};
use api::error::PartitionError;
use api::metadata::TopicView;
use api::problem::{BAD_PARAMETER, BUSY, NO_ANSWER, UNKNOWN_PARTITION};
use api::queue::{Acquire, AcquireMode, Acquired, QueueCommand, QueueReply, Verdict};
use api::{Problem, Reply};
use bytes::Bytes;
use model::batch::{Batches, Records};
use model::ids::PartitionId;
use model::limits::http::{ANSWER_TIME_MAX, READ_BYTES_MAX, RECORDS_MAX};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{sleep, timeout};

use super::holds::{Holds, STALL_TIME};
use super::receipt::{Receipt, Worker};
use super::settling::{milliseconds, settle_all};
use super::{key, led};
use crate::answer::{Answer, JSON};
use crate::ask::Ask;
use crate::cores::Cores;
use crate::list::number;
use crate::records::{self, ANSWER_BYTES, Lens, UNPACKED_BYTES_MAX};
use crate::{clock, topics, untaken};

/// Parameters of a take.
pub(crate) const PARAMETERS: &[&str] = &["max", "wait", "lock", "json"];

/// Partitions that a worker waits on at once. It finds work in the others at its next look.
const WAITING_MAX: usize = 64;
/// The time between two looks if it does not wait on all partitions, or if a wait has failed.
pub(crate) const LOOK_PAUSE: Duration = Duration::from_secs(1);
/// The same if it does. The topic may get more.
const RENEWAL_PAUSE: Duration = Duration::from_secs(10);

/// A worker's takes. When it is dropped, the records that it still holds are free.
pub(crate) struct Take<'a> {
    ask: &'a Ask,
    cores: Rc<Cores>,
    lens: Arc<Lens>,
    topic: TopicView,
    /// The partitions of the last look, in its order.
    order: Vec<PartitionId>,
    /// The partition that has announced work.
    woken: Option<PartitionId>,
    lock_ms: Option<u32>,
    /// The lock time of the last records, which is the group's without `lock_ms`.
    granted_ms: Option<u32>,
    pub(crate) holds: Holds,
    records: Vec<String>,
    bytes: usize,
    /// Bytes of the records of one answer. The first comes even if it is larger.
    bytes_max: usize,
}

/// Locks records for the client.
///
/// # Errors
/// A parameter is wrong, or no partition answers.
pub(crate) async fn take(ask: Ask) -> Result<Answer, Problem> {
    let deadline = clock::now() + records::wait(&ask)?;
    let max = number(&ask.query, "max")?.unwrap_or(1);
    let mut take = Take::begin(&ask, ANSWER_BYTES)?;
    let taking = async {
        while take.look(max).await? == 0 && clock::now() < deadline {
            take.wait(deadline.saturating_duration_since(clock::now()))
                .await;
        }
        Ok(())
    };
    ask.visitor
        .watching(|| judge(&ask), Box::pin(taking))
        .await?;
    // The guard knows nothing of a logout.
    ask.visitor.check()?;
    let text = Bytes::from(format!("{{{}}}\n", take.fields()));
    // The route would refuse an answer without room too late to give its records back.
    drop(untaken::count(&ask.desk, text.clone())?);
    take.holds.forget();
    Ok(Answer::new(JSON, text))
}

/// Requires the rights of a worker.
///
/// # Errors
/// One is missing, or the login has ended.
pub(crate) fn judge(ask: &Ask) -> Result<(), Problem> {
    ask.visitor
        .require(Operation::Read, Resource::Topic(ask.name(0)))?;
    ask.visitor
        .require(Operation::Read, Resource::Group(ask.name(1)))
}

impl<'a> Take<'a> {
    /// Reads the parameters.
    ///
    /// # Errors
    /// One of them is wrong, or there is no such topic.
    pub(crate) fn begin(ask: &'a Ask, bytes_max: usize) -> Result<Self, Problem> {
        let lock = ask.query.get("lock");
        let lock = lock.map(|text| milliseconds(("lock", text), BAD_PARAMETER));
        let lock_ms = lock.transpose()?;
        Ok(Self {
            ask,
            cores: ask.visitor.cores()?,
            lens: Arc::new(Lens::read(&ask.query)?),
            topic: topics::find(&ask.visitor, ask.name(0))?,
            order: Vec::new(),
            woken: None,
            lock_ms,
            granted_ms: lock_ms,
            holds: Holds::new(ask.desk.cores_as_broker()?),
            records: Vec::new(),
            bytes: 0,
            bytes_max,
        })
    }

    /// Locks up to `max` records that are ready now, and returns their number.
    ///
    /// # Errors
    /// The request is refused, or no partition answers.
    pub(crate) async fn look(&mut self, max: usize) -> Result<usize, Problem> {
        self.topic = topics::find(&self.ask.visitor, self.ask.name(0))?;
        self.order = led(&self.topic);
        let woken = self.woken.take();
        let first = self.order.iter().position(|one| Some(*one) == woken);
        // Workers begin at different partitions, so that a busy one starves no other.
        let turn = self.ask.desk.queues.next_turn(self.order.len());
        self.order.rotate_left(first.unwrap_or(turn));
        self.gather(max.clamp(1, RECORDS_MAX)).await?;
        Ok(self.records.len())
    }

    /// Takes the records of the last look out, as the fields of an answer.
    pub(crate) fn fields(&mut self) -> String {
        let lock = self.granted_ms.map(|ms| f64::from(ms) / 1_000.0);
        let lock = serde_json::Value::from(lock);
        self.bytes = 0;
        let records = std::mem::take(&mut self.records).join(",");
        format!(r#""records":[{records}],"lock_seconds":{lock}"#)
    }

    /// Waits until another look is worth it.
    pub(crate) async fn wait(&mut self, left: Duration) {
        let pause = match self.order.len().min(WAITING_MAX) == self.topic.partitions.len() {
            true => RENEWAL_PAUSE,
            false => LOOK_PAUSE,
        };
        self.woken = self.await_work(left.min(pause)).await;
    }

    /// Asks one partition after the other for what is still wanted. A failover of some does not stop the others.
    async fn gather(&mut self, max: usize) -> Result<(), Problem> {
        let mut outcome = Err(PartitionError::NotLeader.into());
        for partition in self.order.clone() {
            if self.records.len() >= max || self.bytes >= self.bytes_max / 2 {
                break;
            }
            // The locks of the records in hand are running.
            let stalls = &self.ask.desk.queues.stalls;
            if !self.records.is_empty() && stalls.has((self.topic.id, partition), clock::now()) {
                continue;
            }
            match self.acquire(partition, max - self.records.len()).await {
                Ok(()) => outcome = Ok(()),
                Err(_) if !self.records.is_empty() => break,
                Err(problem) if !is_of_one_partition(&problem) => return Err(problem),
                Err(problem) => outcome = outcome.or(Err(problem)),
            }
        }
        outcome
    }

    async fn acquire(&mut self, partition: PartitionId, wanted: usize) -> Result<(), Problem> {
        let (ask, place) = (self.ask, (self.topic.id, partition));
        // Many may wait, few have records in memory.
        let mut turn = Some(ask.desk.readers.acquire().await);
        let worker = self.holds.worker(&self.topic, partition, ask.name(1))?;
        // Records grow when they are shown.
        let bytes_max = u32::try_from(self.bytes_max / 4).unwrap_or(u32::MAX);
        let acquire = Acquire {
            queue: key(&self.topic, partition, ask.name(1)),
            member: worker.member(),
            client: format!("http {}", ask.visitor.principal().user).into(),
            records_max: u32::try_from(wanted).unwrap_or(1),
            bytes_max: bytes_max.min(READ_BYTES_MAX),
            mode: AcquireMode::RecordLimit,
            lock_ms: self.lock_ms,
        };
        self.holds.send(&self.cores, worker, acquire);
        let stalls = &ask.desk.queues.stalls;
        let reply = if let Ok(reply) = timeout(STALL_TIME, self.holds.reply()).await {
            stalls.clear(place);
            reply
        } else {
            // All readers of this broker would wait for the turn.
            turn = None;
            stalls.note(place, clock::now());
            self.holds.reply().await
        };
        if reply.as_ref().is_err_and(may_have_locked) {
            self.holds.leave_unused();
        }
        let acquired = reply?;
        if acquired.ranges.is_empty() {
            return Ok(());
        }
        let turn = match turn {
            Some(turn) => turn,
            None => ask.desk.readers.acquire().await,
        };
        self.granted_ms = Some(acquired.lock_ms);
        let (lens, room) = (Arc::clone(&self.lens), (self.bytes, self.bytes_max));
        let opened =
            spawn_blocking(move || open((worker, partition), &acquired, &lens, room)).await;
        drop(turn);
        let (shown, left) = opened.map_err(|_| Problem::new(NO_ANSWER, "the broker stops"))?;
        self.bytes += shown.iter().map(String::len).sum::<usize>();
        self.records.extend(shown);
        self.holds.disown(&left);
        settle_all(&self.cores, (self.topic.id, ask.name(1)), left).await;
        Ok(())
    }

    /// Waits for work, and names the partition that has some.
    async fn await_work(&self, time: Duration) -> Option<PartitionId> {
        // The waits that are left at the end are cancelled.
        let (mut waits, begun) = (JoinSet::new(), clock::now());
        for partition in self.order.iter().copied().take(WAITING_MAX) {
            let cores = Rc::clone(&self.cores);
            let command = QueueCommand::AwaitWork {
                queue: key(&self.topic, partition, self.ask.name(1)),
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

/// Whether other partitions may still have work. A leader may not know an added partition yet.
pub(crate) fn is_of_one_partition(problem: &Problem) -> bool {
    problem.kind.status >= 500 || problem.kind.code == UNKNOWN_PARTITION.code
}

/// Whether an `Acquire` may have been carried out although it has failed.
fn may_have_locked(problem: &Problem) -> bool {
    problem.kind.status >= 500 && problem.kind.code != BUSY.code
}

/// Renders the locked records, as far as they fit behind `bytes` others. Also gives the verdicts on the rest.
fn open(
    (worker, partition): (Worker, PartitionId),
    acquired: &Acquired,
    lens: &Lens,
    (mut bytes, bytes_max): (usize, usize),
) -> (Vec<String>, BTreeMap<Receipt, Verdict>) {
    let mut left = Receipt::all(worker, partition, acquired);
    let (mut shown, mut scratch, mut unsent) = (Vec::new(), Vec::new(), Vec::new());
    let batches = acquired
        .records
        .iter()
        .flat_map(|chunk| Batches::new(chunk).map_while(Result::ok));
    'batches: for (info, batch) in batches {
        let records = Records::open_within(batch, &info, &mut scratch, UNPACKED_BYTES_MAX);
        for record in records.into_iter().flatten().map_while(Result::ok) {
            let place = left.binary_search_by_key(&record.offset(&info), |one| one.offset);
            let Some((place, found)) = place
                .ok()
                .and_then(|place| Some((place, lens.show(partition, &record, &info)?)))
            else {
                continue;
            };
            if bytes > 0 && bytes + found.shown.len() > bytes_max {
                unsent = left.split_off(place);
                break 'batches;
            }
            let receipt = left.remove(place);
            let fields = format!(
                r#""receipt":"{receipt}","deliveries":{}"#,
                receipt.deliveries
            );
            let text = found.with(&fields);
            bytes += text.len();
            shown.push(text);
        }
    }
    // A record that can never be decoded reaches the delivery limit in this way.
    let broken = left
        .into_iter()
        .map(|one| (one, Verdict::Release { after_ms: None }));
    let unsent = unsent.into_iter().map(|one| (one, Verdict::Unsent));
    (shown, broken.chain(unsent).collect())
}

#[cfg(test)]
mod tests;
