//! Text as it stands in a record: plain bytes, or a JSON string with escapes.
//!
//! Owns: comparing and searching such text in place.
//! Never: allocates; takes more than linear time.
//! Invariants: an escaped text behaves as the bytes that it stands for. Order is that of bytes, which is that of code points.
//! Source: RFC 8259 section 7.
#![warn(clippy::indexing_slicing)]

use std::cmp::Ordering;

use memchr::memmem::Finder;

use crate::limits::filter::TEXT_BYTES_MAX;

#[derive(Clone, Copy)]
pub(super) struct Text<'a> {
    pub(super) bytes: &'a [u8],
    pub(super) is_escaped: bool,
}

impl<'a> Text<'a> {
    pub(super) const fn plain(bytes: &'a [u8]) -> Self {
        Self {
            bytes,
            is_escaped: false,
        }
    }

    pub(super) fn order(self, other: Self) -> Ordering {
        if self.is_escaped || other.is_escaped {
            self.unescaped().cmp(other.unescaped())
        } else {
            self.bytes.cmp(other.bytes)
        }
    }

    pub(super) fn is(self, wanted: &[u8]) -> bool {
        if self.is_escaped {
            self.unescaped().eq(wanted.iter().copied())
        } else {
            self.bytes == wanted
        }
    }

    pub(super) fn starts_with(self, start: &[u8]) -> bool {
        if !self.is_escaped {
            return self.bytes.starts_with(start);
        }
        self.unescaped().take(start.len()).eq(start.iter().copied())
    }

    pub(super) fn ends_with(self, end: &[u8]) -> bool {
        if !self.is_escaped {
            return self.bytes.ends_with(end);
        }
        let before = self.unescaped().count().saturating_sub(end.len());
        self.unescaped().skip(before).eq(end.iter().copied())
    }

    pub(super) fn contains(self, finder: &Finder<'_>) -> bool {
        if self.is_escaped {
            self.contains_escaped(finder)
        } else {
            finder.find(self.bytes).is_some()
        }
    }

    /// Searches window by window. Each begins with the end of the last, so that no match is cut.
    #[inline(never)]
    fn contains_escaped(self, finder: &Finder<'_>) -> bool {
        let mut window = [0; 2 * TEXT_BYTES_MAX];
        let overlap = finder.needle().len();
        assert!(overlap <= TEXT_BYTES_MAX, "a needle is part of its filter");
        let (mut rest, mut filled) = (self.unescaped(), 0);
        loop {
            for (place, byte) in window.iter_mut().skip(filled).zip(&mut rest) {
                *place = byte;
                filled += 1;
            }
            let is_found = window.get(..filled).and_then(|seen| finder.find(seen));
            if is_found.is_some() || filled < window.len() {
                return is_found.is_some();
            }
            window.copy_within(filled - overlap.., 0);
            filled = overlap;
        }
    }

    pub(super) const fn unescaped(self) -> Unescaped<'a> {
        Unescaped {
            rest: self,
            pending: 0,
        }
    }
}

pub(super) struct Unescaped<'a> {
    rest: Text<'a>,
    /// The further bytes of a character, the next one lowest. None of them is zero.
    pending: u32,
}

impl Iterator for Unescaped<'_> {
    type Item = u8;

    fn next(&mut self) -> Option<u8> {
        if self.pending == 0 {
            let (first, after) = self.rest.bytes.split_first()?;
            self.rest.bytes = after;
            if *first != b'\\' || !self.rest.is_escaped {
                return Some(*first);
            }
            let (letter, length) = escape(after)?;
            self.rest.bytes = after.get(length..)?;
            let mut bytes = [0; 4];
            letter.encode_utf8(&mut bytes);
            self.pending = u32::from_le_bytes(bytes);
        }
        let [next, ..] = self.pending.to_le_bytes();
        self.pending >>= 8;
        Some(next)
    }
}

/// The character that the bytes after a backslash stand for, and how many they are.
pub(super) fn escape(after: &[u8]) -> Option<(char, usize)> {
    let letter = match after.first()? {
        b'"' => '"',
        b'\\' => '\\',
        b'/' => '/',
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        b'n' => '\n',
        b'r' => '\r',
        b't' => '\t',
        b'u' => return unicode(after),
        _ => return None,
    };
    Some((letter, 1))
}

/// `u00e9`, or a pair of surrogates.
fn unicode(after: &[u8]) -> Option<(char, usize)> {
    let unit = |at: usize| {
        let mut digits = after.get(at..at + 4)?.iter();
        digits.try_fold(0, |sum, digit| {
            Some(sum * 16 + char::from(*digit).to_digit(16)?)
        })
    };
    let first = unit(1)?;
    if !(0xD800..0xDC00).contains(&first) {
        return Some((char::from_u32(first)?, 5));
    }
    let second = unit(7).filter(|second| (0xDC00..0xE000).contains(second))?;
    let letter = char::from_u32(0x1_0000 + ((first - 0xD800) << 10) + (second - 0xDC00))?;
    (after.get(5..7)? == b"\\u").then_some((letter, 11))
}
