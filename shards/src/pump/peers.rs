//! Connects the machine of a core with its links to other brokers.
//!
//! Owns: the dispatch of `Output::Peer`, and the feeding of `Input::Peer`.
//! Never: waits for the control core.
//! Invariants: the events of a link reach the machine at once, so none follows a close that was carried out.
//! Source: docs/design/links.md#data-links.

use broker::Input;
use broker::peer::{PeerOutput, Severity};
use model::fatal::Fatal;

use super::{Machine, Pump};

impl<M: Machine> Pump<M> {
    pub(super) fn feed_peer_inputs(&mut self) -> Result<(), Fatal> {
        while let Some(input) = self.links.poll_input() {
            self.is_behind = true;
            self.machine.handle(self.now, Input::Peer(input))?;
        }
        Ok(())
    }

    pub(super) fn act_on_link(&mut self, output: PeerOutput) -> Result<(), Fatal> {
        let shard = self.router.me();
        match output {
            PeerOutput::Dial(peer) => self.control.dial(shard, peer),
            PeerOutput::Send { link, chunks } => self.links.send(link, chunks),
            PeerOutput::Close(link) => self.links.close(link),
            PeerOutput::Notice(Severity::Info, line) => tracing::info!(%shard, "{line}"),
            PeerOutput::Notice(Severity::Warning, line) => tracing::warn!(%shard, "{line}"),
            PeerOutput::Notice(Severity::Error, line) => tracing::error!(%shard, "{line}"),
        }
        self.feed_peer_inputs()
    }
}
