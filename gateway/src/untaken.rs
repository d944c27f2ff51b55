//! Large responses that clients have not read yet.
//!
//! Owns: their total memory budget.
//! Never: breaks an answer off that has begun.
//! Invariants: bytes count until the last of them was handed to the kernel, or the client is gone.
//! Source: ARCHITECTURE.md#invariants (A9).

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use api::Problem;
use api::problem::BUSY;
use bytes::Bytes;
use model::limits::http::ANSWERS_BYTES_MAX;

use crate::desk::Desk;

/// Responses up to this size are not counted: one per connection takes little memory.
const SHORT: usize = 64 * 1024;

/// Text that is charged to the budget until it is dropped.
struct Counted {
    text: Bytes,
    all: Arc<AtomicUsize>,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.text
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.all.fetch_sub(self.text.len(), Ordering::Relaxed);
    }
}

/// The text as an answer.
///
/// # Errors
/// Clients left too much untaken.
pub(crate) fn count(desk: &Desk, text: Bytes) -> Result<Bytes, Problem> {
    match text.len() <= SHORT {
        true => Ok(text),
        false => hold(desk, text),
    }
}

/// Charges one piece of a stream. Many may be queued, so each one counts.
///
/// # Errors
/// Clients left too much untaken.
pub(crate) fn hold(desk: &Desk, text: Bytes) -> Result<Bytes, Problem> {
    let all = Arc::clone(&desk.untaken);
    let before = all.fetch_add(text.len(), Ordering::Relaxed);
    let text = Counted { text, all };
    // The first one always has room, however long it is.
    if before > 0 && before + text.text.len() > ANSWERS_BYTES_MAX {
        let detail = format!("{before} bytes of answers wait for clients that do not read them");
        return Err(Problem::new(BUSY, detail));
    }
    Ok(Bytes::from_owner(text))
}
