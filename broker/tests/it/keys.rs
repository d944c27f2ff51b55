//! Reads by key and conditions on a key, as clients see them.
//!
//! Owns: the tests of the key index over a real store.
//! Never: looks into an index.
//! Invariants: time moves only when a test says so.
//! Source: docs/design/keys.md#proof.

use std::time::Duration;

use api::error::{AppendError, ReadError};
use api::keys::{Expects, IndexError, KeyCommand, KeyWish, Newest, Version};
use api::partition::{AppendIf, DeleteRecords, Fetched};
use api::{Command, Origin, PartitionCommand};
use bytes::{Bytes, BytesMut};
use model::batch::{BatchBuilder, Compression, NewRecord};
use model::offset::Offset;

use crate::ask::{P0, append, large_batch, named};
use crate::delays::{self, delivered, records};
use crate::disk::Hold;
use crate::rig::Rig;

pub(crate) const ON: (&str, &str) = ("rapidmq.keys.index", "true");

pub(crate) fn read(wish: KeyWish) -> Command {
    let command = KeyCommand {
        topic: named("t"),
        partition: P0,
        wish,
    };
    PartitionCommand::Key(command.into()).into()
}

pub(crate) fn get(key: &'static str) -> Command {
    read(KeyWish::One(key.into()))
}

/// Writes `key` if `guard` has this version.
pub(crate) fn put_if(key: &str, guard: &'static str, version: Version) -> Command {
    let (append, key) = (append("t", keyed(key)), Bytes::from(guard));
    let expects = Expects::Key { key, version };
    PartitionCommand::AppendIf(Box::new(AppendIf { append, expects })).into()
}

pub(crate) fn keyed(key: &str) -> BytesMut {
    records(&[(key, "")])
}

pub(crate) const fn at(offset: u64) -> Version {
    Version::At(Offset::new(offset))
}

pub(crate) fn conflict(offset: Option<u64>) -> Result<u64, AppendError> {
    let newest = offset.map_or(Newest::None, |offset| Newest::At(Offset::new(offset)));
    Err(AppendError::KeyConflict { newest })
}

pub(crate) fn shown(fetched: &Fetched) -> String {
    delivered(fetched, 0).concat()
}

fn rig(configs: &[(&str, &str)]) -> Rig {
    let mut rig = Rig::new();
    rig.create("t", configs);
    rig
}

impl Rig {
    pub(crate) fn value(&mut self, key: &'static str) -> Result<String, ReadError> {
        let origin = self.send(get(key));
        self.fetched(origin).unwrap().map(|one| shown(&one))
    }

    pub(crate) fn swap(&mut self, key: &'static str, version: Version) -> Result<u64, AppendError> {
        let origin = self.send(put_if(key, key, version));
        self.offset_of(origin).unwrap()
    }

    fn offset_of(&mut self, origin: Origin) -> Option<Result<u64, AppendError>> {
        let appended = self.appended(origin)?;
        Some(appended.map(|one| one.base_offset.get()))
    }

    fn bury(&mut self, key: &str) {
        let (time, key) = (self.now.wall.as_millis(), key.as_bytes());
        let mut builder = BatchBuilder::new(time);
        builder.push(&NewRecord::tombstone(time, key)).unwrap();
        self.append("t", builder.build()).unwrap();
    }
}

#[test]
fn a_condition_holds_only_for_the_newest_version_and_a_conflict_leaves_no_trace() {
    let mut rig = rig(&[ON]);
    assert_eq!(rig.swap("a", Version::Any), conflict(None));
    assert_eq!(rig.swap("a", Version::None), Ok(0));
    assert_eq!(rig.swap("a", Version::None), conflict(Some(0)));
    assert_eq!(rig.swap("b", at(0)), conflict(None));
    assert_eq!(rig.swap("a", at(0)), Ok(1));
    rig.restart();
    assert_eq!(rig.swap("a", at(0)), conflict(Some(1)));
    assert_eq!(rig.swap("a", Version::Any), Ok(2));
    assert_eq!(rig.value("a").unwrap(), "a@2");
    rig.bury("a");
    assert_eq!(rig.value("a").unwrap(), "");
    assert_eq!(rig.swap("a", at(3)), conflict(None));
    assert_eq!(rig.swap("a", Version::None), Ok(4));
}

#[test]
fn of_many_writers_that_create_a_deleted_key_in_one_round_one_wins() {
    let mut rig = rig(&[ON]);
    rig.bury("lock");
    rig.replies.clear();
    let create = |_| put_if("lock", "lock", Version::None);
    rig.crowd((0..600).map(create).collect());
    let origins: Vec<Origin> = rig.replies.iter().map(|(origin, _)| *origin).collect();
    let outcomes = origins.into_iter().map(|one| rig.offset_of(one).unwrap());
    let others: Vec<_> = outcomes.filter(|one| *one != conflict(Some(1))).collect();
    assert_eq!(others, [Ok(1)]);
}

#[test]
fn a_record_that_is_not_durable_fences_writers_and_is_hidden_from_readers() {
    let mut rig = rig(&[ON]);
    assert_eq!(rig.swap("lock", Version::None), Ok(0));
    rig.disk.hold = Hold::Writes;
    let usurper = rig.send_append("t", keyed("lock"));
    let fenced = rig.send(put_if("work", "lock", at(0)));
    assert_eq!(rig.offset_of(fenced), Some(conflict(Some(1))));
    assert_eq!(rig.value("lock").unwrap(), "lock@0");
    rig.release();
    assert_eq!(rig.offset_of(usurper), Some(Ok(1)));
    assert_eq!(rig.value("lock").unwrap(), "lock@1");
    assert_eq!(rig.value("work").unwrap(), "");
}

#[test]
fn the_switch_finds_earlier_keys_and_frees_its_memory_when_it_is_turned_off() {
    let mut rig = rig(&[]);
    rig.append("t", keyed("a")).unwrap();
    assert_eq!(rig.value("a"), Err(ReadError::Index(IndexError::Off)));
    assert_eq!(
        rig.swap("a", at(0)),
        Err(AppendError::Index(IndexError::Off))
    );
    rig.alter("t", ON.0, "true");
    assert_eq!(rig.value("a").unwrap(), "a@0");
    assert_eq!(rig.meters().shard.index_keys.get(), 1);
    rig.alter("t", ON.0, "false");
    assert_eq!(rig.value("a"), Err(ReadError::Index(IndexError::Off)));
    assert_eq!(rig.meters().shard.index_keys.get(), 0);
}

#[test]
fn a_leader_that_cannot_read_its_log_yet_guesses_nothing_and_writes_nothing_late() {
    let mut rig = rig(&[ON, ("segment.bytes", "65536")]);
    rig.append("t", keyed("a")).unwrap();
    for _ in 0..40 {
        rig.append("t", large_batch(rig.now.wall.as_millis(), 40_000))
            .unwrap();
    }
    rig.pass(Duration::from_secs(20));
    rig.restart_with(Hold::Reads);
    let early = rig.send(put_if("a", "a", at(0)));
    rig.pass(Duration::from_secs(4));
    let behind = Err(AppendError::Index(IndexError::Behind));
    assert_eq!(rig.offset_of(early), Some(behind));
    let late = rig.send(put_if("a", "a", Version::None));
    assert_eq!(rig.offset_of(late), None);
    rig.release();
    assert_eq!(rig.offset_of(late), Some(conflict(Some(0))));
    assert_eq!(rig.value("a").unwrap(), "a@0");
}

#[test]
fn a_waiting_record_counts_from_its_publication_and_a_deleted_one_no_longer() {
    let mut rig = rig(&[ON, delays::ON]);
    let batch = records(&[("a", ""), ("b", ""), ("a", "rmq-delay=1s")]);
    rig.append("t", batch).unwrap();
    assert_eq!(rig.value("a").unwrap(), "a@0");
    rig.pass(Duration::from_secs(2));
    assert_eq!(rig.value("a").unwrap(), "a@3");
    let snapshot = rig.send(read(KeyWish::Snapshot(Offset::ZERO)));
    assert_eq!(shown(&rig.fetched(snapshot).unwrap().unwrap()), "b@1a@3");
    let deletion = DeleteRecords {
        topic: named("t"),
        partition: P0,
        before: Some(Offset::new(2)),
    };
    rig.ask(PartitionCommand::DeleteRecords(deletion).into());
    assert_eq!(rig.value("b").unwrap(), "");
    assert_eq!(rig.swap("b", Version::None), Ok(4));
}

#[test]
fn a_write_with_a_condition_cannot_wait() {
    let mut rig = rig(&[ON, delays::ON]);
    let append = append("t", records(&[("a", ""), ("lock", "rmq-delay=1s")]));
    let (key, version) = ("lock".into(), Version::None);
    let expects = Expects::Key { key, version };
    let origin =
        rig.send(PartitionCommand::AppendIf(Box::new(AppendIf { append, expects })).into());
    let error = rig.offset_of(origin).unwrap().unwrap_err().to_string();
    assert!(error.contains("cannot have rmq-delay"), "{error}");
    assert_eq!(rig.swap("lock", Version::None), Ok(0));
}

/// One small batch of records with these keys, and so many MiB of zeros each.
pub(crate) fn inflating(time_ms: i64, records: &[(&str, usize)]) -> BytesMut {
    let mut builder = BatchBuilder::new(time_ms).compression(Compression::Zstd);
    for (key, mebibytes) in records {
        let value = vec![0; mebibytes << 20];
        let record = NewRecord::keyed(time_ms, key.as_bytes(), &value);
        builder.push(&record).unwrap();
    }
    builder.build()
}

#[test]
fn a_snapshot_comes_in_bounded_parts_and_no_read_copies_a_huge_record() {
    let mut rig = rig(&[ON]);
    let sizes = [("a", 8), ("b", 0), ("huge", 18), ("c", 0)];
    let batch = inflating(rig.now.wall.as_millis(), &sizes);
    let mut append = append("t", batch);
    append.inspect_bytes_max = 32 << 20;
    rig.ask(PartitionCommand::Append(append).into());
    let part = |rig: &mut Rig, from| {
        let origin = rig.send(read(KeyWish::Snapshot(Offset::new(from))));
        rig.fetched(origin).unwrap().map(|one| shown(&one))
    };
    assert_eq!(part(&mut rig, 0).unwrap(), "a@0");
    assert_eq!(part(&mut rig, 1).unwrap(), "b@1");
    for refused in [part(&mut rig, 2), rig.value("huge")] {
        let error = refused.unwrap_err().to_string();
        assert!(error.contains("large record 2"), "{error}");
    }
    assert_eq!(rig.swap("huge", at(2)), Ok(4));
    assert!(part(&mut rig, 2).unwrap().starts_with("c@3"));
}

#[test]
fn a_record_waits_only_if_its_copy_has_room_for_the_brokers_headers() {
    let mut rig = rig(&[ON, delays::ON]);
    let mut headers = vec![(&b""[..], None); 65_501];
    headers[65_500] = (&b"rmq-delay"[..], Some(&b"1s"[..]));
    let stored = [0, 1].map(|left_out| {
        let time = rig.now.wall.as_millis();
        let mut builder = BatchBuilder::new(time);
        let record = NewRecord {
            headers: &headers[left_out..],
            ..NewRecord::keyed(time, b"a", b"a")
        };
        builder.push(&record).unwrap();
        rig.append("t", builder.build()).is_ok()
    });
    assert_eq!(stored, [false, true]);
    rig.pass(Duration::from_secs(2));
    assert_eq!(rig.value("a").unwrap(), "a@1");
}
