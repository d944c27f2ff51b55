//! The links of one data core to the cores of other brokers.
//!
//! Owns: their sockets, codecs and buffers, apart from the clients' connections and memory.
//! Never: connects, authenticates, pauses reading or closes an idle link; the machine's credits and timers do that.
//! Invariants: a link has one receive and at most one send in flight; the frames of a round share one send.
//! Source: docs/design/links.md#data-links; ADR-0039.

use std::collections::{BTreeMap, VecDeque};
use std::net::{Shutdown, TcpStream};
use std::rc::Rc;

use api::fault::Fault;
use broker::handover::{Handover, LinkCodec};
use broker::peer::{FRAME_BYTES_MAX, LinkId, PeerCore, PeerInput};
use bytes::{Bytes, BytesMut};
use model::fatal::Fatal;
use model::ids::ConnectionId;

use crate::ring::{Message, Operation, Ring};

/// Marks the ring operations of links. No client connection has this bit.
const LINK_BIT: u64 = 1 << 63;
/// Bytes of a new link's receive buffer. Large machines have many links, and half of them carry only acknowledgments.
const RECEIVE_BYTES_MIN: usize = 16 << 10;
/// Bytes that a receive buffer grows to, which one round decrypts in about 100 us.
const RECEIVE_BYTES_MAX: usize = 256 << 10;
/// Bytes queued on one link, beyond which it is closed. The machine's credits keep far below it.
const QUEUED_BYTES_MAX: usize = 2 * FRAME_BYTES_MAX;

/// Whether a completion belongs to a link.
pub(crate) fn is_link(connection: ConnectionId) -> bool {
    connection.get() & LINK_BIT != 0
}

fn link_of(connection: ConnectionId) -> LinkId {
    LinkId(connection.get() & !LINK_BIT)
}

#[derive(Debug)]
struct Link {
    peer: PeerCore,
    socket: Rc<TcpStream>,
    codec: Box<dyn LinkCodec>,
    /// `None` while the ring has it.
    buffer: Option<BytesMut>,
    /// `None` while the ring has it.
    message: Option<Box<Message>>,
    /// The allocation that sends reuse.
    sealed: BytesMut,
    /// A game day drops its frames. It never carries one again, because a link has no gaps.
    is_cut: bool,
}

impl Link {
    fn serve(&mut self, link: LinkId, ring: &mut Ring) -> Result<(), Fatal> {
        let connection = ConnectionId::new(link.0 | LINK_BIT);
        if let Some(message) = self
            .message
            .as_mut()
            .filter(|message| message.sink.bytes() == 0)
        {
            self.codec.transmit(&mut self.sealed);
            message.sink.push(self.sealed.split().freeze());
        }
        if let Some(message) = self.message.take_if(|message| message.sink.bytes() > 0) {
            let socket = Rc::clone(&self.socket);
            ring.start(Operation::Send {
                connection,
                socket,
                message,
            })?;
        }
        if let Some(buffer) = self.buffer.take() {
            let socket = Rc::clone(&self.socket);
            ring.start(Operation::Receive {
                connection,
                socket,
                buffer,
            })?;
        }
        Ok(())
    }

    fn poll_frames(&mut self, link: LinkId) -> impl Iterator<Item = PeerInput> {
        let is_cut = self.is_cut;
        std::iter::from_fn(|| self.codec.poll_frame())
            .filter(move |_| !is_cut)
            .map(move |frame| PeerInput::Frame { link, frame })
    }
}

impl Drop for Link {
    /// Ends the operations in flight, which keep the descriptor open.
    fn drop(&mut self) {
        // This fails only if the other end has reset the connection.
        drop(self.socket.shutdown(Shutdown::Both));
    }
}

/// The links of one core.
#[derive(Debug, Default)]
pub(crate) struct Links {
    open: BTreeMap<LinkId, Link>,
    last: u64,
    /// Links that may have an operation to start.
    touched: Vec<LinkId>,
    inputs: VecDeque<PeerInput>,
    cut: Option<Fault>,
}

impl Links {
    /// Takes a link, with the frames that arrived together with its hello.
    pub(crate) fn adopt(&mut self, handover: Handover) {
        let Handover {
            broker,
            shard,
            is_dialed,
            link,
        } = handover;
        let peer = PeerCore { broker, shard };
        let Some((socket, codec)) = link else {
            return self.inputs.push_back(PeerInput::DialFailed { peer });
        };
        self.last += 1;
        let link = LinkId(self.last);
        let state = self.open.entry(link).or_insert(Link {
            peer,
            socket: Rc::new(socket.into()),
            codec,
            buffer: Some(BytesMut::with_capacity(RECEIVE_BYTES_MIN)),
            message: Some(Message::new()),
            sealed: BytesMut::new(),
            is_cut: self.cut.is_some_and(|cut| cut.cuts(broker)),
        });
        self.inputs.push_back(PeerInput::Opened {
            link,
            peer,
            is_dialed,
        });
        self.inputs.extend(state.poll_frames(link));
        self.touched.push(link);
    }

    /// Takes the end of a receive.
    pub(crate) fn received(
        &mut self,
        connection: ConnectionId,
        mut buffer: BytesMut,
        result: Result<usize, i32>,
    ) {
        let link = link_of(connection);
        let Some(state) = self.open.get_mut(&link) else {
            return;
        };
        if !matches!(result, Ok(1..) | Err(libc::EINTR | libc::EAGAIN)) {
            return self.end(link);
        }
        let decoded = state.codec.receive(&buffer);
        self.inputs.extend(state.poll_frames(link));
        if let Err(why) = decoded {
            tracing::warn!(broker = %state.peer.broker, why, "a data link delivered invalid bytes");
            return self.end(link);
        }
        if buffer.len() == buffer.capacity() && buffer.len() < RECEIVE_BYTES_MAX {
            buffer = BytesMut::with_capacity(2 * buffer.len());
        }
        buffer.clear();
        state.buffer = Some(buffer);
        self.touched.push(link);
    }

    /// Takes the end of a send.
    pub(crate) fn sent(
        &mut self,
        connection: ConnectionId,
        mut message: Box<Message>,
        result: Result<usize, i32>,
    ) {
        let link = link_of(connection);
        let Some(state) = self.open.get_mut(&link) else {
            return;
        };
        match result {
            Ok(bytes) => message.sink.consume(bytes),
            Err(libc::EINTR | libc::EAGAIN) => {}
            Err(_) => return self.end(link),
        }
        state.message = Some(message);
        self.touched.push(link);
    }

    /// Queues a frame.
    pub(crate) fn send(&mut self, link: LinkId, chunks: Vec<Bytes>) {
        let Some(state) = self.open.get_mut(&link).filter(|one| !one.is_cut) else {
            return;
        };
        if state.codec.queued_bytes() > QUEUED_BYTES_MAX {
            tracing::warn!(broker = %state.peer.broker, "a data link is closed because the other end does not read");
            return self.end(link);
        }
        state.codec.send(chunks);
        self.touched.push(link);
    }

    /// Closes a link that the machine has forgotten.
    pub(crate) fn close(&mut self, link: LinkId) {
        self.open.remove(&link);
    }

    /// Drops the frames of the links that a fault names, also of those that open later.
    pub(crate) fn cut(&mut self, fault: Fault) {
        self.cut = Some(fault);
        for link in self.open.values_mut() {
            link.is_cut |= fault.cuts(link.peer.broker);
        }
    }

    /// Ends that fault, and closes the links that it has cut.
    pub(crate) fn mend(&mut self) {
        self.cut = None;
        let cut = self.open.extract_if(.., |_, link| link.is_cut);
        self.inputs
            .extend(cut.map(|(link, _)| PeerInput::Closed { link }));
    }

    fn end(&mut self, link: LinkId) {
        self.close(link);
        self.inputs.push_back(PeerInput::Closed { link });
    }

    /// The next event for the machine.
    pub(crate) fn poll_input(&mut self) -> Option<PeerInput> {
        self.inputs.pop_front()
    }

    /// Starts the pending sends and receives.
    ///
    /// # Errors
    /// The driver has failed.
    pub(crate) fn serve_touched(&mut self, ring: &mut Ring) -> Result<(), Fatal> {
        while let Some(link) = self.touched.pop() {
            if let Some(state) = self.open.get_mut(&link) {
                state.serve(link, ring)?;
            }
        }
        Ok(())
    }
}
