//! Readers that catch up from the device share reads and do not delay others.

use model::prng::Prng;

use super::world::{World, small_config};
use crate::ids::LogId;
use crate::log::ReadOutcome;
use crate::store::StoreConfig;

const BATCHES: u64 = 200;

/// A log whose records are on the device and not in memory.
fn cold() -> (World, LogId) {
    let mut world = World::with(StoreConfig {
        cache_bytes_max: 16 << 20,
        ..small_config()
    });
    let id = world.log(0);
    for _ in 0..BATCHES {
        world.append(id, 1, 8_000);
        world.settle();
    }
    world.pass_ms(60_000);
    (world.restart(&mut Prng::new(1)).0, id)
}

#[test]
fn a_hundred_readers_share_one_read_of_the_device_and_one_copy() {
    let (mut world, id) = cold();
    world.read_wait(id, BATCHES / 2, 1);
    world.settle();
    for _ in 0..100 {
        assert!(matches!(world.read(id, 0, 1), ReadOutcome::Pending));
    }
    assert_eq!(world.store.reader.reads_in_flight(), 1);
    world.settle();
    let copies = (0..100).map(|_| match world.read(id, 0, 1) {
        ReadOutcome::Ready { records, .. } => records[0].clone(),
        other => panic!("{other:?}"),
    });
    let copies: Vec<_> = copies.collect();
    assert!(
        copies
            .iter()
            .all(|copy| copy.as_ptr() == copies[0].as_ptr())
    );
}

#[test]
fn a_reader_that_catches_up_waits_once_and_a_reader_at_the_end_never() {
    let (mut world, id) = cold();
    assert!(matches!(world.read(id, 0, 1), ReadOutcome::Pending));
    world.read_wait(id, 0, 1);
    for offset in 1..BATCHES {
        world.append(id, 1, 10);
        world.settle();
        for from in [offset, world.visible(id) - 1] {
            let read = world.read(id, from, 1);
            assert!(
                matches!(read, ReadOutcome::Ready { bytes: 1.., .. }),
                "at {from}"
            );
        }
    }
}
