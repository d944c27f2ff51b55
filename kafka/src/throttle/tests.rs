//! Tests of the throttle time's position against another codec.
//!
//! Owns: every API and version of the table.
//! Never: part of the product.
//! Invariants: a new API is covered by being in the table.
//! Source: the message definitions of Apache Kafka 4.2, as `kafka-protocol` reads them.

use kafka_protocol::messages::{ApiKey as OracleKey, ResponseKind};

use super::*;
use crate::versions::TABLE;

const FIELD: &str = "throttle_time_ms: 7,";

/// A response without elements, filled with bytes that decode as empty, and its header.
fn frame(api: &Api, version: i16) -> Vec<u8> {
    let header = PREFIX_BYTES + CORRELATION_BYTES;
    let header = header + usize::from(api.has_tagged_response_header(version));
    let filling = u8::from(api.is_flexible(version));
    let mut frame = vec![0; header];
    let mut body = &vec![filling; 256][..];
    let key = OracleKey::try_from(api.key.to_wire()).expect("known");
    let mut bytes = Bytes::copy_from_slice(body);
    ResponseKind::decode(key, &mut bytes, version)
        .unwrap_or_else(|error| panic!("{} v{version}: {error}", api.name));
    body = &body[..body.len() - bytes.len()];
    frame.extend_from_slice(body);
    frame
}

fn debug(api: &Api, version: i16, frame: &[u8]) -> String {
    let header = PREFIX_BYTES + CORRELATION_BYTES;
    let header = header + usize::from(api.has_tagged_response_header(version));
    let key = OracleKey::try_from(api.key.to_wire()).expect("known");
    let mut body = Bytes::copy_from_slice(&frame[header..]);
    match ResponseKind::decode(key, &mut body, version) {
        Ok(response) => format!("{response:?}"),
        Err(error) => error.to_string(),
    }
}

#[test]
fn the_time_is_found_in_every_response_that_has_one() {
    for api in TABLE {
        // The second codec has no streams groups.
        let Ok(key) = OracleKey::try_from(api.key.to_wire()) else {
            continue;
        };
        for version in api.min..=api.max.min(key.valid_versions().max) {
            let mut frame = frame(api, version);
            let is_last = api.key == ApiKey::Produce || api.name.ends_with("DelegationToken");
            if is_last && api.is_flexible(version) {
                // Ours have no tagged fields, where the filling has one.
                let (name, length) = (api.name, frame.len());
                frame.truncate(length - 4);
                frame.push(0);
                assert!(!debug(api, version, &frame).contains(FIELD), "{name}");
            }
            let before = frame.clone();
            patch(&mut frame, api, version, 7);
            let name = api.name;
            if frame == before {
                // There is none: nor would there be one where most have it.
                let body = PREFIX_BYTES + CORRELATION_BYTES;
                let body = body + usize::from(api.has_tagged_response_header(version));
                if let Some(field) = frame.get_mut(body..body + 4) {
                    field.copy_from_slice(&7_i32.to_be_bytes());
                }
                let read = debug(api, version, &frame);
                assert!(!read.contains(FIELD), "{name} v{version} has one: {read}");
                continue;
            }
            let read = debug(api, version, &frame);
            assert!(read.contains(FIELD), "{name} v{version}: {read}");
        }
    }
}

#[test]
fn the_time_is_found_before_the_addresses_of_new_leaders() {
    use crate::codec::{ResponseHeader, names::TopicLabel, produce};
    let api = TABLE.iter().find(|api| api.key == ApiKey::Produce).unwrap();
    let endpoint = api::metadata::BrokerEndpoint {
        id: model::ids::BrokerId::new(2),
        host: "two".into(),
        port: 9092,
        rack: None,
        listeners: Vec::new(),
    };
    let leader = api::metadata::Leader {
        endpoint,
        epoch: model::offset::LeaderEpoch::new(5),
    };
    let answer = produce::PartitionAnswer {
        index: 0,
        code: 6,
        base_offset: -1,
        log_append_time: -1,
        log_start: -1,
        faulty_records: &[1],
        message: Some("no"),
        leader: Some(&leader),
    };
    let head = produce::ResponseHead {
        header: ResponseHeader {
            correlation: 1,
            is_tagged: true,
        },
        version: 10,
    };
    let topic = produce::TopicSpan {
        label: TopicLabel::Name("t".into()),
        partitions: 1,
    };
    let mut frame = Vec::new();
    produce::write(head, &[topic], [answer].into_iter(), &mut frame).unwrap();
    patch(&mut frame, api, 10, 7);
    let read = debug(api, 10, &frame);
    for field in [FIELD, "leader_epoch: 5", "port: 9092, rack: None"] {
        assert!(read.contains(field), "{read}");
    }
}

#[test]
fn a_frame_too_short_for_the_time_stays_as_it_is() {
    for api in TABLE {
        for length in 0..12 {
            let mut frame = vec![1; length];
            patch(&mut frame, api, api.max, 7);
            assert_eq!(frame.len(), length);
        }
    }
}
