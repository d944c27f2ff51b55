//! Metadata as clients see and change it.
//!
//! Owns: the choice between answering from the image and proposing a change.
//! Never: changes the image; checks are `metadata`'s.
//! Invariants: validate-only proposes nothing; a request whose elements are all refused proposes nothing.
//! Source: docs/design/kafka.md#topics, docs/design/kafka.md#configs.

use std::collections::BTreeSet;

use api::error::MetadataError;
use api::metadata::{ConfigChange, NewTopic, TopicFilter, TopicKey};
use api::topic::DeletedTopic;
use api::{ConfigCommand, ConfigReply, Origin, TopicCommand, TopicReply};
use model::ids::{BrokerId, TopicId};
use model::time::Now;

use super::Shard;
use super::proposals::Pending;
use super::quotas::Bill;
use crate::metadata::{
    MetadataCommand, TopicSpec, describe_configs, describe_created, plan_alter, plan_create_all,
    plan_create_partitions, plan_delete, settings,
};

/// Topics one metadata request may create; those that exist do not count.
const AUTO_CREATE_MAX: usize = 1_000;

/// Whether a change is made or only checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    Make,
    Check,
}

impl Mode {
    #[expect(
        clippy::fn_params_excessive_bools,
        reason = "the flag of a command is what is translated"
    )]
    pub(super) const fn of(validate_only: bool) -> Self {
        if validate_only {
            Self::Check
        } else {
            Self::Make
        }
    }
}

/// Options for creating topics: whether only to validate, and the account to charge.
#[derive(Debug)]
struct Terms {
    mode: Mode,
    bill: Option<Bill>,
}

impl Shard {
    pub(super) fn handle_topic_command(&mut self, now: Now, origin: Origin, command: TopicCommand) {
        self.carry_out_for(now, origin, command, None);
    }

    fn carry_out_for(
        &mut self,
        now: Now,
        origin: Origin,
        command: TopicCommand,
        bill: Option<Bill>,
    ) {
        match command {
            TopicCommand::Describe {
                topics,
                auto_create,
            } => self.describe_topics(now, origin, (topics, auto_create), bill.as_ref()),
            TopicCommand::Create {
                topics,
                validate_only,
            } => {
                let mode = Mode::of(validate_only);
                self.create_topics(now, origin, topics, &Terms { mode, bill });
            }
            TopicCommand::Delete { topics } => {
                self.delete_topics(now, origin, topics, bill.as_ref());
            }
            TopicCommand::CreatePartitions {
                topics,
                validate_only,
            } => {
                let mode = Mode::of(validate_only);
                self.create_partitions(now, origin, &topics, &Terms { mode, bill });
            }
            TopicCommand::Charged {
                account,
                overdraft,
                command,
            } => {
                let bill = Bill { account, overdraft };
                self.carry_out_for(now, origin, *command, Some(bill));
            }
        }
    }

    pub(super) fn handle_config_command(
        &mut self,
        now: Now,
        origin: Origin,
        command: ConfigCommand,
    ) {
        match command {
            ConfigCommand::Describe { resources } => {
                let (image, broker) = (&self.image, &self.config.broker);
                let one = |(resource, keys): &(_, Option<Vec<String>>)| {
                    describe_configs(image, broker, resource, keys.as_deref())
                };
                let configs = resources.iter().map(one).collect();
                self.reply(origin, ConfigReply::Described(configs));
            }
            ConfigCommand::List => {
                let configured = self.image.configured().collect();
                self.reply(origin, ConfigReply::Listed(Ok(configured)));
            }
            ConfigCommand::Alter {
                changes,
                validate_only,
            } => self.alter_configs(now, origin, &changes, Mode::of(validate_only)),
        }
    }

    fn describe_topics(
        &mut self,
        now: Now,
        origin: Origin,
        (filter, auto_create): (TopicFilter, bool),
        bill: Option<&Bill>,
    ) {
        let specs = if auto_create {
            self.missing_topics(&filter)
        } else {
            Vec::new()
        };
        if specs.is_empty() {
            return self.describe_after_failover(origin, filter);
        }
        debug_assert!(
            specs.len() <= AUTO_CREATE_MAX,
            "one request creates a bounded number of topics"
        );
        let partitions = specs.iter().map(|spec| spec.assignment.len()).sum();
        self.charge(now, bill, partitions);
        let pending = Pending::AutoCreate(origin, filter);
        self.propose(now, self.creation(origin, specs), pending);
    }

    /// Specs of the topics a metadata request names that do not exist and may be created.
    fn missing_topics(&mut self, filter: &TopicFilter) -> Vec<TopicSpec> {
        let TopicFilter::These(keys) = filter else {
            return Vec::new();
        };
        let config = &self.config.broker;
        if !settings::is_enabled(&self.image, config, "auto.create.topics.enable")
            || !config.auto_create_topics
        {
            return Vec::new();
        }
        let mut names = BTreeSet::new();
        for key in keys {
            let TopicKey::Name(name) = key else { continue };
            if names.len() < AUTO_CREATE_MAX && !self.image.has_name(name) {
                names.insert(name);
            }
        }
        let missing: Vec<NewTopic> = names
            .into_iter()
            .map(|name| NewTopic {
                name: name.clone(),
                partitions: None,
                replication_factor: None,
                assignment: Vec::new(),
                configs: Vec::new(),
            })
            .collect();
        let planned = plan_create_all(&self.image, config, &missing, &mut self.prng);
        debug_assert!(
            planned
                .iter()
                .flatten()
                .all(|spec| self.image.topic_by_name(&spec.name).is_none()),
            "only missing topics are created"
        );
        // A topic that may not be created is reported as unknown or as an illegal name.
        planned.into_iter().filter_map(Result::ok).collect()
    }

    fn create_topics(&mut self, now: Now, origin: Origin, topics: Vec<NewTopic>, terms: &Terms) {
        let config = &self.config.broker;
        let mut planned = plan_create_all(&self.image, config, &topics, &mut self.prng);
        debug_assert_eq!(planned.len(), topics.len(), "every topic gets an answer");
        self.bill(now, terms.bill.as_ref(), &mut planned, TopicSpec::weight);
        let specs: Vec<TopicSpec> = planned
            .iter()
            .filter_map(|one| one.as_ref().ok())
            .cloned()
            .collect();
        match terms.mode {
            Mode::Make if !specs.is_empty() => {
                let topics = topics.into_iter().zip(planned).collect();
                let pending = Pending::Create(origin, topics);
                self.propose(now, self.creation(origin, specs), pending);
            }
            Mode::Make | Mode::Check => {
                let image = &self.image;
                let answer = topics.into_iter().zip(planned).map(|(topic, one)| {
                    let created = one.map(|spec| {
                        let spec = TopicSpec {
                            id: TopicId::NONE,
                            ..spec
                        };
                        describe_created(image, config, &spec)
                    });
                    (topic.name, created)
                });
                let answer = answer.collect();
                self.reply(origin, TopicReply::Created(answer));
            }
        }
    }

    fn delete_topics(
        &mut self,
        now: Now,
        origin: Origin,
        topics: Vec<TopicKey>,
        bill: Option<&Bill>,
    ) {
        let mut planned = plan_delete(&self.image, &self.config.broker, &topics);
        debug_assert_eq!(planned.len(), topics.len(), "every topic gets an answer");
        let partitions = |id: &TopicId| {
            let topic = self.image.topic(*id);
            topic.map_or(1, |topic| topic.partitions.len())
        };
        self.bill(now, bill, &mut planned, partitions);
        let ids: Vec<TopicId> = planned
            .iter()
            .filter_map(|one| one.as_ref().ok())
            .copied()
            .collect();
        debug_assert!(
            ids.iter().all(|id| self.image.view(*id).is_some()
                || self
                    .image
                    .topic(*id)
                    .is_some_and(|topic| !topic.is_internal)),
            "only existing topics of clients are deleted"
        );
        let name_of = |key: &TopicKey| match key {
            TopicKey::Name(name) => Some(name.clone()),
            TopicKey::Id(_) => self.image.identify(key).map(|(name, _)| name.to_owned()),
        };
        let named: Vec<_> = topics
            .into_iter()
            .zip(planned)
            .map(|(key, one)| {
                let name = name_of(&key);
                (key, name, one)
            })
            .collect();
        if !ids.is_empty() {
            let pending = Pending::Delete(origin, named);
            self.propose(now, MetadataCommand::DeleteTopics(ids), pending);
            return;
        }
        let refused = named.into_iter().map(|(key, name, one)| {
            let id = match key {
                TopicKey::Id(id) => Some(id),
                TopicKey::Name(_) => None,
            };
            DeletedTopic {
                key,
                name,
                id,
                result: one.map(drop),
            }
        });
        let refused = refused.collect();
        self.reply(origin, TopicReply::Deleted(refused));
    }

    fn create_partitions(
        &mut self,
        now: Now,
        origin: Origin,
        topics: &[(String, u32, Vec<Vec<BrokerId>>)],
        terms: &Terms,
    ) {
        let mut planned = plan_create_partitions(&self.image, topics);
        debug_assert_eq!(planned.len(), topics.len(), "every topic gets an answer");
        let partitions = |(_, added, _): &(String, Vec<Vec<BrokerId>>, u32)| added.len();
        self.bill(now, terms.bill.as_ref(), &mut planned, partitions);
        let added: Vec<_> = planned
            .iter()
            .filter_map(|one| one.as_ref().ok())
            .cloned()
            .collect();
        let answer: Vec<(String, Result<(), MetadataError>)> = topics
            .iter()
            .zip(planned)
            .map(|((name, ..), one)| (name.clone(), one.map(drop)))
            .collect();
        match terms.mode {
            Mode::Make if !added.is_empty() => {
                let pending = Pending::Partitions(origin, answer);
                self.propose(now, MetadataCommand::CreatePartitions(added), pending);
            }
            Mode::Make | Mode::Check => self.reply(origin, TopicReply::PartitionsCreated(answer)),
        }
    }

    fn alter_configs(&mut self, now: Now, origin: Origin, changes: &[ConfigChange], mode: Mode) {
        let planned = plan_alter(&self.image, &self.config.broker, changes);
        debug_assert_eq!(planned.len(), changes.len(), "every change gets an answer");
        let accepted: Vec<_> = planned
            .iter()
            .filter_map(|one| one.as_ref().ok())
            .cloned()
            .collect();
        let answer: Vec<Result<(), MetadataError>> =
            planned.into_iter().map(|one| one.map(drop)).collect();
        match mode {
            Mode::Make if !accepted.is_empty() => {
                let pending = Pending::Configs(origin, answer);
                self.propose(now, MetadataCommand::AlterConfigs(accepted), pending);
            }
            Mode::Make | Mode::Check => self.reply(origin, ConfigReply::Altered(answer)),
        }
    }
}
