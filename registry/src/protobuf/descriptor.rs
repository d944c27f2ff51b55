//! Serialized `FileDescriptorProto`s, which the Python, Go and .NET serializers send and expect.
//!
//! Owns: both directions between them and the tree of a file. The numbers are those of `descriptor.proto`.
//! Never: keeps a custom option, since only its definition could give it a name or a number.
//! Invariants: decoding recurses only into messages, to a bounded depth.
//! Source: google/protobuf/descriptor.proto; docs/design/schemas.md#languages.

use api::schema::Flaw;

use super::file::{
    Enum, Field, File, Label, Message, Method, NESTING_MAX, Options, Ranges, Reserved, SCALARS,
    Service, camel_case, entry_name, inside, quote, scoped, unquote,
};
use super::wire::{Wire, Writer, take_field};
use crate::language::TOO_DEEP;

type Decoded<T> = Result<T, Flaw<'static>>;

/// Standard options: number, name, and the words for the values from 0 on. A string has no words.
type Standard = &'static [(u32, &'static str, &'static [&'static str])];

const FLAG: &[&str] = &["false", "true"];
const FILE_OPTIONS: Standard = &[
    (1, "java_package", &[]),
    (8, "java_outer_classname", &[]),
    (
        9,
        "optimize_for",
        &["", "SPEED", "CODE_SIZE", "LITE_RUNTIME"],
    ),
    (10, "java_multiple_files", FLAG),
    (11, "go_package", &[]),
    (23, "deprecated", FLAG),
    (27, "java_string_check_utf8", FLAG),
    (31, "cc_enable_arenas", FLAG),
    (36, "objc_class_prefix", &[]),
    (37, "csharp_namespace", &[]),
    (39, "swift_prefix", &[]),
    (40, "php_class_prefix", &[]),
    (41, "php_namespace", &[]),
    (44, "php_metadata_namespace", &[]),
    (45, "ruby_package", &[]),
];
const MESSAGE_OPTIONS: Standard = &[(3, "deprecated", FLAG), (7, "map_entry", FLAG)];
const FIELD_OPTIONS: Standard = &[
    (2, "packed", FLAG),
    (3, "deprecated", FLAG),
    (5, "lazy", FLAG),
    (6, "jstype", &["JS_NORMAL", "JS_STRING", "JS_NUMBER"]),
];
const ENUM_OPTIONS: Standard = &[(2, "allow_alias", FLAG), (3, "deprecated", FLAG)];
const VALUE_OPTIONS: Standard = &[(1, "deprecated", FLAG)];

const TYPE_GROUP: u64 = 10;
const TYPE_MESSAGE: u64 = 11;
const TYPE_ENUM: u64 = 14;

/// The fields of one message.
struct Fields<'a>(Vec<(u32, Wire<'a>)>);

/// What the fields of a file depend on.
struct Syntax {
    is_proto3: bool,
}

pub(super) fn decode(bytes: &[u8]) -> Decoded<File> {
    let from = Fields::read(bytes)?;
    if !matches!(from.text(12).as_str(), "" | "proto2" | "proto3") {
        return Err(Flaw::new(
            "editions are not supported; use proto2 or proto3",
        ));
    }
    let syntax = Syntax {
        is_proto3: from.text(12) == "proto3",
    };
    let mut imports = Vec::from_iter(from.texts(3).map(|path| (path, "")));
    for (field, kind) in [(10, "public "), (11, "weak ")] {
        for index in from
            .numbers(field)
            .filter_map(|index| usize::try_from(index).ok())
        {
            imports
                .get_mut(index)
                .ok_or(Flaw::new("an import is missing"))?
                .1 = kind;
        }
    }
    Ok(File {
        is_proto3: syntax.is_proto3,
        package: from.text(2),
        imports,
        options: from.options(8, FILE_OPTIONS)?,
        messages: from.each(4, |one| syntax.decode_message(one, 1))?,
        enums: from.each(5, decode_enum)?,
        services: from.each(6, decode_service)?,
        extensions: from.each(7, |one| syntax.decode_field(one))?,
    })
}

/// The descriptor of a linked file.
pub(super) fn encode(file: &File) -> Vec<u8> {
    let (mut out, syntax) = (
        Writer::default(),
        Syntax {
            is_proto3: file.is_proto3,
        },
    );
    out.bytes(1, "default");
    if !file.package.is_empty() {
        out.bytes(2, &file.package);
    }
    for (index, (path, kind)) in (0..).zip(&file.imports) {
        out.bytes(3, path);
        if !kind.is_empty() {
            out.number(if *kind == "public " { 10 } else { 11 }, index);
        }
    }
    for message in &file.messages {
        out.nested(4, |out| syntax.encode_message(out, message, &file.package));
    }
    encode_enums(&mut out, 5, &file.enums);
    for service in &file.services {
        out.nested(6, |out| encode_service(out, service));
    }
    for field in &file.extensions {
        out.nested(7, |out| syntax.encode_field(out, field));
    }
    encode_options(&mut out, 8, &file.options, FILE_OPTIONS);
    if file.is_proto3 {
        out.bytes(12, "proto3");
    }
    out.0
}

impl Syntax {
    fn decode_message(&self, from: &Fields<'_>, depth: usize) -> Decoded<Message> {
        if depth > NESTING_MAX {
            return Err(TOO_DEEP);
        }
        Ok(Message {
            name: from.text(1),
            fields: from.each(2, |one| self.decode_field(one))?,
            messages: from.each(3, |one| self.decode_message(one, depth + 1))?,
            enums: from.each(4, decode_enum)?,
            extension_ranges: from.ranges(5, 1)?,
            extensions: from.each(6, |one| self.decode_field(one))?,
            options: from.options(7, MESSAGE_OPTIONS)?,
            oneofs: from.each(8, |one| Ok((one.text(1), Options::new())))?,
            reserved: Reserved {
                ranges: from.ranges(9, 1)?,
                names: from.texts(10).collect(),
            },
        })
    }

    fn decode_field(&self, from: &Fields<'_>) -> Decoded<Field> {
        if from.number(5) == TYPE_GROUP {
            return Err(Flaw::new("groups are not supported; use a nested message"));
        }
        let scalar = SCALARS.iter().find(|(_, number)| *number == from.number(5));
        let kind = scalar.map_or_else(|| from.text(6), |(name, _)| (*name).to_owned());
        // An optional field of proto3 has a oneof of its own, which the text does not show.
        let is_optional = from.number(17) == 1;
        let oneof = from
            .numbers(9)
            .last()
            .filter(|_| !is_optional)
            .and_then(|index| usize::try_from(index).ok());
        let label = match from.number(4) {
            2 => Label::Required,
            3 => Label::Repeated,
            _ if is_optional || !self.is_proto3 && oneof.is_none() => Label::Optional,
            _ => Label::None,
        };
        let (name, mut options) = (from.text(1), from.options(8, FIELD_OPTIONS)?);
        options.extend(from.texts(7).last().map(|default| {
            let literal = match kind.as_str() {
                "string" => quote(&default),
                "bytes" => format!("\"{default}\""),
                _ => default,
            };
            ("default".to_owned(), literal)
        }));
        let json_name = from
            .texts(10)
            .last()
            .filter(|own| *own != camel_case(&name));
        options.extend(json_name.map(|own| ("json_name".to_owned(), quote(&own))));
        Ok(Field {
            name,
            number: from.number(3).cast_signed(),
            label,
            kind,
            oneof,
            options,
            extendee: from.text(2),
            ..Field::default()
        })
    }

    fn encode_message(&self, out: &mut Writer, message: &Message, scope: &str) {
        let name = scoped(scope, &message.name);
        let mut oneofs = Vec::from_iter(message.oneofs.iter().map(|(name, _)| name.clone()));
        out.bytes(1, &message.name);
        for field in &message.fields {
            let mut field = field.clone();
            if field.key.is_some() {
                (field.label, field.is_enum) = (Label::Repeated, false);
                field.kind = format!(".{name}.{}", entry_name(&field.name));
            }
            if self.is_proto3 && field.label == Label::Optional {
                field.oneof = Some(oneofs.len());
                oneofs.push(format!("_{}", field.name));
            }
            out.nested(2, |out| self.encode_field(out, &field));
        }
        let entries = Vec::from_iter(message.fields.iter().filter_map(Field::entry));
        for nested in message.messages.iter().chain(&entries) {
            out.nested(3, |out| self.encode_message(out, nested, &name));
        }
        encode_enums(out, 4, &message.enums);
        encode_ranges(out, 5, &message.extension_ranges, 1);
        for field in &message.extensions {
            out.nested(6, |out| self.encode_field(out, field));
        }
        encode_options(out, 7, &message.options, MESSAGE_OPTIONS);
        for oneof in oneofs {
            out.nested(8, |out| _ = out.bytes(1, oneof));
        }
        encode_ranges(out, 9, &message.reserved.ranges, 1);
        message
            .reserved
            .names
            .iter()
            .for_each(|name| _ = out.bytes(10, name));
    }

    fn encode_field(&self, out: &mut Writer, field: &Field) {
        out.bytes(1, &field.name);
        if !field.extendee.is_empty() {
            out.bytes(2, &field.extendee);
        }
        let label = match field.label {
            Label::None | Label::Optional => 1,
            Label::Required => 2,
            Label::Repeated => 3,
        };
        out.number(3, field.number.cast_unsigned()).number(4, label);
        match SCALARS.iter().find(|(name, _)| *name == field.kind) {
            Some((_, number)) => out.number(5, *number),
            None => out
                .number(
                    5,
                    if field.is_enum {
                        TYPE_ENUM
                    } else {
                        TYPE_MESSAGE
                    },
                )
                .bytes(6, &field.kind),
        };
        for (name, value) in &field.options {
            match (name.as_str(), field.kind.as_str()) {
                ("default", "string") => out.bytes(7, unquote(value)),
                ("default", "bytes") => out.bytes(7, inside(value)),
                ("default", _) => out.bytes(7, value),
                ("json_name", _) => out.bytes(10, unquote(value)),
                _ => continue,
            };
        }
        encode_options(out, 8, &field.options, FIELD_OPTIONS);
        if let Some(oneof) = field.oneof {
            out.number(9, oneof as u64);
        }
        if self.is_proto3 && field.label == Label::Optional {
            out.number(17, 1);
        }
    }
}

fn decode_enum(from: &Fields<'_>) -> Decoded<Enum> {
    Ok(Enum {
        name: from.text(1),
        values: from.each(2, |one| {
            Ok((
                one.text(1),
                one.number(2).cast_signed(),
                one.options(3, VALUE_OPTIONS)?,
            ))
        })?,
        options: from.options(3, ENUM_OPTIONS)?,
        reserved: Reserved {
            ranges: from.ranges(4, 0)?,
            names: from.texts(5).collect(),
        },
    })
}

fn encode_enums(out: &mut Writer, field: u32, enums: &[Enum]) {
    for all in enums {
        out.nested(field, |out| {
            out.bytes(1, &all.name);
            for (name, number, options) in &all.values {
                out.nested(2, |out| {
                    encode_options(
                        out.bytes(1, name).number(2, number.cast_unsigned()),
                        3,
                        options,
                        VALUE_OPTIONS,
                    )
                });
            }
            encode_options(out, 3, &all.options, ENUM_OPTIONS);
            encode_ranges(out, 4, &all.reserved.ranges, 0);
            all.reserved
                .names
                .iter()
                .for_each(|name| _ = out.bytes(5, name));
        });
    }
}

fn decode_service(from: &Fields<'_>) -> Decoded<Service> {
    let method = |one: &Fields<'_>| {
        let ends = [(2, 5), (3, 6)].map(|(name, stream)| (one.text(name), one.number(stream) == 1));
        Ok(Method {
            name: one.text(1),
            ends,
            options: Options::new(),
        })
    };
    Ok(Service {
        name: from.text(1),
        methods: from.each(2, method)?,
        options: Options::new(),
    })
}

fn encode_service(out: &mut Writer, service: &Service) {
    out.bytes(1, &service.name);
    for method in &service.methods {
        let [(request, takes_stream), (response, gives_stream)] = &method.ends;
        out.nested(2, |out| {
            out.bytes(1, &method.name)
                .bytes(2, request)
                .bytes(3, response);
            out.number(5, (*takes_stream).into())
                .number(6, (*gives_stream).into());
        });
    }
}

/// A range of a message ends one beyond its last number, and one of an enum does not.
fn encode_ranges(out: &mut Writer, field: u32, ranges: &Ranges, beyond: i64) {
    for (first, last) in ranges {
        out.nested(field, |out| {
            _ = out
                .number(1, first.cast_unsigned())
                .number(2, (last + beyond).cast_unsigned())
        });
    }
}

fn encode_options(out: &mut Writer, field: u32, options: &Options, standard: Standard) {
    let mut inner = Writer::default();
    for (number, name, words) in standard {
        let Some((_, value)) = options.iter().find(|(own, _)| own == name) else {
            continue;
        };
        if words.is_empty() {
            inner.bytes(*number, unquote(value));
        } else if let Some(index) = words.iter().position(|word| word == value) {
            inner.number(*number, index as u64);
        }
    }
    if !inner.0.is_empty() {
        out.bytes(field, inner.0);
    }
}

impl<'a> Fields<'a> {
    fn read(mut bytes: &'a [u8]) -> Decoded<Self> {
        let fields = std::iter::from_fn(|| (!bytes.is_empty()).then(|| take_field(&mut bytes)));
        fields.collect::<Decoded<_>>().map(Self)
    }

    fn numbers(&self, field: u32) -> impl Iterator<Item = u64> {
        self.0.iter().filter_map(move |one| match one {
            (own, Wire::Varint(number)) if *own == field => Some(*number),
            _ => None,
        })
    }

    fn number(&self, field: u32) -> u64 {
        self.numbers(field).last().unwrap_or(0)
    }

    fn bytes(&self, field: u32) -> impl Iterator<Item = &'a [u8]> {
        self.0.iter().filter_map(move |one| match one {
            (own, Wire::Bytes(bytes)) if *own == field => Some(*bytes),
            _ => None,
        })
    }

    fn texts(&self, field: u32) -> impl Iterator<Item = String> {
        self.bytes(field)
            .map(|bytes| String::from_utf8_lossy(bytes).into_owned())
    }

    fn text(&self, field: u32) -> String {
        self.texts(field).last().unwrap_or_default()
    }

    fn each<T>(&self, field: u32, decode: impl Fn(&Self) -> Decoded<T>) -> Decoded<Vec<T>> {
        self.bytes(field)
            .map(|bytes| decode(&Self::read(bytes)?))
            .collect()
    }

    fn ranges(&self, field: u32, beyond: i64) -> Decoded<Ranges> {
        self.each(field, |one| {
            Ok((
                one.number(1).cast_signed(),
                one.number(2).cast_signed().saturating_sub(beyond),
            ))
        })
    }

    fn options(&self, field: u32, standard: Standard) -> Decoded<Options> {
        let from = Self::read(self.bytes(field).last().unwrap_or_default())?;
        let known = standard.iter().filter_map(|(number, name, words)| {
            let value = match words {
                [] => quote(&from.texts(*number).last()?),
                words => {
                    (*words.get(usize::try_from(from.numbers(*number).last()?).ok()?)?).to_owned()
                }
            };
            Some(((*name).to_owned(), value))
        });
        Ok(known.collect())
    }
}
