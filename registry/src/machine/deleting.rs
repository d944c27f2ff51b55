//! Soft and permanent deletion.
//!
//! Owns: the order of the two steps, and the protection of referenced versions.
//! Never: frees an id.
//! Invariants: a version stays while any version refers to it, even a soft-deleted one, whose id is still readable.
//! Source: docs/schemas.md#deleting.

use std::rc::Rc;

use serde_json::Value;

use super::{Case, Entry, Found, Sight, Version, no_subject, records};
use crate::fault::{
    Fault, REFERENCED, SUBJECT_DELETED, SUBJECT_NOT_DELETED, VERSION_DELETED, VERSION_NOT_DELETED,
};
use crate::request::{Setting, Which};

impl Case<'_> {
    pub(super) fn delete_subject(&self) -> Result<(Value, Vec<Entry>), Fault> {
        let subject = self.subject;
        let all = Vec::from_iter(self.registry.history(subject, Sight::All));
        let last = all.last().ok_or_else(|| no_subject(subject))?.0.1;
        let live = Vec::from_iter(self.registry.history(subject, Sight::Live));
        let (doomed, mut entries) = match (self.request.is_on("permanent"), live.is_empty()) {
            (false, true) => {
                return Err(Fault::new(
                    SUBJECT_DELETED,
                    format!(
                        "Subject '{subject}' was soft deleted. Set permanent=true to delete permanently"
                    ),
                ));
            }
            (true, false) => {
                return Err(Fault::new(
                    SUBJECT_NOT_DELETED,
                    format!(
                        "Subject '{subject}' was not deleted first before being permanently deleted"
                    ),
                ));
            }
            (false, false) => (&live, vec![records::subject_deletion(subject, last)]),
            (true, true) => (&all, self.erasure(&all)),
        };
        self.check_deletable(doomed)?;
        entries.extend(self.forget_settings());
        Ok((doomed.iter().map(|(place, _)| place.1).collect(), entries))
    }

    pub(super) fn delete_version(&self, which: Which) -> Result<(Value, Vec<Entry>), Fault> {
        let is_permanent = self.request.is_on("permanent");
        let sight = if which.is_none() && !is_permanent {
            Sight::Live
        } else {
            Sight::All
        };
        let found @ (place, version) = self.registry.find(self.subject, which, sight)?;
        let named = format!("Subject '{}' Version {}", self.subject, place.1);
        let mut entries = match (is_permanent, version.is_deleted) {
            (false, true) => {
                return Err(Fault::new(
                    VERSION_DELETED,
                    format!("{named} was soft deleted. Set permanent=true to delete permanently"),
                ));
            }
            (true, false) => {
                return Err(Fault::new(
                    VERSION_NOT_DELETED,
                    format!("{named} was not deleted first before being permanently deleted"),
                ));
            }
            (false, false) => {
                let deleted = Version {
                    id: version.id,
                    content: Rc::clone(&version.content),
                    is_deleted: true,
                    foreign_keys: Vec::new(),
                };
                vec![records::schema_entry(place, &deleted)]
            }
            (true, true) => self.erasure(&[found]),
        };
        self.check_deletable(&[found])?;
        if !is_permanent && self.registry.history(self.subject, Sight::Live).count() == 1 {
            entries.extend(self.forget_settings());
        }
        Ok((place.1.into(), entries))
    }

    fn check_deletable(&self, doomed: &[Found<'_>]) -> Result<(), Fault> {
        self.check_writable()?;
        let registry = self.registry;
        let is_doomed = |other| {
            doomed
                .binary_search_by_key(&other, |(place, _)| *place)
                .is_ok()
        };
        for (place, version) in doomed {
            let mut referrers = registry.holders(&registry.referrers, (*place).clone());
            if let Some((other, referrer)) = referrers.find(|(other, referrer)| {
                (version.is_deleted || !referrer.is_deleted) && !is_doomed(*other)
            }) {
                let name = if self.sees(&other.0) {
                    format!("version {} of '{}'", other.1, other.0)
                } else {
                    "a hidden subject".to_owned()
                };
                let how = if referrer.is_deleted {
                    " permanently"
                } else {
                    ""
                };
                return Err(Fault::new(
                    REFERENCED,
                    format!(
                        "Version {} has a reference from {name}; delete that{how} first",
                        place.1
                    ),
                ));
            }
        }
        Ok(())
    }

    fn erasure(&self, doomed: &[Found<'_>]) -> Vec<Entry> {
        let tombstones = doomed.iter().copied().flat_map(records::tombstones);
        [self.registry.highest_id_entry(self.context())]
            .into_iter()
            .chain(tombstones)
            .collect()
    }

    /// A subject without versions has no settings, as in Confluent's registry.
    fn forget_settings(&self) -> impl Iterator<Item = Entry> {
        let own = [Setting::Config, Setting::Mode]
            .into_iter()
            .filter(|setting| self.registry.setting(*setting, self.subject).is_some());
        own.map(|setting| records::setting_entry(setting, self.subject, None))
    }
}
