//! Configuration of a broker: defaults, then file, then environment, then flags.
//!
//! Owns: the table of keys, parsing, precedence, and where each value came from.
//! Never: guesses: an unknown key is an error with a suggestion; in the environment, which others fill too, only if it
//! is nearly one of ours.
//! Invariants: every key has a type, a default and a sentence; `docs/configuration.md` is made from the table.
//! Source: docs/design/interface.md#conventions, docs/design/interface.md#conventions.

mod container;
pub(crate) mod discovery;
mod endpoint;
mod environment;
mod keys;
mod spelling;
#[cfg(test)]
mod tests;
mod value;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::Path;

pub(crate) use endpoint::Endpoint;
pub(crate) use keys::{KEYS, find as find_key, markdown};
pub(crate) use spelling::{nearest_switch, nearest_word};
pub(crate) use value::{is_off, number, size};

use api::operator::Setting;

use crate::failure::{Failure, Kind};
use environment::Owner;
use value::ValueKind;

/// Where a value came from, weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Origin {
    /// Built in.
    Default,
    /// The configuration file.
    File,
    /// `RAPIDMQ_...`.
    Environment,
    /// The command line.
    Flag,
}

/// Values of every key, validated.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    values: BTreeMap<String, (String, Origin)>,
    remarks: Vec<String>,
}

impl Settings {
    /// Every key at its default.
    pub(crate) fn defaults() -> Self {
        let values = KEYS
            .iter()
            .filter(|key| keys::of_listener(key.name).is_none())
            .map(|key| {
                (
                    key.name.to_owned(),
                    (key.default.to_owned(), Origin::Default),
                )
            });
        Self {
            values: values.collect(),
            remarks: Vec::new(),
        }
    }

    /// Adds the keys of a TOML file.
    ///
    /// # Errors
    /// The file cannot be read, is not TOML, or has an unknown key or a bad value.
    pub(crate) fn read_file(&mut self, path: &Path) -> Result<(), Failure> {
        let shown = path.display();
        let text = std::fs::read_to_string(path).map_err(|error| {
            Failure::new(
                Kind::Usage,
                format!("configuration file {shown} cannot be read"),
            )
            .why(error.to_string())
            .fix("give its path with -c FILE")
        })?;
        self.read_text(&text, &shown.to_string())
    }

    /// Adds the keys of TOML text that came from `shown`.
    ///
    /// # Errors
    /// It is not TOML, or has an unknown key or a bad value.
    pub(crate) fn read_text(&mut self, text: &str, shown: &str) -> Result<(), Failure> {
        let table = text.parse::<toml::Table>().map_err(|error| {
            Failure::new(Kind::Usage, format!("{shown} is not valid TOML")).why(error.to_string().trim_end())
.fix("write each key once, as key = \"value\"; sizes, durations and addresses need the quotes. docs/configuration.md has our names for the keys of Kafka")
        })?;
        for (name, value) in value::flatten(&table) {
            self.set_from_file(&name, value)
                .map_err(|failure| failure.within(shown))?;
        }
        Ok(())
    }

    /// The valid keys of a file that may have mistakes.
    pub(crate) fn salvage(text: &str) -> Self {
        let mut settings = Self::defaults();
        // Before the first table every line stands alone, so a syntax error elsewhere does not hide data-dir.
        let lines = text
            .lines()
            .take_while(|line| !line.trim_start().starts_with('['));
        for table in lines.chain([text]).filter_map(|part| part.parse().ok()) {
            for (name, value) in value::flatten(&table) {
                drop(settings.set_from_file(&name, value));
            }
        }
        settings
    }

    fn set_from_file(&mut self, name: &str, value: &toml::Value) -> Result<(), Failure> {
        let Some(items) = value.as_array() else {
            return self.set(name, value::text_of(value), Origin::File);
        };
        let separator = if keys::find(name)?.name == "super-users" {
            ";"
        } else {
            ","
        };
        let items: Vec<_> = items.iter().map(value::text_of).collect();
        Err(Failure::new(Kind::Usage, format!("{name} is an array"))
            .why("a list is written as one string")
            .fix(format!(
                "did you mean \"{}\"?",
                value::without_credentials(&items.join(separator))
            )))
    }

    /// Adds `RAPIDMQ_...` variables: `RAPIDMQ_DATA_DIR` is `data-dir`, `RAPIDMQ_TOPIC__NUM_PARTITIONS` is
    /// `topic.num-partitions`. What is not ours is ignored, with a remark.
    ///
    /// # Errors
    /// A misspelt key or a bad value.
    pub(crate) fn read_environment(
        &mut self,
        variables: impl Iterator<Item = (OsString, OsString)>,
    ) -> Result<(), Failure> {
        let mut of_services = Vec::new();
        for (variable, value) in variables {
            let shown = variable.to_string_lossy();
            let within = |failure: Failure| failure.within(&shown);
            match environment::owner(&variable, &value) {
                Owner::Else => {}
                Owner::Key(key) => {
                    let value = value.into_string().map_err(|_| {
                        Failure::new(Kind::Usage, format!("{shown} is not UTF-8"))
                            .fix("values of keys are text")
                    })?;
                    self.set(key.name, value, Origin::Environment).map_err(within)?;
                }
                Owner::Listener(name) => self.set(&name, value.to_string_lossy().into_owned(), Origin::Environment).map_err(within)?,
                Owner::Service => of_services.push(shown.into_owned()),
                Owner::Misspelt(key) => {
                    let meant = environment::variable_of(key);
                    let what = format!("unknown environment variable {shown}");
                    return Err(Failure::new(Kind::Usage, what)
                        .fix(format!("did you mean {meant}? Otherwise unset it")));
                }
                Owner::Unknown(key) => self.remarks.push(format!(
                    "ignored {shown}: there is no such key, the nearest is {}; docs/configuration.md lists all",
                    environment::variable_of(key)
                )),
            }
        }
        if !of_services.is_empty() {
            self.remarks.push(format!(
                "ignored what Kubernetes or docker set for a service with the name of this program: {}",
                of_services.join(", ")
            ));
        }
        Ok(())
    }

    /// What the log should tell about where values came from, and did not come from.
    pub(crate) fn remarks(&self) -> &[String] {
        &self.remarks
    }

    /// Sets one key from the `KEY=VALUE` of `--set`.
    ///
    /// # Errors
    /// As [`Self::set`], or the value is missing.
    pub(crate) fn set_pair(&mut self, pair: &str) -> Result<(), Failure> {
        if let Some((name, value)) = pair.split_once('=') {
            return self.set(name, value.to_owned(), Origin::Flag);
        }
        keys::find(pair)?;
        Err(
            Failure::new(Kind::Usage, format!("--set {pair} has no value"))
                .fix(format!("write --set {pair}=VALUE")),
        )
    }

    /// Sets one key.
    ///
    /// # Errors
    /// There is no such key, or the value does not fit.
    pub(crate) fn set(&mut self, name: &str, value: String, origin: Origin) -> Result<(), Failure> {
        let key = keys::find(name)?;
        // A bare number means milliseconds here.
        let is_minutes = name.ends_with(".minutes") && value.parse::<u64>().is_ok();
        let value = if is_minutes { value + "m" } else { value };
        if value.contains("PRIVATE KEY-----") {
            return Err(Failure::new(Kind::Usage, format!("{name} holds a private key"))
                .why("values of keys are shown in process lists, in the console and in debug bundles")
                .fix("put it into a file that only the broker's user can read, and give the path"));
        }
        key.kind.check(&value).map_err(|why| {
            let example = match key.default {
                "" => key.kind.example(),
                default => default,
            };
            Failure::new(
                Kind::Usage,
                format!("`{value}` is not a valid value for {name}"),
            )
            .why(why)
            .fix(match key.kind.nearest(&value, example) {
                Some(meant) => format!("did you mean `{meant}`?"),
                None => format!("for example {name} = {example}"),
            })
        })?;
        let name = keys::of_listener(name).map_or(key.name, |_| name);
        self.values.insert(name.to_owned(), (value, origin));
        if name == container::KEY {
            self.follow_container();
        }
        Ok(())
    }

    /// The keys that were set, by name.
    pub(crate) fn chosen(&self) -> impl Iterator<Item = &str> {
        self.values
            .keys()
            .map(String::as_str)
            .filter(|name| self.origin(name) != Origin::Default)
    }

    /// The listeners that some key `listener.NAME.*` was set for.
    pub(crate) fn listener_names(&self) -> BTreeSet<&str> {
        let parts = self
            .values
            .keys()
            .filter_map(|name| keys::of_listener(name));
        parts.map(|(listener, _)| listener).collect()
    }

    /// The value of a key in the table.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.values
            .get(name)
            .map_or("", |(value, _)| value.as_str())
    }

    /// Where the value of a key came from.
    pub(crate) fn origin(&self, name: &str) -> Origin {
        self.values
            .get(name)
            .map_or(Origin::Default, |(_, origin)| *origin)
    }

    /// As [`Self::text`]; `None` if empty.
    pub(crate) fn optional(&self, name: &str) -> Option<&str> {
        Some(self.text(name)).filter(|text| !text.is_empty())
    }

    /// A whole number, size or duration in its base unit.
    pub(crate) fn number(&self, name: &str) -> u64 {
        number(self.text(name)).unwrap_or(0)
    }

    /// As [`Self::number`], at most `u32::MAX`.
    pub(crate) fn small(&self, name: &str) -> u32 {
        u32::try_from(self.number(name)).unwrap_or(u32::MAX)
    }

    /// A switch.
    pub(crate) fn is_on(&self, name: &str) -> bool {
        self.text(name) == "true"
    }

    /// Every key with its value and where that came from.
    pub(crate) fn shown(&self) -> Vec<Setting> {
        let named = KEYS.iter().flat_map(|key| {
            let is_of_key =
                move |name: &&String| keys::find(name).is_ok_and(|found| found.name == key.name);
            self.values
                .keys()
                .filter(is_of_key)
                .map(move |name| (name, key))
        });
        let settings = named.map(|(name, key)| Setting {
            name: name.clone(),
            value: value::without_credentials(self.text(name)),
            source: match self.origin(name) {
                Origin::Default => "default",
                Origin::File => "file",
                Origin::Environment => "environment",
                Origin::Flag => "flag",
            },
            default: key.default,
            about: key.about,
        });
        settings.collect()
    }

    /// Values that did not come from the defaults, under their Kafka names, for DescribeConfigs.
    pub(crate) fn kafka_values(&self) -> Vec<(String, String)> {
        let named = KEYS.iter().filter_map(|key| {
            let (value, origin) = self.values.get(key.name)?;
            let kafka = key.kafka?;
            // Kafka's tools expect a bare number in the unit of the name.
            let value = match key.kind {
                ValueKind::Duration(..) if kafka.ends_with(".minutes") => {
                    (number(value)? / 60_000).to_string()
                }
                ValueKind::Duration(..) => number(value)?.to_string(),
                ValueKind::Word(_) if value.is_empty() || value == "auto" => return None,
                _ => value.clone(),
            };
            (*origin != Origin::Default).then(|| (kafka.to_owned(), value))
        });
        named.collect()
    }
}
