//! The memory that the messages of a call take.
//!
//! Owns: reserving it from the length prefix, before tonic buffers the message.
//! Never: looks into a message.
//! Invariants: a call is charged for its largest message until its body is dropped, because the buffer does not shrink.
//! Source: the specification "gRPC over HTTP2", "Length-Prefixed-Message".

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming};
use model::limits::http::GRPC_BYTES_MAX;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::Status;

/// Finds the lengths of the messages in the pieces of a body.
#[derive(Default)]
pub(crate) struct Lengths {
    prefix: Vec<u8>,
    left: usize,
    largest: usize,
}

impl Lengths {
    /// Takes the next piece; gives the largest length so far.
    pub(crate) fn read(&mut self, mut piece: &[u8]) -> usize {
        while let Some((byte, rest)) = piece.get(self.left..).and_then(<[u8]>::split_first) {
            (piece, self.left) = (rest, 0);
            self.prefix.push(*byte);
            if let [_, a, b, c, d] = self.prefix[..] {
                self.left = u32::from_be_bytes([a, b, c, d]) as usize;
                self.largest = self.largest.max(self.left);
                self.prefix.clear();
            }
        }
        self.left -= piece.len();
        self.largest
    }
}

/// A body that is charged to some budgets.
pub(super) struct Metered {
    body: Incoming,
    lengths: Lengths,
    held: Vec<OwnedSemaphorePermit>,
}

impl Metered {
    pub(super) fn new(body: Incoming, budgets: Vec<Arc<Semaphore>>) -> Self {
        let held = budgets
            .into_iter()
            .filter_map(|budget| budget.try_acquire_many_owned(0).ok());
        Self {
            body,
            lengths: Lengths::default(),
            held: held.collect(),
        }
    }

    fn charge(&mut self, piece: &[u8]) -> Option<()> {
        // tonic refuses a longer message itself.
        let largest = self.lengths.read(piece).min(GRPC_BYTES_MAX);
        for held in &mut self.held {
            let more = u32::try_from(largest - held.num_permits()).ok()?;
            let more = Arc::clone(held.semaphore())
                .try_acquire_many_owned(more)
                .ok()?;
            held.merge(more);
        }
        Some(())
    }
}

impl Body for Metered {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        if let Some(Ok(frame)) = &frame
            && frame
                .data_ref()
                .is_some_and(|piece| self.charge(piece).is_none())
        {
            let detail = "open calls hold too much memory; close some, or send smaller messages";
            return Poll::Ready(Some(Err(Status::resource_exhausted(detail))));
        }
        Poll::Ready(frame.map(|frame| frame.map_err(|error| Status::from_error(error.into()))))
    }
}
