//! The in-memory I/O behaves like the real shell.

use std::collections::BTreeSet;

use bytes::Bytes;
use model::prng::Prng;

use super::MemoryIo;
use crate::disk::{Disk, IoError, MemoryDisk};
use crate::ids::{FileKey, IoId};
use crate::io::{FileOp, Io, IoOutcome, Zeros};

const FILE: FileKey = FileKey(1);
const BLOCK: u32 = 4_096;

#[derive(Default)]
struct Rig {
    disk: MemoryDisk,
    io: MemoryIo,
}

impl Rig {
    /// With the file `f` of four blocks, open.
    fn new() -> Self {
        let mut rig = Self::default();
        assert_eq!(rig.file(create("f", 4)), Ok(4 * u64::from(BLOCK)));
        rig
    }

    fn perform(&mut self, io: Io) -> IoOutcome {
        self.io.perform(&mut self.disk, io).1
    }

    /// The length that comes with success.
    fn file(&mut self, op: FileOp) -> Result<u64, IoError> {
        match self.perform(Io::File { id: IoId(0), op }) {
            IoOutcome::Done { len } => Ok(len),
            IoOutcome::Failed(error) => Err(error),
            other => panic!("{other:?}"),
        }
    }

    fn read(&mut self, file: FileKey, position: u64, len: u32) -> Bytes {
        let id = IoId(0);
        let read = Io::Read {
            id,
            file,
            position,
            len,
        };
        match self.perform(read) {
            IoOutcome::Bytes(bytes) => bytes,
            other => panic!("{other:?}"),
        }
    }

    fn free(&mut self) -> u64 {
        let (id, op) = (IoId(0), FileOp::Space);
        match self.perform(Io::File { id, op }) {
            IoOutcome::Space { free, .. } => free,
            other => panic!("{other:?}"),
        }
    }
}

fn extend(len: u64) -> FileOp {
    let (file, zeros) = (FILE, Zeros::Written);
    FileOp::Extend { file, len, zeros }
}

fn create(path: &str, blocks: u32) -> FileOp {
    FileOp::Create {
        file: FILE,
        path: path.to_owned(),
        len: u64::from(blocks * BLOCK),
        head: Bytes::new(),
    }
}

fn remove(path: &str) -> FileOp {
    let path = path.to_owned();
    FileOp::Remove { path }
}

/// Two blocks at the second: one and a half of sevens.
fn write() -> Io {
    let pieces = [4_096, 2_048].map(|len| Bytes::from(vec![7; len]));
    Io::Write {
        id: IoId(9),
        file: FILE,
        position: u64::from(BLOCK),
        pieces: Vec::from(pieces).into(),
        len: 2 * BLOCK,
    }
}

#[test]
fn a_write_is_padded_with_zeros_and_read_back() {
    let mut rig = Rig::new();
    rig.disk.put("f", vec![1; 4 * 4_096]);
    let (id, outcome) = rig.io.perform(&mut rig.disk, write());
    assert!(matches!((id, outcome), (IoId(9), IoOutcome::Written)));
    let read = rig.read(FILE, 4_096, 4 * BLOCK);
    let parts = [(7, 6_144), (0, 2_048), (1, 4_096)];
    let expected = parts.map(|(byte, count)| vec![byte; count]).concat();
    assert_eq!(read, expected, "short only at the end of the file");
}

#[test]
fn a_file_that_is_removed_while_it_is_open_lives_until_it_is_closed() {
    let mut rig = Rig::new();
    let (other, free) = (FileKey(2), rig.free());
    let path = "f".to_owned();
    rig.file(FileOp::Open { file: other, path }).unwrap();
    rig.file(remove("f")).unwrap();
    assert_eq!(rig.disk, MemoryDisk::new());
    assert!(matches!(rig.perform(write()), IoOutcome::Written));
    let len = u64::from(6 * BLOCK);
    rig.file(extend(len)).unwrap();
    rig.file(FileOp::Close { file: FILE }).unwrap();
    let read = rig.read(other, 4_096, 8 * BLOCK);
    assert_eq!((read.len(), read[0]), (5 * 4_096, 7));
    assert_eq!(rig.free(), free - u64::from(2 * BLOCK));
    rig.file(FileOp::Close { file: other }).unwrap();
    assert_eq!(rig.free(), free + u64::from(4 * BLOCK));
    assert_eq!(rig.disk, MemoryDisk::new());
}

#[test]
fn a_full_file_system_refuses_whatever_needs_room_and_changes_nothing() {
    let mut rig = Rig::new();
    rig.io.capacity = u64::from(6 * BLOCK);
    let before = rig.disk.clone();
    let path = "g".to_owned();
    let contents = Bytes::from(vec![1; 9_000]);
    let refused = [
        create("g", 3),
        extend(u64::from(7 * BLOCK)),
        FileOp::Replace { path, contents },
    ];
    for op in refused {
        assert_eq!(rig.file(op), Err(IoError::NoSpace));
    }
    assert_eq!(rig.free(), u64::from(2 * BLOCK));
    assert_eq!(rig.disk, before);
    let len = u64::from(6 * BLOCK);
    assert_eq!(rig.file(extend(len)), Ok(len));
    assert_eq!(rig.free(), 0);
}

#[test]
fn what_names_a_missing_file_is_told_so_unless_it_removes_it() {
    let mut rig = Rig::default();
    let path = || "f".to_owned();
    let missing = [
        FileOp::Open {
            file: FILE,
            path: path(),
        },
        FileOp::Truncate {
            path: path(),
            len: 0,
        },
        FileOp::Load {
            path: path(),
            len_max: 1,
        },
    ];
    for op in missing {
        assert_eq!(rig.file(op), Err(IoError::NotFound));
    }
    assert_eq!(rig.file(remove("f")), Ok(0));
}

#[test]
fn a_derived_file_is_replaced_cut_and_loaded_whole_or_not_at_all() {
    let mut rig = Rig::default();
    let path = || "f".to_owned();
    for contents in [Bytes::from_static(b"older"), vec![5; 5_000].into()] {
        let path = path();
        rig.file(FileOp::Replace { path, contents }).unwrap();
    }
    let (path, len) = (path(), 4_096);
    rig.file(FileOp::Truncate { path, len }).unwrap();
    let mut load = |len_max| {
        let path = "f".to_owned();
        let op = FileOp::Load { path, len_max };
        rig.perform(Io::File { id: IoId(0), op })
    };
    assert!(matches!(load(4_096), IoOutcome::Bytes(bytes) if bytes == vec![5; 4_096]));
    let refused = load(4_095);
    assert!(matches!(refused, IoOutcome::Failed(IoError::Device(27))));
}

#[test]
fn a_loss_of_power_leaves_none_all_or_some_sectors_of_a_write() {
    let mut prng = Prng::new(1);
    let mut left = BTreeSet::new();
    for _ in 0..100 {
        let mut rig = Rig::new();
        rig.io.lose_power(&mut rig.disk, [write()], &mut prng);
        assert!(rig.io.open().is_empty());
        let contents = rig.disk.contents("f").unwrap();
        let sectors = contents.chunks(512).enumerate();
        let written = sectors.filter(|(_, sector)| **sector == [7; 512]);
        let written: Vec<_> = written.map(|(number, _)| number).collect();
        assert!(written.iter().all(|number| (8..20).contains(number)));
        assert_eq!(
            contents.iter().filter(|byte| **byte != 0).count(),
            512 * written.len()
        );
        left.insert(written.len());
    }
    assert!(left.contains(&0) && left.contains(&12) && left.len() > 5);
}

#[test]
fn a_loss_of_power_lets_a_creation_and_a_removal_happen_or_not() {
    let mut prng = Prng::new(1);
    let mut left = BTreeSet::new();
    for _ in 0..500 {
        let mut rig = Rig::default();
        rig.disk.put("old", vec![1]);
        let under_way = [create("new", 4), remove("old")];
        let under_way = under_way.map(|op| Io::File { id: IoId(0), op });
        rig.io.lose_power(&mut rig.disk, under_way, &mut prng);
        let lengths = ["new", "old"].map(|path| rig.disk.len(path).ok());
        left.insert(lengths);
    }
    let (none, whole, short) = (None, Some(4 * 4_096), Some(0));
    for new in [none, whole, short] {
        for old in [None, Some(1)] {
            assert!(left.contains(&[new, old]), "{new:?} {old:?}");
        }
    }
}
