//! The check of a Protobuf payload.
//!
//! Owns: the message indexes of Confluent's framing, and the walk.
//! Never: allocates; refuses an unknown field, which every parser skips.
//! Invariants: each byte is read once, or twice in a string.
//! Source: Protobuf's "Encoding" guide; docs/design/schemas.md#programs.

use api::schema::{Flaw, Payload};

use super::file::Label;
use super::wire::{Wire, take_field};
use super::{Kind, Protobuf, Shape, Slot};
use crate::language::{NOT_UTF8, TOO_DEEP, take_varint, take_zigzag};
use crate::limits::DEPTH_MAX;

/// Required fields of one message whose presence is checked: the bits of one number.
const REQUIRED_MAX: usize = 128;

impl Protobuf {
    pub(crate) fn check(&self, payload: Payload<'_>) -> Result<(), Flaw<'_>> {
        let mut bytes = payload.bytes;
        let shape = match payload.header {
            Some(mut header) => self.take_shape(&mut header)?,
            None => self.take_shape(&mut bytes)?,
        };
        self.message(shape, bytes, 0)
    }

    /// Reads the path to a message type. The empty path stands for the first message.
    fn take_shape(&self, rest: &mut &[u8]) -> Result<&Shape, Flaw<'static>> {
        let pick = |among: &[usize], index: i64| {
            let shape = usize::try_from(index)
                .ok()
                .and_then(|index| among.get(index));
            shape.map(|shape| &self.shapes[*shape]).ok_or(Flaw::new(
                "the message index names no message of the schema",
            ))
        };
        let count = take_zigzag(rest)?;
        let mut shape = pick(
            &self.top,
            if count > 0 { take_zigzag(rest)? } else { count },
        )?;
        for _ in 1..count {
            shape = pick(&shape.nested, take_zigzag(rest)?)?;
        }
        Ok(shape)
    }

    fn message<'s>(
        &'s self,
        shape: &'s Shape,
        mut rest: &[u8],
        depth: usize,
    ) -> Result<(), Flaw<'s>> {
        if depth >= DEPTH_MAX {
            return Err(TOO_DEEP);
        }
        let bit = |slot: &Slot| match slot.label == Label::Required
            && slot.required_before < REQUIRED_MAX
        {
            true => 1_u128 << slot.required_before,
            false => 0,
        };
        let mut seen = 0;
        while !rest.is_empty() {
            let (number, wire) = take_field(&mut rest)?;
            if let Some(slot) = shape.slot(number) {
                seen |= bit(slot);
                self.field(slot, wire, depth)
                    .map_err(|flaw| flaw.at(&slot.name))?;
            }
        }
        if seen.count_ones() as usize == shape.required.min(REQUIRED_MAX) {
            return Ok(());
        }
        let missing = shape.slots.iter().find(|slot| bit(slot) & !seen != 0);
        Err(Flaw::new("a required field is missing").at(missing.map_or("", |slot| &slot.name)))
    }

    fn field(&self, slot: &Slot, wire: Wire<'_>, depth: usize) -> Result<(), Flaw<'_>> {
        let width = match (slot.kind, wire) {
            (Kind::Message(shape), Wire::Bytes(bytes)) => {
                return self.message(&self.shapes[shape], bytes, depth + 1);
            }
            (Kind::Scalar("string"), Wire::Bytes(bytes)) => {
                return str::from_utf8(bytes).map(drop).map_err(|_| NOT_UTF8);
            }
            (Kind::Scalar("bytes"), Wire::Bytes(_)) => return Ok(()),
            (Kind::Message(_) | Kind::Scalar("string" | "bytes"), _) => None,
            (Kind::Scalar("float" | "fixed32" | "sfixed32"), _) => Some(4),
            (Kind::Scalar("double" | "fixed64" | "sfixed64"), _) => Some(8),
            (Kind::Scalar(_) | Kind::Enum, _) => Some(0),
        };
        match (width, wire) {
            (Some(0), Wire::Varint(_)) => Ok(()),
            (Some(width), Wire::Fixed(size)) if width == size => Ok(()),
            (Some(0), Wire::Bytes(mut packed)) if slot.label == Label::Repeated => {
                while !packed.is_empty() {
                    take_varint(&mut packed)?;
                }
                Ok(())
            }
            (Some(width), Wire::Bytes(packed))
                if slot.label == Label::Repeated && packed.len().is_multiple_of(width) =>
            {
                Ok(())
            }
            _ => Err(Flaw::new("a field has the wrong wire type")),
        }
    }
}
