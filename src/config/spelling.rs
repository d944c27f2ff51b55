//! The nearest right spelling of a word or a quantity.
//!
//! Owns: edit distance; the units that other programs use, and ours for them.
//! Never: accepts a wrong spelling; it only suggests.
//! Invariants: a suggested quantity lies in the range that was given.
//! Source: docs/init.md#bad-values.

#[cfg(test)]
mod tests;

/// A unit: its name, its factor, and the lower-case spellings that suggest it.
pub(super) type Unit = (&'static str, u64, &'static [&'static str]);

/// Units of a size, in bytes; the smallest first.
pub(super) const BYTES: &[Unit] = &[
    ("B", 1, &["b", "byte", "bytes"]),
    ("KiB", 1 << 10, &["k", "kb", "ki", "kib"]),
    ("MiB", 1 << 20, &["m", "mb", "mi", "mib"]),
    ("GiB", 1 << 30, &["g", "gb", "gi", "gib"]),
];

/// Units of a duration, in milliseconds; the smallest first.
pub(super) const TIME: &[Unit] = &[
    ("ms", 1, &["ms", "msec", "millis", "milliseconds"]),
    ("s", 1_000, &["s", "sec", "secs", "second", "seconds"]),
    ("m", 60_000, &["m", "min", "mins", "minute", "minutes"]),
    ("h", 3_600_000, &["h", "hr", "hrs", "hour", "hours"]),
    ("d", 86_400_000, &["d", "day", "days"]),
];

/// The word that `text` most likely means: at most half of its letters differ, or `text` is its beginning.
pub(crate) fn nearest_word<'a>(text: &str, words: &[&'a str]) -> Option<&'a str> {
    let text = text.to_ascii_lowercase();
    let near = words.iter().filter_map(|word| {
        let lower = word.to_ascii_lowercase();
        let distance = distance(&lower, &text);
        let is_beginning = text.len() >= 3 && lower.starts_with(&text);
        (is_beginning || distance * 2 <= word.len()).then_some((*word, distance))
    });
    near.min_by_key(|(_, distance)| *distance)
        .map(|(word, _)| word)
}

/// The switch that `text` means.
pub(crate) fn nearest_switch(text: &str) -> Option<&'static str> {
    match text.to_ascii_lowercase().as_str() {
        "1" | "y" | "yes" | "on" | "enable" | "enabled" => Some("true"),
        "0" | "n" | "no" | "off" | "none" | "disable" | "disabled" => Some("false"),
        _ => nearest_word(text, &["true", "false"]),
    }
}

/// The valid quantity nearest to `text`: `1.5 GB` gives `1536MiB`.
pub(super) fn nearest_quantity(
    text: &str,
    units: &[Unit],
    (low, high): (u64, u64),
) -> Option<String> {
    let text = text.to_ascii_lowercase().replace([' ', '_'], "");
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let factor = match text.strip_prefix(digits)? {
        "" => 1,
        unit => {
            units
                .iter()
                .find(|(.., spellings)| spellings.contains(&unit))?
                .1
        }
    };
    // In Kafka -1 means "no limit", so the lower bound would be bad advice.
    let amount = digits.parse::<f64>().ok().filter(|amount| *amount >= 0.0)?;
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the cast saturates"
    )]
    let value = (amount * factor as f64).round() as u64;
    Some(with_unit(value.clamp(low, high), units))
}

/// `value` in the largest unit that divides it.
pub(super) fn with_unit(value: u64, units: &[Unit]) -> String {
    let unit = units
        .iter()
        .rfind(|(_, factor, _)| value > 0 && value.is_multiple_of(*factor));
    unit.map_or_else(
        || value.to_string(),
        |(name, factor, _)| format!("{}{name}", value / factor),
    )
}

/// Levenshtein distance, for suggestions.
pub(super) fn distance(left: &str, right: &str) -> usize {
    let right: Vec<char> = right.chars().collect();
    let mut row: Vec<usize> = (0..=right.len()).collect();
    for (i, a) in left.chars().enumerate() {
        let mut diagonal = i;
        let mut last = i + 1;
        for (cell, b) in row.iter_mut().skip(1).zip(&right) {
            let next = (diagonal + usize::from(a != *b))
                .min(last + 1)
                .min(*cell + 1);
            diagonal = *cell;
            last = next;
            *cell = next;
        }
        if let Some(first) = row.first_mut() {
            *first = i + 1;
        }
    }
    row.last().copied().unwrap_or(0)
}
