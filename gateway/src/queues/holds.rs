//! What a take or a stream holds, and its release.
//!
//! Owns: the member in each partition, the `Acquire` on its way, and the records that the client has not been sent.
//! Never: lets a release overtake a verdict that the client gave before; charges a delivery for a record that it knows to be unsent.
//! Invariants: at most two members per partition are remembered; all that are remembered leave when it is dropped.
//! Source: docs/design/gateway.md#queues, ADR-0060.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use api::Problem;
use api::metadata::TopicView;
use api::queue::{Acquire, Acquired, QueueCommand, QueueReply, Verdict};
use model::ids::{PartitionId, TopicId};
use model::offset::LeaderEpoch;
use tokio::sync::watch;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::timeout;

use super::receipt::{Receipt, Worker};
use super::settling::settle_all;
use super::{key_in, send, send_all};
use crate::ask::Ask;
use crate::cores::Cores;

/// How long an `Acquire` may take before its partition counts as stalled.
pub(super) const STALL_TIME: Duration = Duration::from_millis(250);

type Asking = JoinHandle<Result<QueueReply, Problem>>;

/// The locks of one client.
pub(crate) struct Holds {
    /// They have every right, because the client may have lost its own.
    cores: Rc<Cores>,
    held: Held,
}

#[derive(Default)]
struct Held {
    queue: Option<(TopicId, String)>,
    /// The members that have had records. The newest is last.
    members: BTreeMap<PartitionId, Vec<(Option<LeaderEpoch>, Worker)>>,
    /// The member of the last `Acquire`, if it has had no record before.
    unused: Option<(PartitionId, Option<LeaderEpoch>, Worker)>,
    /// It outlives the client, so that its locks become known.
    asking: Option<(PartitionId, Worker, Asking)>,
    unsent: Vec<Receipt>,
    verdicts: Option<watch::Sender<()>>,
}

impl Holds {
    pub(super) fn new(cores: Rc<Cores>) -> Self {
        let held = Held::default();
        Self { cores, held }
    }

    /// Makes the release wait until this channel has no receiver. Each stands for verdicts on their way.
    pub(crate) fn release_after(&mut self, verdicts: watch::Sender<()>) {
        self.held.verdicts = Some(verdicts);
    }

    /// The client has been sent all records so far.
    pub(crate) fn note_sent(&mut self) {
        self.held.unsent.clear();
    }

    /// Leaves the records with the client until their locks end.
    pub(super) fn forget(&mut self) {
        self.held = Held::default();
    }

    /// The member for the next `Acquire`.
    ///
    /// A new leader may give an offset and a delivery count out again, so it gets a new member, and old receipts stay void.
    pub(super) fn worker(
        &mut self,
        topic: &TopicView,
        partition: PartitionId,
        group: &str,
    ) -> Result<Worker, Problem> {
        let held = &mut self.held;
        if held.queue.as_ref().is_none_or(|(id, _)| *id != topic.id) {
            // The locks of a deleted topic have gone with it.
            (held.queue, held.members) = (Some((topic.id, group.to_owned())), BTreeMap::new());
        }
        let view = topic.partitions.get(partition.get() as usize);
        let epoch = view.map(|view| view.leader_epoch);
        let newest = held.members.get(&partition).and_then(|all| all.last());
        held.unused = None;
        if let Some((_, worker)) = newest.filter(|(own, _)| *own == epoch) {
            return Ok(*worker);
        }
        let worker = Worker::draw()?;
        held.unused = Some((partition, epoch, worker));
        Ok(worker)
    }

    /// Sends an `Acquire`.
    pub(super) fn send(&mut self, cores: &Rc<Cores>, worker: Worker, acquire: Acquire) {
        let (cores, partition) = (Rc::clone(cores), acquire.queue.partition);
        let asking = spawn_local(async move { send(&cores, QueueCommand::Acquire(acquire)).await });
        self.held.asking = Some((partition, worker, asking));
    }

    /// Waits for its reply. The wait may be broken off and repeated.
    pub(super) async fn reply(&mut self) -> Result<Acquired, Problem> {
        self.held.reply().await
    }

    /// Releases what an `Acquire` without an answer may have locked, unless the client has other records of that member.
    pub(super) fn leave_unused(&mut self) {
        let held = Held {
            queue: self.held.queue.clone(),
            unused: self.held.unused.take(),
            ..Held::default()
        };
        spawn_local(held.release(Rc::clone(&self.cores)));
    }

    /// These records get a verdict from the take itself.
    pub(super) fn disown(&mut self, verdicts: &BTreeMap<Receipt, Verdict>) {
        self.held.unsent.retain(|one| !verdicts.contains_key(one));
    }
}

impl Drop for Holds {
    fn drop(&mut self) {
        let held = std::mem::take(&mut self.held);
        if held.queue.is_some() {
            spawn_local(held.release(Rc::clone(&self.cores)));
        }
    }
}

impl Held {
    async fn reply(&mut self) -> Result<Acquired, Problem> {
        let (partition, worker, asking) = self.asking.as_mut().ok_or_else(Ask::no_answer)?;
        let (partition, worker, reply) = (*partition, *worker, asking.await);
        self.asking = None;
        let QueueReply::Acquired(Ok(acquired)) = reply.map_err(|_| Ask::no_answer())?? else {
            return Err(Ask::no_answer());
        };
        let unused = self.unused.take().filter(|_| !acquired.ranges.is_empty());
        if let Some((partition, epoch, worker)) = unused {
            // The metadata may be late, so the member before may hold records of this leader too.
            let members = self.members.entry(partition).or_default();
            members.drain(..members.len().saturating_sub(1));
            members.push((epoch, worker));
        }
        self.unsent
            .extend(Receipt::all(worker, partition, &acquired));
        Ok(acquired)
    }

    /// If a step fails, the locks end by themselves.
    async fn release(mut self, cores: Rc<Cores>) {
        let Some((topic, group)) = self.queue.take() else {
            return;
        };
        if let Some(verdicts) = &self.verdicts {
            verdicts.closed().await;
        }
        // A stalled partition must not keep the records of the others. A verdict takes effect before it is durable.
        drop(timeout(STALL_TIME, self.reply()).await);
        let unsent = self.unsent.iter().map(|one| (*one, Verdict::Unsent));
        let giving_back = settle_all(&cores, (topic, &group), unsent.collect());
        drop(timeout(STALL_TIME, giving_back).await);
        let used = self.members.iter().flat_map(|(partition, members)| {
            members.iter().map(|(_, worker)| (*partition, *worker))
        });
        let unused = self
            .unused
            .map(|(partition, _, worker)| (partition, worker));
        let leaves = used
            .chain(unused)
            .map(|(partition, worker)| QueueCommand::Leave {
                queue: key_in(topic, partition, &group),
                member: worker.member(),
            });
        send_all(&cores, leaves.collect()).await;
    }
}
