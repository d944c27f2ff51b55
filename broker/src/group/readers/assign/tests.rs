//! Both assignors, on examples and on random groups.

mod model;

use ::model::prng::Prng;

use super::*;
use model::Subscriber as Member;

fn topic(number: u8) -> TopicId {
    TopicId::from_bytes([number; 16])
}

fn shares(targets: &[BTreeSet<TopicPartition>]) -> Vec<usize> {
    targets.iter().map(BTreeSet::len).collect()
}

/// Assigns, and checks the result against the reference model.
fn assign(
    assignor: Assignor,
    topics: &[(TopicId, u32)],
    members: &[Member<'_>],
) -> Vec<BTreeSet<TopicPartition>> {
    let mut shared: Vec<&[usize]> = members.iter().map(|one| one.topics.as_slice()).collect();
    shared.sort_unstable();
    shared.dedup();
    let subscribers = members.iter().map(|one| Subscriber {
        id: one.id,
        instance: one.instance,
        subscription: shared.binary_search(&one.topics.as_slice()).unwrap(),
        target: one.target,
    });
    let subscribers: Vec<_> = subscribers.collect();
    let demand = Demand {
        topics,
        subscriptions: &shared,
        subscribers: &subscribers,
    };
    let mut targets: Vec<_> = members.iter().map(|one| one.target.clone()).collect();
    for (reader, target) in assignor.assign(&demand) {
        targets[reader] = target;
    }
    let plain = match assignor {
        Assignor::Uniform => model::uniform(topics, members),
        Assignor::Range => model::range(topics, members),
    };
    assert_eq!(targets, plain, "{assignor:?} {topics:?} {members:?}");
    targets
}

/// Members `a`, `b`, ... with these topics and targets.
fn subscribers<'a>(
    topics: &[&[usize]],
    targets: &'a [BTreeSet<TopicPartition>],
) -> Vec<Member<'a>> {
    const IDS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
    let members = topics.iter().zip(targets).zip(IDS);
    let member =
        |((topics, target), id): ((&&[usize], &'a BTreeSet<TopicPartition>), &'a str)| Member {
            id,
            instance: None,
            topics: topics.to_vec(),
            target,
        };
    members.map(member).collect()
}

#[test]
fn range_gives_neighbouring_partitions_and_the_same_ones_of_equal_topics() {
    let topics = [(topic(1), 5), (topic(2), 5)];
    let none = vec![BTreeSet::new(); 2];
    let both: &[usize] = &[0, 1];
    let targets = assign(Assignor::Range, &topics, &subscribers(&[both, both], &none));
    let first: BTreeSet<_> = (0..3)
        .flat_map(|at| [place(topic(1), at), place(topic(2), at)])
        .collect();
    assert_eq!(targets[0], first);
    assert_eq!(shares(&targets), [6, 4]);
}

#[test]
fn range_puts_static_members_first() {
    let topics = [(topic(1), 2)];
    let none = vec![BTreeSet::new(); 2];
    let mut members = subscribers(&[&[0], &[0]], &none);
    members[1].instance = Some("one");
    let targets = assign(Assignor::Range, &topics, &members);
    assert_eq!(targets[1], BTreeSet::from([place(topic(1), 0)]));
}

#[test]
fn a_newcomer_takes_no_more_than_its_share() {
    let topics = [(topic(1), 4), (topic(2), 5)];
    let all = |count| 0..count;
    let mut old: BTreeSet<_> = all(4).map(|at| place(topic(1), at)).collect();
    old.extend(all(5).map(|at| place(topic(2), at)));
    let targets = [old.clone(), BTreeSet::new()];
    let both: &[usize] = &[0, 1];
    let new = assign(
        Assignor::Uniform,
        &topics,
        &subscribers(&[both, both], &targets),
    );
    assert_eq!(shares(&new), [5, 4]);
    assert!(new[0].is_subset(&old), "who stays gets nothing new");
}

#[test]
fn a_member_without_topics_gets_nothing() {
    let topics = [(topic(1), 3)];
    let none = vec![BTreeSet::new(); 2];
    for assignor in Assignor::ALL {
        let targets = assign(assignor, &topics, &subscribers(&[&[0], &[]], &none));
        assert_eq!(shares(&targets), [3, 0]);
    }
}

#[test]
fn every_partition_has_one_reader_that_subscribes_and_equal_readers_have_equal_shares() {
    for seed in 0..2_000 {
        let mut prng = Prng::new(seed);
        let count = usize::try_from(1 + prng.below(6)).unwrap();
        let topics: Vec<_> = (1..=1 + prng.below(4))
            .map(|id| {
                (
                    topic(u8::try_from(id).unwrap()),
                    u32::try_from(prng.below(9)).unwrap(),
                )
            })
            .collect();
        let are_alike = prng.chance(1, 2);
        let some: Vec<Vec<usize>> = (0..count)
            .map(|_| {
                (0..topics.len())
                    .filter(|_| are_alike || prng.chance(2, 3))
                    .collect()
            })
            .collect();
        let some: Vec<&[usize]> = some.iter().map(Vec::as_slice).collect();
        let mut targets = vec![BTreeSet::new(); count];
        for assignor in [
            Assignor::Uniform,
            Assignor::Range,
            Assignor::Uniform,
            Assignor::Uniform,
        ] {
            let members = subscribers(&some, &targets);
            let new = assign(assignor, &topics, &members);
            check(&topics, &some, &new);
            let new_shares = shares(&new);
            if are_alike && assignor == Assignor::Uniform {
                let (least, most) = (new_shares.iter().min(), new_shares.iter().max());
                assert!(
                    most.unwrap() - least.unwrap() <= 1,
                    "seed {seed}: {new_shares:?}"
                );
            }
            assert_eq!(
                assign(assignor, &topics, &members),
                new,
                "seed {seed}: the same again"
            );
            targets = new;
        }
        let settled = assign(Assignor::Uniform, &topics, &subscribers(&some, &targets));
        assert_eq!(settled, targets, "seed {seed}: nothing moves without need");
    }
}

fn check(topics: &[(TopicId, u32)], some: &[&[usize]], targets: &[BTreeSet<TopicPartition>]) {
    for (at, (topic, partitions)) in topics.iter().enumerate() {
        for partition in 0..*partitions {
            let one = place(*topic, partition);
            let readers: Vec<usize> = (0..targets.len())
                .filter(|reader| targets[*reader].contains(&one))
                .collect();
            let is_wanted = some.iter().any(|topics| topics.contains(&at));
            assert_eq!(readers.len(), usize::from(is_wanted), "{one:?}");
            assert!(readers.iter().all(|reader| some[*reader].contains(&at)));
        }
    }
    let all: usize = targets.iter().map(BTreeSet::len).sum();
    let there = topics.iter().map(|(_, partitions)| *partitions as usize);
    assert!(all <= there.sum(), "nothing is made up");
}

/// A group that members join one by one.
#[derive(Default)]
struct Growing {
    ids: Vec<String>,
    targets: Vec<BTreeSet<TopicPartition>>,
}

impl Growing {
    /// Adds a member. Returns how many targets changed, and whether ranking was skipped.
    fn join(&mut self, topics: &[(TopicId, u32)]) -> (usize, bool) {
        self.ids.push(format!("m{:05}", self.ids.len()));
        self.targets.push(BTreeSet::new());
        let all: Vec<usize> = (0..topics.len()).collect();
        let members = self.ids.iter().zip(&self.targets);
        let subscribers = members.map(|(id, target)| Subscriber {
            id,
            instance: None,
            subscription: 0,
            target,
        });
        let subscribers: Vec<_> = subscribers.collect();
        let demand = Demand {
            topics,
            subscriptions: &[&all],
            subscribers: &subscribers,
        };
        let is_settled = Plan::new(&demand).is_settled();
        let changes = Assignor::Uniform.assign(&demand);
        let count = changes.len();
        for (reader, target) in changes {
            self.targets[reader] = target;
        }
        (count, is_settled)
    }
}

#[test]
fn a_join_changes_few_targets_and_ranks_nobody_where_all_have_enough() {
    let topics: Vec<_> = (0..50).map(|id| (topic(id), 2)).collect();
    let mut group = Growing::default();
    for before in 0..150_usize {
        let (changes, is_settled) = group.join(&topics);
        let share = 100 / (before + 1);
        assert!(changes <= 1 + 2 * share, "{before}: {changes}");
        assert_eq!(is_settled, before >= 100, "{before}");
    }
}

#[test]
fn many_members_with_few_subscriptions_are_assigned_as_in_the_plain_form() {
    for seed in 0..200 {
        let mut prng = Prng::new(seed);
        let topics: Vec<_> = (0..1 + prng.below(12))
            .map(|id| {
                (
                    topic(u8::try_from(id).unwrap()),
                    u32::try_from(prng.below(12)).unwrap(),
                )
            })
            .collect();
        let kinds: Vec<Vec<usize>> = (0..1 + prng.below(4))
            .map(|_| (0..topics.len()).filter(|_| prng.chance(2, 3)).collect())
            .collect();
        let mut members: Vec<(String, usize, BTreeSet<TopicPartition>)> = Vec::new();
        for step in 0..12 {
            for one in 0..prng.below(8) {
                let kind = usize::try_from(prng.below(kinds.len() as u64)).unwrap();
                members.push((
                    format!("{}-{step}-{one}", prng.below(9)),
                    kind,
                    BTreeSet::new(),
                ));
            }
            members.retain(|_| prng.chance(9, 10));
            members.sort();
            let subscribers = members.iter().map(|(id, kind, target)| Member {
                id,
                instance: id.starts_with('3').then_some(id),
                topics: kinds[*kind].clone(),
                target,
            });
            let subscribers: Vec<_> = subscribers.collect();
            let assignor = Assignor::ALL[usize::from(prng.chance(1, 5))];
            let targets = assign(assignor, &topics, &subscribers);
            for ((_, _, target), new) in members.iter_mut().zip(targets) {
                *target = new;
            }
        }
    }
}
