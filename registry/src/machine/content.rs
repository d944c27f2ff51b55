//! What an id stands for: a schema with its references.
//!
//! Owns: [`Content`], its digest and its JSON, the resolution of references, and the cache of parsed schemas.
//! Never: parses a schema while the log is read; a schema that this registry cannot parse is still served.
//! Invariants: references are followed to a bounded depth, so a cycle that a foreign registry wrote ends.
//! Source: docs/design/schemas.md#the-machine.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::schema::Guid;
use serde_json::{Map, Value, json};

use super::{Place, Registry};
use crate::language::{Import, excerpt};
use crate::limits::{
    CACHE_BYTES_MAX, NAME_BYTES_MAX, REFERENCE_DEPTH_MAX, REFERENCED_BYTES_MAX, REFERENCES_MAX,
};
use crate::schema::{Format, Schema};
use crate::subject;

/// Fields that clients store with a schema and act on themselves.
const EXTRAS: [&str; 2] = ["metadata", "ruleSet"];

/// The first half of the SHA-256 of a content. It is also its GUID.
pub(super) type Digest = Guid;

#[derive(Clone, Debug)]
pub(super) struct Content {
    pub(super) format: Format,
    pub(super) text: String,
    pub(super) references: Vec<Reference>,
    pub(super) extras: Map<String, Value>,
    pub(super) digest: Digest,
    /// The size of its JSON.
    pub(super) bytes: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Reference {
    pub(super) name: String,
    pub(super) subject: String,
    /// Zero in a request stands for the latest.
    pub(super) version: u32,
}

/// Parsed schemas by context and digest.
#[derive(Debug, Default)]
pub(super) struct Cache {
    schemas: BTreeMap<(String, Digest), Arc<Schema>>,
    pub(super) bytes: usize,
}

/// The schemas below one, each behind those that it needs.
#[derive(Default)]
struct Closure<'a> {
    imports: Vec<Import<'a>>,
    /// The levels of references that begin with each of them.
    heights: BTreeMap<(&'a str, &'a Place), usize>,
    bytes: usize,
}

impl Content {
    /// Reads the fields that a request and a record share.
    pub(super) fn read(from: &Map<String, Value>) -> Result<Self, String> {
        let field = |name: &str| from.get(name).filter(|value| !value.is_null());
        let format =
            field("schemaType").map_or(Some(Format::Avro), |name| Format::named(name.as_str()?));
        let references = field("references").map_or(Some(Vec::new()), |list| {
            list.as_array()?.iter().map(Reference::read).collect()
        });
        let extras = EXTRAS
            .iter()
            .filter_map(|name| Some(((*name).to_owned(), field(name)?.clone())));
        let content = Self {
            format: format.ok_or("`schemaType` must be AVRO, PROTOBUF or JSON")?,
            text: field("schema")
                .and_then(Value::as_str)
                .ok_or("`schema` must be a string that holds the schema")?
                .to_owned(),
            references: references
                .ok_or("each of the `references` needs a name, a subject and a version")?,
            extras: extras.collect(),
            digest: Digest::default(),
            bytes: 0,
        };
        Ok(content.sealed())
    }

    /// Computes the digest and the size.
    pub(super) fn sealed(self) -> Self {
        let text = Value::from(self.fields()).to_string();
        let digits = crypto::signature::sha256(text.as_bytes());
        let digest = u128::from_str_radix(digits.get(..32).unwrap_or_default(), 16)
            .unwrap_or_default()
            .to_be_bytes();
        Self {
            digest,
            bytes: text.len(),
            ..self
        }
    }

    /// Its JSON. Confluent leaves out the type of an Avro schema, and empty references.
    pub(super) fn fields(&self) -> Map<String, Value> {
        let mut fields = self.extras.clone();
        fields.insert("schema".to_owned(), self.text.as_str().into());
        if self.format != Format::Avro {
            fields.insert("schemaType".to_owned(), self.format.name().into());
        }
        if !self.references.is_empty() {
            let each = self.references.iter().map(
                |one| json!({ "name": one.name, "subject": one.subject, "version": one.version }),
            );
            fields.insert("references".to_owned(), each.collect());
        }
        fields
    }

    /// Its digest in the form of a UUID.
    pub(super) fn guid(&self) -> String {
        let digits = self.digest.iter().enumerate();
        digits
            .map(|(at, byte)| {
                format!(
                    "{}{byte:02x}",
                    if matches!(at, 4 | 6 | 8 | 10) {
                        "-"
                    } else {
                        ""
                    }
                )
            })
            .collect()
    }
}

impl Reference {
    fn read(from: &Value) -> Option<Self> {
        let text = |name| {
            from.get(name)?
                .as_str()
                .filter(|text| text.len() <= NAME_BYTES_MAX)
                .map(str::to_owned)
        };
        let version = from
            .get("version")?
            .as_i64()
            .filter(|version| *version != 0)?;
        Some(Self {
            name: text("name")?,
            subject: text("subject")?,
            version: if version == -1 {
                0
            } else {
                u32::try_from(version).ok()?
            },
        })
    }

    /// The version that it names for a schema in this context.
    pub(super) fn place(&self, context: &str) -> Place {
        (
            subject::qualify(context, &self.subject).into(),
            self.version,
        )
    }
}

impl Registry {
    /// Parses a content with its references.
    pub(super) fn parsed(&self, context: &str, content: &Content) -> Result<Arc<Schema>, String> {
        let key = (context.to_owned(), content.digest);
        if let Some(schema) = self.cache.borrow().schemas.get(&key) {
            return Ok(Arc::clone(schema));
        }
        let mut closure = Closure::default();
        self.gather(context, content, 0, &mut closure)?;
        let schema = Arc::new(Schema::parse(
            content.format,
            &content.text,
            &closure.imports,
        )?);
        let mut cache = self.cache.borrow_mut();
        // A request may name a context of any length.
        let weight = schema.weight + context.len();
        if cache.bytes + weight > CACHE_BYTES_MAX {
            *cache = Cache::default();
        }
        cache.bytes += weight;
        cache.schemas.insert(key, Arc::clone(&schema));
        Ok(schema)
    }

    /// Adds what a content refers to, and gives the levels of references below it.
    fn gather<'a>(
        &'a self,
        context: &str,
        content: &'a Content,
        depth: usize,
        closure: &mut Closure<'a>,
    ) -> Result<usize, String> {
        let too_deep = || format!("references are nested more than {REFERENCE_DEPTH_MAX} deep");
        let mut height = 0;
        for reference in &content.references {
            let found = self
                .versions
                .get_key_value(&reference.place(context))
                .filter(|(_, version)| version.content.format == content.format);
            let missing = || {
                format!(
                    "the reference {} names no {} schema",
                    excerpt(&reference.name),
                    content.format.name()
                )
            };
            let (place, version) = found.ok_or_else(missing)?;
            let key = (reference.name.as_str(), place);
            if !closure.heights.contains_key(&key) {
                let has_room = (depth < REFERENCE_DEPTH_MAX).then_some(());
                has_room.ok_or_else(too_deep)?;
                let below = self.gather(
                    subject::context(&place.0),
                    &version.content,
                    depth + 1,
                    closure,
                )?;
                closure.heights.insert(key, below + 1);
                closure
                    .imports
                    .push((&reference.name, &version.content.text));
                closure.bytes += version.content.bytes;
            }
            if closure.imports.len() > REFERENCES_MAX || closure.bytes > REFERENCED_BYTES_MAX {
                return Err(format!(
                    "it refers to more than {REFERENCES_MAX} schemas or {REFERENCED_BYTES_MAX} bytes"
                ));
            }
            height = height.max(closure.heights.get(&key).copied().unwrap_or(0));
        }
        (height <= REFERENCE_DEPTH_MAX)
            .then_some(height)
            .ok_or_else(too_deep)
    }
}
