//! Configuration files.
//!
//! Owns: the promises of the configuration parser about arbitrary text.
//! Never: reads a file or the environment.
//! Invariants: a text is refused with a descriptive error, or every key has a value of its type
//! afterwards.
//! Source: docs/design/interface.md#conventions.

use crate::config::{KEYS, Origin, Settings, discovery};

/// Parses the text as a file, then its lines as variables of the environment, and reads it as each source of an address.
///
/// # Panics
/// If an invariant of the parser is violated.
pub fn run(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else {
        return;
    };
    let found = discovery::plain_address(text).or(discovery::frontend_address(text));
    assert!(found.is_none_or(|ip| !ip.is_unspecified() && !ip.is_loopback()));
    assert!(discovery::pod_name(text, [10, 0, 0, 7].into()).is_none_or(str::is_ascii));
    every_key_reads(&Settings::salvage(text));
    let mut settings = Settings::defaults();
    match settings.read_text(text, "fuzz.toml") {
        Ok(()) => every_key_reads(&settings),
        Err(failure) => assert!(!failure.to_string().is_empty(), "an error says what"),
    }
    let mut settings = Settings::defaults();
    let lines = text.lines().filter_map(|line| line.split_once('='));
    let variables = lines.map(|(name, value)| (format!("RAPIDMQ_{name}").into(), value.into()));
    if settings.read_environment(variables).is_ok() {
        every_key_reads(&settings);
    }
}

fn every_key_reads(settings: &Settings) {
    for key in KEYS {
        let value = settings.text(key.name);
        let is_default = value == key.default;
        assert!(
            is_default || key.kind.check(value).is_ok(),
            "{} = {value}",
            key.name
        );
        assert!(
            settings.origin(key.name) <= Origin::Flag,
            "it came from somewhere"
        );
    }
}
