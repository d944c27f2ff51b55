//! Every interleaving of three replicas and the controller, within a bound on records and faults.
//!
//! The leader, the follower and the metadata are the real ones. docs/design/replication.md#enumeration lists what
//! the model leaves out.

use std::hash::BuildHasher;

use bytes::Bytes;
use model::map::FastSet;
use model::offset::{LeaderEpoch, Offset};
use smallvec::SmallVec;

use super::controller::{Controller, Entry, NODES, Version, broker};
use super::{Epochs, TP, index, offset, stored};
use crate::metadata::PartitionChange;
use crate::peer::follower::{Follower, Step};
use crate::peer::leader::{Leader, Verdict};
use crate::peer::lineage::Lineage;
use crate::peer::message::{Feed, StreamId};

/// What may still happen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Budget {
    records: u8,
    crashes: u8,
    wipes: u8,
    min_isr_changes: u8,
    /// A running broker is fenced, or its leader removes it from the ISR.
    suspicions: u8,
}

/// A mistake that the model makes around the real machines, to show that the search finds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    AckBeforeFlush,
    TruncateToWatermark,
    WipedDiskKeepsId,
    OldBrokerEpochJoins,
}

#[derive(Clone, Copy, Debug)]
enum Action {
    Learn,
    Produce,
    Flush,
    Subscribe,
    Copy,
    Expand(usize),
    Shrink(usize),
    Propose,
    Crash,
    Wipe,
    Fence,
    Unfence,
    Elect,
    MinIsr(u16),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
enum Part {
    #[default]
    Idle,
    /// With the version of the metadata that it has seen.
    Leads(Leader, usize),
    Follows(Follower, usize, StreamId),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Node {
    log: Epochs,
    durable: Offset,
    part: Part,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    nodes: [Node; 3],
    version: usize,
    /// The records below the highest watermark that any leader has had.
    committed: SmallVec<[LeaderEpoch; 4]>,
    left: Budget,
}

struct Search {
    controller: Controller,
    bug: Option<Bug>,
    seen: FastSet<u64>,
    path: Vec<(usize, Action)>,
    most_committed: usize,
}

/// Returns the number of states, or the first violation with the steps that lead to it.
fn enumerate(
    [records, crashes, wipes, min_isr_changes, suspicions]: [u8; 5],
    bug: Option<Bug>,
) -> Result<usize, String> {
    let mut search = Search {
        controller: Controller::new(),
        bug,
        seen: FastSet::default(),
        path: Vec::new(),
        most_committed: 0,
    };
    let left = Budget {
        records,
        crashes,
        wipes,
        min_isr_changes,
        suspicions,
    };
    let outcome = search.visit(World {
        left,
        ..World::default()
    });
    outcome.map_err(|violation| format!("{violation} after {:?}", search.path))?;
    assert_eq!(
        search.most_committed,
        usize::from(records),
        "the model commits"
    );
    Ok(search.seen.len())
}

impl Search {
    fn visit(&mut self, mut world: World) -> Result<(), &'static str> {
        world.advance_watermarks()?;
        if !self.seen.insert(self.seen.hasher().hash_one(&world)) {
            return Ok(());
        }
        world.check(self.controller.version(world.version))?;
        self.most_committed = self.most_committed.max(world.committed.len());
        for node in NODES {
            for action in self.actions(&world, node) {
                let mut next = world.clone();
                self.path.push((node, action));
                if self.act(&mut next, node, action).is_some() {
                    self.visit(next)?;
                }
                self.path.pop();
            }
        }
        Ok(())
    }

    fn actions(&self, world: &World, at: usize) -> Vec<Action> {
        let (node, left) = (&world.nodes[at], world.left);
        let Version {
            record, is_active, ..
        } = self.controller.version(world.version);
        // Any eligible replica may win, which covers every outcome of a comparison of logs.
        let is_eligible = record.leader.is_none() && record.elr.contains(&broker(at));
        let mut actions = vec![
            (Action::Flush, node.durable < node.log.end()),
            (Action::Crash, left.crashes > 0),
            (Action::Wipe, left.wipes > 0),
            (Action::Fence, left.suspicions > 0 && is_active[at]),
            (Action::Unfence, !is_active[at]),
            (Action::Elect, is_eligible && is_active[at]),
            (Action::MinIsr(1), at == 0 && left.min_isr_changes > 0),
            (Action::MinIsr(3), at == 0 && left.min_isr_changes > 0),
        ];
        match &node.part {
            Part::Idle => actions.push((Action::Learn, record.leader.is_some())),
            Part::Follows(follower, ..) => actions.extend([
                (Action::Learn, follower.epoch() != record.leader_epoch),
                (Action::Subscribe, follower.is_idle()),
                (Action::Copy, !follower.is_idle()),
            ]),
            Part::Leads(leader, seen) => {
                actions.extend([
                    (Action::Learn, *seen != world.version),
                    (Action::Produce, left.records > 0),
                    (Action::Propose, leader.request().is_some()),
                ]);
                let seen = self.controller.version(*seen);
                for one in leader.followers() {
                    let other = one.broker.get() as usize;
                    let is_fit = seen.is_active[other] && seen.starts[other] == one.broker_epoch();
                    actions.push((Action::Expand(other), is_fit && !one.is_in_sync));
                    actions.push((Action::Shrink(other), left.suspicions > 0));
                }
            }
        }
        let possible = actions.into_iter().filter(|(_, is_possible)| *is_possible);
        possible.map(|(action, _)| action).collect()
    }

    /// Returns `None` if nothing happens.
    fn act(&mut self, world: &mut World, at: usize, action: Action) -> Option<()> {
        let (node, left) = (&mut world.nodes[at], &mut world.left);
        match action {
            Action::Learn => self.learn(node, at, world.version),
            Action::Produce => {
                left.records -= 1;
                node.log.records.push(node.log.led?);
            }
            Action::Flush => node.durable = node.log.end(),
            Action::Subscribe => self.subscribe(world, at)?,
            Action::Copy => world.copy(at)?,
            Action::Expand(other) => node
                .leader()?
                .try_expand(broker(other), Offset::ZERO)
                .then_some(())?,
            Action::Shrink(other) => {
                left.suspicions -= 1;
                node.leader()?.try_shrink(broker(other)).then_some(())?;
            }
            Action::Propose => self.propose(world, at)?,
            Action::Crash => {
                left.crashes -= 1;
                let durable = node.durable;
                self.restart(world, at, durable, 0);
            }
            Action::Wipe => {
                left.wipes -= 1;
                self.restart(
                    world,
                    at,
                    Offset::ZERO,
                    u8::from(self.bug != Some(Bug::WipedDiskKeepsId)),
                );
            }
            Action::Fence => {
                left.suspicions -= 1;
                self.commit(world, Entry::Fence(at));
            }
            Action::Unfence => self.commit(world, Entry::Unfence(at)),
            Action::Elect => self.commit(world, Entry::Elect(at)),
            Action::MinIsr(count) => {
                left.min_isr_changes -= 1;
                self.commit(world, Entry::MinIsr(count));
            }
        }
        self.acknowledge(world, at);
        Some(())
    }

    fn commit(&mut self, world: &mut World, entry: Entry) {
        world.version = self.controller.commit(world.version, entry);
    }

    fn learn(&self, node: &mut Node, at: usize, version: usize) {
        let record = &self.controller.version(version).record;
        let led = (record.leader == Some(broker(at))).then_some(record.leader_epoch);
        match (&mut node.part, record.leader) {
            (Part::Leads(leader, seen), _) if node.log.led == led => {
                leader.apply(record);
                *seen = version;
            }
            (part, Some(own)) if led.is_some() => {
                node.durable = node.log.end();
                *part = Part::Leads(Leader::new(own, record, &node.log), version);
            }
            (part, Some(leader)) => {
                *part = Part::Follows(Follower::new(record), leader.get() as usize, StreamId(0));
                if self.bug == Some(Bug::TruncateToWatermark) {
                    node.cut(node.log.floor);
                }
            }
            (part, None) => *part = Part::Idle,
        }
        node.log.led = led;
    }

    fn subscribe(&self, world: &mut World, at: usize) -> Option<()> {
        let start = self.controller.version(world.version).starts[at];
        let [node, source] = world.with_source(at)?;
        let (Part::Follows(follower, _, stream), Part::Leads(leader, seen)) =
            (&mut node.part, &mut source.part)
        else {
            return None;
        };
        (self.controller.version(*seen).starts[at] == start).then_some(())?;
        stream.0 += 1;
        let asked = follower.subscribe(TP, (start, *stream), &node.log);
        let feed = match leader.subscribe(broker(at), &asked, &source.log)? {
            Verdict::Accepted => Feed::Marks(stored(leader.high())),
            Verdict::Diverging(epoch, end) => Feed::Diverging(epoch, end),
            Verdict::StartOver => panic!("no record was deleted"),
        };
        match follower.handle(feed, &node.log) {
            Step::Follow | Step::Diverge(_) => {}
            Step::Truncate(to, _) => {
                follower.disconnect();
                node.cut(to);
            }
            step => panic!("{step:?} after {:?}", self.path),
        }
        Some(())
    }

    fn acknowledge(&self, world: &mut World, at: usize) -> Option<()> {
        let [node, source] = world.with_source(at)?;
        let Part::Follows(follower, _, stream) = &node.part else {
            return None;
        };
        node.log.floor = node
            .log
            .floor
            .max(follower.leader_marks()?.stored.min(node.durable));
        let end = if self.bug == Some(Bug::AckBeforeFlush) {
            node.log.end()
        } else {
            node.durable
        };
        source
            .leader()?
            .acknowledge(broker(at), *stream, stored(end));
        Some(())
    }

    fn propose(&mut self, world: &mut World, at: usize) -> Option<()> {
        let starts = self.controller.version(world.version).starts;
        let (partition_epoch, mut change) = world.nodes[at].leader()?.change(starts[at])?;
        if let (Some(Bug::OldBrokerEpochJoins), PartitionChange::Isr(members)) =
            (self.bug, &mut change)
        {
            for (member, start) in members {
                *start = starts[member.get() as usize];
            }
        }
        self.commit(world, Entry::Alter(at, partition_epoch, change));
        Some(())
    }

    fn restart(&mut self, world: &mut World, at: usize, kept: Offset, new_disks: u8) {
        let node = &mut world.nodes[at];
        node.cut(kept);
        (node.part, node.log.led, node.log.floor) = (Part::Idle, None, Offset::ZERO);
        let disk = self.controller.version(world.version).disks[at] + new_disks;
        self.commit(world, Entry::Register(at, disk));
        // A restarted replica takes no role without a further step, so a later unfencing would add no behaviour.
        self.commit(world, Entry::Unfence(at));
    }
}

impl Node {
    fn leader(&mut self) -> Option<&mut Leader> {
        match &mut self.part {
            Part::Leads(leader, _) => Some(leader),
            Part::Idle | Part::Follows(..) => None,
        }
    }

    fn cut(&mut self, to: Offset) {
        self.log.records.truncate(index(to));
        self.durable = to;
    }
}

impl World {
    /// A follower and the node that leads in its epoch.
    fn with_source(&mut self, at: usize) -> Option<[&mut Node; 2]> {
        let Part::Follows(follower, source, _) = &self.nodes[at].part else {
            return None;
        };
        let (source, epoch) = (*source, follower.epoch());
        let pair = self.nodes.get_disjoint_mut([at, source]).ok()?;
        (pair[1].log.led == Some(epoch)).then_some(pair)
    }

    fn copy(&mut self, at: usize) -> Option<()> {
        let [node, source] = self.with_source(at)?;
        let Part::Follows(follower, ..) = &mut node.part else {
            return None;
        };
        let (from, high, batches) = (node.log.end(), source.leader()?.high(), Bytes::new());
        let record = *source.log.records.get(index(from))?;
        let step = follower.handle(
            Feed::Append {
                from,
                high,
                batches,
            },
            &node.log,
        );
        assert!(matches!(step, Step::Append(_)));
        node.log.records.push(record);
        Some(())
    }

    fn advance_watermarks(&mut self) -> Result<(), &'static str> {
        for node in &mut self.nodes {
            if let Part::Leads(leader, _) = &mut node.part {
                node.log.floor = leader.advance(node.durable);
            }
            let known = &node.log.records[..index(node.log.floor)];
            if known.starts_with(&self.committed) {
                self.committed = known.into();
            } else if !self.committed.starts_with(known) {
                return Err("two records were committed at one offset");
            }
        }
        Ok(())
    }

    fn check(&self, version: &Version) -> Result<(), &'static str> {
        for member in version.record.isr.iter().chain(&version.record.elr) {
            let node = &self.nodes[member.get() as usize];
            if node.durable < offset(self.committed.len())
                || !node.log.records.starts_with(&self.committed)
            {
                return Err("a possible leader lacks a committed record");
            }
        }
        self.nodes.iter().try_for_each(|node| match &node.part {
            Part::Follows(follower, ..) if follower.is_diverged() => Err("a follower has stopped"),
            Part::Leads(leader, _) if leader.clone().try_report_lossy() => {
                Err("an honest follower is accused")
            }
            Part::Idle | Part::Follows(..) | Part::Leads(..) => Ok(()),
        })
    }
}

/// Records, crashes, lost disks, changes of `min_isr` and suspicions.
const SMALL: &[[u8; 5]] = &[[2, 1, 0, 0, 0], [1, 1, 1, 0, 0], [1, 0, 0, 1, 1]];
const FULL: &[[u8; 5]] = &[[2, 2, 1, 1, 0], [2, 1, 0, 1, 1], [2, 0, 0, 0, 2]];

#[test]
fn no_interleaving_loses_a_committed_record() {
    let is_full = std::env::var_os("TEST_ENUMERATE_ALL").is_some();
    for bound in if is_full { FULL } else { SMALL } {
        let states = enumerate(*bound, None).unwrap();
        eprintln!("{bound:?}: {states} states");
    }
}

#[test]
fn search_finds_each_seeded_bug() {
    for (bug, bound) in [
        (Bug::AckBeforeFlush, [1, 0, 0, 0, 0]),
        (Bug::TruncateToWatermark, [1, 1, 0, 0, 0]),
        (Bug::WipedDiskKeepsId, [1, 1, 1, 0, 0]),
        (Bug::OldBrokerEpochJoins, [1, 1, 1, 0, 0]),
    ] {
        let found = enumerate(bound, Some(bug)).unwrap_err();
        assert!(
            found.starts_with("a possible leader lacks"),
            "{bug:?}: {found}"
        );
    }
}
