//! Skims JSON for the fields that a filter names.
//!
//! Owns: where each of them stands in a value.
//! Never: allocates; converts what is not named; goes deeper than the bound.
//! Invariants: only a value that is JSON to its last byte has fields, and of two members with one name the last counts. So a
//! filter sees what a reader's parser sees, and a producer cannot show the two different things.
//! Source: RFC 8259.
#![warn(clippy::indexing_slicing)]

use super::program::Fields;
use super::text::{Text, escape};
use crate::limits::filter::{FIELDS_MAX, LEVELS_MAX};

/// Why a value has no fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unread {
    NotJson,
    TooLarge,
}

/// Where the named fields of one value stand.
pub(super) struct Spans {
    found: u64,
    spans: [(u32, u32); FIELDS_MAX + 1],
}

impl Spans {
    pub(super) const fn new() -> Self {
        Self {
            found: 0,
            spans: [(0, 0); FIELDS_MAX + 1],
        }
    }

    pub(super) fn skim(&mut self, value: &[u8], fields: &Fields) -> Result<(), Unread> {
        // A registry's serialiser puts a zero and four bytes of id before the JSON.
        let start = match value {
            [0, _, _, _, _, b'{', ..] => 5,
            _ => 0,
        };
        if u32::try_from(value.len()).is_err() {
            return Err(Unread::TooLarge);
        }
        let mut reader = Reader { value, at: start };
        self.field(&mut reader, (fields, 0), 0)?;
        let is_text = || {
            value
                .get(start..)
                .map(str::from_utf8)
                .is_some_and(|text| text.is_ok())
        };
        let is_whole = reader.peek().is_none() && is_text();
        is_whole.then_some(()).ok_or(Unread::NotJson)
    }

    /// The JSON text of a field.
    pub(super) fn get<'a>(&self, value: &'a [u8], field: usize) -> Option<&'a [u8]> {
        let (start, end) = self.spans.get(field)?;
        let text = value.get(*start as usize..*end as usize)?;
        (self.found & (1 << field) != 0).then_some(text)
    }

    #[expect(clippy::cast_possible_truncation, reason = "`skim` checked the length")]
    fn field(
        &mut self,
        reader: &mut Reader<'_>,
        (fields, number): (&Fields, usize),
        level: usize,
    ) -> Result<(), Unread> {
        let field = fields.get(number);
        self.found &= !field.below;
        let first = reader.peek();
        let start = reader.at;
        let mut child = |reader: &mut Reader<'_>, child: Option<&usize>| match child {
            Some(child) => self.field(reader, (fields, *child), level + 1),
            None => reader.skip(level + 1),
        };
        let children = || field.children.iter();
        match first {
            Some(b'{') if field.below != 0 => reader.members(level, |reader, name| {
                let is_it = |one: &&usize| {
                    let wanted = fields.get(**one).name.as_deref();
                    wanted.is_some_and(|wanted| name.is(wanted))
                };
                child(reader, children().find(is_it))
            })?,
            Some(b'[') if field.below != 0 => reader.elements(level, |reader, index| {
                let is_it = |one: &&usize| fields.get(**one).index == Some(index);
                child(reader, children().find(is_it))
            })?,
            _ => reader.skip(level)?,
        }
        if let Some(span) = self.spans.get_mut(number) {
            *span = (start as u32, reader.at as u32);
            self.found |= 1 << number;
        }
        Ok(())
    }
}

/// Shows `visit` the JSON text of each element of an array that was skimmed. `None` if it is no array.
pub(super) fn each_element<'a>(array: &'a [u8], mut visit: impl FnMut(&'a [u8])) -> Option<()> {
    array.first().filter(|first| **first == b'[')?;
    let mut reader = Reader {
        value: array,
        at: 0,
    };
    let walked = reader.elements(0, |reader, _| {
        reader.peek();
        let start = reader.at;
        reader.skip(1)?;
        visit(array.get(start..reader.at).unwrap_or_default());
        Ok(())
    });
    walked.ok()
}

struct Reader<'a> {
    value: &'a [u8],
    at: usize,
}

// Most tokens are a few bytes long, so a call costs more than its work. Inlining them gives half as much speed again.
impl<'a> Reader<'a> {
    /// Passes white space, and shows the byte after it.
    #[inline(always)]
    fn peek(&mut self) -> Option<u8> {
        loop {
            let byte = *self.value.get(self.at)?;
            if byte > b' ' || !matches!(byte, b' ' | b'\n' | b'\r' | b'\t') {
                return Some(byte);
            }
            self.at += 1;
        }
    }

    #[inline(always)]
    fn take(&mut self, wanted: u8) -> bool {
        let is_there = self.peek() == Some(wanted);
        self.at += usize::from(is_there);
        is_there
    }

    #[inline(always)]
    fn need(&mut self, wanted: u8) -> Result<(), Unread> {
        self.take(wanted).then_some(()).ok_or(Unread::NotJson)
    }

    /// Passes one value, which stands inside `level` objects and arrays.
    #[inline(always)]
    fn skip(&mut self, level: usize) -> Result<(), Unread> {
        match self.peek() {
            Some(b'"') => self.string().map(drop),
            Some(b'{') => self.skip_object(level),
            Some(b'[') => self.skip_array(level),
            Some(b't') => self.word(b"true"),
            Some(b'f') => self.word(b"false"),
            Some(b'n') => self.word(b"null"),
            _ => self.number().ok_or(Unread::NotJson),
        }
    }

    fn skip_object(&mut self, level: usize) -> Result<(), Unread> {
        self.members(level, |reader, _| reader.skip(level + 1))
    }

    fn skip_array(&mut self, level: usize) -> Result<(), Unread> {
        self.elements(level, |reader, _| reader.skip(level + 1))
    }

    fn members(
        &mut self,
        level: usize,
        mut member: impl FnMut(&mut Self, Text<'a>) -> Result<(), Unread>,
    ) -> Result<(), Unread> {
        self.open(level)?;
        if self.take(b'}') {
            return Ok(());
        }
        loop {
            let name = self.string()?;
            self.need(b':')?;
            member(self, name)?;
            if !self.take(b',') {
                return self.need(b'}');
            }
        }
    }

    fn elements(
        &mut self,
        level: usize,
        mut element: impl FnMut(&mut Self, u32) -> Result<(), Unread>,
    ) -> Result<(), Unread> {
        self.open(level)?;
        if self.take(b']') {
            return Ok(());
        }
        let mut index = 0;
        loop {
            element(self, index)?;
            if !self.take(b',') {
                return self.need(b']');
            }
            index += 1;
        }
    }

    fn open(&mut self, level: usize) -> Result<(), Unread> {
        self.at += 1;
        (level < LEVELS_MAX).then_some(()).ok_or(Unread::TooLarge)
    }

    #[inline(always)]
    fn string(&mut self) -> Result<Text<'a>, Unread> {
        self.need(b'"')?;
        let (start, mut is_escaped) = (self.at, false);
        loop {
            self.at += plain_bytes(self.rest());
            match self.rest() {
                [b'"', ..] => break,
                [b'\\', after @ ..] => self.at += 1 + escape(after).ok_or(Unread::NotJson)?.1,
                _ => return Err(Unread::NotJson),
            }
            is_escaped = true;
        }
        let bytes = self.value.get(start..self.at).unwrap_or_default();
        self.at += 1;
        Ok(Text { bytes, is_escaped })
    }

    fn word(&mut self, word: &[u8]) -> Result<(), Unread> {
        let is_there = self.rest().starts_with(word);
        self.at += word.len();
        is_there.then_some(()).ok_or(Unread::NotJson)
    }

    #[inline(always)]
    fn number(&mut self) -> Option<()> {
        let digits = |rest: &'a [u8]| {
            let count = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
            rest.get(count..).filter(|_| count > 0)
        };
        let mut rest = match self.rest() {
            [b'-', b'0', rest @ ..] | [b'0', rest @ ..] => rest,
            [b'-', rest @ ..] | rest => digits(rest)?,
        };
        if let [b'.', fraction @ ..] = rest {
            rest = digits(fraction)?;
        }
        if let [b'e' | b'E', b'+' | b'-', power @ ..] | [b'e' | b'E', power @ ..] = rest {
            rest = digits(power)?;
        }
        self.at = self.value.len() - rest.len();
        Some(())
    }

    fn rest(&self) -> &'a [u8] {
        self.value.get(self.at..).unwrap_or_default()
    }
}

/// How many bytes come before the first quote, backslash or control character.
///
/// It looks at eight bytes at once. Most strings are too short to pay for a call of `memchr`.
#[inline(always)]
fn plain_bytes(bytes: &[u8]) -> usize {
    const ONES: u64 = u64::MAX / 255;
    // A borrow can only mark bytes above one that is rightly marked, and the lowest mark counts.
    let below = |word: u64, bound: u8| word.wrapping_sub(ONES * u64::from(bound)) & !word;
    let equal = |word: u64, byte: u8| below(word ^ (ONES * u64::from(byte)), 1);
    let mut rest = bytes;
    while let Some((eight, after)) = rest.split_first_chunk() {
        let word = u64::from_le_bytes(*eight);
        let marks = (below(word, b' ') | equal(word, b'"') | equal(word, b'\\')) & (ONES << 7);
        if marks != 0 {
            return bytes.len() - rest.len() + marks.trailing_zeros() as usize / 8;
        }
        rest = after;
    }
    let is_plain = |byte: &&u8| !matches!(**byte, ..b' ' | b'"' | b'\\');
    bytes.len() - rest.len() + rest.iter().take_while(is_plain).count()
}
