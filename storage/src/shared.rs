//! The services that the journal, the segments and the reader have in common.
//!
//! Owns: [`Shared`], which the store passes to its parts with each call.
//! Never: decides anything, or holds state that only one part needs.
//! Invariants: no part keeps a reference to it between calls.
//! Source: ADR-0033.

use std::sync::Arc;

use model::meter::table::StoreMeters;
use model::prng::Prng;

use crate::cache::BlockCache;
use crate::io::outbox::Outbox;
use crate::io::space::FreeSpace;
use crate::log::table::Logs;
use crate::manifest::Manifest;
use crate::schedule::Schedule;

/// The services of one store. Each one keeps its own fields private.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) logs: Logs,
    pub(crate) schedule: Schedule,
    pub(crate) outbox: Outbox,
    pub(crate) manifest: Manifest,
    pub(crate) cache: BlockCache,
    pub(crate) space: FreeSpace,
    /// The source of file uids.
    pub(crate) prng: Prng,
    pub(crate) meters: Arc<StoreMeters>,
    /// Whether an orderly stop has begun.
    pub(crate) is_stopping: bool,
}
