//! Priorities: the level of a record, and the configs that decide it.
//!
//! Owns: the header `rmq-priority`, the syntax of rules and weights, and [`Scheme`].
//! Never: knows a queue, or from which offset on a scheme holds.
//! Invariants: a scheme gives a stored record the same level whenever it is asked, and that level is one of its own. The
//! last header of the name counts. No input panics.
//! Source: docs/design/priorities.md#levels, ADR-0055.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use crate::batch::{Headers, Record};
use crate::filter::{Candidate, Filter};
use crate::limits::priority::{LEVELS_MAX, RULES_BYTES_MAX, RULES_MAX, WEIGHT_MAX};

/// The record header that names a level.
pub const HEADER: &str = crate::instructions::PRIORITY;
/// The topic config with the number of levels.
pub const LEVELS: &str = "rapidmq.priority.levels";
/// The topic config with the rules for records without the header.
pub const RULES: &str = "rapidmq.priority.rules";
/// The topic config with the shares of the levels.
pub const WEIGHTS: &str = "rapidmq.priority.weights";

/// Levels and rules: all that decides the level of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scheme {
    levels: u8,
    text: Arc<str>,
    rules: Arc<[(u8, Filter)]>,
}

/// Why a record has its level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause<'a> {
    /// Its header says so.
    Header,
    /// This rule is the first that it matches. Rules are numbered from 1.
    Rule(usize, &'a Filter),
    /// Nothing speaks about it.
    Default,
}

impl Default for Scheme {
    /// One level.
    fn default() -> Self {
        Self {
            levels: 1,
            text: "".into(),
            rules: [].into(),
        }
    }
}

impl Scheme {
    /// Compiles rules such as `2: header.type == "fraud"; 1: value.amount > 1000`.
    ///
    /// # Errors
    /// The first mistake, with its fix. A rule for a level that does not exist is none: see [`Self::check`].
    pub fn parse(levels: u8, rules: &str) -> Result<Self, String> {
        if !(1..=LEVELS_MAX).contains(&usize::from(levels)) {
            return Err(format!(
                "{LEVELS} is {levels}; fix: write a number from 1 to {LEVELS_MAX}"
            ));
        }
        if rules.len() > RULES_BYTES_MAX || split(rules).count() > RULES_MAX {
            return Err(format!(
                "{RULES} may have {RULES_MAX} rules with {RULES_BYTES_MAX} bytes in all; fix: let the producers set the header {HEADER}"
            ));
        }
        let compiled = (1..).zip(split(rules)).map(|(number, text)| {
            rule(text).map_err(|why| format!("rule {number} of {RULES}: {why}"))
        });
        Ok(Self {
            levels,
            text: rules.into(),
            rules: compiled.collect::<Result<_, _>>()?,
        })
    }

    /// Checks that every rule names one of the levels.
    ///
    /// # Errors
    /// The first rule that does not, with its fix.
    pub fn check(&self) -> Result<(), String> {
        let mut rules = (1..).zip(self.rules.iter());
        match rules.find(|(_, (level, _))| *level >= self.levels) {
            Some((number, (level, _))) => Err(format!(
                "rule {number} of {RULES} gives level {level}, but the highest is {}; fix: change the rule, or set {LEVELS}={} in the same command",
                self.levels - 1,
                level + 1
            )),
            None => Ok(()),
        }
    }

    /// The number of levels. The highest is one less.
    #[must_use]
    pub const fn levels(&self) -> u8 {
        self.levels
    }

    /// The text of the rules.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The level of a stored record. A delayed record may be published after the levels were lowered, so a header that asks
    /// for too much gets the highest. One that is no number asks for nothing.
    #[must_use]
    pub fn level_of(&self, candidate: &Candidate<'_>) -> (u8, Cause<'_>) {
        let highest = self.levels - 1;
        if let Some(level) = value_of(candidate.record.headers).and_then(number) {
            return (level.min(highest), Cause::Header);
        }
        let mut rules = (1..).zip(self.rules.iter());
        match rules.find(|(_, (_, filter))| filter.matches(candidate)) {
            Some((number, (level, filter))) => (highest.min(*level), Cause::Rule(number, filter)),
            None => (0, Cause::Default),
        }
    }

    /// An estimate of what the rules cost for a record, in bytes scanned. Each may skim the value.
    #[must_use]
    pub fn work(&self, record: &Record<'_>) -> usize {
        let skimmed = record.raw.len().min(crate::limits::filter::VALUE_BYTES_MAX);
        let each = self
            .rules
            .iter()
            .map(|(_, rule)| rule.work(record) + skimmed);
        each.sum()
    }
}

/// Checks the header of a record that a client wants to append to a topic with so many levels.
///
/// # Errors
/// The header and the fix.
pub fn check_header(headers: Headers<'_>, (topic, levels): (&str, u8)) -> Result<(), String> {
    let Some(value) = value_of(headers) else {
        return Ok(());
    };
    let highest = levels.saturating_sub(1);
    let fix = match number(value) {
        Some(level) if level <= highest => return Ok(()),
        Some(level) if usize::from(level) < LEVELS_MAX => format!(
            "write a lower one, or rapidmq topic alter {topic} --set {LEVELS}={}",
            level + 1
        ),
        Some(_) | None => format!("write a whole number from 0 to {highest}"),
    };
    let shown = value.get(..64).unwrap_or(value).escape_ascii();
    Err(format!(
        "header {HEADER} is `{shown}`, and the highest level of topic {topic} is {highest}; fix: {fix}"
    ))
}

/// Reads weights such as `8,4,2,1`, which begin with the highest level. The result begins with level 0, and is empty for
/// an empty text.
///
/// # Errors
/// A weight is wrong, or there is not one for each level.
pub fn parse_weights(text: &str, levels: u8) -> Result<Vec<u32>, String> {
    if text.trim().is_empty() {
        return Ok(Vec::new());
    }
    let weight = |one: &str| {
        let weight = one.trim().parse().ok();
        weight.filter(|weight| (1..=WEIGHT_MAX).contains(weight))
    };
    let weights: Option<Vec<u32>> = text.rsplit(',').map(weight).collect();
    match weights {
        Some(weights) if weights.len() == usize::from(levels) => Ok(weights),
        Some(weights) => Err(format!(
            "{WEIGHTS} has {} numbers, and {LEVELS} is {levels}; fix: give one for each level, the highest first, or change both in the same command",
            weights.len()
        )),
        None => Err(format!(
            "{WEIGHTS} is no list of weights; fix: write whole numbers from 1 to {WEIGHT_MAX}, such as 8,4,2,1"
        )),
    }
}

/// The value of the header, if a record has it. A null value is an empty one.
fn value_of(headers: Headers<'_>) -> Option<&[u8]> {
    let named = headers.filter(|(name, _)| *name == HEADER.as_bytes());
    named.last().map(|(_, value)| value.unwrap_or_default())
}

fn number(value: &[u8]) -> Option<u8> {
    let digits = Some(value.trim_ascii()).filter(|text| text.iter().all(u8::is_ascii_digit))?;
    str::from_utf8(digits).ok()?.parse().ok()
}

/// The rules of a text. A semicolon within quotes belongs to its filter.
fn split(text: &str) -> impl Iterator<Item = &str> {
    let (mut quote, mut is_escaped) = (None, false);
    let is_end = move |letter: char| {
        match (quote, letter) {
            _ if std::mem::take(&mut is_escaped) => {}
            (None, ';') => return true,
            (None, '"' | '\'') => quote = Some(letter),
            (Some(_), '\\') => is_escaped = true,
            (Some(open), _) if open == letter => quote = None,
            (Some(_) | None, _) => {}
        }
        false
    };
    text.split(is_end)
        .map(str::trim)
        .filter(|rule| !rule.is_empty())
}

fn rule(text: &str) -> Result<(u8, Filter), String> {
    let parts = text.split_once(':').and_then(|(level, filter)| {
        let level = number(level.as_bytes()).filter(|level| usize::from(*level) < LEVELS_MAX)?;
        Some((level, filter))
    });
    let (level, filter) = parts.ok_or_else(|| {
        let highest = LEVELS_MAX - 1;
        format!("it does not begin with a level from 0 to {highest} and a colon; fix: write it like 2: header.type == \"fraud\"")
    })?;
    let filter = Filter::parse(filter.trim()).map_err(|error| format!("its filter, {error}"))?;
    Ok((level, filter))
}
