//! What a shard tells the controller and the operator about its replicas.
//!
//! Owns: batches of requests, answers to the broker's session, the slow sweep over all replicas, and log lines.
//! Never: waits for the outcome of a request; only a newer record answers one.
//! Invariants: the work of a tick and the number of log lines are bounded.
//! Source: docs/design/replication.md#reports.

use std::collections::BTreeMap;

use model::ids::{BrokerId, TopicPartition};
use model::time::Now;
use storage::{Alarm, Health, LogId, SpaceLevel};

use super::{Output, Phase, Shard};
use crate::metadata::{
    Damage, MetadataCommand, PartitionChange, PartitionRequest, REQUESTS_MAX, ReplicaCommand,
};
use crate::peer::{PeerOutput, Severity};
use crate::ports::{CoreHealth, LogSummary, Notice, Proposal, Report, Wish};

/// Ticks between two steps of the sweep.
const SWEEP_TICKS: u8 = 10;

/// Replicas that one step of the sweep visits.
const SWEEP_REPLICAS: usize = 512;

/// Log lines of each severity between two steps. One fault can concern thousands of partitions.
const LINES_MAX: usize = 10;

/// The state of a shard's reporting.
#[derive(Debug, Default)]
pub(super) struct Reports {
    requests: Vec<PartitionRequest>,
    /// A request for summaries that waits for the end of a cut.
    summaries: Vec<(u64, Vec<TopicPartition>)>,
    pub(super) is_disk_stalled: bool,
    pub(super) is_disk_full: bool,
    ticks: u8,
    swept: Option<TopicPartition>,
    /// The lag of each follower in the running sweep, and in the last complete one.
    lag_so_far: BTreeMap<BrokerId, u64>,
    lag: BTreeMap<BrokerId, u64>,
    /// The same for the bytes that moves have to copy.
    backlog_so_far: u64,
    backlog: u64,
    lines: BTreeMap<Severity, usize>,
}

impl Reports {
    /// True during one tick per second.
    pub(super) const fn has_just_swept(&self) -> bool {
        self.ticks == 0
    }
}

impl Shard {
    pub(super) fn handle_notice(&mut self, now: Now, notice: Notice) {
        match notice {
            Notice::Attest => {
                let logs = self.store.logs().into_iter();
                let damaged = logs
                    .filter_map(|(log, tp)| Some((tp, damage(self.store.summary(log)?.health)?)));
                self.report(Report::Attested(damaged.collect()));
            }
            Notice::Registered(epoch) => {
                debug_assert!(
                    self.peers.epoch <= Some(epoch),
                    "registrations arrive in order"
                );
                self.peers.epoch = Some(epoch);
                if self.phase == Phase::Running {
                    self.sync_topics(now);
                }
            }
            Notice::Lease(until) => {
                self.peers.lease = until;
                if self.phase == Phase::Running {
                    // A block in reserve lets producers start while there is no quorum.
                    self.ask_for_producer_ids(now);
                }
            }
            Notice::Answer { id, answer } => self.handle_session_answer(now, id, *answer),
            Notice::Routes(routes) => self.routes = Some(routes),
            Notice::Down(broker, epoch) => self.suspect(now, broker, epoch),
            Notice::Probe => {
                let reports = &self.peers.reports;
                self.report(Report::Health(CoreHealth {
                    is_disk_stalled: reports.is_disk_stalled,
                    lag: reports.lag.clone().into_iter().collect(),
                    backlog_bytes: reports.backlog,
                }));
            }
            Notice::Summarize { ticket, partitions } => self.summarize(ticket, partitions),
        }
    }

    pub(super) fn handle_alarm(&mut self, alarm: Alarm) {
        match alarm {
            Alarm::Stalled { .. } => self.peers.reports.is_disk_stalled = true,
            Alarm::StallOver => self.peers.reports.is_disk_stalled = false,
            Alarm::Space { level, .. } => {
                self.peers.reports.is_disk_full = level == SpaceLevel::Full
            }
        }
        self.outputs.push_back(Output::Alarm(alarm));
    }

    fn summarize(&mut self, ticket: u64, partitions: Vec<TopicPartition>) {
        let mut logs = partitions.iter().filter_map(|tp| self.store.log_of(*tp));
        if logs.any(|log| self.store.is_cutting(log)) {
            return self.peers.reports.summaries.push((ticket, partitions));
        }
        let summary = |tp| {
            let stored = self
                .store
                .log_of(tp)
                .and_then(|log| self.store.summary(log));
            stored.map_or(LogSummary::empty(tp), |log| LogSummary {
                tp,
                last_epoch: log.last_epoch,
                end: log.durable_end,
                floor: log.floor,
                damage: damage(log.health),
            })
        };
        let logs = partitions.into_iter().map(summary).collect();
        self.report(Report::Summaries { ticket, logs });
    }

    fn report(&mut self, report: Report) {
        let (shard, wish) = (self.config.shard, Wish::Report(report));
        self.outputs
            .push_back(Output::Propose(Proposal { shard, id: 0, wish }));
    }

    /// Queues a change of a partition's record for the end of the round.
    pub(super) fn request_change(
        &mut self,
        tp: TopicPartition,
        (partition_epoch, change): (u32, PartitionChange),
    ) {
        debug_assert!(
            self.image
                .partition(tp)
                .is_some_and(|record| partition_epoch <= record.partition_epoch),
            "a request names a version that exists"
        );
        debug_assert!(self.peers.is_active, "the end of the round sends it");
        self.peers.reports.requests.push(PartitionRequest {
            tp,
            partition_epoch,
            change,
        });
    }

    pub(super) fn send_requests(&mut self) {
        let Some(epoch) = self.peers.epoch else {
            return;
        };
        for requests in std::mem::take(&mut self.peers.reports.requests).chunks(REQUESTS_MAX) {
            let wish = Wish::Change(MetadataCommand::Replica(ReplicaCommand::Alter {
                broker: self.config.broker.broker,
                epoch,
                requests: requests.to_vec(),
            }));
            let (shard, id) = (self.config.shard, self.proposals.next_id());
            self.outputs
                .push_back(Output::Propose(Proposal { shard, id, wish }));
        }
    }

    pub(super) fn tick_reports(&mut self) {
        for (ticket, partitions) in std::mem::take(&mut self.peers.reports.summaries) {
            self.summarize(ticket, partitions);
        }
        let reports = &mut self.peers.reports;
        reports.ticks = (reports.ticks + 1) % SWEEP_TICKS;
        if reports.ticks != 0 {
            return;
        }
        for (severity, count) in std::mem::take(&mut reports.lines) {
            if count > LINES_MAX {
                let text = format!(
                    "left out {} more lines about replication",
                    count - LINES_MAX
                );
                self.outputs
                    .push_back(Output::Peer(PeerOutput::Notice(severity, text)));
            }
        }
        let page = self.replicas_after(self.peers.reports.swept, SWEEP_REPLICAS);
        for (tp, log) in &page {
            self.sweep(*log);
            self.peers.reports.backlog_so_far += self.backlog_of(*tp, *log).unwrap_or(0);
        }
        let reports = &mut self.peers.reports;
        reports.swept = page.get(SWEEP_REPLICAS - 1).map(|(tp, _)| *tp);
        if reports.swept.is_none() {
            reports.lag = std::mem::take(&mut reports.lag_so_far);
            reports.backlog = std::mem::take(&mut reports.backlog_so_far);
        }
    }

    /// Looks at the state that changes without an event.
    fn sweep(&mut self, log: LogId) {
        if self.store.is_cutting(log) {
            return;
        }
        self.report_holes(log);
        self.queue_repair(log);
        if let Some(standby) = self.peers.standby.get_mut(&log) {
            standby.cleaned = self.store.cleaned_upto(log);
            self.schedule_ack(log);
        } else if let Some(replicated) = self.directory.replicated_mut(log) {
            let leader = &replicated.leader;
            for follower in leader.followers() {
                let lag = self
                    .peers
                    .reports
                    .lag_so_far
                    .entry(follower.broker)
                    .or_default();
                *lag = lag.saturating_add(leader.lag_of(follower));
            }
            replicated.cleaned = leader.cleaned(self.store.cleaned_upto(log));
            self.store.allow_purge(log, replicated.cleaned);
            self.send_marks(log);
        }
    }

    /// The bytes that the move of a led partition has to copy.
    fn backlog_of(&self, tp: TopicPartition, log: LogId) -> Option<u64> {
        let leader = &self.directory.replicated(log)?.leader;
        let record = self
            .image
            .partition(tp)
            .filter(|one| one.moving.is_some())?;
        let behind = leader.followers().iter().filter(|one| !one.is_in_sync);
        let awaited = behind.filter(|one| !record.removing.contains(&one.broker));
        awaited
            .map(|one| self.store.bytes_from(log, one.marks().stored))
            .sum()
    }

    /// Asks to correct the record if it is wrong about holes in this log.
    pub(super) fn report_holes(&mut self, log: LogId) -> Option<()> {
        let standby = self.peers.standby.get(&log).map(|one| one.tp);
        let tp = standby.or_else(|| Some(self.directory.get(log)?.tp))?;
        let record = self
            .image
            .partition(tp)
            .filter(|record| !record.is_unreplicated() || !record.holed.is_empty())?;
        let is_holed = self.store.summary(log)?.health.is_holed;
        if is_holed != record.holed.contains(&self.config.broker.broker) && self.is_registered() {
            let change = if is_holed {
                PartitionChange::Holed
            } else {
                PartitionChange::Repaired
            };
            self.request_change(tp, (record.partition_epoch, change));
        }
        Some(())
    }

    pub(super) fn notify_about(&mut self, tp: TopicPartition, severity: Severity, text: &str) {
        if let Some(topic) = self.image.topic(tp.topic) {
            self.notify(
                severity,
                format!("partition {}/{}: {text}", topic.name, tp.partition),
            );
        }
    }

    pub(super) fn notify(&mut self, severity: Severity, text: String) {
        debug_assert!(self.peers.is_active, "ticks renew the allowance of lines");
        let count = self.peers.reports.lines.entry(severity).or_default();
        *count += 1;
        if *count <= LINES_MAX {
            self.outputs
                .push_back(Output::Peer(PeerOutput::Notice(severity, text)));
        }
    }
}

fn damage(health: Health) -> Option<Damage> {
    let holed = health.is_holed.then_some(Damage::Holed);
    health.is_lossy.then_some(Damage::Lossy).or(holed)
}
