//! The check of a payload in Avro's binary encoding.
//!
//! Owns: the walk, its depth and its budget.
//! Never: allocates, or trusts a count: a block may claim 2^62 items of no size.
//! Invariants: a payload that passes is one whole value of the schema.
//! Source: Apache Avro 1.12 specification, "Binary Encoding"; docs/design/schemas.md#programs.

use api::schema::Flaw;

use super::{Avro, Node};
use crate::language::{NOT_UTF8, TOO_COSTLY, TOO_DEEP, take_bytes, take_zigzag};
use crate::limits::DEPTH_MAX;

/// Types that are visited per byte. Only records and nulls take no byte of their own.
const STEPS_PER_BYTE: usize = 4;
/// Further steps, for a short payload in nested records.
const STEPS_MIN: usize = 64;

struct Walk<'s, 'b> {
    nodes: &'s [Node],
    rest: &'b [u8],
    steps_left: usize,
}

impl Avro {
    pub(crate) fn check(&self, bytes: &[u8]) -> Result<(), Flaw<'_>> {
        // Confluent's serializers write a bare `bytes` value without its length.
        if matches!(self.nodes[self.root], Node::Bytes) {
            return Ok(());
        }
        let mut walk = Walk {
            nodes: &self.nodes,
            rest: bytes,
            steps_left: STEPS_MIN + STEPS_PER_BYTE * bytes.len(),
        };
        walk.value(self.root, 0)?;
        require(
            walk.rest.is_empty().then_some(()),
            "bytes follow the end of the value",
        )
    }
}

impl<'s> Walk<'s, '_> {
    fn value(&mut self, node: usize, depth: usize) -> Result<(), Flaw<'s>> {
        self.steps_left = self.steps_left.checked_sub(1).ok_or(TOO_COSTLY)?;
        let (nodes, rest) = (self.nodes, &mut self.rest);
        match &nodes[node] {
            Node::Null => Ok(()),
            Node::Boolean => require(
                matches!(take_bytes(rest, 1)?, [0 | 1]).then_some(()),
                "a boolean is neither 0 nor 1",
            ),
            Node::Int => require(
                i32::try_from(take_zigzag(rest)?).ok(),
                "an int has more than 32 bits",
            ),
            Node::Long => take_zigzag(rest).map(drop),
            Node::Float => take_bytes(rest, 4).map(drop),
            Node::Double => take_bytes(rest, 8).map(drop),
            Node::Fixed(_, size) => take_bytes(rest, *size).map(drop),
            Node::Bytes => take_sized(rest).map(drop),
            Node::String => take_string(rest),
            Node::Enum { symbols, .. } => {
                let index = usize::try_from(take_zigzag(rest)?).ok();
                require(
                    index.filter(|index| *index < symbols.len()),
                    "the enum has no such symbol",
                )
            }
            Node::Union(branches) => {
                let index = usize::try_from(take_zigzag(rest)?).ok();
                let branch = index.and_then(|index| branches.get(index));
                // A union holds no union, so it needs no level of its own.
                self.value(
                    *branch.ok_or(Flaw::new("the union has no such branch"))?,
                    depth,
                )
            }
            _ if depth >= DEPTH_MAX => Err(TOO_DEEP),
            Node::Record(_, fields) => fields.iter().try_for_each(|field| {
                self.value(field.node, depth + 1)
                    .map_err(|flaw| flaw.at(&field.name))
            }),
            Node::Array(item) => self.blocks(|walk| walk.value(*item, depth + 1)),
            Node::Map(value) => self.blocks(|walk| {
                take_string(&mut walk.rest)?;
                walk.value(*value, depth + 1)
            }),
        }
    }

    fn blocks(&mut self, item: impl Fn(&mut Self) -> Result<(), Flaw<'s>>) -> Result<(), Flaw<'s>> {
        loop {
            let count = take_zigzag(&mut self.rest)?;
            if count == 0 {
                return Ok(());
            }
            let size = (count < 0)
                .then(|| take_zigzag(&mut self.rest))
                .transpose()?;
            let before = self.rest.len();
            (0..count.unsigned_abs()).try_for_each(|_| item(self))?;
            // A reader that skips the block goes by its size.
            if size.is_some_and(|size| usize::try_from(size) != Ok(before - self.rest.len())) {
                return Err(Flaw::new("a block states a wrong size"));
            }
        }
    }
}

fn take_sized<'b>(rest: &mut &'b [u8]) -> Result<&'b [u8], Flaw<'static>> {
    let size = take_zigzag(rest)?;
    take_bytes(rest, size)
}

fn take_string(rest: &mut &[u8]) -> Result<(), Flaw<'static>> {
    str::from_utf8(take_sized(rest)?)
        .map(drop)
        .map_err(|_| NOT_UTF8)
}

fn require<T>(found: Option<T>, what: &'static str) -> Result<(), Flaw<'static>> {
    found.map(drop).ok_or(Flaw::new(what))
}
