//! Notifications to systemd.
//!
//! Owns: the messages `READY=1`, `STOPPING=1` and `WATCHDOG=1`, and when they are sent.
//! Never: fails; without a supervisor it does nothing.
//! Invariants: a broker that serves feeds the watchdog only while no core is stuck.
//! Source: sd_notify(3), sd_watchdog_enabled(3).

use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

/// The process's supervisor.
#[derive(Debug, Default)]
pub(super) struct Supervisor {
    socket: Option<(UnixDatagram, SocketAddr)>,
    patience: Option<Duration>,
}

impl Supervisor {
    /// Finds the supervisor from the environment.
    pub(super) fn from_environment() -> Self {
        let Some(name) = std::env::var_os("NOTIFY_SOCKET") else {
            return Self::default();
        };
        match open(&name) {
            Ok(socket) => Self {
                socket: Some(socket),
                patience: patience(),
            },
            Err(error) => {
                tracing::warn!(%error, socket = ?name, "systemd cannot be told that the broker serves");
                Self::default()
            }
        }
    }

    /// How often [`Self::feed`] should be called: twice in the time after which systemd would act.
    pub(super) fn feeding_interval(&self) -> Option<Duration> {
        self.patience.map(|patience| patience / 2)
    }

    /// Every core serves.
    pub(super) fn ready(&self) {
        self.send_message("READY=1");
    }

    /// An orderly stop begins.
    pub(super) fn stopping(&self) {
        self.send_message("STOPPING=1");
    }

    /// Feeds the watchdog.
    pub(super) fn feed(&self) {
        self.send_message("WATCHDOG=1");
    }

    fn send_message(&self, message: &str) {
        let Some((socket, to)) = &self.socket else {
            return;
        };
        if let Err(error) = socket.send_to_addr(message.as_bytes(), to) {
            tracing::debug!(%error, message, "systemd did not accept a message");
        }
    }
}

fn open(name: &OsStr) -> io::Result<(UnixDatagram, SocketAddr)> {
    let address = match name.as_bytes().split_first() {
        Some((b'@', name)) => SocketAddr::from_abstract_name(name)?,
        _ => SocketAddr::from_pathname(name)?,
    };
    let socket = UnixDatagram::unbound()?;
    // A supervisor that does not listen must not hold the broker up.
    socket.set_nonblocking(true)?;
    Ok((socket, address))
}

/// The systemd watchdog timeout; `None` if it is off or meant for another process.
fn patience() -> Option<Duration> {
    let number = |name| std::env::var_os(name)?.to_str()?.parse::<u64>().ok();
    let is_other = number("WATCHDOG_PID").is_some_and(|pid| pid != u64::from(std::process::id()));
    let micros = number("WATCHDOG_USEC").filter(|micros| *micros > 0 && !is_other)?;
    Some(Duration::from_micros(micros))
}
