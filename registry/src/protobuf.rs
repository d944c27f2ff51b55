//! Protobuf schemas.
//!
//! Owns: the way from a text or a serialized descriptor to linked message types.
//! Never: reorders messages, because a payload names its type by position.
//! Invariants: a descriptor becomes text and is parsed as such, so both forms pass the same checks.
//! Source: the language specifications of proto2 and proto3; docs/design/schemas.md#languages.

mod compare;
mod descriptor;
mod file;
mod link;
mod parse;
mod print;
mod walk;
mod wire;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::language::Import;
use file::{File, Label};

#[derive(Debug)]
pub(crate) struct Protobuf {
    /// The serialized `FileDescriptorProto`.
    pub(crate) descriptor: Vec<u8>,
    package: String,
    /// Every message type, those of imports included.
    shapes: Vec<Shape>,
    /// The outermost messages of the file, in order.
    top: Vec<usize>,
}

/// A message type.
#[derive(Debug, Default)]
struct Shape {
    name: String,
    /// Sorted by number.
    slots: Vec<Slot>,
    nested: Vec<usize>,
    required: usize,
    /// The file itself defines it.
    is_own: bool,
    /// It is the entry of a map.
    is_entry: bool,
}

/// A field of a message type.
#[derive(Debug)]
struct Slot {
    number: u32,
    name: String,
    label: Label,
    kind: Kind,
    oneof: Option<usize>,
    /// How many required fields precede it.
    required_before: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Scalar(&'static str),
    Enum,
    Message(usize),
}

impl Protobuf {
    /// Parses a schema, and gives its canonical and its normal text.
    pub(crate) fn parse(
        source: &str,
        imports: &[Import<'_>],
    ) -> Result<(Self, String, String), String> {
        let imports = imports
            .iter()
            .map(|(name, text)| read(text).map_err(|why| format!("reference {name}: {why}")));
        let mut imports = imports.collect::<Result<Vec<_>, _>>()?;
        let mut file = read(source)?;
        let text = print::file(&file);
        let (shapes, top) = link::link(&mut file, &mut imports)?;
        let descriptor = descriptor::encode(&file);
        file.normalize();
        let normal = print::file(&file);
        Ok((
            Self {
                descriptor,
                package: file.package,
                shapes,
                top,
            },
            text,
            normal,
        ))
    }

    pub(crate) fn has_message(&self, name: &str) -> bool {
        self.shapes
            .iter()
            .any(|shape| shape.is_own && shape.name == name)
    }
}

impl Shape {
    fn slot(&self, number: u32) -> Option<&Slot> {
        self.slots.get(
            self.slots
                .binary_search_by_key(&number, |slot| slot.number)
                .ok()?,
        )
    }
}

fn read(source: &str) -> Result<File, String> {
    // No statement of the language is Base64, because each has a semicolon or a brace.
    let Ok(bytes) = STANDARD.decode(source.trim()) else {
        return parse::file(source);
    };
    let mut file = descriptor::decode(&bytes).map_err(|flaw| {
        format!(
            "it is neither a .proto text nor a descriptor: {}",
            flaw.what
        )
    })?;
    file.messages.iter_mut().for_each(file::Message::fold_maps);
    parse::file(&print::file(&file))
}
