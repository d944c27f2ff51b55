//! Machine checks and the support bundle.
//!
//! Owns: `/v1/doctor`, the bundle.
//! Never: lets records, keys or secrets leave; the bundle has names, numbers and the log.
//! Invariants: slow work runs on a helper thread.
//! Source: docs/design/gateway.md#http.

use std::sync::Arc;

use api::Problem;
use api::operator::Finding;
use api::problem::STORAGE;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};
use tar::{Builder, Header};
use tokio::task::spawn_blocking;

use crate::answer::Answer;
use crate::ask::Ask;
use crate::configs;
use crate::desk::Desk;
use crate::query::Query;
use crate::{alerts, broker, clock, health, metrics, process};

const ARCHIVE: &str = "application/gzip";

async fn findings(desk: &Desk) -> Result<Vec<Finding>, Problem> {
    let operator = Arc::clone(&desk.operator);
    let findings = spawn_blocking(move || operator.diagnose()).await;
    findings.map_err(|_| Problem::new(STORAGE, "the broker stops"))
}

fn show(finding: &Finding) -> Value {
    json!({
        "check": finding.check,
        "verdict": finding.verdict,
        "found": finding.found,
        "fix": (finding.verdict != "ok").then_some(&finding.fix),
    })
}

/// `GET /v1/doctor`: checks the machine, which writes 200 blocks beside the data.
///
/// # Errors
/// The broker stops.
pub(crate) async fn look(ask: Ask) -> Result<Answer, Problem> {
    let items: Vec<Value> = findings(&ask.desk).await?.iter().map(show).collect();
    Ok(Answer::json(
        &json!({ "total": items.len(), "items": items }),
    ))
}

/// `POST /v1/doctor/bundle`: a support archive.
///
/// # Errors
/// The broker does not answer.
pub(crate) async fn bundle(ask: Ask) -> Result<Answer, Problem> {
    let desk = &ask.desk;
    let findings: Vec<Value> = findings(desk).await?.iter().map(show).collect();
    let checks = health::ready(&desk.state, &desk.limits);
    process::update_meters(&desk.process, desk.state.phase(), &*desk.operator);
    let families = metrics::gather(desk.meters(), &desk.process);
    let metrics = metrics::write(
        (&families, &[]),
        desk.version,
        desk.state.driver(),
        metrics::Form::Prometheus,
    );
    let events = {
        let mut events = desk.events.borrow_mut();
        events.keep(desk.operator.take_events());
        events.list(&Query::default(), clock::wall_ms())?
    };
    let topics = ask.visitor.topics();
    let topics: Vec<Value> = topics
        .iter()
        .map(|topic| json!({ "name": topic.name, "partitions": topic.partitions.len(), "view": topic.source.is_some() }))
        .collect();
    let files = [
        ("cluster.json", broker::cluster(&ask.visitor)?.to_string()),
        ("cores.json", broker::cores(desk)?.to_string()),
        (
            "configuration.json",
            configs::shown(&ask).await?.to_string(),
        ),
        ("doctor.json", json!(findings).to_string()),
        ("ready.json", health::as_json(&checks).to_string()),
        ("alerts.json", alerts::shown(&ask.visitor).to_string()),
        ("topics.json", json!(topics).to_string()),
        ("log.json", events.to_string()),
        ("metrics.txt", metrics),
    ];
    let packed = spawn_blocking(move || pack(&files)).await;
    let packed = packed.map_err(|_| Problem::new(STORAGE, "the broker stops"))?;
    let packed = packed.map_err(|error| Problem::new(STORAGE, error.to_string()))?;
    let name = "attachment; filename=\"rapidmq-bundle.tar.gz\"";
    Ok(Answer::new(ARCHIVE, packed).with_header(hyper::header::CONTENT_DISPOSITION, name))
}

fn pack(files: &[(&str, String)]) -> std::io::Result<Vec<u8>> {
    let mut archive = Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
    for (name, text) in files {
        let text = without_secrets(text);
        let mut header = Header::new_gnu();
        header.set_size(u64::try_from(text.len()).unwrap_or(0));
        header.set_mode(0o644);
        let path = format!("rapidmq-bundle/{name}");
        archive.append_data(&mut header, path, text.as_bytes())?;
    }
    archive.into_inner()?.finish()
}

/// Words that may precede a secret in a log line or URL.
const SECRETS: [&str; 5] = ["password", "secret", "token", "authorization", "apikey"];

/// Masks the text after such words, and the user and password in a URL.
pub(crate) fn without_secrets(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((start, end)) = next_secret(rest) {
        safe.push_str(rest.get(..start).unwrap_or_default());
        safe.push_str("***");
        rest = rest.get(end..).unwrap_or_default();
    }
    safe.push_str(rest);
    safe
}

/// The range of the next secret.
fn next_secret(text: &str) -> Option<(usize, usize)> {
    let lower = text.to_ascii_lowercase();
    let is_end = |letter: char| letter.is_whitespace() || "\"'\\,;&}".contains(letter);
    let after_word = SECRETS.iter().filter_map(|word| {
        let mut from = 0;
        while let Some(found) = lower.get(from..)?.find(word) {
            let behind = from + found + word.len();
            let rest = lower.get(behind..)?;
            let is_named = lower.get(..from + found)?.ends_with('{');
            // `password=x`, `"password":"x"`, `Authorization: Bearer x`.
            let value = rest.trim_start_matches(['"', '\\', ' ']);
            if let Some(value) = value.strip_prefix(['=', ':']).filter(|_| !is_named) {
                let value = value.trim_start_matches(['"', '\\', ' ']);
                let value = value.strip_prefix("bearer ").unwrap_or(value);
                let start = text.len() - value.len();
                let length = value.find(is_end).unwrap_or(value.len());
                if length > 0 && !value.starts_with("***") && !value.starts_with("{secret:") {
                    return Some((start, start + length));
                }
            }
            from = behind;
        }
        None
    });
    let in_address = || {
        let mut from = 0;
        while let Some(found) = lower.get(from..)?.find("://") {
            let start = from + found + 3;
            let host = lower.get(start..)?;
            let length = host
                .find(|letter| is_end(letter) || letter == '/')
                .unwrap_or(host.len());
            if let Some(at) = host
                .get(..length)?
                .rfind('@')
                .filter(|at| host.get(..*at) != Some("***"))
            {
                return Some((start, start + at));
            }
            from = start;
        }
        None
    };
    after_word.chain(in_address()).min()
}

#[cfg(test)]
mod tests;
