//! The typed settings of one topic.
//!
//! Owns: turning config text into numbers.
//! Never: fails: values were checked when they were set, and a value that does not parse gives the default.
//! Invariants: flush.messages and flush.ms only ever make a topic more durable.
//! Source: docs/design/kafka.md#configs, docs/design/storage.md#layout.

use std::num::NonZeroU64;

use api::error::MetadataError;
use api::metadata::{ConfigType, check_topic_name};
use model::batch::{Compression, Packing};
use model::limits;
use storage::{Compaction, Durability, LogConfig};

use super::configs::check::{boolean, elements, trimmed};
use super::configs::value::Lookup;
use super::configs::{KeyDef, topic_keys};
use super::image::ConfigMap;
use super::{Image, TopicState, headers};
use crate::config::BrokerConfig;

/// Smallest segment, bytes: below it headers and padding outweigh the data.
pub const SEGMENT_BYTES_MIN: u64 = 64 * 1024;

/// The source of a topic's timestamps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimestampType {
    /// The producer's.
    CreateTime,
    /// The broker's, stamped at append.
    LogAppendTime,
}

/// The topic configs that a shard needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicSettings {
    /// `max.message.bytes`: largest batch.
    pub max_message_bytes: u32,
    /// `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`.
    pub timestamp_before_max_ms: u64,
    /// `message.timestamp.after.max.ms`.
    pub timestamp_after_max_ms: u64,
    /// `cleanup.policy` has `compact`: records must have keys.
    pub is_compacted: bool,
    /// `cleanup.policy` has `delete`.
    pub is_deleting: bool,
    /// `min.insync.replicas`.
    pub min_insync_replicas: u32,
    /// `compression.type` and its level; `None` for `producer`.
    pub packing: Option<Packing>,
    /// `rapidmq.headers.enable`.
    pub acts_on_headers: bool,
    /// `rapidmq.delay.max.ms`.
    pub delay_max_ms: u64,
    /// The settings for the store.
    pub log: LogConfig,
}

impl TopicSettings {
    /// The settings of a topic: its own configs over those of the broker.
    #[must_use]
    pub fn from(topic: &TopicState, image: &Image, config: &BrokerConfig) -> Self {
        let values = Values {
            lookup: Lookup { image, config },
            overrides: &topic.configs,
        };
        let policies = values.text("cleanup.policy");
        let is_deleting = elements(&policies).any(|policy| policy == "delete");
        // A broker's default must not compact away the marks of delayed records.
        let is_compacted =
            elements(&policies).any(|policy| policy == "compact") && !topic.has_acted_on_headers();
        let timestamp_type = match values.text("message.timestamp.type").as_str() {
            "LogAppendTime" => TimestampType::LogAppendTime,
            _ => TimestampType::CreateTime,
        };
        Self {
            max_message_bytes: values.u32("max.message.bytes").min(limits::BATCH_BYTES_MAX),
            timestamp_type,
            timestamp_before_max_ms: values.u64("message.timestamp.before.max.ms"),
            timestamp_after_max_ms: values.u64("message.timestamp.after.max.ms"),
            is_compacted,
            is_deleting,
            min_insync_replicas: values.u32("min.insync.replicas"),
            packing: values.packing(),
            acts_on_headers: headers::is_on(&topic.configs),
            delay_max_ms: values.u64("rapidmq.delay.max.ms"),
            log: LogConfig {
                is_delete_policy: is_deleting,
                compaction: (is_compacted && is_enabled(image, config, "log.cleaner.enable"))
                    .then(|| values.compaction()),
                ..values.log()
            },
        }
    }
}

struct Values<'a> {
    lookup: Lookup<'a>,
    overrides: &'a ConfigMap,
}

impl Values<'_> {
    fn log(&self) -> LogConfig {
        let flush_ms = self.u64("flush.ms");
        let is_flush_asked = self.number("flush.messages") < i64::MAX || flush_ms == 0;
        let durability = match self.text("rapidmq.durability").as_str() {
            "memory" if !is_flush_asked => Durability::Memory,
            _ => Durability::Disk,
        };
        let interval = self.u32("rapidmq.flush.interval.ms").max(1);
        LogConfig {
            durability,
            flush_interval_ms: interval.min(u32::try_from(flush_ms.max(1)).unwrap_or(u32::MAX)),
            segment_bytes: self.u64("segment.bytes").max(SEGMENT_BYTES_MIN),
            segment_ms: self.u64("segment.ms"),
            retention_ms: u64::try_from(self.number("retention.ms")).ok(),
            retention_bytes: u64::try_from(self.number("retention.bytes")).ok(),
            is_delete_policy: true,
            compaction: None,
            is_start_offered: false,
        }
    }

    fn packing(&self) -> Option<Packing> {
        let (codec, level) = match self.text("compression.type").as_str() {
            "uncompressed" => (Compression::None, None),
            "gzip" => (Compression::Gzip, Some("compression.gzip.level")),
            "snappy" => (Compression::Snappy, None),
            "lz4" => (Compression::Lz4, None),
            "zstd" => (Compression::Zstd, Some("compression.zstd.level")),
            _ => return None,
        };
        let level = level.and_then(|key| i32::try_from(self.number(key)).ok());
        Some(Packing { codec, level })
    }

    fn compaction(&self) -> Compaction {
        let share = self
            .text("min.cleanable.dirty.ratio")
            .parse()
            .unwrap_or(0.5);
        // A new leader reads the ids of the window from the log.
        let ids_ms = match self.u64(api::metadata::DEDUP_WINDOW) {
            0 => 0,
            window_ms => window_ms + limits::dedup::STAMP_SLACK_MS.unsigned_abs(),
        };
        Compaction {
            min_lag_ms: self.u64("min.compaction.lag.ms").max(ids_ms),
            max_lag_ms: self.u64("max.compaction.lag.ms"),
            dirty_ppm: millionths(share),
            tombstones_ms: self.u64("delete.retention.ms"),
        }
    }

    fn text(&self, name: &str) -> String {
        let def = def(name);
        let value = self.lookup.topic_value(def, self.overrides);
        trimmed(&value).to_owned()
    }

    fn number(&self, name: &str) -> i64 {
        debug_assert!(
            matches!(
                def(name).kind,
                ConfigType::Short | ConfigType::Int | ConfigType::Long
            ),
            "only whole numbers are read as such"
        );
        let parsed = self.text(name).parse().ok();
        parsed
            .or_else(|| def(name).default?.parse().ok())
            .unwrap_or(0)
    }

    /// Negative values have their own meaning and are read with `number`; here they give zero.
    fn u64(&self, name: &str) -> u64 {
        u64::try_from(self.number(name)).unwrap_or(0)
    }

    fn u32(&self, name: &str) -> u32 {
        u32::try_from(self.u64(name)).unwrap_or(u32::MAX)
    }
}

/// Whether a broker key that holds `true` or `false` is on.
#[must_use]
pub fn is_enabled(image: &Image, config: &BrokerConfig, name: &str) -> bool {
    let value = broker_text(image, config, name);
    value.and_then(|text| boolean(&text)).unwrap_or(false)
}

/// Checks that a topic of this name may take dead letters.
///
/// # Errors
/// [`MetadataError::InvalidConfig`] with the rule and the fix.
pub fn check_dead_letter_name(
    image: &Image,
    config: &BrokerConfig,
    name: &str,
) -> Result<(), MetadataError> {
    debug_assert!(!name.is_empty(), "an empty name means no dead letters");
    let key = "errors.deadletterqueue.topic.name.prefix";
    let prefix = broker_text(image, config, key).unwrap_or_default();
    let why = match check_topic_name(name) {
        Err(error) => error.to_string(),
        Ok(()) if name.starts_with("__") => {
            "names that begin with __ belong to the broker; fix: choose another".to_owned()
        }
        Ok(()) if name.starts_with(&prefix) => return Ok(()),
        Ok(()) => format!(
            "its name must begin with {prefix}; fix: use {prefix}{name}, or change the broker's {key}"
        ),
    };
    Err(MetadataError::InvalidConfig(format!(
        "{name} cannot be a dead-letter topic: {why}"
    )))
}

/// The value of a broker key that holds a number.
#[must_use]
pub fn broker_number(image: &Image, config: &BrokerConfig, name: &str) -> i64 {
    let value = broker_text(image, config, name);
    value.and_then(|text| text.parse().ok()).unwrap_or(0)
}

/// Bytes per second that compaction may read and write; `None` if there is no limit.
#[must_use]
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the cast saturates, and both ends mean no limit"
)]
pub fn compaction_rate(image: &Image, config: &BrokerConfig) -> Option<NonZeroU64> {
    let text = broker_text(image, config, "log.cleaner.io.max.bytes.per.second")?;
    let rate = NonZeroU64::new(text.parse::<f64>().ok()?.ceil() as u64);
    rate.filter(|rate| *rate < NonZeroU64::MAX)
}

fn broker_text(image: &Image, config: &BrokerConfig, name: &str) -> Option<String> {
    let def = super::configs::broker_key(name)?;
    let candidates = Lookup { image, config }.broker_candidates(&def);
    Some(trimmed(&candidates.first()?.value).to_owned())
}

fn def(name: &str) -> &'static KeyDef {
    let found = topic_keys().iter().find(|def| def.name == name);
    assert!(
        found.is_some(),
        "settings ask only for keys of the catalogue"
    );
    found.unwrap_or(&topic_keys()[0])
}

/// A share as millionths.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "it was brought into range"
)]
fn millionths(share: f64) -> u32 {
    (share.clamp(0.0, 1.0) * 1_000_000.0) as u32
}
