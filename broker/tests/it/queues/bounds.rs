//! Many queues at once.
//!
//! Owns: the tests of the limit of a core, and of the turns among the queues of a partition.
//! Never: looks inside; asks by command and reads replies.
//! Invariants: no clock, no thread, no sleep.
//! Source: docs/design/queues.md#proof.

use model::ids::PartitionId;

use super::*;

fn queue_of(group: u32, partition: u32) -> QueueKey {
    QueueKey {
        group: format!("g{group:05}").into(),
        partition: PartitionId::new(partition),
        ..key()
    }
}

fn start(group: u32, partition: u32) -> QueueCommand {
    QueueCommand::SetStart {
        queue: queue_of(group, partition),
        start: Offset::ZERO,
    }
}

#[test]
fn every_queue_gets_its_turn_although_each_round_stirs_more_than_it_serves() {
    let mut rig = rig(&[], &[]);
    rig.fill("t", 1);
    let until = rig.deadline(600_000);
    let mut last = None;
    for group in 0..600 {
        let queue = queue_of(group, 0);
        rig.acquire(Acquire {
            queue: queue.clone(),
            lock_ms: Some(if group == 599 { 1_000 } else { 600_000 }),
            ..acquire("a", 1)
        });
        last = Some(rig.send(QueueCommand::AwaitWork { queue, until }.into()));
    }
    rig.pass_ms(1);
    // From here on each round comes with a change of the metadata, which stirs all 600 queues. The last one's lock is over.
    rig.now.instant = rig.deadline(2_000);
    let woken = (0..12).find_map(|round| {
        rig.alter("t", "retention.ms", &format!("10000000{round}"));
        rig.now.instant = rig.now.instant.after(Duration::from_nanos(1));
        rig.woken(last?)
    });
    assert_eq!(woken, Some(true));
}

#[test]
fn a_core_refuses_more_than_200000_queues_until_one_is_deleted() {
    let mut rig = Rig::new();
    rig.create_wide("t", 21);
    for partition in 0..20 {
        rig.queue(start(0, partition));
        let more = (1..10_000).map(|group| start(group, partition).into());
        rig.crowd(more.collect());
        rig.replies.clear();
    }
    let refused = rig.queue(start(0, 20));
    assert!(
        matches!(refused.error(), Some(QueueError::LimitReached(why)) if why.contains("core has 200000")),
        "{refused:?}"
    );
    rig.queue(QueueCommand::Delete(queue_of(7, 3)));
    assert_eq!(rig.queue(start(0, 20)).error(), None);
}
