//! `rapidmq schema`: the schema registry.
//!
//! Owns: the verbs, and the language of a file by its name.
//! Never: parses a schema; the broker does.
//! Invariants: `check` changes nothing, and its exit code is 1 for an incompatible schema.
//! Source: docs/schemas.md#command-line.

use std::io::Read as _;
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use serde_json::{Value, json};

use super::failure::{Failure, Kind};
use super::http::{Asked, encoded};
use super::output::{self, Format, Listing};

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List the subjects with their latest versions, or the versions of one subject.
    #[command(alias = "ls")]
    List(List),
    /// Print a schema.
    Get(Get),
    /// Register a schema as the next version of a subject.
    Add(Offer),
    /// Test whether a subject would accept a schema; the exit code is 1 if not.
    Check(Offer),
    /// Delete a subject or one version. Its ids stay readable until it is deleted permanently.
    #[command(alias = "rm")]
    Delete(Delete),
    /// Show or change the compatibility level and the mode of a subject, or of the whole registry.
    Config(Config),
}

#[derive(Debug, Args)]
pub(crate) struct List {
    /// List the versions of this subject.
    subject: Option<String>,
    /// Include what is soft-deleted.
    #[arg(long)]
    deleted: bool,
    #[command(flatten)]
    asked: Asked,
}

#[derive(Debug, Args)]
pub(crate) struct Get {
    /// The subject, such as orders-value.
    #[arg(required_unless_present = "id")]
    subject: Option<String>,
    /// The version.
    #[arg(default_value = "latest")]
    version: String,
    /// The id of the schema, in place of a subject.
    #[arg(long, conflicts_with = "subject")]
    id: Option<u32>,
    #[command(flatten)]
    asked: Asked,
}

#[derive(Debug, Args)]
pub(crate) struct Offer {
    /// The subject, such as orders-value.
    subject: String,
    /// The file with the schema; - for the standard input.
    file: PathBuf,
    /// Its language. By default .proto is Protobuf, .json is JSON Schema, and anything else is Avro.
    #[arg(long = "type", value_enum)]
    language: Option<Language>,
    /// A schema that it refers to, repeatable. The version defaults to the latest.
    #[arg(long = "reference", value_name = "NAME=SUBJECT[@VERSION]", value_parser = reference)]
    references: Vec<Value>,
    /// Store the normal form, which all spellings of the schema share.
    #[arg(long)]
    normalize: bool,
    #[command(flatten)]
    asked: Asked,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Language {
    Avro,
    Protobuf,
    Json,
}

#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// The subject.
    subject: String,
    /// Only this version.
    version: Option<String>,
    /// Remove what was soft-deleted before. Records with its ids can no longer be read.
    #[arg(long)]
    permanent: bool,
    #[command(flatten)]
    asked: Asked,
}

#[derive(Debug, Args)]
pub(crate) struct Config {
    /// The subject; the whole registry without one.
    subject: Option<String>,
    /// BACKWARD, FORWARD or FULL, each also with _TRANSITIVE, or NONE.
    #[arg(long, value_name = "LEVEL")]
    compatibility: Option<String>,
    /// READWRITE, READONLY, READONLY_OVERRIDE or IMPORT.
    #[arg(long, conflicts_with = "compatibility")]
    mode: Option<String>,
    /// Return to the inherited compatibility level.
    #[arg(long, conflicts_with_all = ["compatibility", "mode"])]
    reset: bool,
    #[command(flatten)]
    asked: Asked,
}

/// Runs the verb.
///
/// # Errors
/// The registry refuses, or the broker cannot be reached.
pub(crate) fn run(verb: &Verb) -> Result<(), Failure> {
    match verb {
        Verb::List(args) => list(args),
        Verb::Get(args) => get(args),
        Verb::Add(args) => {
            let added = args.send("subjects", "")?;
            show(&[added], &["subject", "version", "id"], args.asked.output)
        }
        Verb::Check(args) => check(args),
        Verb::Delete(args) => delete(args),
        Verb::Config(args) => config(args),
    }
}

fn list(args: &List) -> Result<(), Failure> {
    let http = args.asked.open()?;
    let mut query = format!("deleted={}&omitSchema=true", args.deleted);
    match &args.subject {
        Some(subject) => {
            // This reports a subject that does not exist.
            http.get(&format!(
                "v1/registry/subjects/{}/versions?{query}",
                encoded(subject)
            ))?;
            query += &format!("&subjectPrefix={}", encoded(subject));
        }
        None => query += "&latestOnly=true",
    }
    let mut rows = http
        .get(&format!("v1/registry/schemas?{query}"))?
        .as_array()
        .cloned()
        .unwrap_or_default();
    rows.retain(|row| {
        args.subject
            .as_ref()
            .is_none_or(|subject| row["subject"] == **subject)
    });
    for row in &mut rows {
        row["type"] = row["schemaType"].clone();
        row["deleted"] = (row["deleted"] == true).into();
    }
    show(
        &rows,
        &["subject", "version", "id", "type", "deleted"],
        args.asked.output,
    )
}

fn get(args: &Get) -> Result<(), Failure> {
    let path = match (&args.subject, args.id) {
        (Some(subject), _) => format!(
            "subjects/{}/versions/{}",
            encoded(subject),
            encoded(&args.version)
        ),
        (None, id) => format!("schemas/ids/{}", id.unwrap_or_default()),
    };
    let found = args.asked.open()?.get(&format!("v1/registry/{path}"))?;
    match args.asked.output {
        Format::Table => output::line(found["schema"].as_str().unwrap_or_default().trim_end()),
        format => output::document(&found, format),
    }
}

fn check(args: &Offer) -> Result<(), Failure> {
    let verdict = args.send("compatibility/subjects", "&verbose=true")?;
    let messages = Vec::from_iter(
        verdict["messages"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Value::as_str),
    );
    match args.asked.output {
        Format::Table if messages.is_empty() => output::line("compatible")?,
        Format::Table => {}
        format => output::document(&verdict, format)?,
    }
    match messages.is_empty() {
        true => Ok(()),
        false => Err(Failure::new(
            Kind::Failed,
            format!("{} would refuse this schema", args.subject),
        )
        .why(messages.join("; "))
        .fix("change the schema, or the level with `rapidmq schema config`")),
    }
}

fn delete(args: &Delete) -> Result<(), Failure> {
    let version = args
        .version
        .as_ref()
        .map(|version| format!("/versions/{}", encoded(version)));
    let path = format!(
        "v1/registry/subjects/{}{}?permanent={}",
        encoded(&args.subject),
        version.unwrap_or_default(),
        args.permanent
    );
    let deleted = args.asked.open()?.delete(&path)?;
    let versions = deleted
        .as_array()
        .map_or(std::slice::from_ref(&deleted), Vec::as_slice);
    let how = if args.permanent {
        "permanently"
    } else {
        "softly"
    };
    let rows = Vec::from_iter(
        versions
            .iter()
            .map(|version| json!({ "subject": args.subject, "version": version, "deleted": how })),
    );
    show(&rows, &["subject", "version", "deleted"], args.asked.output)
}

fn config(args: &Config) -> Result<(), Failure> {
    let http = args.asked.open()?;
    let path = |what: &str| {
        format!(
            "v1/registry/{what}/{}?defaultToGlobal=true",
            encoded(args.subject.as_deref().unwrap_or_default())
        )
    };
    if let Some(level) = &args.compatibility {
        http.put(&path("config"), &json!({ "compatibility": level }))?;
    }
    if let Some(mode) = &args.mode {
        http.put(&path("mode"), &json!({ "mode": mode }))?;
    }
    if args.reset {
        http.delete(&path("config"))?;
    }
    let field = |what, name: &str| http.get(&path(what)).map(|found| found[name].clone());
    let row = json!({ "subject": args.subject, "compatibility": field("config", "compatibilityLevel")?, "mode": field("mode", "mode")? });
    show(
        &[row],
        &["subject", "compatibility", "mode"],
        args.asked.output,
    )
}

impl Offer {
    fn send(&self, root: &str, query: &str) -> Result<Value, Failure> {
        let mut text = String::new();
        let read = match self.file.to_str() {
            Some("-") => std::io::stdin().read_to_string(&mut text),
            _ => {
                std::fs::File::open(&self.file).and_then(|mut file| file.read_to_string(&mut text))
            }
        };
        read.map_err(|error| {
            Failure::new(
                Kind::Usage,
                format!("{} cannot be read", self.file.display()),
            )
            .why(error.to_string())
        })?;
        let language = match (
            self.language,
            self.file.extension().and_then(|end| end.to_str()),
        ) {
            (Some(Language::Protobuf), _) | (None, Some("proto")) => "PROTOBUF",
            (Some(Language::Json), _) | (None, Some("json")) => "JSON",
            (Some(Language::Avro) | None, _) => "AVRO",
        };
        let path = format!(
            "v1/registry/{root}/{}/versions?normalize={}{query}",
            encoded(&self.subject),
            self.normalize
        );
        self.asked.open()?.post(
            &path,
            &json!({ "schema": text, "schemaType": language, "references": self.references }),
        )
    }
}

fn reference(text: &str) -> Result<Value, String> {
    let (name, target) = text
        .split_once('=')
        .ok_or("write NAME=SUBJECT or NAME=SUBJECT@VERSION")?;
    let numbered = target
        .rsplit_once('@')
        .and_then(|(subject, version)| Some((subject, version.parse::<i32>().ok()?)));
    let (subject, version) = numbered.unwrap_or((target, -1));
    Ok(json!({ "name": name, "subject": subject, "version": version }))
}

fn show(rows: &[Value], columns: &'static [&'static str], format: Format) -> Result<(), Failure> {
    let rows = rows
        .iter()
        .map(|row| columns.iter().map(|column| row[*column].clone()).collect());
    output::listing(
        &Listing {
            columns,
            rows: rows.collect(),
        },
        format,
    )
}
