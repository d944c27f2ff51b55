//! Seeded runs with every kind of fault, while the cluster grows.
//!
//! Owns: the schedule of faults, and the checks after it.
//! Never: wipes a disk that the quorum cannot do without.
//! Invariants: as in the parent.
//! Source: docs/design/metadata.md#membership.

use api::error::MetadataError;
use broker::metadata::MetadataResult;
use broker::metadata::codec::encode_command;
use bytes::Bytes;
use raft_host::Entry;

use super::World;
use crate::Input;

/// The environment variable `STORM_SEEDS` replaces this number.
const SEEDS: u64 = 12;

struct Storm {
    world: World,
    /// Machines whose disk is lost.
    wiped: Vec<usize>,
    /// The broker id that waits for a new disk.
    vacant: Option<u32>,
    requests: Vec<(u64, Bytes)>,
}

impl Storm {
    fn machines(&self) -> Vec<usize> {
        (0..self.world.machines.len())
            .filter(|at| !self.wiped.contains(at))
            .collect()
    }

    fn pick(&mut self) -> usize {
        let machines = self.machines();
        machines[self.world.prng.below(machines.len() as u64) as usize]
    }

    fn strike(&mut self) {
        let (at, other) = (self.pick(), self.pick());
        let world = &mut self.world;
        let millis = world.prng.below(4_000);
        match world.prng.below(30) {
            _ if world.machines[at].node.is_none() => world.start(at),
            0 => world.kill(at),
            1 => world.kill(world.leader().unwrap_or(at)),
            2 => world.cut_power(at),
            3 | 4 => world.cut((at, other), millis),
            5 => world.machines[at].stalled_until = world.now + millis,
            6 => world.give(at, Input::Stop),
            7 | 8 => self.wipe(at),
            9..=11 => self.try_join(at),
            _ => {
                let command = world.unique_change();
                let bytes = encode_command(&command).unwrap();
                self.requests.push((world.request(at, command), bytes));
            }
        }
        let scale = [3, 30, 600][self.world.prng.below(3) as usize];
        let pause = self.world.prng.below(scale);
        self.world.pass(pause);
    }

    /// Wipes only when every machine runs and knows at least three voters, all with their disks.
    fn wipe(&mut self, at: usize) {
        let (running, world) = (self.machines(), &mut self.world);
        let has_disk = |id: &u64| running.iter().any(|at| world.node(*at).raft().id() == *id);
        let is_whole = |at: &usize| {
            let configuration = world.node(*at).raft().configuration();
            !configuration.is_joint()
                && configuration.voters.len() >= 3
                && configuration.voters.iter().all(has_disk)
        };
        if self.vacant.is_none() && world.running() == running && running.iter().all(is_whole) {
            world.kill(at);
            self.vacant = Some(world.machines[at].broker);
            self.wiped.push(at);
        }
    }

    fn try_join(&mut self, at: usize) {
        if self.machines().len() >= 6 {
            return;
        }
        let world = &mut self.world;
        let Ok(invitation) = world.invite(at) else {
            return;
        };
        let command = world.admission(invitation, (self.vacant, world.machines.len() as u8));
        if let Ok(MetadataResult::Admitted(Ok(admitted))) = world.call(at, command) {
            world.add(&admitted);
            self.vacant = None;
        }
    }

    /// After the last fault every node serves, and the answers agree with the log.
    fn settle(mut self) -> Vec<Entry> {
        let (machines, world) = (self.machines(), &mut self.world);
        world.pass(4_000);
        for at in &machines {
            if world.machines[*at].node.is_none() {
                world.start(*at);
            }
        }
        world.within(6_000, |world| {
            machines.iter().all(|at| world.machines[*at].is_serving)
        });
        world.pass(3_000);
        for at in &machines {
            world.change(*at).unwrap();
            assert!(world.is_active(*at, world.machines[*at].broker));
            assert!(world.voters(*at).len() >= machines.len() - 1);
        }
        let oracle = world.oracle.take().unwrap();
        for (id, bytes) in &self.requests {
            match world.answers.get(id) {
                None | Some(Err(MetadataError::TimedOut)) => {}
                Some(result) => assert_eq!(
                    result.is_ok(),
                    oracle.changes.contains_key(bytes),
                    "{result:?}"
                ),
            }
        }
        oracle.entries.into_values().collect()
    }
}

fn run(seed: u64) -> (usize, Vec<Entry>) {
    let world = World::of(seed, 1 + seed as usize % 3);
    let mut storm = Storm {
        world,
        wiped: Vec::new(),
        vacant: None,
        requests: Vec::new(),
    };
    (0..120).for_each(|_| storm.strike());
    (storm.wiped.len(), storm.settle())
}

#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "a longer run is chosen from outside"
)]
fn crashes_cuts_stalls_and_wipes_lose_and_repeat_nothing() {
    let seeds = std::env::var("STORM_SEEDS").map_or(SEEDS, |count| count.parse().unwrap());
    let wipes: usize = (0..seeds).map(|seed| run(seed).0).sum();
    assert!(wipes > 0);
}

#[test]
fn the_same_seed_gives_the_same_log() {
    assert_eq!(run(SEEDS), run(SEEDS));
}
