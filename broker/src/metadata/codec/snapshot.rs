//! Bytes of a whole image: the snapshot of the metadata state machine.
//!
//! Owns: kinds and versions of snapshot records, and the checks that make an image whole.
//! Never: trusts a count or a reference.
//! Invariants: records are in id order, so equal images give equal bytes; the last record counts the others.
//! Source: docs/design/metadata.md#life-cycle, docs/design/metadata.md#state-machine, docs/design/metadata.md#raft.

use std::collections::BTreeMap;

use bytes::Bytes;
use model::ids::{BrokerId, MetaIndex, TopicId};
use model::limits;
use model::offset::LeaderEpoch;
use model::wire::{DecodeError, Reader, RecordKind, Writer};

use super::super::apply::{
    BROKERS_MAX, GROUPS_CONFIGURED_MAX, PARTITIONS_MAX, SUBSCRIPTIONS_MAX, check_assignment,
};
use super::super::image::TOMBSTONES_MAX;
use super::super::{BrokerState, Image, PartitionState, TopicState, names};
use super::users::{put_token, put_user, take_token, take_user};
use super::{
    NAME_BYTES_MAX, access, levels, membership, put_brokers, put_configs, put_list, put_topic_id,
    quotas, replicas, take_brokers, take_configs, take_list, take_topic_id, views,
};

const HEADER: RecordKind = RecordKind {
    kind: 64,
    version: 1,
};
const BROKER: RecordKind = RecordKind {
    kind: 65,
    version: 1,
};
const BROKER_CONFIG: RecordKind = RecordKind {
    kind: 66,
    version: 1,
};
const TOPIC: RecordKind = RecordKind {
    kind: 67,
    version: 1,
};
const TOMBSTONES: RecordKind = RecordKind {
    kind: 68,
    version: 1,
};
const END: RecordKind = RecordKind {
    kind: 69,
    version: 1,
};
const TOKEN: RecordKind = RecordKind {
    kind: 88,
    version: 1,
};
const DECOY_SECRET: RecordKind = RecordKind {
    kind: 89,
    version: 1,
};
const USER: RecordKind = RecordKind {
    kind: 81,
    version: 1,
};

/// Configs of a group, or of a subscription to the metrics of clients.
const NAMED_CONFIG: RecordKind = RecordKind {
    kind: 70,
    version: 1,
};

const QUOTAS: RecordKind = RecordKind {
    kind: 80,
    version: 1,
};

/// Tombstones in one record.
const TOMBSTONES_PER_RECORD: usize = 1_000;

/// Encodes an image.
#[must_use]
pub fn encode_image(image: &Image) -> Bytes {
    debug_assert!(
        i64::try_from(image.producer_id_next).is_ok(),
        "the decoder accepts the next producer id"
    );
    debug_assert_eq!(
        image
            .topics_and_sides()
            .map(|topic| topic.partitions.len() as u64)
            .sum::<u64>(),
        image.partitions,
        "the decoder arrives at the same count of partitions"
    );
    debug_assert_eq!(
        image.tombstones.size(),
        image.tombstone_order.size(),
        "every tombstone is written once"
    );
    let mut out = Writer::new();
    out.record(HEADER, |out| {
        out.u64(image.index.get());
        out.u64(image.producer_id_next);
    });
    let mut records = 1 + levels::put_records(&mut out, image);
    for broker in image.brokers.values() {
        out.record(BROKER, |out| put_broker(out, broker));
        records += 1;
    }
    for (broker, configs) in &image.broker_configs {
        debug_assert!(!configs.is_empty(), "the decoder refuses empty configs");
        out.record(BROKER_CONFIG, |out| {
            out.flag(broker.is_some());
            out.u32(broker.map_or(0, BrokerId::get));
            put_configs(out, configs.iter());
        });
        records += 1;
    }
    for (kind, all) in [(0, &image.group_configs), (1, &image.client_metrics)] {
        for (name, configs) in all {
            debug_assert!(!configs.is_empty(), "a name leaves with its last config");
            out.record(NAMED_CONFIG, |out| {
                out.u8(kind);
                out.text(name);
                put_configs(out, configs.iter());
            });
            records += 1;
        }
    }
    for topic in image.by_id.values() {
        out.record(TOPIC, |out| put_topic(out, topic));
        records += 1;
    }
    records += views::put_records(&mut out, image);
    records += membership::put_records(&mut out, &image.membership);
    records += replicas::put_records(&mut out, image);
    records += put_tombstones(&mut out, image);
    records += access::put_records(&mut out, image);
    for setting in image.quotas.settings() {
        debug_assert!(!setting.values.is_empty(), "a stored entity has a quota");
        out.record(QUOTAS, |out| quotas::put_setting(out, &setting));
        records += 1;
    }
    records += put_logins(&mut out, image);
    out.record(END, |out| {
        out.u64(records);
    });
    out.into_bytes()
}

/// Returns the number of records.
fn put_tombstones(out: &mut Writer, image: &Image) -> u64 {
    let tombstones: Vec<(MetaIndex, TopicId)> = image.tombstone_order.iter().copied().collect();
    for chunk in tombstones.chunks(TOMBSTONES_PER_RECORD) {
        out.record(TOMBSTONES, |out| put_list(out, chunk, put_tombstone));
    }
    tombstones.len().div_ceil(TOMBSTONES_PER_RECORD) as u64
}

/// Writes users before their tokens; returns the number of records.
fn put_logins(out: &mut Writer, image: &Image) -> u64 {
    let mut records = 0;
    if let Some(secret) = &image.decoys.secret {
        out.optional_record(DECOY_SECRET, |out| {
            out.raw(secret);
        });
        records += 1;
    }
    for (name, user) in &image.users {
        debug_assert!(
            user.verifiers().next().is_some(),
            "the decoder refuses a user without a credential"
        );
        out.record(USER, |out| put_user(out, name, user));
        records += 1;
    }
    for token in image.tokens() {
        debug_assert!(
            image.user(&token.view.user).is_some(),
            "the decoder refuses a token without its user"
        );
        out.record(TOKEN, |out| put_token(out, token));
        records += 1;
    }
    records
}

/// Decodes an image.
///
/// # Errors
/// The bytes are not a whole, consistent image, or one of a newer release.
pub fn decode_image(bytes: &[u8]) -> Result<Image, DecodeError> {
    decode_image_upto(bytes, u16::MAX)
}

/// Decodes an image as a release does whose highest feature level is `highest`.
///
/// # Errors
/// See [`decode_image`].
pub fn decode_image_upto(bytes: &[u8], highest: u16) -> Result<Image, DecodeError> {
    let mut from = Reader::new(bytes, "metadata snapshot");
    let mut image = Image::default();
    let mut records = 0_u64;
    loop {
        let mut record = from.record()?;
        let is_first = records == 0;
        if is_first != (record.kind == HEADER) {
            return Err(illegal("first record", u64::from(record.kind.kind)));
        }
        if record.kind == END {
            let counted = record.body.u64()?;
            record.body.end()?;
            from.end()?;
            return if counted == records {
                Ok(image)
            } else {
                Err(illegal("record count", counted))
            };
        }
        let level = levels::level_of(record.kind);
        match record.kind {
            _ if level > Some(highest) => {
                record.skip()?;
                records += 1;
                continue;
            }
            kind if level > Some(image.level()) => {
                return Err(illegal("record above the feature level", kind.kind.into()));
            }
            levels::LEVEL => image.features.level = levels::take_level(&mut record.body, records)?,
            levels::REHEARSED => image.features.is_rehearsed = true,
            levels::RECOVERY => levels::take_recovery(&mut record.body, &mut image)?,
            HEADER => take_header(&mut record.body, &mut image)?,
            BROKER => take_broker(&mut record.body, &mut image)?,
            BROKER_CONFIG => take_broker_config(&mut record.body, &mut image)?,
            NAMED_CONFIG => take_named_config(&mut record.body, &mut image)?,
            TOPIC => take_topic(&mut record.body, &mut image)?,
            views::VIEW => views::take_record(&mut record.body, &mut image)?,
            membership::MEMBERSHIP => image.membership = membership::take_record(&mut record.body)?,
            replicas::PROFILE | replicas::PROFILE_1 => {
                replicas::take_profile_record(&mut record, &mut image)?
            }
            replicas::PARTITION => replicas::take_partition_record(&mut record.body, &mut image)?,
            replicas::MOVE => replicas::take_move_record(&mut record.body, &mut image)?,
            replicas::DUTY => replicas::take_duty_record(&mut record.body, &mut image)?,
            access::ACL => access::take_acl_record(&mut record.body, &mut image)?,
            access::OWNER => access::take_owner_record(&mut record.body, &mut image)?,
            access::AUDIT_HEAD => access::take_head_record(&mut record.body, &mut image)?,
            TOMBSTONES => take_tombstones(&mut record.body, &mut image)?,
            QUOTAS => take_quotas(&mut record.body, &mut image)?,
            DECOY_SECRET => image.decoys.secret = Some(record.body.array()?),
            TOKEN => image
                .put_token(take_token(&mut record.body)?)
                .map_err(|_| illegal("token", records))?,
            USER => take_user(&mut record.body, &mut image)?,
            RecordKind { .. } => {
                record.skip()?;
                records += 1;
                continue;
            }
        }
        record.body.end()?;
        records += 1;
    }
}

fn take_header(from: &mut Reader<'_>, image: &mut Image) -> Result<(), DecodeError> {
    debug_assert!(image.by_id.is_empty(), "the header is the first record");
    image.index = MetaIndex::new(from.u64()?);
    image.acls.begin_editions_at(image.index);
    image.producer_id_next = from.u64()?;
    if image.producer_id_next > i64::MAX.cast_unsigned() {
        return Err(illegal("producer id", image.producer_id_next));
    }
    Ok(())
}

fn put_broker(out: &mut Writer, broker: &BrokerState) {
    replicas::put_endpoint(out, &broker.endpoint);
    out.raw(&broker.incarnation);
    out.u64(broker.registered_at.get());
}

fn take_broker(from: &mut Reader<'_>, image: &mut Image) -> Result<(), DecodeError> {
    let endpoint = replicas::take_endpoint(from)?;
    let id = endpoint.id;
    let incarnation = from.array()?;
    let registered_at = MetaIndex::new(from.u64()?);
    if image.brokers.contains_key(&id) || image.brokers.size() >= BROKERS_MAX {
        return Err(illegal("broker", u64::from(id.get())));
    }
    image
        .brokers
        .insert_mut(id, BrokerState::alone(endpoint, incarnation, registered_at));
    Ok(())
}

fn take_broker_config(from: &mut Reader<'_>, image: &mut Image) -> Result<(), DecodeError> {
    let is_one = from.flag()?;
    let number = from.u32()?;
    let broker = is_one.then_some(BrokerId::new(number));
    let configs: BTreeMap<String, String> = take_configs(from)?.into_iter().collect();
    let is_new = !image.broker_configs.contains_key(&broker);
    if !is_new || image.broker_configs.size() > BROKERS_MAX || configs.is_empty() {
        return Err(illegal("broker config", u64::from(number)));
    }
    image.broker_configs.insert_mut(broker, configs);
    Ok(())
}

fn take_named_config(from: &mut Reader<'_>, image: &mut Image) -> Result<(), DecodeError> {
    let kind = from.u8()?;
    let (all, names_max) = match kind {
        0 => (&mut image.group_configs, GROUPS_CONFIGURED_MAX),
        1 => (&mut image.client_metrics, SUBSCRIPTIONS_MAX),
        _ => return Err(illegal("kind of config", u64::from(kind))),
    };
    let name = from.text(NAME_BYTES_MAX)?.to_owned();
    let configs: BTreeMap<String, String> = take_configs(from)?.into_iter().collect();
    if all.contains_key(&name) || all.size() >= names_max || configs.is_empty() {
        return Err(illegal("named config", u64::from(kind)));
    }
    all.insert_mut(name, configs);
    Ok(())
}

fn put_topic(out: &mut Writer, topic: &TopicState) {
    debug_assert!(
        names::check(&topic.name).is_ok(),
        "the decoder accepts the name"
    );
    put_topic_id(out, &topic.id);
    out.text(&topic.name);
    out.flag(topic.is_internal);
    put_configs(out, topic.configs.iter());
    out.count(topic.partitions.len());
    for state in &topic.partitions {
        put_brokers(out, &state.replicas);
        put_brokers(out, &state.isr);
        out.flag(state.leader.is_some());
        out.u32(state.leader.map_or(0, BrokerId::get));
        debug_assert!(
            i32::try_from(state.leader_epoch.get()).is_ok(),
            "the decoder accepts the epoch"
        );
        out.u32(state.leader_epoch.get());
    }
}

fn take_topic(from: &mut Reader<'_>, image: &mut Image) -> Result<(), DecodeError> {
    let id = take_topic_id(from)?;
    let name = from.text(limits::TOPIC_NAME_BYTES_MAX)?.to_owned();
    let is_internal = from.flag()?;
    let configs = take_configs(from)?.into_iter().collect();
    let partitions = take_list(from, 17, take_partition)?.into_iter().collect();
    let topic = TopicState {
        name,
        id,
        is_internal,
        partitions,
        configs,
    };
    check_topic(image, &topic)?;
    image.put_topic(topic);
    Ok(())
}

fn take_partition(from: &mut Reader<'_>) -> Result<PartitionState, DecodeError> {
    let replicas = take_brokers(from)?;
    let isr = take_brokers(from)?;
    let is_led = from.flag()?;
    let leader = BrokerId::new(from.u32()?);
    let epoch = from.u32()?;
    if epoch > i32::MAX.cast_unsigned() {
        return Err(illegal("leader epoch", u64::from(epoch)));
    }
    let leader_epoch = LeaderEpoch::new(epoch);
    Ok(PartitionState {
        isr,
        leader: is_led.then_some(leader),
        leader_epoch,
        ..PartitionState::new(replicas)
    })
}

/// Checks the conditions that `Image` assumes of an inserted topic.
fn check_topic(image: &Image, topic: &TopicState) -> Result<(), DecodeError> {
    let assignment: Vec<_> = topic
        .partitions
        .iter()
        .map(|state| state.replicas.clone())
        .collect();
    let partitions = image
        .partitions
        .saturating_add(topic.partitions.len() as u64);
    let is_legal = names::check(&topic.name).is_ok()
        && !image.is_id_used(topic.id)
        && (topic.is_side()
            || image.colliding_topic(&topic.name).is_none()
                && image.topic_count() < limits::TOPICS_MAX)
        && partitions <= PARTITIONS_MAX
        && check_assignment(&assignment).is_ok()
        && topic.partitions.iter().all(PartitionState::is_consistent);
    if is_legal {
        Ok(())
    } else {
        Err(illegal("topic", topic.partitions.len() as u64))
    }
}

fn put_tombstone(out: &mut Writer, (index, id): &(MetaIndex, TopicId)) {
    out.u64(index.get());
    put_topic_id(out, id);
}

fn take_tombstones(from: &mut Reader<'_>, image: &mut Image) -> Result<(), DecodeError> {
    let all = take_list(from, 24, |from| {
        Ok((MetaIndex::new(from.u64()?), take_topic_id(from)?))
    })?;
    for (index, id) in all {
        let is_full = image.tombstones.size() >= TOMBSTONES_MAX;
        if is_full || image.is_deleted(id) || image.topic(id).is_some() || image.view(id).is_some()
        {
            return Err(illegal("tombstone", index.get()));
        }
        image.put_tombstone(id, index);
    }
    Ok(())
}

fn take_quotas(from: &mut Reader<'_>, image: &mut Image) -> Result<(), DecodeError> {
    let setting = quotas::take_setting(from)?;
    let is_new = image.quotas.get(&setting.entity).is_none();
    let is_whole = setting.values.iter().all(|(_, rate)| rate.is_some());
    let is_set = image.quotas.set(&setting).is_ok_and(|changed| changed);
    if is_new && is_whole && is_set {
        return Ok(());
    }
    Err(illegal("quota", setting.values.len() as u64))
}

pub(super) fn illegal(what: &'static str, value: u64) -> DecodeError {
    DecodeError::Illegal { what, value }
}
