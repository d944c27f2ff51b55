//! Tests of producer ids.
//!
//! Owns: blocks, waiters.
//! Never: appends.
//! Invariants: none.
//! Source: KIP-98; docs/design/kafka.md#idempotence.

use std::collections::BTreeSet;
use std::time::Duration;

use api::error::MetadataError;
use api::{Command, Origin, ProducerCommand, ProducerReply, Reply};
use model::limits;

use crate::rig::{Quorum, Rig};

const FRESH: Command = Command::Producer(ProducerCommand::InitId);

fn answer(rig: &mut Rig, origin: Origin) -> Option<Result<(u64, u16), MetadataError>> {
    let reply = rig.answer(origin)?;
    let Reply::Producer(ProducerReply::Id(result)) = reply else {
        panic!("{reply:?}")
    };
    Some(result.map(|(id, epoch)| (id.get(), epoch.get())))
}

fn ask(rig: &mut Rig) -> (u64, u16) {
    let origin = rig.send(FRESH);
    answer(rig, origin).unwrap().unwrap()
}

#[test]
fn fresh_ids_start_with_epoch_zero_and_never_repeat_across_blocks_and_restarts() {
    let mut rig = Rig::new();
    let mut seen = BTreeSet::new();
    for _ in 0..2 {
        for _ in 0..limits::PRODUCER_ID_BLOCK + 10 {
            let (id, epoch) = ask(&mut rig);
            assert_eq!(epoch, 0);
            assert!(seen.insert(id), "{id} was given out twice");
        }
        rig.restart();
    }
}

#[test]
fn many_waiters_are_served_by_as_many_blocks_as_they_need() {
    let mut rig = Rig::new();
    rig.quorum = Quorum::IsSilent;
    let origins: Vec<_> = (0..2_500).map(|_| rig.send(FRESH)).collect();
    assert!(rig.replies.is_empty());
    assert_eq!(rig.proposals.len(), 1, "one block is asked for at a time");
    while let Some(proposal) = rig.proposals.pop_front() {
        rig.settle(&proposal);
        assert!(rig.proposals.len() <= 1);
    }
    let ids: BTreeSet<u64> = origins
        .into_iter()
        .map(|origin| answer(&mut rig, origin).unwrap().unwrap().0)
        .collect();
    assert_eq!(ids.len(), 2_500);
}

#[test]
fn whoever_waits_for_an_id_in_vain_is_told() {
    let mut rig = Rig::new();
    rig.quorum = Quorum::IsSilent;
    let origin = rig.send(FRESH);
    rig.pass(Duration::from_secs(14));
    assert!(rig.answer(origin).is_none());
    rig.pass(Duration::from_secs(2));
    assert_eq!(answer(&mut rig, origin), Some(Err(MetadataError::TimedOut)));
    rig.quorum = Quorum::Commits;
    ask(&mut rig);
}

#[test]
fn a_refused_block_is_told_at_once_and_asked_for_again() {
    let mut rig = Rig::new();
    rig.quorum = Quorum::Refuses;
    let origin = rig.send(FRESH);
    assert_eq!(answer(&mut rig, origin), Some(Err(MetadataError::TimedOut)));
    rig.quorum = Quorum::Commits;
    ask(&mut rig);
}
