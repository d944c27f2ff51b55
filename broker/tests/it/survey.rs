//! Surveys: many partitions and groups, a piece at a time.
//!
//! Owns: the rows' contents, and that pages of any size add up to the whole.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/design/gateway.md#meters.

use api::error::GroupError;
use api::group::{Commit, GroupState, MemberKey, OffsetToCommit, Position};
use api::metadata::TopicKey;
use api::survey::{GroupPlace, GroupRow, PartitionRow};
use api::{Command, GroupCommand, Reply, SurveyCommand, SurveyReply};
use model::ids::{PartitionId, ShardId, TopicPartition};
use model::offset::Offset;

use crate::ask::{batch, fetch};
use crate::rig::Rig;

const SHARD: ShardId = ShardId::new(0);

fn partitions(rig: &mut Rig, after: Option<TopicPartition>, rows_max: usize) -> Vec<PartitionRow> {
    let shard = SHARD;
    let command = SurveyCommand::Partitions {
        shard,
        after,
        rows_max,
    };
    match rig.ask(Command::Survey(command)) {
        Reply::Survey(SurveyReply::Partitions(rows)) => rows,
        other => panic!("{other:?}"),
    }
}

type Groups = Result<(Vec<GroupRow>, Option<GroupPlace>), GroupError>;

fn groups(rig: &mut Rig, after: Option<GroupPlace>, commits_max: usize) -> Groups {
    let shard = SHARD;
    let command = SurveyCommand::Groups {
        shard,
        after,
        commits_max,
    };
    match rig.ask(Command::Survey(command)) {
        Reply::Survey(SurveyReply::Groups(rows)) => rows,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_partition_shows_what_it_holds_and_what_clients_did_to_it() {
    let mut rig = Rig::new();
    let topic = rig.create("t", &[]);
    let partition = TopicPartition {
        topic,
        partition: PartitionId::new(0),
    };
    let [empty] = partitions(&mut rig, None, 10)[..] else {
        panic!("one partition")
    };
    assert_eq!((empty.partition, empty.newest), (partition, None));
    assert_eq!((empty.bytes, empty.high_watermark), (0, Offset::ZERO));

    let time = rig.now.wall.as_millis();
    let records = batch(time, 5);
    let bytes = u64::try_from(records.len()).unwrap();
    rig.append("t", records).unwrap();
    rig.fetch(fetch("t", 0)).unwrap();
    rig.fetch(fetch("t", 0)).unwrap();
    let [row] = partitions(&mut rig, None, 10)[..] else {
        panic!("one partition")
    };
    assert_eq!(
        (row.log_start, row.high_watermark),
        (Offset::ZERO, Offset::new(5))
    );
    assert_eq!(row.newest, Some(time));
    assert!(row.bytes >= bytes);
    assert_eq!(
        (row.traffic.appended_records, row.traffic.appended_bytes),
        (5, bytes)
    );
    assert_eq!(row.traffic.fetched_bytes, 2 * bytes);
}

#[test]
fn what_lies_behind_a_place_is_told_in_bytes() {
    let mut rig = Rig::new();
    let topic = rig.create("t", &[]);
    let time = rig.now.wall.as_millis();
    let records = batch(time, 5);
    let bytes = u64::try_from(records.len()).unwrap();
    rig.append("t", records).unwrap();
    let place = |partition, offset| {
        let partition = PartitionId::new(partition);
        (TopicPartition { topic, partition }, Offset::new(offset))
    };
    let command = SurveyCommand::Bytes {
        shard: SHARD,
        places: vec![place(0, 0), place(0, 5), place(9, 0)],
    };
    match rig.ask(Command::Survey(command)) {
        Reply::Survey(SurveyReply::Bytes(found)) => {
            assert!(found[0].unwrap() >= bytes);
            assert_eq!(found[1..], [Some(0), None]);
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn pieces_of_any_size_show_every_partition_once() {
    let mut rig = Rig::new();
    rig.create_wide("a", 7);
    rig.create_wide("b", 4);
    let whole = partitions(&mut rig, None, usize::MAX);
    assert_eq!(whole.len(), 11);
    for size in [1, 3, 11] {
        let mut pieces = Vec::new();
        loop {
            let after = pieces.last().map(|row: &PartitionRow| row.partition);
            let piece = partitions(&mut rig, after, size);
            assert!(piece.len() <= size);
            if piece.is_empty() {
                break;
            }
            pieces.extend(piece);
        }
        assert_eq!(pieces, whole);
    }
}

fn commit(rig: &mut Rig, group: &str, topic: &str, partitions: u32) {
    let offsets = (0..partitions).map(|partition| OffsetToCommit {
        topic: TopicKey::Name(topic.to_owned()),
        partition: PartitionId::new(partition),
        position: Position::at(Offset::new(u64::from(partition) * 10)),
        metadata: String::new(),
    });
    let key = MemberKey {
        group: group.to_owned(),
        generation: None,
        member: String::new(),
        instance: None,
    };
    let offsets = offsets.collect();
    rig.ask(Command::Group(GroupCommand::Commit(Commit {
        key,
        offsets,
        transaction: None,
    })));
}

#[test]
fn pieces_of_any_size_show_every_commit_once() {
    let mut rig = Rig::new();
    rig.create_offsets_topic();
    rig.create_wide("a", 5);
    rig.create_wide("b", 3);
    for (group, topic, partitions) in [("one", "a", 5), ("two", "a", 1), ("two", "b", 3)] {
        commit(&mut rig, group, topic, partitions);
    }
    let (whole, rest) = groups(&mut rig, None, usize::MAX).unwrap();
    assert_eq!(rest, None);
    let shape: Vec<_> = whole
        .iter()
        .map(|row| {
            (
                row.group.as_str(),
                row.state,
                row.members,
                row.commits.len(),
            )
        })
        .collect();
    let empty = GroupState::Empty;
    assert_eq!(shape, [("one", empty, 0, 5), ("two", empty, 0, 4)]);
    assert_eq!(
        whole[0].commits[4],
        ("a".to_owned(), PartitionId::new(4), 40)
    );

    let flat = |rows: &[GroupRow]| -> Vec<_> {
        let commits = rows.iter().flat_map(|row| {
            let group = row.group.clone();
            let commits = row.commits.iter().cloned();
            commits.map(move |commit| (group.clone(), commit))
        });
        commits.collect()
    };
    for size in 1..=9 {
        let (mut pieces, mut after) = (Vec::new(), None);
        loop {
            let (piece, next) = groups(&mut rig, after, size).unwrap();
            assert!(flat(&piece).len() <= size);
            pieces.extend(piece);
            after = next;
            if after.is_none() {
                break;
            }
        }
        assert_eq!(flat(&pieces), flat(&whole), "pieces of {size}");
    }
}
