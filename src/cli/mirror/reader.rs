//! The process that reads the source of a mirror.
//!
//! Owns: the connections to the source, and the socket to the broker, which is its standard input.
//! Never: changes anything at the source; retries, because the broker decides when.
//! Invariants: it ends when the broker closes the socket or dies.
//! Source: ADR-0031.

use std::collections::BTreeMap;
use std::io::{self, Read as _, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use api::login::Mechanism;
use bytes::Bytes;
use gateway::mirror_protocol::{self as protocol, Definition, Request};
use kafka_wire_core::Uuid;
use model::limits::mirror::SOURCE_TIME_MAX;
use regex_lite::Regex;
use serde_json::{Value, json};

use crate::cli::client::{Access, Cluster, Creates, Login};
use crate::cli::failure::{Failure, Kind};

/// A Kafka cluster that is mirrored.
pub(super) struct Source {
    bootstrap: String,
    access: Access,
    pub(super) patterns: Vec<Regex>,
    cluster: Option<Cluster>,
    /// The brokers in the last metadata.
    pub(super) brokers: Vec<i32>,
    /// The matching topics in the last metadata, with their ids and the leader of each partition.
    pub(super) topics: BTreeMap<String, (Uuid, Vec<i32>)>,
}

/// Answers the broker's requests.
pub(super) fn run() -> Result<(), Failure> {
    crate::secrets::hide()?;
    let mut socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let mut source = None;
    loop {
        let mut header = [0; 8];
        socket.read_exact(&mut header)?;
        let mut request = vec![0; protocol::lengths(header)?.0];
        socket.read_exact(&mut request)?;
        let mut batches = Vec::new();
        let answer = match (
            serde_json::from_slice(&request).map_err(io::Error::from)?,
            &mut source,
        ) {
            (Request::Open(definition), source) => Source::new(*definition).map(|new| {
                *source = Some(new);
                Value::Null
            }),
            (request, Some(source)) => source.answer(&request, &mut batches).map_err(|failure| {
                // An answer may still be on its way.
                source.cluster = None;
                reason(&failure)
            }),
            (_, None) => Err("no source is open".to_owned()),
        };
        socket.write_all(&protocol::frame(
            &answer,
            batches.iter().map(Bytes::len).sum(),
        )?)?;
        batches
            .iter()
            .try_for_each(|bytes| socket.write_all(bytes))?;
    }
}

impl Source {
    fn new(definition: Definition) -> Result<Self, String> {
        let bootstrap = definition
            .from
            .strip_prefix("kafka://")
            .filter(|list| list.split(',').all(is_address));
        let bootstrap = bootstrap
            .ok_or("write the source as kafka://HOST:PORT[,HOST:PORT], without credentials")?
            .to_owned();
        let patterns = definition.topics.iter().map(|pattern| {
            let whole = Regex::new(pattern).and_then(|_| Regex::new(&format!("^(?:{pattern})$")));
            whole.map_err(|error| {
                format!("`{pattern}` is not a regular expression such as `orders.*`: {error}")
            })
        });
        let patterns = patterns.collect::<Result<_, _>>()?;
        let mechanism = definition
            .mechanism
            .as_deref()
            .map_or(Some(Mechanism::ScramSha512), Mechanism::find);
        let mechanism = mechanism
            .filter(|one| *one != Mechanism::OAuthBearer)
            .ok_or("the mechanism must be SCRAM-SHA-512, SCRAM-SHA-256 or PLAIN")?;
        let tls = definition.tls_config()?;
        let login = match (definition.user, definition.password) {
            (Some(user), Some(password)) => Some(Arc::new(Login {
                user,
                password,
                mechanism,
            })),
            (None, None) => None,
            _ => return Err("give both a user and a password, or neither".to_owned()),
        };
        let access = Access {
            client_id: "rapidmq-mirror",
            timeout: SOURCE_TIME_MAX,
            tls,
            login,
        };
        Ok(Self {
            bootstrap,
            access,
            patterns,
            cluster: None,
            brokers: Vec::new(),
            topics: BTreeMap::new(),
        })
    }

    fn answer(&mut self, request: &Request, batches: &mut Vec<Bytes>) -> Result<Value, Failure> {
        Ok(match request {
            Request::Open(_) => {
                return Err(Failure::new(Kind::Failed, "the source is already open"));
            }
            Request::Topics => json!(self.describe_topics()?),
            Request::Configs => json!(self.describe_configs()?),
            Request::Fetch(fetch) => json!(self.fetch(fetch, batches)?),
            Request::Groups => json!(self.describe_groups()?),
            Request::Rights => json!(self.describe_rights()?),
        })
    }

    pub(super) fn cluster(&mut self) -> Result<&mut Cluster, Failure> {
        let cluster = match self.cluster.take() {
            Some(cluster) => cluster,
            None => {
                let mut cluster = Cluster::open(&self.bootstrap, self.access.clone())?;
                // This learns the addresses of the brokers.
                cluster.metadata(Some(&[]), Creates::Nothing)?;
                cluster
            }
        };
        Ok(self.cluster.insert(cluster))
    }
}

pub(super) fn is_address(text: &str) -> bool {
    text.rsplit_once(':')
        .is_some_and(|(host, port)| !host.contains(['@', '/', ',']) && port.parse::<u16>().is_ok())
}

/// What failed and why, in one line. The remedies of the command line name flags that a mirror does not have.
pub(super) fn reason(failure: &Failure) -> String {
    let text = failure.to_string();
    let lines = text
        .lines()
        .map(str::trim)
        .filter(|line| !line.starts_with("fix: "));
    Vec::from_iter(lines.map(|line| {
        line.trim_start_matches("why: ")
            .trim_start_matches("error: ")
    }))
    .join(": ")
}
