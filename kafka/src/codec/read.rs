//! Reads primitives from a borrowed frame.
//!
//! Owns: [`Reader`], a cursor with both length encodings (16/32-bit and compact).
//! Never: allocates, copies, indexes without a check.
//! Invariants: the position never passes the end.
//! Source: docs/design/kafka.md#codec, KIP-482.

use std::borrow::Cow;
use std::ops::Range;

use super::{WireError, text};
use crate::limits::TEXT_BYTES_MAX;

/// A cursor over a frame. Ranges it returns are positions in that frame.
#[derive(Clone, Debug)]
pub(crate) struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
    is_flexible: bool,
}

impl<'a> Reader<'a> {
    /// Reads `bytes` from position `at` on, with fixed-width lengths.
    pub(crate) fn new(bytes: &'a [u8], at: usize) -> Self {
        assert!(at <= bytes.len(), "a reader starts inside its bytes");
        Self {
            bytes,
            at,
            is_flexible: false,
        }
    }

    /// The same in the compact regime.
    pub(crate) fn flexible(mut self) -> Self {
        self.is_flexible = true;
        self
    }

    /// Where the next byte is read.
    pub(crate) fn position(&self) -> usize {
        self.at
    }

    /// The same for an error.
    pub(crate) fn place(&self) -> u32 {
        place(self.at)
    }

    #[inline(always)]
    fn take_array<const N: usize>(&mut self) -> Result<[u8; N], WireError> {
        let found = self
            .bytes
            .get(self.at..)
            .and_then(|rest| rest.first_chunk::<N>());
        let found = *found.ok_or(WireError::Truncated { at: self.place() })?;
        self.at += N;
        Ok(found)
    }

    /// Skips `count` bytes and returns where they are.
    #[inline(always)]
    pub(crate) fn range(&mut self, count: usize) -> Result<Range<usize>, WireError> {
        let end = self.at.checked_add(count);
        let Some(end) = end.filter(|end| *end <= self.bytes.len()) else {
            return Err(WireError::Truncated { at: self.place() });
        };
        let range = self.at..end;
        self.at = end;
        Ok(range)
    }

    /// A signed byte.
    pub(crate) fn i8(&mut self) -> Result<i8, WireError> {
        self.take_array().map(i8::from_be_bytes)
    }

    /// A 16-bit number.
    pub(crate) fn i16(&mut self) -> Result<i16, WireError> {
        self.take_array().map(i16::from_be_bytes)
    }

    /// A 32-bit number.
    pub(crate) fn i32(&mut self) -> Result<i32, WireError> {
        self.take_array().map(i32::from_be_bytes)
    }

    /// A 64-bit number.
    pub(crate) fn i64(&mut self) -> Result<i64, WireError> {
        self.take_array().map(i64::from_be_bytes)
    }

    /// Sixteen raw bytes.
    pub(crate) fn uuid(&mut self) -> Result<[u8; 16], WireError> {
        self.take_array()
    }

    /// An unsigned number of one to five bytes.
    #[inline(always)]
    pub(crate) fn varint(&mut self) -> Result<u32, WireError> {
        match self.bytes.get(self.at) {
            // Fast path: almost every value fits one byte.
            Some(byte) if *byte < 0x80 => {
                self.at += 1;
                Ok(u32::from(*byte))
            }
            Some(_) | None => self.long_varint(),
        }
    }

    fn long_varint(&mut self) -> Result<u32, WireError> {
        let at = self.place();
        let mut value: u32 = 0;
        for shift in [0_u32, 7, 14, 21, 28] {
            let [byte] = self.take_array::<1>()?;
            let bits = u32::from(byte & 0x7f);
            if shift == 28 && bits > 0x0f {
                return Err(WireError::BadVarint { at });
            }
            value |= bits << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(WireError::BadVarint { at })
    }

    // Both encodings of 32-bit lengths; `None` is null.
    #[inline(always)]
    fn length(&mut self) -> Result<Option<usize>, WireError> {
        let at = self.place();
        if self.is_flexible {
            let value = self.varint()?;
            let Some(length) = value.checked_sub(1) else {
                return Ok(None);
            };
            return usize::try_from(length)
                .map(Some)
                .map_err(|_| WireError::BadLength { at });
        }
        // As in Kafka, any negative length is null.
        Ok(usize::try_from(self.i32()?).ok())
    }

    /// Number of elements of an array; a null array counts as empty.
    ///
    /// Elements have at least one byte each, so the count is refused if the frame cannot hold them.
    #[inline(always)]
    pub(crate) fn array(&mut self) -> Result<usize, WireError> {
        self.nullable_array().map(|count| count.unwrap_or(0))
    }

    /// The same; `None` if it is null.
    #[inline(always)]
    pub(crate) fn nullable_array(&mut self) -> Result<Option<usize>, WireError> {
        let at = self.place();
        let count = self.length()?;
        if count.unwrap_or(0) > self.bytes.len() - self.at {
            return Err(WireError::BadLength { at });
        }
        Ok(count)
    }

    /// Where a byte string is; `None` if it is null.
    #[inline(always)]
    pub(crate) fn nullable_bytes(&mut self) -> Result<Option<Range<usize>>, WireError> {
        match self.length()? {
            Some(length) => self.range(length).map(Some),
            None => Ok(None),
        }
    }

    /// Where a byte string with a 16-bit length is, in either encoding; `None` if it is null.
    pub(crate) fn nullable_short_bytes(&mut self) -> Result<Option<Range<usize>>, WireError> {
        match usize::try_from(self.i16()?) {
            Ok(length) => self.range(length).map(Some),
            Err(_) => Ok(None),
        }
    }

    /// The bytes of a text in the current encoding; `None` if it is null.
    #[inline(always)]
    pub(crate) fn nullable_text_bytes(&mut self) -> Result<Option<&'a [u8]>, WireError> {
        let at = self.place();
        let range = if self.is_flexible {
            self.nullable_bytes()?
        } else {
            self.nullable_short_bytes()?
        };
        let Some(range) = range else { return Ok(None) };
        if range.len() > TEXT_BYTES_MAX {
            return Err(WireError::BadLength { at });
        }
        self.bytes
            .get(range)
            .map(Some)
            .ok_or(WireError::Truncated { at })
    }

    /// Text in the current encoding; `None` if it is null.
    pub(crate) fn nullable_text(&mut self) -> Result<Option<Cow<'a, str>>, WireError> {
        Ok(self.nullable_text_bytes()?.map(text::read))
    }

    /// The raw bytes of a non-null string, for callers that need not decode it.
    #[inline(always)]
    pub(crate) fn text_bytes(&mut self) -> Result<&'a [u8], WireError> {
        let at = self.place();
        self.nullable_text_bytes()?
            .ok_or(WireError::BadLength { at })
    }

    /// Skips a section of tagged fields, whatever it has.
    #[inline(always)]
    pub(crate) fn skip_tags(&mut self) -> Result<(), WireError> {
        if self.bytes.get(self.at) == Some(&0) {
            // Nearly no section has any.
            self.at += 1;
            return Ok(());
        }
        self.skip_some_tags()
    }

    fn skip_some_tags(&mut self) -> Result<(), WireError> {
        let count = self.varint()?;
        for _ in 0..count {
            self.varint()?;
            let at = self.place();
            let size = usize::try_from(self.varint()?).map_err(|_| WireError::BadLength { at })?;
            self.range(size)?;
        }
        Ok(())
    }

    /// Skips the tagged fields that end a struct in the compact encoding; nothing in the old one.
    #[inline(always)]
    pub(crate) fn end_struct(&mut self) -> Result<(), WireError> {
        if self.is_flexible {
            self.skip_tags()
        } else {
            Ok(())
        }
    }
}

// Frames are far shorter.
fn place(at: usize) -> u32 {
    u32::try_from(at).unwrap_or(u32::MAX)
}
