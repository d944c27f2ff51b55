//! Repairs and comparisons between three replicas.
//!
//! Owns: the tests of healing as clients and operators see it.
//! Never: tests the files of a repair; the store's tests do.
//! Invariants: every replica has the same segments, so a test can aim at a range.
//! Source: docs/design/healing.md#repair.

use api::error::ReadError;
use api::metadata::{ConfigChange, ConfigOp, ConfigResource};
use api::partition::Acks;
use broker::Input;
use broker::metadata::MetadataCommand;
use broker::peer::PeerInput;
use broker::peer::message::{Frame, Message, Outbox, Pulled};
use bytes::Bytes;
use model::batch::{BatchBuilder, NewRecord, stamp_offset_epoch};
use model::meter::table::CoreMeters;
use storage::format::segment::FIRST_GROUP_POSITION;

use super::ALL;
use crate::ask::large_batch;
use crate::trio::{Trio, WALL_MS, id};

const BATCHES: u64 = 12;

impl Trio {
    /// Each batch is a segment, and no cache has it.
    fn at_rest() -> Self {
        let mut trio = Self::with(
            &[ALL],
            &[("segment.bytes", "1048576"), ("segment.ms", "100")],
        );
        for _ in 0..BATCHES {
            trio.produce(0, Acks::All, large_batch(WALL_MS, 100_000));
            trio.pass(2_000);
        }
        for node in 0..3 {
            trio.restart(node);
            trio.register(node);
            trio.pass(12_000);
        }
        assert_eq!(trio.isr(), ALL);
        trio
    }

    fn rot(&mut self, node: usize, offset: u64) {
        let disk = &mut self.nodes[node].disk.files;
        let name = format!("/{offset:020}-");
        let mut paths = disk.files().into_iter().map(|(path, _)| path);
        let path = paths.find(|path| path.contains(&name) && path.ends_with(".seg"));
        assert!(disk.flip(&path.unwrap(), FIRST_GROUP_POSITION + 300));
    }

    fn scrub(&mut self) {
        self.set_default("rapidmq.scrub.interval.ms", "1");
        self.pass(20_000);
    }

    fn set_default(&mut self, key: &str, value: &str) {
        self.commit(&MetadataCommand::AlterConfigs(vec![ConfigChange {
            resource: ConfigResource::Broker(None),
            is_replacement: false,
            changes: vec![(key.to_owned(), ConfigOp::Set, Some(value.to_owned()))],
        }]));
    }

    fn meters(&self, node: usize) -> CoreMeters {
        let mut meters = CoreMeters::default();
        self.nodes[node].shard.show_meters(&mut meters);
        meters
    }

    fn leader(&self) -> usize {
        self.record().leader.unwrap().get() as usize
    }
}

#[test]
fn helical_damage_heals_on_every_replica() {
    let mut trio = Trio::at_rest();
    // Each of these offsets is left on one replica only.
    for (node, offsets) in [(0, [1, 2]), (1, [2, 3]), (2, [3, 1])] {
        offsets
            .into_iter()
            .for_each(|offset| trio.rot(node, offset));
    }
    trio.scrub();
    assert_eq!(
        (trio.record().holed.len(), trio.isr().len()),
        (0, 3),
        "{:?}",
        trio.lines
    );
    for node in 0..3 {
        assert_eq!(trio.meters(node).store.repairs.get(), 2);
        assert_eq!(
            trio.nodes[node]
                .shard
                .store()
                .holes(trio.replica(node).log)
                .count(),
            0
        );
    }
    assert!((0..BATCHES).all(|offset| trio.has_record(trio.leader(), offset)));
}

#[test]
fn range_without_a_copy_is_named_and_never_skipped_and_later_holes_still_heal() {
    let mut trio = Trio::at_rest();
    (0..3).for_each(|node| trio.rot(node, 2));
    trio.rot(1, 5);
    trio.scrub();
    assert_eq!(trio.record().holed.len(), 3);
    assert!(trio.has_logged("offsets 2 to 2 are not repaired: no replica can read them"));
    assert!(matches!(
        trio.read(trio.leader(), 2),
        Err(ReadError::Damaged { .. })
    ));
    let meters = trio.meters(1);
    assert_eq!(
        (meters.store.repairs.get(), meters.shard.unrepaired.get()),
        (1, 1)
    );
    let lines = trio.lines.len();
    trio.pass(10_000);
    assert_eq!(trio.lines.len(), lines);
}

#[test]
fn repair_waits_for_the_only_intact_replica() {
    let mut trio = Trio::at_rest();
    trio.rot(0, 2);
    trio.rot(1, 2);
    trio.lose(2);
    trio.scrub();
    assert!(trio.record().holed.contains(&id(0)));
    assert!(trio.has_logged("away or not ready") && !trio.has_logged("no replica can read"));
    trio.regain(2);
    trio.pass(5_000);
    assert_eq!(trio.record().holed, []);
}

#[test]
fn comparison_is_silent_while_replicas_compact_and_loud_about_other_records() {
    let configs = [
        ("cleanup.policy", "compact"),
        ("segment.ms", "100"),
        ("min.cleanable.dirty.ratio", "0"),
    ];
    let mut trio = Trio::with(&[ALL], &configs);
    trio.set_default("rapidmq.compare.interval.ms", "1");
    // A follower without room to compact keeps every record.
    trio.nodes[1].disk.free = 3 << 30;
    trio.pass(11_000);
    let pair = |keys: [u8; 2], value: &[u8]| {
        let mut builder = BatchBuilder::new(WALL_MS);
        for key in keys {
            builder
                .push(&NewRecord::keyed(WALL_MS, &[key], value))
                .unwrap();
        }
        builder.build()
    };
    for number in 0..12 {
        trio.produce(0, Acks::All, pair([number % 3, number / 2], b"true"));
        trio.pass(1_000);
    }
    let meters = trio.meters(1).shard;
    assert!(meters.comparisons.get() > 20 && trio.meters(0).store.compactions.get() > 0);
    assert_eq!(meters.mismatches.get(), 0);

    // The leader's answer is replaced by batches of the same offsets and epoch.
    trio.muted = Some([1, 0]);
    trio.pass(300);
    let pulls = trio.sent.iter().flat_map(|(to, link, frame)| {
        let messages: Vec<_> = Frame::open(frame).flatten().collect();
        messages
            .into_iter()
            .filter_map(move |message| match message {
                Message::Pulled(ticket, _) if *to == 1 => Some((*link, ticket)),
                _ => None,
            })
    });
    let (link, ticket) = pulls.last().unwrap();
    let forged = (0..12).flat_map(|number| {
        let mut batch = pair([0, 0], b"fake");
        let offset = model::offset::Offset::new(2 * number);
        stamp_offset_epoch(&mut batch, offset, trio.record().leader_epoch);
        batch
    });
    let mut outbox = Outbox::default();
    outbox.push(Message::Pulled(ticket, Pulled::Batches(forged.collect())));
    let frame = Bytes::from(outbox.poll_frame().unwrap().concat());
    trio.feed(1, Input::Peer(PeerInput::Frame { link, frame }));
    trio.pass(300);
    assert_eq!((meters.mismatches.get(), trio.ends()), (1, [24; 3]));
    assert!(trio.has_logged("hold different records"));
}
