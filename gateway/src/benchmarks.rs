//! Benchmarks started from the console. A separate low-priority process generates the load.
//!
//! Owns: `/v1/benchmarks`, and the most recent runs with their results.
//! Never: makes load within the broker; runs two at a time.
//! Invariants: a process that was started is ended and waited for, also when the broker stops.
//! Source: docs/design/gateway.md#http, docs/design/gateway.md#console.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, VecDeque};
use std::io::{BufRead, BufReader, Read};
use std::process::Child;
use std::rc::Rc;

use api::Problem;
use api::operator::ReportForm;
use api::problem::{
    BAD_PARAMETER, BENCHMARK_RUNS, BENCHMARK_SECURED, NO_SUCH_BENCHMARK, STARTING, STORAGE,
};
use hyper::Method;
use hyper::header::CONTENT_DISPOSITION;
use model::limits::http::{BENCHMARKS_MAX, CHOICES_MAX};
use model::time::words::date_text;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::task::spawn_local;

use crate::access::Visitor;
use crate::answer::Answer;
use crate::ask::Ask;
use crate::clock;
use crate::desk::Desk;
use crate::state::Phase;
use crate::{game, routes, topics};

/// Parameters of one benchmark.
pub(crate) const READ: &[&str] = &["as", "price"];

const CSV: &str = "text/csv; charset=utf-8";
const HTML: &str = "text/html; charset=utf-8";
/// Partitions of the topic that is written.
const PARTITIONS: &str = "8";
/// The topic's name, which also identifies a leftover topic.
const TOPIC: &str = "rapidmq-bench-console";

/// The requested measurements: every combination of the lists.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Asked {
    patterns: Vec<String>,
    record_bytes: Vec<u32>,
    connections: Vec<u16>,
    #[serde(default = "all")]
    acks: String,
    /// Length of each load.
    seconds: u16,
}

fn all() -> String {
    "all".to_owned()
}

impl Asked {
    fn loads(&self) -> usize {
        self.patterns.len() * self.record_bytes.len() * self.connections.len()
    }

    fn check(&self) -> Result<(), Problem> {
        const PATTERNS: [&str; 5] = ["steady", "pipeline", "batches", "delivery", "fan-out"];
        let stranger = |name: &&String| !PATTERNS.contains(&name.as_str());
        let wrong = if let Some(name) = self.patterns.iter().find(stranger) {
            format!(
                "`{name}` is not a pattern; use one of {}",
                PATTERNS.join(", ")
            )
        } else if !(is_choice(&self.patterns)
            && is_choice(&self.record_bytes)
            && is_choice(&self.connections))
        {
            format!(
                "patterns, record_bytes and connections have 1 to {CHOICES_MAX} different values each"
            )
        } else if !self
            .record_bytes
            .iter()
            .all(|size| (8..=1_000_000).contains(size))
        {
            "record_bytes are 8 to 1,000,000 each".to_owned()
        } else if !self
            .connections
            .iter()
            .all(|count| (1..=1_000).contains(count))
        {
            "connections are 1 to 1,000 each".to_owned()
        } else if !(1..=60).contains(&self.seconds) {
            "seconds are 1 to 60".to_owned()
        } else if !["all", "1", "0"].contains(&self.acks.as_str()) {
            "acks is all, 1 or 0".to_owned()
        } else {
            return Ok(());
        };
        Err(Problem::new(BAD_PARAMETER, wrong))
    }

    fn arguments(&self) -> Vec<String> {
        fn list(of: &[impl ToString]) -> String {
            let words: Vec<String> = of.iter().map(ToString::to_string).collect();
            words.join(",")
        }
        let flags = [
            ("--pattern", list(&self.patterns)),
            ("--record-size", list(&self.record_bytes)),
            ("--connections", list(&self.connections)),
            ("--acks", self.acks.clone()),
            ("--duration", format!("{}s", self.seconds)),
            ("--partitions", PARTITIONS.to_owned()),
            ("--topic", TOPIC.to_owned()),
        ];
        let flags = flags.into_iter();
        flags
            .flat_map(|(name, value)| [name.to_owned(), value])
            .collect()
    }
}

/// Whether it has a few values, each once.
fn is_choice<V: Ord>(values: &[V]) -> bool {
    let different: BTreeSet<&V> = values.iter().collect();
    matches!(values.len(), 1..=CHOICES_MAX) && different.len() == values.len()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Running,
    Done,
    Stopped,
    Failed,
}

/// One benchmark.
#[derive(Debug)]
struct Run {
    number: u64,
    at_ms: i64,
    asked: Asked,
    state: Cell<State>,
    ended_ms: Cell<Option<i64>>,
    /// The process's output, one line per load.
    lines: RefCell<Vec<String>>,
    error: RefCell<Option<String>>,
    process: RefCell<Option<Child>>,
}

impl Run {
    fn summary(&self) -> Value {
        json!({
            "id": self.number,
            "time": date_text(self.at_ms),
            "asked": self.asked,
            "state": match self.state.get() {
                State::Running => "running",
                State::Done => "done",
                State::Stopped => "stopped",
                State::Failed => "failed",
            },
            "loads": self.asked.loads(),
            "measured": self.lines.borrow().len(),
            "ended": self.ended_ms.get().map(date_text),
            "error": *self.error.borrow(),
        })
    }

    /// Ends the process, if it is there.
    fn end(&self) {
        let Some(mut process) = self.process.borrow_mut().take() else {
            return;
        };
        self.ended_ms.set(Some(clock::wall_ms()));
        // Both fail only if it is gone already.
        process.kill().ok();
        process.wait().ok();
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        self.end();
    }
}

/// The newest benchmarks.
#[derive(Debug, Default)]
pub(crate) struct Benchmarks {
    all: RefCell<VecDeque<Rc<Run>>>,
    next: Cell<u64>,
}

impl Benchmarks {
    fn find_run(&self, name: &str) -> Result<Rc<Run>, Problem> {
        let all = self.all.borrow();
        let found = all.iter().find(|run| run.number.to_string() == name);
        let none = || Problem::new(NO_SUCH_BENCHMARK, format!("there is no benchmark {name}"));
        found.cloned().ok_or_else(none)
    }

    fn running(&self) -> Option<u64> {
        let all = self.all.borrow();
        let mut running = all.iter().filter(|run| run.state.get() == State::Running);
        running.next().map(|run| run.number)
    }

    /// The broker stops.
    pub(crate) fn end(&self) {
        for run in self.all.borrow().iter() {
            run.end();
        }
    }
}

/// `GET /v1/benchmarks`: the newest first.
pub(crate) fn list(ask: &Ask) -> Answer {
    let all = ask.desk.benchmarks.all.borrow();
    let items: Vec<Value> = all.iter().rev().map(|run| run.summary()).collect();
    Answer::json(&json!({ "total": items.len(), "items": items }))
}

/// `POST /v1/benchmarks`: begins one.
///
/// # Errors
/// The loads make no sense, another one runs, or there is no process for it.
pub(crate) async fn start(ask: Ask) -> Result<Answer, Problem> {
    let asked: Asked = ask.body_as()?;
    asked.check()?;
    let desk = &ask.desk;
    let benchmarks = &desk.benchmarks;
    if let Some(number) = benchmarks.running() {
        return Err(Problem::new(
            BENCHMARK_RUNS,
            format!("benchmark {number} runs"),
        ));
    }
    let serving = desk
        .state
        .serving()
        .filter(|_| !game::is_kill_pending(desk));
    let serving =
        serving.ok_or_else(|| Problem::new(STARTING, "the broker cannot take load yet"))?;
    let process = desk
        .operator
        .measure(&serving.kafka.to_string(), &asked.arguments());
    let process = process.map_err(|error| match error.kind() {
        std::io::ErrorKind::Unsupported => Problem::new(BENCHMARK_SECURED, error.to_string()),
        _ => Problem::new(STORAGE, error.to_string()),
    })?;
    let number = benchmarks.next.get() + 1;
    benchmarks.next.set(number);
    tracing::info!(
        benchmark = number,
        loads = asked.loads(),
        "measuring this broker, over HTTP"
    );
    let run = Rc::new(Run {
        number,
        at_ms: clock::wall_ms(),
        asked,
        state: Cell::new(State::Running),
        ended_ms: Cell::new(None),
        lines: RefCell::default(),
        error: RefCell::default(),
        process: RefCell::new(Some(process)),
    });
    let mut all = benchmarks.all.borrow_mut();
    all.push_back(Rc::clone(&run));
    while all.len() > BENCHMARKS_MAX {
        all.pop_front();
    }
    let shown = run.summary();
    spawn_local(follow(Rc::clone(desk), run));
    Ok(Answer::json(&shown).with_status(201))
}

/// Reads the process's output until it exits.
async fn follow(desk: Rc<Desk>, run: Rc<Run>) {
    let (say, mut said) = unbounded_channel();
    let read = {
        let mut process = run.process.borrow_mut();
        let pipes = process
            .as_mut()
            .map(|one| (one.stdout.take(), one.stderr.take()));
        // Use a dedicated thread: helper threads are few, and this runs for long.
        let thread = std::thread::Builder::new().name("rapidmq-bench".to_owned());
        thread.spawn(move || {
            if let Some(pipes) = pipes {
                listen(pipes, &say);
            }
        })
    };
    if let Err(error) = read {
        run.error.replace(Some(error.to_string()));
    }
    while let Some(line) = said.recv().await {
        match line {
            Ok(line) => run.lines.borrow_mut().push(line),
            Err(error) => drop(run.error.replace(Some(error))),
        }
    }
    run.end();
    if run.state.get() == State::Running {
        let all = run.lines.borrow().len() == run.asked.loads();
        let state = match all && run.error.borrow().is_none() {
            true => State::Done,
            false => State::Failed,
        };
        run.state.set(state);
    }
    if run.state.get() != State::Done {
        remove_topic(&desk).await;
    }
}

/// Reads the result lines, then the error output.
fn listen(
    (out, err): (Option<impl Read>, Option<impl Read>),
    say: &UnboundedSender<Result<String, String>>,
) {
    let lines = out.into_iter().flat_map(|out| BufReader::new(out).lines());
    for line in lines.map_while(Result::ok) {
        say.send(Ok(line)).ok();
    }
    let mut error = String::new();
    // Ignore error output that is not text.
    err.map(|mut err| err.read_to_string(&mut error).ok());
    if !error.trim().is_empty() {
        say.send(Err(error.trim().to_owned())).ok();
    }
}

/// Removes the leftovers of a benchmark that a broker stop interrupted.
pub(crate) async fn tidy(desk: Rc<Desk>) {
    let mut phases = desk.state.phases();
    if phases
        .wait_for(|phase| *phase == Phase::Serving)
        .await
        .is_ok()
    {
        remove_topic(&desk).await;
    }
}

/// A process that is killed leaves its topic behind.
async fn remove_topic(desk: &Rc<Desk>) {
    let broker = Visitor::broker(desk);
    if topics::find(&broker, TOPIC).is_err() {
        return;
    }
    let path = format!("/v1/topics/{TOPIC}");
    let removed = routes::ask_inside(&broker, (&Method::DELETE, &path), String::new()).await;
    if let Err(problem) = removed {
        tracing::warn!(
            topic = TOPIC,
            "a benchmark's topic was not removed: {}",
            problem.detail
        );
    }
}

/// `POST /v1/benchmarks/{id}/stop`: stops it and keeps its results.
///
/// # Errors
/// There is no such benchmark.
pub(crate) async fn stop(ask: Ask) -> Result<Answer, Problem> {
    let run = ask.desk.benchmarks.find_run(ask.name(0))?;
    if run.state.get() == State::Running {
        run.state.set(State::Stopped);
        run.end();
        remove_topic(&ask.desk).await;
    }
    Ok(Answer::json(&run.summary()))
}

/// `GET /v1/benchmarks/{id}`: the results and conclusions so far.
///
/// # Errors
/// There is no such benchmark, or the format is unsupported.
pub(crate) fn read(ask: &Ask) -> Result<Answer, Problem> {
    let run = ask.desk.benchmarks.find_run(ask.name(0))?;
    let price = match ask.query.get("price").map(str::parse::<f64>) {
        None => None,
        Some(Ok(price)) if price.is_finite() && price >= 0.0 => Some(price),
        Some(_) => return Err(Problem::new(BAD_PARAMETER, "price is not a number")),
    };
    let report = |form| ask.desk.operator.report(&run.lines.borrow(), price, form);
    let (form, text, name) = match ask.query.get("as") {
        None | Some("json") => {
            let mut shown = run.summary();
            let report: Value = serde_json::from_str(&report(ReportForm::Json)).unwrap_or_default();
            shown["steps"] = report["steps"].clone();
            shown["summary"] = report["summary"].clone();
            return Ok(Answer::json(&shown));
        }
        Some("csv") => (
            CSV,
            report(ReportForm::Csv),
            "attachment; filename=\"rapidmq-scale.csv\"",
        ),
        Some("html") => (
            HTML,
            report(ReportForm::Page),
            "attachment; filename=\"rapidmq-scale.html\"",
        ),
        Some(other) => {
            let detail = format!("as is `{other}`; it can be json, csv or html");
            return Err(Problem::new(BAD_PARAMETER, detail));
        }
    };
    Ok(Answer::new(form, text).with_header(CONTENT_DISPOSITION, name))
}
