//! Lists: filtered, sorted, in pages.
//!
//! Owns: what `q`, `sort`, `limit` and `page` mean, and the frame of the answer.
//! Never: leaves out that there is more than is shown.
//! Invariants: rows that are equal in the chosen column are in the order of their names.
//! Source: docs/design/gateway.md#http.

use std::cmp::Ordering;

use api::Problem;
use api::problem::BAD_PARAMETER;
use model::limits::http::ROWS_MAX;
use serde_json::{Value, json};

use crate::query::Query;

/// The default page size.
const ROWS: usize = 50;

/// The largest integer that every JSON parser represents exactly.
const NUMBER_MAX: usize = (1 << 53) - 1;

/// A column to sort by.
pub(crate) type Column<T> = (&'static str, fn(&T, &T) -> Ordering);

/// The source of a list.
pub(crate) struct List<'a, T> {
    /// The rows, in the order of their names.
    pub(crate) rows: Vec<T>,
    /// The text that `q` searches.
    pub(crate) name: fn(&T) -> &str,
    /// The columns that `sort` accepts.
    pub(crate) columns: &'a [Column<T>],
}

/// One page of rows. `total` rows match the query, out of `of`.
pub(crate) struct Page<T> {
    pub(crate) rows: Vec<T>,
    total: usize,
    of: usize,
    next: Option<usize>,
}

impl<T> Page<T> {
    /// The answer.
    pub(crate) fn json(&self, show: impl Fn(&T) -> Value) -> Value {
        let items: Vec<Value> = self.rows.iter().map(show).collect();
        json!({ "items": items, "total": self.total, "of": self.of, "next": self.next })
    }
}

impl<T> List<'_, T> {
    /// The page that `query` asks for.
    ///
    /// # Errors
    /// A parameter is invalid.
    pub(crate) fn choose(mut self, query: &Query) -> Result<Page<T>, Problem> {
        let of = self.rows.len();
        if let Some(wanted) = query.get("q").filter(|wanted| !wanted.is_empty()) {
            self.rows.retain(|row| matches(wanted, (self.name)(row)));
        }
        self.sort(query.get("sort").unwrap_or("name"))?;
        let limit = number(query, "limit")?.unwrap_or(ROWS).clamp(1, ROWS_MAX);
        let page = number(query, "page")?.unwrap_or(1).max(1);
        let total = self.rows.len();
        let start = (page - 1).saturating_mul(limit);
        let shown = self.rows.into_iter().skip(start).take(limit);
        Ok(Page {
            rows: shown.collect(),
            total,
            of,
            next: (start.saturating_add(limit) < total).then(|| page + 1),
        })
    }

    fn sort(&mut self, wanted: &str) -> Result<(), Problem> {
        let (name, is_falling) = match wanted.strip_prefix('-') {
            Some(name) => (name, true),
            None => (wanted, false),
        };
        if name == "name" {
            if is_falling {
                self.rows.reverse();
            }
            return Ok(());
        }
        let Some((_, order)) = self.columns.iter().find(|(own, _)| *own == name) else {
            let known: Vec<_> = self.columns.iter().map(|(own, _)| *own).collect();
            let known = known.join(", ");
            let detail = format!(
                "cannot sort by `{name}`; use name, {known}, with a leading `-` for descending order"
            );
            return Err(Problem::new(BAD_PARAMETER, detail));
        };
        self.rows.sort_by(|a, b| match is_falling {
            true => order(b, a),
            false => order(a, b),
        });
        Ok(())
    }
}

/// A whole number, if the parameter is there.
///
/// # Errors
/// The value is not a whole number.
pub(crate) fn number(query: &Query, name: &str) -> Result<Option<usize>, Problem> {
    let Some(text) = query.get(name) else {
        return Ok(None);
    };
    let number = text.parse().ok().filter(|number| *number <= NUMBER_MAX);
    let number = number.ok_or_else(|| {
        let detail = format!("{name} is `{text}`, which is not a whole number up to {NUMBER_MAX}");
        Problem::new(BAD_PARAMETER, detail)
    })?;
    Ok(Some(number))
}

/// Whether `name` contains `wanted`, ignoring case. With `*` or `?` the whole name must match.
pub(crate) fn matches(wanted: &str, name: &str) -> bool {
    let (wanted, name) = (wanted.to_lowercase(), name.to_lowercase());
    match wanted.contains(['*', '?']) {
        true => fits(wanted.as_bytes(), name.as_bytes()),
        false => name.contains(&wanted),
    }
}

/// Whether the whole of a name fits a pattern, letter by letter.
pub(crate) fn fits_whole(pattern: &str, name: &str) -> bool {
    fits(pattern.as_bytes(), name.as_bytes())
}

/// Whether a pattern fits, `*` standing for any text and `?` for one byte. Goes back to the last `*` only, so that no pattern
/// takes long.
fn fits(pattern: &[u8], text: &[u8]) -> bool {
    let (mut at, mut read) = (0, 0);
    let mut star: Option<(usize, usize)> = None;
    while read < text.len() {
        match pattern.get(at) {
            Some(b'*') => {
                star = Some((at, read));
                at += 1;
            }
            Some(letter) if *letter == b'?' || Some(letter) == text.get(read) => {
                at += 1;
                read += 1;
            }
            Some(_) | None => match &mut star {
                Some((after, from)) => {
                    *from += 1;
                    (at, read) = (*after + 1, *from);
                }
                None => return false,
            },
        }
    }
    let mut rest = pattern.iter().skip(at);
    rest.all(|letter| *letter == b'*')
}

#[cfg(test)]
mod tests;
