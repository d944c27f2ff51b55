//! The ids of the records of one write.
//!
//! Owns: `Idempotency-Key`, and the partition of a record that has an id and no key.
//! Never: decides what is a duplicate; the partition's leader does.
//! Invariants: the same request gives the same ids and partitions. Two keys share no id.
//! Source: docs/design/deduplication.md#over-http.

use std::cell::Cell;

use api::Problem;
use api::metadata::{DEDUP_WINDOW, TopicKey, TopicView};
use api::problem::BAD_PARAMETER;
use model::instructions::ID;
use model::limits::dedup::ID_BYTES_MAX;
use model::partitioner::murmur2;

use crate::ask::Ask;

/// The name of the key in HTTP headers and in gRPC metadata.
pub(crate) const HEADER: &str = "idempotency-key";

/// Bytes of a key. The rest of an id is for the number of the record.
const KEY_BYTES_MAX: usize = 100;
const _: () = assert!(KEY_BYTES_MAX + " 18446744073709551615".len() <= ID_BYTES_MAX);

/// Gives the records of one request their ids.
pub(super) struct Ids {
    key: Option<String>,
    has_window: bool,
    records: Cell<u64>,
}

impl Ids {
    /// # Errors
    /// The key is malformed, or the topic would ignore it.
    pub(super) fn of(ask: &Ask, topic: &TopicView) -> Result<Self, Problem> {
        let (catalogue, id) = (ask.desk.state.catalogue(), TopicKey::Id(topic.id));
        let has_window = catalogue.is_some_and(|all| all.drops_duplicates(&id));
        let text = ask.idempotency_key.as_deref();
        let key = text.or(ask.query.get("idempotency_key")).map(unquoted);
        let is_sound = |key: &str| {
            (1..=KEY_BYTES_MAX).contains(&key.len())
                && key.bytes().all(|byte| byte.is_ascii_graphic())
        };
        let detail = match key {
            Some(key) if !is_sound(key) => format!(
                "Idempotency-Key takes 1 to {KEY_BYTES_MAX} characters of ASCII without spaces; fix: send a UUID"
            ),
            Some(_) if !has_window => format!(
                "topic {0} ignores Idempotency-Key; fix: rapidmq topic alter {0} --set {DEDUP_WINDOW}=120000",
                topic.name
            ),
            _ => {
                return Ok(Self {
                    key: key.map(str::to_owned),
                    has_window,
                    records: Cell::new(0),
                });
            }
        };
        Err(Problem::new(BAD_PARAMETER, detail))
    }

    /// Gives the next record its id, unless it has one. Returns the number that chooses its partition if it has no key: a
    /// repetition must meet the partition that knows its id.
    pub(super) fn give(&self, ask: &Ask, headers: &mut Vec<(String, Option<Vec<u8>>)>) -> usize {
        let number = self.records.replace(self.records.get() + 1);
        if let Some(key) = &self.key
            && headers.iter().all(|(name, _)| name != ID)
        {
            let id = match number {
                0 => key.clone(),
                _ => format!("{key} {number}"),
            };
            headers.push((ID.to_owned(), Some(id.into_bytes())));
        }
        match headers.iter().rfind(|(name, _)| name == ID) {
            Some((_, Some(id))) if self.has_window => murmur2(id) as usize,
            _ => ask.desk.next_turn(),
        }
    }
}

/// The IETF's draft writes the key in quotes, and most clients do not.
fn unquoted(text: &str) -> &str {
    let inner = text
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'));
    inner.unwrap_or(text)
}
