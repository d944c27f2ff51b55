//! Compiles the words of a search box: `u-42 key:u- header.region:eu value.px>100 -value.side=buy "two words"`.
//!
//! Owns: that syntax, in which all words must hold, and telling it from CEL with a mistake.
//! Never: refuses a word, because any word is text to search for; serves a view.
//! Invariants: a word is true or false, never unknown. So `-word` finds all that `word` does not.
//! Source: docs/replay.md#filters, ADR-0016.

use super::program::{Condition, Constant, Fields, Number, Operand, Program, Relation, finder};
use super::{FilterError, parse};

/// The longer ones first: `>=` begins with `>`. The colon asks for a part of the text.
const SIGNS: [(&str, Option<Relation>); 8] = [
    ("==", Some(Relation::Equal)),
    ("!=", Some(Relation::Different)),
    (">=", Some(Relation::AtLeast)),
    ("<=", Some(Relation::AtMost)),
    (">", Some(Relation::Above)),
    ("<", Some(Relation::Below)),
    ("=", Some(Relation::Equal)),
    (":", None),
];

/// Whether it has, outside quotes, something that only CEL has. As words it would silently match nothing.
pub(super) fn is_meant_as_cel(text: &str) -> bool {
    let mut quote = None;
    let is_outside = |letter: &char| {
        match quote {
            Some(open) if open == *letter => quote = None,
            None if matches!(letter, '"' | '\'') => quote = Some(*letter),
            _ => {}
        }
        quote.is_none()
    };
    let outside: String = text.chars().filter(is_outside).collect();
    let marks = [
        "&&",
        "||",
        "!(",
        "has(",
        " in [",
        "header[",
        "value[",
        ".startsWith(",
        ".endsWith(",
        ".contains(",
        ".matches(",
    ];
    let begins_comparison = |name: &str| {
        let rest = outside.trim_start().strip_prefix(name).map(str::trim_start);
        rest.is_some_and(|rest| {
            ["==", "!=", "<", ">"]
                .iter()
                .any(|sign| rest.starts_with(sign))
        })
    };
    let names = [
        "key",
        "partition",
        "offset",
        "timestamp",
        "size",
        "priority",
    ];
    marks.iter().any(|mark| outside.contains(mark)) || names.into_iter().any(begins_comparison)
}

pub(super) fn compile(text: &str) -> Result<Program, FilterError> {
    parse::check_length(text)?;
    let mut fields = Fields::new();
    let words = joined(&words(text));
    let conditions = words.iter().map(|word| condition(word, &mut fields));
    let conditions: Option<Vec<_>> = conditions.collect();
    Ok(Program {
        text: text.to_owned(),
        root: Condition::All(conditions.ok_or_else(|| parse::too_many_fields(text, 0))?),
        fields,
        reads_priority: false,
        value_bytes_max: usize::MAX,
        steps: words.len(),
    })
}

/// Words between spaces; quotes keep spaces together and are not part of the word. One that is not closed yet reaches to the end.
fn words(text: &str) -> Vec<String> {
    let mut words = Vec::new();
    let (mut word, mut quote) = (String::new(), None);
    for letter in text.chars() {
        match (quote, letter) {
            (Some(open), letter) if open == letter => quote = None,
            (Some(_), letter) => word.push(letter),
            (None, '"' | '\'') => quote = Some(letter),
            (None, ' ') if word.is_empty() => {}
            (None, ' ') => words.push(std::mem::take(&mut word)),
            (None, letter) => word.push(letter),
        }
    }
    words.extend(Some(word).filter(|word| !word.is_empty()));
    words
}

/// People write comparisons as in SQL. Taken as text to search for, these would silently match nothing.
fn joined(mut rest: &[String]) -> Vec<String> {
    let begins = |word: &str, start: &str| word.trim_start_matches('-').starts_with(start);
    let is_field = |word: &str| begins(word, "value.") || begins(word, "header.");
    let is_named = |word: &str| is_field(word) || begins(word, "key:");
    let is_sign = |word: &str| SIGNS.iter().any(|(sign, _)| *sign == word);
    let mut joined: Vec<String> = Vec::new();
    loop {
        rest = match rest {
            [] => return joined,
            [field, sign, value, rest @ ..] if is_field(field) && is_sign(sign) => {
                joined.push(format!("{field}{sign}{value}"));
                rest
            }
            [word, rest @ ..] => {
                // Between two plain words, "and" is text like them.
                let around = joined.last().zip(rest.first());
                let is_joint = word.eq_ignore_ascii_case("and")
                    && around.is_some_and(|(before, next)| is_named(before) || is_named(next));
                joined.extend((!is_joint).then(|| word.clone()));
                rest
            }
        };
    }
}

/// `None` if it names one field too many.
fn condition(word: &str, fields: &mut Fields) -> Option<Condition> {
    Some(match word.strip_prefix('-') {
        Some(rest) if !rest.is_empty() => Condition::Not(Box::new(surely(test(rest, fields)?))),
        _ => surely(test(word, fields)?),
    })
}

fn surely(condition: Condition) -> Condition {
    Condition::Surely(Box::new(condition))
}

fn test(word: &str, fields: &mut Fields) -> Option<Condition> {
    if let Some(text) = word.strip_prefix("key:") {
        return Some(Condition::Contains(Operand::Key, finder(text.as_bytes())));
    }
    if let Some(header) = word.strip_prefix("header.").and_then(header) {
        return Some(header);
    }
    let Some((path, relation, text)) = word.strip_prefix("value.").and_then(split) else {
        let text = word.as_bytes();
        return Some(Condition::Any(vec![
            Condition::Contains(Operand::Value, finder(text)),
            Condition::Contains(Operand::Key, finder(text)),
            Condition::InHeaders(None, finder(text)),
        ]));
    };
    let field = path.split('.').try_fold(0, |parent, name| {
        let index = name
            .parse()
            .ok()
            .filter(|index: &u32| index.to_string() == name);
        fields.child(parent, Some(name.as_bytes()), index)
    })?;
    Some(match relation {
        Some(relation) => Condition::Loosely(field, relation, text.as_bytes().into()),
        None => Condition::InField(field, finder(text.as_bytes())),
    })
}

/// `region=eu`, `region!=eu`, `region:eu`, `tries>3`.
fn header(word: &str) -> Option<Condition> {
    let (name, relation, text) = split(word)?;
    let (name, text) = (Box::from(name.as_bytes()), text.as_bytes());
    let Some(relation) = relation else {
        return Some(Condition::InHeaders(Some(name), finder(text)));
    };
    let (mut left, mut right) = (Operand::Header(name), Constant::Text(text.into()));
    if relation.is_equality() {
        let is_equal = surely(Condition::InList(left, vec![right]));
        let is_wanted = relation == Relation::Equal;
        return Some(if is_wanted {
            is_equal
        } else {
            Condition::Not(Box::new(is_equal))
        });
    }
    if let Some(number) = Number::parse(text) {
        (left, right) = (Operand::Real(Box::new(left)), Constant::Number(number));
    }
    Some(Condition::Compare(left, relation, Operand::Constant(right)))
}

/// `px>100`, `account.desk=eq`.
fn split(word: &str) -> Option<(&str, Option<Relation>, &str)> {
    word.char_indices().find_map(|(at, _)| {
        let (name, rest) = word.split_at(at);
        let mut signs = SIGNS.iter();
        signs.find_map(|(sign, relation)| Some((name, *relation, rest.strip_prefix(sign)?)))
    })
}
