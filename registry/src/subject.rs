//! Names of subjects, and their contexts.
//!
//! Owns: the form `:.CONTEXT:NAME`, and the topic whose rights govern a subject.
//! Never: looks at the registry.
//! Invariants: a subject of the default context has no prefix, so each subject has one spelling.
//! Source: docs/schemas.md#contexts, docs/schemas.md#rights.

use crate::fault::{Fault, INVALID_SUBJECT};
use crate::limits::NAME_BYTES_MAX;

/// The default context.
pub(crate) const DEFAULT: &str = ".";

/// The context of a subject, and its name there.
pub(crate) fn split(subject: &str) -> (&str, &str) {
    match subject
        .strip_prefix(':')
        .filter(|rest| rest.starts_with('.'))
    {
        Some(rest) => rest.split_once(':').unwrap_or((rest, "")),
        None => (DEFAULT, subject),
    }
}

pub(crate) fn context(subject: &str) -> &str {
    split(subject).0
}

/// The full name of a subject. A name without a context of its own is in `context`.
pub(crate) fn qualify(context: &str, name: &str) -> String {
    let (context, name) = if name.starts_with(":.") {
        split(name)
    } else {
        (context, name)
    };
    match context {
        DEFAULT => name.to_owned(),
        context => format!(":{context}:{name}"),
    }
}

/// The topic whose rights govern a subject.
pub(crate) fn topic(subject: &str) -> &str {
    let name = split(subject).1;
    let topic = name
        .strip_suffix("-value")
        .or_else(|| name.strip_suffix("-key"));
    topic.unwrap_or(name)
}

/// Refuses a name that cannot be stored.
pub(crate) fn check(subject: &str) -> Result<(), Fault> {
    let name = split(subject).1;
    let is_reserved =
        matches!(name, "__GLOBAL" | "__EMPTY") || name.starts_with(":.") || name.starts_with(":*:");
    if subject.len() > NAME_BYTES_MAX || is_reserved || subject.contains(char::is_control) {
        let message = format!(
            "Invalid subject: use at most {NAME_BYTES_MAX} bytes, one context, no control characters and no reserved name"
        );
        return Err(Fault::new(INVALID_SUBJECT, message));
    }
    Ok(())
}
