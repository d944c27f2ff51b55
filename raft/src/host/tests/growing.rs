//! Changes of membership, installed snapshots and slow writes, message by message.
//!
//! Owns: the interleavings that a seeded run rarely meets.
//! Never: loses a message by chance.
//! Invariants: as in the parent.
//! Source: ADR-0037.

use bytes::Bytes;
use raft::eraftpb::{Message, MessageType};

use super::{Node, Outgoing};
use crate::{Configuration, Entry, EntryKind, Snapshot, message, peek};

/// Delivers messages in order until there are none. Messages to other nodes are lost.
fn exchange(nodes: &mut [Node]) {
    loop {
        let sent: Vec<Outgoing> = nodes.iter_mut().flat_map(Node::drain).collect();
        if sent.is_empty() {
            return;
        }
        for message in sent {
            if let Some(node) = nodes.iter_mut().find(|node| node.id == message.to) {
                node.host.step(&message.bytes).unwrap();
            }
        }
    }
}

fn three_led_by_one() -> [Node; 3] {
    let mut nodes = [1, 2, 3].map(|id| Node::new(id, &[1, 2, 3]));
    nodes[0].host.campaign();
    exchange(&mut nodes);
    nodes
}

fn growth() -> [Configuration; 3] {
    [
        Configuration {
            learners: vec![2, 3],
            ..Configuration::of(&[1])
        },
        Configuration {
            outgoing: vec![1],
            ..Configuration::of(&[1, 2, 3])
        },
        Configuration::of(&[1, 2, 3]),
    ]
}

/// A message of node 2 to node 1.
fn from_two(msg_type: MessageType, term: u64) -> Message {
    Message {
        msg_type,
        term,
        from: 2,
        to: 1,
        ..Message::default()
    }
}

fn append(term: u64, after: (u64, u64), kind: EntryKind, all: &[Bytes]) -> Bytes {
    let mut message = from_two(MessageType::MsgAppend, term);
    (message.index, message.log_term) = after;
    for (index, data) in (after.0 + 1..).zip(all.iter().cloned()) {
        message.entries.push(
            Entry {
                index,
                term,
                kind,
                data,
            }
            .to_proto(),
        );
    }
    message::encode(&message).unwrap()
}

#[test]
fn one_voter_with_a_compacted_log_becomes_three() {
    let mut nodes = [
        Node::with_snapshots(1, &[1], 10),
        Node::new(2, &[]),
        Node::new(3, &[]),
    ];
    nodes[0].host.campaign();
    for _ in 0..21 {
        nodes[0].propose("old").unwrap();
        nodes[0].drain();
    }
    for next in growth() {
        assert!(nodes[0].host.try_configure(&next));
        assert!(!nodes[0].host.try_configure(&next));
        for _ in 0..4 {
            nodes[0].host.tick();
            exchange(&mut nodes);
        }
    }
    let mut nodes = nodes.map(Node::restarted);
    exchange(&mut nodes[1..]);
    nodes[1].host.campaign();
    exchange(&mut nodes[1..]);
    assert!(nodes[1].host.is_ready_leader());
    assert_eq!(nodes[1].values().len(), 21);
}

#[test]
fn a_sole_voter_sends_nothing_before_its_term_is_durable() {
    let mut node = Node::new(1, &[1]);
    node.host.campaign();
    node.drain();
    assert!(node.host.try_configure(&growth()[0]));
    node.drain();
    let mut node = node.restarted();
    node.drain();
    node.host.campaign();
    let ready = node.host.poll_ready().unwrap();
    (0..4).for_each(|_| node.host.tick());
    assert_eq!((ready.messages, node.host.poll_urgent()), (vec![], vec![]));
    assert_eq!(ready.messages_after.len(), 2);
}

#[test]
fn a_crash_before_the_hard_state_leaves_a_node_at_most_one_configuration_behind() {
    let mut node = Node::new(1, &[1]);
    let all = growth().map(|next| next.encode());
    node.host
        .step(&append(3, (0, 0), EntryKind::Configuration, &all))
        .unwrap();
    let writes = node.host.poll_ready().unwrap().writes;
    node.disk.exec_all(&writes[..writes.len() - 1]);
    let mut node = node.restarted();
    node.drain();
    node.host.campaign();
    assert!(!node.host.is_leader());
    assert_eq!(
        (node.host.term(), node.host.configuration()),
        (3, &growth()[1])
    );
}

#[test]
fn entries_after_a_snapshot_that_replaced_a_longer_log_survive_a_restart() {
    for writes_done in 1..=3 {
        let mut node = Node::new(1, &[1, 2, 3]);
        node.host
            .step(&append(
                1,
                (0, 0),
                EntryKind::Command,
                &vec!["stale".into(); 9],
            ))
            .unwrap();
        node.drain();
        let configuration = Configuration::of(&[1, 2, 3]);
        let snapshot = Snapshot {
            index: 5,
            term: 2,
            configuration,
            data: Bytes::new(),
        };
        let mut install = from_two(MessageType::MsgSnapshot, 2);
        install.set_snapshot(message::to_proto(&snapshot));
        node.host.step(&message::encode(&install).unwrap()).unwrap();
        node.disk
            .exec_all(&node.host.poll_ready().unwrap().writes[..writes_done]);
        let mut node = node.restarted();
        assert_eq!(node.host.last_index(), 5);
        node.host
            .step(&append(2, (5, 2), EntryKind::Command, &["new".into()]))
            .unwrap();
        node.drain();
        let node = node.restarted();
        assert_eq!(node.host.last_index(), 6);
        assert_eq!(node.host.entry(6).unwrap().data, "new");
    }
}

#[test]
fn heartbeats_are_sent_and_answered_during_a_write() {
    let [mut leader, mut follower, _] = three_led_by_one();
    let to_two = |all: Vec<Outgoing>| all.into_iter().find(|one| one.to == 2).unwrap().bytes;
    leader.propose("slow").unwrap();
    follower
        .host
        .step(&to_two(leader.host.poll_ready().unwrap().messages))
        .unwrap();
    follower.host.poll_ready().unwrap();
    (0..2).for_each(|_| leader.host.tick());
    follower
        .host
        .step(&to_two(leader.host.poll_urgent()))
        .unwrap();
    let answers = follower.host.poll_urgent();
    assert!(
        answers
            .iter()
            .map(|one| peek(&one.bytes).unwrap().kind)
            .eq(["heartbeat response"])
    );
}

#[test]
fn two_voters_that_campaign_at_once_do_not_split_the_vote() {
    let [_, rest @ ..] = &mut three_led_by_one();
    for node in rest.iter_mut() {
        node.host.forget_leader();
        node.host.campaign();
    }
    exchange(rest);
    assert!(rest[0].host.is_ready_leader());
}
