//! Serving the data cores.
//!
//! Owns: deltas, and answers that wait for the cores.
//! Never: answers before every core has applied the entries that the answer depends on.
//! Invariants: deltas go to every core in index order, each once; they are kept until the cores are attached.
//! Source: docs/design/metadata.md#state-machine, docs/design/runtime.md#threads.

use std::collections::VecDeque;
use std::sync::Arc;

use broker::controller::Event;
use broker::metadata::{Change, Image};
use broker::ports::Report;
use broker::{CoreMessage, Proposal, Wish};
use model::ids::{MetaIndex, ShardId};

use super::Node;
use super::proposals::Asker;
use crate::limits::DELTAS_KEPT_MAX;
use crate::ports::{Output, Outputs};

#[derive(Debug, Default)]
pub(super) struct Cores {
    pub(super) is_attached: bool,
    /// Every core has applied the deltas up to here.
    pub(super) applied: MetaIndex,
    /// The index of the last delta.
    pub(super) delivered: MetaIndex,
    /// Each answer with the delta that it waits for.
    pub(super) answers: VecDeque<(MetaIndex, Output)>,
    kept: Outputs,
}

impl Cores {
    pub(super) fn publish(
        &mut self,
        image: &Arc<Image>,
        mut changes: Vec<Change>,
        out: &mut Outputs,
    ) {
        assert!(image.index() > self.delivered, "deltas are in index order");
        self.delivered = image.index();
        if self.kept.len() >= DELTAS_KEPT_MAX {
            self.kept.retain(|kept| !matches!(kept, Output::Cores(_)));
            changes = vec![Change::Everything];
        }
        out.push_back(Output::Image(Arc::clone(image)));
        let delta = CoreMessage::Delta {
            index: self.delivered,
            image: Arc::clone(image),
            changes: Arc::new(changes),
        };
        self.deliver(Output::Cores(delta), out);
    }

    pub(super) fn deliver(&mut self, message: Output, out: &mut Outputs) {
        match self.is_attached {
            true => out.push_back(message),
            false => self.kept.push_back(message),
        }
    }

    /// An answer without a change of its own also waits. If it says that a resource exists, the client must find
    /// it on every core.
    pub(super) fn answer(&mut self, shard: ShardId, message: CoreMessage) {
        self.answers
            .push_back((self.delivered, Output::Core(shard, message)));
    }

    pub(super) fn release_answers(&mut self, out: &mut Outputs) {
        while let Some((_, answer)) = self
            .answers
            .pop_front_if(|(after, _)| self.is_attached && *after <= self.applied)
        {
            out.push_back(answer);
        }
    }
}

impl Node {
    pub(super) fn handle_attached(&mut self) {
        assert!(
            self.boot.is_started,
            "the cores start from the node's image"
        );
        assert!(!self.cores.is_attached, "the cores are attached once");
        self.cores.is_attached = true;
        self.out.append(&mut self.cores.kept);
        self.tell(Event::CoresStarted);
    }

    pub(super) fn handle_wish(&mut self, Proposal { shard, id, wish }: Proposal) {
        match wish {
            Wish::Change(command) => self.propose(Asker::Core(shard, id), &command),
            Wish::Invite(_) => {
                model::invariant!("the shell takes invitations, because it holds the key")
            }
            Wish::Quorum => self.cores.answer(
                shard,
                CoreMessage::Quorum {
                    id,
                    view: self.quorum(),
                },
            ),
            Wish::Report(mut report) => {
                // A broker that cannot write its metadata log misses every change of its partitions.
                if let Report::Health(health) = &mut report {
                    health.is_disk_stalled |= self.log_lane.is_blocked();
                }
                self.tell(Event::Report { shard, report });
            }
        }
    }
}
