//! Tests of stage selection and change detection.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::{Change, Choice, STAGES, TURNS, choose, history};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

fn chosen(paths: &[&str], turn: u64) -> Choice {
    choose(Some(&Change {
        paths: paths.iter().map(|path| (*path).to_owned()).collect(),
        since: String::new(),
        turn,
    }))
}

#[test]
fn a_stage_runs_whenever_something_it_looks_at_changed() {
    for stage in STAGES {
        for place in stage.looks_at {
            for turn in 0..TURNS {
                let run = chosen(&["LICENSE", place], turn).run;
                assert!(run.contains(&stage.name), "{place}, turn {turn}: {run:?}");
            }
        }
    }
}

#[test]
fn three_successive_turns_run_everything_and_each_leaves_something_out() {
    for first in 0..TURNS {
        let turns = (first..first + TURNS).map(|turn| chosen(&[], turn));
        let mut run = Vec::new();
        for choice in turns {
            assert!(!choice.left_out.is_empty());
            run.extend(choice.run);
        }
        assert_eq!(run.len(), STAGES.len(), "{run:?}");
        assert!(STAGES.iter().all(|stage| run.contains(&stage.name)));
    }
}

#[test]
fn what_nobody_knows_runs_everything() {
    for turn in 0..TURNS {
        for path in ["Cargo.lock", "scripts/test", "something/new.rs"] {
            assert!(chosen(&[path], turn).left_out.is_empty(), "{path}");
        }
    }
    assert!(choose(None).left_out.is_empty());
}

#[test]
fn all_runs_everything() {
    let (run, _) = super::answer(Path::new(ROOT), &["--all".to_owned()]).unwrap();
    assert_eq!(run.lines().count(), STAGES.len());
}

#[test]
fn the_script_knows_the_same_stages_and_they_look_at_what_is_there() {
    let script = fs::read_to_string(format!("{ROOT}/scripts/test")).unwrap();
    let calls = script.lines().filter_map(|line| {
        let call = line.trim_start().strip_prefix("in_turn \"")?;
        call.split('"').next()
    });
    let mut calls = calls.collect::<Vec<_>>();
    let mut names = STAGES.iter().map(|stage| stage.name).collect::<Vec<_>>();
    calls.sort_unstable();
    names.sort_unstable();
    assert_eq!(calls, names);
    for place in STAGES.iter().flat_map(|stage| stage.looks_at) {
        assert!(Path::new(ROOT).join(place).exists(), "{place}");
    }
}

/// Runs git at `root`, on a given day of January.
fn git(root: &Path, day: u32, arguments: &[&str]) {
    let date = format!("2026-01-{day:02}T12:00:00Z");
    let done = Command::new("git")
        .args(["-c", "user.name=a", "-c", "user.email=a@example.com"])
        .args(arguments)
        .env("GIT_COMMITTER_DATE", &date)
        .env("GIT_AUTHOR_DATE", &date)
        .current_dir(root)
        .output()
        .unwrap();
    assert!(done.status.success(), "{done:?}");
}

#[test]
fn git_tells_what_changed_within_a_day_and_what_is_not_committed() {
    let home = tempfile::tempdir().unwrap();
    let root = &home.path().join("whole");
    fs::create_dir(root).unwrap();
    let changed = |tested| {
        let change = history::change(root, tested)?;
        Some((change.paths.join(" "), change.turn))
    };
    assert_eq!(changed(None), None, "no repository");
    git(root, 1, &["init", "-q"]);
    for (day, name) in [(1, "old"), (5, "earlier"), (5, "late")] {
        fs::write(root.join(name), name).unwrap();
        git(root, day, &["add", "."]);
        git(root, day, &["commit", "-q", "-m", name]);
        assert_eq!(changed(None).is_some(), day > 1, "an older one is needed");
    }
    assert_eq!(changed(None), Some(("earlier late".to_owned(), 3)));
    assert_eq!(changed(Some("HEAD~1")), Some(("late".to_owned(), 3)));
    assert_eq!(changed(Some("nonsense")), None);
    fs::write(root.join("new"), "").unwrap();
    fs::remove_file(root.join("old")).unwrap();
    assert_eq!(changed(Some("HEAD")), Some(("old new".to_owned(), 3)));

    let url = format!("file://{}", root.display());
    git(home.path(), 5, &["clone", "-q", "--depth=2", &url, "half"]);
    let half = history::change(&home.path().join("half"), None);
    assert!(half.is_none(), "{half:?}");
}
