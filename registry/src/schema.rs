//! A parsed schema of any language.
//!
//! Owns: the choice of the language, and the two texts of a schema.
//! Never: knows subjects or versions.
//! Invariants: both texts parse again, to the same normal text.
//! Source: docs/design/schemas.md#languages.

use api::schema::{Flaw, Payload, Program};

use crate::avro::Avro;
use crate::json::Json;
use crate::language::{Comparison, Import};
use crate::protobuf::Protobuf;

/// Even the shortest schema has some nodes.
const WEIGHT_MIN: usize = 128;

/// A schema language.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Avro,
    Protobuf,
    Json,
}

#[derive(Debug)]
pub(crate) struct Schema {
    /// The text without its layout and comments.
    pub(crate) text: String,
    /// The text that all spellings of the schema share.
    pub(crate) normal: String,
    /// A measure of its memory and of the time to parse it: the bytes of all its texts, imports included.
    pub(crate) weight: usize,
    parsed: Parsed,
}

#[derive(Debug)]
enum Parsed {
    Avro(Avro),
    Protobuf(Protobuf),
    Json(Json),
}

impl Format {
    pub(crate) const ALL: [Self; 3] = [Self::Json, Self::Protobuf, Self::Avro];

    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|one| one.name() == name)
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Avro => "AVRO",
            Self::Protobuf => "PROTOBUF",
            Self::Json => "JSON",
        }
    }
}

impl Schema {
    /// Parses a schema. Each import follows those that it needs.
    pub(crate) fn parse(
        format: Format,
        source: &str,
        imports: &[Import<'_>],
    ) -> Result<Self, String> {
        let (parsed, text, normal) = match format {
            Format::Avro => {
                let (avro, text) = Avro::parse(source, imports)?;
                (Parsed::Avro(avro), text.clone(), text)
            }
            Format::Protobuf => {
                let (protobuf, text, normal) = Protobuf::parse(source, imports)?;
                (Parsed::Protobuf(protobuf), text, normal)
            }
            Format::Json => {
                let (json, text, normal) = Json::parse(source, imports)?;
                (Parsed::Json(json), text, normal)
            }
        };
        let imported: usize = imports.iter().map(|(_, text)| text.len()).sum();
        Ok(Self {
            weight: WEIGHT_MIN + source.len().max(normal.len()) + imported,
            text,
            normal,
            parsed,
        })
    }

    /// Reports why this schema cannot read the data of `writer`.
    pub(crate) fn compare(&self, writer: &Self, comparison: &mut Comparison) {
        match (&self.parsed, &writer.parsed) {
            (Parsed::Avro(reader), Parsed::Avro(writer)) => reader.compare(writer, comparison),
            (Parsed::Protobuf(reader), Parsed::Protobuf(writer)) => {
                reader.compare(writer, comparison)
            }
            (Parsed::Json(reader), Parsed::Json(writer)) => reader.compare(writer, comparison),
            _ => comparison.report(
                "SCHEMA_TYPE_CHANGED",
                "/",
                "the schemas are in different languages",
            ),
        }
        if comparison.is_exhausted() {
            comparison.report(
                "TOO_COMPLEX",
                "/",
                "the comparison takes too many steps; use a level that compares less",
            );
        }
    }

    /// Whether the schema defines a record type of this name.
    pub(crate) fn has_record(&self, name: &str) -> bool {
        match &self.parsed {
            Parsed::Avro(avro) => avro.name() == Some(name),
            Parsed::Protobuf(protobuf) => protobuf.has_message(name),
            Parsed::Json(json) => json.title.as_deref() == Some(name),
        }
    }

    /// A Protobuf schema as a serialized `FileDescriptorProto`.
    pub(crate) fn descriptor(&self) -> Option<&[u8]> {
        match &self.parsed {
            Parsed::Protobuf(protobuf) => Some(&protobuf.descriptor),
            Parsed::Avro(_) | Parsed::Json(_) => None,
        }
    }
}

impl Program for Schema {
    fn check(&self, payload: Payload<'_>) -> Result<(), Flaw<'_>> {
        match &self.parsed {
            Parsed::Avro(avro) => avro.check(payload.bytes),
            Parsed::Protobuf(protobuf) => protobuf.check(payload),
            Parsed::Json(json) => json.check(payload.bytes),
        }
    }
}

#[cfg(test)]
mod tests;
