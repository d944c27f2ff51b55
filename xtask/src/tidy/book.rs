//! The book contains every page, and every ADR has the same form.
//!
//! Owns: the lists that a page must be in, and the sections of an ADR.
//! Never: builds the book; checks links, which `citations` does.
//! Invariants: mdBook silently omits a page that is not in the summary, so every page is.
//! Source: docs/design/style.md#pages.

#[cfg(test)]
mod tests;

use super::{Finding, Source, markdown};

/// Each list, and the prefix of the pages that it must link to.
const LISTS: [(&str, &str); 2] = [
    ("docs/SUMMARY.md", "docs/"),
    ("docs/adr/README.md", DECISIONS),
];

const DECISIONS: &str = "docs/adr/0";
const SECTIONS: [&str; 5] = [
    "Context",
    "Options",
    "Decision",
    "Consequences",
    "Revisit when",
];
const OPTIONAL: [&str; 2] = ["Options", "Revisit when"];

/// Checks every page.
pub(super) fn check(sources: &[Source], findings: &mut Vec<Finding>) {
    let pages = |prefix: &'static str| {
        sources
            .iter()
            .filter(move |page| page.path.starts_with(prefix) && page.path.ends_with(".md"))
    };
    for (list, prefix) in LISTS {
        let links = pages(list)
            .flat_map(|page| page.text.lines())
            .flat_map(markdown::links);
        let listed: Vec<String> = links.map(|link| markdown::resolve(list, link)).collect();
        for page in pages(prefix).filter(|page| page.path != list && !listed.contains(&page.path)) {
            findings.push(page.finding(0, &format!("add this page to {list}")));
        }
    }
    for page in pages(DECISIONS).filter(|page| !has_the_form(page)) {
        findings.push(page.finding(
            1,
            "use the title, status and sections that docs/adr/README.md describes",
        ));
    }
}

fn has_the_form(page: &Source) -> bool {
    let number = page.path.split(['/', '-']).nth(2).unwrap_or_default();
    let found: Vec<&str> = markdown::prose(&page.text)
        .filter_map(|(_, line)| line.strip_prefix("## "))
        .collect();
    let expected = SECTIONS
        .iter()
        .filter(|name| found.contains(name) || !OPTIONAL.contains(name));
    page.text.starts_with(&format!("# ADR-{number}: "))
        && page.text.contains("\nStatus: ")
        && expected.eq(&found)
}
