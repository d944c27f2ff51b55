//! What only the process as a whole knows.
//!
//! Owns: [`Operator`]; [`Event`], a line of the broker's log as data; [`Setting`]; [`Finding`].
//! Never: knows how any of it is shown.
//! Invariants: nothing here waits for a data core or for whoever reads the log.
//! Source: docs/design/gateway.md#structure, docs/design/gateway.md#health-and-alerts.

use std::io;
use std::process::Child;

use crate::Secret;
use crate::login::CredentialChange;

/// How much an event matters. More severe is less.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// A human must look.
    Error,
    /// Something is not as it should be.
    Warn,
    /// What happened.
    Info,
    /// For whoever looks for a fault.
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

    /// As people write it.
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

    /// The level of that name, in whatever case.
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
    /// How much it matters.
    pub level: Level,
    /// Which part of the broker says it.
    pub part: &'static str,
    /// What happened.
    pub message: String,
    /// Details, in the order in which they were given.
    pub fields: Vec<(&'static str, EventValue)>,
}

/// A key of the broker's configuration that holds until the next start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// As in the configuration file.
    pub name: String,
    /// What it is; never a secret.
    pub value: String,
    /// `default`, `file`, `environment` or `flag`.
    pub source: &'static str,
    /// What it would be.
    pub default: &'static str,
    /// One sentence.
    pub about: &'static str,
}

/// What helps or hinders a broker on this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// What was looked at.
    pub check: &'static str,
    /// `ok`, `warning` or `blocking`.
    pub verdict: &'static str,
    /// What was found.
    pub found: String,
    /// What to do about it.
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

/// How results are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReportForm {
    /// `steps` and `summary`.
    Json,
    /// Every load in a line.
    Csv,
    /// A page that needs nothing else.
    Page,
}

/// What the process tells whoever looks after it.
pub trait Operator: Send + Sync {
    /// What was logged since the last call, oldest first; at most `model::limits::http::EVENTS_MAX`, the newest.
    fn take_events(&self) -> Vec<Event>;

    /// Keeps a text that outlives the process, in place of the one before. May wait for the device.
    ///
    /// # Errors
    /// It is not on the device; the one before holds.
    fn keep(&self, text: &str) -> io::Result<()>;

    /// What was kept last. May wait for the device.
    fn kept(&self) -> Option<String>;

    /// A secret that the operator put where only the broker reads it.
    ///
    /// # Errors
    /// There is none of that name; the text says where it is looked for.
    fn secret(&self, name: &str) -> Result<String, String>;

    /// Hashes a user's password, or a new random one, for every mechanism. Gives the password too. Takes a while.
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

    /// Starts a process that measures the broker at `address` and gives way to everything else. For each load it says a line
    /// on its standard output.
    ///
    /// # Errors
    /// The system gives no process; `Unsupported` if the process would need credentials.
    fn measure(&self, address: &str, arguments: &[String]) -> io::Result<Child>;

    /// What the lines of such a process say together; `price` is that of this machine.
    fn report(&self, lines: &[String], price: Option<f64>, form: ReportForm) -> String;

    /// The state of the listeners' protection.
    fn protection(&self) -> Protection;

    /// Log lines that nobody took and that were lost.
    fn lines_lost(&self) -> u64;
}
