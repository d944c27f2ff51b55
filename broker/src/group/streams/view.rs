//! Responses and descriptions of a streams group.
//!
//! Owns: the answer to a heartbeat, statuses, routes for interactive queries, descriptions.
//! Never: changes an assignment.
//! Invariants: a member that may have missed an answer gets its tasks again.
//! Source: KIP-1071.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::group::consumer::Wish;
use api::group::streams::{
    Partitions, Replica, Role, Routes, Status, StreamsBeat, StreamsBeaten, StreamsView, ThreadView,
    Topology, by_subtopology,
};
use api::group::{GroupState, GroupView, MemberView};
use bytes::Bytes;

use super::settings::Settings;
use super::topology::some;
use super::{PROTOCOL_TYPE, Streams, Thread};
use crate::group::readers::reconcile::Presence;

/// The name of the assignor.
const ASSIGNOR: &str = "sticky";
/// An epoch that routes never have, so that the member asks again.
const NO_ROUTES: i32 = -1;

impl Streams {
    /// The answer to a heartbeat that was carried out. `delay` says why the next assignment waits.
    pub(super) fn answer(
        &mut self,
        settings: &Settings<'_>,
        beat: StreamsBeat,
        delay: Option<&str>,
    ) -> Option<StreamsBeaten> {
        debug_assert_eq!(
            delay.is_none(),
            self.target_epoch == self.epoch,
            "a delayed assignment has a reason"
        );
        let thread = self.members.get_mut(&beat.member)?;
        let is_informed = std::mem::replace(&mut thread.is_informed, true);
        let knows_routes = is_informed && beat.routes_epoch == self.routes_epoch;
        // Until there are new targets, the tasks of a member that left have no host.
        let are_whole = self.target_epoch == self.epoch;
        let routes = (are_whole && !knows_routes).then(|| self.routes());
        let thread = self.members.get(&beat.member)?;
        let assigned = || thread.standing.assigned.keys();
        let knows_tasks = is_informed
            && beat.wish == Wish::Stay(thread.standing.epoch)
            && beat.owned.is_none_or(|owned| owned.iter().eq(assigned()));
        Some(StreamsBeaten {
            member: beat.member,
            epoch: thread.standing.epoch,
            interval_ms: settings.interval_ms,
            statuses: self.statuses(thread, settings, delay),
            tasks: (!knows_tasks).then(|| assigned().cloned().collect()),
            routes_epoch: if are_whole {
                self.routes_epoch
            } else {
                NO_ROUTES
            },
            routes,
            missing_topics: self.layout.missing.clone(),
        })
    }

    fn statuses(
        &self,
        thread: &Thread,
        settings: &Settings<'_>,
        delay: Option<&str>,
    ) -> Vec<(Status, String)> {
        let mut statuses = Vec::new();
        let (own, present) = (thread.topology_epoch, self.topology.epoch);
        if own < present {
            let detail =
                format!("This instance has topology epoch {own}, the group {present}. Update it.");
            statuses.push((Status::StaleTopology, detail));
        }
        statuses.extend(delay.map(|why| (Status::AssignmentDelayed, why.to_owned())));
        statuses.extend(self.layout.obstacle.clone());
        if let Some(member) = &self.shutdown {
            let detail = format!(
                "Member {member:.300} asked all instances to shut down. Its log has the cause."
            );
            statuses.push((Status::Shutdown, detail));
        }
        let tags = thread.profile.tags.as_ref();
        let lacks =
            |key: &&str| !key.is_empty() && tags.is_none_or(|tags| !tags.contains_key(*key));
        let missing = some(settings.tags.split(',').map(str::trim).filter(lacks));
        if !missing.is_empty() {
            let detail = format!("Client tags are missing: {missing}. Set client.tag.NAME.");
            statuses.push((Status::MissingClientTags, detail));
        }
        statuses
    }

    /// The threads of an instance share one entry, because some clients keep only one entry per endpoint.
    ///
    /// A task that is moving is listed at its next host. Clients count the listed partitions to hash a key, so a gap would
    /// send queries to wrong hosts (KAFKA-20887).
    fn routes(&mut self) -> Arc<Routes> {
        debug_assert_eq!(
            self.target_epoch, self.epoch,
            "routes need a host for every task"
        );
        debug_assert_ne!(
            self.routes_epoch, NO_ROUTES,
            "routes never have the reserved epoch"
        );
        if let Some(routes) = &self.routes {
            return Arc::clone(routes);
        }
        let standings = self.members.values().map(|thread| &thread.standing);
        let running: BTreeSet<_> = standings.flat_map(|one| one.assigned.keys()).collect();
        let mut routes = Routes::new();
        for thread in self.members.values() {
            if let Some(endpoint) = &thread.profile.endpoint {
                let hosted = routes.entry(endpoint.clone()).or_default();
                let assigned = || thread.standing.assigned.keys();
                let coming = thread.target.iter().filter(|one| !running.contains(one));
                self.add_inputs(&mut hosted.active, coming, Role::Active);
                self.add_inputs(&mut hosted.active, assigned(), Role::Active);
                self.add_inputs(&mut hosted.standby, assigned(), Role::Standby);
            }
        }
        Arc::clone(self.routes.insert(Arc::new(routes)))
    }

    fn add_inputs<'a>(
        &self,
        hosted: &mut Partitions,
        replicas: impl Iterator<Item = &'a Replica>,
        role: Role,
    ) {
        for (id, tasks) in by_subtopology(replicas, role) {
            let part = self.topology.subtopologies.get(id);
            for name in part.into_iter().flat_map(|part| part.inputs()) {
                // A merged input may have fewer partitions than its subtopology has tasks.
                let count = self.layout.partitions.get(name).copied().unwrap_or(0);
                let existing = &tasks[..tasks.partition_point(|task| task.get() < count)];
                if !existing.is_empty() {
                    hosted.entry(name.to_owned()).or_default().extend(existing);
                }
            }
        }
    }

    /// The state that tools show.
    pub(in crate::group) fn state(&self) -> GroupState {
        let is_settled = |thread: &Thread| thread.standing.has_reached(self.target_epoch);
        if self.members.is_empty() {
            GroupState::Empty
        } else if self.layout.obstacle.is_some() {
            GroupState::NotReady
        } else if self.epoch > self.target_epoch {
            GroupState::Assigning
        } else if self.members.values().all(is_settled) {
            GroupState::Stable
        } else {
            GroupState::Reconciling
        }
    }

    /// The group as describe shows it.
    pub(in crate::group) fn view(&self) -> GroupView {
        let members = self.members.iter().map(|(id, thread)| MemberView {
            member: id.clone(),
            instance: thread.profile.instance.clone(),
            client_id: thread.profile.client_id.clone(),
            client_host: thread.profile.client_host.clone(),
            metadata: Bytes::new(),
            assignment: Bytes::new(),
        });
        let threads = self.members.iter().map(|(id, thread)| ThreadView {
            member: id.clone(),
            epoch: (thread.standing.presence == Presence::Here).then_some(thread.standing.epoch),
            profile: thread.profile.clone(),
            topology_epoch: thread.topology_epoch,
            offsets: thread.offsets.clone(),
            end_offsets: thread.end_offsets.clone(),
            tasks: thread.standing.assigned.keys().cloned().collect(),
            target: thread.target.clone(),
        });
        GroupView {
            group: self.name.clone(),
            state: self.state(),
            protocol_type: PROTOCOL_TYPE.to_owned(),
            protocol: ASSIGNOR.to_owned(),
            members: members.collect(),
            readers: None,
            streams: Some(Box::new(StreamsView {
                epoch: self.epoch,
                target_epoch: self.target_epoch,
                topology: self.counted_topology(),
                members: threads.collect(),
            })),
        }
    }

    fn counted_topology(&self) -> Topology {
        let mut topology = self.topology.clone();
        for part in topology.subtopologies.values_mut() {
            for topic in part
                .changelogs
                .iter_mut()
                .chain(&mut part.repartition_sources)
            {
                let counted = self.layout.partitions.get(&topic.name).copied();
                topic.partitions = counted.or(topic.partitions);
            }
        }
        topology
    }
}
