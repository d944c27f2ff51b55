//! The requests that bring a schema: registration, lookup and the test of compatibility.
//!
//! Owns: the choice of id and version, and the versions that a level compares with.
//! Never: gives an id to two schemas, or removes a version.
//! Invariants: registering a schema that the subject has changes nothing, so a lost answer does no harm.
//! Source: docs/design/schemas.md#the-machine, docs/design/schemas.md#compatibility.

use std::rc::Rc;
use std::sync::Arc;

use api::access::{Operation, Resource};
use serde_json::{Value, json};

use super::content::Content;
use super::settings::Mode;
use super::{Case, Entry, Found, Sight, Version, records};
use crate::fault::{
    Fault, INCOMPATIBLE, INVALID_SCHEMA, INVALID_SUBJECT, NO_SCHEMA, OTHER_ID, TOO_LARGE,
};
use crate::language::Comparison;
use crate::limits::{
    CONTEXTS_MAX, REFERENCES_MAX, REGISTRY_BYTES_MAX, SCHEMA_BYTES_MAX, SPELLINGS_MAX,
    SUBJECT_VERSIONS_MAX, VERSIONS_MAX,
};
use crate::request::Which;
use crate::schema::Schema;
use crate::subject;

/// The highest id and the highest version: clients hold them in 32 signed bits.
const NUMBER_MAX: u32 = i32::MAX.unsigned_abs();

/// What parsing an earlier version costs in steps of a comparison.
const PARSED_BYTES_PER_STEP: usize = 8;

/// The schema of a request.
struct Offer {
    content: Content,
    schema: Arc<Schema>,
}

impl<'a> Case<'a> {
    pub(super) fn lookup(&self) -> Result<Value, Fault> {
        self.registry.find(self.subject, None, self.sight())?;
        let found = self.find_equal(&self.offer()?, self.sight());
        found
            .map(|found| self.shown(found))
            .ok_or_else(|| Fault::new(NO_SCHEMA, "Schema not found"))
    }

    pub(super) fn test(&self, against: Option<Which>) -> Result<Value, Fault> {
        let earlier = match against {
            None => self.rivals(),
            Some(None) => self
                .registry
                .history(self.subject, Sight::Live)
                .next_back()
                .into_iter()
                .collect(),
            Some(which) => vec![self.registry.find(self.subject, which, Sight::Live)?],
        };
        let messages = self.conflicts(&self.offer()?, &earlier);
        Ok(match self.request.is_on("verbose") {
            true => json!({ "is_compatible": messages.is_empty(), "messages": messages }),
            false => json!({ "is_compatible": messages.is_empty() }),
        })
    }

    pub(super) fn register(&self) -> Result<(Value, Vec<Entry>), Fault> {
        subject::check(self.subject)?;
        if subject::split(self.subject).1.is_empty() {
            return Err(Fault::new(
                INVALID_SUBJECT,
                "Invalid subject: a context needs a name behind it",
            ));
        }
        let offer = self.offer()?;
        let (id, number) = (self.wanted("id")?, self.wanted("version")?);
        let is_wanted = |(place, version): &Found<'_>| {
            id.is_none_or(|id| id == version.id) && number.is_none_or(|number| number == place.1)
        };
        let exact = number.and_then(|number| {
            self.registry
                .find(self.subject, Some(number), Sight::Live)
                .ok()
        });
        let exact = exact.filter(|(_, version)| self.is_equal(&offer, &version.content));
        if let Some(found) = exact
            .or_else(|| self.find_equal(&offer, Sight::Live))
            .filter(is_wanted)
        {
            return Ok((self.shown(found), Vec::new()));
        }
        self.check_writable()?;
        let context = self.context();
        if context != subject::DEFAULT && !self.registry.highest_ids.contains_key(context) {
            self.require_operator()?;
        }
        self.check_room(&offer.content)?;
        let next = self
            .registry
            .history(self.subject, Sight::All)
            .next_back()
            .map_or(1, |(place, _)| place.1 + 1);
        let id = match (self.mode(), id) {
            (Mode::Import, Some(id)) => self.imported(&offer, id, number.unwrap_or(next))?,
            (Mode::Import, None) => {
                return Err(Fault::not_permitted(format!(
                    "Subject {} is in import mode; give an id",
                    self.subject
                )));
            }
            (_, Some(_)) => {
                return Err(Fault::not_permitted(format!(
                    "Subject {} is not in import mode; give no id",
                    self.subject
                )));
            }
            (_, None) if number.is_some_and(|number| number != next) => {
                return Err(invalid(format!("the next version is {next}")));
            }
            (_, None) => self.assigned(&offer)?,
        };
        let place = (Rc::from(self.subject), number.unwrap_or(next));
        if id.max(place.1) > NUMBER_MAX {
            return Err(Fault::not_permitted(format!(
                "No id or version is left above {NUMBER_MAX}; use another context"
            )));
        }
        let version = Version {
            id,
            content: Rc::new(offer.content),
            is_deleted: false,
            foreign_keys: Vec::new(),
        };
        Ok((
            self.shown((&place, &version)),
            vec![records::schema_entry(&place, &version)],
        ))
    }

    /// The id of a new version that is compatible.
    fn assigned(&self, offer: &Offer) -> Result<u32, Fault> {
        let messages = self.conflicts(offer, &self.rivals());
        if !messages.is_empty() {
            let message = format!(
                "Schema being registered is incompatible with an earlier schema for subject \"{}\" at the level {}: {}",
                self.subject,
                self.level(),
                messages.join("; ")
            );
            return Err(Fault::new(INCOMPATIBLE, message));
        }
        let registry = self.registry;
        let same = registry
            .holders(&registry.by_digest, offer.content.digest)
            .find(|(place, _)| subject::context(&place.0) == self.context());
        // A foreign registry may have spelled it differently.
        let known = same
            .or_else(|| self.find_equal(offer, Sight::Deleted))
            .map(|(_, version)| version.id);
        Ok(known
            .filter(|id| self.may_have(offer, *id))
            .unwrap_or(registry.highest_id(self.context()) + 1))
    }

    fn imported(&self, offer: &Offer, id: u32, number: u32) -> Result<u32, Fault> {
        self.require_operator()?;
        if !self.may_have(offer, id) {
            return Err(Fault::not_permitted(format!(
                "Overwrite new schema with id {id} is not permitted; import into an empty context"
            )));
        }
        match self.registry.find(self.subject, Some(number), Sight::All) {
            Ok((_, version)) if version.id != id => Err(Fault::new(
                OTHER_ID,
                format!(
                    "Version {number} has the id {}; delete it permanently first",
                    version.id
                ),
            )),
            _ => Ok(id),
        }
    }

    /// Whether the id would keep its meaning. Its rules are part of that: consumers decrypt by them.
    fn may_have(&self, offer: &Offer, id: u32) -> bool {
        self.holders_of(id).all(|(_, version)| {
            version.content.extras == offer.content.extras && self.is_equal(offer, &version.content)
        })
    }

    fn holders_of(&self, id: u32) -> impl Iterator<Item = Found<'a>> {
        self.registry
            .holders(&self.registry.by_id, id)
            .filter(|(place, _)| subject::context(&place.0) == self.context())
    }

    /// The id or version that the body asks for. Clients send 0 or -1 for none.
    fn wanted(&self, name: &str) -> Result<Option<u32>, Fault> {
        let number = self
            .request
            .body
            .get(name)
            .map_or(Some(0), |value| i32::try_from(value.as_i64()?).ok());
        let number =
            number.ok_or_else(|| invalid(format!("`{name}` must be a number of 32 bits")))?;
        Ok((number > 0).then_some(number.unsigned_abs()))
    }

    fn check_room(&self, content: &Content) -> Result<(), Fault> {
        let registry = self.registry;
        let bounds = [
            (
                registry.versions.len() < VERSIONS_MAX,
                VERSIONS_MAX,
                "versions",
            ),
            (
                registry.history(self.subject, Sight::All).count() < SUBJECT_VERSIONS_MAX,
                SUBJECT_VERSIONS_MAX,
                "versions of a subject",
            ),
            (
                registry.bytes + content.bytes <= REGISTRY_BYTES_MAX,
                REGISTRY_BYTES_MAX,
                "bytes",
            ),
        ];
        if !registry.has_room_for(self.context()) {
            return Err(Fault::not_permitted(format!(
                "The registry holds at most {CONTEXTS_MAX} contexts; use one that exists"
            )));
        }
        bounds
            .iter()
            .find(|(has_room, ..)| !has_room)
            .map_or(Ok(()), |(_, most, what)| {
                Err(Fault::not_permitted(format!(
                    "The registry holds at most {most} {what}; delete unused versions permanently"
                )))
            })
    }

    /// The schema of the request in its canonical or normal form.
    fn offer(&self) -> Result<Offer, Fault> {
        let too_large = || {
            Fault::new(
                TOO_LARGE,
                format!("A schema has at most {SCHEMA_BYTES_MAX} bytes; split it with references"),
            )
        };
        let mut content = Content::read(&self.request.body).map_err(invalid)?;
        if content.text.len() > SCHEMA_BYTES_MAX {
            return Err(too_large());
        }
        if content.references.len() > REFERENCES_MAX {
            return Err(invalid(format!(
                "it has more than {REFERENCES_MAX} references"
            )));
        }
        for reference in &mut content.references {
            let (subject, number) = reference.place(self.context());
            self.require(
                Operation::Describe,
                Resource::Topic(subject::topic(&subject)),
            )?;
            let found = match number {
                0 => self.registry.find(&subject, None, Sight::Live),
                number => self.registry.find(&subject, Some(number), Sight::All),
            };
            reference.version = found
                .map_err(|fault| {
                    invalid(format!(
                        "the reference {} leads nowhere: {}",
                        reference.name, fault.message
                    ))
                })?
                .0
                .1;
        }
        let mut content = content.sealed();
        let schema = self
            .registry
            .parsed(self.context(), &content)
            .map_err(invalid)?;
        let is_normalized =
            self.request.is_on("normalize") || self.config("normalize") == Some(&Value::Bool(true));
        content.text.clone_from(if is_normalized {
            &schema.normal
        } else {
            &schema.text
        });
        // Avro's references keep their order, because each may need those before it.
        if is_normalized && content.format != crate::schema::Format::Avro {
            content.references.sort();
        }
        match content.text.len() > SCHEMA_BYTES_MAX {
            true => Err(too_large()),
            false => Ok(Offer {
                content: content.sealed(),
                schema,
            }),
        }
    }

    /// The newest version of the subject that is the offered schema, however it is spelled.
    fn find_equal(&self, offer: &Offer, sight: Sight) -> Option<Found<'a>> {
        let history = || self.registry.history(self.subject, sight).rev();
        let exact = history().find(|(_, version)| version.content.digest == offer.content.digest);
        exact.or_else(|| {
            history()
                .take(SPELLINGS_MAX)
                .find(|(_, version)| self.is_equal(offer, &version.content))
        })
    }

    fn is_equal(&self, Offer { content, schema }: &Offer, other: &Content) -> bool {
        let has_references = || {
            content.references.len() == other.references.len()
                && other
                    .references
                    .iter()
                    .all(|one| content.references.contains(one))
        };
        // A serializer knows its schema, but not the rules that were stored with it.
        let has_extras = || content.extras.is_empty() || content.extras == other.extras;
        let has_schema = || {
            self.registry
                .parsed(self.context(), other)
                .is_ok_and(|other| other.normal == schema.normal)
        };
        content.digest == other.digest
            || content.format == other.format && has_references() && has_extras() && has_schema()
    }

    /// The versions that a new one must be compatible with, newest first.
    fn rivals(&self) -> Vec<Found<'a>> {
        let count = if self.level().ends_with("_TRANSITIVE") {
            usize::MAX
        } else {
            1
        };
        self.registry
            .history(self.subject, Sight::Live)
            .rev()
            .take(count)
            .collect()
    }

    /// The conflicts with the first of these versions that has any.
    fn conflicts(&self, offer: &Offer, earlier: &[Found<'_>]) -> Vec<String> {
        let (level, mut comparison, mut messages) = (self.level(), Comparison::new(), Vec::new());
        for ((_, number), version) in earlier.iter().filter(|_| level != "NONE") {
            let old = match self.registry.parsed(self.context(), &version.content) {
                Ok(old) => old,
                Err(why) => {
                    return vec![format!(
                        "version {number} cannot be parsed ({why}); delete it, or use the level NONE"
                    )];
                }
            };
            comparison.spend(old.weight / PARSED_BYTES_PER_STEP);
            let backward = (
                "FORWARD",
                &offer.schema,
                &old,
                format!("the new schema cannot read data of version {number}"),
            );
            let forward = (
                "BACKWARD",
                &old,
                &offer.schema,
                format!("version {number} cannot read data of the new schema"),
            );
            for (_, reader, writer, what) in [backward, forward]
                .into_iter()
                .filter(|(exempt, ..)| !level.starts_with(exempt))
            {
                reader.compare(writer, &mut comparison);
                messages.extend(
                    comparison
                        .conflicts
                        .drain(..)
                        .map(|one| format!("{} at {}: {what}: {}", one.rule, one.path, one.what)),
                );
            }
            if !messages.is_empty() {
                break;
            }
        }
        messages
    }
}

fn invalid(why: impl std::fmt::Display) -> Fault {
    Fault::new(INVALID_SCHEMA, format!("Invalid schema: {why}"))
}
