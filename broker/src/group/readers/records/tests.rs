//! Records, byte for byte as Kafka writes them.

use super::*;

const ORDERS: TopicId = TopicId::from_bytes([1; 16]);

const fn at(partition: u32) -> TopicPartition {
    TopicPartition {
        topic: ORDERS,
        partition: PartitionId::new(partition),
    }
}

fn reader() -> Reader {
    let (four, five) = (Generation::new(4), Generation::new(5));
    Reader {
        instance: Some("i".into()),
        client_id: "c".into(),
        client_host: "/h".into(),
        rebalance_timeout_ms: 300_000,
        topics: BTreeSet::from(["orders".to_owned()]),
        pattern: Some("o.*".into()),
        assignor: super::super::Assignor::from_name("range"),
        standing: Standing {
            epoch: five,
            previous: four,
            progress: Progress::Revoking,
            assigned: Held::from([(at(0), four), (at(2), five)]),
            revoking: Held::from([(at(1), four)]),
            ..Standing::default()
        },
        target: BTreeSet::from([at(0), at(2)]),
        ..Reader::default()
    }
}

fn readers(reader: Reader) -> Readers {
    let mut readers = Readers {
        epoch: Generation::new(5),
        target_epoch: Generation::new(5),
        topics_hash: 7,
        ..Readers::default()
    };
    readers.insert("m", reader);
    readers
}

fn value(readers: &Readers, part: &Part) -> Bytes {
    record("g", part, (readers, true)).value.expect("there")
}

#[test]
fn keys_are_those_of_kafka() {
    let keys: [(Part, &[u8]); 5] = [
        (Part::Epoch, b"\x00\x03\x00\x01g"),
        (Part::Member("m".into()), b"\x00\x05\x00\x01g\x00\x01m"),
        (Part::TargetEpoch, b"\x00\x06\x00\x01g"),
        (Part::Target("m".into()), b"\x00\x07\x00\x01g\x00\x01m"),
        (Part::Standing("m".into()), b"\x00\x08\x00\x01g\x00\x01m"),
    ];
    for (part, key) in keys {
        assert_eq!(tombstone("g", &part).key, key);
        let mut fields = Fields::new(&key[2..]);
        let read = Part::read(i16::from(key[1]), &mut fields);
        assert_eq!(read, Some(("g".to_owned(), part)));
    }
}

#[test]
fn values_are_those_of_kafka() {
    let readers = readers(reader());
    let epoch = [&[0, 0, 0, 0, 0, 5, 1, 0, 8][..], &7_u64.to_be_bytes()].concat();
    assert_eq!(value(&readers, &Part::Epoch), epoch);
    assert_eq!(
        value(&readers, &Part::TargetEpoch),
        [0, 0, 0, 0, 0, 5, 0][..]
    );
    let target = [&[0, 0, 2][..], &[1; 16], &[3, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0]];
    assert_eq!(value(&readers, &Part::Target("m".into())), target.concat());
    let member = [
        &b"\x00\x00\x02i\x00\x02c\x03/h\x02\x07orders\x04o.*"[..],
        &300_000_i32.to_be_bytes(),
        b"\x06range\x01\x00\x01\x00",
    ];
    assert_eq!(value(&readers, &Part::Member("m".into())), member.concat());
}

#[test]
fn what_is_written_of_a_member_is_read_again() {
    let metadata = Bytes::from_static(&[0, 1]);
    let classic = ClassicReader {
        session_timeout_ms: 10_000,
        protocols: vec![("range".into(), metadata)],
    };
    for classic in [None, Some(classic)] {
        let readers = readers(Reader {
            classic,
            ..reader()
        });
        let own = &readers.members["m"];
        let read = member(&value(&readers, &Part::Member("m".into()))).expect("readable");
        assert_eq!(read.classic, own.classic);
        assert_eq!(
            (read.instance, read.topics),
            (own.instance.clone(), own.topics.clone())
        );
        assert_eq!(
            (read.pattern, read.assignor),
            (own.pattern.clone(), own.assignor)
        );
        assert_eq!(read.rebalance_timeout_ms, 300_000);
        let read = standing(&value(&readers, &Part::Standing("m".into())));
        assert_eq!(read.as_ref(), Ok(&own.standing));
        let read = target(&value(&readers, &Part::Target("m".into())));
        assert_eq!(read.as_ref(), Ok(&own.target));
        assert_eq!(
            epoch(&value(&readers, &Part::Epoch)),
            Ok((Generation::new(5), 7))
        );
    }
}

#[test]
fn a_static_member_that_is_away_is_so_after_a_restart() {
    let mut reader = reader();
    reader.standing.pause();
    let readers = readers(reader);
    let read = standing(&value(&readers, &Part::Standing("m".into()))).expect("readable");
    assert_eq!(read.presence, Presence::Away);
    assert_eq!(read.assigned, readers.members["m"].standing.assigned);
}

#[test]
fn cut_values_are_malformed() {
    let readers = readers(reader());
    let all = value(&readers, &Part::Standing("m".into()));
    for length in 0..all.len() {
        assert_eq!(
            standing(&all[..length]).err(),
            Some(RecordError::Malformed),
            "{length}"
        );
    }
    let all = value(&readers, &Part::Member("m".into()));
    for length in 0..all.len() {
        assert!(member(&all[..length]).is_err(), "{length}");
    }
}

#[test]
fn what_is_gone_gets_a_tombstone() {
    let readers = readers(reader());
    let gone = record("g", &Part::Member("other".into()), (&readers, true));
    assert_eq!(gone.value, None);
    let classic = record("g", &Part::Epoch, (&readers, false));
    assert_eq!(classic.value, None);
}
