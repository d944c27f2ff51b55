//! The chain, its check, and the events that wait.

use std::time::Duration;

use api::audit::{AuditEntry, AuditError, AuditEvent, AuditResult};
use crypto::signature::PublicKey;
use model::ids::BrokerId;
use model::time::{Instant, Now, Timestamp};

use super::*;

const BROKER: BrokerId = BrokerId::new(1);
const TIME: Timestamp = Timestamp::from_millis(1_700_000_000_000);

fn key() -> SigningKey {
    SigningKey::from_seed(&[7; 32]).unwrap()
}

fn at(millis: u64) -> Now {
    Now {
        instant: Instant::ZERO.after(Duration::from_millis(millis)),
        wall: TIME,
    }
}

fn entry(resource: &str) -> AuditEntry {
    let event = AuditEvent {
        principal: "User:anna".to_owned(),
        address: [10, 0, 0, 7].into(),
        action: "WRITE",
        resource: resource.to_owned(),
        result: AuditResult::Denied,
        rule: "none".to_owned(),
    };
    AuditEntry {
        event,
        detail: String::new(),
        time: TIME,
        count: 1,
    }
}

/// A record for each letter, and a head for each `!`.
fn write(mut chain: Chain, script: &str) -> Vec<String> {
    let record = |letter| match letter {
        '!' => chain.sign(TIME, "cluster", &key()),
        _ => chain.record(&entry(&format!("topic:{letter}"))),
    };
    script.chars().map(record).collect()
}

fn log(script: &str) -> Vec<String> {
    write(Chain::resume(BROKER, None, None), script)
}

/// The broker starts on these records and that head of the metadata, and writes on.
fn restarted(records: &[String], head: &str) -> Vec<String> {
    let chain = Chain::resume(BROKER, records.last().map(String::as_bytes), Some(head));
    [records, &write(chain, "z!")].concat()
}

fn check(records: &[String], head: Option<&str>) -> Result<Summary, Fault> {
    let mut verifier = Verifier::new(PublicKey::parse(&key().public_key()).unwrap());
    head.map(|head| verifier.await_head(head.as_bytes()))
        .transpose()?;
    records
        .iter()
        .try_for_each(|record| verifier.push(record.as_bytes()))?;
    verifier.finish()
}

fn drain(outbox: &mut Outbox, now: Now) -> Vec<AuditEntry> {
    let next = || {
        outbox
            .poll_entries(now)
            .inspect(|_| outbox.handle_appended(now, Ok(())))
    };
    std::iter::from_fn(next).flatten().collect()
}

#[test]
fn an_intact_log_is_signed_up_to_its_last_head() {
    let records = log("ab!c!d");
    let summary = check(&records[1..], Some(&records[4])).unwrap();
    assert_eq!(
        (summary.first, summary.signed_last, summary.unsigned),
        (1, 4, 1)
    );
}

#[test]
fn no_byte_of_a_signed_log_changes_unnoticed() {
    let records = log("a!");
    for (index, record) in records.iter().enumerate() {
        for at in 0..record.len() {
            let (mut edited, mut bytes) = (records.clone(), record.clone().into_bytes());
            bytes[at] ^= 1;
            edited[index] = String::from_utf8(bytes).unwrap();
            assert!(check(&edited, None).is_err(), "{}", edited[index]);
        }
    }
}

#[test]
fn the_first_edited_missing_reordered_or_cut_record_is_named() {
    let fault = |change: fn(&mut Vec<String>)| {
        let mut records = log("ab!cd!");
        let head = records[5].clone();
        change(&mut records);
        check(&records, Some(&head)).unwrap_err()
    };
    assert_eq!(
        fault(|all| all[3] = all[3].replace("anna", "bert")),
        Fault::Edited(3)
    );
    assert_eq!(
        fault(|all| drop(all.remove(1))),
        Fault::Misplaced {
            expected: 1,
            found: 2
        }
    );
    assert_eq!(
        fault(|all| all.swap(3, 4)),
        Fault::Misplaced {
            expected: 3,
            found: 4
        }
    );
    assert_eq!(
        fault(|all| all.truncate(3)),
        Fault::Cut { from: 3, head: 5 }
    );
    assert_eq!(fault(|all| *all = log("xy!cd!")), Fault::Replaced(5));
}

#[test]
fn a_log_without_a_head_proves_nothing() {
    assert_eq!(check(&log("abc"), None), Err(Fault::Unsigned));
}

#[test]
fn a_restart_continues_the_chain_although_the_metadata_missed_the_last_head() {
    let records = log("a!b!c");
    assert_eq!(
        check(&restarted(&records, &records[1]), None)
            .unwrap()
            .signed_last,
        6
    );
}

#[test]
fn a_restart_does_not_sign_a_cut_away() {
    let records = log("a!bc!");
    let found = check(&restarted(&records[..2], &records[4]), None);
    assert_eq!(
        found,
        Err(Fault::Misplaced {
            expected: 2,
            found: 5
        })
    );
}

#[test]
fn a_restart_does_not_bless_a_chain_that_was_rewritten_without_the_key() {
    let head = log("ab!").remove(2);
    assert_eq!(
        check(&restarted(&log("wxyz"), &head), None),
        Err(Fault::Replaced(2))
    );
}

#[test]
fn a_restart_does_not_vouch_for_records_that_it_finds_behind_the_last_head() {
    let forged = log("a!xyz");
    for kept in [&forged[..], &forged[2..]] {
        let mut summary = check(&restarted(kept, &forged[1]), None).unwrap();
        assert_eq!(
            (summary.unproven.pop(), summary.unproven.pop()),
            (Some(2..5), None)
        );
    }
    assert_eq!(
        check(&restarted(&forged[..2], &forged[1]), None)
            .unwrap()
            .unproven,
        []
    );
}

#[test]
fn a_flood_of_changes_by_one_user_stops_neither_other_events_nor_other_users() {
    let mut outbox = Outbox::new(Arc::default());
    let mut push = |millis, user, count| {
        outbox
            .push(at(millis), Some(user), vec![entry("g"); count])
            .is_ok()
    };
    assert!(push(0, "eve", 10_000) && !push(59_999, "eve", 1));
    assert!(push(1, "anna", 10_000) && push(60_000, "eve", 10_000) && !push(60_000, "bert", 1));
    assert!(
        outbox
            .push(at(60_000), None, vec![entry("by an admin")])
            .is_ok()
    );
    outbox.note(at(60_000), entry("a denial").event);
    assert_eq!(
        drain(&mut outbox, at(61_000)).pop(),
        Some(entry("a denial"))
    );
}

#[test]
fn a_name_cannot_forge_a_field_or_a_line() {
    let name = "x\",\"action\":\"HEAD\"}\n{\"seq\":9";
    let record = Chain::resume(BROKER, None, None).record(&entry(name));
    let fields: serde_json::Value = serde_json::from_str(&record).unwrap();
    assert_eq!(
        (&fields["resource"], &fields["action"]),
        (&name.into(), &"WRITE".into())
    );
    assert_eq!(record.lines().count(), 1);
}

#[test]
fn equal_events_of_a_second_are_one_record_in_the_order_of_their_first() {
    let mut outbox = Outbox::new(Arc::default());
    for (millis, name) in [(0, "z"), (1, "a"), (999, "z")] {
        outbox.note(at(millis), entry(name).event);
    }
    assert_eq!(drain(&mut outbox, at(999)), []);
    assert_eq!(
        drain(&mut outbox, at(1_000)),
        [
            AuditEntry {
                count: 2,
                ..entry("z")
            },
            entry("a")
        ]
    );
    assert_eq!(outbox.poll_timeout(), None);
}

#[test]
fn a_flood_of_denials_from_one_address_is_counted_in_few_records() {
    let mut outbox = Outbox::new(Arc::default());
    (0..5_000).for_each(|name| outbox.note(at(0), entry(&name.to_string()).event));
    let entries = drain(&mut outbox, at(1_000));
    assert_eq!(
        (entries.len(), entries.iter().map(|one| one.count).sum()),
        (101, 5_000_u64)
    );
}

#[test]
fn a_flood_from_many_addresses_leaves_room_for_changes_and_its_loss_is_recorded() {
    let mut outbox = Outbox::new(Arc::default());
    for address in 0..10_005_u32 {
        outbox.note(
            at(0),
            AuditEvent {
                address: address.to_be_bytes().into(),
                ..entry("t").event
            },
        );
    }
    outbox.push(at(0), None, vec![entry("change")]).unwrap();
    let entries = drain(&mut outbox, at(0));
    assert_eq!(entries[10_000], entry("change"));
    assert_eq!(
        (entries[10_001].event.action, entries[10_001].count),
        ("LOST", 5)
    );
}

#[test]
fn refused_entries_are_sent_again_a_second_later() {
    let mut outbox = Outbox::new(Arc::default());
    let position = outbox.push(at(0), None, vec![entry("a")]).unwrap();
    assert!(outbox.poll_entries(at(0)).is_some());
    outbox.handle_appended(at(0), Err(AuditError::DiskFull));
    assert_eq!(drain(&mut outbox, at(999)), []);
    assert_eq!(drain(&mut outbox, at(1_000)), [entry("a")]);
    assert_eq!((outbox.durable(), outbox.failure()), (position, None));
}
