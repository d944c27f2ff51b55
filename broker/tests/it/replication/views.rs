//! Views across elections, and for consumers with a rack.
//!
//! Owns: the tests in which the leader of a view's source changes.
//! Never: runs a controller.
//! Invariants: node 0 leads first.
//! Source: docs/design/views.md#proof.

use api::error::{PartitionError, ReadError};
use api::partition::{Fetch, Fetched, Rack};
use broker::metadata::{MetadataCommand, TopicSpec};

use super::*;
use crate::delays::delivered;
use crate::views::{EU, letters};

fn with_view() -> Trio {
    let mut trio = Trio::new();
    let configs = [EU, (api::view::OF, "t")].map(|(key, value)| (key.to_owned(), value.to_owned()));
    trio.commit(&MetadataCommand::CreateTopics(vec![TopicSpec {
        name: "v".to_owned(),
        id: model::ids::TopicId::from_bytes([0x77; 16]),
        is_internal: false,
        assignment: Vec::new(),
        configs: configs.into(),
    }]));
    let ticket = trio.produce(0, Acks::All, letters("aBc"));
    assert_eq!(trio.outcome(ticket), Some(Ok(0)));
    trio.pass(200);
    trio
}

fn ask(trio: &mut Trio, node: usize, fetch: Fetch) -> Result<Fetched, ReadError> {
    let ticket = trio.send(node, PartitionCommand::Fetch(fetch));
    trio.pass(1);
    match trio.answer(ticket) {
        Some(PartitionReply::Fetched(result)) => result,
        other => panic!("{other:?}"),
    }
}

#[test]
fn only_the_leader_serves_a_view_even_to_a_consumer_with_a_rack() {
    let mut trio = with_view();
    let near = Fetch {
        rack: Rack::named(b"rack 1"),
        ..fetch("v", 0)
    };
    assert_eq!(
        delivered(&ask(&mut trio, 0, near.clone()).unwrap(), 0),
        ["B@1"]
    );
    let refused = ask(&mut trio, 1, near);
    assert!(
        matches!(refused, Err(ReadError::Partition(PartitionError::LedBy(_)))),
        "{refused:?}"
    );
}

#[test]
fn an_election_sends_the_readers_of_a_view_to_the_new_leader() {
    let mut trio = with_view();
    let waiting = Fetch {
        wait_until: Some(Instant::from_nanos(u64::MAX / 2)),
        ..fetch("v", 2)
    };
    let ticket = trio.send(0, PartitionCommand::Fetch(waiting));
    trio.pass(1);
    trio.elect(1, ElectionKind::Preferred);
    trio.pass(500);
    let answer = trio.answer(ticket);
    assert!(
        matches!(
            answer,
            Some(PartitionReply::Fetched(Err(ReadError::Partition(_))))
        ),
        "{answer:?}"
    );
    let ticket = trio.produce(1, Acks::All, letters("dE"));
    assert_eq!(trio.outcome(ticket), Some(Ok(3)));
    assert_eq!(
        delivered(&ask(&mut trio, 1, fetch("v", 0)).unwrap(), 0),
        ["B@1", "E@4"]
    );
}
