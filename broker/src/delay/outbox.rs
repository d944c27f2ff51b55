//! The leader's own batches, from their making until they are committed.
//!
//! Owns: the order of appends, the answers that wait for one, and the hold on the log start.
//! Never: drops a batch that the log has refused; it is offered again.
//! Invariants: the hold is that of a state whose writes are all committed, so every successor finds what it needs.
//! Source: docs/design/delays.md#retention.

use std::collections::VecDeque;

use api::delay::DelayError;
use api::{Origin, PartitionReply};
use bytes::BytesMut;
use model::limits::delay::UNCOMMITTED_BYTES_MAX;
use model::offset::Offset;

use super::{Halt, Turn};

/// A batch counts as at least this many bytes, which bounds the number of uncommitted ones.
const BATCH_BYTES_MIN: usize = 4 << 10;

/// A batch above the high watermark.
#[derive(Debug)]
struct Written {
    end: Offset,
    bytes: usize,
    /// The hold without this batch.
    hold: Offset,
    /// Who waits for this cancellation.
    canceller: Option<Origin>,
}

#[derive(Debug, Default)]
pub(super) struct Outbox {
    unsent: VecDeque<BytesMut>,
    written: VecDeque<Written>,
    written_bytes: usize,
    /// The hold once everything written is committed.
    hold: Offset,
}

impl Outbox {
    pub(super) fn push(&mut self, batch: BytesMut) {
        debug_assert!(
            model::batch::batch_len(&batch) == Some(batch.len()),
            "a write is one batch"
        );
        self.unsent.push_back(batch);
    }

    pub(super) fn is_sent(&self) -> bool {
        self.unsent.is_empty()
    }

    /// Appends what waits, as far as the log and the replicas take it.
    pub(super) fn flush(&mut self, turn: &mut Turn<'_>) -> Result<(), Halt> {
        while let Some(batch) = self.unsent.pop_front() {
            if let Err(halt) = self.append(turn, &batch, None) {
                self.unsent.push_front(batch);
                return Err(halt);
            }
        }
        Ok(())
    }

    /// Appends one batch now, or not at all.
    pub(super) fn append(
        &mut self,
        turn: &mut Turn<'_>,
        batch: &[u8],
        canceller: Option<Origin>,
    ) -> Result<(), Halt> {
        debug_assert!(
            canceller.is_none() || self.is_sent(),
            "a cancellation overtakes no copy"
        );
        if self.written_bytes >= UNCOMMITTED_BYTES_MAX {
            return Err(Halt::Waiting);
        }
        let end = turn.log.append(batch).map_err(Halt::Unwritable)?;
        debug_assert!(
            self.written.back().is_none_or(|last| last.end < end),
            "a log grows"
        );
        let bytes = batch.len().max(BATCH_BYTES_MIN);
        self.written_bytes += bytes;
        self.written.push_back(Written {
            end,
            bytes,
            hold: self.hold,
            canceller,
        });
        Ok(())
    }

    /// Forgets the committed batches, and answers their cancellations.
    pub(super) fn settle(&mut self, committed: Offset, replies: &mut Replies) {
        while let Some(written) = self.written.pop_front_if(|one| one.end <= committed) {
            debug_assert!(
                written.hold < written.end,
                "a hold lies below the batch that lifts it"
            );
            self.written_bytes -= written.bytes;
            let cancelled = |origin| (origin, PartitionReply::Cancelled(Ok(())));
            replies.extend(written.canceller.map(cancelled));
        }
    }

    /// Answers the cancellations whose fate the next leader decides.
    pub(super) fn abandon(&mut self, error: &DelayError, replies: &mut Replies) {
        let cancellers = self
            .written
            .iter_mut()
            .filter_map(|one| one.canceller.take());
        let failed = |origin| (origin, PartitionReply::Cancelled(Err(error.clone())));
        replies.extend(cancellers.map(failed));
    }

    /// Notes what the state in memory needs. It does not count while that state is ahead of the log.
    pub(super) fn propose_hold(&mut self, needed: Offset) {
        if self.is_sent() {
            self.hold = needed;
        }
    }

    pub(super) fn hold(&self) -> Offset {
        self.written.front().map_or(self.hold, |oldest| oldest.hold)
    }
}

type Replies = VecDeque<(Origin, PartitionReply)>;
