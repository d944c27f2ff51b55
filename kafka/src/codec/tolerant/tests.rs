//! Requests of every kind as no client library writes them.
//!
//! Owns: agreement of the layouts with the generated codec; input that only the tolerant path
//! accepts.
//! Never: part of the product.
//! Invariants: no clocks, no sleeps, no ports.
//! Source: codec/layout.rs.

use bytes::Bytes;
use kafka_wire_core::{ApiVersion, DecodeError, DecodeLimits, KafkaDecode};
use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::versions::{ApiKey, TABLE};

/// How texts, flags and tagged sections of a made-up request look.
#[derive(Clone, Copy)]
struct Style {
    text: &'static [u8],
    flag: u8,
    tags: &'static [u8],
}

const PLAIN: Style = Style {
    text: b"orders",
    flag: 1,
    tags: &[0],
};

/// A body with two elements in every list.
fn body(api: &Api, version: i16, style: Style) -> Bytes {
    let mut out = Vec::new();
    structure(&mut out, layout::of(api.key), api, (version, style));
    out.into()
}

fn structure(out: &mut Vec<u8>, fields: &[Field], api: &Api, how: (i16, Style)) {
    for kind in fields.iter().filter_map(|field| field.kind_in(how.0)) {
        value(out, kind, api, how);
    }
    if api.is_flexible(how.0) {
        out.extend_from_slice(how.1.tags);
    }
}

fn value(out: &mut Vec<u8>, kind: Kind, api: &Api, how: (i16, Style)) {
    let is_flexible = api.is_flexible(how.0);
    let length = |out: &mut Vec<u8>, length: u8| match is_flexible {
        true => out.push(length + 1),
        false => out.extend_from_slice(&[0, 0, 0, length]),
    };
    match kind {
        Kind::Fixed(bytes) => out.extend((1..).take(bytes)),
        Kind::Flag => out.push(how.1.flag),
        Kind::Text => {
            let bytes = u8::try_from(how.1.text.len()).expect("short");
            match is_flexible {
                true => out.push(bytes + 1),
                false => out.extend_from_slice(&[0, bytes]),
            }
            out.extend_from_slice(how.1.text);
        }
        Kind::Blob => {
            length(out, 2);
            out.extend_from_slice(b"\xff\x00");
        }
        Kind::List(element) => {
            length(out, 2);
            value(out, *element, api, how);
            value(out, *element, api, how);
        }
        Kind::Structs(fields) => {
            length(out, 2);
            structure(out, fields, api, how);
            structure(out, fields, api, how);
        }
        Kind::Maybe(fields) => {
            out.push(1);
            structure(out, fields, api, how);
        }
    }
}

/// The debug form of what the generated codec reads of a whole body, or its error.
fn strictly<T: KafkaDecode + std::fmt::Debug>(
    body: Bytes,
    version: i16,
) -> Result<String, DecodeError> {
    T::decode_from_bytes(body, ApiVersion::new(version), DecodeLimits::default())
        .map(|request| format!("{request:?}"))
}

/// The same for the request that a handler gets.
fn leniently<T: kafka_wire::KafkaRequest + std::fmt::Debug>(
    body: Bytes,
    api: &Api,
    version: i16,
) -> Result<String, DecodeError> {
    super::super::decode::<T>(body, api, version).map(|request| format!("{request:?}"))
}

type Strict = fn(Bytes, i16) -> Result<String, DecodeError>;
type Lenient = fn(Bytes, &Api, i16) -> Result<String, DecodeError>;

macro_rules! readers {
    ($key:expr, $($name:ident => $request:ident),* $(,)?) => {
        match $key {
            ApiKey::Produce | ApiKey::Fetch | ApiKey::ShareFetch | ApiKey::ShareAcknowledge => None,
            $(ApiKey::$name => Some((strictly::<kafka_wire::$request> as Strict, leniently::<kafka_wire::$request> as Lenient)),)*
        }
    };
}

fn readers(key: ApiKey) -> Option<(Strict, Lenient)> {
    readers!(
        key,
        ListOffsets => ListOffsetsRequest,
        Metadata => MetadataRequest,
        OffsetCommit => OffsetCommitRequest,
        OffsetFetch => OffsetFetchRequest,
        FindCoordinator => FindCoordinatorRequest,
        JoinGroup => JoinGroupRequest,
        Heartbeat => HeartbeatRequest,
        LeaveGroup => LeaveGroupRequest,
        SyncGroup => SyncGroupRequest,
        DescribeGroups => DescribeGroupsRequest,
        ListGroups => ListGroupsRequest,
        ApiVersions => ApiVersionsRequest,
        CreateTopics => CreateTopicsRequest,
        DeleteTopics => DeleteTopicsRequest,
        DeleteRecords => DeleteRecordsRequest,
        InitProducerId => InitProducerIdRequest,
        OffsetForLeaderEpoch => OffsetForLeaderEpochRequest,
        DescribeConfigs => DescribeConfigsRequest,
        AlterConfigs => AlterConfigsRequest,
        CreatePartitions => CreatePartitionsRequest,
        DeleteGroups => DeleteGroupsRequest,
        IncrementalAlterConfigs => IncrementalAlterConfigsRequest,
        OffsetDelete => OffsetDeleteRequest,
        DescribeQuorum => DescribeQuorumRequest,
        UnregisterBroker => UnregisterBrokerRequest,
        UpdateFeatures => UpdateFeaturesRequest,
        DescribeClientQuotas => DescribeClientQuotasRequest,
        AlterClientQuotas => AlterClientQuotasRequest,
        DescribeAcls => DescribeAclsRequest,
        CreateAcls => CreateAclsRequest,
        DeleteAcls => DeleteAclsRequest,
        DescribeCluster => DescribeClusterRequest,
        DescribeProducers => DescribeProducersRequest,
        ListTransactions => ListTransactionsRequest,
        DescribeTransactions => DescribeTransactionsRequest,
        AddPartitionsToTxn => AddPartitionsToTxnRequest,
        AddOffsetsToTxn => AddOffsetsToTxnRequest,
        EndTxn => EndTxnRequest,
        TxnOffsetCommit => TxnOffsetCommitRequest,
        WriteTxnMarkers => WriteTxnMarkersRequest,
        AlterReplicaLogDirs => AlterReplicaLogDirsRequest,
        DescribeLogDirs => DescribeLogDirsRequest,
        ElectLeaders => ElectLeadersRequest,
        AlterPartitionReassignments => AlterPartitionReassignmentsRequest,
        ListPartitionReassignments => ListPartitionReassignmentsRequest,
        GetTelemetrySubscriptions => GetTelemetrySubscriptionsRequest,
        PushTelemetry => PushTelemetryRequest,
        ConsumerGroupHeartbeat => ConsumerGroupHeartbeatRequest,
        ConsumerGroupDescribe => ConsumerGroupDescribeRequest,
        StreamsGroupHeartbeat => StreamsGroupHeartbeatRequest,
        StreamsGroupDescribe => StreamsGroupDescribeRequest,
        ShareGroupHeartbeat => ShareGroupHeartbeatRequest,
        ShareGroupDescribe => ShareGroupDescribeRequest,
        DescribeShareGroupOffsets => DescribeShareGroupOffsetsRequest,
        AlterShareGroupOffsets => AlterShareGroupOffsetsRequest,
        DeleteShareGroupOffsets => DeleteShareGroupOffsetsRequest,
        ListConfigResources => ListConfigResourcesRequest,
        DescribeTopicPartitions => DescribeTopicPartitionsRequest,
        SaslHandshake => SaslHandshakeRequest,
        SaslAuthenticate => SaslAuthenticateRequest,
        CreateDelegationToken => CreateDelegationTokenRequest,
        RenewDelegationToken => RenewDelegationTokenRequest,
        ExpireDelegationToken => ExpireDelegationTokenRequest,
        DescribeDelegationToken => DescribeDelegationTokenRequest,
        DescribeUserScramCredentials => DescribeUserScramCredentialsRequest,
        AlterUserScramCredentials => AlterUserScramCredentialsRequest,
    )
}

/// Calls `check` for every version of every API that the generated codec reads.
fn for_every_version(check: impl Fn(&'static Api, i16, Strict, Lenient)) {
    for api in TABLE {
        let Some((strict, lenient)) = readers(api.key) else {
            continue;
        };
        for version in api.min..=api.max {
            check(api, version, strict, lenient);
        }
    }
}

#[test]
fn every_layout_ends_where_the_generated_codec_does() {
    for_every_version(|api, version, strict, lenient| {
        let body = body(api, version, PLAIN);
        let read = strict(body.clone(), version);
        let name = api.name;
        assert!(read.is_ok(), "{name} v{version}: {read:?}");
        assert_eq!(
            lenient(body.clone(), api, version),
            read,
            "{name} v{version}"
        );
        let again = rewritten(&body, api, version).expect("right bodies pass too");
        assert_eq!(body, again, "{name} v{version}");
    });
}

#[test]
fn text_that_is_no_utf8_is_read_in_every_field_of_every_request() {
    let latin = Style {
        text: b"caf\xe9 x",
        ..PLAIN
    };
    let replaced = Style {
        text: "caf\u{fffd} x".as_bytes(),
        ..PLAIN
    };
    for_every_version(|api, version, strict, lenient| {
        let name = api.name;
        let expected = strict(body(api, version, replaced), version);
        assert!(expected.is_ok(), "{name} v{version}: {expected:?}");
        let read = lenient(body(api, version, latin), api, version);
        assert_eq!(read, expected, "{name} v{version}");
    });
}

#[test]
fn flags_and_tagged_fields_are_read_as_loosely_as_kafka_does() {
    let odd = [
        Style { flag: 2, ..PLAIN },
        Style {
            flag: 0xff,
            ..PLAIN
        },
        // Descending, repeated and empty tagged fields.
        Style {
            tags: &[3, 9, 1, b'a', 7, 1, b'b', 7, 0],
            ..PLAIN
        },
    ];
    for style in odd {
        for_every_version(|api, version, strict, lenient| {
            let expected = strict(body(api, version, PLAIN), version);
            let read = lenient(body(api, version, style), api, version);
            assert_eq!(read, expected, "{} v{version}", api.name);
        });
    }
}

#[test]
fn a_negative_length_is_null_where_null_is_allowed() {
    let api = crate::versions::find(ApiKey::Metadata.to_wire()).expect("served");
    let all = Bytes::from_static(&[0xff, 0xff, 0xff, 0xfe]);
    let request = super::super::decode::<kafka_wire::MetadataRequest>(all, api, 1);
    assert_eq!(request.expect("read").topics, None);
    let unnamed = Bytes::from_static(&[0, 0, 0, 1, 0xff, 0xfe]);
    assert!(super::super::decode::<kafka_wire::MetadataRequest>(unnamed, api, 1).is_err());
}

#[test]
fn a_text_longer_than_a_16_bit_length_is_refused_in_the_compact_regime() {
    let api = crate::versions::find(ApiKey::Heartbeat.to_wire()).expect("served");
    for (length, is_read) in [(32_767, true), (32_768, false)] {
        let mut out = Vec::new();
        let mut writer = Writer::new(&mut out).flexible();
        writer.string(&"g".repeat(length));
        writer.i32(1);
        writer.string("m");
        writer.nullable_string(None);
        writer.end_struct();
        let read = super::super::decode::<kafka_wire::HeartbeatRequest>(out.into(), api, 4);
        assert_eq!(read.is_ok(), is_read, "{length}");
    }
}

proptest! {
    #[test]
    fn damaged_bodies_never_panic_and_never_grow_beyond_their_bound(
        index in 0..TABLE.len(),
        version in any::<u16>(),
        cuts in vec((any::<proptest::sample::Index>(), any::<u8>()), 0..6),
    ) {
        let api = &TABLE[index];
        let served = api.max.abs_diff(api.min) + 1;
        let version = api.min.saturating_add_unsigned(version % served);
        let mut damaged = body(api, version, PLAIN).to_vec();
        for (at, byte) in cuts {
            if !damaged.is_empty() {
                let at = at.index(damaged.len());
                damaged[at] = byte;
            }
        }
        if let Ok(again) = rewritten(&damaged, api, version) {
            prop_assert!(again.len() <= 3 * damaged.len() + 4);
        }
    }
}
