//! Serving the data cores.
//!
//! Owns: proposals under way, deltas, answers that wait for the cores.
//! Never: answers before every core applied the entries that the answer depends on.
//! Invariants: deltas in index order, each once, to every core; before the cores are attached they are kept.
//! Source: docs/design/metadata.md#state-machine, docs/design/runtime.md#threads.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use api::error::MetadataError;
use broker::metadata::codec::encode_command;
use broker::{CoreMessage, CorePort, Proposal, Wish};
use model::fatal::{Fatal, Reason};
use model::ids::{MetaIndex, ShardId};

use crate::mailbox::{MAIL_MAX, Mail, Mailbox};
use crate::settings::ImageFn;
use crate::voter::{Progress, Voter};
use crate::waiting::Retry;

/// Proposals that are not answered yet; more are refused.
const PROPOSALS_MAX: usize = 4_096;

/// The sender of a proposal.
#[derive(Clone, Copy, Debug)]
struct Asker {
    shard: ShardId,
    id: u64,
    term: u64,
}

/// An answer that waits until every core applied `after`.
#[derive(Debug)]
struct Answer {
    after: MetaIndex,
    shard: ShardId,
    message: CoreMessage,
}

/// Whether to go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Course {
    Serve,
    Stop,
}

pub(crate) struct Service {
    voter: Voter,
    mailbox: Mailbox,
    on_image: ImageFn,
    /// By shard; empty until attached.
    cores: Vec<Arc<dyn CorePort>>,
    /// Deltas from before the cores were attached.
    kept: Vec<CoreMessage>,
    /// By log index.
    askers: BTreeMap<u64, Asker>,
    answers: VecDeque<Answer>,
    /// Index of the last delta.
    delivered: MetaIndex,
}

impl Service {
    pub(crate) fn new(voter: Voter, mailbox: Mailbox, on_image: ImageFn) -> Self {
        let delivered = MetaIndex::new(0);
        Self {
            voter,
            mailbox,
            on_image,
            cores: Vec::new(),
            kept: Vec::new(),
            askers: BTreeMap::new(),
            answers: VecDeque::new(),
            delivered,
        }
    }

    /// Serves until told to stop.
    pub(crate) async fn serve(mut self) -> Result<(), Fatal> {
        let event = self.mailbox.event().map_err(broken)?;
        let event = self.voter.runtime().register_event(event).map_err(broken)?;
        loop {
            if self.mailbox.is_empty() {
                let timeout = self.voter.next_retry().map(Retry::left);
                event.wait(timeout).await.map_err(broken)?;
            }
            self.mailbox.reset();
            let course = self.take_mail();
            let progress = self.voter.drive().await?;
            self.publish(progress);
            self.release_answers();
            if course == Course::Stop {
                return Ok(());
            }
        }
    }

    fn take_mail(&mut self) -> Course {
        for _ in 0..MAIL_MAX {
            match self.mailbox.try_receive() {
                Some(Mail::Propose(proposal)) => self.propose(proposal),
                Some(Mail::Attach(cores)) => self.attach(cores),
                Some(Mail::Stop) => return Course::Stop,
                None => return Course::Serve,
            }
        }
        Course::Serve
    }

    fn propose(&mut self, proposal: Proposal) {
        let Proposal { shard, id, wish } = proposal;
        let command = match wish {
            Wish::Change(command) => command,
            Wish::Report(_) => return,
            Wish::Quorum => {
                let view = self.voter.quorum();
                return self.answer(shard, CoreMessage::Quorum { id, view });
            }
        };
        if self.voter.is_stuck() {
            return self.refuse(shard, id, MetadataError::NoRoom);
        }
        if self.askers.len() + self.answers.len() >= PROPOSALS_MAX {
            let why = "too many metadata changes wait".to_owned();
            return self.refuse(shard, id, MetadataError::LimitReached(why));
        }
        let position = encode_command(&command)
            .map_err(|error| error.to_string())
            .and_then(|data| self.voter.propose(data).map_err(|error| error.to_string()));
        match position {
            Ok(position) => {
                let asker = Asker {
                    shard,
                    id,
                    term: position.term,
                };
                let old = self.askers.insert(position.index, asker);
                assert!(old.is_none(), "one proposal per log index");
            }
            Err(why) => self.refuse(shard, id, MetadataError::LimitReached(why)),
        }
    }

    fn refuse(&mut self, shard: ShardId, id: u64, why: MetadataError) {
        let result = Err(why);
        self.answer(shard, CoreMessage::Proposed { id, result });
    }

    fn answer(&mut self, shard: ShardId, message: CoreMessage) {
        self.answers.push_back(Answer {
            after: self.delivered,
            shard,
            message,
        });
    }

    /// Delivers the buffered deltas first. No other thread delivers, so the order holds.
    fn attach(&mut self, cores: Vec<Arc<dyn CorePort>>) {
        assert!(self.cores.is_empty(), "cores are attached once");
        assert!(
            cores.len() == self.mailbox.shards(),
            "every core of this process is attached"
        );
        self.cores = cores;
        for delta in std::mem::take(&mut self.kept) {
            self.deliver(&delta);
        }
    }

    fn publish(&mut self, progress: Progress) {
        if !progress.changes.is_empty() {
            let image = Arc::clone(self.voter.image());
            self.delivered = image.index();
            (self.on_image)(&image);
            let changes = Arc::new(progress.changes);
            let delta = CoreMessage::Delta {
                index: self.delivered,
                image,
                changes,
            };
            match self.cores.is_empty() {
                true => self.kept.push(delta),
                false => self.deliver(&delta),
            }
        }
        for (position, result) in progress.results {
            // Entries of an earlier process have no asker here.
            let Some(asker) = self.askers.remove(&position.index) else {
                continue;
            };
            // The outcome of an entry that another leader put there is not this proposal's.
            let is_ours = asker.term == position.term;
            let result = if is_ours {
                Ok(result)
            } else {
                Err(MetadataError::TimedOut)
            };
            let Asker { shard, id, .. } = asker;
            self.answer(shard, CoreMessage::Proposed { id, result });
        }
    }

    fn deliver(&self, delta: &CoreMessage) {
        for core in &self.cores {
            core.deliver(delta.clone());
        }
    }

    /// An answer without a change of its own also waits: if it says that a resource exists, the
    /// client must find it on every core.
    fn release_answers(&mut self) {
        if self.cores.is_empty() {
            return;
        }
        let applied = self.mailbox.applied_by_all();
        while let Some(answer) = self.answers.pop_front_if(|answer| answer.after <= applied) {
            let Answer { shard, message, .. } = answer;
            let core = self.cores.get(usize::from(shard.get()));
            assert!(core.is_some(), "shard {shard} is attached");
            if let Some(core) = core {
                core.deliver(message);
            }
        }
    }
}

fn broken(error: std::io::Error) -> Fatal {
    Fatal::new(Reason::RingFailed, error.to_string())
}
