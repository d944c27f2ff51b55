//! Retention, DeleteRecords, deletion of logs.

use model::batch::{BatchBuilder, BatchInfo, BatchProducer, NewRecord};
use model::ids::{BatchSequence, ProducerEpoch, ProducerId};
use model::offset::Offset;
use model::prng::Prng;

use super::world::{EPOCH_MS, World, batch, small_config};
use crate::ids::LogId;
use crate::log::{Admit, LogConfig};
use crate::store::StoreEvent;

fn filled(config: LogConfig) -> (World, LogId) {
    let mut world = World::with(small_config());
    let id = world.log_with(
        0,
        LogConfig {
            segment_bytes: 128 * 1024,
            ..config
        },
    );
    for _ in 0..60 {
        world.append(id, 1, 10_000);
        world.settle();
    }
    world.events.clear();
    (world, id)
}

fn segments(world: &World) -> usize {
    world
        .disk
        .files()
        .iter()
        .filter(|(path, _)| path.ends_with(".seg"))
        .count()
}

fn log_start(world: &World, id: LogId) -> u64 {
    world.store.bounds(id).unwrap().log_start.get()
}

#[test]
fn a_log_whose_start_is_offered_loses_only_what_the_broker_grants() {
    let (mut world, id) = filled(LogConfig {
        retention_bytes: Some(0),
        is_start_offered: true,
        ..LogConfig::default()
    });
    world.pass_ms(2_000);
    let is_offer = |event: &StoreEvent| matches!(event, StoreEvent::StartOffered(_, start) if start.get() > 20);
    assert!(world.events.iter().any(is_offer));
    assert_eq!(log_start(&world, id), 0);
    world.store.retain_from(id, Offset::new(7));
    world.pass_ms(2_000);
    assert_eq!(log_start(&world, id), 7);
}

#[test]
fn whole_segments_go_when_the_log_is_too_large() {
    let (mut world, id) = filled(LogConfig {
        retention_bytes: Some(300 * 1024),
        retention_ms: None,
        ..LogConfig::default()
    });
    let is_first = |(path, _): &(String, u64)| {
        path.ends_with(".seg") && path.contains("/00000000000000000000-")
    };
    assert!(world.disk.files().iter().any(is_first));
    world.pass_ms(2_000);
    assert!(!world.disk.files().iter().any(is_first));
    let start = log_start(&world, id);
    assert!(start > 20, "log starts at {start}");
    assert!(world.events.contains(&StoreEvent::LogStartMoved(id)));
    assert_eq!(world.read_all(id, start).len() as u64, 60 - start);
}

#[test]
fn segments_go_when_their_newest_record_is_too_old() {
    let config = LogConfig {
        retention_ms: Some(60_000),
        ..LogConfig::default()
    };
    let (mut world, id) = filled(config);
    world.pass_ms(30_000);
    assert_eq!(log_start(&world, id), 0);
    world.pass_ms(40_000);
    assert_eq!(log_start(&world, id), 60);
    assert_eq!(segments(&world), 0);
    world.append(id, 1, 10);
    world.settle();
    assert_eq!(world.read_all(id, 60).len(), 1);
}

#[test]
fn history_can_be_read_for_five_minutes_after_it_was_written() {
    let mut world = World::with(small_config());
    let id = world.log(0);
    let (bytes, info) = batch(3, 10_000, EPOCH_MS - 700 * 86_400_000);
    world.store.append(world.now, id, bytes, &info).unwrap();
    world.pass_ms(290_000);
    assert_eq!(world.read_all(id, 0).len(), 1);
    world.pass_ms(20_000);
    assert_eq!(log_start(&world, id), 3);
}

#[test]
fn nothing_goes_without_the_delete_policy() {
    let (mut world, id) = filled(LogConfig {
        retention_bytes: Some(1),
        retention_ms: Some(1),
        is_delete_policy: false,
        ..LogConfig::default()
    });
    world.pass_ms(10_000);
    assert_eq!(log_start(&world, id), 0);
}

#[test]
fn deleted_records_are_gone_once_the_manifest_says_so() {
    let (mut world, id) = filled(LogConfig::default());
    let before = segments(&world);
    world.store.delete_records(world.now, id, Offset::new(45));
    assert_eq!(log_start(&world, id), 0);
    world.settle();
    assert_eq!(log_start(&world, id), 45);
    assert_eq!(world.events, [StoreEvent::LogStartMoved(id)]);
    assert!(segments(&world) < before);
    assert_eq!(world.read_all(id, 45).len(), 15);
}

#[test]
fn records_above_the_high_watermark_are_not_deleted() {
    let (mut world, id) = filled(LogConfig::default());
    world.append(id, 5, 10);
    world
        .store
        .delete_records(world.now, id, Offset::new(1_000));
    world.settle();
    assert_eq!(log_start(&world, id), 60);
}

#[test]
fn deleted_log_leaves_no_files_and_its_id_is_not_used_again() {
    let (mut world, id) = filled(LogConfig::default());
    world.store.delete_log(world.now, id);
    world.settle();
    assert_eq!(segments(&world), 0);
    assert_eq!(world.store.bounds(id), None);
    let again = world.log(0);
    assert!(again > id);
    assert_eq!(world.store.bounds(again).unwrap().log_end, Offset::ZERO);
}

#[test]
fn log_deleted_in_the_middle_of_everything_leaves_no_files() {
    for steps in 0..12 {
        let mut world = World::new();
        let id = world.log_with(
            0,
            LogConfig {
                segment_bytes: 64 * 1024,
                ..LogConfig::default()
            },
        );
        for turn in 0..20 {
            world.append(id, 1, 50_000);
            world.round();
            if !world.pending.is_empty() && turn % 2 == steps % 2 {
                world.complete(0);
            }
        }
        for _ in 0..steps {
            world.round();
            world.complete(0);
        }
        world.store.delete_log(world.now, id);
        world.settle();
        assert_eq!(segments(&world), 0, "deleted after {steps} steps");
        assert!(
            !world.io.open().values().any(|path| path.ends_with(".seg")),
            "a file stays open"
        );
    }
}

#[test]
fn a_clock_that_jumps_ahead_deletes_nothing_until_it_stays_there() {
    let (mut world, id) = filled(LogConfig {
        retention_ms: Some(24 * 3_600_000),
        ..LogConfig::default()
    });
    world.pass_ms(6_000);
    let before = segments(&world);
    world.now.wall = world.now.wall.plus_millis(400 * 24 * 3_600_000);
    world.pass_ms(3_500_000);
    assert_eq!((log_start(&world, id), segments(&world)), (0, before));
    world.pass_ms(200_000);
    assert_eq!(log_start(&world, id), 60);
    assert_eq!(segments(&world), 0);
}

/// A log with three batches of one producer, and the last of them.
fn produced() -> (World, LogId, BatchInfo) {
    let mut world = World::new();
    let id = world.log(0);
    let append = |sequence| {
        let mut builder = BatchBuilder::new(EPOCH_MS).producer(BatchProducer {
            id: ProducerId::new(7),
            epoch: ProducerEpoch::new(0),
            base_sequence: Some(BatchSequence::new(sequence)),
        });
        builder.push(&NewRecord::value(EPOCH_MS, b"once")).unwrap();
        let batch = builder.build();
        let info = BatchInfo::parse(&batch).unwrap();
        let appended = world.store.append(world.now, id, batch[..].into(), &info);
        assert!(appended.is_ok(), "{appended:?}");
        world.settle();
        info
    };
    let [.., last] = [0, 1, 2].map(append);
    (world, id, last)
}

#[test]
fn a_retry_of_a_deleted_batch_is_a_duplicate_after_a_power_cut_at_any_step() {
    let is_known = |world: &World, id, last: &BatchInfo| {
        let producers = &world.store.shared.logs.live(id).producers;
        matches!(producers.admit(EPOCH_MS, last), Admit::Duplicate { .. })
    };
    let mut starts = Vec::new();
    for steps in 0..12 {
        let (mut world, id, last) = produced();
        world.store.delete_records(world.now, id, Offset::new(3));
        for _ in 0..steps {
            world.round();
            if !world.pending.is_empty() {
                // The newest goes first, so that the manifest overtakes the snapshot if it can.
                world.complete(world.pending.len() - 1);
            }
        }
        let mut prng = Prng::new(steps);
        let (mut world, _) = world.restart(&mut prng);
        assert!(is_known(&world, id, &last), "after {steps} steps");
        starts.push(log_start(&world, id));
        // The next batch continues a chain hash that the start had to begin anew.
        world.settle();
        world.append(id, 1, 10);
        world.settle();
        let (world, _) = world.restart(&mut prng);
        assert!(is_known(&world, id, &last), "a second time");
    }
    assert_eq!((starts[0], starts[11]), (0, 3));
}
