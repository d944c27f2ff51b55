//! What the data cores know about schemas.
//!
//! Owns: the [`Rule`] of a topic, the [`Table`] that the registry hands to every core, and [`Program`].
//! Never: parses a schema; a core only runs what the registry has compiled.
//! Invariants: a table never changes; a change of the registry or of a rule makes a new one.
//! Source: docs/design/schemas.md#checks-at-produce.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use model::ids::TopicId;

/// The topic that holds the registry.
pub const SCHEMAS_TOPIC: &str = "_schemas";

/// How thoroughly keys or values are checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// Not at all.
    None,
    /// They must name a schema of the topic's subjects.
    Id,
    /// They must also match that schema.
    Full,
}

/// Which subjects belong to a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strategy {
    /// `TOPIC-key` or `TOPIC-value`.
    Topic,
    /// Every subject that has the name of its record type.
    Record,
    /// `TOPIC-` and the name of the record type.
    TopicRecord,
}

/// The key or the value of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The key.
    Key,
    /// The value.
    Value,
}

/// The checks of a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rule {
    /// Those of keys.
    pub key: (Depth, Strategy),
    /// Those of values.
    pub value: (Depth, Strategy),
}

/// The 16 bytes that name a schema in a record header.
pub type Guid = [u8; 16];

/// A key or value without its schema id.
#[derive(Clone, Copy, Debug)]
pub struct Payload<'a> {
    /// The bytes behind the id, if a header carried that. Protobuf names its message type there.
    pub header: Option<&'a [u8]>,
    /// The data.
    pub bytes: &'a [u8],
}

/// Why a payload does not match its schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Flaw<'a> {
    /// The broken rule.
    pub what: &'static str,
    /// The field or keyword concerned, or nothing.
    pub name: &'a str,
}

/// A compiled schema.
pub trait Program: Debug + Send + Sync {
    /// Walks a payload. It does not allocate, and its work is linear in the payload's size.
    ///
    /// # Errors
    /// The first flaw.
    fn check(&self, payload: Payload<'_>) -> Result<(), Flaw<'_>>;
}

/// A schema that a topic accepts.
#[derive(Clone, Debug)]
pub struct Known {
    /// Its id.
    pub id: u32,
    /// Its GUID.
    pub guid: Guid,
    /// Its program, under [`Depth::Full`].
    pub program: Option<Arc<dyn Program>>,
}

/// The schemas that keys or values may have.
#[derive(Debug, Default)]
pub struct Allowed {
    /// Their subjects, as a refusal names them.
    pub subjects: String,
    /// Sorted by id.
    pub schemas: Vec<Known>,
}

/// The schemas of one topic.
#[derive(Debug)]
pub struct TopicSchemas {
    /// The rule for which they were chosen.
    pub rule: Rule,
    /// Those of keys.
    pub key: Arc<Allowed>,
    /// Those of values.
    pub value: Arc<Allowed>,
}

/// The schemas of every topic that has a rule.
pub type Table = BTreeMap<TopicId, TopicSchemas>;

/// A topic that has a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckedTopic {
    /// Its id.
    pub id: TopicId,
    /// Its name.
    pub name: String,
    /// Its rule.
    pub rule: Rule,
}

impl Part {
    /// `key` or `value`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::Value => "value",
        }
    }
}

impl Rule {
    /// The rule that a topic's own configs state; `None` if nothing is checked. Our keys override Confluent's.
    pub fn of<'a>(config: impl Fn(&str) -> Option<&'a str>) -> Option<Self> {
        let text = |key| config(key).map(str::trim);
        let part = |[own, switch, strategy]: [&'static str; 3]| {
            let is_on = text(switch).is_some_and(|on| on.eq_ignore_ascii_case("true"));
            let depth = match text(own) {
                Some("full") => Depth::Full,
                Some("id") => Depth::Id,
                None if is_on => Depth::Id,
                _ => Depth::None,
            };
            let class = || text(strategy)?.rsplit('.').next();
            let strategy = match text("rapidmq.schema.subjects").or_else(class) {
                Some("record" | "RecordNameStrategy") => Strategy::Record,
                Some("topic-record" | "TopicRecordNameStrategy") => Strategy::TopicRecord,
                _ => Strategy::Topic,
            };
            (depth, strategy)
        };
        let key = part([
            "rapidmq.schema.key",
            "confluent.key.schema.validation",
            "confluent.key.subject.name.strategy",
        ]);
        let value = part([
            "rapidmq.schema.value",
            "confluent.value.schema.validation",
            "confluent.value.subject.name.strategy",
        ]);
        (key.0 != Depth::None || value.0 != Depth::None).then_some(Self { key, value })
    }
}

impl<'a> Flaw<'a> {
    /// A flaw without a name.
    #[must_use]
    pub const fn new(what: &'static str) -> Self {
        Self { what, name: "" }
    }

    /// Names the flaw, unless it has a more exact name.
    #[must_use]
    pub const fn at(self, name: &'a str) -> Self {
        match self.name.is_empty() {
            true => Self { name, ..self },
            false => self,
        }
    }
}
