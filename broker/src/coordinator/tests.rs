//! Tests of the calls that a guest receives.

use std::time::Duration;

use api::{Caller, Ticket};
use bytes::Bytes;
use model::ids::{ConnectionId, PartitionId, ShardId};
use storage::LogId;

use super::*;

/// Records its calls. Every command writes a record, every write sets a deadline one second later.
#[derive(Debug)]
struct Diary {
    desk: Desk<u64, u64>,
    deadline: Deadline,
    told: Vec<String>,
}

impl Guest for Diary {
    type Then = u64;
    type Timer = u64;
    type Command = ();

    fn desk(&self) -> &Desk<u64, u64> {
        &self.desk
    }

    fn desk_mut(&mut self) -> &mut Desk<u64, u64> {
        &mut self.desk
    }

    fn begin_load(&mut self, partition: TopicPartition) {
        self.told.push(format!("begin {}", partition.partition));
    }

    fn replay(&mut self, _partition: TopicPartition, _record: Replayed<'_>) {}

    fn finish_load(&mut self, _now: Now, partition: TopicPartition, _topics: &dyn Topics) {
        self.told.push(format!("finish {}", partition.partition));
    }

    fn unload(&mut self, partition: TopicPartition, writes: Vec<u64>) {
        let what = format!("unload {} {writes:?}", partition.partition);
        self.told.push(what);
    }

    fn handle_command(&mut self, place: Place, _command: (), _topics: &dyn Topics) {
        let (key, value) = (Bytes::from_static(b"k"), None);
        let ticket = place.origin.ticket.0;
        self.desk
            .append(place.partition, vec![Record { key, value }], ticket);
    }

    fn refuse(&mut self, origin: Origin, _command: (), why: Unserved) {
        self.told
            .push(format!("refuse {} {why:?}", origin.ticket.0));
    }

    fn handle_written(&mut self, now: Now, _write: WriteId, then: u64) {
        self.told.push(format!("written {then}"));
        let due = now.instant.after(Duration::from_secs(1));
        self.desk.timers.set(&mut self.deadline, due, || then);
    }

    fn handle_not_written(&mut self, _now: Now, _write: WriteId, then: u64) {
        self.told.push(format!("not written {then}"));
    }

    fn handle_wake_up(&mut self, _now: Now, wake_up: (Instant, u64), _topics: &dyn Topics) {
        self.told.push(format!("wake up {}", wake_up.1));
    }
}

struct NoTopics;

impl Topics for NoTopics {
    fn resolve(&self, _key: &TopicKey) -> Option<(String, TopicId, u32)> {
        None
    }

    fn keeper_of(&self, _group: &str) -> Option<(String, PartitionId)> {
        None
    }
}

const fn partition(number: u32) -> TopicPartition {
    TopicPartition {
        topic: TopicId::from_bytes([7; 16]),
        partition: PartitionId::new(number),
    }
}

fn at(millis: u64) -> Now {
    Now {
        instant: Instant::from_nanos(millis * 1_000_000),
        wall: Timestamp::from_millis(0),
    }
}

/// The host of the first or the second guest of a shard.
fn host(series: u8) -> Host<Diary> {
    Host::new(Diary {
        desk: Desk::new(series),
        deadline: Deadline::default(),
        told: Vec::new(),
    })
}

/// A host that serves partitions 0 and 1.
fn serving(series: u8) -> Host<Diary> {
    let mut host = host(series);
    for number in 0..2 {
        host.begin_load(partition(number));
        host.finish_load(at(0), partition(number), &NoTopics);
    }
    host.guest_mut().told.clear();
    host
}

fn send(host: &mut Host<Diary>, number: u32, ticket: u64) {
    let origin = Origin {
        caller: Caller {
            shard: ShardId::new(0),
            connection: ConnectionId::new(1),
        },
        ticket: Ticket(ticket),
    };
    let place = Place {
        now: at(0),
        origin,
        partition: partition(number),
    };
    host.handle_command(place, (), &NoTopics);
}

/// The write that a command causes.
fn write(host: &mut Host<Diary>, number: u32, ticket: u64) -> WriteId {
    send(host, number, ticket);
    match host.poll_output() {
        Some(Output::Append {
            write,
            partition: to,
            ..
        }) if to == partition(number) => write,
        other => panic!("{other:?}"),
    }
}

#[test]
fn commands_reach_a_guest_when_its_partition_is_read_to_the_end() {
    let mut host = host(0);
    send(&mut host, 0, 1);
    host.take_over(partition(0), LogId(3), model::offset::Offset::ZERO);
    host.take_over(partition(0), LogId(3), model::offset::Offset::ZERO);
    send(&mut host, 0, 2);
    host.finish_load(at(0), partition(0), &NoTopics);
    write(&mut host, 0, 3);
    host.close(partition(0));
    send(&mut host, 0, 4);
    let told = [
        "refuse 1 Elsewhere",
        "begin 0",
        "refuse 2 Loading",
        "finish 0",
        "unload 0 [3]",
        "refuse 4 Closed",
    ];
    assert_eq!(host.guest().told, told);
}

#[test]
fn a_partition_that_is_given_up_is_not_read_on() {
    let mut host = host(0);
    host.take_over(partition(0), LogId(3), model::offset::Offset::ZERO);
    assert!(host.can_load());
    host.unload(partition(0));
    assert!(!host.can_load());
}

#[test]
fn everything_is_served_when_every_partition_is() {
    let mut host = serving(0);
    assert_eq!(host.check_all(), Ok(()));
    host.begin_load(partition(1));
    assert_eq!(host.check_all(), Err(Unserved::Loading));
    host.close(partition(0));
    assert_eq!(host.check_all(), Err(Unserved::Closed), "the first one");
}

#[test]
fn a_write_is_followed_once() {
    let mut host = serving(0);
    let [durable, refused] = [1, 2].map(|ticket| write(&mut host, 0, ticket));
    host.handle_not_written(at(0), refused);
    for _ in 0..2 {
        host.handle_written(at(0), durable);
    }
    host.handle_written(at(0), refused);
    assert_eq!(host.guest().told, ["not written 2", "written 1"]);
}

#[test]
fn writes_of_a_partition_that_is_given_up_are_handed_back() {
    let mut host = serving(0);
    let writes = [(0, 1), (1, 2), (0, 3)].map(|(to, ticket)| write(&mut host, to, ticket));
    host.unload(partition(0));
    for write in writes {
        host.handle_written(at(0), write);
    }
    assert_eq!(host.guest().told, ["unload 0 [1, 3]", "written 2"]);
}

#[test]
fn nothing_is_written_to_a_partition_that_was_given_up() {
    let mut host = serving(0);
    for number in [0, 1] {
        send(&mut host, number, 1);
    }
    host.unload(partition(0));
    let left: Vec<Output> = std::iter::from_fn(|| host.poll_output()).collect();
    assert!(
        matches!(&left[..], [Output::Append { partition: to, .. }] if *to == partition(1)),
        "{left:?}"
    );
}

#[test]
fn guests_of_one_shard_do_not_take_each_others_reports() {
    let (mut first, mut second) = (serving(0), serving(1));
    let writes = [write(&mut first, 0, 1), write(&mut second, 0, 2)];
    for write in writes {
        first.handle_written(at(0), write);
        second.handle_written(at(0), write);
    }
    assert_eq!(first.guest().told, ["written 1"]);
    assert_eq!(second.guest().told, ["written 2"]);
}

#[test]
fn a_guest_is_woken_when_its_deadline_may_have_passed() {
    let mut host = serving(0);
    let write = write(&mut host, 0, 1);
    host.handle_written(at(500), write);
    assert_eq!(host.poll_timeout(), Some(at(1_500).instant));
    host.handle_timeout(at(1_499), &NoTopics);
    host.handle_timeout(at(1_500), &NoTopics);
    host.handle_timeout(at(1_501), &NoTopics);
    assert_eq!(host.guest().told, ["written 1", "wake up 1"]);
}
