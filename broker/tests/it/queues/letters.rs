//! Dead letters on one broker.
//!
//! Owns: the tests of their contents, their retries and their way back.
//! Never: looks inside; asks by command and reads replies.
//! Invariants: no clock, no thread, no sleep.
//! Source: docs/design/queues.md#dead-letters.

use std::collections::BTreeMap;

use api::metadata::{ConfigChange, ConfigOp};
use api::{ConfigCommand, ConfigReply};
use model::batch::Records;

use super::*;
use crate::ask::{fetch, large_batch};

pub(super) const GROUP: [(&str, &str); 2] = [
    ("errors.deadletterqueue.topic.name", "dlq.t"),
    ("errors.deadletterqueue.copy.record.enable", "true"),
];
pub(super) const CONSENT: (&str, &str) = ("errors.deadletterqueue.group.enable", "true");

/// The headers of each dead letter, with its value under the name `value`.
pub(super) fn letters(rig: &mut Rig) -> Vec<BTreeMap<String, String>> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let mut letters = Vec::new();
    loop {
        let fetched = rig.fetch(fetch("dlq.t", letters.len() as u64)).unwrap();
        if fetched.bytes == 0 {
            return letters;
        }
        for (info, batch) in fetched
            .records
            .iter()
            .flat_map(|chunk| Batches::new(chunk))
            .map(Result::unwrap)
        {
            for record in Records::open(batch, &info, &mut Vec::new())
                .unwrap()
                .map(Result::unwrap)
            {
                let all = record.headers.chain([(&b"value"[..], record.value)]);
                letters.push(
                    all.filter_map(|(name, value)| Some((text(name), text(value?))))
                        .collect(),
                );
            }
        }
    }
}

#[test]
fn a_dead_letter_has_its_record_and_says_where_it_came_from() {
    let mut rig = rig(&[], &GROUP);
    rig.create("dlq.t", &[CONSENT]);
    let now = rig.now.wall.as_millis();
    let mut builder = BatchBuilder::new(now);
    let headers = [
        (&b"region"[..], Some(&b"eu"[..])),
        (b"rmq-ttl", Some(b"1s")),
    ];
    builder.push(&NewRecord::value(now, b"fine")).unwrap();
    builder
        .push(&NewRecord {
            headers: &headers,
            ..NewRecord::value(now, b"poison")
        })
        .unwrap();
    rig.append("t", builder.build()).unwrap();
    rig.take("a", 2);
    rig.decide(
        "a",
        (1, 1),
        Verdict::Reject {
            why: Some("no such account".into()),
        },
    );
    let mut letter = letters(&mut rig).remove(0);
    assert!(letter.remove("rmq-id").is_some_and(|id| id.len() <= 128));
    let expected = [
        ("__dlq.errors.delivery.count", "1"),
        ("__dlq.errors.group", "g"),
        ("__dlq.errors.message", "no such account"),
        ("__dlq.errors.offset", "1"),
        ("__dlq.errors.partition", "0"),
        ("__dlq.errors.topic", "t"),
        ("region", "eu"),
        ("rmq-dlq-client", "worker"),
        ("rmq-dlq-reason", "rejected"),
        ("value", "poison"),
    ];
    assert_eq!(
        letter,
        expected
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into()
    );
    assert_eq!(rig.requeue(&[1]), [Requeued::PutBack]);
    assert_eq!(rig.take("a", 2), [(1, 1, 1)]);
}

// Kafka 4.4 gives up after five tries.
#[test]
fn a_dead_letter_waits_for_its_topic_through_restarts_and_names_the_fix() {
    let mut rig = rig(&[], &GROUP);
    rig.fill("t", 1);
    rig.take("a", 1);
    rig.decide("a", (0, 0), REJECT);
    assert!(rig.notices[0].contains("topic dlq.t does not exist; fix: rapidmq topic create dlq.t"));
    rig.pass_ms(600_000);
    rig.queue(QueueCommand::SetStart {
        queue: key(),
        start: Offset::new(1),
    });
    rig.restart();
    rig.create("dlq.t", &[]);
    assert!(
        rig.view()
            .hindrance
            .unwrap()
            .contains("takes no dead letters")
    );
    assert_eq!(rig.needed(), Some(Some(0)));
    rig.restart();
    rig.alter("dlq.t", CONSENT.0, CONSENT.1);
    rig.pass_ms(1);
    assert_eq!(letters(&mut rig)[0]["value"], "value");
    let view = rig.view();
    assert_eq!(
        (view.lag, view.counters.dead_lettered, view.hindrance),
        (0, 1, None)
    );
}

#[test]
fn a_thousand_waiting_dead_letters_stop_new_records_until_they_are_written() {
    let mut rig = rig(&[], &GROUP[..1]);
    rig.fill("t", 1_001);
    rig.take("a", 1_000);
    rig.decide("a", (0, 999), REJECT);
    let waiter = rig.await_work();
    assert_eq!((rig.take("a", 1), rig.woken(waiter)), (vec![], None));
    rig.alter_all("errors.deadletterqueue.auto.create.topics.enable", "true");
    rig.pass_ms(1);
    let letters = letters(&mut rig);
    assert_eq!((letters.len(), rig.woken(waiter)), (1_000, Some(true)));
    assert!(!letters[0].contains_key("value"));
}

#[test]
fn a_letter_that_its_topic_refuses_is_tried_again() {
    let mut rig = rig(&[], &GROUP);
    rig.create("dlq.t", &[CONSENT, ("max.message.bytes", "100")]);
    rig.append("t", large_batch(rig.now.wall.as_millis(), 5_000))
        .unwrap();
    rig.take("a", 1);
    rig.decide("a", (0, 0), REJECT);
    assert!(rig.notices[0].contains("fix: raise its max.message.bytes"));
    // Only the compressed letter fits.
    rig.alter("dlq.t", "max.message.bytes", "1000");
    assert_eq!(letters(&mut rig)[0]["value"].len(), 5_000);
}

#[test]
fn expired_records_become_dead_letters_only_on_request() {
    let mut rig = rig(&[("rapidmq.ttl.ms", "10")], &GROUP);
    rig.create("dlq.t", &[CONSENT]);
    for wanted in ["false", "true"] {
        rig.configure("rapidmq.expired.deadletter", wanted);
        rig.fill("t", 1);
        rig.pass_ms(100);
        assert_eq!(rig.take("a", 1), []);
    }
    let letters = letters(&mut rig);
    assert_eq!(
        (
            letters.len(),
            &*letters[0]["__dlq.errors.offset"],
            &*letters[0]["rmq-dlq-reason"]
        ),
        (1, "1", "expired")
    );
}

#[test]
fn a_group_may_not_read_its_own_dead_letters() {
    let mut rig = rig(&[], &GROUP);
    rig.create("dlq.t", &[CONSENT]);
    let queue = QueueKey {
        topic: named("dlq.t"),
        ..key()
    };
    let refused = rig.queue(QueueCommand::Acquire(Acquire {
        queue,
        ..acquire("a", 1)
    }));
    assert!(
        matches!(refused.error(), Some(QueueError::Invalid(why)) if why.contains("another group"))
    );
}

#[test]
fn a_dead_letter_topic_needs_the_prefix() {
    let changes = vec![ConfigChange {
        resource: ConfigResource::Group("g".to_owned()),
        is_replacement: false,
        changes: vec![(
            GROUP[0].0.to_owned(),
            ConfigOp::Set,
            Some("orders".to_owned()),
        )],
    }];
    let reply = Rig::new().ask(
        ConfigCommand::Alter {
            changes,
            validate_only: false,
        }
        .into(),
    );
    let Reply::Config(ConfigReply::Altered(each)) = reply else {
        panic!("{reply:?}")
    };
    assert!(
        each[0]
            .as_ref()
            .unwrap_err()
            .to_string()
            .contains("fix: use dlq.orders")
    );
}

#[test]
fn the_longest_reasons_of_all_records_in_hand_fit_the_side_log() {
    let mut rig = rig(
        &[],
        &[GROUP[0], ("share.partition.max.record.locks", "5000")],
    );
    rig.fill("t", 5_000);
    let long = "é".repeat(400);
    rig.acquire(Acquire {
        client: long.as_str().into(),
        ..acquire("a", 5_000)
    });
    let reject = |at| Settlement {
        first: Offset::new(at),
        last: Offset::new(at),
        deliveries: Some(1),
        verdict: Verdict::Reject {
            why: Some(format!("{at}{long}").into()),
        },
    };
    let (ranges, strictness) = ((0..5_000).map(reject).collect(), Strictness::AllOrNothing);
    let settled = rig.queue(QueueCommand::Settle(Settle {
        queue: key(),
        member: "a".into(),
        ranges,
        strictness,
    }));
    assert_eq!(settled.error(), None);
    rig.pass_ms(60_000);
    rig.restart();
    assert_eq!(rig.view().dead_letters_waiting, 5_000);
}

#[test]
fn a_letter_is_written_once_after_a_crash_and_again_when_its_record_dies_again() {
    let mut rig = rig(&[], &GROUP);
    rig.alter_all("errors.deadletterqueue.auto.create.topics.enable", "true");
    rig.fill("t", 1);
    for deaths in 1..=2 {
        rig.take("a", 1);
        rig.decide("a", (0, 0), REJECT);
        assert_eq!(letters(&mut rig).len(), deaths, "the clock stands still");
        assert_eq!(rig.requeue(&[0]), [Requeued::PutBack]);
    }
    rig.take("a", 1);
    rig.disk.hold = Hold::Writes;
    rig.send(settle("a", (0, 0), REJECT).into());
    let is_written = (0..10).any(|_| {
        rig.release_one_step();
        letters(&mut rig).len() == 3
    });
    assert!(is_written, "and the side log has not heard of that yet");
    rig.restart();
    assert_eq!(rig.view().dead_letters_waiting, 0);
    assert_eq!(rig.meters().shard.duplicates.get(), 1);
    assert_eq!(letters(&mut rig).len(), 3);
}

#[test]
fn a_group_whose_dead_letters_wait_is_not_deleted_before_they_are_written() {
    use api::error::GroupError;
    use api::group::share::QueueWork;
    use api::{GroupCommand, GroupReply};
    let mut rig = rig(&[], &GROUP);
    rig.create_offsets_topic();
    let (group, work) = ("g".to_owned(), QueueWork::Start);
    rig.ask(GroupCommand::AdmitToQueues { group, work }.into());
    rig.fill("t", 1);
    rig.take("a", 1);
    rig.decide("a", (0, 0), REJECT);
    let delete = |rig: &mut Rig| {
        let group = "g".to_owned();
        let origin = rig.send(GroupCommand::Delete { group }.into());
        rig.pass_ms(1);
        match rig.answer(origin) {
            Some(Reply::Group(GroupReply::Deleted(result))) => result,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(delete(&mut rig), Err(GroupError::NonEmpty));
    assert_eq!(rig.view().dead_letters_waiting, 1);
    rig.create("dlq.t", &[CONSENT]);
    rig.pass_ms(1);
    assert_eq!((delete(&mut rig), letters(&mut rig).len()), (Ok(()), 1));
    let described = rig.queue(QueueCommand::Describe(key()));
    assert_eq!(described, QueueReply::Described(Ok(None)));
}

#[test]
fn a_dead_letter_gives_up_the_last_of_too_many_headers_and_keeps_its_value() {
    let mut rig = rig(&[], &GROUP);
    rig.create("dlq.t", &[CONSENT]);
    let now = rig.now.wall.as_millis();
    let mut builder = BatchBuilder::new(now);
    let record = NewRecord {
        headers: &vec![(&b""[..], None); model::limits::RECORD_HEADERS_MAX],
        ..NewRecord::value(now, b"poison")
    };
    builder.push(&record).unwrap();
    rig.append("t", builder.build()).unwrap();
    rig.take("a", 1);
    rig.decide("a", (0, 0), REJECT);
    assert_eq!(letters(&mut rig)[0]["value"], "poison");
}
