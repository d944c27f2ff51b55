//! The banner that a broker prints on a terminal.
//!
//! Owns: the words, and the commands to copy.
//! Never: states anything untrue: new users rely on it.
//! Invariants: at most twelve lines of 80 columns, unless a path is very long.
//! Source: none; it is what a first start has to tell.

use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;

use shards::disk::ballast::is_in_memory;

use crate::boot::Serving;
use crate::boot::listeners::{Bound, Listener, Login};

/// The default address of client verbs.
const USUAL: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9092);

pub(super) struct Welcome<'a> {
    /// Where the data are.
    pub(super) data: &'a Path,
    /// Whether the data is deleted on exit.
    pub(super) is_temporary: bool,
    /// Whether topics acknowledge from memory by default.
    pub(super) acknowledges_from_memory: bool,
    /// Whether the HTTP port speaks TLS.
    pub(super) has_https: bool,
    /// The protection that it lacks, if other machines can reach it.
    pub(super) http_lack: Option<&'static str>,
    /// The file with the first user's password, if clients must log in.
    pub(super) password: Option<&'a Path>,
}

impl Welcome<'_> {
    pub(super) fn text(&self, serving: &Serving) -> String {
        let Serving {
            kafka, advertised, ..
        } = serving;
        let http = match serving.http {
            // On loopback plain HTTP is safe, and spares the warning about a certificate for development.
            Some(http) if self.has_https && !http.ip().is_loopback() => format!("https://{http}"),
            Some(http) => format!("http://{http}"),
            None => "off".to_owned(),
        } + &self
            .http_lack
            .map_or_else(String::new, |lack| format!(" (INSECURE: {lack})"));
        let own = own_address(*kafka);
        let at = match own == USUAL {
            true => String::new(),
            false => format!(" -b {own}"),
        } + &self.credentials(&serving.listeners[0].listener);
        let lines = [
            format!(
                "RapidMQ {} serves Kafka clients until Ctrl-C (I/O driver: {})",
                env!("CARGO_PKG_VERSION"),
                serving.driver.name()
            ),
            format!("listens on   {kafka}"),
            format!("clients use  {advertised}"),
            format!("             because {}", advertised.reason()),
            format!("in a browser {http}"),
            format!("data         {}{}", self.data.display(), self.fate()),
            format!("durability   {}", self.durability()),
            format!("security     {}", security(&serving.listeners)),
            "try in a second terminal:".to_owned(),
            format!("  {} produce hello 'it works'{at}", program()),
            format!("  {} consume hello -o start -n 1{at}", program()),
        ];
        lines.join("\n")
    }

    /// The flags that a client verb needs to connect.
    fn credentials(&self, listener: &Listener) -> String {
        let files = match (listener.has_tls, listener.login.has_certificate()) {
            (true, true) => " --authority FILE --identity FILE",
            (true, false) => " --authority FILE",
            (false, _) => "",
        };
        let password = self.password.filter(|_| listener.login.has_sasl());
        let login = password.map_or_else(String::new, |password| {
            // The file is removed when the password is changed.
            match password.exists() {
                true => format!(" --as admin --password-file '{}'", password.display()),
                false => " --as admin --password-file FILE".to_owned(),
            }
        });
        format!("{files}{login}")
    }

    fn fate(&self) -> &'static str {
        match self.is_temporary {
            true => " until it ends; --data-dir DIR keeps them",
            false => "",
        }
    }

    fn durability(&self) -> &'static str {
        // The broker does not ask, and so cannot know more than the file system says.
        match is_in_memory(self.data) {
            Ok(true) => "none: this directory is in memory; --data-dir DIR on a disk",
            _ if self.acknowledges_from_memory => {
                "memory: a crash loses the latest acknowledged records"
            }
            Ok(false) | Err(_) => "a record is on the disk before it is acknowledged",
        }
    }
}

/// The protection of the first listener, unless some listener is unprotected.
fn security(listeners: &[Bound]) -> String {
    if let Some(lack) = listeners.iter().find_map(|bound| bound.listener.lack()) {
        return format!("INSECURE: {lack}, and other machines can connect");
    }
    let first = &listeners[0].listener;
    let text = match (first.has_tls, first.login) {
        (true, Login::None) => "TLS, no logins; only this machine can connect",
        (true, _) => "TLS and logins",
        (false, Login::None) => "no TLS, no logins; only this machine can connect",
        (false, _) => "logins, no TLS; only this machine can connect",
    };
    text.to_owned()
}

/// Where a client on this machine connects to.
fn own_address(kafka: SocketAddr) -> SocketAddr {
    let ip = match kafka.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(ip) if ip.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    SocketAddr::new(ip, kafka.port())
}

/// The command that runs this program from any folder.
pub(super) fn program() -> String {
    let called = std::env::args_os().next();
    let called = called.unwrap_or_else(|| OsString::from("rapidmq"));
    let path = match Path::new(&called).components().count() {
        // It was found through PATH, so the bare name works.
        0 | 1 => Path::new(&called).to_owned(),
        _ => std::path::absolute(&called).unwrap_or_else(|_| called.into()),
    };
    quoted(&path.to_string_lossy())
}

/// Quotes `word` for a shell.
pub(super) fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "/._-+@%:,".contains(c);
    match word.chars().all(is_plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}
