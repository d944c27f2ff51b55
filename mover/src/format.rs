//! The documents of a backup folder.
//!
//! Owns: [`Backup`], [`Root`], their envelope, and the names that become paths.
//! Never: performs I/O.
//! Invariants: a decoded name cannot leave its directory; the segments of a decoded root have no gap between them.
//! Source: docs/backup.md#layout.

use std::fmt;

use crypto::signature::sha256;
use model::ids::{PartitionId, TopicId, TopicPartition};
use model::offset::Offset;
use model::time::words::date_text;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const VERSION: u32 = 1;

/// Characters of a backup's name.
pub const NAME_CHARS_MAX: usize = 64;

/// A file that has one line with magic, version and hash, and then JSON.
pub trait Document: Serialize + DeserializeOwned {
    /// The first word of the file.
    const MAGIC: &str;

    /// Whether a writer could have written it.
    fn is_consistent(&self) -> bool;

    /// The whole file.
    fn encode(&self) -> Vec<u8> {
        let body = serde_json::json!(self).to_string() + "\n";
        format!(
            "{} {VERSION} {}\n{body}",
            Self::MAGIC,
            sha256(body.as_bytes())
        )
        .into_bytes()
    }

    /// Reads a whole file.
    ///
    /// # Errors
    /// The check that failed.
    fn decode(file: &[u8]) -> Result<Self, String> {
        let text = std::str::from_utf8(file).unwrap_or_default();
        let (head, body) = text.split_once('\n').unwrap_or_default();
        let words = head
            .strip_prefix(Self::MAGIC)
            .and_then(|rest| rest.strip_prefix(' ')?.split_once(' '));
        let (version, hash) =
            words.ok_or_else(|| format!("it is not a text that begins with {}", Self::MAGIC))?;
        if version != VERSION.to_string() {
            return Err(format!(
                "it has format version {version:.8?}, and this release reads version {VERSION}"
            ));
        }
        if hash != sha256(body.as_bytes()) {
            return Err("it fails its checksum".to_owned());
        }
        let document: Self = serde_json::from_str(body).map_err(|error| error.to_string())?;
        document
            .is_consistent()
            .then_some(document)
            .ok_or_else(|| "it contradicts itself".to_owned())
    }
}

/// A topic id or the uid of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Id(pub [u8; 16]);

impl Id {
    pub(crate) const fn partition(self, index: u32) -> TopicPartition {
        TopicPartition {
            topic: TopicId::from_bytes(self.0),
            partition: PartitionId::new(index),
        }
    }
}

impl TryFrom<String> for Id {
    type Error = std::num::ParseIntError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        u128::from_str_radix(&text, 16).map(|number| Self(number.to_be_bytes()))
    }
}

impl From<Id> for String {
    fn from(id: Id) -> Self {
        storage::format::layout::hex(&id.0)
    }
}

/// The SHA-256 of a file, which is also its name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Hash(String);

impl Hash {
    pub(crate) fn of(bytes: &[u8]) -> Self {
        Self(sha256(bytes))
    }
}

impl TryFrom<String> for Hash {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let is_hash = text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_hash
            .then_some(Self(text))
            .ok_or("a hash has 64 hexadecimal digits")
    }
}

impl fmt::Display for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Whether a backup or a cluster may have this name.
#[must_use]
pub fn is_name(text: &str) -> bool {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    (1..=NAME_CHARS_MAX).contains(&text.len())
        && !text.starts_with('.')
        && text.bytes().all(is_legal)
}

/// `nightly@20261225T031500.250Z`. Ids are ordered by time, which is known even if the file is damaged.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BackupId {
    stamp: String,
    name: String,
}

impl BackupId {
    pub(crate) fn new(name: &str, time_ms: i64) -> Self {
        assert!(is_name(name), "the caller has checked the name");
        Self {
            stamp: stamp(time_ms),
            name: name.to_owned(),
        }
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (name, stamp) = text.split_once('@')?;
        (is_name(name) && is_name(stamp)).then(|| Self {
            stamp: stamp.to_owned(),
            name: name.to_owned(),
        })
    }

    /// Whether this is its name or its whole id.
    #[must_use]
    pub fn is_called(&self, text: &str) -> bool {
        self.name == text || self.to_string() == text
    }

    /// Whether its cut was taken after this time, ms.
    #[must_use]
    pub fn is_after(&self, time_ms: i64) -> bool {
        self.stamp > stamp(time_ms)
    }
}

impl fmt::Display for BackupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.name, self.stamp)
    }
}

/// Years have four digits, so that stamps sort as texts.
fn stamp(time_ms: i64) -> String {
    const END_OF_9999_MS: i64 = 253_402_300_799_999;
    date_text(time_ms.clamp(0, END_OF_9999_MS)).replace(['-', ':'], "")
}

/// The node at the time of a cut.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// The broker's clock, ms.
    pub time_ms: i64,
    /// Its broker id.
    pub broker: u32,
    /// Its number of data cores.
    pub cores: u16,
    /// Its alert rules and sinks.
    pub alerts: Option<String>,
}

/// One backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backup {
    /// The node.
    pub node: Node,
    /// The patterns that chose the topics; none for a whole node.
    pub patterns: Vec<String>,
    /// The metadata snapshot.
    pub metadata: Hash,
    /// In the order of their names.
    pub topics: Vec<Topic>,
}

impl Document for Backup {
    const MAGIC: &str = "RMQBACKUP";

    fn is_consistent(&self) -> bool {
        let is_range = |one: &Partition| {
            one.start <= one.end
                && one.end <= Offset::MAX.get()
                && one.root.is_some() == (one.start < one.end)
        };
        self.node.cores > 0
            && self.topics.is_sorted_by(|one, next| one.name < next.name)
            && self
                .topics
                .iter()
                .flat_map(|topic| &topic.partitions)
                .all(is_range)
    }
}

/// One topic of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Topic {
    /// Its name.
    pub name: String,
    /// Its id.
    pub id: Id,
    /// Whether the broker writes it.
    pub internal: bool,
    /// Bytes of its segments.
    pub bytes: u64,
    /// The smallest and the largest of its segments' newest timestamps, ms. Retention goes by these.
    pub newest_ms: Option<(i64, i64)>,
    /// By index.
    pub partitions: Vec<Partition>,
}

impl Topic {
    pub(crate) fn logs(&self) -> impl Iterator<Item = (TopicPartition, &Partition)> {
        (0..)
            .map(|index| self.id.partition(index))
            .zip(&self.partitions)
    }
}

/// One partition of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partition {
    /// Its log start.
    pub start: u64,
    /// The offset after its last record.
    pub end: u64,
    /// `None` if it is empty.
    pub root: Option<Hash>,
}

/// The saved segments of one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Root {
    /// How far the log was compacted when they were read.
    pub compacted_upto: u64,
    /// Base offset and fingerprint of the last batch that was read. The next backup compares it with the log.
    pub last: Option<(u64, u64)>,
    /// Oldest first.
    pub segments: Vec<Entry>,
}

impl Document for Root {
    const MAGIC: &str = "RMQROOT";

    fn is_consistent(&self) -> bool {
        self.segments
            .iter()
            .all(|one| one.from < one.upto && one.upto <= Offset::MAX.get())
            && self
                .segments
                .is_sorted_by(|one, next| one.upto == next.from)
    }
}

/// One segment file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Its uid.
    pub uid: Id,
    /// Its first offset.
    pub from: u64,
    /// The offset after it.
    pub upto: u64,
    /// Its length.
    pub bytes: u64,
    /// Number of groups.
    pub groups: u64,
    /// The chain hash after its last batch.
    pub chain: u64,
    /// Its largest timestamp, ms; -1 if it has none.
    pub newest_ms: i64,
}
