//! From an opened log to a broker that serves.
//!
//! Owns: the time at which the cores start; the registration of a lone broker; internal topics; the first user.
//! Never: starts the cores from an image that is older than one they have seen.
//! Invariants: a lone broker finishes every step before its cores start; a member of a cluster starts them first,
//! because its registration reports on their logs.
//! Source: docs/design/metadata.md#life-cycle, docs/design/kafka.md#internal-topics, ADR-0007.

use std::sync::Arc;

use api::acl::{ADMIN, Acl};
use api::audit::AUDIT_TOPIC;
use api::error::MetadataError;
use api::login::CredentialChange;
use api::metadata::NewTopic;
use broker::metadata::users::plan_user;
use broker::metadata::{
    MetadataCommand, MetadataResult, OFFSETS_TOPIC, audit_topic, offsets_topic, plan_create_all,
};
use model::ids::MetaIndex;
use model::time::Instant;

use super::Node;
use super::proposals::Asker;
use super::quorum::Stop;
use crate::limits::{PROMOTION_WAIT_MAX, RETRY_PAUSE};
use crate::ports::{Level, NodeConfig, Output, StartError};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Applies the entries up to this one, which were committed before this start.
    Replay(u64),
    /// The level comes before the registration, which ends the time in which a cluster is new.
    Level,
    Register,
    OffsetsTopic,
    AuditTopic,
    AskForUser,
    /// The role comes before the user: a start that ends between the two makes the user again.
    Role,
    User,
    /// Waits until this time at most for a change of the voters, and for the cores to apply this delta.
    Settle(Instant, MetaIndex),
    Serving,
}

#[derive(Debug)]
pub(super) struct Boot {
    /// Whether the cores were told to start.
    pub(super) is_started: bool,
    step: Step,
    is_waiting: bool,
    retry_at: Instant,
    credentials: Vec<CredentialChange>,
}

impl Boot {
    pub(super) fn new(committed: u64) -> Self {
        Self {
            is_started: false,
            step: Step::Replay(committed),
            is_waiting: false,
            retry_at: Instant::ZERO,
            credentials: Vec::new(),
        }
    }

    pub(super) fn handle_first_user(&mut self, credentials: Vec<CredentialChange>) {
        assert_eq!(
            self.step,
            Step::AskForUser,
            "the shell answers only when asked"
        );
        (self.step, self.is_waiting, self.credentials) = (Step::Role, false, credentials);
    }
}

impl Node {
    pub(super) fn advance_boot(&mut self) {
        if self.boot.is_waiting || self.now < self.boot.retry_at || self.stop != Stop::Running {
            return;
        }
        match self.boot.step {
            Step::Replay(committed) => self.finish_replay(committed),
            Step::Register if self.boot.is_started && !self.hosted.is_serving => {}
            Step::AskForUser if self.config.has_first_user => {
                self.boot.is_waiting = true;
                self.out.push_back(Output::FirstUser);
            }
            Step::Settle(deadline, delta) => self.finish_boot(deadline, delta),
            Step::Serving => {}
            Step::Level
            | Step::Register
            | Step::OffsetsTopic
            | Step::AuditTopic
            | Step::AskForUser
            | Step::Role
            | Step::User => match self.plan_step() {
                Ok(Some(command)) => {
                    self.boot.is_waiting = true;
                    self.propose(Asker::Boot, &command);
                }
                Ok(None) => self.next_step(),
                Err(error) => self.finish_boot_step(Err(error)),
            },
        }
    }

    pub(super) fn finish_boot_step(&mut self, result: Result<MetadataResult, MetadataError>) {
        self.boot.is_waiting = false;
        let error = match result {
            Ok(MetadataResult::Each(each)) => each.into_iter().find_map(Result::err),
            other => other.err(),
        };
        let Some(source) = error else {
            return self.next_step();
        };
        let what = match self.boot.step {
            Step::OffsetsTopic => "creation of the offsets topic",
            Step::AuditTopic => "creation of the audit topic",
            Step::AskForUser | Step::Role | Step::User => "creation of the first user",
            Step::Replay(_) | Step::Level | Step::Register | Step::Settle(..) | Step::Serving => {
                "registration of the broker"
            }
        };
        let error = StartError::Refused { what, source };
        if !self.boot.is_started {
            return self.fail(Output::StartFailed(error));
        }
        // Another broker may have made the same change, or the leader may have changed.
        self.boot.retry_at = self.now.after(RETRY_PAUSE);
        self.log(Level::Warn, format!("{error}; the start tries again"));
    }

    fn finish_replay(&mut self, committed: u64) {
        // A sole voter also commits the rest of its log, which may make it a member of a cluster.
        let is_current = match self.is_sole_voter() {
            true => self.is_leader(),
            false => self.admitted_id() == Some(self.host.id()),
        };
        if self.host.applied() < committed || !is_current {
            return;
        }
        if self.image.is_clustered() {
            self.start_cores();
        }
        self.next_step();
    }

    /// An operator who sees three ready nodes may kill one at once, so the third waits until it votes.
    fn finish_boot(&mut self, deadline: Instant, delta: MetaIndex) {
        if !self.boot.is_started {
            self.start_cores();
        } else if self.now < deadline && (self.cores.applied < delta || self.is_change_expected()) {
            return;
        }
        let NodeConfig {
            broker,
            endpoint,
            is_clean,
            ..
        } = &self.config;
        let (host, port) = (&endpoint.host, endpoint.port);
        let line = format!(
            "broker registered: id {}, address {host}:{port}, index {}, {} topics, last stop {}",
            broker.broker,
            self.image.index().get(),
            self.image.topic_count(),
            if *is_clean { "clean" } else { "unclean" },
        );
        self.log(Level::Info, line);
        self.boot.credentials.clear();
        self.out.push_back(Output::Serving);
        self.next_step();
    }

    fn start_cores(&mut self) {
        assert!(!self.boot.is_started, "the cores start once");
        self.boot.is_started = true;
        self.out.push_back(Output::Started(Arc::clone(&self.image)));
    }

    fn next_step(&mut self) {
        self.has_work = true;
        self.boot.step = match self.boot.step {
            Step::Replay(_) => Step::Level,
            Step::Level => Step::Register,
            Step::Register => Step::OffsetsTopic,
            Step::OffsetsTopic => Step::AuditTopic,
            Step::AuditTopic => Step::AskForUser,
            Step::AskForUser => Step::Role,
            Step::Role => Step::User,
            Step::User => Step::Settle(self.now.after(PROMOTION_WAIT_MAX), self.cores.delivered),
            Step::Settle(..) | Step::Serving => Step::Serving,
        };
    }

    /// The command of the present step, if the image needs it.
    fn plan_step(&mut self) -> Result<Option<MetadataCommand>, MetadataError> {
        let (config, credentials) = (&self.config, &self.boot.credentials);
        let users = credentials.iter().map(|one| plan_user(&self.image, one));
        let users = users.collect::<Result<Vec<_>, _>>()?;
        // A topic of this name that clients made in an older release stops the start: its creation is refused.
        let has_audit = self
            .image
            .topic_by_name(AUDIT_TOPIC)
            .is_some_and(|topic| topic.is_internal);
        Ok(Some(match self.boot.step {
            Step::Level => return Ok(self.plan_first_level()),
            Step::Register if !self.boot.is_started => MetadataCommand::RegisterBroker {
                broker: config.broker.broker,
                incarnation: self.links.hello.incarnation,
                host: config.endpoint.host.clone(),
                port: config.endpoint.port,
                rack: config.endpoint.rack.clone(),
                is_clean: config.is_clean,
            },
            Step::OffsetsTopic if self.image.topic_by_name(OFFSETS_TOPIC).is_none() => {
                self.plan_topic(offsets_topic(&config.broker))?
            }
            Step::AuditTopic if config.broker.access.is_enforced && !has_audit => {
                self.plan_topic(audit_topic())?
            }
            Step::Role if !users.is_empty() => MetadataCommand::CreateAcls(
                credentials
                    .iter()
                    .map(|one| Acl::membership(&one.user, ADMIN))
                    .collect(),
            ),
            Step::User if !users.is_empty() => MetadataCommand::AlterUsers(users),
            _ => return Ok(None),
        }))
    }

    fn plan_topic(&mut self, topic: NewTopic) -> Result<MetadataCommand, MetadataError> {
        let planned = plan_create_all(&self.image, &self.config.broker, &[topic], &mut self.prng);
        planned
            .into_iter()
            .collect::<Result<_, _>>()
            .map(MetadataCommand::CreateTopics)
    }
}
