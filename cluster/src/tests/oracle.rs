//! The properties that hold in every run.
//!
//! Owns: the history of entries, images, leaders and votes.
//! Never: forgets anything at a restart.
//! Invariants: all nodes agree on each index; a term has one leader; a Raft id votes once per term, and durably.
//! Source: docs/design/testing.md#checked-properties.

use std::collections::BTreeMap;

use broker::metadata::MetadataCommand;
use broker::metadata::codec::encode_image;
use bytes::Bytes;
use raft_host::files::HARD_STATE_NAMES;
use raft_host::hard_state::choose;
use raft_host::memory_disk::MemoryDisk;
use raft_host::{Entry, peek};

use crate::frame::Frame;
use crate::{Node, decode_entry};

#[derive(Debug, Default)]
pub(super) struct Oracle {
    pub(super) entries: BTreeMap<u64, Entry>,
    /// The index of each unique change, by its bytes.
    pub(super) changes: BTreeMap<Bytes, u64>,
    images: BTreeMap<u64, Bytes>,
    leaders: BTreeMap<u64, u64>,
    votes: BTreeMap<(u64, u64), u64>,
}

impl Oracle {
    /// `before` is the applied index before the node's last input.
    pub(super) fn check_node(&mut self, node: &Node, before: u64) {
        let raft = node.raft();
        if raft.is_leader() {
            assert_eq!(
                *self.leaders.entry(raft.term()).or_insert(raft.id()),
                raft.id()
            );
        }
        // The newest come first, because the snapshot of a recovery skips billions of indexes.
        let applied = (before + 1..=raft.applied()).rev();
        for entry in applied.map_while(|index| raft.entry(index)) {
            assert_eq!(
                self.entries
                    .entry(entry.index)
                    .or_insert_with(|| entry.clone()),
                entry
            );
            if let Ok(Some(MetadataCommand::AllocateProducerIds(_))) = decode_entry(entry) {
                assert_eq!(
                    *self
                        .changes
                        .entry(entry.data.clone())
                        .or_insert(entry.index),
                    entry.index,
                    "applied twice"
                );
            }
        }
        if raft.applied() > before {
            let image = encode_image(node.image());
            assert_eq!(
                *self
                    .images
                    .entry(raft.applied())
                    .or_insert_with(|| image.clone()),
                image
            );
        }
    }

    pub(super) fn check_sent(&mut self, bytes: &Bytes, disk: &MemoryDisk) {
        let Frame::Raft(message) = Frame::decode(bytes).unwrap() else {
            return;
        };
        let sent = peek(&message).unwrap();
        let candidate = match sent.kind {
            "vote" => sent.from,
            "vote response" if !sent.is_rejected => sent.to,
            _ => return,
        };
        assert_eq!(
            *self
                .votes
                .entry((sent.from, sent.term))
                .or_insert(candidate),
            candidate
        );
        let durable = choose(&HARD_STATE_NAMES.map(|name| disk.files.get(name).cloned())).unwrap();
        assert!(durable.term > sent.term || (durable.term, durable.vote) == (sent.term, candidate));
    }
}
