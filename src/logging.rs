//! The broker's own log: whoever has something to say hands it over, one thread writes it to standard error.
//!
//! Owns: the form of log lines, the message of a panic, the flush before the process ends.
//! Never: makes whoever logs wait, or ends the process because a line cannot be written; logs a client verb: those say
//! what they have to say themselves.
//! Invariants: text on a terminal, one JSON object a line elsewhere; lines that were lost are counted, and the count is
//! said as soon as something can be said.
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

/// How long the end of the process waits for lines that are not written yet: nobody may be reading them.
const FLUSH_MAX: Duration = Duration::from_millis(500);

/// Levels if nobody chooses.
const LEVELS: LevelFilter = LevelFilter::INFO;

/// The same for a developer at a terminal, who was told in other words that the broker serves.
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

/// Whether somebody may be reading along.
pub(crate) fn is_on_terminal() -> bool {
    io::stderr().is_terminal()
}

/// Starts the log of a broker. A second start in one process changes nothing.
///
/// # Errors
/// There is no thread for it.
pub(crate) fn start() -> io::Result<()> {
    start_with(LEVELS)
}

/// As [`start`], for `dev`: on a terminal it says only what needs attention.
///
/// # Errors
/// There is no thread for it.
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
    // Who looks at events over HTTP was not told in other words.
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
        tracing::warn!("{LEVELS_VARIABLE} is not understood, `{usual}` holds: {why}");
    }
    Ok(())
}

/// Writes `text` as it is, as a line of its own, if there is a log; `false` if there is none.
pub(crate) fn say(text: &str) -> bool {
    let Some(lines) = LOG.get() else {
        return false;
    };
    lines.take(format!("{text}\n").as_bytes());
    true
}

/// Waits until what was logged is written, for a moment at most. To be called before the process ends.
pub(crate) fn flush() {
    if let Some(lines) = LOG.get() {
        lines.flush(FLUSH_MAX);
    }
}

/// What was logged since the last call, as data.
pub(crate) fn take_events() -> Vec<Event> {
    EVENTS.get().map_or_else(Vec::new, Recorder::take)
}

/// Lines that nobody will read.
pub(crate) fn lines_lost() -> u64 {
    LOG.get().map_or(0, Lines::lost)
}

/// The levels to log, and why they are not those that were asked for.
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
        // They would go to standard error by a way that panics if it is gone.
        .log_internal_errors(false);
    match form {
        Form::Text => Dispatch::new(log.with(lines.with_target(false).with_filter(levels))),
        Form::Json => Dispatch::new(log.with(lines.json().with_filter(levels))),
    }
}

/// Words the line that says how many were lost. It looks like any other but does not wait behind them.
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

/// As the ordinary message, but as a line of the log: writing to standard error here could take forever.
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

/// Hands an event over to the thread that writes.
struct Handing(Lines);

impl Write for Handing {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.0.take(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Gives an event back to whoever made it.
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
