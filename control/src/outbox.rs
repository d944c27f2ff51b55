//! Messages on their way to the data cores.
//!
//! Owns: a backlog for each core whose mailbox is full.
//! Never: waits for a core: the control core must go on, so that it can report that core as unfit.
//! Invariants: each core gets its messages in order, each once.
//! Source: ADR-0038.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use broker::{CoreMessage, CorePort};
use model::fatal::{Fatal, Reason};
use model::ids::ShardId;
use model::invariant;

/// Messages that may wait for one core. The watchdog normally ends the process long before.
const BACKLOG_MAX: usize = 1 << 18;

/// How often a full mailbox is tried.
const RETRY: Duration = Duration::from_millis(10);

#[derive(Default)]
pub(crate) struct Outbox {
    /// By shard; empty until the cores are attached.
    cores: Vec<(Arc<dyn CorePort>, VecDeque<CoreMessage>)>,
}

impl Outbox {
    pub(crate) fn attach(&mut self, cores: Vec<Arc<dyn CorePort>>) {
        assert!(self.cores.is_empty(), "cores are attached once");
        self.cores = cores
            .into_iter()
            .map(|port| (port, VecDeque::new()))
            .collect();
    }

    pub(crate) fn push(&mut self, shard: ShardId, message: CoreMessage) {
        let Some((_, backlog)) = self.cores.get_mut(usize::from(shard.get())) else {
            invariant!("shard {shard} is attached");
        };
        backlog.push_back(message);
    }

    pub(crate) fn push_all(&mut self, message: &CoreMessage) {
        for (_, backlog) in &mut self.cores {
            backlog.push_back(message.clone());
        }
    }

    /// Delivers as much as the mailboxes take.
    pub(crate) fn flush(&mut self) -> Result<(), Fatal> {
        for (shard, (port, backlog)) in self.cores.iter_mut().enumerate() {
            let refused = std::iter::from_fn(|| backlog.pop_front())
                .find_map(|message| port.try_deliver(message));
            if let Some(message) = refused {
                backlog.push_front(message);
            }
            if backlog.len() > BACKLOG_MAX {
                let what =
                    format!("core {shard} has not read {BACKLOG_MAX} messages of the control core");
                return Err(Fatal::new(Reason::CoreStuck, what));
            }
        }
        Ok(())
    }

    /// When to flush again, if a backlog remains.
    pub(crate) fn retry(&self) -> Option<Duration> {
        self.cores
            .iter()
            .any(|(_, backlog)| !backlog.is_empty())
            .then_some(RETRY)
    }
}
