//! The table for the data cores.
//!
//! Owns: which schemas each subject strategy allows.
//! Never: parses a schema that no topic needs; lets a soft-deleted version or another context count.
//! Invariants: under a full check every schema has a program, even one that cannot be parsed, until the programs reach their bound.
//! Source: docs/design/schemas.md#checks-at-produce.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use api::schema::{
    Allowed, CheckedTopic, Depth, Flaw, Known, Part, Payload, Program, Strategy, Table,
    TopicSchemas,
};

use super::content::{Content, Digest};
use super::{Found, Registry, Sight};
use crate::limits::{PROGRAMS_BYTES_MAX, VERSIONS_MAX};
use crate::subject::{self, DEFAULT};

/// A program that refuses everything, for this reason.
#[derive(Debug)]
struct Refusing(&'static str);

/// A table that is being made.
struct Builder<'a> {
    registry: &'a Registry,
    programs: BTreeMap<Digest, Option<Arc<dyn Program>>>,
    bytes: usize,
    /// The strategy `record` gives every topic with the same depth the same schemas.
    by_record: [Option<Arc<Allowed>>; 3],
}

impl Registry {
    /// The schemas of these topics.
    #[must_use]
    pub fn table(&self, topics: &[CheckedTopic]) -> Table {
        let mut builder = Builder {
            registry: self,
            programs: BTreeMap::new(),
            bytes: 0,
            by_record: Default::default(),
        };
        let each = topics.iter().map(|CheckedTopic { id, name, rule }| {
            let (key, value) = (
                builder.part(name, Part::Key, rule.key),
                builder.part(name, Part::Value, rule.value),
            );
            (
                *id,
                TopicSchemas {
                    rule: *rule,
                    key,
                    value,
                },
            )
        });
        each.collect()
    }

    /// The versions whose subject is the prefix and the name of their record type.
    fn records<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = Found<'a>> {
        let begun = self
            .versions
            .range((Rc::from(prefix), 0)..)
            .take_while(move |(place, _)| place.0.starts_with(prefix));
        begun.filter(move |(place, version)| {
            let name = place.0.strip_prefix(prefix).unwrap_or_default();
            // Most subjects belong to topics, and need not be parsed.
            let is_candidate = !version.is_deleted
                && subject::context(&place.0) == DEFAULT
                && subject::topic(name) == name;
            is_candidate && self.defines(&version.content, name)
        })
    }

    fn defines(&self, content: &Content, name: &str) -> bool {
        let (mut known, key) = (
            self.record_names.borrow_mut(),
            (content.digest, name.to_owned()),
        );
        if let Some(answer) = known.get(&key) {
            return *answer;
        }
        // A failure is not remembered, because a missing reference may still come.
        let Ok(schema) = self.parsed(DEFAULT, content) else {
            return false;
        };
        // Both strategies may ask about each version.
        if known.len() >= 2 * VERSIONS_MAX {
            known.clear();
        }
        *known.entry(key).or_insert(schema.has_record(name))
    }
}

impl Builder<'_> {
    fn part(
        &mut self,
        topic: &str,
        part: Part,
        (depth, strategy): (Depth, Strategy),
    ) -> Arc<Allowed> {
        let registry = self.registry;
        match (depth, strategy) {
            (Depth::None, _) => Arc::default(),
            (_, Strategy::Topic) => {
                let subject = format!("{topic}-{}", part.name());
                // If the programs do not all fit, the newest should.
                let versions = registry.history(&subject, Sight::Live).rev();
                self.allowed(format!("the subject {subject}"), versions, depth)
            }
            (_, Strategy::TopicRecord) => self.allowed(
                format!("a subject {topic}-RECORD"),
                registry.records(&format!("{topic}-")),
                depth,
            ),
            (_, Strategy::Record) => {
                let subjects = "a subject with the name of its record".to_owned();
                let known = self.by_record[depth as usize].take();
                let allowed =
                    known.unwrap_or_else(|| self.allowed(subjects, registry.records(""), depth));
                Arc::clone(self.by_record[depth as usize].insert(allowed))
            }
        }
    }

    fn allowed<'v>(
        &mut self,
        subjects: String,
        versions: impl Iterator<Item = Found<'v>>,
        depth: Depth,
    ) -> Arc<Allowed> {
        let mut schemas = Vec::from_iter(versions.map(|(_, version)| {
            Known {
                id: version.id,
                guid: version.content.digest,
                program: (depth == Depth::Full)
                    .then(|| self.program(&version.content))
                    .flatten(),
            }
        }));
        schemas.sort_by_key(|known| known.id);
        schemas.dedup_by_key(|known| known.id);
        Arc::new(Allowed { subjects, schemas })
    }

    /// Beyond the bound only the id is checked: the schemas of one topic must not make another refuse valid records.
    fn program(&mut self, content: &Content) -> Option<Arc<dyn Program>> {
        let program = self.programs.entry(content.digest).or_insert_with(|| {
            if self.bytes >= PROGRAMS_BYTES_MAX {
                return None;
            }
            let Ok(schema) = self.registry.parsed(DEFAULT, content) else {
                return Some(Arc::new(Refusing(
                    "the registry cannot parse the schema; check only ids on this topic",
                )));
            };
            self.bytes += schema.weight;
            Some(schema)
        });
        program.clone()
    }
}

impl Program for Refusing {
    fn check(&self, _: Payload<'_>) -> Result<(), Flaw<'_>> {
        Err(Flaw::new(self.0))
    }
}
