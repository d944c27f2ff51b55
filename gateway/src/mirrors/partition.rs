//! Copying one partition.
//!
//! Owns: where the copy continues, and what happens at a gap.
//! Never: skips deleted records without consent, once it has copied a record.
//! Invariants: all of its state can be read back from the log, so a crash needs no checkpoint.
//! Source: docs/migration.md#problems.

use std::collections::{BTreeMap, BTreeSet};

use api::Problem;
use api::mirror::{plan, plan_gap};
use api::partition::Isolation::ReadUncommitted;
use model::batch::{BatchInfo, Batches, Marker};
use model::ids::ProducerId;
use model::offset::LeaderEpoch;

use super::local::{Log, NO_COORDINATOR, offset_of};
use super::protocol::{Bounds, Piece, Wanted};
use super::reader::failed;
use super::transactions;

/// Bytes read at a time to see whether a log has any record.
const PROBE_BYTES: u32 = 4_096;

/// The partitions of a mirror, by topic and index.
pub(super) type Partitions = BTreeMap<(String, u32), Partition>;

pub(super) struct Partition {
    pub(super) log: Log,
    pub(super) here: Bounds,
    pub(super) source: Bounds,
    /// The epoch of the last batch, if that batch certainly came from the source.
    last_epoch: Option<LeaderEpoch>,
    /// The producers that have an open transaction here.
    open: BTreeSet<ProducerId>,
    /// The partition rests until the next survey loads it anew.
    pub(super) problem: Option<String>,
}

impl Partition {
    pub(super) async fn load(log: Log) -> Result<Self, Problem> {
        let here = log.bounds(ReadUncommitted).await?;
        let mut last_epoch = None;
        if here.start < here.end {
            let last = log.read(here.end - 1, 1, ReadUncommitted).await?;
            last_epoch = last.records.last().and_then(|bytes| epoch_at_end(bytes));
        }
        let open = log.open_transactions().await?;
        Ok(Self {
            log,
            here,
            source: here,
            last_epoch,
            open: open.iter().map(|producer| producer.id).collect(),
            problem: None,
        })
    }

    /// Offsets at the source that are still to be copied.
    pub(super) fn lag(&self) -> u64 {
        self.source.end.saturating_sub(self.next())
    }

    fn next(&self) -> u64 {
        self.here.end.max(self.source.start)
    }

    /// Whether the source has deleted records between those that were copied and those that it still has.
    pub(super) async fn has_gap(&self) -> Result<bool, Problem> {
        if self.source.start <= self.here.end {
            return Ok(false);
        }
        // A first copy begins with empty batches up to the source's start, and may have been killed among them.
        let mut at = 0;
        while at < self.here.end && self.here.start == 0 {
            let bytes = self
                .log
                .read(at, PROBE_BYTES, ReadUncommitted)
                .await?
                .records
                .concat();
            let empty = Batches::new(&bytes)
                .flatten()
                .take_while(|(info, _)| info.is_empty());
            let Some((last, _)) = empty.last() else { break };
            at = last.end_offset().get();
        }
        Ok(at < self.here.end)
    }

    pub(super) fn wanted(&self, key: &(String, u32)) -> Wanted {
        // The source forgets the epochs below its log start.
        let epoch = self
            .last_epoch
            .filter(|_| self.source.start < self.here.end);
        Wanted {
            key: key.clone(),
            offset: self.next(),
            last_epoch: epoch.map(LeaderEpoch::to_wire),
        }
    }

    /// Appends the answer to [`Self::wanted`].
    pub(super) async fn append(&mut self, piece: Piece, batches: &[u8]) -> Result<(), Problem> {
        self.source.end = piece.bounds.map_err(failed)?.end;
        let (start, end) = (self.source.start, &mut self.here.end);
        if *end < start {
            // The source's start may lie inside its first batch.
            let upto = match BatchInfo::parse_header(batches) {
                Ok(first) => first.base_offset.get(),
                Err(_) if self.source.end == start => start,
                Err(_) => *end,
            };
            self.last_epoch = None;
            if *end < upto {
                // Their markers may have been in the gap.
                self.log.abort_transactions(end, upto).await?;
                self.open.clear();
            }
            self.log
                .place(plan_gap(offset_of(*end)..offset_of(upto)), end)
                .await?;
        }
        if !batches.is_empty() {
            let runs = plan(offset_of(*end), batches);
            if runs.is_ok() {
                transactions::track(&mut self.open, batches)?;
            }
            self.log.place(runs, end).await?;
            self.last_epoch = epoch_at_end(batches);
        }
        Ok(())
    }

    /// Deletes here what the source has deleted.
    pub(super) async fn follow_start(&mut self) -> Result<(), Problem> {
        if self.here.start < self.source.start && self.source.start <= self.here.end {
            self.here.start = self.log.trim(self.source.start).await?;
        }
        Ok(())
    }
}

/// Fillers and abort markers may have been made here, with an older epoch than the source has at their offsets.
fn epoch_at_end(mut batches: &[u8]) -> Option<LeaderEpoch> {
    loop {
        let info = BatchInfo::parse_header(batches).ok()?;
        let (batch, rest) = batches.split_at_checked(info.len())?;
        if rest.is_empty() {
            let marker = Marker::read(batch, &info).ok()?;
            let is_own = marker.is_some_and(|marker| marker.coordinator_epoch == NO_COORDINATOR);
            return info.leader_epoch.filter(|_| !info.is_empty() && !is_own);
        }
        batches = rest;
    }
}
