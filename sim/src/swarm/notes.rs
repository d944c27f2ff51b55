//! What a run writes down: its first finding, the rare states that it reached, and its trace.
//!
//! Owns: [`Rare`], the list of states that a range of seeds must reach.
//! Never: draws a random number, so a traced run equals an untraced one.
//! Invariants: a finding starts with its property, and the text before its first colon is the same for every seed.
//! Source: docs/design/testing.md#cluster-simulation.

use std::collections::BTreeSet;
use std::fmt::{Arguments, Display};

use model::time::Instant;

/// Declares an enum with the list of its values. The name of a value is its `Debug` text.
macro_rules! listed {
    ($(#[$doc:meta])* $name:ident { $($(#[$about:meta])* $value:ident,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $name { $($(#[$about])* $value,)* }

        impl $name {
            /// Every value.
            pub const ALL: &[Self] = &[$(Self::$value,)*];
        }

        impl std::str::FromStr for $name {
            type Err = String;

            fn from_str(word: &str) -> Result<Self, String> {
                let found = Self::ALL.iter().find(|value| format!("{value:?}") == word);
                found.copied().ok_or_else(|| format!("`{word}` is not one of {:?}", Self::ALL))
            }
        }
    };
}
pub(super) use listed;

listed! {
    /// A state that only some runs reach. A fault can wait for one.
    Rare {
        /// A replica began to lead after another.
        Elected,
        /// The controller elected a member of the ELR.
        ElectedFromElr,
        /// The controller compared the logs of restarted replicas.
        ElectedBySummary,
        /// An election accepted a loss.
        ElectedUnclean,
        /// A new leader's watermark was below the committed offset.
        ElectedBehind,
        /// The leader changed while a change of the ISR was in flight.
        ElectedInIsrChange,
        /// A leader proposed a larger ISR.
        Expansion,
        /// A leader proposed a smaller ISR.
        Shrink,
        /// A leader offered to resign.
        Resignation,
        /// A replica was reported as lossy while it ran.
        LossReport,
        /// A partition record named a holed replica.
        Holed,
        /// Three replicas of a partition rotted in different ranges.
        Helical,
        /// A replica filled a hole from another one.
        Repaired,
        /// The controller fenced a running process.
        Fenced,
/// A fenced process woke, and its clock showed no pause.
ThawedFenced,
        /// The controller marked a core as unfit.
        Unfit,
        /// A deposed leader committed records.
        LateCommit,
        /// A follower began to cut its log.
        Cut,
        /// A follower removed records.
        Truncated,
        /// A follower restarted its log at the leader's log start.
        StartedOver,
        /// A follower copied a compacted batch.
        CopiedCompacted,
        /// A process ended during a cut.
        DiedInCut,
        /// A damaged disk lacked committed records at a start.
        Amnesia,
        /// A voter granted a vote.
        Vote,
/// A node acknowledged new entries of the metadata log.
EntryAcknowledged,
/// A node refused to start from damaged Raft files.
RaftRotRefused,
/// A node started although its Raft files were damaged.
RaftRotSurvived,
        /// A node became the controller after another.
        NewController,
        /// A node began to change the voters.
        JointVoters,
        /// A node installed a metadata snapshot.
        SnapshotInstalled,
        /// A process registered.
        Registered,
        /// A wiped node was admitted again.
        Readmitted,
        /// A process started after an orderly stop.
        CleanStart,
        /// A failed write ended a process.
        DiskFailed,
/// A disk lost a write while its process went on.
WriteLost,
/// A write landed in another place.
WriteMisdirected,
/// A read returned the bytes of another place.
ReadMisdirected,
/// A power cut turned a sector of a write into garbage.
WriteShorn,
/// A data core found no room for a file.
NoRoomForLogs,
/// The control core found no room for a file.
NoRoomForRaft,

/// A client got KAFKA_STORAGE_ERROR.
StorageError,
        /// A topic was deleted.
        TopicDeleted,
        /// A move dropped an original replica.
        Moved,
        /// A move dropped a new replica.
        MoveCancelled,
        /// A decommissioned node exited.
        Removed,
        /// The feature level rose.
        LevelRaised,
        /// A raise was refused because of an older release.
        RaiseRefused,
        /// A node served with the previous release after the next one.
        WentBack,
        /// The previous release refused to go on.
        ReleaseRefused,
/// A topic got another partition.
PartitionAdded,
        /// A consumer was referred to another broker.
        Referred,
        /// A consumer got records from a follower in its rack.
        ReadNear,
        /// A client got NOT_ENOUGH_REPLICAS.
        NotEnoughReplicas,
        /// A client got NOT_ENOUGH_REPLICAS_AFTER_APPEND.
        NotEnoughAfterAppend,
        /// A client got OFFSET_NOT_AVAILABLE.
        OffsetNotAvailable,
        /// A client got COORDINATOR_LOAD_IN_PROGRESS.
        CoordinatorLoading,
        /// A classic group began a generation.
Rebalance,
/// A commit of a classic member was refused because of a rebalance.
CommitFenced,
/// A transaction committed.
        Transaction,
        /// A worker's verdicts were confirmed.
        Settled,
        /// A queue handed a record out again.
        Redelivered,
        /// A queue gave a record up.
        DeadLetter,
        /// A copy of a delayed record was committed.
        Published,
        /// A schedule fired once for several occurrences.
        OccurrenceMissed,
        /// A cancellation was confirmed.
        Cancelled,
        /// A checkpoint of delayed records was committed.
        Checkpoint,
        /// A partition and its side partition had different leaders.
        LeadersApart,
        /// Producers went on with a minority cut off.
        ServedByMajority,
        /// Producers went on without a metadata quorum.
        ServedWithoutQuorum,
    }
}

/// How much of a run is written down.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Detail {
    /// Nothing.
    #[default]
    Silent,
    /// Faults, log lines, partition records, the state of replicas and the errors of clients.
    States,
    /// Also the frames between brokers, and commands and replies.
    Frames,
}

/// A rare state with the node that reached it and the other node that it concerns.
pub(super) type Moment = (Rare, usize, usize);

#[derive(Debug, Default)]
pub(super) struct Notes {
    pub(super) now: Instant,
    pub(super) detail: Detail,
    pub(super) lines: Vec<String>,
    pub(super) finding: Option<String>,
    /// The faults have exceeded what the cluster promises to survive, so the run ends.
    pub(super) is_beyond_promise: bool,
    pub(super) reached: BTreeSet<Rare>,
    /// The rare states of the current step.
    pub(super) moments: Vec<Moment>,
}

impl Notes {
    pub(super) fn trace(&mut self, line: Arguments<'_>) {
        if self.detail > Detail::Silent {
            let seconds = self.now.since(Instant::ZERO).as_secs_f64();
            self.lines.push(format!("{seconds:10.6} {line}"));
        }
    }

    pub(super) fn fail(&mut self, property: &str, details: impl Display) {
        self.finding
            .get_or_insert_with(|| format!("{property}: {details}"));
    }

    pub(super) fn reach(&mut self, rare: Rare, node: usize) {
        self.reach_with((rare, node, node));
    }

    pub(super) fn reach_with(&mut self, moment: Moment) {
        self.reached.insert(moment.0);
        self.moments.push(moment);
    }
}
