//! Elections that compare logs.
//!
//! Owns: collecting log summaries for partitions without a leader, and the choice among them.
//! Never: accepts a loss on its own, except for a topic in memory.
//! Invariants: a summary counts only for the process that gave it and the record for which it was requested.
//! Source: docs/design/controller.md#elections, KIP-966.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::ids::{BrokerId, TopicPartition};
use model::offset::Offset;
use model::time::Instant;

use super::context::Context;
use super::message::{Message, Summaries};
use super::{Action, Note, RETRY_INTERVAL};
use crate::metadata::{
    Damage, Election, ElectionKind, Image, PartitionState, REQUESTS_MAX, ReplicaCommand,
};
use crate::ports::ReplicaLog;

/// How long an election waits for an absent candidate, whose log may be the only complete one.
pub const ABSENCE_MAX: Duration = Duration::from_secs(10);

/// The summaries of one partition.
#[derive(Debug)]
struct Ballot {
    partition_epoch: u32,
    /// When the first candidate was active.
    opened: Instant,
    /// Answers to earlier tickets describe an earlier state.
    ticket_min: u64,
    logs: Vec<ReplicaLog>,
    /// The ballot was counted, and is repeated at this time if the partition still has no leader.
    repeat_at: Instant,
    has_warned: bool,
}

#[derive(Debug, Default)]
pub(super) struct Elections {
    ballots: BTreeMap<TopicPartition, Ballot>,
}

/// The replica with the longest log among `candidates`. An intact one wins a tie, and then the preferred one.
#[must_use]
pub fn longest<'a>(
    state: &PartitionState,
    logs: &'a [ReplicaLog],
    candidates: &[BrokerId],
) -> Option<&'a ReplicaLog> {
    debug_assert!(
        candidates.iter().all(|one| state.replicas.contains(one)),
        "candidates are replicas"
    );
    logs.iter()
        .filter(|one| candidates.contains(&one.broker))
        .max_by_key(|one| {
            let rank = state
                .replicas
                .iter()
                .position(|replica| *replica == one.broker);
            // The floor comes first, because a log that retention has emptied has no last epoch.
            let is_complete = !is_below_a_floor(state, logs, one);
            (
                is_complete,
                one.log.last_epoch,
                one.log.end,
                one.log.damage.is_none(),
                Reverse(rank),
            )
        })
}

/// The offset below which a replica knows all records to be committed.
#[must_use]
pub fn committed(state: &PartitionState, logs: &[ReplicaLog]) -> Offset {
    // A floor from before an unclean election may cover records that were given up.
    let valid = logs
        .iter()
        .filter(|one| one.log.last_epoch >= state.unclean_since);
    valid.map(|one| one.log.floor).max().unwrap_or_default()
}

fn is_below_a_floor(state: &PartitionState, logs: &[ReplicaLog], one: &ReplicaLog) -> bool {
    one.log.end < committed(state, logs)
}

fn is_lossy(state: &PartitionState, logs: &[ReplicaLog], one: &ReplicaLog) -> bool {
    one.log.damage == Some(Damage::Lossy) || is_below_a_floor(state, logs, one)
}

/// Whether a topic in memory has no eligible replica left. A member whose summary proves a loss does not count.
fn is_memory_lost(
    image: &Image,
    tp: TopicPartition,
    state: &PartitionState,
    logs: &[ReplicaLog],
) -> bool {
    let has_lost = |broker: &BrokerId| {
        logs.iter()
            .any(|one| one.broker == *broker && is_lossy(state, logs, one))
    };
    state.elr.iter().all(has_lost) && is_in_memory(image, tp, state)
}

impl Elections {
    /// Opens a ballot for each partition that needs one, and closes the others.
    pub(super) fn scan(&mut self, context: &mut Context) {
        let mut old = std::mem::take(&mut self.ballots);
        let ticket_min = context.next_ticket();
        let image = &context.image;
        for (tp, state) in image
            .partitions()
            .filter(|(tp, state)| needs_ballot(image, *tp, state))
        {
            let ballot = match old.remove(&tp) {
                Some(ballot) if ballot.partition_epoch == state.partition_epoch => ballot,
                Some(_) | None => Ballot {
                    partition_epoch: state.partition_epoch,
                    opened: context.now,
                    ticket_min,
                    logs: Vec::new(),
                    repeat_at: context.now,
                    has_warned: false,
                },
            };
            debug_assert!(
                ballot.ticket_min <= ticket_min,
                "a ballot accepts the answers to later requests"
            );
            self.ballots.insert(tp, ballot);
        }
    }

    /// An absent candidate had no chance to answer while the controller stood still.
    pub(super) fn excuse_pause(&mut self, pause: Duration) {
        for ballot in self.ballots.values_mut() {
            ballot.opened = ballot.opened.after(pause);
        }
    }

    /// Counts the ballots that have waited long enough, and asks for the missing summaries.
    pub(super) fn beat(&mut self, context: &mut Context) {
        self.count(context, self.ballots.keys().copied().collect());
        debug_assert_eq!(
            context.quorum.leader,
            Some(context.own.broker),
            "only the controller holds ballots"
        );
        let mut missing: BTreeMap<BrokerId, Vec<TopicPartition>> = BTreeMap::new();
        for (tp, ballot) in self
            .ballots
            .iter()
            .filter(|(_, ballot)| ballot.repeat_at <= context.now)
        {
            let replicas = context
                .image
                .partition(*tp)
                .into_iter()
                .flat_map(|state| &state.replicas);
            for broker in
                replicas.filter(|one| context.image.is_active(**one) && !ballot.has(**one))
            {
                missing.entry(*broker).or_default().push(*tp);
            }
        }
        for (broker, partitions) in missing {
            for chunk in partitions.chunks(REQUESTS_MAX) {
                let ticket = context.next_ticket();
                context.send(broker, Message::Summarize(ticket, chunk.to_vec()));
            }
        }
    }

    pub(super) fn handle_summaries(
        &mut self,
        context: &mut Context,
        broker: BrokerId,
        summaries: &Summaries,
    ) {
        let ticket_end = context.next_ticket();
        for log in &summaries.logs {
            if let Some(ballot) = self.ballots.get_mut(&log.tp)
                && (ballot.ticket_min..ticket_end).contains(&summaries.ticket)
            {
                ballot.logs.retain(|one| one.broker != broker);
                ballot.logs.push(ReplicaLog {
                    broker,
                    epoch: summaries.epoch,
                    log: *log,
                });
            }
        }
        self.count(context, summaries.logs.iter().map(|log| log.tp).collect());
    }

    fn count(&mut self, context: &mut Context, partitions: Vec<TopicPartition>) {
        let decided = partitions
            .into_iter()
            .filter_map(|tp| self.ballots.get_mut(&tp)?.count(context, tp));
        let elections: Vec<Election> = decided.collect();
        for chunk in elections.chunks(REQUESTS_MAX) {
            context.propose(ReplicaCommand::Elect(chunk.to_vec()));
        }
    }
}

impl Ballot {
    fn has(&self, broker: BrokerId) -> bool {
        self.logs.iter().any(|one| one.broker == broker)
    }

    fn count(&mut self, context: &mut Context, tp: TopicPartition) -> Option<Election> {
        let image = Arc::clone(&context.image);
        let state = image
            .partition(tp)
            .filter(|state| state.partition_epoch == self.partition_epoch)?;
        debug_assert!(
            state.leader.is_none(),
            "an election raises the partition epoch"
        );
        self.logs.retain(|one| {
            image
                .broker(one.broker)
                .is_some_and(|now| now.is_active() && now.registered_at == one.epoch)
        });
        debug_assert!(
            self.logs.iter().enumerate().all(|(at, one)| self.logs[..at]
                .iter()
                .all(|other| other.broker != one.broker)),
            "a replica has one summary"
        );
        debug_assert!(
            self.opened <= context.now,
            "the wait for an absent candidate has begun"
        );
        debug_assert!(
            self.repeat_at <= self.opened.after(RETRY_INTERVAL),
            "a repetition asks again before its wait ends"
        );
        let is_lost = is_memory_lost(&image, tp, state, &self.logs);
        let is_awaited =
            |broker: &BrokerId| is_lost || state.elr.contains(broker) || image.is_fit(*broker, tp);
        let is_complete = state
            .replicas
            .iter()
            .all(|broker| self.has(*broker) || !is_awaited(broker));
        // After a recovery the candidates may lack committed records, so none stands in for another.
        let is_patient = context.now.since(self.opened) < ABSENCE_MAX
            || image.awaits_first_election(state)
            || state.elr.iter().any(|one| image.awaits_survivor(*one));
        if self.logs.is_empty() || (!is_complete && is_patient) {
            return None;
        }
        // A repetition collects all summaries again, and waits for them like the first round.
        let logs = std::mem::take(&mut self.logs);
        self.ticket_min = context.next_ticket();
        self.repeat_at = context.now.after(RETRY_INTERVAL);
        self.opened = context.now;
        let election = choose(&image, tp, state, &logs);
        debug_assert!(
            election.is_none_or(|one| image.is_active(one.leader)),
            "only an active broker is proposed"
        );
        let topic = image.topic(tp.topic).map_or("", |topic| &topic.name);
        let name = || format!("{topic}/{}", tp.partition);
        let note = match election {
            None => Note::NoCompleteLog(name()),
            Some(Election {
                kind: ElectionKind::Unclean,
                leader,
                ..
            }) => Note::MemoryLost(name(), leader),
            Some(_) => return election,
        };
        if !std::mem::replace(&mut self.has_warned, true) {
            context.act(Action::Log(note));
        }
        election
    }
}

fn choose(
    image: &Image,
    tp: TopicPartition,
    state: &PartitionState,
    logs: &[ReplicaLog],
) -> Option<Election> {
    debug_assert!(
        logs.iter().all(|one| one.log.tp == tp),
        "a ballot is about one partition"
    );
    debug_assert!(
        state.leader.is_none(),
        "a comparison never deposes a leader"
    );
    debug_assert!(
        !logs.is_empty(),
        "the lack of a complete log is reported only after a comparison"
    );
    let (best, kind) = if is_memory_lost(image, tp, state, logs) {
        (
            longest(state, logs, &state.replicas)?,
            ElectionKind::Unclean,
        )
    } else {
        let whole = logs.iter().filter(|one| !is_lossy(state, logs, one));
        let eligible: Vec<_> = whole
            .map(|one| one.broker)
            .filter(|broker| state.elr.contains(broker))
            .collect();
        cross_check(state, logs, longest(state, logs, &eligible)?)?
    };
    debug_assert!(
        kind != ElectionKind::Compared || state.elr.contains(&best.broker),
        "only an eligible replica wins a comparison"
    );
    Some(Election {
        tp,
        partition_epoch: state.partition_epoch,
        leader: best.broker,
        epoch: best.epoch,
        kind,
    })
}

/// While a candidate is absent, the best one may be the only one, and its disk may have lost writes without a trace. The
/// replicas outside the ELR then stand in for the absent one.
fn cross_check<'a>(
    state: &PartitionState,
    logs: &'a [ReplicaLog],
    best: &'a ReplicaLog,
) -> Option<(&'a ReplicaLog, ElectionKind)> {
    debug_assert!(
        state.elr.contains(&best.broker),
        "the best log is a candidate's"
    );
    let has_answered = |broker: &BrokerId| logs.iter().any(|one| one.broker == *broker);
    if state.elr.iter().all(has_answered) {
        return Some((best, ElectionKind::Compared));
    }
    if 2 * logs.len() < state.replicas.len() {
        return None;
    }
    let reach = |one: &&ReplicaLog| (best.log.last_epoch.and(one.log.last_epoch), one.log.end);
    let intact = logs.iter().filter(|one| one.log.damage.is_none());
    let Some(longer) = intact
        .filter(|one| reach(one) > reach(&best))
        .max_by_key(reach)
    else {
        return Some((best, ElectionKind::Compared));
    };
    debug_assert_ne!(longer.broker, best.broker, "a replica gives one summary");
    // Only a log of the same epoch is certain to contain the candidate's. Otherwise either may lack committed records.
    let is_same_epoch =
        best.log.last_epoch.is_some() && longer.log.last_epoch == best.log.last_epoch;
    (is_same_epoch || best.log.end == Offset::ZERO).then_some((longer, ElectionKind::Longer))
}

fn is_in_memory(image: &Image, tp: TopicPartition, state: &PartitionState) -> bool {
    state.replicas.iter().all(|broker| {
        image
            .topic(tp.topic)
            .zip(image.broker(*broker))
            .is_some_and(|(topic, broker)| image.is_in_memory(topic, broker))
    })
}

fn needs_ballot(image: &Image, tp: TopicPartition, state: &PartitionState) -> bool {
    state.leader.is_none()
        && candidates(state)
            .iter()
            .any(|broker| image.is_active(*broker))
        && (!state.elr.is_empty() || is_in_memory(image, tp, state))
}

fn candidates(state: &PartitionState) -> &[BrokerId] {
    debug_assert!(state.isr.is_empty(), "an in-sync replica would lead");
    if state.elr.is_empty() {
        &state.replicas
    } else {
        &state.elr
    }
}
