//! A filter in the form in which it runs.
//!
//! Owns: the tree of conditions, and the tree of the fields that they name.
//! Never: has a cycle, so a record visits each step once at most.
//! Invariants: a field's number is its bit in a word, and is above its parent's. Field 0 is the whole value.
//! Source: ADR-0059.

use std::cmp::Ordering;

use memchr::memmem::Finder;

use crate::limits::filter::FIELDS_MAX;

pub(super) struct Program {
    pub(super) text: String,
    pub(super) root: Condition,
    pub(super) fields: Fields,
    pub(super) reads_priority: bool,
    pub(super) value_bytes_max: usize,
    pub(super) steps: usize,
}

pub(super) enum Condition {
    All(Vec<Condition>),
    Any(Vec<Condition>),
    Not(Box<Condition>),
    Compare(Operand, Relation, Operand),
    InList(Operand, Vec<Constant>),
    InArray(Operand, usize),
    HasHeader(Box<[u8]>),
    HasField(usize),
    StartsWith(Operand, Box<[u8]>),
    EndsWith(Operand, Box<[u8]>),
    Contains(Operand, Box<Finder<'static>>),
    /// Unknown becomes false. Only the words of a search have this and the following ones.
    Surely(Box<Condition>),
    /// Text in the header of that name, or in any header.
    InHeaders(Option<Box<[u8]>>, Box<Finder<'static>>),
    /// A field against a word: as numbers if both are, and else as text.
    Loosely(usize, Relation, Box<[u8]>),
    /// Text in a field of any type.
    InField(usize, Box<Finder<'static>>),
}

pub(super) enum Operand {
    Constant(Constant),
    Key,
    Value,
    Header(Box<[u8]>),
    Field(usize),
    Partition,
    Offset,
    Timestamp,
    Size,
    Priority,
    /// `int(..)`.
    Whole(Box<Operand>),
    /// `double(..)`.
    Real(Box<Operand>),
}

#[derive(Clone, Debug)]
pub(super) enum Constant {
    Null,
    Bool(bool),
    Number(Number),
    Text(Box<[u8]>),
}

/// Whole numbers stay whole: ids above 2^53 differ in digits that a float does not have.
#[derive(Clone, Copy, Debug)]
pub(super) enum Number {
    Whole(i128),
    Real(f64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Relation {
    Equal,
    Different,
    AtLeast,
    AtMost,
    Above,
    Below,
}

/// The named fields, as a tree whose root is the value.
pub(super) struct Fields(Vec<Field>);

#[derive(Default)]
pub(super) struct Field {
    /// The member of an object that it is.
    pub(super) name: Option<Box<[u8]>>,
    /// The element of an array that it is.
    pub(super) index: Option<u32>,
    pub(super) children: Vec<usize>,
    /// The bits of all fields below it.
    pub(super) below: u64,
}

impl Fields {
    pub(super) fn new() -> Self {
        Self(vec![Field::default()])
    }

    pub(super) fn get(&self, field: usize) -> &Field {
        &self.0[field]
    }

    /// The child of `parent` with this name or index, which is added if it is new. `None` if there are too many.
    pub(super) fn child(
        &mut self,
        parent: usize,
        name: Option<&[u8]>,
        index: Option<u32>,
    ) -> Option<usize> {
        let mut children = self.0[parent].children.iter().copied();
        let known = children
            .find(|child| self.0[*child].name.as_deref() == name && self.0[*child].index == index);
        let new = self.0.len();
        if known.is_some() || new > FIELDS_MAX {
            return known;
        }
        self.0[parent].children.push(new);
        for (number, field) in self.0.iter_mut().enumerate() {
            if number == parent || field.below & (1 << parent) != 0 {
                field.below |= 1 << new;
            }
        }
        self.0.push(Field {
            name: name.map(Box::from),
            index,
            ..Field::default()
        });
        Some(new)
    }
}

impl Number {
    /// Reads decimal digits with an optional sign, fraction and exponent.
    pub(super) fn parse(digits: &[u8]) -> Option<Self> {
        let text = str::from_utf8(digits).ok()?;
        // `i128` is slow to read, and few numbers need it.
        let long = || (text.len() > 18).then(|| text.parse().ok())?;
        let whole = text
            .parse::<i64>()
            .ok()
            .map(i128::from)
            .or_else(long)
            .map(Self::Whole);
        let real = || text.parse::<f64>().ok().filter(|real| real.is_finite());
        whole.or_else(|| real().map(Self::Real))
    }

    pub(super) const fn real(self) -> f64 {
        match self {
            Self::Whole(whole) => whole as f64,
            Self::Real(real) => real,
        }
    }

    /// Without its fraction.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "it is meant, and saturates"
    )]
    pub(super) const fn whole(self) -> i128 {
        match self {
            Self::Whole(whole) => whole,
            Self::Real(real) => real as i128,
        }
    }

    pub(super) fn order(self, other: Self) -> Option<Ordering> {
        if let (Self::Whole(left), Self::Whole(right)) = (self, other) {
            return Some(left.cmp(&right));
        }
        // A whole number may have been rounded onto the float. Then the float is whole too.
        let rough = self.real().partial_cmp(&other.real())?;
        Some(rough.then_with(|| self.whole().cmp(&other.whole())))
    }
}

impl Relation {
    pub(super) const fn holds(self, order: Ordering) -> bool {
        match self {
            Self::Equal => order.is_eq(),
            Self::Different => order.is_ne(),
            Self::AtLeast => order.is_ge(),
            Self::AtMost => order.is_le(),
            Self::Above => order.is_gt(),
            Self::Below => order.is_lt(),
        }
    }

    pub(super) const fn is_equality(self) -> bool {
        matches!(self, Self::Equal | Self::Different)
    }
}

pub(super) fn finder(text: &[u8]) -> Box<Finder<'static>> {
    Box::new(Finder::new(text).into_owned())
}
