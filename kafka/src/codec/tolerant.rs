//! Bodies that the generated codec refuses and Kafka does not.
//!
//! Owns: re-encoding such a body, with the same meaning for Kafka: text that is no UTF-8, flags
//! other than 0 and 1, negative lengths for null, and tagged fields in any order or number.
//! Never: runs for a body that the generated codec reads at once.
//! Invariants: the result is at most three times as long as the body; every step of the work takes a byte of it.
//! Source: the generated readers of Apache Kafka 4.2; KIP-482.

use super::WireError;
use super::layout::{self, Field, Kind};
use super::read::Reader;
use super::write::Writer;
use crate::limits::{ELEMENT_BYTES, EXPANDED_BYTES_MAX};
use crate::versions::Api;

/// Re-encodes the body in strictly valid form.
///
/// # Errors
/// Kafka does not read it either, or [`WireError::Expands`].
#[cold]
pub(super) fn rewritten(body: &[u8], api: &Api, version: i16) -> Result<Vec<u8>, WireError> {
    let mut out = Vec::with_capacity(body.len());
    let reader = Reader::new(body, 0);
    let writer = Writer::new(&mut out);
    let (reader, writer) = if api.is_flexible(version) {
        (reader.flexible(), writer.flexible())
    } else {
        (reader, writer)
    };
    let mut rewriter = Rewriter {
        body,
        version,
        reader,
        writer,
        name_bytes: 0,
        expanded_bytes: 0,
    };
    rewriter.structure(layout::of(api.key))?;
    Ok(out)
}

struct Rewriter<'a> {
    body: &'a [u8],
    version: i16,
    reader: Reader<'a>,
    writer: Writer<'a>,
    /// The last text of the present structure. Handlers copy the name of a topic for each of its partitions.
    name_bytes: usize,
    expanded_bytes: usize,
}

impl Rewriter<'_> {
    fn structure(&mut self, fields: &[Field]) -> Result<(), WireError> {
        let outer = std::mem::take(&mut self.name_bytes);
        for field in fields {
            if let Some(kind) = field.kind_in(self.version) {
                self.field(kind)?;
            }
        }
        self.name_bytes = outer;
        self.reader.end_struct()?;
        self.writer.end_struct();
        Ok(())
    }

    fn field(&mut self, kind: Kind) -> Result<(), WireError> {
        match kind {
            Kind::Fixed(bytes) => {
                let range = self.reader.range(bytes)?;
                self.writer.raw(self.body.get(range).unwrap_or_default());
            }
            Kind::Flag => {
                let is_set = self.reader.i8()? != 0;
                self.writer.raw(&[u8::from(is_set)]);
            }
            Kind::Text => {
                let at = self.reader.place();
                let text = self.reader.nullable_text()?;
                if text.as_ref().is_some_and(|text| !self.writer.fits(text)) {
                    return Err(WireError::BadLength { at });
                }
                self.name_bytes = text.as_deref().map_or(0, str::len);
                self.writer.nullable_string(text.as_deref());
            }
            Kind::Blob => match self.reader.nullable_bytes()? {
                Some(range) => {
                    self.writer.length(range.len());
                    self.writer.raw(self.body.get(range).unwrap_or_default());
                }
                None => self.writer.null_array(),
            },
            Kind::List(element) => {
                for _ in 0..self.list()? {
                    self.field(*element)?;
                }
            }
            Kind::Structs(fields) => {
                for _ in 0..self.list()? {
                    self.structure(fields)?;
                }
            }
            Kind::Maybe(fields) => {
                let is_there = self.reader.i8()? >= 0;
                self.writer.raw(&[if is_there { 1 } else { u8::MAX }]);
                if is_there {
                    self.structure(fields)?;
                }
            }
        }
        Ok(())
    }

    fn list(&mut self) -> Result<usize, WireError> {
        let count = self.reader.nullable_array()?;
        match count {
            Some(count) => self.writer.length(count),
            None => self.writer.null_array(),
        }
        let count = count.unwrap_or(0);
        self.expanded_bytes += count * (ELEMENT_BYTES + self.name_bytes);
        if self.expanded_bytes > EXPANDED_BYTES_MAX {
            return Err(WireError::Expands);
        }
        Ok(count)
    }
}

#[cfg(test)]
mod tests;
