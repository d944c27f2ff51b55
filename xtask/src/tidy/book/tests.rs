//! A book with one ADR.

use crate::tidy::tests::findings_of;

const SUMMARY: &str = "[a](adr/README.md)\n[b](adr/0001-a.md)";
const ADR: &str = "# ADR-0001: A\nStatus: accepted\n## Context\n## Decision\n## Consequences\n";

fn check(summary: &str, decision: &str) -> Vec<String> {
    findings_of(
        super::check,
        &[
            ("docs/SUMMARY.md", summary),
            ("docs/adr/README.md", "[a](0001-a.md)"),
            ("docs/adr/0001-a.md", decision),
        ],
    )
}

#[test]
fn a_page_outside_the_summary_is_found() {
    assert!(check(SUMMARY, ADR).is_empty());
    assert_eq!(
        check("[a](adr/README.md)", ADR),
        ["add this page to docs/SUMMARY.md"]
    );
}

#[test]
fn an_adr_in_another_form_is_found() {
    for (right, wrong) in [
        ("0001", "0002"),
        ("Status", "State"),
        ("## Decision\n", ""),
        ("## Context", "## Options\n## Context"),
    ] {
        assert_eq!(
            check(SUMMARY, &ADR.replace(right, wrong)).len(),
            1,
            "{wrong}"
        );
    }
}
