//! One socket of the thread `links`, from its first byte to its close or hand-over.
//!
//! Owns: the stages of a connection, and the judgment of its end.
//! Never: blocks; reads or writes more than one turn's worth at a time.
//! Invariants: only an open control link has no deadline; frames that arrived before the end are delivered before it.
//! Source: docs/design/links.md#evidence, docs/design/links.md#bounds.

use std::io::{self, ErrorKind, Read as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::Instant;

use broker::handover::Handover;
use model::ids::{BrokerId, ShardId};
use rustix::event::PollFlags;
use tls::peer::{Caller, Channel, JOIN_BYTES_MAX, Lane, Name, PeerError};

use super::codec::TlsCodec;
use super::dialer::Dial;
use super::{Cause, Event, LinkId, Shared};

/// Bytes that a stranger may send in all: a handshake and one request.
const STRANGER_BYTES_MAX: usize = 2 * JOIN_BYTES_MAX;

#[derive(Debug)]
pub(super) enum Stage {
    /// Waits for the welcome.
    Dialing(Dial),
    /// Waits for the hello.
    Accepted,
    /// Waits for a joiner's request.
    Joining,
    /// The control core has the joiner's request.
    Asked,
    /// An open control link.
    Open,
    /// Sends the rest and waits for the other end to close. Closing with unread bytes would reset the connection.
    Closing,
}

/// Why a connection cannot go on.
#[derive(Debug)]
pub(super) struct Ending {
    pub(super) cause: Cause,
    pub(super) why: String,
}

impl Ending {
    pub(super) fn other(why: impl ToString) -> Self {
        Self {
            cause: Cause::Other,
            why: why.to_string(),
        }
    }
}

impl From<PeerError> for Ending {
    fn from(error: PeerError) -> Self {
        Self::other(error)
    }
}

impl From<io::Error> for Ending {
    /// A reset before the welcome is no evidence: a live broker drops strangers when it has too many.
    fn from(error: io::Error) -> Self {
        let cause = match error.kind() {
            ErrorKind::ConnectionRefused => Cause::Broken,
            _ => Cause::Other,
        };
        Self {
            cause,
            why: error.to_string(),
        }
    }
}

/// The ends of a data link that is ready for its core.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ends {
    own: ShardId,
    broker: BrokerId,
    shard: ShardId,
}

#[derive(Debug)]
pub(super) struct Connection {
    pub(super) link: LinkId,
    pub(super) socket: TcpStream,
    pub(super) remote: SocketAddr,
    pub(super) channel: Channel,
    pub(super) stage: Stage,
    pub(super) until: Option<Instant>,
    /// It was accepted and has not proved a certificate.
    pub(super) is_stranger: bool,
    pub(super) received_bytes: usize,
}

impl Connection {
    pub(super) fn interest(&self, shared: &Shared) -> PollFlags {
        let mut flags = PollFlags::empty();
        flags.set(PollFlags::IN, !(self.is_open() && shared.is_congested()));
        flags.set(PollFlags::OUT, self.channel.has_output());
        flags
    }

    pub(super) fn is_open(&self) -> bool {
        matches!(self.stage, Stage::Open)
    }

    /// Reads once.
    pub(super) fn read(&mut self, buffer: &mut [u8]) -> Result<(), Ending> {
        let bytes = match self.socket.read(buffer) {
            Ok(0) => {
                return self.judge(io::Error::new(
                    ErrorKind::UnexpectedEof,
                    "the other end closed the connection",
                ));
            }
            Ok(bytes) => bytes,
            Err(error) => return self.judge(error),
        };
        self.received_bytes = self.received_bytes.saturating_add(bytes);
        if self.is_stranger && self.received_bytes > STRANGER_BYTES_MAX {
            return Err(Ending::other("it sent too much without a certificate"));
        }
        match &self.stage {
            Stage::Closing => return Ok(()),
            // This IP address answers, so it gets all the time that is left.
            Stage::Dialing(dial) => self.until = Some(dial.until),
            Stage::Accepted | Stage::Joining | Stage::Asked | Stage::Open => {}
        }
        Ok(self.channel.receive(&buffer[..bytes])?)
    }

    /// Writes one turn's worth.
    pub(super) fn write(&mut self) -> Result<(), Ending> {
        match self.channel.transmit(&mut self.socket) {
            // The unread bytes may end with `close_notify`, so the reads that follow decide.
            Err(error) if self.is_open() && is_reset(&error) => Ok(()),
            Err(error) => self.judge(error),
            Ok(()) if matches!(self.stage, Stage::Closing) && !self.channel.has_output() => {
                Ok(self.socket.shutdown(Shutdown::Write)?)
            }
            Ok(()) => Ok(()),
        }
    }

    fn judge(&self, error: io::Error) -> Result<(), Ending> {
        match error.kind() {
            ErrorKind::WouldBlock | ErrorKind::Interrupted => Ok(()),
            _ if self.is_open() && is_reset(&error) => Err(Ending {
                cause: Cause::Broken,
                why: error.to_string(),
            }),
            _ => Err(error.into()),
        }
    }

    /// Acts on the frames that have arrived. Returns the ends of a data link that must now be handed over.
    pub(super) fn advance(&mut self, shared: &Shared, own: &Name) -> Result<Option<Ends>, Ending> {
        let ends = match self.stage {
            Stage::Dialing(Dial { lane, .. }) => self.take_welcome(shared, lane)?,
            Stage::Accepted => self
                .take_hello(shared, own)
                .inspect_err(|ending| self.channel.refuse(ending.why.clone()))?,
            Stage::Joining | Stage::Asked | Stage::Open => None,
            Stage::Closing => return Ok(None),
        };
        if ends.is_none() {
            self.take_frames(shared)?;
        }
        match self.channel.has_peer_closed() {
            true => Err(Ending::other("the other end closed the link")),
            false => Ok(ends),
        }
    }

    fn take_welcome(&mut self, shared: &Shared, lane: Lane) -> Result<Option<Ends>, Ending> {
        match (self.channel.poll_welcome()?, lane) {
            (None, _) => {}
            (Some(name), Lane::Control) => self.open(shared, &name),
            (Some(name), Lane::Data { from, to }) => {
                return admit_data_link(shared, from, &name, to).map(Some);
            }
        }
        Ok(None)
    }

    fn take_hello(&mut self, shared: &Shared, own: &Name) -> Result<Option<Ends>, Ending> {
        let mut ends = None;
        match self.channel.poll_hello(own)? {
            None => return Ok(None),
            Some(Caller::Member(name, Lane::Data { from, to })) => {
                ends = Some(admit_data_link(shared, to, &name, from)?)
            }
            Some(_) if shared.is_congested() => {
                return Err(Ending::other("the control core is busy"));
            }
            Some(Caller::Member(name, Lane::Control)) => self.open(shared, &name),
            Some(Caller::Joiner) => self.stage = Stage::Joining,
        }
        self.channel.welcome();
        Ok(ends)
    }

    fn open(&mut self, shared: &Shared, name: &Name) {
        let is_dialed = matches!(self.stage, Stage::Dialing(_));
        (self.stage, self.until, self.is_stranger) = (Stage::Open, None, false);
        shared.emit(Event::Opened {
            link: self.link,
            broker: name.broker,
            disk: name.disk,
            is_dialed,
        });
    }

    fn take_frames(&mut self, shared: &Shared) -> Result<(), Ending> {
        let link = self.link;
        while let Some(frame) = self.channel.poll_frame() {
            match self.stage {
                Stage::Open => shared.emit(Event::Frame { link, frame }),
                Stage::Joining => {
                    self.stage = Stage::Asked;
                    self.until = Some(Instant::now() + shared.settings.join_time);
                    shared.emit(Event::Join {
                        link,
                        from: self.remote,
                        request: frame,
                    });
                }
                _ => return Err(Ending::other("a joiner sent a second request")),
            }
        }
        Ok(())
    }

    /// Gives a data link to its core. An accepted link still holds its welcome, so only a live core answers a dial.
    pub(super) fn hand_over(self, shared: &Shared, ends: Ends) {
        let Ends { own, broker, shard } = ends;
        let is_dialed = matches!(self.stage, Stage::Dialing(_));
        // On older kernels io_uring answers EAGAIN for a non-blocking socket instead of waiting.
        if let (Some(core), Ok(())) = (shared.core(own), self.socket.set_nonblocking(false)) {
            let link = Some((self.socket.into(), Box::new(TlsCodec(self.channel)) as _));
            core.try_hand_over(Handover {
                broker,
                shard,
                is_dialed,
                link,
            });
        }
    }
}

/// A data link needs a current member on the other end, and a core on this one.
fn admit_data_link(
    shared: &Shared,
    own: ShardId,
    name: &Name,
    shard: ShardId,
) -> Result<Ends, Ending> {
    let broker = name.broker;
    // The list of members is empty during the start, and is set before the cores are attached.
    if shared.cores.get().is_none() {
        return Err(Ending::other("the data cores have not started yet"));
    }
    if shared
        .member(broker)
        .is_none_or(|member| member.disk != name.disk)
    {
        return Err(Ending::other(format!(
            "broker {broker} is not registered with the disk in its certificate"
        )));
    }
    match shared.core(own) {
        Some(_) => Ok(Ends { own, broker, shard }),
        None => Err(Ending::other(format!("core {own} is not running"))),
    }
}

fn is_reset(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::ConnectionReset | ErrorKind::BrokenPipe | ErrorKind::UnexpectedEof
    )
}
