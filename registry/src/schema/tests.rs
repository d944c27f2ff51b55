//! The three languages, by the cases in the files beside this one.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::*;

fn cases(file: &'static str) -> impl Iterator<Item = (&'static str, Format, Vec<&'static str>)> {
    file.lines()
        .filter(|line| !line.starts_with('#'))
        .map(|line| {
            let mut cells = line.split(" | ");
            (
                line,
                Format::named(cells.next().unwrap()).unwrap(),
                cells.collect(),
            )
        })
}

fn expanded(text: &str) -> String {
    let forms = [
        ("R(", r#"{"type":"record","name":"R","fields":["#),
        ("M(", r#"syntax = "proto3"; message M {"#),
        ("P(", "message M {"),
        (
            "C(",
            r#"{"type":"object","additionalProperties":false,"properties":{"#,
        ),
    ];
    let end = if text.contains("R(") {
        "]}"
    } else if text.contains("C(") {
        "}}"
    } else {
        "}"
    };
    forms
        .iter()
        .fold(text.replace(')', end), |text, (short, long)| {
            text.replace(short, long)
        })
}

fn parsed(format: Format, text: &str) -> Schema {
    Schema::parse(format, text, &[]).unwrap_or_else(|why| panic!("{text}: {why}"))
}

fn verdict(reader: &Schema, writer: &Schema) -> &'static str {
    let mut comparison = Comparison::new();
    reader.compare(writer, &mut comparison);
    comparison
        .conflicts
        .first()
        .map_or("ok", |conflict| conflict.rule)
}

fn flaw(schema: &Schema, bytes: &[u8]) -> String {
    let mut result = Ok(());
    let counted = allocation_counter::measure(|| {
        result = schema.check(Payload {
            header: None,
            bytes,
        })
    });
    assert_eq!(counted.count_total, 0, "a program does not allocate");
    result.map_or_else(
        |flaw| format!("{}: {}", flaw.name, flaw.what),
        |()| "ok".to_owned(),
    )
}

#[test]
fn each_change_of_a_schema_gets_its_verdict_in_both_directions() {
    let wrong = cases(include_str!("compatibility.txt")).filter_map(|(line, format, cells)| {
        let [old, new] = [0, 1].map(|at| parsed(format, &expanded(cells[at])));
        let found = [
            verdict(&new, &old),
            verdict(&old, &new),
            verdict(&old, &old),
            verdict(&new, &new),
        ];
        (found != [cells[2], cells[3], "ok", "ok"]).then(|| format!("{line}: {found:?}"))
    });
    assert_eq!(Vec::from_iter(wrong), [""; 0]);
}

#[test]
fn each_payload_gets_its_verdict_without_an_allocation() {
    let wrong = cases(include_str!("payloads.txt")).filter_map(|(line, format, cells)| {
        let bytes = match format {
            Format::Json => cells[1].into(),
            Format::Avro | Format::Protobuf => Vec::from_iter(
                cells[1]
                    .split(' ')
                    .map(|byte| u8::from_str_radix(byte, 16).unwrap()),
            ),
        };
        let found = flaw(&parsed(format, &expanded(cells[0])), &bytes);
        (!found.contains(cells[2])).then(|| format!("{line}: {found}"))
    });
    assert_eq!(Vec::from_iter(wrong), [""; 0]);
}

#[test]
fn each_invalid_schema_is_refused_with_its_reason() {
    let wrong = cases(include_str!("invalid.txt")).filter_map(|(line, format, cells)| {
        let found = Schema::parse(format, &expanded(cells[0]), &[])
            .err()
            .unwrap_or_default();
        (!found.contains(cells[1])).then(|| format!("{line}: {found}"))
    });
    assert_eq!(Vec::from_iter(wrong), [""; 0]);
}

#[test]
fn spellings_of_an_avro_schema_have_one_text() {
    let long = r#"{"fields": [{"type": {"type": "int"}, "name": "a"}, {"name": "b", "type": ["null", "x.y.R"]}], "name": "x.y.R", "type": "record"}"#;
    let short = r#"{"type":"record","name":"R","namespace":"x.y","fields":[{"name":"a","type":"int"},{"name":"b","type":["null","R"]}]}"#;
    assert_eq!(parsed(Format::Avro, long).text, short);
}

const PROTO: &str = r#"
syntax = 'proto2'; // A comment.
package shop.v1;
import public "google/protobuf/timestamp.proto";
option java_package = "com." "shop\t";
/* Another. */
message Order {
  reserved 20 to 22, 30; reserved "old";
  extensions 100 to max;
  optional string note = 0x2 [default = "a\"b", json_name = "remark"];
  required .google.protobuf.Timestamp at = 1;
  map<string, Line> lines = 3;
  oneof payer { int64 account = 4; State state = 5 [deprecated = true]; }
  repeated double prices = 6 [packed = true];
  message Line { optional float weight = 1 [default = -1.5e-3]; }
  enum State { option allow_alias = true; NEW = 0; FRESH = 0; GONE = -1; reserved 5 to 6; }
}
extend Order { optional bool gift = 100; }
service Shop { rpc Place (stream Order) returns (Order.Line); }
"#;

#[test]
fn a_protobuf_text_and_its_descriptor_are_one_schema() {
    let proto3 = expanded(
        "M(optional int32 a = 2; oneof o { M m = 1; } map<int32, E> e = 3; enum E { X = 0; })",
    );
    for source in [PROTO, &proto3] {
        let text = parsed(Format::Protobuf, source);
        let descriptor = parsed(
            Format::Protobuf,
            &STANDARD.encode(text.descriptor().unwrap()),
        );
        assert_eq!(descriptor.normal, text.normal);
        assert_eq!(parsed(Format::Protobuf, &text.text).text, text.text);
    }
}

#[test]
fn custom_options_of_protobuf_stay_in_the_text() {
    let source = r#"message M { optional bytes d = 1 [(confluent.field_meta) = {params: [{key: "scale"}]}, (a.b).c = -inf]; }"#;
    let text = parsed(Format::Protobuf, source).text;
    assert!(
        text.contains(
            r#"[(confluent.field_meta) = { params : [ { key : "scale" } ] }, (a.b).c = -inf]"#
        ),
        "{text}"
    );
}

#[test]
fn the_entry_of_a_map_keeps_its_place_before_another_message() {
    let source = expanded(
        "M(repeated AEntry a = 1; message AEntry { option map_entry = true; string key = 1; string value = 2; } message B { int32 n = 1; })",
    );
    let normal = parsed(Format::Protobuf, &parsed(Format::Protobuf, &source).normal);
    assert_eq!(flaw(&normal, &[4, 0, 2, 8, 1]), "ok");
}

#[test]
fn deep_schemas_and_payloads_are_refused_and_do_not_overflow_the_stack() {
    let deep = |open: &str, middle: &str, close: &str| {
        [open.repeat(50_000), middle.to_owned(), close.repeat(50_000)].concat()
    };
    assert!(
        Schema::parse(
            Format::Avro,
            &deep(r#"{"type":"array","items":"#, "\"int\"", "}"),
            &[]
        )
        .is_err()
    );
    assert!(Schema::parse(Format::Json, &deep(r#"{"not":"#, "{}", "}"), &[]).is_err());
    assert!(Schema::parse(Format::Protobuf, &deep("message M {", "", "}"), &[]).is_err());
    let list = parsed(
        Format::Avro,
        &expanded(r#"R({"name":"next","type":["null","R"]})"#),
    );
    assert!(flaw(&list, &[2; 50_000]).contains("too deeply"));
    assert!(
        flaw(&parsed(Format::Json, "{}"), deep("[", "", "]").as_bytes()).contains("too deeply")
    );
    let nested = (0..120).fold(Vec::new(), |inner: Vec<u8>, _| {
        let size = u8::try_from(inner.len() % 128).unwrap();
        [
            vec![0x0a, size | 0x80, u8::try_from(inner.len() / 128).unwrap()],
            inner,
        ]
        .concat()
    });
    assert!(
        flaw(
            &parsed(Format::Protobuf, &expanded("M(M m = 1;)")),
            &[vec![0], nested].concat()
        )
        .contains("too deeply")
    );
}

#[test]
fn a_long_chain_of_references_ends_the_comparison() {
    let links = (0..3_000).map(|at| {
        format!(
            r##""{at}":{{"items":{{"$ref":"#/$defs/{}"}}}}"##,
            (at + 1) % 3_000
        )
    });
    let chain = parsed(
        Format::Json,
        &format!(
            r##"{{"$ref":"#/$defs/0","$defs":{{{}}}}}"##,
            Vec::from_iter(links).join(",")
        ),
    );
    assert_eq!(verdict(&chain, &chain), "TOO_COMPLEX");
}

#[test]
fn alternatives_that_double_at_each_level_exhaust_the_budget() {
    let level = |at| {
        format!(
            r##""{at}":{{"anyOf":[{{"$ref":"#/$defs/{0}"}},{{"$ref":"#/$defs/{0}"}}]}}"##,
            at + 1
        )
    };
    let text = format!(
        r##"{{"not":{{"$ref":"#/$defs/0"}},"$defs":{{{},"60":false}}}}"##,
        Vec::from_iter((0..60).map(level)).join(",")
    );
    let schema = parsed(Format::Json, &text);
    assert!(flaw(&schema, b"1").contains("too many steps"));
    assert_eq!(verdict(&schema, &schema), "ok");
}

#[test]
fn a_repeated_item_is_found_in_a_long_array() {
    let schema = parsed(Format::Json, r#"{"uniqueItems":true}"#);
    let mut items = Vec::from_iter(0..5_000);
    assert_eq!(flaw(&schema, format!("{items:?}").as_bytes()), "ok");
    items.push(2_500);
    assert!(flaw(&schema, format!("{items:?}").as_bytes()).contains("twice"));
}

#[test]
fn damaged_cases_cause_no_panic() {
    let lines = include_str!("compatibility.txt")
        .lines()
        .chain(include_str!("payloads.txt").lines());
    let mut seeds = Vec::from_iter(
        lines
            .flat_map(|line| line.split(" | ").skip(1).take(2))
            .map(|cell| expanded(cell).into_bytes()),
    );
    let descriptor = parsed(Format::Protobuf, PROTO)
        .descriptor()
        .unwrap()
        .to_vec();
    seeds.extend(std::iter::repeat_n([PROTO.into(), descriptor], 30).flatten());
    let mut prng = model::prng::Prng::new(7);
    let mut below = |bound: usize| usize::try_from(prng.below(bound as u64)).unwrap();
    for _ in 0..3_000 {
        let mut data = [(); 3].map(|()| seeds[below(seeds.len())].clone())[..=below(3)].join(&0xff);
        for _ in 0..below(3) {
            let (at, from) = (below(data.len()), below(data.len()));
            data[at] = data[from];
        }
        crate::foreign::schemas(&data);
    }
}

#[test]
fn white_space_and_digits_cost_steps_for_each_alternative() {
    let parts = [r#"{"maxProperties":2}"#; 100].join(",");
    let schema = parsed(Format::Json, &format!(r#"{{"allOf":[{parts}]}}"#));
    assert_eq!(flaw(&schema, b"{}"), "ok");
    let space = " ".repeat(1_000);
    for value in [
        format!("{{{space}}}"),
        format!(r#"{{{space}"a":1}}"#),
        "1".repeat(1_000),
    ] {
        assert!(flaw(&schema, value.as_bytes()).contains("too many steps"));
    }
}

#[test]
fn the_branches_of_a_union_are_paid_for_before_they_are_listed() {
    let branch = |at| format!(r#"{{"type":"fixed","name":"f{at}","size":1}}"#);
    let union = format!("[{}]", Vec::from_iter((0..100).map(branch)).join(","));
    let mut comparison = Comparison::new();
    comparison.spend(crate::limits::COMPARISON_STEPS_MAX - 50);
    parsed(Format::Avro, r#""int""#).compare(&parsed(Format::Avro, &union), &mut comparison);
    assert_eq!(comparison.conflicts[0].rule, "TOO_COMPLEX");
}

#[test]
fn references_into_a_constant_cannot_multiply_it() {
    let pointer = |depth| format!(r##"{{"$ref":"#{}"}}"##, "/const".repeat(depth));
    let text = format!(
        r#"{{"allOf":[{}],"const":{{"const":{{"const":{{"const":"{}"}}}}}}}}"#,
        Vec::from_iter((1..4).map(pointer)).join(","),
        "a".repeat(1_000)
    );
    let why = Schema::parse(Format::Json, &text, &[]).unwrap_err();
    assert!(why.contains("too many $refs"), "{why}");
}
