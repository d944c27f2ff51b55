//! Limits and times of transactions.
//!
//! Owns: [`TransactionConfig`].
//! Never: parses anything; values come from the broker's configs or are named constants here.
//! Invariants: every bound is above zero.
//! Source: docs/design/kafka.md#transactions, docs/design/kafka.md#configs.

use std::time::Duration;

use crate::config::BrokerConfig;
use crate::metadata::Image;
use crate::metadata::settings::broker_number;

/// Transactional ids one shard remembers: bounds memory against clients that invent them.
const IDS_MAX: usize = 100_000;

/// An id takes one more slot per this many bytes. Otherwise 100,000 of the longest would take 10
/// GB.
const ID_BYTES_PER_SLOT: usize = 256;

/// How much an id counts against [`TransactionConfig::ids_max`].
pub(super) const fn slots(id: &str) -> usize {
    1 + id.len() / ID_BYTES_PER_SLOT
}

/// An eviction removes `1 / EVICTION_SHARE` of the idle ids.
pub(super) const EVICTION_SHARE: usize = 100;

/// How long a request waits for the end of the transaction before it; then its client is told to
/// retry.
pub(super) const PATIENCE: Duration = Duration::from_secs(1);

/// How long after a refusal a marker is tried again.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Requests that wait for the end of one transaction.
pub(super) const WAITING_MAX: usize = 1_000;

/// Settings of the transaction coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionConfig {
    /// `transaction.max.timeout.ms`.
    pub timeout_max_ms: u32,
    /// `transactional.id.expiration.ms`.
    pub expiration: Duration,
    /// Transactional ids of this shard.
    pub ids_max: usize,
}

impl TransactionConfig {
    /// As the broker is configured.
    #[must_use]
    pub fn from(image: &Image, broker: &BrokerConfig) -> Self {
        let number = |name| broker_number(image, broker, name);
        let expiration = number("transactional.id.expiration.ms");
        Self {
            timeout_max_ms: u32::try_from(number("transaction.max.timeout.ms")).unwrap_or(u32::MAX),
            expiration: Duration::from_millis(u64::try_from(expiration).unwrap_or(u64::MAX)),
            ids_max: IDS_MAX,
        }
    }
}

impl Default for TransactionConfig {
    fn default() -> Self {
        Self {
            timeout_max_ms: 900_000,
            expiration: Duration::from_hours(7 * 24),
            ids_max: IDS_MAX,
        }
    }
}
