//! What the three schema languages share.
//!
//! Owns: imports, the findings and the budget of a comparison, and variable-length integers.
//! Never: knows one of the languages.
//! Invariants: a comparison that runs out of steps reports a conflict.
//! Source: docs/design/schemas.md#compatibility.

use api::schema::Flaw;

use crate::limits::{COMPARISON_STEPS_MAX, CONFLICTS_MAX};

pub(crate) const TRUNCATED: Flaw<'static> = Flaw::new("the data ends too early");
pub(crate) const TOO_DEEP: Flaw<'static> = Flaw::new("the data is nested too deeply");
pub(crate) const TOO_COSTLY: Flaw<'static> =
    Flaw::new("the check takes too many steps for the size of the data");
pub(crate) const NOT_UTF8: Flaw<'static> = Flaw::new("a string is not UTF-8");

/// A schema that another one refers to: the name of the reference, and the text.
pub(crate) type Import<'a> = (&'a str, &'a str);

/// One reason why a reader cannot read a writer's data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Conflict {
    /// The rule, by the name that other registries use.
    pub(crate) rule: &'static str,
    pub(crate) path: String,
    pub(crate) what: String,
}

/// The state of the comparisons for one request.
#[derive(Debug)]
pub(crate) struct Comparison {
    pub(crate) conflicts: Vec<Conflict>,
    steps_left: usize,
}

impl Comparison {
    pub(crate) const fn new() -> Self {
        Self {
            conflicts: Vec::new(),
            steps_left: COMPARISON_STEPS_MAX,
        }
    }

    pub(crate) fn report(&mut self, rule: &'static str, path: &str, what: impl Into<String>) {
        if self.conflicts.len() < CONFLICTS_MAX {
            self.conflicts.push(Conflict {
                rule,
                path: path.to_owned(),
                what: what.into(),
            });
        }
    }

    /// Takes steps from the budget; `false` if it is used up.
    pub(crate) const fn spend(&mut self, steps: usize) -> bool {
        self.steps_left = self.steps_left.saturating_sub(steps);
        !self.is_exhausted()
    }

    pub(crate) const fn is_exhausted(&self) -> bool {
        self.steps_left == 0
    }
}

pub(crate) fn take_varint(rest: &mut &[u8]) -> Result<u64, Flaw<'static>> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let byte = *rest.split_off_first().ok_or(TRUNCATED)?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 && (shift < 63 || byte < 2) {
            return Ok(value);
        }
    }
    Err(Flaw::new("a number has more than 64 bits"))
}

pub(crate) fn take_zigzag(rest: &mut &[u8]) -> Result<i64, Flaw<'static>> {
    let value = take_varint(rest)?;
    Ok((value >> 1).cast_signed() ^ -(value & 1).cast_signed())
}

pub(crate) fn take_bytes<'a>(
    rest: &mut &'a [u8],
    count: impl TryInto<usize>,
) -> Result<&'a [u8], Flaw<'static>> {
    let count = count
        .try_into()
        .map_err(|_| Flaw::new("a length is negative"))?;
    rest.split_off(..count).ok_or(TRUNCATED)
}

/// Whether a text is a name in Avro and Protobuf.
pub(crate) fn is_identifier(text: &str) -> bool {
    let is_legal = |letter: char| letter.is_alphanumeric() || letter == '_';
    text.starts_with(|first: char| !first.is_numeric()) && text.chars().all(is_legal)
}

/// The start of a foreign text, for a message.
pub(crate) fn excerpt(text: &str) -> &str {
    text.get(..text.floor_char_boundary(100))
        .unwrap_or_default()
}
