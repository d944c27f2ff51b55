//! What the gateways of a cluster ask their shards.
//!
//! Owns: the tests of the reasons why a replica is not in sync, and of calls between gateways.
//! Never: reads a call.
//! Invariants: as in the parent.
//! Source: docs/cluster-status.md#replicas-that-are-not-in-sync, docs/design/gateway.md#calls-between-gateways.

use api::partition::Acks;
use api::survey::Hindrance;
use api::{Caller, Reply, SurveyCommand, SurveyReply, Ticket};
use broker::metadata::ElectionKind;
use bytes::Bytes;
use model::ids::ShardId;

use crate::disk::Hold;
use crate::trio::{Trio, id};

const FIRST: ShardId = ShardId::new(0);

impl Trio {
    fn survey(&mut self, node: usize, command: SurveyCommand) -> Ticket {
        self.send_as(node, Caller::guest(FIRST, 1), command)
    }

    fn hindrances(&mut self, node: usize) -> Vec<Hindrance> {
        let (shard, after) = (FIRST, None);
        let ticket = self.survey(node, SurveyCommand::Behind { shard, after });
        match self.reply(ticket) {
            Some(Reply::Survey(SurveyReply::Behind(rows, None))) => {
                rows.into_iter().map(|(_, why)| why).collect()
            }
            other => panic!("{other:?}"),
        }
    }

    fn call(&mut self, from: usize, to: usize) -> Ticket {
        let survey = Box::new(SurveyCommand::Call(Bytes::from_static(b"ping")));
        self.survey(
            from,
            SurveyCommand::Remote {
                broker: id(to),
                survey,
            },
        )
    }

    fn response(&mut self, ticket: Ticket) -> Option<Option<Bytes>> {
        match self.reply(ticket)? {
            Reply::Survey(SurveyReply::Called(response)) => Some(response),
            other => panic!("{other:?}"),
        }
    }

    fn listen(&mut self, node: usize) -> Vec<(u64, Bytes)> {
        let ticket = self.survey(node, SurveyCommand::Listen);
        match self.reply(ticket) {
            Some(Reply::Survey(SurveyReply::Heard(calls))) => calls,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn replica_with_a_full_disk_says_so_until_it_has_space() {
    let mut trio = Trio::new();
    for (free, expected) in [(1 << 30, &[Hindrance::DiskFull][..]), (1 << 40, &[])] {
        trio.nodes[2].disk.free = free;
        trio.pass(11_000);
        trio.produce_to(0);
        trio.pass(3_000);
        assert_eq!(trio.hindrances(2), expected);
        assert_eq!(trio.hindrances(1), []);
    }
}

#[test]
fn replica_with_a_stalled_disk_says_so() {
    let mut trio = Trio::new();
    trio.nodes[2].disk.hold = Hold::Writes;
    trio.produce_to(0);
    trio.pass(3_000);
    assert_eq!(trio.hindrances(2), [Hindrance::DiskSlow]);
}

#[test]
fn replica_that_is_cut_off_says_that_it_does_not_reach_its_leader() {
    let mut trio = Trio::new();
    trio.nodes[2].is_cut = true;
    trio.produce_to(0);
    trio.pass(6_000);
    assert_eq!(trio.hindrances(2), [Hindrance::LeaderUnreachable]);
}

#[test]
fn replica_that_has_diverged_says_so() {
    let mut trio = Trio::new();
    trio.write(0, Acks::All, 3);
    trio.pass(200);
    (0..3).rev().for_each(|node| trio.lose(node));
    trio.forget(0);
    trio.elect(0, ElectionKind::Compared);
    trio.regain(2);
    assert_eq!(trio.hindrances(2), [Hindrance::Diverged]);
}

#[test]
fn throttle_is_a_reason_for_a_returning_replica_but_not_for_a_move() {
    let mut trio = Trio::new();
    trio.lose(2);
    trio.throttle("follower", (2, 1_000), "*");
    trio.fill(0);
    trio.regain(2);
    trio.pass(1_000);
    assert_eq!(trio.hindrances(2), [Hindrance::Throttled]);

    let mut trio = Trio::with(&[&[0, 1]], &[]);
    trio.fill(0);
    trio.aim(Some(&[0, 2]), Some(1_000));
    trio.pass(1_000);
    assert_eq!((trio.isr().len(), trio.hindrances(2)), (2, vec![]));
}

#[test]
fn call_reaches_the_other_gateway_once_and_brings_its_response_back() {
    let mut trio = Trio::new();
    let ticket = trio.call(1, 2);
    assert_eq!(trio.response(ticket), None);
    let [(call, request)] = trio.listen(2).try_into().unwrap();
    let again = trio.survey(2, SurveyCommand::Listen);
    assert!(trio.reply(again).is_none());
    trio.survey(2, SurveyCommand::Respond(call, request));
    assert_eq!(
        trio.response(ticket),
        Some(Some(Bytes::from_static(b"ping")))
    );
}

#[test]
fn gateway_that_hangs_costs_its_callers_a_second_and_its_shard_a_bounded_queue() {
    let mut trio = Trio::new();
    let tickets: Vec<_> = (0..300).map(|_| trio.call(1, 2)).collect();
    trio.pass(1_100);
    assert!(
        tickets
            .into_iter()
            .all(|ticket| trio.response(ticket) == Some(None))
    );
    assert_eq!(trio.listen(2).len(), 256);
}
