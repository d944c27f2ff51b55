//! Partition counts and the rules for a topology.
//!
//! Owns: small topologies over the topics of the test bench.
//! Never: part of the product.
//! Invariants: no clocks, no sleeps, no ports.
//! Source: KIP-1071.

use super::*;
use crate::group::tests::Catalog;
use crate::group::tests::streams::{internal, part, topology};

/// The topics to create as `name:partitions`, or the obstacle. `orders` has four partitions, `bills` one.
fn created(parts: Vec<Subtopology>) -> String {
    let topology = topology(parts);
    assert_eq!(check(&topology), Ok(()));
    let layout = Layout::of(&topology, &Catalog::default());
    match layout.obstacle {
        Some((Status::MissingInternalTopics, _)) | None => {
            let topics = layout.missing.iter();
            some(topics.map(|one| format!("{}:{}", one.name, one.partitions.unwrap())))
        }
        Some((status, detail)) => format!("{status:?}: {detail}"),
    }
}

fn joined(text: &str) -> Subtopology {
    let mut part = part(text);
    part.copartitions.push(Copartition {
        sources: (0..).take(part.sources.len()).collect(),
        repartition_sources: (0..).take(part.repartition_sources.len()).collect(),
    });
    part
}

#[test]
fn internal_topics_get_the_partitions_of_the_largest_input_in_any_order() {
    let parts = ["<b +log", "<a >b", "orders bills >a"].map(part);
    assert_eq!(created(parts.into()), "a:4, b:4, log:4");
    let parts = ["orders >a", "<a:7 >b", "<b +log"].map(part);
    assert_eq!(created(parts.into()), "a:7, b:7, log:7");
}

#[test]
fn a_join_gives_repartition_topics_the_partitions_of_what_cannot_change() {
    assert_eq!(
        created(vec![part("orders >a"), joined("bills <a +log")]),
        "a:1, log:1"
    );
    assert_eq!(
        created(vec![part("orders >a"), part("bills >b"), joined("<a <b")]),
        "a:4, b:4"
    );
    assert_eq!(
        created(vec![part("orders >a >b"), joined("<a <b:2")]),
        "a:2, b:2"
    );
}

#[test]
fn the_cycle_of_a_foreign_key_join_is_resolved() {
    let parts = ["orders <answers >questions", "bills <questions >answers"];
    assert_eq!(created(parts.map(joined).into()), "answers:4, questions:1");
}

#[test]
fn a_source_topic_may_be_its_own_changelog() {
    assert_eq!(created(vec![part("orders bills +bills")]), "");
}

#[test]
fn an_obstacle_names_the_topics() {
    for (part, expected) in [
        (
            part("a b c d e f g"),
            "MissingSourceTopics: Source topics are missing: a, b, c, d, e and 2 more",
        ),
        (joined("orders bills"), "bills has 1, orders has 4"),
        (joined("orders <a:3"), "a has 3, orders has 4"),
        (
            part("orders +bills"),
            "bills has 1 partitions, but the topology needs 4",
        ),
        (part("<a:2000000000"), "2000000000 inputs"),
    ] {
        let found = created(vec![part]);
        assert!(found.contains(expected), "{found}");
    }
}

#[test]
fn an_invalid_topology_is_refused_with_the_rule_that_it_breaks() {
    let mut stray = joined("orders bills");
    stray.sources.pop();
    let mut large = part("orders");
    large.changelogs = vec![internal("log"); 50_000];
    for (parts, expected) in [
        (vec![part("+log")], "reads no topic"),
        (vec![part("orders +log:4")], "must not set"),
        (vec![part("orders <a")], "no source topic leads to"),
        (
            vec![part("<a >b"), part("<b >a")],
            "no source topic leads to",
        ),
        (vec![part("orders"), part("orders")], "read twice"),
        (
            vec![part("orders +__transaction_state")],
            "belongs to the broker",
        ),
        (vec![part("orders >../up")], "characters"),
        (vec![stray], "copartition group"),
        (vec![large], "split the application"),
    ] {
        let found = check(&topology(parts)).unwrap_err();
        assert!(found.contains(expected), "{found}");
    }
}
