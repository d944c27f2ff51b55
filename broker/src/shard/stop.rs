//! The orderly stop.
//!
//! Owns: its phases, and the handling of parked requests.
//! Never: reports before the store says that everything is durable.
//! Invariants: every command got its answer before `Stopped`.
//! Source: docs/design/recovery.md#verdicts (clean marker).

use std::time::Duration;

use api::error::{
    AppendError, DeleteRecordsError, GroupError, MetadataError, PartitionError, ReadError,
    TransactionError,
};
use api::{Command, Origin, PartitionReply, Reply, TopicCommand};
use model::time::Now;
use storage::LogId;

use super::{Due, Output, Shard};
use crate::partition::AppendTarget;
use crate::partition::fetch::empty;
use crate::partition::replicated::Replicated;

/// How long a core with a guard goes on after it was told to stop, so that the events of all cores reach the audit log.
const AUDIT_GRACE: Duration = Duration::from_millis(200);

model::transitions! {
    /// The phase of the stop.
    pub enum Phase {
        /// Serving.
        Running => [Stopping],
        /// Only work in flight is finished.
        Stopping => [Stopped],
        /// Everything is durable.
        Stopped => [],
    }
}

impl Shard {
    pub(super) fn handle_shutdown(&mut self, now: Now) {
        let Some(guard) = &self.guard else {
            return self.begin_stop(now);
        };
        guard.begin_stop();
        self.deadlines
            .insert(now.instant.after(AUDIT_GRACE), Due::Stop);
    }

    /// Appends that are in the log may still become durable; everything else is answered now.
    pub(super) fn begin_stop(&mut self, now: Now) {
        if self.phase != Phase::Running {
            return;
        }
        self.sign_chain(now);
        self.finish_queues(now);
        self.phase.become_next(Phase::Stopping);
        debug_assert!(
            !self.store.is_shut_down(),
            "the store stops after the shard"
        );
        for log in self.directory.logs() {
            self.finish_readers(log);
            self.end_delays(log, &PartitionError::NotLeader);
            self.end_keys(log, &PartitionError::NotLeader.into());
            self.end_views(log, &PartitionError::NotLeader);
            self.end_duplicates(now, log, &PartitionError::NotLeader);
        }
        self.stop_links(now);
        self.end_calls();
        self.cancel_waits();
        self.expire_all_proposals();
        self.refuse_producer_ids(&MetadataError::TimedOut);
        self.store.begin_shutdown(now);
    }

    /// Reports the stop once the store is done.
    #[cold]
    pub(super) fn settle_stop(&mut self, now: Now) {
        debug_assert_eq!(self.phase, Phase::Stopping, "a stop has begun");
        if self.store.is_shut_down() {
            for log in self.directory.logs() {
                self.abandon_writers(log);
            }
            // This follows the writes, so that commits in flight get their real outcome.
            self.abandon_coordinators(now);
            self.phase.become_next(Phase::Stopped);
            self.outputs.push_back(Output::Stopped);
        }
    }

    /// Answers a command that came too late: clients look for another broker.
    pub(super) fn refuse_stopping(&mut self, origin: Origin, command: Command) {
        debug_assert_ne!(
            self.phase,
            Phase::Running,
            "a running shard serves commands"
        );
        let gone = PartitionError::NotLeader;
        let late = MetadataError::TimedOut;
        let reply: Option<Reply> = match command {
            Command::Topic(command) => match uncharged(command) {
                // Clients treat an empty broker list as a failed cluster, and the known metadata is
                // still valid.
                TopicCommand::Describe { topics, .. } => {
                    return self.reply_metadata(origin, &topics);
                }
                command => command.refused(&late).map(Into::into),
            },
            command => command.refused(
                gone,
                late,
                GroupError::NotAvailable,
                TransactionError::NotAvailable,
            ),
        };
        if let Some(reply) = reply {
            self.reply(origin, reply);
        }
    }

    fn finish_readers(&mut self, log: LogId) {
        debug_assert_eq!(self.phase, Phase::Stopping, "no reader can park after this");
        let bounds = self.visible(log);
        let gone = || ReadError::Partition(PartitionError::NotLeader);
        let fetched = || bounds.as_ref().map(empty).ok_or_else(gone);
        while let Some((origin, waiter)) = self
            .directory
            .get_mut(log)
            .and_then(|one| one.waiters.pop_any_fetch())
        {
            if let Some(timer) = waiter.timer {
                let due = self.deadlines.cancel(timer);
                debug_assert_eq!(due, Due::Fetch(log, origin), "the timer is this fetch's");
            }
            self.reply_fetched(origin, fetched());
        }
        while let Some(waiter) = self
            .directory
            .get_mut(log)
            .and_then(|one| one.waiters.pop_lookup())
        {
            self.reply(waiter.origin, PartitionReply::Offset(Err(gone())));
        }
    }

    fn abandon_writers(&mut self, log: LogId) {
        debug_assert!(
            self.store.is_shut_down(),
            "an append is given up only when it cannot become durable"
        );
        while let Some(waiter) = self
            .directory
            .get_mut(log)
            .and_then(|one| one.waiters.pop_any_append())
        {
            match waiter.target {
                AppendTarget::Client { origin, .. } => {
                    self.reply(origin, PartitionReply::Appended(Err(AppendError::TimedOut)));
                }
                AppendTarget::Marker { origin, .. } => {
                    let stopped = Err(AppendError::TimedOut);
                    self.reply(origin, PartitionReply::TransactionEnded(stopped));
                }
                // Its client is answered when the host gives its partitions up.
                AppendTarget::Internal(_) => {}
            }
        }
        let producers = self
            .directory
            .replicated_mut(log)
            .map(Replicated::take_producers);
        for origin in producers.unwrap_or_default() {
            self.reply(origin, PartitionReply::Appended(Err(AppendError::TimedOut)));
        }
        while let Some(origin) = self
            .directory
            .get_mut(log)
            .and_then(|one| one.waiters.pop_any_deletion())
        {
            let error = DeleteRecordsError::Read(PartitionError::NotLeader.into());
            self.reply(origin, PartitionReply::RecordsDeleted(Err(error)));
        }
        debug_assert!(
            self.directory
                .get(log)
                .is_none_or(|one| one.waiters.is_empty()),
            "every waiter was answered"
        );
    }
}

/// The command without its quota wrapper.
fn uncharged(command: TopicCommand) -> TopicCommand {
    match command {
        TopicCommand::Charged { command, .. } => uncharged(*command),
        command => command,
    }
}
