//! Tests of guest commands.
//!
//! Owns: answers from every core, bounds, sleeping and waking.
//! Never: part of the product.
//! Invariants: every wait has a time limit.
//! Source: docs/design/gateway.md#structure.

use std::collections::BTreeSet;
use std::os::fd::AsFd;

use api::access::{Principal, Proof};
use api::{
    Caller, Command, CoordinatorCommand, CoordinatorReply, GroupCommand, Reply, Submit, Ticket,
};
use model::ids::ShardId;
use model::limits::guest::UNANSWERED_MAX;
use rustix::event::{PollFd, PollFlags, poll};
use shards::{Driver, Guest};

use crate::rig::{PATIENCE, Rig};

const HOME: Caller = Caller::guest(ShardId::new(0), 7);

/// Answered by the core `shard`.
fn who(shard: u16) -> Command {
    let shard = ShardId::new(shard);
    Command::Coordinator(CoordinatorCommand::ListGroups { shard })
}

/// Never answered by the machine of these tests.
fn parked() -> Command {
    let group = String::new();
    Command::Group(GroupCommand::Delete { group })
}

fn submit(
    guest: &mut Guest,
    caller: Caller,
    ticket: Ticket,
    command: Command,
) -> Result<(), Box<Command>> {
    let principal = Principal::new("anna", [127, 0, 0, 1].into(), Proof::Password);
    guest.submit(api::Origin { caller, ticket }, principal.into(), command)
}

/// Blocks until the next reply.
fn next_reply(guest: &mut Guest) -> (Caller, Ticket, Reply) {
    loop {
        if let Some(reply) = guest.poll_reply() {
            return reply;
        }
        if guest.begin_wait() {
            let limit = rustix::event::Timespec::try_from(PATIENCE).unwrap();
            let ready = {
                let mut waits = [PollFd::new(guest, PollFlags::IN)];
                poll(&mut waits, Some(&limit)).unwrap()
            };
            assert_eq!(ready, 1, "a reply wakes whoever waits for one");
            rustix::io::read(guest.as_fd(), &mut [0_u8; 8]).unwrap();
        }
    }
}

fn every_core_answers_a_guest_through_its_home_core(driver: Driver) {
    let mut rig = Rig::start(driver, 2);
    let mut guest = rig.running.take_guest().unwrap();
    assert_eq!(guest.shards(), 2);
    assert!(rig.running.take_guest().is_none(), "there is one guest");
    let mut waiting = BTreeSet::new();
    for round in 0..200 {
        for (home, owner) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
            let caller = Caller::guest(ShardId::new(home), 1);
            let ticket = Ticket(round * 4 + u64::from(home * 2 + owner));
            while submit(&mut guest, caller, ticket, who(owner)).is_err() {
                let (caller, ticket, reply) = next_reply(&mut guest);
                assert!(waiting.remove(&(caller, ticket, owner_in(&reply))));
            }
            waiting.insert((caller, ticket, owner));
        }
    }
    while !waiting.is_empty() {
        let (caller, ticket, reply) = next_reply(&mut guest);
        assert!(waiting.remove(&(caller, ticket, owner_in(&reply))));
    }
    rig.stop();
}

fn owner_in(reply: &Reply) -> u16 {
    let Reply::Coordinator(CoordinatorReply::Groups(Ok(groups))) = reply else {
        panic!("{reply:?}")
    };
    groups[0].group.parse().unwrap()
}

fn a_core_takes_no_more_than_it_can_answer_and_clients_notice_nothing(driver: Driver) {
    let mut rig = Rig::start(driver, 1);
    let mut guest = rig.running.take_guest().unwrap();
    let mut taken = 0;
    // The command queue has its own bound; a running core drains it.
    while taken < UNANSWERED_MAX {
        match submit(&mut guest, HOME, Ticket(taken as u64), parked()) {
            Ok(()) => taken += 1,
            Err(_) => std::thread::yield_now(),
        }
    }
    let refused = submit(&mut guest, HOME, Ticket(0), who(0)).unwrap_err();
    assert!(matches!(*refused, Command::Coordinator(_)), "it comes back");
    let mut client = rig.connect();
    client.send(0, crate::echo::SERVE, b"still here");
    assert_eq!(client.receive(), (0, b"still here".to_vec()));
    drop(guest);
    client.send(0, crate::echo::SERVE, b"and now");
    assert_eq!(client.receive(), (0, b"and now".to_vec()));
    rig.stop();
}

fn a_core_that_does_not_exist_takes_nothing(driver: Driver) {
    let mut rig = Rig::start(driver, 1);
    let mut guest = rig.running.take_guest().unwrap();
    let nowhere = Caller::guest(ShardId::new(9), 1);
    assert!(submit(&mut guest, nowhere, Ticket(0), who(0)).is_err());
    rig.stop();
}

on_both_drivers!(
    every_core_answers_a_guest_through_its_home_core,
    a_core_takes_no_more_than_it_can_answer_and_clients_notice_nothing,
    a_core_that_does_not_exist_takes_nothing,
);
