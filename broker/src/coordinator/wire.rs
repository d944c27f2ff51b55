//! Fields of the records that Kafka's coordinators write, in both of their forms.
//!
//! Owns: writing and reading texts, bytes, counts and tagged fields; decode errors.
//! Never: knows a record.
//! Invariants: decoding never panics or allocates more than the input size; every text fits a
//! 16-bit length.
//! Source: docs/format.md#committed-offsets; KIP-482 (the flexible form).

use bytes::{BufMut, Bytes, BytesMut};

/// Maximum bytes of a string with a 16-bit length.
pub const TEXT_BYTES_MAX: usize = i16::MAX as usize;

/// Tagged fields of one structure; Kafka never writes more.
const TAGS_MAX: u32 = 64;

/// Why a record could not be understood.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// A version from the future, or of another protocol.
    #[error("unknown record version {0}")]
    UnknownVersion(i16),
    /// The bytes do not follow the schema.
    #[error("malformed record")]
    Malformed,
}

/// A text with a 16-bit length in front.
pub fn put_text(out: &mut BytesMut, text: &str) {
    let length = i16::try_from(text.len()).unwrap_or(-1);
    assert!(
        length >= 0,
        "texts are bounded where they enter: {} bytes",
        text.len()
    );
    out.put_i16(length);
    out.put_slice(text.as_bytes());
}

/// Writes a compact string: its length plus one as a varint, then the bytes.
pub fn put_compact_text(out: &mut BytesMut, text: &str) {
    let length = u32::try_from(text.len()).unwrap_or(u32::MAX);
    assert!(
        text.len() <= TEXT_BYTES_MAX,
        "texts are bounded where they enter: {length} bytes"
    );
    put_varint(out, length + 1);
    out.put_slice(text.as_bytes());
}

/// Seven bits per byte, the lowest first.
pub fn put_varint(out: &mut BytesMut, mut value: u32) {
    loop {
        let [low, ..] = (value & 0x7f).to_le_bytes();
        value >>= 7;
        if value == 0 {
            return out.put_u8(low);
        }
        out.put_u8(low | 0x80);
    }
}

/// As [`put_text`], or null.
pub fn put_optional_text(out: &mut BytesMut, text: Option<&str>) {
    match text {
        Some(text) => put_text(out, text),
        None => out.put_i16(-1),
    }
}

/// Bytes with a 32-bit length in front.
pub fn put_bytes(out: &mut BytesMut, bytes: &[u8]) {
    put_length(out, bytes.len());
    out.put_slice(bytes);
}

/// A 32-bit length.
pub fn put_length(out: &mut BytesMut, length: usize) {
    let length = i32::try_from(length).unwrap_or(-1);
    assert!(
        length >= 0,
        "what coordinators keep is bounded far below 2 GiB"
    );
    out.put_i32(length);
}

/// How lengths are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    /// Fixed-width lengths.
    Classic,
    /// Variable-width lengths plus one, tagged fields after every structure.
    Flexible,
}

/// Takes fields off the front; `None` means malformed.
pub struct Reader<'a> {
    rest: &'a [u8],
    form: Form,
}

impl<'a> Reader<'a> {
    /// A reader of bytes in the classic form.
    pub const fn new(bytes: &'a [u8]) -> Self {
        Self {
            rest: bytes,
            form: Form::Classic,
        }
    }

    /// A reader in the flexible form, for the contents of a tagged field.
    pub const fn flexible(bytes: &'a [u8]) -> Self {
        Self {
            rest: bytes,
            form: Form::Flexible,
        }
    }

    /// A reader for a value, and the value's version. `flexible` is the highest supported version
    /// and the first flexible one.
    ///
    /// # Errors
    /// The version is missing or unsupported.
    pub fn of_value(bytes: &'a [u8], flexible: i16) -> Result<(Self, i16), RecordError> {
        let mut reader = Self::new(bytes);
        let version = reader.i16().ok_or(RecordError::Malformed)?;
        if !(0..=flexible).contains(&version) {
            return Err(RecordError::UnknownVersion(version));
        }
        if version == flexible {
            reader.form = Form::Flexible;
        }
        Ok((reader, version))
    }

    /// A number.
    pub fn i16(&mut self) -> Option<i16> {
        let (head, rest) = self.rest.split_first_chunk()?;
        self.rest = rest;
        Some(i16::from_be_bytes(*head))
    }

    /// A number.
    pub fn i32(&mut self) -> Option<i32> {
        let (head, rest) = self.rest.split_first_chunk()?;
        self.rest = rest;
        Some(i32::from_be_bytes(*head))
    }

    /// A number.
    pub fn i64(&mut self) -> Option<i64> {
        let (head, rest) = self.rest.split_first_chunk()?;
        self.rest = rest;
        Some(i64::from_be_bytes(*head))
    }

    /// A time that is not negative, ms.
    pub fn millis(&mut self) -> Option<u32> {
        u32::try_from(self.i32()?).ok()
    }

    /// At most five bytes, seven bits each.
    pub fn varint(&mut self) -> Option<u32> {
        let mut value = 0_u64;
        for shift in [0, 7, 14, 21, 28] {
            let (byte, rest) = self.rest.split_first()?;
            self.rest = rest;
            value |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return u32::try_from(value).ok();
            }
        }
        None
    }

    /// Reads a fixed number of bytes.
    pub fn take_bytes(&mut self, length: usize) -> Option<&'a [u8]> {
        let (head, rest) = self.rest.split_at_checked(length)?;
        self.rest = rest;
        Some(head)
    }

    /// Elements of an array. Every element takes bytes, so a false count ends with the input.
    pub fn count(&mut self) -> Option<usize> {
        match self.form {
            Form::Classic => usize::try_from(self.i32()?).ok(),
            Form::Flexible => usize::try_from(self.varint()?.checked_sub(1)?).ok(),
        }
    }

    /// As [`Self::count`]; a list that is null has no elements.
    pub fn optional_count(&mut self) -> Option<usize> {
        let length = match self.form {
            Form::Classic => i64::from(self.i32()?),
            Form::Flexible => i64::from(self.varint()?) - 1,
        };
        usize::try_from(length.max(0)).ok()
    }

    /// Outer `None`: malformed. Inner `None`: null.
    pub fn optional_text(&mut self) -> Option<Option<String>> {
        let length = match self.form {
            Form::Classic => i64::from(self.i16()?),
            Form::Flexible => i64::from(self.varint()?) - 1,
        };
        if length == -1 {
            return Some(None);
        }
        let length = usize::try_from(length)
            .ok()
            .filter(|length| *length <= TEXT_BYTES_MAX)?;
        let text = std::str::from_utf8(self.take_bytes(length)?).ok()?;
        Some(Some(text.to_owned()))
    }

    /// A text that is not null.
    pub fn text(&mut self) -> Option<String> {
        self.optional_text()?
    }

    /// Copied, so that a small group does not keep a whole batch alive.
    pub fn bytes(&mut self) -> Option<Bytes> {
        let length = match self.form {
            Form::Classic => usize::try_from(self.i32()?).ok()?,
            Form::Flexible => usize::try_from(self.varint()?.checked_sub(1)?).ok()?,
        };
        Some(Bytes::copy_from_slice(self.take_bytes(length)?))
    }

    /// Tagged fields, which only values in the flexible form have.
    pub fn tags(&mut self, mut field: impl FnMut(u32, &'a [u8])) -> Option<()> {
        if self.form == Form::Classic {
            return Some(());
        }
        let count = self.varint().filter(|count| *count <= TAGS_MAX)?;
        for _ in 0..count {
            let tag = self.varint()?;
            let length = usize::try_from(self.varint()?).ok()?;
            field(tag, self.take_bytes(length)?);
        }
        Some(())
    }
}
