//! `cargo xtask stages`: which stages a run of `scripts/test` carries out.
//!
//! Owns: the paths that each stage covers, and the rotation.
//! Never: runs a stage; `scripts/test` does.
//! Invariants: a stage runs if anything it looks at may have changed; where that is not known, everything runs; every stage
//! has its turn within three successive commits, whatever they change.
//! Source: none; it keeps a run below an hour however many stages there are.

mod history;
#[cfg(test)]
mod tests;

use std::path::Path;

use history::Change;

/// A third of the stages that a change cannot have touched runs all the same.
const TURNS: u64 = 3;

/// A stage that need not run every time. Unlisted stages always run.
#[derive(Debug)]
struct Stage {
    /// As `scripts/test` calls it.
    name: &'static str,
    /// Its turn; those of one turn should take about as long as those of another.
    turn: u64,
    /// Prefixes of the paths that it covers.
    looks_at: &'static [&'static str],
}

const STAGES: &[Stage] = &[
    Stage {
        name: "console",
        turn: 1,
        looks_at: &["console/"],
    },
    Stage {
        name: "black-box tests",
        turn: 0,
        looks_at: &[
            "README.md",
            "api/",
            "broker/",
            "cluster/",
            "console/",
            "control/",
            "docs/",
            "gateway/",
            "kafka/",
            "model/",
            "perf/src/",
            "raft/",
            "shards/",
            "src/",
            "storage/",
            "tests/blackbox/",
        ],
    },
    Stage {
        name: "hostile clients",
        turn: 2,
        looks_at: &[
            "api/",
            "broker/",
            "gateway/",
            "kafka/",
            "model/",
            "shards/",
            "src/",
            "storage/",
            "tests/blackbox/",
            "tests/hostile/",
        ],
    },
    Stage {
        name: "damaged directories",
        turn: 2,
        looks_at: &[
            "broker/",
            "cluster/",
            "control/",
            "model/",
            "raft/",
            "shards/",
            "src/",
            "storage/",
            "tests/blackbox/",
            "tests/damage/",
            "tests/hostile/",
        ],
    },
    Stage {
        name: "power cuts",
        turn: 1,
        looks_at: &[
            "broker/",
            "cluster/",
            "control/",
            "model/",
            "raft/",
            "shards/",
            "src/",
            "storage/",
            "tests/blackbox/",
            "tests/powercut/",
        ],
    },
    Stage {
        name: "cluster faults",
        turn: 2,
        looks_at: &[
            "broker/",
            "cluster/",
            "control/",
            "kafka/",
            "model/",
            "raft/",
            "shards/",
            "src/",
            "storage/",
            "tests/blackbox/",
            "tests/cluster/",
            "tests/compat/go/",
            "tests/powercut/",
        ],
    },
    Stage {
        name: "epoll driver",
        turn: 1,
        looks_at: &[
            "cluster/",
            "control/",
            "shards/",
            "src/",
            "storage/",
            "tests/blackbox/",
            "tests/powercut/",
        ],
    },
    Stage {
        name: "ratchet",
        turn: 2,
        looks_at: &[
            "api/",
            "benches/src/",
            "broker/",
            "kafka/",
            "model/",
            "perf/limits.toml",
            "perf/ratchet",
            "perf/syscalls.py",
            "shards/",
            "src/",
            "storage/",
        ],
    },
];

/// Paths that no optional stage covers. A change of anything that is neither here nor above, such
/// as `Cargo.lock` or `scripts/`, may touch every stage.
const ELSEWHERE: &[&str] = &[
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "LICENSE",
    "SECURITY.md",
    "benches/",
    "fuzz/",
    "perf/",
    "sim/",
    "tests/compat/",
    "tests/soak/",
    "tests/wire/",
];

/// The [`STAGES`] that run and those that are skipped.
#[derive(Debug, PartialEq, Eq)]
struct Choice {
    run: Vec<&'static str>,
    left_out: Vec<&'static str>,
}

/// Chooses by the changed paths; `None` means that they are unknown.
fn choose(change: Option<&Change>) -> Choice {
    let is_due = |stage: &&Stage| match change {
        Some(change) => {
            let is_touched = change.paths.iter().any(|path| may_touch(stage, path));
            is_touched || change.turn % TURNS == stage.turn
        }
        None => true,
    };
    let (run, left_out): (Vec<_>, Vec<_>) = STAGES.iter().partition(is_due);
    let names = |stages: Vec<&Stage>| stages.iter().map(|stage| stage.name).collect();
    Choice {
        run: names(run),
        left_out: names(left_out),
    }
}

fn may_touch(stage: &Stage, path: &str) -> bool {
    let is_in = |places: &[&str]| places.iter().any(|place| path.starts_with(place));
    let is_known = is_in(ELSEWHERE) || STAGES.iter().any(|stage| is_in(stage.looks_at));
    is_in(stage.looks_at) || !is_known
}

/// Answers `arguments`: the stages to run, one per line, for standard output, and an explanation.
///
/// `--all` runs everything; `--since COMMIT` names the last tested commit.
pub(crate) fn answer(root: &Path, arguments: &[String]) -> Option<(String, String)> {
    let change = match arguments {
        [] => history::change(root, None),
        [flag, commit] if flag == "--since" => history::change(root, Some(commit)),
        [flag] if flag == "--all" => None,
        _ => return None,
    };
    let choice = choose(change.as_ref());
    let said = match &change {
        Some(change) if !choice.left_out.is_empty() => format!(
            "left out, since nothing they look at changed after {}: {}.\n\
             Each has its turn within three commits; scripts/test --all runs them now.\n",
            change.since,
            choice.left_out.join(", ")
        ),
        Some(_) | None => "every stage runs\n".to_owned(),
    };
    Some((choice.run.join("\n") + "\n", said))
}
