//! Bytes of registrations and partition records.
//!
//! Owns: commands 32 to 39 and snapshot records 96 to 99.
//! Never: writes one of them for a broker that has never been part of a cluster.
//! Invariants: a snapshot record extends the broker or topic record before it.
//! Source: docs/design/controller.md#records.

use api::levels::Levels;
use api::metadata::{BrokerEndpoint, ListenerEndpoint};
use api::moves::Duty;
use model::ids::{BrokerId, MetaIndex, PartitionId, ShardId, TopicPartition};
use model::offset::LeaderEpoch;
use model::wire::{DecodeError, Reader, Record, RecordKind, Writer};

use super::super::{
    Damage, Election, ElectionKind, Image, KeyRange, PartitionChange, PartitionRequest,
    PartitionState, Profile, Registration, ReplicaCommand, RunningMove, Standing, Targets,
};
use super::{
    NAME_BYTES_MAX, put_brokers, put_list, put_topic_id, take_brokers, take_list, take_topic_id,
};

/// Version 1 of a registration and of a profile lacks the name of the release.
const REGISTER: RecordKind = second_version(32);
const REGISTER_1: RecordKind = first_version(32);
const SET_STANDING: RecordKind = first_version(33);
const ALTER: RecordKind = first_version(34);
const ELECT: RecordKind = first_version(35);
const GROW: RecordKind = first_version(36);
const REASSIGN: RecordKind = first_version(37);
const SET_DUTY: RecordKind = first_version(38);
const REMOVE: RecordKind = first_version(39);
pub(super) const PROFILE: RecordKind = second_version(96);
pub(super) const PROFILE_1: RecordKind = first_version(96);
pub(super) const PARTITION: RecordKind = first_version(97);
pub(super) const MOVE: RecordKind = first_version(98);
pub(super) const DUTY: RecordKind = first_version(99);

// The position in each list is the byte on disk.
const STANDINGS: [Standing; 3] = [Standing::Active, Standing::Fenced, Standing::Stopped];
const ELECTION_KINDS: [ElectionKind; 4] = [
    ElectionKind::Preferred,
    ElectionKind::Compared,
    ElectionKind::Unclean,
    ElectionKind::Longer,
];
const DUTIES: [Duty; 3] = [Duty::Serving, Duty::Draining, Duty::Leaving];
pub(crate) const DAMAGES: [Damage; 2] = [Damage::Lossy, Damage::Holed];

/// Bytes of a topic id and a partition index.
pub(crate) const TP_BYTES: usize = 20;

pub(crate) const fn first_version(kind: u8) -> RecordKind {
    RecordKind { kind, version: 1 }
}

pub(crate) const fn second_version(kind: u8) -> RecordKind {
    RecordKind { kind, version: 2 }
}

pub(super) fn put_command(out: &mut Writer, command: &ReplicaCommand) {
    match command {
        ReplicaCommand::Register(new) => out.record(REGISTER, |out| put_registration(out, new)),
        ReplicaCommand::SetStanding {
            broker,
            epoch,
            standing,
            unfit,
        } => out.record(SET_STANDING, |out| {
            put_process(out, &(*broker, *epoch));
            put_choice(out, &STANDINGS, standing);
            put_shards(out, unfit);
        }),
        ReplicaCommand::Alter {
            broker,
            epoch,
            requests,
        } => out.record(ALTER, |out| {
            put_process(out, &(*broker, *epoch));
            put_list(out, requests, put_request);
        }),
        ReplicaCommand::Elect(elections) => {
            out.record(ELECT, |out| put_list(out, elections, put_election))
        }
        ReplicaCommand::Grow(added) => out.record(GROW, |out| {
            put_list(out, added, |out, (tp, broker)| {
                put_tp(out, tp);
                out.u32(broker.get());
            });
        }),
        ReplicaCommand::SetDuty(broker, duty, targets) => out.record(SET_DUTY, |out| {
            put_targets(put_choice(out.u32(broker.get()), &DUTIES, duty), targets);
        }),
        ReplicaCommand::Remove(broker) => out.record(REMOVE, |out| {
            out.u32(broker.get());
        }),
        ReplicaCommand::Reassign(targets) => out.record(REASSIGN, |out| put_targets(out, targets)),
    }
}

/// Decodes a command; `None` if the kind is not one of this module.
pub(super) fn take_command(
    kind: RecordKind,
    from: &mut Reader<'_>,
) -> Result<Option<ReplicaCommand>, DecodeError> {
    Ok(Some(match kind {
        REGISTER | REGISTER_1 => ReplicaCommand::Register(Box::new(take_registration(from, kind)?)),
        SET_STANDING => {
            let (broker, epoch) = take_process(from)?;
            ReplicaCommand::SetStanding {
                broker,
                epoch,
                standing: take_choice(from, &STANDINGS)?,
                unfit: take_shards(from)?,
            }
        }
        ALTER => {
            let (broker, epoch) = take_process(from)?;
            ReplicaCommand::Alter {
                broker,
                epoch,
                requests: take_list(from, TP_BYTES, take_request)?,
            }
        }
        ELECT => ReplicaCommand::Elect(take_list(from, TP_BYTES, take_election)?),
        GROW => ReplicaCommand::Grow(take_list(from, TP_BYTES, |from| {
            Ok((take_tp(from)?, BrokerId::new(from.u32()?)))
        })?),
        REASSIGN => ReplicaCommand::Reassign(take_targets(from)?),
        SET_DUTY => ReplicaCommand::SetDuty(
            BrokerId::new(from.u32()?),
            take_choice(from, &DUTIES)?,
            take_targets(from)?,
        ),
        REMOVE => ReplicaCommand::Remove(BrokerId::new(from.u32()?)),
        RecordKind { .. } => return Ok(None),
    }))
}

pub(crate) fn put_registration(out: &mut Writer, new: &Registration) {
    put_addresses(out, &new.endpoint);
    out.raw(&new.incarnation);
    put_optional(out, new.replaces, |out, epoch| out.u64(epoch.get()));
    put_profile(out, &new.profile);
    out.flag(new.is_clean).flag(new.is_all_lossy);
    put_list(out, &new.damage, |out, (tp, damage)| {
        put_tp(out, tp);
        put_choice(out, &DAMAGES, damage);
    });
}

pub(crate) fn take_registration(
    from: &mut Reader<'_>,
    kind: RecordKind,
) -> Result<Registration, DecodeError> {
    Ok(Registration {
        endpoint: take_addresses(from)?,
        incarnation: from.array()?,
        replaces: take_optional(from, Reader::u64)?.map(MetaIndex::new),
        profile: take_profile(from, kind)?,
        is_clean: from.flag()?,
        is_all_lossy: from.flag()?,
        damage: take_list(from, TP_BYTES, |from| {
            Ok((take_tp(from)?, take_choice(from, &DAMAGES)?))
        })?,
    })
}

/// Writes an endpoint with its listeners.
pub(crate) fn put_addresses(out: &mut Writer, endpoint: &BrokerEndpoint) {
    put_endpoint(out, endpoint);
    put_listeners(out, &endpoint.listeners);
}

pub(crate) fn take_addresses(from: &mut Reader<'_>) -> Result<BrokerEndpoint, DecodeError> {
    let endpoint = take_endpoint(from)?;
    Ok(BrokerEndpoint {
        listeners: take_listeners(from)?,
        ..endpoint
    })
}

/// Writes an endpoint without its listeners.
pub(super) fn put_endpoint(out: &mut Writer, endpoint: &BrokerEndpoint) {
    out.u32(endpoint.id.get())
        .text(&endpoint.host)
        .u16(endpoint.port);
    out.optional_text(endpoint.rack.as_deref());
}

pub(super) fn take_endpoint(from: &mut Reader<'_>) -> Result<BrokerEndpoint, DecodeError> {
    Ok(BrokerEndpoint {
        id: BrokerId::new(from.u32()?),
        host: from.text(NAME_BYTES_MAX)?.to_owned(),
        port: from.u16()?,
        rack: from.optional_text(NAME_BYTES_MAX)?.map(str::to_owned),
        listeners: Vec::new(),
    })
}

fn put_listeners(out: &mut Writer, listeners: &[ListenerEndpoint]) {
    put_list(out, listeners, |out, listener| {
        out.text(&listener.name)
            .text(&listener.host)
            .u16(listener.port);
    });
}

fn take_listeners(from: &mut Reader<'_>) -> Result<Vec<ListenerEndpoint>, DecodeError> {
    take_list(from, 10, |from| {
        Ok(ListenerEndpoint {
            name: from.text(NAME_BYTES_MAX)?.to_owned(),
            host: from.text(NAME_BYTES_MAX)?.to_owned(),
            port: from.u16()?,
        })
    })
}

fn put_profile(out: &mut Writer, profile: &Profile) {
    out.text(&profile.peer_host)
        .u16(profile.peer_port)
        .u16(profile.cores)
        .raw(&profile.disk);
    out.u16(profile.features.lowest)
        .u16(profile.features.highest)
        .flag(profile.is_memory_default)
        .text(&profile.release);
}

fn take_profile(from: &mut Reader<'_>, kind: RecordKind) -> Result<Profile, DecodeError> {
    debug_assert!(kind.version <= 2, "the caller has matched the kind");
    Ok(Profile {
        peer_host: from.text(NAME_BYTES_MAX)?.to_owned(),
        peer_port: from.u16()?,
        cores: Some(from.u16()?)
            .filter(|cores| *cores > 0)
            .ok_or(illegal("number of cores", 0))?,
        disk: from.array()?,
        features: Levels {
            lowest: from.u16()?,
            highest: from.u16()?,
        },
        is_memory_default: from.flag()?,
        release: match kind.version {
            1 => String::new(),
            _ => from.text(NAME_BYTES_MAX)?.to_owned(),
        },
    })
}

fn put_request(out: &mut Writer, request: &PartitionRequest) {
    put_tp(out, &request.tp);
    out.u32(request.partition_epoch);
    match &request.change {
        PartitionChange::Isr(members) => {
            put_list(out.u8(0), members, put_process);
            out
        }
        PartitionChange::Lossy(replica) => out.u8(1).u32(replica.get()),
        PartitionChange::Holed => out.u8(2),
        PartitionChange::Repaired => out.u8(3),
        PartitionChange::Resign => out.u8(4),
    };
}

fn take_request(from: &mut Reader<'_>) -> Result<PartitionRequest, DecodeError> {
    Ok(PartitionRequest {
        tp: take_tp(from)?,
        partition_epoch: from.u32()?,
        change: match from.u8()? {
            0 => PartitionChange::Isr(take_list(from, 12, take_process)?),
            1 => PartitionChange::Lossy(BrokerId::new(from.u32()?)),
            2 => PartitionChange::Holed,
            3 => PartitionChange::Repaired,
            4 => PartitionChange::Resign,
            tag => return Err(illegal("partition change", tag.into())),
        },
    })
}

fn put_election(out: &mut Writer, election: &Election) {
    put_tp(out, &election.tp);
    put_process(
        out.u32(election.partition_epoch),
        &(election.leader, election.epoch),
    );
    put_choice(out, &ELECTION_KINDS, &election.kind);
}

fn take_election(from: &mut Reader<'_>) -> Result<Election, DecodeError> {
    let (tp, partition_epoch) = (take_tp(from)?, from.u32()?);
    let (leader, epoch) = take_process(from)?;
    Ok(Election {
        tp,
        partition_epoch,
        leader,
        epoch,
        kind: take_choice(from, &ELECTION_KINDS)?,
    })
}

fn put_targets(out: &mut Writer, targets: &Targets) {
    put_optional(out, targets.throttle, Writer::u64);
    put_list(
        out.flag(targets.keeps_factor),
        &targets.each,
        |out, (tp, target)| {
            put_tp(out, tp);
            put_optional(out, target.as_ref(), |out, target| {
                put_brokers(out, target);
                out
            });
        },
    );
}

fn take_targets(from: &mut Reader<'_>) -> Result<Targets, DecodeError> {
    Ok(Targets {
        throttle: take_optional(from, Reader::u64)?,
        keeps_factor: from.flag()?,
        each: take_list(from, TP_BYTES, |from| {
            Ok((take_tp(from)?, take_optional(from, take_brokers)?))
        })?,
    })
}

/// Writes what the broker and topic records have no room for; returns the number of records.
pub(super) fn put_records(out: &mut Writer, image: &Image) -> u64 {
    let mut records = 0;
    for broker in image.registrations() {
        let Some(profile) = &broker.profile else {
            debug_assert!(broker.is_active(), "only a broker of a cluster is fenced");
            debug_assert!(
                broker.endpoint.listeners.is_empty(),
                "only the profile record keeps listeners"
            );
            continue;
        };
        debug_assert!(
            broker.registered_at <= broker.standing_since,
            "the decoder reads the same standing back"
        );
        out.record(PROFILE, |out| {
            put_listeners(out.u32(broker.id().get()), &broker.endpoint.listeners);
            put_profile(out, profile);
            put_choice(out, &STANDINGS, &broker.standing);
            put_shards(out.u64(broker.standing_since.get()), &broker.unfit);
        });
        records += 1;
    }
    for (tp, state) in image
        .partitions()
        .filter(|(_, state)| !fits_topic_record(state))
    {
        debug_assert!(state.is_consistent(), "the decoder accepts the record");
        out.record(PARTITION, |out| {
            put_tp(out, &tp);
            for set in [
                &state.adding,
                // The record of the move has `removing`.
                &Vec::new(),
                &state.elr,
                &state.restarted,
                &state.holed,
            ] {
                put_brokers(out, set);
            }
            out.u32(state.partition_epoch).u16(state.min_isr);
            put_optional(out, state.unclean_since, |out, epoch| out.u32(epoch.get()));
            put_optional(out, state.keys, |out, keys| {
                out.u32(keys.first).u32(keys.last)
            });
            // A reserved flag, which no build has set.
            out.flag(false);
        });
        records += 1;
    }
    records + put_moves(out, image) + put_duties(out, image)
}

fn put_duties(out: &mut Writer, image: &Image) -> u64 {
    for (broker, duty) in &image.duties {
        debug_assert!(image.has_broker(*broker), "the decoder knows the broker");
        out.record(DUTY, |out| {
            put_choice(out.u32(broker.get()), &DUTIES, duty);
        });
    }
    image.duties.size() as u64
}

fn put_moves(out: &mut Writer, image: &Image) -> u64 {
    for (tp, state) in image.moving() {
        debug_assert!(!fits_topic_record(state), "the partition record came first");
        out.record(MOVE, |out| {
            put_tp(out, &tp);
            put_brokers(out, state.original());
            put_brokers(out, &state.removing);
            let throttle = state.moving.as_ref().and_then(|moving| moving.throttle);
            put_optional(out, throttle, Writer::u64);
        });
    }
    image.moving.size() as u64
}

fn fits_topic_record(state: &PartitionState) -> bool {
    *state
        == PartitionState {
            leader_epoch: state.leader_epoch,
            ..PartitionState::new(state.replicas.clone())
        }
}

pub(super) fn take_profile_record(
    record: &mut Record<'_>,
    image: &mut Image,
) -> Result<(), DecodeError> {
    let from = &mut record.body;
    let id = BrokerId::new(from.u32()?);
    let broker = image
        .brokers
        .get_mut(&id)
        .ok_or(illegal("broker", id.get()))?;
    broker.endpoint.listeners = take_listeners(from)?;
    broker.profile = Some(take_profile(from, record.kind)?);
    broker.standing = take_choice(from, &STANDINGS)?;
    broker.standing_since = MetaIndex::new(from.u64()?).max(broker.registered_at);
    broker.unfit = take_shards(from)?;
    Ok(())
}

pub(super) fn take_partition_record(
    from: &mut Reader<'_>,
    image: &mut Image,
) -> Result<(), DecodeError> {
    let tp = take_tp(from)?;
    let refused = || illegal("partition", tp.partition.get());
    let state = PartitionState {
        adding: take_brokers(from)?,
        removing: take_brokers(from)?,
        elr: take_brokers(from)?,
        restarted: take_brokers(from)?,
        holed: take_brokers(from)?,
        partition_epoch: from.u32()?,
        min_isr: from.u16()?,
        unclean_since: take_optional(from, take_epoch)?,
        keys: take_optional(from, |from| {
            Ok(KeyRange {
                first: from.u32()?,
                last: from.u32()?,
            })
        })?,
        ..image.partition(tp).ok_or_else(refused)?.clone()
    };
    let _reserved = from.flag()?;
    if !state.is_consistent() {
        return Err(refused());
    }
    image.put_partition(tp, state);
    Ok(())
}

pub(super) fn take_move_record(
    from: &mut Reader<'_>,
    image: &mut Image,
) -> Result<(), DecodeError> {
    let tp = take_tp(from)?;
    let refused = || illegal("move", tp.partition.get());
    let original = take_brokers(from)?;
    let state = PartitionState {
        removing: take_brokers(from)?,
        moving: Some(Box::new(RunningMove {
            original,
            throttle: take_optional(from, Reader::u64)?,
        })),
        ..image.partition(tp).ok_or_else(refused)?.clone()
    };
    if !state.is_consistent() {
        return Err(refused());
    }
    image.put_partition(tp, state);
    Ok(())
}

pub(super) fn take_duty_record(
    from: &mut Reader<'_>,
    image: &mut Image,
) -> Result<(), DecodeError> {
    let (broker, duty) = (BrokerId::new(from.u32()?), take_choice(from, &DUTIES)?);
    image.duties.insert_mut(broker, duty);
    let is_legal =
        duty != Duty::Serving && image.has_broker(broker) && image.serving().next().is_some();
    is_legal.then_some(()).ok_or(illegal("duty", broker.get()))
}

pub(crate) fn take_epoch(from: &mut Reader<'_>) -> Result<LeaderEpoch, DecodeError> {
    let value = from.u32()?;
    LeaderEpoch::from_wire(value.cast_signed()).ok_or(illegal("leader epoch", value))
}

pub(crate) fn put_tp(out: &mut Writer, tp: &TopicPartition) {
    put_topic_id(out, &tp.topic);
    out.u32(tp.partition.get());
}

pub(crate) fn take_tp(from: &mut Reader<'_>) -> Result<TopicPartition, DecodeError> {
    Ok(TopicPartition {
        topic: take_topic_id(from)?,
        partition: PartitionId::new(from.u32()?),
    })
}

pub(crate) fn put_process(out: &mut Writer, (broker, epoch): &(BrokerId, MetaIndex)) {
    out.u32(broker.get()).u64(epoch.get());
}

pub(crate) fn take_process(from: &mut Reader<'_>) -> Result<(BrokerId, MetaIndex), DecodeError> {
    Ok((BrokerId::new(from.u32()?), MetaIndex::new(from.u64()?)))
}

pub(crate) fn put_shards(out: &mut Writer, shards: &[ShardId]) {
    put_list(out, shards, |out, shard| {
        out.u16(shard.get());
    });
}

pub(crate) fn take_shards(from: &mut Reader<'_>) -> Result<Vec<ShardId>, DecodeError> {
    let count = from.count(2, usize::from(u16::MAX))?;
    (0..count).map(|_| from.u16().map(ShardId::new)).collect()
}

pub(crate) fn put_choice<'a, T: PartialEq>(
    out: &'a mut Writer,
    all: &[T],
    chosen: &T,
) -> &'a mut Writer {
    let tag = (0_u8..).zip(all).find(|(_, one)| *one == chosen);
    assert!(tag.is_some(), "the list names every variant");
    out.u8(tag.map_or(0, |(tag, _)| tag))
}

pub(crate) fn take_choice<T: Copy>(from: &mut Reader<'_>, all: &[T]) -> Result<T, DecodeError> {
    let tag = from.u8()?;
    all.get(usize::from(tag))
        .copied()
        .ok_or(illegal("variant", tag.into()))
}

pub(crate) fn put_optional<T>(
    out: &mut Writer,
    value: Option<T>,
    put: impl FnOnce(&mut Writer, T) -> &mut Writer,
) {
    out.flag(value.is_some());
    if let Some(value) = value {
        put(out, value);
    }
}

pub(crate) fn take_optional<'a, T>(
    from: &mut Reader<'a>,
    take: impl FnOnce(&mut Reader<'a>) -> Result<T, DecodeError>,
) -> Result<Option<T>, DecodeError> {
    from.flag()?.then(|| take(from)).transpose()
}

fn illegal(what: &'static str, value: u32) -> DecodeError {
    DecodeError::Illegal {
        what,
        value: value.into(),
    }
}
