//! The first frame of a link in each direction.
//!
//! Owns: the layout of the hello and of its answer.
//! Never: checks an identity; the channel does.
//! Invariants: bytes after the known fields are ignored, so that a later release can add fields.
//! Source: docs/design/links.md#hello-and-frames.
#![warn(clippy::indexing_slicing)]

use std::ops::RangeInclusive;

use api::levels::Release;
use bytes::{Buf as _, BufMut as _, Bytes};
use model::ids::{BrokerId, ShardId};

/// The versions of the peer protocol that this release speaks. They are its feature levels.
pub const VERSIONS: RangeInclusive<u16> =
    Release::THIS.levels.lowest..=Release::THIS.levels.highest;

const MAGIC: &[u8] = b"RMQP";
const JOIN: u8 = 0;
const CONTROL: u8 = 1;
const DATA: u8 = 2;
const WELCOME: u8 = 0;
const REFUSED: u8 = 1;

/// The threads that a link connects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// The control cores.
    Control,
    /// Two data cores.
    Data {
        /// The core that dials.
        from: ShardId,
        /// The core that is dialed.
        to: ShardId,
    },
}

/// The two ends of a link between members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    /// The broker that dials.
    pub from: BrokerId,
    /// The broker that is dialed.
    pub to: BrokerId,
    /// Their threads.
    pub lane: Lane,
}

/// The dialer's first frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    /// The protocol versions that the dialer speaks.
    pub versions: RangeInclusive<u16>,
    /// The cluster id.
    pub cluster: String,
    /// `None` for a joiner.
    pub route: Option<Route>,
}

impl Hello {
    /// The frame.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = MAGIC.to_vec();
        out.put_u16(*self.versions.start());
        out.put_u16(*self.versions.end());
        put_text(&mut out, &self.cluster);
        let Some(route) = self.route else {
            out.put_u8(JOIN);
            return out.into();
        };
        out.put_u8(if route.lane == Lane::Control {
            CONTROL
        } else {
            DATA
        });
        out.put_u32(route.from.get());
        out.put_u32(route.to.get());
        if let Lane::Data { from, to } = route.lane {
            out.put_u16(from.get());
            out.put_u16(to.get());
        }
        out.into()
    }

    /// Reads a frame; `None` if it is malformed.
    #[must_use]
    pub fn decode(frame: &[u8]) -> Option<Self> {
        let mut rest = frame.strip_prefix(MAGIC)?;
        let versions = rest.try_get_u16().ok()?..=rest.try_get_u16().ok()?;
        let cluster = take_text(&mut rest)?;
        let route = match rest.try_get_u8().ok()? {
            JOIN => None,
            kind => Some(decode_route(kind, rest)?),
        };
        Some(Self {
            versions,
            cluster,
            route,
        })
    }

    /// The newest version that both ends speak.
    pub(super) fn common_version(&self, own: RangeInclusive<u16>) -> Option<u16> {
        own.rev().find(|version| self.versions.contains(version))
    }
}

fn decode_route(kind: u8, mut rest: &[u8]) -> Option<Route> {
    let from = BrokerId::new(rest.try_get_u32().ok()?);
    let to = BrokerId::new(rest.try_get_u32().ok()?);
    let lane = match kind {
        CONTROL => Lane::Control,
        DATA => Lane::Data {
            from: ShardId::new(rest.try_get_u16().ok()?),
            to: ShardId::new(rest.try_get_u16().ok()?),
        },
        _ => return None,
    };
    Some(Route { from, to, lane })
}

/// The acceptor's first frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The link is open and uses this protocol version.
    Welcome(u16),
    /// The link is refused for this reason.
    Refused(String),
}

impl Answer {
    /// The frame.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = MAGIC.to_vec();
        match self {
            Self::Welcome(version) => {
                out.put_u8(WELCOME);
                out.put_u16(*version);
            }
            Self::Refused(why) => {
                out.put_u8(REFUSED);
                put_text(&mut out, why);
            }
        }
        out.into()
    }

    /// Reads a frame; `None` if it is malformed.
    #[must_use]
    pub fn decode(frame: &[u8]) -> Option<Self> {
        let mut rest = frame.strip_prefix(MAGIC)?;
        match rest.try_get_u8().ok()? {
            WELCOME => rest.try_get_u16().ok().map(Self::Welcome),
            REFUSED => take_text(&mut rest).map(Self::Refused),
            _ => None,
        }
    }
}

fn put_text(out: &mut Vec<u8>, text: &str) {
    let bytes = text.floor_char_boundary(u16::MAX.into());
    out.put_u16(u16::try_from(bytes).unwrap_or(u16::MAX));
    out.extend(text.bytes().take(bytes));
}

/// Refuses control characters, because the text may reach the log.
fn take_text(rest: &mut &[u8]) -> Option<String> {
    let bytes = usize::from(rest.try_get_u16().ok()?);
    let text = str::from_utf8(rest.split_off(..bytes)?).ok()?;
    (!text.contains(char::is_control)).then(|| text.to_owned())
}
