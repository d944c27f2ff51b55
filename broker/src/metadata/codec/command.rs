//! Bytes of one metadata command: a Raft entry.
//!
//! Owns: kinds and versions of command records.
//! Never: checks what a command means; `apply` is total.
//! Invariants: one record per entry; every kind is mandatory so far.
//! Source: docs/design/metadata.md#life-cycle.

use api::metadata::{ConfigChange, ConfigOp, ConfigResource};
use bytes::Bytes;
use model::ids::{BrokerId, TopicId};
use model::offset::LeaderEpoch;
use model::wire::{DecodeError, Reader, RecordKind, Writer};

use super::super::configs::check::VALUE_BYTES_MAX;
use super::super::{MetadataCommand, TopicSpec};
use super::access::{put_acl, take_acl, take_head, take_owner};
use super::levels::{RAISE_LEVEL, REHEARSE};
use super::membership::{self, ADMIT, FOUND, INVITE, STATE_HASH};
use super::replicas::{self, take_epoch};
use super::users::{put_token, put_user_change, take_name, take_token, take_user_change};
use super::{
    COMMAND_BYTES_MAX, NAME_BYTES_MAX, put_brokers, put_configs, put_list, put_topic_id, quotas,
    take_brokers, take_configs, take_list, take_topic_id,
};

const REGISTER_BROKER: RecordKind = RecordKind {
    kind: 1,
    version: 1,
};
const CREATE_TOPICS: RecordKind = RecordKind {
    kind: 2,
    version: 1,
};
const CREATE_ACLS: RecordKind = RecordKind {
    kind: 18,
    version: 1,
};
const DELETE_ACLS: RecordKind = RecordKind {
    kind: 19,
    version: 1,
};
const CREATE_OWNED_TOPICS: RecordKind = RecordKind {
    kind: 20,
    version: 1,
};
const KEEP_AUDIT_HEAD: RecordKind = RecordKind {
    kind: 21,
    version: 1,
};
const DELETE_TOPICS: RecordKind = RecordKind {
    kind: 3,
    version: 1,
};
const CREATE_PARTITIONS: RecordKind = RecordKind {
    kind: 4,
    version: 1,
};
const ALTER_CONFIGS: RecordKind = RecordKind {
    kind: 5,
    version: 1,
};
const ALLOCATE_PRODUCER_IDS: RecordKind = RecordKind {
    kind: 6,
    version: 1,
};
const CREATE_TOKEN: RecordKind = RecordKind {
    kind: 24,
    version: 1,
};
const REVOKE_TOKEN: RecordKind = RecordKind {
    kind: 25,
    version: 1,
};
const ALTER_USERS: RecordKind = RecordKind {
    kind: 17,
    version: 1,
};

const ALTER_QUOTAS: RecordKind = RecordKind {
    kind: 16,
    version: 1,
};
const ADOPT_TOPIC: RecordKind = RecordKind {
    kind: 56,
    version: 1,
};
const RAISE_EPOCH: RecordKind = RecordKind {
    kind: 57,
    version: 1,
};
const RELEASE_TOPICS: RecordKind = RecordKind {
    kind: 58,
    version: 1,
};
const MAKE_SIDE_TOPIC: RecordKind = RecordKind {
    kind: 48,
    version: 1,
};

/// Encodes a command.
///
/// # Errors
/// [`DecodeError::TooLong`] and the like: the encoded command would be refused when read back,
/// because a bound is exceeded. Nothing may be proposed then.
pub fn encode_command(command: &MetadataCommand) -> Result<Bytes, DecodeError> {
    let mut out = Writer::new();
    put_command(&mut out, command);
    let bytes = out.into_bytes();
    // An entry that cannot be read back would stop every broker that replays it.
    let read_back = decode_command(&bytes)?;
    assert!(
        read_back.as_ref() == Some(command),
        "a command reads back as it was written"
    );
    Ok(bytes)
}

/// Decodes a command; `None` for a record of a newer release that may be skipped.
///
/// # Errors
/// The bytes are not a command, or one of a newer release that must not be skipped.
pub fn decode_command(bytes: &[u8]) -> Result<Option<MetadataCommand>, DecodeError> {
    if bytes.len() > COMMAND_BYTES_MAX {
        let (len, limit) = (bytes.len() as u64, COMMAND_BYTES_MAX as u64);
        return Err(DecodeError::TooLong {
            what: "command",
            len,
            limit,
        });
    }
    let mut from = Reader::new(bytes, "command");
    let mut record = from.record()?;
    from.end()?;
    let body = &mut record.body;
    let command = match record.kind {
        REGISTER_BROKER => take_register(body)?,
        CREATE_TOPICS => MetadataCommand::CreateTopics(take_list(body, 30, take_spec)?),
        CREATE_OWNED_TOPICS => {
            MetadataCommand::CreateOwnedTopics(take_owner(body)?, take_list(body, 30, take_spec)?)
        }
        CREATE_ACLS => MetadataCommand::CreateAcls(take_list(body, 16, take_acl)?),
        DELETE_ACLS => MetadataCommand::DeleteAcls(take_list(body, 16, take_acl)?),
        KEEP_AUDIT_HEAD => {
            MetadataCommand::KeepAuditHead(BrokerId::new(body.u32()?), take_head(body)?)
        }
        DELETE_TOPICS => MetadataCommand::DeleteTopics(take_list(body, 16, take_topic_id)?),
        CREATE_PARTITIONS => MetadataCommand::CreatePartitions(take_list(body, 12, take_added)?),
        ALTER_CONFIGS => MetadataCommand::AlterConfigs(take_list(body, 6, take_change)?),
        ALLOCATE_PRODUCER_IDS => MetadataCommand::AllocateProducerIds(BrokerId::new(body.u32()?)),
        ALTER_QUOTAS => MetadataCommand::AlterQuotas(take_list(body, 7, quotas::take_setting)?),
        CREATE_TOKEN => MetadataCommand::CreateToken(Box::new(take_token(body)?)),
        REVOKE_TOKEN => MetadataCommand::RevokeToken(take_name(body)?),
        ALTER_USERS => MetadataCommand::AlterUsers(take_list(body, 7, take_user_change)?),
        ADOPT_TOPIC => MetadataCommand::AdoptTopic(Box::new(take_spec(body)?), body.u32()?),
        RAISE_EPOCH => MetadataCommand::RaiseEpoch(take_topic_id(body)?, take_epoch(body)?),
        RELEASE_TOPICS => MetadataCommand::ReleaseTopics(take_list(body, 16, take_topic_id)?),
        MAKE_SIDE_TOPIC => MetadataCommand::MakeSideTopic(take_topic_id(body)?),
        RAISE_LEVEL => MetadataCommand::RaiseLevel(body.u16()?),
        REHEARSE => MetadataCommand::Rehearse,
        FOUND | INVITE | ADMIT | STATE_HASH => membership::take_command(record.kind, body)?.into(),
        kind => match replicas::take_command(kind, body)? {
            Some(command) => MetadataCommand::Replica(command),
            None => return record.skip().map(|()| None),
        },
    };
    body.end()?;
    Ok(Some(command))
}

fn put_command(out: &mut Writer, command: &MetadataCommand) {
    match command {
        MetadataCommand::RegisterBroker {
            broker,
            incarnation,
            host,
            port,
            rack,
            is_clean,
        } => out.record(REGISTER_BROKER, |out| {
            out.u32(broker.get());
            out.raw(incarnation);
            out.text(host);
            out.u16(*port);
            out.optional_text(rack.as_deref());
            out.flag(*is_clean);
        }),
        MetadataCommand::Membership(command) => membership::put_command(out, command),
        MetadataCommand::RaiseLevel(level) => out.record(RAISE_LEVEL, |out| _ = out.u16(*level)),
        MetadataCommand::Rehearse => out.record(REHEARSE, |_| {}),
        MetadataCommand::MakeSideTopic(id) => {
            out.record(MAKE_SIDE_TOPIC, |out| put_topic_id(out, id))
        }
        MetadataCommand::Replica(command) => replicas::put_command(out, command),
        MetadataCommand::CreateTopics(specs) => {
            out.record(CREATE_TOPICS, |out| put_list(out, specs, put_spec));
        }
        MetadataCommand::CreateOwnedTopics(owner, specs) => {
            out.record(CREATE_OWNED_TOPICS, |out| {
                put_list(out.text(owner), specs, put_spec)
            });
        }
        MetadataCommand::CreateAcls(acls) => {
            out.record(CREATE_ACLS, |out| put_list(out, acls, put_acl));
        }
        MetadataCommand::DeleteAcls(acls) => {
            out.record(DELETE_ACLS, |out| put_list(out, acls, put_acl));
        }
        MetadataCommand::KeepAuditHead(broker, head) => out.record(KEEP_AUDIT_HEAD, |out| {
            out.u32(broker.get()).text(head);
        }),
        MetadataCommand::DeleteTopics(ids) => {
            out.record(DELETE_TOPICS, |out| put_list(out, ids, put_topic_id));
        }
        MetadataCommand::CreatePartitions(requests) => {
            out.record(CREATE_PARTITIONS, |out| put_list(out, requests, put_added));
        }
        MetadataCommand::AlterConfigs(changes) => {
            out.record(ALTER_CONFIGS, |out| put_list(out, changes, put_change));
        }
        MetadataCommand::AllocateProducerIds(broker) => {
            out.record(ALLOCATE_PRODUCER_IDS, |out| _ = out.u32(broker.get()));
        }
        MetadataCommand::AlterQuotas(settings) => {
            out.record(ALTER_QUOTAS, |out| {
                put_list(out, settings, quotas::put_setting)
            });
        }
        MetadataCommand::CreateToken(token) => {
            out.record(CREATE_TOKEN, |out| put_token(out, token))
        }
        MetadataCommand::RevokeToken(id) => out.record(REVOKE_TOKEN, |out| _ = out.text(id)),
        MetadataCommand::AdoptTopic(spec, drawn) => put_adopt(out, spec, *drawn),
        MetadataCommand::RaiseEpoch(id, epoch) => put_raise(out, id, *epoch),
        MetadataCommand::ReleaseTopics(ids) => {
            out.record(RELEASE_TOPICS, |out| put_list(out, ids, put_topic_id));
        }
        MetadataCommand::AlterUsers(changes) => {
            out.record(ALTER_USERS, |out| put_list(out, changes, put_user_change));
        }
    }
}

fn put_adopt(out: &mut Writer, spec: &TopicSpec, drawn: u32) {
    out.record(ADOPT_TOPIC, |out| {
        put_spec(out, spec);
        out.u32(drawn);
    });
}

fn put_raise(out: &mut Writer, id: &TopicId, epoch: LeaderEpoch) {
    out.record(RAISE_EPOCH, |out| {
        put_topic_id(out, id);
        out.u32(epoch.get());
    });
}

fn take_register(from: &mut Reader<'_>) -> Result<MetadataCommand, DecodeError> {
    Ok(MetadataCommand::RegisterBroker {
        broker: BrokerId::new(from.u32()?),
        incarnation: from.array()?,
        host: from.text(NAME_BYTES_MAX)?.to_owned(),
        port: from.u16()?,
        rack: from.optional_text(NAME_BYTES_MAX)?.map(str::to_owned),
        is_clean: from.flag()?,
    })
}

fn put_spec(out: &mut Writer, spec: &TopicSpec) {
    out.text(&spec.name);
    put_topic_id(out, &spec.id);
    out.flag(spec.is_internal);
    put_list(out, &spec.assignment, |out, replicas| {
        put_brokers(out, replicas)
    });
    put_configs(out, spec.configs.iter().map(|(key, value)| (key, value)));
}

fn take_spec(from: &mut Reader<'_>) -> Result<TopicSpec, DecodeError> {
    Ok(TopicSpec {
        name: from.text(NAME_BYTES_MAX)?.to_owned(),
        id: take_topic_id(from)?,
        is_internal: from.flag()?,
        assignment: take_list(from, 4, take_brokers)?,
        configs: take_configs(from)?,
    })
}

fn put_added(out: &mut Writer, (name, assignment, old): &(String, Vec<Vec<BrokerId>>, u32)) {
    out.text(name);
    put_list(out, assignment, |out, replicas| put_brokers(out, replicas));
    out.u32(*old);
}

fn take_added(from: &mut Reader<'_>) -> Result<(String, Vec<Vec<BrokerId>>, u32), DecodeError> {
    let name = from.text(NAME_BYTES_MAX)?.to_owned();
    Ok((name, take_list(from, 4, take_brokers)?, from.u32()?))
}

fn put_change(out: &mut Writer, change: &ConfigChange) {
    match &change.resource {
        ConfigResource::Topic(name) => out.u8(0).text(name),
        ConfigResource::Broker(None) => out.u8(1),
        ConfigResource::Broker(Some(broker)) => out.u8(2).u32(broker.get()),
        ConfigResource::Group(name) => out.u8(3).text(name),
        ConfigResource::ClientMetrics(name) => out.u8(4).text(name),
    };
    out.flag(change.is_replacement);
    put_list(out, &change.changes, |out, (key, op, value)| {
        out.text(key);
        out.u8(match op {
            ConfigOp::Set => 0,
            ConfigOp::Delete => 1,
            ConfigOp::Append => 2,
            ConfigOp::Subtract => 3,
        });
        out.optional_text(value.as_deref());
    });
}

fn take_change(from: &mut Reader<'_>) -> Result<ConfigChange, DecodeError> {
    let resource = match from.u8()? {
        0 => ConfigResource::Topic(from.text(NAME_BYTES_MAX)?.to_owned()),
        1 => ConfigResource::Broker(None),
        2 => ConfigResource::Broker(Some(BrokerId::new(from.u32()?))),
        3 => ConfigResource::Group(from.text(NAME_BYTES_MAX)?.to_owned()),
        4 => ConfigResource::ClientMetrics(from.text(NAME_BYTES_MAX)?.to_owned()),
        tag => {
            return Err(DecodeError::Illegal {
                what: "config resource",
                value: tag.into(),
            });
        }
    };
    let is_replacement = from.flag()?;
    let changes = take_list(from, 6, |from| {
        let key = from.text(NAME_BYTES_MAX)?.to_owned();
        let op = match from.u8()? {
            0 => ConfigOp::Set,
            1 => ConfigOp::Delete,
            2 => ConfigOp::Append,
            3 => ConfigOp::Subtract,
            tag => {
                return Err(DecodeError::Illegal {
                    what: "config op",
                    value: tag.into(),
                });
            }
        };
        Ok((
            key,
            op,
            from.optional_text(VALUE_BYTES_MAX)?.map(str::to_owned),
        ))
    })?;
    Ok(ConfigChange {
        resource,
        is_replacement,
        changes,
    })
}
