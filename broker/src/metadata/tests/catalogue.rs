//! Tests of the image as a catalogue.
//!
//! Owns: order and bounds of lists, owners.
//! Never: applies anything but new topics.
//! Invariants: as in the parent.
//! Source: docs/design/gateway.md#structure.

use api::Catalogue;
use model::ids::PartitionId;

use super::super::shard_of;
use super::{World, id, spec};

fn names(catalogue: &dyn Catalogue, after: &str, count: usize) -> Vec<String> {
    let topics = catalogue.topics_after(after, count);
    topics.into_iter().map(|topic| topic.name).collect()
}

#[test]
fn topics_are_listed_in_pages_by_name() {
    let mut world = World::with_broker();
    for (name, number) in [("c", 1), ("a", 2), ("b", 3)] {
        world.create(spec(name, number, 2));
    }
    let catalogue: &dyn Catalogue = &world.image;
    assert_eq!(names(catalogue, "", 2), ["a", "b"]);
    assert_eq!(names(catalogue, "b", 2), ["c"]);
    assert_eq!(
        names(catalogue, "aa", 1),
        ["b"],
        "the name need not be there any more"
    );
    assert_eq!(
        (catalogue.topic_count(), catalogue.partition_count()),
        (3, 6)
    );
}

#[test]
fn a_partition_has_the_owner_that_every_core_names() {
    let mut world = World::with_broker();
    world.create(spec("a", 7, 2));
    let catalogue: &dyn Catalogue = &world.image;
    let partition = PartitionId::new(1);
    let owner = |topic| {
        catalogue
            .owner(model::ids::TopicPartition { topic, partition }, 4)
            .map(|(_, shard)| shard)
    };
    assert_eq!(owner(id(7)), Some(shard_of(id(7), partition, 4)));
    assert_eq!(owner(id(8)), None);
}
