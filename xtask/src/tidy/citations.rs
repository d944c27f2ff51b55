//! Everything that code or a page cites exists.
//!
//! Owns: citations of pages, headings, ADRs and invariants; links; the files and tests that the design pages name.
//! Never: follows a link out of the repository.
//! Invariants: a page in a `Source:` line is written from the root, so one search finds all its users.
//! Source: docs/design/style.md#checks.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use super::tokens::is_word;
use super::{Finding, Source, markdown};

/// Everything that can be cited.
struct Index<'a> {
    /// The anchors of each page.
    pages: BTreeMap<&'a str, Vec<String>>,
    /// The bold texts of the design pages, which include the number of every invariant.
    definitions: BTreeSet<&'a str>,
    functions: BTreeSet<&'a str>,
    /// Whether a path from the root exists. Pictures and folders are no sources.
    exists: &'a dyn Fn(&str) -> bool,
}

/// Checks every source.
pub(super) fn check(
    sources: &[Source],
    exists: &dyn Fn(&str) -> bool,
    findings: &mut Vec<Finding>,
) {
    let index = Index::new(sources, exists);
    for source in sources {
        if source.path.ends_with(".md") {
            for (number, line) in markdown::prose(&source.text) {
                let faults = index.faults_of_page(&source.path, line);
                findings.extend(faults.iter().map(|what| source.finding(number, what)));
            }
            continue;
        }
        let mut is_source = false;
        for (number, line) in (1..).zip(source.text.lines()) {
            is_source = line.starts_with("//! Source:") || (is_source && line.starts_with("//! "));
            let mut faults = index.faults_of_code(&source.path, line);
            if is_source {
                faults.extend(
                    pages(line).filter(|page| !is_precise(page)).map(|page| {
                        format!("`{page}` needs a heading, as in docs/format.md#files")
                    }),
                );
            }
            findings.extend(faults.iter().map(|what| source.finding(number, what)));
        }
    }
}

impl<'a> Index<'a> {
    fn new(sources: &'a [Source], exists: &'a dyn Fn(&str) -> bool) -> Self {
        let mut index = Self {
            pages: BTreeMap::new(),
            definitions: BTreeSet::new(),
            functions: BTreeSet::new(),
            exists,
        };
        for Source { path, text } in sources {
            if is_design(path) {
                index
                    .definitions
                    .extend(text.split("**").skip(1).step_by(2));
            }
            if path.ends_with(".md") {
                index.pages.insert(path, markdown::anchors(text));
            } else {
                let keyword = if path.ends_with(".py") { "def " } else { "fn " };
                index.functions.extend(
                    text.split(keyword)
                        .skip(1)
                        .filter_map(|rest| words(rest).next()),
                );
            }
        }
        index
    }

    fn faults_of_page(&self, path: &str, line: &str) -> Vec<String> {
        let links = markdown::links(line).map(|link| markdown::resolve(path, link));
        let mut faults: Vec<String> = links
            .filter_map(|target| self.fault_of_target(&target))
            .collect();
        faults.extend(self.faults_of_decisions(line));
        for span in line
            .split('`')
            .skip(1)
            .step_by(2)
            .filter(|_| is_design(path))
        {
            if span.contains("src/") || span.contains("tests/") {
                faults.extend(self.fault_of_target(span));
            } else if is_test_name(span) && !self.functions.contains(span) {
                faults.push(format!("there is no test `{span}`"));
            }
        }
        faults
    }

    fn faults_of_code(&self, path: &str, line: &str) -> Vec<String> {
        let is_comment = line.trim_start().starts_with("//");
        // Outside comments a bare name may be any file that the program handles. The tests of xtask invent paths.
        let is_citation =
            |page: &&str| is_comment || (page.starts_with("docs/") && !path.starts_with("xtask/"));
        let mut faults: Vec<String> = pages(line)
            .filter(is_citation)
            .filter_map(|page| self.fault_of_target(page))
            .collect();
        if is_comment {
            faults.extend(self.faults_of_decisions(line));
            // Elsewhere S3 and H2 are a product and a protocol.
            let letters = if line.contains("#checked-properties") {
                "AIVSH"
            } else {
                "AIV"
            };
            let is_invariant = |word: &&str| {
                word.strip_prefix(|first| letters.contains(first))
                    .is_some_and(|number| number.len() < 3 && number.parse::<u8>().is_ok())
            };
            let undefined = words(line)
                .filter(is_invariant)
                .filter(|word| !self.definitions.contains(word));
            faults.extend(
                undefined
                    .map(|word| format!("no page in docs/design defines the invariant {word}")),
            );
        }
        faults
    }

    fn faults_of_decisions(&self, line: &str) -> Vec<String> {
        let is_known = |number: &&str| {
            let prefix = format!("docs/adr/{number}-");
            self.pages.keys().any(|page| page.starts_with(&prefix))
        };
        line.split("ADR-")
            .skip(1)
            .filter_map(|rest| words(rest).next())
            .filter(|number| number.parse::<u16>().is_ok() && !is_known(number))
            .map(|number| format!("there is no ADR-{number} in docs/adr"))
            .collect()
    }

    fn fault_of_target(&self, target: &str) -> Option<String> {
        let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
        match self.pages.get(path) {
            Some(anchors) if anchor.is_empty() || anchors.iter().any(|known| known == anchor) => {
                None
            }
            Some(anchors) => Some(format!(
                "{path} has no heading #{anchor}; it has {}",
                anchors.join(", ")
            )),
            None if (self.exists)(path) => None,
            None => Some(format!("`{path}` is not in the repository")),
        }
    }
}

/// The pages that a line of code names, each with its anchor.
fn pages(line: &str) -> impl Iterator<Item = &str> {
    // Most lines name none, and splitting them all would take seconds.
    let line = if line.contains(".md") { line } else { "" };
    line.split(|letter| !is_word(letter) && !"/.-#".contains(letter))
        .map(|word| word.trim_end_matches('.'))
        .filter(|word| {
            (word.ends_with(".md") || word.contains(".md#")) && word.starts_with(is_word)
        })
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter| !is_word(letter))
}

/// A decision or an investigation has one subject, so it is cited as a whole.
fn is_precise(page: &str) -> bool {
    page.contains('#') || page.starts_with("docs/adr/") || page.starts_with("docs/investigations/")
}

fn is_design(path: &str) -> bool {
    path == "ARCHITECTURE.md" || path.starts_with("docs/design/")
}

/// Tests are named like sentences, so they have more words than other functions.
fn is_test_name(span: &str) -> bool {
    span.matches('_').count() >= 4
        && span.starts_with(char::is_lowercase)
        && span.chars().all(is_word)
}
