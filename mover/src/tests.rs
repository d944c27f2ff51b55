//! Backups of a log in memory, with a fault at every step.
//!
//! Owns: a broker whose reads can be disturbed.
//! Never: part of the product.
//! Invariants: only temporary directories are written.
//! Source: docs/backup.md#failures.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use model::batch::{BatchBuilder, BatchInfo, NewRecord, stamp_offset_epoch};
use model::ids::{BrokerId, ShardId};
use model::offset::{LeaderEpoch, Offset};
use storage::format::superblock::Superblock;
use tempfile::TempDir;

use crate::format::{Document, Hash, Id, Node, Root};
use crate::{Bounds, Created, Cut, CutTopic, Error, Folder, Piece, Request, Source, Target, files};

const TOPIC: Id = Id([7; 16]);

/// A header and one small group.
const SEGMENT_BYTES: u64 = 3 * 4_096;

#[derive(Clone, Copy)]
enum Fault {
    Gone,
    TopicDeleted,
    Retention(u64),
}

/// One partition whose batches have two records each. Every batch gets a read and a segment of its own.
struct Rig {
    home: TempDir,
    folder: Folder,
    batches: Vec<Vec<u8>>,
    bounds: Bounds,
    /// Strikes at the read of this offset.
    fault: Option<(u64, Fault)>,
    backups: u32,
}

impl Source for Rig {
    type Error = Error;

    fn read(&mut self, _: (&str, u32), offset: u64, _: u32) -> Result<Option<Piece>, Error> {
        match self
            .fault
            .take_if(|(at, _)| *at == offset)
            .map(|(_, fault)| fault)
        {
            Some(Fault::Gone) => return Err(Error::BadAnswer("gone".to_owned())),
            Some(Fault::TopicDeleted) => return Ok(None),
            Some(Fault::Retention(start)) => self.bounds.start = start,
            None => {}
        }
        let log_start = self.bounds.start;
        let next = self
            .batches
            .iter()
            .find(|batch| BatchInfo::parse(batch).unwrap().end_offset().get() > offset);
        Ok(Some(Piece {
            log_start,
            batches: next
                .filter(|_| offset >= log_start)
                .cloned()
                .unwrap_or_default(),
        }))
    }
}

impl Rig {
    fn new(batches: usize) -> Self {
        let home = TempDir::new().unwrap();
        let folder = Folder::of(home.path(), "cluster").unwrap();
        let bounds = Bounds {
            start: 0,
            end: 0,
            compacted_upto: 0,
        };
        let mut rig = Self {
            home,
            folder,
            batches: Vec::new(),
            bounds,
            fault: None,
            backups: 0,
        };
        (0..batches).for_each(|_| rig.append(b"value"));
        rig
    }

    fn append(&mut self, value: &[u8]) {
        let mut builder = BatchBuilder::new(1);
        builder.push(&NewRecord::value(1, value)).unwrap();
        builder.push(&NewRecord::value(1, value)).unwrap();
        let mut batch = builder.build();
        stamp_offset_epoch(&mut batch, Offset::new(self.bounds.end), LeaderEpoch::ZERO);
        self.batches.push(batch.to_vec());
        self.bounds.end += 2;
    }

    fn create(&mut self) -> Result<Created, Error> {
        self.backups += 1;
        let topic = CutTopic {
            name: "t".to_owned(),
            id: TOPIC,
            internal: false,
            partitions: vec![self.bounds],
        };
        let node = Node {
            time_ms: self.backups.into(),
            broker: 1,
            cores: 1,
            alerts: None,
        };
        let request = Request {
            name: "b".to_owned(),
            cut: Cut {
                node,
                topics: vec![topic],
            },
            metadata: b"metadata".to_vec(),
            patterns: Vec::new(),
            is_full: false,
            segment_bytes: 1,
            seed: self.backups.into(),
        };
        self.folder.write()?.create(&request, self)
    }

    /// Creates a backup, which must hold the log as it is and cost so many new segments.
    #[track_caller]
    fn check(&mut self, copied: u64) -> Created {
        let created = self.create().unwrap();
        assert_eq!(self.saved(&created), self.batches);
        assert_eq!(created.copied_bytes, copied * SEGMENT_BYTES);
        created
    }

    fn saved(&self, created: &Created) -> Vec<Vec<u8>> {
        let backup = self.folder.backup(&created.id).unwrap();
        let (tp, mut batches) = (TOPIC.partition(0), Vec::new());
        for entry in self
            .folder
            .segments(tp, &backup.topics[0].partitions[0])
            .unwrap()
        {
            let keep = |info: &BatchInfo, batch: &[u8]| {
                batches.extend((!info.is_empty()).then(|| batch.to_vec()));
                Ok(())
            };
            self.folder.read_segment(tp, &entry, keep).unwrap();
        }
        batches
    }

    fn files(&self) -> Vec<PathBuf> {
        files_below(self.folder.path())
    }

    fn segments(&self) -> Vec<PathBuf> {
        self.files()
            .into_iter()
            .filter(|path| path.extension().is_some_and(|end| end == "seg"))
            .collect()
    }

    fn begin_restore(&self, created: &Created) -> Result<Target, Error> {
        let superblock = Superblock {
            sequence: 1,
            disk: [1; 16],
            cluster: [2; 16],
            broker: BrokerId::new(1),
            shards: 1,
            created_ms: 0,
        };
        let mut target = Target::begin(&self.home.path().join("data"), superblock, 1)?;
        target.add_topic(&self.folder.read()?, &created.backup.topics[0], |_| {
            ShardId::new(0)
        })?;
        Ok(target)
    }
}

fn files_below(path: &Path) -> Vec<PathBuf> {
    match path.is_dir() {
        true => files::names(path)
            .unwrap()
            .iter()
            .flat_map(|name| files_below(&path.join(name)))
            .collect(),
        false => vec![path.to_owned()],
    }
}

#[test]
fn a_second_backup_copies_only_new_batches_and_drops_expired_segments() {
    let mut rig = Rig::new(3);
    rig.check(3);
    rig.check(0);
    rig.append(b"new");
    rig.batches.remove(0);
    rig.bounds.start = 3;
    rig.check(1);
}

#[test]
fn batches_beyond_the_cut_stay_out() {
    let mut rig = Rig::new(3);
    rig.batches.remove(1);
    rig.bounds.end = 4;
    let created = rig.create().unwrap();
    assert_eq!(rig.saved(&created), rig.batches[..1]);
}

#[test]
fn a_log_that_was_compacted_since_is_copied_again() {
    let mut rig = Rig::new(3);
    rig.check(3);
    rig.batches.remove(1);
    rig.bounds.compacted_upto = 4;
    rig.check(2);
    rig.check(0);
}

#[test]
fn gaps_of_any_length_are_filled_also_at_the_end() {
    let mut rig = Rig::new(1);
    rig.bounds.end += 1 << 33;
    rig.append(b"far");
    rig.bounds.end += 5;
    rig.check(3);
    rig.append(b"further");
    rig.check(1);
}

#[test]
fn a_log_with_another_history_is_copied_again() {
    let mut rig = Rig::new(3);
    rig.check(3);
    rig.batches.pop();
    rig.bounds.end -= 2;
    rig.append(b"other");
    rig.check(3);
}

#[test]
fn a_missing_or_truncated_segment_is_not_reused() {
    let faults: [fn(&Path); 2] = [
        |path| fs::remove_file(path).unwrap(),
        |path| fs::write(path, b"short").unwrap(),
    ];
    for fault in faults {
        let mut rig = Rig::new(2);
        rig.check(2);
        fault(&rig.segments()[0]);
        rig.check(2);
    }
}

#[test]
fn an_interrupted_backup_does_not_exist_and_the_next_one_continues_it() {
    for done in 0..3 {
        let mut rig = Rig::new(3);
        rig.fault = Some((2 * done, Fault::Gone));
        rig.create().unwrap_err();
        assert_eq!(rig.folder.ids().unwrap(), []);
        rig.check(3 - done);
    }
}

#[test]
fn retention_that_overtakes_a_backup_moves_its_start_and_is_reported() {
    for (start, saved_start, first_batch) in [(2, 0, 0), (5, 5, 2), (8, 8, 4), (20, 8, 4)] {
        let mut rig = Rig::new(4);
        rig.fault = Some((2, Fault::Retention(start)));
        let created = rig.create().unwrap();
        assert_eq!(created.backup.topics[0].partitions[0].start, saved_start);
        assert_eq!(rig.saved(&created), rig.batches[first_batch..]);
        assert_eq!(created.warnings.len(), usize::from(saved_start > 0));
    }
}

#[test]
fn a_topic_that_is_deleted_meanwhile_is_left_out_and_reported() {
    let mut rig = Rig::new(3);
    rig.fault = Some((2, Fault::TopicDeleted));
    let created = rig.create().unwrap();
    assert_eq!(
        (created.backup.topics.len(), created.warnings.len()),
        (0, 1)
    );
    rig.folder.write().unwrap().sweep().unwrap();
    assert_eq!(rig.segments().len(), 0);
}

#[test]
fn verify_names_a_file_that_is_changed_cut_extended_or_missing() {
    let mut rig = Rig::new(1);
    let id = rig.check(1).id;
    let reading = rig.folder.read().unwrap();
    for path in rig
        .files()
        .iter()
        .filter(|path| !path.ends_with("lock") && !path.ends_with("root"))
    {
        let is_named = || matches!(&reading.verify(&id, &mut BTreeSet::new())[..], [Error::Damaged { path: found, .. }] if found == path);
        let good = fs::read(path).unwrap();
        let flipped = (0..good.len()).step_by(61).map(|at| {
            let mut bad = good.clone();
            bad[at] ^= 1;
            bad
        });
        let cut = (0..good.len())
            .step_by(2_048)
            .map(|len| good[..len].to_vec());
        for bad in flipped.chain(cut).chain([[&good[..], &[0]].concat()]) {
            fs::write(path, bad).unwrap();
            assert!(is_named(), "{path:?}");
            fs::remove_file(path).unwrap();
        }
        assert!(is_named(), "{path:?}");
        fs::write(path, good).unwrap();
    }
    assert!(reading.verify(&id, &mut BTreeSet::new()).is_empty());
}

#[test]
fn deleting_a_backup_frees_only_its_own_files() {
    let mut rig = Rig::new(2);
    let delete = |rig: &Rig, created: &Created| {
        let writing = rig.folder.write().unwrap();
        writing.delete(&created.id).unwrap();
        writing.sweep().unwrap();
    };
    let first = rig.check(2);
    rig.append(b"new");
    let second = rig.check(1);
    delete(&rig, &second);
    assert_eq!((rig.saved(&first).len(), rig.segments().len()), (2, 2));
    let third = rig.check(1);
    delete(&rig, &first);
    assert_eq!(rig.saved(&third), rig.batches);
    let foreign = rig.segments()[0].with_file_name("notes.txt");
    fs::write(&foreign, b"").unwrap();
    delete(&rig, &third);
    assert_eq!(rig.files(), [rig.folder.path().join("lock"), foreign]);
}

#[test]
fn an_unreadable_backup_or_root_protects_its_segments() {
    let mut rig = Rig::new(2);
    let created = rig.check(2);
    let root = created.backup.topics[0].partitions[0]
        .root
        .as_ref()
        .unwrap();
    for path in [
        rig.folder.root_path(TOPIC.partition(0), root),
        rig.folder.backup_path(&created.id),
    ] {
        fs::write(path, b"").unwrap();
        rig.folder.write().unwrap().sweep().unwrap_err();
        assert_eq!(rig.segments().len(), 2);
    }
}

#[test]
fn a_writer_excludes_all_others_and_readers_exclude_writers() {
    let rig = Rig::new(0);
    let writing = rig.folder.write().unwrap();
    assert!(matches!(rig.folder.write(), Err(Error::Locked(_))));
    assert!(matches!(rig.folder.read(), Err(Error::Locked(_))));
    drop(writing);
    let _readers = [rig.folder.read().unwrap(), rig.folder.read().unwrap()];
    assert!(matches!(rig.folder.write(), Err(Error::Locked(_))));
}

#[test]
fn an_interrupted_restore_is_replaced_and_a_finished_one_is_not() {
    let mut rig = Rig::new(2);
    let created = rig.check(2);
    drop(rig.begin_restore(&created).unwrap());
    rig.begin_restore(&created).unwrap().finish(None).unwrap();
    assert!(matches!(
        rig.begin_restore(&created),
        Err(Error::NotEmpty(_))
    ));
}

#[test]
fn names_from_outside_cannot_leave_the_folder() {
    for name in ["..", "../x", "/etc", "", &"../".repeat(22)[..64]] {
        Folder::of(Path::new("base"), name).unwrap_err();
        Hash::try_from(name.to_owned()).unwrap_err();
    }
}

#[test]
fn a_newer_format_is_refused_by_its_version() {
    let newer = String::from_utf8(Root::default().encode())
        .unwrap()
        .replace("ROOT 1", "ROOT 2");
    assert!(
        Root::decode(newer.as_bytes())
            .unwrap_err()
            .contains("format version")
    );
}
