//! Files that no core's manifest refers to.
//!
//! Owns: comparing the partition directories with all manifests together.
//! Never: calls such a file damage: it is left over from a creation or removal that a stop interrupted.
//! Invariants: no file is changed.
//! Source: docs/design/storage.md#invariants (I6).

use std::collections::{BTreeMap, BTreeSet};

use model::ids::{ShardId, TopicPartition};
use model::offset::Offset;

use crate::disk::Disk;
use crate::format::Uid;
use crate::format::layout::{
    PARTITIONS, QUARANTINE, index_path, parse_partition, partition_dir, segment_path,
};
use crate::recovery::failure::{InFile, RecoverError};
use crate::recovery::finding::{Finding, Findings, Severity};
use crate::recovery::log_files::LogFiles;
use crate::recovery::manifest_state::ManifestState;

type Named = BTreeMap<TopicPartition, BTreeSet<(Offset, Uid)>>;

/// Reports the orphans in the partition directories and the files in quarantine.
pub(crate) fn check_files<D: Disk>(
    disk: &D,
    states: &BTreeMap<ShardId, ManifestState>,
    findings: &mut Findings,
) -> Result<(), RecoverError> {
    let named = named_segments(states);
    for topic in disk.list(PARTITIONS).in_file(PARTITIONS)? {
        let dir = format!("{PARTITIONS}/{}", topic.name);
        for partition in disk.list(&dir).in_file(&dir)? {
            match parse_partition(&topic.name, &partition.name) {
                Some(tp) => check_partition(disk, tp, named.get(&tp), findings)?,
                None => report_orphan(findings, format!("{dir}/{}", partition.name)),
            }
        }
    }
    for entry in disk.list(QUARANTINE).in_file(QUARANTINE)? {
        let what = match entry.name.rsplit_once('.') {
            Some((_, "cut")) => {
                "an unclean election removed these committed batches; delete the file when you no longer need them"
            }
            Some(_) | None => "an earlier start set this damaged file aside",
        };
        let path = format!("{QUARANTINE}/{}", entry.name);
        findings.push(Finding::new(Severity::Note, path, what));
    }
    Ok(())
}

fn named_segments(states: &BTreeMap<ShardId, ManifestState>) -> Named {
    let mut named = Named::new();
    for log in states.values().flat_map(|state| state.logs.values()) {
        let places = log
            .segments
            .iter()
            .map(|segment| (segment.base, segment.uid));
        named.entry(log.tp).or_default().extend(places);
    }
    named
}

fn check_partition<D: Disk>(
    disk: &D,
    tp: TopicPartition,
    named: Option<&BTreeSet<(Offset, Uid)>>,
    findings: &mut Findings,
) -> Result<(), RecoverError> {
    let Some(named) = named else {
        report_orphan(findings, partition_dir(tp));
        return Ok(());
    };
    let files = LogFiles::list(disk, tp)?;
    for (base, uid) in files.segments.keys().filter(|place| !named.contains(place)) {
        report_orphan(findings, segment_path(tp, *base, uid));
    }
    for (base, uid) in files.indexes.keys().filter(|place| !named.contains(place)) {
        report_orphan(findings, index_path(tp, *base, uid));
    }
    files
        .foreign
        .iter()
        .for_each(|name| report_orphan(findings, files.path(name)));
    Ok(())
}

fn report_orphan(findings: &mut Findings, path: String) {
    findings.push(Finding::new(
        Severity::Note,
        path,
        "no manifest refers to this",
    ));
}
