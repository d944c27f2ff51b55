//! The faults of a game day, as the main thread carries them out.
//!
//! Owns: their beginning and end, and the restart after a kill.
//! Never: decides whether a fault is allowed; needs the gateway or another broker to end one.
//! Invariants: one fault runs at a time; an orderly stop begins without one.
//! Source: docs/game-day.md#faults, ADR-0048; execve(2).

use std::convert::Infallible;
use std::ffi::CString;
use std::fmt::Debug;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::fault::{Fault, Strike};
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender};
use rustix::process::{WaitOptions, wait};
use signal_hook::consts::{SIGHUP, SIGINT, SIGPIPE, SIGTERM};
use signal_hook::flag;

use super::notify::Supervisor;
use super::{Broker, ServeConfig};
use crate::clock;

/// The variable that tells the successor of a killed process how many milliseconds to stay down.
const DOWN_MS: &str = "GAME_DAY_DOWN_MS";

/// The variable that marks the successor of a killed process. It holds the process id, because children inherit it.
const SUCCESSOR: &str = "GAME_DAY_PID";

/// How often a broker that is down or starts again feeds the supervisor's watchdog.
const FEEDING: Duration = Duration::from_millis(250);

/// How long the HTTP thread waits for a check of the settings, which may hang on a pipe or on DNS.
const CHECK_WAIT_MAX: Duration = Duration::from_secs(1);

/// The flags and files that a broker's settings come from.
pub(crate) trait Sources: Debug + Send + Sync {
    /// Reads them as a start would, and returns what is wrong with them.
    fn find_mistake(&self) -> Option<String>;
}

/// The orders of the gateway, and the fault that they have led to.
#[derive(Debug)]
pub(super) struct Faults {
    pub(super) sender: Sender<Option<Strike>>,
    pub(super) orders: Receiver<Option<Strike>>,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    Idle,
    Announced(Instant, Strike),
    /// Dropping the sender ends a pause.
    Running(
        Instant,
        #[expect(dead_code, reason = "only its drop matters")] Sender<()>,
    ),
}

impl Faults {
    pub(super) fn new() -> Self {
        // The gateway sends at most two orders for each fault, and faults take turns.
        let (sender, orders) = crossbeam_channel::unbounded();
        Self {
            sender,
            orders,
            stage: Stage::Idle,
        }
    }

    /// Ends the present fault, and plans the next.
    pub(super) fn handle_order(&mut self, broker: &Broker, strike: Option<Strike>) {
        let next = strike.map_or(Stage::Idle, |one| {
            Stage::Announced(clock::now() + one.lead, one)
        });
        let was_running = matches!(self.stage, Stage::Running(..));
        self.stage = next;
        if was_running {
            broker.cores.lift();
            broker.control.lift();
            tracing::info!("game day: the fault has ended");
        }
    }

    pub(super) const fn poll_timeout(&self) -> Option<Instant> {
        match self.stage {
            Stage::Idle => None,
            Stage::Announced(at, _) | Stage::Running(at, _) => Some(at),
        }
    }

    pub(super) fn handle_timeout(&mut self, broker: &Broker) {
        match self.stage {
            Stage::Announced(_, strike) if strike.fault == Fault::Kill => {
                let Err(error) = replace_process(Some(strike.length));
                tracing::error!(%error, "game day: the broker cannot start its own program, so it was not killed");
                self.stage = Stage::Idle;
            }
            Stage::Announced(at, strike) => {
                let (lift, lifted) = crossbeam_channel::bounded(0);
                broker.cores.inflict(strike.fault, &lifted);
                broker.control.inflict(strike.fault, &lifted);
                self.stage = Stage::Running(at + strike.length, lift);
            }
            Stage::Idle | Stage::Running(..) => self.handle_order(broker, None),
        }
    }
}

/// Why the same command line would not start this broker again.
pub(super) fn restart_obstacle(config: &ServeConfig) -> Option<&'static str> {
    let streams = ["/dev/fd/", "/dev/stdin", "/proc/self/fd/"];
    let is_stream = |text: std::ffi::OsString| {
        let text = text.to_string_lossy();
        streams.iter().any(|stream| text.contains(stream))
    };
    if config.is_temporary {
        Some("its data directory is temporary; start it with --data-dir")
    } else if std::env::args_os().any(is_stream) {
        Some("its command line names a stream that can be read only once; use a file")
    } else {
        None
    }
}

/// Why the settings would not start this broker again. Files may have changed since its start.
pub(super) fn settings_obstacle(sources: Arc<dyn Sources>) -> Option<String> {
    let (sender, outcome) = crossbeam_channel::bounded(1);
    let thread = std::thread::Builder::new().name("rapidmq-check".to_owned());
    // Without the thread the channel closes, which refuses the kill too.
    drop(thread.spawn(move || sender.send(sources.find_mistake()).is_ok()));
    outcome
        .recv_timeout(CHECK_WAIT_MAX)
        .unwrap_or_else(|_| Some("its settings could not be read in time".to_owned()))
}

/// If this process succeeds a killed one, stays down for the rest of the fault and then starts the broker again.
pub(crate) fn stay_down() {
    if is_successor() {
        restore_name();
    }
    let down = std::env::var_os(DOWN_MS).and_then(|ms| ms.to_str()?.parse::<u32>().ok());
    let Some(down) = down else {
        return;
    };
    let until = clock::now() + Duration::from_millis(down.into());
    // A broker that is down has nothing to write, so a stop is immediate. SIGHUP never stops a broker.
    for signal in [SIGTERM, SIGINT] {
        drop(flag::register_conditional_shutdown(
            signal,
            0,
            Arc::new(true.into()),
        ));
    }
    drop(flag::register(SIGHUP, Arc::default()));
    let supervisor = Supervisor::from_environment();
    while let Some(left) = until.checked_duration_since(clock::now()) {
        supervisor.feed();
        clock::pause(left.min(FEEDING));
        // The children of the killed process end with their sockets.
        while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
    }
    // This only keeps the variable from later children. Without it the start goes on in this process.
    drop(replace_process(None));
}

/// After a kill, feeds the watchdog until the result is dropped. The supervisor saw no exit, so its timer runs during the recovery.
///
/// # Errors
/// The thread cannot be started.
pub(super) fn feed_during_start() -> std::io::Result<Option<Sender<()>>> {
    if !is_successor() {
        return Ok(None);
    }
    let supervisor = Supervisor::from_environment();
    let (starting, started) = crossbeam_channel::bounded::<()>(0);
    let thread = std::thread::Builder::new().name("rapidmq-feed".to_owned());
    thread.spawn(move || {
        supervisor.feed();
        while started.recv_timeout(FEEDING) == Err(RecvTimeoutError::Timeout) {
            supervisor.feed();
        }
    })?;
    Ok(Some(starting))
}

/// The kernel has named the process `exe`, after the link that it was started by.
fn restore_name() {
    let program = PathBuf::from(std::env::args_os().next().unwrap_or_default());
    if let Some(name) = program.file_name()
        && let Ok(name) = CString::new(name.as_bytes())
    {
        rustix::thread::set_name(&name).ok();
    }
}

fn is_successor() -> bool {
    let marked = std::env::var_os(SUCCESSOR).and_then(|pid| pid.to_str()?.parse::<u32>().ok());
    marked == Some(std::process::id())
}

/// Runs the same command line in this process. The kernel ends all other threads and closes files and sockets, as after SIGKILL.
fn replace_process(down: Option<Duration>) -> std::io::Result<Infallible> {
    // This is the running program even after an upgrade has replaced its file with one that may not start.
    let mut command = Command::new("/proc/self/exe");
    let mut arguments = std::env::args_os();
    command
        .arg0(arguments.next().unwrap_or_default())
        .args(arguments)
        .env(SUCCESSOR, std::process::id().to_string());
    match down {
        Some(down) => command.env(DOWN_MS, down.as_millis().to_string()),
        None => command.env_remove(DOWN_MS),
    };
    let error = command.exec();
    // The attempt has restored the default action of this signal, which would end the broker.
    drop(flag::register(SIGPIPE, Arc::default()));
    Err(error)
}
