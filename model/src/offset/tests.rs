//! Tests of offsets and epochs.

use super::*;

#[test]
fn negative_numbers_of_the_wire_are_no_offsets() {
    assert_eq!(Offset::from_wire(-1), None);
    assert_eq!(Offset::from_wire(i64::MIN), None);
    assert_eq!(Offset::from_wire(0), Some(Offset::ZERO));
    assert_eq!(Offset::from_wire(i64::MAX), Some(Offset::MAX));
    assert_eq!(Offset::MAX.to_wire(), i64::MAX);
}

#[test]
fn additions_end_at_the_largest_offset() {
    assert_eq!(Offset::new(5).checked_add(3), Some(Offset::new(8)));
    assert_eq!(Offset::MAX.checked_add(0), Some(Offset::MAX));
    assert_eq!(Offset::MAX.checked_add(1), None);
    assert_eq!(Offset::new(1).checked_add(u64::MAX), None);
    assert_eq!(Offset::ZERO.next(), Offset::new(1));
}

#[test]
fn distance_is_zero_backwards() {
    assert_eq!(Offset::new(3).distance(Offset::new(10)), 7);
    assert_eq!(Offset::new(10).distance(Offset::new(3)), 0);
    assert_eq!(Offset::new(4).distance(Offset::new(4)), 0);
}

#[test]
fn negative_numbers_of_the_wire_are_no_epochs() {
    assert_eq!(LeaderEpoch::from_wire(-1), None);
    assert_eq!(LeaderEpoch::from_wire(0), Some(LeaderEpoch::ZERO));
    let last = LeaderEpoch::from_wire(i32::MAX).unwrap();
    assert_eq!(last.to_wire(), i32::MAX);
    assert_eq!(LeaderEpoch::ZERO.next().get(), 1);
}

#[test]
fn both_show_as_numbers() {
    assert_eq!(Offset::new(42).to_string(), "42");
    assert_eq!(LeaderEpoch::new(9).to_string(), "9");
}

#[test]
fn a_time_of_day_is_the_last_one_and_an_end_is_the_next_after_its_start() {
    const HOUR: i64 = 3_600_000;
    let now = 58 * HOUR;
    let at = |hours: i64| Some(Place::Each(Position::Time(hours * HOUR)));
    let parse = |text| Place::parse(text, None, now);
    assert_eq!(
        (parse("09:00"), parse("@10:00:00"), parse("11:00")),
        (at(57), at(58), at(35))
    );
    let end = |from, text| parse(from).unwrap().parse_end(text, None, now);
    assert_eq!(
        (end("09:00", "16:00"), end("11:00", "16:00")),
        (at(64), at(40))
    );
    assert_eq!(
        (end("22:00", "02:00"), end("start", "16:00")),
        (at(50), at(40))
    );
    assert_eq!(
        (parse("24:00"), parse("0:42"), parse("+9:30")),
        (None, None, None)
    );
}

#[test]
fn committed_needs_a_group() {
    let billing = Some(Place::Group("billing".to_owned()));
    assert_eq!(Place::parse("group:billing", Some("other"), 0), billing);
    assert_eq!(Place::parse("committed", Some("billing"), 0), billing);
    assert_eq!(Place::parse("committed", None, 0), None);
    assert_eq!(Place::parse("group:", None, 0), None);
}
