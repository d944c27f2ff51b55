//! The operator's commands that Kafka's protocol lacks.
//!
//! Owns: decommissions, and the end of those that a run has left unfinished.
//! Never: plans by itself; it asks the planners of the product.
//! Invariants: one node leaves at a time, and only while no disk is damaged.
//! Source: docs/design/testing.md#faults.

use api::Catalogue;
use api::moves::Duty;
use api::plans::Goal;
use broker::metadata::{MetadataCommand, ReplicaCommand, Targets};
use cluster::Input;

use super::{Exit, Fleet};
use crate::swarm::net::{Address, Mail, broker_of};
use crate::swarm::notes::Rare;
use crate::swarm::plan::{below_one_of, pick};

impl Fleet {
    pub(super) fn decommission(&mut self, node: usize) {
        let broker = broker_of(node);
        let is_allowed = self.is_complete() && self.damaged_nodes().next().is_none();
        let plan = self.truth.image.plan(&Goal::Duty(broker, Duty::Leaving));
        let Some(plan) = plan.ok().filter(|_| is_allowed) else {
            return self.notes.trace(format_args!("n{} cannot leave", node + 1));
        };
        let targets = Targets {
            each: plan
                .into_iter()
                .map(|one| (one.tp, one.request.target))
                .collect(),
            throttle: pick(&mut self.net.prng, &[None, Some(100), Some(5_000)]),
            keeps_factor: false,
        };
        self.command(ReplicaCommand::SetDuty(broker, Duty::Leaving, targets));
    }

    /// Lifts the throttles, and takes back a decommission whose moves were cancelled. Returns what is still under way.
    pub(in crate::swarm) fn finish_moves(&mut self) -> Option<String> {
        let view = self.truth.image.replication();
        let throttled = self.truth.image.moving().filter(|(_, state)| {
            state
                .moving
                .as_ref()
                .is_some_and(|moving| moving.throttle.is_some())
        });
        let each: Vec<_> = throttled
            .map(|(tp, state)| (tp, Some(state.target().collect())))
            .collect();
        if !each.is_empty() {
            self.command(ReplicaCommand::Reassign(Targets {
                each,
                ..Targets::default()
            }));
        }
        let leaving = view.nodes.iter().find(|node| node.duty == Duty::Leaving);
        if let Some(node) = leaving.filter(|node| node.staying > 0) {
            self.command(ReplicaCommand::SetDuty(
                node.endpoint.id,
                Duty::Serving,
                Targets::default(),
            ));
        }
        let moving = view.moves.first().map(|one| format!("{one:?}"));
        moving.or(leaving.map(|node| format!("broker {} is leaving", node.endpoint.id)))
    }

    /// Whether the cluster has removed the broker of this process.
    pub(super) fn is_removed(&self, at: Address) -> bool {
        let process = self.machines[at.node].process.as_ref();
        process.is_some_and(|process| {
            self.truth
                .image
                .membership()
                .has_removed(process.node.raft().id())
        })
    }

    pub(super) fn recycle(&mut self, node: usize) {
        self.notes.reach(Rare::Removed, node);
        let down_ms = below_one_of(&mut self.net.prng, &[20, 2_000]);
        self.end(node, Exit::Killed, down_ms);
        self.wipe(node);
    }

    fn command(&mut self, command: ReplicaCommand) {
        if let Some(at) = self.any_serving() {
            let (id, command) = (self.net.prng.next_u64(), MetadataCommand::Replica(command));
            self.deliver(at, Mail::Node(Input::Request { id, command }));
        }
    }
}
