//! Times the detection of a fault, the failover and the recovery.
//!
//! Owns: what these three words mean.
//! Never: runs on a broker that suffers from the fault, because its metadata may be old; writes a record.
//! Invariants: the cluster is compared with its state before the fault, so older problems do not count.
//! Source: docs/game-day.md#times.

use std::rc::Rc;
use std::time::Duration;

use api::audit::AUDIT_TOPIC;
use api::metadata::TopicKey;
use api::partition::{Isolation, ListOffset, OffsetQuery};
use api::replication::{ReplicationView, Standing, Weakness};
use api::{PartitionCommand, PartitionReply, Reply};
use futures_util::future::join_all;
use model::ids::{BrokerId, PartitionId, TopicId, TopicPartition};
use tokio::time::timeout;

use super::ledger::{Plan, Run, Stage, Times};
use super::{share_with, spread};
use crate::desk::Desk;
use crate::replication::watch;

/// The longest time between two looks. New metadata causes one at once.
const PAUSE: Duration = Duration::from_millis(50);
/// Partitions of the brokers that are hit whose leaders are asked.
const PROBES_MAX: usize = 16;
/// The wait for their answers in one look.
const PROBE_TIME_MAX: Duration = Duration::from_millis(500);
/// A recovery counts once it has held for this long. A fault that ends just before its detection still has an effect.
const STEADY_MS: u32 = 1_000;

/// What the metadata shows of a fault.
#[derive(Clone, Debug, Default)]
struct Harm {
    /// The brokers that are hit, and fenced or stalled.
    out: Vec<BrokerId>,
    /// The partitions in which one that is hit is not in sync.
    weakened: usize,
    /// The partitions that refuse `acks=all`.
    stranded: usize,
}

impl Harm {
    fn of(view: &ReplicationView, plan: &Plan) -> Self {
        let out = view
            .nodes
            .iter()
            .filter(|node| node.standing != Standing::Active || node.unfit_cores > 0);
        let out = out.map(|node| node.endpoint.id);
        let weakened = view.weak.iter().filter(|one| {
            plan.hit()
                .any(|id| one.view.replicas.contains(&id) && !one.view.isr.contains(&id))
        });
        let stranded = view
            .weak
            .iter()
            .filter(|one| one.weakness <= Weakness::BelowMinimum);
        Self {
            out: out.filter(|id| plan.hit().any(|hit| hit == *id)).collect(),
            weakened: weakened.count(),
            stranded: stranded.count(),
        }
    }

    const fn exceeds(&self, before: &Self) -> bool {
        !self.out.is_empty() || self.weakened > before.weakened || self.stranded > before.stranded
    }
}

struct Stopwatch {
    desk: Rc<Desk>,
    plan: Plan,
    before: Harm,
    probes: Vec<(TopicId, PartitionId)>,
    seen: Times,
    whole_since: Option<u32>,
}

/// Times a fault until it is over.
pub(super) async fn time(desk: Rc<Desk>, plan: Plan) {
    let mut catalogues = desk.state.catalogues();
    let mut stopwatch = Stopwatch {
        before: watch::view(&desk)
            .map(|view| Harm::of(&view, &plan))
            .unwrap_or_default(),
        probes: led_by(&desk, &plan),
        seen: Times::default(),
        whole_since: None,
        desk,
        plan,
    };
    while Box::pin(stopwatch.look()).await.is_some() {
        drop(timeout(PAUSE, catalogues.changed()).await);
    }
}

fn led_by(desk: &Desk, plan: &Plan) -> Vec<(TopicId, PartitionId)> {
    let mut topics = desk.topics();
    // The audit log does not fail over, and the users' topics matter most.
    topics.retain(|topic| topic.name != AUDIT_TOPIC);
    topics.sort_by_key(|topic| topic.is_internal);
    let all = topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|one| (topic.id, one)));
    let led = all.filter(|(_, one)| plan.hit().any(|id| one.leader == Some(id)));
    led.map(|(topic, one)| (topic, one.partition))
        .take(PROBES_MAX)
        .collect()
}

impl Stopwatch {
    /// Returns `None` when the fault is over.
    async fn look(&mut self) -> Option<()> {
        let stage = self
            .run()
            .filter(|run| run.is_open(self.desk.uptime_ms()))?
            .stage(self.desk.uptime_ms());
        let harm = Harm::of(&*watch::view(&self.desk)?, &self.plan);
        let is_harmed = harm.exceeds(&self.before);
        if is_harmed && self.seen.detected.is_none() {
            self.note(Times {
                detected: self.age(),
                ..self.seen
            });
        }
        if self.seen.detected.is_some()
            && self.seen.failed_over.is_none()
            && harm.stranded <= self.before.stranded
            && self.is_served(&harm).await
        {
            self.note(Times {
                failed_over: self.age(),
                ..self.seen
            });
        }
        if stage == Stage::Running || is_harmed {
            self.whole_since = None;
        } else if let Some(since) = self.whole_since {
            if self.age()? >= since.saturating_add(STEADY_MS) {
                self.note(Times {
                    recovered: Some(since),
                    ..self.seen
                });
            }
        } else if self.is_back().await {
            self.whole_since = self.age();
        }
        Some(())
    }

    fn run(&self) -> Option<Run> {
        self.desk.game.ledger.borrow().run(self.plan.id).cloned()
    }

    fn age(&self) -> Option<u32> {
        let age = self.run()?.age(self.desk.uptime_ms());
        Some(u32::try_from(age).unwrap_or(0))
    }

    fn note(&mut self, seen: Times) {
        self.seen = seen;
        self.desk.game.ledger.borrow_mut().note(self.plan.id, seen);
        spread(&self.desk);
    }

    /// Whether healthy leaders serve the probed partitions. A new leader names its newest offset only once its followers have caught up.
    async fn is_served(&self, harm: &Harm) -> bool {
        let (Ok(cores), Some(catalogue)) =
            (self.desk.cores_as_broker(), self.desk.state.catalogue())
        else {
            return false;
        };
        let probes = self.probes.iter().map(async |&(topic, partition)| {
            let leader = catalogue.owner(TopicPartition { topic, partition }, cores.shards());
            let Some((leader, _)) = leader else {
                // The topic was deleted. A partition without a leader counts as stranded.
                return true;
            };
            let command = PartitionCommand::ListOffset(ListOffset {
                topic: TopicKey::Id(topic),
                partition,
                leader_epoch: None,
                isolation: Isolation::ReadUncommitted,
                query: OffsetQuery::Latest,
            });
            !harm.out.contains(&leader)
                && matches!(
                    cores.ask_for(command, PROBE_TIME_MAX).await,
                    Ok(Reply::Partition(PartitionReply::Offset(Ok(_))))
                )
        });
        join_all(probes)
            .await
            .into_iter()
            .all(|is_served| is_served)
    }

    /// Whether there is a controller, and the brokers that were hit answer.
    async fn is_back(&self) -> bool {
        let answers = join_all(self.plan.hit().map(|id| share_with(&self.desk, id))).await;
        answers.into_iter().all(|has_answered| has_answered)
            && watch::pulse(&self.desk)
                .await
                .is_some_and(|pulse| pulse.controller.is_some())
    }
}
