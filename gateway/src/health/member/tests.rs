//! Tests of the judgement on a start and a stop.
//!
//! Owns: views of broker 1 and one partition.
//! Never: part of the product.
//! Invariants: no clock is read.
//! Source: docs/moving.md#before-a-stop.

use api::metadata::{BrokerEndpoint, PartitionView};
use api::moves::{Duty, Moving};
use api::plans::Dependent;
use api::replication::{NodeView, ReplicationView, Standing, WeakPartition, Weakness};
use model::ids::{BrokerId, PartitionId};
use model::offset::LeaderEpoch;

use super::{Summary, summarize};

const PARTITION: PartitionId = PartitionId::new(0);

fn ids(numbers: &[u32]) -> Vec<BrokerId> {
    numbers.iter().copied().map(BrokerId::new).collect()
}

/// The partition is on brokers 1 to 3, and the first of `isr` leads it.
fn view(brokers: u32, down: &[u32], isr: &[u32]) -> ReplicationView {
    let nodes = (1..=brokers).map(|id| NodeView {
        endpoint: BrokerEndpoint {
            id: BrokerId::new(id),
            host: String::new(),
            port: 1,
            rack: None,
            listeners: Vec::new(),
        },
        standing: match down.contains(&id) {
            true => Standing::Stopped,
            false => Standing::Active,
        },
        duty: Duty::default(),
        staying: 0,
        unfit_cores: 0,
        leaders: 0,
        replicas: 0,
        in_sync: 0,
    });
    let weak = (isr.len() < 3).then(|| WeakPartition {
        weakness: Weakness::UnderReplicated,
        topic: "t".to_owned(),
        view: PartitionView {
            partition: PARTITION,
            leader: ids(isr).first().copied(),
            leader_epoch: LeaderEpoch::new(0),
            replicas: ids(&[1, 2, 3]),
            isr: ids(isr),
            elr: Vec::new(),
            offline: Vec::new(),
            adding: Vec::new(),
        },
        holed: Vec::new(),
    });
    ReplicationView {
        nodes: nodes.collect(),
        weak: Vec::from_iter(weak),
        ..ReplicationView::default()
    }
}

fn spare(view: &ReplicationView) -> Summary {
    summarize(BrokerId::new(1), view, &[])
}

/// Whether a stop that strands the partition waits for a replica, and for a broker.
fn waits(view: &ReplicationView) -> (bool, bool) {
    let stranded = Dependent {
        topic: "t".to_owned(),
        partition: PARTITION,
        remaining: Vec::new(),
        needed: 2,
    };
    let summary = summarize(BrokerId::new(1), view, &[stranded]);
    assert!(summary.is_needed);
    (summary.awaits_replica, summary.awaits_broker)
}

#[test]
fn a_stop_waits_only_for_what_can_come() {
    assert_eq!(spare(&view(3, &[], &[1, 2, 3])), Summary::default());
    assert_eq!(waits(&view(3, &[], &[1, 2])), (true, false));
    assert_eq!(waits(&view(5, &[3], &[1, 2])), (false, true));
    assert_eq!(waits(&view(3, &[], &[1, 2, 3])), (false, false));
    assert_eq!(waits(&view(3, &[2, 3], &[1])), (false, false));
    let growing = ReplicationView {
        growing: 1,
        ..view(3, &[], &[1, 2, 3])
    };
    assert_eq!(waits(&growing), (true, false));
}

#[test]
fn a_stop_waits_for_a_broker_that_the_quorum_may_need() {
    assert!(spare(&view(4, &[4], &[1, 2, 3])).awaits_broker);
    assert!(!spare(&view(5, &[4], &[1, 2, 3])).awaits_broker);
    assert!(spare(&view(5, &[4, 5], &[1, 2, 3])).awaits_broker);
}

#[test]
fn a_broker_is_behind_unless_the_partition_is_offline_or_moves_to_it() {
    let mut behind = view(3, &[], &[2]);
    assert!(spare(&behind).is_behind);
    assert!(!spare(&view(3, &[], &[])).is_behind);
    behind.moves.push(Moving {
        topic: "t".to_owned(),
        partition: PARTITION,
        original: ids(&[2, 3]),
        target: ids(&[1, 2, 3]),
        removing: Vec::new(),
        awaited: ids(&[1, 3]),
        throttle: None,
    });
    assert!(!spare(&behind).is_behind);
}
