//! Mail: a short conversation in SMTP.
//!
//! Owns: greeting, TLS if the server offers it, login, one message.
//! Never: sends a password without TLS.
//! Invariants: a line of the message that is a single dot is doubled, so that it does not end it.
//! Source: RFC 5321, RFC 3207 (STARTTLS), RFC 4954 (AUTH PLAIN).

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use rustls_platform_verifier::ConfigVerifierExt as _;

use super::sinks::Sink;

const PATIENCE: Duration = Duration::from_secs(10);
/// Port on which servers want TLS from the first byte on.
const TLS_AT_ONCE: u16 = 465;

/// A bidirectional byte stream.
trait Stream: Read + Write {}
impl<S: Read + Write> Stream for S {}

/// Sends one text.
pub(super) fn send(sink: &Sink, text: &str) -> Result<(), String> {
    let Sink::Mail {
        server,
        from,
        to,
        user,
        password,
    } = sink
    else {
        return Err("this is not a mail sink".to_owned());
    };
    let (host, port) = server.rsplit_once(':').unwrap_or((server, "587"));
    let port: u16 = port
        .parse()
        .map_err(|_| format!("`{server}` has no port"))?;
    let said = |error: std::io::Error| format!("{server}: {error}");
    let address = (host, port).to_socket_addrs().map_err(said)?.next();
    let address = address.ok_or_else(|| format!("{host} has no address"))?;
    let plain = TcpStream::connect_timeout(&address, PATIENCE).map_err(said)?;
    plain.set_read_timeout(Some(PATIENCE)).map_err(said)?;
    plain.set_write_timeout(Some(PATIENCE)).map_err(said)?;
    let (mut talk, is_safe) = open(host, port, plain)?;
    if !user.is_empty() {
        if !is_safe {
            return Err(format!(
                "{server} offers no TLS, and a password is never sent without it"
            ));
        }
        let login = STANDARD.encode(format!("\0{user}\0{password}"));
        talk.ask(&format!("AUTH PLAIN {login}"), 235)?;
    }
    talk.ask(&format!("MAIL FROM:<{}>", plain_line(from)), 250)?;
    for one in to {
        talk.ask(&format!("RCPT TO:<{}>", plain_line(one)), 250)?;
    }
    talk.ask("DATA", 354)?;
    let subject = plain_line(text.lines().next().unwrap_or("RapidMQ"));
    let lines = text.split(['\r', '\n']);
    let lines = lines.map(|line| match line.starts_with('.') {
        true => format!(".{line}"),
        false => line.to_owned(),
    });
    let body = lines.collect::<Vec<_>>().join("\r\n");
    let head = format!(
        "From: <{}>\r\nTo: {}\r\nSubject: {subject}\r\nMIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\n",
        plain_line(from),
        plain_line(&to.join(", "))
    );
    talk.ask(&format!("{head}\r\n{body}\r\n."), 250)?;
    talk.ask("QUIT", 221).ok();
    Ok(())
}

/// A line break in a name or subject would be another command.
fn plain_line(text: &str) -> String {
    text.chars().filter(|letter| !letter.is_control()).collect()
}

/// Greets the server, with TLS if it can.
fn open(host: &str, port: u16, plain: TcpStream) -> Result<(Talk, bool), String> {
    if port == TLS_AT_ONCE {
        let mut talk = Talk::new(wrap(host, plain)?);
        talk.read_reply(220)?;
        talk.ask("EHLO rapidmq", 250)?;
        return Ok((talk, true));
    }
    let second = plain.try_clone().map_err(|error| error.to_string())?;
    let mut talk = Talk::new(Box::new(plain));
    talk.read_reply(220)?;
    let offered = talk.ask("EHLO rapidmq", 250)?;
    if !offered.to_uppercase().contains("STARTTLS") {
        return Ok((talk, false));
    }
    talk.ask("STARTTLS", 220)?;
    let mut talk = Talk::new(wrap(host, second)?);
    talk.ask("EHLO rapidmq", 250)?;
    Ok((talk, true))
}

fn wrap(host: &str, plain: TcpStream) -> Result<Box<dyn Stream>, String> {
    let config = ClientConfig::with_platform_verifier().map_err(|error| error.to_string())?;
    let name = ServerName::try_from(host.to_owned()).map_err(|error| error.to_string())?;
    let client =
        ClientConnection::new(Arc::new(config), name).map_err(|error| error.to_string())?;
    Ok(Box::new(StreamOwned::new(client, plain)))
}

/// One side of the conversation.
struct Talk(BufReader<Box<dyn Stream>>);

impl Talk {
    fn new(stream: Box<dyn Stream>) -> Self {
        Self(BufReader::new(stream))
    }

    fn ask(&mut self, line: &str, expected: u16) -> Result<String, String> {
        let sent = self.0.get_mut().write_all(format!("{line}\r\n").as_bytes());
        sent.and_then(|()| self.0.get_mut().flush())
            .map_err(|error| error.to_string())?;
        self.read_reply(expected)
    }

    /// Reads an answer, which may have several lines: `250-…`, the last `250 …`.
    fn read_reply(&mut self, expected: u16) -> Result<String, String> {
        let mut answer = String::new();
        loop {
            let mut line = String::new();
            // No mail server sends longer lines.
            let read = self.0.by_ref().take(4_096).read_line(&mut line);
            if read.map_err(|error| error.to_string())? == 0 {
                return Err("the mail server closed the connection".to_owned());
            }
            answer.push_str(&line);
            if answer.len() > 65_536 {
                return Err("the mail server's reply is too long".to_owned());
            }
            if line.as_bytes().get(3) != Some(&b'-') {
                break;
            }
        }
        match answer.rsplit('\n').find(|line| !line.trim().is_empty()) {
            Some(last) if last.starts_with(&expected.to_string()) => Ok(answer),
            _ => Err(format!("the mail server says: {}", answer.trim())),
        }
    }
}
