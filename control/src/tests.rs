//! Tests of the control core with its real thread and files.
//!
//! Owns: fake data cores, directories that are copied as a crash would leave them.
//! Never: sleeps: every wait is for a message, with a deadline.
//! Invariants: none.
//! Source: docs/design/metadata.md#raft, ADR-0007.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use api::cluster::{QuorumMember, QuorumView};
use api::error::MetadataError;
use api::metadata::{BrokerEndpoint, ConfigChange, ConfigOp, ConfigResource};
use broker::metadata::{Change, Image, MetadataCommand, MetadataResult, OFFSETS_TOPIC, TopicSpec};
use broker::{BrokerConfig, ControlPort, CoreMessage, CorePort, Proposal, Wish};
use cluster::joining::Protection;
use crossbeam_channel::{Receiver, Sender, bounded, never, unbounded};
use model::fatal::{Fatal, Reason};
use model::ids::{BrokerId, MetaIndex, ShardId, TopicId};
use model::time::{Instant, Now, Timestamp};
use raft_host::RestoreError;
use rustix::fs::{CWD, FileType, Mode, mknodat};
use rustix::time::{ClockId, clock_gettime};
use tempfile::TempDir;

use crate::directory::tests::{FULL, STUCK};
use crate::mailbox::{MAIL_MAX, mailbox};
use crate::{ControlConfig, ControlError, ControlHandle, Port, start};

const PATIENCE: Duration = Duration::from_secs(30);
/// How long an answer is waited for that may not come.
const SHORT: Duration = Duration::from_millis(200);
const SHARDS: u16 = 2;

type Answer = (u64, Result<MetadataResult, MetadataError>);

#[derive(Clone, Copy)]
enum Driver {
    IoUring,
    Epoll,
}

struct FakeCore(Sender<CoreMessage>);

impl CorePort for FakeCore {
    fn try_deliver(&self, message: CoreMessage) -> Option<CoreMessage> {
        self.0.try_send(message).err().map(|full| full.into_inner())
    }

    fn deliver(&self, message: CoreMessage) {
        self.0.send(message).unwrap();
    }
}

fn endpoint(host: &str) -> BrokerEndpoint {
    BrokerEndpoint {
        id: BrokerId::new(1),
        host: host.to_owned(),
        port: 9092,
        rack: None,
        listeners: Vec::new(),
    }
}

fn read_now() -> Now {
    let since_boot = Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap();
    Now {
        instant: Instant::ZERO.after(since_boot),
        wall: Timestamp::from_millis(0),
    }
}

fn config(driver: Driver, data_dir: &Path, seed: u64) -> ControlConfig {
    ControlConfig {
        data_dir: data_dir.to_owned(),
        broker: Arc::new(BrokerConfig {
            cluster_id: "AAAAAAAAAAAAAAAAAAAAAA".to_owned(),
            offsets_partitions: 4,
            ..BrokerConfig::default()
        }),
        endpoint: endpoint("localhost"),
        cluster: [0; 16],
        disk: [1; 16],
        member: None,
        bind: Arc::new(|| Err("no port".to_owned())),
        protection: Protection::default(),
        clock: read_now,
        shards: SHARDS,
        is_clean: true,
        has_io_uring: matches!(driver, Driver::IoUring),
        seed,
        snapshot_entries: 10_000,
        stall_fence: PATIENCE,
        first_user: None,
        on_image: Arc::new(|_| {}),
        on_fatal: Arc::new(|fatal: &Fatal| panic!("{fatal}")),
    }
}

/// A running control core with its fake data cores.
struct World {
    handle: ControlHandle,
    port: Port,
    image: Arc<Image>,
    cores: Vec<Receiver<CoreMessage>>,
    next: u64,
    /// Proposals without an answer, oldest first.
    open: Vec<u64>,
}

impl World {
    fn start(config: ControlConfig) -> Self {
        let mut world = Self::detached(config);
        world.attach();
        world
    }

    fn detached(config: ControlConfig) -> Self {
        let (handle, image) = start(config, &never()).unwrap();
        let port = handle.port();
        Self {
            handle,
            port,
            image,
            cores: Vec::new(),
            next: 0,
            open: Vec::new(),
        }
    }

    fn attach(&mut self) {
        let (senders, receivers): (Vec<_>, Vec<_>) = (0..SHARDS).map(|_| unbounded()).unzip();
        let ports = senders
            .into_iter()
            .map(|sender| Arc::new(FakeCore(sender)) as Arc<dyn CorePort>);
        self.handle.attach(ports.collect());
        self.cores = receivers;
    }

    fn propose(&mut self, command: MetadataCommand) -> u64 {
        self.next += 1;
        let proposal = Proposal {
            shard: ShardId::new(1),
            id: self.next,
            wish: Wish::Change(command),
        };
        self.port.propose(proposal).unwrap();
        self.open.push(self.next);
        self.next
    }

    fn ask_quorum(&self) {
        let proposal = Proposal {
            shard: ShardId::new(1),
            id: 77,
            wish: Wish::Quorum,
        };
        self.port.propose(proposal).unwrap();
    }

    /// Queries the control core's quorum.
    fn quorum(&mut self) -> QuorumView {
        match self.cores[1].recv_timeout(PATIENCE).unwrap() {
            CoreMessage::Quorum { id: 77, view } => view,
            other => panic!("{other:?}"),
        }
    }

    /// The next delta at a core, which applies it.
    fn apply(&mut self, shard: u16) -> (Arc<Image>, Arc<Vec<Change>>) {
        let message = self.cores[usize::from(shard)]
            .recv_timeout(PATIENCE)
            .unwrap();
        let CoreMessage::Delta {
            index,
            image,
            changes,
        } = message
        else {
            panic!("{message:?} is no delta");
        };
        assert_eq!(image.index(), index);
        self.port.applied(ShardId::new(shard), index);
        (image, changes)
    }

    fn answer(&mut self) -> Answer {
        self.answer_within(PATIENCE).unwrap()
    }

    fn answer_within(&mut self, time: Duration) -> Option<Answer> {
        let message = self.cores[1].recv_timeout(time).ok()?;
        let CoreMessage::Proposed { id, result } = message else {
            panic!("{message:?} is no answer");
        };
        self.open.retain(|open| *open != id);
        Some((id, result))
    }

    /// Proposes large changes until one blocks on a full disk and later ones are refused. Returns
    /// the blocked one.
    fn propose_until_stuck(&mut self) -> u64 {
        for _ in 0..1_000 {
            let mut known = topic(OFFSETS_TOPIC, 1);
            if let MetadataCommand::CreateTopics(specs) = &mut known {
                specs[0].assignment = vec![vec![BrokerId::new(1)]; 10_000];
            }
            self.propose(known);
            match self.answer_within(SHORT) {
                Some((_, Err(refusal))) => {
                    assert_eq!(refusal, MetadataError::NoRoom);
                    return self.open[0];
                }
                // The next proposal shows whether this one is slow or blocked.
                Some((_, Ok(_))) | None => {}
            }
        }
        panic!("there is room");
    }

    /// Proposes, applies everywhere, checks the answer.
    fn commit(&mut self, command: MetadataCommand) -> MetadataResult {
        let id = self.propose(command);
        for shard in 0..SHARDS {
            self.image = self.apply(shard).0;
        }
        let (answered, result) = self.answer();
        assert_eq!(answered, id);
        result.unwrap()
    }
}

fn topic(name: &str, number: u8) -> MetadataCommand {
    MetadataCommand::CreateTopics(vec![TopicSpec {
        name: name.to_owned(),
        id: TopicId::from_bytes([number; 16]),
        is_internal: false,
        assignment: vec![vec![BrokerId::new(1)]],
        configs: Vec::new(),
    }])
}

fn copy(from: &Path) -> TempDir {
    let to = tempfile::tempdir().unwrap();
    fs::create_dir(to.path().join("raft")).unwrap();
    for entry in fs::read_dir(from.join("raft")).unwrap() {
        let path = entry.unwrap().path();
        fs::copy(
            &path,
            to.path().join("raft").join(path.file_name().unwrap()),
        )
        .unwrap();
    }
    to
}

fn refusal(config: ControlConfig) -> ControlError {
    start(config, &never()).err().unwrap()
}

fn a_first_start_registers_the_broker_and_makes_the_offsets_topic(driver: Driver) {
    let dir = tempfile::tempdir().unwrap();
    let world = World::start(config(driver, dir.path(), 1));
    let endpoint = endpoint("localhost");
    assert_eq!(world.image.brokers().collect::<Vec<_>>(), [&endpoint]);
    let offsets = world.image.topic_by_name(OFFSETS_TOPIC).unwrap();
    assert!(offsets.is_internal);
    assert_eq!(offsets.partitions.len(), 4);
    assert_eq!(offsets.configs["cleanup.policy"], "compact");
    world.handle.shutdown();
}

fn a_proposal_is_answered_only_after_every_core_applied_it(driver: Driver) {
    let dir = tempfile::tempdir().unwrap();
    let mut world = World::start(config(driver, dir.path(), 1));
    let id = world.propose(topic("orders", 7));
    let (image, changes) = world.apply(1);
    assert_eq!(
        *changes,
        [Change::TopicCreated(TopicId::from_bytes([7; 16]))]
    );
    assert!(image.topic_by_name("orders").is_some());
    // The other core has the delta but did not report it; the next message to this core can only be the
    // answer, and it comes after the report below.
    let late = world.cores[1].try_recv();
    assert!(late.is_err());
    world.apply(0);
    let (answered, result) = world.answer();
    assert_eq!(answered, id);
    assert_eq!(result, Ok(MetadataResult::Each(vec![Ok(())])));
}

fn the_quorum_is_one_voter_that_has_everything(driver: Driver) {
    let dir = tempfile::tempdir().unwrap();
    let mut world = World::start(config(driver, dir.path(), 1));
    world.ask_quorum();
    let before = world.quorum();
    world.commit(topic("orders", 7));
    world.ask_quorum();
    let after = world.quorum();
    assert_eq!(after.committed, before.committed + 1);
    let own = QuorumMember {
        broker: BrokerId::new(1),
        log_end: after.committed,
        heard_ms_ago: Some(0),
        caught_up_ms_ago: Some(0),
    };
    assert_eq!((after.leader, after.term), (Some(own.broker), before.term));
    assert_eq!((after.voters, after.observers), (vec![own], Vec::new()));
}

fn what_changes_nothing_is_answered_without_a_delta(driver: Driver) {
    let dir = tempfile::tempdir().unwrap();
    let mut world = World::start(config(driver, dir.path(), 1));
    world.commit(topic("a", 1));
    let id = world.propose(topic("a", 2));
    let (answered, result) = world.answer();
    assert_eq!(answered, id);
    assert!(matches!(result, Ok(MetadataResult::Each(each)) if each[0].is_err()));
    world.propose(MetadataCommand::AllocateProducerIds(BrokerId::new(1)));
    assert!(matches!(
        world.answer().1,
        Ok(MetadataResult::ProducerIds(_))
    ));
}

fn others_hear_of_every_image_from_the_first_one_on(driver: Driver) {
    let dir = TempDir::new().unwrap();
    let (heard, hears) = unbounded();
    let config = ControlConfig {
        on_image: Arc::new(move |image| heard.send(Arc::clone(image)).unwrap()),
        ..config(driver, dir.path(), 1)
    };
    let mut world = World::start(config);
    let first = hears.recv_timeout(PATIENCE).unwrap();
    assert_eq!(first.topic_count(), 1, "the offsets topic");
    world.propose(topic("a", 1));
    let next = hears.recv_timeout(PATIENCE).unwrap();
    assert!(next.topic_by_name("a").is_some());
    assert!(next.index() > first.index());
}

fn changes_between_start_and_attach_are_not_lost(driver: Driver) {
    let dir = tempfile::tempdir().unwrap();
    let mut world = World::detached(config(driver, dir.path(), 1));
    world.propose(topic("early", 3));
    world.attach();
    for shard in 0..SHARDS {
        let mut seen = world.apply(shard).0;
        while seen.topic_by_name("early").is_none() {
            seen = world.apply(shard).0;
        }
    }
    assert_eq!(world.answer().1, Ok(MetadataResult::Each(vec![Ok(())])));
}

fn who_asks_for_the_quorum_before_the_cores_are_attached_is_answered_then(driver: Driver) {
    let dir = tempfile::tempdir().unwrap();
    let mut world = World::detached(config(driver, dir.path(), 1));
    world.ask_quorum();
    world.attach();
    assert_eq!(world.quorum().leader, Some(BrokerId::new(1)));
}

fn many_proposals_at_once_are_all_answered_in_order(driver: Driver) {
    let dir = tempfile::tempdir().unwrap();
    let mut world = World::start(config(driver, dir.path(), 1));
    for number in 1..=100 {
        world.propose(topic(&format!("t{number}"), number));
    }
    let mut answered = Vec::new();
    while answered.len() < 100 {
        match world.cores[1].recv_timeout(PATIENCE).unwrap() {
            CoreMessage::Delta { index, .. } => {
                world.port.applied(ShardId::new(1), index);
                world.port.applied(ShardId::new(0), index);
            }
            CoreMessage::Proposed { id, result } => {
                assert_eq!(result, Ok(MetadataResult::Each(vec![Ok(())])));
                answered.push(id);
            }
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(answered, (1..=100).collect::<Vec<_>>());
    let mut last = MetaIndex::new(0);
    for message in world.cores[0].try_iter() {
        let CoreMessage::Delta { index, .. } = message else {
            panic!("{message:?}")
        };
        assert!(index > last);
        last = index;
    }
}

fn a_core_that_reads_nothing_delays_no_other_and_later_gets_everything_in_order(driver: Driver) {
    let dir = tempfile::tempdir().unwrap();
    let mut world = World::detached(config(driver, dir.path(), 1));
    let ((stuck, late), (sound, prompt)) = (bounded(1), unbounded());
    world
        .handle
        .attach(vec![Arc::new(FakeCore(stuck)), Arc::new(FakeCore(sound))]);
    world.cores = vec![late, prompt];
    let indexes = [1, 2, 3, 4].map(|number| {
        world.propose(topic(&format!("t{number}"), number));
        world.apply(1).0.index()
    });
    assert_eq!(indexes.map(|_| world.apply(0).0.index()), indexes);
}

fn a_restart_after_an_orderly_stop_sees_everything(driver: Driver) {
    let dir = tempfile::tempdir().unwrap();
    let mut world = World::start(config(driver, dir.path(), 1));
    world.commit(topic("kept", 7));
    world.handle.shutdown();
    let world = World::start(config(driver, dir.path(), 2));
    let kept = world.image.topic_by_name("kept").unwrap();
    assert_eq!(kept.partitions[0].leader_epoch.get(), 0);
    let offsets = world.image.topic_by_name(OFFSETS_TOPIC).unwrap();
    assert_eq!(offsets.partitions.len(), 4);
}

fn a_restart_after_a_kill_sees_everything_that_was_answered(driver: Driver) {
    let dir = tempfile::tempdir().unwrap();
    let mut world = World::start(config(driver, dir.path(), 1));
    world.commit(topic("kept", 7));
    let copied = copy(dir.path());
    let killed = ControlConfig {
        is_clean: false,
        ..config(driver, copied.path(), 2)
    };
    let again = World::start(killed);
    let kept = again.image.topic_by_name("kept").unwrap();
    assert_eq!(kept.partitions[0].leader_epoch.get(), 1);
    drop(world.handle);
}

fn snapshots_replace_the_log_and_are_read_back(driver: Driver) {
    let dir = tempfile::tempdir().unwrap();
    let short = |seed| ControlConfig {
        snapshot_entries: 5,
        ..config(driver, dir.path(), seed)
    };
    let mut world = World::start(short(1));
    for number in 1..=40 {
        world.commit(topic(&format!("t{number}"), number));
    }
    world.handle.shutdown();
    let names: Vec<String> = fs::read_dir(dir.path().join("raft"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    assert_eq!(
        names
            .iter()
            .filter(|name| name.starts_with("snapshot-"))
            .count(),
        2
    );
    let world = World::start(short(2));
    assert_eq!(world.image.topic_count(), 41);
}

fn the_directory_of_another_cluster_is_refused(driver: Driver) {
    let dir = tempfile::tempdir().unwrap();
    World::start(config(driver, dir.path(), 1))
        .handle
        .shutdown();
    let mut other = config(driver, dir.path(), 2);
    other.broker = Arc::new(BrokerConfig {
        cluster_id: "other".to_owned(),
        ..BrokerConfig::default()
    });
    let refused = refusal(other);
    assert!(matches!(
        refused,
        ControlError::Restore(RestoreError::Foreign { .. })
    ));
}

fn a_damaged_log_stops_the_start(driver: Driver) {
    let dir = tempfile::tempdir().unwrap();
    let mut world = World::start(config(driver, dir.path(), 1));
    world.commit(topic("a", 1));
    world.handle.shutdown();
    let log = dir.path().join("raft/log-0000000000000001");
    let mut bytes = fs::read(&log).unwrap();
    let last = bytes.iter().rposition(|byte| *byte != 0).unwrap();
    bytes[last] ^= 1;
    fs::write(&log, bytes).unwrap();
    let refused = refusal(config(driver, dir.path(), 2));
    assert!(
        matches!(refused, ControlError::Restore(RestoreError::Log(_))),
        "{refused}"
    );
}

fn a_port_that_cannot_be_advertised_is_refused_at_start(driver: Driver) {
    let dir = tempfile::tempdir().unwrap();
    let wrong = ControlConfig {
        endpoint: endpoint(&"h".repeat(5_000)),
        ..config(driver, dir.path(), 1)
    };
    assert!(matches!(refusal(wrong), ControlError::Refused { .. }));
}

fn a_command_over_a_bound_is_refused_and_nothing_else_happens(driver: Driver) {
    let dir = tempfile::tempdir().unwrap();
    let mut world = World::start(config(driver, dir.path(), 1));
    let value = Some("x".repeat(100_000));
    let change = ConfigChange {
        resource: ConfigResource::Topic(OFFSETS_TOPIC.to_owned()),
        is_replacement: false,
        changes: vec![("retention.ms".to_owned(), ConfigOp::Set, value)],
    };
    world.propose(MetadataCommand::AlterConfigs(vec![change]));
    let refused = world.answer().1;
    assert!(matches!(refused, Err(MetadataError::LimitReached(_))));
    world.commit(topic("still-works", 1));
}

fn a_failed_write_is_fatal_and_nothing_is_answered_after_it(driver: Driver) {
    let dir = tempfile::tempdir().unwrap();
    let (fatal, fatals) = unbounded();
    let mut broken = config(driver, dir.path(), 1);
    broken.snapshot_entries = 8;
    broken.on_fatal = Arc::new(move |reason: &Fatal| fatal.send(reason.clone()).unwrap());
    let mut world = World::start(broken);
    fs::remove_dir_all(dir.path().join("raft")).unwrap();
    for number in 1..=20 {
        world.propose(topic(&format!("t{number}"), number));
    }
    let reason = fatals.recv_timeout(PATIENCE).unwrap();
    assert_eq!(reason.reason, Reason::RaftStorageFailed);
    world.handle.shutdown();
    let answered = world.cores[1]
        .try_iter()
        .filter(|message| matches!(message, CoreMessage::Proposed { .. }));
    assert!(answered.count() < 20);
}

fn a_full_device_refuses_changes_until_there_is_room_and_takes_them_then(driver: Driver) {
    let dir = tempfile::tempdir().unwrap();
    let mut world = World::start(config(driver, dir.path(), 1));
    fs::write(dir.path().join(FULL), b"").unwrap();
    let first = world.propose_until_stuck();
    fs::remove_file(dir.path().join(FULL)).unwrap();
    // Every proposal that queued behind the blocked write was refused, and a slow machine queues several.
    let is_refusal = |(id, result): &Answer| *id > first && *result == Err(MetadataError::NoRoom);
    let (answered, result) = std::iter::repeat_with(|| world.answer())
        .find(|answer| !is_refusal(answer))
        .unwrap();
    assert_eq!(answered, first, "what was proposed before is not lost");
    assert!(result.is_ok());
    while !world.open.is_empty() {
        drop(world.answer());
    }
    world.commit(topic("after", 1));
    world.handle.shutdown();
    let world = World::start(config(driver, dir.path(), 2));
    assert!(world.image.topic_by_name("after").is_some());
}

fn a_stop_does_not_wait_for_room_and_a_start_without_room_says_so(driver: Driver) {
    let dir = tempfile::tempdir().unwrap();
    let mut world = World::start(config(driver, dir.path(), 1));
    world.commit(topic("before", 1));
    fs::write(dir.path().join(FULL), b"").unwrap();
    world.propose_until_stuck();
    world.handle.shutdown();
    let said = refusal(config(driver, dir.path(), 2));
    assert!(said.is_no_room(), "{said}");
    fs::remove_file(dir.path().join(FULL)).unwrap();
    let world = World::start(config(driver, dir.path(), 3));
    assert!(world.image.topic_by_name("before").is_some());
}

fn a_first_start_without_room_leaves_a_directory_in_which_the_next_one_succeeds(driver: Driver) {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join(FULL), b"").unwrap();
    let said = refusal(config(driver, dir.path(), 1));
    assert!(said.is_no_room(), "{said}");
    fs::remove_file(dir.path().join(FULL)).unwrap();
    World::start(config(driver, dir.path(), 2)).commit(topic("works", 1));
}

fn changes_go_on_while_a_snapshot_finds_no_room_and_it_is_written_later(driver: Driver) {
    let dir = tempfile::tempdir().unwrap();
    let mut short = config(driver, dir.path(), 1);
    short.snapshot_entries = 5;
    let mut world = World::start(short);
    let count = |dir: &TempDir| {
        let entries = fs::read_dir(dir.path().join("raft")).unwrap();
        let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        names
            .filter(|name| name.starts_with("snapshot-") && !name.ends_with(".tmp"))
            .count()
    };
    fs::write(dir.path().join(FULL), b"").unwrap();
    let before = count(&dir);
    for number in 1..=40 {
        world.commit(topic(&format!("t{number}"), number));
    }
    assert_eq!(count(&dir), before);
    fs::remove_file(dir.path().join(FULL)).unwrap();
    let tries = (0..1_000).take_while(|_| {
        world.propose(MetadataCommand::AllocateProducerIds(BrokerId::new(1)));
        assert!(world.answer().1.is_ok());
        let is_missing = count(&dir) == before;
        assert!(!is_missing || world.answer_within(SHORT).is_none());
        is_missing
    });
    assert!(tries.count() < 1_000, "the snapshot is written");
    assert!(count(&dir) > before);
}

fn a_write_that_does_not_come_back_is_fatal(driver: Driver) {
    let dir = tempfile::tempdir().unwrap();
    let (fatal, fatals) = unbounded();
    let (stuck, release) = (dir.path().join(STUCK), dir.path().join(STUCK));
    let mut stalling = config(driver, dir.path(), 1);
    stalling.snapshot_entries = 8;
    stalling.stall_fence = SHORT;
    stalling.on_fatal = Arc::new(move |reason: &Fatal| {
        fatal.send(reason.clone()).unwrap();
        // The helper thread is to end with the test.
        fs::OpenOptions::new().write(true).open(&release).unwrap();
    });
    let mut world = World::start(stalling);
    mknodat(CWD, &stuck, FileType::Fifo, Mode::RWXU, 0).unwrap();
    for number in 1..=20 {
        world.propose(topic(&format!("t{number}"), number));
    }
    let reason = fatals.recv_timeout(PATIENCE).unwrap();
    assert_eq!(reason.reason, Reason::RaftStorageFailed);
    assert!(reason.detail.contains("has not come back"), "{reason}");
}

#[test]
fn a_full_mailbox_gives_the_proposal_back() {
    let (port, mailbox) = mailbox(SHARDS).unwrap();
    let proposal = |id: u64| Proposal {
        shard: ShardId::new(0),
        id,
        wish: Wish::Change(topic("t", 1)),
    };
    for id in 0..MAIL_MAX as u64 {
        port.propose(proposal(id)).unwrap();
    }
    assert_eq!(port.propose(proposal(9_999)).unwrap_err().id, 9_999);
    drop(mailbox);
    assert!(port.propose(proposal(1)).is_err());
}

#[test]
fn what_all_cores_applied_is_the_least_of_them() {
    let (port, mailbox) = mailbox(SHARDS).unwrap();
    port.applied(ShardId::new(0), MetaIndex::new(5));
    assert_eq!(mailbox.applied_by_all(), MetaIndex::new(0));
    port.applied(ShardId::new(1), MetaIndex::new(3));
    port.applied(ShardId::new(1), MetaIndex::new(2));
    assert_eq!(mailbox.applied_by_all(), MetaIndex::new(3));
}

on_both_drivers!(
    a_first_start_registers_the_broker_and_makes_the_offsets_topic,
    a_proposal_is_answered_only_after_every_core_applied_it,
    the_quorum_is_one_voter_that_has_everything,
    what_changes_nothing_is_answered_without_a_delta,
    others_hear_of_every_image_from_the_first_one_on,
    changes_between_start_and_attach_are_not_lost,
    who_asks_for_the_quorum_before_the_cores_are_attached_is_answered_then,
    many_proposals_at_once_are_all_answered_in_order,
    a_core_that_reads_nothing_delays_no_other_and_later_gets_everything_in_order,
    a_restart_after_an_orderly_stop_sees_everything,
    a_restart_after_a_kill_sees_everything_that_was_answered,
    snapshots_replace_the_log_and_are_read_back,
    the_directory_of_another_cluster_is_refused,
    a_damaged_log_stops_the_start,
    a_port_that_cannot_be_advertised_is_refused_at_start,
    a_command_over_a_bound_is_refused_and_nothing_else_happens,
    a_failed_write_is_fatal_and_nothing_is_answered_after_it,
    a_full_device_refuses_changes_until_there_is_room_and_takes_them_then,
    a_stop_does_not_wait_for_room_and_a_start_without_room_says_so,
    a_first_start_without_room_leaves_a_directory_in_which_the_next_one_succeeds,
    changes_go_on_while_a_snapshot_finds_no_room_and_it_is_written_later,
    a_write_that_does_not_come_back_is_fatal,
);
