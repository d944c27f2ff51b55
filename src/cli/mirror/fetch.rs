//! Fetching the batches of a mirror's source as they are stored.
//!
//! Owns: one Fetch request per leader, and cutting off the incomplete batch at the end.
//! Never: decompresses or checks a batch; the broker checks them.
//! Invariants: the batches are in the order of their pieces.
//! Source: KIP-74, KIP-516, KIP-595.

use std::collections::BTreeMap;

use bytes::Bytes;
use gateway::mirror_protocol::{Bounds, Fetch, Piece, Wanted};
use kafka_wire::fetch_request::{FetchPartition, FetchRequest, FetchTopic};
use kafka_wire::fetch_response::PartitionData;
use kafka_wire_core::{ApiVersion, Uuid};
use model::batch::batch_len;
use model::limits::mirror::{FETCH_BYTES_MAX, PARTITION_BYTES_MAX};

use super::reader::{Source, reason};
use crate::cli::failure::Failure;
use crate::cli::wire_error::check;

/// The first version that detects a diverged log, and the last that names topics.
const EPOCH_VERSION: i16 = 12;

/// Bytes of a batch up to and with its length.
const PREFIX_BYTES: usize = 12;

impl Source {
    pub(super) fn fetch(
        &mut self,
        fetch: &Fetch,
        batches: &mut Vec<Bytes>,
    ) -> Result<Vec<Piece>, Failure> {
        let mut by_leader: BTreeMap<i32, Vec<(Uuid, &Wanted)>> = BTreeMap::new();
        for wanted in &fetch.wanted {
            if let Some((id, leaders)) = self.topics.get(&wanted.key.0)
                && let Some(leader) = leaders.get(wanted.key.1 as usize)
            {
                by_leader.entry(*leader).or_default().push((*id, wanted));
            }
        }
        let (leaders, mut pieces, mut bytes) = (by_leader.len(), Vec::new(), 0);
        for (leader, wanted) in by_leader {
            // Only single batches above their share get here.
            if bytes > FETCH_BYTES_MAX {
                break;
            }
            let connection = self.cluster()?.broker(leader)?;
            let mut version = connection.version_of::<FetchRequest>()?.value();
            if wanted.iter().any(|(id, _)| id.is_zero()) {
                version = version.min(EPOCH_VERSION);
            }
            let mut request = request(&wanted, version);
            let share = |whole: usize| i32::try_from(whole / leaders).unwrap_or(i32::MAX);
            request.max_bytes = share(FETCH_BYTES_MAX);
            request.max_wait_ms = if bytes == 0 {
                share(fetch.wait_ms.into())
            } else {
                0
            };
            request.isolation_level = fetch.is_committed.into();
            let response = connection.call_at(&request, ApiVersion::new(version))?;
            check(response.error_code, "fetching")?;
            let names: BTreeMap<_, _> = wanted
                .iter()
                .map(|(id, one)| (id.to_bytes(), one.key.0.as_str()))
                .collect();
            for topic in response.responses {
                let by_id = names
                    .get(topic.topic_id.as_bytes())
                    .filter(|_| version > EPOCH_VERSION);
                for mut partition in topic.partitions {
                    let whole = whole_batches(partition.records.take().unwrap_or_default());
                    bytes += whole.len();
                    pieces.push(piece(
                        fetch,
                        by_id.copied().unwrap_or(&topic.topic),
                        &partition,
                        whole.len(),
                    ));
                    batches.push(whole);
                }
            }
        }
        Ok(pieces)
    }
}

fn request(wanted: &[(Uuid, &Wanted)], version: i16) -> FetchRequest {
    let mut request = FetchRequest::default();
    request.min_bytes = 1;
    for of_topic in wanted.chunk_by(|(_, one), (_, next)| one.key.0 == next.key.0) {
        let mut topic = FetchTopic::default();
        for (id, one) in of_topic {
            (topic.topic, topic.topic_id) = (one.key.0.as_str().into(), *id);
            let mut partition = FetchPartition::default();
            partition.partition = one.key.1.cast_signed();
            partition.fetch_offset = one.offset.cast_signed();
            partition.last_fetched_epoch = one
                .last_epoch
                .filter(|_| version >= EPOCH_VERSION)
                .unwrap_or(-1);
            partition.partition_max_bytes = PARTITION_BYTES_MAX.cast_signed();
            topic.partitions.push(partition);
        }
        request.topics.push(topic);
    }
    request
}

fn piece(fetch: &Fetch, topic: &str, data: &PartitionData, bytes: usize) -> Piece {
    let end = if fetch.is_committed {
        data.last_stable_offset
    } else {
        data.high_watermark
    };
    let bounds = match (
        check(data.error_code, "fetching from the source"),
        data.diverging_epoch.end_offset,
        u64::try_from(end),
    ) {
        (Err(failure), ..) => Err(reason(&failure)),
        (_, at @ 0.., _) => Err(format!(
            "the source has replaced its records from offset {at} on; delete the topic here to copy it again"
        )),
        (.., Ok(end)) => Ok(Bounds {
            start: data.log_start_offset.try_into().unwrap_or(0),
            end,
        }),
        (.., Err(_)) => Err("the source named no end offset".to_owned()),
    };
    let aborted = data.aborted_transactions.iter().flatten();
    let aborted = aborted
        .map(|one| {
            (
                one.producer_id.cast_unsigned(),
                one.first_offset.cast_unsigned(),
            )
        })
        .collect();
    Piece {
        key: (topic.to_owned(), data.partition_index.cast_unsigned()),
        bounds,
        bytes,
        aborted,
    }
}

/// Kafka cuts a response at its byte limit. Bytes that are no batch at all stay, so that the broker reports them.
fn whole_batches(records: Bytes) -> Bytes {
    let mut rest = &records[..];
    while rest.len() >= PREFIX_BYTES {
        match rest.get(batch_len(rest).unwrap_or(rest.len())..) {
            Some(after) => rest = after,
            None => break,
        }
    }
    records.slice(..records.len() - rest.len())
}
