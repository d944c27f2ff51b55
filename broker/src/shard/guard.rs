//! The shard's side of the guard: it carries out verdicts, sends events and counts, and changes
//! ACLs.
//!
//! Owns: the commands about ACLs; the walk that adds up stored bytes.
//! Never: decides a right; `security` does.
//! Invariants: the walk looks at a bounded number of partitions at a time, and runs only while stored bytes are limited.
//! Source: ADR-0022.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use api::access::Principal;
use api::acl::{Acl, AclFilter};
use api::audit::{AuditError, AuditEvent};
use api::error::MetadataError;
use api::{AclCommand, AclReply, AuditCommand, Caller, Command, Origin, QuotaCommand, Ticket};
use model::ids::{ShardId, TopicPartition};
use model::limits::guest::SURVEY_ROWS_MAX;
use model::time::Now;

use super::proposals::Pending;
use super::{Due, Output, Shard};
use crate::metadata::{MetadataCommand, TopicSpec, acls};
use crate::security::{Census, Guard, Verdict};

/// Entries that one request may create or delete, as in Kafka.
const CHANGES_MAX: usize = 10_000;
/// Comparisons of filters with entries in one request: about ten milliseconds.
const COMPARISONS_MAX: usize = 1_000_000;
/// How often stored bytes are added up. A user may write that long beyond the limit.
const WEIGH_EVERY: Duration = Duration::from_secs(1);
/// The pause between two pieces of that walk.
const WEIGH_PAUSE: Duration = Duration::from_millis(1);

/// The walk over the partitions of a shard that adds up the bytes of each creator.
#[derive(Debug, Default)]
pub(super) struct Weighing {
    is_due: bool,
    after: Option<TopicPartition>,
    bytes: BTreeMap<String, u64>,
}

impl Shard {
    /// The guard of this core; `None` if no listener has logins.
    #[must_use]
    pub fn guard(&self) -> Option<Rc<Guard>> {
        self.guard.clone()
    }

    /// Authorizes a command on the core of its caller, and returns the part that may go to the
    /// owner now. A refusal follows as [`Output::Reply`], and a change that waited for the audit
    /// log as [`Output::Ask`].
    pub fn guard_command(
        &mut self,
        now: Now,
        origin: Origin,
        guest: Option<Arc<Principal>>,
        command: Command,
    ) -> Option<Command> {
        match &self.guard {
            Some(guard) => self.carry_out_verdict(origin, guard.admit(now, origin, guest, command)),
            None => Some(command),
        }
    }

    /// Hands an event to the audit log, if there is one.
    pub fn audit(&self, now: Now, event: AuditEvent) {
        if let Some(guard) = &self.guard {
            guard.note(now, event);
        }
    }

    /// Sends the guard's pending audit entries and usage reports.
    pub(super) fn serve_guard(&mut self, now: Now) {
        let Some(guard) = self.guard() else { return };
        if let Some(entries) = guard.poll_entries(now) {
            debug_assert!(!entries.is_empty(), "the notary takes no empty append");
            let notary = self.notary_shard();
            self.send_as_broker(AuditCommand::Append { notary, entries }.into());
        }
        let (from, users) = (self.config.shard, guard.count(Census::take_news));
        let others = (0..self.config.shards).map(ShardId::new);
        for to in others.filter(|to| *to != from && !users.is_empty()) {
            self.send_as_broker(
                QuotaCommand::Count {
                    from,
                    to,
                    users: users.clone(),
                }
                .into(),
            );
        }
    }

    /// Sends a command as the broker. Its reply identifies itself, so no state is kept.
    pub(super) fn send_as_broker(&mut self, command: Command) {
        debug_assert!(
            matches!(command, Command::Audit(_) | Command::Quota(_)),
            "only audit and quota replies need no ticket"
        );
        let origin = Origin {
            caller: Caller::broker(self.config.shard),
            ticket: Ticket(0),
        };
        self.outputs.push_back(Output::Ask {
            origin,
            command: Box::new(command),
        });
    }

    pub(super) fn handle_audited(&mut self, now: Now, result: Result<(), AuditError>) {
        let released = self
            .guard
            .as_ref()
            .map(|guard| guard.handle_appended(now, result));
        for (origin, verdict) in released.unwrap_or_default() {
            if let Some(command) = self.carry_out_verdict(origin, verdict).map(Box::new) {
                self.outputs.push_back(Output::Ask { origin, command });
            }
        }
        self.serve_guard(now);
    }

    /// The command that creates topics for a caller.
    pub(super) fn creation(&self, origin: Origin, specs: Vec<TopicSpec>) -> MetadataCommand {
        match self.guard.as_ref().and_then(|guard| guard.user_of(origin)) {
            Some(user) => MetadataCommand::CreateOwnedTopics(user, specs),
            None => MetadataCommand::CreateTopics(specs),
        }
    }

    pub(super) fn handle_acl_command(&mut self, now: Now, origin: Origin, command: AclCommand) {
        let outcome = match &command {
            _ if self.guard.is_none() => Err(MetadataError::SecurityDisabled),
            AclCommand::Describe(filter) => {
                let acls = self
                    .image
                    .acls()
                    .candidates(filter)
                    .filter(|acl| filter.matches(acl));
                let acls = acls.cloned().collect();
                return self.reply(origin, AclReply::Described(Ok(acls)));
            }
            AclCommand::Create(acls) => plan_creation(origin, acls),
            AclCommand::Delete(filters) => self.plan_deletion(origin, filters),
        };
        match outcome {
            Ok((change, pending)) => _ = self.propose(now, change, pending),
            Err(error) => self.reply(origin, command.refused(&error)),
        }
    }

    /// Begins to add up stored bytes if a quota has begun to limit them.
    pub(super) fn begin_weighing(&mut self, now: Now) {
        if self.guard.is_some()
            && self.image.quotas().limits_stored_bytes()
            && !self.weighing.is_due
        {
            debug_assert!(
                self.weighing.after.is_none(),
                "a walk starts at the first partition"
            );
            debug_assert!(self.weighing.bytes.is_empty(), "a walk starts from zero");
            self.weighing.is_due = true;
            self.deadlines.insert(now.instant, Due::Weighing);
        }
    }

    /// Adds up the next partitions.
    pub(super) fn weigh(&mut self, now: Now) {
        debug_assert!(
            self.weighing.is_due,
            "the timer belongs to a walk that was begun"
        );
        debug_assert!(
            self.guard.is_some(),
            "only a shard with a guard adds up bytes"
        );
        let Some(guard) = &self.guard else { return };
        if !self.image.quotas().limits_stored_bytes() {
            self.weighing = Weighing::default();
            return guard.count(|census| census.store(BTreeMap::new()));
        }
        for (partition, log) in self
            .directory
            .after(self.weighing.after.take(), SURVEY_ROWS_MAX)
        {
            debug_assert!(
                self.weighing.after < Some(partition),
                "a partition is counted once"
            );
            self.weighing.after = Some(partition);
            if let Some((user, extent)) = self
                .image
                .creator(partition.topic)
                .zip(self.store.extent(log))
            {
                *self.weighing.bytes.entry(user.to_owned()).or_default() += extent.bytes;
            }
        }
        let pause = if self.weighing.after.is_some() {
            WEIGH_PAUSE
        } else {
            guard.count(|census| census.store(std::mem::take(&mut self.weighing.bytes)));
            WEIGH_EVERY
        };
        self.deadlines
            .insert(now.instant.after(pause), Due::Weighing);
    }

    fn carry_out_verdict(&mut self, origin: Origin, verdict: Verdict) -> Option<Command> {
        match verdict {
            Verdict::Pass(command) => return Some(command),
            Verdict::Answer(reply) => self.reply(origin, reply),
            Verdict::Kept => {}
        }
        None
    }

    fn plan_deletion(
        &self,
        origin: Origin,
        filters: &[AclFilter],
    ) -> Result<(MetadataCommand, Pending), MetadataError> {
        let (mut comparisons, mut count) = (0, 0);
        let mut matched = Vec::with_capacity(filters.len());
        for filter in filters {
            let candidates = self
                .image
                .acls()
                .candidates(filter)
                .inspect(|_| comparisons += 1);
            let acls: Vec<Acl> = candidates
                .filter(|acl| filter.matches(acl))
                .take(CHANGES_MAX + 1)
                .cloned()
                .collect();
            count += acls.len();
            if comparisons > COMPARISONS_MAX || count > CHANGES_MAX {
                return Err(too_many());
            }
            matched.push(acls);
        }
        let all: BTreeSet<Acl> = matched.iter().flatten().cloned().collect();
        debug_assert_eq!(matched.len(), filters.len(), "every filter gets an answer");
        debug_assert!(
            all.len() <= CHANGES_MAX,
            "one request deletes a bounded number of entries"
        );
        Ok((
            MetadataCommand::DeleteAcls(all.into_iter().collect()),
            Pending::AclsDeleted(origin, matched),
        ))
    }
}

fn plan_creation(
    origin: Origin,
    wanted: &[Acl],
) -> Result<(MetadataCommand, Pending), MetadataError> {
    if wanted.len() > CHANGES_MAX {
        return Err(too_many());
    }
    let planned: Vec<_> = wanted.iter().map(acls::check).collect();
    let legal = wanted
        .iter()
        .zip(&planned)
        .filter(|(_, planned)| planned.is_ok());
    let legal = legal.map(|(acl, _)| acl.clone()).collect();
    Ok((
        MetadataCommand::CreateAcls(legal),
        Pending::AclsCreated(origin, planned),
    ))
}

fn too_many() -> MetadataError {
    MetadataError::LimitReached(format!(
        "one request changes at most {CHANGES_MAX} ACL entries: send smaller requests, with narrower filters"
    ))
}
