//! Trust in the headers of a connection's compressed batches.
//!
//! Owns: the choice of batches to inspect, and the resulting trust.
//! Never: refuses a batch; skips an inspection that the topic requires.
//! Invariants: a codec is trusted only after [`PROOFS`] consecutive batches with correct headers,
//! and one batch in [`SAMPLE`] is still inspected.
//! Source: ADR-0014.

use api::partition::HeaderFound;
use model::batch::Compression;

/// Consecutive correct batches after which a client is trusted. A client library gets all of its
/// batches right or wrong.
const PROOFS: u8 = 8;
/// One in this many batches of a trusted client is inspected.
const SAMPLE: u8 = 64;

/// The trust that a connection has earned.
#[derive(Debug, Default)]
pub(crate) struct Trust {
    // Applies to the codec used last; a client rarely changes it.
    codec: Option<Compression>,
    proofs: u8,
    since_look: u8,
}

impl Trust {
    /// Whether the next batch should be inspected.
    pub(crate) fn wants_look(&mut self, codec: Compression) -> bool {
        if codec == Compression::None {
            return false;
        }
        if self.codec != Some(codec) {
            *self = Self {
                codec: Some(codec),
                ..Self::default()
            };
        }
        self.since_look += 1;
        let is_due = self.proofs < PROOFS || self.since_look >= SAMPLE;
        if is_due {
            self.since_look = 0;
        }
        is_due
    }

    /// Records the result of an inspection.
    pub(crate) fn learn(&mut self, header: HeaderFound) {
        match header {
            HeaderFound::Believed | HeaderFound::Repeated => {}
            HeaderFound::Right => self.proofs = PROOFS.min(self.proofs + 1),
            HeaderFound::Corrected => self.lose(),
        }
    }

    /// Begins anew: a batch was wrong.
    pub(crate) fn lose(&mut self) {
        self.proofs = 0;
    }
}

#[cfg(test)]
mod tests;
