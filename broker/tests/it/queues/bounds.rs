//! Many queues at once.
//!
//! Owns: the test of the turns among the queues of a partition.
//! Never: looks inside; asks by command and reads replies.
//! Invariants: no clock, no thread, no sleep.
//! Source: docs/design/queues.md#proof.

use super::*;

#[test]
fn every_queue_gets_its_turn_although_each_round_stirs_more_than_it_serves() {
    let mut rig = rig(&[], &[]);
    rig.fill("t", 1);
    let until = rig.deadline(600_000);
    let mut last = None;
    for group in 0..600 {
        let queue = QueueKey {
            group: format!("g{group:03}").into(),
            ..key()
        };
        rig.queue(QueueCommand::SetStart {
            queue: queue.clone(),
            start: Offset::ZERO,
        });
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
