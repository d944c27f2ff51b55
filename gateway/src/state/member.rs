//! The state behind the health checks of a cluster's member.
//!
//! Owns: [`Memory`] and [`Summary`].
//! Never: judges an image; `health::member` does.
//! Invariants: a summary is kept together with the image that it describes.
//! Source: ADR-0049.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use api::Catalogue;
use tokio::sync::watch;

/// What the checks remember.
#[derive(Default)]
pub(crate) struct Memory {
    pub(crate) is_empty: AtomicBool,
    /// It stays set: a broker that falls behind later still leads partitions, and must stay in its service.
    pub(crate) has_caught_up: AtomicBool,
    pub(crate) last: watch::Sender<Option<(Arc<dyn Catalogue>, Summary)>>,
}

/// One broker's place in an image.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Summary {
    /// It has yet to copy a partition that it kept before.
    pub(crate) is_behind: bool,
    /// Its stop would interrupt a partition.
    pub(crate) is_needed: bool,
    /// A replica of such a partition is catching up.
    pub(crate) awaits_replica: bool,
    /// Such a partition or the quorum lacks a broker that is down.
    pub(crate) awaits_broker: bool,
}
