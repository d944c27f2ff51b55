//! The parts of a Markdown page that other checks need.
//!
//! Owns: lines outside code blocks, anchors of headings, link targets.
//! Never: renders a page.
//! Invariants: an anchor is the one that GitHub and mdBook give the heading.
//! Source: CommonMark 0.31.

use super::tokens::is_word;

/// The lines outside fenced blocks, with their numbers.
pub(super) fn prose(page: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut is_code = false;
    (1..).zip(page.lines()).filter(move |(_, line)| {
        let is_fence = line.trim_start().starts_with("```");
        is_code ^= is_fence;
        !is_code && !is_fence
    })
}

/// The anchors of all headings.
pub(super) fn anchors(page: &str) -> Vec<String> {
    prose(page)
        .filter_map(|(_, line)| {
            line.strip_prefix('#')?
                .trim_start_matches('#')
                .strip_prefix(' ')
        })
        .map(|title| {
            title
                .to_lowercase()
                .replace(' ', "-")
                .replace(|letter| !is_word(letter) && letter != '-', "")
        })
        .collect()
}

/// The targets of a line's links into the repository.
pub(super) fn links(line: &str) -> impl Iterator<Item = &str> {
    line.split('`')
        .step_by(2)
        .flat_map(|text| text.split("](").skip(1))
        .filter_map(|rest| Some(rest.split_once(')')?.0))
        .filter(|target| !target.contains(':'))
}

/// The path from the root that a link in the file `from` points to.
pub(super) fn resolve(from: &str, target: &str) -> String {
    if target.starts_with('#') {
        return format!("{from}{target}");
    }
    let mut parts: Vec<&str> = from.split('/').collect();
    parts.pop();
    for part in target.split('/').filter(|part| *part != ".") {
        if part != ".." || parts.pop().is_none() {
            parts.push(part);
        }
    }
    parts.join("/")
}
