//! Signal handling.
//!
//! Owns: the table of signals whose default would end the process, the thread that waits for them.
//! Never: runs code inside a signal handler beyond what the `signal-hook` package does.
//! Invariants: only a signal that asks for a stop leads to one, an orderly one; a second such signal ends the process at
//! once, also while it starts.
//! Source: docs/design/interface.md#conventions; signal(7); docs/operations.md#signals has the same table.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crossbeam_channel::{Receiver, Sender};
use signal_hook::consts::{
    SIGALRM, SIGHUP, SIGINT, SIGIO, SIGPROF, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGVTALRM,
    SIGXCPU, SIGXFSZ,
};
use signal_hook::flag;
use signal_hook::iterator::Signals;

use super::certificates::reload::Reloads;

/// Exit code after an impatient second signal: the stop was not orderly.
const IMPATIENT: i32 = 1;

/// Signals that ask for an orderly stop.
const STOPS: [(i32, &str); 3] = [
    (SIGTERM, "SIGTERM"),
    (SIGINT, "SIGINT"),
    (SIGXCPU, "SIGXCPU"),
];

/// Signals that do not stop the broker, each with a hint to log. SIGPIPE is ignored from the start.
const OTHERS: [(i32, &str, &str); 9] = [
    (
        SIGHUP,
        "SIGHUP",
        "the broker keeps running; it reloads its certificates, if any; other changes need a restart",
    ),
    (
        SIGQUIT,
        "SIGQUIT",
        "the broker keeps running; there is no thread dump, SIGABRT ends it with a core file",
    ),
    (SIGUSR1, "SIGUSR1", GOES_ON),
    (SIGUSR2, "SIGUSR2", GOES_ON),
    (SIGALRM, "SIGALRM", GOES_ON),
    (SIGVTALRM, "SIGVTALRM", GOES_ON),
    (SIGPROF, "SIGPROF", GOES_ON),
    (SIGIO, "SIGIO", GOES_ON),
    (
        SIGXFSZ,
        "SIGXFSZ",
        "a file may not grow further: raise the limit, `ulimit -f`",
    ),
];

const GOES_ON: &str = "the broker keeps running; this signal has no meaning here";

/// Signals that are caught from now on.
#[derive(Debug)]
pub(super) struct StopSignals {
    asked: Receiver<()>,
}

impl StopSignals {
    /// Catches the signals; before this they do what the system does by default.
    ///
    /// # Errors
    /// The system refuses, or has no thread for it.
    pub(super) fn catch(reloads: Reloads) -> io::Result<Self> {
        let is_stopping = Arc::new(AtomicBool::new(false));
        for (signal, _) in STOPS {
            flag::register_conditional_shutdown(signal, IMPATIENT, Arc::clone(&is_stopping))?;
        }
        let others = OTHERS.iter().map(|(signal, ..)| *signal);
        let signals = Signals::new(STOPS.iter().map(|(signal, _)| *signal).chain(others))?;
        let (ask, asked) = crossbeam_channel::unbounded();
        std::thread::Builder::new()
            .name("rapidmq-signals".to_owned())
            .spawn(move || listen(signals, &is_stopping, &ask, &reloads))?;
        Ok(Self { asked })
    }

    /// Has a message once a signal has asked for a stop.
    pub(super) fn asked(&self) -> &Receiver<()> {
        &self.asked
    }
}

fn listen(mut signals: Signals, is_stopping: &AtomicBool, ask: &Sender<()>, reloads: &Reloads) {
    for signal in signals.forever() {
        if let Some((_, name)) = STOPS.iter().find(|(stop, _)| *stop == signal) {
            is_stopping.store(true, Ordering::SeqCst);
            tracing::info!(
                signal = name,
                "asked to stop; a second signal ends it at once"
            );
            // The receiver is gone if the start has failed meanwhile.
            ask.send(()).ok();
        } else if let Some((_, name, what)) = OTHERS.iter().find(|(other, ..)| *other == signal) {
            tracing::info!(signal = name, "{what}");
            if signal == SIGHUP {
                reloads.request();
            }
        }
    }
}
