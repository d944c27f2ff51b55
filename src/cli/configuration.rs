//! `rapidmq config`: keys, a broker's configuration, and file checks.
//!
//! Owns: the verbs.
//! Never: changes a file or a broker.
//! Invariants: `check` refuses what a start would refuse.
//! Source: docs/design/interface.md#conventions.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use serde_json::json;

use super::failure::{Failure, Kind};
use super::http::Asked;
use super::output::{self, Format, Listing};
use super::serve;
use crate::config::{KEYS, Origin, Settings, markdown};

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List every key with its default.
    List {
        /// Output format.
        #[arg(long, value_enum, default_value_t = Format::Table)]
        output: Format,
    },
    /// Show the configuration of a running broker.
    Get {
        /// Only keys with this in their name.
        key: Option<String>,
        /// Show where each value comes from, its default, and when a change takes effect.
        #[arg(long)]
        origin: bool,
        #[command(flatten)]
        asked: Asked,
    },
    /// Check a configuration file and the RAPIDMQ_ variables as a start would.
    Check {
        /// File (TOML).
        file: PathBuf,
    },
    /// Print docs/configuration.md.
    Reference,
}

/// Runs the verb.
///
/// # Errors
/// The file is wrong, the broker cannot be reached, or standard output is gone.
pub(crate) fn run(verb: &Verb) -> Result<(), Failure> {
    match verb {
        Verb::Reference => output::bytes(markdown().as_bytes()),
        Verb::List { output } => list(*output),
        Verb::Get { key, origin, asked } => get(asked, (key.as_deref(), *origin)),
        Verb::Check { file } => output::line(&check(file, std::env::vars_os())?),
    }
}

/// Checks a file together with these variables, and returns the verdict.
///
/// # Errors
/// A start would refuse them.
pub(super) fn check(
    file: &Path,
    variables: impl Iterator<Item = (OsString, OsString)>,
) -> Result<String, Failure> {
    let mut settings = Settings::defaults();
    settings.read_file(file)?;
    let in_file: Vec<_> = settings.chosen().map(str::to_owned).collect();
    settings.read_environment(variables)?;
    for remark in settings.remarks() {
        output::remark(remark);
    }
    for key in in_file
        .iter()
        .filter(|key| settings.origin(key) != Origin::File)
    {
        output::remark(&format!("the environment overrides {key}"));
    }
    serve::check(&settings)?;
    Ok(format!(
        "{} is right; keys that it sets: {}",
        file.display(),
        in_file.len()
    ))
}

fn list(format: Format) -> Result<(), Failure> {
    let rows = KEYS.iter().map(|key| {
        vec![
            json!(key.name),
            json!(key.kind.name()),
            json!(key.default),
            json!(key.about),
        ]
    });
    let listing = Listing {
        columns: &["key", "type", "default", "about"],
        rows: rows.collect(),
    };
    output::listing(&listing, format)
}

fn get(asked: &Asked, (key, has_origin): (Option<&str>, bool)) -> Result<(), Failure> {
    let answer = asked.open()?.get("v1/configs")?;
    let columns: &[&str] = match has_origin {
        true => &["name", "value", "source", "default", "changes"],
        false => &["name", "value"],
    };
    let items = answer["items"].as_array().into_iter().flatten();
    let fits = |name: &str| key.is_none_or(|key| name.contains(key));
    let items = items.filter(|item| item["name"].as_str().is_some_and(fits));
    let rows: Vec<_> = items
        .map(|item| columns.iter().map(|column| item[*column].clone()).collect())
        .collect();
    if let Some(key) = key.filter(|_| rows.is_empty()) {
        return Err(
            Failure::new(Kind::NotFound, format!("no key has `{key}` in its name"))
                .fix("rapidmq config get lists all"),
        );
    }
    output::listing(&Listing { columns, rows }, asked.output)
}
