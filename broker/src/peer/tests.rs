//! Tests of the codec and of the decisions of replication.

mod codec;
mod controller;
mod enumeration;
mod rules;

use model::ids::{PartitionId, TopicId, TopicPartition};
use model::offset::{LeaderEpoch, Offset};
use smallvec::SmallVec;

use super::lineage::Lineage;
use super::message::Marks;

const TP: TopicPartition = TopicPartition {
    topic: TopicId::from_bytes([7; 16]),
    partition: PartitionId::new(0),
};

/// A log that holds only the epoch of each record. An epoch writes an offset once, so the two identify a record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Epochs {
    records: SmallVec<[LeaderEpoch; 4]>,
    start: Offset,
    floor: Offset,
    purged: Offset,
    /// The epoch in which it leads.
    led: Option<LeaderEpoch>,
}

impl Lineage for Epochs {
    fn start(&self) -> Offset {
        self.start
    }

    fn floor(&self) -> Offset {
        self.floor
    }

    fn purged(&self) -> Offset {
        self.purged
    }

    fn end(&self) -> Offset {
        offset(self.records.len())
    }

    fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.records[index(self.start)..].last().copied()
    }

    fn epoch_end(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        let end = self.records.partition_point(|one| *one <= epoch);
        let known = self.records[..end].last().copied().unwrap_or(epoch);
        (Some(epoch) <= self.led.or(self.last_epoch())).then_some((known, offset(end)))
    }
}

fn offset(index: usize) -> Offset {
    Offset::new(index as u64)
}

fn index(offset: Offset) -> usize {
    usize::try_from(offset.get()).unwrap()
}

fn stored(stored: Offset) -> Marks {
    Marks {
        stored,
        ..Marks::default()
    }
}
