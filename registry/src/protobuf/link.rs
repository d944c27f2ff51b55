//! The resolution of type names.
//!
//! Owns: the names that a file and its imports define, the well-known types, and the checks of fields.
//! Never: demands an import that no field needs; many only serve options.
//! Invariants: after linking, every type name in a file is a scalar or begins with a dot.
//! Source: the language specifications of proto2 and proto3; docs/design/schemas.md#languages.

use std::collections::{BTreeMap, BTreeSet};

use super::file::{Enum, Field, File, Label, Message, SCALARS, entry_name, scoped};
use super::{Kind, Shape, Slot};
use crate::limits::NAME_BYTES_MAX;

/// Types that need no reference: the start of their import paths, their package, the messages and the enums. Their fields count
/// as unknown ones.
const WELL_KNOWN: [(&str, &str, &str, &str); 4] = [
    (
        "google/protobuf/",
        "google.protobuf",
        "Any Api BoolValue BytesValue DescriptorProto DoubleValue Duration Empty Enum EnumOptions EnumValue EnumValueOptions Field \
         FieldDescriptorProto FieldMask FieldOptions FileDescriptorProto FileDescriptorSet FileOptions FloatValue Int32Value Int64Value \
         ListValue MessageOptions Method MethodOptions Mixin OneofOptions Option ServiceOptions SourceContext StringValue Struct \
         Timestamp Type UInt32Value UInt64Value Value",
        "NullValue Syntax",
    ),
    (
        "google/type/",
        "google.type",
        "Color Date DateTime Decimal Expr Fraction Interval LatLng LocalizedText Money PhoneNumber PostalAddress Quaternion TimeOfDay TimeZone",
        "CalendarPeriod DayOfWeek Month",
    ),
    ("confluent/", "confluent", "Meta", ""),
    ("confluent/", "confluent.type", "Decimal Variant", ""),
];

#[derive(Default)]
struct Linker {
    shapes: Vec<Shape>,
    names: BTreeMap<String, Kind>,
    /// The names that the present file defines.
    own: BTreeSet<String>,
}

/// Gives all message types, and the outermost ones of `file`. Each import follows those that it needs.
pub(super) fn link(
    file: &mut File,
    imports: &mut [File],
) -> Result<(Vec<Shape>, Vec<usize>), String> {
    let mut linker = Linker::default();
    for (path, package, messages, enums) in WELL_KNOWN {
        let mut paths = imports.iter().chain([&*file]).flat_map(|one| &one.imports);
        if paths.any(|(own, _)| own.starts_with(path)) {
            for name in messages.split_whitespace() {
                linker.add_shape(scoped(package, name))?;
            }
            linker.names.extend(
                enums
                    .split_whitespace()
                    .map(|name| (scoped(package, name), Kind::Enum)),
            );
        }
    }
    for import in imports {
        linker.file(import)?;
    }
    let first = linker.shapes.len();
    let top = linker.file(file)?;
    linker
        .shapes
        .iter_mut()
        .skip(first)
        .for_each(|shape| shape.is_own = true);
    Ok((linker.shapes, top))
}

impl Linker {
    fn file(&mut self, file: &mut File) -> Result<Vec<usize>, String> {
        self.own.clear();
        let top = self.declare(&file.package, &file.messages, &file.enums)?;
        for (message, shape) in file.messages.iter_mut().zip(&top) {
            self.message(message, *shape)?;
        }
        self.extensions(&file.package, &mut file.extensions)?;
        for method in file
            .services
            .iter_mut()
            .flat_map(|service| &mut service.methods)
        {
            for (name, _) in &mut method.ends {
                self.resolve(&file.package, name)?;
            }
        }
        if file.is_proto3
            && self
                .shapes
                .iter()
                .skip(top.first().map_or(usize::MAX, |first| *first))
                .any(|shape| shape.required > 0)
        {
            return Err("proto3 has no required fields".to_owned());
        }
        Ok(top)
    }

    fn declare(
        &mut self,
        scope: &str,
        messages: &[Message],
        enums: &[Enum],
    ) -> Result<Vec<usize>, String> {
        for all in enums {
            self.define(scoped(scope, &all.name), Kind::Enum)?;
        }
        let mut shapes = Vec::new();
        for message in messages {
            let name = scoped(scope, &message.name);
            let shape = self.add_shape(name.clone())?;
            self.shapes[shape].nested = self.declare(&name, &message.messages, &message.enums)?;
            self.shapes[shape].is_entry = message.is_entry();
            shapes.push(shape);
        }
        Ok(shapes)
    }

    fn add_shape(&mut self, name: String) -> Result<usize, String> {
        let shape = self.shapes.len();
        self.define(name.clone(), Kind::Message(shape))?;
        self.shapes.push(Shape {
            name,
            ..Shape::default()
        });
        Ok(shape)
    }

    fn define(&mut self, name: String, kind: Kind) -> Result<(), String> {
        if name.len() >= NAME_BYTES_MAX {
            return Err(format!("a full name has {NAME_BYTES_MAX} bytes or more"));
        }
        if !self.own.insert(name.clone()) {
            return Err(format!("the type `{name}` is defined twice"));
        }
        self.names.insert(name, kind);
        Ok(())
    }

    fn message(&mut self, message: &mut Message, shape: usize) -> Result<(), String> {
        let scope = self.shapes[shape].name.clone();
        check_fields(message).map_err(|why| format!("message {scope}: {why}"))?;
        let mut slots = Vec::new();
        for field in &mut message.fields {
            let (mut kind, mut label) = (self.resolve(&scope, &mut field.kind)?, field.label);
            field.is_enum = kind == Kind::Enum;
            if let Some(mut entry) = field.entry() {
                let index = self.add_shape(scoped(&scope, &entry_name(&field.name)))?;
                self.shapes[index].is_entry = true;
                self.message(&mut entry, index)?;
                (kind, label) = (Kind::Message(index), Label::Repeated);
            }
            let number = u32::try_from(field.number).unwrap_or(0);
            slots.push(Slot {
                number,
                name: field.name.clone(),
                label,
                kind,
                oneof: field.oneof,
                required_before: 0,
            });
        }
        slots.sort_by_key(|slot| slot.number);
        for slot in &mut slots {
            slot.required_before = self.shapes[shape].required;
            self.shapes[shape].required += usize::from(slot.label == Label::Required);
        }
        self.shapes[shape].slots = slots;
        self.extensions(&scope, &mut message.extensions)?;
        let nested = self.shapes[shape].nested.clone();
        message
            .messages
            .iter_mut()
            .zip(nested)
            .try_for_each(|(message, shape)| self.message(message, shape))
    }

    fn extensions(&self, scope: &str, fields: &mut [Field]) -> Result<(), String> {
        for field in fields {
            self.resolve(scope, &mut field.extendee)?;
            field.is_enum = self.resolve(scope, &mut field.kind)? == Kind::Enum;
        }
        Ok(())
    }

    /// Finds a type from the innermost scope outwards, and replaces its name by the full one.
    fn resolve(&self, scope: &str, name: &mut String) -> Result<Kind, String> {
        if let Some((scalar, _)) = SCALARS.iter().find(|(own, _)| own == name) {
            return Ok(Kind::Scalar(scalar));
        }
        let mut scope = if name.starts_with('.') { "" } else { scope };
        loop {
            let full = scoped(scope, name.trim_start_matches('.'));
            if let Some(kind) = self.names.get(&full) {
                *name = format!(".{full}");
                return Ok(*kind);
            }
            if scope.is_empty() {
                return Err(format!(
                    "the type `{name}` is not defined; define it, or import it and add a reference"
                ));
            }
            scope = scope.rsplit_once('.').map_or("", |(outer, _)| outer);
        }
    }
}

fn check_fields(message: &Message) -> Result<(), String> {
    let (mut numbers, mut names) = (
        BTreeSet::new(),
        BTreeSet::from_iter(&message.reserved.names),
    );
    for field in &message.fields {
        if !numbers.insert(field.number) {
            return Err(format!("two fields have the number {}", field.number));
        }
        if !names.insert(&field.name) {
            return Err(format!(
                "the name `{}` is reserved or used twice",
                field.name
            ));
        }
        let is_key = |key: &str| {
            SCALARS.iter().any(|(own, _)| *own == key)
                && !matches!(key, "float" | "double" | "bytes")
        };
        if field.key.as_deref().is_some_and(|key| !is_key(key)) {
            return Err(format!(
                "the keys of the map `{}` must be integers, booleans or strings",
                field.name
            ));
        }
    }
    let mut taken = message.reserved.ranges.iter().filter_map(|(first, last)| {
        numbers
            .range(first..)
            .next()
            .filter(|number| *number <= last)
    });
    taken.next().map_or(Ok(()), |number| {
        Err(format!("the number {number} is reserved"))
    })
}
