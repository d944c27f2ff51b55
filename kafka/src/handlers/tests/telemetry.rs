//! Metrics that clients send of themselves.
//!
//! Owns: the conversation of a client from its first question to its last push.
//! Never: part of the product.
//! Invariants: no clocks, no sleeps, no ports.
//! Source: KIP-714; answers of Apache Kafka 4.4.

use api::cluster::{TelemetryClient, TelemetryPlan};
use api::{ClusterCommand, ClusterReply, Command, Reply};
use bytes::Bytes;
use kafka_wire::{
    ApiVersionsRequest, GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
    PushTelemetryRequest,
};
use kafka_wire_core::Uuid;

use crate::codec::build;
use crate::conversation::{Conversation, text};

const OWN: [u8; 16] = [9; 16];
const NONE: [u8; 16] = [0; 16];
const INTERVAL_MS: u32 = 1_000;

/// A client on its connection, and its telemetry plan.
struct Client {
    conversation: Conversation,
    metrics: &'static str,
    seen: Option<TelemetryClient>,
}

impl Client {
    fn new() -> Self {
        Self {
            conversation: Conversation::new(),
            metrics: "org.apache.kafka.",
            seen: None,
        }
    }

    fn ask(&mut self, instance: [u8; 16]) -> GetTelemetrySubscriptionsResponse {
        let request = build!(GetTelemetrySubscriptionsRequest {
            client_instance_id: Uuid::from_bytes(instance)
        });
        let (metrics, seen) = (self.metrics, &mut self.seen);
        let answer = |command| answer(command, metrics, seen);
        self.conversation.round(&request, 0, answer)
    }

    fn push(&mut self, request: &PushTelemetryRequest) -> i16 {
        let (metrics, seen) = (self.metrics, &mut self.seen);
        let answer = |command| answer(command, metrics, seen);
        self.conversation.round(request, 0, answer).error_code
    }

    fn wait(&mut self) {
        self.conversation.advance(INTERVAL_MS.into());
    }
}

fn answer(command: Command, metrics: &str, seen: &mut Option<TelemetryClient>) -> Reply {
    let Command::Cluster(ClusterCommand::Telemetry(client)) = command else {
        panic!("{command:?}")
    };
    let plan = TelemetryPlan {
        instance: client.instance.unwrap_or([7; 16]),
        metrics: vec![metrics.to_owned()],
        interval_ms: INTERVAL_MS,
    };
    *seen = Some(client);
    ClusterReply::Telemetry(Ok(plan)).into()
}

fn push(subscription_id: i32) -> PushTelemetryRequest {
    build!(PushTelemetryRequest {
        client_instance_id: Uuid::from_bytes(OWN),
        subscription_id,
        metrics: Bytes::from_static(b"metrics"),
    })
}

#[test]
fn a_client_is_told_what_to_send_and_gets_an_id_if_it_has_none() {
    let mut client = Client::new();
    let software = build!(ApiVersionsRequest {
        client_software_name: text("librdkafka"),
        client_software_version: text("2.11.0"),
    });
    client.conversation.local(&software, 3);
    let told = client.ask(NONE);
    assert_eq!(told.error_code, 0);
    assert_eq!(told.client_instance_id, Uuid::from_bytes([7; 16]));
    assert_eq!(told.accepted_compression_types, [4, 3, 1, 2]);
    assert_eq!(
        (told.push_interval_ms, told.telemetry_max_bytes),
        (1_000, 1 << 20)
    );
    assert_eq!(told.requested_metrics[0].as_str(), "org.apache.kafka.");
    let seen = client.seen.expect("the broker was asked");
    let who = (seen.id, seen.software_name, seen.software_version);
    let expected = ("tester", "librdkafka", "2.11.0");
    assert_eq!((who.0.as_str(), who.1.as_str(), who.2.as_str()), expected);
}

#[test]
fn pushes_come_once_per_interval_and_are_counted() {
    let mut client = Client::new();
    let subscription = client.ask(OWN).subscription_id;
    assert_eq!(client.ask(OWN).error_code, 89, "it asked a moment ago");
    assert_eq!(
        client.push(&push(subscription)),
        0,
        "the first comes at any time"
    );
    assert_eq!(client.push(&push(subscription)), 89);
    client.wait();
    assert_eq!(client.push(&push(subscription)), 0);
    let mut last = push(subscription);
    last.terminating = true;
    assert_eq!(client.push(&last), 0, "the last one comes at any time, too");
    client.wait();
    assert_eq!(
        client.push(&push(subscription)),
        42,
        "there is none after the last"
    );
    let meters = client.conversation.meters();
    let counted = (
        meters.telemetry_pushes.get(),
        meters.telemetry_bytes.get(),
        meters.telemetry_refused.get(),
    );
    assert_eq!(counted, (3, 21, 2));
}

#[test]
fn a_client_that_does_not_know_its_subscription_asks_again_at_once() {
    let mut client = Client::new();
    let old = client.ask(OWN).subscription_id;
    assert_eq!(client.push(&push(old.wrapping_add(1))), 117);
    assert_eq!(client.ask(OWN).subscription_id, old);
    client.metrics = "another.";
    assert_eq!(client.push(&push(old)), 117, "the subscriptions changed");
    let new = client.ask(OWN).subscription_id;
    assert_ne!(old, new);
    assert_eq!(client.push(&push(new)), 0);
}

#[test]
fn what_nobody_can_read_or_is_too_large_is_refused() {
    let mut client = Client::new();
    let subscription = client.ask(OWN).subscription_id;
    let mut odd = push(subscription);
    odd.compression_type = 5;
    assert_eq!(client.push(&odd), 76);
    client.wait();
    let mut large = push(subscription);
    large.metrics = Bytes::from(vec![0; (1 << 20) + 1]);
    assert_eq!(client.push(&large), 118);
}

#[test]
fn ids_that_belong_to_nobody_send_nothing() {
    let mut one = NONE;
    one[15] = 1;
    for id in [NONE, one] {
        let request = build!(PushTelemetryRequest {
            client_instance_id: Uuid::from_bytes(id)
        });
        assert_eq!(Conversation::new().local(&request, 0).error_code, 42);
    }
}
