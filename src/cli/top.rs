//! `rapidmq top`: a broker at a glance, once a second.
//!
//! Owns: the picture.
//! Never: asks the broker more often than it draws.
//! Invariants: the terminal is as it was when the verb ends.
//! Source: docs/design/gateway.md#structure.

pub(super) mod shown;

use std::time::Duration;

use clap::Args;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyModifiers};
use ratatui::layout::{Constraint, Layout};
use ratatui::style::Stylize;
use ratatui::widgets::{Block, Paragraph, Row, Sparkline, Table};
use ratatui::{DefaultTerminal, Frame};
use serde_json::Value;

use super::failure::{Failure, Kind};
use super::http::{Asked, Http};
use super::output;
pub(super) use shown::{bytes, count, seconds};

#[derive(Debug, Args)]
pub(crate) struct Top {
    /// Print once and end.
    #[arg(long)]
    once: bool,
    #[command(flatten)]
    asked: Asked,
}

/// The data for one frame.
struct Seen {
    cluster: Value,
    history: Value,
    topics: Value,
    groups: Value,
}

const SERIES: [&str; 5] = [
    "records_in_per_second",
    "bytes_in_per_second",
    "bytes_out_per_second",
    "append_p99_seconds",
    "memory_bytes",
];

impl Seen {
    fn ask(http: &Http) -> Result<Self, Failure> {
        let series: Vec<String> = SERIES.iter().map(|name| format!("series={name}")).collect();
        Ok(Self {
            cluster: http.get("v1/cluster")?,
            history: http.get(&format!("v1/history?from=-2m&{}", series.join("&")))?,
            topics: http.get("v1/topics?sort=-bytes_in_per_second&limit=50")?,
            groups: http.get("v1/groups?sort=-lag_records&limit=50")?,
        })
    }

    fn values(&self, name: &str) -> Vec<f64> {
        let values = self.history["series"][name].as_array();
        let values = values.into_iter().flatten();
        values.map(|value| value.as_f64().unwrap_or(0.0)).collect()
    }

    /// The newest value that is known.
    fn newest(&self, name: &str) -> Option<f64> {
        let values = self.history["series"][name].as_array()?;
        values.iter().rev().take(12).find_map(Value::as_f64)
    }

    fn facts(&self) -> String {
        let shown =
            |name, show: fn(f64) -> String| self.newest(name).map_or_else(|| "-".to_owned(), show);
        format!(
            "in {} records/s, {}/s   out {}/s   append p99 {}   memory {}   alerts {}",
            shown("records_in_per_second", count),
            shown("bytes_in_per_second", bytes),
            shown("bytes_out_per_second", bytes),
            shown("append_p99_seconds", seconds),
            shown("memory_bytes", bytes),
            self.cluster["alerts"],
        )
    }
}

/// Runs the verb.
///
/// # Errors
/// The broker cannot be reached, or there is no terminal.
pub(crate) fn run(args: &Top) -> Result<(), Failure> {
    let http = args.asked.open()?;
    let first = Seen::ask(&http)?;
    if args.once {
        return print(&first);
    }
    let mut terminal = ratatui::try_init().map_err(|error| {
        Failure::new(Kind::Usage, "there is no terminal to draw in")
            .why(error.to_string())
            .fix("rapidmq top --once prints the same as text")
    })?;
    let ended = watch(&mut terminal, &http, first);
    ratatui::restore();
    ended
}

fn print(seen: &Seen) -> Result<(), Failure> {
    output::line(&seen.facts())?;
    for row in topic_rows(seen).into_iter().chain(group_rows(seen)) {
        output::line(&row.join("  "))?;
    }
    Ok(())
}

fn watch(terminal: &mut DefaultTerminal, http: &Http, mut seen: Seen) -> Result<(), Failure> {
    let mut trouble = None;
    loop {
        terminal.draw(|frame| draw(frame, (&seen, http), trouble.as_deref()))?;
        if event::poll(Duration::from_secs(1))? && is_end(&event::read()?) {
            return Ok(());
        }
        match Seen::ask(http) {
            Ok(news) => (seen, trouble) = (news, None),
            // The broker may come back, so keep the old values.
            Err(failure) => trouble = Some(failure.to_string()),
        }
    }
}

/// `q`, Escape and Ctrl-C.
pub(super) fn is_end(event: &Event) -> bool {
    let Event::Key(key) = event else {
        return false;
    };
    let is_break = key.modifiers.contains(KeyModifiers::CONTROL) && key.code == KeyCode::Char('c');
    is_break || matches!(key.code, KeyCode::Char('q') | KeyCode::Esc)
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| "-".to_owned(), str::to_owned)
}

fn rate(value: &Value, show: fn(f64) -> String) -> String {
    value.as_f64().map_or_else(|| "-".to_owned(), show)
}

fn topic_rows(seen: &Seen) -> Vec<Vec<String>> {
    let items = seen.topics["items"].as_array().into_iter().flatten();
    let rows = items.map(|topic| {
        vec![
            text(&topic["name"]),
            rate(&topic["records_in_per_second"], count),
            rate(&topic["bytes_in_per_second"], bytes),
            rate(&topic["bytes_out_per_second"], bytes),
            rate(&topic["size_bytes"], bytes),
        ]
    });
    rows.collect()
}

fn group_rows(seen: &Seen) -> Vec<Vec<String>> {
    let items = seen.groups["items"].as_array().into_iter().flatten();
    let rows = items.map(|group| {
        vec![
            text(&group["name"]),
            text(&group["state"]),
            rate(&group["lag_records"], count),
            rate(&group["lag_seconds"], seconds),
            text(&group["trend"]),
        ]
    });
    rows.collect()
}

fn table<'t>(title: &'t str, names: [&'t str; 5], rows: Vec<Vec<String>>) -> Table<'t> {
    let widths = [
        Constraint::Fill(3),
        Constraint::Fill(1),
        Constraint::Fill(1),
        Constraint::Fill(1),
        Constraint::Fill(2),
    ];
    Table::new(rows.into_iter().map(Row::new), widths)
        .header(Row::new(names).dim())
        .block(Block::bordered().title(title))
}

fn draw(frame: &mut Frame<'_>, (seen, http): (&Seen, &Http), trouble: Option<&str>) {
    let heights = [
        Constraint::Length(2),
        Constraint::Length(6),
        Constraint::Fill(1),
        Constraint::Fill(1),
        Constraint::Length(1),
    ];
    let [head, lines, topics, groups, foot] = Layout::vertical(heights).areas(frame.area());
    let name = format!(
        "{}  {}",
        text(&seen.cluster["name"]),
        text(&seen.cluster["kafka"])
    );
    frame.render_widget(
        Paragraph::new(vec![name.bold().into(), seen.facts().into()]),
        head,
    );
    let halves = Layout::horizontal([Constraint::Fill(1), Constraint::Fill(1)]).areas::<2>(lines);
    for (area, (title, series, factor)) in halves.into_iter().zip([
        ("bytes in", "bytes_in_per_second", 1.0),
        ("append p99", "append_p99_seconds", 1e6),
    ]) {
        let values = seen.values(series);
        let room = usize::from(area.width.saturating_sub(2));
        let newest = values
            .get(values.len().saturating_sub(room)..)
            .unwrap_or_default();
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "heights of a picture, never below 0"
        )]
        let heights: Vec<u64> = newest
            .iter()
            .map(|value| (value * factor).max(0.0) as u64)
            .collect();
        frame.render_widget(
            Sparkline::default()
                .data(&heights)
                .block(Block::bordered().title(title)),
            area,
        );
    }
    let names = ["topic", "records/s", "in/s", "out/s", "size"];
    frame.render_widget(table("busiest topics", names, topic_rows(seen)), topics);
    let names = ["group", "state", "behind", "time", "trend"];
    frame.render_widget(table("groups", names, group_rows(seen)), groups);
    let foot_text = trouble.map_or_else(
        || format!("q ends. The console has more: {}", http.chosen.context.http),
        |trouble| trouble.replace('\n', " "),
    );
    frame.render_widget(Paragraph::new(foot_text.dim()), foot);
}
