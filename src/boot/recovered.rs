//! The report of a recovery, which happened while no broker could write the audit log.
//!
//! Owns: its audit event, and the end of its reminder.
//! Never: removes the reminder before an orderly stop has made the event durable.
//! Invariants: each survivor reports a recovery at least once; a crash repeats the report.
//! Source: docs/recovery.md#afterwards.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use api::audit::{AuditEvent, AuditResult};
use broker::metadata::recovery::Recovery;
use control::recovery::REMINDER_FILE;

use super::ServeConfig;

/// Reports the recovery if the directory has a reminder, and returns the reminder's path.
pub(super) fn report(
    config: &ServeConfig,
    recovery: Option<Recovery>,
    audit: impl Fn(AuditEvent),
) -> Option<PathBuf> {
    let summary = recovery?.summary;
    let reminder = Some(config.data_dir.join(REMINDER_FILE)).filter(|path| path.exists())?;
    tracing::warn!("the cluster was recovered after the loss of its quorum: {summary}");
    audit(AuditEvent {
        principal: String::new(),
        address: Ipv4Addr::LOCALHOST.into(),
        action: "RECOVER_CLUSTER",
        resource: "cluster".to_owned(),
        result: AuditResult::Allowed,
        rule: summary,
    });
    Some(reminder)
}

/// Ends the reports.
pub(super) fn forget(reminder: PathBuf) {
    if let Err(error) = std::fs::remove_file(&reminder) {
        tracing::warn!(%error, file = %reminder.display(), "the next start reports the recovery again");
    }
}
