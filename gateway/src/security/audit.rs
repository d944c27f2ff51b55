//! `GET /v1/audit`: the audit log, newest first.
//!
//! Owns: the walk backwards through the topic.
//! Never: verifies the chain; `rapidmq audit verify` does, without trusting the broker.
//! Invariants: following `next` shows every matching event once.
//! Source: docs/design/security.md#audit.

use std::ops::Range;

use api::Problem;
use api::audit::AUDIT_TOPIC;
use api::metadata::{TopicKey, TopicView};
use api::partition::Fetched;
use api::problem::{BAD_PARAMETER, DAMAGED};
use model::batch::{BatchError, Batches, Records};
use model::ids::PartitionId;
use model::limits::http::{AUDIT_SCAN_MAX, READ_BYTES_MAX, ROWS_MAX};
use model::offset::{Offset, Position};
use serde_json::{Value, json};
use tokio::task::spawn_blocking;

use super::require_logins;
use crate::answer::Answer;
use crate::ask::Ask;
use crate::cores::Cores;
use crate::list::{self, number};
use crate::{places, records, topics};

/// Parameters of the audit log.
pub(crate) const PARAMETERS: &[&str] = &["q", "result", "limit", "before"];

/// Events of an answer without `limit`.
const EVENTS: usize = 100;
/// Records that are read in one step backwards.
const STEP: u64 = 1_000;

#[derive(Clone)]
struct Filter {
    text: String,
    result: Option<String>,
}

impl Filter {
    fn read(ask: &Ask) -> Result<Self, Problem> {
        match ask.query.get("result") {
            result @ (None | Some("allowed" | "denied" | "failed")) => Ok(Self {
                text: ask.query.get("q").unwrap_or_default().to_owned(),
                result: result.map(str::to_owned),
            }),
            Some(other) => Err(Problem::new(
                BAD_PARAMETER,
                format!("result is `{other}`; it can be allowed, denied or failed"),
            )),
        }
    }

    fn takes(&self, event: &Value) -> bool {
        let fields = [
            "principal",
            "address",
            "action",
            "resource",
            "rule",
            "detail",
        ];
        let mut texts = fields.iter().filter_map(|field| event[*field].as_str());
        // A head is a signature over the chain, not an event.
        event["action"] != "HEAD"
            && self
                .result
                .as_ref()
                .is_none_or(|result| event["result"] == *result)
            && texts.any(|text| list::matches(&self.text, text))
    }

    /// The matching events of `range`, whose start moves behind the fetched records.
    fn sift(
        &self,
        fetched: &Fetched,
        range: &mut Range<u64>,
    ) -> Result<Vec<(u64, Value)>, BatchError> {
        let (mut found, mut scratch) = (Vec::new(), Vec::new());
        for batch in fetched.records.iter().flat_map(|chunk| Batches::new(chunk)) {
            let (info, bytes) = batch?;
            for record in
                Records::open_within(bytes, &info, &mut scratch, records::UNPACKED_BYTES_MAX)?
            {
                let record = record?;
                let offset = record.offset(&info).get();
                let text = record.value.filter(|_| range.contains(&offset));
                let event = text.and_then(|text| serde_json::from_slice(text).ok());
                found.extend(
                    event
                        .filter(|event| self.takes(event))
                        .map(|event| (offset, event)),
                );
            }
            range.start = range.start.max(info.end_offset().get());
        }
        Ok(found)
    }
}

/// Lists the events of this broker.
///
/// # Errors
/// A parameter is wrong, or the log cannot be read.
pub(crate) async fn list(ask: Ask) -> Result<Answer, Problem> {
    require_logins(&ask)?;
    let filter = Filter::read(&ask)?;
    let limit = number(&ask.query, "limit")?
        .unwrap_or(EVENTS)
        .clamp(1, ROWS_MAX);
    let before = number(&ask.query, "before")?.and_then(|offset| i64::try_from(offset).ok());
    let (topic, cores) = (
        topics::find(&ask.visitor, AUDIT_TOPIC)?,
        ask.visitor.cores()?,
    );
    let own = [crate::broker::serving(&ask.desk)?.broker];
    let Some(partition) = topic
        .partitions
        .iter()
        .find(|one| one.replicas == own)
        .map(|one| one.partition)
    else {
        // A broker adds its partition with its first event.
        return Ok(Answer::json(&json!({ "items": [], "next": null })));
    };
    let at = (&TopicKey::Id(topic.id), partition);
    let start = places::resolve(&cores, at, Position::Start).await?.get();
    let mut next = places::resolve(&cores, at, before.map_or(Position::End, Position::At))
        .await?
        .get();
    let floor = next.saturating_sub(AUDIT_SCAN_MAX).max(start);
    let mut items = Vec::new();
    while next > floor && items.len() < limit {
        let _turn = ask.desk.readers.acquire().await;
        let from = next.saturating_sub(STEP).max(floor);
        let mut found = read(&cores, (&topic, partition), from..next, &filter).await?;
        let shown = found.split_off(found.len().saturating_sub(limit - items.len()));
        next = found.last().map_or(from, |(offset, _)| offset + 1);
        items.extend(shown.into_iter().rev().map(|(_, event)| event));
    }
    Ok(Answer::json(
        &json!({ "items": items, "next": (next > start).then_some(next) }),
    ))
}

async fn read(
    cores: &Cores,
    (topic, partition): (&TopicView, PartitionId),
    mut range: Range<u64>,
    filter: &Filter,
) -> Result<Vec<(u64, Value)>, Problem> {
    let mut found = Vec::new();
    while !range.is_empty() {
        let place = (topic, partition, Offset::new(range.start));
        let fetched = records::fetch(cores, place, (READ_BYTES_MAX, None)).await??;
        if fetched.bytes == 0 {
            break;
        }
        let filter = filter.clone();
        let sifted = spawn_blocking(move || (filter.sift(&fetched, &mut range), range));
        let (more, rest) = sifted.await.map_err(|_| Ask::no_answer())?;
        found.extend(more.map_err(|error| Problem::new(DAMAGED, error.to_string()))?);
        range = rest;
    }
    Ok(found)
}
