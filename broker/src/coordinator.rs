//! Host of coordinators: state that is kept in memory and in the log of an internal topic.
//!
//! Owns: the partitions that this core coordinates, their loading, pending writes and deadlines.
//! Never: knows what a record, a command or a deadline means; its [`Guest`] does. Touches a log that it was not given.
//! Invariants: a guest sees a command only when every record of its partition was replayed; a
//! write's continuation runs once, when the write is durable or refused or its partition is
//! unloaded.
//! Source: ARCHITECTURE.md#folders; docs/design/kafka.md#classic-groups.
//!
//! # How another guest joins
//!
//! 1. It is a struct with its state and a [`Desk`] of a series of its own, and implements [`Guest`]. `group` and `txn` are two.
//! 2. `Shard` keeps a [`Host`] of it beside `groups`, drives it wherever it drives that one, and lets it take over the
//!    partitions of its topic in `leadership_began`. `policies` must keep that topic on the device and from expiring by age.
//! 3. `api::Route` says by which key its commands find their partition; the shard puts that into [`Place`].
//!
//! A feature that shares `__consumer_offsets` and the names of groups, such as the consumer
//! protocol of KIP-848, joins inside `group` instead: a partition has one guest.

mod desk;
mod load;
#[cfg(test)]
mod tests;
mod timers;
pub mod wire;

use std::collections::{BTreeMap, VecDeque};

use api::Origin;
use api::access::Principal;
use api::metadata::TopicKey;
use model::batch::Outcome;
use model::ids::{MetaIndex, PartitionId, ProducerId, TopicId, TopicPartition};
use model::time::{Instant, Now, Timestamp};

use load::Load;

pub use desk::{Desk, Output, Record, WriteId, batch_of};
pub use timers::{Deadline, Timers};

/// How a guest looks topics up.
pub trait Topics {
    /// (name, id, partition count) of a topic, if it exists.
    fn resolve(&self, key: &TopicKey) -> Option<(String, TopicId, u32)>;

    /// The partition that keeps the offsets of a group.
    fn keeper_of(&self, group: &str) -> Option<(String, PartitionId)>;

    /// A config of a group, if it is set.
    fn group_config(&self, group: &str, key: &str) -> Option<&str> {
        let _ = (group, key);
        None
    }

    /// A group's overrides of the broker's heartbeat settings.
    fn pace_of(&self, group: &str) -> Pace {
        let of = |key| self.group_config(group, key)?.parse().ok();
        Pace {
            interval_ms: of("consumer.heartbeat.interval.ms"),
            session_ms: of("consumer.session.timeout.ms"),
        }
    }

    /// Changes whenever a topic is created, grown or deleted. The default suits guests that do not
    /// use it.
    fn version(&self) -> TopicsVersion {
        TopicsVersion::default()
    }

    /// Whether rights decide which topics a member sees.
    fn is_guarded(&self) -> bool {
        false
    }

    /// Whether a principal may describe a topic.
    fn is_visible(&self, principal: &Principal, topic: &str) -> bool {
        let _ = (principal, topic);
        true
    }

    /// The next topic names after the given one, in order. The default suits guests that do not use
    /// it.
    fn names_after(&self, name: &str, count: usize) -> Vec<String> {
        let _ = (name, count);
        Vec::new()
    }
}

/// A group's heartbeat overrides.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pace {
    /// The heartbeat interval, in milliseconds.
    pub interval_ms: Option<u32>,
    /// The session timeout, in milliseconds.
    pub session_ms: Option<u32>,
}

/// Tells whether topics changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TopicsVersion {
    /// The number of topics.
    pub topics: usize,
    /// Partitions of all topics.
    pub partitions: u64,
    /// Index of the entry that deleted the last one.
    pub deleted: MetaIndex,
    /// Edition of the ACLs, which decide what a regular expression may match.
    pub acls: u64,
}

/// The time, origin and partition of a command.
#[derive(Clone, Copy, Debug)]
pub struct Place {
    /// Both clocks.
    pub now: Now,
    /// Where the reply goes.
    pub origin: Origin,
    /// The partition that stores the command's state.
    pub partition: TopicPartition,
}

/// A record that is replayed.
#[derive(Clone, Copy, Debug)]
pub struct Replayed<'a> {
    /// Its key; empty if it has none.
    pub key: &'a [u8],
    /// Its value; `None` is a tombstone.
    pub value: Option<&'a [u8]>,
    /// Its own time.
    pub timestamp: Timestamp,
    /// The producer of its transaction. The record takes effect when that commits.
    pub transaction: Option<ProducerId>,
}

/// Why the state of a partition cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unserved {
    /// Its records are being replayed.
    Loading,
    /// Some records are unreadable, so the state is unknown. Clients should back off before looking
    /// up the coordinator again.
    Closed,
    /// Another core or broker coordinates it.
    Elsewhere,
}

/// A coordinator's state machine. It queues its outputs on its [`Desk`].
pub trait Guest {
    /// The continuation of a write.
    type Then;
    /// The key of a timer.
    type Timer: Clone + Ord;
    /// Its command type.
    type Command;

    /// Its output queue.
    fn desk(&self) -> &Desk<Self::Then, Self::Timer>;

    /// Its output queue.
    fn desk_mut(&mut self) -> &mut Desk<Self::Then, Self::Timer>;

    /// The records of a partition are about to be replayed.
    fn begin_load(&mut self, partition: TopicPartition);

    /// Replays one record, in log order. Undecodable records are skipped.
    fn replay(&mut self, partition: TopicPartition, record: Replayed<'_>);

    /// Replays a transaction marker, in log order. Guests without transactional writes ignore it.
    fn replay_end(&mut self, partition: TopicPartition, producer: ProducerId, outcome: Outcome) {
        let _ = (partition, producer, outcome);
    }

    /// Every record was replayed: commands follow.
    fn finish_load(&mut self, now: Now, partition: TopicPartition, topics: &dyn Topics);

    /// Drops a partition, loaded or not, and answers its waiters. `writes` holds the continuations
    /// of its pending writes, which will not be reported.
    fn unload(&mut self, partition: TopicPartition, writes: Vec<Self::Then>);

    /// Carries out a command, now or after a write or a deadline.
    fn handle_command(&mut self, place: Place, command: Self::Command, topics: &dyn Topics);

    /// Answers a command that cannot be carried out.
    fn refuse(&mut self, origin: Origin, command: Self::Command, why: Unserved);

    /// A write is durable.
    fn handle_written(&mut self, now: Now, write: WriteId, then: Self::Then);

    /// A write was refused: its records are not in the log.
    fn handle_not_written(&mut self, now: Now, write: WriteId, then: Self::Then);

    /// A wake-up is due; [`Timers::has_passed`] says whether its deadline is.
    fn handle_wake_up(&mut self, now: Now, wake_up: (Instant, Self::Timer), topics: &dyn Topics);
}

/// The load state of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Loading,
    Loaded,
    Closed,
}

/// A guest and its partitions on this core.
#[derive(Debug)]
pub struct Host<G> {
    guest: G,
    partitions: BTreeMap<TopicPartition, Stage>,
    loads: VecDeque<Load>,
}

impl<G: Guest> Host<G> {
    /// Without partitions.
    pub const fn new(guest: G) -> Self {
        Self {
            guest,
            partitions: BTreeMap::new(),
            loads: VecDeque::new(),
        }
    }

    /// The guest, for operations that are not commands to one partition.
    pub const fn guest(&self) -> &G {
        &self.guest
    }

    /// The guest, for operations that are not commands to one partition.
    pub const fn guest_mut(&mut self) -> &mut G {
        &mut self.guest
    }

    /// Begins to load a partition: its commands are refused until [`Self::finish_load`].
    pub fn begin_load(&mut self, partition: TopicPartition) {
        self.unload(partition);
        debug_assert!(
            self.loads.iter().all(|load| load.partition != partition),
            "a partition has one load"
        );
        self.partitions.insert(partition, Stage::Loading);
        self.guest.begin_load(partition);
    }

    /// Every record was replayed: the partition is served.
    pub fn finish_load(&mut self, now: Now, partition: TopicPartition, topics: &dyn Topics) {
        if let Some(stage @ Stage::Loading) = self.partitions.get_mut(&partition) {
            *stage = Stage::Loaded;
            self.guest.finish_load(now, partition, topics);
        }
    }

    /// Stops serving a partition that has unreadable records.
    pub fn close(&mut self, partition: TopicPartition) {
        self.unload(partition);
        self.partitions.insert(partition, Stage::Closed);
        debug_assert!(
            self.loads.iter().all(|load| load.partition != partition),
            "a closed partition is not read on"
        );
    }

    /// Unloads a partition and answers its waiters.
    pub fn unload(&mut self, partition: TopicPartition) {
        if self.partitions.remove(&partition).is_some() {
            self.loads.retain(|load| load.partition != partition);
            let writes = self.guest.desk_mut().take_writes_of(partition);
            self.guest.unload(partition, writes);
        }
        debug_assert!(
            self.loads.len() <= self.partitions.len(),
            "every load belongs to a known partition"
        );
    }

    /// Gives every partition up.
    pub fn unload_all(&mut self) {
        while let Some((partition, _)) = self.partitions.first_key_value() {
            self.unload(*partition);
        }
        debug_assert!(
            self.loads.is_empty(),
            "every load belongs to a known partition"
        );
    }

    /// Whether a partition is served.
    ///
    /// # Errors
    /// Why not.
    pub fn check(&self, partition: TopicPartition) -> Result<(), Unserved> {
        match self.partitions.get(&partition) {
            Some(stage) => stage.check(),
            None => Err(Unserved::Elsewhere),
        }
    }

    /// Checks that every partition is served. A listing would otherwise be incomplete.
    ///
    /// # Errors
    /// The reason of the first partition that is not served.
    pub fn check_all(&self) -> Result<(), Unserved> {
        self.partitions.values().try_for_each(|stage| stage.check())
    }

    /// Runs a command whose state is stored in `place.partition`.
    pub fn handle_command(&mut self, place: Place, command: G::Command, topics: &dyn Topics) {
        match self.check(place.partition) {
            Ok(()) => self.guest.handle_command(place, command, topics),
            Err(why) => self.guest.refuse(place.origin, command, why),
        }
    }

    /// Handles a durable write. Writes of unloaded partitions are ignored.
    pub fn handle_written(&mut self, now: Now, write: WriteId) {
        if let Some(then) = self.guest.desk_mut().take_write(write) {
            self.guest.handle_written(now, write, then);
        }
    }

    /// Handles a refused write. Writes of unloaded partitions are ignored.
    pub fn handle_not_written(&mut self, now: Now, write: WriteId) {
        if let Some(then) = self.guest.desk_mut().take_write(write) {
            self.guest.handle_not_written(now, write, then);
        }
    }

    /// Fires all expired deadlines.
    pub fn handle_timeout(&mut self, now: Now, topics: &dyn Topics) {
        while let Some(wake_up) = self.guest.desk_mut().timers.pop(now.instant) {
            self.guest.handle_wake_up(now, wake_up, topics);
        }
    }

    /// When [`Self::handle_timeout`] is next due.
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.guest.desk().timers.next()
    }

    /// Next thing to carry out, oldest first.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.guest.desk_mut().poll_output()
    }
}

impl Stage {
    const fn check(self) -> Result<(), Unserved> {
        match self {
            Self::Loading => Err(Unserved::Loading),
            Self::Loaded => Ok(()),
            Self::Closed => Err(Unserved::Closed),
        }
    }
}
