//! Messages and commands of the controller.

use api::moves::Duty;
use broker::controller::message::{Ack, Heartbeat, Message, Summaries};
use broker::metadata::{
    Damage, Election, ElectionKind, MetadataCommand, PartitionChange, PartitionRequest,
    Registration, ReplicaCommand, Routes, Standing, Targets,
};
use broker::ports::LogSummary;
use model::ids::{BrokerId, MetaIndex, PartitionId, ShardId, TopicId, TopicPartition};
use model::offset::LeaderEpoch;
use model::time::Instant;
use model::wire::Writer;

use crate::Seed;

const TP: TopicPartition = TopicPartition {
    topic: TopicId::from_bytes([8; 16]),
    partition: PartitionId::new(0),
};

fn registration() -> Box<Registration> {
    let config = rapidmq_fuzz::controller_message::config(2);
    Box::new(Registration {
        endpoint: config.endpoint,
        incarnation: config.incarnation,
        replaces: None,
        profile: config.profile,
        is_clean: false,
        is_all_lossy: false,
        damage: vec![(TP, Damage::Holed)],
    })
}

/// Commands for a log in which the first of them gets the index `epoch`.
pub(crate) fn commands(epoch: MetaIndex) -> [(&'static str, MetadataCommand); 8] {
    let broker = BrokerId::new(2);
    let requests = vec![PartitionRequest {
        tp: TP,
        partition_epoch: 1,
        change: PartitionChange::Isr(vec![(broker, epoch)]),
    }];
    let election = Election {
        tp: TP,
        partition_epoch: 2,
        leader: broker,
        epoch,
        kind: ElectionKind::Unclean,
    };
    let targets = Targets {
        each: vec![(TP, Some(vec![broker]))],
        throttle: Some(1 << 20),
        keeps_factor: false,
    };
    let drain = Targets {
        each: vec![(
            TopicPartition {
                partition: PartitionId::new(1),
                ..TP
            },
            Some(vec![broker]),
        )],
        ..Targets::default()
    };
    [
        ("enrol", ReplicaCommand::Register(registration())),
        (
            "standing",
            ReplicaCommand::SetStanding {
                broker,
                epoch,
                standing: Standing::Active,
                unfit: vec![ShardId::new(1)],
            },
        ),
        ("grow", ReplicaCommand::Grow(vec![(TP, broker)])),
        (
            "alter-partition",
            ReplicaCommand::Alter {
                broker,
                epoch,
                requests,
            },
        ),
        ("elect", ReplicaCommand::Elect(vec![election])),
        ("reassign", ReplicaCommand::Reassign(targets)),
        (
            "duty",
            ReplicaCommand::SetDuty(BrokerId::new(1), Duty::Draining, drain),
        ),
        ("remove", ReplicaCommand::Remove(broker)),
    ]
    .map(|(name, command)| (name, MetadataCommand::Replica(command)))
}

pub(crate) fn messages() -> Vec<Seed> {
    let (other, epoch) = (BrokerId::new(1), MetaIndex::new(1));
    let beat = Heartbeat {
        echo: Some(Instant::ZERO),
        applied: epoch,
        down: vec![(other, epoch)],
        lag: vec![(other, 5)],
        ..Heartbeat::default()
    };
    let mut out = Writer::new();
    for message in [
        Message::Register(registration()),
        Message::Heartbeat(beat),
        Message::Ack(Ack::default()),
        Message::Summarize(1, vec![TP]),
        Message::Summaries(Summaries {
            ticket: 1,
            epoch,
            logs: vec![LogSummary::empty(TP)],
        }),
        Message::Stranded(MetaIndex::default()),
        Message::Routes(Routes {
            index: epoch,
            brokers: vec![registration().endpoint],
            leaders: [(TP.topic, vec![(Some(other), LeaderEpoch::ZERO)])].into(),
        }),
        Message::Refused([0; 16]),
    ] {
        out.bytes(&message.encode());
    }
    vec![("session".to_owned(), out.into_vec())]
}
