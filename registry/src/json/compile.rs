//! From the JSON of a schema to its nodes.
//!
//! Owns: the keywords, and the resolution of `$id`, `$anchor` and `$ref`.
//! Never: follows a `$ref` by recursion; each schema object is queued once.
//! Invariants: a keyword with a value of the wrong kind is an error; an unknown keyword is an annotation.
//! Source: json-schema.org, Core and Validation; RFC 3986, RFC 6901; docs/design/schemas.md#languages.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use serde_json::{Map, Value};

use super::{
    ANY, ARRAY, Array, BOOLEAN, Bound, EVERY_TYPE, INTEGER, NOTHING, NULL, NUMBER, Node, OBJECT,
    Object, STRING, Span, text,
};
use crate::language::excerpt;

/// Bytes of an address. Each `$id` may extend the one around it.
const ADDRESS_BYTES_MAX: usize = 1_024;

/// How often the documents may be copied into the texts of nodes. Only a `$ref` into such a text makes a second copy.
const COPIES_MAX: usize = 2;

const OPAQUE: [&str; 5] = [
    "pattern",
    "unevaluatedItems",
    "unevaluatedProperties",
    "$dynamicRef",
    "$recursiveRef",
];
const ANNOTATIONS: [&str; 9] = [
    "$ref",
    "$schema",
    "$id",
    "$defs",
    "definitions",
    "$comment",
    "title",
    "description",
    "default",
];

type Keywords = Map<String, Value>;
type Compiled<T> = Result<T, String>;

#[derive(Default)]
struct Compiler<'a> {
    nodes: Vec<Node>,
    /// The node of each schema object, by its place in memory.
    known: BTreeMap<usize, usize>,
    queue: Vec<(usize, &'a Keywords, Rc<str>)>,
    /// Documents, and what has an `$id` or an anchor, each with the base address inside it.
    resources: BTreeMap<String, (&'a Value, Rc<str>)>,
    /// The base address that an `$id` sets.
    bases: BTreeMap<usize, Rc<str>>,
    /// The base address of the object that is being compiled.
    base: Rc<str>,
    /// From 2019-09 on, the keywords beside a `$ref` count.
    is_modern: bool,
    id_keyword: &'static str,
}

/// Gives the nodes and the root.
pub(super) fn compile(root: &Value, imports: &[(&str, Value)]) -> Compiled<(Vec<Node>, usize)> {
    let draft = root
        .get("$schema")
        .and_then(Value::as_str)
        .unwrap_or_default();
    let mut compiler = Compiler {
        nodes: vec![
            Node::default(),
            Node {
                refused: EVERY_TYPE,
                ..Node::default()
            },
        ],
        is_modern: draft.contains("/draft/20"),
        id_keyword: if draft.contains("draft-04") {
            "id"
        } else {
            "$id"
        },
        ..Compiler::default()
    };
    // The schema itself comes last, so that its own `$id` wins over a reference of that name.
    for (name, document) in imports
        .iter()
        .map(|(name, value)| (*name, value))
        .chain([("", root)])
    {
        let base = compiler.index(document, &Rc::from(name))?;
        compiler.resources.insert(name.to_owned(), (document, base));
    }
    let size = |value: &Value| value.to_string().len();
    let imported: usize = imports.iter().map(|(_, value)| size(value)).sum();
    let mut room = COPIES_MAX * (size(root) + imported);
    let root = compiler.node(root)?;
    while let Some((index, keywords, base)) = compiler.queue.pop() {
        let texts = OPAQUE.iter().chain(&["const", "enum"]);
        let copied = texts.filter_map(|keyword| keywords.get(*keyword)).map(size);
        room = room.checked_sub(copied.sum()).ok_or(
            "too many $refs lead into `const`, `enum` or `unevaluated*`; move their targets to $defs",
        )?;
        compiler.base = base;
        compiler.nodes[index] = compiler.keywords(keywords)?;
    }
    Ok((compiler.nodes, root))
}

impl<'a> Compiler<'a> {
    /// Finds every `$id` and anchor, and gives the base address inside `value`.
    fn index(&mut self, value: &'a Value, base: &Rc<str>) -> Compiled<Rc<str>> {
        let mut base = Rc::clone(base);
        let text = |keyword| value.get(keyword).and_then(Value::as_str);
        let (id, fragment) =
            text(self.id_keyword).map_or(("", ""), |id| id.split_once('#').unwrap_or((id, "")));
        if !id.is_empty() && (self.is_modern || base.is_empty() || text("$ref").is_none()) {
            base = join(&base, id)?.into();
            self.bases.insert(place(value), Rc::clone(&base));
            self.resources
                .insert(base.to_string(), (value, Rc::clone(&base)));
        }
        for anchor in [Some(fragment), text("$anchor"), text("$dynamicAnchor")]
            .into_iter()
            .flatten()
            .filter(|name| !name.is_empty())
        {
            self.resources
                .insert(format!("{base}#{anchor}"), (value, Rc::clone(&base)));
        }
        let members = value.as_object().into_iter().flatten();
        let members = members
            .filter(|(key, _)| !matches!(key.as_str(), "enum" | "const" | "default" | "examples"));
        for inner in members
            .map(|(_, inner)| inner)
            .chain(value.as_array().into_iter().flatten())
        {
            self.index(inner, &base)?;
        }
        Ok(base)
    }

    fn node(&mut self, value: &'a Value) -> Compiled<usize> {
        self.node_at(value, Rc::clone(&self.base))
    }

    fn node_at(&mut self, value: &'a Value, base: Rc<str>) -> Compiled<usize> {
        let keywords = match value {
            Value::Bool(false) => return Ok(NOTHING),
            Value::Object(keywords) if !keywords.is_empty() => keywords,
            Value::Bool(true) | Value::Object(_) => return Ok(ANY),
            other => {
                return Err(format!(
                    "a schema is an object or a boolean, not {}",
                    excerpt(&other.to_string())
                ));
            }
        };
        let index = *self.known.entry(place(value)).or_insert(self.nodes.len());
        if index == self.nodes.len() {
            self.nodes.push(Node::default());
            self.queue.push((
                index,
                keywords,
                self.bases.get(&place(value)).cloned().unwrap_or(base),
            ));
        }
        Ok(index)
    }

    fn keywords(&mut self, from: &'a Keywords) -> Compiled<Node> {
        let mut node = Node::default();
        if let Some(target) = get(from, "$ref", Value::as_str)? {
            match self.target(target)? {
                Some(index) => node.all_of.push(index),
                None if target.contains("://json-schema.org/") => {
                    node.opaque.push(("$ref", target.to_owned()))
                }
                None => {
                    return Err(format!(
                        "the $ref `{}` leads nowhere; correct it, or add a reference of that name",
                        excerpt(target)
                    ));
                }
            }
            if !self.is_modern || from.keys().all(|key| ANNOTATIONS.contains(&key.as_str())) {
                return Ok(Node {
                    is_alias: node.opaque.is_empty(),
                    ..node
                });
            }
        }
        node.all_of.extend(self.list(from, "allOf")?);
        node.opaque.extend(
            OPAQUE
                .iter()
                .filter_map(|keyword| Some((*keyword, from.get(*keyword)?.to_string()))),
        );
        let branches = [
            self.one(from, "then")?.unwrap_or(ANY),
            self.one(from, "else")?.unwrap_or(ANY),
        ];
        Ok(Node {
            refused: get(from, "type", types)?.map_or(0, |types| EVERY_TYPE & !types),
            choices: choices(from)?,
            bounds: [
                bound(from, ("minimum", "exclusiveMinimum"), 1.0)?,
                bound(from, ("maximum", "exclusiveMaximum"), -1.0)?,
            ],
            multiple_of: get(from, "multipleOf", |step| {
                step.as_f64().filter(|step| *step > 0.0)
            })?,
            length: span(from, ("minLength", "maxLength"), 0)?,
            array: Some(self.array(from)?)
                .filter(|array| *array != Array::default())
                .map(Box::new),
            object: Some(self.object(from)?)
                .filter(|object| *object != Object::default())
                .map(Box::new),
            any_of: self.list(from, "anyOf")?,
            one_of: self.list(from, "oneOf")?,
            not: self.one(from, "not")?,
            condition: self
                .one(from, "if")?
                .map(|test| [test, branches[0], branches[1]]),
            ..node
        })
    }

    fn array(&mut self, from: &'a Keywords) -> Compiled<Array> {
        let (prefix, rest) = match from.get("items").is_some_and(Value::is_array) {
            true => ("items", "additionalItems"),
            false => ("prefixItems", "items"),
        };
        let found = span(from, ("minContains", "maxContains"), 1)?;
        Ok(Array {
            count: span(from, ("minItems", "maxItems"), 0)?,
            prefix: self.list(from, prefix)?,
            items: self.one(from, rest)?.unwrap_or(ANY),
            is_unique: get(from, "uniqueItems", Value::as_bool)?.unwrap_or(false),
            contains: self.one(from, "contains")?.map(|node| (node, found)),
        })
    }

    fn object(&mut self, from: &'a Keywords) -> Compiled<Object> {
        let names = |list: &'a Value| {
            list.as_array()?
                .iter()
                .map(Value::as_str)
                .collect::<Option<BTreeSet<_>>>()
        };
        let required = get(from, "required", names)?.unwrap_or_default();
        let (mut watched, mut dependencies) = (required.clone(), Vec::new());
        for keyword in ["dependencies", "dependentRequired", "dependentSchemas"] {
            for (name, value) in get(from, keyword, Value::as_object)?.into_iter().flatten() {
                let others = names(value);
                let node = if others.is_some() {
                    ANY
                } else {
                    self.node(value)?
                };
                watched.extend(others.iter().flatten().copied().chain([name.as_str()]));
                dependencies.push((name.as_str(), others.unwrap_or_default(), node));
            }
        }
        let watched = Vec::from_iter(watched);
        let index = |name: &str| watched.partition_point(|own| *own < name);
        let dependencies = dependencies.into_iter().map(|(name, others, node)| {
            (index(name), others.into_iter().map(index).collect(), node)
        });
        Ok(Object {
            count: span(from, ("minProperties", "maxProperties"), 0)?,
            properties: self.named(from, "properties")?,
            patterns: self.named(from, "patternProperties")?,
            additional: self.one(from, "additionalProperties")?.unwrap_or(ANY),
            names: self.one(from, "propertyNames")?.unwrap_or(ANY),
            required: required.into_iter().map(index).collect(),
            dependencies: dependencies.collect(),
            watched: watched.iter().map(|name| (*name).to_owned()).collect(),
        })
    }

    fn one(&mut self, from: &'a Keywords, keyword: &str) -> Compiled<Option<usize>> {
        from.get(keyword).map(|value| self.node(value)).transpose()
    }

    fn list(&mut self, from: &'a Keywords, keyword: &str) -> Compiled<Vec<usize>> {
        let list = get(from, keyword, |list| {
            list.as_array()
                .filter(|list| !list.is_empty() || keyword == "items")
        })?;
        list.into_iter()
            .flatten()
            .map(|value| self.node(value))
            .collect()
    }

    fn named(&mut self, from: &'a Keywords, keyword: &str) -> Compiled<Vec<(String, usize)>> {
        let members = get(from, keyword, Value::as_object)?.into_iter().flatten();
        members
            .map(|(name, value)| Ok((name.clone(), self.node(value)?)))
            .collect()
    }

    fn target(&mut self, reference: &str) -> Compiled<Option<usize>> {
        let (address, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        let resource = self
            .resources
            .get(&join(&self.base, address)?)
            .or_else(|| self.resources.get(address));
        let found = resource
            .cloned()
            .and_then(|(value, base)| match fragment.strip_prefix('/') {
                None if fragment.is_empty() => Some((value, base)),
                None => self.resources.get(&format!("{base}#{fragment}")).cloned(),
                Some(pointer) => percent_decoded(pointer).split('/').try_fold(
                    (value, base),
                    |(value, base), step| {
                        let step = step.replace("~1", "/").replace("~0", "~");
                        let inner = value
                            .get(&step)
                            .or_else(|| value.get(step.parse::<usize>().ok()?))?;
                        Some((
                            inner,
                            self.bases.get(&place(inner)).cloned().unwrap_or(base),
                        ))
                    },
                ),
            });
        found
            .map(|(value, base)| self.node_at(value, base))
            .transpose()
    }
}

fn place(value: &Value) -> usize {
    std::ptr::from_ref(value).addr()
}

fn get<'a, T>(
    from: &'a Keywords,
    keyword: &str,
    read: impl FnOnce(&'a Value) -> Option<T>,
) -> Compiled<Option<T>> {
    let wrong = |value: &Value| format!("`{keyword}` cannot be {}", excerpt(&value.to_string()));
    from.get(keyword)
        .map(|value| read(value).ok_or_else(|| wrong(value)))
        .transpose()
}

fn types(value: &Value) -> Option<u8> {
    let names = value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice);
    names.iter().try_fold(0, |types, name| {
        Some(
            types
                | match name.as_str()? {
                    "null" => NULL,
                    "boolean" => BOOLEAN,
                    "integer" => INTEGER,
                    "number" => NUMBER,
                    "string" => STRING,
                    "array" => ARRAY,
                    "object" => OBJECT,
                    _ => return None,
                },
        )
    })
}

fn choices(from: &Keywords) -> Compiled<Option<Vec<(u64, String)>>> {
    let choice = |value: &Value| {
        let text = value.to_string();
        (text::digest(&text, &mut 0), text)
    };
    let mut listed =
        get(from, "enum", Value::as_array)?.map(|list| Vec::from_iter(list.iter().map(choice)));
    if let Some(only) = from.get("const").map(choice) {
        listed
            .get_or_insert_with(|| vec![only.clone()])
            .retain(|one| one.0 == only.0);
    }
    listed.iter_mut().for_each(|listed| listed.sort());
    Ok(listed)
}

/// The stricter of an inclusive and an exclusive bound. In draft 4 the latter is a switch.
fn bound(
    from: &Keywords,
    (inclusive, exclusive): (&str, &str),
    sign: f64,
) -> Compiled<Option<Bound>> {
    let switch = from.get(exclusive).and_then(Value::as_bool);
    let first = get(from, inclusive, Value::as_f64)?.map(|value| Bound {
        value: value * sign,
        is_exclusive: switch == Some(true),
    });
    let second = if switch.is_some() {
        None
    } else {
        get(from, exclusive, Value::as_f64)?
    };
    let second = second.map(|value| Bound {
        value: value * sign,
        is_exclusive: true,
    });
    Ok(if second > first { second } else { first })
}

fn span(from: &Keywords, (least, most): (&str, &str), default: u64) -> Compiled<Span> {
    // 2.0 is an integer too.
    let count = |value: &Value| {
        value
            .as_u64()
            .or_else(|| value.as_f64()?.to_string().parse().ok())
    };
    Ok(Span(
        get(from, least, count)?.unwrap_or(default),
        get(from, most, count)?,
    ))
}

/// Resolves an address against a base.
fn join(base: &str, address: &str) -> Compiled<String> {
    if base.len() + address.len() > ADDRESS_BYTES_MAX {
        return Err(format!(
            "an address has more than {ADDRESS_BYTES_MAX} bytes"
        ));
    }
    if address.is_empty()
        || address
            .split('/')
            .next()
            .is_some_and(|first| first.contains(':'))
    {
        return Ok(if address.is_empty() { base } else { address }.to_owned());
    }
    let mut segments = Vec::from_iter(base.split('/'));
    // A scheme, nothing and a host.
    let kept = if base.contains("://") { 3 } else { 0 };
    segments.truncate(if address.starts_with('/') {
        kept
    } else {
        kept.max(segments.len() - 1)
    });
    for segment in address.strip_prefix('/').unwrap_or(address).split('/') {
        match segment {
            "." => {}
            ".." if segments.len() > kept => _ = segments.pop(),
            segment => segments.push(segment),
        }
    }
    Ok(segments.join("/"))
}

fn percent_decoded(text: &str) -> String {
    let mut pieces = text.split('%');
    let mut bytes = Vec::from(pieces.next().unwrap_or_default());
    for piece in pieces {
        let escape = piece
            .split_at_checked(2)
            .and_then(|(digits, rest)| Some((u8::from_str_radix(digits, 16).ok()?, rest)));
        let (byte, rest) = escape.unwrap_or((b'%', piece));
        bytes.push(byte);
        bytes.extend(rest.as_bytes());
    }
    String::from_utf8_lossy(&bytes).into_owned()
}
