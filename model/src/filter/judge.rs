//! Runs a filter on one record.
//!
//! Owns: the logic of true, false and unknown, in which `None` is unknown.
//! Never: allocates; skims a value twice.
//! Invariants: an answer that is known stays the same whatever the unknown parts would have been.
//! Source: docs/replay.md#filters, ADR-0059.

use std::cmp::Ordering;

use super::json::{self, Spans, Unread};
use super::program::{Condition, Constant, Number, Operand, Program, Relation};
use super::text::Text;
use super::{Candidate, Verdict};
use crate::limits::filter::WALKS_MAX;

const PRIORITY: &[u8] = b"rmq-priority";

#[derive(Clone, Copy)]
enum Datum<'a> {
    Null,
    Bool(bool),
    Number(Number),
    Text(Text<'a>),
    /// An object or an array.
    Nested,
}

struct Judge<'a> {
    program: &'a Program,
    candidate: &'a Candidate<'a>,
    /// `None` until a condition needs a field.
    skimmed: Option<Result<(), Unread>>,
    spans: Spans,
    walk_bytes_left: usize,
    is_too_large: bool,
}

pub(super) fn judge(program: &Program, candidate: &Candidate<'_>) -> Verdict {
    let mut judge = Judge {
        program,
        candidate,
        skimmed: None,
        spans: Spans::new(),
        walk_bytes_left: program.value_bytes_max.saturating_mul(WALKS_MAX),
        is_too_large: false,
    };
    match judge.truth(&program.root) {
        Some(true) => Verdict::Match,
        None if judge.is_too_large => Verdict::TooLarge,
        None | Some(false) => Verdict::NoMatch,
    }
}

impl<'a> Judge<'a> {
    fn truth(&mut self, condition: &'a Condition) -> Option<bool> {
        match condition {
            Condition::All(all) => {
                any(all.iter().map(|one| self.truth(one).map(|is| !is))).map(|is| !is)
            }
            Condition::Any(all) => any(all.iter().map(|one| self.truth(one))),
            Condition::Not(one) => self.truth(one).map(|is| !is),
            Condition::Compare(left, relation, right) => {
                compare(self.read(left)?, *relation, self.read(right)?)
            }
            Condition::InList(operand, list) => {
                let datum = self.read(operand)?;
                any(list.iter().map(|one| equals(datum, one)))
            }
            Condition::InArray(operand, field) => self.is_in_array(operand, *field),
            Condition::HasHeader(name) => Some(self.header(name).is_some()),
            Condition::HasField(field) => {
                let value = self.skimmed()?;
                Some(self.spans.get(value, *field).is_some())
            }
            Condition::StartsWith(operand, start) => Some(self.text(operand)?.starts_with(start)),
            Condition::EndsWith(operand, end) => Some(self.text(operand)?.ends_with(end)),
            Condition::Contains(operand, finder) => Some(self.text(operand)?.contains(finder)),
            Condition::Surely(one) => Some(self.truth(one) == Some(true)),
            Condition::InHeaders(wanted, finder) => {
                let mut headers = self.candidate.record.headers;
                Some(headers.any(|(name, value)| {
                    wanted.as_deref().is_none_or(|wanted| wanted == name)
                        && value.is_some_and(|value| finder.find(value).is_some())
                }))
            }
            Condition::Loosely(field, relation, word) => {
                Some(relation.holds(loose_order(self.field(*field)?, word)?))
            }
            Condition::InField(field, finder) => {
                Some(as_text(self.field(*field)?).contains(finder))
            }
        }
    }

    fn is_in_array(&mut self, operand: &'a Operand, field: usize) -> Option<bool> {
        let (wanted, array) = (self.read(operand)?, self.field(field)?);
        self.walk(array)?;
        let mut found = Some(false);
        json::each_element(array, |element| {
            let is_it = datum(element).and_then(|one| compare(wanted, Relation::Equal, one));
            found = any([found, is_it].into_iter());
        })?;
        found
    }

    fn read(&mut self, operand: &'a Operand) -> Option<Datum<'a>> {
        let (candidate, record) = (self.candidate, self.candidate.record);
        let whole = |number: i128| Datum::Number(Number::Whole(number));
        let length = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len) as i128;
        Some(match operand {
            Operand::Constant(constant) => constant.into(),
            Operand::Key => record.key.into(),
            Operand::Value => record.value.into(),
            Operand::Header(name) => self.header(name)?,
            Operand::Field(field) => {
                let text = self.field(*field)?;
                let datum = datum(text)?;
                if let Datum::Number(_)
                | Datum::Text(Text {
                    is_escaped: true, ..
                }) = datum
                {
                    self.walk(text)?;
                }
                datum
            }
            Operand::Partition => whole(candidate.partition.get().into()),
            Operand::Offset => whole(candidate.offset.get().into()),
            Operand::Timestamp => whole(candidate.timestamp_ms.into()),
            Operand::Size => whole(length(record.key) + length(record.value)),
            Operand::Priority => whole(self.priority()?.into()),
            Operand::Whole(inner) => whole(self.number(inner)?.whole()),
            Operand::Real(inner) => Datum::Number(Number::Real(self.number(inner)?.real())),
        })
    }

    fn text(&mut self, operand: &'a Operand) -> Option<Text<'a>> {
        let Datum::Text(text) = self.read(operand)? else {
            return None;
        };
        self.bounded(text.bytes)?;
        Some(text)
    }

    fn number(&mut self, operand: &'a Operand) -> Option<Number> {
        match self.read(operand)? {
            Datum::Number(number) => Some(number),
            Datum::Text(text) => Number::parse(self.walk(text.bytes)?),
            Datum::Null | Datum::Bool(_) | Datum::Nested => None,
        }
    }

    fn priority(&mut self) -> Option<u8> {
        if self.candidate.priority.is_some() {
            return self.candidate.priority;
        }
        let Datum::Text(level) = self
            .header(PRIORITY)
            .unwrap_or(Datum::Text(Text::plain(b"0")))
        else {
            return None;
        };
        str::from_utf8(self.walk(level.bytes)?)
            .ok()?
            .trim()
            .parse()
            .ok()
    }

    fn header(&self, wanted: &[u8]) -> Option<Datum<'a>> {
        let headers = self.candidate.record.headers;
        let (_, value) = headers.filter(|(name, _)| *name == wanted).last()?;
        Some(value.into())
    }

    /// The JSON text of a field.
    fn field(&mut self, field: usize) -> Option<&'a [u8]> {
        let value = self.skimmed()?;
        self.spans.get(value, field)
    }

    /// The value, if it is JSON.
    fn skimmed(&mut self) -> Option<&'a [u8]> {
        let value = self.bounded(self.candidate.record.value?)?;
        let skim = || self.spans.skim(value, &self.program.fields);
        let skimmed = *self.skimmed.get_or_insert_with(skim);
        self.is_too_large |= skimmed == Err(Unread::TooLarge);
        skimmed.ok().map(|()| value)
    }

    fn bounded(&mut self, bytes: &'a [u8]) -> Option<&'a [u8]> {
        let fits = bytes.len() <= self.program.value_bytes_max;
        self.is_too_large |= !fits;
        fits.then_some(bytes)
    }

    /// Pays for bytes that are read one by one.
    fn walk(&mut self, bytes: &'a [u8]) -> Option<&'a [u8]> {
        let left = self.walk_bytes_left.checked_sub(bytes.len());
        self.is_too_large |= left.is_none();
        self.walk_bytes_left = left?;
        Some(bytes)
    }
}

/// True if one is true, else unknown if one is unknown.
fn any(truths: impl Iterator<Item = Option<bool>>) -> Option<bool> {
    let mut answer = Some(false);
    for truth in truths {
        match truth {
            Some(true) => return truth,
            Some(false) => {}
            None => answer = None,
        }
    }
    answer
}

fn equals(datum: Datum<'_>, constant: &Constant) -> Option<bool> {
    if matches!(constant, Constant::Null) {
        return Some(matches!(datum, Datum::Null));
    }
    compare(datum, Relation::Equal, constant.into())
}

/// Null has no type in common with anything: only a filter that says `null` itself asks about it.
fn compare(left: Datum<'_>, relation: Relation, right: Datum<'_>) -> Option<bool> {
    let order = match (left, right) {
        (Datum::Number(left), Datum::Number(right)) => left.order(right)?,
        (Datum::Text(left), Datum::Text(right)) => left.order(right),
        (Datum::Bool(left), Datum::Bool(right)) if relation.is_equality() => left.cmp(&right),
        _ => return None,
    };
    Some(relation.holds(order))
}

/// What a piece of valid JSON is. A number beyond the range of floats is unknown.
fn datum(json: &[u8]) -> Option<Datum<'_>> {
    Some(match json.first()? {
        b'"' => Datum::Text(as_text(json)),
        b'{' | b'[' => Datum::Nested,
        b't' => Datum::Bool(true),
        b'f' => Datum::Bool(false),
        b'n' => Datum::Null,
        _ => Datum::Number(Number::parse(json)?),
    })
}

/// A string without its quotes, and anything else as it is written.
fn as_text(json: &[u8]) -> Text<'_> {
    let [b'"', bytes @ .., b'"'] = json else {
        return Text::plain(json);
    };
    let is_escaped = memchr::memchr(b'\\', bytes).is_some();
    Text { bytes, is_escaped }
}

fn loose_order(json: &[u8], word: &[u8]) -> Option<Ordering> {
    match Number::parse(json).zip(Number::parse(word)) {
        Some((found, wanted)) => found.order(wanted),
        None => Some(as_text(json).order(Text::plain(word))),
    }
}

impl<'a> From<&'a Constant> for Datum<'a> {
    fn from(constant: &'a Constant) -> Self {
        match constant {
            Constant::Null => Self::Null,
            Constant::Bool(is) => Self::Bool(*is),
            Constant::Number(number) => Self::Number(*number),
            Constant::Text(text) => Self::Text(Text::plain(text)),
        }
    }
}

impl<'a> From<Option<&'a [u8]>> for Datum<'a> {
    fn from(bytes: Option<&'a [u8]>) -> Self {
        bytes.map_or(Self::Null, |bytes| Self::Text(Text::plain(bytes)))
    }
}
