//! The folders of a crate do not import each other in a cycle.
//!
//! Owns: the import graph of each crate's top-level modules. `foo.rs` and `foo/` are one module.
//! Never: counts tests or comments; reports a cycle with fewer than two folders.
//! Invariants: imports are followed through single files and through re-exports of the crate root.
//! Source: docs/design/style.md#checks.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{Finding, Source, tokens};

/// This file holds the state of every part of the gateway, and every handler receives it. Its imports are not followed.
const SHARED_STATE: &str = "gateway/src/desk.rs";

#[derive(Default)]
struct Crate<'a> {
    /// For each module, the names that it imports from the crate root, each with one importing file.
    imports: BTreeMap<&'a str, BTreeMap<&'a str, &'a str>>,
    /// For each name that the root re-exports, its module.
    exports: BTreeMap<&'a str, &'a str>,
    folders: BTreeSet<&'a str>,
}

/// Reports one cycle per crate.
pub(super) fn check(sources: &[Source], findings: &mut Vec<Finding>) {
    let mut crates: BTreeMap<&str, Crate<'_>> = BTreeMap::new();
    for source in sources.iter().filter(|source| source.path != SHARED_STATE) {
        if let Some((name, module)) = source.product_module() {
            crates.entry(name).or_default().add(source, module);
        }
    }
    for files in crates.values().filter_map(Crate::shortest_cycle) {
        let chain = files.join(" -> ");
        findings.push(Finding {
            path: files[0].to_owned(),
            line: 0,
            what: format!("import cycle among folders: {chain} -> back; move the shared item into a lower module"),
        });
    }
}

impl<'a> Crate<'a> {
    fn add(&mut self, source: &'a Source, module: &'a str) {
        let tokens = tokens::of_product(&source.text);
        if matches!(module, "lib" | "main") {
            self.add_exports(&tokens);
            return;
        }
        let depth = module.split('/').count();
        let top = module.split('/').next().unwrap_or(module);
        if depth > 1 {
            self.folders.insert(top);
        }
        let up_to_root = ["super", "::"].repeat(depth);
        let imports = self.imports.entry(top).or_default();
        for rest in (0..tokens.len()).map(|at| &tokens[at..]) {
            let path = rest
                .strip_prefix(&["crate", "::"])
                .or_else(|| rest.strip_prefix(up_to_root.as_slice()));
            for name in path.map(first_names).unwrap_or_default() {
                imports.entry(name).or_insert(&source.path);
            }
        }
    }

    fn add_exports(&mut self, tokens: &[&'a str]) {
        for rest in (0..tokens.len()).map(|at| &tokens[at..]) {
            if let ["use", "crate" | "self", "::", module, names @ ..]
            | ["use", module, names @ ..] = rest
            {
                let names = names.iter().take_while(|name| **name != ";");
                self.exports.extend(names.map(|name| (*name, *module)));
            }
        }
    }

    fn shortest_cycle(&self) -> Option<Vec<&'a str>> {
        let pairs = self
            .folders
            .iter()
            .flat_map(|one| self.folders.iter().map(move |other| (*one, *other)));
        pairs
            .filter(|(one, other)| one < other)
            .filter_map(|(one, other)| {
                Some([self.chain(one, other)?, self.chain(other, one)?].concat())
            })
            .min_by_key(Vec::len)
    }

    /// The files on a shortest chain of imports from one module to another.
    fn chain(&self, from: &'a str, to: &str) -> Option<Vec<&'a str>> {
        let mut seen = BTreeSet::from([from]);
        let mut queue = VecDeque::from([(from, Vec::new())]);
        while let Some((module, files)) = queue.pop_front() {
            if module == to {
                return Some(files);
            }
            for (name, file) in self.imports.get(module).into_iter().flatten() {
                let exported = self
                    .exports
                    .get(name)
                    .filter(|_| !self.imports.contains_key(name));
                let next = *exported.unwrap_or(name);
                if seen.insert(next) {
                    queue.push_back((next, [files.as_slice(), &[*file]].concat()));
                }
            }
        }
        None
    }
}

/// The first name of a path, or of each path in braces.
fn first_names<'a>(path: &[&'a str]) -> Vec<&'a str> {
    if path.first() != Some(&"{") {
        return path.iter().take(1).copied().collect();
    }
    let mut names = Vec::new();
    let mut depth = 0;
    for pair in path[..tokens::item_length(path)].windows(2) {
        depth += i32::from(pair[0] == "{") - i32::from(pair[0] == "}");
        if depth == 1 && matches!(pair[0], "{" | ",") && pair[1] != "}" {
            names.push(pair[1]);
        }
    }
    names
}
