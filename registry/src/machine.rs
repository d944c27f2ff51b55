//! The registry: its state, and the verdict on a request.
//!
//! Owns: subjects, versions, ids and settings, with their indexes.
//! Never: changes for a request; only a record of `_schemas` changes it.
//! Invariants: equal logs give equal answers, before and after compaction; no id is given out twice.
//! Source: docs/design/schemas.md#the-machine.

mod content;
mod deleting;
mod loss;
mod reading;
mod records;
mod registering;
mod settings;
mod table;
#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use api::access::{Operation, Resource};
use serde_json::{Map, Value};

use crate::fault::{FORBIDDEN, Fault, NO_SUBJECT, NO_VERSION};
use crate::request::{Action, Request, Setting, Which};
use crate::subject;
use content::{Cache, Content, Digest};

/// Whether the sender of a request has a right.
pub type Rights<'a> = &'a dyn Fn(Operation, Resource<'_>) -> bool;

/// A record for `_schemas`: its key, and its value unless it is a tombstone.
pub type Entry = (Vec<u8>, Option<String>);

/// The body of an answer.
#[derive(Debug, PartialEq, Eq)]
pub enum Body {
    /// A JSON value.
    Json(Value),
    /// The text of a schema.
    Text(String),
}

/// The outcome of a request.
#[derive(Debug)]
pub struct Verdict {
    /// The answer. It holds once the entries are in the log, directly behind the records that were applied.
    pub body: Body,
    /// The records to append as one batch; none for a request that changes nothing.
    pub entries: Vec<Entry>,
}

/// The state that the records of `_schemas` describe.
#[derive(Debug, Default)]
pub struct Registry {
    versions: BTreeMap<Place, Version>,
    by_id: BTreeSet<(u32, Place)>,
    by_digest: BTreeSet<(Digest, Place)>,
    /// A version, and one that refers to it.
    referrers: BTreeSet<(Place, Place)>,
    /// The highest id that each context has ever had.
    highest_ids: BTreeMap<String, u32>,
    settings: BTreeMap<(Setting, String), Map<String, Value>>,
    loss: loss::Loss,
    /// Bytes of all different schemas.
    bytes: usize,
    cache: RefCell<Cache>,
    /// Whether a content defines the record type of a name. It outlives the cache, so a new table parses only what is new.
    record_names: RefCell<BTreeMap<(Digest, String), bool>>,
}

/// A subject and the number of a version.
type Place = (Rc<str>, u32);

#[derive(Debug)]
struct Version {
    id: u32,
    content: Rc<Content>,
    is_deleted: bool,
    /// The spellings of its key that other registries have used. Compaction goes by bytes, so each needs its own tombstone.
    foreign_keys: Vec<Vec<u8>>,
}

/// A version with its place.
type Found<'a> = (&'a Place, &'a Version);

/// Which versions a request sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sight {
    Live,
    All,
    Deleted,
}

/// A request that is being judged.
struct Case<'a> {
    registry: &'a Registry,
    request: &'a Request,
    rights: Rights<'a>,
    /// The subject, or the one that it is an alias of.
    subject: &'a str,
}

impl Registry {
    /// Judges a request.
    ///
    /// # Errors
    /// It is refused.
    pub fn judge(&self, request: &Request, rights: Rights<'_>) -> Result<Verdict, Fault> {
        let alias = self.alias_for(request);
        let case = Case {
            registry: self,
            request,
            rights,
            subject: alias.as_deref().unwrap_or(&request.subject),
        };
        for (operation, resource) in [request.need(), request.need_on(case.subject)]
            .into_iter()
            .flatten()
        {
            case.require(operation, resource)?;
        }
        let (value, entries) = match &request.action {
            Action::Constant(value) => (value.clone(), Vec::new()),
            Action::Subjects => (case.subjects(), Vec::new()),
            Action::Schemas => (case.schemas()?, Vec::new()),
            Action::Contexts => (case.contexts(), Vec::new()),
            Action::ById(id, view) => return case.by_id(*id, *view).map(Verdict::from),
            Action::ByGuid(guid) => (case.by_guid(guid)?, Vec::new()),
            Action::Versions => (case.versions()?, Vec::new()),
            Action::Version(which, view) => return case.version(*which, *view).map(Verdict::from),
            Action::Lookup => (case.lookup()?, Vec::new()),
            Action::Test(against) => (case.test(*against)?, Vec::new()),
            Action::Show(setting) => (case.show(*setting)?, Vec::new()),
            Action::Register => case.register()?,
            Action::DeleteSubject => case.delete_subject()?,
            Action::DeleteVersion(which) => case.delete_version(*which)?,
            Action::Set(setting) => case.set(*setting)?,
            Action::Reset(setting) => case.reset(*setting)?,
        };
        Ok(Verdict {
            body: Body::Json(value),
            entries,
        })
    }

    /// The versions of a subject, oldest first.
    fn history(
        &self,
        subject: &str,
        sight: Sight,
    ) -> impl DoubleEndedIterator<Item = Found<'_>> + use<'_> {
        let subject = Rc::<str>::from(subject);
        let all = self
            .versions
            .range((Rc::clone(&subject), 0)..=(subject, u32::MAX));
        all.filter(move |(_, version)| sight.has(version))
    }

    fn find(&self, subject: &str, which: Which, sight: Sight) -> Result<Found<'_>, Fault> {
        let latest = self
            .history(subject, sight)
            .next_back()
            .ok_or_else(|| no_subject(subject))?;
        let Some(number) = which else {
            return Ok(latest);
        };
        let found = self
            .versions
            .get_key_value(&(subject.into(), number))
            .filter(|(_, version)| sight.has(version));
        found.ok_or_else(|| Fault::new(NO_VERSION, format!("Version {number} not found.")))
    }

    /// The versions that an index lists under a key.
    fn holders<'a, K: Ord + Clone>(
        &'a self,
        index: &'a BTreeSet<(K, Place)>,
        key: K,
    ) -> impl Iterator<Item = Found<'a>> {
        let listed = index
            .range((key.clone(), (Rc::default(), 0))..)
            .take_while(move |(own, _)| *own == key);
        listed.filter_map(|(_, place)| self.versions.get_key_value(place))
    }

    fn highest_id(&self, context: &str) -> u32 {
        self.highest_ids.get(context).copied().unwrap_or(0)
    }
}

impl Case<'_> {
    fn require(&self, operation: Operation, resource: Resource<'_>) -> Result<(), Fault> {
        match (self.rights)(operation, resource) {
            true => Ok(()),
            false => Err(Fault::new(
                FORBIDDEN,
                format!("The request needs the right to {operation} {resource}"),
            )),
        }
    }

    /// Ids and contexts are shared by all and never come back, so rights on one topic must not use them up.
    fn require_operator(&self) -> Result<(), Fault> {
        self.require(Operation::AlterConfigs, Resource::Cluster)
    }

    fn sees(&self, subject: &str) -> bool {
        (self.rights)(
            Operation::Describe,
            Resource::Topic(subject::topic(subject)),
        )
    }

    fn context(&self) -> &str {
        subject::context(self.subject)
    }

    fn sight(&self) -> Sight {
        match (
            self.request.is_on("deletedOnly"),
            self.request.is_on("deleted"),
        ) {
            (true, _) => Sight::Deleted,
            (false, true) => Sight::All,
            (false, false) => Sight::Live,
        }
    }
}

impl Sight {
    const fn has(self, version: &Version) -> bool {
        match self {
            Self::Live => !version.is_deleted,
            Self::All => true,
            Self::Deleted => version.is_deleted,
        }
    }
}

impl From<Body> for Verdict {
    fn from(body: Body) -> Self {
        Self {
            body,
            entries: Vec::new(),
        }
    }
}

fn no_subject(subject: &str) -> Fault {
    Fault::new(NO_SUBJECT, format!("Subject '{subject}' not found."))
}
