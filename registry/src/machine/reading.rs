//! The requests that only read.
//!
//! Owns: lists, versions, and schemas by id.
//! Never: shows a subject that the sender may not describe, or a schema that only such subjects have.
//! Invariants: an id stays readable while any version has it, soft-deleted or not.
//! Source: docs/schemas.md#rest-api.

use std::collections::BTreeSet;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::{Body, Case, Found, Sight, no_subject};
use crate::fault::{Fault, NO_SCHEMA, TOO_LARGE};
use crate::language::excerpt;
use crate::limits::LIST_BYTES_MAX;
use crate::request::{View, Which};
use crate::schema::{Format, Schema};
use crate::subject::{self, DEFAULT};

impl<'a> Case<'a> {
    pub(super) fn subjects(&self) -> Value {
        let mut names = Vec::from_iter(self.listed().map(|(place, _)| &*place.0));
        names.dedup();
        if self.sight() == Sight::Deleted {
            names.retain(|name| self.registry.history(name, Sight::Live).next().is_none());
        }
        self.request.page(names).collect()
    }

    pub(super) fn schemas(&self) -> Result<Value, Fault> {
        let mut all = Vec::from_iter(self.listed());
        if self.request.is_on("latestOnly") {
            all = all
                .chunk_by(|a, b| a.0.0 == b.0.0)
                .filter_map(|run| run.last().copied())
                .collect();
        }
        let page = Vec::from_iter(self.request.page(all));
        if self.request.is_on("omitSchema") {
            return Ok(page
                .into_iter()
                .map(|found| {
                    placed(
                        found,
                        json!({ "schemaType": found.1.content.format.name() }),
                    )
                })
                .collect());
        }
        // A descriptor costs the parsing of all its imports, so the count stops at the bound.
        let room = page.iter().try_fold(LIST_BYTES_MAX, |room, found| {
            let parsed = self.serialized(*found).map_or(0, |schema| schema.weight);
            room.checked_sub(parsed.max(found.1.content.bytes))
        });
        if room.is_none() {
            return Err(Fault::new(
                TOO_LARGE,
                format!(
                    "The list has more than {LIST_BYTES_MAX} bytes; page it with offset and limit"
                ),
            ));
        }
        Ok(page.into_iter().map(|found| self.shown(found)).collect())
    }

    pub(super) fn contexts(&self) -> Value {
        let seen = self
            .registry
            .versions
            .keys()
            .filter(|place| subject::context(&place.0) != DEFAULT && self.sees(&place.0));
        let all = BTreeSet::from_iter(
            seen.map(|place| subject::context(&place.0))
                .chain([DEFAULT]),
        );
        self.request.page(all).collect()
    }

    pub(super) fn by_id(&self, id: u32, view: View) -> Result<Body, Fault> {
        let registry = self.registry;
        let all = Vec::from_iter(
            registry
                .holders(&registry.by_id, id)
                .filter(|(place, _)| self.sees(&place.0)),
        );
        let mut holders = Vec::from_iter(
            all.iter()
                .copied()
                .filter(|(place, _)| subject::context(&place.0) == self.context()),
        );
        if holders.is_empty() && self.context() == DEFAULT {
            // A client that knows no contexts finds the schemas of a topic that was imported into one.
            holders = all
                .into_iter()
                .filter(|(place, _)| subject::split(&place.0).1 == self.subject)
                .collect();
        }
        // A foreign registry may have given one id to two schemas.
        let best = holders
            .iter()
            .min_by_key(|(place, version)| (*place.0 != *self.subject, version.is_deleted));
        let best = *best.ok_or_else(|| Fault::new(NO_SCHEMA, format!("Schema {id} not found")))?;
        let places = holders
            .iter()
            .filter(|(_, version)| self.sight().has(version))
            .map(|(place, _)| *place);
        Ok(Body::Json(match view {
            View::Text => return Ok(Body::Text(self.text(best))),
            View::Subjects => self
                .request
                .page(BTreeSet::from_iter(places.map(|place| &*place.0)))
                .collect(),
            View::Versions => self
                .request
                .page(places)
                .map(|place| json!({ "subject": *place.0, "version": place.1 }))
                .collect(),
            View::Whole | View::Referrers => {
                let mut shown = self.content(best);
                if self.request.is_on("fetchMaxId") {
                    shown["maxId"] = registry.highest_id(self.context()).into();
                }
                shown
            }
        }))
    }

    pub(super) fn by_guid(&self, guid: &str) -> Result<Value, Fault> {
        let digest = u128::from_str_radix(&guid.replace('-', ""), 16)
            .ok()
            .map(u128::to_be_bytes);
        let found = digest.and_then(|digest| {
            self.registry
                .holders(&self.registry.by_digest, digest)
                .find(|(place, _)| self.sees(&place.0))
        });
        found
            .map(|found| self.content(found))
            .ok_or_else(|| Fault::new(NO_SCHEMA, format!("Schema {} not found", excerpt(guid))))
    }

    pub(super) fn versions(&self) -> Result<Value, Fault> {
        let all = Vec::from_iter(
            self.registry
                .history(self.subject, self.sight())
                .map(|(place, _)| place.1),
        );
        match all.is_empty() {
            true => Err(no_subject(self.subject)),
            false => Ok(self.request.page(all).collect()),
        }
    }

    pub(super) fn version(&self, which: Which, view: View) -> Result<Body, Fault> {
        let registry = self.registry;
        let found = registry.find(
            self.subject,
            which,
            if view == View::Referrers {
                Sight::All
            } else {
                self.sight()
            },
        )?;
        Ok(match view {
            View::Text => Body::Text(self.text(found)),
            View::Referrers => {
                let referrers = registry.holders(&registry.referrers, found.0.clone());
                let seen =
                    referrers.filter(|(place, version)| !version.is_deleted && self.sees(&place.0));
                Body::Json(
                    self.request
                        .page(BTreeSet::from_iter(seen.map(|(_, version)| version.id)))
                        .collect(),
                )
            }
            View::Whole | View::Subjects | View::Versions => Body::Json(self.shown(found)),
        })
    }

    /// A version as the API shows it.
    pub(super) fn shown(&self, found: Found<'_>) -> Value {
        placed(found, self.content(found))
    }

    fn content(&self, found: Found<'_>) -> Value {
        let mut shown = Value::from(found.1.content.fields());
        (shown["schema"], shown["guid"]) = (self.text(found).into(), found.1.content.guid().into());
        shown
    }

    /// The schema in the format that the request asks for.
    fn text(&self, found: Found<'_>) -> String {
        self.serialized(found)
            .and_then(|schema| Some(STANDARD.encode(schema.descriptor()?)))
            .unwrap_or_else(|| found.1.content.text.clone())
    }

    /// The parsed schema, if the request asks for its descriptor.
    fn serialized(&self, (place, version): Found<'_>) -> Option<Arc<Schema>> {
        let is_serialized = version.content.format == Format::Protobuf
            && self.request.parameter("format") == Some("serialized");
        is_serialized
            .then(|| {
                self.registry
                    .parsed(subject::context(&place.0), &version.content)
                    .ok()
            })
            .flatten()
    }

    /// The versions whose subjects begin with the request's prefix. `:*:` stands for every context.
    fn listed(&self) -> impl Iterator<Item = Found<'a>> {
        let (context, prefix) = match self.subject.strip_prefix(":*:") {
            Some(prefix) => (None, prefix),
            None => (Some(self.context()), subject::split(self.subject).1),
        };
        let sight = self.sight();
        self.registry
            .versions
            .iter()
            .filter(move |(place, version)| {
                let (own, name) = subject::split(&place.0);
                sight.has(version)
                    && context.is_none_or(|context| context == own)
                    && name.starts_with(prefix)
                    && self.sees(&place.0)
            })
    }
}

/// Adds subject, version and id to an object.
fn placed(((subject, number), version): Found<'_>, mut shown: Value) -> Value {
    shown["subject"] = json!(**subject);
    shown["version"] = json!(number);
    shown["id"] = json!(version.id);
    if version.is_deleted {
        shown["deleted"] = true.into();
    }
    shown
}
