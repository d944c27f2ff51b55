//! Request framing and headers.
//!
//! Owns: the length prefix, the request header, recognition of other protocols on this port.
//! Never: looks at a body.
//! Invariants: a frame that passes here is at most as long as its API allows.
//! Source: docs/design/kafka.md#codec, docs/design/kafka.md#connections; Kafka protocol guide, "Request and response headers".

#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::ops::Range;

use api::SessionError;
use bytes::{Bytes, BytesMut};

use crate::codec::read::Reader;
use crate::codec::text;
use crate::versions::{self, Api, ApiKey};

/// Bytes of the length prefix.
pub(crate) const PREFIX_BYTES: usize = 4;
/// Prefix, API key and version: the bytes that determine a frame's size limit.
const DECIDING_BYTES: usize = 8;
/// API key, version, correlation id: no header is shorter.
const HEADER_BYTES_MIN: usize = 8;

/// One whole request.
#[derive(Debug)]
pub(crate) struct Request {
    /// The bytes, length prefix included.
    pub(crate) frame: BytesMut,
    /// Its header.
    pub(crate) header: Header,
}

/// A request header.
#[derive(Clone, Debug)]
pub(crate) struct Header {
    /// Which API.
    pub(crate) api: &'static Api,
    /// Which version of it; served.
    pub(crate) version: i16,
    /// To be echoed; may be negative.
    pub(crate) correlation: i32,
    client_id: Option<Range<usize>>,
    /// Where the body begins in the frame.
    pub(crate) body: usize,
}

/// The result of parsing a frame.
#[derive(Debug)]
pub(crate) enum Parsed {
    /// The header of a request that is served.
    Request(Header),
    /// `ApiVersions` of a version that is not served: answered with version 0.  spec: KIP-511
    UnknownApiVersions {
        /// To be echoed.
        correlation: i32,
    },
}

impl Request {
    /// Client id; empty if the client has none.
    pub(crate) fn client_id(&self) -> Cow<'_, str> {
        let range = self.header.client_id.clone();
        let bytes = range.and_then(|range| self.frame.get(range));
        text::read(bytes.unwrap_or_default())
    }

    /// The body, sharing the frame's memory.
    pub(crate) fn into_body(self) -> Bytes {
        let body = self.header.body;
        assert!(body <= self.frame.len(), "a header ends inside its frame");
        self.frame.freeze().slice(body..)
    }
}

/// Length, prefix included, of the frame at the front of `received`; `None` while that is not known.
///
/// # Errors
/// The length is impossible, over the limit of its API, or another protocol's first bytes.
#[inline(always)]
pub(crate) fn length(received: &[u8], ceiling: usize) -> Result<Option<usize>, SessionError> {
    let Some(prefix) = received.first_chunk::<PREFIX_BYTES>() else {
        return Ok(None);
    };
    let announced = i32::from_be_bytes(*prefix);
    let Ok(bytes) = usize::try_from(announced) else {
        return Err(stranger(received)
            .unwrap_or_else(|| SessionError::Protocol(format!("frame length {announced}"))));
    };
    if bytes > ceiling {
        return Err(stranger(received).unwrap_or(too_large(bytes, ceiling)));
    }
    if bytes < HEADER_BYTES_MIN {
        return Err(SessionError::Protocol(format!(
            "frame of {bytes} bytes has no room for a request header"
        )));
    }
    let Some(deciding) = received.first_chunk::<DECIDING_BYTES>() else {
        return Ok(None);
    };
    let [_, _, _, _, key_high, key_low, ..] = *deciding;
    let limit = versions::find(i16::from_be_bytes([key_high, key_low]))
        .map_or(ceiling, |api| api.frame.bytes_max(ceiling));
    if bytes > limit {
        return Err(too_large(bytes, limit));
    }
    Ok(Some(PREFIX_BYTES + bytes))
}

/// Whether the frame at the front of `received` is a step of a login.
pub(crate) fn is_sasl(received: &[u8]) -> bool {
    let Some(&[.., high, low]) = received.first_chunk::<{ PREFIX_BYTES + 2 }>() else {
        return false;
    };
    let key = i16::from_be_bytes([high, low]);
    key == ApiKey::SaslHandshake.to_wire() || key == ApiKey::SaslAuthenticate.to_wire()
}

fn too_large(bytes: usize, limit: usize) -> SessionError {
    let wide = |value: usize| u64::try_from(value).unwrap_or(u64::MAX);
    SessionError::FrameTooLarge {
        bytes: wide(bytes),
        limit: wide(limit),
    }
}

/// How requests of HTTP begin.
const VERBS: [&[u8]; 9] = [
    b"GET ", b"POST", b"HEAD", b"PUT ", b"DELE", b"OPTI", b"PATC", b"CONN", b"PRI ",
];

/// The response for a browser or curl, which explains more than a closed connection.
const HTTP_ANSWER: &[u8] = b"HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\nconnection: close\r\n\r\n\
    This port speaks Kafka's protocol. HTTP is answered at http-listen, by default http://127.0.0.1:9494/\n";

/// The answer to a client that can read one although it does not speak Kafka's protocol.
pub(crate) fn farewell(received: &[u8]) -> Option<Bytes> {
    let is_http = VERBS.iter().any(|verb| received.starts_with(verb));
    is_http.then_some(Bytes::from_static(HTTP_ANSWER))
}

/// Names the protocol whose first bytes these are, if it is a well-known one.
fn stranger(received: &[u8]) -> Option<SessionError> {
    let what = if received.starts_with(&[0x16, 0x03]) {
        "a TLS hello arrived on a plaintext listener; set security.protocol=PLAINTEXT in the client"
    } else if VERBS.iter().any(|verb| received.starts_with(verb)) {
        "an HTTP request arrived on the Kafka listener"
    } else if received.starts_with(b"SSH-") {
        "an SSH client reached the Kafka listener"
    } else {
        return None;
    };
    Some(SessionError::Protocol(what.to_owned()))
}

/// Reads the header of a whole frame.
///
/// # Errors
/// The header is malformed, or names an unsupported API or version.
pub(crate) fn parse(frame: &[u8]) -> Result<Parsed, SessionError> {
    let mut reader = Reader::new(frame, PREFIX_BYTES);
    let (key, version, correlation) = fixed(&mut reader).map_err(malformed)?;
    let Some(api) = versions::find(key) else {
        return Err(SessionError::Protocol(format!(
            "api key {key} is not served"
        )));
    };
    if !api.serves(version) {
        if api.key == ApiKey::ApiVersions && version > api.max {
            return Ok(Parsed::UnknownApiVersions { correlation });
        }
        return Err(SessionError::Protocol(format!(
            "{} version {version} is not served, only {} to {}",
            api.name, api.min, api.max
        )));
    }
    // The client id keeps its 16-bit length even in the flexible header.
    let client_id = reader.nullable_short_bytes().map_err(malformed)?;
    if api.is_flexible(version) {
        reader.skip_tags().map_err(malformed)?;
    }
    Ok(Parsed::Request(Header {
        api,
        version,
        correlation,
        client_id,
        body: reader.position(),
    }))
}

fn fixed(reader: &mut Reader<'_>) -> Result<(i16, i16, i32), crate::codec::WireError> {
    Ok((reader.i16()?, reader.i16()?, reader.i32()?))
}

fn malformed(error: crate::codec::WireError) -> SessionError {
    SessionError::Protocol(format!("request header: {error}"))
}
