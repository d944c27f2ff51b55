//! The faults of one run, as data.
//!
//! Owns: the kinds of faults, their choice from a seed, and their text form.
//! Never: names a node. A step names a role, so a plan keeps its meaning when the code changes.
//! Invariants: a printed plan parses to the same plan.
//! Source: docs/design/testing.md#faults, ADR-0042.

use std::fmt;
use std::str::FromStr;

use model::prng::Prng;

use super::notes::{Rare, listed};

listed! {
    /// A fault or an operator's action.
    Fault {
        /// The process ends, and its connections are reset.
        Kill,
        /// The machine goes silent.
        PowerCut,
        /// The process stops in order.
        Stop,
        /// Every thread stands still.
        Pause,
        /// A pause in which the node's clocks advance by an hour.
        Hibernate,
/// A pause that the node's monotonic clock does not count, so its leases seem to last.
Freeze,
        /// One data core stands still.
        WedgeCore,
        /// The control core stands still.
        WedgeControl,
        /// Disk operations take up to 300 ms.
        SlowDisk,
        /// No disk operation completes.
        StallDisk,
        /// No disk operation of a data core completes.
        StallLogs,
        /// The next write fails.
        WriteError,
/// Something else takes all or nearly all free space, and gives it back later.
FillDisk,
        /// The node loses its disk and joins again.
        Wipe,
        /// Bits flip, or blocks become unreadable.
        Rot,
        /// A power cut takes back writes that were reported durable.
        Lie,
        /// The logs return to their state at the previous start.
Rollback,
/// Some of the next writes are reported durable and never happen.
LoseWrite,
/// Some of the next writes land in another place.
MisdirectWrite,
/// Some of the next reads return the bytes of another place.
MisdirectRead,
/// The process ends, and its Raft log, hard state or snapshot is damaged.
RotRaft,
        /// Some connections are reset.
        Reset,
        /// Nothing passes between the node and other nodes.
        Isolate,
        /// Nothing from other nodes arrives.
        CutInbound,
        /// Nothing reaches other nodes.
        CutOutbound,
        /// Nothing passes between the node and one other.
        CutPair,
        /// The node's control links stand still.
        CutControl,
        /// The control links from the node stand still.
        MuteControl,
        /// The node's replication links stand still.
        CutData,
        /// Random paths stand still, each for its own time.
        Clog,
        /// The wall clock jumps.
        ClockJump,
        /// An operator changes `min.insync.replicas`.
        MinIsr,
        /// An operator deletes records.
        DeleteRecords,
        /// An operator deletes a topic and creates it again.
        Recreate,
        /// An operator adds a partition to a topic.
AddPartition,
/// An operator moves leaderships to the node.
        Elect,
        /// An operator makes the node the leader of a leaderless scratch partition.
        ElectUnclean,
        /// An operator gives a partition other replicas, the node among them.
        Move,
        /// An operator cancels the running moves.
        CancelMoves,
        /// An operator decommissions the node, and later lets it join with an empty disk.
        Decommission,
        /// The node stops in order and returns with the next release.
        Upgrade,
        /// The node is killed and returns with the previous release. If that is refused, the next one follows.
        Downgrade,
        /// An operator asks for the next feature level.
        RaiseLevel,
    }
}

listed! {
    /// The nodes that a step strikes.
    Whom {
        /// One node.
        Any,
        /// The leader of the busiest partition.
        Leader,
        /// One of its followers.
        Follower,
        /// All of its followers.
        Followers,
        /// The leader of the metadata quorum.
        Controller,
        /// The node that reached the last awaited state.
        Actor,
        /// The other node that this state concerns, such as the follower that joins.
        Subject,
        /// Two nodes.
        Two,
        /// Every node.
        All,
    }
}

/// One fault. Its text is `[STATE]+DELAY FAULT WHOM DURATION`, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// The state to wait for, after the previous step.
    pub on: Option<Rare>,
    /// The delay after that.
    pub after_ms: u64,
    /// The fault.
    pub fault: Fault,
    /// Its victims.
    pub whom: Whom,
    /// Its duration.
    pub lasts_ms: u64,
}

/// The steps of a run. Their texts are joined by commas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan(pub Vec<Step>);

/// Sequences that broke other systems and that chance alone would rarely draw.
const MOTIFS: &[&str] = &[
    // Two quick failovers, each with an uncommitted tail (KIP-279).
    "+200 CutData Leader 300, +20 Kill Leader 400, Elected+0 CutData Actor 500, +60 Kill Actor 400",
    "+300 CutData All 500, +30 Elect Follower 0, +60 Elect Follower 0, +60 Elect Follower 0",
    // A follower restarts just before its leader dies (KIP-101).
    "+200 Kill Follower 1, Registered+0 PowerCut Leader 900",
    // A request to add a replica outlives that replica's process (KIP-903).
    "+100 Kill Follower 200, Expansion+0 MuteControl Actor 1200, +0 Kill Subject 1",
    // The same request arrives after the replica has stopped (KIP-841).
    "+100 Kill Follower 200, Expansion+0 MuteControl Actor 300, +0 Stop Subject 500",
    // A replica joins while the new leader's watermark lags (KAFKA-7128).
    "+400 Kill Follower 100, Fenced+0 StallLogs Actor 1200, +0 CutData Leader 100, +20 Kill Leader 1200",
    // The last replica in sync loses its tail (KIP-966).
    "+100 CutData Leader 600, +0 Kill Follower 900, +300 Kill Followers 900, +100 Lie Leader 100",
    "+200 Lie Any 100, +0 PowerCut All 200",
    // It loses its memory, and the other eligible replica stays away for longer than an election waits.
    "+300 StallLogs Leader 1500, +100 Stop Follower 1500, +200 Stop Followers 14000, +300 Kill Leader 100, +12000 Reset Any 0",
    // A leader with a cold cache reads from the wrong place.
    "+800 MisdirectRead Leader 0, +0 Stop Leader 50, Registered+300 Elect Actor 0",
    // The minimum changes while the ELR has members.
    "+100 MinIsr Any 0, +100 Kill Follower 1500, +200 MinIsr Any 0, +100 Stop Follower 900, +200 MinIsr Any 0",
    // A leader wakes after its successor has taken over, and believes its lease.
    "+200 Freeze Leader 4500, +4400 CutControl Follower 300",
    // A crash or an election meets a truncation.
    "+200 CutData Leader 200, +20 Kill Leader 200, Cut+0 PowerCut Actor 100",
    "+200 CutData Leader 200, +20 Elect Follower 0, Cut+0 StallDisk Actor 200, +0 Elect Actor 0",
    // A leader dies with a request in flight.
    "+100 CutData Follower 2500, Shrink+0 MuteControl Actor 500, +0 Kill Actor 300",
    // A move loses a node just before its end, or is cancelled then (KAFKA-15665).
    "+200 Move Any 0, +0 Move Any 0, Expansion+0 Kill Actor 400, +300 Move Any 0, Moved+0 PowerCut Any 200",
    "+200 CutData Follower 900, +0 Move Any 0, +0 Move Any 0, Expansion+0 CancelMoves Any 0, +30 Move Subject 0",
    // The controller dies while a voter leaves.
    "+200 Decommission Controller 0, JointVoters+0 Kill Actor 500",
    // An upgrade with a step back, and a crash at the raise.
    "+100 Upgrade Two 100, +500 RaiseLevel Any 0, +100 Downgrade Any 100, +500 Upgrade All 100, +1500 RaiseLevel Any 0, LevelRaised+0 Kill Actor 200, +300 Downgrade Any 50",
    // The previous release returns while the level is being raised.
    "+100 Upgrade All 50, +1500 Downgrade Follower 20, +15 RaiseLevel Any 0, +500 RaiseLevel Any 0",
    // A voter restarts after its vote.
    "+100 Kill Controller 300, Vote+0 Kill Actor 1",
    // A voter's newest entry rots before the voter has heard that it is committed.
    "+100 Kill Follower 300, EntryAcknowledged+0 RotRaft Actor 1",
    // A follower returns below the log start.
    "+100 Kill Follower 2500, +2000 DeleteRecords Any 0, Cut+0 Kill Any 100",
    // Only a replica outside the ELR is left.
    "+100 Stop Any 900, +300 Stop Any 2500, +300 Stop Any 2500, +900 ElectUnclean All 0",
    // A node returns to a full disk, and must cut its log.
    "+200 CutData Leader 200, +20 FillDisk Leader 4000, +0 Kill Leader 200",
    // No node has room when the leader changes.
    "+200 FillDisk All 4000, +300 Kill Leader 300, +1000 Stop Follower 300",
];

/// The states that a random step may wait for.
const AIMS: &[Rare] = &[
    Rare::Elected,
    Rare::Elected,
    Rare::Expansion,
    Rare::Expansion,
    Rare::Fenced,
    Rare::Shrink,
    Rare::Cut,
    Rare::Vote,
    Rare::EntryAcknowledged,
    Rare::NewController,
    Rare::Registered,
    Rare::JointVoters,
    Rare::Moved,
    Rare::SnapshotInstalled,
    Rare::Rebalance,
];

impl Plan {
    /// The plan of a seed. It uses only a few kinds of faults, so that each of them strikes often.
    #[must_use]
    pub fn of(seed: u64) -> Self {
        let prng = &mut Prng::new(!seed);
        let mut kinds = vec![pick(
            prng,
            &[Fault::Kill, Fault::Kill, Fault::PowerCut, Fault::Elect],
        )];
        kinds.extend((0..=prng.below(5)).map(|_| pick(prng, Fault::ALL)));
        let mut steps = Vec::new();
        for _ in 0..3 + prng.below(8) {
            if prng.chance(1, 6) {
                let motif: Result<Self, _> = pick(prng, MOTIFS).parse();
                assert!(motif.is_ok(), "a motif is a plan: {motif:?}");
                steps.extend(motif.unwrap_or_default().0);
                continue;
            }
            let on = prng.chance(1, 4).then(|| pick(prng, AIMS));
            let (delays, whom): (&[u64], _) = match on {
                Some(_) => (
                    &[0, 0, 3, 30],
                    &[Whom::Actor, Whom::Actor, Whom::Subject, Whom::All][..],
                ),
                None => (&[10, 300, 1_000, 2_000], Whom::ALL),
            };
            steps.push(Step {
                on,
                after_ms: below_one_of(prng, delays),
                fault: pick(prng, &kinds),
                whom: pick(prng, whom),
                lasts_ms: below_one_of(prng, &[20, 300, 300, 1_500, 1_500, 5_000, 5_000, 14_000]),
            });
        }
        Self(steps)
    }

    pub(super) fn awaits(&self, rare: Rare) -> bool {
        self.0.iter().any(|step| step.on == Some(rare))
    }

    pub(super) fn has(&self, faults: &[Fault]) -> bool {
        self.0.iter().any(|step| faults.contains(&step.fault))
    }
}

impl fmt::Display for Step {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let on = self.on.map(|on| format!("{on:?}")).unwrap_or_default();
        write!(
            out,
            "{on}+{} {:?} {:?} {}",
            self.after_ms, self.fault, self.whom, self.lasts_ms
        )
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let steps: Vec<_> = self.0.iter().map(Step::to_string).collect();
        out.write_str(&steps.join(", "))
    }
}

impl FromStr for Step {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let malformed =
            || format!("`{text}` is not a step; write one like `Elected+5 Kill Actor 300`");
        let (on, rest) = text.trim().split_once('+').ok_or_else(malformed)?;
        let [after, fault, whom, lasts] = rest.split_whitespace().collect::<Vec<_>>()[..] else {
            return Err(malformed());
        };
        let millis = |word: &str| word.parse::<u16>().map(u64::from).map_err(|_| malformed());
        Ok(Self {
            on: (!on.is_empty()).then(|| on.parse()).transpose()?,
            after_ms: millis(after)?,
            fault: fault.parse()?,
            whom: whom.parse()?,
            lasts_ms: millis(lasts)?,
        })
    }
}

impl FromStr for Plan {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        text.split_terminator(',')
            .map(str::parse)
            .collect::<Result<_, _>>()
            .map(Self)
    }
}

/// A random index below `len`.
pub(super) fn index(prng: &mut Prng, len: usize) -> usize {
    usize::try_from(prng.below(len as u64)).unwrap_or(0)
}

pub(super) fn pick<T: Copy>(prng: &mut Prng, choices: &[T]) -> T {
    choices[index(prng, choices.len())]
}

/// A number of a random magnitude.
pub(super) fn below_one_of(prng: &mut Prng, bounds: &[u64]) -> u64 {
    let bound = pick(prng, bounds);
    prng.below(bound)
}
