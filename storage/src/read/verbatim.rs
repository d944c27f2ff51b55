//! Reading a log for a follower.
//!
//! Owns: the read that ignores the high watermark and includes empty batches.
//! Never: copies a batch.
//! Invariants: the returned batches have dense offsets. A gap lies within one epoch, so the follower learns every epoch.
//! Source: docs/design/storage.md#replicas.

use model::offset::Offset;

use super::{Fetching, Reader, Sources};
use crate::ids::LogId;
use crate::log::state::Log;
use crate::log::{Gap, Records, ReplicaRead};

impl Reader {
    /// Reads whole batches from the one that contains `from`. Only a single batch may exceed `bytes_max`.
    pub(crate) fn read_verbatim(
        &mut self,
        sources: &mut Sources<'_>,
        id: LogId,
        from: Offset,
        bytes_max: usize,
    ) -> ReplicaRead {
        let Some(log) = sources.shared.logs.get(&id) else {
            // The caller may hold the id of a deleted log.
            return ReplicaRead::Unavailable;
        };
        if from < log.log_start {
            return ReplicaRead::BelowStart;
        }
        let (mut records, mut bytes, mut upto) = (Records::new(), 0, from);
        let mut take = |len: usize| {
            let fits = bytes == 0 || bytes + len <= bytes_max;
            bytes += if fits { len } else { 0 };
            fits
        };
        while upto < log.segment_upto
            && let Some(block) = sources.shared.cache.find_block(id, upto)
            && let Some(reached) = block.read_verbatim(upto, &mut take, &mut records)
        {
            debug_assert!(reached > upto, "every cached block moves the read forward");
            upto = reached;
        }
        if upto >= log.segment_upto {
            for batch in log
                .buffer
                .iter_from(upto)
                .take_while(|batch| take(batch.bytes.len()))
            {
                debug_assert!(
                    batch.base <= upto,
                    "the write buffer continues the segments"
                );
                records.push(batch.bytes.clone());
                upto = batch.last.next();
            }
        } else if upto > from {
            self.prefetch_blocks(sources, id, upto);
        } else {
            return match self.fetch_block(sources, id, from) {
                Fetching::Pending => ReplicaRead::Pending,
                Fetching::Damaged => sources
                    .shared
                    .logs
                    .live(id)
                    .gap_at(from)
                    .map_or(ReplicaRead::Unavailable, ReplicaRead::Gap),
            };
        }
        ReplicaRead::Ready {
            records,
            bytes,
            upto,
        }
    }
}

impl Log {
    fn gap_at(&self, from: Offset) -> Option<Gap> {
        let hole = self.hole_at(from)?;
        let next_epoch = self.epochs.iter().find(|entry| entry.start > from);
        let upto = next_epoch
            .map_or(self.log_end, |entry| entry.start)
            .min(hole.upto);
        debug_assert!(upto > from, "a gap moves the follower forward");
        Some(Gap {
            upto,
            epoch: self.epochs.at(from).unwrap_or_default(),
        })
    }
}
