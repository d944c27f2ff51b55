//! `ListConfigResources` (74).
//!
//! Owns: the resource types that have configs.
//! Never: returns the configs; `DescribeConfigs` does.
//! Invariants: version 0 knows subscriptions to the metrics of clients only; of those and of
//! groups, only configured ones are listed.
//! Source: docs/design/kafka.md#administration; KIP-1000, KIP-1142 (1); answers of Apache Kafka 4.4.

use std::collections::BTreeSet;

use api::access::Operation;
use api::error::MetadataError;
use api::metadata::{ConfigResource as Named, MetadataView, TopicFilter};
use api::{ConfigCommand, ConfigReply, Reply, SessionError, TopicReply};

use super::configs::{BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC};
use super::{described, values};
use crate::codec::message::list_config_resources_response::ConfigResource;
use crate::codec::message::{ListConfigResourcesRequest, ListConfigResourcesResponse};
use crate::codec::{StrBytes, build};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{Call, FanOut, Step};

const KINDS: [i8; 5] = [TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP];

/// One reply from the broker.
enum Answer {
    Described(MetadataView),
    Listed(Result<Vec<Named>, MetadataError>),
}

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    if let Some(denial) = call.denial(Operation::DescribeConfigs) {
        let response = build!(ListConfigResourcesResponse {
            error_code: denial.code.to_wire(),
        });
        return call.respond(&response).map(Step::Done);
    }
    let body: ListConfigResourcesRequest = call.decode(request)?;
    let kinds = match (call.version(), body.resource_types.as_slice()) {
        (0, _) => vec![CLIENT_METRICS],
        (_, []) => KINDS.to_vec(),
        (_, kinds) => Vec::from_iter(BTreeSet::from_iter(kinds.iter().copied())),
    };
    if !kinds.iter().all(|kind| KINDS.contains(kind)) {
        let error_code = Code::UnsupportedVersion.to_wire();
        let response = call.respond(&build!(ListConfigResourcesResponse { error_code }));
        return response.map(Step::Done);
    }
    let mut fan = FanOut::new();
    if kinds.contains(&CLIENT_METRICS) || kinds.contains(&GROUP) {
        fan.ask(call, ConfigCommand::List);
    }
    if kinds.contains(&TOPIC) {
        fan.ask(call, described::command(TopicFilter::All));
    } else if kinds.contains(&BROKER) || kinds.contains(&BROKER_LOGGER) {
        fan.ask(call, described::command(TopicFilter::These(Vec::new())));
    }
    fan.finish(call, unpack_reply, move |call, answers| {
        let mut config_resources = Vec::new();
        for answer in answers {
            match answer {
                Answer::Described(view) => config_resources.extend(of_view(&view, &kinds)),
                Answer::Listed(Ok(named)) => {
                    let named = named.into_iter().filter_map(of_name);
                    config_resources.extend(named.filter(|one| kinds.contains(&one.resource_type)));
                }
                Answer::Listed(Err(error)) => {
                    let error_code = error_map::metadata(&error).to_wire();
                    return call.respond(&build!(ListConfigResourcesResponse { error_code }));
                }
            }
        }
        call.respond(&build!(ListConfigResourcesResponse { config_resources }))
    })
}

fn unpack_reply(reply: Reply) -> Option<Answer> {
    match reply {
        Reply::Topic(TopicReply::Described(view)) => Some(Answer::Described(view)),
        Reply::Config(ConfigReply::Listed(named)) => Some(Answer::Listed(named)),
        _ => None,
    }
}

fn of_view<'v>(view: &'v MetadataView, kinds: &[i8]) -> impl Iterator<Item = ConfigResource> + 'v {
    let found = view
        .topics
        .iter()
        .filter_map(|(_, found)| found.as_ref().ok());
    let topics = found.map(|topic| resource(TOPIC, topic.name.clone()));
    let brokers = [BROKER, BROKER_LOGGER].map(|kind| kinds.contains(&kind).then_some(kind));
    let brokers = brokers.into_iter().flatten().flat_map(|kind| {
        let ids = view.brokers.iter();
        ids.map(move |broker| resource(kind, values::wire_broker(broker.id).to_string()))
    });
    topics.chain(brokers)
}

fn of_name(named: Named) -> Option<ConfigResource> {
    match named {
        Named::Group(name) => Some(resource(GROUP, name)),
        Named::ClientMetrics(name) => Some(resource(CLIENT_METRICS, name)),
        Named::Topic(_) | Named::Broker(_) => None,
    }
}

fn resource(resource_type: i8, name: String) -> ConfigResource {
    build!(ConfigResource {
        resource_name: StrBytes::from(name),
        resource_type,
    })
}
