//! Streams groups: joining, tasks, statuses, offsets, restarts, and moves from and to the classic protocol.

use api::group::GroupKind;
use api::group::consumer::Wish;
use api::group::streams::{
    Copartition, Endpoint, InternalTopic, Profile, Role, Status, StreamsBeat, StreamsBeaten,
    Subtopology, Task, Tasks, Topology,
};

use super::*;

const REVOCATION_MS: u32 = 20_000;
const ALL: &str = "0_0 0_1 0_2 0_3";

/// `name` or `name:partitions`.
pub(in crate::group) fn internal(text: &str) -> InternalTopic {
    let (name, partitions) = text.split_once(':').unwrap_or((text, ""));
    InternalTopic {
        name: name.into(),
        partitions: partitions.parse().ok(),
        ..InternalTopic::default()
    }
}

/// Words are `source`, `<repartition-source`, `>repartition-sink` and `+changelog`.
pub(in crate::group) fn part(text: &str) -> Subtopology {
    let mut part = Subtopology::default();
    for word in text.split(' ') {
        match word.split_at(1) {
            ("<", name) => part.repartition_sources.push(internal(name)),
            (">", name) => part.repartition_sinks.push(name.into()),
            ("+", name) => part.changelogs.push(internal(name)),
            _ => part.sources.push(word.into()),
        }
    }
    part
}

pub(in crate::group) fn topology(parts: Vec<Subtopology>) -> Topology {
    let ids = (0..).map(|id: u32| id.to_string().into());
    Topology {
        epoch: 0,
        subtopologies: ids.zip(parts).collect(),
    }
}

pub(in crate::group) fn task(subtopology: &str, partition: u32) -> Task {
    Task {
        subtopology: subtopology.into(),
        partition: PartitionId::new(partition),
    }
}

/// `0_1 0_2s`: an active task and a standby.
pub(in crate::group) fn tasks(text: &str) -> Tasks {
    let words = text.split_whitespace().map(|word| {
        let (id, partition) = word.trim_end_matches('s').split_once('_').unwrap();
        let role = if word.ends_with('s') {
            Role::Standby
        } else {
            Role::Active
        };
        (task(id, partition.parse().unwrap()), role)
    });
    words.collect()
}

pub(in crate::group) fn shown(tasks: &Tasks) -> String {
    let words = tasks.iter().map(|(task, role)| {
        let mark = if *role == Role::Standby { "s" } else { "" };
        format!("{}_{}{mark}", task.subtopology, task.partition.get())
    });
    words.collect::<Vec<_>>().join(" ")
}

/// The first letter of a member id names its process and its host.
pub(super) fn joins(member: &str) -> StreamsBeat {
    StreamsBeat {
        profile: Profile {
            rebalance_timeout_ms: Some(REVOCATION_MS),
            process: Some(member[..1].into()),
            endpoint: Some(Endpoint {
                host: member[..1].into(),
                port: 65_000,
            }),
            tags: Some(BTreeMap::from([("zone".into(), "north".into())])),
            ..Profile::default()
        },
        topology: Some(topology(vec![part("orders bills +log")])),
        owned: Some(Tasks::new()),
        ..says(member, Wish::Join)
    }
}

pub(super) fn says(member: &str, wish: Wish) -> StreamsBeat {
    StreamsBeat {
        group: GROUP.into(),
        member: member.into(),
        wish,
        profile: Profile::default(),
        topology: None,
        owned: None,
        offsets: None,
        end_offsets: None,
        routes_epoch: -1,
        wants_shutdown: false,
    }
}

/// The heartbeat of a member that did what this answer said.
pub(super) fn follows(last: &StreamsBeaten) -> StreamsBeat {
    StreamsBeat {
        owned: last.tasks.clone(),
        routes_epoch: last.routes_epoch,
        ..says(&last.member, Wish::Stay(last.epoch))
    }
}

fn with(mut beat: StreamsBeat, change: impl FnOnce(&mut StreamsBeat)) -> StreamsBeat {
    change(&mut beat);
    beat
}

fn fixed(beat: StreamsBeat) -> StreamsBeat {
    with(beat, |beat| beat.profile.instance = Some("one".into()))
}

fn statuses(answer: &StreamsBeaten) -> Vec<Status> {
    answer.statuses.iter().map(|(status, _)| *status).collect()
}

impl Bench {
    /// With the changelog, and without a pause between assignments.
    pub(super) fn for_streams(mut self, standbys: &'static str) -> Self {
        self.add_topic("log", 4);
        self.topics.1.insert("streams.assignment.interval.ms", "0");
        self.topics
            .1
            .insert("streams.num.standby.replicas", standbys);
        self
    }

    pub(super) fn add_topic(&mut self, name: &str, partitions: u32) {
        let id = TopicId::from_bytes([name.as_bytes()[0]; 16]);
        self.topics.0.entry(name.into()).or_insert((id, 0)).1 = partitions;
    }

    pub(super) fn hears(&mut self, beat: StreamsBeat) -> Result<StreamsBeaten, GroupError> {
        match self.ask(GroupCommand::StreamsBeat(Box::new(beat))) {
            GroupReply::StreamsBeaten(Ok(answer)) => Ok(*answer),
            GroupReply::StreamsBeaten(Err(refused)) => Err(refused.error),
            other => panic!("not a heartbeat: {other:?}"),
        }
    }

    /// A heartbeat whose answer must name these tasks; `-` if it must name none.
    #[track_caller]
    fn grants(&mut self, beat: StreamsBeat, expected: &str) -> StreamsBeaten {
        let answer = self.hears(beat).unwrap();
        assert_eq!(
            answer.tasks.as_ref().map_or_else(|| "-".into(), shown),
            expected
        );
        answer
    }

    fn two_threads(&mut self, second: &str) -> (StreamsBeaten, StreamsBeaten) {
        let a = self.grants(joins("a"), ALL);
        let b = self.grants(joins(second), "");
        let a = self.grants(follows(&a), "0_0 0_1");
        let b = self.grants(follows(&b), "-");
        assert!(a.epoch < b.epoch);
        assert_eq!(self.state(), GroupState::Reconciling);
        let a = self.grants(follows(&a), "0_0 0_1");
        let b = self.grants(follows(&b), "0_2 0_3");
        assert_eq!(self.state(), GroupState::Stable);
        (a, b)
    }

    /// Keys that compaction would keep.
    fn live_keys(&self) -> usize {
        let last = self.log.iter().map(|record| (&record.key, &record.value));
        last.collect::<BTreeMap<_, _>>()
            .into_values()
            .flatten()
            .count()
    }
}

fn bench() -> Bench {
    Bench::new().for_streams("0")
}

#[test]
fn a_task_that_changes_its_role_never_leaves_its_member() {
    let mut bench = Bench::new().for_streams("1");
    let a = bench.grants(joins("a"), ALL);
    let b = bench.grants(joins("b"), "0_0s 0_1s");
    let a = bench.grants(follows(&a), "0_0 0_1 0_2s 0_3s");
    let b = bench.grants(follows(&b), "-");
    let a = bench.hears(follows(&a)).unwrap();
    bench.grants(follows(&b), "0_0s 0_1s 0_2 0_3");
    bench.hears(says("b", Wish::Leave)).unwrap();
    bench.grants(follows(&a), ALL);
    // That answer was lost.
    bench.grants(follows(&a), ALL);
}

#[test]
fn a_group_waits_for_its_topics_and_follows_their_changes() {
    let mut bench = bench();
    bench.topics.0.retain(|name, _| name == "orders");
    let a = bench.grants(joins("a"), "");
    assert_eq!(
        (statuses(&a), a.missing_topics.len()),
        (vec![Status::MissingSourceTopics], 0)
    );
    assert_eq!(bench.state(), GroupState::NotReady);
    bench.add_topic("bills", 1);
    let a = bench.hears(follows(&a)).unwrap();
    assert_eq!(
        (statuses(&a), a.missing_topics.len()),
        (vec![Status::MissingInternalTopics], 1)
    );
    bench.add_topic("log", 4);
    let a = bench.grants(follows(&a), ALL);
    assert_eq!(statuses(&a), []);
    bench.add_topic("unrelated", 1);
    bench.grants(follows(&a), "-");
    bench.add_topic("orders", 5);
    let a = bench.grants(follows(&a), "");
    assert_eq!(statuses(&a), [Status::IncorrectlyPartitioned]);
    bench.add_topic("log", 5);
    bench.grants(follows(&a), "0_0 0_1 0_2 0_3 0_4");
}

#[test]
fn the_configs_of_a_group_take_effect() {
    let mut bench = bench();
    bench.topics.1.extend([
        ("streams.initial.rebalance.delay.ms", "3000"),
        ("streams.assignment.interval.ms", "1000"),
        ("streams.heartbeat.interval.ms", "7000"),
        ("streams.session.timeout.ms", "60000"),
        ("streams.rack.aware.assignment.tags", "zone, row"),
    ]);
    let a = bench.grants(joins("a"), "");
    assert_eq!((a.epoch.get(), a.interval_ms), (1, 7_000));
    assert_eq!(
        statuses(&a),
        [Status::AssignmentDelayed, Status::MissingClientTags]
    );
    assert!(a.statuses[1].1.contains(": row."));
    bench.advance(2_999);
    bench.grants(joins("b"), "");
    bench.advance(1);
    let a = bench.grants(follows(&a), "0_0 0_2");
    bench.topics.1.insert("streams.num.standby.replicas", "1");
    bench.grants(follows(&a), "-");
    bench.advance(1_000);
    bench.grants(follows(&a), "0_0 0_1s 0_2 0_3s");
    bench.restart();
    bench.advance(59_999);
    assert_eq!(bench.view().members.len(), 2);
    bench.advance(1);
    assert_eq!(bench.state(), GroupState::Empty);
}

#[test]
fn a_member_that_keeps_revoked_tasks_is_dropped_in_spite_of_its_heartbeats() {
    let mut bench = bench();
    let a = bench.grants(joins("a"), ALL);
    let b = bench.grants(joins("b"), "");
    for _ in 0..2 {
        bench.grants(follows(&a), "0_0 0_1");
        bench.advance(u64::from(REVOCATION_MS / 2));
    }
    assert_eq!(bench.hears(follows(&a)), Err(GroupError::UnknownMember));
    bench.grants(follows(&b), ALL);
}

#[test]
fn a_heartbeat_that_does_not_fit_is_refused_and_changes_nothing() {
    let mut bench = bench();
    let stays = |member, epoch| says(member, Wish::Stay(Generation::new(epoch)));
    assert_eq!(bench.hears(stays("a", 1)), Err(GroupError::NotFound));
    bench.two_threads("b");
    let before = (bench.view(), bench.log.len());
    let brings = |text| {
        with(joins("c"), |beat| {
            beat.topology = Some(topology(vec![part(text)]))
        })
    };
    let owns = |epoch, text| with(stays("a", epoch), |beat| beat.owned = Some(tasks(text)));
    for (beat, error) in [
        (stays("c", 3), GroupError::UnknownMember),
        (stays("a", 4), GroupError::FencedEpoch),
        (owns(2, ALL), GroupError::FencedEpoch),
        (owns(3, "0_4"), GroupError::InvalidHeartbeat),
        (brings("orders"), GroupError::InvalidHeartbeat),
        (brings("<nowhere"), GroupError::InvalidTopology),
        (joins(&"c".repeat(40_000)), GroupError::InvalidHeartbeat),
    ] {
        assert_eq!(bench.hears(beat), Err(error));
    }
    assert_eq!((bench.view(), bench.log.len()), before);
    let older = with(brings("orders"), |beat| {
        beat.topology.as_mut().unwrap().epoch = -1
    });
    assert_eq!(
        statuses(&bench.hears(older).unwrap()),
        [Status::StaleTopology]
    );
}

#[test]
fn a_static_member_gets_its_tasks_back_without_a_rebalance() {
    let mut bench = bench();
    let a = bench.grants(fixed(joins("a1")), ALL);
    assert_eq!(
        bench.hears(fixed(joins("a2"))),
        Err(GroupError::UnreleasedInstance)
    );
    bench.hears(fixed(says("a1", Wish::Pause))).unwrap();
    bench.restart();
    assert_eq!(bench.grants(fixed(joins("a2")), ALL).epoch, a.epoch);
    assert_eq!(
        bench.hears(fixed(follows(&a))),
        Err(GroupError::FencedInstance)
    );
}

#[test]
fn a_request_to_shut_down_reaches_everybody_and_ends_with_the_last_running_member() {
    for wish in [Wish::Leave, Wish::Pause] {
        let mut bench = bench();
        let a = bench.hears(fixed(joins("a1"))).unwrap();
        bench.hears(joins("b")).unwrap();
        bench
            .hears(with(says("b", Wish::Leave), |beat| {
                beat.wants_shutdown = true
            }))
            .unwrap();
        assert_eq!(
            statuses(&bench.hears(follows(&a)).unwrap()),
            [Status::Shutdown]
        );
        bench.hears(fixed(says("a1", wish))).unwrap();
        assert_eq!(statuses(&bench.hears(fixed(joins("a2"))).unwrap()), []);
    }
}

#[test]
fn routes_unite_the_threads_of_a_host_and_forget_a_host_that_left() {
    let mut bench = bench();
    let (_, a) = bench.two_threads("a2");
    let sizes = |answer: &StreamsBeaten| {
        let hosts = answer.routes.as_ref().unwrap().values();
        hosts
            .map(|host| host.active.values().map(BTreeSet::len).collect())
            .collect::<Vec<Vec<_>>>()
    };
    assert_eq!(sizes(&a), [[1, 4]], "bills has one partition, orders four");
    assert_eq!(bench.hears(follows(&a)).unwrap().routes, None);
    let b = bench.hears(joins("b")).unwrap();
    assert_eq!(sizes(&bench.hears(joins("c")).unwrap()).len(), 3);
    let b = bench.hears(follows(&b)).unwrap();
    bench.hears(says("c", Wish::Leave)).unwrap();
    assert_eq!(sizes(&bench.hears(follows(&b)).unwrap()).len(), 2);
}

#[test]
fn routes_name_every_partition_while_tasks_move() {
    let listed = |answer: &StreamsBeaten| {
        let hosts = answer.routes.as_ref()?.values();
        Some(
            hosts
                .filter_map(|host| host.active.get("orders"))
                .flatten()
                .count(),
        )
    };
    let mut bench = bench();
    let a = bench.grants(joins("a"), ALL);
    bench
        .topics
        .1
        .insert("streams.assignment.interval.ms", "1000");
    bench.grants(joins("b"), "");
    let a = bench.grants(follows(&a), "0_0 0_1");
    assert_eq!(listed(&a), Some(4));
    bench.hears(says("b", Wish::Leave)).unwrap();
    let a = bench.hears(follows(&a)).unwrap();
    assert_eq!(listed(&a), None);
    bench.advance(1_000);
    assert_eq!(listed(&bench.grants(follows(&a), ALL)), Some(4));
}

/// KAFKA-20254, KAFKA-19661: compaction may put offsets and members before their group.
#[test]
fn a_compacted_log_gives_the_same_group_in_any_order_before_any_heartbeat() {
    let mut bench = bench();
    let (a, _) = bench.two_threads("b");
    bench.commit(key("a", a.epoch), &[(0, 7)]);
    let before = bench.view();
    let mut seen = BTreeSet::new();
    bench.log.reverse();
    bench.log.retain(|record| seen.insert(record.key.clone()));
    for _ in 0..bench.log.len() {
        bench.log.rotate_left(1);
        bench.restart();
        assert_eq!((&bench.view(), bench.fetch(0)), (&before, Some(7)));
    }
}

#[test]
fn an_old_epoch_commits_only_the_tasks_that_stayed_also_after_a_restart() {
    let mut bench = bench();
    let (a, _) = bench.two_threads("b");
    bench.hears(says("b", Wish::Leave)).unwrap();
    bench.grants(follows(&a), ALL);
    bench.restart();
    let (stale, unknown) = (Err(GroupError::StaleEpoch), Err(GroupError::UnknownMember));
    let of = |member, epoch| key(member, Generation::new(epoch));
    for (key, expected) in [
        (of("a", 2), [Ok(()), stale]),
        (of("a", 4), [Ok(()); 2]),
        (of("a", 5), [stale; 2]),
        (of("b", 3), [unknown; 2]),
        (simple(), [unknown; 2]),
    ] {
        let ticket = bench.commit(key, &[(0, 7), (3, 7)]);
        assert_eq!(bench.committed(ticket), expected);
    }
}

#[test]
fn a_restart_in_a_rebalance_restores_everything_and_writes_nothing() {
    let mut bench = Bench::new().for_streams("1");
    bench.add_topic("mid", 2);
    let mut last = part("<mid:2");
    last.copartitions.push(Copartition {
        sources: [].into(),
        repartition_sources: [0].into(),
    });
    last.repartition_sources[0].replication_factor = Some(3);
    last.repartition_sources[0]
        .configs
        .insert("retention.ms".into(), "-1".into());
    let rich = topology(vec![part("orders >mid +log"), last]);
    let joins = |member| with(joins(member), |beat| beat.topology = Some(rich.clone()));
    let a = bench.hears(fixed(joins("a"))).unwrap();
    let b = bench.hears(joins("b")).unwrap();
    bench.hears(follows(&a)).unwrap();
    let before = (bench.view(), bench.log.len(), bench.held());
    bench.restart();
    bench.grants(follows(&b), "0_0s 0_1s");
    assert_eq!((bench.view(), bench.log.len(), bench.held()), before);
}

#[test]
fn an_answer_waits_for_its_records_and_fails_with_them() {
    let mut bench = bench();
    bench.disk = Disk::Stalls;
    let ticket = bench.send(GroupCommand::StreamsBeat(Box::new(joins("a"))));
    assert!(bench.take(ticket).is_none());
    bench.reject();
    assert!(matches!(
        bench.take(ticket),
        Some(GroupReply::StreamsBeaten(Err(_)))
    ));
    bench.disk = Disk::Works;
    let a = bench.grants(joins("a"), ALL);
    bench.restart();
    bench.grants(follows(&a), ALL);
}

#[test]
fn only_an_empty_group_changes_its_protocol_and_it_keeps_its_offsets() {
    let mut bench = bench();
    let old = bench.stable(1).remove(0);
    bench.commit(key(&old.member, old.generation), &[(0, 7)]);
    assert_eq!(bench.hears(joins("a")), Err(GroupError::OtherProtocol));
    bench.leave(&[(&old.member, None)]);
    bench.grants(joins("a"), ALL);
    bench.restart();
    assert_eq!(bench.list().unwrap()[0].kind, GroupKind::Streams);
    let ticket = bench.join(dynamic(""));
    assert_eq!(
        bench.refused(ticket).error,
        GroupError::InconsistentProtocol
    );
    assert_eq!(
        bench.beats(readers::joins("b")),
        Err(GroupError::OtherProtocol)
    );
    bench.hears(says("a", Wish::Leave)).unwrap();
    bench.stable(1);
    bench.restart();
    assert_eq!(bench.list().unwrap()[0].kind, GroupKind::Classic);
    assert_eq!((bench.fetch(0), bench.live_keys()), (Some(7), 2));
}

#[test]
fn members_keep_their_group_and_offsets_and_an_empty_group_leaves_nothing() {
    let delete = || GroupCommand::Delete {
        group: GROUP.into(),
    };
    for is_deleted in [true, false] {
        let mut bench = Bench::with(|config| config.offsets_retention = Duration::from_mins(1))
            .for_streams("0");
        let a = bench.grants(joins("a"), ALL);
        bench.commit(key("a", a.epoch), &[(0, 7)]);
        for _ in 0..30 {
            bench.advance(40_000);
            bench.hears(follows(&a)).unwrap();
        }
        let partitions = vec![(TopicKey::Name("orders".into()), PartitionId::new(0))];
        bench.ask(GroupCommand::DeleteOffsets {
            group: GROUP.into(),
            partitions,
        });
        assert!(matches!(
            bench.ask(delete()),
            GroupReply::Deleted(Err(GroupError::NonEmpty))
        ));
        assert_eq!(bench.fetch(0), Some(7));
        bench.hears(says("a", Wish::Leave)).unwrap();
        match is_deleted {
            true => drop(bench.ask(delete())),
            false => bench.advance(1_200_000),
        }
        assert_eq!((bench.live_keys(), bench.held()), (0, (0, 0)));
        assert_eq!(bench.host.poll_timeout(), None);
    }
}

#[test]
fn members_tags_offsets_and_tasks_are_bounded() {
    let bench = Bench::with(|config| (config.members_max, config.held_bytes_max) = (1, 20_000));
    let mut bench = bench.for_streams("0");
    let a = bench.grants(joins("a"), ALL);
    assert_eq!(bench.hears(joins("b")), Err(GroupError::Full));
    let tags = Some([("zone".into(), "x".repeat(30_000))].into());
    assert_eq!(
        bench.hears(with(follows(&a), |beat| beat.profile.tags = tags)),
        Err(GroupError::Full)
    );
    for count in [3, 1_000] {
        let offsets = Some((0..count).map(|at| (task("0", at), 9)).collect());
        bench.grants(with(follows(&a), |beat| beat.offsets = offsets), "-");
        assert_eq!(bench.view().streams.unwrap().members[0].offsets.len(), 3);
    }
    bench.add_topic("orders", 1_000);
    bench.add_topic("log", 1_000);
    assert_eq!(
        statuses(&bench.grants(follows(&a), "-")),
        [Status::AssignmentDelayed]
    );
    assert!(bench.held().0 <= 20_000);
}
