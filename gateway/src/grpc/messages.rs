//! Conversion between gRPC and HTTP messages.
//!
//! Owns: both directions.
//! Never: changes a byte of a key or value.
//! Invariants: what HTTP shows as text, JSON or base64 is the same bytes here.
//! Source: docs/design/gateway.md#grpc.

use api::problem::BODY_TOO_LARGE;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use model::time::words::date_ms;
use serde_json::{Map, Value, json};

use super::proto::stream_request::Ask;
use super::proto::stream_response::Answer;
use super::proto::{
    Acks, FetchRequest, FetchResponse, Header, Missed, Problem, ProduceResponse, Record, Stored,
    StreamRequest, StreamResponse,
};
use super::queues;
use crate::answer::problem_json;
use crate::query::encode;

pub(super) fn address(topic: &str) -> String {
    format!("/v1/topics/{}/records", encode(topic))
}

pub(super) fn acks(acks: i32) -> &'static str {
    match Acks::try_from(acks) {
        Ok(Acks::Leader) => "leader",
        Ok(Acks::None) => "none",
        Ok(Acks::All) | Err(_) => "all",
    }
}

fn bytes(value: Option<&[u8]>) -> Value {
    value.map_or(
        Value::Null,
        |value| json!({ "type": "binary", "data": STANDARD.encode(value) }),
    )
}

/// The body of a write.
pub(super) fn records(records: Vec<Record>) -> Value {
    let records = records.into_iter().map(|record| {
        let headers = record.headers.iter();
        let headers = headers
            .map(|header| json!({ "name": header.name, "value": bytes(header.value.as_deref()) }));
        json!({
            "partition": record.partition,
            "key": bytes(record.key.as_deref()),
            "value": bytes(record.value.as_deref()),
            "headers": headers.collect::<Vec<_>>(),
        })
    });
    json!({ "records": records.collect::<Vec<_>>() })
}

/// Parameters of a read.
pub(super) fn wishes(request: &FetchRequest) -> Vec<(&'static str, String)> {
    let partitions = request.partitions.iter().map(i32::to_string);
    let all = [
        ("json", "text".to_owned()),
        ("from", request.from.clone()),
        ("group", request.group.clone()),
        // A subscription replaces it, and a single read refuses it.
        ("replay", request.replay.iter().map(|_| "true").collect()),
        ("cursor", request.cursor.clone()),
        ("partitions", partitions.collect::<Vec<_>>().join(",")),
        ("filter", request.filter.clone()),
        ("slow", request.slow.clone()),
        ("behind", request.behind.clone()),
        (
            "max",
            if request.max == 0 {
                String::new()
            } else {
                request.max.to_string()
            },
        ),
        (
            "wait",
            if request.wait_ms == 0 {
                String::new()
            } else {
                format!("{}ms", request.wait_ms)
            },
        ),
    ];
    all.into_iter()
        .filter(|(_, wish)| !wish.is_empty())
        .collect()
}

fn raw(value: &Value) -> Option<Vec<u8>> {
    let text = value["text"].as_str().or(value["data"].as_str())?;
    match value["type"].as_str() {
        Some("binary") => STANDARD.decode(text).ok(),
        _ => Some(text.as_bytes().to_vec()),
    }
}

fn number(value: &Value) -> i64 {
    value.as_i64().unwrap_or(0)
}

fn small(value: &Value) -> i32 {
    i32::try_from(number(value)).unwrap_or(0)
}

pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

pub(super) fn items<'v>(value: &'v Value, name: &str) -> impl Iterator<Item = &'v Value> {
    value[name].as_array().into_iter().flatten()
}

/// HTTP has times to the millisecond.
fn time(value: &Value) -> i64 {
    let text = value.as_str().unwrap_or_default();
    let millis = text
        .split_once('.')
        .and_then(|(_, part)| part.get(..3)?.parse::<i64>().ok());
    let whole = text.split_once('.').map_or(text, |(whole, _)| whole);
    date_ms(whole).unwrap_or(0) + millis.unwrap_or(0)
}

/// Records of an answer.
pub(super) fn fetched(answer: &Value) -> FetchResponse {
    let records = items(answer, "records").map(|record| Record {
        topic: text(&record["topic"]),
        partition: Some(small(&record["partition"])),
        offset: number(&record["offset"]),
        timestamp_ms: time(&record["timestamp"]),
        key: raw(&record["key"]),
        value: raw(&record["value"]),
        headers: items(record, "headers")
            .map(|header| Header {
                name: text(&header["name"]),
                value: raw(&header["value"]),
            })
            .collect(),
    });
    FetchResponse {
        state: text(&answer["state"]),
        records: records.collect(),
        next: text(&answer["next"]),
        records_gone: answer["records_gone"].as_u64().unwrap_or(0),
        missed: items(answer, "missed").map(missed).collect(),
    }
}

fn missed(missed: &Value) -> Missed {
    Missed {
        partition: small(&missed["partition"]),
        first: number(&missed["first"]),
        last: number(&missed["last"]),
        records: missed["records"].as_u64().unwrap_or(0),
    }
}

pub(super) fn problem(problem: &Value) -> Problem {
    Problem {
        code: text(&problem["code"]),
        title: text(&problem["title"]),
        detail: text(&problem["detail"]),
        why: text(&problem["why"]),
        fix: text(&problem["fix"]),
    }
}

/// Results of a write.
pub(super) fn stored(answer: &Value) -> ProduceResponse {
    let results = items(answer, "results").map(|result| Stored {
        partition: small(&result["partition"]),
        offset: number(&result["offset"]),
        timestamp_ms: time(&result["timestamp"]),
        problem: result.get("problem").map(problem),
    });
    ProduceResponse {
        results: results.collect(),
    }
}

/// A request in the WebSocket form.
pub(super) fn question(question: StreamRequest) -> Value {
    let mut asked = Map::from_iter([("id".to_owned(), json!(question.id))]);
    let (name, value) = match question.ask {
        None => return Value::Object(asked),
        Some(Ask::Steer(order)) => ("steer", json!(order)),
        Some(Ask::Credit(credit)) => ("credit", json!(credit)),
        Some(Ask::Cancel(is_over)) => ("cancel", json!(is_over)),
        Some(Ask::Take(take)) => ("take", queues::take(&take)),
        Some(Ask::Settle(settle)) => ("settle", queues::settle(&settle)),
        Some(Ask::Commit(commit)) => {
            let place =
                json!({ "group": commit.group, "topic": commit.topic, "cursor": commit.cursor });
            ("commit", place)
        }
        Some(Ask::Produce(produce)) => {
            let records = records(produce.records);
            let produce = json!({ "topic": produce.topic, "acks": acks(produce.acks), "records": records["records"] });
            ("produce", produce)
        }
        Some(Ask::Subscribe(fetch)) => {
            let wishes = wishes(&fetch)
                .into_iter()
                .filter(|(name, _)| *name != "wait");
            let mut subscribe: Map<String, Value> = wishes
                .map(|(name, wish)| (name.to_owned(), json!(wish)))
                .collect();
            subscribe.insert("topic".to_owned(), json!(fetch.topic));
            if let Some(replay) = fetch.replay {
                let given = |text: String| Some(text).filter(|text| !text.is_empty());
                let replay = json!({
                    "topics": replay.topics,
                    "to": given(replay.to),
                    "speed": given(replay.speed),
                    "then_live": replay.then_live,
                    "paused": replay.paused,
                });
                subscribe.insert("replay".to_owned(), replay);
            }
            ("subscribe", Value::Object(subscribe))
        }
    };
    asked.insert(name.to_owned(), value);
    Value::Object(asked)
}

/// Whether a value of a record is too long to be there.
pub(super) fn is_cut(answer: &Value) -> bool {
    items(answer, "records").any(has_cut)
}

pub(super) fn has_cut(record: &Value) -> bool {
    let is_cut = |value: &Value| value["type"] == "cut";
    let mut headers = items(record, "headers");
    is_cut(&record["key"]) || is_cut(&record["value"]) || headers.any(|one| is_cut(&one["value"]))
}

/// An answer of a socket.
pub(super) fn answer(text_of_it: &[u8]) -> StreamResponse {
    let value: Value = serde_json::from_slice(text_of_it).unwrap_or_default();
    let answer = if is_cut(&value["page"]) {
        let detail = "a record has more than 16 MiB: Kafka clients can read it";
        Answer::Problem(problem(&problem_json(
            &api::Problem::new(BODY_TOO_LARGE, detail),
            None,
        )))
    } else if value.get("page").is_some() {
        Answer::Records(fetched(&value["page"]))
    } else if value.get("taken").is_some() {
        Answer::Taken(queues::taken(&value["taken"]))
    } else if value["answer"].get("settled").is_some() {
        Answer::Settled(queues::settled(&value["answer"]))
    } else if value["answer"].get("results").is_some() {
        Answer::Stored(stored(&value["answer"]))
    } else if value.get("answer").is_some() {
        Answer::Committed(true)
    } else if value.get("problem").is_some() {
        Answer::Problem(problem(&value["problem"]))
    } else {
        Answer::Done(text(&value["done"]))
    };
    StreamResponse {
        id: value["id"].as_u64().unwrap_or(0),
        answer: Some(answer),
    }
}
