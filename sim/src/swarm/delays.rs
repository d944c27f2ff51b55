//! The delayed records of a run: who writes, cancels, lists and deletes them, and what must be true at the end.
//!
//! Owns: the choice of these clients, and the check of each answer to the clerk.
//! Never: draws from the run's own stream before it has chosen the topic, so the other seeds keep their meaning.
//! Invariants: an answer is judged after the ground truth has seen the round that gave it.
//! Source: docs/design/testing.md#checked-properties (S36, L10).

use api::delay::{DelayCommand, DelayError, DelayWish, Waitlist};
use api::metadata::TopicKey;
use api::partition::DeleteRecords;
use api::{PartitionCommand, PartitionReply, Reply, Ticket};
use model::ids::PartitionId;
use model::limits::delay::LISTED_MAX;
use model::offset::{LeaderEpoch, Offset};
use model::prng::Prng;

use super::fleet::Fleet;
use super::notes::Rare;
use super::plan::{index, pick};
use super::run::Run;
use super::truth::{Delays, LATER};
use super::workload::Role;
use crate::reminder::DELAY_MS_MAX;
use crate::transactor::Transactor;

/// The longest delay on the slowest clock, and a few retries.
const PUBLICATION_MS: u64 = 20_000;

/// A list or a cancellation without an answer.
#[derive(Debug)]
pub(super) struct Question {
    wish: DelayWish,
    /// The term of the leader, if the question went straight to it. A deposed leader may know less.
    term: Option<(usize, LeaderEpoch)>,
    /// The last stable offset before the question.
    stable: u64,
}

/// The clients of a seed besides the writer and the consumer. The topic is added to `topics`.
pub(super) fn hire(seed: u64, topics: &mut Vec<&'static str>) -> Vec<Role> {
    let prng = &mut Prng::new(seed ^ u64::from_be_bytes(*b"delaying"));
    if !prng.chance(1, 4) {
        return Vec::new();
    }
    topics.push(LATER);
    let transactor = prng.chance(1, 3).then(|| Transactor::new(2, LATER, 1));
    let transactor = transactor.map(Role::Transactor);
    transactor.into_iter().chain([Role::Clerk]).collect()
}

impl Fleet {
    /// One turn of the clerk, an operator who speaks through the gateway of any node.
    pub(super) fn ask_about_delays(&mut self) -> Option<()> {
        let has_queue = self.queued.contains(&LATER);
        let (partition, prng) = (self.truth.find(LATER, 0)?, &mut self.net.prng);
        let (committed, term) = (partition.committed(), partition.term());
        let term = term.filter(|_| prng.chance(1, 2));
        let node = term.map_or(index(prng, self.machines.len()), |(leader, _)| leader);
        let stable = partition.history.first_undecided().unwrap_or(committed);
        let delays = partition.history.delays.as_mut()?;
        let (topic, partition) = (TopicKey::Name(LATER.to_owned()), PartitionId::new(0));
        let near_end = (committed + 3).saturating_sub(prng.below(12));
        let wish = match prng.below(8) {
            0 => DelayWish::List(LISTED_MAX),
            1 => DelayWish::Cancel(Offset::new(near_end)),
            2 | 3 => {
                // Most schedules must live long enough to meet an election.
                let mut is_spared = |offset| delays.is_schedule(offset) && prng.chance(7, 8);
                let open: Vec<_> = delays.open().filter(|(at, _)| !is_spared(*at)).collect();
                DelayWish::Cancel(Offset::new(open.get(index(prng, open.len()))?.0))
            }
            // A queue must lose nothing, so only retention deletes beside one.
            4 | 5 if !has_queue => {
                // A log that starts at its checkpoint tells a new leader the least.
                let before = pick(prng, &[delays.checkpoint().unwrap_or(0), near_end]);
                let before = Some(Offset::new(before));
                let deletion = DeleteRecords {
                    topic,
                    partition,
                    before,
                };
                self.submit_as_guest(node, PartitionCommand::DeleteRecords(deletion).into());
                return Some(());
            }
            _ => return None,
        };
        if let DelayWish::Cancel(offset) = wish {
            *delays.tries.entry(offset.get()).or_default() += 1;
        }
        let command = PartitionCommand::Delay(DelayCommand {
            topic,
            partition,
            wish,
        });
        let ticket = self.submit_as_guest(node, command.into());
        self.questions
            .insert(ticket, Question { wish, term, stable });
        Some(())
    }

    /// Judges the answer to the clerk that a node has given.
    pub(super) fn judge_answer(
        &mut self,
        node: usize,
        ticket: Ticket,
        reply: &Reply,
    ) -> Option<()> {
        let question = self.questions.remove(&ticket)?;
        let latest_ms = self.net.events.now().wall.as_millis() + self.skew_ms.end();
        let partition = self.truth.find(LATER, 0)?;
        let is_current = question.term.is_some() && question.term == partition.term();
        let known = if is_current { question.stable } else { 0 };
        let delays = partition.history.delays.as_ref()?;
        let judged = match (question.wish, reply) {
            (DelayWish::Cancel(offset), Reply::Partition(PartitionReply::Cancelled(result))) => {
                if result.is_ok() {
                    self.notes.reach(Rare::Cancelled, node);
                }
                judge_cancellation(delays, (offset.get(), result), (known, latest_ms))
            }
            (DelayWish::List(_), Reply::Partition(PartitionReply::Waiting(list))) => list
                .as_ref()
                .map_or(Ok(()), |list| judge_list(delays, list, (known, latest_ms))),
            _ => Err("S36 an answer does not fit its question"),
        };
        let details = format_args!("{question:?} gets {reply:?} in {partition}");
        judged
            .err()
            .map(|property| self.notes.fail(property, details))
    }
}

/// The node knew every record below `known`, and no clock has passed `latest_ms`.
fn judge_cancellation(
    delays: &Delays,
    (offset, result): (u64, &Result<(), DelayError>),
    (known, latest_ms): (u64, i64),
) -> Result<(), &'static str> {
    let is_first = delays.tries.get(&offset) == Some(&1);
    let mut open = delays.open().filter(|(at, _)| *at < known && is_first);
    match (result, open.find(|(at, _)| *at == offset)) {
        (Ok(()), _) if !delays.is_cancelled(offset) => {
            Err("S36 a cancellation is confirmed before it is committed")
        }
        (Err(DelayError::NotWaiting(_)), Some(_)) => Err("S36 a record that waits is not found"),
        (Err(DelayError::TooLate(_)), Some((_, due_ms))) if due_ms > latest_ms => {
            Err("S36 a cancellation is too late before the due time")
        }
        _ => Ok(()),
    }
}

fn judge_list(
    delays: &Delays,
    list: &Waitlist,
    (known, latest_ms): (u64, i64),
) -> Result<(), &'static str> {
    let is_listed = |offset| list.first.iter().any(|one| one.offset.get() == offset);
    // A copy or a cancellation may be on its way.
    let mut owed = delays.open().filter(|(offset, due_ms)| {
        *offset < known
            && !delays.tries.contains_key(offset)
            && (*due_ms > latest_ms || delays.is_schedule(*offset))
    });
    match owed.all(|(offset, _)| is_listed(offset)) {
        true => Ok(()),
        false => Err("S36 a list lacks a record that waits"),
    }
}

impl Run {
    /// Waits for the copies that are due on every clock. A record may rightly wait for years if a clock has jumped.
    pub(super) fn await_delays(&mut self) -> Result<(), String> {
        let skew_ms = &self.fleet.skew_ms;
        let earliest_ms = self.fleet.net.events.now().wall.as_millis() + skew_ms.start();
        // Without a jump, this covers every record.
        let horizon_ms = earliest_ms + DELAY_MS_MAX + (skew_ms.end() - skew_ms.start()).min(2_000);
        self.expect(
            "L10 a delayed record is not published",
            PUBLICATION_MS,
            |run| {
                let partition = run.fleet.truth.find(LATER, 0)?;
                let delays = partition.history.delays.as_ref()?;
                run.fleet.notes.reached.extend(&delays.reached);
                let (offset, _) = delays.open().find(|(offset, due_ms)| {
                    *due_ms
                        <= if delays.is_schedule(*offset) {
                            earliest_ms
                        } else {
                            horizon_ms
                        }
                })?;
                Some(format!("{offset} of {partition}"))
            },
        )
    }
}
