//! The files of a backup.
//!
//! Owns: the checksum and the header that let the input reach the decoders.
//! Never: performs I/O.
//! Invariants: no input panics; a document survives a round trip; the batches of a segment have dense offsets.
//! Source: docs/backup.md#layout.

use std::fmt::Debug;
use std::io::Read as _;
use std::path::Path;

use crypto::signature::sha256;
use model::ids::{PartitionId, TopicId, TopicPartition};
use mover::format::{Backup, Document, Entry, Id, Root};
use mover::segment;

/// One run.
pub fn run(data: &[u8]) {
    document::<Backup>(data);
    document::<Root>(data);
    let tp = TopicPartition {
        topic: TopicId::NONE,
        partition: PartitionId::new(0),
    };
    // The first group names its segment.
    let uid = Id(data
        .get(8..24)
        .and_then(|uid| uid.try_into().ok())
        .unwrap_or_default());
    let entry = Entry {
        uid,
        from: 0,
        upto: 1,
        bytes: 0,
        groups: 0,
        chain: 0,
        newest_ms: 0,
    };
    let header = segment::saved_header(tp, 0, uid).encode().repeat(2);
    let mut next = 0;
    let read = segment::read(
        header.chain(data),
        Path::new(""),
        (tp, &entry),
        |info, _| {
            assert_eq!(info.base_offset.get(), next);
            next = info.end_offset().get();
            Ok(())
        },
    );
    assert!(read.is_err(), "no segment has zero bytes");
}

fn document<D: Document + Debug + PartialEq>(data: &[u8]) {
    let sealed = [
        format!("{} 1 {}\n", D::MAGIC, sha256(data)).as_bytes(),
        data,
    ]
    .concat();
    for document in [data, &sealed].into_iter().flat_map(D::decode) {
        assert_eq!(D::decode(&document.encode()), Ok(document));
    }
}
