//! `DescribeCluster` (60).
//!
//! Owns: which endpoint types exist here.
//! Never: lists topics.
//! Invariants: the broker list is never empty.
//! Source: docs/design/kafka.md#topics; KIP-700, KIP-919 (1), KIP-1073 (2).

use api::SessionError;
use api::access::Resource;
use api::metadata::{MetadataView, TopicFilter};

use super::{described, rights, values};
use crate::codec::message::describe_cluster_response::DescribeClusterBroker;
use crate::codec::message::{DescribeClusterRequest, DescribeClusterResponse};
use crate::codec::{StrBytes, build};
use crate::error_map::Code;
use crate::frame::Request;
use crate::gather::{Call, Response, Step};

const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: DescribeClusterRequest = call.decode(request)?;
    let operations = if body.include_cluster_authorized_operations {
        call.operations(Resource::Cluster)
    } else {
        rights::NOT_ASKED
    };
    if body.endpoint_type != BROKERS {
        return refuse(call, body.endpoint_type).map(Step::Done);
    }
    let topics = TopicFilter::These(Vec::new());
    Ok(described::ask(call, topics, move |call, mut view| {
        if !body.include_fenced_brokers {
            view.fenced.clear();
        }
        respond(call, view, operations)
    }))
}

fn refuse(call: &mut Call<'_>, endpoint_type: i8) -> Result<Response, SessionError> {
    let (code, message) = if endpoint_type == CONTROLLERS {
        (
            Code::MismatchedEndpointType,
            "this is a broker, not a controller",
        )
    } else {
        (Code::UnsupportedEndpointType, "endpoint type is unknown")
    };
    call.respond(&build!(DescribeClusterResponse {
        error_code: code.to_wire(),
        error_message: Some(StrBytes::from(message)),
    }))
}

fn respond(
    call: &mut Call<'_>,
    view: MetadataView,
    operations: i32,
) -> Result<Response, SessionError> {
    let config = call.config;
    let active = view.brokers.into_iter().map(|broker| (broker, false));
    let all = active.chain(view.fenced.into_iter().map(|broker| (broker, true)));
    let reachable =
        all.filter_map(|(broker, is_fenced)| Some((config.reachable(broker)?, is_fenced)));
    let brokers = reachable.map(|(broker, is_fenced)| {
        build!(DescribeClusterBroker {
            is_fenced,
            broker_id: values::wire_broker(broker.id),
            host: StrBytes::from(broker.host),
            port: broker.port.into(),
            rack: broker.rack.map(StrBytes::from),
        })
    });
    call.respond(&build!(DescribeClusterResponse {
        endpoint_type: BROKERS,
        cluster_id: StrBytes::from(view.cluster_id),
        controller_id: values::wire_broker(view.controller),
        brokers: brokers.collect(),
        cluster_authorized_operations: operations,
    }))
}
