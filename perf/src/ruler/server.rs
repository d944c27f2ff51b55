//! The blocking rulers: bare echo, bare durable path and bare replicated path, one thread per connection.
//!
//! Owns: [`Prepared`] and the choice of [`Kind`].
//! Never: batches, lingers or polls: it is the simplest correct server.
//! Invariants: one answer per request, in order.
//! Source: docs/performance-method.md#rulers (bare echo, bare durable path).

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use rustix::io::ReadWriteFlags;

use super::direct::{Aligned, BLOCK, Prewritten, round_up};
use super::frames::{Answers, Request};
use super::grouped;
use crate::error::BenchError;
use crate::setup::connect;
use crate::wire::inbox::{Inbox, Received};

/// Bytes of a ruler's prewritten file.
const FILE_BYTES: u64 = 256 << 20;
/// Bytes of one request, at most.
pub const REQUEST_BYTES_MAX: usize = 8 << 20;

/// Which ruler.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Kind {
    /// Reads a request, answers. Fetch is answered with 1 MiB of batches.
    Echo,
    /// Reads a request, writes it with RWF_DSYNC, answers; one thread per connection.
    Durable,
    /// One thread, one ring, group commit with two groups in flight.
    Grouped,
}

/// A ruler that is ready to serve: its file is prewritten, its answers are built.
#[derive(Debug)]
pub struct Prepared {
    kind: Kind,
    answers: Answers,
    file: Option<Prewritten>,
    followers: Vec<SocketAddr>,
}

impl Prepared {
    /// Prepares a ruler that keeps its file in `directory`.
    ///
    /// # Errors
    /// The file cannot be prewritten.
    pub fn new(kind: Kind, directory: &Path) -> Result<Self, BenchError> {
        let file = match kind {
            Kind::Echo => None,
            Kind::Durable | Kind::Grouped => Some(Prewritten::create(directory, FILE_BYTES)?),
        };
        Ok(Self {
            kind,
            answers: Answers::new(1 << 20)?,
            file,
            followers: Vec::new(),
        })
    }

    /// Forwards each request to other rulers before its own write, and answers after all of them.
    ///
    /// # Errors
    /// The grouped ruler cannot forward.
    pub fn forwarding_to(self, followers: Vec<SocketAddr>) -> Result<Self, BenchError> {
        if self.kind == Kind::Grouped && !followers.is_empty() {
            return Err(BenchError::Usage(
                "the grouped ruler has no followers; use `durable`".to_owned(),
            ));
        }
        Ok(Self { followers, ..self })
    }

    /// Serves until the process ends; connections that fail are dropped.
    ///
    /// # Errors
    /// The listener or the ring fails.
    pub fn serve(self, listener: &TcpListener) -> Result<(), BenchError> {
        match (self.kind, self.file) {
            (Kind::Grouped, Some(file)) => grouped::serve(listener, file, &self.answers),
            (Kind::Echo | Kind::Durable | Kind::Grouped, file) => {
                let log = file.map(|file| Arc::new(Log::new(file)));
                serve_each(
                    listener,
                    &Arc::new(self.answers),
                    log.as_ref(),
                    &self.followers,
                )
            }
        }
    }
}

fn serve_each(
    listener: &TcpListener,
    answers: &Arc<Answers>,
    log: Option<&Arc<Log>>,
    followers: &[SocketAddr],
) -> Result<(), BenchError> {
    for stream in listener.incoming() {
        let stream = stream.map_err(BenchError::network("accepting"))?;
        let answers = Arc::clone(answers);
        let log = log.map(Arc::clone);
        let followers = followers
            .iter()
            .copied()
            .map(connect)
            .collect::<Result<_, _>>()?;
        thread::Builder::new()
            .name("ruler".to_owned())
            .spawn(move || {
                // The generator closes its connections when a run is over.
                drop(converse(stream, &answers, log.as_deref(), followers));
            })
            .map_err(BenchError::local("starting a thread"))?;
    }
    Ok(())
}

fn converse(
    mut stream: TcpStream,
    answers: &Answers,
    log: Option<&Log>,
    mut followers: Vec<TcpStream>,
) -> Result<(), BenchError> {
    let failed = || BenchError::network("a ruler's connection");
    stream.set_nodelay(true).map_err(failed())?;
    let mut memory = Aligned::new(0);
    let mut inbox = Inbox::default();
    let mut out = Vec::new();
    let mut forwarded = Vec::new();
    loop {
        match inbox.receive(&mut stream).map_err(failed())? {
            Received::Closed => return Ok(()),
            Received::Nothing => continue,
            Received::Bytes(_) => {}
        }
        out.clear();
        while let Some(frame) = inbox.next_frame()? {
            let bytes = inbox.bytes(frame);
            forward(bytes, &mut followers, &mut forwarded).map_err(failed())?;
            if let Some(log) = log {
                log.commit(bytes, &mut memory)?;
            }
            answers.put(&mut out, Request::read(bytes)?);
        }
        // The answers of a follower are the same bytes as ours.
        for follower in &mut followers {
            follower.read_exact(&mut out).map_err(failed())?;
        }
        write_all(&mut stream, &out).map_err(failed())?;
    }
}

fn forward(request: &[u8], followers: &mut [TcpStream], frame: &mut Vec<u8>) -> io::Result<()> {
    if followers.is_empty() {
        return Ok(());
    }
    frame.clear();
    frame.extend(
        u32::try_from(request.len())
            .map_err(io::Error::other)?
            .to_be_bytes(),
    );
    frame.extend_from_slice(request);
    followers
        .iter_mut()
        .try_for_each(|follower| follower.write_all(frame))
}

fn write_all(stream: &mut TcpStream, out: &[u8]) -> io::Result<()> {
    if out.is_empty() {
        return Ok(());
    }
    stream.write_all(out)
}

/// The file of all connections: every request is written before it is answered.
#[derive(Debug)]
struct Log {
    file: Prewritten,
    next: AtomicU64,
}

impl Log {
    const fn new(file: Prewritten) -> Self {
        Self {
            file,
            next: AtomicU64::new(0),
        }
    }

    fn commit(&self, bytes: &[u8], memory: &mut Aligned) -> Result<(), BenchError> {
        let len = round_up(bytes.len());
        if bytes.len() > REQUEST_BYTES_MAX {
            return Err(BenchError::Usage("a request of more than 8 MiB".to_owned()));
        }
        if memory.bytes().len() < len {
            *memory = Aligned::new(len);
        }
        let (room, _) = memory.bytes_mut().split_at_mut(bytes.len());
        room.copy_from_slice(bytes);
        // Requests of all connections are appended in order; the file wraps at its end.
        let lap = self.file.len() - REQUEST_BYTES_MAX as u64;
        let at = self.next.fetch_add(len as u64, Ordering::Relaxed) % lap;
        let at = at / BLOCK as u64 * BLOCK as u64;
        let (block, _) = memory.bytes().split_at(len);
        self.file.write(block, at, ReadWriteFlags::DSYNC)
    }
}
