//! Filters on records.
//!
//! Owns: which records they match, and what a mistake is told.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/replay.md#filters.

use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::batch::{BatchBuilder, NewRecord, Records};

const VALUE: &[u8] = br#"{"px":101.5,"side":"sell","account":{"desk":"eq"},"legs":[{"qty":3}],"open":true,
    "id":9007199254740993,"tags":["a","b"],"none":null,"note":"caf\u00e9 \ud83d\ude00\n","order-id":"7"}"#;

fn with<T>(value: Option<&[u8]>, look: impl FnOnce(Candidate<'_>) -> T) -> T {
    let mut builder = BatchBuilder::new(0);
    let record = NewRecord {
        timestamp_ms: 5_000,
        key: Some(b"u-42"),
        value,
        headers: &[
            (b"region", Some(b"us")),
            (b"region", Some(b"eu-west")),
            (b"none", None),
            (b"retry-count", Some(b"12")),
            (b"rmq-priority", Some(b"2")),
        ],
    };
    builder.push(&record).unwrap();
    let batch = builder.build();
    let info = BatchInfo::parse(&batch).unwrap();
    let mut scratch = Vec::new();
    let record = Records::open(&batch, &info, &mut scratch)
        .unwrap()
        .next()
        .unwrap()
        .unwrap();
    look(Candidate::new(&record, &info, PartitionId::new(3)))
}

fn verdict(filter: &str, value: &[u8]) -> Verdict {
    let filter = Filter::parse(filter).unwrap_or_else(|error| panic!("{filter}: {error}"));
    with(Some(value), |candidate| filter.judge(&candidate))
}

/// True, false, or `None` where neither the filter nor its negation matches.
fn truth(filter: &str, value: &[u8]) -> Option<bool> {
    let is = |filter: &str| verdict(filter, value) == Verdict::Match;
    let (yes, no) = (is(filter), is(&format!("!({filter})")));
    assert!(!(yes && no), "{filter}");
    (yes || no).then_some(yes)
}

fn finds(words: &str, value: &[u8]) -> bool {
    let filter = Filter::parse_search(words).unwrap();
    with(Some(value), |candidate| filter.matches(&candidate))
}

#[test]
fn true_conditions_match() {
    for filter in [
        r#"header.region == "eu-west" && value.px > 100"#,
        "key == 'u-42' && key != null && key < 'v' && header.none == null",
        "partition == 3 && offset == 0 && timestamp == 5000 && size > 100 && priority == 2",
        r#"timestamp == timestamp("1970-01-01T01:00:05+01:00")"#,
        "value.account.desk in ['fx', 'eq',] && value.legs[0].qty == 3.0 && value.px > -1e-3",
        "value.open && value.none == null && value.account != null && null != value.px",
        "value.id == 9007199254740993 && value.id > 9007199254740992.0",
        "'b' in value.tags && 'none' in header && has(header.none) && has(value.none)",
        r#"value.note == "café 😀\n" && value.note.contains("é 😀") && value.note.endsWith('\n')"#,
        "value.note.startsWith('café') && value.contains('sell') && key.endsWith('42')",
        "int(header['retry-count']) > 3 && double(value['order-id']) == 7 && int(value.px) == 101",
        "value.legs[0].qty < value.px && !!value.open",
        "value.missing == 1 || value.open",
        "partition == 0 && offset == 1 || partition == 3",
    ] {
        assert_eq!(truth(filter, VALUE), Some(true), "{filter}");
    }
}

#[test]
fn false_conditions_match_when_negated() {
    for filter in [
        "header.region == 'us'",
        "has(value.missing) || has(value.px.deeper) || has(value.legs[1]) || has(header.zone)",
        "value.id == 9007199254740992",
        "value.side in [] || 'c' in value.tags || !value.open",
        "value.missing == 1 && partition == 0",
        "partition == 0 && (offset == 1 || partition == 3)",
    ] {
        assert_eq!(truth(filter, VALUE), Some(false), "{filter}");
    }
}

#[test]
fn what_a_filter_cannot_read_passes_neither_it_nor_its_negation() {
    for filter in [
        "value.missing != 'secret'",
        "value.missing == null",
        "header.zone != 'secret'",
        "header.none != 'secret'",
        "value.px != 'secret'",
        "value.none != 'secret'",
        "value.side != value.none",
        "value.tags != 'secret'",
        "value.side in [1, 2]",
        "1 in value.tags",
        "'s' in value.side",
        "value.px.contains('1')",
        "value.side",
        "int(key) != 1",
        "value.missing == 1 || partition == 0",
        "value.missing == 1 && partition == 3",
    ] {
        assert_eq!(truth(filter, VALUE), None, "{filter}");
    }
    for value in [
        &b"plain"[..],
        b"",
        br#"{"a":1"#,
        br#"{"a":1}x"#,
        b"{\"b\":\"\xff\"}",
    ] {
        assert_eq!(truth("has(value.a)", value), None);
    }
    let matches = |filter| with(None, |one| Filter::parse(filter).unwrap().matches(&one));
    assert!(matches("value == null") && !matches("!has(value.a)"));
}

#[test]
fn the_last_member_of_a_name_counts_however_it_is_spelled() {
    assert_eq!(truth("value.a == 2", br#"{"a":1,"\u0061":2}"#), Some(true));
    assert_eq!(
        truth("has(value.a.b.c)", br#"{"a":{"b":{"c":1}},"a":{}}"#),
        Some(false)
    );
}

#[test]
fn json_behind_a_schema_id_has_fields() {
    assert_eq!(truth("value.a == 1", b"\0\0\0\0\xf7{\"a\":1}"), Some(true));
}

#[test]
fn the_callers_priority_wins_over_the_header() {
    let filter = Filter::parse("priority >= 5").unwrap();
    assert!(filter.reads_priority() && !Filter::parse("value.priority").unwrap().reads_priority());
    assert!(with(None, |one| !filter.matches(&one)
        && filter.matches(&one.with_priority(5))));
}

#[test]
fn a_value_beyond_the_bounds_is_reported_only_if_it_matters() {
    let padded = |bytes: usize| format!(r#"{{"a":1}}{}"#, " ".repeat(bytes - 7)).into_bytes();
    assert_eq!(verdict("value.a == 1", &padded(65_536)), Verdict::Match);
    let nested = |levels: usize| {
        format!(
            r#"{{"a":1,"b":{}{}}}"#,
            "[".repeat(levels - 1),
            "]".repeat(levels - 1)
        )
    };
    assert_eq!(
        verdict("value.a == 1", nested(32).as_bytes()),
        Verdict::Match
    );
    for value in [padded(65_537), nested(33).into_bytes()] {
        assert_eq!(verdict("value.a == 1", &value), Verdict::TooLarge);
        assert_eq!(verdict("!has(value.z)", &value), Verdict::TooLarge);
        assert_eq!(
            verdict("value.a == 1 || partition == 3", &value),
            Verdict::Match
        );
        assert_eq!(
            verdict("value.a == 1 && partition == 0", &value),
            Verdict::NoMatch
        );
    }
    assert!(finds("value.a == 1", &padded(65_537)));
    let escaped = json!({"a": "\n".repeat(30_000)}).to_string();
    let walks = |count: usize| {
        verdict(
            &vec!["value.a.contains('x')"; count].join("||"),
            escaped.as_bytes(),
        )
    };
    assert_eq!((walks(4), walks(5)), (Verdict::NoMatch, Verdict::TooLarge));
}

#[test]
fn escaped_text_is_found_across_the_borders_of_windows() {
    for before in (2_035..2_055).chain(4_080..4_100) {
        let value = json!({"a": format!("\n{}needle", "n".repeat(before))}).to_string();
        assert_eq!(
            truth("value.a.contains('needle')", value.as_bytes()),
            Some(true)
        );
        assert_eq!(
            truth("value.a.contains('needles')", value.as_bytes()),
            Some(false)
        );
    }
}

#[test]
fn judging_allocates_nothing() {
    let text = "value.note.contains('😀') && 'b' in value.tags && value.px > 100 && priority == 2";
    let filter = Filter::parse(text).unwrap();
    let counted = with(Some(VALUE), |one| {
        allocation_counter::measure(|| assert!(filter.matches(&one)))
    });
    assert_eq!(counted.count_total, 0);
}

#[test]
fn a_mistake_is_told_with_place_why_and_fix() {
    let fields: Vec<String> = (0..64).map(|index| format!("value.f{index}")).collect();
    for (filter, place, said) in [
        ("", 1, "the filter ends where a name"),
        ("header.region = 'eu'", 15, "write =="),
        ("header.region == eu", 18, "`eu` is unknown"),
        ("key == 'é' and size > 1", 12, "join conditions with &&"),
        ("header.trace-id == 'a'", 13, "header[\"trace-id\"]"),
        ("header.tries > 3", 1, "int(header.tries)"),
        ("timestamp > '2030'", 1, "compares a number with text"),
        ("timestamp > timestamp('noon')", 23, "no time"),
        ("!value.px > 1", 1, "binds tighter"),
        ("(size > 1", 10, "close the bracket"),
        ("key == 'a", 8, "close its quotes"),
        (r"key == '\q'", 9, "no escape"),
        ("key.matches('a')", 5, "startsWith"),
        ("size > 1kb", 8, "`1kb` is no number"),
        ("value.a > null", 1, "no order"),
        ("key in [1]", 9, "text with a number"),
        ("has(key)", 5, "key != null"),
        ("key", 4, "a comparison"),
        (&" ".repeat(1_025), 1_025, "the limit is 1024"),
        (&format!("{}value.a", "!".repeat(256)), 257, "256 steps"),
        (&"(".repeat(33), 34, "32 levels"),
        (&fields.join("||"), 689, "63 fields"),
    ] {
        let error = Filter::parse(filter).unwrap_err();
        assert!(error.to_string().contains(said), "{filter}: {error}");
        assert_eq!(error.place, place, "{filter}: {error}");
    }
}

#[test]
fn all_words_of_a_search_must_hold() {
    for words in [
        "",
        "sell",
        "eu-w",
        "u-42 sell",
        "-buy",
        "key:42",
        "header.region:west",
        "header.region=eu-west",
        "header.zone!=a",
        "header.retry-count>3",
        "value.px>100",
        "value.px>=101.5 value.px<102",
        "value.side=sell",
        "value.side:el",
        "value.account.desk=eq",
        "value.legs.0.qty=3",
        "value.order-id=7",
        "-value.nothing=1",
        "value.px > 100 AND value.side = sell",
        "'\"side\":\"sell\"'",
        "true",
        "\"sell",
        "-'a && b'",
        "value.px < 1 || key.startsWith('u-')",
    ] {
        assert!(finds(words, VALUE), "{words}");
    }
    for words in [
        "u-42 buy",
        "key:sell",
        "header.zone:west",
        "value.px!=101.5",
        "value.legs.1.qty=3",
        "-value.side=sell",
        "value.nothing=1",
        "sell and u-42",
    ] {
        assert!(!finds(words, VALUE), "{words}");
    }
    assert!(finds("text", b"\xff text") && !finds("value.px>1", b"plain text"));
}

#[test]
fn a_search_that_is_cel_with_a_mistake_is_refused() {
    for text in [
        "value.px > 1 && side == 'a'",
        "key == u-42",
        "has(px)",
        &"x".repeat(1_025),
    ] {
        assert!(Filter::parse_search(text).is_err(), "{text}");
    }
}

fn scalar() -> impl Strategy<Value = Value> {
    prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        (-3..3_i64).prop_map(Value::from),
        (-6..6_i32).prop_map(|halves| Value::from(f64::from(halves) / 2.0)),
        "[a\"\\\\\n\u{1}é😀]{0,2}".prop_map(Value::from),
        "[a-c\"]{7,20}".prop_map(Value::from),
    ]
}

fn document() -> impl Strategy<Value = Value> {
    let object =
        |inner| prop::collection::btree_map("[abé]", inner, 0..5).prop_map(|all| json!(all));
    let inner = scalar().prop_recursive(3, 16, 3, move |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..3).prop_map(Value::from),
            object(inner)
        ]
    });
    object(inner.boxed())
}

/// A condition as text, and what a tree of the document says to it.
fn asked(
    document: &Value,
    (path, sign, constant): &(usize, usize, Value),
) -> (String, Option<bool>) {
    let paths = [
        (".a", "/a"),
        ("['é']", "/é"),
        (".a.b", "/a/b"),
        (".b[1]", "/b/1"),
        (".b[0].a", "/b/0/a"),
    ];
    let ((path, pointer), is_ordered) =
        (paths[*path], constant.is_string() || constant.is_number());
    let found = document.pointer(pointer);
    let order = found.and_then(|found| match (found, constant) {
        (_, Value::Null) => Some(found.is_null().cmp(&true)),
        (Value::Bool(left), Value::Bool(right)) => Some(left.cmp(right)),
        (Value::String(left), Value::String(right)) => Some(left.cmp(right)),
        _ => found.as_f64()?.partial_cmp(&constant.as_f64()?),
    });
    let texts = found.and_then(Value::as_str).zip(constant.as_str());
    let (test, truth) = match sign {
        0 => return (format!("has(value{path})"), Some(found.is_some())),
        1 if is_ordered => (format!(" < {constant}"), order.map(|order| order.is_lt())),
        2 if constant.is_string() => (
            format!(".contains({constant})"),
            texts.map(|(all, part)| all.contains(part)),
        ),
        3 if constant.is_string() => (
            format!(".endsWith({constant})"),
            texts.map(|(all, end)| all.ends_with(end)),
        ),
        4 => (format!(" != {constant}"), order.map(|order| order.is_ne())),
        _ => (format!(" == {constant}"), order.map(|order| order.is_eq())),
    };
    (format!("value{path}{test}"), truth)
}

proptest! {
    #[test]
    fn skimming_says_what_a_parsed_tree_says(
        document in document(),
        conditions in prop::collection::vec((0..5_usize, 0..6_usize, scalar()), 3),
        is_pretty: bool,
    ) {
        let text = if is_pretty { format!("{document:#}") } else { document.to_string() };
        let text = if is_pretty { text.replace('é', "\\u00E9").replace('😀', "\\ud83d\\ude00") } else { text };
        let all: Vec<_> = conditions.iter().map(|one| asked(&document, one)).collect();
        for (filter, expected) in &all {
            prop_assert_eq!(truth(filter, text.as_bytes()), *expected, "{}", filter);
        }
        // With unknown between false and true, `&&` is the minimum and `||` the maximum.
        let rank = |truth: Option<bool>| truth.map_or(1, |is| 2 * u8::from(is));
        let whole = format!("{} && !({}) || {}", all[0].0, all[1].0, all[2].0);
        let expected = rank(all[0].1).min(2 - rank(all[1].1)).max(rank(all[2].1));
        prop_assert_eq!(rank(truth(&whole, text.as_bytes())), expected, "{}", whole);
    }

    #[test]
    fn a_damaged_value_has_fields_exactly_if_a_parser_reads_it(
        document in document(),
        damage in prop::collection::vec((any::<prop::sample::Index>(), prop::sample::select(&b"\"\\{}[],:0-.eu \n\x1f\xff"[..])), 16),
    ) {
        for (place, byte) in damage {
            let mut text = document.to_string().into_bytes();
            let at = place.index(text.len());
            text[at] = byte;
            let expected = serde_json::from_slice::<Value>(&text).ok().map(|tree| tree.get("a").is_some());
            prop_assert_eq!(truth("has(value.a)", &text), expected, "{}", text.escape_ascii());
        }
    }
}
