//! Runs both sides of a comparison in turn.
//!
//! Owns: [`compare`], the file of results.
//! Never: leaves a run out: all are written, a losing one like a winning one.
//! Invariants: sides alternate A B A B.
//! Source: docs/performance.md#all-numbers, docs/performance-method.md#what-is-measured-and-how.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::Path;

use super::Rig;
use super::drive::run_side;
use crate::compare::{ROUNDS_MIN, Standing, judge};
use crate::error::BenchError;
use crate::report::{Place, RunReport};
use crate::scenario::{Comparison, Scenario, Side};

/// How and where to compare.
#[derive(Clone, Copy, Debug)]
pub struct Plan<'a> {
    /// Runs per side.
    pub rounds: usize,
    /// File that gets one JSON line per run.
    pub results: &'a Path,
    /// Marks the runs as ones that only show that the tools work.
    pub is_smoke: bool,
}

/// Carries out one comparison.
///
/// # Errors
/// A run fails, or a report lacks the figure.
pub fn compare(
    rig: &Rig,
    scenario: &Scenario,
    comparison: &Comparison,
    plan: Plan<'_>,
    mut say: impl FnMut(&str),
) -> Result<Standing, BenchError> {
    let mut ours = Vec::new();
    let mut theirs = Vec::new();
    let mut warnings = Vec::new();
    for round in 1..=plan.rounds.max(1) {
        let mut take = |number: usize, side: &Side| -> Result<f64, BenchError> {
            let place = Place {
                title: scenario.title.clone(),
                comparison: comparison.clone(),
                side: number,
                round,
            };
            let report = run(rig, scenario, place, (side, plan))?;
            let value = figure(side, &report)?;
            say(&format!(
                "  round {round}: {:<14} {} = {value:.2}",
                side.subject, side.figure
            ));
            for warning in report.warnings() {
                warnings.push(format!("round {round}, {}: {warning}", side.subject));
            }
            Ok(value)
        };
        ours.push(take(0, &comparison.us)?);
        if comparison.them.is_empty() {
            theirs.push(1.0);
        } else {
            let mut sum = 0.0;
            for (number, side) in (1..).zip(&comparison.them) {
                sum += take(number, side)?;
            }
            theirs.push(sum);
        }
    }
    if plan.rounds < ROUNDS_MIN {
        warnings.push(format!(
            "{} rounds: no result, {ROUNDS_MIN} are",
            plan.rounds
        ));
    }
    let mut standing = judge(&ours, &theirs, comparison.reach)?;
    standing.warnings = warnings;
    Ok(standing)
}

fn run(
    rig: &Rig,
    scenario: &Scenario,
    place: Place,
    (side, plan): (&Side, Plan<'_>),
) -> Result<RunReport, BenchError> {
    let mut report = run_side(rig, scenario, &place.comparison, side)?;
    report.is_smoke = plan.is_smoke;
    report.place = Some(place);
    append(plan.results, &report)?;
    Ok(report)
}

fn append(path: &Path, report: &RunReport) -> Result<(), BenchError> {
    let failed = || BenchError::local(format!("writing {}", path.display()));
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent).map_err(failed())?;
    }
    let mut line =
        serde_json::to_string(report).map_err(|error| BenchError::Wrong(error.to_string()))?;
    line.push('\n');
    let mut file = OpenOptions::new()
        .create(true)
        .append(true)
        .open(path)
        .map_err(failed())?;
    file.write_all(line.as_bytes()).map_err(failed())
}

fn figure(side: &Side, report: &RunReport) -> Result<f64, BenchError> {
    report.figure(&side.figure).ok_or_else(|| {
        BenchError::Wrong(format!(
            "the run of {} has no figure {}",
            side.subject, side.figure
        ))
    })
}
