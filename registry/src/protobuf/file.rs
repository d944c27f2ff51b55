//! The declarations of a `.proto` file.
//!
//! Owns: the tree that texts and descriptors share, its normal order, and string literals.
//! Never: resolves a name.
//! Invariants: messages are nested at most [`NESTING_MAX`] deep; the value of an option is its source text.
//! Source: the language specifications of proto2 and proto3; docs/design/schemas.md#languages.

/// Levels of messages in messages, as in `protoc`.
pub(super) const NESTING_MAX: usize = 32;
/// The highest field number.
pub(super) const NUMBER_MAX: i64 = (1 << 29) - 1;

/// The scalar types with their numbers in a descriptor.
pub(super) const SCALARS: [(&str, u64); 15] = [
    ("double", 1),
    ("float", 2),
    ("int64", 3),
    ("uint64", 4),
    ("int32", 5),
    ("fixed64", 6),
    ("fixed32", 7),
    ("bool", 8),
    ("string", 9),
    ("bytes", 12),
    ("uint32", 13),
    ("sfixed32", 15),
    ("sfixed64", 16),
    ("sint32", 17),
    ("sint64", 18),
];

/// Names and values.
pub(super) type Options = Vec<(String, String)>;
/// Both ends belong to a range.
pub(super) type Ranges = Vec<(i64, i64)>;

#[derive(Debug, Default)]
pub(super) struct File {
    pub(super) is_proto3: bool,
    pub(super) package: String,
    /// Each path, with `public `, `weak ` or nothing.
    pub(super) imports: Vec<(String, &'static str)>,
    pub(super) options: Options,
    pub(super) messages: Vec<Message>,
    pub(super) enums: Vec<Enum>,
    pub(super) extensions: Vec<Field>,
    pub(super) services: Vec<Service>,
}

#[derive(Debug, Default)]
pub(super) struct Message {
    pub(super) name: String,
    pub(super) options: Options,
    pub(super) fields: Vec<Field>,
    pub(super) oneofs: Vec<(String, Options)>,
    pub(super) messages: Vec<Self>,
    pub(super) enums: Vec<Enum>,
    pub(super) extensions: Vec<Field>,
    pub(super) extension_ranges: Ranges,
    pub(super) reserved: Reserved,
}

#[derive(Debug, Default)]
pub(super) struct Reserved {
    pub(super) ranges: Ranges,
    pub(super) names: Vec<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Label {
    #[default]
    None,
    Optional,
    Required,
    Repeated,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Field {
    pub(super) name: String,
    pub(super) number: i64,
    pub(super) label: Label,
    /// The type, or that of a map's values.
    pub(super) kind: String,
    /// Set by linking.
    pub(super) is_enum: bool,
    /// The type of a map's keys.
    pub(super) key: Option<String>,
    pub(super) oneof: Option<usize>,
    pub(super) options: Options,
    /// The message that an extension extends.
    pub(super) extendee: String,
}

#[derive(Debug, Default)]
pub(super) struct Enum {
    pub(super) name: String,
    pub(super) options: Options,
    pub(super) values: Vec<(String, i64, Options)>,
    pub(super) reserved: Reserved,
}

#[derive(Debug, Default)]
pub(super) struct Service {
    pub(super) name: String,
    pub(super) options: Options,
    pub(super) methods: Vec<Method>,
}

#[derive(Debug, Default)]
pub(super) struct Method {
    pub(super) name: String,
    /// Request and response: each type, and whether it is a stream.
    pub(super) ends: [(String, bool); 2],
    pub(super) options: Options,
}

impl File {
    /// Sorts everything whose order has no meaning.
    pub(super) fn normalize(&mut self) {
        self.imports.sort();
        self.imports.dedup();
        self.options.sort();
        self.messages.iter_mut().for_each(Message::normalize);
        self.enums.sort_by(|a, b| a.name.cmp(&b.name));
    }
}

impl Message {
    fn normalize(&mut self) {
        self.fold_maps();
        self.options.sort();
        self.fields.sort_by_key(|field| field.number);
        self.fields
            .iter_mut()
            .for_each(|field| field.options.sort());
        self.reserved.ranges.sort_unstable();
        self.reserved.names.sort();
        self.messages.iter_mut().for_each(Self::normalize);
        self.enums.sort_by(|a, b| a.name.cmp(&b.name));
    }

    pub(super) fn is_entry(&self) -> bool {
        self.options
            .iter()
            .any(|(name, value)| name == "map_entry" && value == "true")
    }

    /// Turns entry types into `map` fields. One that precedes another message stays, or that message would get another position.
    pub(super) fn fold_maps(&mut self) {
        let repeated = self
            .fields
            .iter()
            .enumerate()
            .filter(|(_, field)| field.label == Label::Repeated);
        let by_entry = std::collections::BTreeMap::from_iter(
            repeated.map(|(index, field)| (entry_name(&field.name), index)),
        );
        while let Some(entry) = self.messages.last().filter(|last| last.is_entry())
            && let [key, value] = entry.fields.as_slice()
            && let Some(field) = by_entry
                .get(&entry.name)
                .and_then(|index| self.fields.get_mut(*index))
            && field.kind.rsplit('.').next() == Some(&entry.name)
        {
            (field.key, field.kind, field.is_enum) =
                (Some(key.kind.clone()), value.kind.clone(), value.is_enum);
            field.label = Label::None;
            self.messages.pop();
        }
        self.messages.iter_mut().for_each(Self::fold_maps);
    }
}

impl Field {
    /// The entry type of a map field.
    pub(super) fn entry(&self) -> Option<Message> {
        let part = |name: &str, number, kind: &String| Self {
            name: name.to_owned(),
            number,
            kind: kind.clone(),
            ..Self::default()
        };
        let value = Self {
            is_enum: self.is_enum,
            ..part("value", 2, &self.kind)
        };
        Some(Message {
            fields: vec![part("key", 1, self.key.as_ref()?), value],
            name: entry_name(&self.name),
            options: vec![("map_entry".to_owned(), "true".to_owned())],
            ..Message::default()
        })
    }
}

pub(super) fn entry_name(field: &str) -> String {
    camel_case(&format!("_{field}_entry"))
}

/// The name of a field in JSON.
pub(super) fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let mut joined = words.next().unwrap_or_default().to_owned();
    for mut letters in words.map(str::chars) {
        joined.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        joined.extend(letters);
    }
    joined
}

pub(super) fn scoped(scope: &str, name: &str) -> String {
    match scope {
        "" => name.to_owned(),
        scope => format!("{scope}.{name}"),
    }
}

/// A text as a string literal.
pub(super) fn quote(text: &str) -> String {
    let letters = text.chars().map(|letter| match letter {
        '"' | '\\' => format!("\\{letter}"),
        '\t' | '\n' | '\r' => letter.escape_default().to_string(),
        letter if letter.is_ascii_control() => format!("\\{:03o}", u32::from(letter)),
        letter => letter.to_string(),
    });
    format!("\"{}\"", String::from_iter(letters))
}

/// What stands between the quotes of a literal.
pub(super) fn inside(literal: &str) -> &str {
    literal
        .get(1..literal.len().saturating_sub(1))
        .unwrap_or_default()
}

/// The text that a literal stands for.
pub(super) fn unquote(literal: &str) -> String {
    let (mut bytes, mut letters) = (Vec::new(), inside(literal).chars().peekable());
    while let Some(mut letter) = letters.next() {
        if letter == '\\' {
            let is_octal = letters.peek().is_some_and(|next| next.is_digit(8));
            let escape = if is_octal {
                '0'
            } else {
                letters.next().unwrap_or('\\')
            };
            let mut number = |radix, count| {
                let digits = (0..count).map_while(|_| {
                    letters
                        .next_if(|next| next.is_digit(radix))?
                        .to_digit(radix)
                });
                digits.fold(0_u32, |number, digit| number * radix + digit)
            };
            letter = match escape {
                '0' | 'x' => {
                    let byte = if is_octal {
                        number(8, 3)
                    } else {
                        number(16, 2)
                    };
                    bytes.push(byte.to_le_bytes()[0]);
                    continue;
                }
                'u' | 'U' => {
                    char::from_u32(number(16, if escape == 'u' { 4 } else { 8 })).unwrap_or('?')
                }
                other => "abtnvfr"
                    .chars()
                    .zip('\x07'..)
                    .find(|(name, _)| *name == other)
                    .map_or(other, |(_, code)| code),
            };
        }
        bytes.extend(letter.encode_utf8(&mut [0; 4]).as_bytes());
    }
    String::from_utf8_lossy(&bytes).into_owned()
}
