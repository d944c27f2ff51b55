//! Patches the throttle time into an encoded response.
//!
//! Owns: where it is in each response.
//! Never: changes anything else.
//! Invariants: a version without that field stays as it is.
//! Source: the message definitions of Apache Kafka 4.2; KIP-219.

#[cfg(test)]
mod tests;

use bytes::{Bytes, BytesMut};

use crate::codec::produce::behind_partitions;
use crate::codec::read::Reader;
use crate::frame::PREFIX_BYTES;
use crate::gather::{Exchange, Response};
use crate::versions::{Api, ApiKey};

/// Bytes of a throttle time.
const BYTES: usize = 4;
/// Bytes of a correlation id.
const CORRELATION_BYTES: usize = 4;

/// An API's number, its lowest and its highest version.
const VERSIONS_BYTES: usize = 6;
/// `SaslHandshake`, `WriteTxnMarkers`, `SaslAuthenticate` and `DescribeQuorum`, which have no throttle time in any version.
const WITHOUT: [i16; 4] = [17, 27, 36, 55];

/// Writes how many milliseconds the client is to wait.
pub(crate) fn write(exchange: &Exchange, response: &mut Response, milliseconds: i32) {
    let (api, version) = (exchange.api, exchange.version);
    match response {
        Response::Short(frame) => patch(frame, api, version, milliseconds),
        Response::One(frame) => {
            patch_shared(frame, |frame| patch(frame, api, version, milliseconds));
        }
        // Only a fetch has an answer in pieces, and its first one begins with the time.
        Response::Many(chunks) => {
            if let Some(first) = chunks.first_mut() {
                patch_shared(first, |frame| patch(frame, api, version, milliseconds));
            }
        }
        Response::Silent | Response::Close(_) => {}
    }
}

fn patch_shared(bytes: &mut Bytes, change: impl FnOnce(&mut [u8])) {
    let owned = std::mem::take(bytes).try_into_mut();
    let mut owned = owned.unwrap_or_else(|shared| BytesMut::from(&*shared));
    change(&mut owned);
    *bytes = owned.freeze();
}

fn patch(frame: &mut [u8], api: &Api, version: i16, milliseconds: i32) {
    let place = place(frame, api, version);
    let field = place.and_then(|place| frame.get_mut(place..place.checked_add(BYTES)?));
    if let Some(field) = field {
        field.copy_from_slice(&milliseconds.to_be_bytes());
    }
}

/// Where the time is in a frame; `None` if the version has none.
fn place(frame: &[u8], api: &Api, version: i16) -> Option<usize> {
    let header = PREFIX_BYTES + CORRELATION_BYTES;
    let body = header + usize::from(api.has_tagged_response_header(version));
    match api.key {
        ApiKey::Produce if api.is_flexible(version) => behind_partitions(frame, body, version).ok(),
        // The time is last, except for the empty tagged section.
        ApiKey::Produce
        | ApiKey::CreateDelegationToken
        | ApiKey::RenewDelegationToken
        | ApiKey::ExpireDelegationToken
        | ApiKey::DescribeDelegationToken => frame
            .len()
            .checked_sub(BYTES + usize::from(api.is_flexible(version))),
        ApiKey::ApiVersions if version >= 1 => behind_versions(frame, body, api, version),
        ApiKey::ApiVersions => None,
        // Behind an error code.
        ApiKey::OffsetDelete => Some(body + 2),
        key => (version >= first_version(key)?).then_some(body),
    }
}

/// The position after an error code and the versions of every API.
fn behind_versions(frame: &[u8], body: usize, api: &Api, version: i16) -> Option<usize> {
    frame.get(body..)?;
    let reader = Reader::new(frame, body);
    let mut reader = match api.is_flexible(version) {
        true => reader.flexible(),
        false => reader,
    };
    reader.i16().ok()?;
    for _ in 0..reader.array().ok()? {
        reader.range(VERSIONS_BYTES).ok()?;
        reader.end_struct().ok()?;
    }
    Some(reader.position())
}

/// The first version that begins with the time; `None` if none does.
fn first_version(key: ApiKey) -> Option<i16> {
    if WITHOUT.contains(&key.to_wire()) {
        return None;
    }
    Some(match key {
        ApiKey::Metadata | ApiKey::OffsetCommit | ApiKey::OffsetFetch => 3,
        ApiKey::ListOffsets
        | ApiKey::JoinGroup
        | ApiKey::CreateTopics
        | ApiKey::OffsetForLeaderEpoch => 2,
        ApiKey::FindCoordinator
        | ApiKey::Heartbeat
        | ApiKey::LeaveGroup
        | ApiKey::SyncGroup
        | ApiKey::DescribeGroups
        | ApiKey::ListGroups
        | ApiKey::DeleteTopics => 1,
        // Newer APIs have it from their first version.
        _ => 0,
    })
}
