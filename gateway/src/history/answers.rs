//! `GET /v1/history` and `GET /v1/latency`.
//!
//! Owns: time ranges in queries, series as JSON and as a table.
//! Never: shows a gap as zero.
//! Invariants: the first value of every series in an answer is of the same moment.
//! Source: docs/design/gateway.md#http.

use api::Problem;
use api::problem::BAD_PARAMETER;
use model::time::words::{date_text, moment_ms};
use serde_json::{Map, Value, json};

use super::heat::{self, STEPS};
use crate::answer::Answer;
use crate::ask::Ask;
use crate::clock;
use crate::query::Query;

/// Parameters of the history.
pub(crate) const READ: &[&str] = &["series", "from", "to", "as", "broker"];
/// Parameters of the latency.
pub(crate) const LATENCY: &[&str] = &["from", "broker"];

/// The default time range.
const MINUTES: i64 = 15;
const CSV: &str = "text/csv; charset=utf-8";

/// Seconds since 1970 of a parameter.
fn second(query: &Query, name: &str) -> Result<Option<i64>, Problem> {
    let Some(text) = query.get(name) else {
        return Ok(None);
    };
    let ms = moment_ms(text, clock::wall_ms()).ok_or_else(|| {
        let forms = "write -5m for five minutes ago, or a time in UTC as 2026-11-21T10:00";
        Problem::new(BAD_PARAMETER, format!("`{text}` is not a time; {forms}"))
    })?;
    Ok(Some(ms.div_euclid(1_000)))
}

fn text(second: i64) -> String {
    date_text(second.saturating_mul(1_000))
}

/// `GET /v1/history`: the names of all series, or values of those that are named.
///
/// # Errors
/// A time is invalid, or there is no such series.
pub(crate) fn read(ask: &Ask) -> Result<Answer, Problem> {
    let names: Vec<&str> = ask.query.all("series").collect();
    let now = ask.desk.second();
    let from = second(&ask.query, "from")?.unwrap_or(now - MINUTES * 60);
    let to = second(&ask.query, "to")?.unwrap_or(now);
    let is_table = match ask.query.get("as") {
        None | Some("json") => false,
        Some("csv") => true,
        Some(other) => {
            let detail = format!("as is `{other}`; it can be json or csv");
            return Err(Problem::new(BAD_PARAMETER, detail));
        }
    };
    let history = ask.desk.history.borrow();
    if names.is_empty() {
        let names: Vec<&str> = history
            .names()
            .filter(|name| ask.visitor.sees_series(name))
            .collect();
        return Ok(Answer::json(&json!({ "names": names })));
    }
    let mut stretch = history.stretch(&names, (from, to), now);
    for (name, values) in names.iter().zip(&mut stretch.values) {
        // A hidden series looks like one that does not exist (V3).
        values.take_if(|_| !ask.visitor.sees_series(name));
    }
    let columns = names.iter().zip(&stretch.values);
    if is_table {
        let columns: Vec<_> = columns.collect();
        return Ok(Answer::new(
            CSV,
            table(&columns, stretch.from, stretch.step),
        ));
    }
    let shown = columns.map(|(name, values)| {
        // A series without a value yet is no mistake: a client may ask before the first.
        let values = values.as_ref().map(|values| values.iter().map(number));
        let values = values.map(Iterator::collect::<Vec<_>>);
        ((*name).to_owned(), json!(values.unwrap_or_default()))
    });
    Ok(Answer::json(&json!({
        "from": text(stretch.from),
        "step_seconds": stretch.step,
        "series": shown.collect::<Map<_, _>>(),
    })))
}

/// JSON cannot represent NaN.
fn number(value: &f32) -> Value {
    match value.is_finite() {
        true => json!(value),
        false => Value::Null,
    }
}

fn table(columns: &[(&&str, &Option<Vec<f32>>)], from: i64, step: i64) -> String {
    let quoted = |name: &str| format!(",\"{}\"", name.replace('"', "\"\""));
    let names: String = columns.iter().map(|(name, _)| quoted(name)).collect();
    let lengths = columns
        .iter()
        .filter_map(|(_, values)| Some(values.as_ref()?.len()));
    let rows =
        (0..lengths.max().unwrap_or(0)).zip((from..).step_by(usize::try_from(step).unwrap_or(1)));
    let rows = rows.map(|(row, second)| {
        let values = columns.iter().map(|(_, values)| {
            let value = values.as_ref().and_then(|values| values.get(row));
            let value = value.filter(|value| value.is_finite());
            value.map_or_else(|| ",".to_owned(), |value| format!(",{value}"))
        });
        format!("{}{}\r\n", text(second), values.collect::<String>())
    });
    format!("time{names}\r\n{}", rows.collect::<String>())
}

/// `GET /v1/latency/slowest`: the slowest requests with their causes.
///
/// # Errors
/// `from` is not a valid time.
pub(crate) fn slowest(ask: &Ask) -> Result<Answer, Problem> {
    let from = second(&ask.query, "from")?.unwrap_or(ask.desk.second() - MINUTES * 60);
    Ok(Answer::json(
        &ask.desk.history.borrow().waterfalls.since(from),
    ))
}

/// `GET /v1/latency`: a histogram of append latency per second.
///
/// # Errors
/// `from` is not a valid time.
pub(crate) fn latency(ask: &Ask) -> Result<Answer, Problem> {
    let now = ask.desk.second();
    let from = second(&ask.query, "from")?.unwrap_or(now - MINUTES * 60);
    let history = ask.desk.history.borrow();
    let limits: Vec<f64> = (0..STEPS)
        .map(|step| heat::limit(step).as_secs_f64())
        .collect();
    let rows = history.heat.since(from);
    let rows: Vec<Value> = rows
        .map(|row| json!({ "time": text(row.second), "counts": row.counts }))
        .collect();
    Ok(Answer::json(
        &json!({ "limits_seconds": limits, "rows": rows }),
    ))
}
