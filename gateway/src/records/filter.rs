//! Record filters.
//!
//! Owns: [`Filter`]: conditions as people type them, all of which must hold.
//! Never: takes longer than a record's length allows; a pattern has no loops.
//! Invariants: a record that is no JSON meets no condition on a field.
//! Source: docs/design/gateway.md#records; ADR-0016.

use api::Problem;
use api::problem::BAD_PARAMETER;
use memchr::memmem::Finder;
use model::batch::Record;
use model::limits::http::FILTER_LETTERS_MAX;
use serde_json::Value;

/// Conditions that must all hold.
#[derive(Clone, Debug, Default)]
pub(super) struct Filter(Vec<Condition>);

#[derive(Clone, Debug)]
struct Condition {
    is_not: bool,
    test: Test,
}

#[derive(Clone, Debug)]
enum Test {
    /// Text anywhere in key, value or headers.
    Anywhere(Finder<'static>),
    /// Text in the key.
    Key(Finder<'static>),
    /// Text in the header of that name.
    Header(String, Finder<'static>),
    /// A header of that name with exactly this value.
    HeaderIs(String, String),
    /// A field of the value, which is JSON.
    Field(Vec<String>, Relation, String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Relation {
    Equal,
    Different,
    AtLeast,
    AtMost,
    Above,
    Below,
    Contains,
}

/// The longer ones first: `>=` begins with `>`.
const RELATIONS: [(&str, Relation); 8] = [
    ("==", Relation::Equal),
    ("!=", Relation::Different),
    (">=", Relation::AtLeast),
    ("<=", Relation::AtMost),
    (">", Relation::Above),
    ("<", Relation::Below),
    ("=", Relation::Equal),
    (":", Relation::Contains),
];

impl Filter {
    /// Reads `u-42 key:u- header.region:eu value.px>100 -value.side=buy "two words"`.
    ///
    /// # Errors
    /// It is too long.
    pub(super) fn parse(text: &str) -> Result<Self, Problem> {
        let length = text.chars().count();
        if length > FILTER_LETTERS_MAX {
            let detail =
                format!("the filter has {length} characters, the limit is {FILTER_LETTERS_MAX}");
            return Err(Problem::new(BAD_PARAMETER, detail));
        }
        let words = words(text);
        let is_field = |word: &str| {
            let word = word.trim_start_matches('-');
            word.starts_with("value.") || word.starts_with("header.")
        };
        let is_sign = |word: &str| RELATIONS.iter().any(|(sign, _)| *sign == word);
        let (mut rest, mut conditions) = (words.as_slice(), Vec::new());
        // People write comparisons as in SQL. Taken as text to search for, these would silently match nothing.
        loop {
            rest = match rest {
                [] => return Ok(Self(conditions)),
                [field, sign, value, rest @ ..] if is_field(field) && is_sign(sign) => {
                    conditions.push(condition(&format!("{field}{sign}{value}")));
                    rest
                }
                [word, rest @ ..] => {
                    // Between two plain words, "and" is text like them.
                    let is_named = |one: &Condition| !matches!(one.test, Test::Anywhere(_));
                    let is_joint = word.eq_ignore_ascii_case("and")
                        && conditions
                            .last()
                            .zip(rest.first())
                            .is_some_and(|(before, next)| {
                                is_named(before) || is_field(next) || is_named(&condition(next))
                            });
                    conditions.extend((!is_joint).then(|| condition(word)));
                    rest
                }
            };
        }
    }

    /// Whether all conditions hold.
    pub(super) fn takes(&self, record: &Record<'_>) -> bool {
        let mut fields = None;
        self.0.iter().all(|condition| {
            let holds = match &condition.test {
                Test::Field(path, relation, wanted) => {
                    let value = fields.get_or_insert_with(|| {
                        let value = record
                            .value
                            .and_then(|value| serde_json::from_slice(value).ok());
                        value.unwrap_or(Value::Null)
                    });
                    compare(value, path, (*relation, wanted))
                }
                test => test.finds(record),
            };
            holds != condition.is_not
        })
    }
}

impl Test {
    fn finds(&self, record: &Record<'_>) -> bool {
        let has = |finder: &Finder<'_>, bytes: Option<&[u8]>| {
            bytes.is_some_and(|bytes| finder.find(bytes).is_some())
        };
        match self {
            Self::Key(finder) => has(finder, record.key),
            Self::Header(wanted, finder) => {
                let mut headers = record.headers;
                headers.any(|(name, value)| name == wanted.as_bytes() && has(finder, value))
            }
            Self::HeaderIs(wanted, text) => {
                let mut headers = record.headers;
                headers.any(|header| header == (wanted.as_bytes(), Some(text.as_bytes())))
            }
            Self::Anywhere(finder) => {
                let mut headers = record.headers;
                has(finder, record.value)
                    || has(finder, record.key)
                    || headers.any(|(_, value)| has(finder, value))
            }
            Self::Field(..) => false,
        }
    }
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

fn condition(word: &str) -> Condition {
    let (is_not, word) = match word.strip_prefix('-') {
        Some(rest) if !rest.is_empty() => (true, rest),
        _ => (false, word),
    };
    if let Some(Test::Field(path, relation @ (Relation::Equal | Relation::Different), text)) =
        word.strip_prefix("header.").and_then(field)
    {
        let is_not = is_not != (relation == Relation::Different);
        let test = Test::HeaderIs(path.join("."), text);
        return Condition { is_not, test };
    }
    let finder = |text: &str| Finder::new(text.as_bytes()).into_owned();
    let test = if let Some(text) = word.strip_prefix("key:") {
        Test::Key(finder(text))
    } else if let Some((name, text)) = word
        .strip_prefix("header.")
        .and_then(|rest| rest.split_once(':'))
    {
        Test::Header(name.to_owned(), finder(text))
    } else if let Some(field) = word.strip_prefix("value.").and_then(field) {
        field
    } else {
        Test::Anywhere(finder(word))
    };
    Condition { is_not, test }
}

/// `px>100`, `account.desk=eq`.
fn field(word: &str) -> Option<Test> {
    let places = RELATIONS.iter().enumerate();
    let found = places.filter_map(|(rank, (sign, relation))| {
        let at = word.find(sign)?;
        Some((at, rank, *sign, *relation))
    });
    let (at, _, sign, relation) = found.min_by_key(|(at, rank, ..)| (*at, *rank))?;
    let (path, wanted) = (word.get(..at)?, word.get(at + sign.len()..)?);
    let path = path.split('.').map(str::to_owned).collect();
    Some(Test::Field(path, relation, wanted.to_owned()))
}

fn compare(value: &Value, path: &[String], (relation, wanted): (Relation, &str)) -> bool {
    let found = path.iter().try_fold(value, |value, name| match value {
        Value::Array(all) => all.get(name.parse::<usize>().ok()?),
        value => value.get(name),
    });
    let Some(found) = found else {
        return false;
    };
    let text = match found {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    let numbers = found.as_f64().zip(wanted.parse::<f64>().ok());
    let order = match numbers {
        Some((found, wanted)) => found.partial_cmp(&wanted),
        None => Some(text.as_str().cmp(wanted)),
    };
    let Some(order) = order else {
        return false;
    };
    match relation {
        Relation::Equal => order.is_eq(),
        Relation::Different => order.is_ne(),
        Relation::AtLeast => order.is_ge(),
        Relation::AtMost => order.is_le(),
        Relation::Above => order.is_gt(),
        Relation::Below => order.is_lt(),
        Relation::Contains => text.contains(wanted),
    }
}

#[cfg(test)]
mod tests;
