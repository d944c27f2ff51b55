//! The control links that a game day has cut.
//!
//! Owns: which links lose their frames.
//! Never: resets a connection, because that would be evidence of a crash.
//! Invariants: a link that has lost a frame never carries one again.
//! Source: docs/game-day.md#faults, ADR-0048.

use std::collections::BTreeMap;

use api::fault::Fault;
use model::ids::BrokerId;

use crate::links::{Event, LinkId};

#[derive(Debug, Default)]
pub(crate) struct Cut {
    fault: Option<Fault>,
    /// The other end of every open link.
    peers: BTreeMap<LinkId, BrokerId>,
}

impl Cut {
    pub(crate) const fn begin(&mut self, fault: Fault) {
        self.fault = Some(fault);
    }

    /// Returns the links that the caller must close.
    pub(crate) fn end(&mut self) -> Vec<LinkId> {
        let fault = self.fault.take();
        let is_cut = |_: &LinkId, peer: &mut BrokerId| fault.is_some_and(|one| one.cuts(*peer));
        let cut = self.peers.extract_if(.., is_cut);
        cut.map(|(link, _)| link).collect()
    }

    pub(crate) fn drops(&self, link: LinkId) -> bool {
        self.fault
            .is_some_and(|fault| self.peers.get(&link).is_some_and(|peer| fault.cuts(*peer)))
    }

    /// Notes an event, and says whether the node may see it.
    pub(crate) fn admits(&mut self, event: &Event) -> bool {
        match event {
            Event::Opened { link, broker, .. } => _ = self.peers.insert(*link, *broker),
            Event::Closed { link, .. } => self.forget(*link),
            Event::Frame { link, .. } => return !self.drops(*link),
            Event::DialFailed { .. } | Event::Join { .. } => {}
        }
        true
    }

    pub(crate) fn forget(&mut self, link: LinkId) {
        self.peers.remove(&link);
    }
}
