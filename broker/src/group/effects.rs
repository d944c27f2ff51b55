//! The side effects available to a group.
//!
//! Owns: the desk, state shared by all groups, random ids.
//! Never: holds a group.
//! Invariants: `held` is the sum of the groups' counted bytes.
//! Source: docs/design/runtime.md#contracts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::error::GroupError;
use api::group::Joined;
use api::metadata::TopicKey;
use api::transaction::Identity;
use api::{GroupReply, Origin};
use bytes::Bytes;
use model::ids::{Generation, PartitionId, ProducerId, TopicPartition};
use model::meter::table::GroupMeters;
use model::prng::Prng;

use super::config::GroupConfig;
use super::owed::Owed;
use super::readers::records::Part;
use super::records::OffsetValue;
use crate::coordinator::{Desk, Record};

/// Distinguishes the writes of groups from those of a shard's other guests.
const WRITE_SERIES: u8 = 0;

/// Outcome of one element of a commit or an offset deletion.
pub(super) type ElementResult = (TopicKey, PartitionId, Result<(), GroupError>);

/// Names one committed offset of one group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OffsetKey {
    /// Topic name.
    pub topic: String,
    /// Partition.
    pub partition: PartitionId,
}

/// The continuation of a write.
#[derive(Debug)]
pub enum Write {
    /// The leader's assignment: members get it.
    Assignment {
        /// Group.
        group: String,
        /// Generation it is for.
        generation: Generation,
        /// Member id to assignment.
        assignments: BTreeMap<String, Bytes>,
    },
    /// A static member got a new id in a stable group: it gets its answer.
    Replacement {
        /// Group.
        group: String,
        /// Parked join.
        origin: Origin,
        /// New member id.
        member: String,
        /// The answer.
        joined: Box<Joined>,
    },
    /// The group became empty; no request waits.
    Emptied,
    /// Membership changes of the consumer, streams or share protocol. Answers wait in the group.
    Readers {
        /// Group.
        group: String,
    },
    /// Offsets were committed.
    Commit {
        /// Group.
        group: String,
        /// The waiting request.
        origin: Origin,
        /// The answer, if the write is durable.
        results: Vec<ElementResult>,
        /// The offsets that become visible.
        offsets: Vec<(OffsetKey, OffsetValue)>,
        /// The producer whose transaction must commit first.
        transaction: Option<ProducerId>,
    },
    /// Offsets were given tombstones.
    Forget {
        /// (group, offset).
        offsets: Vec<(String, OffsetKey)>,
        /// The waiting request, and the answer if the write is durable.
        answer: Option<(Origin, Vec<ElementResult>)>,
    },
    /// Tombstones for the offsets of deleted topics; no request waits.
    ForgetTopics {
        /// Partition of the offsets topic.
        partition: TopicPartition,
        /// (group, offset).
        offsets: Vec<(String, OffsetKey)>,
    },
    /// The group got its tombstone.
    Retire {
        /// Group.
        group: String,
        /// The waiting request.
        origin: Option<Origin>,
        /// The member records that the group had in the log.
        parts: BTreeSet<Part>,
    },
}

/// The key of a timer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TimerKey {
    /// A member's or pending member's session.
    Session {
        /// Group.
        group: String,
        /// Member id.
        member: String,
    },
    /// End of the join phase, or of a part of the initial delay.
    Rebalance {
        /// Group.
        group: String,
    },
    /// End of the sync phase.
    PendingSync {
        /// Group.
        group: String,
    },
    /// The deadline for a member of the consumer or streams protocol to act on its assignment.
    Overdue {
        /// Group.
        group: String,
        /// Member id.
        member: String,
    },
    /// More topics are to be compared with regular expressions.
    Patterns {
        /// Group.
        group: String,
    },
    /// Next look at the group's offsets.
    Expiry {
        /// Group.
        group: String,
    },
    /// Next try to write the tombstones that were refused.
    Owed,
}

/// The context shared by all groups.
#[derive(Debug)]
pub(super) struct Effects {
    /// Limits and times.
    pub config: GroupConfig,
    /// Answers, writes, deadlines.
    pub desk: Desk<Write, TimerKey>,
    /// Tombstones that could not be written.
    pub owed: Owed,
    /// Bytes that all groups hold, as of their last [`super::state::Group::recount_memory`].
    pub held: usize,
    /// The group metrics.
    pub meters: Arc<GroupMeters>,
    prng: Prng,
}

impl Effects {
    pub(super) fn new(config: GroupConfig, seed: u64) -> Self {
        Self {
            meters: Arc::default(),
            config,
            desk: Desk::new(WRITE_SERIES),
            owed: Owed::default(),
            held: 0,
            prng: Prng::new(seed),
        }
    }

    /// Answers a command.
    pub(super) fn reply(&mut self, origin: Origin, reply: GroupReply) {
        self.desk.reply(origin, reply.into());
    }

    /// Writes records as one batch; `then` follows when it is reported.
    pub(super) fn append(&mut self, partition: TopicPartition, records: Vec<Record>, then: Write) {
        debug_assert!(!records.is_empty(), "a batch has a record");
        self.desk.append(partition, records, then);
    }

    /// As [`Self::append`], in the transaction of a producer.
    pub(super) fn append_as(
        &mut self,
        producer: Option<Identity>,
        records: (TopicPartition, Vec<Record>),
        then: Write,
    ) {
        self.desk.append_as(producer, records, then);
    }

    /// `prefix` and a random identifier in the usual form of 36 characters.
    pub(super) fn member_id(&mut self, prefix: &str) -> String {
        let mut id = String::with_capacity(prefix.len() + 37);
        id.push_str(prefix);
        for (index, byte) in self.prng.bytes16().into_iter().enumerate() {
            if matches!(index, 0 | 4 | 6 | 8 | 10) {
                id.push('-');
            }
            for nibble in [byte >> 4, byte & 0xf] {
                id.push(char::from_digit(u32::from(nibble), 16).unwrap_or('0'));
            }
        }
        debug_assert_eq!(
            id.len(),
            prefix.len() + 37,
            "a dash and a UUID follow the prefix"
        );
        id
    }
}
