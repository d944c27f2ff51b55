//! Pages, filters and orders.
//!
//! Owns: the behaviour common to all lists.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/design/gateway.md#http.

use super::*;

fn page(query: &str) -> Result<Value, Problem> {
    let rows = ["audit", "orders", "orders.retry", "Ticks"];
    let list = List {
        rows: rows.to_vec(),
        name: |row| row,
        columns: &[("length", |a: &&str, b: &&str| a.len().cmp(&b.len()))],
    };
    let query = Query::parse(query, &["q", "sort", "limit", "page"])?;
    Ok(list.choose(&query)?.json(|row| json!(row)))
}

#[test]
fn a_filter_says_how_many_fit_of_how_many() {
    let found = page("q=ord").unwrap();
    assert_eq!(
        found,
        json!({ "items": ["orders", "orders.retry"], "total": 2, "of": 4, "next": null })
    );
    for (pattern, fitting) in [
        ("*.retry", 1),
        ("o*r?", 2),
        ("tick?", 1),
        ("*", 4),
        ("ord", 2),
        ("?", 0),
    ] {
        let found = page(&format!("q={pattern}")).unwrap();
        assert_eq!(found["total"], fitting, "{pattern}");
    }
}

#[test]
fn pages_follow_each_other_until_there_are_no_more() {
    let first = page("limit=3").unwrap();
    assert_eq!(
        (first["items"].as_array().unwrap().len(), &first["next"]),
        (3, &json!(2))
    );
    let second = page("limit=3&page=2").unwrap();
    assert_eq!(
        (&second["items"], &second["next"]),
        (&json!(["Ticks"]), &Value::Null)
    );
    assert_eq!(page("limit=3&page=9").unwrap()["items"], json!([]));
    assert_eq!(
        page("limit=0").unwrap()["items"].as_array().unwrap().len(),
        1
    );
}

#[test]
fn columns_sort_both_ways_and_unknown_ones_are_named() {
    assert_eq!(page("sort=length").unwrap()["items"][0], "audit");
    assert_eq!(page("sort=-length").unwrap()["items"][0], "orders.retry");
    assert_eq!(page("sort=-name").unwrap()["items"][0], "Ticks");
    let problem = page("sort=size").unwrap_err();
    assert!(
        problem.detail.contains("name, length"),
        "{}",
        problem.detail
    );
    assert!(page("limit=ten").is_err());
}

#[test]
fn no_pattern_takes_long() {
    let text = "a".repeat(10_000);
    assert!(!fits(
        "*a".repeat(1_000).as_bytes(),
        format!("{text}b").as_bytes()
    ));
}
