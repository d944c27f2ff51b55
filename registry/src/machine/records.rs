//! The records of `_schemas`, in the form of Confluent's registry.
//!
//! Owns: their keys, byte for byte, and their effect on the state.
//! Never: stops at a record that it cannot read.
//! Invariants: every index agrees with the versions; a context's highest id never falls.
//! Source: docs/design/schemas.md#records.

use std::rc::Rc;

use serde_json::{Map, Value, json};

use super::content::Content;
use super::loss::ACCEPTED_START;
use super::{Entry, Found, Place, Registry, Sight, Version};
use crate::limits::{CONTEXTS_MAX, NAME_BYTES_MAX, REGISTRY_BYTES_MAX, SETTINGS_MAX, VERSIONS_MAX};
use crate::request::Setting;
use crate::subject::{self, DEFAULT};

/// The subject in the key of the `NOOP` record that holds a context's highest id. Other registries skip such records.
const HIGHEST_ID: &str = "__rapidmq_highest_id";
/// Other spellings of one key. Confluent's registry has had two.
const FOREIGN_KEYS_MAX: usize = 3;
/// Bytes of a key: the longest subject with every character escaped, and the rest.
const KEY_BYTES_MAX: usize = 4 * NAME_BYTES_MAX;
/// Bytes of a config or a mode.
const SETTING_BYTES_MAX: usize = 64 << 10;

const FULL: &str = "the registry is full";

type Object = Map<String, Value>;

impl Registry {
    /// Applies the next record of `_schemas`.
    ///
    /// # Errors
    /// Why the record was skipped.
    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), String> {
        let named = serde_json::from_slice::<Object>(key)
            .ok()
            .filter(|_| key.len() <= KEY_BYTES_MAX)
            .ok_or("its key is no short JSON object")?;
        let subject = subject::qualify(
            DEFAULT,
            named
                .get("subject")
                .and_then(Value::as_str)
                .unwrap_or_default(),
        );
        let kind = named
            .get("keytype")
            .and_then(Value::as_str)
            .unwrap_or_default();
        if kind == "NOOP" && subject::split(&subject).1 != HIGHEST_ID && subject != ACCEPTED_START {
            return Ok(());
        }
        let is_small = value.is_none_or(|value| value.len() <= SETTING_BYTES_MAX);
        // Karapace deletes a key with an empty value.
        let value = value
            .filter(|value| !value.is_empty())
            .map(serde_json::from_slice::<Object>)
            .transpose()
            .map_err(|_| "its value is no JSON object")?;
        match (kind, value) {
            ("SCHEMA", Some(value)) => {
                self.put((subject.into(), number(&named, "version")?), key, &value)?
            }
            ("SCHEMA", None) => drop(self.take(&(subject.into(), number(&named, "version")?))),
            ("NOOP", Some(value)) if subject == ACCEPTED_START => {
                self.loss.accepted = value.get("start").and_then(Value::as_u64).unwrap_or(0);
            }
            ("NOOP", Some(value)) => {
                self.note_id(subject::context(&subject), number(&value, "id")?)?
            }
            ("CONFIG" | "MODE", value) => {
                let key = (
                    if kind == "MODE" {
                        Setting::Mode
                    } else {
                        Setting::Config
                    },
                    subject,
                );
                self.settings.remove(&key);
                if let Some(mut value) = value {
                    (is_small && self.settings.len() < SETTINGS_MAX)
                        .then_some(())
                        .ok_or(FULL)?;
                    value.retain(|name, value| name != "subject" && !value.is_null());
                    self.settings.insert(key, value);
                }
            }
            ("DELETE_SUBJECT", Some(value)) => {
                let (subject, last) = (Rc::<str>::from(subject), number(&value, "version")?);
                self.versions
                    .range_mut((Rc::clone(&subject), 0)..=(subject, last))
                    .for_each(|(_, version)| version.is_deleted = true);
            }
            ("CLEAR_SUBJECT", Some(_)) => {
                let deleted = Vec::from_iter(
                    self.history(&subject, Sight::Deleted)
                        .map(|(place, _)| place.clone()),
                );
                deleted.iter().for_each(|place| drop(self.take(place)));
            }
            _ => {}
        }
        Ok(())
    }

    fn put(&mut self, place: Place, key: &[u8], value: &Object) -> Result<(), String> {
        let (id, context) = (number(value, "id")?, subject::context(&place.0));
        // The id is taken even if the rest is of no use.
        self.note_id(context, id)?;
        let content = Content::read(value)?;
        let mut foreign_keys = self
            .take(&place)
            .map(|old| old.foreign_keys)
            .unwrap_or_default();
        let shared = self
            .holders(&self.by_digest, content.digest)
            .next()
            .map(|(_, other)| Rc::clone(&other.content));
        let added = if shared.is_some() { 0 } else { content.bytes };
        if self.versions.len() >= VERSIONS_MAX || self.bytes + added > REGISTRY_BYTES_MAX {
            return Err(FULL.to_owned());
        }
        if key != schema_key(&place)
            && foreign_keys.len() < FOREIGN_KEYS_MAX
            && foreign_keys.iter().all(|own| own != key)
        {
            foreign_keys.push(key.to_vec());
        }
        self.bytes += added;
        self.by_id.insert((id, place.clone()));
        self.by_digest.insert((content.digest, place.clone()));
        self.referrers.extend(
            content
                .references
                .iter()
                .map(|one| (one.place(context), place.clone())),
        );
        let is_deleted = value.get("deleted") == Some(&Value::Bool(true));
        self.versions.insert(
            place,
            Version {
                id,
                content: shared.unwrap_or_else(|| Rc::new(content)),
                is_deleted,
                foreign_keys,
            },
        );
        Ok(())
    }

    fn take(&mut self, place: &Place) -> Option<Version> {
        let version = self.versions.remove(place)?;
        self.by_id.remove(&(version.id, place.clone()));
        self.by_digest
            .remove(&(version.content.digest, place.clone()));
        for reference in &version.content.references {
            self.referrers
                .remove(&(reference.place(subject::context(&place.0)), place.clone()));
        }
        if self
            .holders(&self.by_digest, version.content.digest)
            .next()
            .is_none()
        {
            self.bytes -= version.content.bytes;
        }
        // Another schema may take this place, and a parsed one may have included it.
        self.cache.take();
        Some(version)
    }

    fn note_id(&mut self, context: &str, id: u32) -> Result<(), String> {
        self.has_room_for(context).then_some(()).ok_or(FULL)?;
        self.highest_ids
            .insert(context.to_owned(), id.max(self.highest_id(context)));
        Ok(())
    }

    pub(super) fn has_room_for(&self, context: &str) -> bool {
        self.highest_ids.len() < CONTEXTS_MAX || self.highest_ids.contains_key(context)
    }

    /// The record that keeps a context's ids from being used again when their own records are gone.
    pub(super) fn highest_id_entry(&self, context: &str) -> Entry {
        (
            key("NOOP", &subject::qualify(context, HIGHEST_ID)),
            Some(json!({ "id": self.highest_id(context) }).to_string()),
        )
    }
}

pub(super) fn schema_entry(place: &Place, version: &Version) -> Entry {
    let mut fields = version.content.fields();
    let own = [
        ("subject", json!(*place.0)),
        ("version", json!(place.1)),
        ("id", json!(version.id)),
        ("deleted", json!(version.is_deleted)),
    ];
    fields.extend(own.map(|(name, value)| (name.to_owned(), value)));
    (schema_key(place), Some(Value::from(fields).to_string()))
}

pub(super) fn tombstones((place, version): Found<'_>) -> impl Iterator<Item = Entry> {
    version
        .foreign_keys
        .iter()
        .cloned()
        .chain([schema_key(place)])
        .map(|key| (key, None))
}

/// The record that soft-deletes the versions of a subject up to `last`.
pub(super) fn subject_deletion(subject: &str, last: u32) -> Entry {
    (
        key("DELETE_SUBJECT", subject),
        Some(json!({ "subject": subject, "version": last }).to_string()),
    )
}

pub(super) fn setting_entry(setting: Setting, subject: &str, value: Option<Object>) -> Entry {
    let kind = match setting {
        Setting::Config => "CONFIG",
        Setting::Mode => "MODE",
    };
    (
        key(kind, subject),
        value.map(|value| Value::from(value).to_string()),
    )
}

fn schema_key((subject, version): &Place) -> Vec<u8> {
    format!(
        r#"{{"keytype":"SCHEMA","subject":{},"version":{version},"magic":1}}"#,
        json!(**subject)
    )
    .into_bytes()
}

pub(super) fn key(kind: &str, subject: &str) -> Vec<u8> {
    let subject = json!(Some(subject).filter(|subject| !subject.is_empty()));
    format!(r#"{{"keytype":"{kind}","subject":{subject},"magic":0}}"#).into_bytes()
}

fn number(from: &Object, name: &str) -> Result<u32, String> {
    let number = from
        .get(name)
        .and_then(Value::as_u64)
        .and_then(|number| i32::try_from(number).ok());
    number
        .map(i32::unsigned_abs)
        .ok_or_else(|| format!("it has no valid `{name}`"))
}
