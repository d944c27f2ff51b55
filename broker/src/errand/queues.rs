//! The layouts of queue commands and their replies.
//!
//! Owns: the order of their fields and the tags of their variants.
//! Never: carries an instant, or a command that concerns a connection.
//! Invariants: a tag keeps its meaning within a version.
//! Source: docs/design/failover.md#errands, docs/design/queues.md#commands.

use api::queue::{
    Acquire, AcquireMode, Acquired, AcquiredRange, QueueCommand, QueueCounters, QueueError,
    QueueKey, QueueReply, QueueView, Requeued, Settle, Settlement, Strictness, Verdict,
};
use model::time::Instant;
use model::wire::{DecodeError, Reader, Writer};

use super::field::{Field, NO_LAYOUT, enums, fields, illegal, structs};

fields! {
    // Brokers share no clock: the errand says how long to wait.
    [] Instant: |_, _out| {}, |_from| Ok(Self::ZERO);
}

structs! {
    QueueKey { group, topic, partition }
    Acquire { queue, member, client, records_max, bytes_max, mode, lock_ms }
    Acquired { records, bytes, ranges, lock_ms }
    AcquiredRange { first, last, deliveries }
    Settle { queue, member, ranges, strictness }
    Settlement { first, last, deliveries, verdict }
    QueueView {
        group, start, end, leader_epoch, lag, ready, locked, backing_off, dead_letters_waiting, damaged, holders, waiters,
        counters, hindrance, finished, ready_by_level
    }
    QueueCounters { accepted, released, rejected, exhausted, expired, dead_lettered, retention_lost, skipped, requeued }
}

enums! {
    AcquireMode { 0 BatchOptimized, 1 RecordLimit }
    Verdict { 0 Accept, 1 Release { after_ms }, 2 Reject { why }, 3 Renew, 4 Gap, 5 Unsent }
    Strictness { 0 AllOrNothing, 1 EachRange }
    Requeued { 0 PutBack, 1 Unfinished, 2 Gone }
    QueueError {
        0 Partition(one), 1 Loading, 2 UnknownQueue, 3 NotHeld(one), 4 Invalid(one), 5 LimitReached(one), 6 Unconfirmed(one)
    }
    QueueCommand {
        0 Acquire(one), 1 AwaitWork { queue, until }, 2 CancelWait { queue, ticket }, 3 Settle(one), 4 Leave { queue, member },
        5 Describe(one), 6 List { topic, partition }, 7 SetStart { queue, start }, 8 Delete(one), 9 Requeue { queue, offsets },
        10 Finish { queue, ranges }; Self::Disconnect(_) | Self::Topics => NO_LAYOUT
    }
    QueueReply {
        0 Acquired(one), 1 Woken(one), 3 Settled(one), 4 Left(one), 5 Described(one), 6 Listed(one), 7 Started(one),
        8 Deleted(one), 9 Requeued(one), 10 Finished(one); Self::Topics(_) => NO_LAYOUT
    }
}
