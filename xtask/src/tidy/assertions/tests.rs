//! A crate with two assertions in four functions stands exactly on its floor.

use crate::tidy::tests::findings_of;

fn check(added: &str) -> Vec<String> {
    let base =
        "fn a() { debug_assert_eq!(1, 1); } fn b() { invariant!(\"why\") } fn c() {} fn d() {}";
    findings_of(
        |sources, findings| super::check(sources, &[("k", 50)], findings),
        &[
            ("k/src/a.rs", base),
            ("k/src/b.rs", added),
            ("k/src/b/tests.rs", "fn t() {}"),
            ("other/src/a.rs", "fn a() {}"),
        ],
    )
}

#[test]
fn a_function_without_an_assertion_lowers_the_count() {
    assert!(check("fn e() {}")[0].starts_with("2 assertions in 5 functions are 40 per 100"));
}

#[test]
fn a_gain_asks_for_a_higher_floor() {
    assert!(check("fn e() { assert!(true); }")[0].contains("raise the floor"));
}

#[test]
fn comments_tests_and_declarations_do_not_count() {
    for text in [
        "// assert!(true)",
        "#[cfg(test)]\nfn e() { assert!(true); }",
        "trait T { fn e(); }",
        "type F = fn();",
    ] {
        assert!(check(text).is_empty(), "{text}");
    }
}
