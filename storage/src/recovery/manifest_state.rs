//! The state that the manifest's records describe.
//!
//! Owns: applying records in order, and writing the state down again as a checkpoint.
//! Never: inspects the files that the records name.
//! Invariants: applying the checkpoint of a state to an empty state gives the same state; segments of a log
//! are sorted by base.
//! Source: docs/design/storage.md#layout, docs/design/storage.md#invariants.

use std::collections::BTreeMap;

use model::ids::TopicPartition;
use model::offset::Offset;

use super::holes::Holes;
use crate::format::Uid;
use crate::format::cut::{CutKind, CutPoint, ReplicaState};
use crate::format::manifest::{Record, Replacement};
use crate::ids::LogId;
use crate::log::epochs::EpochTable;

/// The end of a sealed segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Seal {
    pub(crate) valid_end: u64,
    pub(crate) upto: Offset,
    pub(crate) chain_after: u64,
    pub(crate) max_timestamp: i64,
    pub(crate) groups: u64,
}

/// A segment that the manifest names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SegmentState {
    pub(crate) uid: Uid,
    pub(crate) base: Offset,
    pub(crate) created_ms: i64,
    /// The offset up to which the segment is compacted, or `None` if it is not a result of compaction.
    pub(crate) clean_upto: Option<Offset>,
    /// `None` while groups may be added.
    pub(crate) seal: Option<Seal>,
}

/// A log that the manifest names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogState {
    pub(crate) tp: TopicPartition,
    pub(crate) log_start: Offset,
    pub(crate) epochs: EpochTable,
    pub(crate) segments: Vec<SegmentState>,
    pub(crate) holes: Holes,
    pub(crate) replica: ReplicaState,
    pub(crate) cut: CutPoint,
}

/// A journal file that the manifest names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct JournalState {
    pub(crate) lineage: Uid,
    pub(crate) file: Uid,
    pub(crate) number: u64,
}

/// Everything that is true according to the records so far.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ManifestState {
    pub(crate) next_log: u64,
    pub(crate) logs: BTreeMap<LogId, LogState>,
    /// The journal files in the order of their records.
    pub(crate) journals: Vec<JournalState>,
    /// Whether the last stop was orderly and no start followed.
    pub(crate) is_clean: bool,
    /// The generation that supersedes this one.
    pub(crate) switched_to: Option<u64>,
}

impl Seal {
    /// The manifest record that gives segment `uid` this seal.
    pub(crate) fn record(self, log: LogId, uid: Uid) -> Record {
        Record::SegmentSeal {
            log,
            uid,
            valid_end: self.valid_end,
            upto: self.upto,
            chain_after: self.chain_after,
            max_timestamp: self.max_timestamp,
            groups: self.groups,
        }
    }
}

impl LogState {
    fn new(tp: TopicPartition) -> Self {
        Self {
            tp,
            log_start: Offset::ZERO,
            epochs: EpochTable::default(),
            segments: Vec::new(),
            holes: Holes::default(),
            replica: ReplicaState::default(),
            cut: CutPoint::default(),
        }
    }

    /// Offsets below this one are in sealed segments or deleted.
    pub(crate) fn sealed_upto(&self) -> Offset {
        let seals = self
            .segments
            .iter()
            .filter_map(|segment| segment.seal.as_ref());
        seals
            .map(|seal| seal.upto)
            .max()
            .unwrap_or(self.log_start)
            .max(self.log_start)
    }
}

impl ManifestState {
    /// Applies one record. A record about an unknown log is ignored, because a completion may follow the log's deletion.
    pub(crate) fn apply(&mut self, record: &Record) {
        match *record {
            Record::NextLog(next) => self.next_log = self.next_log.max(next.0),
            Record::LogCreate { log, tp } => {
                self.next_log = self.next_log.max(log.0.saturating_add(1));
                self.logs.entry(log).or_insert_with(|| LogState::new(tp));
            }
            Record::LogDrop(log) => {
                self.logs.remove(&log);
            }
            Record::JournalAdd {
                lineage,
                file,
                number,
            } => {
                self.journals.retain(|journal| journal.file != file);
                self.journals.push(JournalState {
                    lineage,
                    file,
                    number,
                });
            }
            Record::JournalRetire { file } => self.journals.retain(|j| j.file != file),
            Record::CleanStop { .. } => self.is_clean = true,
            Record::Started => self.is_clean = false,
            Record::Switched { generation } => self.switched_to = Some(generation),
            Record::SegmentAdd { log, .. }
            | Record::SegmentSeal { log, .. }
            | Record::SegmentRemove { log, .. }
            | Record::SegmentReplace(log, _)
            | Record::Replica(log, _)
            | Record::Cut(log, _)
            | Record::EpochsCut(log, _)
            | Record::LogStart { log, .. }
            | Record::EpochStart { log, .. }
            | Record::Damaged { log, .. }
            | Record::Repaired { log, .. } => {
                if let Some(log) = self.logs.get_mut(&log) {
                    log.apply(record);
                }
            }
        }
    }

    /// The state as records.
    pub(crate) fn checkpoint(&self) -> Vec<Record> {
        let mut out = vec![Record::NextLog(LogId(self.next_log))];
        for journal in &self.journals {
            let JournalState {
                lineage,
                file,
                number,
            } = *journal;
            out.push(Record::JournalAdd {
                lineage,
                file,
                number,
            });
        }
        for (id, log) in &self.logs {
            debug_assert!(
                id.0.saturating_add(1) <= self.next_log,
                "a checkpoint reserves every log id (I13)"
            );
            log.checkpoint(*id, &mut out);
        }
        out
    }
}

impl SegmentState {
    fn replacement(&self) -> Option<Replacement> {
        assert!(
            self.clean_upto.is_none() || self.seal.is_some(),
            "a compacted segment is sealed"
        );
        let (clean_upto, seal) = self.clean_upto.zip(self.seal)?;
        Some(Replacement {
            uid: self.uid,
            base: self.base,
            upto: seal.upto,
            clean_upto,
            created_ms: self.created_ms,
            valid_end: seal.valid_end,
            chain_after: seal.chain_after,
            max_timestamp: seal.max_timestamp,
            groups: seal.groups,
        })
    }
}

impl LogState {
    fn apply(&mut self, record: &Record) {
        match *record {
            Record::SegmentAdd {
                uid,
                base,
                created_ms,
                ..
            } => self.add(uid, base, created_ms),
            Record::SegmentSeal {
                uid,
                valid_end,
                upto,
                chain_after,
                max_timestamp,
                groups,
                ..
            } => {
                let seal = Seal {
                    valid_end,
                    upto,
                    chain_after,
                    max_timestamp,
                    groups,
                };
                if let Some(segment) = self.segments.iter_mut().find(|s| s.uid == uid) {
                    segment.seal = Some(seal);
                }
            }
            Record::SegmentRemove { uid, .. } => self.segments.retain(|s| s.uid != uid),
            Record::SegmentReplace(_, new) => self.replace(new),
            Record::Replica(_, state) => self.replica = state,
            Record::Cut(_, cut) => self.cut(cut),
            Record::EpochsCut(_, from) => self.epochs.truncate(from),
            Record::LogStart { offset, .. } => {
                self.log_start = self.log_start.max(offset);
                self.epochs.trim_front(offset);
                self.holes.remove(Offset::ZERO, offset);
            }
            Record::EpochStart { epoch, start, .. } => self.epochs.start(epoch, start),
            Record::Damaged { from, upto, .. } => {
                self.holes.add(from, upto);
            }
            Record::Repaired { from, upto, .. } => self.holes.remove(from, upto),
            Record::NextLog(_)
            | Record::LogCreate { .. }
            | Record::LogDrop(_)
            | Record::JournalAdd { .. }
            | Record::JournalRetire { .. }
            | Record::CleanStop { .. }
            | Record::Started
            | Record::Switched { .. } => {}
        }
    }

    fn add(&mut self, uid: Uid, base: Offset, created_ms: i64) {
        self.segments.retain(|segment| segment.uid != uid);
        let at = self
            .segments
            .partition_point(|segment| segment.base <= base);
        self.segments.insert(
            at,
            SegmentState {
                uid,
                base,
                created_ms,
                clean_upto: None,
                seal: None,
            },
        );
    }

    fn cut(&mut self, cut: CutPoint) {
        self.cut = cut;
        let mut kept_upto = cut.upto;
        if cut.kind == CutKind::Emptied {
            (self.log_start, kept_upto) = (cut.upto, Offset::ZERO);
        }
        self.segments.retain(|segment| segment.base < kept_upto);
        self.epochs.truncate(kept_upto);
        self.holes.remove(kept_upto, Offset::MAX);
    }

    /// Replaces every segment that begins in the range of a compacted one.
    fn replace(&mut self, new: Replacement) {
        let is_outside = |old: &SegmentState| old.base < new.base || old.base >= new.upto;
        self.segments.retain(is_outside);
        let at = self.segments.partition_point(|old| old.base < new.base);
        let seal = Seal {
            valid_end: new.valid_end,
            upto: new.upto,
            chain_after: new.chain_after,
            max_timestamp: new.max_timestamp,
            groups: new.groups,
        };
        let segment = SegmentState {
            uid: new.uid,
            base: new.base,
            created_ms: new.created_ms,
            clean_upto: Some(new.clean_upto),
            seal: Some(seal),
        };
        self.segments.insert(at, segment);
    }

    fn checkpoint(&self, log: LogId, out: &mut Vec<Record>) {
        debug_assert!(
            self.segments.is_sorted_by_key(|segment| segment.base),
            "segments stay sorted by base offset"
        );
        out.push(Record::LogCreate { log, tp: self.tp });
        out.extend((self.cut != CutPoint::default()).then_some(Record::Cut(log, self.cut)));
        out.extend(
            (self.replica != ReplicaState::default()).then_some(Record::Replica(log, self.replica)),
        );
        out.push(Record::LogStart {
            log,
            offset: self.log_start,
        });
        let starts = self.epochs.iter();
        out.extend(starts.map(|at| Record::EpochStart {
            log,
            epoch: at.epoch,
            start: at.start,
        }));
        for segment in &self.segments {
            if let Some(new) = segment.replacement() {
                out.push(Record::SegmentReplace(log, new));
                continue;
            }
            let (uid, base, created_ms) = (segment.uid, segment.base, segment.created_ms);
            out.push(Record::SegmentAdd {
                log,
                uid,
                base,
                created_ms,
            });
            out.extend(segment.seal.map(|seal| seal.record(log, uid)));
        }
        for hole in self.holes.ranges() {
            out.push(Record::Damaged {
                log,
                from: hole.start,
                upto: hole.end,
            });
        }
    }
}

#[cfg(test)]
mod tests;
