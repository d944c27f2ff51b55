//! JSON Schemas, drafts 4 to 2020-12.
//!
//! Owns: the keywords of a schema as a graph of nodes.
//! Never: fetches an address; a `$ref` leads into the schema or into one of its references.
//! Invariants: node [`ANY`] accepts everything and node [`NOTHING`] nothing; the graph may have cycles.
//! Source: json-schema.org, Core and Validation; docs/design/schemas.md#languages.

mod compare;
mod compile;
mod text;
mod walk;

use serde_json::Value;

use crate::language::Import;

const ANY: usize = 0;
const NOTHING: usize = 1;

/// The types of instances, as bits. A number is an integer or a fraction.
const NULL: u8 = 1;
const BOOLEAN: u8 = 2;
const INTEGER: u8 = 4;
const FRACTION: u8 = 8;
const STRING: u8 = 16;
const ARRAY: u8 = 32;
const OBJECT: u8 = 64;
const NUMBER: u8 = INTEGER | FRACTION;
const EVERY_TYPE: u8 = 127;

/// Names of one object whose presence a check remembers, as bits on the stack.
const WATCHED_MAX: usize = 1_024;

#[derive(Debug)]
pub(crate) struct Json {
    pub(crate) title: Option<String>,
    nodes: Vec<Node>,
    root: usize,
    /// A keyword that a data core cannot check.
    unchecked: Option<&'static str>,
}

/// One schema object. Numbers of type `usize` are indexes of other nodes, unless they say otherwise.
#[derive(Debug, Default)]
struct Node {
    /// The types that it refuses.
    refused: u8,
    /// `enum` or `const`: the digest and the text of each value, sorted.
    choices: Option<Vec<(u64, String)>>,
    /// The lower bound, and the negated upper bound.
    bounds: [Option<Bound>; 2],
    multiple_of: Option<f64>,
    length: Span,
    array: Option<Box<Array>>,
    object: Option<Box<Object>>,
    /// With the target of `$ref`.
    all_of: Vec<usize>,
    any_of: Vec<usize>,
    one_of: Vec<usize>,
    not: Option<usize>,
    /// `if`, `then` and `else`.
    condition: Option<[usize; 3]>,
    /// Keywords that are only compared as text.
    opaque: Vec<(&'static str, String)>,
    /// The node is nothing but a `$ref`.
    is_alias: bool,
}

#[derive(Debug, Default, PartialEq)]
struct Array {
    count: Span,
    prefix: Vec<usize>,
    items: usize,
    is_unique: bool,
    contains: Option<(usize, Span)>,
}

#[derive(Debug, Default, PartialEq)]
struct Object {
    count: Span,
    /// Sorted by name.
    properties: Vec<(String, usize)>,
    patterns: Vec<(String, usize)>,
    additional: usize,
    names: usize,
    /// The names that `required` and the dependencies mention, sorted.
    watched: Vec<String>,
    /// Indexes into `watched`, sorted.
    required: Vec<usize>,
    /// A watched name, the watched names that it requires, and the node that the object must then match.
    dependencies: Vec<(usize, Vec<usize>, usize)>,
}

/// A lower bound. The stricter of two is the greater.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
struct Bound {
    value: f64,
    is_exclusive: bool,
}

/// The least and the most of a count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Span(u64, Option<u64>);

impl Json {
    /// Parses a schema, and gives its text without white space, and with sorted keys.
    pub(crate) fn parse(
        source: &str,
        imports: &[Import<'_>],
    ) -> Result<(Self, String, String), String> {
        let read = |text| {
            serde_json::from_str::<Value>(text).map_err(|error| format!("it is not JSON: {error}"))
        };
        let imports = imports.iter().map(|(name, text)| {
            Ok((
                *name,
                read(text).map_err(|why| format!("reference {name}: {why}"))?,
            ))
        });
        let imports = imports.collect::<Result<Vec<_>, String>>()?;
        let value = read(source)?;
        let (nodes, root) = compile::compile(&value, &imports)?;
        let json = Self {
            title: value
                .get("title")
                .and_then(Value::as_str)
                .map(str::to_owned),
            unchecked: nodes.iter().find_map(Node::unchecked),
            nodes,
            root,
        };
        Ok((json, text::minified(source), value.to_string()))
    }
}

impl Node {
    fn unchecked(&self) -> Option<&'static str> {
        match &self.object {
            Some(object) if !object.patterns.is_empty() => Some("patternProperties"),
            Some(object) if object.watched.len() > WATCHED_MAX => Some("required"),
            _ => self.opaque.first().map(|(keyword, _)| *keyword),
        }
    }
}

impl Span {
    fn has(self, count: usize) -> bool {
        self.0 <= count as u64 && self.1.is_none_or(|most| count as u64 <= most)
    }
}

/// Whether `step` divides `number`, within the precision of both.
fn is_multiple(number: f64, step: f64) -> bool {
    let times = number / step;
    match step.fract() == 0.0 {
        true => number % step == 0.0,
        false => (times - times.round()).abs() <= times.abs() * 4.0 * f64::EPSILON,
    }
}
