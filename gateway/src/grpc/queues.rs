//! Conversion between the gRPC and the WebSocket messages of queues.
//!
//! Owns: both directions.
//! Never: delivers a record that lacks a part, or one that would end the call.
//! Invariants: a record that is left out is named by a problem; its lock ends by itself.
//! Source: docs/design/gateway.md#grpc.

use api::Problem;
use api::problem::BODY_TOO_LARGE;
use model::limits::http::GRPC_BYTES_MAX;
use prost::Message;
use serde_json::{Value, json};

use super::messages::{fetched, has_cut, items, problem, text};
use super::proto::{Delivery, Refused, SettleRequest, SettleResponse, TakeRequest, TakeResponse};
use crate::answer::problem_json;

/// Bytes of a record that leave room for the rest of its message. One of this size travels alone.
const RECORD_BYTES_MAX: usize = GRPC_BYTES_MAX - 1_024;

pub(super) fn take(take: &TakeRequest) -> Value {
    let mut asked = json!({ "topic": take.topic, "group": take.group, "json": "text" });
    if take.lock_ms > 0 {
        asked["lock"] = format!("{}ms", take.lock_ms).into();
    }
    asked
}

pub(super) fn settle(settle: &SettleRequest) -> Value {
    json!({
        "topic": settle.topic,
        "group": settle.group,
        "accept": settle.accept,
        "release": settle.release,
        "reject": settle.reject,
        "renew": settle.renew,
        "after": settle.after_ms.map(|ms| format!("{ms}ms")),
        "reason": Some(&settle.reason).filter(|reason| !reason.is_empty()),
    })
}

pub(super) fn taken(answer: &Value) -> TakeResponse {
    let seconds = answer["lock_seconds"].as_f64().unwrap_or(0.0);
    let lock = std::time::Duration::try_from_secs_f64(seconds + 0.000_5).unwrap_or_default();
    let mut taken = TakeResponse {
        deliveries: Vec::new(),
        lock_ms: u32::try_from(lock.as_millis()).unwrap_or(u32::MAX),
        problem: answer.get("problem").map(problem),
    };
    for (shown, record) in items(answer, "records").zip(fetched(answer).records) {
        if has_cut(shown) || record.encoded_len() > RECORD_BYTES_MAX {
            let detail = format!(
                "the record at {}@{} has more than 4 MiB: Kafka clients can take it; it has used one credit, so grant another",
                shown["partition"], record.offset
            );
            let too_large = problem_json(&Problem::new(BODY_TOO_LARGE, detail), None);
            taken.problem = Some(problem(&too_large));
            continue;
        }
        taken.deliveries.push(Delivery {
            record: Some(record),
            receipt: text(&shown["receipt"]),
            count: count(&shown["deliveries"]),
        });
    }
    taken
}

pub(super) fn settled(answer: &Value) -> SettleResponse {
    let refused = items(answer, "refused").map(|one| Refused {
        receipt: text(&one["receipt"]),
        problem: Some(problem(&one["problem"])),
    });
    SettleResponse {
        settled: count(&answer["settled"]),
        refused: refused.collect(),
    }
}

fn count(value: &Value) -> u32 {
    u32::try_from(value.as_u64().unwrap_or(0)).unwrap_or(u32::MAX)
}
