//! Lossy decoding of strings.
//!
//! Owns: the replacement of invalid UTF-8, which matches Java's and therefore Kafka's.
//! Never: refuses bytes; copies valid text.
//! Invariants: the text is at most three times as long as the bytes.
//! Source: Unicode 16.0 section 3.9 ("maximal subpart"); OpenJDK `java.lang.String`.

use std::borrow::Cow;

/// Decodes the text. Invalid UTF-8 yields as many U+FFFD as in Java.
#[inline]
pub(crate) fn read(bytes: &[u8]) -> Cow<'_, str> {
    match std::str::from_utf8(bytes) {
        Ok(text) => Cow::Borrowed(text),
        Err(_) => Cow::Owned(replaced(bytes)),
    }
}

#[cold]
fn replaced(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len().saturating_add(8));
    let mut rest = bytes;
    while let Some(chunk) = rest.utf8_chunks().next() {
        text.push_str(chunk.valid());
        let wrong = rest.get(chunk.valid().len()..).unwrap_or_default();
        if wrong.is_empty() {
            break;
        }
        text.push(char::REPLACEMENT_CHARACTER);
        let skipped = surrogate(wrong).unwrap_or(chunk.invalid().len());
        rest = wrong.get(skipped..).unwrap_or_default();
    }
    text
}

/// Bytes of an encoded surrogate at the front: one character for Java, one for every byte by Unicode's advice.
fn surrogate(bytes: &[u8]) -> Option<usize> {
    match bytes {
        [0xed, 0xa0..=0xbf, 0x80..=0xbf, ..] => Some(3),
        [0xed, 0xa0..=0xbf, ..] => Some(2),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
