//! The tagged fields by which Produce and Fetch name a new leader.
//!
//! Owns: `CurrentLeader` of a partition and `NodeEndpoints` of a response.
//! Never: chooses an address; the handlers pass that of the client's listener.
//! Invariants: every leader that a partition names is among the endpoints, once.
//! Source: KIP-951.

use std::collections::BTreeMap;

use api::metadata::Leader;

use super::write::Writer;

/// Ends a partition with its leader under this tag.
#[cold]
pub(super) fn end_with_leader(writer: &mut Writer<'_>, tag: u32, leader: &Leader) {
    end_with(writer, tag, |field| {
        field.i32(leader.endpoint.id.get().cast_signed());
        field.i32(leader.epoch.to_wire());
        field.end_struct();
    });
}

/// Ends a response with the addresses of these leaders.
#[cold]
pub(super) fn end_with_endpoints<'a>(
    writer: &mut Writer<'_>,
    leaders: impl Iterator<Item = &'a Leader>,
) {
    end_with(writer, 0, |field| write_endpoints(field, leaders));
}

/// Writes the list of the addresses of these leaders.
pub(super) fn write_endpoints<'a>(
    writer: &mut Writer<'_>,
    leaders: impl Iterator<Item = &'a Leader>,
) {
    let endpoints: BTreeMap<_, _> = leaders
        .map(|one| (one.endpoint.id, &one.endpoint))
        .collect();
    writer.length(endpoints.len());
    for endpoint in endpoints.values() {
        writer.i32(endpoint.id.get().cast_signed());
        writer.string(&endpoint.host);
        writer.i32(endpoint.port.into());
        writer.nullable_string(endpoint.rack.as_deref());
        writer.end_struct();
    }
}

fn end_with(writer: &mut Writer<'_>, tag: u32, write: impl FnOnce(&mut Writer<'_>)) {
    let mut field = Vec::new();
    write(&mut Writer::new(&mut field).flexible());
    writer.varint(1); // one tagged field
    writer.varint(tag);
    writer.varint(u32::try_from(field.len()).unwrap_or(u32::MAX));
    writer.raw(&field);
}
