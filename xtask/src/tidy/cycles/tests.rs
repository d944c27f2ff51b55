//! The folder `b` imports the folder `a`. Each case is a file in `a` that may close the cycle.

use crate::tidy::tests::findings_of;

fn check(text: &str) -> Vec<String> {
    findings_of(
        super::check,
        &[
            ("k/src/lib.rs", "pub use b::{Exported, Other};"),
            ("k/src/a/one.rs", text),
            ("k/src/a/tests.rs", "use crate::b::B;"),
            ("k/src/b/two.rs", "use crate::a::A;"),
            ("k/src/between.rs", "use super::b::B;"),
            ("other/src/a/one.rs", "use crate::b::B;"),
        ],
    )
}

#[test]
fn a_cycle_is_found_however_the_import_is_written() {
    for text in [
        "use crate::b::B;",
        "use crate::{c::{C, D},\n b};",
        "use super::super::b::B;",
        "use crate::Exported;",
        "fn f<'a>() { g('\"', '\\'', \"\\\"//\"); crate::b::h(\"\") }",
        "#[cfg(test)]\nmod tests;\nuse crate::b::B;",
    ] {
        assert_eq!(check(text).len(), 1, "{text}");
    }
}

#[test]
fn a_cycle_through_a_single_file_names_every_step() {
    let found = check("use crate::between::C;");
    assert!(found[0].contains("k/src/a/one.rs -> k/src/between.rs -> k/src/b/two.rs"));
}

#[test]
fn comments_strings_tests_and_nested_names_are_no_imports() {
    for text in [
        "/// See [`crate::b`].",
        "const A: &str = r#\"\" crate::b \"\"#;",
        "#[cfg(test)]\nfn f(_: [u8; 1]) { crate::b::h() }",
        "use crate::{c::{C, b},};",
        "use super::b::B;",
    ] {
        assert!(check(text).is_empty(), "{text}");
    }
}
