//! Tests of the results and cost of resolving subscriptions.

use std::cell::Cell;
use std::time::Duration;

use model::ids::PartitionId;
use model::prng::Prng;

use super::*;

/// Topics, and how many were looked up.
#[derive(Default)]
struct Counted {
    all: Found,
    asked: Cell<usize>,
}

impl Counted {
    fn set(&mut self, number: u8, partitions: u32) {
        let id = TopicId::from_bytes([number; 16]);
        self.all.insert(format!("t{number}"), (id, partitions));
    }
}

impl Topics for Counted {
    fn resolve(&self, key: &TopicKey) -> Option<(String, TopicId, u32)> {
        self.asked.set(self.asked.get() + 1);
        let TopicKey::Name(name) = key else {
            panic!("{key:?}")
        };
        let (id, partitions) = self.all.get(name)?;
        Some((name.clone(), *id, *partitions))
    }

    fn keeper_of(&self, _group: &str) -> Option<(String, PartitionId)> {
        None
    }

    fn version(&self) -> TopicsVersion {
        let partitions = self.all.values().map(|(_, count)| u64::from(*count));
        TopicsVersion {
            topics: self.all.len(),
            partitions: partitions.sum(),
            ..TopicsVersion::default()
        }
    }

    fn names_after(&self, name: &str, count: usize) -> Vec<String> {
        let later = self.all.keys().filter(|other| other.as_str() > name);
        later.take(count).cloned().collect()
    }
}

fn names(numbers: impl IntoIterator<Item = u8>) -> BTreeSet<String> {
    let numbers = numbers.into_iter();
    numbers.map(|number| format!("t{number}")).collect()
}

#[test]
fn a_member_that_subscribes_as_others_do_looks_no_topic_up() {
    let mut topics = Counted::default();
    (0..100).for_each(|number| topics.set(number, 1));
    let mut all = Subscriptions::default();
    let mut found = None;
    for member in 0..500 {
        let number = all.add(&names(0..100), None).number;
        assert_eq!(all.refresh(&mut found, &topics), member == 0);
        assert_eq!((number, topics.asked.get()), (1, 100));
    }
    all.add(&names(98..102), None);
    assert!(
        !all.refresh(&mut found, &topics),
        "there are no such topics"
    );
    assert_eq!(topics.asked.get(), 102);
}

#[test]
fn any_topic_may_be_read_until_the_first_look_at_expressions_is_complete() {
    let mut topics = Counted::default();
    (0..3).for_each(|number| topics.set(number, 1));
    let mut all = Subscriptions::default();
    assert!(!all.reads("t1"));
    all.add(&names([]), Some("t1"));
    assert!(all.reads("t1"));
    assert!(all.reads("t2"));
    all.match_topics(Instant::from_nanos(1), &topics);
    assert!(all.reads("t1"));
    assert!(!all.reads("t2"));
}

/// Expressions and their prefixes.
const PATTERNS: [(&str, &str); 4] = [("", "-"), ("t.*", "t"), ("t1.?", "t1"), ("x|t2.*", "t2")];

#[test]
fn subscriptions_come_to_what_all_members_together_ask_for() {
    for seed in 0..100 {
        let mut prng = Prng::new(seed);
        let mut topics = Counted::default();
        let mut all = Subscriptions::default();
        let mut found = None;
        let mut members: Vec<(BTreeSet<String>, &str, &str, u64)> = Vec::new();
        let mut now = Instant::from_nanos(1);
        for _ in 0..60 {
            let mut below = |count| u8::try_from(prng.below(count)).unwrap();
            match below(4) {
                0 => topics.set(below(30), u32::from(below(5))),
                1 if !members.is_empty() => {
                    let at = usize::from(below(members.len() as u64));
                    let (names, pattern, ..) = members.swap_remove(at);
                    all.remove(&names, Some(pattern));
                }
                _ => {
                    let first = below(30);
                    let own = names(first..first + below(3));
                    let (pattern, prefix) = PATTERNS[usize::from(below(4))];
                    let number = all.add(&own, Some(pattern)).number;
                    members.push((own, pattern, prefix, number));
                }
            }
            now = now.after(Duration::from_secs(10));
            assert_eq!(all.match_topics(now, &topics), Look::Complete);
            all.refresh(&mut found, &topics);
            let found = found.as_ref().unwrap();
            let is_asked = |name: &String, (own, _, prefix, _): &(BTreeSet<String>, _, &str, _)| {
                own.contains(name) || name.starts_with(prefix)
            };
            let asked = topics.all.iter();
            let asked = asked.filter(|(name, _)| members.iter().any(|one| is_asked(name, one)));
            assert!(asked.eq(found), "seed {seed}: {found:?}");
            let (places, numbers) = all.places(found);
            for member in &members {
                let own = found.keys().enumerate();
                let own = own.filter(|(_, name)| is_asked(name, member));
                let own: Vec<usize> = own.map(|(place, _)| place).collect();
                assert_eq!(places[numbers[&member.3]], own, "seed {seed}");
            }
        }
    }
}
