//! The broker's log. Any thread queues lines, and one thread writes them to standard error.
//!
//! Owns: the form of log lines, the message of a panic, the flush before the process ends.
//! Never: blocks the caller, or ends the process because a line cannot be written; logs for client
//! verbs, which print their own output.
//! Invariants: text on a terminal, one JSON object per line elsewhere; lost lines are counted and
//! reported as soon as writing works again.
//! Source: docs/design/interface.md#first-start.

mod events;
mod lines;
mod standard_error;

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::{self, IsTerminal, Write};
use std::panic::PanicHookInfo;
use std::sync::OnceLock;
use std::time::Duration;

use api::Event;
use tracing::Dispatch;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::{Layer, SubscriberExt};

use events::Recorder;
use lines::Lines;
use standard_error::StandardError;

/// How long an exit waits for unwritten lines. The reader may be stalled.
const FLUSH_MAX: Duration = Duration::from_millis(500);

/// The default levels.
const LEVELS: LevelFilter = LevelFilter::INFO;

/// The default levels for `dev` on a terminal, where the banner replaces the startup lines.
const LEVELS_OF_DEV: LevelFilter = LevelFilter::WARN;

/// Variable that chooses levels, as `tracing` filters do.
const LEVELS_VARIABLE: &str = "RAPIDMQ_LOG";

static LOG: OnceLock<Lines> = OnceLock::new();
static EVENTS: OnceLock<Recorder> = OnceLock::new();

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Text,
    Json,
}

/// Whether the log goes to a terminal.
pub(crate) fn is_on_terminal() -> bool {
    io::stderr().is_terminal()
}

/// Starts the log of a broker. A second start in one process changes nothing.
///
/// # Errors
/// The thread cannot be spawned.
pub(crate) fn start() -> io::Result<()> {
    start_with(LEVELS)
}

/// As [`start`], for `dev`: on a terminal it logs only events that need attention.
///
/// # Errors
/// The thread cannot be spawned.
pub(crate) fn start_for_dev() -> io::Result<()> {
    start_with(match is_on_terminal() {
        true => LEVELS_OF_DEV,
        false => LEVELS,
    })
}

fn start_with(usual: LevelFilter) -> io::Result<()> {
    if LOG.get().is_some() {
        return Ok(());
    }
    let form = match is_on_terminal() {
        true => Form::Text,
        false => Form::Json,
    };
    let lines = Lines::start(StandardError, loss(form))?;
    let (written, misread) = levels(usual);
    // Readers of events over HTTP have not seen the banner.
    let (kept, _) = levels(LEVELS);
    let writer = lines.clone();
    let recorder = EVENTS.get_or_init(Recorder::default).clone();
    let log = dispatch(form, written, Some((recorder, kept)), move || {
        Handing(writer.clone())
    });
    if LOG.set(lines).is_err() || tracing::dispatcher::set_global_default(log).is_err() {
        return Ok(());
    }
    std::panic::set_hook(Box::new(report_panic));
    if let Some(why) = misread {
        tracing::warn!("{LEVELS_VARIABLE} is not understood, `{usual}` applies: {why}");
    }
    Ok(())
}

/// Writes `text` as it is, as a line of its own, if there is a log; `false` if there is none.
pub(crate) fn say(text: &str) -> bool {
    let Some(lines) = LOG.get() else {
        return false;
    };
    lines.push_line(format!("{text}\n").as_bytes());
    true
}

/// Waits briefly for queued lines to be written. Call it before the process ends.
pub(crate) fn flush() {
    if let Some(lines) = LOG.get() {
        lines.flush(FLUSH_MAX);
    }
}

/// The events logged since the last call.
pub(crate) fn take_events() -> Vec<Event> {
    EVENTS.get().map_or_else(Vec::new, Recorder::take_events)
}

/// The number of dropped lines.
pub(crate) fn lines_lost() -> u64 {
    LOG.get().map_or(0, Lines::lost)
}

/// The levels to log, and the reason if the requested ones were rejected.
fn levels(usual: LevelFilter) -> (Targets, Option<String>) {
    let chosen = std::env::var_os(LEVELS_VARIABLE).unwrap_or_default();
    let usual = Targets::new().with_default(usual);
    match chosen.to_str().map(str::parse) {
        Some(_) if chosen.is_empty() => (usual, None),
        Some(Ok(chosen)) => (chosen, None),
        Some(Err(error)) => (usual, Some(error.to_string())),
        None => (usual, Some("it is not UTF-8".to_owned())),
    }
}

fn dispatch<W>(
    form: Form,
    levels: Targets,
    recorder: Option<(Recorder, Targets)>,
    writer: W,
) -> Dispatch
where
    W: for<'w> MakeWriter<'w> + Send + Sync + 'static,
{
    let recorder = recorder.map(|(recorder, levels)| recorder.with_filter(levels));
    let log = tracing_subscriber::registry().with(recorder);
    let lines = tracing_subscriber::fmt::layer()
        .with_writer(writer)
        // Internal errors would be printed by a path that panics if standard error is closed.
        .log_internal_errors(false);
    match form {
        Form::Text => Dispatch::new(log.with(lines.with_target(false).with_filter(levels))),
        Form::Json => Dispatch::new(log.with(lines.json().with_filter(levels))),
    }
}

/// Formats the line that reports lost lines. It bypasses the queue.
fn loss(form: Form) -> impl Fn(u64) -> Vec<u8> + Send + 'static {
    let (sender, receiver) = crossbeam_channel::unbounded();
    let writer = move || Kept(sender.clone());
    let levels = Targets::new().with_default(LevelFilter::WARN);
    let aside = dispatch(form, levels, None, writer);
    move |lines| {
        tracing::dispatcher::with_default(&aside, || {
            tracing::warn!(
                lines,
                "log lines were lost: standard error did not take them"
            );
        });
        receiver.try_recv().unwrap_or_default()
    }
}

/// Reports a panic through the log, because a direct write to standard error could block for ever.
fn report_panic(info: &PanicHookInfo<'_>) {
    let thread = std::thread::current();
    let name = thread.name().unwrap_or("?");
    let place = info.location().map(ToString::to_string);
    let place = place.as_deref().unwrap_or("?");
    let what = info.payload_as_str().unwrap_or("no message");
    let trace = Backtrace::capture();
    let trace = (trace.status() == BacktraceStatus::Captured).then(|| trace.to_string());
    tracing::error!(trace, "thread '{name}' panicked at {place}: {what}");
    flush();
}

/// Sends an event to the writer thread.
struct Handing(Lines);

impl Write for Handing {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.0.push_line(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns a formatted event to the caller.
struct Kept(crossbeam_channel::Sender<Vec<u8>>);

impl Write for Kept {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        // The other end lives as long as this one.
        drop(self.0.send(line.to_vec()));
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
