//! Avro schemas.
//!
//! Owns: the types of a schema as a graph, its parser, and its canonical text.
//! Never: interprets logical types or defaults; they do not change the encoding.
//! Invariants: the parser recurses only as deeply as the JSON is nested, which `serde_json` bounds.
//! Source: Apache Avro 1.12 specification; docs/design/schemas.md#languages.

mod compare;
mod walk;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use crate::language::{Import, excerpt, is_identifier};
use crate::limits::NAME_BYTES_MAX;

/// The first nodes of every schema.
const PRIMITIVES: [(&str, Node); 8] = [
    ("null", Node::Null),
    ("boolean", Node::Boolean),
    ("int", Node::Int),
    ("long", Node::Long),
    ("float", Node::Float),
    ("double", Node::Double),
    ("bytes", Node::Bytes),
    ("string", Node::String),
];

/// The order of keys in the canonical text, as Avro's Java library writes them. Other keys follow, sorted.
const KEYS: [&str; 10] = [
    "type",
    "name",
    "namespace",
    "doc",
    "fields",
    "symbols",
    "items",
    "values",
    "size",
    "default",
];

#[derive(Debug)]
pub(crate) struct Avro {
    nodes: Vec<Node>,
    root: usize,
}

/// A type. Numbers are indexes of other nodes.
#[derive(Debug)]
enum Node {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Array(usize),
    Map(usize),
    Union(Vec<usize>),
    Record(Name, Vec<Field>),
    Enum {
        name: Name,
        symbols: BTreeSet<String>,
        has_default: bool,
    },
    Fixed(Name, u64),
}

#[derive(Debug)]
struct Name {
    full: String,
    aliases: Vec<String>,
}

#[derive(Debug)]
struct Field {
    name: String,
    aliases: Vec<String>,
    node: usize,
    has_default: bool,
}

struct Parser {
    nodes: Vec<Node>,
    named: BTreeMap<String, usize>,
    /// The first node of the present document. Two documents may both define a type.
    first: usize,
}

impl Avro {
    /// Parses a schema, and gives its canonical text.
    pub(crate) fn parse(source: &str, imports: &[Import<'_>]) -> Result<(Self, String), String> {
        let mut parser = Parser {
            nodes: PRIMITIVES.map(|(_, node)| node).into(),
            named: BTreeMap::new(),
            first: 0,
        };
        for (name, text) in imports {
            parser
                .document(text)
                .map_err(|why| format!("reference {name}: {why}"))?;
        }
        let (root, value) = parser.document(source)?;
        let mut text = String::new();
        print(&value, &KEYS, &mut text);
        Ok((
            Self {
                nodes: parser.nodes,
                root,
            },
            text,
        ))
    }

    /// The full name of the outermost type.
    pub(crate) fn name(&self) -> Option<&str> {
        Some(&self.nodes[self.root].name()?.full)
    }
}

impl Node {
    const fn name(&self) -> Option<&Name> {
        match self {
            Self::Record(name, _) | Self::Enum { name, .. } | Self::Fixed(name, _) => Some(name),
            _ => None,
        }
    }

    /// What tells the branches of a union apart.
    fn label(&self) -> &str {
        match self {
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Int => "int",
            Self::Long => "long",
            Self::Float => "float",
            Self::Double => "double",
            Self::Bytes => "bytes",
            Self::String => "string",
            Self::Array(_) => "array",
            Self::Map(_) => "map",
            Self::Union(_) => "union",
            Self::Record(name, _) | Self::Enum { name, .. } | Self::Fixed(name, _) => &name.full,
        }
    }
}

impl Parser {
    fn document(&mut self, text: &str) -> Result<(usize, Value), String> {
        let mut value: Value =
            serde_json::from_str(text).map_err(|error| format!("it is not JSON: {error}"))?;
        self.first = self.nodes.len();
        Ok((self.node(&mut value, "")?, value))
    }

    /// Parses a type, and brings its JSON into the canonical form.
    fn node(&mut self, value: &mut Value, space: &str) -> Result<usize, String> {
        let object = match value {
            Value::String(name) => return self.find(name, space),
            Value::Array(branches) => return self.union(branches, space),
            Value::Object(object) => object,
            _ => return Err("a type is a name, a list or an object".to_owned()),
        };
        let mut kind = text(object, "type")?.to_owned();
        let node = match kind.as_str() {
            "record" | "error" => return self.record(object, space),
            "enum" => enumeration(object, space)?,
            "fixed" => {
                let size = object.get("size").and_then(Value::as_u64);
                Node::Fixed(
                    name(object, space)?,
                    size.ok_or("a fixed type needs a `size`")?,
                )
            }
            "array" => Node::Array(self.node(
                object.get_mut("items").ok_or("an array needs `items`")?,
                space,
            )?),
            "map" => Node::Map(self.node(
                object.get_mut("values").ok_or("a map needs `values`")?,
                space,
            )?),
            _ => {
                let found = self.find(&mut kind, space)?;
                if object.len() == 1 {
                    *value = kind.into();
                }
                return Ok(found);
            }
        };
        self.add(node)
    }

    fn find(&self, name: &mut String, space: &str) -> Result<usize, String> {
        if let Some(primitive) = PRIMITIVES.iter().position(|(own, _)| own == name) {
            return Ok(primitive);
        }
        let found = self
            .named
            .get(&full_name(space, name))
            .or_else(|| self.named.get(name));
        let found = *found.ok_or_else(|| {
            format!(
                "the type `{}` is not defined; define it first, or add a reference",
                excerpt(name)
            )
        })?;
        if let Some((own, short)) = name.rsplit_once('.')
            && own == space
            && PRIMITIVES.iter().all(|(primitive, _)| *primitive != short)
        {
            *name = short.to_owned();
        }
        Ok(found)
    }

    fn add(&mut self, node: Node) -> Result<usize, String> {
        let index = self.nodes.len();
        if let Some(name) = node.name()
            && self.named.insert(name.full.clone(), index) >= Some(self.first)
        {
            return Err(format!("the type `{}` is defined twice", name.full));
        }
        self.nodes.push(node);
        Ok(index)
    }

    fn union(&mut self, branches: &mut [Value], space: &str) -> Result<usize, String> {
        let nodes = branches.iter_mut().map(|branch| self.node(branch, space));
        let nodes = nodes.collect::<Result<Vec<_>, _>>()?;
        let mut labels = BTreeSet::new();
        for node in nodes.iter().map(|index| &self.nodes[*index]) {
            if matches!(node, Node::Union(_)) {
                return Err("a union may not contain a union".to_owned());
            }
            if !labels.insert(node.label()) {
                return Err(format!("a union has `{}` twice", node.label()));
            }
        }
        self.add(Node::Union(nodes))
    }

    fn record(&mut self, object: &mut Map<String, Value>, space: &str) -> Result<usize, String> {
        let name = name(object, space)?;
        let full = name.full.clone();
        let space = full.rsplit_once('.').map_or("", |(space, _)| space);
        // The name comes first, because a field may refer to it.
        let index = self.add(Node::Record(name, Vec::new()))?;
        let listed = object.get_mut("fields").and_then(Value::as_array_mut);
        let listed =
            listed.ok_or_else(|| format!("the record `{full}` needs a list of `fields`"))?;
        let (mut fields, mut names) = (Vec::new(), BTreeSet::new());
        for field in listed {
            let field = field.as_object_mut().ok_or("a field is an object")?;
            let name = identifier(text(field, "name")?)?;
            if !names.insert(name.clone()) {
                return Err(format!("the record `{full}` has the field `{name}` twice"));
            }
            let kind = field
                .get_mut("type")
                .ok_or_else(|| format!("the field `{name}` needs a `type`"))?;
            fields.push(Field {
                node: self.node(kind, space)?,
                aliases: texts(field, "aliases")?,
                has_default: field.contains_key("default"),
                name,
            });
        }
        if let Node::Record(_, own) = &mut self.nodes[index] {
            *own = fields;
        }
        Ok(index)
    }
}

fn enumeration(object: &mut Map<String, Value>, space: &str) -> Result<Node, String> {
    let name = name(object, space)?;
    let listed = texts(object, "symbols")?;
    let symbols = listed
        .iter()
        .map(|symbol| identifier(symbol))
        .collect::<Result<BTreeSet<_>, _>>()?;
    if symbols.len() != listed.len() || !object.contains_key("symbols") {
        return Err(format!(
            "the enum `{}` needs a list of different `symbols`",
            name.full
        ));
    }
    let default = object.get("default").and_then(Value::as_str);
    if default.is_some_and(|default| !symbols.contains(default)) {
        return Err(format!(
            "the default of the enum `{}` is not one of its symbols",
            name.full
        ));
    }
    Ok(Node::Enum {
        name,
        symbols,
        has_default: default.is_some(),
    })
}

/// Reads the name of a type. The object then has a namespace only if that differs from the enclosing one.
fn name(object: &mut Map<String, Value>, enclosing: &str) -> Result<Name, String> {
    let space = object
        .get("namespace")
        .and_then(Value::as_str)
        .unwrap_or(enclosing);
    let full = full_name(space, text(object, "name")?);
    if full.len() > NAME_BYTES_MAX {
        return Err(format!("a full name has more than {NAME_BYTES_MAX} bytes"));
    }
    let (space, short) = full.rsplit_once('.').unwrap_or(("", &full));
    if PRIMITIVES.iter().any(|(primitive, _)| *primitive == full) {
        return Err(format!("`{full}` is the name of a primitive type"));
    }
    object.insert("name".to_owned(), identifier(short)?.into());
    match space == enclosing {
        true => object.remove("namespace"),
        false => object.insert("namespace".to_owned(), space.into()),
    };
    Ok(Name {
        aliases: texts(object, "aliases")?,
        full,
    })
}

fn full_name(space: &str, name: &str) -> String {
    match space.is_empty() || name.contains('.') {
        true => name.trim_start_matches('.').to_owned(),
        false => format!("{}.{name}", space.trim_start_matches('.'))
            .trim_start_matches('.')
            .to_owned(),
    }
}

fn identifier(name: &str) -> Result<String, String> {
    match is_identifier(name) && name.len() <= NAME_BYTES_MAX {
        true => Ok(name.to_owned()),
        false => Err(format!(
            "`{}` is not a name; use letters, digits and `_`, and no digit first",
            excerpt(name)
        )),
    }
}

fn text<'a>(object: &'a Map<String, Value>, key: &str) -> Result<&'a str, String> {
    object
        .get(key)
        .and_then(Value::as_str)
        .ok_or_else(|| format!("an object needs a string as its `{key}`"))
}

fn texts(object: &Map<String, Value>, key: &str) -> Result<Vec<String>, String> {
    let listed = object
        .get(key)
        .cloned()
        .map_or(Ok(Vec::new()), serde_json::from_value);
    listed.map_err(|_| format!("`{key}` is a list of strings"))
}

fn print(value: &Value, order: &[&str], out: &mut String) {
    match value {
        Value::Array(all) => {
            out.push('[');
            for (index, one) in all.iter().enumerate() {
                out.push_str(if index > 0 { "," } else { "" });
                print(one, order, out);
            }
            out.push(']');
        }
        Value::Object(object) => {
            let mut members = Vec::from_iter(object);
            members.sort_by_key(|(key, _)| {
                order
                    .iter()
                    .position(|own| own == key)
                    .unwrap_or(order.len())
            });
            out.push('{');
            for (index, (key, one)) in members.into_iter().enumerate() {
                out.push_str(if index > 0 { "," } else { "" });
                out.push_str(&format!("{}:", Value::from(key.as_str())));
                let inner: &[&str] = if key == "fields" {
                    &["name", "type", "doc", "default"]
                } else {
                    &KEYS
                };
                print(one, inner, out);
            }
            out.push('}');
        }
        scalar => out.push_str(&scalar.to_string()),
    }
}
