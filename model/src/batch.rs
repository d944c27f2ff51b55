//! Record batch v2: the unit of append, checksum, compression, storage and fetch (A4).
//!
//! Owns: header view and full validation, record iteration, builder, codecs with bounded decompression.
//! Never: re-encodes a batch that a client sent unless its topic wants another codec; only base offset, leader epoch and, for
//! log-append time and delays, attributes, max timestamp and CRC are stamped in place.
//! Invariants: no panic, no unbounded allocation on any input (A12).
//! Source: KIP-98, docs/design/kafka.md#record-batches.

pub mod builder;
pub mod codec;
mod crc;
pub mod deep;
pub mod instructions;
pub mod marker;
pub mod parked;
pub mod records;
pub mod repack;
pub mod retain;
pub mod stamp;
mod varint;
#[cfg(test)]
mod vectors;
pub mod view;

pub use builder::{BatchBuilder, NewRecord};
pub use codec::{Packing, check_outline};
pub use crc::{JOINED_BYTES_MIN, crc_with_batch, joined_crc};
pub use deep::{DeepCheck, KeyRule, deep_check, deep_check_within};
pub use marker::{Marker, Outcome};
pub use records::{Headers, Record, Records};
pub use repack::repack;
pub use retain::{Retained, hollow, retain};
pub use stamp::{
    clear_log_append_time, clear_transaction, stamp_log_append_time, stamp_max_timestamp,
    stamp_offset_epoch, stamp_stage,
};
pub use view::{
    BatchError, BatchInfo, BatchProducer, Batches, Compression, HEADER_BYTES, Stage, batch_len,
    check_produced,
};
