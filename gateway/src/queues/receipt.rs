//! Receipts: a worker's proof that it holds a record.
//!
//! Owns: their text, and the member ids of workers that use HTTP.
//! Never: names a member that a Kafka client could have.
//! Invariants: a receipt is valid on every broker, and for one delivery only.
//! Source: docs/design/gateway.md#queues.

use std::sync::Arc;

use api::Problem;
use api::problem::BUSY;
use api::queue::Acquired;
use model::ids::PartitionId;
use model::offset::Offset;

/// A member in one partition. Its number is random, so that nobody can settle the records of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Worker(u64);

impl Worker {
    pub(super) fn draw() -> Result<Self, Problem> {
        let mut random = [0; 8];
        let source = rustls::crypto::aws_lc_rs::default_provider().secure_random;
        let drawn = source.fill(&mut random);
        drawn.map_err(|_| Problem::new(BUSY, "the system cannot provide random bytes"))?;
        Ok(Self(u64::from_le_bytes(random)))
    }

    pub(super) fn member(self) -> Arc<str> {
        format!("http-{:016x}", self.0).into()
    }
}

/// One delivery of one record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Receipt {
    pub(super) worker: Worker,
    pub(super) partition: PartitionId,
    pub(super) offset: Offset,
    pub(super) deliveries: u16,
}

impl Receipt {
    /// The receipts of a hand-out, by offset.
    pub(super) fn all(worker: Worker, partition: PartitionId, acquired: &Acquired) -> Vec<Self> {
        let receipts = acquired.ranges.iter().flat_map(|range| {
            (range.first.get()..=range.last.get()).map(|offset| Self {
                worker,
                partition,
                offset: Offset::new(offset),
                deliveries: range.deliveries,
            })
        });
        receipts.collect()
    }

    /// Reads `9f3a1c0b77d2e4a1.0.17.1`.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(4, '.');
        let worker = Worker(u64::from_str_radix(parts.next()?, 16).ok()?);
        let partition = PartitionId::new(parts.next()?.parse().ok()?);
        let offset = parts.next()?.parse().ok();
        Some(Self {
            worker,
            partition,
            offset: Offset::new(offset.filter(|offset| *offset < Offset::MAX.get())?),
            deliveries: parts.next()?.parse().ok()?,
        })
    }
}

impl std::fmt::Display for Receipt {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (worker, partition) = (self.worker.0, self.partition);
        write!(
            f,
            "{worker:016x}.{partition}.{}.{}",
            self.offset, self.deliveries
        )
    }
}

/// For the fuzzer: round-trips a receipt.
///
/// # Panics
/// If the round trip fails.
pub(crate) fn check(text: &str) {
    if let Some(receipt) = Receipt::parse(text) {
        let again = Receipt::parse(&receipt.to_string());
        assert_eq!(again, Some(receipt), "a receipt is read as it was written");
    }
}
