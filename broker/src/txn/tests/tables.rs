//! The decision tables, row by row.

use api::error::TransactionError::{self, Fenced, InvalidState, OtherProducer};
use api::transaction::Enrolment::{Explicit, Implicit};
use api::transaction::{End, Enrolment, Identity, Wanted};
use model::batch::Outcome::{Aborted, Committed};
use model::ids::{ProducerEpoch, ProducerId};
use model::time::Timestamp;

use super::super::records;
use super::super::rules::{Ending, Start};
use super::super::state::{Phase, Stored};
use super::{identity, part};

const PHASES: [Phase; 6] = [
    Phase::Empty,
    Phase::Ongoing,
    Phase::PrepareCommit,
    Phase::PrepareAbort,
    Phase::CompleteCommit,
    Phase::CompleteAbort,
];
const REFUSED: Ending = Ending::Refused(InvalidState);

fn stored(phase: Phase, producer: Identity) -> Stored {
    Stored {
        phase,
        ..Stored::new(producer, 60_000, Timestamp::from_millis(5))
    }
}

fn judge(phase: Phase, (enrolment, producer): (Enrolment, Identity), wanted: Wanted) -> Ending {
    stored(phase, identity(7, 4)).judge_end(&End {
        id: String::new(),
        producer,
        wanted,
        enrolment,
    })
}

fn row(who: (Enrolment, Identity), wanted: Wanted) -> [Ending; 6] {
    PHASES.map(|phase| judge(phase, who, wanted))
}

#[test]
fn end_of_a_transaction_whose_partitions_were_named() {
    let who = (Explicit, identity(7, 4));
    let commit = [
        REFUSED,
        Ending::Now(Committed),
        Ending::Wait,
        REFUSED,
        Ending::Before,
        REFUSED,
    ];
    let abort = [
        REFUSED,
        Ending::Now(Aborted),
        REFUSED,
        Ending::Wait,
        REFUSED,
        Ending::Before,
    ];
    assert_eq!(row(who, Wanted::Commit), commit);
    assert_eq!(row(who, Wanted::Abort), abort);
    for (other, error) in [
        (identity(8, 4), OtherProducer),
        (identity(7, 3), Fenced),
        (identity(7, 5), Fenced),
    ] {
        let refused = [Ending::Refused(error); 6];
        assert_eq!(row((Explicit, other), Wanted::Commit), refused);
        assert_eq!(row((Explicit, other), Wanted::Abort), refused);
    }
}

#[test]
fn end_of_a_transaction_with_an_epoch_of_its_own() {
    let present = (Implicit, identity(7, 4));
    // While markers are in flight the present epoch is that of the next transaction.
    let commit = [
        REFUSED,
        Ending::Now(Committed),
        Ending::Wait,
        Ending::Wait,
        REFUSED,
        REFUSED,
    ];
    let nothing = Ending::Now(Aborted);
    let abort = [
        nothing,
        nothing,
        Ending::Wait,
        Ending::Wait,
        nothing,
        nothing,
    ];
    assert_eq!(row(present, Wanted::Commit), commit);
    assert_eq!(row(present, Wanted::Abort), abort);

    let repeated = (Implicit, identity(7, 3));
    let fenced = Ending::Refused(Fenced);
    let commit = [
        fenced,
        fenced,
        Ending::Wait,
        REFUSED,
        Ending::Before,
        REFUSED,
    ];
    let abort = [
        fenced,
        fenced,
        REFUSED,
        Ending::Wait,
        REFUSED,
        Ending::Before,
    ];
    assert_eq!(row(repeated, Wanted::Commit), commit);
    assert_eq!(row(repeated, Wanted::Abort), abort);

    for (other, error) in [(identity(8, 4), OtherProducer), (identity(7, 2), Fenced)] {
        let refused = [Ending::Refused(error); 6];
        assert_eq!(row((Implicit, other), Wanted::Commit), refused);
    }
}

#[test]
fn last_request_of_an_id_whose_epochs_are_used_up_may_be_repeated() {
    let mut renewed = stored(Phase::CompleteCommit, identity(8, 0));
    renewed.previous = Some(ProducerId::new(7));
    let end = End {
        id: String::new(),
        producer: identity(7, 32_766),
        wanted: Wanted::Commit,
        enrolment: Implicit,
    };
    assert_eq!(renewed.judge_end(&end), Ending::Before);
    assert_eq!(renewed.judge_start(Some(end.producer), None), Start::Same);
}

#[test]
fn producer_that_begins() {
    let start = |phase, known, before: Option<u16>| {
        stored(phase, identity(7, 4)).judge_start(known, before.map(ProducerEpoch::new))
    };
    let row = |known, before| PHASES.map(|phase| start(phase, known, before));
    let usual = [
        Start::Next,
        Start::AbortFirst,
        Start::Wait,
        Start::Wait,
        Start::Next,
        Start::Next,
    ];
    assert_eq!(row(None, None), usual);
    assert_eq!(row(Some(identity(7, 4)), None), usual);
    let refused = |error: TransactionError| Start::Refused(error);
    assert_eq!(row(Some(identity(8, 4)), None), [refused(Fenced); 6]);
    for (before, found) in [(Some(3), Start::Same), (None, refused(Fenced))] {
        let older = Some(identity(7, 3));
        // With a transaction open the answer came; a request that comes late must not end it.
        let open = refused(Fenced);
        let wanted = [found, open, Start::Wait, Start::Wait, found, found];
        assert_eq!(row(older, before), wanted);
    }
    let used_up = stored(Phase::Empty, identity(7, 32_766));
    assert_eq!(used_up.judge_start(None, None), Start::Renewed);
}

#[test]
fn the_last_epoch_of_an_id_belongs_to_nobody() {
    for phase in [Phase::PrepareAbort, Phase::CompleteAbort] {
        let fenced = stored(phase, identity(7, 32_767));
        for producer in [identity(7, 32_766), identity(7, 32_767)] {
            assert_eq!(fenced.check(producer), Err(Fenced));
            for enrolment in [Implicit, Explicit] {
                let end = End {
                    id: String::new(),
                    producer,
                    wanted: Wanted::Abort,
                    enrolment,
                };
                assert_eq!(fenced.judge_end(&end), Ending::Refused(Fenced));
            }
        }
    }
    let over = stored(Phase::CompleteAbort, identity(7, 32_767));
    assert_eq!(over.judge_start(None, None), Start::Renewed);
    let before = Some(ProducerEpoch::new(32_766));
    let known = Some(identity(7, 32_766));
    assert_eq!(over.judge_start(known, before), Start::Renewed);
}

#[test]
fn a_zombie_of_an_earlier_id_does_not_get_the_present_one() {
    let mut live = stored(Phase::Empty, identity(8, 5));
    live.previous = Some(ProducerId::new(7));
    let zombie = Some(identity(7, 32_766));
    assert_eq!(live.judge_start(zombie, None), Start::Refused(Fenced));
}

#[test]
fn records_say_everything_and_read_back_the_same() {
    let mut whole = stored(Phase::PrepareAbort, identity(7, 32_767));
    whole.previous = Some(ProducerId::new(3));
    whole.next = Some(ProducerId::new(9));
    whole.enrolment = Implicit;
    whole.started = Some(Timestamp::from_millis(4));
    whole.partitions = [part("a", 0), part("a", 5), part("b", 1)].into();
    for stored in [whole, stored(Phase::Empty, identity(0, 0))] {
        let record = records::record("id", &stored);
        assert_eq!(records::decode_key(&record.key).as_deref(), Ok("id"));
        let value = record.value.unwrap();
        assert_eq!(records::decode_value(&value), Ok(stored));
        for length in 0..value.len() {
            assert!(records::decode_value(&value[..length]).is_err(), "{length}");
        }
    }
}

/// Written by `TransactionLogValue` of Apache Kafka 4.2: version 0, and version 1 with every tagged field but one.
const OF_KAFKA: [&[u8]; 2] = [
    b"\x00\x00\x00\x00\x00\x00\x00\x00\x00\x07\x00\x02\x00\x00\xea\x60\x01\x00\x00\x00\x01\x00\x01\x61\x00\x00\x00\x02\x00\x00\x00\x00\x00\x00\x00\x03\x00\x00\x00\x00\x00\x00\x00\x06\x00\x00\x00\x00\x00\x00\x00\x05",
    b"\x00\x01\x00\x00\x00\x00\x00\x00\x00\x07\x00\x02\x00\x00\xea\x60\x01\x02\x02\x61\x03\x00\x00\x00\x00\x00\x00\x00\x03\x00\x00\x00\x00\x00\x00\x00\x00\x06\x00\x00\x00\x00\x00\x00\x00\x05\x03\x00\x08\x00\x00\x00\x00\x00\x00\x00\x03\x01\x08\x00\x00\x00\x00\x00\x00\x00\x09\x02\x02\x00\x02",
];

#[test]
fn records_are_those_of_kafka() {
    let [old, new] = OF_KAFKA;
    let mut expected = stored(Phase::Ongoing, identity(7, 2));
    expected.partitions = [part("a", 0), part("a", 3)].into();
    expected.updated = Timestamp::from_millis(6);
    expected.started = Some(Timestamp::from_millis(5));
    assert_eq!(records::decode_value(old).as_ref(), Ok(&expected));
    expected.previous = Some(ProducerId::new(3));
    expected.next = Some(ProducerId::new(9));
    expected.enrolment = Implicit;
    assert_eq!(records::decode_value(new).as_ref(), Ok(&expected));
    assert_eq!(records::record("id", &expected).value.as_deref(), Some(new));
}
