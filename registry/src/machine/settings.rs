//! Configs and modes.
//!
//! Owns: their values, and their inheritance from the context and from the whole registry.
//! Never: accepts a field that would have no effect.
//! Invariants: `READONLY_OVERRIDE` wins over the modes below it; a mode can always be changed.
//! Source: docs/schemas.md#compatibility, docs/schemas.md#modes.

use serde_json::{Map, Value, json};

use super::{Case, Entry, Registry, records};
use crate::fault::{Fault, INVALID_LEVEL, INVALID_MODE, NO_CONFIG, NO_MODE};
use crate::language::excerpt;
use crate::limits::SETTINGS_MAX;
use crate::request::{Action, Request, Setting};
use crate::subject;

/// The first is the default.
const LEVELS: [&str; 7] = [
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
    "NONE",
];
const MODES: [&str; 4] = ["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"];

/// The name of the level in records and answers. A request calls it `compatibility`.
const LEVEL: &str = "compatibilityLevel";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    ReadWrite,
    ReadOnly,
    Import,
}

impl Registry {
    pub(super) fn setting(&self, setting: Setting, subject: &str) -> Option<&Map<String, Value>> {
        self.settings.get(&(setting, subject.to_owned()))
    }

    /// The subject that the request's subject stands for. An alias of an alias is not followed.
    pub(super) fn alias_for(&self, request: &Request) -> Option<String> {
        if matches!(
            request.action,
            Action::Show(_)
                | Action::Set(_)
                | Action::Reset(_)
                | Action::Subjects
                | Action::Schemas
        ) {
            return None;
        }
        let alias = self
            .setting(Setting::Config, &request.subject)?
            .get("alias")?
            .as_str()
            .filter(|alias| !alias.is_empty())?;
        Some(subject::qualify(subject::context(&request.subject), alias))
    }
}

impl<'a> Case<'a> {
    pub(super) fn show(&self, setting: Setting) -> Result<Value, Fault> {
        let own = self.registry.setting(setting, self.subject);
        if own.is_none() && !self.subject.is_empty() && !self.request.is_on("defaultToGlobal") {
            return Err(self.missing(setting));
        }
        Ok(self.effective(setting))
    }

    pub(super) fn set(&self, setting: Setting) -> Result<(Value, Vec<Entry>), Fault> {
        subject::check(self.subject)?;
        let own = self.registry.setting(setting, self.subject);
        if own.is_none() && self.registry.settings.len() >= SETTINGS_MAX {
            return Err(Fault::not_permitted(format!(
                "The registry holds at most {SETTINGS_MAX} configs and modes; delete unused ones"
            )));
        }
        let [answer, stored] = match setting {
            Setting::Config => self.plan_config(own.cloned().unwrap_or_default())?,
            Setting::Mode => self.plan_mode().map(|mode| [mode.clone(), mode])?,
        };
        let is_open = stored.get("mode").is_some_and(|mode| mode == MODES[0]);
        let mut entries = if is_open {
            self.accept_loss()
        } else {
            Vec::new()
        };
        entries.extend(
            (own != Some(&stored))
                .then(|| records::setting_entry(setting, self.subject, Some(stored))),
        );
        Ok((answer.into(), entries))
    }

    pub(super) fn reset(&self, setting: Setting) -> Result<(Value, Vec<Entry>), Fault> {
        let own = self.registry.setting(setting, self.subject);
        if own.is_none() && !self.subject.is_empty() {
            return Err(super::no_subject(self.subject));
        }
        if setting == Setting::Config {
            self.check_writable()?;
        }
        let entry = own.map(|_| records::setting_entry(setting, self.subject, None));
        Ok((self.effective(setting), entry.into_iter().collect()))
    }

    /// The answer, and the config to store.
    fn plan_config(
        &self,
        mut stored: Map<String, Value>,
    ) -> Result<[Map<String, Value>; 2], Fault> {
        self.check_writable()?;
        let mut answer = self.request.body.clone();
        for (name, value) in &mut answer {
            let is_alias = |alias: &str| {
                !subject::split(self.subject).1.is_empty() && subject::check(alias).is_ok()
            };
            let (name, word) = match (name.as_str(), &*value) {
                ("compatibility", _) => (LEVEL, among(&LEVELS, value)),
                ("normalize", Value::Bool(_)) => ("normalize", Some(value.clone())),
                ("alias", Value::String(alias)) if is_alias(alias) => {
                    ("alias", Some(value.clone()))
                }
                (name, _) => {
                    let message = format!(
                        "`{}` cannot be set so; a config has compatibility, normalize, and for a subject alias",
                        excerpt(name)
                    );
                    return Err(Fault::new(INVALID_LEVEL, message));
                }
            };
            *value = word.ok_or_else(|| {
                Fault::new(
                    INVALID_LEVEL,
                    format!(
                        "Invalid compatibility level; use one of {}",
                        LEVELS.join(", ")
                    ),
                )
            })?;
            stored.insert(name.to_owned(), value.clone());
        }
        match answer.is_empty() {
            true => Err(Fault::new(
                INVALID_LEVEL,
                "The config is empty; give compatibility, normalize or alias",
            )),
            false => Ok([answer, stored]),
        }
    }

    fn plan_mode(&self) -> Result<Map<String, Value>, Fault> {
        let mode = self
            .request
            .body
            .get("mode")
            .and_then(|mode| among(&MODES, mode));
        let mode = mode.ok_or_else(|| {
            Fault::new(
                INVALID_MODE,
                format!("Invalid mode; use one of {}", MODES.join(", ")),
            )
        })?;
        if mode == "IMPORT" {
            self.require_operator()?;
        }
        let (context, name) = subject::split(self.subject);
        let is_in_scope = |other: &str| {
            subject::context(other) == context && (name.is_empty() || other == self.subject)
        };
        let has_versions = || {
            self.registry
                .versions
                .iter()
                .any(|(place, version)| !version.is_deleted && is_in_scope(&place.0))
        };
        if mode == "IMPORT"
            && self.mode() != Mode::Import
            && !self.request.is_on("force")
            && has_versions()
        {
            return Err(Fault::not_permitted(
                "Cannot import since found existing subjects; delete them, or set force=true",
            ));
        }
        Ok(Map::from_iter([("mode".to_owned(), mode)]))
    }

    fn effective(&self, setting: Setting) -> Value {
        if setting == Setting::Mode {
            return json!({ "mode": self.mode_name() });
        }
        let mut shown = Value::from(self.scopes(setting).next().cloned().unwrap_or_default());
        shown[LEVEL] = self.level().into();
        shown
    }

    fn missing(&self, setting: Setting) -> Fault {
        let (code, what) = match setting {
            Setting::Config => (NO_CONFIG, "compatibility"),
            Setting::Mode => (NO_MODE, "mode"),
        };
        Fault::new(
            code,
            format!(
                "Subject '{}' does not have subject-level {what} configured",
                self.subject
            ),
        )
    }

    /// The settings of the subject, of its context and of the registry.
    fn scopes(&self, setting: Setting) -> impl Iterator<Item = &'a Map<String, Value>> + use<'a> {
        let context = subject::qualify(self.context(), "");
        [self.subject, &context, ""]
            .map(|scope| self.registry.setting(setting, scope))
            .into_iter()
            .flatten()
    }

    pub(super) fn config(&self, name: &str) -> Option<&'a Value> {
        self.scopes(Setting::Config)
            .find_map(|config| config.get(name))
    }

    pub(super) fn level(&self) -> &'a str {
        self.config(LEVEL)
            .and_then(Value::as_str)
            .unwrap_or(LEVELS[0])
    }

    fn mode_name(&self) -> &'a str {
        let modes = || {
            self.scopes(Setting::Mode)
                .filter_map(|one| one.get("mode")?.as_str())
        };
        modes()
            .find(|mode| *mode == "READONLY_OVERRIDE")
            .or_else(|| modes().next())
            .unwrap_or(MODES[0])
    }

    pub(super) fn mode(&self) -> Mode {
        match self.mode_name() {
            "READWRITE" => Mode::ReadWrite,
            "IMPORT" => Mode::Import,
            _ => Mode::ReadOnly,
        }
    }

    pub(super) fn check_writable(&self) -> Result<(), Fault> {
        let scope = if self.subject.is_empty() {
            "The registry".to_owned()
        } else {
            format!("Subject {}", self.subject)
        };
        match self.mode() {
            Mode::ReadOnly => Err(Fault::not_permitted(format!(
                "{scope} is in read-only mode; set the mode READWRITE first"
            ))),
            Mode::ReadWrite => self.check_loss(),
            Mode::Import => Ok(()),
        }
    }
}

fn among(words: &[&str], value: &Value) -> Option<Value> {
    let given = value.as_str()?;
    words
        .iter()
        .find(|word| word.eq_ignore_ascii_case(given))
        .map(|word| (*word).into())
}
