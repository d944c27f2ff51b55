//! Tests of nodes, alone and together.
//!
//! Owns: the steps that the tests share.
//! Never: uses a clock or a thread; every seed is fixed.
//! Invariants: the checks of `oracle` run in every test.
//! Source: docs/design/metadata.md#the-node.
#![expect(clippy::cast_possible_truncation, reason = "test sizes are small")]

mod alone;
mod failures;
mod joining;
mod leaving;
mod oracle;
mod recovering;
mod storm;
mod upgrading;
mod world;

use api::error::MetadataError;
use broker::metadata::membership::{Admitted, JoinRefusal, MembershipCommand};
use broker::metadata::{MetadataCommand, MetadataResult};
use model::ids::BrokerId;

use crate::{Input, broker_of};
use world::World;

const INVITATION_MS: i64 = 60_000;

impl World {
    /// A cluster whose machines 0, 1, … run the brokers 1, 2, ….
    fn of(seed: u64, brokers: usize) -> Self {
        let mut world = Self::alone(seed);
        world.listen(0);
        let found = MembershipCommand::Found {
            broker: BrokerId::new(1),
            disk: world.machines[0].disk_id,
        };
        world.call(0, found.into()).unwrap();
        for at in 1..brokers {
            world.join(at - 1, None);
        }
        world
    }

    fn request(&mut self, at: usize, command: MetadataCommand) -> u64 {
        let id = self.next_number();
        self.give(at, Input::Request { id, command });
        id
    }

    fn call(
        &mut self,
        at: usize,
        command: MetadataCommand,
    ) -> Result<MetadataResult, MetadataError> {
        let id = self.request(at, command);
        self.within(5_100, |world| {
            world.answers.contains_key(&id) || world.machines[at].node.is_none()
        });
        self.answers
            .get(&id)
            .cloned()
            .unwrap_or(Err(MetadataError::TimedOut))
    }

    /// A change that is unlike every other, so that the oracle can tell whether it was applied twice.
    fn unique_change(&mut self) -> MetadataCommand {
        MetadataCommand::AllocateProducerIds(BrokerId::new(self.next_number() as u32))
    }

    fn change(&mut self, at: usize) -> Result<MetadataResult, MetadataError> {
        let command = self.unique_change();
        self.call(at, command)
    }

    fn invite(&mut self, at: usize) -> Result<[u8; 16], MetadataError> {
        let (id, now) = (self.prng.bytes16(), self.clock().wall);
        let invite = MembershipCommand::Invite {
            id,
            secret: vec![7; 32],
            now,
            expires: now.plus_millis(INVITATION_MS),
        };
        match self.call(at, invite.into())? {
            MetadataResult::Each(mut each) => each.remove(0).map(|()| id),
            other => panic!("{other:?}"),
        }
    }

    fn admission(
        &self,
        invitation: [u8; 16],
        (broker, disk): (Option<u32>, u8),
    ) -> MetadataCommand {
        let (now, broker) = (self.clock().wall, broker.map(BrokerId::new));
        MembershipCommand::Admit {
            invitation,
            now,
            broker,
            disk: [disk; 16],
        }
        .into()
    }

    fn admit(
        &mut self,
        at: usize,
        invitation: [u8; 16],
        joiner: (Option<u32>, u8),
    ) -> Result<Box<Admitted>, JoinRefusal> {
        match self.call(at, self.admission(invitation, joiner)) {
            Ok(MetadataResult::Admitted(outcome)) => outcome,
            other => panic!("{other:?}"),
        }
    }

    /// Adds a machine through the node `at`, and waits until it serves.
    fn join(&mut self, at: usize, broker: Option<u32>) -> usize {
        let (invitation, new) = (self.invite(at).unwrap(), self.machines.len());
        let admitted = self.admit(at, invitation, (broker, new as u8)).unwrap();
        self.add(&admitted);
        self.within(2_000, |world| world.machines[new].is_serving);
        new
    }

    fn running(&self) -> Vec<usize> {
        (0..self.machines.len())
            .filter(|at| self.machines[*at].node.is_some())
            .collect()
    }

    fn leader(&self) -> Option<usize> {
        let leaders = self
            .running()
            .into_iter()
            .filter(|at| self.node(*at).is_leader());
        leaders.max_by_key(|at| self.node(*at).raft().term())
    }

    fn voters(&self, at: usize) -> Vec<u32> {
        self.node(at)
            .raft()
            .configuration()
            .voters
            .iter()
            .map(|id| broker_of(*id).get())
            .collect()
    }

    fn is_active(&self, at: usize, broker: u32) -> bool {
        self.node(at).image().is_active(BrokerId::new(broker))
    }

    /// Waits until a machine exits, and checks the reason.
    #[track_caller]
    fn expect_exit(&mut self, at: usize, reason: &str) {
        self.machines[at].may_exit = true;
        self.within(31_000, |world| world.machines[at].node.is_none());
        let last = self.machines[at].log.last().unwrap();
        assert!(last.contains(reason), "{last}");
    }
}
