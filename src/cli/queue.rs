//! `rapidmq queue`: looks at queues, sets them up, and works as one of their workers.
//!
//! Owns: the verbs.
//! Never: settles a record that it could not print.
//! Invariants: standard output of `take` carries only records.
//! Source: docs/queues.md#a-first-queue.

use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use model::limits::http::RECORDS_MAX;
use serde_json::{Map, Value, json};

use super::failure::{Failure, Kind};
use super::http::{Asked, Http, encoded};
use super::offsets::duration_ms;
use super::output::{self, Format, Listing};
use crate::clock;

/// The longest wait of one request. It stays below the timeout of the client.
const WAIT_MAX: Duration = Duration::from_secs(30);

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List the queues of the cluster.
    #[command(alias = "ls")]
    List(List),
    /// Show a queue: its partitions, its rules and its problems.
    Describe(Queue),
    /// Give a queue a dead-letter topic, a back-off or other rules.
    Set(Set),
    /// Take records as a worker: print them, then accept them.
    Take(Take),
    /// Settle records that `take --then keep` has left locked.
    Settle(Settle),
    /// Create a queue at a position, or move it there. This forgets what was accepted.
    Start(Start),
    /// Delete a queue. The records of its topic stay.
    Delete(Delete),
}

#[derive(Debug, Args)]
pub(crate) struct List {
    /// Only the queues of this topic.
    topic: Option<String>,
    #[command(flatten)]
    asked: Asked,
}

#[derive(Debug, Args)]
pub(crate) struct Queue {
    /// Topic.
    topic: String,
    /// The share group of the workers.
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    group: String,
    #[command(flatten)]
    asked: Asked,
}

#[derive(Debug, Args)]
pub(crate) struct Set {
    #[command(flatten)]
    queue: Queue,
    #[command(flatten)]
    rules: Rules,
    /// Show the changes, and change nothing.
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
struct Rules {
    /// Copy the records that are given up into this topic, which is created if needed; "" for none.
    #[arg(long, value_name = "TOPIC")]
    dead_letters: Option<String>,
    /// Pause before the second delivery, such as 1s; it doubles with each further one.
    #[arg(long, value_name = "DURATION")]
    backoff: Option<String>,
    /// The longest such pause.
    #[arg(long, value_name = "DURATION")]
    backoff_max: Option<String>,
    /// Deliveries after which a record is given up.
    #[arg(long, value_name = "NUMBER")]
    attempts: Option<u16>,
    /// How long a worker may hold a record.
    #[arg(long, value_name = "DURATION")]
    lock: Option<String>,
    /// Any other config of the group; KEY= resets it.
    #[arg(long, value_name = "KEY=VALUE")]
    config: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Verdict {
    /// The records are done.
    Accept,
    /// They are delivered again.
    Release,
    /// They are given up.
    Reject,
    /// They stay locked; `settle` starts the lock time again.
    #[value(alias = "renew")]
    Keep,
}

#[derive(Debug, Args)]
struct Terms {
    /// For release: the pause before the next delivery, instead of the back-off.
    #[arg(long, value_name = "DURATION")]
    after: Option<String>,
    /// For reject: the reason, which the dead letter keeps.
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Take {
    #[command(flatten)]
    queue: Queue,
    /// Stop after this many records.
    #[arg(short, long, default_value = "1")]
    number: usize,
    /// Stop when no record has come for this long.
    #[arg(long, default_value = "0s", value_name = "DURATION")]
    wait: String,
    /// How long the records stay locked, instead of the queue's lock time.
    #[arg(long, value_name = "DURATION")]
    lock: Option<String>,
    /// What to do with the records once they are printed; keep also prints their receipts.
    #[arg(long, value_enum, default_value_t = Verdict::Accept)]
    then: Verdict,
    #[command(flatten)]
    terms: Terms,
}

#[derive(Debug, Args)]
pub(crate) struct Settle {
    #[command(flatten)]
    queue: Queue,
    /// What to do with the records.
    #[arg(value_enum)]
    verdict: Verdict,
    /// Their receipts.
    #[arg(required = true)]
    receipts: Vec<String>,
    #[command(flatten)]
    terms: Terms,
}

#[derive(Debug, Args)]
pub(crate) struct Start {
    #[command(flatten)]
    queue: Queue,
    /// start, end, 42, -10, +5, @-2h, @2026-11-20T10:00, 09:30, or group:NAME for the commits of a consumer group.
    #[arg(long, allow_hyphen_values = true, value_name = "PLACE")]
    at: String,
    #[command(flatten)]
    care: Care,
}

#[derive(Debug, Args)]
pub(crate) struct Delete {
    #[command(flatten)]
    queue: Queue,
    #[command(flatten)]
    care: Care,
}

#[derive(Debug, Args)]
struct Care {
    /// Show the plan, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask in a production context.
    #[arg(short, long)]
    yes: bool,
}

const COUNTS: [&str; 4] = ["ready", "locked", "backing_off", "dead_letters_waiting"];

/// Runs the verb.
///
/// # Errors
/// The broker refuses it, or cannot be reached.
pub(crate) fn run(verb: &Verb) -> Result<(), Failure> {
    match verb {
        Verb::List(args) => list(args),
        Verb::Describe(queue) => describe(queue),
        Verb::Set(args) => set(args),
        Verb::Take(args) => take(args),
        Verb::Settle(args) => {
            let body = args.terms.body(args.verdict, &args.receipts)?;
            settle(&args.queue.asked.open()?, &args.queue, &body)
        }
        Verb::Start(Start { queue, at, care }) => {
            let http = care.open(queue, "moves a queue")?;
            let path = format!("{}/start?dry_run={}", queue.path(), care.dry_run);
            queue.show_plan(&http.post(&path, &json!({ "at": at }))?)
        }
        Verb::Delete(Delete { queue, care }) => {
            let http = care.open(queue, "deletes a queue")?;
            let path = format!("{}?dry_run={}", queue.path(), care.dry_run);
            queue.show_plan(&http.delete(&path)?)
        }
    }
}

/// The elements of a JSON list; none of anything else.
pub(super) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// These fields of each item, as a table.
pub(super) fn listing(items: &[Value], columns: &'static [&'static str]) -> Listing {
    let row = |item: &Value| columns.iter().map(|name| item[*name].clone()).collect();
    let rows = items.iter().map(row).collect();
    Listing { columns, rows }
}

/// A key or value as text.
pub(super) fn text(value: &Value) -> String {
    let text = value["text"].as_str().or(value["data"].as_str());
    output::printable(text.unwrap_or("-"))
}

fn list(args: &List) -> Result<(), Failure> {
    let http = args.asked.open()?;
    let topic = args.topic.as_deref().map(encoded);
    let topic = topic.map(|topic| format!("&topic={topic}"));
    let topic = topic.unwrap_or_default();
    let (mut queues, mut page) = (Vec::new(), Some(1));
    while let Some(number) = page {
        let answer = http.get(&format!("v1/queues?limit=1000&page={number}{topic}"))?;
        queues.extend_from_slice(items(&answer["items"]));
        page = answer["next"].as_u64();
    }
    let columns: &[&str] = match args.asked.output {
        Format::Json | Format::Yaml => return output::document(&json!(queues), args.asked.output),
        Format::Name => &["name"],
        Format::Table => &[
            "topic",
            "group",
            COUNTS[0],
            COUNTS[1],
            COUNTS[2],
            COUNTS[3],
            "oldest_seconds",
        ],
    };
    output::listing(&listing(&queues, columns), args.asked.output)?;
    queues.iter().for_each(remark_problems);
    Ok(())
}

fn remark_problems(queue: &Value) {
    let name = output::plain(&queue["name"]);
    for problem in items(&queue["problems"]) {
        output::remark(&format!("warning: {name}: {}", output::plain(problem)));
    }
    if let Some(count @ 1..) = queue["partitions_unknown"].as_u64() {
        output::remark(&format!(
            "warning: {name}: the figures lack {count} partition(s), whose leader does not answer"
        ));
    }
}

fn describe(queue: &Queue) -> Result<(), Failure> {
    let answer = queue.asked.open()?.get(&queue.path())?;
    match queue.asked.output {
        Format::Table => {}
        Format::Name => return output::line(&output::plain(&answer["name"])),
        format => return output::document(&answer, format),
    }
    let columns = &[
        "partition",
        "start",
        "end",
        COUNTS[0],
        COUNTS[1],
        COUNTS[2],
        COUNTS[3],
    ];
    output::listing(
        &listing(items(&answer["partitions"]), columns),
        Format::Table,
    )?;
    describe_levels(&answer)?;
    let counters = answer["counters"].as_object().into_iter().flatten();
    let counters = counters.filter(|(name, count)| *name == "accepted" || **count != 0);
    let counters: Vec<String> = counters
        .map(|(name, count)| format!("{count} {}", name.replace('_', " ")))
        .collect();
    output::line(&format!("\n {}", counters.join(", ")))?;
    let lists: [(&str, &[&str]); 2] = [
        ("members", &["client", "host", "member"]),
        ("configs", &["name", "value", "source"]),
    ];
    for (name, columns) in lists {
        if !items(&answer[name]).is_empty() {
            output::line("")?;
            output::listing(&listing(items(&answer[name]), columns), Format::Table)?;
        }
    }
    remark_problems(&answer);
    Ok(())
}

/// The ready records of each priority, the highest first.
fn describe_levels(queue: &Value) -> Result<(), Failure> {
    let levels = items(&queue["ready_by_priority"]);
    if levels.is_empty() {
        return Ok(());
    }
    let each = levels.iter().enumerate().rev();
    let mut rows: Vec<_> = each
        .map(|(level, ready)| vec![json!(level), ready.clone()])
        .collect();
    let sorted: u64 = levels.iter().filter_map(Value::as_u64).sum();
    let unsorted = queue["ready"].as_u64().unwrap_or(0).saturating_sub(sorted);
    rows.extend((unsorted > 0).then(|| vec![json!("not read yet"), json!(unsorted)]));
    let columns = &["priority", COUNTS[0]];
    output::line("")?;
    output::listing(&Listing { columns, rows }, Format::Table)
}

fn set(args: &Set) -> Result<(), Failure> {
    let Set { queue, rules, .. } = args;
    let mut configs = Map::new();
    for pair in &rules.config {
        let (key, value) = pair.split_once('=').ok_or_else(|| {
            Failure::new(Kind::Usage, format!("`{pair}` is not KEY=VALUE"))
                .fix("for example --config share.isolation.level=read_committed")
        })?;
        configs.insert(key.to_owned(), json!((!value.is_empty()).then_some(value)));
    }
    let body = json!({
        "dead_letters": rules.dead_letters,
        "backoff": rules.backoff,
        "backoff_max": rules.backoff_max,
        "attempts": rules.attempts,
        "lock": rules.lock,
        "configs": configs,
    });
    let path = format!("{}?dry_run={}", queue.path(), args.dry_run);
    queue.show_plan(&queue.asked.open()?.patch(&path, &body)?)
}

fn duration(flag: &str, text: &str) -> Result<Duration, Failure> {
    let ms = duration_ms(text).and_then(|ms| u64::try_from(ms).ok());
    ms.map(Duration::from_millis).ok_or_else(|| {
        Failure::new(Kind::Usage, format!("`{text}` is not a duration"))
            .fix(format!("for example {flag} 500ms or {flag} 5m"))
    })
}

fn take(args: &Take) -> Result<(), Failure> {
    let (queue, wait) = (&args.queue, duration("--wait", &args.wait)?);
    // Wrong terms must fail before a record has used up a delivery.
    args.terms.body(args.then, &[])?;
    let http = queue.asked.open()?;
    let lock = args.lock.as_deref().map(encoded);
    let lock = lock.map(|lock| format!("&lock={lock}")).unwrap_or_default();
    let (mut left, mut idle_since) = (args.number, clock::now());
    let mut released = Vec::new();
    while left > 0 {
        let patience = wait.saturating_sub(clock::now() - idle_since);
        let (max, ms) = (left.min(RECORDS_MAX), patience.min(WAIT_MAX).as_millis());
        let path = format!(
            "{}/take?json=text&max={max}&wait={ms}ms{lock}",
            queue.path()
        );
        let answer = http.post(&path, &json!({}))?;
        let records = items(&answer["records"]);
        if records.is_empty() && patience <= WAIT_MAX {
            break;
        }
        if records.is_empty() {
            continue;
        }
        let (printed, result) = print(records, args);
        let (printed, rest) = records.split_at(printed);
        match args.then {
            // Released at once, they would be the next that this loop takes.
            Verdict::Release => released.extend(receipts(printed)),
            Verdict::Keep => {}
            verdict => settle(&http, queue, &args.terms.body(verdict, &receipts(printed))?)?,
        }
        if result.is_err() {
            released.extend(receipts(rest));
            release(&http, args, &released)?;
            return result;
        }
        (left, idle_since) = (left.saturating_sub(records.len()), clock::now());
    }
    if left == args.number {
        output::remark(
            "no record is ready (a new queue begins at the end of its topic; see `rapidmq queue start`)",
        );
    }
    release(&http, args, &released)
}

/// Prints records until standard output fails; returns how many were printed.
fn print(records: &[Value], args: &Take) -> (usize, Result<(), Failure>) {
    for (count, record) in records.iter().enumerate() {
        let line = match (args.queue.asked.output, args.then) {
            (Format::Json | Format::Yaml, _) => record.to_string(),
            (Format::Name, _) => output::plain(&record["receipt"]),
            (Format::Table, Verdict::Keep) => {
                format!(
                    "{} {}",
                    output::plain(&record["receipt"]),
                    text(&record["value"])
                )
            }
            (Format::Table, _) => text(&record["value"]),
        };
        if let Err(failure) = output::line(&line) {
            return (count, Err(failure));
        }
    }
    (records.len(), Ok(()))
}

fn receipts(records: &[Value]) -> Vec<String> {
    let receipts = records.iter().map(|record| &record["receipt"]);
    receipts.map(output::plain).collect()
}

fn release(http: &Http, args: &Take, receipts: &[String]) -> Result<(), Failure> {
    receipts.chunks(RECORDS_MAX).try_for_each(|some| {
        let body = json!({ "release": some, "after": args.terms.after });
        settle(http, &args.queue, &body)
    })
}

fn settle(http: &Http, queue: &Queue, body: &Value) -> Result<(), Failure> {
    let answer = http.post(&format!("{}/settle", queue.path()), body)?;
    let refused = items(&answer["refused"]);
    let Some(first) = refused.first() else {
        return Ok(());
    };
    let said = |name: &str| output::plain(&first["problem"][name]);
    let what = format!(
        "[{}] {} record(s) were not settled: {}",
        said("code"),
        refused.len(),
        said("detail")
    );
    Err(Failure::new(Kind::Failed, what)
        .why(said("why"))
        .fix(said("fix")))
}

impl Queue {
    fn path(&self) -> String {
        format!(
            "v1/queues/{}/{}",
            encoded(&self.topic),
            encoded(&self.group)
        )
    }

    fn show_plan(&self, answer: &Value) -> Result<(), Failure> {
        let steps = listing(
            items(&answer["plan"]),
            &["what", "before", "after", "effect"],
        );
        output::listing(&steps, self.asked.output)?;
        if let Some(detail) = answer["problem"]["detail"].as_str() {
            output::remark(&format!(
                "warning: this would be refused: {}",
                output::printable(detail)
            ));
        }
        Ok(())
    }
}

impl Care {
    fn open(&self, queue: &Queue, what: &str) -> Result<Http, Failure> {
        let http = queue.asked.open()?;
        if !self.dry_run && queue.asked.address().is_none() {
            http.chosen.confirm(what, (&queue.group, self.yes))?;
        }
        Ok(http)
    }
}

impl Terms {
    fn body(&self, verdict: Verdict, receipts: &[String]) -> Result<Value, Failure> {
        let stray = |flag: &str, own: &str| {
            let what = format!("{flag} has no meaning here");
            Err(Failure::new(Kind::Usage, what).fix(format!("use it with {own}, or leave it out")))
        };
        match (verdict, &self.after, &self.reason) {
            (Verdict::Accept | Verdict::Reject | Verdict::Keep, Some(_), _) => {
                stray("--after", "release")
            }
            (Verdict::Accept | Verdict::Release | Verdict::Keep, _, Some(_)) => {
                stray("--reason", "reject")
            }
            (Verdict::Accept, ..) => Ok(json!({ "accept": receipts })),
            (Verdict::Keep, ..) => Ok(json!({ "renew": receipts })),
            (Verdict::Reject, _, reason) => Ok(json!({ "reject": receipts, "reason": reason })),
            (Verdict::Release, after, _) => {
                after
                    .as_ref()
                    .map(|after| duration("--after", after))
                    .transpose()?;
                Ok(json!({ "release": receipts, "after": after }))
            }
        }
    }
}
