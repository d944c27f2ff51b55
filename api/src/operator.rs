//! Process-wide state for operators.
//!
//! Owns: [`Operator`]; [`Event`], a line of the broker's log as data; [`Setting`]; [`Finding`].
//! Never: knows how any of it is shown.
//! Invariants: nothing here waits for a data core or for the log's reader.
//! Source: docs/design/gateway.md#structure, docs/design/gateway.md#health-and-alerts.

use std::io;
use std::os::fd::OwnedFd;
use std::process::Child;

use crate::Secret;
use crate::fault::Strike;
use crate::login::CredentialChange;

/// The severity of an event. More severe levels sort first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// A human must look.
    Error,
    /// An abnormal condition.
    Warn,
    /// Normal operation.
    Info,
    /// Details for debugging.
    Debug,
    /// Everything.
    Trace,
}

impl Level {
    /// Every level, the most severe first.
    pub const ALL: [Self; 5] = [
        Self::Error,
        Self::Warn,
        Self::Info,
        Self::Debug,
        Self::Trace,
    ];

    /// The level's name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Warn => "warn",
            Self::Info => "info",
            Self::Debug => "debug",
            Self::Trace => "trace",
        }
    }

    /// Parses a level name, ignoring case.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        let mut all = Self::ALL.into_iter();
        all.find(|level| level.name().eq_ignore_ascii_case(name))
    }
}

/// Value of a field of an event.
#[derive(Clone, Debug, PartialEq)]
pub enum EventValue {
    /// A whole number.
    Number(i128),
    /// Another number.
    Float(f64),
    /// Yes or no.
    Switch(bool),
    /// Anything else.
    Text(String),
}

/// One line of the log.
#[derive(Clone, Debug, PartialEq)]
pub struct Event {
    /// When, milliseconds since 1970.
    pub time_ms: u64,
    /// The severity.
    pub level: Level,
    /// The component that logged it.
    pub part: &'static str,
    /// The message.
    pub message: String,
    /// Details, in the order in which they were given.
    pub fields: Vec<(&'static str, EventValue)>,
}

/// A key of the broker's configuration that holds until the next start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// As in the configuration file.
    pub name: String,
    /// The current value; never a secret.
    pub value: String,
    /// `default`, `file`, `environment` or `flag`.
    pub source: &'static str,
    /// The default value.
    pub default: &'static str,
    /// One sentence.
    pub about: &'static str,
}

/// The result of one check of the machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The name of the check.
    pub check: &'static str,
    /// `ok`, `warning` or `blocking`.
    pub verdict: &'static str,
    /// The observation.
    pub found: String,
    /// The suggested fix.
    pub fix: String,
}

/// The state of the listeners' protection.
#[derive(Clone, Copy, Debug)]
pub struct Protection {
    /// Kafka listeners that other machines reach without TLS or without a login.
    pub insecure_listeners: usize,
    /// When the broker's certificate expires, seconds since 1970; 0 without TLS.
    pub certificate_expiry_s: u64,
    /// Whether the last reload of the certificates was refused.
    pub has_reload_failed: bool,
}

/// The format of a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReportForm {
    /// `steps` and `summary`.
    Json,
    /// Every load in a line.
    Csv,
    /// A self-contained HTML page.
    Page,
}

/// The process's interface for operator tools.
pub trait Operator: Send + Sync {
    /// The events logged since the last call, oldest first; at most
    /// `model::limits::http::EVENTS_MAX`, the newest.
    fn take_events(&self) -> Vec<Event>;

    /// Persists a text, replacing the previous one. May block on the disk.
    ///
    /// # Errors
    /// The write failed; the previous text remains.
    fn keep(&self, text: &str) -> io::Result<()>;

    /// The last persisted text. May block on the disk.
    fn kept(&self) -> Option<String>;

    /// Replaces the definitions of the mirrors, which only the broker's user may read. May wait for the device.
    ///
    /// # Errors
    /// The text is not durable.
    fn store_mirrors(&self, text: &str) -> io::Result<()>;

    /// The definitions of the mirrors; `None` if there never were any.
    ///
    /// # Errors
    /// The file exists and cannot be read.
    fn stored_mirrors(&self) -> io::Result<Option<String>>;

    /// Starts a process that reads the source of a mirror and answers on this socket.
    ///
    /// # Errors
    /// The system cannot start a process.
    fn start_mirror_reader(&self, socket: OwnedFd) -> io::Result<Child>;

    /// Reads a secret that the operator stored for the broker.
    ///
    /// # Errors
    /// The secret does not exist; the message says where it is expected.
    fn secret(&self, name: &str) -> Result<String, String>;

    /// Hashes a user's password, or a new random one, for every mechanism. Also returns the
    /// password. Slow.
    ///
    /// # Errors
    /// The system gives no random bytes.
    fn credentials(
        &self,
        user: &str,
        password: Option<String>,
    ) -> io::Result<(Secret, Vec<CredentialChange>)>;

    /// Looks at the machine; takes a while.
    fn diagnose(&self) -> Vec<Finding>;

    /// Every key that the broker was started with.
    fn settings(&self) -> Vec<Setting>;

    /// Starts a low-priority process that benchmarks the broker at `address`. It prints one line
    /// per workload.
    ///
    /// # Errors
    /// The process cannot be spawned; `Unsupported` if the process would need credentials.
    fn measure(&self, address: &str, arguments: &[String]) -> io::Result<Child>;

    /// Builds a report from the benchmark's output. `price` is the price of this machine.
    fn report(&self, lines: &[String], price: Option<f64>, form: ReportForm) -> String;

    /// Inflicts a fault on this process, in place of any earlier one. `None` only ends that one.
    fn inflict(&self, strike: Option<Strike>);

    /// Why this process could not start itself again after a kill. It reads files, and may block for a second.
    fn restart_obstacle(&self) -> Option<String>;

    /// The state of the listeners' protection.
    fn protection(&self) -> Protection;

    /// Log lines dropped because the output was not read.
    fn lines_lost(&self) -> u64;
}
