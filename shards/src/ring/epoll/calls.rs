//! Operations as plain system calls.
//!
//! Owns: the call for each operation, and its result in the form of an io_uring completion.
//! Never: continues a short write or repeats a failed one (A10).
//! Invariants: a [`Transfer::Write`] is durable when it returns; only a [`Transfer`] may block.
//! Source: ADR-0028, pwritev2(2).

use std::fs::File;
use std::io::IoSlice;
use std::os::fd::IntoRawFd;

use rustix::io::{
    Errno, ReadWriteFlags, Result, ioctl_fionbio, pread, pwrite, pwritev2, retry_on_intr,
};
use rustix::net::{RecvFlags, SocketFlags, accept_with, recv};

use crate::ring::operation::{DurableWrite, Fill, PartialRead};
use crate::ring::{Completed, Operation};

/// An operation on a file. Unlike an [`Operation`] it may move to another thread.
pub(super) enum Transfer {
    Write(DurableWrite),
    Fill(Fill),
    Read(PartialRead),
}

impl Transfer {
    /// Blocks until the device has answered.
    pub(super) fn carry_out(&mut self) -> Result<usize> {
        match self {
            Self::Write(write) => write_durably(&write.file, write.bytes(), write.position),
            Self::Fill(fill) => retry_on_intr(|| pwrite(&fill.file, fill.bytes(), fill.position)),
            Self::Read(read) => retry_on_intr(|| {
                let (file, rest, position) = read.remainder();
                match pread(file, &mut *rest, position) {
                    // io_uring, too, ignores the position of a file that has none.
                    Err(Errno::SPIPE) => rustix::io::read(file, rest),
                    result => result,
                }
            }),
        }
    }

    pub(super) fn finish(self, result: Result<usize>) -> Completed {
        let operation = match self {
            Self::Write(write) => Operation::Write(write),
            Self::Fill(fill) => Operation::Fill(fill),
            Self::Read(read) => Operation::Read(read),
        };
        operation.finish(encode(result))
    }
}

fn write_durably(file: &File, bytes: &[u8], position: u64) -> Result<usize> {
    let flags = ReadWriteFlags::from_bits_retain(crate::faults::write_flags().cast_unsigned());
    match retry_on_intr(|| pwritev2(file, &[IoSlice::new(bytes)], position, flags)) {
        // The kernel or sandbox lacks the call or the flag. It has written nothing, so this is no retry.
        Err(Errno::NOSYS | Errno::OPNOTSUPP) => {
            let written = retry_on_intr(|| pwrite(file, bytes, position))?;
            rustix::fs::fdatasync(file).map(|()| written)
        }
        result => result,
    }
}

/// Makes the call of an operation on a socket or an event descriptor.
pub(super) fn try_operation(operation: &mut Operation) -> Result<usize> {
    match operation {
        Operation::Accept { listener, .. } => {
            // A connection may vanish after its event, and `accept` has no flag against waiting for the next.
            ioctl_fionbio(&**listener, true)?;
            let socket = accept_with(&**listener, SocketFlags::CLOEXEC)?;
            // `Operation::finish` adopts the descriptor.
            Ok(socket.into_raw_fd().cast_unsigned() as usize)
        }
        Operation::Receive { socket, buffer, .. } => {
            let spare = buffer.spare_capacity_mut();
            assert!(!spare.is_empty(), "nowhere to receive to");
            recv(&**socket, spare, RecvFlags::DONTWAIT).map(|((received, _), _)| received.len())
        }
        Operation::Send {
            socket, message, ..
        } => message.try_send(socket),
        // The descriptor is blocking, but it is ready and has no other reader.
        Operation::Event { waker, count } => rustix::io::read(&**waker, &mut **count),
        Operation::Wake { peer } => {
            peer.wake_by_event();
            Ok(0)
        }
        Operation::Write(_) | Operation::Fill(_) | Operation::Read(_) => {
            model::invariant!("operations on files go to the workers")
        }
    }
}

/// A count or a negated errno. Linux transfers less than 2 GiB per call, so a count fits.
pub(super) fn encode(result: Result<usize>) -> i32 {
    match result {
        Ok(count) => i32::try_from(count).unwrap_or(-libc::EOVERFLOW),
        Err(errno) => -errno.raw_os_error(),
    }
}
