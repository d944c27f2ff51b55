//! Frames that a faulty broker may send on a control link.
//!
//! Owns: the promises of `cluster::Node` and of its frames about arbitrary bytes.
//! Never: starts data cores.
//! Invariants: no panic; every decoded frame round-trips.
//! Source: docs/design/metadata.md#control-links, docs/design/testing.md#fuzzing.

use std::sync::Arc;
use std::time::Duration;

use api::metadata::BrokerEndpoint;
use broker::BrokerConfig;
use bytes::Bytes;
use cluster::frame::Frame;
use cluster::{CHUNK_BYTES, Input, LinkId, Node, NodeConfig, Output, Written, found};
use model::ids::BrokerId;
use model::time::{Instant, Now, Timestamp};
use raft_host::memory_disk::MemoryDisk;

/// Splits the input into frames, each after a length of one byte, and gives them to a leader.
///
/// # Panics
/// If the node panics, or a frame does not round-trip.
pub fn run(data: &[u8]) {
    let mut now = Now {
        instant: Instant::ZERO,
        wall: Timestamp::from_millis(0),
    };
    let mut node = fresh_node(now);
    let (link, peer) = (LinkId(1), BrokerId::new(2));
    give(
        &mut node,
        now,
        Input::Opened {
            link,
            peer,
            is_dialed: false,
        },
    );
    let mut rest = Bytes::copy_from_slice(data);
    while let Some(length) = rest.first().copied() {
        let bytes = rest
            .split_to(rest.len().min(1 + usize::from(length)))
            .slice(1..);
        if let Ok(frame) = Frame::decode(&bytes) {
            assert_eq!(frame.encode(), bytes);
        }
        give(&mut node, now, Input::Frame { link, bytes });
        now.instant = now.instant.after(Duration::from_millis(50));
        give(&mut node, now, Input::Timeout);
    }
}

fn give(node: &mut Node, now: Now, input: Input) {
    node.handle(now, input);
    while let Some(output) = node.poll_output() {
        if let Output::Write(lane, _) = output {
            node.handle(now, Input::Written(lane, Written::All));
        }
    }
}

fn fresh_node(now: Now) -> Node {
    let id = BrokerId::new(1);
    let broker = BrokerConfig {
        broker: id,
        offsets_partitions: 1,
        ..BrokerConfig::default()
    };
    let mut disk = MemoryDisk::default();
    disk.exec_all(&found(id, &broker.cluster_id));
    let config = NodeConfig {
        broker: Arc::new(broker),
        endpoint: BrokerEndpoint {
            id,
            host: "one".to_owned(),
            port: 9_092,
            rack: None,
            listeners: Vec::new(),
        },
        shards: 1,
        is_clean: true,
        disk: [1; 16],
        peer_address: Some("one:9393".to_owned()),
        seeds: Vec::new(),
        seed: 7,
        snapshot_entries: 4,
        log_file_bytes: raft_host::limits::LOG_FILE_BYTES,
        chunk_bytes: CHUNK_BYTES,
        stall_fence: Duration::from_secs(30),
        has_first_user: false,
    };
    Node::open(config, &disk.read(), now).expect("the first files are whole")
}
