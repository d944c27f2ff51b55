//! Alarms about the device, and their thresholds.
//!
//! Owns: [`Alarm`], [`SpaceLevel`], [`SpaceLimits`], [`StallLimits`].
//! Never: logs anything; the shell does.
//! Invariants: each level includes the milder ones: a full device is also scarce and low.
//! Source: docs/design/storage.md#disk-failures, ADR-0011.

use std::time::Duration;

/// A condition of the device that an operator must know about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Alarm {
    /// Free space reached another level, for worse or for better.
    Space {
        /// The level now.
        level: SpaceLevel,
        /// Bytes free for this process.
        free: u64,
        /// Bytes of the file system in all.
        total: u64,
    },
    /// A write has been in flight for so long that the device counts as unfit.
    Stalled {
        /// A lower bound on the wait.
        waited: Duration,
    },
    /// All stalled writes have completed.
    StallOver,
}

/// How scarce free space is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SpaceLevel {
    /// There is enough.
    Ample,
    /// An operator should make room.
    Low,
    /// Retention runs more often, and preallocation is minimal.
    Scarce,
    /// Appends are refused.
    Full,
}

/// A threshold of free space. It is crossed when both the share and the byte count are too low.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpaceLimit {
    /// The free share of the device, in thousandths.
    pub permille: u64,
    /// This many free bytes are always enough, because 5 % of a large device is a lot.
    pub bytes_enough: u64,
}

impl SpaceLimit {
    /// Whether there is less than the limit.
    #[must_use]
    pub fn is_crossed(self, free: u64, total: u64) -> bool {
        let share = u128::from(free) * 1_000 < u128::from(total) * u128::from(self.permille);
        share && free < self.bytes_enough
    }
}

/// The limits of a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpaceLimits {
    /// Below: [`SpaceLevel::Low`].
    pub low: SpaceLimit,
    /// Below: [`SpaceLevel::Scarce`].
    pub scarce: SpaceLimit,
    /// Below: [`SpaceLevel::Full`].
    pub full: SpaceLimit,
}

impl Default for SpaceLimits {
    fn default() -> Self {
        let limit = |percent: u64| SpaceLimit {
            permille: percent * 10,
            bytes_enough: percent << 30,
        };
        Self {
            low: limit(15),
            scarce: limit(8),
            full: limit(5),
        }
    }
}

impl SpaceLimits {
    /// The level for `free` of `total` bytes.
    #[must_use]
    pub fn level(&self, free: u64, total: u64) -> SpaceLevel {
        if self.full.is_crossed(free, total) {
            SpaceLevel::Full
        } else if self.scarce.is_crossed(free, total) {
            SpaceLevel::Scarce
        } else if self.low.is_crossed(free, total) {
            SpaceLevel::Low
        } else {
            SpaceLevel::Ample
        }
    }
}

/// The limits on the duration of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StallLimits {
    /// The duration after which the device counts as unfit.
    pub unfit: Duration,
    /// The duration after which the device is fenced and the process ends (A10).
    pub fence: Duration,
}

impl Default for StallLimits {
    fn default() -> Self {
        Self {
            unfit: Duration::from_secs(2),
            fence: Duration::from_secs(30),
        }
    }
}
