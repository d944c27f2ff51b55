//! Whether one Avro schema can read the data of another.
//!
//! Owns: the rules of schema resolution.
//! Never: recurses; recursive types end because each pair of types is visited once.
//! Invariants: named types match by their unqualified names or by an alias of the reader.
//! Source: Apache Avro 1.12 specification, "Schema Resolution"; docs/design/schemas.md#compatibility.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;

use super::{Avro, Field, Name, Node};
use crate::language::Comparison;

/// A type of the reader, one of the writer, and the record and field in which they meet.
type Pair<'a> = (usize, usize, (&'a str, &'a str));

impl Avro {
    pub(crate) fn compare(&self, writer: &Self, comparison: &mut Comparison) {
        let mut open: Vec<Pair<'_>> = vec![(self.root, writer.root, ("", ""))];
        let mut seen = BTreeSet::new();
        while let Some(pair) = open.pop() {
            if !comparison.spend(1) {
                return;
            }
            // Primitive types are shared, and each field with a wrong one deserves its own conflict.
            let is_named = writer.nodes[pair.1].name().is_some();
            if !is_named || seen.insert((pair.0, pair.1)) {
                self.compare_pair(writer, pair, &mut open, comparison);
            }
        }
    }

    fn compare_pair<'a>(
        &'a self,
        writer: &Self,
        (own, other, place): Pair<'a>,
        open: &mut Vec<Pair<'a>>,
        comparison: &mut Comparison,
    ) {
        let (reads, written) = (&self.nodes[own], &writer.nodes[other]);
        let (rule, what) = match (reads, written) {
            // The list grows only by what the budget has paid for.
            (_, Node::Union(branches)) if !comparison.spend(branches.len()) => return,
            (_, Node::Union(branches)) => {
                return open.extend(branches.iter().map(|branch| (own, *branch, place)));
            }
            (Node::Union(branches), _) => match self.branch_for(branches, written, comparison) {
                Some(branch) => return open.push((branch, other, place)),
                None => (
                    "MISSING_UNION_BRANCH",
                    format!("the reader's union has no branch for {}", written.label()),
                ),
            },
            _ if comparison.spend(reads.weight()) && !reads.matches(written) => {
                let is_renamed = discriminant(reads) == discriminant(written);
                let rule = if is_renamed {
                    "NAME_MISMATCH"
                } else {
                    "TYPE_MISMATCH"
                };
                (
                    rule,
                    format!("{} cannot be read as {}", written.label(), reads.label()),
                )
            }
            (Node::Array(own), Node::Array(other)) | (Node::Map(own), Node::Map(other)) => {
                return open.push((*own, *other, place));
            }
            (Node::Record(name, own), Node::Record(_, other)) => {
                return compare_fields((name, own), other, open, comparison);
            }
            (Node::Fixed(_, own), Node::Fixed(_, other)) if own != other => (
                "FIXED_SIZE_MISMATCH",
                format!("{other} bytes cannot be read as {own}"),
            ),
            (
                Node::Enum {
                    symbols,
                    has_default: false,
                    ..
                },
                Node::Enum {
                    symbols: written, ..
                },
            ) => {
                comparison.spend(written.len());
                let Some(missing) = written.difference(symbols).next() else {
                    return;
                };
                (
                    "MISSING_ENUM_SYMBOLS",
                    format!("the reader's enum has neither the symbol {missing} nor a default"),
                )
            }
            _ => return,
        };
        comparison.report(rule, &path(place), what);
    }

    /// The branch of the same type, or else the first that the type resolves to.
    fn branch_for(
        &self,
        branches: &[usize],
        written: &Node,
        comparison: &mut Comparison,
    ) -> Option<usize> {
        let all = || {
            branches
                .iter()
                .map(|branch| (*branch, &self.nodes[*branch]))
        };
        comparison.spend(all().map(|(_, node)| node.weight()).sum());
        let exact = all().find(|(_, node)| node.label() == written.label());
        Some(
            exact
                .or_else(|| all().find(|(_, node)| node.matches(written)))?
                .0,
        )
    }
}

impl Node {
    /// Whether the writer's type resolves to this one, without a look inside.
    fn matches(&self, written: &Self) -> bool {
        let short = |name: &'_ str| name.rsplit('.').next().unwrap_or_default().to_owned();
        match (self, written) {
            (Self::Long, Self::Int)
            | (Self::Float, Self::Int | Self::Long)
            | (Self::Double, Self::Int | Self::Long | Self::Float)
            | (Self::Bytes, Self::String)
            | (Self::String, Self::Bytes) => true,
            _ if discriminant(self) != discriminant(written) => false,
            _ => self.name().zip(written.name()).is_none_or(|(own, other)| {
                let wanted = short(&other.full);
                own.aliases
                    .iter()
                    .chain([&own.full])
                    .any(|name| name.rsplit('.').next() == Some(&wanted))
            }),
        }
    }

    /// The steps that [`Self::matches`] takes.
    fn weight(&self) -> usize {
        1 + self.name().map_or(0, |name| name.aliases.len())
    }
}

fn compare_fields<'a>(
    (record, fields): (&'a Name, &'a [Field]),
    written: &[Field],
    open: &mut Vec<Pair<'a>>,
    comparison: &mut Comparison,
) {
    comparison.spend(written.len());
    let written = BTreeMap::from_iter(written.iter().map(|field| (&field.name, field.node)));
    for field in fields {
        comparison.spend(1 + field.aliases.len());
        let place = (record.full.as_str(), field.name.as_str());
        match [&field.name]
            .into_iter()
            .chain(&field.aliases)
            .find_map(|name| written.get(name))
        {
            Some(other) => open.push((field.node, *other, place)),
            None if field.has_default => {}
            None => comparison.report(
                "READER_FIELD_MISSING_DEFAULT_VALUE",
                &path(place),
                "the writer lacks this field, so the reader needs a default for it",
            ),
        }
    }
}

fn path((record, field): (&str, &str)) -> String {
    match record {
        "" => "/".to_owned(),
        record => format!("{record}.{field}"),
    }
}
