//! Journal files that the manifest does not name.
//!
//! Owns: telling a file that was never or is no longer needed from one whose record was lost.
//! Never: removes one.
//! Invariants: a file gets groups only after the manifest names it. An orphan that continues a known lineage has therefore
//! lost its record, and is adopted. An orphan of an unknown lineage is kept. It is adopted if the manifest's end is torn
//! and it continues a log.
//! Source: docs/design/storage.md#invariants (I5, I6), docs/design/recovery.md#verdicts.

use model::ids::ShardId;
use model::limits::BLOCK_BYTES;

use super::failure::{InFile, RecoverError};
use super::finding::{Finding, Findings, Severity};
use super::journal_walk::FIRST_GROUP;
use super::manifest_state::{JournalState, ManifestState};
use crate::disk::{Disk, IoError};
use crate::format::Uid;
use crate::format::frame::{CrossMark, Frame, FrameKind};
use crate::format::journal::JournalHeader;
use crate::format::layout::{journal_dir, journal_path, parse_journal};
use crate::format::manifest::Record;

/// The number of blocks searched for a group. A new spare is all zeros, and corruption destroys few blocks at once.
const PROBED_BLOCKS: u64 = 64;

/// The journal files that the manifest does not name.
#[derive(Clone, Debug, Default)]
pub(crate) struct OrphanJournals {
    /// Files whose record was lost.
    adopted: Vec<JournalState>,
    /// Files that nothing needs.
    pub(crate) unused: Vec<String>,
    /// Files with groups of an unknown lineage. They are left alone.
    pub(crate) unknown: Vec<JournalState>,
    /// Unused files with groups but no header. Only their cross marks show whether the groups are old or the file's record
    /// was lost.
    pub(crate) headless: Vec<JournalState>,
}

/// The kind of an orphan.
enum OrphanJournal {
    Unused,
    /// The file has no header but holds a group of this lineage.
    Headless(Uid),
    /// The file follows the last known file of its lineage.
    Continuation(JournalHeader),
    /// The file holds a group of a lineage that the manifest does not name.
    Unknown(JournalHeader),
}

/// Classifies every journal file that the manifest does not name.
pub(crate) fn find_orphan_journals<D: Disk>(
    disk: &D,
    shard: ShardId,
    state: &ManifestState,
    findings: &mut Findings,
) -> Result<OrphanJournals, RecoverError> {
    let dir = journal_dir(shard);
    let mut orphan_journals = OrphanJournals::default();
    for entry in disk.list(&dir).in_file(&dir)? {
        let Some(uid) = parse_journal(&entry.name) else {
            // Other files in the directory are not ours.
            continue;
        };
        if state.journals.iter().any(|journal| journal.file == uid) {
            continue;
        }
        let path = journal_path(shard, &uid);
        let is_ours = |header: &JournalHeader| (header.file, header.shard) == (uid, shard);
        match classify_orphan(disk, &path, state).in_file(&path)? {
            OrphanJournal::Continuation(header) if is_ours(&header) => {
                orphan_journals.adopt_file(&path, state_of(&header), findings);
            }
            OrphanJournal::Unknown(header) if is_ours(&header) => {
                orphan_journals.unknown.push(state_of(&header))
            }
            OrphanJournal::Headless(lineage) => {
                orphan_journals.headless.push(JournalState {
                    lineage,
                    file: uid,
                    number: 0,
                });
                orphan_journals.unused.push(path);
            }
            OrphanJournal::Unused | OrphanJournal::Continuation(_) | OrphanJournal::Unknown(_) => {
                orphan_journals.unused.push(path)
            }
        }
    }
    debug_assert!(
        state.journals.iter().all(|named| !orphan_journals
            .unused
            .contains(&journal_path(shard, &named.file))),
        "a named file is never removed (I6)"
    );
    Ok(orphan_journals)
}

fn state_of(header: &JournalHeader) -> JournalState {
    JournalState {
        lineage: header.lineage,
        file: header.file,
        number: header.number,
    }
}

impl OrphanJournals {
    fn adopt_file(&mut self, path: &str, journal: JournalState, findings: &mut Findings) {
        let what = "the manifest lost the record of this journal file; it is replayed";
        findings.push(Finding::new(Severity::Damage, path, what));
        self.adopted.push(journal);
        self.adopted
            .sort_by_key(|journal| (journal.lineage, journal.number));
    }

    /// Adopts every file of an unknown lineage.
    pub(crate) fn adopt_lineage(
        &mut self,
        (shard, lineage): (ShardId, Uid),
        findings: &mut Findings,
    ) {
        assert!(
            self.unknown
                .iter()
                .any(|journal| journal.lineage == lineage),
            "each adoption makes progress, so `examine` ends"
        );
        let unknown = std::mem::take(&mut self.unknown);
        for journal in unknown {
            if journal.lineage == lineage {
                self.adopt_file(&journal_path(shard, &journal.file), journal, findings);
            } else {
                self.unknown.push(journal);
            }
        }
    }

    /// Records that name the adopted files again.
    pub(crate) fn records(&self) -> Vec<Record> {
        let adopted = self.adopted.iter();
        adopted
            .map(|journal| Record::JournalAdd {
                lineage: journal.lineage,
                file: journal.file,
                number: journal.number,
            })
            .collect()
    }
}

/// The end of a manifest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ManifestEnd {
    /// Whether it may have lost its newest records.
    pub(crate) is_torn: bool,
    /// Generation and newest sequence.
    pub(crate) at: CrossMark,
    /// The cross mark in the newest group.
    pub(crate) journal: CrossMark,
}

fn classify_orphan<D: Disk>(
    disk: &D,
    path: &str,
    state: &ManifestState,
) -> Result<OrphanJournal, IoError> {
    let block = readable(disk, path, 0)?;
    let header = block.and_then(|block| JournalHeader::decode(&block).ok());
    let Some(group) = find_group(disk, path, header.as_ref())? else {
        // The file is a spare that never got a group.
        return Ok(OrphanJournal::Unused);
    };
    let Some(header) = header else {
        // The header is torn, corrupt or unreadable.
        return Ok(OrphanJournal::Headless(group.lineage));
    };
    let known = state
        .journals
        .iter()
        .filter(|journal| journal.lineage == header.lineage);
    Ok(match known.map(|journal| journal.number).max() {
        None => OrphanJournal::Unknown(header),
        Some(newest) if newest < header.number => OrphanJournal::Continuation(header),
        Some(_) => OrphanJournal::Unused,
    })
}

/// Finds a group written after the header, or any group if there is no header. An old first group proves that there is
/// none. An invalid first block proves nothing, so the search continues.
fn find_group<D: Disk>(
    disk: &D,
    path: &str,
    header: Option<&JournalHeader>,
) -> Result<Option<Frame>, IoError> {
    for number in 0..PROBED_BLOCKS {
        let position = FIRST_GROUP + number * BLOCK_BYTES as u64;
        let Some(block) = readable(disk, path, position)? else {
            // The block is unreadable, but a later one may hold a group.
            continue;
        };
        if block.len() < BLOCK_BYTES {
            break;
        }
        let frame = Frame::peek(FrameKind::Journal, &block).ok();
        let here = position / BLOCK_BYTES as u64;
        let Some((frame, _)) = frame.filter(|(frame, _)| frame.block == here) else {
            // No group starts in this block.
            continue;
        };
        let is_present = header
            .is_none_or(|header| frame.lineage == header.lineage && frame.seq >= header.first_seq);
        match (is_present, number) {
            (true, _) => return Ok(Some(frame)),
            (false, 0) => break,
            (false, _) => {}
        }
    }
    Ok(None)
}

/// One block, unless the device cannot read it.
pub(crate) fn readable<D: Disk>(
    disk: &D,
    path: &str,
    position: u64,
) -> Result<Option<Vec<u8>>, IoError> {
    debug_assert!(
        position.is_multiple_of(BLOCK_BYTES as u64),
        "a probe reads exactly one block"
    );
    match disk.read(path, position, BLOCK_BYTES) {
        Ok(block) => Ok(Some(block)),
        Err(IoError::Device(_)) => Ok(None),
        Err(error) => Err(error),
    }
}
