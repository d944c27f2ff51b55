//! Reasons for which the process must end.
//!
//! Owns: the closed list of fatal reasons and their exit codes.
//! Never: ends the process; the shells do.
//! Invariants: every reason has its own exit code, 70 or above, so that a supervisor can tell them apart.
//! Source: ARCHITECTURE.md#invariants (A10), docs/design/storage.md#disk-failures.

/// Why this process cannot go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reason {
    /// A write or flush of the log failed; the state on the device is unknown (A10).
    DiskWriteFailed,
    /// The Raft log or hard state could not be written or read back.
    RaftStorageFailed,
    /// An internal invariant does not hold; continuing could corrupt data.
    InvariantBroken,
    /// The kernel ring refused an operation that must work.
    RingFailed,
    /// A data core made no progress for longer than a device may stall.
    CoreStuck,
    /// The cluster does not accept this process or its data directory.
    Expelled,
    /// The metadata needs a newer release. The data directory is intact.
    ReleaseTooOld,
}

impl Reason {
    /// Exit code of the process for this reason (70 to 76).
    #[must_use]
    pub const fn exit_code(self) -> u8 {
        match self {
            Self::DiskWriteFailed => 70,
            Self::RaftStorageFailed => 71,
            Self::InvariantBroken => 72,
            Self::RingFailed => 73,
            Self::CoreStuck => 74,
            Self::Expelled => 75,
            Self::ReleaseTooOld => 76,
        }
    }
}

/// A fatal condition and its details.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fatal {
    /// The closed reason.
    pub reason: Reason,
    /// One sentence that tells the operator what failed and where.
    pub detail: String,
}

impl Fatal {
    /// A fatal condition; `detail` is one sentence for the operator.
    #[must_use]
    pub fn new(reason: Reason, detail: impl Into<String>) -> Self {
        Self {
            reason,
            detail: detail.into(),
        }
    }
}

impl std::fmt::Display for Fatal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?}: {}", self.reason, self.detail)
    }
}

impl std::error::Error for Fatal {}

/// Marks a case that cannot happen. The argument states the rule that excludes it.
///
/// It panics with that rule and its place in the source, which ends the process. Use it in the `else` of a `let` or in
/// a `match` arm; use `assert!` for a condition. Never use it on input from a client, a peer or the disk (A12).
#[macro_export]
macro_rules! invariant {
    ($($rule:tt)+) => {
        ::core::panic!("invariant broken: {}", ::core::format_args!($($rule)+))
    };
}

#[cfg(test)]
mod tests;
