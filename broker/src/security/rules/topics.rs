//! The rights to see, create, change and delete topics and configs.
//!
//! Owns: the rules of topics and configs.
//! Never: refuses a whole request because of one element; writes the value of a broker config into the audit log (V6).
//! Invariants: a full listing omits resources that the caller may not describe.
//! Source: docs/rights.md#what-each-api-needs; KIP-277, KIP-525.

use api::access::Denied;
use api::access::Operation::{
    Alter, AlterConfigs, Create, Delete, Describe, DescribeConfigs, Read,
};
use api::access::Resource::{self, Cluster, Group, Topic};
use api::error::MetadataError;
use api::metadata::{ConfigChange, ConfigOp, ConfigResource, NewTopic, TopicFilter, TopicKey};
use api::topic::DeletedTopic;
use api::{ConfigCommand, ConfigReply, Reply, TopicCommand, TopicReply};
use model::ids::BrokerId;

use super::super::judge::Sifted;
use super::{Judge, Review, Ruling, needs};
use crate::audit::Required;
use crate::metadata::acls::Decision;
use crate::metadata::configs::check::trimmed;
use crate::metadata::configs::topic_key;
use crate::metadata::{settings, views};

pub(super) fn topic(judge: &mut Judge<'_>, command: &mut TopicCommand) -> Ruling {
    let (review, is_check) = match command {
        TopicCommand::Describe {
            topics: TopicFilter::All,
            ..
        } => (Review::filter(hide_topics), false),
        TopicCommand::Describe {
            topics: TopicFilter::These(keys),
            auto_create,
        } => (describe(judge, keys, auto_create), false),
        TopicCommand::Create {
            topics,
            validate_only,
        } => (create(judge, topics), *validate_only),
        TopicCommand::Delete { topics } => (delete(judge, topics), false),
        TopicCommand::CreatePartitions {
            topics,
            validate_only,
        } => (grow(judge, topics), *validate_only),
        TopicCommand::Charged { command, .. } => return topic(judge, command),
    };
    if is_check {
        judge.changes.clear();
    }
    Ok(review)
}

pub(super) fn config(judge: &mut Judge<'_>, command: &mut ConfigCommand) -> Ruling {
    match command {
        ConfigCommand::Describe { resources } => {
            let refused = Sifted::of(resources, |(resource, _)| {
                let denied = judge.require(DescribeConfigs, guarded(resource)).err()?;
                Some(Err(denied.into()))
            });
            Ok(Review::filter(|_, reply| {
                if let Reply::Config(ConfigReply::Described(each)) = reply {
                    refused.restore(each);
                }
            }))
        }
        ConfigCommand::List => {
            needs(judge, DescribeConfigs, Cluster)?;
            Ok(Review::filter(|judge, reply| {
                if let Reply::Config(ConfigReply::Listed(Ok(each))) = reply {
                    each.retain(|resource| judge.permits(DescribeConfigs, guarded(resource)));
                }
            }))
        }
        ConfigCommand::Alter {
            changes,
            validate_only,
        } => {
            for change in changes.iter_mut() {
                if let ConfigResource::Topic(name) = &change.resource
                    && let Some(view) = judge.image.view_by_name(name)
                {
                    views::name_source(view, change);
                }
            }
            let refused = Sifted::of(changes, |change| {
                Some(Err(alter(judge, change).err()?.into()))
            });
            debug_assert_eq!(
                judge.changes.len(),
                changes.len(),
                "each remaining change has its audit entry"
            );
            if *validate_only {
                judge.changes.clear();
            }
            Ok(Review::filter(|_, reply| {
                if let Reply::Config(ConfigReply::Altered(each)) = reply {
                    refused.restore(each);
                }
            }))
        }
    }
}

fn alter(judge: &mut Judge<'_>, change: &ConfigChange) -> Result<(), Denied> {
    let resource = guarded(&change.resource);
    judge.require(AlterConfigs, resource)?;
    let configs = change.changes.iter().map(|(key, _, value)| (key, value));
    require_sources(judge, configs)?;
    judge.require_change(AlterConfigs, resource, altered(change))
}

/// Who makes or changes a view decides which records of its source others get, and must be allowed to read them all.
fn require_sources<'c>(
    judge: &mut Judge<'_>,
    configs: impl Iterator<Item = (&'c String, &'c Option<String>)>,
) -> Result<(), Denied> {
    let sources = configs.filter(|(key, _)| *key == api::view::OF);
    sources
        .filter_map(|(_, source)| source.as_deref())
        .try_for_each(|source| judge.require(Read, Topic(trimmed(source))))
}

fn hide_topics(judge: &mut Judge<'_>, reply: &mut Reply) {
    if let Reply::Topic(TopicReply::Described(view)) = reply {
        view.topics
            .retain(|(_, found)| found.as_ref().is_ok_and(|topic| judge.sees(&topic.name)));
    }
}

fn describe(judge: &mut Judge<'_>, keys: &mut Vec<TopicKey>, auto_create: &mut bool) -> Review {
    let is_audited =
        judge.config.audit.required == Required::None || judge.outbox.failure().is_none();
    *auto_create &=
        is_audited && settings::is_enabled(judge.image, judge.config, "auto.create.topics.enable");
    let mut wanted = Vec::new();
    let mut check = |key: &TopicKey| -> Result<(), MetadataError> {
        let name = judge.name_of(key).ok_or(MetadataError::UnknownTopicId)?;
        judge.require(Describe, Topic(name))?;
        if *auto_create && !judge.image.has_name(name) {
            judge.require_either(Create, name)?;
            wanted.push(name.to_owned());
        }
        Ok(())
    };
    let refused = Sifted::of(keys, |key| Some((key.clone(), Err(check(key).err()?))));
    debug_assert!(wanted.len() <= keys.len(), "a refused topic is not created");
    Review::filter(move |judge, reply| {
        // Clients ask for missing topics again and again. Only the topics that were created are
        // audited.
        for name in wanted {
            if judge.image.topic_by_name(&name).is_some() {
                judge.note(
                    Create,
                    Topic(&name),
                    Decision::Allowed("auto.create.topics.enable"),
                );
            }
        }
        if let Reply::Topic(TopicReply::Described(view)) = reply {
            refused.restore(&mut view.topics);
        }
    })
}

fn create(judge: &mut Judge<'_>, topics: &mut Vec<NewTopic>) -> Review {
    let refused = Sifted::of(topics, |topic| {
        let configs = topic.configs.iter().map(|(key, value)| (key, value));
        let decision = judge.require_either(Create, &topic.name);
        match decision.and_then(|decision| require_sources(judge, configs).map(|()| decision)) {
            Err(denied) => Some((topic.name.clone(), Err(denied.into()))),
            Ok(decision) => {
                let partitions = topic.partitions.map(|count| format!("partitions={count}"));
                let configs = topic
                    .configs
                    .iter()
                    .map(|(key, value)| setting(key, "=", value.as_deref()));
                let detail = Vec::from_iter(partitions.into_iter().chain(configs)).join(" ");
                judge.change(
                    (Create.name(), Topic(&topic.name).to_string()),
                    decision,
                    detail,
                );
                None
            }
        }
    });
    debug_assert_eq!(
        judge.changes.len(),
        topics.len(),
        "each remaining creation has its audit entry"
    );
    Review::filter(|judge, reply| {
        if let Reply::Topic(TopicReply::Created(each)) = reply {
            let hidden = each
                .iter_mut()
                .filter(|(name, _)| !judge.permits(DescribeConfigs, Topic(name)));
            hidden
                .flat_map(|(_, created)| created)
                .for_each(|created| created.configs.clear());
            refused.restore(each);
        }
    })
}

fn delete(judge: &mut Judge<'_>, keys: &mut Vec<TopicKey>) -> Review {
    let mut check = |key: &TopicKey| -> Result<(), MetadataError> {
        let name = judge.name_of(key).ok_or(MetadataError::UnknownTopicId)?;
        if judge.image.identify(key).is_none()
            && judge.sees(name)
            && !judge.permits(Delete, Topic(name))
        {
            return Err(MetadataError::UnknownTopic);
        }
        let decision = judge.require_either(Delete, name)?;
        judge.change(
            (Delete.name(), Topic(name).to_string()),
            decision,
            String::new(),
        );
        Ok(())
    };
    let refused = Sifted::of(keys, |key| {
        Some(DeletedTopic::refused(key.clone(), check(key).err()?))
    });
    debug_assert_eq!(
        judge.changes.len(),
        keys.len(),
        "each remaining deletion has its audit entry"
    );
    Review::filter(|_, reply| {
        if let Reply::Topic(TopicReply::Deleted(each)) = reply {
            refused.restore(each);
        }
    })
}

fn grow(judge: &mut Judge<'_>, topics: &mut Vec<(String, u32, Vec<Vec<BrokerId>>)>) -> Review {
    let refused = Sifted::of(topics, |(name, count, _)| {
        let denied = judge
            .require_change(Alter, Topic(name), format!("partitions={count}"))
            .err()?;
        Some((name.clone(), Err(denied.into())))
    });
    debug_assert_eq!(
        judge.changes.len(),
        topics.len(),
        "each topic that may grow has its audit entry"
    );
    Review::filter(|_, reply| {
        if let Reply::Topic(TopicReply::PartitionsCreated(each)) = reply {
            refused.restore(each);
        }
    })
}

fn guarded(resource: &ConfigResource) -> Resource<'_> {
    match resource {
        ConfigResource::Topic(name) => Topic(name),
        ConfigResource::Group(name) => Group(name),
        ConfigResource::Broker(_) | ConfigResource::ClientMetrics(_) => Cluster,
    }
}

fn altered(change: &ConfigChange) -> String {
    let each = change.changes.iter().map(|(key, how, value)| match how {
        ConfigOp::Set => setting(key, "=", value.as_deref()),
        ConfigOp::Append => setting(key, "+=", value.as_deref()),
        ConfigOp::Subtract => setting(key, "-=", value.as_deref()),
        ConfigOp::Delete => format!("-{key}"),
    });
    let others = change.is_replacement.then(|| "-*".to_owned());
    Vec::from_iter(others.into_iter().chain(each)).join(" ")
}

/// Only configs of topics show their value. Another key may be a password that the broker is about to refuse.
fn setting(key: &str, sign: &str, value: Option<&str>) -> String {
    let value = value.filter(|_| topic_key(key).is_some());
    format!("{key}{sign}{}", value.unwrap_or("…"))
}
