//! The forms of an offset on the command line.

use super::{Place, Position, place};

#[test]
fn every_documented_form_parses() {
    let parse = |text| match place(text, None).expect(text) {
        Place::Each(position) => position,
        Place::Group(name) => panic!("{text} is no group {name}"),
    };
    assert_eq!(parse("start"), Position::Start);
    assert_eq!(parse("beginning"), Position::Start);
    assert_eq!(parse("end"), Position::End);
    assert_eq!(parse("42"), Position::At(42));
    assert_eq!(parse("-10"), Position::BeforeEnd(10));
    assert_eq!(parse("+5"), Position::AfterStart(5));
    assert_eq!(parse("@1760000000000"), Position::Time(1_760_000_000_000));
    assert_eq!(parse("s@7"), Position::Time(7));
}

#[test]
fn an_unknown_form_is_a_usage_error_that_shows_the_forms() {
    let failure = place("soon", None).expect_err("not an offset");
    assert!(failure.to_string().contains("fix: use start, end, 42"));
}
