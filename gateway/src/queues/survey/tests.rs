//! Surveys with partitions that do not answer.
//!
//! Owns: the cases.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/design/gateway.md#queues.

use super::*;

fn queue(topic: u8, group: &str) -> Queue {
    Queue {
        name: format!("{topic}/{group}"),
        topic: topic.to_string(),
        group: group.to_owned(),
        id: TopicId::from_bytes([topic; 16]),
        parts: Vec::new(),
        unknown: 0,
    }
}

#[test]
fn a_queue_vanishes_only_if_all_its_partitions_have_answered() {
    let mut survey = Survey {
        queues: vec![queue(1, "b")],
        silent: BTreeMap::from([(TopicId::from_bytes([1; 16]), 2)]),
        begun: clock::now(),
    };
    survey.keep_silent(&[queue(1, "a"), queue(1, "b"), queue(2, "deleted")]);
    let rows = survey.queues.iter().map(|one| (&*one.name, one.unknown));
    assert_eq!(rows.collect::<Vec<_>>(), [("1/a", 2), ("1/b", 0)]);
}
