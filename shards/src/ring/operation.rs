//! Ring operations, with the resources that the kernel uses while they run.
//!
//! Owns: [`Operation`], [`Message`] and [`Completed`].
//! Never: borrows; an operation holds its descriptor and its buffer.
//! Invariants: buffers are on the heap and not resized while the kernel has them.
//! Source: docs/design/runtime.md#the-pump, ADR-0002.
#![expect(
    unsafe_code,
    reason = "adopts descriptors and bytes the kernel filled in"
)]

use std::net::{TcpListener, TcpStream};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};
use std::rc::Rc;
use std::sync::Arc;

use api::ChunkSink;
use bytes::BytesMut;
use io_uring::{opcode, squeue, types};
use model::ids::ConnectionId;
use model::time::Instant;
use rustix::io::Errno;
use storage::IoId;

use crate::buffer::AlignedBuffer;
use crate::waker::Waker;

/// Chunks of one vectored send. The kernel's `UIO_MAXIOV`.
const VECTORS_MAX: usize = 1024;
/// The increment written to an eventfd.
static ONE_EVENT: [u8; 8] = 1_u64.to_ne_bytes();
/// Bytes of one receive, so that its result fits an `i32`.
const RECEIVE_BYTES_MAX: usize = 1 << 30;
/// Marks completions that a peer's wake-up posted.
pub(super) const WOKEN: u64 = u64::MAX;

/// The chunks of one vectored send, with its message header and vectors.
pub(crate) struct Message {
    /// The chunks to send, oldest first.
    pub(crate) sink: ChunkSink,
    vectors: Vec<libc::iovec>,
    header: libc::msghdr,
}

impl std::fmt::Debug for Message {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Message")
            .field("bytes", &self.sink.bytes())
            .finish_non_exhaustive()
    }
}

impl Message {
    /// An empty message. Boxed, because the kernel keeps the address of its header.
    pub(crate) fn new() -> Box<Self> {
        Box::new(Self {
            sink: ChunkSink::default(),
            vectors: Vec::new(),
            header: libc::msghdr {
                msg_name: std::ptr::null_mut(),
                msg_namelen: 0,
                msg_iov: std::ptr::null_mut(),
                msg_iovlen: 0,
                msg_control: std::ptr::null_mut(),
                msg_controllen: 0,
                msg_flags: 0,
            },
        })
    }

    /// Sends as much as the socket takes without blocking.
    pub(super) fn try_send(&mut self, socket: &TcpStream) -> Result<usize, Errno> {
        assert!(self.sink.bytes() > 0, "nothing to send");
        let (header, flags) = (self.describe(), libc::MSG_NOSIGNAL | libc::MSG_DONTWAIT);
        // SAFETY: the header, its vectors and their chunks belong to `self`, which is borrowed during the call. The
        // kernel only reads them.
        let sent = unsafe { libc::sendmsg(socket.as_raw_fd(), header, flags) };
        count_or_errno(sent)
    }

    fn describe(&mut self) -> *const libc::msghdr {
        self.vectors.clear();
        self.vectors.extend(
            self.sink
                .chunks()
                .take(VECTORS_MAX)
                .map(|chunk| libc::iovec {
                    iov_base: chunk.as_ptr().cast_mut().cast(),
                    iov_len: chunk.len(),
                }),
        );
        self.header.msg_iov = self.vectors.as_mut_ptr();
        self.header.msg_iovlen = self.vectors.len();
        &raw const self.header
    }
}

/// One operation.
#[derive(Debug)]
pub(crate) enum Operation {
    /// Accept one connection. A multishot accept could consume hundreds of descriptors before any
    /// limit is checked.
    Accept {
        /// The listening socket.
        listener: Rc<TcpListener>,
        /// The number of that listener.
        door: usize,
    },
    /// Receive into the spare capacity of `buffer`.
    Receive {
        /// The connection.
        connection: ConnectionId,
        /// The socket.
        socket: Rc<TcpStream>,
        /// Appended to; has spare capacity.
        buffer: BytesMut,
    },
    /// Send the front of the message.
    Send {
        /// The connection.
        connection: ConnectionId,
        /// The socket.
        socket: Rc<TcpStream>,
        /// The message.
        message: Box<Message>,
    },
    /// Write `len` bytes of `buffer`, durably.
    Write(DurableWrite),
    /// Write a range of a shared buffer. The write is not durable.
    Fill(Fill),
    /// Read the remaining bytes of a request.
    Read(PartialRead),
    /// Wait for this core's event descriptor.
    Event {
        /// This core's waker.
        waker: Arc<Waker>,
        /// Where the kernel puts the counter.
        count: Box<[u8; 8]>,
    },
    /// Post a completion to a peer's ring; if it has none, write to its event descriptor.
    Wake {
        /// The peer.
        peer: Arc<Waker>,
    },
}

impl Operation {
    /// The submission entry. Its pointers are good while `self` lives and is not changed.
    pub(super) fn entry(&mut self) -> squeue::Entry {
        match self {
            Self::Accept { listener, .. } => accept(fd(&**listener)),
            Self::Receive { socket, buffer, .. } => {
                let spare = buffer.spare_capacity_mut();
                assert!(!spare.is_empty(), "nowhere to receive to");
                let len = u32::try_from(spare.len().min(RECEIVE_BYTES_MAX)).unwrap_or(u32::MAX);
                opcode::Recv::new(fd(&**socket), spare.as_mut_ptr().cast(), len).build()
            }
            Self::Send {
                socket, message, ..
            } => {
                assert!(message.sink.bytes() > 0, "nothing to send");
                opcode::SendMsg::new(fd(&**socket), message.describe())
                    .flags(libc::MSG_NOSIGNAL.cast_unsigned())
                    .build()
            }
            Self::Write(write) => {
                opcode::Write::new(fd(&write.file), write.bytes().as_ptr(), write.len)
                    .offset(write.position)
                    .rw_flags(crate::faults::write_flags())
                    .build()
            }
            Self::Fill(fill) => opcode::Write::new(fd(&fill.file), fill.bytes().as_ptr(), fill.len)
                .offset(fill.position)
                .build(),
            Self::Read(read) => {
                let len = read.len - read.filled;
                let (file, rest, position) = read.remainder();
                opcode::Read::new(fd(file), rest.as_mut_ptr(), len)
                    .offset(position)
                    .build()
            }
            Self::Event { waker, count } => {
                opcode::Read::new(types::Fd(waker.event_fd()), count.as_mut_ptr(), 8).build()
            }
            Self::Wake { peer } => match peer.ring_fd() {
                Some(ring) => opcode::MsgRingData::new(types::Fd(ring), 0, WOKEN, None).build(),
                None => {
                    opcode::Write::new(types::Fd(peer.event_fd()), ONE_EVENT.as_ptr(), 8).build()
                }
            },
        }
    }

    /// Interprets the final completion.
    pub(super) fn finish(self, result: i32) -> Completed {
        match self {
            Self::Accept { door, .. } => accepted(door, result),
            Self::Receive {
                connection,
                mut buffer,
                ..
            } => {
                let result = count(result);
                if let Ok(received) = result {
                    assert!(
                        received <= buffer.capacity() - buffer.len(),
                        "received too much"
                    );
                    // SAFETY: the kernel filled exactly `received` bytes after the present length, within
                    // the capacity, as its completion says.
                    unsafe { buffer.set_len(buffer.len() + received) };
                }
                Completed::Received {
                    connection,
                    buffer,
                    result,
                }
            }
            Self::Send {
                connection,
                message,
                ..
            } => Completed::Sent {
                connection,
                message,
                result: count(result),
            },
            Self::Write(DurableWrite {
                id,
                buffer,
                len,
                started,
                ..
            }) => Completed::Written {
                id,
                buffer,
                len,
                started,
                result: count(result),
            },
            Self::Fill(Fill { index, .. }) => Completed::Filled {
                index,
                result: count(result),
            },
            Self::Read(read) => Completed::Read {
                read,
                result: count(result),
            },
            Self::Event { waker, count } => Completed::Event { waker, count },
            Self::Wake { peer } if result < 0 => Completed::WakeFailed { peer },
            Self::Wake { .. } => Completed::Woken,
        }
    }
}

impl AsFd for Operation {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match self {
            Self::Accept { listener, .. } => listener.as_fd(),
            Self::Receive { socket, .. } | Self::Send { socket, .. } => socket.as_fd(),
            Self::Write(write) => write.file.as_fd(),
            Self::Fill(fill) => fill.file.as_fd(),
            Self::Read(read) => read.file.as_fd(),
            Self::Event { waker, .. } | Self::Wake { peer: waker } => waker.as_fd(),
        }
    }
}

fn fd(descriptor: &impl AsRawFd) -> types::Fd {
    types::Fd(descriptor.as_raw_fd())
}

/// The result of the libc call that has just returned.
pub(super) fn count_or_errno(result: impl TryInto<usize>) -> Result<usize, Errno> {
    let errno = |_| Errno::from_io_error(&std::io::Error::last_os_error()).unwrap_or(Errno::IO);
    result.try_into().map_err(errno)
}

fn count(result: i32) -> Result<usize, i32> {
    usize::try_from(result).map_err(|_| -result)
}

fn accept(listener: types::Fd) -> squeue::Entry {
    // The peer address is read from the socket later.
    let (address, len) = (std::ptr::null_mut(), std::ptr::null_mut());
    let accept = opcode::Accept::new(listener, address, len);
    accept.flags(libc::SOCK_CLOEXEC).build()
}

/// Interprets the completion of an accept.
fn accepted(door: usize, result: RawFd) -> Completed {
    let result = if result < 0 {
        Err(-result)
    } else {
        // SAFETY: the kernel opened this descriptor for us with this completion and nobody else knows it.
        Ok(TcpStream::from(unsafe { OwnedFd::from_raw_fd(result) }))
    };
    Completed::Accepted { door, result }
}

/// A write that completes when it is durable.
#[derive(Debug)]
pub(crate) struct DurableWrite {
    /// Correlation.
    pub(crate) id: IoId,
    /// The file.
    pub(crate) file: Arc<std::fs::File>,
    /// The data.
    pub(crate) buffer: AlignedBuffer,
    /// Bytes to write.
    pub(crate) len: u32,
    /// Byte position in the file.
    pub(crate) position: u64,
    /// When it was started.
    pub(crate) started: Instant,
}

impl DurableWrite {
    /// The bytes to write.
    pub(super) fn bytes(&self) -> &[u8] {
        assert!(
            self.len as usize <= self.buffer.len(),
            "write beyond the buffer"
        );
        &self.buffer.bytes()[..self.len as usize]
    }
}

/// A write from shared memory, without a flush.
#[derive(Debug)]
pub(crate) struct Fill {
    /// Correlation.
    pub(crate) index: usize,
    /// The file.
    pub(crate) file: Arc<std::fs::File>,
    /// Shared, and therefore immutable during the write.
    pub(crate) memory: Arc<AlignedBuffer>,
    /// First byte of the part.
    pub(crate) start: usize,
    /// Bytes to write.
    pub(crate) len: u32,
    /// Byte position in the file.
    pub(crate) position: u64,
}

impl Fill {
    /// The bytes to write.
    pub(super) fn bytes(&self) -> &[u8] {
        &self.memory.bytes()[self.start..][..self.len as usize]
    }
}

/// A read, possibly not complete.
#[derive(Debug)]
pub(crate) struct PartialRead {
    /// Correlation.
    pub(crate) id: IoId,
    /// The file.
    pub(crate) file: Arc<std::fs::File>,
    /// Into.
    pub(crate) buffer: AlignedBuffer,
    /// Bytes already read into the buffer.
    pub(crate) filled: u32,
    /// Bytes wanted in all.
    pub(crate) len: u32,
    /// Byte position of the buffer's start in the file.
    pub(crate) position: u64,
    /// When it was started.
    pub(crate) started: Instant,
}

impl PartialRead {
    /// The file, the unfilled part of the buffer, and the position of that part in the file.
    pub(super) fn remainder(&mut self) -> (&std::fs::File, &mut [u8], u64) {
        assert!(
            self.len as usize <= self.buffer.len(),
            "read beyond the buffer"
        );
        assert!(self.filled < self.len, "nothing left to read");
        let rest = &mut self.buffer.bytes_mut()[self.filled as usize..self.len as usize];
        (&self.file, rest, self.position + u64::from(self.filled))
    }
}

/// How an operation ended. Errors are plain errno values.
#[derive(Debug)]
pub(crate) enum Completed {
    /// An accept gave a connection or an error.
    Accepted {
        /// The number of its listener.
        door: usize,
        /// The connection.
        result: Result<TcpStream, i32>,
    },
    /// A receive ended; zero bytes mean that the peer is done.
    Received {
        /// The connection.
        connection: ConnectionId,
        /// With the bytes.
        buffer: BytesMut,
        /// Bytes received.
        result: Result<usize, i32>,
    },
    /// A send ended, possibly short.
    Sent {
        /// The connection.
        connection: ConnectionId,
        /// The message, with the sent bytes not yet consumed.
        message: Box<Message>,
        /// Bytes transferred.
        result: Result<usize, i32>,
    },
    /// A write ended.
    Written {
        /// Correlation.
        id: IoId,
        /// To be given back.
        buffer: AlignedBuffer,
        /// Bytes asked for.
        len: u32,
        /// When it was started.
        started: Instant,
        /// Bytes written.
        result: Result<usize, i32>,
    },
    /// A write from shared memory ended, possibly short.
    Filled {
        /// The index of the write.
        index: usize,
        /// Bytes written.
        result: Result<usize, i32>,
    },
    /// A read ended, possibly short.
    Read {
        /// The read and its buffer.
        read: PartialRead,
        /// Bytes added.
        result: Result<usize, i32>,
    },
    /// A thread without a ring woke this core.
    Event {
        /// Returned for reuse.
        waker: Arc<Waker>,
        /// Returned for reuse.
        count: Box<[u8; 8]>,
    },
    /// A peer woke this core, or this core woke a peer: nothing to do.
    Woken,
    /// A peer's ring took no message; its event descriptor must be used.
    WakeFailed {
        /// The peer.
        peer: Arc<Waker>,
    },
}
