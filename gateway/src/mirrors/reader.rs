//! The process that reads the source, as the broker sees it.
//!
//! Owns: the child process and the socket to it.
//! Never: passes a credential in arguments or in the environment.
//! Invariants: the process ends with its [`Reader`]; after an exchange has failed, no later one succeeds.
//! Source: ADR-0031.

use std::io;
use std::process::Child;

use api::Problem;
use api::problem::{MIRROR_INVALID, MIRROR_SOURCE};
use bytes::Bytes;
use model::limits::mirror::READER_TIME_MAX;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::sync::watch;
use tokio::time::timeout;

use super::protocol::{self, Definition, Fetch, Piece, Request, Source};
use crate::desk::Desk;
use crate::either::{Either, either};

/// Its sender is dropped when the mirror must stop.
pub(super) type Stop = watch::Receiver<()>;

pub(super) struct Reader {
    child: Child,
    socket: Option<UnixStream>,
    stop: Stop,
}

impl Reader {
    pub(super) async fn open(
        desk: &Desk,
        definition: &Definition,
        stop: Stop,
    ) -> Result<Self, Problem> {
        let mut reader = Self::spawn(desk, stop)
            .map_err(|error| failed(format!("the reader process cannot start: {error}")))?;
        let (checked, _) = reader
            .exchange::<()>(&Request::Open(Box::new(definition.clone())))
            .await?;
        checked.map_err(|why| Problem::new(MIRROR_INVALID, why))?;
        Ok(reader)
    }

    fn spawn(desk: &Desk, stop: Stop) -> io::Result<Self> {
        let (ours, theirs) = std::os::unix::net::UnixStream::pair()?;
        ours.set_nonblocking(true)?;
        let socket = Some(UnixStream::from_std(ours)?);
        let child = desk.operator.start_mirror_reader(theirs.into())?;
        Ok(Self {
            child,
            socket,
            stop,
        })
    }

    pub(super) fn pid(&self) -> u32 {
        self.child.id()
    }

    pub(super) fn require_alive(&self) -> Result<(), Problem> {
        self.socket.as_ref().map(drop).ok_or_else(ended)
    }

    pub(super) async fn ask<T: DeserializeOwned>(
        &mut self,
        request: &Request,
    ) -> Result<T, Problem> {
        self.exchange(request).await?.0.map_err(failed)
    }

    /// The topics of the source, which must still be this cluster.
    pub(super) async fn topics(&mut self, cluster: &str) -> Result<Source, Problem> {
        let source: Source = self.ask(&Request::Topics).await?;
        if source.cluster != cluster {
            return Err(failed(format!(
                "the source was cluster {cluster}, but its address now leads to cluster {}",
                source.cluster
            )));
        }
        Ok(source)
    }

    pub(super) async fn fetch(&mut self, fetch: Fetch) -> Result<Vec<(Piece, Bytes)>, Problem> {
        let (pieces, mut batches) = self.exchange::<Vec<Piece>>(&Request::Fetch(fetch)).await?;
        let cut = pieces.map_err(failed)?.into_iter().map(|piece| {
            let own = batches.split_to(piece.bytes.min(batches.len()));
            (piece, own)
        });
        Ok(cut.collect())
    }

    async fn exchange<T: DeserializeOwned>(
        &mut self,
        request: &Request,
    ) -> Result<(Result<T, String>, Bytes), Problem> {
        let mut socket = self.socket.take().ok_or_else(ended)?;
        let answer = timeout(READER_TIME_MAX, call(&mut socket, request));
        let answer = match either(self.stop.changed(), answer).await {
            Either::First(_) => return Err(failed("the mirror was stopped")),
            Either::Second(answer) => answer.unwrap_or_else(|elapsed| Err(elapsed.into())),
        };
        let answer =
            answer.map_err(|error| failed(format!("the reader process has ended: {error}")))?;
        self.socket = Some(socket);
        Ok(answer)
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.child.kill().and_then(|()| self.child.wait()).ok();
    }
}

/// A problem of the source.
pub(super) fn failed(why: impl Into<String>) -> Problem {
    Problem::new(MIRROR_SOURCE, why)
}

fn ended() -> Problem {
    failed("the reader process has ended")
}

async fn call<T: DeserializeOwned>(
    socket: &mut UnixStream,
    request: &Request,
) -> io::Result<(T, Bytes)> {
    socket.write_all(&protocol::frame(request, 0)?).await?;
    let mut header = [0; 8];
    socket.read_exact(&mut header).await?;
    let (json, batches) = protocol::lengths(header)?;
    let mut body = vec![0; json + batches];
    socket.read_exact(&mut body).await?;
    let mut body = Bytes::from(body);
    Ok((serde_json::from_slice(&body.split_to(json))?, body))
}
