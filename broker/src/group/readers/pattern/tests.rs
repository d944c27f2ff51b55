//! Tests of client expressions and of scans over many names.

use api::metadata::TopicKey;
use model::ids::{PartitionId, TopicId};

use super::*;

#[test]
fn an_expression_matches_whole_names() {
    let is_match = |pattern: &str, name: &str| {
        let programs = compile(pattern).expect("valid");
        let is_match = |one: &Program| {
            let is_match = one.regex.is_match(name);
            assert!(!is_match || name.starts_with(&one.prefix), "{one:?}");
            assert!(!is_match || name > one.start().as_str(), "{one:?}");
            is_match
        };
        programs.iter().any(is_match)
    };
    assert!(is_match("orders-.*", "orders-eu"));
    assert!(!is_match("orders", "orders-eu"));
    assert!(!is_match("orders", "my-orders"));
    assert!(is_match("a|b.*", "bills"));
    assert!(
        !is_match("a|b.*", "about"),
        "the alternatives are whole, too"
    );
    assert!(is_match("\\Qa.b\\E.*", "a.bc"));
    assert!(!is_match("\\Qa.b\\E.*", "axbc"));
    assert!(is_match("(?i)ORDERS", "orders"));
    assert!(is_match("(?i)ORDERS|BILLS", "bills"), "flags hold for all");
    assert!(is_match("^(?:orders|bills)-[a|b]$", "bills-|"));
    assert!(is_match("^(orders|bills)$", "bills"));
    assert!(is_match("(a|b)|(c|d)", "c"));
    assert!(is_match("[]|]x|y", "|x"), "a bracket may be in a class");
    assert!(is_match("orders?-*x{0,1}", "order"));
    assert!(is_match("or\\.d+-(eu|us)", "or.dd-us"));
    assert!(!is_match("orders\\$", "orders"));
}

#[test]
fn an_expression_may_name_many_topics() {
    let names: Vec<String> = (0..150).map(|one| format!("inventory-{one:03}")).collect();
    let names = names.join("|");
    for (pattern, is_strict) in [
        (names.clone(), true),
        (format!("^({names})$"), true),
        (format!("(?i)(?:{names})"), false),
        (format!("(a|b){{0}}({names})(a|b)?"), true),
    ] {
        let programs = compile(&pattern).expect("valid");
        assert!(programs.len() <= 2 * PROGRAMS + 1, "{}", programs.len());
        let is_match = |name: &str| programs.iter().any(|one| one.regex.is_match(name));
        assert!(is_match("inventory-000"));
        assert!(is_match("inventory-149"));
        assert!(!is_match("inventory-150"));
        assert_eq!(is_match("Inventory-077"), !is_strict, "{pattern}");
    }
    let repeated = format!("({names})+");
    assert!(compile(&repeated).is_err(), "too much for one comparison");
}

#[test]
fn what_is_no_expression_is_refused() {
    let long = "a".repeat(PATTERN_BYTES_MAX + 1);
    for pattern in [
        "[",
        "a)|(b",
        "(?=a)",
        "(a)\\1",
        "((a{1000}){1000}){1000}",
        &long,
    ] {
        assert_eq!(compile(pattern).err(), Some(GroupError::InvalidPattern));
    }
}

/// A number of topics, named `t0000` and on.
struct Many(usize);

impl Topics for Many {
    fn resolve(&self, _key: &TopicKey) -> Option<(String, TopicId, u32)> {
        None
    }

    fn keeper_of(&self, _group: &str) -> Option<(String, PartitionId)> {
        None
    }

    fn version(&self) -> TopicsVersion {
        TopicsVersion {
            topics: self.0,
            ..TopicsVersion::default()
        }
    }

    fn names_after(&self, name: &str, count: usize) -> Vec<String> {
        let all = (0..self.0).map(|number| format!("t{number:04}"));
        all.filter(|other| other.as_str() > name)
            .take(count)
            .collect()
    }
}

/// Expressions with the names that they match, which are counted in `names`.
#[derive(Default)]
struct Group {
    patterns: Patterns,
    names: Names,
}

impl Group {
    fn of(patterns: &[&str]) -> Self {
        let mut group = Self::default();
        for pattern in patterns {
            group.patterns.add(pattern);
        }
        group
    }

    /// Runs one bounded step.
    fn look(&mut self, at: Instant, topics: &dyn Topics) -> Look {
        let mut work = Work::default();
        let (patterns, names) = (&mut self.patterns, &mut self.names);
        let look = patterns.look_for(at, topics, names, &mut work);
        let largest = COMPILE_WORK * 3 * PROGRAMS * PROGRAM_BYTES_MAX;
        assert!(work.spent <= WORK_PER_PIECE + largest);
        look
    }

    fn count(&self, pattern: &str) -> usize {
        self.patterns.topics_of(pattern).count()
    }
}

const AT: Instant = Instant::from_nanos(1);

#[test]
fn many_names_are_compared_in_pieces_and_count_together() {
    let mut group = Group::of(&["(t)..00"]);
    let topics = Many(2_500);
    let mut pieces = 1;
    while group.look(AT, &topics) == Look::Under {
        assert!(group.patterns.take_news().is_empty());
        assert_eq!(group.count("(t)..00"), 0);
        pieces += 1;
    }
    assert!((2..20).contains(&pieces), "{pieces}");
    assert_eq!(group.patterns.take_news().len(), 1);
    assert_eq!(group.count("(t)..00"), 25);
}

#[test]
fn names_that_begin_otherwise_are_not_compared() {
    let mut group = Group::of(&["t24.*|t00\\d\\d|u.*"]);
    assert_eq!(group.look(AT, &Many(2_500)), Look::Complete);
    assert_eq!(group.count("t24.*|t00\\d\\d|u.*"), 200);
}

#[test]
fn the_worst_expression_takes_many_pieces_and_does_not_hold_up_others_for_ever() {
    let worst = "(?:.?){80}";
    let mut group = Group::of(&[worst, "t0000"]);
    let mut pieces = 0;
    while group.look(AT, &Many(500)) == Look::Under {
        pieces += 1;
        // Others come and go all the time.
        let other = format!("a{pieces}");
        group.patterns.add(&other);
        if pieces % 2 == 0 {
            group.patterns.remove(&other);
        }
        if group.count("t0000") == 1 {
            break;
        }
    }
    assert!((5..100).contains(&pieces), "{pieces}");
    assert_eq!(group.count(worst), 500);
    assert!(group.patterns.knows_first());
}

#[test]
fn new_topics_are_looked_at_after_a_while_and_new_expressions_at_once() {
    let mut group = Group::of(&["t.*"]);
    group.look(AT, &Many(3));
    group.look(AT, &Many(4));
    assert_eq!(group.count("t.*"), 3);
    group.patterns.add("t000[0-3]");
    group.look(AT, &Many(4));
    assert_eq!(group.count("t000[0-3]"), 4);
    assert_eq!(group.count("t.*"), 3, "it does not begin anew for others");
    group.look(AT.after(INTERVAL), &Many(4));
    assert_eq!(group.count("t.*"), 4);
    group.patterns.add("t.*");
    for _ in 0..2 {
        group.patterns.remove("t.*");
        group.patterns.forget_unused(&mut group.names);
        let users = group.patterns.known.get("t.*").map(|known| known.users);
        assert_eq!(group.count("t.*"), 4 * users.unwrap_or(0));
    }
    group.patterns.remove("t000[0-3]");
    group.patterns.add("t000[0-3]");
    group.patterns.forget_unused(&mut group.names);
    assert_eq!(group.count("t000[0-3]"), 4, "it came back at once");
}
