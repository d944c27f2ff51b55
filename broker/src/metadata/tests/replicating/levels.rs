//! The feature level.

use api::levels::{BASE_LEVEL, NEWEST_LEVEL, REHEARSAL_LEVEL, Release};
use model::wire::{DecodeError, RecordKind, Writer};

use super::*;
use crate::controller::message::Message;
use crate::metadata::Image;
use crate::metadata::codec::levels::{level_of, level_of_image};
use crate::metadata::codec::{decode_command, decode_image_upto};

/// The messages between brokers and the controller: kind, version and level. Their senders compare the level.
const MESSAGES: &[(u8, u8, u16)] = &[
    (1, 1, 1),
    (1, 2, 1),
    (2, 1, 1),
    (2, 2, 1),
    (3, 1, 1),
    (3, 2, 1),
    (4, 1, 1),
    (5, 1, 1),
    (6, 1, 1),
    (7, 1, 1),
    (8, 1, 1),
];

impl World {
    fn upgrade(&mut self, broker: u32) {
        self.restart(broker, |new| {
            new.profile.features = Release::REHEARSAL.levels
        });
    }

    fn raise(&mut self, level: u16) -> Result<(), String> {
        let MetadataResult::Each(each) = self.apply(&MetadataCommand::RaiseLevel(level)).0 else {
            panic!("a raise has one outcome");
        };
        each[0].clone().map_err(|error| error.to_string())
    }

    fn raised() -> Self {
        let mut world = Self::of_three(&[1, 2, 3]);
        (1..=3).for_each(|broker| world.upgrade(broker));
        world.raise(REHEARSAL_LEVEL).unwrap();
        world
    }
}

fn empty_records() -> impl Iterator<Item = (RecordKind, Vec<u8>)> {
    let kinds =
        (0..=u8::MAX).flat_map(|kind| (0..8).map(move |version| RecordKind { kind, version }));
    kinds.map(|kind| {
        let mut out = Writer::new();
        out.record(kind, |_| {});
        (kind, out.into_vec())
    })
}

fn is_known<T>(decoded: Result<T, DecodeError>) -> bool {
    !matches!(decoded, Err(DecodeError::UnknownMandatory { .. }))
}

#[test]
fn every_record_and_message_names_its_level() {
    let whole = encode_image(&Image::default());
    let mut rest = Reader::new(&whole, "image");
    rest.record().unwrap();
    let header = &whole[..whole.len() - rest.remaining()];
    for (kind, record) in empty_records() {
        let has_decoder = is_known(decode_command(&record))
            || is_known(decode_image(&[header, &record].concat()));
        assert_eq!(
            has_decoder,
            level_of(kind).is_some(),
            "{kind:?} needs both a decoder and a row in metadata/codec/levels.rs; see docs/design/levels.md"
        );
        assert!(
            level_of(kind) <= Some(NEWEST_LEVEL) || [41, 102].contains(&kind.kind),
            "raise NEWEST_LEVEL for {kind:?}"
        );
        assert_eq!(
            is_known(Message::decode(&record)),
            MESSAGES
                .iter()
                .any(|(number, version, _)| (*number, *version) == (kind.kind, kind.version)),
            "the controller's message {kind:?} needs a row in MESSAGES; see docs/design/levels.md"
        );
    }
}

#[test]
fn a_broker_that_is_down_with_an_old_release_prevents_a_raise() {
    let mut world = World::of_three(&[1, 2, 3]);
    world.upgrade(1);
    world.upgrade(2);
    world.fence(&[3]);
    let why = world.raise(REHEARSAL_LEVEL).unwrap_err();
    assert!(
        why.contains("too old") && why.contains("broker 3") && !why.contains("broker 2"),
        "{why}"
    );
    assert_eq!(
        world.image.level_view(Release::THIS).reachable(),
        NEWEST_LEVEL
    );
    world.upgrade(3);
    assert_eq!(world.image.level(), BASE_LEVEL, "no level rises by itself");
    assert_eq!(world.raise(REHEARSAL_LEVEL), Ok(()));
}

#[test]
fn a_raised_level_never_falls_and_refuses_the_registration_of_an_old_release() {
    let mut world = World::raised();
    assert!(
        world
            .raise(BASE_LEVEL)
            .unwrap_err()
            .contains("cannot be lowered")
    );
    assert_eq!(world.raise(REHEARSAL_LEVEL), Ok(()));
    let (mut old, before) = (process(2, 99), world.epoch(2));
    old.replaces = Some(before);
    assert!(!world.run(ReplicaCommand::Register(Box::new(old))));
    assert_eq!(
        (world.epoch(2), world.image.level()),
        (before, REHEARSAL_LEVEL)
    );
}

#[test]
fn a_snapshot_keeps_the_level_and_an_old_release_does_not_skip_its_records() {
    let mut world = World::raised();
    world.apply(&MetadataCommand::Rehearse);
    let bytes = encode_image(&world.image);
    assert_eq!(level_of_image(&bytes), Ok(REHEARSAL_LEVEL));
    assert_eq!(encode_image(&decode_image(&bytes).unwrap()), bytes);
    assert!(!is_known(decode_image_upto(&bytes, NEWEST_LEVEL)));
}

#[test]
fn a_registration_of_the_first_version_is_read_without_a_release() {
    let mut new = process(1, 1);
    new.profile.release = String::new();
    let command = MetadataCommand::Replica(ReplicaCommand::Register(Box::new(new)));
    let bytes = encode_command(&command).unwrap();
    let mut body = Reader::new(&bytes, "command").record().unwrap().body;
    let body = body.raw(body.remaining()).unwrap();
    // The empty name has four bytes. Two flags and an empty list follow it.
    let name = body.len() - 10;
    let mut old = Writer::new();
    old.record(
        RecordKind {
            kind: 32,
            version: 1,
        },
        |out| _ = out.raw(&body[..name]).raw(&body[name + 4..]),
    );
    assert_eq!(decode_command(old.as_slice()), Ok(Some(command)));
}
