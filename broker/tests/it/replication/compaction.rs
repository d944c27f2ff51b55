//! Compaction of a replicated partition.
//!
//! Owns: the tests in which a replica is away while the others drop a tombstone.
//! Never: runs a controller.
//! Invariants: node 0 leads first. Offset 0 holds a key, and offset 1 its tombstone.
//! Source: docs/design/replication.md#the-follower.

use super::*;

const COMPACTED: [(&str, &str); 4] = [
    ("cleanup.policy", "compact"),
    ("segment.ms", "100"),
    ("delete.retention.ms", "0"),
    ("min.cleanable.dirty.ratio", "0"),
];
const COPIES_AGAIN: &str = "copies the whole log again";

impl Trio {
    /// Writes a key, and gives compaction its time.
    fn put(&mut self, key: &[u8], value: Option<&[u8]>) {
        let mut builder = BatchBuilder::new(WALL_MS);
        let record = NewRecord {
            value,
            ..NewRecord::keyed(WALL_MS, key, b"")
        };
        builder.push(&record).unwrap();
        self.produce(0, Acks::All, builder.build());
        self.pass(20_000);
    }

    fn put_each(&mut self, keys: &[u8]) {
        keys.chunks(1).for_each(|key| self.put(key, Some(key)));
    }

    fn oldest(&mut self, node: usize) -> Option<u64> {
        (0..).find(|at| self.has_record(node, *at))
    }
}

fn with_key() -> Trio {
    let mut trio = Trio::with(&[ALL], &COMPACTED);
    trio.put(b"gone", Some(b"old"));
    trio
}

#[test]
fn tombstone_stays_until_an_absent_replica_has_applied_it() {
    let mut trio = with_key();
    trio.lose(2);
    trio.put(b"gone", None);
    trio.put_each(b"abc");
    assert_eq!(trio.oldest(0), Some(1));
    trio.regain(2);
    trio.put_each(b"def");
    assert_eq!(trio.oldest(0), Some(2));
    trio.elect(2, ElectionKind::Preferred);
    assert_eq!(trio.oldest(2), Some(2));
    assert!(!trio.has_logged(COPIES_AGAIN));
}

#[test]
fn older_copy_of_a_disk_does_not_keep_a_key_whose_tombstone_is_gone() {
    for has_restarted in [false, true] {
        let mut trio = with_key();
        let older = trio.nodes[2].disk.files.clone();
        trio.put(b"gone", None);
        trio.put_each(b"abcd");
        assert_eq!(trio.oldest(0), Some(2));
        trio.lose(2);
        // Then only the disks know that a tombstone was dropped.
        for node in [0, 1].into_iter().filter(|_| has_restarted) {
            trio.restart(node);
            trio.register(node);
            trio.pass(1_000);
        }
        trio.nodes[2].disk = TestDisk::new();
        trio.nodes[2].disk.files = older;
        trio.restart(2);
        trio.register(2);
        trio.pass(12_000);
        assert_eq!(trio.isr(), ALL);
        trio.elect(2, ElectionKind::Preferred);
        assert_eq!(trio.oldest(2), Some(2), "{has_restarted}");
        assert!(trio.has_logged(COPIES_AGAIN));
    }
}

#[test]
fn interrupted_first_copy_of_a_compacted_log_goes_on() {
    let mut trio = with_key();
    trio.put(b"gone", None);
    trio.put_each(b"abcd");
    trio.nodes[0].shard.limit_flow(FlowLimits {
        window_bytes: 1,
        shared_window_bytes: 1,
        read_bytes: 1,
        ..TIGHT
    });
    trio.lose(2);
    trio.nodes[2].disk = TestDisk::new();
    trio.restart(2);
    trio.nodes[2].is_cut = true;
    trio.register(2);
    trio.pass(100);
    // Without a write there is no credit for a second batch.
    trio.nodes[2].disk.hold = Hold::Writes;
    trio.regain(2);
    trio.lose(2);
    trio.release(2);
    trio.pass(100);
    assert!((1..4).contains(&trio.ends()[2]), "{:?}", trio.ends());
    trio.restart(2);
    trio.register(2);
    trio.pass(12_000);
    assert_eq!(trio.isr(), ALL);
    assert!(!trio.has_logged(COPIES_AGAIN));
}
