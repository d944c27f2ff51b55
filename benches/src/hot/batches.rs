//! Checking, walking and building record batches.
//!
//! Owns: the functions `parse-*`, `walk-*`, `build-*`, `outline-*`, `look-*`.
//! Never: anything beside `model`.
//! Invariants: values are 1 KiB of one byte, so that nothing but lengths matters.
//! Source: docs/design/kafka.md#record-batches, docs/design/kafka.md#validation.

use std::hint::black_box;

use bytes::BytesMut;
use model::batch::{
    BatchBuilder, BatchInfo, Compression, HEADER_BYTES, KeyRule, NewRecord, Records, check_outline,
    deep_check,
};

use super::{Hot, HotError};
use crate::Shape;

const VALUE_BYTES: usize = 1_024;

/// A batch of this many records of 1 KiB.
pub(super) fn batch(records: u32, time_ms: i64) -> Result<BytesMut, HotError> {
    let value = [b'x'; VALUE_BYTES];
    let mut builder = BatchBuilder::new(time_ms);
    for _ in 0..records {
        builder
            .push(&NewRecord::value(time_ms, &value))
            .map_err(|error| HotError::wrong("building a batch")(&error))?;
    }
    Ok(builder.build())
}

/// The batch's parsed header.
pub(super) fn info(batch: &[u8]) -> Result<BatchInfo, HotError> {
    BatchInfo::parse(batch).map_err(|error| HotError::wrong("parsing a batch")(&error))
}

struct Parse(BytesMut);

pub(super) fn parse(records: u32) -> Result<Box<dyn Hot>, HotError> {
    Ok(Box::new(Parse(batch(records, 1)?)))
}

impl Hot for Parse {
    fn step(&mut self) -> Result<(), HotError> {
        black_box(info(black_box(&self.0))?);
        Ok(())
    }
}

struct Walk {
    batch: BytesMut,
    scratch: Vec<u8>,
}

pub(super) fn walk() -> Result<Box<dyn Hot>, HotError> {
    Ok(Box::new(Walk {
        batch: batch(64, 1)?,
        scratch: Vec::new(),
    }))
}

impl Hot for Walk {
    fn step(&mut self) -> Result<(), HotError> {
        let wrong = HotError::wrong("walking a batch");
        let info = BatchInfo::parse_header(&self.batch).map_err(|error| wrong(&error))?;
        let mut records = Records::open(black_box(&self.batch), &info, &mut self.scratch)
            .map_err(|error| wrong(&error))?;
        let count = records.by_ref().filter(Result::is_ok).count();
        if black_box(count) != 64 {
            return Err(wrong(&format!("{count} records of 64")));
        }
        Ok(())
    }
}

/// The framing check and the full inspection of 16 KiB of compressed records.
struct Compressed {
    batch: BytesMut,
    info: BatchInfo,
}

impl Compressed {
    fn new(compression: Compression) -> Result<Self, HotError> {
        let batch = Shape::SMALL.compressed(compression).batch();
        let info = info(&batch)?;
        Ok(Self { batch, info })
    }
}

struct Outline(Compressed);

pub(super) fn outline(compression: Compression) -> Result<Box<dyn Hot>, HotError> {
    Ok(Box::new(Outline(Compressed::new(compression)?)))
}

impl Hot for Outline {
    fn step(&mut self) -> Result<(), HotError> {
        let records = self.0.batch.get(HEADER_BYTES..).unwrap_or_default();
        check_outline(self.0.info.compression, black_box(records))
            .map_err(|error| HotError::wrong("checking an outline")(&error))
    }
}

struct Look(Compressed);

pub(super) fn look(compression: Compression) -> Result<Box<dyn Hot>, HotError> {
    Ok(Box::new(Look(Compressed::new(compression)?)))
}

impl Hot for Look {
    fn step(&mut self) -> Result<(), HotError> {
        let Compressed { batch, info } = &self.0;
        let found = deep_check(black_box(batch), info, KeyRule::Optional);
        let found = found.map_err(|error| HotError::wrong("looking at records")(&error))?;
        black_box(found);
        Ok(())
    }
}

struct Build;

pub(super) fn build() -> Result<Box<dyn Hot>, HotError> {
    Ok(Box::new(Build))
}

impl Hot for Build {
    fn step(&mut self) -> Result<(), HotError> {
        drop(black_box(batch(64, 1)?));
        Ok(())
    }
}
