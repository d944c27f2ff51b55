//! Bodies of requests.
//!
//! Owns: the total memory of request bodies, and the timeout of each.
//! Never: reads more than was reserved.
//! Invariants: a reservation is released when its request is answered or abandoned.
//! Source: docs/design/gateway.md#http, ARCHITECTURE.md#invariants (A9).

use std::io::Write;
use std::pin::Pin;
use std::rc::Rc;

use api::Problem;
use api::problem::{BAD_BODY, BODY_TOO_LARGE, BUSY};
use bytes::{Bytes, BytesMut};
use flate2::write::MultiGzDecoder;
use futures_util::FutureExt;
use hyper::body::{Body, Frame, Incoming};
use model::limits::http::{BODIES_BYTES_MAX, BODY_BYTES_MAX, BODY_TIME_MAX, LINE_BYTES_MAX};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::Number;
use tokio::time::timeout;

use crate::desk::Desk;

/// Bytes of lines that are stored as one batch. It must fit the default `max.message.bytes` of 1 MiB.
const TOGETHER_BYTES: usize = 960 << 10;
/// Every integer up to this value is exact in an `f64`.
const EXACT: f64 = 9_007_199_254_740_992.0;
/// Compressed bytes that are read before other requests get a turn. Output is no measure of work: empty members have none.
const INFLATE_STEP_BYTES: usize = 512;
/// Deflate makes at most 1,032 bytes of one, and the decoder holds back up to 64 KiB.
const INFLATED_STEP_BYTES: usize = INFLATE_STEP_BYTES * 1_032 + (64 << 10);
/// Blank lines that are skipped before other requests get a turn.
const BLANK_LINES_STEP: usize = 16_384;

/// The `Content-Encoding` of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encoding {
    Identity,
    Gzip,
}

impl Encoding {
    /// The encoding that the header names.
    ///
    /// # Errors
    /// It is unknown. Ignoring it would store compressed bytes as the value of a record.
    pub(crate) fn named(header: &str) -> Result<Self, Problem> {
        match header.to_ascii_lowercase().as_str() {
            "" | "identity" => Ok(Self::Identity),
            "gzip" | "x-gzip" => Ok(Self::Gzip),
            other => {
                let detail =
                    format!("Content-Encoding `{other}` is not supported; use gzip or none");
                Err(Problem::new(BAD_BODY, detail))
            }
        }
    }
}

/// Reads a whole body. Its memory stays reserved while the reservation lives.
///
/// # Errors
/// It is too large, too slow or cut off, or there is no room for it now.
pub(crate) async fn read(
    desk: &Rc<Desk>,
    incoming: &mut Incoming,
    encoding: Encoding,
) -> Result<(Bytes, Option<Room>), Problem> {
    if incoming.is_end_stream() {
        return Ok((Bytes::new(), None));
    }
    // Without a length, the reservation grows as data arrives.
    let announced = incoming.size_hint().upper().unwrap_or(0);
    let announced = usize::try_from(announced).unwrap_or(usize::MAX);
    if announced > BODY_BYTES_MAX {
        return Err(too_large(announced));
    }
    let mut room = Room::new(desk);
    room.grow_to(announced)?;
    let read = timeout(BODY_TIME_MAX, gather(incoming, &mut room)).await;
    let body = read.unwrap_or_else(|_| {
        let detail = format!("it did not arrive within {BODY_TIME_MAX:?}");
        Err(Problem::new(BAD_BODY, detail))
    })?;
    let body = match encoding {
        Encoding::Identity => body,
        Encoding::Gzip => inflate(&body, |bytes| room.grow_to(bytes)).await?,
    };
    room.shrink_to(body.len());
    Ok((body, Some(room)))
}

/// Decompresses within the bounds of an uncompressed body.
async fn inflate(
    compressed: &[u8],
    mut reserve: impl FnMut(usize) -> Result<(), Problem>,
) -> Result<Bytes, Problem> {
    let damaged = |error| Problem::new(BAD_BODY, format!("gzip: {error}"));
    let check_size = |bytes| match bytes > BODY_BYTES_MAX {
        true => Err(too_large(bytes)),
        false => Ok(()),
    };
    let mut decoder = MultiGzDecoder::new(Vec::new());
    for step in compressed.chunks(INFLATE_STEP_BYTES) {
        reserve(compressed.len() + decoder.get_ref().len() + INFLATED_STEP_BYTES)?;
        decoder.write_all(step).map_err(damaged)?;
        check_size(decoder.get_ref().len())?;
        tokio::task::yield_now().await;
    }
    let whole = decoder.finish().map_err(damaged)?;
    check_size(whole.len())?;
    Ok(whole.into())
}

fn too_large(bytes: usize) -> Problem {
    let detail = format!("{bytes} bytes, at most {BODY_BYTES_MAX} are read");
    Problem::new(BODY_TOO_LARGE, detail)
}

async fn gather(incoming: &mut Incoming, room: &mut Room) -> Result<Bytes, Problem> {
    let mut whole = BytesMut::new();
    while let Some(frame) =
        std::future::poll_fn(|context| Pin::new(&mut *incoming).poll_frame(context)).await
    {
        let frame = frame.map_err(|error| Problem::new(BAD_BODY, error.to_string()))?;
        let Ok(data) = frame.into_data() else {
            continue;
        };
        if whole.len() + data.len() > BODY_BYTES_MAX {
            return Err(too_large(whole.len() + data.len()));
        }
        room.grow_to(whole.len() + data.len())?;
        whole.extend_from_slice(&data);
    }
    Ok(whole.freeze())
}

/// Lines of a body that may have no end.
pub(crate) struct Lines {
    body: Incoming,
    /// Bytes received but not consumed.
    rest: BytesMut,
    /// The length of its prefix known to have no line break.
    searched: usize,
    room: Room,
    is_over: bool,
}

impl Lines {
    /// Begins to read. A compressed body is read whole first, so it must end.
    ///
    /// # Errors
    /// Those of [`read`], for a compressed body.
    pub(crate) async fn open(
        desk: &Rc<Desk>,
        mut body: Incoming,
        encoding: Encoding,
    ) -> Result<Self, Problem> {
        let is_over = encoding != Encoding::Identity;
        let (rest, room) = match is_over {
            true => read(desk, &mut body, encoding).await?,
            false => (Bytes::new(), None),
        };
        Ok(Self {
            body,
            rest: rest.into(),
            searched: 0,
            room: room.unwrap_or_else(|| Room::new(desk)),
            is_over,
        })
    }

    /// The available lines, up to a limit; none at the end.
    ///
    /// # Errors
    /// One is too long, or the body broke off.
    pub(crate) async fn next(&mut self, max: usize) -> Result<Vec<Bytes>, Problem> {
        let mut taken = Vec::new();
        let mut blank = 0_usize;
        loop {
            let mut lines = std::mem::take(&mut taken);
            let mut bytes: usize = lines.iter().map(Bytes::len).sum();
            while lines.len() < max
                && let Some(end) = self.line_end()
            {
                if !lines.is_empty() && bytes + end > TOGETHER_BYTES {
                    return Ok(lines);
                }
                let line = self.rest.split_to(end + 1).freeze();
                if !line.trim_ascii().is_empty() {
                    bytes += line.len();
                    lines.push(line);
                    continue;
                }
                blank += 1;
                if blank.is_multiple_of(BLANK_LINES_STEP) {
                    tokio::task::yield_now().await;
                }
            }
            if lines.is_empty() && self.is_over {
                let last = self.rest.split().freeze();
                lines.extend(Some(last).filter(|line| !line.trim_ascii().is_empty()));
                return Ok(lines);
            }
            // Include lines that arrived meanwhile, which saves a second wait for the disk.
            let has_room = lines.len() < max && bytes < TOGETHER_BYTES;
            if !lines.is_empty() && has_room && !self.is_over && self.take_ready()? {
                taken = lines;
                continue;
            }
            if !lines.is_empty() {
                return Ok(lines);
            }
            if self.rest.len() > LINE_BYTES_MAX {
                let detail = format!("a line has more than {LINE_BYTES_MAX} bytes");
                return Err(Problem::new(BODY_TOO_LARGE, detail));
            }
            self.read().await?;
        }
    }

    /// The end of the first line. No byte is searched twice.
    fn line_end(&mut self) -> Option<usize> {
        let new = self.rest.get(self.searched..).unwrap_or_default();
        let end = memchr::memchr(b'\n', new).map(|end| self.searched + end);
        self.searched = end.map_or(self.rest.len(), |_| 0);
        end
    }

    async fn read(&mut self) -> Result<(), Problem> {
        self.room.shrink_to(self.rest.len());
        let is_open = !self.rest.is_empty();
        let frame = std::future::poll_fn(|context| Pin::new(&mut self.body).poll_frame(context));
        // A stream may pause between its lines, but not within one.
        let frame = match is_open {
            false => frame.await,
            true => timeout(BODY_TIME_MAX, frame).await.map_err(|_| {
                let detail = format!("the rest of a line did not arrive within {BODY_TIME_MAX:?}");
                Problem::new(BAD_BODY, detail)
            })?,
        };
        self.take_frame(frame)
    }

    /// Takes the available data without waiting; `false` if there is none.
    fn take_ready(&mut self) -> Result<bool, Problem> {
        let frame = std::future::poll_fn(|context| Pin::new(&mut self.body).poll_frame(context));
        match frame.now_or_never() {
            None => Ok(false),
            Some(frame) => self.take_frame(frame).map(|()| true),
        }
    }

    fn take_frame(
        &mut self,
        frame: Option<Result<Frame<Bytes>, hyper::Error>>,
    ) -> Result<(), Problem> {
        match frame {
            None => self.is_over = true,
            Some(Ok(frame)) => {
                if let Ok(data) = frame.into_data() {
                    self.room.grow_to(self.rest.len() + data.len())?;
                    self.rest.extend_from_slice(&data);
                }
            }
            Some(Err(error)) => return Err(Problem::new(BAD_BODY, error.to_string())),
        }
        Ok(())
    }
}

/// A whole number, also if a program writes it as `5.0`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Whole(pub(crate) u64);

impl<'de> Deserialize<'de> for Whole {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let number = Number::deserialize(from)?;
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "it is whole and in the range"
        )]
        let of_real = |real: f64| {
            (real.fract() == 0.0 && (0.0..EXACT).contains(&real)).then_some(real as u64)
        };
        let whole = number
            .as_u64()
            .or_else(|| number.as_f64().and_then(of_real));
        whole
            .map(Self)
            .ok_or_else(|| D::Error::custom(format!("{number} is not a non-negative whole number")))
    }
}

/// Memory for a body.
pub(crate) struct Room {
    desk: Rc<Desk>,
    bytes: usize,
}

impl Room {
    fn new(desk: &Rc<Desk>) -> Self {
        let desk = Rc::clone(desk);
        Self { desk, bytes: 0 }
    }

    /// Reserves memory for data that has already arrived.
    ///
    /// # Errors
    /// The budget is exhausted.
    pub(crate) fn hold(desk: &Rc<Desk>, bytes: usize) -> Result<Self, Problem> {
        let mut room = Self::new(desk);
        room.grow_to(bytes)?;
        Ok(room)
    }

    fn shrink_to(&mut self, bytes: usize) {
        let less = self.bytes.saturating_sub(bytes);
        self.desk.bodies.set(self.desk.bodies.get() - less);
        self.bytes -= less;
    }

    fn grow_to(&mut self, bytes: usize) -> Result<(), Problem> {
        let more = bytes.saturating_sub(self.bytes);
        let taken = self.desk.bodies.get();
        if taken + more > BODIES_BYTES_MAX {
            let detail = format!("requests with {taken} bytes are under way; this one has {bytes}");
            return Err(Problem::new(BUSY, detail));
        }
        self.desk.bodies.set(taken + more);
        self.bytes += more;
        Ok(())
    }
}

impl Drop for Room {
    fn drop(&mut self) {
        self.desk.bodies.set(self.desk.bodies.get() - self.bytes);
    }
}

#[cfg(test)]
mod tests;
