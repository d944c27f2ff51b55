//! Records of streams groups in `__consumer_offsets`, in Kafka's own format.
//!
//! Owns: which piece of a group a key names; writing and reading the values.
//! Never: panics or over-allocates on bytes that were read; accepts a topology that a heartbeat could not bring.
//! Invariants: every record round-trips.
//! Source: docs/format.md#committed-offsets; the schemas `StreamsGroup*Key` and `StreamsGroup*Value` v0.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::group::streams::{
    Copartition, Endpoint, InternalTopic, Profile, Replica, Role, Subtopology, Task, Tasks,
    Topology, by_subtopology,
};
use bytes::{BufMut, Bytes, BytesMut};
use model::ids::{Generation, PartitionId};

use super::reconcile::{Held, Standing};
use super::{Streams, Thread, topology};
use crate::coordinator::wire::{Reader as Fields, RecordError, put_compact_text};
use crate::group::readers::reconcile::{Presence, Progress};
use crate::group::readers::records::{
    AWAY, FIRST_TAG, VALUE_VERSION, fields, generation, put_count, put_epoch, put_optional,
    put_tag, read_epochs,
};

/// Ends a structure without tagged fields.
const NO_TAGS: u8 = 0;
/// Comes before the only tagged field of a structure.
const ONE_TAG: u8 = 1;
/// A list without elements: warm-up tasks, regular expressions.
const EMPTY_LIST: u8 = 1;

/// One record of a streams group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Piece {
    /// The epoch of the group.
    Epoch,
    /// The topology.
    Topology,
    /// The epoch of the targets.
    TargetEpoch,
    /// A member's metadata.
    Member(String),
    /// The target of a member.
    Target(String),
    /// A member's current assignment.
    Standing(String),
}

/// A record that was read.
#[derive(Debug)]
pub(super) enum Value {
    /// With the fingerprint of the topics, if it is the group's.
    Epoch(Generation, u64),
    Topology(Topology),
    /// With the epoch of the member's topology.
    Member(Profile, i32),
    Target(Tasks),
    Standing(Standing),
}

impl Piece {
    /// The records that a group has without members.
    pub(super) const OF_GROUP: [Self; 3] = [Self::Epoch, Self::Topology, Self::TargetEpoch];

    pub(super) fn of_member(id: &str) -> [Self; 3] {
        [Self::Member, Self::Target, Self::Standing].map(|piece| piece(id.to_owned()))
    }

    /// The version of its key, which tells records apart.
    pub(in crate::group) const fn key_version(&self) -> i16 {
        match self {
            Self::Epoch => 17,
            Self::Member(_) => 19,
            Self::TargetEpoch => 20,
            Self::Target(_) => 21,
            Self::Standing(_) => 22,
            Self::Topology => 23,
        }
    }

    /// The member id in its key.
    pub(in crate::group) fn member(&self) -> Option<&str> {
        match self {
            Self::Epoch | Self::Topology | Self::TargetEpoch => None,
            Self::Member(id) | Self::Target(id) | Self::Standing(id) => Some(id),
        }
    }

    /// Reads the rest of a key, after its version and group.
    pub(in crate::group) fn read(version: i16, fields: &mut Fields<'_>) -> Option<Self> {
        match version {
            17 => Some(Self::Epoch),
            19 => fields.text().map(Self::Member),
            20 => Some(Self::TargetEpoch),
            21 => fields.text().map(Self::Target),
            22 => fields.text().map(Self::Standing),
            23 => Some(Self::Topology),
            _ => None,
        }
    }
}

impl Streams {
    /// The value of a record; `None` if its member is gone.
    pub(in crate::group) fn value(&self, piece: &Piece) -> Option<Bytes> {
        let mut value = BytesMut::with_capacity(128);
        let out = &mut value;
        out.put_i16(VALUE_VERSION);
        match piece {
            Piece::Epoch => {
                put_epoch(out, self.epoch);
                out.put_u64(self.fingerprint);
            }
            Piece::Topology => {
                out.put_i32(self.topology.epoch);
                put_list(out, &self.topology.subtopologies, put_subtopology);
            }
            Piece::TargetEpoch => put_epoch(out, self.target_epoch),
            Piece::Member(id) => put_member(out, self.members.get(id)?),
            Piece::Target(id) => put_tasks(out, &self.members.get(id)?.target.iter(), None),
            Piece::Standing(id) => put_standing(out, &self.members.get(id)?.standing),
        }
        out.put_u8(NO_TAGS);
        Some(value.freeze())
    }
}

fn put_list<T>(
    out: &mut BytesMut,
    items: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>,
    put: impl Fn(&mut BytesMut, T),
) {
    let items = items.into_iter();
    put_count(out, items.len() + 1);
    items.for_each(|item| put(out, item));
}

fn put_pair(out: &mut BytesMut, (key, value): (&String, &String)) {
    put_compact_text(out, key);
    put_compact_text(out, value);
    out.put_u8(NO_TAGS);
}

fn put_subtopology(out: &mut BytesMut, (id, part): (&Arc<str>, &Subtopology)) {
    let put_name = |out: &mut BytesMut, name: &String| put_compact_text(out, name);
    put_compact_text(out, id);
    put_list(out, &part.sources, put_name);
    out.put_u8(EMPTY_LIST);
    put_list(out, &part.changelogs, put_topic);
    put_list(out, &part.repartition_sinks, put_name);
    put_list(out, &part.repartition_sources, put_topic);
    put_list(out, &part.copartitions, |out, group| {
        put_list(out, &group.sources, |out, at| out.put_u16(*at));
        out.put_u8(EMPTY_LIST);
        put_list(out, &group.repartition_sources, |out, at| out.put_u16(*at));
        out.put_u8(NO_TAGS);
    });
    out.put_u8(NO_TAGS);
}

fn put_topic(out: &mut BytesMut, topic: &InternalTopic) {
    put_compact_text(out, &topic.name);
    out.put_u32(topic.partitions.unwrap_or(0));
    out.put_u16(topic.replication_factor.unwrap_or(0));
    put_list(out, &topic.configs, put_pair);
    out.put_u8(NO_TAGS);
}

fn put_member(out: &mut BytesMut, thread: &Thread) {
    let profile = &thread.profile;
    put_optional(out, profile.instance.as_deref());
    put_optional(out, profile.rack.as_deref());
    put_compact_text(out, &profile.client_id);
    put_compact_text(out, &profile.client_host);
    out.put_i32(profile.rebalance_timeout_ms.map_or(-1, u32::cast_signed));
    out.put_i32(thread.topology_epoch);
    put_compact_text(out, profile.process.as_deref().unwrap_or_default());
    match &profile.endpoint {
        Some(endpoint) => {
            out.put_i8(1);
            put_compact_text(out, &endpoint.host);
            out.put_u16(endpoint.port);
            out.put_u8(NO_TAGS);
        }
        None => out.put_i8(-1),
    }
    match &profile.tags {
        Some(tags) => put_list(out, tags, put_pair),
        None => out.put_u8(EMPTY_LIST),
    }
}

fn put_standing(out: &mut BytesMut, standing: &Standing) {
    match standing.presence {
        Presence::Here => put_epoch(out, standing.epoch),
        Presence::Away => out.put_i32(AWAY),
    }
    put_epoch(out, standing.previous);
    out.put_u8(match standing.progress {
        Progress::Stable => 1,
        Progress::Revoking => 2,
        Progress::Waiting => 3,
    });
    for held in [&standing.assigned, &standing.revoking] {
        put_tasks(out, &held.keys(), Some(held));
    }
}

/// Active, standby and warm-up tasks. Active ones get their epochs if there are any.
fn put_tasks<'a>(
    out: &mut BytesMut,
    tasks: &(impl Iterator<Item = &'a Replica> + Clone),
    epochs: Option<&Held>,
) {
    for (role, epochs) in [(Role::Active, epochs), (Role::Standby, None)] {
        let parts = by_subtopology(tasks.clone(), role);
        put_list(out, parts, |out, (id, partitions)| {
            put_compact_text(out, id);
            put_list(out, &partitions, |out, one| out.put_u32(one.get()));
            let Some(epochs) = epochs else {
                return out.put_u8(NO_TAGS);
            };
            let mut tag = BytesMut::new();
            put_list(&mut tag, partitions, |tag, partition| {
                let since = epochs.get(&(task(id, partition), role));
                put_epoch(tag, since.copied().unwrap_or_default());
            });
            out.put_u8(ONE_TAG);
            put_tag(out, &tag);
        });
    }
    out.put_u8(EMPTY_LIST);
}

fn task(subtopology: &Arc<str>, partition: PartitionId) -> Task {
    Task {
        subtopology: Arc::clone(subtopology),
        partition,
    }
}

/// Reads the value of a record.
///
/// # Errors
/// Unknown version or malformed bytes.
pub(super) fn read(piece: &Piece, bytes: &[u8]) -> Result<Value, RecordError> {
    let value = structure(&mut fields(bytes)?, |fields| {
        Some(match piece {
            Piece::Epoch => Value::Epoch(generation(fields.i32()?)?, fields.i64()?.cast_unsigned()),
            Piece::Topology => Value::Topology(read_topology(fields)?),
            Piece::TargetEpoch => Value::Epoch(generation(fields.i32()?)?, 0),
            Piece::Member(_) => read_member(fields)?,
            Piece::Target(_) => Value::Target(read_tasks(fields)?.into_keys().collect()),
            Piece::Standing(_) => Value::Standing(read_standing(fields)?),
        })
    });
    value.ok_or(RecordError::Malformed)
}

/// A structure whose tagged fields do not matter.
fn structure<'a, T>(
    fields: &mut Fields<'a>,
    read: impl Fn(&mut Fields<'a>) -> Option<T>,
) -> Option<T> {
    let value = read(fields)?;
    fields.tags(|_, _| {})?;
    Some(value)
}

fn list<'a, T, All: FromIterator<T>>(
    fields: &mut Fields<'a>,
    read: impl Fn(&mut Fields<'a>) -> Option<T>,
) -> Option<All> {
    // Collecting options reserves nothing in advance, so a false count ends with the input.
    (0..fields.count()?).map(|_| read(fields)).collect()
}

fn structures<'a, T, All: FromIterator<T>>(
    fields: &mut Fields<'a>,
    read: impl Fn(&mut Fields<'a>) -> Option<T>,
) -> Option<All> {
    list(fields, |fields| structure(fields, &read))
}

fn empty_list(fields: &mut Fields<'_>) -> Option<()> {
    (fields.count()? == 0).then_some(())
}

fn read_u16(fields: &mut Fields<'_>) -> Option<u16> {
    fields.i16().map(i16::cast_unsigned)
}

fn read_u32(fields: &mut Fields<'_>) -> Option<u32> {
    u32::try_from(fields.i32()?).ok()
}

fn read_pairs(fields: &mut Fields<'_>) -> Option<BTreeMap<String, String>> {
    structures(fields, |fields| Some((fields.text()?, fields.text()?)))
}

fn read_topology(fields: &mut Fields<'_>) -> Option<Topology> {
    let topology = Topology {
        epoch: fields.i32()?,
        subtopologies: structures(fields, read_subtopology)?,
    };
    topology::check(&topology).is_ok().then_some(topology)
}

fn read_subtopology(fields: &mut Fields<'_>) -> Option<(Arc<str>, Subtopology)> {
    let id = fields.text()?;
    let sources = list(fields, Fields::text)?;
    empty_list(fields)?;
    let part = Subtopology {
        sources,
        changelogs: structures(fields, read_topic)?,
        repartition_sinks: list(fields, Fields::text)?,
        repartition_sources: structures(fields, read_topic)?,
        copartitions: structures(fields, |fields| {
            let sources = list(fields, read_u16)?;
            empty_list(fields)?;
            Some(Copartition {
                sources,
                repartition_sources: list(fields, read_u16)?,
            })
        })?,
    };
    Some((id.into(), part))
}

fn read_topic(fields: &mut Fields<'_>) -> Option<InternalTopic> {
    Some(InternalTopic {
        name: fields.text()?,
        partitions: Some(read_u32(fields)?).filter(|count| *count > 0),
        replication_factor: u16::try_from(fields.i16()?).ok().filter(|count| *count > 0),
        configs: read_pairs(fields)?,
    })
}

fn read_member(fields: &mut Fields<'_>) -> Option<Value> {
    let mut profile = Profile {
        instance: fields.optional_text()?,
        rack: fields.optional_text()?,
        client_id: fields.text()?,
        client_host: fields.text()?,
        rebalance_timeout_ms: u32::try_from(fields.i32()?).ok(),
        ..Profile::default()
    };
    let topology_epoch = fields.i32()?;
    profile.process = Some(fields.text()?.into());
    if fields.take_bytes(1)? == [1] {
        let (host, port) = structure(fields, |fields| Some((fields.text()?, read_u16(fields)?)))?;
        profile.endpoint = Some(Endpoint { host, port });
    }
    profile.tags = Some(read_pairs(fields)?);
    Some(Value::Member(profile, topology_epoch))
}

fn read_standing(fields: &mut Fields<'_>) -> Option<Standing> {
    let epoch = generation(fields.i32()?);
    Some(Standing {
        presence: epoch.map_or(Presence::Away, |_| Presence::Here),
        epoch: epoch.unwrap_or_default(),
        previous: generation(fields.i32()?).unwrap_or_default(),
        progress: match fields.take_bytes(1)? {
            [1] => Progress::Stable,
            [2] => Progress::Revoking,
            _ => Progress::Waiting,
        },
        assigned: read_tasks(fields)?,
        revoking: read_tasks(fields)?,
    })
}

fn read_tasks(fields: &mut Fields<'_>) -> Option<Held> {
    let mut held = Held::new();
    for role in [Role::Active, Role::Standby] {
        for _ in 0..fields.count()? {
            let id = fields.text()?.into();
            let partitions: Vec<u32> = list(fields, read_u32)?;
            let mut epochs = None;
            fields.tags(|tag, bytes| {
                if tag == FIRST_TAG {
                    epochs = read_epochs(bytes);
                }
            })?;
            let mut epochs = epochs.into_iter().flatten();
            for partition in partitions {
                let replica = (task(&id, PartitionId::new(partition)), role);
                held.insert(replica, epochs.next().unwrap_or_default());
            }
        }
    }
    empty_list(fields)?;
    Some(held)
}
