//! Runs the cluster simulator over a range of seeds, or prints the trace of one.
//!
//! Owns: the command line, the worker threads and the summary.
//! Never: lets the number of threads change a result.
//! Invariants: the exit code is 0 without findings, 1 with findings, and 2 for a bad command line.
//! Source: docs/design/testing.md#running-the-simulator.
#![expect(
    clippy::print_stdout,
    reason = "the report is the output of this program"
)]

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};

use sim::swarm::{Detail, Outcome, Plan, Rare, shrink, simulate};

const USAGE: &str = "usage: scripts/simulate [OPTION]...
  --seed N       the first seed (default 0)
  --count N      the number of seeds (default 1)
  --jobs N       threads (default: one for each core)
  --plan STEPS   use these faults instead of each seed's own
  --regressions  run the seeds with each plan of sim/regressions.txt
  --coverage     fail unless every rare state is reached
  --first        stop at the first finding
  --shrink       print a shorter plan for each kind of finding
  --trace        print faults, log lines and the states of replicas
  --frames       also print commands, replies and frames";
const SWITCHES: [&str; 6] = [
    "--regressions",
    "--coverage",
    "--first",
    "--shrink",
    "--trace",
    "--frames",
];
/// The outcomes of all seeds stay in memory.
const COUNT_MAX: u64 = 10_000_000;

#[derive(Debug)]
struct Options {
    seed: u64,
    count: u64,
    jobs: u64,
    plans: Vec<Plan>,
    switches: Vec<String>,
}

type Case = (u64, Plan);

fn main() -> ExitCode {
    let options = match Options::parse(std::env::args().skip(1)) {
        Ok(options) => options,
        Err(what) => {
            eprintln!("{what}\n{USAGE}");
            return ExitCode::from(2);
        }
    };
    if options.detail() == Detail::Silent {
        // The summary names each panic once.
        std::panic::set_hook(Box::new(|_| {}));
    }
    let cases = options.cases();
    let outcomes = run_all(&options, &cases);
    outcomes
        .iter()
        .flat_map(|outcome| &outcome.lines)
        .for_each(|line| println!("{line}"));
    let missed = if options.has("--coverage") {
        report_coverage(&outcomes)
    } else {
        0
    };
    let findings = report_findings(&options, &cases, &outcomes);
    let sum = |of: fn(&Outcome) -> u64| outcomes.iter().map(of).fold(0, u64::wrapping_add);
    println!(
        "{} runs, {findings} findings, {} beyond the promise, {} simulated seconds, {} events, {} records, hash {:016x}",
        outcomes.len(),
        sum(|one| one.is_beyond_promise.into()),
        sum(|one| one.elapsed.as_secs()),
        sum(|one| one.events),
        sum(|one| one.records),
        sum(|one| one.hash),
    );
    ExitCode::from(u8::from(findings + missed > 0))
}

impl Options {
    fn parse(mut words: impl Iterator<Item = String>) -> Result<Self, String> {
        let jobs = std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64);
        let mut options = Self {
            seed: 0,
            count: 1,
            jobs,
            plans: Vec::new(),
            switches: Vec::new(),
        };
        while let Some(word) = words.next() {
            let mut number = |range: std::ops::RangeInclusive<u64>| {
                let number = words.next().and_then(|value| value.parse().ok());
                number
                    .filter(|number| range.contains(number))
                    .ok_or(format!("{word} needs a number in {range:?}"))
            };
            match word.as_str() {
                "--seed" => options.seed = number(0..=u64::MAX - COUNT_MAX)?,
                "--count" => options.count = number(1..=COUNT_MAX)?,
                "--jobs" => options.jobs = number(1..=1_024)?,
                "--plan" => options
                    .plans
                    .push(words.next().ok_or("--plan needs steps")?.parse()?),
                switch if SWITCHES.contains(&switch) => options.switches.push(word),
                _ => return Err(format!("`{word}` is not an option")),
            }
        }
        if options.has("--regressions") {
            for line in include_str!("../regressions.txt")
                .lines()
                .filter(|line| !line.is_empty() && !line.starts_with('#'))
            {
                options.plans.push(line.parse()?);
            }
        }
        Ok(options)
    }

    fn has(&self, switch: &str) -> bool {
        self.switches.iter().any(|given| given == switch)
    }

    fn detail(&self) -> Detail {
        match (self.has("--frames"), self.has("--trace")) {
            (true, _) => Detail::Frames,
            (false, true) => Detail::States,
            (false, false) => Detail::Silent,
        }
    }

    fn cases(&self) -> Vec<Case> {
        let seeds = self.seed..self.seed + self.count;
        if self.plans.is_empty() {
            return seeds.map(|seed| (seed, Plan::of(seed))).collect();
        }
        seeds
            .flat_map(|seed| self.plans.iter().map(move |plan| (seed, plan.clone())))
            .collect()
    }
}

/// Returns the outcomes in the order of the cases.
fn run_all(options: &Options, cases: &[Case]) -> Vec<Outcome> {
    let (next, end) = (AtomicUsize::new(0), AtomicUsize::new(cases.len()));
    let (sender, receiver) = std::sync::mpsc::channel();
    let work = || {
        let numbers = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        for number in numbers.take_while(|number| *number < end.load(Ordering::Relaxed)) {
            let (seed, plan) = &cases[number];
            let outcome = simulate(*seed, plan, options.detail());
            if outcome.finding.is_some() && options.has("--first") {
                end.fetch_min(number + 1, Ordering::Relaxed);
            }
            assert!(
                sender.send((number, outcome)).is_ok(),
                "the receiver outlives the workers"
            );
        }
    };
    std::thread::scope(|scope| (0..options.jobs).for_each(|_| drop(scope.spawn(work))));
    let outcomes: BTreeMap<_, _> = receiver.try_iter().collect();
    outcomes.into_values().take(end.into_inner()).collect()
}

/// Returns the number of states that no run reached.
fn report_coverage(outcomes: &[Outcome]) -> usize {
    let mut missed = 0;
    for rare in Rare::ALL {
        let runs = outcomes
            .iter()
            .filter(|outcome| outcome.reached.contains(rare))
            .count();
        println!(
            "{runs:7} runs reach {rare:?}{}",
            if runs == 0 {
                ", which is a failure"
            } else {
                ""
            }
        );
        missed += usize::from(runs == 0);
    }
    missed
}

/// Returns the number of runs with a finding.
fn report_findings(options: &Options, cases: &[Case], outcomes: &[Outcome]) -> usize {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (case, outcome) in cases.iter().zip(outcomes) {
        if let Some(property) = outcome.property() {
            groups.entry(property).or_default().push((case, outcome));
        }
    }
    for (property, runs) in &mut groups {
        // The shortest run has the trace that is easiest to read.
        runs.sort_by_key(|(_, outcome)| outcome.events);
        let seeds: Vec<_> = runs.iter().take(12).map(|((seed, _), _)| seed).collect();
        let ((seed, plan), outcome) = runs[0];
        println!(
            "FOUND {:.700}",
            outcome.finding.as_deref().unwrap_or_default()
        );
        println!("  in {} runs, such as {seeds:?}", runs.len());
        let (seed, plan) = if options.has("--shrink") {
            shrink(*seed, plan.clone(), property)
        } else {
            (*seed, plan.clone())
        };
        println!("  scripts/simulate --trace --seed {seed} --plan '{plan}'");
    }
    groups.values().map(Vec::len).sum()
}
