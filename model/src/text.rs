//! Text as editors and shells save it.
//!
//! Owns: the byte order mark.
//! Never: applies to keys or values of records; those stay as they are.
//! Invariants: none.
//! Source: RFC 8259 section 8.1.

/// `text` without the UTF-8 byte order mark that Windows tools put in front.
#[must_use]
pub fn without_bom(text: &[u8]) -> &[u8] {
    text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text)
}
