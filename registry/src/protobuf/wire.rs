//! Protobuf's wire format.
//!
//! Owns: reading and writing one field.
//! Never: reads a group.
//! Invariants: reading a field takes at least one byte, and allocates nothing.
//! Source: Protobuf's "Encoding" guide; docs/design/schemas.md#programs.

use api::schema::Flaw;

use crate::language::{take_bytes, take_varint};

/// The value of a field.
#[derive(Clone, Copy, Debug)]
pub(super) enum Wire<'a> {
    Varint(u64),
    /// Four or eight bytes.
    Fixed(usize),
    Bytes(&'a [u8]),
}

/// A message that is being written.
#[derive(Default)]
pub(super) struct Writer(pub(super) Vec<u8>);

pub(super) fn take_field<'a>(rest: &mut &'a [u8]) -> Result<(u32, Wire<'a>), Flaw<'static>> {
    let tag = u32::try_from(take_varint(rest)?)
        .ok()
        .filter(|tag| *tag >= 8);
    let tag = tag.ok_or(Flaw::new("a field number is out of range"))?;
    let wire = match tag & 7 {
        0 => Wire::Varint(take_varint(rest)?),
        1 => Wire::Fixed(take_bytes(rest, 8)?.len()),
        5 => Wire::Fixed(take_bytes(rest, 4)?.len()),
        2 => {
            let size = take_varint(rest)?;
            Wire::Bytes(take_bytes(rest, size)?)
        }
        _ => return Err(Flaw::new("a field has an unknown wire type")),
    };
    Ok((tag >> 3, wire))
}

impl Writer {
    pub(super) fn number(&mut self, field: u32, value: u64) -> &mut Self {
        self.varint(u64::from(field) << 3);
        self.varint(value);
        self
    }

    pub(super) fn bytes(&mut self, field: u32, bytes: impl AsRef<[u8]>) -> &mut Self {
        self.varint(u64::from(field) << 3 | 2);
        self.varint(bytes.as_ref().len() as u64);
        self.0.extend(bytes.as_ref());
        self
    }

    pub(super) fn nested(&mut self, field: u32, write: impl FnOnce(&mut Self)) -> &mut Self {
        let mut inner = Self::default();
        write(&mut inner);
        self.bytes(field, inner.0)
    }

    fn varint(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.0.push(value.to_le_bytes()[0] | 0x80);
            value >>= 7;
        }
        self.0.push(value.to_le_bytes()[0]);
    }
}
