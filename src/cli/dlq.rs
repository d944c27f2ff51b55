//! `rapidmq dlq`: lists, shows, replays and purges dead letters.
//!
//! Owns: the verbs, and the question before a change.
//! Never: changes anything before it has shown the plan.
//! Invariants: a change covers no dead letter that was written after its plan.
//! Source: docs/queues.md#dead-letters.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal};
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, Subcommand};
use model::limits::http::RECORDS_MAX;
use serde_json::{Value, json};

use super::failure::{Failure, Kind};
use super::http::{Asked, Http, encoded};
use super::output::{self, Format, Listing, plain};
use super::queue::{items, listing, text};

/// Characters of a value or a message in a table.
const GLANCE_CHARS: usize = 48;

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Count the open dead letters of each queue.
    #[command(alias = "ls")]
    List(List),
    /// Show dead letters: the record, where it came from, and why it was given up.
    Show(Show),
    /// Put records back into the queues that gave them up. No other group sees them again.
    Replay(Replay),
    /// Close dead letters without a replay.
    Purge(Change),
}

#[derive(Debug, Args)]
pub(crate) struct List {
    #[command(flatten)]
    asked: Asked,
}

#[derive(Debug, Args)]
struct Chosen {
    /// The dead-letter topic.
    topic: String,
    /// Only these dead letters, such as 0@17.
    #[arg(value_name = "PARTITION@OFFSET")]
    letters: Vec<String>,
    /// Only those that match a filter, such as 'header.region == "eu" && value.px > 100'.
    #[arg(long = "where", allow_hyphen_values = true, value_name = "FILTER")]
    filter: Option<String>,
    /// Only those that this group gave up.
    #[arg(long)]
    group: Option<String>,
    /// Only those that came from this topic.
    #[arg(long, value_name = "TOPIC")]
    source: Option<String>,
    /// Only those older than an age such as 7d, or a time such as 2026-11-20T10:00.
    #[arg(long, value_name = "AGE")]
    before: Option<String>,
    #[command(flatten)]
    asked: Asked,
}

#[derive(Debug, Args)]
pub(crate) struct Show {
    #[command(flatten)]
    chosen: Chosen,
    /// Also show those that were replayed or purged.
    #[arg(long)]
    closed: bool,
    /// Stop after this many.
    #[arg(short, long, default_value = "100")]
    number: usize,
}

#[derive(Debug, Args)]
pub(crate) struct Change {
    #[command(flatten)]
    chosen: Chosen,
    /// Carry out the plan without a question. Without this and without a terminal, it is only shown.
    #[arg(short, long)]
    yes: bool,
    /// Only show the plan.
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Replay {
    #[command(flatten)]
    change: Change,
    /// Append copies to this topic instead.
    #[arg(long, value_name = "TOPIC")]
    to: Option<String>,
    /// Append a copy of one dead letter with this file as its value.
    #[arg(long, value_name = "FILE", requires = "letters")]
    edit: Option<PathBuf>,
}

/// The sum of the answers to one change.
#[derive(Debug, Default)]
struct Outcome {
    /// Dead letters by queue and effect.
    steps: BTreeMap<(String, String), u64>,
    counts: BTreeMap<&'static str, u64>,
    until: Option<String>,
}

/// Runs the verb.
///
/// # Errors
/// The broker refuses it or cannot be reached, or a replay left dead letters open.
pub(crate) fn run(verb: &Verb) -> Result<(), Failure> {
    match verb {
        Verb::List(args) => list(&args.asked),
        Verb::Show(args) => show(args),
        Verb::Replay(args) => {
            let value = args.edit.as_ref().map(super::read).transpose()?;
            let value =
                value.map(|bytes| json!({ "type": "binary", "data": STANDARD.encode(bytes) }));
            args.change.run(
                "replay",
                json!({ "to": args.to, "value": value, "append": true }),
            )
        }
        Verb::Purge(change) => change.run("purge", json!({})),
    }
}

fn list(asked: &Asked) -> Result<(), Failure> {
    let mut answer = asked.open()?.get("v1/dead-letters")?;
    if matches!(asked.output, Format::Json | Format::Yaml) {
        return output::document(&answer["items"], asked.output);
    }
    for heap in answer["items"].as_array_mut().into_iter().flatten() {
        let reasons = heap["reasons"].as_object().into_iter().flatten();
        let reasons: Vec<String> = reasons
            .map(|(reason, count)| format!("{count} {reason}"))
            .collect();
        heap["reasons"] = json!(Some(reasons.join(", ")).filter(|text| !text.is_empty()));
        if heap["partial"] == true {
            heap["open"] = json!(format!("at least {}", heap["open"]));
        }
    }
    let columns = &[
        "topic", "source", "group", "open", "oldest", "reasons", "waiting",
    ];
    output::listing(&listing(items(&answer["items"]), columns), asked.output)
}

fn show(args: &Show) -> Result<(), Failure> {
    let (chosen, format) = (&args.chosen, args.chosen.asked.output);
    let (http, mut letters) = (chosen.asked.open()?, Vec::new());
    let mut cursor = Some(String::new());
    while let Some(from) = cursor.as_ref().filter(|_| letters.len() < args.number) {
        let max = (args.number - letters.len()).min(RECORDS_MAX);
        let answer = http.get(&format!(
            "{}&json=text&closed={}&max={max}{from}",
            chosen.path(""),
            args.closed
        ))?;
        letters.extend_from_slice(items(&answer["letters"]));
        cursor = next(&answer);
    }
    if letters.is_empty() && !chosen.letters.is_empty() {
        return Err(
            Failure::new(Kind::NotFound, "there is no such dead letter").fix(format!(
                "`rapidmq dlq show {}` lists the open ones",
                chosen.topic
            )),
        );
    }
    match format {
        Format::Json | Format::Yaml => output::document(&json!(letters), format)?,
        Format::Table if !chosen.letters.is_empty() => letters.iter().try_for_each(show_whole)?,
        Format::Table | Format::Name => {
            let columns = &[
                "letter",
                "time",
                "from",
                "group",
                "reason",
                "deliveries",
                "message",
                "value",
            ];
            let rows = letters.iter().map(row).collect();
            output::listing(&Listing { columns, rows }, format)?;
        }
    }
    if cursor.is_some() {
        output::remark("there may be more; --number shows them");
    }
    Ok(())
}

/// The parameter that continues after an answer.
fn next(answer: &Value) -> Option<String> {
    answer["next"]
        .as_str()
        .map(|next| format!("&cursor={next}"))
}

fn origin(letter: &Value) -> Value {
    let origin = &letter["origin"];
    let topic = origin["topic"].as_str();
    json!(topic.map(|topic| format!("{topic}/{}@{}", origin["partition"], origin["offset"])))
}

fn row(letter: &Value) -> Vec<Value> {
    let glance = |text: String| match text.char_indices().nth(GLANCE_CHARS) {
        Some((end, _)) => json!(format!("{}…", text.split_at(end).0)),
        None => json!(text),
    };
    let closed = if letter["open"] == false {
        ", closed"
    } else {
        ""
    };
    vec![
        letter["letter"].clone(),
        letter["timestamp"].clone(),
        origin(letter),
        letter["origin"]["group"].clone(),
        json!(format!("{}{closed}", plain(&letter["reason"]))),
        letter["deliveries"].clone(),
        glance(plain(&letter["message"])),
        glance(text(&letter["value"])),
    ]
}

fn show_whole(letter: &Value) -> Result<(), Failure> {
    let state = if letter["open"] == false {
        "closed"
    } else {
        "open"
    };
    let mut lines = vec![
        ("letter", format!("{}, {state}", plain(&letter["letter"]))),
        ("time", plain(&letter["timestamp"])),
        ("from", plain(&origin(letter))),
        ("group", plain(&letter["origin"]["group"])),
    ];
    lines.extend(
        ["reason", "deliveries", "message", "client"].map(|name| (name, plain(&letter[name]))),
    );
    lines.push(("key", text(&letter["key"])));
    for header in items(&letter["headers"]) {
        let name = plain(&header["name"]);
        if !name.starts_with("__dlq.errors.") && !name.starts_with("rmq-dlq-") && name != "rmq-id" {
            lines.push(("header", format!("{name}: {}", text(&header["value"]))));
        }
    }
    lines.push(("value", text(&letter["value"])));
    lines
        .iter()
        .try_for_each(|(name, value)| output::line(&format!("{name:<12}{value}")))?;
    output::line("")
}

impl Chosen {
    fn path(&self, action: &str) -> String {
        let letters = Some(self.letters.join(",")).filter(|all| !all.is_empty());
        let given = [
            ("filter", &self.filter),
            ("group", &self.group),
            ("source", &self.source),
            ("before", &self.before),
            ("letters", &letters),
        ];
        let pairs = given
            .iter()
            .filter_map(|(name, value)| Some(format!("{name}={}", encoded(value.as_ref()?))));
        format!(
            "v1/dead-letters/{}{action}?{}",
            encoded(&self.topic),
            pairs.collect::<Vec<_>>().join("&")
        )
    }
}

impl Change {
    fn run(&self, action: &str, mut body: Value) -> Result<(), Failure> {
        let (asked, path) = (&self.chosen.asked, self.chosen.path(&format!("/{action}")));
        let http = asked.open()?;
        let plan = Outcome::of(&http, (&format!("{path}&dry_run=true"), None), &body)?;
        let is_table = asked.output == Format::Table;
        if is_table {
            plan.show(asked.output)?;
        }
        let is_idle = plan
            .counts
            .iter()
            .all(|(name, count)| *name == "skipped" || *count == 0);
        if is_idle || !self.is_agreed(&plan)? {
            if !is_table {
                plan.show(asked.output)?;
            }
            output::remark(match (plan.steps.is_empty(), is_idle) {
                (true, _) => "no open dead letter matches",
                (false, true) => "nothing was changed",
                (false, false) => {
                    "nothing was changed; repeat the command with --yes to carry out the plan"
                }
            });
            return if self.yes { plan.verdict() } else { Ok(()) };
        }
        if asked.address().is_none() {
            http.chosen
                .confirm("closes dead letters", (&self.chosen.topic, self.yes))?;
        }
        // Other groups see a copy too, so none is made unless the plan has announced some.
        if let Some(append) = body.get_mut("append") {
            *append = json!(plan.counts.get("copied").is_some_and(|count| *count > 0));
        }
        let done = Outcome::of(&http, (&path, plan.until.clone()), &body)?;
        if !is_table || done.steps != plan.steps {
            done.show(asked.output)?;
        }
        output::remark(&format!("done: {}", done.summary()));
        done.verdict()
    }

    fn is_agreed(&self, plan: &Outcome) -> Result<bool, Failure> {
        if self.yes || self.dry_run || !io::stdin().is_terminal() {
            return Ok(self.yes);
        }
        output::remark(&format!("The plan: {}. Go on? [y/N]", plan.summary()));
        let mut typed = String::new();
        io::stdin().read_line(&mut typed)?;
        Ok(["y", "yes"].contains(&typed.trim().to_lowercase().as_str()))
    }
}

impl Outcome {
    /// Repeats a request until it has covered every dead letter up to one end.
    fn of(
        http: &Http,
        (path, until): (&str, Option<String>),
        body: &Value,
    ) -> Result<Self, Failure> {
        let mut all = Self {
            until,
            ..Self::default()
        };
        let mut cursor = Some(String::new());
        while let Some(from) = cursor {
            let until = all.until.as_ref().map(|until| format!("&until={until}"));
            let answer = http.post(&format!("{path}{from}{}", until.unwrap_or_default()), body)?;
            for step in items(&answer["plan"]) {
                let count = all
                    .steps
                    .entry((plain(&step["what"]), plain(&step["effect"])));
                *count.or_insert(0) += step["before"].as_u64().unwrap_or(0);
            }
            for name in ["put_back", "copied", "purged", "skipped"] {
                if let Some(count) = answer[name].as_u64() {
                    *all.counts.entry(name).or_insert(0) += count;
                }
            }
            all.until = answer["until"].as_str().map(str::to_owned);
            cursor = next(&answer);
        }
        Ok(all)
    }

    fn show(&self, format: Format) -> Result<(), Failure> {
        if self.steps.is_empty() && format == Format::Table {
            return Ok(());
        }
        let rows = self
            .steps
            .iter()
            .map(|((queue, effect), count)| vec![json!(queue), json!(count), json!(effect)]);
        let columns = &["queue", "letters", "effect"];
        output::listing(
            &Listing {
                columns,
                rows: rows.collect(),
            },
            format,
        )
    }

    /// `3 copied, 42 put back`.
    fn summary(&self) -> String {
        let some = self.counts.iter().filter(|(_, count)| **count > 0);
        let words: Vec<String> = some
            .map(|(name, count)| format!("{count} {}", name.replace('_', " ")))
            .collect();
        words.join(", ")
    }

    fn verdict(&self) -> Result<(), Failure> {
        match self.counts.get("skipped") {
            None | Some(0) => Ok(()),
            Some(count) => Err(Failure::new(
                Kind::Failed,
                format!("{count} dead letter(s) stay open"),
            )
            .why("the table gives the reason for each")
            .fix("remove the obstacle and replay again, or close them with `rapidmq dlq purge`")),
        }
    }
}
