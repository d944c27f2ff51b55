//! Topics, partition counts and configs that follow the source.
//!
//! Owns: creating and growing mirrored topics, and which of their configs change.
//! Never: deletes a topic, or touches one that the mirror did not create.
//! Invariants: each step may be repeated.
//! Source: docs/migration.md#what-is-copied.

use std::collections::BTreeMap;

use api::metadata::{
    ConfigChange, ConfigEntry, ConfigOp, ConfigResource, ConfigSource, NewTopic, TopicView,
};
use api::mirror::{MirrorChange, MirroredTopic};
use api::problem::{INVALID_CONFIG, MIRROR_STOPPED};
use api::{ConfigCommand, ConfigReply, Problem, Reply, TopicCommand, TopicReply};
use model::ids::TopicId;

use super::local;
use super::protocol::Topic;
use crate::ask::Ask;
use crate::cores::Cores;
use crate::desk::Desk;

type Change = (String, ConfigOp, Option<String>);

pub(super) fn new_topic(name: &str, partitions: u32) -> NewTopic {
    NewTopic {
        name: name.to_owned(),
        partitions: Some(partitions),
        replication_factor: None,
        assignment: Vec::new(),
        configs: Vec::new(),
    }
}

/// Refuses a topic here that is not the copy of this one.
pub(super) fn check(
    desk: &Desk,
    (name, topic): (&str, &Topic),
    here: Option<&MirroredTopic>,
) -> Result<(), Problem> {
    let why = match here {
        None if desk.topic(name).is_some() => {
            "a topic of this name already exists here; delete it, or leave it out of --topics"
        }
        Some(here) if *here.source.as_bytes() != topic.id => {
            "the source has deleted the topic and created it again; delete the topic here to copy the new one"
        }
        Some(_) | None => return Ok(()),
    };
    Err(Problem::new(MIRROR_STOPPED, why))
}

/// Creates the topic, or adds the partitions that it lacks.
pub(super) async fn follow(
    desk: &Desk,
    mirror: &str,
    (name, topic): (&str, &Topic),
    here: Option<MirroredTopic>,
) -> Result<TopicView, Problem> {
    check(desk, (name, topic), here.as_ref())?;
    let cores = desk.cores_as_broker()?;
    let count = u32::try_from(topic.partitions.len()).unwrap_or(u32::MAX);
    match here {
        Some(here) if here.view.partitions.len() >= topic.partitions.len() => return Ok(here.view),
        Some(_) => {
            let topics = vec![(name.to_owned(), count, Vec::new())];
            match cores
                .ask(TopicCommand::CreatePartitions {
                    topics,
                    validate_only: false,
                })
                .await?
            {
                Reply::Topic(TopicReply::PartitionsCreated(each)) => {
                    each.into_iter().try_for_each(|(_, result)| result)?
                }
                _ => return Err(Ask::no_answer()),
            }
        }
        None => {
            let (mirror, source) = (mirror.to_owned(), TopicId::from_bytes(topic.id));
            local::change(
                &cores,
                MirrorChange::Adopt {
                    mirror,
                    topic: Box::new(new_topic(name, count)),
                    source,
                },
            )
            .await?;
        }
    }
    desk.topic(name)
        .ok_or_else(|| api::error::MetadataError::UnknownTopic.into())
}

pub(super) async fn configs(cores: &Cores, name: &str) -> Result<Vec<ConfigEntry>, Problem> {
    let resources = vec![(ConfigResource::Topic(name.to_owned()), None)];
    match cores.ask(ConfigCommand::Describe { resources }).await? {
        Reply::Config(ConfigReply::Described(mut each)) => {
            Ok(each.pop().ok_or_else(Ask::no_answer)??)
        }
        _ => Err(Ask::no_answer()),
    }
}

/// Sets `wanted`, and resets the other keys that `is_followed` accepts. Returns the keys that this broker refuses.
pub(super) async fn configure(
    cores: &Cores,
    name: &str,
    mut wanted: BTreeMap<String, String>,
    is_followed: impl Fn(&str) -> bool,
) -> Result<Vec<String>, Problem> {
    let mut changes = Vec::new();
    for entry in configs(cores, name).await? {
        let set = entry
            .value
            .filter(|_| entry.source == ConfigSource::DynamicTopic);
        match wanted.remove(&entry.name) {
            Some(value) if set.as_ref() != Some(&value) => {
                changes.push((entry.name, ConfigOp::Set, Some(value)))
            }
            None if set.is_some() && is_followed(&entry.name) => {
                changes.push((entry.name, ConfigOp::Delete, None))
            }
            Some(_) | None => {}
        }
    }
    let mut refused: Vec<String> = wanted.into_keys().collect();
    if !changes.is_empty() && !try_alter(cores, name, changes.clone()).await? {
        for change in changes {
            if !try_alter(cores, name, vec![change.clone()]).await? {
                refused.push(change.0);
            }
        }
    }
    Ok(refused)
}

/// False if a value is not valid here.
async fn try_alter(cores: &Cores, name: &str, changes: Vec<Change>) -> Result<bool, Problem> {
    let changes = vec![ConfigChange {
        resource: ConfigResource::Topic(name.to_owned()),
        is_replacement: false,
        changes,
    }];
    let Reply::Config(ConfigReply::Altered(mut each)) = cores
        .ask(ConfigCommand::Alter {
            changes,
            validate_only: false,
        })
        .await?
    else {
        return Err(Ask::no_answer());
    };
    match each
        .pop()
        .ok_or_else(Ask::no_answer)?
        .map_err(Problem::from)
    {
        Err(problem) if problem.kind == INVALID_CONFIG => Ok(false),
        result => result.map(|()| true),
    }
}
