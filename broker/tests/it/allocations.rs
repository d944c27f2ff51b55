//! Heap allocations of a warm shard over many requests.
//!
//! Owns: the ratchet of allocations in `Shard::handle` and `Shard::poll_output`.
//! Never: counts what the test or the disk in memory allocates.
//! Invariants: the limits may only fall.
//! Source: docs/performance-method.md#what-is-measured-and-how (what is repeatable is held by a ratchet).

use std::time::Duration;

use api::{Command, PartitionCommand};

use crate::append::{now_ms, rig_with};
use crate::ask::{append, fetch, large_batch};
use crate::rig::Rig;

/// Requests before anything is counted: buffers have grown to their final size.
const WARM: usize = 20_000;

/// Appends that are counted: many flushes, so that it does not matter where in a write buffer or a
/// file the count begins.
const COUNTED: usize = 10_000;

/// Appends of 1 KiB, each durable before the next, in segments of 1 MiB. The remaining allocations
/// belong to changes of segment, nine for each, and to new manifest files, not to requests.
const APPENDS_MAX: u64 = 119;

/// Minimum number of segment changes among them.
const CHANGES_MIN: u64 = 9;

/// At least this many of 10,000 appends of 1 KiB touch only the journal: a write buffer is flushed
/// at 256 KiB.
const ORDINARY_MIN: usize = 9_880;

/// Minimum number of groups that they form.
const GROUPS_MIN: u64 = 40;

/// Minimum number of these groups that need no new journal or manifest file.
const QUIET_GROUPS_MIN: u64 = 40;

/// Appends that stay in one segment. The remaining allocations are names and contents of new
/// manifest files.
const INSIDE_MAX: u64 = 21;

/// Partitions of the test with many: their timers fill several nodes of a tree.
const PARTITIONS: usize = 40;

/// The minimum among 5,000 appends to them; the others flush a write buffer by age.
const UNTIMED_MIN: usize = 4_700;

/// The allocations and disk operations of one append.
struct Seen {
    allocations: u64,
    beside_journal: u64,
    segment_groups: u64,
    files_changed: u64,
    segments_made: u64,
}

impl Seen {
    /// The difference from `before`.
    fn since(&self, before: &Self) -> Self {
        Self {
            allocations: self.allocations - before.allocations,
            beside_journal: self.beside_journal - before.beside_journal,
            segment_groups: self.segment_groups - before.segment_groups,
            files_changed: self.files_changed - before.files_changed,
            segments_made: self.segments_made - before.segments_made,
        }
    }
}

/// Appends batches of 1 KiB, each durable before the next; shows all that are counted.
fn append_many(configs: &[(&str, &str)], mut look: impl FnMut(&Seen)) {
    let mut rig = rig_with(configs);
    for number in 0..WARM + COUNTED {
        let batch = large_batch(now_ms(&rig), 1_024);
        let before = seen(&rig);
        let origin = rig.send_append("t", batch);
        let after = seen(&rig);
        if number >= WARM {
            look(&after.since(&before));
        }
        rig.appended(origin).unwrap().unwrap();
    }
}

fn seen(rig: &Rig) -> Seen {
    Seen {
        allocations: rig.allocations,
        beside_journal: rig.disk.beside_journal,
        segment_groups: rig.disk.segment_groups,
        files_changed: rig.disk.files_changed,
        segments_made: rig.disk.segments_made,
    }
}

#[test]
fn a_change_of_segment_allocates_little() {
    let (mut spent, mut groups, mut segments) = (0, 0, 0);
    append_many(&[("segment.bytes", "1048576")], |seen| {
        spent += seen.allocations;
        groups += seen.segment_groups;
        segments += seen.segments_made;
    });
    assert!(groups >= GROUPS_MIN, "{groups} groups");
    assert!(segments >= CHANGES_MIN, "{segments} segments");
    assert!(spent <= APPENDS_MAX, "{spent}, at most {APPENDS_MAX}");
}

/// Rounds of a test in which several appends come at once: before anything is counted, and counted.
const ROUNDS: (usize, usize) = (300, 300);

/// Groups of large batches that need no new file: the remaining allocations are for the index of a
/// segment that was extended.
const LARGE_MAX: u64 = 1;

/// Appends `count` batches of the given size in every round; shows the rounds that are counted.
fn append_together(count: usize, bytes: usize, mut look: impl FnMut(&Seen)) {
    let mut rig = rig_with(&[]);
    for number in 0..ROUNDS.0 + ROUNDS.1 {
        let one = |_| {
            Command::Partition(PartitionCommand::Append(append(
                "t",
                large_batch(now_ms(&rig), bytes),
            )))
        };
        let crowd = (0..count).map(one).collect();
        let before = seen(&rig);
        rig.crowd(crowd);
        let after = seen(&rig);
        if number >= ROUNDS.0 {
            look(&after.since(&before));
        }
        rig.replies.clear();
    }
}

/// Eleven batches and their headers exceed the inline capacity of a piece list.
#[test]
fn a_journal_group_of_several_batches_allocates_nothing() {
    let mut ordinary = 0;
    append_together(11, 1_024, |seen| {
        if seen.beside_journal == 0 {
            assert_eq!(seen.allocations, 0, "round {ordinary}");
            ordinary += 1;
        }
    });
    assert!(ordinary >= 270, "{ordinary} ordinary rounds");
}

/// Batches that are too large to be copied together.
#[test]
fn a_segment_group_of_several_large_batches_allocates_nothing() {
    let (mut groups, mut spent) = (0, 0);
    append_together(6, 10 * 1_024, |seen| {
        if seen.files_changed == 0 {
            groups += seen.segment_groups;
            spent += seen.allocations;
        }
    });
    assert!(groups >= GROUPS_MIN, "{groups} groups");
    assert!(spent <= LARGE_MAX, "{spent}, at most {LARGE_MAX}");
}

#[test]
fn an_append_that_only_goes_to_the_journal_allocates_nothing() {
    let mut ordinary = 0;
    append_many(&[], |seen| {
        if seen.beside_journal == 0 {
            assert_eq!(seen.allocations, 0, "append {ordinary}");
            ordinary += 1;
        }
    });
    assert!(ordinary >= ORDINARY_MIN, "{ordinary} ordinary appends");
}

/// Cut from the write buffer, written, settled and marked durable in the journal, moved to the
/// cache and the index.
#[test]
fn a_group_that_goes_to_the_segment_of_the_one_before_allocates_nothing() {
    let (mut groups, mut quiet, mut spent) = (0, 0, 0);
    append_many(&[], |seen| {
        groups += seen.segment_groups;
        spent += seen.allocations;
        if seen.files_changed == 0 {
            assert_eq!(seen.allocations, 0, "with group {groups}");
            quiet += seen.segment_groups;
        }
    });
    assert!(groups >= GROUPS_MIN, "{groups} groups");
    assert!(
        quiet >= QUIET_GROUPS_MIN,
        "{quiet} groups without new files"
    );
    assert!(spent <= INSIDE_MAX, "{spent}, at most {INSIDE_MAX}");
}

/// Timers of many partitions come and go with every append.
#[test]
fn a_memory_durable_append_that_needs_no_segment_allocates_nothing() {
    let configs = [("rapidmq.durability", "memory")];
    let mut rig = rig_with(&configs);
    let names: Vec<String> = (0..PARTITIONS).map(|number| format!("m{number}")).collect();
    for name in &names {
        rig.create(name, &configs);
    }
    let mut ordinary = 0;
    for number in 0..(WARM + COUNTED) / 2 {
        let batch = large_batch(now_ms(&rig), 100);
        let before = seen(&rig);
        // Seven shares no factor with their number: each has its turn, none after its neighbour.
        rig.send_append(&names[number * 7 % PARTITIONS], batch);
        rig.pass(Duration::from_millis(1));
        let after = seen(&rig);
        if number >= WARM / 2 && before.beside_journal == after.beside_journal {
            assert_eq!(before.allocations, after.allocations, "append {number}");
            ordinary += 1;
        }
        rig.replies.clear();
    }
    assert!(ordinary >= UNTIMED_MIN, "{ordinary} ordinary appends");
}

#[test]
fn a_thousand_fetches_from_memory_allocate_nothing() {
    let mut rig = rig_with(&[]);
    for _ in 0..200 {
        let batch = large_batch(now_ms(&rig), 1_024);
        rig.send_append("t", batch);
    }
    let mut spent = 0;
    for number in 0..2_000 {
        let before = rig.allocations;
        rig.ask(Command::Partition(PartitionCommand::Fetch(fetch("t", 190))));
        if number >= 1_000 {
            spent += rig.allocations - before;
        }
    }
    // The list of pieces lies in the answer, the piece they are gathered in is cut from a chunk that is used again.
    assert_eq!(spent, 0, "allocations of a thousand fetches");
}
