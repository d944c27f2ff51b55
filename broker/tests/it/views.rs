//! Views as clients see them.
//!
//! Owns: the tests of creating, reading, changing and deleting views on one broker.
//! Never: looks at a scan.
//! Invariants: time moves only when a test says so.
//! Source: docs/design/views.md#proof.

mod random;

use std::collections::BTreeSet;
use std::time::Duration;

use api::error::{AppendError, DeleteRecordsError, MetadataError, PartitionError, ReadError};
use api::metadata::{ConfigChange, ConfigOp, ConfigResource, NewTopic, TopicFilter, TopicKey};
use api::moves::{Move, Reassignment};
use api::partition::{DeleteRecords, EpochEnd, Fetch, Fetched, Isolation, OffsetQuery};
use api::view::{BEHIND_MS, BEHIND_RECORDS, FILTER, NEWEST, OF};
use api::{
    Catalogue, ClusterCommand, Command, ConfigCommand, ConfigReply, CoordinatorCommand,
    GroupCommand, PartitionCommand, PartitionReply, Reply, TopicCommand, TopicReply,
};
use broker::metadata::codec::{decode_image, encode_image};
use broker::metadata::restored::Restoring;
use broker::metadata::{MetadataCommand, describe_configs, metadata_view, shard_of};
use broker::{CoreMessage, Router};
use bytes::BytesMut;
use model::batch::{BatchBuilder, BatchInfo, Batches, Compression, NewRecord, Stage};
use model::ids::{PartitionId, ShardId, TopicId};
use model::offset::{LeaderEpoch, Offset};

use crate::ask::{P0, fetch, large_batch, named, offsets};
use crate::delays::{ON, delivered, records};
use crate::disk::Hold;
use crate::keys::inflating;
use crate::rig::{OWN, Rig};

pub(crate) const EU: (&str, &str) = (FILTER, r#"header.region == "eu""#);
const INDEX: (&str, &str) = ("rapidmq.keys.index", "true");
const SECOND: Duration = Duration::from_secs(1);

pub(crate) fn new_view(name: &str, source: &str, configs: &[(&str, &str)]) -> NewTopic {
    NewTopic {
        partitions: None,
        replication_factor: None,
        ..Rig::new_topic(name, 1, &[&[(OF, source)], configs].concat())
    }
}

/// One record for each letter. A capital one is from the EU.
pub(crate) fn letters(text: &str) -> BytesMut {
    let region = |letter: &str| match letter.to_uppercase() == letter {
        true => "region=eu",
        false => "region=us",
    };
    let each = text.split_inclusive(|_| true);
    records(&Vec::from_iter(each.map(|letter| (letter, region(letter)))))
}

impl Rig {
    pub(crate) fn try_topic(&mut self, topic: NewTopic) -> Result<TopicId, MetadataError> {
        let (topics, validate_only) = (vec![topic], false);
        let create = TopicCommand::Create {
            topics,
            validate_only,
        };
        match self.ask(create.into()) {
            Reply::Topic(TopicReply::Created(mut each)) => each.remove(0).1.map(|made| made.id),
            other => panic!("{other:?}"),
        }
    }

    /// Without a value the key is deleted.
    pub(crate) fn try_change(
        &mut self,
        topic: &str,
        key: &str,
        value: Option<&str>,
    ) -> Result<(), MetadataError> {
        let how = value.map_or(ConfigOp::Delete, |_| ConfigOp::Set);
        let changes = vec![ConfigChange {
            resource: ConfigResource::Topic(topic.to_owned()),
            is_replacement: false,
            changes: vec![(key.to_owned(), how, value.map(str::to_owned))],
        }];
        let alter = ConfigCommand::Alter {
            changes,
            validate_only: false,
        };
        match self.ask(alter.into()) {
            Reply::Config(ConfigReply::Altered(mut each)) => each.remove(0),
            other => panic!("{other:?}"),
        }
    }

    /// What a client gets of a topic from an offset to its end.
    pub(crate) fn shown(&mut self, topic: &str, mut from: u64) -> Vec<String> {
        let mut found = Vec::new();
        loop {
            let fetched = self.fetch(fetch(topic, from)).unwrap();
            found.extend(delivered(&fetched, from));
            match offsets(&fetched).last() {
                Some((_, last)) => from = last + 1,
                None => return found,
            }
        }
    }
}

/// The topic `t` and its view `v`.
fn rig(source: &[(&str, &str)], view: &[(&str, &str)]) -> Rig {
    let mut rig = Rig::new();
    rig.create("t", source);
    rig.try_topic(new_view("v", "t", view)).unwrap();
    rig
}

fn headers(fetched: &Fetched) -> Vec<BatchInfo> {
    let batches = fetched.records.iter().flat_map(|chunk| Batches::new(chunk));
    batches.map(|batch| batch.unwrap().0).collect()
}

/// Appends so many MiB that no filter on headers matches.
fn pad(rig: &mut Rig, mebibytes: usize) {
    for _ in 0..mebibytes * 8 {
        let batch = large_batch(rig.now.wall.as_millis(), 128 << 10);
        rig.append("t", batch).unwrap();
    }
}

#[test]
fn matching_records_of_many_batches_come_in_one_that_reaches_the_end() {
    let mut rig = rig(&[], &[EU]);
    for text in ["aBc", "d", "eFg", "h"] {
        rig.append("t", letters(text)).unwrap();
    }
    let by_id = Fetch {
        topic: TopicKey::Id(rig.image.view_by_name("v").unwrap().id),
        ..fetch("v", 0)
    };
    let fetched = rig.fetch(by_id).unwrap();
    assert_eq!(delivered(&fetched, 0), ["B@1", "F@5"]);
    assert_eq!(
        (offsets(&fetched), fetched.high_watermark.get()),
        (vec![(1, 7)], 8)
    );
    let meters = rig.meters().shard;
    assert_eq!(
        (meters.view_scanned.get(), meters.view_matched.get()),
        (8, 2)
    );
    assert_eq!(rig.shown("v", 2), ["F@5"]);
}

#[test]
fn an_answer_holds_neither_a_byte_nor_the_time_of_an_excluded_record() {
    let mut rig = rig(&[], &[(FILTER, r#"key == "open""#)]);
    let (time, mut builder) = (rig.now.wall.as_millis(), BatchBuilder::new(77));
    for (at, key) in [(77, "secret"), (time, "open"), (time + 1, "secret")] {
        builder
            .push(&NewRecord::keyed(at, key.as_bytes(), key.as_bytes()))
            .unwrap();
    }
    rig.append("t", builder.build()).unwrap();
    for isolation in [Isolation::ReadUncommitted, Isolation::Stored] {
        let fetched = rig
            .fetch(Fetch {
                isolation,
                ..fetch("v", 0)
            })
            .unwrap();
        assert!(
            !fetched
                .records
                .concat()
                .windows(6)
                .any(|part| part == b"secret")
        );
        let info = headers(&fetched)[0];
        assert_eq!((info.base_timestamp, info.max_timestamp), (time, time));
    }
}

#[test]
fn a_fetch_waits_for_a_matching_record_and_gets_a_carrier_at_its_deadline() {
    let mut rig = rig(&[], &[EU]);
    rig.append("t", letters("a")).unwrap();
    let reader = rig.send_fetch(fetch("v", 0), rig.deadline(500));
    rig.append("t", letters("b")).unwrap();
    assert!(rig.fetched(reader).is_none());
    rig.append("t", letters("C")).unwrap();
    assert_eq!(
        delivered(&rig.fetched(reader).unwrap().unwrap(), 0),
        ["C@2"]
    );

    let reader = rig.send_fetch(fetch("v", 3), rig.deadline(500));
    rig.append("t", letters("de")).unwrap();
    rig.pass(Duration::from_millis(499));
    assert!(rig.fetched(reader).is_none());
    rig.pass(Duration::from_millis(1));
    let carried = rig.fetched(reader).unwrap().unwrap();
    assert_eq!(
        (offsets(&carried), headers(&carried)[0].stage),
        (vec![(2, 4)], Stage::Note)
    );
}

#[test]
fn a_cancelled_fetch_keeps_its_progress_and_a_stop_answers_the_rest() {
    let mut rig = rig(&[], &[EU]);
    rig.append("t", letters("abc")).unwrap();
    let [cancelled, stopped] =
        [1, 2].map(|from| rig.send_fetch(fetch("v", from), rig.deadline(500)));
    let cancel = PartitionCommand::CancelFetch {
        topic: named("v"),
        partition: P0,
        ticket: cancelled.ticket,
    };
    rig.send(cancel.into());
    assert_eq!(offsets(&rig.fetched(cancelled).unwrap().unwrap()), [(0, 2)]);
    rig.control(CoreMessage::Shutdown);
    assert_eq!(
        rig.fetched(stopped),
        Some(Err(PartitionError::NotLeader.into()))
    );
    rig.pass(SECOND);
    assert_eq!(rig.stops, 1);
}

#[test]
fn a_long_scan_lets_other_requests_pass_and_is_not_repeated() {
    let mut rig = rig(&[], &[EU]);
    pad(&mut rig, 6);
    rig.append("t", letters("A")).unwrap();
    let commands = [fetch("v", 0), fetch("t", 48)].map(|one| PartitionCommand::Fetch(one).into());
    let answered = rig.crowd(commands.into());
    assert!(answered[0] == 1 && answered.len() > 10, "{answered:?}");
    // The first fetch has ended with a carrier. kafka-go comes back one offset further.
    let scanned = rig.meters().shard.view_scanned.get();
    assert!((8..48).contains(&scanned), "{scanned}");
    let reader = rig.send_fetch(fetch("v", 1), rig.deadline(500));
    assert_eq!(
        delivered(&rig.fetched(reader).unwrap().unwrap(), 1),
        ["A@48"]
    );
    assert_eq!(rig.meters().shard.view_scanned.get(), 49);
}

#[test]
fn a_short_deadline_does_not_starve_a_reader_of_the_disk() {
    let mut rig = rig(&[], &[EU]);
    rig.append("t", letters("A")).unwrap();
    pad(&mut rig, 1);
    rig.pass(10 * SECOND);
    rig.restart_with(Hold::Reads);
    let reader = rig.send_fetch(fetch("v", 0), rig.deadline(1));
    rig.pass(SECOND);
    assert!(rig.fetched(reader).is_none());
    rig.disk.hold = Hold::Nothing;
    rig.release();
    assert_eq!(
        delivered(&rig.fetched(reader).unwrap().unwrap(), 0),
        ["A@0"]
    );
}

#[test]
fn a_new_filter_holds_at_once_for_a_fetch_that_waits() {
    let mut rig = rig(&[], &[EU]);
    rig.append("t", letters("ab")).unwrap();
    let reader = rig.send_fetch(fetch("v", 0), rig.deadline(500));
    rig.alter("v", FILTER, r#"key == "b""#);
    assert_eq!(
        delivered(&rig.fetched(reader).unwrap().unwrap(), 0),
        ["b@1"]
    );
    rig.try_change("v", FILTER, None).unwrap();
    assert_eq!(rig.shown("v", 0), ["a@0", "b@1"]);
}

#[test]
fn waiting_and_expired_records_are_left_out() {
    let mut rig = rig(&[ON, ("rapidmq.ttl.ms", "60000")], &[]);
    let batch = records(&[("a", "rmq-delay=2s"), ("b", "rmq-ttl=1s"), ("c", "")]);
    rig.append("t", batch).unwrap();
    assert_eq!(rig.shown("v", 0), ["b@1", "c@2"]);
    rig.pass(2 * SECOND);
    assert_eq!(rig.shown("v", 0), ["c@2", "a@3"]);
    rig.pass(58 * SECOND);
    assert_eq!(rig.shown("v", 0), ["a@3"]);
    assert_eq!(rig.shown("t", 0), ["b@1", "c@2", "a@3"]);
    rig.alter("t", "rapidmq.ttl.ms", "-1");
    assert_eq!(rig.shown("v", 0), ["c@2", "a@3"]);
}

#[test]
fn a_reader_that_is_too_many_records_behind_jumps_even_from_below_the_start() {
    let mut rig = rig(&[], &[(BEHIND_RECORDS, "2")]);
    rig.append("t", letters("abcde")).unwrap();
    assert_eq!(rig.shown("v", 4), ["e@4"]);
    assert_eq!(rig.meters().shard.view_skipped.get(), 0);
    delete_before(&mut rig, "t", 2).unwrap();
    assert_eq!(rig.shown("v", 0), ["d@3", "e@4"]);
    assert_eq!(rig.meters().shard.view_skipped.get(), 3);
}

#[test]
fn a_reader_that_is_too_long_behind_jumps_without_reading_what_it_skips() {
    let mut rig = rig(&[], &[(BEHIND_MS, "5000")]);
    pad(&mut rig, 6);
    rig.pass(6 * SECOND);
    rig.fill("t", 1);
    assert_eq!(delivered(&rig.fetch(fetch("v", 0)).unwrap(), 0), ["key@48"]);
    let meters = rig.meters().shard;
    assert_eq!(
        (meters.view_skipped.get(), meters.view_scanned.get()),
        (48, 1)
    );
}

#[test]
fn a_value_that_is_too_large_for_the_filter_is_left_out_and_counted() {
    let mut rig = rig(&[], &[(FILTER, "value.px > 1")]);
    let mut builder = BatchBuilder::new(1);
    for pad in [100_000, 1] {
        let value = format!(r#"{{"px":2,"pad":"{}"}}"#, "x".repeat(pad));
        builder
            .push(&NewRecord::keyed(1, b"k", value.as_bytes()))
            .unwrap();
    }
    rig.append("t", builder.build()).unwrap();
    assert_eq!(rig.shown("v", 0), ["k@1"]);
    assert_eq!(rig.meters().shard.view_unjudged.get(), 1);
}

#[test]
fn a_batch_that_costs_much_is_judged_over_several_turns() {
    let filter = ["has(header.x)"; 60].join("||") + r#"||key=="k""#;
    let mut rig = rig(&[], &[(FILTER, &filter)]);
    let mut builder = BatchBuilder::new(1).compression(Compression::Zstd);
    let headers = vec![(&b""[..], None); 10_000];
    for key in [b"x", b"x", b"x", b"x", b"k", b"x", b"x", b"x", b"x", b"k"] {
        let record = NewRecord {
            headers: &headers,
            ..NewRecord::keyed(1, key, key)
        };
        builder.push(&record).unwrap();
    }
    rig.append("t", builder.build()).unwrap();
    let first = rig.fetch(fetch("v", 0)).unwrap();
    assert!(delivered(&first, 0).is_empty() && first.bytes > 0);
    assert_eq!(rig.shown("v", 0), ["k@4", "k@9"]);
}

#[test]
fn a_reader_stops_with_an_error_at_what_the_view_cannot_read_or_copy() {
    let mut rig = rig(&[], &[(FILTER, r#"key != "x""#)]);
    let sizes = [("a", 0), ("huge", 18), ("x", 0), ("b", 0)];
    let time = rig.now.wall.as_millis();
    rig.append("t", inflating(time, &sizes)).unwrap();
    let mut garbled = inflating(time, &[("c", 1)]);
    garbled[model::batch::HEADER_BYTES] ^= 1;
    let crc = model::batch::crc_with_batch(0, &garbled[21..]);
    garbled[17..21].copy_from_slice(&crc.to_be_bytes());
    rig.append("t", garbled).unwrap();
    for (from, shown) in [(0, "a@0"), (2, "b@3")] {
        let fetched = rig.fetch(fetch("v", from)).unwrap();
        assert_eq!(delivered(&fetched, from), [shown]);
        let offset = Offset::new(offsets(&fetched)[0].1 + 1);
        let next = rig.fetch(fetch("v", offset.get()));
        assert_eq!(next, Err(ReadError::Damaged { offset }));
    }
}

#[test]
fn a_slow_reader_below_the_start_outlasts_other_readers_and_changes_of_other_topics() {
    let mut rig = rig(&[], &[EU]);
    rig.create("other", &[]);
    for text in ["a", "B", "cde"] {
        rig.append("t", letters(text)).unwrap();
    }
    assert!(rig.shown("v", 2).is_empty());
    let full = Fetch {
        bytes_max: 1,
        ..fetch("v", 0)
    };
    rig.append("t", letters("F")).unwrap();
    assert_eq!(delivered(&rig.fetch(full).unwrap(), 0), ["B@1"]);
    delete_before(&mut rig, "t", 5).unwrap();
    rig.alter("other", "retention.ms", "1000");
    assert_eq!(rig.shown("v", 3), ["F@5"]);
}

#[test]
fn offsets_and_epochs_are_those_of_the_source() {
    let mut rig = rig(&[], &[EU]);
    rig.append("t", letters("aB")).unwrap();
    for query in [
        OffsetQuery::Earliest,
        OffsetQuery::Latest,
        OffsetQuery::AtTimestamp(1),
    ] {
        assert_eq!(rig.list("v", query).unwrap(), rig.list("t", query).unwrap());
    }
    let end = EpochEnd {
        topic: named("v"),
        partition: P0,
        current_epoch: None,
        epoch: LeaderEpoch::ZERO,
    };
    let reply = rig.ask(PartitionCommand::EpochEnd(end).into());
    assert!(
        matches!(reply, Reply::Partition(PartitionReply::EpochEnd(Ok(Some((_, end))))) if end.get() == 2)
    );
    assert!(matches!(
        rig.fetch(fetch("v", 3)),
        Err(ReadError::OutOfRange { .. })
    ));
    let ahead = Fetch {
        leader_epoch: Some(LeaderEpoch::new(9)),
        ..fetch("v", 0)
    };
    assert!(matches!(
        rig.fetch(ahead),
        Err(ReadError::Partition(
            PartitionError::UnknownLeaderEpoch { .. }
        ))
    ));
}

#[test]
fn a_view_grows_with_its_source_and_is_served_by_its_cores() {
    let mut rig = rig(&[], &[EU]);
    rig.commit(&MetadataCommand::CreatePartitions(vec![(
        "t".to_owned(),
        vec![vec![OWN]; 2],
        1,
    )]));
    rig.create("w", &[]);
    let all = metadata_view(&rig.image, &rig.config, &TopicFilter::All).topics;
    let all = Vec::from_iter(all.into_iter().map(|(_, found)| found.unwrap()));
    assert_eq!(
        Vec::from_iter(all.iter().map(|one| one.name.as_str())),
        ["t", "v", "w"]
    );
    assert_eq!((all[1].partitions.len(), all[1].log_id()), (3, all[0].id));
    assert_eq!(all[0].partitions, all[1].partitions);
    assert_eq!(
        (
            rig.image.partition_count(),
            rig.image.topics_after("", 9).len()
        ),
        (4, 2)
    );
    let router = Router::new(ShardId::new(0), 3, rig.image.clone());
    for partition in (0..3).map(PartitionId::new) {
        let command = PartitionCommand::Fetch(Fetch {
            partition,
            ..fetch("v", 0)
        });
        assert_eq!(
            router.owner(&command.into()),
            shard_of(all[0].id, partition, 3)
        );
    }
}

fn delete_before(rig: &mut Rig, topic: &str, offset: u64) -> Result<Offset, DeleteRecordsError> {
    let deletion = DeleteRecords {
        topic: named(topic),
        partition: P0,
        before: Some(Offset::new(offset)),
    };
    match rig.ask(PartitionCommand::DeleteRecords(deletion).into()) {
        Reply::Partition(PartitionReply::RecordsDeleted(result)) => result,
        other => panic!("{other:?}"),
    }
}

#[test]
fn what_needs_a_log_is_refused_and_changes_nothing() {
    let mut rig = rig(&[], &[EU]);
    rig.append("t", letters("A")).unwrap();
    let (before, view) = (rig.image.index(), PartitionError::View);
    assert_eq!(
        rig.append("v", letters("B")),
        Err(AppendError::Partition(view.clone()))
    );
    assert_eq!(
        delete_before(&mut rig, "v", 1),
        Err(DeleteRecordsError::Read(view.into()))
    );
    let one = Move {
        topic: "v".to_owned(),
        partition: P0,
        target: Some(vec![OWN]),
    };
    let commands: [Command; 5] = [
        TopicCommand::CreatePartitions {
            topics: vec![("v".to_owned(), 2, Vec::new())],
            validate_only: false,
        }
        .into(),
        ClusterCommand::Reassign(Box::new(Reassignment {
            moves: vec![one],
            throttle: None,
            keeps_factor: false,
        }))
        .into(),
        ClusterCommand::Elect(Some(vec![("v".to_owned(), P0)])).into(),
        api::QueueCommand::List {
            topic: named("v"),
            partition: P0,
        }
        .into(),
        PartitionCommand::Delay(api::delay::DelayCommand {
            topic: named("v"),
            partition: P0,
            wish: api::delay::DelayWish::List(10),
        })
        .into(),
    ];
    for command in commands {
        let reply = format!("{:?}", rig.ask(command));
        assert!(reply.contains("Err(") && reply.contains("View"), "{reply}");
    }
    assert_eq!(
        (rig.image.index(), rig.shown("t", 0)),
        (before, vec!["A@0".to_owned()])
    );
}

#[test]
fn each_wrong_view_is_refused_with_its_fix() {
    let mut rig = rig(&[], &[EU]);
    rig.create_offsets_topic();
    rig.try_topic(new_view("a.b", "t", &[])).unwrap();
    let wide = NewTopic {
        partitions: Some(2),
        ..new_view("w", "t", &[])
    };
    let creations = [
        (new_view("w", "missing", &[]), "fix: create it first"),
        (new_view("w", "v", &[]), "join the two filters"),
        (new_view("w", "__consumer_offsets", &[]), "internal"),
        (new_view("w", "t", &[(FILTER, "key ==")]), "at character"),
        (
            new_view("w", "t", &[("retention.ms", "1")]),
            "set that on its source",
        ),
        (
            new_view("w", "t", &[(NEWEST, "true")]),
            "rapidmq.keys.index=true",
        ),
        (new_view("w", "t", &[(BEHIND_RECORDS, "0")]), "give more"),
        (new_view("w", "t", &[(BEHIND_MS, "0")]), "give more"),
        (wide, "leave them out"),
        (Rig::new_topic("w", 1, &[EU]), "--view-of"),
        (Rig::new_topic("v", 1, &[]), "already exists"),
        (Rig::new_topic("a_b", 1, &[]), "collides"),
    ];
    let before = rig.image.index();
    for (topic, words) in creations {
        let error = rig.try_topic(topic).unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }
    let changes = [
        ("v", OF, Some("a.b"), "create another view"),
        ("v", OF, None, "create another view"),
        ("v", FILTER, Some("("), "at character"),
        (
            "v",
            "cleanup.policy",
            Some("compact"),
            "set that on its source",
        ),
        ("t", OF, Some("t"), "cannot become one"),
    ];
    for (topic, key, value, words) in changes {
        let error = rig.try_change(topic, key, value).unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }
    assert_eq!(rig.image.index(), before);
    let keys = |name: &str| {
        let resource = ConfigResource::Topic(name.to_owned());
        let all = describe_configs(&rig.image, &rig.config, &resource, None).unwrap();
        let own = all
            .iter()
            .filter(|one| one.name.starts_with(api::view::PREFIX));
        (own.count(), all.len())
    };
    assert_eq!((keys("v"), keys("t").0), ((5, 5), 0));
}

#[test]
fn a_change_that_was_planned_before_the_view_existed_is_not_applied() {
    let mut rig = rig(&[], &[EU]);
    rig.commit(&MetadataCommand::AlterConfigs(vec![ConfigChange {
        resource: ConfigResource::Topic("v".to_owned()),
        is_replacement: false,
        changes: vec![(FILTER.to_owned(), ConfigOp::Delete, None)],
    }]));
    rig.append("t", letters("aB")).unwrap();
    assert_eq!(rig.shown("v", 0), ["B@1"]);
}

fn commit_in_view(rig: &mut Rig) {
    let Command::Group(GroupCommand::Commit(mut commit)) = crate::groups::commit("g", 0) else {
        panic!("a commit");
    };
    commit.offsets = vec![crate::groups::at("v", 7)];
    let origin = rig.send(GroupCommand::Commit(commit).into());
    assert_eq!(crate::groups::was_committed(rig, origin), Some(Ok(())));
}

fn has_commit_in_view(rig: &mut Rig) -> bool {
    let query = api::group::CommittedQuery {
        group: "g".to_owned(),
        partitions: None,
        requires_stable: false,
        member: None,
    };
    format!("{:?}", rig.ask(GroupCommand::FetchCommitted(query).into())).contains("offset: 7,")
}

#[test]
fn deleting_a_view_or_its_source_ends_its_readers_and_its_commits() {
    for names in [&["v"][..], &["t"], &["t", "v"]] {
        let mut rig = rig(&[], &[EU]);
        rig.create_offsets_topic();
        commit_in_view(&mut rig);
        rig.restart();
        assert!(has_commit_in_view(&mut rig));
        assert_eq!(crate::groups::committed(&mut rig, "g"), Ok(None));
        let reader = rig.send_fetch(fetch("v", 0), rig.deadline(500));
        let topics = names.iter().map(|name| named(name)).collect();
        let reply = rig.ask(TopicCommand::Delete { topics }.into());
        assert!(!format!("{reply:?}").contains("Err"), "{reply:?}");
        let gone = PartitionError::UnknownTopicOrPartition;
        assert_eq!(rig.fetched(reader), Some(Err(gone.into())));
        assert_eq!(
            (rig.image.view_count(), rig.image.has_name("t")),
            (0, names == ["v"])
        );
        rig.create("v", &[]);
        assert!(!has_commit_in_view(&mut rig));
        rig.pass(SECOND);
    }
}

#[test]
fn a_snapshot_keeps_views_and_a_restore_those_of_its_topics() {
    let mut rig = rig(&[], &[EU]);
    let other = rig.create("u", &[]);
    let spec = broker::metadata::plan_create(
        &rig.image,
        &rig.config,
        &new_view("w", "u", &[]),
        TopicId::from_bytes([3; 16]),
    );
    rig.commit(&MetadataCommand::CreateOwnedTopics(
        "anna".to_owned(),
        vec![spec.unwrap()],
    ));
    let bytes = encode_image(&rig.image);
    let image = decode_image(&bytes).unwrap();
    assert_eq!(encode_image(&image), bytes);
    assert_eq!(image.view_by_name("v"), rig.image.view_by_name("v"));
    let restored = image.restored(&Restoring {
        broker: OWN,
        topics: BTreeSet::from([other]),
        lifts_retention: true,
        random: 1,
    });
    assert_eq!(
        Vec::from_iter(restored.views().map(|view| view.name.as_str())),
        ["w"]
    );
    decode_image(&encode_image(&restored)).unwrap();
}

#[test]
fn a_view_of_the_newest_records_gives_the_state_and_then_each_change() {
    let mut rig = rig(&[INDEX], &[(NEWEST, "true")]);
    rig.append("t", letters("abac")).unwrap();
    rig.append("t", letters("b")).unwrap();
    assert_eq!(rig.shown("v", 0), ["a@2", "c@3", "b@4"]);
    let reader = rig.send_fetch(fetch("v", 5), rig.deadline(500));
    rig.append("t", letters("cc")).unwrap();
    assert_eq!(
        delivered(&rig.fetched(reader).unwrap().unwrap(), 5),
        ["c@6"]
    );
    let error = rig.try_change("t", INDEX.0, None).unwrap_err();
    assert!(error.to_string().contains("that view first"), "{error}");
    // The filter judges the newest record, and does not bring an older one back.
    rig.alter("v", EU.0, EU.1);
    rig.append(
        "t",
        records(&[("a", "region=eu"), ("b", "region=eu"), ("a", "region=us")]),
    )
    .unwrap();
    assert_eq!(rig.shown("v", 0), ["b@8"]);
}

#[test]
fn a_view_of_the_newest_records_shows_nothing_until_the_index_is_loaded() {
    let mut rig = rig(&[INDEX], &[(NEWEST, "true")]);
    rig.append("t", letters("aa")).unwrap();
    pad(&mut rig, 1);
    rig.pass(10 * SECOND);
    rig.restart_with(Hold::Reads);
    let hasty = rig.send(PartitionCommand::Fetch(fetch("v", 0)).into());
    let [short, long] = [100, 5_000].map(|ms| rig.send_fetch(fetch("v", 0), rig.deadline(ms)));
    rig.pass(SECOND);
    assert_eq!(rig.fetched(hasty), Some(Err(ReadError::OffsetNotAvailable)));
    assert_eq!(rig.fetched(short).unwrap().unwrap().bytes, 0);
    assert!(rig.fetched(long).is_none());
    rig.disk.hold = Hold::Nothing;
    rig.release();
    assert_eq!(delivered(&rig.fetched(long).unwrap().unwrap(), 0)[0], "a@1");
}

/// A rig whose transaction coordinator is ready.
fn with_transactions(source: &[(&str, &str)], view: &[(&str, &str)]) -> Rig {
    let mut rig = rig(source, view);
    rig.create_offsets_topic();
    let id = crate::transactions::ID.to_owned();
    rig.ask(CoordinatorCommand::FindTransaction { id }.into());
    rig
}

#[test]
fn a_transaction_that_names_a_view_can_be_aborted() {
    use api::transaction::{Add, Wanted};
    let mut rig = with_transactions(&[], &[]);
    let producer = crate::transactions::begin(&mut rig);
    let add = Add {
        id: crate::transactions::ID.to_owned(),
        producer,
        partitions: vec![("v".to_owned(), P0)],
    };
    rig.ask(api::TransactionCommand::Add(add).into());
    let next = crate::transactions::end(&mut rig, producer, Wanted::Abort).unwrap();
    assert!(crate::transactions::begin(&mut rig).epoch > next.epoch);
}
