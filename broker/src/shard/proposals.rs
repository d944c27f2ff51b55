//! Metadata changes that wait for the control core.
//!
//! Owns: which client waits for which proposal, and what its answer will be.
//! Never: applies a change; the delta does.
//! Invariants: every proposal is answered or expires, once; an answer after expiry is ignored; bounded.
//! Source: docs/design/metadata.md#state-machine.

use std::collections::BTreeMap;
use std::time::Duration;

use api::acl::Acl;
use api::cluster::QuorumView;
use api::error::MetadataError;
use api::invitation::Invited;
use api::metadata::{NewTopic, TopicFilter, TopicKey};
use api::replication::{Elected, UncleanPlan};
use api::token::TokenReply;
use api::topic::DeletedTopic;
use api::{AclReply, ClusterReply, ConfigReply, LoginReply, Origin, QuotaReply, TopicReply};
use model::ids::{TopicId, TopicPartition};
use model::time::Now;

use super::{Due, Output, Shard};
use crate::deadlines::TimerId;
use crate::metadata::{
    MetadataCommand, MetadataResult, TopicSpec, describe_created, metadata_view,
};
use crate::ports::{Proposal, Question, Report, Wish};

/// Proposals of one shard that may be unanswered: bounds memory while the control core is slow.
const PROPOSALS_MAX: usize = 1_024;

/// How long a proposal may take: half of a client's usual request timeout, so that it hears the
/// outcome. The timeout in a request does not end it: the change happens all the same, and a client
/// that saw a timeout would repeat it.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(15);

/// One element of a request: proposed, or already refused.
pub(super) type Planned<T> = Result<T, MetadataError>;

/// The request that waits for a proposal. Elements are in request order; the `Ok` ones were
/// proposed.
#[derive(Debug)]
pub(super) enum Pending {
    /// Metadata with auto-creation: answered with whatever exists then.
    AutoCreate(Origin, TopicFilter),
    Create(Origin, Vec<(NewTopic, Planned<TopicSpec>)>),
    Delete(Origin, Vec<(TopicKey, Option<String>, Planned<TopicId>)>),
    Partitions(Origin, Vec<(String, Planned<()>)>),
    Configs(Origin, Vec<Planned<()>>),
    AclsCreated(Origin, Vec<Planned<()>>),
    /// The entries that each filter matched.
    AclsDeleted(Origin, Vec<Vec<Acl>>),
    /// No request waits: the notary repeats a proposal that is lost.
    AuditHead,
    /// No request waits: whoever misses the side topic of this topic asks again.
    SideTopic(TopicId),
    /// No request waits: a queue that misses this topic asks again.
    DeadLetterTopic(String),
    Quotas(Origin, Vec<Planned<()>>),
    Users(Origin, Vec<Planned<()>>),
    Mirror(Origin),
    Invitation(Origin),
    /// A client looks for the coordinator of a transaction.
    TransactionsTopic(Origin, String),
    /// With the answer that is given once the change is committed.
    Token(Origin, TokenReply),
    Level(Origin),
    Electing(Origin, Electing),
    Moves(Origin, Vec<Planned<()>>),
    Duty(Origin),
    /// A client describes the metadata quorum.
    Quorum(Origin),
    /// The shard itself wants a block.
    ProducerIds,
}

/// What an operator's command about the cluster waits for.
#[derive(Debug)]
pub(super) enum Electing {
    Pulse,
    /// With the hash that the operator accepts.
    Logs(TopicPartition, Option<String>),
    Preferred(Vec<Elected>),
    Unclean(Box<UncleanPlan>),
}

/// Proposals without an answer.
#[derive(Debug, Default)]
pub(super) struct Proposals {
    pending: BTreeMap<u64, (Pending, TimerId)>,
    next: u64,
}

impl Proposals {
    /// An unused id. The outcome of a proposal that is not pending is ignored.
    pub(super) fn next_id(&mut self) -> u64 {
        self.next += 1;
        self.next - 1
    }

    pub(super) fn waiting(&self) -> impl Iterator<Item = &Pending> {
        self.pending.values().map(|(pending, _)| pending)
    }
}

impl Shard {
    /// Proposes a change; false (and the client is answered) if too many wait already.
    pub(super) fn propose(&mut self, now: Now, command: MetadataCommand, pending: Pending) -> bool {
        debug_assert_eq!(
            matches!(command, MetadataCommand::AllocateProducerIds(_)),
            matches!(pending, Pending::ProducerIds),
            "a block of ids goes to the shard itself"
        );
        self.wish(now, Wish::Change(command), pending)
    }

    /// Asks this broker's session with the controller.
    pub(super) fn ask_session(&mut self, now: Now, question: Question, pending: Pending) {
        debug_assert!(self.image.is_clustered(), "a lone broker has no session");
        let report = Report::Question(self.proposals.next, question);
        self.wish(now, Wish::Report(report), pending);
    }

    /// The request that waits for an answer; `None` if it has expired.
    pub(super) fn take_pending(&mut self, id: u64) -> Option<Pending> {
        let (pending, timer) = self.proposals.pending.remove(&id)?;
        let due = self.deadlines.cancel(timer);
        debug_assert_eq!(due, Due::Proposal(id), "the timer is this request's");
        Some(pending)
    }

    /// Asks the control core to describe the quorum.
    pub(super) fn ask_quorum(&mut self, now: Now, origin: Origin) {
        self.wish(now, Wish::Quorum, Pending::Quorum(origin));
    }

    /// Asks the control core for an invitation.
    pub(super) fn invite(&mut self, now: Now, origin: Origin, ttl: Duration) {
        self.wish(now, Wish::Invite(ttl), Pending::Invitation(origin));
    }

    fn wish(&mut self, now: Now, wish: Wish, pending: Pending) -> bool {
        debug_assert_eq!(
            matches!(wish, Wish::Quorum),
            matches!(pending, Pending::Quorum(_)),
            "only who asks for the quorum waits for it"
        );
        if self.proposals.pending.len() >= PROPOSALS_MAX {
            let what = "too many metadata changes wait for their commit".to_owned();
            self.answer_failed(pending, &MetadataError::LimitReached(what));
            return false;
        }
        let id = self.proposals.next_id();
        let deadline = now.instant.after(PROPOSAL_TIMEOUT);
        let timer = self.deadlines.insert(deadline, Due::Proposal(id));
        debug_assert!(
            !self.proposals.pending.contains_key(&id),
            "a proposal id is used once"
        );
        self.proposals.pending.insert(id, (pending, timer));
        let shard = self.config.shard;
        self.outputs
            .push_back(Output::Propose(Proposal { shard, id, wish }));
        true
    }

    pub(super) fn handle_proposed(
        &mut self,
        now: Now,
        id: u64,
        result: Result<MetadataResult, MetadataError>,
    ) {
        let Some(pending) = self.take_pending(id) else {
            return;
        };
        match (result, pending) {
            (Ok(MetadataResult::ProducerIds(first)), Pending::ProducerIds) => {
                self.handle_producer_ids(now, first);
            }
            (Ok(MetadataResult::Each(each)), pending) => self.answer(pending, each),
            (
                Ok(
                    MetadataResult::ProducerIds(_)
                    | MetadataResult::Registered
                    | MetadataResult::Admitted(_),
                ),
                pending,
            ) => {
                let what = "the metadata log answered another kind of change".to_owned();
                self.answer_failed(pending, &MetadataError::InvalidRequest(what));
            }
            (Err(error), pending) => self.answer_failed(pending, &error),
        }
    }

    pub(super) fn handle_invited(&mut self, id: u64, result: Invited) {
        // Gone if it expired before.
        let Some((pending, timer)) = self.proposals.pending.remove(&id) else {
            return;
        };
        self.deadlines.cancel(timer);
        assert!(
            matches!(pending, Pending::Invitation(_)),
            "a token goes only to the client that asked for it"
        );
        if let Pending::Invitation(origin) = pending {
            self.reply(origin, ClusterReply::Invited(result));
        }
    }

    pub(super) fn handle_quorum(&mut self, id: u64, view: QuorumView) {
        let Some(pending) = self.take_pending(id) else {
            return;
        };
        assert!(
            matches!(pending, Pending::Quorum(_)),
            "only who asks for the quorum hears of it"
        );
        if let Pending::Quorum(origin) = pending {
            let brokers = self
                .image
                .registrations()
                .map(|broker| broker.endpoint.clone())
                .collect();
            self.reply(origin, ClusterReply::Quorum(Ok((view, brokers))));
        }
    }

    pub(super) fn expire_proposal(&mut self, id: u64) {
        debug_assert!(
            self.proposals.pending.contains_key(&id),
            "an answered proposal has no timer"
        );
        if let Some((pending, _)) = self.proposals.pending.remove(&id) {
            self.answer_failed(pending, &MetadataError::TimedOut);
        }
    }

    pub(super) fn expire_all_proposals(&mut self) {
        debug_assert_eq!(
            self.phase,
            super::Phase::Stopping,
            "only a stop ends proposals early"
        );
        debug_assert!(
            self.proposals.pending.len() <= self.deadlines.len(),
            "every proposal has a timer"
        );
        while let Some((_, (pending, timer))) = self.proposals.pending.pop_first() {
            self.deadlines.cancel(timer);
            self.answer_failed(pending, &MetadataError::TimedOut);
        }
    }

    fn answer_failed(&mut self, pending: Pending, error: &MetadataError) {
        let count = match &pending {
            Pending::AutoCreate(..) | Pending::TransactionsTopic(..) | Pending::ProducerIds => 0,
            Pending::Quorum(_)
            | Pending::Token(..)
            | Pending::Level(_)
            | Pending::Mirror(_)
            | Pending::Duty(_)
            | Pending::Invitation(_)
            | Pending::AclsDeleted(..)
            | Pending::SideTopic(_)
            | Pending::DeadLetterTopic(_)
            | Pending::AuditHead => 1,
            Pending::Electing(_, Electing::Preferred(outcomes)) => outcomes.len(),
            Pending::Electing(..) => 1,
            Pending::Create(_, topics) => topics.len(),
            Pending::Delete(_, topics) => topics.len(),
            Pending::Partitions(_, topics) => topics.len(),
            Pending::Configs(_, changes)
            | Pending::AclsCreated(_, changes)
            | Pending::Quotas(_, changes)
            | Pending::Moves(_, changes)
            | Pending::Users(_, changes) => changes.len(),
        };
        if matches!(pending, Pending::ProducerIds) {
            return self.fail_producer_ids(error);
        }
        self.answer(pending, vec![Err(error.clone()); count]);
    }

    /// Answers with one outcome per proposed element; an element without one did not happen.
    pub(super) fn answer(&mut self, pending: Pending, each: Vec<Result<(), MetadataError>>) {
        let mut each = each.into_iter();
        let mut outcome = || each.next().unwrap_or(Err(MetadataError::TimedOut));
        match pending {
            Pending::Electing(origin, step) => self.finish_electing(origin, step, outcome),
            Pending::AutoCreate(origin, filter) => self.reply_metadata(origin, &filter),
            Pending::TransactionsTopic(origin, id) => self.reply_transactions_topic(origin, &id),
            Pending::Create(origin, topics) => {
                let (image, config) = (&self.image, &self.config.broker);
                let answer = topics.into_iter().map(|(topic, planned)| {
                    let created = planned.and_then(|spec| {
                        outcome().map(|()| describe_created(image, config, &spec))
                    });
                    (topic.name, created)
                });
                let answer = answer.collect();
                self.reply(origin, TopicReply::Created(answer));
            }
            Pending::Delete(origin, topics) => {
                let answer = topics
                    .into_iter()
                    .map(|one| deleted(one, &mut outcome))
                    .collect();
                self.reply(origin, TopicReply::Deleted(answer));
            }
            Pending::Partitions(origin, topics) => {
                let answer = topics.into_iter();
                let answer = answer.map(|(name, planned)| (name, planned.and_then(|()| outcome())));
                let answer = answer.collect();
                self.reply(origin, TopicReply::PartitionsCreated(answer));
            }
            Pending::Configs(origin, planned) => {
                self.reply(origin, ConfigReply::Altered(results(planned, outcome)))
            }
            Pending::Token(origin, reply) => {
                let answer = outcome().map(|()| reply).map_err(Into::into);
                self.reply(origin, LoginReply::Tokens(answer));
            }
            Pending::AclsCreated(origin, planned) => {
                self.reply(origin, AclReply::Created(results(planned, outcome)))
            }
            Pending::AclsDeleted(origin, matched) => {
                let result = outcome();
                let each = matched
                    .into_iter()
                    .map(|acls| result.clone().map(|()| acls));
                self.reply(origin, AclReply::Deleted(each.collect()));
            }
            Pending::Moves(to, planned) => {
                self.reply(to, ClusterReply::Reassigned(Ok(results(planned, outcome))))
            }
            Pending::Duty(origin) => self.reply(origin, ClusterReply::DutySet(outcome())),
            Pending::AuditHead | Pending::SideTopic(_) | Pending::DeadLetterTopic(_) => {}
            Pending::Level(origin) => self.reply(origin, ClusterReply::LevelRaised(outcome())),
            Pending::Mirror(origin) => self.reply(origin, ClusterReply::Mirrored(outcome())),
            Pending::Quorum(origin) => self.reply(origin, ClusterReply::Quorum(failed(outcome()))),
            Pending::Invitation(to) => self.reply(to, ClusterReply::Invited(failed(outcome()))),
            Pending::Quotas(origin, planned) => {
                self.reply(origin, QuotaReply::Altered(results(planned, outcome)))
            }
            Pending::Users(origin, planned) => {
                self.reply(origin, LoginReply::Altered(results(planned, outcome)))
            }
            // Exhausted ids come back as a failed element, which the waiting clients must be told.
            Pending::ProducerIds => {
                let error = outcome().err().unwrap_or(MetadataError::TimedOut);
                self.fail_producer_ids(&error);
            }
        }
    }

    pub(super) fn reply_metadata(&mut self, origin: Origin, filter: &TopicFilter) {
        let mut view = metadata_view(&self.image, &self.config.broker, filter);
        if let Some(routes) = self.newer_routes() {
            routes.correct(&mut view);
        }
        self.name_leavers(&mut view);
        self.reply(origin, TopicReply::Described(view));
    }
}

/// The error of a request whose success arrives in a message of its own.
fn failed<T, E: From<MetadataError>>(outcome: Planned<()>) -> Result<T, E> {
    debug_assert!(outcome.is_err(), "only a failure comes as an element");
    Err(outcome.err().unwrap_or(MetadataError::TimedOut).into())
}

/// The result of each element: its refusal, or the outcome of its proposal.
fn results(
    planned: Vec<Planned<()>>,
    mut outcome: impl FnMut() -> Planned<()>,
) -> Vec<Planned<()>> {
    planned
        .into_iter()
        .map(|planned| planned.and_then(|()| outcome()))
        .collect()
}

fn deleted(
    (key, name, planned): (TopicKey, Option<String>, Planned<TopicId>),
    outcome: impl FnOnce() -> Planned<()>,
) -> DeletedTopic {
    let id = planned.as_ref().ok().copied().or(match key {
        TopicKey::Id(id) => Some(id),
        TopicKey::Name(_) => None,
    });
    let result = planned.and_then(|_| outcome());
    DeletedTopic {
        key,
        name,
        id,
        result,
    }
}
