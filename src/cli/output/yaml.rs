//! Data as YAML.
//!
//! Owns: the block form, for people who read it.
//! Never: leaves a string unquoted that YAML would read as another type.
//! Invariants: the output parses back to the same data.
//! Source: YAML 1.2.2, of which JSON is a part: whatever is not plain is written as JSON.

use serde_json::Value;

/// A whole document.
pub(super) fn yaml(value: &Value) -> String {
    let mut text = String::new();
    write(&mut text, value, 0);
    if !text.ends_with('\n') {
        text.push('\n');
    }
    text
}

/// Lists and maps take lines of their own, everything else the rest of this one.
fn write(text: &mut String, value: &Value, depth: usize) {
    let indent = "  ".repeat(depth);
    match value {
        Value::Array(items) if !items.is_empty() => {
            for item in items {
                text.push_str(&format!("{indent}- "));
                let mut part = String::new();
                write(&mut part, item, depth + 1);
                text.push_str(part.trim_start());
                end_line(text);
            }
        }
        Value::Object(fields) if !fields.is_empty() => {
            for (name, field) in fields {
                text.push_str(&format!("{indent}{}:", scalar(&Value::from(name.as_str()))));
                let is_block = matches!(field, Value::Array(all) if !all.is_empty())
                    || matches!(field, Value::Object(all) if !all.is_empty());
                text.push(if is_block { '\n' } else { ' ' });
                write(text, field, depth + 1);
                end_line(text);
            }
        }
        value => text.push_str(&scalar(value)),
    }
}

fn end_line(text: &mut String) {
    if !text.ends_with('\n') {
        text.push('\n');
    }
}

fn scalar(value: &Value) -> String {
    match value {
        Value::String(text) if is_plain(text) => text.clone(),
        value => value.to_string(),
    }
}

/// Words that some YAML version does not read as strings.
const TAKEN: [&str; 9] = ["true", "false", "null", "yes", "no", "on", "off", "y", "n"];

fn is_plain(text: &str) -> bool {
    let begins = text.starts_with(|letter: char| letter.is_ascii_alphabetic());
    let fits = |letter: char| letter.is_ascii_alphanumeric() || "._-/ ".contains(letter);
    begins
        && text.chars().all(fits)
        && !text.ends_with(' ')
        && !TAKEN.contains(&text.to_lowercase().as_str())
}

#[cfg(test)]
mod tests;
