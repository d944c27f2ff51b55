//! What the registry does when `_schemas` has lost records.
//!
//! Owns: the start of the log, the start that an operator has accepted, and the refusal while they differ.
//! Never: repairs anything; only an operator knows what was lost.
//! Invariants: no id is chosen while a loss is open; a machine that begins anew keeps its highest ids.
//! Source: docs/design/schemas.md#lost-records.

use serde_json::json;

use super::{Case, Entry, Registry, records};
use crate::fault::Fault;

/// The subject in the key of the `NOOP` record that holds the accepted start.
pub(super) const ACCEPTED_START: &str = "__rapidmq_accepted_start";

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Loss {
    /// The first offset of the log. Compaction leaves it at zero.
    start: u64,
    pub(super) accepted: u64,
}

impl Registry {
    /// Forgets all but the highest ids, to read a log that begins at `start`.
    pub fn begin_anew(&mut self, start: u64) {
        *self = Self {
            highest_ids: std::mem::take(&mut self.highest_ids),
            loss: Loss { start, accepted: 0 },
            ..Self::default()
        };
    }

    /// The start of the log that it has read.
    #[must_use]
    pub const fn start(&self) -> u64 {
        self.loss.start
    }

    /// What is wrong and the remedy, while records are lost and no operator has accepted that.
    #[must_use]
    pub fn open_loss(&self) -> Option<String> {
        let Loss { start, accepted } = self.loss;
        (start > accepted).then(|| {
            format!(
                "The topic _schemas has lost its records below offset {start}, so a new schema could get the id of a lost one; \
                 register the lost schemas in the mode IMPORT, then send {{\"mode\":\"READWRITE\"}} to PUT /mode?force=true"
            )
        })
    }
}

impl Case<'_> {
    pub(super) fn check_loss(&self) -> Result<(), Fault> {
        let loss = self.registry.open_loss();
        loss.map_or(Ok(()), |why| Err(Fault::not_permitted(why)))
    }

    /// The records by which a forced mode of the whole registry accepts a loss. They also save the ids that only this machine remembers.
    pub(super) fn accept_loss(&self) -> Vec<Entry> {
        let registry = self.registry;
        if !self.subject.is_empty() || !self.request.is_on("force") || self.check_loss().is_ok() {
            return Vec::new();
        }
        let value = json!({ "start": registry.loss.start }).to_string();
        let contexts = registry.highest_ids.keys();
        let ids = contexts.map(|context| registry.highest_id_entry(context));
        ids.chain([(records::key("NOOP", ACCEPTED_START), Some(value))])
            .collect()
    }
}
