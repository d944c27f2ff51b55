//! `/v1/kv/{topic}/{key}`: a topic as a table of keys.
//!
//! Owns: the partition of a key, and the offset as an entity tag.
//! Never: keeps a value; every read asks the leader.
//! Invariants: a value comes back byte for byte, and never with a type that a browser would execute.
//! Source: docs/keys.md#over-http, docs/design/keys.md#lookups; RFC 9110 section 8.8.3.

use api::Problem;
use api::keys::KeyWish;
use api::metadata::TopicView;
use api::partition::Acks;
use api::problem::{BAD_PARAMETER, UNKNOWN_KEY};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use hyper::header::{ETAG, HeaderValue};
use model::batch::{BatchInfo, Records};
use model::ids::PartitionId;
use model::offset::Offset;
use model::time::words::date_text;
use serde_json::json;

use crate::answer::{Answer, JSON};
use crate::ask::Ask;
use crate::list::number;
use crate::records::conditions::{expects, offset_of};
use crate::records::{Lens, Ready, choose, newest, store};
use crate::topics::find;

/// Parameters of a read.
pub(crate) const READ: &[&str] = &["partition", "encoding", "json"];

/// Parameters of a write and of a deletion.
pub(crate) const WRITE: &[&str] = &["partition", "encoding", "if_key"];

/// The type of a value.
const BYTES: &str = "application/octet-stream";

/// `GET`: the newest committed value of a key, or with `Accept: application/json` its whole record.
///
/// # Errors
/// The key has no value, or the topic has no index.
pub(crate) async fn get(ask: Ask) -> Result<Answer, Problem> {
    let (topic, partition, key) = locate(&ask)?;
    let (cores, lens) = (ask.visitor.cores()?, Lens::read(&ask.query)?);
    let fetched = newest(&cores, (&topic, partition), KeyWish::One(key)).await??;
    let Some(batch) = fetched.records.first() else {
        let (name, key) = (&topic.name, ask.name(1));
        let detail = format!("partition {partition} of {name} has no value for `{key}`");
        return Err(Problem::new(UNKNOWN_KEY, detail));
    };
    let info = BatchInfo::parse_header(batch).map_err(|_| Ask::no_answer())?;
    let mut scratch = Vec::new();
    let records = Records::open(batch, &info, &mut scratch).into_iter();
    let record = records.flatten().flatten().next();
    let record = record.ok_or_else(Ask::no_answer)?;
    let offset = record.offset(&info);
    let mut known = ask.if_none_match.iter().flat_map(|tags| tags.split(','));
    let is_known =
        |tag: &str| tag == "*" || offset_of(tag.trim().trim_start_matches("W/")) == Some(offset);
    let answer = if known.any(is_known) {
        Answer::empty().with_status(304)
    } else if ask.accepts(JSON) {
        let found = lens.show(partition, &record, &info);
        Answer::new(JSON, found.ok_or_else(Ask::no_answer)?.shown + "\n")
    } else {
        Answer::new(BYTES, record.value.unwrap_or_default().to_vec())
    };
    Ok(tagged(answer, offset))
}

/// `PUT`: the body becomes the value of the key.
///
/// # Errors
/// The condition does not hold, or the record is refused.
pub(crate) async fn put(ask: Ask) -> Result<Answer, Problem> {
    let (answer, offset) = write(&ask, Some(ask.body.to_vec())).await?;
    Ok(tagged(answer, offset))
}

/// `DELETE`: appends a tombstone.
///
/// # Errors
/// As [`put`].
pub(crate) async fn delete(ask: Ask) -> Result<Answer, Problem> {
    write(&ask, None).await.map(|(answer, _)| answer)
}

async fn write(ask: &Ask, value: Option<Vec<u8>>) -> Result<(Answer, Offset), Problem> {
    let (topic, partition, key) = locate(ask)?;
    let headers = ask.headers.iter();
    let headers = headers.map(|(name, value)| (name.clone(), Some(value.as_bytes().to_vec())));
    let records = [Ready {
        partition,
        key: Some(key.to_vec()),
        value,
        headers: headers.collect(),
    }];
    let guarded = ask.query.get("if_key");
    let guarded = guarded.map_or(Ok(key), |other| decode(ask, other))?;
    let condition = expects(ask, (&topic, &records), Some(guarded))?;
    let (cores, place) = (ask.visitor.cores()?, (&topic, partition, Acks::All));
    let (offset, time) = store(&cores, place, records.iter(), condition).await?;
    let stored = json!({
        "partition": partition.get(),
        "offset": offset,
        "timestamp": date_text(time),
    });
    Ok((Answer::json(&stored), Offset::new(offset)))
}

fn locate(ask: &Ask) -> Result<(TopicView, PartitionId, Bytes), Problem> {
    let topic = find(&ask.visitor, ask.name(0))?;
    let key = decode(ask, ask.name(1))?;
    let wanted = number(&ask.query, "partition")?;
    let wanted = wanted.map(|number| u32::try_from(number).unwrap_or(u32::MAX));
    let partition = choose(&topic, wanted, Some(&key), 0)?;
    Ok((topic, partition, key))
}

/// The bytes of a key in an address. Base64 may have either alphabet, with or without padding.
fn decode(ask: &Ask, text: &str) -> Result<Bytes, Problem> {
    let bad = |detail: String| Problem::new(BAD_PARAMETER, detail);
    match ask.query.get("encoding") {
        None | Some("text") => Ok(Bytes::copy_from_slice(text.as_bytes())),
        Some("base64") => {
            let plain = text.trim_end_matches('=');
            let plain = plain.replace('+', "-").replace('/', "_");
            let key = URL_SAFE_NO_PAD.decode(plain).map(Bytes::from);
            key.map_err(|_| bad(format!("the key `{text}` is not base64")))
        }
        Some(other) => Err(bad(format!(
            "encoding is `{other}`; it can be text or base64"
        ))),
    }
}

fn tagged(answer: Answer, offset: Offset) -> Answer {
    match HeaderValue::try_from(format!("\"{offset}\"")) {
        Ok(tag) => answer.with_value(ETAG, tag),
        Err(_) => answer,
    }
}
