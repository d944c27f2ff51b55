//! Tests of mirrored topics.
//!
//! Owns: placing, refusing writers, epochs across crashes, producer ids.
//! Never: talks to a source.
//! Invariants: none.
//! Source: ADR-0031.

use api::error::{AppendError, DeleteRecordsError, PartitionError};
use api::metadata::{ConfigChange, ConfigResource};
use api::mirror::{MirrorChange, Place, plan};
use api::partition::DeleteRecords;
use api::{
    ClusterCommand, ClusterReply, ConfigCommand, Origin, PartitionCommand, PartitionReply,
    ProducerCommand, ProducerReply, Reply,
};
use bytes::BytesMut;
use model::batch::{BatchInfo, stamp_offset_epoch};
use model::ids::TopicId;
use model::offset::{LeaderEpoch, Offset};

use crate::ask::{P0, batch, fetch, named, sequenced};
use crate::rig::Rig;

const SOURCE: TopicId = TopicId::from_bytes([9; 16]);

fn change(rig: &mut Rig, change: MirrorChange) {
    let reply = rig.ask(ClusterCommand::Mirror(change).into());
    assert!(
        matches!(reply, Reply::Cluster(ClusterReply::Mirrored(Ok(())))),
        "{reply:?}"
    );
}

fn adopt(rig: &mut Rig) {
    let topic = Box::new(Rig::new_topic("t", 1, &[("rapidmq.durability", "memory")]));
    change(
        rig,
        MirrorChange::Adopt {
            mirror: "old".to_owned(),
            topic,
            source: SOURCE,
        },
    );
}

fn mirrored() -> Rig {
    let mut rig = Rig::new();
    adopt(&mut rig);
    change(
        &mut rig,
        MirrorChange::RaiseEpoch(SOURCE, LeaderEpoch::new(5)),
    );
    rig
}

fn stamped(mut batch: BytesMut, base: u64, epoch: u32) -> BytesMut {
    stamp_offset_epoch(&mut batch, Offset::new(base), LeaderEpoch::new(epoch));
    batch
}

fn place(rig: &mut Rig, at: u64, bytes: &[u8]) -> Result<(), AppendError> {
    for run in plan(Offset::new(at), bytes).unwrap() {
        let origin: Origin = rig.send(
            PartitionCommand::Place(Place {
                topic: named("t"),
                partition: P0,
                run,
            })
            .into(),
        );
        rig.appended(origin).unwrap()?;
    }
    Ok(())
}

fn read(rig: &mut Rig, at: u64) -> Vec<u8> {
    rig.fetch(fetch("t", at)).unwrap().records.concat()
}

#[test]
fn placed_batches_keep_offsets_epochs_and_bytes_across_crashes() {
    let mut rig = mirrored();
    let mut end = 0;
    for (base, epoch) in [(1 << 40, 2), ((1 << 40) + 3, 2), ((1 << 40) + 50, 3)] {
        let bytes = stamped(batch(rig.now.wall.as_millis(), 3), base, epoch);
        place(&mut rig, end, &bytes).unwrap();
        rig.restart();
        assert_eq!(read(&mut rig, base), bytes);
        end = base + 3;
    }
}

#[test]
fn a_run_is_refused_unless_it_continues_a_mirrored_log() {
    let mut rig = mirrored();
    let first = stamped(batch(1, 3), 0, 0);
    place(&mut rig, 0, &first).unwrap();
    assert!(matches!(
        place(&mut rig, 0, &first),
        Err(AppendError::InvalidRecord(_))
    ));
    let early = place(&mut rig, 3, &stamped(batch(1, 1), 3, 6));
    assert!(matches!(
        early,
        Err(AppendError::Partition(
            PartitionError::UnknownLeaderEpoch { .. }
        ))
    ));
    change(&mut rig, MirrorChange::Release(vec![SOURCE]));
    assert!(matches!(
        place(&mut rig, 3, &stamped(batch(1, 1), 3, 0)),
        Err(AppendError::InvalidRecord(_))
    ));
    assert_eq!(read(&mut rig, 0), first);
}

#[test]
fn writers_are_refused_until_the_release_even_if_all_configs_are_replaced() {
    let mut rig = mirrored();
    rig.alter("t", "retention.ms", "-1");
    let changes = vec![ConfigChange {
        resource: ConfigResource::Topic("t".to_owned()),
        is_replacement: true,
        changes: Vec::new(),
    }];
    rig.ask(
        ConfigCommand::Alter {
            changes,
            validate_only: false,
        }
        .into(),
    );
    let keys = rig.image.topic(SOURCE).unwrap().configs.keys();
    assert!(keys.eq(["rapidmq.mirror", broker::metadata::FACTOR_MARK]));
    assert_eq!(rig.append("t", batch(1, 1)), Err(AppendError::Mirrored));
    for _ in 0..2 {
        change(&mut rig, MirrorChange::Release(vec![SOURCE]));
    }
    rig.append("t", batch(1, 1)).unwrap();
    let written = BatchInfo::parse(&read(&mut rig, 0)).unwrap();
    assert_eq!(written.leader_epoch, Some(LeaderEpoch::new(1 << 16)));
}

#[test]
fn a_batch_that_a_producer_repeats_after_the_switch_is_a_duplicate() {
    let mut rig = mirrored();
    let sent = sequenced(rig.now.wall.as_millis(), 2, (7, 0, 0));
    place(&mut rig, 0, &stamped(sent.clone(), 10, 1)).unwrap();
    change(&mut rig, MirrorChange::Release(vec![SOURCE]));
    assert_eq!(rig.append("t", sent).unwrap().base_offset, Offset::new(10));
}

#[test]
fn a_topic_that_is_mirrored_again_gets_a_new_id_and_remembers_its_source() {
    let mut rig = mirrored();
    rig.delete_topic(named("t")).unwrap();
    adopt(&mut rig);
    let topic = rig.image.topic_by_name("t").unwrap();
    assert_ne!(topic.id, SOURCE);
    assert_eq!(topic.mirror(), Some(("old", SOURCE)));
}

#[test]
fn producer_ids_leave_the_range_of_the_source_even_if_a_block_was_reserved() {
    let next = |rig: &mut Rig| match rig.ask(ProducerCommand::InitId.into()) {
        Reply::Producer(ProducerReply::Id(Ok((id, _)))) => id.get(),
        other => panic!("{other:?}"),
    };
    let mut rig = Rig::new();
    assert!(next(&mut rig) < 1 << 40);
    adopt(&mut rig);
    assert!(next(&mut rig) >= 1 << 40);
}

#[test]
fn only_the_mirror_deletes_records_of_a_compacted_topic() {
    let mut rig = mirrored();
    rig.alter("t", "cleanup.policy", "compact");
    place(&mut rig, 0, &stamped(batch(1, 3), 0, 0)).unwrap();
    let mut delete = |command: fn(DeleteRecords) -> PartitionCommand| {
        let all = DeleteRecords {
            topic: named("t"),
            partition: P0,
            before: None,
        };
        match rig.ask(command(all).into()) {
            Reply::Partition(PartitionReply::RecordsDeleted(start)) => start,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(
        delete(PartitionCommand::DeleteRecords),
        Err(DeleteRecordsError::Policy)
    );
    assert_eq!(delete(PartitionCommand::Trim), Ok(Offset::new(3)));
}

// NATS 4459: a copy of a stream could not pass an id that its source had twice.
#[test]
fn a_mirror_takes_repeated_ids_and_knows_them_after_its_release() {
    use crate::duplicates::{WINDOW, ids, with_ids};
    let mut rig = mirrored();
    rig.alter("t", WINDOW.0, WINDOW.1);
    let now = rig.now.wall.as_millis();
    for at in 0..2 {
        let copy = with_ids(model::batch::BatchBuilder::new(now), now, "a");
        place(&mut rig, at, &stamped(copy, at, 1)).unwrap();
    }
    assert_eq!(rig.append("t", ids("b")), Err(AppendError::Mirrored));
    change(&mut rig, MirrorChange::Release(vec![SOURCE]));
    rig.append("t", ids("a b")).unwrap();
    assert_eq!(rig.consume(), ["a@0", "a@1", "b@3"]);
}
