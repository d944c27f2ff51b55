//! The fields that errands are made of.
//!
//! Owns: [`Field`], its forms for numbers, texts and collections, and the macros that state a layout once for both directions.
//! Never: knows a command.
//! Invariants: a collection grows only by elements that were read.
//! Source: docs/design/failover.md#errands.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::partition::Records;
use bytes::Bytes;
use model::wire::{DecodeError, Reader, Writer};

use crate::peer::FRAME_BYTES_MAX;

/// Elements of one collection: more than a group has commits.
const ELEMENTS_MAX: usize = 1 << 20;

/// The tag of a variant that has no layout. It never decodes.
pub(super) const NO_LAYOUT: u8 = u8::MAX;

/// A value with a layout.
pub(super) trait Field: Sized {
    fn put(&self, out: &mut Writer);
    fn read(from: &mut Reader<'_>) -> Result<Self, DecodeError>;
}

pub(super) fn illegal(what: &'static str, value: impl Into<u64>) -> DecodeError {
    DecodeError::Illegal {
        what,
        value: value.into(),
    }
}

/// Layouts by two expressions each.
macro_rules! fields {
    ($([$($generics:tt)*] $type:ty: |$value:pat_param, $out:ident| $put:expr, |$from:ident| $read:expr;)+) => {
        $(impl<$($generics)*> Field for $type {
            fn put(&self, $out: &mut Writer) {
                let $value = self;
                $put;
            }
            fn read($from: &mut Reader<'_>) -> Result<Self, DecodeError> {
                $read
            }
        })+
    };
}

/// A struct is its listed fields in order. Fields after a semicolon do not travel.
macro_rules! structs {
    ($($type:ident { $($field:ident),+ $(; $rest:ident: $default:expr)* })+) => {
        $(fields! {
            [] $type: |value, out| { $(value.$field.put(out);)+ },
                |from| Ok(Self { $($field: Field::read(from)?,)+ $($rest: $default,)* });
        })+
    };
}

/// An enum is a tag and the fields of its variant. The arm after the semicolon writes the other variants.
macro_rules! enums {
    ($($type:ident {
        $($tag:literal $variant:ident $(($inner:ident))? $({ $($field:ident),+ })?),+ $(; $other:pat => $instead:expr)?
    })+) => {
        $(fields! {
            [] $type: |value, out| match value {
                $(Self::$variant $(($inner))? $({ $($field),+ })? => {
                    out.u8($tag);
                    $($inner.put(out);)?
                    $($($field.put(out);)+)?
                })+
                $($other => $instead.put(out),)?
            }, |from| match from.u8()? {
                $($tag => {
                    $(let $inner = Field::read(from)?;)?
                    Ok(Self::$variant $(($inner))? $({ $($field: Field::read(from)?),+ })?)
                })+
                tag => Err(illegal(stringify!($type), tag)),
            };
        })+
    };
}

pub(super) use {enums, fields, structs};

fields! {
    [] u8: |value, out| out.u8(*value), |from| from.u8();
    [] u16: |value, out| out.u16(*value), |from| from.u16();
    [] u32: |value, out| out.u32(*value), |from| from.u32();
    [] u64: |value, out| out.u64(*value), |from| from.u64();
    [] i32: |value, out| out.u32(value.cast_unsigned()), |from| from.u32().map(u32::cast_signed);
    [] i64: |value, out| out.i64(*value), |from| from.i64();
    [] usize: |value, out| out.u64(*value as u64), |from| Ok(Self::try_from(from.u64()?).unwrap_or(Self::MAX));
    [] bool: |value, out| out.flag(*value), |from| from.flag();
    [] (): |(), _out| {}, |_from| Ok(());
    [] String: |value, out| out.text(value), |from| from.text(FRAME_BYTES_MAX).map(Self::from);
    [] Arc<str>: |value, out| out.text(value), |from| from.text(FRAME_BYTES_MAX).map(Self::from);
    [] Bytes: |value, out| out.bytes(value), |from| from.bytes(FRAME_BYTES_MAX).map(Self::copy_from_slice);
    [] Records: |all, out| put_all(all.iter(), out), |from| read_all(from);
    [T: Field] Vec<T>: |all, out| put_all(all.iter(), out), |from| read_all(from);
    [T: Field + Ord] BTreeSet<T>: |all, out| put_all(all.iter(), out), |from| read_all(from);
    [K: Field + Ord, V: Field] BTreeMap<K, V>: |all, out| {
        out.count(all.len());
        for (key, value) in all {
            key.put(out);
            value.put(out);
        }
    }, |from| read_all(from);
    [T: Field] Box<T>: |value, out| T::put(value, out), |from| T::read(from).map(Self::new);
    [T: Field] Option<T>: |value, out| match value {
        Some(value) => value.put(out.flag(true)),
        None => false.put(out),
    }, |from| from.flag()?.then(|| T::read(from)).transpose();
    [T: Field, E: Field] Result<T, E>: |value, out| match value {
        Ok(value) => value.put(out.flag(true)),
        Err(error) => error.put(out.flag(false)),
    }, |from| if from.flag()? { T::read(from).map(Ok) } else { E::read(from).map(Err) };
    [A: Field, B: Field] (A, B): |(a, b), out| { a.put(out); b.put(out); }, |from| Ok((A::read(from)?, B::read(from)?));
    [A: Field, B: Field, C: Field] (A, B, C): |(a, b, c), out| { a.put(out); b.put(out); c.put(out); },
        |from| Ok((A::read(from)?, B::read(from)?, C::read(from)?));
}

fn put_all<'a, T: Field + 'a>(all: impl ExactSizeIterator<Item = &'a T>, out: &mut Writer) {
    out.count(all.len());
    let least = out.len() + all.len();
    all.for_each(|one| one.put(out));
    debug_assert!(
        out.len() >= least,
        "every element takes a byte, as the reader assumes"
    );
}

fn read_all<T: Field, All: FromIterator<T>>(from: &mut Reader<'_>) -> Result<All, DecodeError> {
    (0..from.count(1, ELEMENTS_MAX)?)
        .map(|_| T::read(from))
        .collect()
}
