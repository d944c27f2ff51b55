//! The real metadata state machine for one partition, with its states numbered and its transitions cached.

use api::metadata::{BrokerEndpoint, ConfigChange, ConfigOp, ConfigResource};
use model::ids::{BrokerId, MetaIndex};
use model::map::FastMap;

use super::TP;
use crate::metadata::{
    BrokerEpoch, Election, ElectionKind, FEATURES, Image, MetadataCommand, PartitionChange,
    PartitionRequest, PartitionState, Profile, Registration, ReplicaCommand, Standing,
    StateMachine, TopicSpec,
};

pub(super) const NODES: [usize; 3] = [0, 1, 2];

pub(super) fn broker(node: usize) -> BrokerId {
    BrokerId::new(u32::try_from(node).unwrap())
}

/// A change of the metadata. Broker epochs in it count the starts of a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Entry {
    /// With the number of its disk.
    Register(usize, u8),
    Fence(usize),
    Unfence(usize),
    Alter(usize, u32, PartitionChange),
    Elect(usize),
    MinIsr(u16),
}

/// All of an image that influences the partition.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Version {
    pub(super) record: PartitionState,
    pub(super) starts: [BrokerEpoch; 3],
    pub(super) disks: [u8; 3],
    pub(super) is_active: [bool; 3],
}

#[derive(Default)]
pub(super) struct Controller {
    versions: Vec<(Version, Image)>,
    numbers: FastMap<Version, usize>,
    transitions: FastMap<(usize, Entry), usize>,
}

impl Controller {
    /// Version 0 has three replicas in sync.
    pub(super) fn new() -> Self {
        let mut image = Image::default();
        for entry in NODES
            .into_iter()
            .flat_map(|node| [Entry::Register(node, 0), Entry::Unfence(node)])
        {
            image = apply(&image, &command(&image, entry));
        }
        let topic = TopicSpec {
            name: "t".to_owned(),
            id: TP.topic,
            is_internal: false,
            assignment: vec![NODES.map(broker).to_vec()],
            configs: Vec::new(),
        };
        let mut controller = Self::default();
        controller.number(apply(&image, &MetadataCommand::CreateTopics(vec![topic])));
        assert_eq!(controller.version(0).record.min_isr, 2);
        controller
    }

    pub(super) fn version(&self, number: usize) -> &Version {
        &self.versions[number].0
    }

    pub(super) fn commit(&mut self, from: usize, entry: Entry) -> usize {
        let key = (from, entry);
        if let Some(to) = self.transitions.get(&key) {
            return *to;
        }
        let image = &self.versions[from].1;
        let to = self.number(apply(image, &command(image, key.1.clone())));
        self.transitions.insert(key, to);
        to
    }

    fn number(&mut self, image: Image) -> usize {
        let mut record = image.partition(TP).unwrap().clone();
        for set in [&mut record.isr, &mut record.elr, &mut record.restarted] {
            set.sort_unstable();
        }
        let brokers = NODES.map(|node| image.broker(broker(node)).unwrap());
        let version = Version {
            record,
            starts: brokers.map(|one| MetaIndex::new(one.incarnation[0].into())),
            disks: brokers.map(|one| one.profile.as_ref().unwrap().disk[0]),
            is_active: brokers.map(|one| one.is_active()),
        };
        *self.numbers.entry(version.clone()).or_insert_with(|| {
            self.versions.push((version, image));
            self.versions.len() - 1
        })
    }
}

fn apply(image: &Image, command: &MetadataCommand) -> Image {
    StateMachine::apply(image, MetaIndex::new(image.index().get() + 1), command).0
}

fn command(image: &Image, entry: Entry) -> MetadataCommand {
    let epoch = |node| image.broker(broker(node)).unwrap().registered_at;
    let set_standing = |node, standing| ReplicaCommand::SetStanding {
        broker: broker(node),
        epoch: epoch(node),
        standing,
        unfit: Vec::new(),
    };
    MetadataCommand::Replica(match entry {
        Entry::Register(node, disk) => {
            ReplicaCommand::Register(Box::new(registration(image, broker(node), disk)))
        }
        Entry::Fence(node) => set_standing(node, Standing::Fenced),
        Entry::Unfence(node) => set_standing(node, Standing::Active),
        Entry::Alter(node, partition_epoch, mut change) => {
            if let PartitionChange::Isr(members) = &mut change {
                for (member, start) in members {
                    let known = image.broker(*member).unwrap();
                    let is_current = start.get() == u64::from(known.incarnation[0]);
                    *start = if is_current {
                        known.registered_at
                    } else {
                        MetaIndex::new(0)
                    };
                }
            }
            ReplicaCommand::Alter {
                broker: broker(node),
                epoch: epoch(node),
                requests: vec![PartitionRequest {
                    tp: TP,
                    partition_epoch,
                    change,
                }],
            }
        }
        Entry::Elect(node) => ReplicaCommand::Elect(vec![Election {
            tp: TP,
            partition_epoch: image.partition(TP).unwrap().partition_epoch,
            leader: broker(node),
            epoch: epoch(node),
            kind: ElectionKind::Compared,
        }]),
        Entry::MinIsr(count) => {
            return MetadataCommand::AlterConfigs(vec![ConfigChange {
                resource: ConfigResource::Topic("t".to_owned()),
                is_replacement: false,
                changes: vec![(
                    "min.insync.replicas".to_owned(),
                    ConfigOp::Set,
                    Some(count.to_string()),
                )],
            }]);
        }
    })
}

fn registration(image: &Image, id: BrokerId, disk: u8) -> Registration {
    let known = image.broker(id);
    Registration {
        endpoint: BrokerEndpoint {
            id,
            host: "host".to_owned(),
            port: 1,
            rack: None,
            listeners: Vec::new(),
        },
        incarnation: [known.map_or(1, |known| known.incarnation[0] + 1); 16],
        replaces: known.map(|known| known.registered_at),
        profile: Profile {
            peer_host: "host".to_owned(),
            peer_port: 2,
            cores: 1,
            disk: [disk; 16],
            features: FEATURES,
            release: "1.0.0".to_owned(),
            is_memory_default: false,
        },
        is_clean: false,
        is_all_lossy: false,
        damage: Vec::new(),
    }
}
