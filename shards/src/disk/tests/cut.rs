//! A truncation and the quarantine on a real file system.

use model::batch::{BatchBuilder, NewRecord, stamp_offset_epoch};
use model::ids::{PartitionId, ShardId, TopicId, TopicPartition};
use model::offset::{LeaderEpoch, Offset};
use model::time::{Instant, Now, Timestamp};
use storage::disk::Disk;
use storage::recovery::recover;
use storage::{Election, Io, LogConfig, Role, Store, StoreConfig};

use super::Desk;
use crate::disk::FsDisk;
use crate::ring::Driver;

const NOW: Now = Now {
    instant: Instant::ZERO,
    wall: Timestamp::from_millis(0),
};

fn settle(desk: &mut Desk, store: &mut Store) {
    store.close_round(NOW);
    while let Some(io) = store.poll_io() {
        let (id, outcome) = match io {
            Io::File { id, op } => (id, desk.file(op)),
            Io::Read { id, .. } | Io::Write { id, .. } => (id, desk.ring(io)),
        };
        store.handle_io(NOW, id, outcome).unwrap();
        store.close_round(NOW);
    }
    while store.poll_event().is_some() {}
}

#[test]
fn cuts_in_the_buffer_and_in_a_segment_survive_a_restart() {
    let mut desk = Desk::new(Driver::Epoll);
    let mut disk = FsDisk::new(desk.directory.path());
    let recovered = recover(&mut disk, ShardId::new(0), 0).unwrap();
    let mut store = Store::open(StoreConfig::default(), recovered, NOW);
    store.handle_timeout(NOW).unwrap();
    let tp = TopicPartition {
        topic: TopicId::from_bytes([7; 16]),
        partition: PartitionId::new(0),
    };
    let id = store.create_log(NOW, tp, LogConfig::default());
    store.set_role(id, Role::Follower);
    for offset in 0..5 {
        let mut builder = BatchBuilder::new(0);
        builder.push(&NewRecord::value(0, b"value")).unwrap();
        let mut batch = builder.build();
        stamp_offset_epoch(&mut batch, Offset::new(offset), LeaderEpoch::ZERO);
        store
            .append_replicated(NOW, id, &batch.freeze(), LeaderEpoch::ZERO)
            .unwrap();
    }
    settle(&mut desk, &mut store);
    store.commit(id, Offset::new(3));
    for (to, election) in [
        (4, Election::Clean),
        (3, Election::Clean),
        (2, Election::Unclean),
    ] {
        store.truncate(id, Offset::new(to), election).unwrap();
        settle(&mut desk, &mut store);
    }
    let summary = recover(&mut disk, ShardId::new(0), 0).unwrap().logs[0].summary();
    assert_eq!(summary.durable_end, Offset::new(2));
    assert!(summary.health.is_sound());
    assert_eq!(disk.list("quarantine").unwrap().len(), 1);
}

#[test]
fn the_first_file_that_is_set_aside_creates_the_quarantine() {
    let directory = tempfile::tempdir().unwrap();
    let mut disk = FsDisk::new(directory.path());
    disk.create("p/lost.seg", 4_096).unwrap();
    assert_eq!(disk.rename("p/lost.seg", "quarantine/lost.seg"), Ok(()));
}
