//! The state of all queues, for lists, metrics and alerts.
//!
//! Owns: the newest survey, and the losses that the history has seen.
//! Never: surveys for lists more than once a second, however many clients look.
//! Invariants: metrics cover only the partitions that this broker leads, so that a sum over brokers counts nothing twice.
//! Source: docs/design/gateway.md#queues.

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use api::Problem;
use api::metadata::{PartitionView, TopicKey};
use api::queue::{QueueCommand, QueueReply, QueueView};
use futures_util::future::join_all;
use model::ids::{PartitionId, TopicId};
use model::limits::http::{ANSWER_TIME_MAX, QUEUE_ASKS_MAX};
use model::meter::table;
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::stalls::Stalls;
use super::{MEMORY, Queue, send};
use crate::ask::Ask;
use crate::clock;
use crate::desk::Desk;
use crate::metrics::Listed;

/// How old a survey may be.
const AGE_MAX: Duration = Duration::from_secs(1);
/// How long metrics wait for a partition. A scrape has a second for all.
const SCRAPE_PATIENCE: Duration = Duration::from_millis(400);
/// Queues with metrics of their own; the others share one row.
const ROWS_MAX: usize = 2_000;
/// Queues with series in the history.
const SERIES_ROWS_MAX: usize = 32;
/// How long a loss keeps its alert firing.
const LOSS_TIME: Duration = Duration::from_secs(900);

type Figure = fn(&QueueView) -> u64;

/// All queues at one moment, in the order of their names.
#[derive(Debug)]
pub(crate) struct Survey {
    pub(crate) queues: Vec<Queue>,
    /// The topics with partitions that did not answer, and how many those are.
    silent: BTreeMap<TopicId, usize>,
    begun: Instant,
}

/// Records that retention took from the queue of one partition.
#[derive(Clone, Copy, Debug)]
struct Loss {
    total: u64,
    /// Those that were lost since the last quiet [`LOSS_TIME`].
    recent: u64,
    at: Instant,
}

type Losses = BTreeMap<(TopicId, PartitionId, String), Loss>;

/// What the gateway keeps about queues.
#[derive(Debug, Default)]
pub(crate) struct Queues {
    newest: Mutex<Option<Rc<Survey>>>,
    /// A survey that began before this is out of date.
    changed: Cell<Option<Instant>>,
    losses: RefCell<Losses>,
    /// The history has seen every partition, so the losses of a queue that it does not know are new.
    has_baseline: Cell<bool>,
    turn: Cell<u64>,
    pub(super) stalls: Stalls,
}

impl Queues {
    /// A survey of the cluster that is at most a second old.
    ///
    /// # Errors
    /// The cores do not answer.
    pub(crate) async fn fresh(&self, desk: &Desk) -> Result<Rc<Survey>, Problem> {
        let asked = clock::now();
        let mut newest = self.newest.lock().await;
        let is_fresh = |survey: &&Rc<Survey>| {
            asked < survey.begun + AGE_MAX && self.changed.get() < Some(survey.begun)
        };
        if let Some(survey) = newest.as_ref().filter(is_fresh) {
            return Ok(Rc::clone(survey));
        }
        let is_led = |partition: &PartitionView| partition.leader.is_some();
        let mut survey = survey(desk, is_led, ANSWER_TIME_MAX).await?;
        if let Some(before) = newest.as_ref() {
            survey.keep_silent(&before.queues);
        }
        Ok(Rc::clone(newest.insert(Rc::new(survey))))
    }

    /// Invalidates the newest survey.
    pub(crate) fn forget(&self) {
        self.changed.set(Some(clock::now()));
    }

    /// A number below `count`. It is scrambled, so that workers that take turns do not keep to one partition each.
    pub(super) fn next_turn(&self, count: usize) -> usize {
        let turn = self.turn.get().wrapping_add(0x9e37_79b9_7f4a_7c15);
        self.turn.set(turn);
        usize::try_from(((turn >> 32) * count as u64) >> 32).unwrap_or(0)
    }

    /// Values for the history, by series: of the queues with problems, and then of the longest.
    pub(crate) async fn series(&self, desk: &Desk) -> Vec<(String, u64)> {
        let Ok(survey) = self.fresh(desk).await else {
            return Vec::new();
        };
        let lost = self.note_losses(&survey);
        let held_up = |queue: &Queue, figure: Figure| {
            queue.sum(|view| {
                if view.hindrance.is_some() {
                    figure(view)
                } else {
                    0
                }
            })
        };
        let shown = survey.queues.iter().zip(lost);
        let shown = shown.filter(|(queue, _)| queue.group != MEMORY);
        let rows = shown.map(|(queue, lost)| {
            let values = [
                (
                    "stuck_dead_letters",
                    held_up(queue, |view| view.dead_letters_waiting),
                ),
                (
                    "blocked_partitions",
                    held_up(queue, |view| u64::from(view.dead_letters_waiting == 0))
                        + queue.unknown as u64,
                ),
                ("lost_records", lost),
                ("unfinished_records", queue.sum(|view| view.lag)),
            ];
            (values, &queue.name)
        });
        let mut rows: Vec<_> = rows.collect();
        rows.sort_by_key(|(values, _)| Reverse(*values));
        let named = rows
            .into_iter()
            .take(SERIES_ROWS_MAX)
            .flat_map(|(values, name)| {
                values.map(|(figure, value)| (format!("queues/{name}/{figure}"), value))
            });
        named.collect()
    }

    /// The recent losses of each queue. The counters are durable, so the first survey only gives a baseline.
    fn note_losses(&self, survey: &Survey) -> Vec<u64> {
        let (now, mut before) = (clock::now(), self.losses.take());
        let mut losses = Losses::new();
        let mut note = |queue: &Queue, (partition, view): &(PartitionId, QueueView)| {
            let (key, total) = (
                (queue.id, *partition, queue.group.clone()),
                view.counters.retention_lost,
            );
            let mut loss = before.remove(&key).unwrap_or(Loss {
                total: if self.has_baseline.get() { 0 } else { total },
                recent: 0,
                at: now,
            });
            if total > loss.total {
                (loss.recent, loss.at) = (loss.recent + (total - loss.total), now);
            } else if now - loss.at > LOSS_TIME {
                loss.recent = 0;
            }
            losses.insert(key, Loss { total, ..loss });
            loss.recent
        };
        let queues = survey.queues.iter();
        let lost = queues.map(|queue| queue.parts.iter().map(|part| note(queue, part)).sum());
        let lost = lost.collect();
        match survey.silent.is_empty() {
            true => self.has_baseline.set(true),
            false => losses.append(&mut before),
        }
        self.losses.replace(losses);
        lost
    }
}

impl Survey {
    /// Keeps the earlier queues that may live on in silent partitions. They would vanish without an alert.
    fn keep_silent(&mut self, before: &[Queue]) {
        let order = |one: &Queue, other: &Queue| {
            (&one.topic, &one.group).cmp(&(&other.topic, &other.group))
        };
        let is_missing =
            |old: &&Queue| self.queues.binary_search_by(|new| order(new, old)).is_err();
        let kept = before.iter().filter(is_missing).filter_map(|old| {
            Some(Queue {
                unknown: *self.silent.get(&old.id)?,
                name: old.name.clone(),
                topic: old.topic.clone(),
                group: old.group.clone(),
                id: old.id,
                parts: Vec::new(),
            })
        });
        let kept: Vec<Queue> = kept.collect();
        self.queues.extend(kept);
        self.queues.sort_by(order);
    }
}

async fn survey(
    desk: &Desk,
    is_asked: impl Fn(&PartitionView) -> bool,
    patience: Duration,
) -> Result<Survey, Problem> {
    let (cores, begun) = (desk.cores_as_broker()?, clock::now());
    let QueueReply::Topics(Ok(named)) = send(&cores, QueueCommand::Topics).await? else {
        return Err(Ask::no_answer());
    };
    let topics: Vec<_> = named
        .iter()
        .filter_map(|one| desk.topic(&one.name))
        .collect();
    let asked = topics.iter().flat_map(|topic| {
        let partitions = topic.partitions.iter().filter(|one| is_asked(one));
        partitions.map(move |one| (topic, one.partition))
    });
    let asked: Vec<_> = asked.collect();
    let commands = asked.iter().map(|(topic, partition)| QueueCommand::List {
        topic: TopicKey::Id(topic.id),
        partition: *partition,
    });
    let mut replies = Vec::new();
    for some in commands.collect::<Vec<_>>().chunks(QUEUE_ASKS_MAX) {
        let asks = some
            .iter()
            .map(|one| timeout(patience, send(&cores, one.clone())));
        replies.extend(join_all(asks).await);
    }
    let mut silent: BTreeMap<_, _> = topics
        .iter()
        .map(|one| (one.id, one.partitions.len()))
        .collect();
    let mut queues = BTreeMap::new();
    for ((topic, partition), reply) in asked.into_iter().zip(replies) {
        let Ok(Ok(QueueReply::Listed(Ok(views)))) = reply else {
            continue;
        };
        silent.entry(topic.id).and_modify(|count| *count -= 1);
        for view in views {
            let entry = queues.entry((&topic.name, view.group.clone()));
            let queue = entry.or_insert_with(|| Queue::new(topic, &view.group));
            queue.parts.push((partition, view));
        }
    }
    silent.retain(|_, count| *count > 0);
    let queues = queues.into_values().map(|queue| Queue {
        unknown: silent.get(&queue.id).copied().unwrap_or(0),
        ..queue
    });
    Ok(Survey {
        queues: queues.collect(),
        silent,
        begun,
    })
}

/// The metrics of the queues that the visitor may see.
pub(crate) async fn gauges(ask: &Ask) -> Vec<Listed> {
    let own = ask.desk.state.serving().map(|serving| serving.broker);
    let Ok(mut survey) = survey(
        &ask.desk,
        |partition| partition.leader == own,
        SCRAPE_PATIENCE,
    )
    .await
    else {
        return Vec::new();
    };
    survey
        .queues
        .retain(|queue| queue.group != MEMORY && queue.is_visible(ask));
    survey
        .queues
        .sort_by_cached_key(|queue| Reverse(queue.sum(|view| view.lag)));
    let figures: [(_, Figure); 5] = [
        (table::QUEUE_READY, |view| view.ready),
        (table::QUEUE_LOCKED, |view| view.locked),
        (table::QUEUE_BACKING_OFF, |view| view.backing_off),
        (table::QUEUE_LETTERS_WAITING, |view| {
            view.dead_letters_waiting
        }),
        (table::QUEUE_HELD_UP, |view| {
            u64::from(view.hindrance.is_some())
        }),
    ];
    let listed = figures.map(|(metric, figure)| {
        let mut values = BTreeMap::new();
        for (place, queue) in survey.queues.iter().enumerate() {
            let label = |name: &str| if place < ROWS_MAX { name } else { "(other)" }.to_owned();
            *values
                .entry(vec![label(&queue.group), label(&queue.topic)])
                .or_insert(0) += queue.sum(figure);
        }
        Listed { metric, values }
    });
    listed.into()
}

#[cfg(test)]
mod tests;
