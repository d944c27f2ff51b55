//! JSON, read where it stands.
//!
//! Owns: the syntax check of a payload, and the parts of a value that passed it.
//! Never: allocates for a payload.
//! Invariants: only [`whole`] sees unchecked text, and it bounds the nesting for all other functions.
//! Source: RFC 8259; docs/design/schemas.md#programs.

use api::schema::Flaw;

use super::{ARRAY, BOOLEAN, FRACTION, INTEGER, NULL, OBJECT, STRING};
use crate::language::{NOT_UTF8, TOO_DEEP};
use crate::limits::DEPTH_MAX;

const NOT_JSON: Flaw<'static> = Flaw::new("the data is not JSON");
const SPACE: [char; 4] = [' ', '\t', '\n', '\r'];

/// The items of an array, or the keys and values of an object in turn.
#[derive(Clone)]
pub(super) struct Parts<'a>(&'a str);

/// Checks that a payload is one JSON value, and gives that without white space around it.
pub(super) fn whole(bytes: &[u8]) -> Result<&str, Flaw<'static>> {
    let text = str::from_utf8(bytes)
        .map_err(|_| NOT_UTF8)?
        .trim_matches(SPACE);
    let mut rest = text.as_bytes();
    skip_value(&mut rest, 0)?;
    rest.is_empty().then_some(text).ok_or(NOT_JSON)
}

fn skip_value(rest: &mut &[u8], depth: usize) -> Result<(), Flaw<'static>> {
    let end = match rest.first() {
        Some(b'"') => return skip_string(rest).ok_or(NOT_JSON),
        Some(b'[' | b'{') if depth >= DEPTH_MAX => return Err(TOO_DEEP),
        Some(b'[') => b']',
        Some(b'{') => b'}',
        _ => return skip_scalar(rest).ok_or(NOT_JSON),
    };
    rest.split_off_first();
    if skip_mark(rest, end) {
        return Ok(());
    }
    loop {
        if end == b'}' && !(skip_string(rest).is_some() && skip_mark(rest, b':')) {
            return Err(NOT_JSON);
        }
        skip_value(rest, depth + 1)?;
        if !skip_mark(rest, b',') {
            return skip_mark(rest, end).then_some(()).ok_or(NOT_JSON);
        }
    }
}

/// Skips white space. It also skips this byte, if it follows, and the white space before the next value.
fn skip_mark(rest: &mut &[u8], mark: u8) -> bool {
    let is_space = |byte: u8| SPACE.contains(&char::from(byte));
    skip_while(rest, is_space);
    let is_there = skip_one(rest, &[mark]);
    if matches!(mark, b',' | b':') {
        skip_while(rest, is_space);
    }
    is_there
}

fn skip_one(rest: &mut &[u8], among: &[u8]) -> bool {
    rest.first().is_some_and(|first| among.contains(first)) && rest.split_off_first().is_some()
}

fn skip_while(rest: &mut &[u8], is_wanted: impl Fn(u8) -> bool) -> usize {
    let count = rest.iter().take_while(|byte| is_wanted(**byte)).count();
    *rest = rest.get(count..).unwrap_or_default();
    count
}

fn skip_string(rest: &mut &[u8]) -> Option<()> {
    skip_one(rest, b"\"").then_some(())?;
    loop {
        skip_while(rest, |byte| byte >= b' ' && byte != b'"' && byte != b'\\');
        match rest.split_off_first()? {
            b'"' => return Some(()),
            b'\\' if skip_one(rest, b"u") => rest
                .split_off(..4)?
                .iter()
                .all(u8::is_ascii_hexdigit)
                .then_some(())?,
            b'\\' if skip_one(rest, b"\"\\/bfnrt") => {}
            _ => return None,
        }
    }
}

fn skip_scalar(rest: &mut &[u8]) -> Option<()> {
    if let Some(behind) = ["true", "false", "null"]
        .iter()
        .find_map(|word| rest.strip_prefix(word.as_bytes()))
    {
        *rest = behind;
        return Some(());
    }
    let digits =
        |rest: &mut &[u8]| (skip_while(rest, |byte| byte.is_ascii_digit()) > 0).then_some(());
    skip_one(rest, b"-");
    if !skip_one(rest, b"0") {
        digits(rest)?;
    }
    if skip_one(rest, b".") {
        digits(rest)?;
    }
    if skip_one(rest, b"eE") {
        skip_one(rest, b"+-");
        digits(rest)?;
    }
    Some(())
}

impl<'a> Parts<'a> {
    pub(super) fn of(container: &'a str) -> Self {
        Self(container.get(1..).unwrap_or_default())
    }

    /// Bytes behind the last part that was taken.
    pub(super) const fn unread(&self) -> usize {
        self.0.len()
    }

    pub(super) fn members(mut self) -> impl Iterator<Item = (&'a str, &'a str)> {
        std::iter::from_fn(move || self.next().zip(self.next()))
    }
}

impl<'a> Iterator for Parts<'a> {
    type Item = &'a str;

    fn next(&mut self) -> Option<&'a str> {
        let text = self.0.trim_start_matches([',', ':', ' ', '\t', '\n', '\r']);
        let mut rest = text.as_bytes();
        skip_value(&mut rest, 0).ok()?;
        let part;
        (part, self.0) = text.split_at_checked(text.len() - rest.len())?;
        Some(part)
    }
}

/// The type of a value, as its bit.
pub(super) fn type_of(value: &str) -> u8 {
    match value.as_bytes().first() {
        Some(b'"') => STRING,
        Some(b'[') => ARRAY,
        Some(b'{') => OBJECT,
        Some(b't' | b'f') => BOOLEAN,
        Some(b'n') => NULL,
        _ if !value.contains(['.', 'e', 'E']) || number(value).fract() == 0.0 => INTEGER,
        _ => FRACTION,
    }
}

pub(super) fn number(value: &str) -> f64 {
    value.parse().unwrap_or(f64::NAN)
}

/// The characters of a string value. A lone surrogate counts as one.
pub(super) fn characters(value: &str) -> impl Iterator<Item = char> {
    let mut rest = value
        .get(1..value.len().saturating_sub(1))
        .unwrap_or_default()
        .chars();
    let unit = |text: &str, at: usize| u16::from_str_radix(text.get(at..at + 4)?, 16).ok();
    std::iter::from_fn(move || {
        let letter = rest.next()?;
        if letter != '\\' {
            return Some(letter);
        }
        Some(match rest.next()? {
            'b' => '\x08',
            'f' => '\x0c',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'u' => {
                let text = rest.as_str();
                let low = unit(text, 6).filter(|_| text.get(4..6) == Some("\\u"));
                let letter = char::decode_utf16(unit(text, 0).into_iter().chain(low))
                    .next()?
                    .unwrap_or(char::REPLACEMENT_CHARACTER);
                rest = text
                    .get(if letter.len_utf16() == 2 { 10.. } else { 4.. })?
                    .chars();
                letter
            }
            other => other,
        })
    })
}

/// A hash on which equal values agree, however they are written. It adds the bytes that it reads to `steps`.
pub(super) fn digest(value: &str, steps: &mut usize) -> u64 {
    let mix = |hash: u64, part: u64| {
        let mixed = (hash.rotate_left(23) ^ part)
            .wrapping_add(1)
            .wrapping_mul(0x9e37_79b9_7f4a_7c15);
        (mixed ^ mixed >> 29).wrapping_mul(0xbf58_476d_1ce4_e5b9)
    };
    *steps += value.len();
    let kind = type_of(value);
    let seed = mix(0, kind.into());
    match kind {
        STRING => characters(value).fold(seed, |hash, letter| mix(hash, letter.into())),
        ARRAY => Parts::of(value).fold(seed, |hash, item| mix(hash, digest(item, steps))),
        OBJECT => Parts::of(value).members().fold(seed, |sum, (key, value)| {
            sum.wrapping_add(mix(digest(key, steps), digest(value, steps)))
        }),
        NULL | BOOLEAN => mix(seed, value.len() as u64),
        // Ids of 64 bits differ in digits that a float drops.
        _ => match value
            .parse::<i128>()
            .ok()
            .filter(|whole| whole.unsigned_abs() > 1 << 53)
        {
            Some(whole) => whole
                .to_le_bytes()
                .into_iter()
                .fold(seed, |hash, byte| mix(hash, byte.into())),
            None => mix(seed, (number(value) + 0.0).to_bits()),
        },
    }
}

/// A JSON text without the white space between its tokens.
pub(super) fn minified(source: &str) -> String {
    let (mut is_quoted, mut is_escaped) = (false, false);
    let kept = source.chars().filter(|letter| {
        is_quoted ^= *letter == '"' && !is_escaped;
        is_escaped = *letter == '\\' && !is_escaped;
        is_quoted || !SPACE.contains(letter)
    });
    kept.collect()
}
