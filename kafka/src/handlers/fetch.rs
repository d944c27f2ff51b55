//! `Fetch` (1): records out of partitions.
//!
//! Owns: admission of a request, the response.
//! Never: copies records, answers a null records field.
//! Invariants: every partition asked for is answered, in order; at most `max_bytes` of records leave, except that
//! the first batch leaves whole.
//! Source: docs/design/kafka.md#fetch; KIP-74, KIP-227, KIP-320, KIP-392, KIP-516.

mod long_poll;
mod sessions;
#[cfg(test)]
mod tests;

use api::SessionError;
use api::error::ReadError;
use api::partition::{Isolation, Records};

use self::long_poll::{LongPoll, Progress, Terms};
pub(crate) use self::sessions::Sessions;
use self::sessions::Turn;
use super::values;
use crate::codec::fetch::{self, FetchRequest, PartitionAnswer, ResponseHead};
use crate::codec::produce::TopicSpan;
use crate::config::KafkaConfig;
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{Call, Response, Step, malformed};
use crate::limits::LONG_POLL_WAIT_MS_MAX;

/// Up to this version a storage error is not known.  spec: KIP-112
const LAST_WITHOUT_STORAGE_ERROR: i16 = 5;
/// First version that names a new leader.  spec: KIP-951
const FIRST_WITH_LEADER: i16 = 16;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let (api, version) = (request.header.api, request.header.version);
    let names = &mut call.kept.names;
    let mut body = fetch::parse(&request.frame, request.header.body, version, names)
        .map_err(|error| malformed(api, version, &error))?;
    if !matches!(body.isolation, 0 | 1) {
        return refuse_invalid(call, &body).map(Step::Done);
    }
    let turn = match call.kept.sessions.begin(&mut body) {
        Ok(turn) => turn,
        Err(code) => return refuse(call, code).map(Step::Done),
    };
    Ok(Step::Poll(Box::new(LongPoll::new(
        terms(call, &body, turn),
        body.topics,
        &body.partitions,
    ))))
}

/// The reader begins another session.
fn refuse(call: &Call<'_>, code: Code) -> Result<Response, SessionError> {
    let head = head(call, code, (Isolation::ReadUncommitted, Turn::Without));
    write(call, head, &[], Vec::new())
}

/// Early versions have no error of the whole response, so Kafka repeats it for each partition that is asked for by name.
fn refuse_invalid(call: &Call<'_>, body: &FetchRequest) -> Result<Response, SessionError> {
    let code = Code::InvalidRequest;
    if body.has_topic_ids {
        return refuse(call, code);
    }
    let head = head(call, code, (Isolation::ReadUncommitted, Turn::Without));
    let answers = body
        .partitions
        .iter()
        .map(|asked| failure(asked.index, code));
    write(call, head, &body.topics, answers.collect())
}

fn terms(call: &Call<'_>, body: &FetchRequest, turn: Turn) -> Terms {
    let affordable = call.kept.tab.fetch_bytes_max().max(1);
    let ceiling = call.config.fetch_bytes_max.min(affordable);
    let bytes_max = u32::try_from(body.bytes_max).unwrap_or(0).clamp(1, ceiling);
    Terms {
        wait_max_ms: u32::try_from(body.wait_max_ms)
            .unwrap_or(0)
            .min(LONG_POLL_WAIT_MS_MAX),
        bytes_min: u32::try_from(body.bytes_min).unwrap_or(0).min(bytes_max),
        bytes_max,
        isolation: match body.isolation {
            0 => Isolation::ReadUncommitted,
            _ => Isolation::ReadCommitted,
        },
        turn,
        rack: body.rack,
    }
}

fn head(call: &Call<'_>, code: Code, (isolation, turn): (Isolation, Turn)) -> ResponseHead {
    ResponseHead {
        header: call.exchange.response_header(),
        version: call.version(),
        code: code.to_wire(),
        session_id: turn.id(),
        is_committed: isolation == Isolation::ReadCommitted,
    }
}

fn write(
    call: &Call<'_>,
    head: ResponseHead,
    topics: &[TopicSpan],
    answers: Vec<PartitionAnswer>,
) -> Result<Response, SessionError> {
    fetch::write(head, topics, answers)
        .map(Response::Many)
        .map_err(|error| call.unwritable(&error))
}

/// Throttles a consumer with an empty response. It gets no session, so it must name its partitions
/// again.
fn put_off(call: &Call<'_>, terms: Terms) -> Result<Response, SessionError> {
    let turn = match terms.turn {
        Turn::Next(id) => Turn::Next(id),
        Turn::Without | Turn::First(_) => Turn::Without,
    };
    let head = head(call, Code::None, (terms.isolation, turn));
    write(call, head, &[], Vec::new())
}

/// Writes the response of a long poll.
fn respond(
    call: &mut Call<'_>,
    terms: Terms,
    topics: &[TopicSpan],
    progress: Vec<Progress>,
) -> Result<Response, SessionError> {
    let version = call.version();
    // Parallel fetches may exceed the total or a partition's limit.
    let mut room = usize::try_from(terms.bytes_max).unwrap_or(usize::MAX);
    let mut is_first = true;
    // A plain `collect` would write into the memory of `progress`, and then shrink it, which costs more.
    let mut answers = Vec::with_capacity(progress.len());
    answers.extend(progress.into_iter().map(|part| {
        let own = usize::try_from(part.asked.bytes_max).unwrap_or(0);
        let mut answer = answer(part, version, call.config);
        let bytes: usize = answer.records.iter().map(bytes::Bytes::len).sum();
        if bytes > 0 && !is_first && bytes > room.min(own) {
            answer.records.clear();
            return answer;
        }
        is_first &= bytes == 0;
        room = room.saturating_sub(bytes);
        answer
    }));
    let head = head(call, Code::None, (terms.isolation, terms.turn));
    if terms.turn == Turn::Without {
        return write(call, head, topics, answers);
    }
    let told = call.kept.sessions.select(terms.turn, topics, answers);
    match told {
        Ok((topics, answers)) => write(call, head, &topics, answers),
        Err(code) => refuse(call, code),
    }
}

fn answer(part: Progress, version: i16, config: &KafkaConfig) -> PartitionAnswer {
    let failed = |code: Code| {
        let is_old = version <= LAST_WITHOUT_STORAGE_ERROR;
        let code = if is_old {
            code.without_storage_error()
        } else {
            code
        };
        failure(part.asked.index, code)
    };
    match part.view {
        None => failed(Code::UnknownTopicOrPartition),
        Some(Err(ReadError::Referred(broker))) => PartitionAnswer {
            preferred_replica: values::wire_broker(broker),
            ..failed(Code::None)
        },
        Some(Err(error)) => PartitionAnswer {
            leader: match &error {
                ReadError::Partition(error) if version >= FIRST_WITH_LEADER => {
                    config.leader_in(error)
                }
                _ => None,
            },
            ..failed(error_map::read(&error))
        },
        Some(Ok(view)) => PartitionAnswer {
            index: part.asked.index,
            code: Code::None.to_wire(),
            high_watermark: view.high_watermark.to_wire(),
            last_stable: view.last_stable.to_wire(),
            log_start: view.log_start.to_wire(),
            diverging: view
                .diverging
                .map(|(epoch, end)| (epoch.to_wire(), end.to_wire())),
            aborted: view
                .aborted
                .iter()
                .map(|(producer, first)| (values::wire_producer(*producer), first.to_wire()))
                .collect(),
            records: part.records,
            leader: None,
            preferred_replica: -1,
        },
    }
}

fn failure(index: i32, code: Code) -> PartitionAnswer {
    PartitionAnswer {
        index,
        code: code.to_wire(),
        high_watermark: -1,
        last_stable: -1,
        log_start: -1,
        diverging: None,
        aborted: Vec::new(),
        records: Records::new(),
        leader: None,
        preferred_replica: -1,
    }
}
