//! Tests of sessions, fencing and elections.
//!
//! Owns: conversations between agents.
//! Never: reads a clock.
//! Invariants: only `Rig::wait` lets time pass, so every other step proves that no timeout is needed.
//! Source: docs/design/controller.md#sessions.

mod homing;
mod rig;

use std::sync::Arc;
use std::time::Duration;

use api::metadata::{ConfigOp, TopicFilter};
use api::replication::ElectionError;
use model::ids::ShardId;
use model::offset::{LeaderEpoch, Offset};

use super::growth::ADDING_MAX;
use super::operator::{plan_preferred, plan_unclean};
use super::{Action, Event, Note, Process, Refusal};
use crate::metadata::tests::replicating::recovering::recovered_image;
use crate::metadata::tests::replicating::{b, tp};
use crate::metadata::tests::{id, spec, topic_change};
use crate::metadata::{Damage, MetadataCommand, OFFSETS_TOPIC, ReplicaCommand, metadata_view};
use crate::ports::{Answer, CoreHealth, LogSummary, Notice, Question, Report};
use rig::Rig;

fn log(epoch: u32, end: u64) -> LogSummary {
    LogSummary {
        last_epoch: Some(LeaderEpoch::new(epoch)),
        end: Offset::new(end),
        ..LogSummary::empty(tp())
    }
}

/// Brokers 1, 2 and 3 crash in this order. Those with a log return.
fn crash_all(mut rig: Rig, logs: &[(u32, LogSummary)]) -> Rig {
    (1..=3).for_each(|node| rig.kill(node));
    for (node, log) in logs {
        rig.start(*node);
        rig.node(*node).log = *log;
    }
    rig.wait(2_000);
    rig
}

fn ask(rig: &mut Rig, node: u32, question: Question) -> Answer {
    rig.tell(
        node,
        Event::Report {
            shard: ShardId::new(0),
            report: Report::Question(7, question),
        },
    );
    match rig.node(node).said.pop() {
        Some(Action::Notify(_, Notice::Answer { id: 7, answer })) => *answer,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_quiet_cluster_keeps_its_leases_and_writes_nothing() {
    let mut rig = Rig::new();
    let index = rig.image.index();
    for _ in 0..100 {
        rig.wait(100);
        assert!((1..=3).all(|node| rig.has_lease(node)));
    }
    assert_eq!(rig.image.index(), index);
}

#[test]
fn a_broker_that_cannot_send_or_cannot_receive_is_fenced_after_its_lease() {
    for is_deaf in [false, true] {
        let mut rig = Rig::new();
        (rig.node(1).is_deaf, rig.node(1).is_mute) = (is_deaf, !is_deaf);
        rig.wait(2_000);
        assert!(!rig.has_lease(1) && rig.image.is_active(b(1)));
        rig.wait(1_250);
        assert_eq!(rig.roles(), "2 23 -");
        let index = rig.image.index();
        rig.wait(10_000);
        assert_eq!(rig.image.index(), index);
        (rig.node(1).is_deaf, rig.node(1).is_mute) = (false, false);
        rig.wait(500);
        assert!(rig.has_lease(1) && rig.image.is_active(b(1)));
    }
}

#[test]
fn two_witnesses_fence_at_once_and_one_does_not() {
    let mut rig = Rig::new();
    rig.tell(3, Event::PeerDown(b(1)));
    assert_eq!(rig.roles(), "1 123 -");
    let down = Notice::Down(b(1), rig.image.broker(b(1)).unwrap().registered_at);
    assert!(rig.has_said(3, &Action::Notify(ShardId::new(0), down)));
    rig.tell(2, Event::PeerDown(b(1)));
    assert_eq!(rig.roles(), "2 23 -");
    // The broker is alive after all. The same evidence does not fence it again.
    rig.wait(500);
    let index = rig.image.index();
    rig.wait(5_000);
    assert!(rig.image.is_active(b(1)) && rig.image.index() == index);
}

#[test]
fn a_link_that_opens_again_withdraws_the_evidence() {
    let mut rig = Rig::new();
    let incarnation = rig.image.broker(b(1)).unwrap().incarnation;
    rig.tell(2, Event::PeerDown(b(1)));
    rig.tell(
        2,
        Event::PeerUp(Process {
            broker: b(1),
            incarnation,
        }),
    );
    rig.tell(3, Event::PeerDown(b(1)));
    assert_eq!(rig.roles(), "1 123 -");
}

#[test]
fn a_new_controller_fences_its_killed_predecessor_at_once() {
    let mut rig = Rig::new();
    rig.kill(3);
    rig.appoint(2);
    assert_eq!(rig.roles(), "1 12 -");
}

#[test]
fn a_new_controller_waits_a_whole_session_for_all_but_its_predecessor() {
    let mut rig = Rig::new();
    rig.nodes.retain(|node, _| *node == 2);
    rig.appoint(2);
    for (millis, expected) in [
        (1_250, "1 123 -"),
        (250, "1 12 -"),
        (1_250, "1 12 -"),
        (250, "2 2 1"),
    ] {
        rig.wait(millis);
        assert_eq!(rig.roles(), expected);
    }
}

#[test]
fn a_controller_without_a_majority_grants_no_lease() {
    let mut rig = Rig::new();
    rig.start(4);
    assert!(rig.has_lease(4));
    rig.nodes.retain(|node, _| *node > 2);
    rig.drops_proposals = true;
    rig.wait(2_500);
    assert!(!rig.has_lease(3) && !rig.has_lease(4));
}

#[test]
fn a_controller_that_wakes_after_an_hour_fences_nobody() {
    let mut rig = Rig::new();
    rig.now = rig.now.after(Duration::from_secs(3_600));
    rig.tell(3, Event::Tick);
    assert!(!rig.has_lease(3));
    rig.wait(5_000);
    assert_eq!(rig.roles(), "1 123 -");
}

#[test]
fn a_broker_with_old_metadata_gets_no_lease() {
    let mut rig = Rig::new();
    rig.node(1).is_behind = true;
    rig.kill(2);
    rig.wait(2_000);
    assert!(!rig.has_lease(1));
    rig.tell(1, Event::Image(Arc::clone(&rig.image)));
    assert!(rig.has_lease(1));
}

#[test]
fn a_broker_that_is_cut_off_from_the_controller_borrows_the_new_leaders() {
    let mut rig = Rig::new();
    let mut view = metadata_view(
        &rig.image,
        &crate::BrokerConfig::default(),
        &TopicFilter::All,
    );
    rig.node(1).is_behind = true;
    rig.node(1).said.clear();
    rig.cut = Some([b(1), b(3)]);
    rig.wait(10_000);
    let [Action::Notify(_, Notice::Routes(routes)), _] = &rig.node(1).said[..] else {
        panic!("each core hears it once")
    };
    routes.correct(&mut view);
    assert_eq!((view.brokers.len(), view.controller), (2, b(2)));
    assert_eq!(
        view.topics[0].1.as_ref().unwrap().partitions[0].leader,
        Some(b(2))
    );
    assert_eq!(routes.leader(tp()).unwrap().epoch.get(), 1);
}

#[test]
fn a_lost_proposal_is_repeated() {
    let mut rig = Rig::new();
    rig.drops_proposals = true;
    rig.kill(1);
    rig.drops_proposals = false;
    rig.wait(1_000);
    assert_eq!(rig.roles(), "2 23 -");
}

#[test]
fn a_restart_does_not_wait_for_the_session_of_the_previous_process() {
    let mut rig = Rig::new();
    rig.kill(1);
    rig.start(1);
    rig.tell(2, Event::Stop);
    rig.start(2);
    assert!(rig.has_said(1, &Action::Serving) && rig.has_said(2, &Action::Serving));
    // A power cut leaves no evidence.
    rig.start(1);
    rig.wait(1_000);
    assert!(rig.has_said(1, &Action::Serving));
}

#[test]
fn a_second_process_is_refused_while_the_first_lives_also_under_a_new_controller() {
    let mut rig = Rig::new();
    let index = rig.image.index();
    rig.node(1).is_mute = true;
    rig.appoint(2);
    rig.start(11);
    rig.node(1).is_mute = false;
    rig.wait(2_000);
    assert_eq!(rig.node(11).said, [Action::Refused(Refusal::Alive(b(1)))]);
    assert_eq!(rig.image.index(), index);
}

#[test]
fn a_process_ends_when_another_has_taken_its_place() {
    let mut rig = Rig::new();
    rig.node(1).is_mute = true;
    rig.start(11);
    rig.wait(1_000);
    assert!(rig.has_said(1, &Action::Refused(Refusal::Replaced(b(1)))));
}

#[test]
fn a_silent_core_or_a_stalled_disk_loses_its_leaderships() {
    for health in [
        None,
        Some(CoreHealth {
            is_disk_stalled: true,
            lag: Vec::new(),
            backlog_bytes: 0,
        }),
    ] {
        let mut rig = Rig::new();
        rig.node(1).health = health;
        rig.wait(1_250);
        assert_eq!(rig.roles(), "2 23 -");
        rig.wait(60_000);
        assert!(rig.image.is_active(b(1)));
        assert!(
            rig.node(1).said.len() < 32,
            "a silent core gets few messages"
        );
    }
}

#[test]
fn a_stop_hands_over_first_but_does_not_wait_for_a_missing_controller() {
    let mut rig = Rig::new();
    rig.tell(1, Event::Stop);
    assert!(rig.has_said(1, &Action::HandedOver));
    assert_eq!(rig.roles(), "2 23 -");
    rig.nodes.remove(&3);
    rig.tell(2, Event::Stop);
    assert!(!rig.has_said(2, &Action::HandedOver));
    rig.wait(2_000);
    assert!(rig.has_said(2, &Action::HandedOver));
}

#[test]
fn after_all_crashed_the_longest_eligible_log_leads() {
    let damaged = |damage, end| LogSummary {
        damage: Some(damage),
        ..log(0, end)
    };
    for (second, third, expected) in [
        (log(0, 5), log(0, 5), "2 2 3"),
        (log(0, 5), log(0, 6), "3 3 2"),
        (log(0, 9), log(1, 6), "3 3 2"),
        (damaged(Damage::Lossy, 9), log(0, 5), "3 3 2"),
        (damaged(Damage::Holed, 5), log(0, 5), "3 3 2"),
        (
            damaged(Damage::Holed, 5),
            damaged(Damage::Holed, 6),
            "3 3 2",
        ),
    ] {
        let rig = crash_all(Rig::new(), &[(1, log(0, 20)), (2, second), (3, third)]);
        assert_eq!(rig.roles(), expected);
    }
}

#[test]
fn an_election_waits_ten_seconds_for_an_absent_candidate() {
    let mut rig = crash_all(Rig::new(), &[(1, log(0, 5)), (3, log(0, 5))]);
    rig.wait(8_000);
    assert_eq!(rig.roles(), "- - 23");
    rig.wait(500);
    assert_eq!(rig.roles(), "3 3 2");
}

#[test]
fn a_pause_of_the_controller_does_not_shorten_the_wait_for_an_absent_candidate() {
    let mut rig = crash_all(Rig::new(), &[(1, log(0, 5)), (3, log(0, 5))]);
    rig.now = rig.now.after(Duration::from_secs(3_600));
    rig.wait(8_000);
    assert_eq!(rig.roles(), "- - 23");
    rig.wait(600);
    assert_eq!(rig.roles(), "3 3 2");
}

#[test]
fn after_a_recovery_the_longer_log_of_a_late_survivor_leads() {
    let leader = |rig: &Rig| rig.image.partition(tp()).unwrap().leader;
    let mut rig = Rig::default();
    rig.image = Arc::new(recovered_image());
    [1, 3].into_iter().for_each(|node| rig.start(node));
    rig.node(3).log = log(0, 5);
    rig.appoint(3);
    rig.wait(15_000);
    // The survivor registers, and crashes before it gives a summary.
    rig.start(2);
    rig.kill(2);
    rig.wait(15_000);
    assert!(!rig.image.awaits_survivor(b(2)));
    assert_eq!(leader(&rig), None);
    rig.start(2);
    rig.node(2).log = log(0, 9);
    rig.wait(2_000);
    assert_eq!(leader(&rig), Some(b(2)));
}

#[test]
fn a_lone_candidate_is_checked_against_the_replicas_outside_the_elr() {
    for (other, expected) in [
        (log(0, 9), "1 1 23"),
        (log(1, 4), "- - 23"),
        (log(0, 4), "3 3 2"),
    ] {
        let mut rig = crash_all(Rig::new(), &[(1, other), (3, log(0, 5))]);
        rig.wait(8_500);
        assert_eq!(rig.roles(), expected);
    }
}

#[test]
fn a_log_that_provably_lacks_committed_records_needs_an_operator() {
    let knowing = LogSummary {
        floor: Offset::new(7),
        ..log(0, 8)
    };
    let mut rig = crash_all(Rig::new(), &[(1, knowing), (3, log(0, 5))]);
    rig.wait(30_000);
    assert_eq!(rig.roles(), "- - 23");
    assert!(rig.has_said(3, &Action::Log(Note::NoCompleteLog("t/0".to_owned()))));

    let Answer::Logs(logs) = ask(&mut rig, 1, Question::Logs(tp())) else {
        panic!("logs")
    };
    let (plan, election) = plan_unclean(&rig.image, tp(), &logs).unwrap();
    assert_eq!(
        (plan.leader, plan.lost_from.get(), plan.replicas[1]),
        (b(1), 8, (b(2), None))
    );
    assert_ne!(
        plan_unclean(&rig.image, tp(), &logs[..1]).unwrap().0.hash,
        plan.hash
    );
    rig.commit(&MetadataCommand::Replica(ReplicaCommand::Elect(vec![
        election,
    ])));
    let state = rig.image.partition(tp()).unwrap();
    assert_eq!(
        (rig.roles().as_str(), state.unclean_since),
        ("1 1 -", Some(state.leader_epoch))
    );
    assert_eq!(
        plan_unclean(&rig.image, tp(), &logs),
        Err(ElectionError::NotNeeded(b(1)))
    );
}

#[test]
fn a_topic_in_memory_goes_on_with_the_longest_log_and_a_warning() {
    let mut rig = Rig::new();
    let change = topic_change(
        "t",
        &[("rapidmq.durability", ConfigOp::Set, Some("memory"))],
    );
    rig.commit(&MetadataCommand::AlterConfigs(vec![change]));
    rig.wait(50);
    let rig = crash_all(rig, &[(1, log(0, 7)), (2, log(0, 5)), (3, log(0, 6))]);
    assert_eq!(rig.roles(), "1 1 -");
    assert!(rig.has_said(3, &Action::Log(Note::MemoryLost("t/0".to_owned(), b(1)))));
}

#[test]
fn a_topic_in_memory_goes_on_once_every_eligible_log_is_provably_short() {
    let knowing = LogSummary {
        floor: Offset::new(7),
        ..log(0, 8)
    };
    let mut rig = crash_all(Rig::new(), &[(1, knowing), (3, log(0, 5))]);
    let change = topic_change(
        "t",
        &[("rapidmq.durability", ConfigOp::Set, Some("memory"))],
    );
    rig.commit(&MetadataCommand::AlterConfigs(vec![change]));
    rig.wait(30_000);
    assert_eq!(rig.roles(), "- - 23", "the absent member may be complete");
    rig.start(2);
    rig.node(2).log = log(0, 6);
    rig.wait(2_000);
    assert_eq!(rig.roles(), "1 1 -");
    assert!(rig.has_said(3, &Action::Log(Note::MemoryLost("t/0".to_owned(), b(1)))));
}

#[test]
fn a_preferred_election_says_why_a_partition_stays() {
    let mut rig = Rig::new();
    let (outcomes, _) = plan_preferred(
        &rig.image,
        Some(
            ["t", "u"]
                .map(|name| (name.to_owned(), tp().partition))
                .into(),
        ),
    );
    assert_eq!(outcomes[0].result, Err(ElectionError::NotNeeded(b(1))));
    assert_eq!(outcomes[1].result, Err(ElectionError::UnknownPartition));
    rig.kill(1);
    rig.start(1);
    assert_eq!(
        plan_preferred(&rig.image, None).0[0].result,
        Err(ElectionError::PreferredUnavailable(b(1)))
    );
}

#[test]
fn internal_topics_grow_first_and_the_copies_are_bounded() {
    let mut rig = Rig::new();
    let topics = vec![
        spec("A", 2, 500),
        spec(OFFSETS_TOPIC, 3, 50),
        spec(api::audit::AUDIT_TOPIC, 4, 1),
    ];
    rig.commit(&MetadataCommand::CreateTopics(topics));
    rig.wait(2_000);
    let adding = |topic| {
        rig.image
            .topic(id(topic))
            .unwrap()
            .partitions
            .iter()
            .map(|one| one.adding.len())
            .sum::<usize>()
    };
    assert_eq!([2, 3, 4].map(adding), [2 * ADDING_MAX - 100, 100, 0]);
}

#[test]
fn unfinished_copies_to_one_broker_leave_room_for_another() {
    let mut rig = Rig::new();
    let copies = |rig: &Rig| {
        [2, 3].map(|broker| {
            let all = rig.image.partitions();
            all.filter(|(_, one)| one.adding.contains(&b(broker)))
                .count()
        })
    };
    rig.kill(2);
    rig.commit(&MetadataCommand::CreateTopics(vec![spec("A", 2, 500)]));
    rig.wait(2_000);
    assert_eq!(copies(&rig), [0, ADDING_MAX]);
    rig.start(2);
    rig.wait(2_000);
    assert_eq!(copies(&rig), [ADDING_MAX; 2]);
}

#[test]
fn every_broker_learns_the_lag_and_notices_a_missing_controller() {
    let mut rig = Rig::new();
    rig.node(1).health = Some(CoreHealth {
        is_disk_stalled: false,
        lag: vec![(b(3), 21)],
        backlog_bytes: 0,
    });
    rig.wait(750);
    let Answer::Pulse(pulse) = ask(&mut rig, 2, Question::Pulse) else {
        panic!("a pulse")
    };
    assert_eq!(
        (pulse.controller, pulse.lag),
        (Some(b(3)), vec![(b(3), 42)])
    );
    rig.kill(3);
    rig.wait(3_000);
    let Answer::Pulse(pulse) = ask(&mut rig, 2, Question::Pulse) else {
        panic!("a pulse")
    };
    assert_eq!((pulse.controller, pulse.unreachable), (None, vec![b(3)]));
}

#[test]
fn every_broker_learns_how_long_the_moves_still_take() {
    let mut rig = Rig::new();
    let mut report = |backlog_bytes| {
        rig.node(1).health = Some(CoreHealth {
            backlog_bytes,
            ..CoreHealth::default()
        });
        rig.wait(1_000);
        let Answer::Pulse(pulse) = ask(&mut rig, 2, Question::Pulse) else {
            panic!("a pulse")
        };
        assert_eq!(pulse.backlog_bytes, 2 * backlog_bytes);
        pulse.time_left.map(|left| left.as_secs())
    };
    assert_eq!(report(1_000), None);
    let fast = (0..20).map(|second| report(990 - 10 * second)).last();
    assert!(matches!(fast, Some(Some(78..=84))), "{fast:?}");
    let slow = (0..40).map(|second| report(799 - second)).last();
    assert!(matches!(slow, Some(Some(740..=800))), "{slow:?}");
    assert_eq!((0..32).map(|_| report(760)).last(), Some(None));
}
