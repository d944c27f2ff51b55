//! The check of a batch against the schemas of its topic.
//!
//! Owns: the table that this core has adopted, and the ids that it doubts.
//! Never: asks anybody, or waits; it goes on with its last table while the gateway hangs.
//! Invariants: an unknown id is refused only by a table that was read after the id first came. Until then the client retries.
//! Source: docs/design/schemas.md#checks-at-produce.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::error::{AppendError, FAULTY_RECORDS_MAX};
use api::schema::{Allowed, Depth, Flaw, Guid, Part, Payload, Rule, Table, TopicSchemas};
use model::batch::{BatchInfo, Record, Records};
use model::ids::{BatchSequence, ProducerEpoch, ProducerId, TopicId, TopicPartition};
use model::time::{Instant, Now};

use crate::partition::Examined;

/// Doubted ids, and deferred producers. One that is forgotten costs its client another retry.
const REMEMBERED_MAX: usize = 4_096;
/// How long a client may take for its retry: more than the default delivery timeouts.
const RETRY_TIME_MAX: Duration = Duration::from_secs(600);
/// How long a refusal holds without a new look, because somebody may register the id next.
const REFUSAL_TIME: Duration = Duration::from_secs(2);
/// How long the batches behind a deferred first one wait for it: the usual timeout of a request.
const DEFERRAL_TIME: Duration = Duration::from_secs(30);
/// Bytes of decompressed records that are kept for the next batch.
const SCRATCH_BYTES_MAX: usize = 1 << 20;
/// Bytes that a checked batch may inflate to. The check takes one step of the core, and its work grows with them.
const INFLATED_BYTES_MAX: usize = 8 << 20;
/// The ratio by which a batch may inflate beyond that, on a topic that allows large ones.
const INFLATION_MAX: usize = 8;
/// Allowed ids that a refusal names.
const IDS_NAMED_MAX: usize = 10;

/// One core's knowledge of schemas.
#[derive(Debug, Default)]
pub(crate) struct Checks {
    /// The table, and the instant up to which it has every change of the registry.
    adopted: Option<(Arc<Table>, Instant)>,
    /// When each unknown id first came, and when that is forgotten.
    doubts: BTreeMap<(TopicId, Name), (Instant, Instant)>,
    /// The batch that each producer must send again, and when that is forgotten.
    deferred: BTreeMap<(TopicPartition, ProducerId, ProducerEpoch), (BatchSequence, Instant)>,
    scratch: Vec<u8>,
}

/// How a record names its schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Name {
    Id(u32),
    Guid(Guid),
}

#[derive(Clone, Copy, Debug)]
enum Offence<'t> {
    Unnamed,
    Unknown(Name),
    Mismatch(Name, Flaw<'t>),
}

/// The faulty part of a record, the schemas that it may have, and its fault.
type Blame<'t> = (Part, &'t Allowed, Offence<'t>);

impl Checks {
    pub(crate) fn adopt(&mut self, table: Arc<Table>, read_at: Instant) {
        debug_assert!(
            table
                .values()
                .all(|topic| topic.value.schemas.is_sorted_by_key(|known| known.id)),
            "ids are found by bisection"
        );
        self.adopted = Some((table, read_at));
    }

    /// Checks a batch that is no duplicate.
    ///
    /// # Errors
    /// A record breaks the rule, or this core cannot tell yet.
    #[inline(never)]
    pub(crate) fn check(
        &mut self,
        now: Now,
        tp: TopicPartition,
        rule: Rule,
        examined: Examined<'_>,
    ) -> Result<(), AppendError> {
        let now = now.instant;
        debug_assert!(
            rule.key.0 != Depth::None || rule.value.0 != Depth::None,
            "a rule checks something"
        );
        debug_assert!(
            self.deferred.len() <= REMEMBERED_MAX,
            "deferrals are bounded"
        );
        let sequenced = examined.info.producer.and_then(|producer| {
            Some(((tp, producer.id, producer.epoch), producer.base_sequence?))
        });
        // An unknown producer may begin at any sequence, so its second batch would overtake the first.  spec: KAFKA-14312
        if let Some((key, sequence)) = sequenced
            && let Some((first, until)) = self.deferred.get(&key)
            && first.get() < sequence.get()
            && now < *until
        {
            return Err(AppendError::SchemaPending);
        }
        let verdict = self.judge(now, (tp.topic, rule), examined);
        if self.scratch.capacity() > SCRATCH_BYTES_MAX {
            self.scratch = Vec::new();
        }
        if let Some((key, sequence)) = sequenced {
            self.deferred.remove(&key);
            if verdict == Err(AppendError::SchemaPending) {
                make_room(&mut self.deferred, |(_, until)| now < *until);
                self.deferred
                    .insert(key, (sequence, now.after(DEFERRAL_TIME)));
            }
        }
        verdict
    }

    fn judge(
        &mut self,
        now: Instant,
        (topic, rule): (TopicId, Rule),
        examined: Examined<'_>,
    ) -> Result<(), AppendError> {
        let (table, read_at) = self.adopted.as_ref().ok_or(AppendError::SchemaPending)?;
        let schemas = table
            .get(&topic)
            .filter(|schemas| schemas.rule == rule)
            .ok_or(AppendError::SchemaPending)?;
        let Examined {
            batch,
            info,
            bytes_max,
            ..
        } = examined;
        let bytes_max = bytes_max.min(INFLATED_BYTES_MAX.max(INFLATION_MAX * batch.len()));
        let (mut first, mut records) = (None::<(u32, Blame<'_>)>, Vec::new());
        for (index, record) in (0..).zip(Records::open_within(
            batch,
            info,
            &mut self.scratch,
            bytes_max,
        )?) {
            let Err(offence) = check_record(schemas, &record?) else {
                continue;
            };
            // Only the first unknown id is looked into, so no later one may be blamed.
            let is_certain = match (first, offence) {
                (Some((_, (.., Offence::Unknown(doubted)))), (.., Offence::Unknown(name))) => {
                    name == doubted
                }
                (Some(_), (.., Offence::Unknown(_))) => false,
                _ => true,
            };
            first.get_or_insert((index, offence));
            records.extend(is_certain.then_some(index));
            if records.len() == FAULTY_RECORDS_MAX {
                break;
            }
        }
        let Some((index, (part, allowed, offence))) = first else {
            return Ok(());
        };
        debug_assert_eq!(
            records.first(),
            Some(&index),
            "the refusal describes the first faulty record"
        );
        if let Offence::Unknown(name) = offence {
            if self
                .doubts
                .get(&(topic, name))
                .is_none_or(|(_, until)| *until <= now)
            {
                make_room(&mut self.doubts, |(_, until)| now < *until);
                self.doubts
                    .insert((topic, name), (now, now.after(RETRY_TIME_MAX)));
            }
            let doubt = self
                .doubts
                .get_mut(&(topic, name))
                .filter(|(since, _)| since < read_at);
            let (_, until) = doubt.ok_or(AppendError::SchemaPending)?;
            *until = now.after(REFUSAL_TIME).min(*until);
        }
        Err(AppendError::WrongSchema {
            why: explain((index, info), part, allowed, offence),
            records,
        })
    }
}

fn check_record<'t>(schemas: &'t TopicSchemas, record: &Record<'_>) -> Result<(), Blame<'t>> {
    let parts = [
        (Part::Key, schemas.rule.key.0, &schemas.key, record.key),
        (
            Part::Value,
            schemas.rule.value.0,
            &schemas.value,
            record.value,
        ),
    ];
    for (part, depth, allowed, bytes) in parts {
        if let Some(bytes) = bytes.filter(|_| depth != Depth::None) {
            check_part(allowed, frame(part, record, bytes))
                .map_err(|offence| (part, &**allowed, offence))?;
        }
    }
    Ok(())
}

fn check_part<'t>(
    allowed: &'t Allowed,
    framed: Option<(Name, Payload<'_>)>,
) -> Result<(), Offence<'t>> {
    let (name, payload) = framed.ok_or(Offence::Unnamed)?;
    let known = match name {
        Name::Id(id) => allowed
            .schemas
            .binary_search_by_key(&id, |known| known.id)
            .ok()
            .and_then(|at| allowed.schemas.get(at)),
        Name::Guid(guid) => allowed.schemas.iter().rfind(|known| known.guid == guid),
    };
    match &known.ok_or(Offence::Unknown(name))?.program {
        Some(program) => program
            .check(payload)
            .map_err(|flaw| Offence::Mismatch(name, flaw)),
        None => Ok(()),
    }
}

/// Splits Confluent's framing off. Its deserializers look at the last header first, and so does this.
fn frame<'a>(part: Part, record: &Record<'a>, bytes: &'a [u8]) -> Option<(Name, Payload<'a>)> {
    let wanted: &[u8] = match part {
        Part::Key => b"__key_schema_id",
        Part::Value => b"__value_schema_id",
    };
    let header = record
        .headers
        .filter(|(name, _)| *name == wanted)
        .last()
        .and_then(|(_, value)| value);
    let (name, rest) = match header.unwrap_or(bytes).split_first()? {
        (0, rest) => rest
            .split_first_chunk()
            .map(|(id, rest)| (Name::Id(u32::from_be_bytes(*id)), rest))?,
        (1, rest) => rest
            .split_first_chunk()
            .map(|(guid, rest)| (Name::Guid(*guid), rest))?,
        _ => return None,
    };
    Some((
        name,
        Payload {
            header: header.map(|_| rest),
            bytes: if header.is_some() { bytes } else { rest },
        },
    ))
}

#[cold]
fn explain(
    (index, info): (u32, &BatchInfo),
    part: Part,
    allowed: &Allowed,
    offence: Offence<'_>,
) -> String {
    debug_assert!(index < info.records, "the record is in the batch");
    let newest = allowed.schemas.iter().rev().take(IDS_NAMED_MAX).rev();
    let ids = Vec::from_iter(newest.map(|known| known.id.to_string())).join(", ");
    let ids = match allowed.schemas.len() {
        0 => "none".to_owned(),
        1..=IDS_NAMED_MAX => ids,
        _ => format!("{ids} and older ones"),
    };
    let subjects = &allowed.subjects;
    let what = match offence {
        Offence::Unnamed => format!(
            "has no schema id; write it with a serializer that uses {subjects} (allowed ids: {ids})"
        ),
        Offence::Unknown(name) => format!(
            "has the schema {name}, which is not in {subjects} (allowed ids: {ids}); register it there"
        ),
        Offence::Mismatch(name, Flaw { what, name: "" }) => {
            format!("does not match its schema {name}: {what}")
        }
        Offence::Mismatch(name, Flaw { what, name: at }) => {
            format!("does not match its schema {name} at `{at:.100}`: {what}")
        }
    };
    format!("the {} of record {index} {what}", part.name())
}

/// Frees a place in a bounded map, preferably one that is out of date.
fn make_room<K: Ord, V>(map: &mut BTreeMap<K, V>, is_current: impl Fn(&V) -> bool) {
    if map.len() >= REMEMBERED_MAX {
        map.retain(|_, value| is_current(value));
        // Many places at once, so that a flood does not walk the map for each batch.
        while map.len() > REMEMBERED_MAX / 2 {
            map.pop_first();
        }
    }
    debug_assert!(map.len() < REMEMBERED_MAX, "there is room for one more");
}

impl std::fmt::Display for Name {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Id(id) => write!(f, "{id}"),
            Self::Guid(guid) => write!(f, "{:032x}", u128::from_be_bytes(*guid)),
        }
    }
}
