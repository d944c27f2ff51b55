//! Whether one Protobuf schema can read the data of another.
//!
//! Owns: the rules for messages, field numbers, wire types and oneofs.
//! Never: follows a field into its message; messages are paired by name, so nothing recurses.
//! Invariants: names of fields and values of enums do not matter, because they are not on the wire.
//! Source: Protobuf's guide "Updating A Message Type"; docs/design/schemas.md#compatibility.

use std::collections::{BTreeMap, BTreeSet};

use super::file::Label;
use super::{Kind, Protobuf, Shape, Slot};
use crate::language::Comparison;

type Finding = Option<(&'static str, String)>;

impl Protobuf {
    pub(crate) fn compare(&self, writer: &Self, comparison: &mut Comparison) {
        if self.package != writer.package {
            let what = format!(
                "the writer's package is `{}` and the reader's `{}`",
                writer.package, self.package
            );
            return comparison.report("PACKAGE_CHANGED", "/", what);
        }
        comparison.spend(self.shapes.len() + writer.shapes.len());
        let own = BTreeMap::from_iter(self.shapes.iter().map(|shape| (&shape.name, shape)));
        for written in writer.shapes.iter().filter(|shape| !shape.is_entry) {
            match own.get(&written.name) {
                Some(reads) => self.compare_shapes(writer, (reads, written), comparison),
                None if written.is_own => comparison.report(
                    "MESSAGE_REMOVED",
                    &written.name,
                    "the reader lacks this message",
                ),
                None => {}
            }
        }
    }

    fn compare_shapes(
        &self,
        writer: &Self,
        (reads, written): (&Shape, &Shape),
        comparison: &mut Comparison,
    ) {
        if !comparison.spend(reads.slots.len() + written.slots.len()) {
            return;
        }
        let mut report = |slot: &Slot, rule, what: &str| {
            let path = format!("{}.{} = {}", reads.name, slot.name, slot.number);
            comparison.report(rule, &path, what);
        };
        let is_read = |slot: &&Slot| reads.slot(slot.number).is_some();
        let kept = BTreeSet::from_iter(written.slots.iter().filter(is_read).map(|slot| slot.oneof));
        for slot in written.slots.iter().filter(|slot| !is_read(slot)) {
            if slot.label == Label::Required {
                report(slot, "REQUIRED_FIELD_REMOVED", "the reader lacks it");
            } else if slot.oneof.is_some() && kept.contains(&slot.oneof) {
                report(slot, "ONEOF_FIELD_REMOVED", "the reader would miss it");
            }
        }
        // For each oneof of the reader, the writer's oneof that its last old field was in.
        let mut origins = BTreeMap::new();
        for slot in &reads.slots {
            let other = written.slot(slot.number);
            if slot.label == Label::Required
                && other.is_none_or(|other| other.label != Label::Required)
            {
                report(slot, "REQUIRED_FIELD_ADDED", "the writer may leave it out");
            }
            let Some(other) = other else { continue };
            if let Some((rule, what)) = self.compare_slots(writer, (slot, other)) {
                report(slot, rule, &what);
            }
            let rule = match (
                slot.oneof
                    .and_then(|oneof| origins.insert(oneof, other.oneof)),
                other.oneof,
            ) {
                (Some(None), None) => "MULTIPLE_FIELDS_MOVED_TO_ONEOF",
                (Some(before), now) if before != now => "FIELD_MOVED_TO_EXISTING_ONEOF",
                _ => continue,
            };
            report(slot, rule, "the writer may set several fields of the oneof");
        }
    }

    fn compare_slots(&self, writer: &Self, (reads, written): (&Slot, &Slot)) -> Finding {
        if let (Kind::Message(own), Kind::Message(other)) = (reads.kind, written.kind)
            && let (own, other) = (&self.shapes[own], &writer.shapes[other])
            && (own.is_entry || other.is_entry)
        {
            // The entry of a map is named after its field, so only its parts count.
            let mut parts = [1, 2]
                .into_iter()
                .filter_map(|number| own.slot(number).zip(other.slot(number)));
            return parts
                .find_map(|(own, other)| self.compare_kinds(writer, (own.kind, other.kind)));
        }
        let is_packable = !matches!(encoding(reads.kind), "bytes" | "message");
        let has_moved =
            is_packable && (reads.label == Label::Repeated) != (written.label == Label::Repeated);
        let label = || {
            has_moved.then(|| {
                (
                    "FIELD_NUMERIC_LABEL_CHANGED",
                    "only one side repeats this numeric field".to_owned(),
                )
            })
        };
        self.compare_kinds(writer, (reads.kind, written.kind))
            .or_else(label)
    }

    fn compare_kinds(&self, writer: &Self, (reads, written): (Kind, Kind)) -> Finding {
        let (own, other) = (self.name_of(reads), writer.name_of(written));
        let rule = match (reads, written) {
            (Kind::Message(_), Kind::Message(_)) if own != other => "FIELD_NAMED_TYPE_CHANGED",
            _ if encoding(reads) == encoding(written) => return None,
            (Kind::Scalar(_), Kind::Scalar(_)) => "FIELD_SCALAR_KIND_CHANGED",
            _ => "FIELD_KIND_CHANGED",
        };
        Some((rule, format!("{other} cannot be read as {own}")))
    }

    fn name_of(&self, kind: Kind) -> &str {
        match kind {
            Kind::Scalar(name) => name,
            Kind::Enum => "an enum",
            Kind::Message(shape) => &self.shapes[shape].name,
        }
    }
}

/// Types with the same encoding read each other's values.
fn encoding(kind: Kind) -> &'static str {
    match kind {
        Kind::Message(_) => "message",
        Kind::Enum | Kind::Scalar("int32" | "uint32" | "int64" | "uint64" | "bool") => "varint",
        Kind::Scalar("sint32" | "sint64") => "zigzag",
        Kind::Scalar("string" | "bytes") => "bytes",
        Kind::Scalar(name) => name.trim_start_matches('s'),
    }
}
