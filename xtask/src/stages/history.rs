//! The changes since the last tested commit.
//!
//! Owns: the choice of the commit to compare with.
//! Never: guesses from half a history: a shallow clone knows nothing.
//! Invariants: changes that are not committed yet count.
//! Source: git-rev-list(1), git-diff(1).

use std::path::Path;
use std::process::Command;

/// Without a known tested commit, the base is this many seconds older than the newest commit. Any
/// commit pushed within a day is thus tested by the next run.
const UNTESTED_SECONDS: u64 = 24 * 60 * 60;

/// The input for choosing stages.
#[derive(Debug)]
pub(super) struct Change {
    /// Every path that differs, relative to the root.
    pub(super) paths: Vec<String>,
    /// The commit they are compared with.
    pub(super) since: String,
    /// Number of commits: successive ones have successive turns.
    pub(super) turn: u64,
}

/// The changes since `tested` or the assumed base; `None` if git cannot tell.
pub(super) fn change(root: &Path, tested: Option<&str>) -> Option<Change> {
    let git = |arguments: &[&str]| git(root, arguments);
    if git(&["rev-parse", "--is-shallow-repository"])? != "false" {
        return None;
    }
    let since = match tested {
        Some(commit) => git(&["rev-parse", "--verify", &format!("{commit}^{{commit}}")])?,
        None => {
            let newest = git(&["log", "-1", "--format=%ct"])?.parse::<u64>().ok()?;
            let before = format!("--before={}", newest.saturating_sub(UNTESTED_SECONDS));
            let found = git(&["rev-list", "-1", "--first-parent", &before, "HEAD"])?;
            Some(found).filter(|found| !found.is_empty())?
        }
    };
    let changed = git(&["diff", "--name-only", "--no-renames", &since, "--"])?;
    let new = git(&["ls-files", "--others", "--exclude-standard"])?;
    let paths = changed.lines().chain(new.lines());
    Some(Change {
        paths: paths.map(str::to_owned).collect(),
        since: git(&["log", "-1", "--format=%h of %cs", &since])?,
        turn: git(&["rev-list", "--count", "HEAD"])?.parse().ok()?,
    })
}

fn git(root: &Path, arguments: &[&str]) -> Option<String> {
    let done = Command::new("git")
        .args(arguments)
        .current_dir(root)
        .output();
    let done = done.ok().filter(|done| done.status.success())?;
    let text = String::from_utf8(done.stdout).ok()?;
    Some(text.trim_end().to_owned())
}
