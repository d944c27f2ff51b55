//! Leaderships that return by themselves.

use super::rig::Rig;
use crate::metadata::tests::replicating::{b, tp};
use crate::metadata::tests::{broker_change, spec};
use crate::metadata::{
    MetadataCommand, PartitionChange, PartitionRequest, ReplicaCommand, TopicSpec,
};

impl Rig {
    /// Broker 1 leads 25 partitions, and stays in sync when it gives them up.
    fn displaced() -> Self {
        let mut rig = Self::new();
        rig.commit(&MetadataCommand::CreateTopics(vec![TopicSpec {
            assignment: vec![vec![b(1), b(2), b(3)]; 24],
            ..spec("u", 2, 1)
        }]));
        rig.ask_for_all(1, &PartitionChange::Resign);
        assert_eq!(rig.at_home(), 0);
        rig
    }

    fn ask_for_all(&mut self, sender: u32, change: &PartitionChange) {
        let requests = self.image.partitions().map(|(tp, state)| PartitionRequest {
            tp,
            partition_epoch: state.partition_epoch,
            change: change.clone(),
        });
        self.commit(&MetadataCommand::Replica(ReplicaCommand::Alter {
            broker: b(sender),
            epoch: self.image.broker(b(sender)).unwrap().registered_at,
            requests: requests.collect(),
        }));
    }

    fn at_home(&self) -> usize {
        let partitions = self.image.partitions();
        partitions
            .filter(|(_, state)| state.leader == Some(b(1)))
            .count()
    }
}

#[test]
fn leaderships_return_in_steps_after_a_calm_time() {
    let mut rig = Rig::displaced();
    let counts = [30_000, 5_000, 5_000, 5_000].map(|millis| {
        rig.wait(millis);
        rig.at_home()
    });
    assert_eq!(counts, [0, 10, 20, 25]);
}

#[test]
fn a_partition_that_keeps_changing_stays_with_its_leader() {
    let mut rig = Rig::displaced();
    for _ in 0..4 {
        rig.wait(20_000);
        rig.ask_for_all(3, &PartitionChange::Repaired);
    }
    assert_eq!(rig.image.partition(tp()).unwrap().leader, Some(b(2)));
}

#[test]
fn a_config_of_the_cluster_or_of_the_broker_keeps_leaders_away() {
    for (broker, expected) in [(None, 0), (Some(1), 0), (Some(2), 25)] {
        let mut rig = Rig::displaced();
        let change = broker_change(broker, "auto.leader.rebalance.enable", Some("false"));
        rig.commit(&MetadataCommand::AlterConfigs(vec![change]));
        rig.wait(50_000);
        assert_eq!(rig.at_home(), expected);
    }
}
