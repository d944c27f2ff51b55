//! The number of assertions per function does not fall.
//!
//! Owns: the count, and the floor of each crate that holds acknowledged data.
//! Never: counts tests, comments, or functions without a body.
//! Invariants: a floor only rises, and it stays close to the count.
//! Source: docs/design/style.md#checks.

#[cfg(test)]
mod tests;

use super::{Finding, Source, tokens};

/// Assertions per 100 functions.
pub(super) const FLOORS: &[(&str, usize)] = &[("broker", 54), ("raft", 51), ("storage", 52)];

/// A count may exceed its floor by this much. Without a bound, a gain could be lost again unnoticed.
const SLACK: usize = 5;

/// Compares each crate with its floor.
pub(super) fn check(sources: &[Source], floors: &[(&str, usize)], findings: &mut Vec<Finding>) {
    for &(name, floor) in floors {
        let (assertions, functions) = sources
            .iter()
            .filter(|source| {
                source
                    .product_module()
                    .is_some_and(|(owner, _)| owner == name)
            })
            .map(|source| count(&source.text))
            .fold((0, 0), |sum, file| (sum.0 + file.0, sum.1 + file.1));
        let density = assertions * 100 / functions.max(1);
        let remedy = if density < floor {
            "assert what the new code relies on"
        } else if density > floor + SLACK {
            "raise the floor in xtask/src/tidy/assertions.rs"
        } else {
            continue;
        };
        findings.push(Finding {
            path: name.to_owned(),
            line: 0,
            what: format!("{assertions} assertions in {functions} functions are {density} per 100, and the floor is {floor}: {remedy} (rule 11)"),
        });
    }
}

/// The assertions and the functions of one file.
fn count(text: &str) -> (usize, usize) {
    let tokens = tokens::of_product(text);
    let (mut assertions, mut functions) = (0, 0);
    for rest in (0..tokens.len()).map(|at| &tokens[at..]) {
        match rest {
            [name, "!", "(", ..] => {
                let name = name.trim_start_matches("debug_");
                assertions += usize::from(matches!(
                    name,
                    "assert" | "assert_eq" | "assert_ne" | "invariant"
                ));
            }
            ["fn", name, ..] if *name != "(" => {
                functions += usize::from(rest[..tokens::item_length(rest)].ends_with(&["}"]));
            }
            _ => {}
        }
    }
    (assertions, functions)
}
