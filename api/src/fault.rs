//! The faults of a game day.
//!
//! Owns: [`Fault`] and [`Strike`].
//! Never: changes or reorders bytes; a fault only delays or drops.
//! Invariants: a strike has an end.
//! Source: docs/game-day.md#faults, ADR-0048.

use std::time::Duration;

use model::ids::BrokerId;

/// What a broker does to itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The data cores, the control core and the links stand still.
    Pause,
    /// The process ends without flushing, and starts again afterwards.
    Kill,
    /// The links to this broker, or to all, lose every frame.
    Cut(Option<BrokerId>),
    /// Every read and write of a data core ends this much later.
    SlowDisk(Duration),
}

impl Fault {
    /// Whether it cuts the links to a broker.
    #[must_use]
    pub fn cuts(self, broker: BrokerId) -> bool {
        matches!(self, Self::Cut(peer) if peer.is_none_or(|peer| peer == broker))
    }
}

/// A fault and its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Strike {
    /// The fault.
    pub fault: Fault,
    /// The time until it begins.
    pub lead: Duration,
    /// The time from its beginning to its end.
    pub length: Duration,
}
