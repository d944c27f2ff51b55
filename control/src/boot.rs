//! From an opened voter to a registered broker.
//!
//! Owns: election, registration, the offsets topic, the first user.
//! Never: delivers deltas: the data cores start from its final image.
//! Invariants: every entry that was committed before this start is applied before the broker registers.
//! Source: docs/design/kafka.md#internal-topics, docs/design/kafka.md#leader-epochs, ADR-0007.

use api::acl::{ADMIN, Acl};
use api::audit::AUDIT_TOPIC;
use api::error::MetadataError;
use api::metadata::NewTopic;
use broker::metadata::codec::encode_command;
use broker::metadata::users::plan_user;
use broker::metadata::{
    MetadataCommand, MetadataResult, OFFSETS_TOPIC, audit_topic, offsets_topic, plan_create_all,
};
use model::prng::Prng;

use crate::settings::{ControlConfig, ControlError, FirstUserFn};
use crate::voter::Voter;

/// Makes the voter lead, registers the broker and makes sure that the offsets topic exists.
pub(crate) async fn boot(voter: &mut Voter, config: &ControlConfig) -> Result<(), ControlError> {
    let mut prng = Prng::new(config.seed);
    voter.campaign();
    voter.drive().await?;
    if !voter.is_leader() {
        return Err(voter.stuck_cause().unwrap_or(ControlError::NotElected));
    }
    register(voter, config, prng.bytes16()).await?;
    if voter.image().topic_by_name(OFFSETS_TOPIC).is_none() {
        let topic = (
            offsets_topic(&config.broker),
            "creation of the offsets topic",
        );
        create_topic(voter, config, topic, &mut prng).await?;
    }
    // A topic of this name that clients made in an older release stops the start: its creation is refused.
    let audit = voter.image().topic_by_name(AUDIT_TOPIC);
    if config.broker.access.is_enforced && !audit.is_some_and(|topic| topic.is_internal) {
        create_topic(
            voter,
            config,
            (audit_topic(), "creation of the audit topic"),
            &mut prng,
        )
        .await?;
    }
    if let Some(first_user) = &config.first_user {
        create_first_user(voter, first_user).await?;
    }
    tracing::info!(
        broker = config.broker.broker.get(),
        host = config.host,
        port = config.port,
        index = voter.image().index().get(),
        topics = voter.image().topic_count(),
        is_clean = config.is_clean,
        "broker registered"
    );
    Ok(())
}

async fn register(
    voter: &mut Voter,
    config: &ControlConfig,
    incarnation: [u8; 16],
) -> Result<(), ControlError> {
    let command = MetadataCommand::RegisterBroker {
        broker: config.broker.broker,
        incarnation,
        host: config.host.clone(),
        port: config.port,
        rack: config.rack.clone(),
        is_clean: config.is_clean,
    };
    commit(voter, &command, "registration of the broker").await
}

async fn create_topic(
    voter: &mut Voter,
    config: &ControlConfig,
    (topic, what): (NewTopic, &'static str),
    prng: &mut Prng,
) -> Result<(), ControlError> {
    let planned = plan_create_all(voter.image(), &config.broker, &[topic], prng);
    let specs: Result<Vec<_>, MetadataError> = planned.into_iter().collect();
    let specs = specs.map_err(|source| ControlError::Refused { what, source })?;
    commit(voter, &MetadataCommand::CreateTopics(specs), what).await
}

async fn create_first_user(
    voter: &mut Voter,
    first_user: &FirstUserFn,
) -> Result<(), ControlError> {
    const WHAT: &str = "creation of the first user";
    let credentials =
        first_user(voter.image()).map_err(|source| ControlError::System { what: WHAT, source })?;
    if credentials.is_empty() {
        return Ok(());
    }
    let image = voter.image();
    let planned = credentials.iter().map(|one| plan_user(image, one));
    let planned: Result<Vec<_>, MetadataError> = planned.collect();
    let planned = planned.map_err(|source| ControlError::Refused { what: WHAT, source })?;
    // The role comes first: a start that ends between the two makes the user again.
    let roles = credentials
        .iter()
        .map(|one| Acl::membership(&one.user, ADMIN));
    commit(voter, &MetadataCommand::CreateAcls(roles.collect()), WHAT).await?;
    commit(voter, &MetadataCommand::AlterUsers(planned), WHAT).await
}

/// Proposes one command and waits for it; there is no other proposer yet.
async fn commit(
    voter: &mut Voter,
    command: &MetadataCommand,
    what: &'static str,
) -> Result<(), ControlError> {
    let refused = |source| ControlError::Refused { what, source };
    let data = encode_command(command)
        .map_err(|error| refused(MetadataError::InvalidRequest(error.to_string())))?;
    let position = voter
        .propose(data)
        .map_err(|error| refused(MetadataError::LimitReached(error.to_string())))?;
    let progress = voter.drive().await?;
    let result = progress.results.into_iter().find(|(at, _)| *at == position);
    match result.map(|(_, result)| result) {
        Some(
            MetadataResult::Registered
            | MetadataResult::Admitted(_)
            | MetadataResult::ProducerIds(_),
        ) => Ok(()),
        Some(MetadataResult::Each(each)) => each
            .into_iter()
            .collect::<Result<(), MetadataError>>()
            .map_err(refused),
        None => Err(voter
            .stuck_cause()
            .unwrap_or_else(|| refused(MetadataError::TimedOut))),
    }
}
