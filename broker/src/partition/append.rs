//! Validation of a batch before it is appended.
//!
//! Owns: size, timestamp, key and well-formedness rules, in Kafka's order.
//! Never: appends; asks about producers (the store does).
//! Invariants: a refused batch left no trace.
//! Source: docs/design/kafka.md#validation, docs/design/kafka.md#timestamps.

use api::error::{AppendError, FAULTY_RECORDS_MAX};
use api::partition::{HeaderFound, Scrutiny};
use api::schema::Rule;
use bytes::BytesMut;
use model::batch::{
    BatchError, BatchInfo, Compression, KeyRule, Packing, Records, deep_check_within, repack,
};
use model::limits::REPACKED_BYTES_MAX;
use model::time::Timestamp;

/// Which timestamps a topic accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeRule {
    /// `message.timestamp.type=CreateTime`: the producer's, within these distances from now, ms.
    CreateTime {
        /// `message.timestamp.before.max.ms`.
        before_max_ms: i64,
        /// `message.timestamp.after.max.ms`.
        after_max_ms: i64,
    },
    /// `message.timestamp.type=LogAppendTime`: the broker stamps its own.
    LogAppendTime,
}

/// Which batches have their records walked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// Uncompressed ones, where it is cheap, and all of a compacted topic.
    Uncompressed,
    /// Compressed ones as well.
    All,
}

/// The rules for appends to one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppendRules {
    /// `max.message.bytes`.
    pub batch_bytes_max: u32,
    /// `segment.bytes`.
    pub segment_bytes: u64,
    /// Timestamps.
    pub time: TimeRule,
    /// Whether records need keys, as compaction demands.
    pub keys: KeyRule,
    /// How deep batches are checked.
    pub depth: Depth,
    /// The topic's `compression.type`; `None` keeps the producer's codec.
    pub packing: Option<Packing>,
    /// The checks of schemas, if there are any.
    pub schemas: Option<Rule>,
}

/// A client's batch and the limits for inspecting it.
#[derive(Clone, Copy, Debug)]
pub struct Examined<'a> {
    /// The bytes.
    pub batch: &'a [u8],
    /// Its parsed header.
    pub info: &'a BatchInfo,
    /// Bytes its records may decompress to.
    pub bytes_max: usize,
    /// Validation of compressed records if no rule requires it.
    pub scrutiny: Scrutiny,
}

/// The result of validating a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Judged {
    /// Largest timestamp of its records, ms; -1 if none has one.
    pub latest: i64,
    /// Whether the header was correct.
    pub header: HeaderFound,
    /// Whether a record that was looked at has a header with an instruction.
    pub has_instructions: bool,
}

/// Smallest and largest timestamp of a batch, ms; -1 where there is none.
#[derive(Clone, Copy)]
struct TimeSpan {
    earliest: i64,
    latest: i64,
    /// See [`Judged::has_instructions`].
    has_instructions: bool,
}

impl TimeSpan {
    /// The span that the header claims. Some producers leave its largest timestamp out, but never
    /// its first.
    fn claimed(info: &BatchInfo) -> Self {
        Self {
            earliest: info.base_timestamp,
            latest: info.max_timestamp.max(info.base_timestamp),
            has_instructions: false,
        }
    }
}

/// Timestamps that a topic accepts now, ms. -1 means "no timestamp" and is legal
/// (docs/design/kafka.md#timestamps).
#[derive(Clone, Copy)]
struct TimeRange {
    first: i64,
    last: i64,
}

impl TimeRange {
    const fn has(self, timestamp: i64) -> bool {
        timestamp < 0 || (self.first <= timestamp && timestamp <= self.last)
    }

    /// An end of `span` that lies outside.
    fn outside(self, span: TimeSpan) -> Option<i64> {
        let ends = [span.earliest, span.latest];
        ends.into_iter().find(|end| !self.has(*end))
    }
}

impl AppendRules {
    /// Validates one batch from a client.
    ///
    /// # Errors
    /// The first rule that is broken, in the order of docs/design/kafka.md#validation.
    pub fn check(&self, examined: Examined<'_>, wall: Timestamp) -> Result<Judged, AppendError> {
        let info = examined.info;
        self.check_size(info)?;
        if info.is_control {
            let what = "clients may not write control batches".to_owned();
            return Err(AppendError::InvalidRecord(what));
        }
        let claimed = TimeSpan::claimed(info);
        let mut found = self.inspect_records(examined)?;
        if let TimeRule::CreateTime {
            before_max_ms,
            after_max_ms,
        } = self.time
        {
            let now = wall.as_millis();
            let range = TimeRange {
                first: now.saturating_sub(before_max_ms),
                last: now.saturating_add(after_max_ms),
            };
            if found.is_none()
                && let Some(timestamp) = range.outside(claimed)
            {
                // The header itself may be wrong, so it never causes a refusal on its own.
                found = Some(self.walk_late(examined, timestamp)?);
            }
            check_time(examined, found.unwrap_or(claimed), range)?;
        }
        Ok(Judged {
            latest: found.unwrap_or(claimed).latest,
            has_instructions: found.unwrap_or(claimed).has_instructions,
            header: match found {
                Some(_) if info.compression == Compression::None => HeaderFound::Believed,
                Some(found) if found.latest == info.max_timestamp => HeaderFound::Right,
                Some(_) => HeaderFound::Corrected,
                None => HeaderFound::Believed,
            },
        })
    }

    pub(crate) fn check_size(&self, info: &BatchInfo) -> Result<(), AppendError> {
        if info.bytes > self.batch_bytes_max {
            let limit = self.batch_bytes_max;
            return Err(AppendError::TooLarge {
                bytes: info.bytes,
                limit,
            });
        }
        if u64::from(info.bytes) > self.segment_bytes {
            return Err(AppendError::LargerThanSegment { bytes: info.bytes });
        }
        Ok(())
    }

    /// Recompresses the batch with the topic's codec; `None` if it already matches or is too large.
    ///
    /// # Errors
    /// Its records cannot be read, or are too large in the new form.
    pub fn repacked(
        &self,
        batch: &[u8],
        info: &BatchInfo,
    ) -> Result<Option<(BytesMut, BatchInfo)>, AppendError> {
        let Some(packing) = self
            .packing
            .filter(|wanted| wanted.codec != info.compression)
        else {
            return Ok(None);
        };
        let Some(batch) = repack(batch, info, packing, REPACKED_BYTES_MAX)? else {
            return Ok(None);
        };
        let info = BatchInfo::parse_header(&batch)?;
        debug_assert_eq!(
            info.compression, packing.codec,
            "the batch has the topic's codec"
        );
        debug_assert_eq!(
            info.len(),
            batch.len(),
            "the header describes the new batch"
        );
        self.check_size(&info)?;
        Ok(Some((batch, info)))
    }

    /// Inspects the records, if required.
    fn inspect_records(&self, examined: Examined<'_>) -> Result<Option<TimeSpan>, AppendError> {
        debug_assert!(
            !examined.info.is_control,
            "control batches are refused before inspection"
        );
        let is_demanded = examined.info.compression == Compression::None
            || self.depth == Depth::All
            || self.keys == KeyRule::Required;
        if is_demanded {
            return self.walk(examined).map(Some);
        }
        let Scrutiny::Records(bytes_max) = examined.scrutiny else {
            return Ok(None);
        };
        match self.walk(Examined {
            bytes_max,
            ..examined
        }) {
            // The inspection is optional, so it must not delay the core's other clients.
            Err(AppendError::Batch(BatchError::Oversized)) => Ok(None),
            looked => looked.map(Some),
        }
    }

    fn walk(&self, examined: Examined<'_>) -> Result<TimeSpan, AppendError> {
        debug_assert!(
            examined.info.bytes <= self.batch_bytes_max,
            "the size is checked before records are read"
        );
        let Examined {
            batch,
            info,
            bytes_max,
            ..
        } = examined;
        let found = deep_check_within(batch, info, self.keys, bytes_max)?;
        if !found.has_required_keys() {
            let mut keyless = found.keyless;
            keyless.truncate(FAULTY_RECORDS_MAX);
            return Err(AppendError::KeylessRecords(keyless));
        }
        Ok(TimeSpan {
            earliest: found.min_timestamp,
            latest: found.max_timestamp,
            has_instructions: found.has_instructions,
        })
    }
    /// As [`Self::walk`], for a batch whose header claims a time that the topic does not accept.
    fn walk_late(&self, examined: Examined<'_>, timestamp: i64) -> Result<TimeSpan, AppendError> {
        debug_assert_ne!(
            examined.info.compression,
            Compression::None,
            "uncompressed records were already inspected"
        );
        debug_assert_ne!(
            self.keys,
            KeyRule::Required,
            "records that need keys were already inspected"
        );
        self.walk(examined).map_err(|error| match error {
            AppendError::Batch(BatchError::Oversized) => AppendError::InvalidTimestamp {
                timestamp,
                records: Vec::new(),
            },
            other => other,
        })
    }
}

fn check_time(examined: Examined<'_>, span: TimeSpan, range: TimeRange) -> Result<(), AppendError> {
    let Some(timestamp) = range.outside(span) else {
        return Ok(());
    };
    debug_assert!(timestamp >= 0, "a missing timestamp is never refused");
    let records = records_outside(examined, range)?;
    Err(AppendError::InvalidTimestamp { timestamp, records })
}

/// Indexes of the records whose timestamps the topic does not accept.
fn records_outside(examined: Examined<'_>, range: TimeRange) -> Result<Vec<u32>, AppendError> {
    let Examined {
        batch,
        info,
        bytes_max,
        ..
    } = examined;
    let mut scratch = Vec::new();
    let records = Records::open_within(batch, info, &mut scratch, bytes_max)?;
    let outside = (0_u32..).zip(records).filter_map(|(index, record)| {
        let timestamp = record.ok()?.timestamp(info);
        (!range.has(timestamp)).then_some(index)
    });
    Ok(outside.take(FAULTY_RECORDS_MAX).collect())
}

#[cfg(test)]
mod tests;
