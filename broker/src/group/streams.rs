//! Streams groups: the broker assigns the tasks of a Kafka Streams application to its threads.
//!
//! Owns: [`Streams`], the state of one such group, and its indexes.
//! Never: lets two members run one active task, or two threads of a process open one task's state.
//! Invariants: `statics`, `holders` and `said` mirror the members; every change that a restart needs is in `changed`.
//! Source: KIP-1071, ADR-0027.

mod assign;
mod beat;
mod commit;
mod life;
mod load;
mod reconcile;
pub(super) mod records;
mod settings;
mod topology;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::group::streams::{Profile, Routes, TaskOffsets, Tasks, Topology};
use model::ids::Generation;
use model::time::{Instant, Now};

use super::effects::Effects;
use super::readers::reconcile::Presence;
use super::readers::{overdue_key, session_key};
use crate::coordinator::{Deadline, TopicsVersion};
use reconcile::{Holders, Seat, Standing};
use records::Piece;
use topology::Layout;

pub(super) use load::Loaded;

/// The protocol type that tools show.
const PROTOCOL_TYPE: &str = "streams";
/// Bytes of a member besides its texts and tasks.
const THREAD_BYTES: usize = 1_024;
/// Bytes of a task in a target, in its member's standing and among the holders.
const REPLICA_BYTES: usize = 320;
/// Bytes of an entry of a map, besides its texts.
const ENTRY_BYTES: usize = 96;
/// Copies of a member id: among the members, and in the keys of its timers and records.
const ID_COPIES: usize = 4;

/// One member: a stream thread.
#[derive(Debug, Default)]
struct Thread {
    /// Identifies it among the holders.
    number: u64,
    profile: Profile,
    /// The epoch of the topology that it joined with.
    topology_epoch: i32,
    /// Hints for the assignor and for tools. They are not stored.
    offsets: TaskOffsets,
    end_offsets: TaskOffsets,
    standing: Standing,
    /// Its target assignment.
    target: Tasks,
    /// False until it was sent its tasks and the routes, after a join or a restart.
    is_informed: bool,
    session: Deadline,
    /// The deadline for releasing its revoked tasks.
    overdue: Deadline,
    /// Its bytes in [`Streams::said`].
    weight: usize,
}

impl Thread {
    fn seat(&self) -> Seat {
        Seat {
            number: self.number,
            process: self.profile.process.clone().unwrap_or_default(),
        }
    }
}

/// One streams group.
#[derive(Debug)]
pub(super) struct Streams {
    /// Group id, for the keys of timers.
    name: String,
    topology: Topology,
    /// The subtopology that reads each topic.
    inputs: BTreeMap<String, Arc<str>>,
    /// The topology resolved against the current topics.
    layout: Layout,
    /// The topics and the number of standbys that `fingerprint` was computed for.
    seen: Option<(TopicsVersion, u32)>,
    /// Stored with the epoch, so that a restart rebalances only if topics or configs changed.
    fingerprint: u64,
    members: BTreeMap<String, Thread>,
    /// Instance id to member id.
    statics: BTreeMap<String, String>,
    holders: Holders,
    /// The counter for member numbers.
    numbers: u64,
    epoch: Generation,
    target_epoch: Generation,
    /// No assignment is computed earlier.
    assign_at: Instant,
    /// The member that asked all instances to shut down.
    shutdown: Option<String>,
    /// Built when the first member needs them.
    routes: Option<Arc<Routes>>,
    routes_epoch: i32,
    /// Records for the next batch.
    changed: BTreeSet<Piece>,
    /// Bytes of the topology and what is derived from it.
    topology_bytes: usize,
    /// Bytes of client-supplied member data.
    said: usize,
    /// Bytes that are set aside for the tasks and routes of the present targets.
    reserved: usize,
}

impl Streams {
    fn new(name: &str, topology: Topology, now: Now) -> Self {
        let inputs = topology.subtopologies.iter().flat_map(|(id, part)| {
            let names = part.inputs();
            names.map(|name| (name.to_owned(), Arc::clone(id)))
        });
        // The epoch of the routes is not stored. The clock keeps it apart from those of an earlier run.
        let routes_epoch = now.wall.as_millis().rem_euclid(i32::MAX.into());
        // Only a member that joins has epoch 0, so the first targets, which are empty, have epoch 1.
        let first = Generation::new(1);
        Self {
            name: name.to_owned(),
            inputs: inputs.collect(),
            topology_bytes: topology::weight(&topology),
            topology,
            layout: Layout::default(),
            seen: None,
            fingerprint: 0,
            members: BTreeMap::new(),
            statics: BTreeMap::new(),
            holders: Holders::default(),
            numbers: 0,
            epoch: first,
            target_epoch: first,
            assign_at: now.instant,
            shutdown: None,
            routes: None,
            routes_epoch: i32::try_from(routes_epoch).unwrap_or_default(),
            changed: BTreeSet::new(),
            said: 0,
            reserved: 0,
        }
    }

    /// The number of members.
    pub(super) fn len(&self) -> usize {
        self.members.len()
    }

    /// The bytes that the group holds.
    pub(super) fn bytes(&self) -> usize {
        let tasks = self.reserved.max(REPLICA_BYTES * self.holders.len());
        self.topology_bytes + self.said + tasks
    }

    /// Whether members read this topic.
    pub(super) fn reads(&self, topic: &str) -> bool {
        !self.members.is_empty() && self.inputs.contains_key(topic)
    }

    /// Takes the records that must be written.
    pub(super) fn take_changed(&mut self) -> BTreeSet<Piece> {
        std::mem::take(&mut self.changed)
    }

    /// Stops the rebalance timeout of a member that has not received its revocation.
    pub(super) fn excuse(&mut self, id: &str) {
        if let Some(thread) = self.members.get_mut(id) {
            thread.overdue.clear();
            thread.is_informed = false;
        }
    }

    fn insert(&mut self, id: &str, mut thread: Thread) {
        self.numbers += 1;
        thread.number = self.numbers;
        self.holders.add(&thread.seat(), &thread.standing);
        if let Some(instance) = &thread.profile.instance {
            self.statics.insert(instance.clone(), id.to_owned());
        }
        if thread.profile.endpoint.is_some() {
            self.reroute();
        }
        let offsets = offsets_weight(&thread.offsets) + offsets_weight(&thread.end_offsets);
        thread.weight = self.profile_weight(id, &thread.profile) + offsets;
        self.said += thread.weight;
        self.changed.extend(Piece::of_member(id));
        let old = self.members.insert(id.to_owned(), thread);
        assert!(old.is_none(), "a member is inserted once");
        debug_assert!(
            self.said >= THREAD_BYTES * self.members.len(),
            "every member is counted"
        );
    }

    /// Takes a member out of all indexes. Its timers go on.
    fn detach(&mut self, id: &str) -> Option<Thread> {
        let thread = self.members.remove(id)?;
        self.holders.remove(&thread.seat(), &thread.standing);
        if let Some(instance) = &thread.profile.instance
            && self.statics.get(instance).is_some_and(|owner| owner == id)
        {
            self.statics.remove(instance);
        }
        if thread.profile.endpoint.is_some() {
            self.reroute();
        }
        debug_assert_eq!(
            thread.weight,
            self.profile_weight(id, &thread.profile)
                + offsets_weight(&thread.offsets)
                + offsets_weight(&thread.end_offsets),
            "every change of a member was weighed"
        );
        self.said -= thread.weight;
        self.changed.extend(Piece::of_member(id));
        debug_assert!(
            !self.members.is_empty() || self.said == 0,
            "only members take bytes"
        );
        debug_assert!(
            self.statics.len() <= self.members.len(),
            "an instance id names a member"
        );
        debug_assert!(
            !self.members.is_empty() || self.holders.len() == 0,
            "only members hold tasks"
        );
        Some(thread)
    }

    fn remove(&mut self, effects: &mut Effects, id: &str) -> Option<Thread> {
        let mut thread = self.detach(id)?;
        let timers = &mut effects.desk.timers;
        timers.disarm(&mut thread.session, session_key(&self.name, id));
        timers.disarm(&mut thread.overdue, overdue_key(&self.name, id));
        Some(thread)
    }

    /// Removes a member for good. The others share its tasks.
    fn dismiss(&mut self, effects: &mut Effects, id: &str) {
        debug_assert!(self.members.contains_key(id), "only a member is dismissed");
        if self.remove(effects, id).is_some() {
            self.begin_epoch();
            self.end_shutdown();
        }
        if self.members.is_empty() {
            debug_assert!(self.shutdown.is_none(), "an empty group can start again");
            self.reserved = 0;
        }
    }

    /// A request to shut down ends with the last running member, so that the application can start again.
    fn end_shutdown(&mut self) {
        let mut members = self.members.values();
        if members.all(|thread| thread.standing.presence == Presence::Away) {
            self.shutdown = None;
        }
    }

    /// Asks for new targets. An epoch without targets absorbs further changes.
    fn begin_epoch(&mut self) {
        debug_assert!(
            self.target_epoch <= self.epoch,
            "targets are never ahead of the group"
        );
        if self.epoch == self.target_epoch {
            self.epoch = Generation::new(self.epoch.get().saturating_add(1));
        }
        self.changed.insert(Piece::Epoch);
    }

    fn reroute(&mut self) {
        self.routes = None;
        self.routes_epoch = self.routes_epoch.checked_add(1).unwrap_or(0);
    }

    /// Bytes of a member without its tasks and offsets.
    fn profile_weight(&self, id: &str, profile: &Profile) -> usize {
        let texts: usize = texts(profile).map(|text| ENTRY_BYTES + text.len()).sum();
        THREAD_BYTES + ID_COPIES * (self.name.len() + id.len()) + texts
    }
}

/// Every text of a profile.
fn texts(profile: &Profile) -> impl Iterator<Item = &str> {
    let single = [
        profile.instance.as_deref(),
        profile.rack.as_deref(),
        Some(profile.client_id.as_str()),
        Some(profile.client_host.as_str()),
        profile.process.as_deref(),
        profile.endpoint.as_ref().map(|at| at.host.as_str()),
    ];
    let tags = profile.tags.iter().flatten();
    let tags = tags.flat_map(|(key, value)| [key.as_str(), value.as_str()]);
    single.into_iter().flatten().chain(tags)
}

fn offsets_weight(offsets: &TaskOffsets) -> usize {
    let tasks = offsets.keys();
    tasks.map(|task| ENTRY_BYTES + task.subtopology.len()).sum()
}
