//! `POST /v1/queues/{topic}/{group}/settle`.
//!
//! Owns: the body of verdicts, and its commands.
//! Never: settles a part of a body that it does not understand.
//! Invariants: a receipt that is not among the refused ones is durably settled.
//! Source: docs/design/gateway.md#queues.

use std::collections::BTreeMap;

use api::Problem;
use api::problem::{BAD_BODY, CONTRADICTION, Kind};
use api::queue::{QueueCommand, QueueError, QueueReply, Settle, Settlement, Strictness, Verdict};
use model::ids::TopicId;
use model::limits::http::RECORDS_MAX;
use model::limits::queue::WHY_BYTES_MAX;
use model::time::words::duration_ms;
use serde::Deserialize;
use serde_json::{Value, json};

use super::receipt::Receipt;
use super::{key_in, send_all};
use crate::answer::{Answer, problem_json};
use crate::ask::Ask;
use crate::cores::Cores;
use crate::topics;

/// Bytes of a body. Short strings take many times the memory of their text.
const BODY_BYTES_MAX: usize = 256 << 10;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Verdicts {
    #[serde(default)]
    accept: Vec<String>,
    #[serde(default)]
    release: Vec<String>,
    #[serde(default)]
    reject: Vec<String>,
    #[serde(default)]
    renew: Vec<String>,
    after: Option<String>,
    reason: Option<String>,
}

/// Settles records by their receipts.
///
/// # Errors
/// The body is wrong, or none of the records was settled.
pub(crate) async fn settle(ask: Ask) -> Result<Answer, Problem> {
    let topic = topics::find(&ask.visitor, ask.name(0))?;
    if ask.body.len() > BODY_BYTES_MAX {
        let detail = format!("the body has more than {BODY_BYTES_MAX} bytes");
        return Err(Problem::new(BAD_BODY, detail));
    }
    let verdicts = ask.body_as::<Verdicts>()?.by_receipt()?;
    let count = verdicts.len();
    let refused = settle_all(&*ask.visitor.cores()?, (topic.id, ask.name(1)), verdicts).await;
    if let Some((_, problem)) = refused.first().filter(|_| refused.len() == count) {
        return Err(problem.clone());
    }
    let show = |(receipt, problem): &(Receipt, Problem)| json!({ "receipt": receipt.to_string(), "problem": problem_json(problem, None) });
    let shown: Vec<Value> = refused.iter().map(show).collect();
    let answer = Answer::json(&json!({ "settled": count - refused.len(), "refused": shown }));
    Ok(answer.with_status(if refused.is_empty() { 200 } else { 207 }))
}

impl Verdicts {
    fn by_receipt(self) -> Result<BTreeMap<Receipt, Verdict>, Problem> {
        let after = self
            .after
            .map(|text| milliseconds(("after", &text), BAD_BODY));
        // The reason travels to the leader once for each receipt.
        let why = self.reason.map(|mut text| {
            text.truncate(text.floor_char_boundary(WHY_BYTES_MAX));
            text.into()
        });
        let after_ms = after.transpose()?;
        let lists = [
            (self.accept, Verdict::Accept),
            (self.release, Verdict::Release { after_ms }),
            (self.reject, Verdict::Reject { why }),
            (self.renew, Verdict::Renew),
        ];
        let mut all = BTreeMap::new();
        for (texts, verdict) in lists {
            for text in texts {
                let receipt = Receipt::parse(&text).ok_or_else(|| {
                    let detail =
                        format!("`{text}` is not a receipt; take it from a record of `take`");
                    Problem::new(BAD_BODY, detail)
                })?;
                let before = all.insert(receipt, verdict.clone());
                if before.is_some_and(|before| before != verdict) {
                    return Err(Problem::new(
                        CONTRADICTION,
                        format!("{text} has two verdicts"),
                    ));
                }
            }
        }
        if all.len() > RECORDS_MAX {
            let detail = format!(
                "{} receipts are given, the limit is {RECORDS_MAX}",
                all.len()
            );
            return Err(Problem::new(BAD_BODY, detail));
        }
        Ok(all)
    }
}

/// Settles each record whose lock still holds, and gives the others.
pub(super) async fn settle_all(
    cores: &Cores,
    (topic, group): (TopicId, &str),
    verdicts: BTreeMap<Receipt, Verdict>,
) -> Vec<(Receipt, Problem)> {
    let verdicts: Vec<(Receipt, Verdict)> = verdicts.into_iter().collect();
    // The ranges of a command must not overlap, and two receipts may name one offset.
    let takes = verdicts.chunk_by(|(one, _), (next, _)| {
        (one.worker, one.partition) == (next.worker, next.partition) && one.offset < next.offset
    });
    let takes: Vec<_> = takes.collect();
    let commands = takes.iter().filter_map(|take| {
        let (first, _) = take.first()?;
        let ranges = take.iter().map(|(receipt, verdict)| Settlement {
            first: receipt.offset,
            last: receipt.offset,
            deliveries: Some(receipt.deliveries),
            verdict: verdict.clone(),
        });
        Some(QueueCommand::Settle(Settle {
            queue: key_in(topic, first.partition, group),
            member: first.worker.member(),
            ranges: ranges.collect(),
            strictness: Strictness::EachRange,
        }))
    });
    let replies = send_all(cores, commands.collect()).await;
    let mut refused = Vec::new();
    for (take, reply) in takes.into_iter().zip(replies) {
        if let Ok(QueueReply::Settled(Ok(missed))) = reply {
            let missed = missed.into_iter().filter_map(|at| take.get(at as usize));
            refused.extend(missed.map(|(one, _)| (*one, QueueError::NotHeld(one.offset).into())));
        } else {
            let problem = reply.err().unwrap_or_else(Ask::no_answer);
            refused.extend(take.iter().map(|(one, _)| (*one, problem.clone())));
        }
    }
    refused
}

/// A named duration such as `5m`, in ms.
pub(super) fn milliseconds(
    (name, text): (&str, &str),
    kind: &'static Kind,
) -> Result<u32, Problem> {
    let ms = duration_ms(text).and_then(|ms| u32::try_from(ms).ok());
    ms.ok_or_else(|| {
        let detail = format!("{name} is `{text}`; write it as 500ms, 30s or 5m, up to 49d");
        Problem::new(kind, detail)
    })
}

#[cfg(test)]
mod tests;
