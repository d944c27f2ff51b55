//! The messages between a mirror's task and its reader process.
//!
//! Owns: the definition of a mirror, the requests and their answers, the framing.
//! Never: shows a credential in `Debug`.
//! Invariants: both sides are the same program, so the messages need no version. Each request has one answer, a
//! `Result<_, String>`. A frame is two big-endian u32 lengths, JSON, and then record batches.
//! Source: ADR-0031.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::{fmt, io};

use model::limits::mirror::MESSAGE_BYTES_MAX;
use rustls_platform_verifier::ConfigVerifierExt as _;
use serde::{Deserialize, Serialize};

/// What to mirror, and from where. It is also the body of `POST /v1/mirrors`.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Definition {
    /// Name of the mirror.
    pub name: String,
    /// `kafka://HOST:PORT[,HOST:PORT]`.
    pub from: String,
    /// Regular expressions. One of them must match the whole name of a topic.
    pub topics: Vec<String>,
    /// The parts that are not copied.
    #[serde(default)]
    pub without: BTreeSet<Part>,
    /// Topic configs that replace those of the source.
    #[serde(default)]
    pub configs: BTreeMap<String, String>,
    /// Whether to continue when the source has deleted records that were not copied.
    #[serde(default)]
    pub accept_gap: bool,
    /// Whether the source speaks TLS. An authority implies it.
    #[serde(default)]
    pub tls: bool,
    /// The authority of the source (PEM), if the system does not trust it.
    pub authority: Option<String>,
    /// A client certificate with its key (PEM).
    pub identity: Option<String>,
    /// Name of the SASL mechanism; SCRAM-SHA-512 without it.
    pub mechanism: Option<String>,
    /// The user at the source.
    pub user: Option<String>,
    /// That user's password.
    pub password: Option<String>,
}

/// What a mirror copies besides records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Part {
    /// Topic configs.
    Configs,
    /// Committed positions.
    Groups,
    /// ACLs.
    Rights,
}

/// A request to the reader.
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    /// Checks the definition without connecting. It is the first request. Answer: `()`.
    Open(Box<Definition>),
    /// Answer: [`Source`].
    Topics,
    /// Answer: [`Configs`] of the topics in the last [`Source`].
    Configs,
    /// Answer: a list of [`Piece`]; their batches follow the JSON in the same order.
    Fetch(Fetch),
    /// Answer: a list of [`Group`].
    Groups,
    /// Answer: [`Rights`].
    Rights,
}

/// The matching topics of the source.
#[derive(Debug, Serialize, Deserialize)]
pub struct Source {
    /// Cluster id.
    pub cluster: String,
    /// The advertised addresses of its live brokers.
    pub brokers: Vec<String>,
    /// By name.
    pub topics: BTreeMap<String, Topic>,
}

/// A topic at the source.
#[derive(Debug, Serialize, Deserialize)]
pub struct Topic {
    /// Zero before Kafka 2.8.
    pub id: [u8; 16],
    /// By index.
    pub partitions: Vec<Result<Bounds, String>>,
}

/// The readable offsets of a partition.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Bounds {
    /// Log start.
    pub start: u64,
    /// High watermark; the last stable offset in a fetch of committed records.
    pub end: u64,
}

/// The configs to copy, by topic.
pub type Configs = BTreeMap<String, Result<BTreeMap<String, String>, String>>;

/// Reads batches.
#[derive(Debug, Serialize, Deserialize)]
pub struct Fetch {
    /// The first partitions are served first.
    pub wanted: Vec<Wanted>,
    /// How long the source may wait for records.
    pub wait_ms: u16,
    /// Whether to read with `read_committed`.
    pub is_committed: bool,
}

/// One partition of a fetch.
#[derive(Debug, Serialize, Deserialize)]
pub struct Wanted {
    /// Topic and partition.
    pub key: (String, u32),
    /// First offset.
    pub offset: u64,
    /// Leader epoch of the record before it. The source uses it to detect a diverged log (KIP-595).
    pub last_epoch: Option<i32>,
}

/// The result for one partition. A source that throttles may leave partitions out.
#[derive(Debug, Serialize, Deserialize)]
pub struct Piece {
    /// Topic and partition.
    pub key: (String, u32),
    /// The bounds at the time of the fetch.
    pub bounds: Result<Bounds, String>,
    /// Length of its whole batches.
    pub bytes: usize,
    /// Producer id and first offset of each aborted transaction.
    pub aborted: Vec<(u64, u64)>,
}

/// A group that has positions in the mirrored topics.
#[derive(Debug, Serialize, Deserialize)]
pub struct Group {
    /// Group id.
    pub name: String,
    /// Whether it had members before its positions were read.
    pub is_active: bool,
    /// Topic and partition, offset, metadata.
    pub positions: Vec<((String, u32), u64, String)>,
}

/// The ACLs and users of the source.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Rights {
    /// Every entry.
    pub acls: Vec<AclEntry>,
    /// The users with SCRAM credentials.
    pub users: Vec<String>,
}

/// An ACL entry with the numbers of Kafka's protocol.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AclEntry {
    /// Resource type.
    pub kind: i8,
    /// Pattern type.
    pub pattern: i8,
    /// Resource name.
    pub name: String,
    /// Principal.
    pub principal: String,
    /// Host.
    pub host: String,
    /// Operation.
    pub operation: i8,
    /// Permission type.
    pub permission: i8,
}

impl Definition {
    /// How to speak TLS with the source, if at all.
    ///
    /// # Errors
    /// The certificates cannot be used.
    pub fn tls_config(&self) -> Result<Option<Arc<tls::ClientConfig>>, String> {
        let identity = self.identity.as_deref().map(str::as_bytes);
        let identity = identity.map(|pem| tls::Identity {
            certificate: pem,
            key: pem,
        });
        let config = match &self.authority {
            Some(authority) => tls::client_config(authority.as_bytes(), identity.as_ref()),
            None if identity.is_some() => {
                return Err("a client certificate needs the source's authority".to_owned());
            }
            None if self.tls => tls::ClientConfig::with_platform_verifier()
                .map(Arc::new)
                .map_err(Into::into),
            None => return Ok(None),
        };
        config.map(Some).map_err(|error| error.to_string())
    }

    pub(super) fn copies(&self, part: Part) -> bool {
        !self.without.contains(&part)
    }
}

impl fmt::Debug for Definition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Definition")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

/// A frame up to its batches, which have `batch_bytes` in all.
///
/// # Errors
/// The message is too long.
pub fn frame(message: &impl Serialize, batch_bytes: usize) -> io::Result<Vec<u8>> {
    let json = serde_json::to_vec(message)?;
    let length = |bytes: usize| {
        u32::try_from(bytes)
            .map(u32::to_be_bytes)
            .map_err(io::Error::other)
    };
    Ok([&length(json.len())?[..], &length(batch_bytes)?, &json].concat())
}

/// The lengths of the JSON and of the batches that follow this header.
///
/// # Errors
/// The message is too long.
pub fn lengths([a, b, c, d, rest @ ..]: [u8; 8]) -> io::Result<(usize, usize)> {
    let (json, batches) = (
        u32::from_be_bytes([a, b, c, d]) as usize,
        u32::from_be_bytes(rest) as usize,
    );
    if json.saturating_add(batches) > MESSAGE_BYTES_MAX {
        return Err(io::Error::other(format!(
            "a message is longer than {MESSAGE_BYTES_MAX} bytes"
        )));
    }
    Ok((json, batches))
}
