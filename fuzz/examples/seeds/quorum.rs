//! Frames of a control link, and commands about members.

use broker::metadata::codec::{encode_command, encode_image};
use broker::metadata::membership::MembershipCommand;
use broker::metadata::{Image, MetadataCommand, StateMachine};
use bytes::Bytes;
use cluster::frame::{Decline, Frame, Hello, Ping, Verdict};
use model::ids::{BrokerId, MetaIndex};
use model::time::Timestamp;
use raft_host::Position;

use crate::{Seed, chosen};

fn commands() -> [MetadataCommand; 4] {
    let (id, now) = ([5; 16], Timestamp::from_millis(1));
    [
        MembershipCommand::Found {
            broker: BrokerId::new(1),
            disk: [1; 16],
        },
        MembershipCommand::Invite {
            id,
            secret: vec![6; 4],
            now,
            expires: now.plus_millis(9),
        },
        MembershipCommand::Admit {
            invitation: id,
            now,
            broker: None,
            disk: [2; 16],
        },
        MembershipCommand::StateHash {
            index: 1,
            hash: 2,
            release: "0".to_owned(),
        },
    ]
    .map(Into::into)
}

fn encoded(command: &MetadataCommand) -> Bytes {
    encode_command(command).expect("the command is legal")
}

pub(crate) fn members() -> Vec<Seed> {
    let (mut seeds, mut image) = (Vec::new(), Image::default());
    for (index, command) in (1..).zip(commands()) {
        seeds.push((
            format!("command-members-{index}"),
            chosen(0, &encoded(&command)),
        ));
        (image, ..) = StateMachine::apply(&image, MetaIndex::new(index), &command);
    }
    seeds.push(("image-members".to_owned(), chosen(1, &encode_image(&image))));
    seeds
}

pub(crate) fn frames() -> Vec<Seed> {
    let bytes = Bytes::from_static(b"part");
    let hello = Hello {
        raft_id: 1 << 32 | 3,
        incarnation: [2; 16],
        first_sequence: 1,
        highest_level: 1,
        address: Some("two:9393".to_owned()),
    };
    let mut frames = vec![Frame::Hello(hello)];
    frames.extend(commands().map(|command| Frame::Propose(1, encoded(&command))));
    frames.extend([
        Frame::Ping(Ping {
            leader: Some((BrokerId::new(3), "three:9393".to_owned())),
            progress: vec![(2, 4)],
            ..Ping::default()
        }),
        Frame::Raft(bytes.clone()),
        Frame::Agent(bytes.clone()),
        Frame::Chunk {
            is_first: true,
            is_last: true,
            bytes,
        },
        Frame::ChunkTaken,
        Frame::Placed(1, Position { index: 9, term: 1 }),
        Frame::Declined(2, Decline::Busy),
        Frame::Expel(Verdict::Duplicate),
        Frame::Bye,
    ]);
    let framed = |bytes: Bytes| chosen(u8::try_from(bytes.len()).expect("small frames"), &bytes);
    vec![(
        "all".to_owned(),
        frames.iter().map(Frame::encode).flat_map(framed).collect(),
    )]
}
