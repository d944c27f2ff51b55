//! Writing and reading fixed-width values with bounds.
//!
//! Owns: [`Writer`], [`Reader`], the record envelope (kind, version, mandatory flag, length).
//! Never: allocates more than the input holds; panics on input.
//! Invariants: little-endian; every value round-trips. Files, metadata and messages between brokers
//! are written with it.
//! Source: docs/design/metadata.md#life-cycle (record versions), docs/design/storage.md#invariants (I11),
//! ARCHITECTURE.md#invariants (A12). What a journal group is written with is inlined into
//! `storage`: without it one group takes 360 instructions more (`perf/ratchet instructions`).

use bytes::Bytes;

/// Why bytes could not be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The input ends inside the named value.
    #[error("{0} is cut short")]
    Truncated(&'static str),
    /// A length or count is over its bound.
    #[error("{what} of {len} is over the bound of {limit}")]
    TooLong {
        /// Name of the value.
        what: &'static str,
        /// As announced.
        len: u64,
        /// The bound.
        limit: u64,
    },
    /// Text is not UTF-8.
    #[error("text is not utf-8")]
    NotText,
    /// A tag, flag or combination that no version has.
    #[error("illegal {what}: {value}")]
    Illegal {
        /// Name of the value.
        what: &'static str,
        /// Its value.
        value: u64,
    },
    /// A mandatory record is unknown: it is from a newer release.
    #[error("record kind {kind} version {version} is not known and must not be skipped")]
    UnknownMandatory {
        /// Kind of record.
        kind: u8,
        /// Its version.
        version: u8,
    },
    /// A checksum does not match.
    #[error("checksum mismatch in {0}")]
    Checksum(&'static str),
    /// Bytes follow the last value.
    #[error("{0} bytes left over")]
    TrailingBytes(usize),
}

/// Header of one record: its kind and whether a reader may skip it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordKind {
    /// Number of the record type.
    pub kind: u8,
    /// Version of its layout.
    pub version: u8,
}

const FLAG_MANDATORY: u8 = 1;

/// Appends values to a buffer.
#[derive(Clone, Debug, Default)]
pub struct Writer {
    out: Vec<u8>,
}

impl Writer {
    /// An empty buffer.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// An empty buffer with room for `len` bytes.
    #[must_use]
    pub fn with_capacity(len: usize) -> Self {
        Self {
            out: Vec::with_capacity(len),
        }
    }

    /// Bytes written so far.
    #[must_use]
    #[inline]
    pub fn len(&self) -> usize {
        self.out.len()
    }

    /// Whether nothing was written.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.out.is_empty()
    }

    /// The bytes written so far.
    #[must_use]
    #[inline]
    pub fn as_slice(&self) -> &[u8] {
        &self.out
    }

    /// Clears the buffer and keeps its capacity.
    #[inline]
    pub fn clear(&mut self) {
        self.out.clear();
    }

    /// Frees unused capacity beyond `len` bytes.
    #[inline]
    pub fn shrink_to(&mut self, len: usize) {
        self.out.shrink_to(len);
    }

    /// The bytes.
    #[must_use]
    pub fn into_bytes(self) -> Bytes {
        Bytes::from(self.out)
    }

    /// The bytes, still growable.
    #[must_use]
    pub fn into_vec(self) -> Vec<u8> {
        self.out
    }

    /// One byte.
    #[inline]
    pub fn u8(&mut self, value: u8) -> &mut Self {
        self.raw(&[value])
    }

    /// Two bytes.
    #[inline]
    pub fn u16(&mut self, value: u16) -> &mut Self {
        self.raw(&value.to_le_bytes())
    }

    /// Four bytes.
    #[inline]
    pub fn u32(&mut self, value: u32) -> &mut Self {
        self.raw(&value.to_le_bytes())
    }

    /// Eight bytes.
    #[inline]
    pub fn u64(&mut self, value: u64) -> &mut Self {
        self.raw(&value.to_le_bytes())
    }

    /// Eight bytes.
    #[inline]
    pub fn i64(&mut self, value: i64) -> &mut Self {
        self.raw(&value.to_le_bytes())
    }

    /// One byte, 0 or 1.
    #[expect(
        clippy::fn_params_excessive_bools,
        reason = "the boolean is the value to write"
    )]
    pub fn flag(&mut self, value: bool) -> &mut Self {
        self.u8(u8::from(value))
    }

    /// Bytes as they are, without a length.
    #[inline]
    pub fn raw(&mut self, bytes: &[u8]) -> &mut Self {
        self.out.extend_from_slice(bytes);
        self
    }

    /// Pads with zeros to a total length of `len`.
    ///
    /// # Panics
    /// If it is longer already.
    #[inline]
    pub fn pad_to(&mut self, len: usize) -> &mut Self {
        assert!(self.out.len() <= len, "fields do not fit their place");
        self.out.resize(len, 0);
        self
    }

    /// Writes over bytes at `at` that were written before.
    ///
    /// # Panics
    /// If the range has not been written yet.
    #[inline]
    pub fn overwrite(&mut self, at: usize, bytes: &[u8]) {
        let place = self.out.get_mut(at..at + bytes.len());
        assert!(place.is_some(), "what is written over is there");
        place
            .into_iter()
            .for_each(|place| place.copy_from_slice(bytes));
    }

    /// A count of elements.
    ///
    /// # Panics
    /// Above `u32::MAX`: every list has a far lower bound.
    pub fn count(&mut self, count: usize) -> &mut Self {
        let fits = u32::try_from(count);
        assert!(fits.is_ok(), "a list of {count} elements");
        self.u32(fits.unwrap_or(u32::MAX))
    }

    /// A length and that many bytes.
    ///
    /// # Panics
    /// Above `u32::MAX` bytes.
    pub fn bytes(&mut self, bytes: &[u8]) -> &mut Self {
        self.count(bytes.len()).raw(bytes)
    }

    /// Text with its length.
    pub fn text(&mut self, text: &str) -> &mut Self {
        self.bytes(text.as_bytes())
    }

    /// A flag, and the text if there is one.
    pub fn optional_text(&mut self, text: Option<&str>) {
        self.flag(text.is_some());
        if let Some(text) = text {
            self.text(text);
        }
    }

    /// A record that readers must understand or refuse.
    pub fn record(&mut self, kind: RecordKind, body: impl FnOnce(&mut Self)) {
        self.record_with_flags(kind, FLAG_MANDATORY, body);
    }

    /// A record that readers may skip.
    pub fn optional_record(&mut self, kind: RecordKind, body: impl FnOnce(&mut Self)) {
        self.record_with_flags(kind, 0, body);
    }

    fn record_with_flags(&mut self, kind: RecordKind, flags: u8, body: impl FnOnce(&mut Self)) {
        let mut inner = Self::new();
        body(&mut inner);
        self.u8(kind.kind);
        self.u8(kind.version);
        self.u8(flags);
        self.bytes(&inner.out);
    }
}

/// One decoded record envelope.
#[derive(Clone, Copy, Debug)]
pub struct Record<'a> {
    /// Its kind and version.
    pub kind: RecordKind,
    /// Whether a reader that does not know it must refuse.
    pub is_mandatory: bool,
    /// Its body.
    pub body: Reader<'a>,
}

impl Record<'_> {
    /// Skips a record of unknown kind or version.
    ///
    /// # Errors
    /// [`DecodeError::UnknownMandatory`] if it must not be skipped.
    pub fn skip(&self) -> Result<(), DecodeError> {
        match self.is_mandatory {
            true => Err(DecodeError::UnknownMandatory {
                kind: self.kind.kind,
                version: self.kind.version,
            }),
            false => Ok(()),
        }
    }
}

/// Takes values off the front of untrusted bytes.
#[derive(Clone, Copy, Debug)]
pub struct Reader<'a> {
    rest: &'a [u8],
    what: &'static str,
}

impl<'a> Reader<'a> {
    /// A reader of these bytes; `what` names them in errors.
    #[must_use]
    pub const fn new(bytes: &'a [u8], what: &'static str) -> Self {
        Self { rest: bytes, what }
    }

    /// Bytes not yet read.
    #[must_use]
    pub const fn remaining(&self) -> usize {
        self.rest.len()
    }

    /// The next `len` bytes.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`].
    #[inline]
    pub fn raw(&mut self, len: usize) -> Result<&'a [u8], DecodeError> {
        let (taken, rest) = self
            .rest
            .split_at_checked(len)
            .ok_or(DecodeError::Truncated(self.what))?;
        self.rest = rest;
        Ok(taken)
    }

    /// The next `N` bytes.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`].
    #[inline]
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let (taken, rest) = self
            .rest
            .split_first_chunk()
            .ok_or(DecodeError::Truncated(self.what))?;
        self.rest = rest;
        Ok(*taken)
    }

    /// One byte.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`].
    pub fn u8(&mut self) -> Result<u8, DecodeError> {
        self.array().map(u8::from_le_bytes)
    }

    /// Two bytes.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`].
    pub fn u16(&mut self) -> Result<u16, DecodeError> {
        self.array().map(u16::from_le_bytes)
    }

    /// Four bytes.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`].
    pub fn u32(&mut self) -> Result<u32, DecodeError> {
        self.array().map(u32::from_le_bytes)
    }

    /// Eight bytes.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`].
    pub fn u64(&mut self) -> Result<u64, DecodeError> {
        self.array().map(u64::from_le_bytes)
    }

    /// Eight bytes with a sign.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`].
    pub fn i64(&mut self) -> Result<i64, DecodeError> {
        self.array().map(i64::from_le_bytes)
    }

    /// One byte that is 0 or 1.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`], [`DecodeError::Illegal`].
    pub fn flag(&mut self) -> Result<bool, DecodeError> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            value => Err(DecodeError::Illegal {
                what: "flag",
                value: u64::from(value),
            }),
        }
    }

    /// Reads a count of elements of at least `bytes_each` bytes. The count must fit the remaining
    /// input, so the caller may allocate for it.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`], [`DecodeError::TooLong`].
    ///
    /// # Panics
    /// If `bytes_each` is zero: that bounds nothing.
    pub fn count(&mut self, bytes_each: usize, limit: usize) -> Result<usize, DecodeError> {
        assert!(bytes_each > 0, "an element has at least one byte");
        let count = self.u32()? as usize;
        bounded("count", count, limit)?;
        match count <= self.remaining() / bytes_each {
            true => Ok(count),
            false => Err(DecodeError::Truncated(self.what)),
        }
    }

    /// A length and that many bytes, at most `limit`.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`], [`DecodeError::TooLong`].
    pub fn bytes(&mut self, limit: usize) -> Result<&'a [u8], DecodeError> {
        let len = self.u32()? as usize;
        bounded("byte string", len, limit)?;
        self.raw(len)
    }

    /// Text with its length, at most `limit` bytes.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`], [`DecodeError::TooLong`], [`DecodeError::NotText`].
    pub fn text(&mut self, limit: usize) -> Result<&'a str, DecodeError> {
        std::str::from_utf8(self.bytes(limit)?).map_err(|_| DecodeError::NotText)
    }

    /// A flag, and the text if there is one.
    ///
    /// # Errors
    /// As [`Self::text`] and [`Self::flag`].
    pub fn optional_text(&mut self, limit: usize) -> Result<Option<&'a str>, DecodeError> {
        if self.flag()? {
            self.text(limit).map(Some)
        } else {
            Ok(None)
        }
    }

    /// The next record.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`], [`DecodeError::Illegal`] for flags that no version has.
    pub fn record(&mut self) -> Result<Record<'a>, DecodeError> {
        let kind = RecordKind {
            kind: self.u8()?,
            version: self.u8()?,
        };
        let flags = self.u8()?;
        if flags & !FLAG_MANDATORY != 0 {
            return Err(DecodeError::Illegal {
                what: "record flags",
                value: u64::from(flags),
            });
        }
        let body = Reader::new(self.bytes(usize::MAX)?, self.what);
        Ok(Record {
            kind,
            is_mandatory: flags & FLAG_MANDATORY != 0,
            body,
        })
    }

    /// Checks that nothing is left.
    ///
    /// # Errors
    /// [`DecodeError::TrailingBytes`].
    pub fn end(&self) -> Result<(), DecodeError> {
        match self.rest.len() {
            0 => Ok(()),
            left => Err(DecodeError::TrailingBytes(left)),
        }
    }
}

fn bounded(what: &'static str, len: usize, limit: usize) -> Result<(), DecodeError> {
    match len <= limit {
        true => Ok(()),
        false => Err(DecodeError::TooLong {
            what,
            len: len as u64,
            limit: limit as u64,
        }),
    }
}
