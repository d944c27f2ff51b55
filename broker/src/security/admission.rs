//! The path of one command through the guard, and of its reply back.
//!
//! Owns: the fast path of appends and fetches; holding a change until the audit log has it; the
//! review of replies.
//! Never: knows what other commands need; `rules` does.
//! Invariants: a change is in the audit log before it is made, unless it frees a full disk; held changes keep their order.
//! Source: ADR-0022, ADR-0023.

use std::rc::Rc;
use std::sync::Arc;

use api::access::{Operation, Principal, Proof, Resource};
use api::audit::{AuditEntry, AuditError, AuditEvent, AuditResult};
use api::error::{AppendError, PartitionError};
use api::metadata::TopicKey;
use api::partition::Append;
use api::{Command, Origin, PartitionCommand, PartitionReply, Reply};
use model::time::Now;

use super::State;
use super::judge::Judge;
use super::passport::Identity;
use super::rules::{self, Refusal, Review, Ruling};
use crate::audit::Required;

/// Topics in the passports of one core, about 150 bytes each. Further ones are authorized at every
/// request.
const REMEMBERED_MAX: usize = 500_000;

/// The guard's decision on a command.
#[derive(Debug)]
pub(crate) enum Verdict {
    /// It goes to its owner, perhaps without some of its elements.
    Pass(Command),
    /// This is its answer.
    Answer(Reply),
    /// Nothing happens now: it waits for the audit log, or its connection is dismissed.
    Kept,
}

/// A command whose reply the guard wants to see.
#[derive(Debug)]
pub(super) struct Awaited {
    pub(super) identity: Rc<Identity>,
    review: Review,
    changes: Vec<AuditEvent>,
}

impl State {
    #[inline]
    pub(super) fn clears(&mut self, origin: Origin, command: &Command) -> bool {
        match command {
            Command::Partition(PartitionCommand::Append(append)) => {
                let passport = self.passports.get(&origin.caller.connection);
                passport.is_some_and(|passport| passport.may_append(append, self.edition))
            }
            Command::Partition(PartitionCommand::Fetch(fetch)) => {
                self.clears_fetch(origin, &fetch.topic)
            }
            _ => false,
        }
    }

    fn clears_fetch(&mut self, origin: Origin, key: &TopicKey) -> bool {
        let Some(passport) = self.passports.get(&origin.caller.connection) else {
            return false;
        };
        let Some(topic) = passport.readable(key, self.edition) else {
            return false;
        };
        debug_assert_eq!(
            passport.identity.edition, self.edition,
            "a valid stamp belongs to a current identity"
        );
        let (identity, review) = (
            Rc::clone(&passport.identity),
            Review::Fetch(Rc::clone(topic)),
        );
        self.awaited.insert(
            origin,
            Awaited {
                identity,
                review,
                changes: Vec::new(),
            },
        );
        true
    }

    pub(super) fn admit(
        &mut self,
        now: Now,
        origin: Origin,
        guest: Option<Arc<Principal>>,
        mut command: Command,
    ) -> Verdict {
        assert_eq!(
            guest.is_some(),
            origin.caller.is_guest(),
            "only a guest names its principal"
        );
        let is_backup = matches!(&command, Command::Partition(PartitionCommand::Fetch(fetch))
            if self.image.side_for_backup(origin, fetch).is_some());
        if is_backup || rules::is_open(&command) {
            return Verdict::Pass(command);
        }
        let connection = origin.caller.connection;
        let guest = guest.map(|principal| self.identify(principal));
        let Some(identity) = guest.or_else(|| self.identity_of(connection)) else {
            self.dismissed
                .push((connection, "a request came before a login"));
            return Verdict::Kept;
        };
        let mut judge = self.judge(now, &identity);
        let ruling = rules::rule(&mut judge, &mut command);
        let changes = judge.changes;
        let ruling: Ruling = ruling.and_then(|review| {
            self.use_records(now, (origin, &identity), &command)
                .map(|()| review)
        });
        let review = match ruling {
            Ok(review) => review,
            Err(refusal) => return refusal.answer(command),
        };
        debug_assert!(
            changes.is_empty() || !matches!(review, Review::Fetch(_)),
            "a fetch changes nothing, so its review may be skipped"
        );
        if !(matches!(review, Review::None) && changes.is_empty()) {
            let changes = changes.iter().map(|entry| entry.event.clone()).collect();
            let identity = Rc::clone(&identity);
            self.awaited.insert(
                origin,
                Awaited {
                    identity,
                    review,
                    changes,
                },
            );
        }
        match changes.is_empty() {
            true => Verdict::Pass(command),
            false => self.hold(now, (origin, &identity), command, changes),
        }
    }

    pub(super) fn review(&mut self, now: Now, origin: Origin, reply: &mut Reply) {
        let Some(Awaited {
            identity,
            review,
            changes,
        }) = self.awaited.remove(&origin)
        else {
            // Most commands have nothing to review.
            return;
        };
        if identity.edition == self.edition && matches!(review, Review::Fetch(_)) {
            return;
        }
        for (event, failure) in changes.into_iter().zip(rules::failures(reply)) {
            debug_assert_eq!(
                event.result,
                AuditResult::Allowed,
                "only an allowed change can fail"
            );
            if let Some(rule) = failure {
                self.outbox.note(
                    now,
                    AuditEvent {
                        result: AuditResult::Failed,
                        rule,
                        ..event
                    },
                );
            }
        }
        let identity = self.refreshed(&identity);
        review.apply(&mut self.judge(now, &identity), reply);
    }

    pub(super) fn handle_appended(
        &mut self,
        now: Now,
        result: Result<(), AuditError>,
    ) -> Vec<(Origin, Verdict)> {
        debug_assert!(
            self.held.is_empty() || self.config.audit.required != Required::None,
            "nothing waits for an optional audit log"
        );
        self.outbox.handle_appended(now, result);
        if let Some(failure) = self.outbox.failure() {
            // Appends and fetches leave the fast path, which does not check the audit log.
            self.edition += u64::from(self.config.audit.required == Required::All);
            let held = self.held.drain(..);
            return held
                .map(|(_, origin, command)| (origin, without_audit(command, failure)))
                .collect();
        }
        let durable = self.outbox.durable();
        let count = self
            .held
            .partition_point(|(position, ..)| *position <= durable);
        let released = self.held.drain(..count);
        released
            .map(|(_, origin, command)| (origin, Verdict::Pass(command)))
            .collect()
    }

    pub(super) fn judge<'a>(&'a mut self, now: Now, identity: &'a Identity) -> Judge<'a> {
        debug_assert_eq!(
            identity.edition, self.edition,
            "no decision uses stale roles"
        );
        Judge {
            now,
            image: &self.image,
            config: &self.config,
            identity,
            outbox: &mut self.outbox,
            meters: &self.meters,
            changes: Vec::new(),
        }
    }

    fn hold(
        &mut self,
        now: Now,
        (origin, identity): (Origin, &Identity),
        command: Command,
        changes: Vec<AuditEntry>,
    ) -> Verdict {
        debug_assert!(!changes.is_empty(), "only a change waits for the audit log");
        debug_assert!(
            self.awaited.contains_key(&origin),
            "the outcome of a change is reviewed"
        );
        let required = self.config.audit.required;
        // Changes that will be refused must not take the room of those that free the disk.
        if let Some(failure) = self.outbox.failure()
            && required != Required::None
            && !rules::frees_space(&command)
        {
            return Refusal::NotAudited(failure).answer(command);
        }
        let is_admin = self
            .judge(now, identity)
            .permits(Operation::Alter, Resource::Cluster);
        let (user, count) = (
            (!is_admin).then_some(&*identity.principal.user),
            changes.len(),
        );
        match (required, self.outbox.push(now, user, changes)) {
            (Required::None, Ok(_)) => Verdict::Pass(command),
            (Required::None, Err(_)) => {
                self.outbox.lose(count as u64);
                Verdict::Pass(command)
            }
            (Required::Admin | Required::All, Err(error)) => {
                Refusal::NotAudited(error).answer(command)
            }
            (Required::Admin | Required::All, Ok(position)) => {
                debug_assert!(
                    self.held.back().is_none_or(|(last, ..)| *last < position),
                    "held changes are in the order of their entries"
                );
                self.held.push_back((position, origin, command));
                Verdict::Kept
            }
        }
    }

    /// Checks the other conditions of an authorized append or fetch, and opens the fast path for
    /// the next one.
    fn use_records(
        &mut self,
        now: Now,
        (origin, identity): (Origin, &Identity),
        command: &Command,
    ) -> Result<(), Refusal> {
        let (key, operation) = match command {
            _ if identity.principal.proof == Proof::Broker => return Ok(()),
            Command::Partition(PartitionCommand::Append(append)) => {
                self.use_for_append(origin, append)?;
                (&append.topic, Operation::Write)
            }
            Command::Partition(PartitionCommand::AppendIf(one)) => {
                self.use_for_append(origin, &one.append)?;
                (&one.append.topic, Operation::Write)
            }
            Command::Partition(PartitionCommand::Fetch(fetch)) => (&fetch.topic, Operation::Read),
            Command::Partition(PartitionCommand::Key(one)) => (&one.topic, Operation::Read),
            Command::Queue(api::QueueCommand::Acquire(acquire)) => {
                (&acquire.queue.topic, Operation::Read)
            }
            _ => return Ok(()),
        };
        let crowded = self.outbox.is_crowded().then_some(AuditError::Unavailable);
        if let (Required::All, Some(failure)) = (
            self.config.audit.required,
            self.outbox.failure().or(crowded),
        ) {
            return Err(Refusal::NotAudited(failure));
        }
        let image = Arc::clone(&self.image);
        let (name, _) = image
            .identify(key)
            .ok_or(Refusal::Partition(PartitionError::UnknownTopicOrPartition))?;
        // Without a stamp the next request is a first use again, so a dropped event is made up for.
        if crowded.is_some() || self.stamp(origin, (key, name), operation) {
            let (mut judge, resource) = (self.judge(now, identity), Resource::Topic(name));
            judge.note(operation, resource, judge.decide(operation, resource));
        }
        Ok(())
    }

    fn use_for_append(&mut self, origin: Origin, append: &Append) -> Result<(), Refusal> {
        let topic = self.image.resolve(&append.topic);
        let creator = topic.and_then(|topic| self.image.creator(topic.id));
        if creator.is_some_and(|user| self.census.is_full(user)) {
            return Err(Refusal::reply(PartitionReply::Appended(Err(
                AppendError::StoredBytes,
            ))));
        }
        if let Some(membership) = &append.transaction
            && let Some(passport) = self.passports.get_mut(&origin.caller.connection)
        {
            passport.transaction = Some((membership.id.clone(), self.edition));
        }
        Ok(())
    }

    /// Returns whether this is the first use of the topic. It always is where nothing can be remembered.
    fn stamp(
        &mut self,
        origin: Origin,
        (key, name): (&TopicKey, &str),
        operation: Operation,
    ) -> bool {
        let Some(passport) = self.passports.get_mut(&origin.caller.connection) else {
            return true;
        };
        debug_assert!(
            passport.topic_count() <= self.remembered,
            "every remembered topic is counted"
        );
        debug_assert!(
            origin.caller.is_guest() || passport.identity.edition == self.edition,
            "a stamp gets the edition that decided"
        );
        let is_new = !passport.has_topic(key);
        if is_new && self.remembered >= REMEMBERED_MAX {
            return true;
        }
        self.remembered += usize::from(is_new);
        debug_assert!(
            self.remembered <= REMEMBERED_MAX,
            "the remembered topics are bounded"
        );
        passport.stamp(key, name, operation)
    }
}

/// Without an exception for deletions a full disk would stay full for ever. Their events are written once there is room.
fn without_audit(command: Command, failure: AuditError) -> Verdict {
    debug_assert_ne!(
        failure,
        AuditError::Loading,
        "changes wait while the chain is loaded"
    );
    match failure == AuditError::DiskFull && rules::frees_space(&command) {
        true => Verdict::Pass(command),
        false => Refusal::NotAudited(failure).answer(command),
    }
}
