//! `Produce` (0): batches into partitions.
//!
//! Owns: validation that needs no partition; silence and closing with acks=0; how far each batch
//! may be decompressed, and whether its header is trusted.
//! Never: copies a batch.
//! Invariants: one `Append` per acceptable batch, emitted in the order of the request, which keeps
//! pipelined requests of an idempotent producer in sequence.
//! Source: docs/design/kafka.md#validation, docs/design/kafka.md#produce; KIP-98, KIP-467 (8), KIP-516 (13).

#[cfg(test)]
mod tests;

use std::sync::Arc;

use api::error::AppendError;
use api::metadata::Leader;
use api::partition::{Acks, Append, Appended, Scrutiny};
use api::transaction::{Enrolment, Membership};
use api::{PartitionCommand, PartitionReply, Reply, SessionError};
use bytes::BytesMut;
use model::batch::{BatchInfo, Compression, HEADER_BYTES, check_outline};
use model::ids::PartitionId;
use model::limits::DECOMPRESSED_BYTES_MAX;

use super::values;
use crate::codec::Few;
use crate::codec::produce::{
    self, Cutter, PartitionAnswer, PartitionData, ProduceRequest, ResponseHead, TopicSpan,
};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{Call, Gather, Refusal, Response, Step, Work, at_index, malformed};
use crate::limits::{GLANCE_BYTES_BASE, GLANCE_RATIO_MAX, INSPECT_BYTES_BASE, INSPECT_RATIO_MAX};
use crate::trust::Trust;

/// First version whose clients know that a transaction has to be aborted.  spec: KIP-890
const FIRST_WITH_ABORTABLE: i16 = 11;
/// First version in which a partition is added to the transaction with its first record.  spec:
/// KIP-890
const FIRST_IMPLICIT: i16 = 12;
/// First version that names a new leader.  spec: KIP-951
const FIRST_WITH_LEADER: i16 = 10;
/// First version that may carry zstd.  spec: KIP-110
const FIRST_WITH_ZSTD: i16 = 7;
/// First version that knows storage errors.  spec: KIP-112
const FIRST_WITH_STORAGE_ERROR: i16 = 4;

/// A batch that was refused, and the records at fault if they are known.  spec: KIP-467
struct Rejected {
    refusal: Refusal,
    records: Vec<u32>,
    leader: Option<Box<Leader>>,
}

impl From<Refusal> for Box<Rejected> {
    fn from(refusal: Refusal) -> Self {
        let records = Vec::new();
        Self::new(Rejected {
            refusal,
            records,
            leader: None,
        })
    }
}

type Outcome = Result<Appended, Box<Rejected>>;

/// The parameters shared by all batches of a request.
struct Terms {
    acks: Acks,
    timeout_ms: u32,
    version: i16,
    transaction: Option<Arc<Membership>>,
    // The number of compressed batches, which share the request's decompression budget.
    compressed: usize,
}

/// One partition of a request.
struct Part {
    index: i32,
    // `None` until there is a reply.
    outcome: Option<Outcome>,
}

/// A request whose batches are in flight.
pub(crate) struct Appends {
    topics: Few<TopicSpan>,
    parts: Few<Part>,
    waiting: usize,
    is_silent: bool,
}

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let Request { frame, header } = request;
    let (api, version) = (header.api, header.version);
    let mut body = ProduceRequest::default();
    body.read(&frame, header.body, version, &mut call.kept.names)
        .map_err(|error| malformed(api, version, &error))?;
    let ProduceRequest {
        transactional_id,
        acks,
        timeout_ms,
        topics,
        partitions,
    } = body;
    let mut appends = Appends {
        topics,
        parts: Few::new(),
        waiting: 0,
        is_silent: acks == 0,
    };
    appends.parts.reserve(partitions.len());
    let transaction = transactional_id.map(|id| {
        Arc::new(Membership {
            id: id.into_owned(),
            enrolment: match version >= FIRST_IMPLICIT {
                true => Enrolment::Implicit,
                false => Enrolment::Explicit,
            },
        })
    });
    match admitted(acks) {
        Ok(acks) => {
            let terms = Terms {
                acks,
                timeout_ms: u32::try_from(timeout_ms).unwrap_or(0),
                version,
                transaction,
                compressed: compressed_batches(&frame, &partitions),
            };
            appends.send(call, &terms, (frame, &partitions));
        }
        Err(refusal) => appends.refuse(&refusal, &partitions),
    }
    if appends.waiting == 0 {
        return appends.finish(call).map(Step::Done);
    }
    Ok(Step::Wait(Work::Appends(appends)))
}

impl Appends {
    fn refuse(&mut self, refusal: &Refusal, partitions: &[PartitionData]) {
        for data in partitions {
            self.parts.push(Part {
                index: data.index,
                outcome: Some(Err(refusal.clone().into())),
            });
        }
    }

    fn send(
        &mut self,
        call: &mut Call<'_>,
        terms: &Terms,
        (frame, partitions): (BytesMut, &[PartitionData]),
    ) {
        let mut cutter = Cutter::new(frame, partitions.len());
        let mut partitions = partitions.iter();
        for topic in &self.topics {
            for data in partitions.by_ref().take(topic.partitions) {
                let batch = cutter.cut(data.records.as_ref());
                let outcome = match check(data.index, &batch, terms) {
                    Ok((partition, info)) => {
                        let append = Append {
                            topic: topic.label.to_key(),
                            partition,
                            acks: terms.acks,
                            timeout_ms: terms.timeout_ms,
                            batch,
                            info,
                            inspect_bytes_max: inspect_bytes_max(&info, terms.compressed),
                            scrutiny: scrutiny(&mut call.kept.trust, &info, terms.compressed),
                            transaction: match info.is_transactional {
                                true => terms.transaction.clone(),
                                false => None,
                            },
                        };
                        let index = u32::try_from(self.parts.len()).unwrap_or(u32::MAX);
                        call.send(index, PartitionCommand::Append(append));
                        self.waiting += 1;
                        None
                    }
                    Err(refusal) => Some(Err(refusal.into())),
                };
                let index = data.index;
                self.parts.push(Part { index, outcome });
            }
        }
    }

    fn finish(&self, call: &mut Call<'_>) -> Result<Response, SessionError> {
        if self.is_silent {
            return Ok(self.stay_silent());
        }
        let version = call.version();
        let head = ResponseHead {
            header: call.exchange.response_header(),
            version,
        };
        let answers = self.parts.iter().filter_map(|part| {
            let outcome = part.outcome.as_ref()?;
            Some(answer(part.index, version, outcome))
        });
        call.respond_with(|out| produce::write(head, &self.topics, answers, out))
    }

    // Closing is the only sign of failure a client without acks understands.
    fn stay_silent(&self) -> Response {
        let outcomes = self.parts.iter().filter_map(|part| part.outcome.as_ref());
        let mut rejected = outcomes.filter_map(|outcome| outcome.as_ref().err());
        match rejected.next() {
            None => Response::Silent,
            Some(rejected) => {
                let message = format!("produce with acks=0 failed: {}", rejected.refusal.message);
                Response::Close(SessionError::Closed(message))
            }
        }
    }
}

impl Gather for Appends {
    fn handle_reply(
        &mut self,
        call: &mut Call<'_>,
        index: u32,
        reply: Reply,
    ) -> Result<Option<Response>, SessionError> {
        let part = at_index(&mut self.parts, index);
        let outcome = part.map(|part| &mut part.outcome);
        let (Some(outcome @ None), Reply::Partition(PartitionReply::Appended(result))) =
            (outcome, reply)
        else {
            return Err(call.unexpected());
        };
        match &result {
            Ok(appended) => call.kept.trust.learn(appended.header),
            Err(AppendError::Batch(_)) => call.kept.trust.lose(),
            Err(_) => {}
        }
        *outcome = Some(result.map_err(|error| rejected(call, error)));
        self.waiting -= 1;
        if self.waiting > 0 {
            return Ok(None);
        }
        self.finish(call).map(Some)
    }
}

// Or why the whole request is refused.
fn admitted(acks: i16) -> Result<Acks, Refusal> {
    match acks {
        -1 => Ok(Acks::All),
        0 => Ok(Acks::None),
        1 => Ok(Acks::Leader),
        other => {
            let message = format!("acks is {other}, it must be -1, 0 or 1");
            Err(Refusal::new(Code::InvalidRequiredAcks, message))
        }
    }
}

// At least one, because it divides the decompression budget.
fn compressed_batches(frame: &[u8], partitions: &[PartitionData]) -> usize {
    if let [_] = partitions {
        return 1;
    }
    let batches = partitions.iter().filter_map(|data| data.records.clone());
    let found = batches.filter_map(|records| frame.get(records));
    let infos = found.filter_map(|batch| BatchInfo::parse_header(batch).ok());
    let compressed = infos.filter(|info| info.compression != Compression::None);
    compressed.count().max(1)
}

// Bytes that a batch may decompress to where its topic requires inspecting its records.
fn inspect_bytes_max(info: &BatchInfo, compressed: usize) -> usize {
    if info.compression == Compression::None {
        return 0;
    }
    let own = info.len().saturating_mul(INSPECT_RATIO_MAX);
    let share = INSPECT_BYTES_BASE / compressed;
    own.saturating_add(share).min(DECOMPRESSED_BYTES_MAX)
}

fn scrutiny(trust: &mut Trust, info: &BatchInfo, compressed: usize) -> Scrutiny {
    if !trust.wants_look(info.compression) {
        return Scrutiny::Header;
    }
    let own = info.len().saturating_mul(GLANCE_RATIO_MAX);
    Scrutiny::Records(own.saturating_add(GLANCE_BYTES_BASE / compressed))
}

fn check(index: i32, batch: &[u8], terms: &Terms) -> Result<(PartitionId, BatchInfo), Refusal> {
    let Some(partition) = values::partition(index) else {
        return Err(Refusal::new(
            Code::UnknownTopicOrPartition,
            "negative partition index",
        ));
    };
    let info = check_batch(batch, terms.version)?;
    if info.is_transactional && terms.transaction.is_none() {
        let code = Code::TransactionalIdAuthorizationFailed;
        return Err(Refusal::new(
            code,
            "a transactional batch in a request without a transactional id",
        ));
    }
    Ok((partition, info))
}

// Exactly one acceptable batch.
fn check_batch(records: &[u8], version: i16) -> Result<BatchInfo, Refusal> {
    if records.is_empty() {
        return Err(Refusal::new(Code::InvalidRecord, "no record batch"));
    }
    let refuse = |error| Refusal::new(error_map::batch(&error), error.to_string());
    let info = BatchInfo::parse(records).map_err(refuse)?;
    if info.len() != records.len() {
        return Err(Refusal::new(
            Code::InvalidRecord,
            "more than one record batch",
        ));
    }
    if info.compression == Compression::Zstd && version < FIRST_WITH_ZSTD {
        let message = "zstd needs version 7 of the produce request";
        return Err(Refusal::new(Code::UnsupportedCompressionType, message));
    }
    info.check_produced().map_err(refuse)?;
    let compressed = records.get(HEADER_BYTES..).unwrap_or_default();
    check_outline(info.compression, compressed).map_err(refuse)?;
    Ok(info)
}

#[cold]
fn rejected(call: &Call<'_>, error: AppendError) -> Box<Rejected> {
    let leader = match &error {
        AppendError::Partition(error) if call.version() >= FIRST_WITH_LEADER => {
            call.config.leader_in(error)
        }
        _ => None,
    };
    let refusal = Refusal::new(error_map::append(&error), error.to_string());
    let records = match error {
        AppendError::KeylessRecords(records)
        | AppendError::WrongSchema { records, .. }
        | AppendError::InvalidTimestamp { records, .. } => records,
        AppendError::Partition(_)
        | AppendError::TooLarge { .. }
        | AppendError::LargerThanSegment { .. }
        | AppendError::Batch(_)
        | AppendError::InvalidRecord(_)
        | AppendError::OutOfOrder { .. }
        | AppendError::ProducerFenced
        | AppendError::Transaction(_)
        | AppendError::PartlyRepeated
        | AppendError::InternalTopic
        | AppendError::TimedOut
        | AppendError::NotEnoughReplicas
        | AppendError::NotEnoughReplicasAfterAppend
        | AppendError::CoordinatorFenced
        | AppendError::StoredBytes
        | AppendError::Mirrored
        | AppendError::Conflict { .. }
        | AppendError::KeyConflict { .. }
        | AppendError::Index(_)
        | AppendError::SchemaPending
        | AppendError::DiskFull => Vec::new(),
    };
    Box::new(Rejected {
        refusal,
        records,
        leader,
    })
}

fn answer(index: i32, version: i16, outcome: &Outcome) -> PartitionAnswer<'_> {
    match outcome {
        Ok(appended) => PartitionAnswer {
            index,
            code: Code::None.to_wire(),
            base_offset: appended.base_offset.to_wire(),
            log_append_time: appended.log_append_time.unwrap_or(-1),
            log_start: appended.log_start.to_wire(),
            faulty_records: &[],
            message: None,
            leader: None,
        },
        Err(rejected) => {
            let Rejected {
                refusal,
                records,
                leader,
            } = &**rejected;
            let code = match refusal.code {
                Code::TransactionAbortable if version < FIRST_WITH_ABORTABLE => {
                    Code::InvalidTxnState
                }
                Code::ConcurrentTransactions if version < FIRST_IMPLICIT => Code::NotEnoughReplicas,
                code if version < FIRST_WITH_STORAGE_ERROR => code.without_storage_error(),
                code => code,
            };
            PartitionAnswer {
                index,
                code: code.to_wire(),
                base_offset: -1,
                log_append_time: -1,
                log_start: -1,
                faulty_records: records,
                message: Some(&refusal.message),
                leader: leader.as_deref(),
            }
        }
    }
}
