//! Sessions of a reader of two topics.
//!
//! Owns: the contents of incremental responses, and the order of partitions.
//! Never: part of the product.
//! Invariants: no clocks, no sleeps, no ports.
//! Source: docs/design/kafka.md#fetch-sessions.

use api::partition::Records;
use bytes::Bytes;

use super::*;

fn asked(index: i32, offset: i64) -> PartitionAsked {
    PartitionAsked {
        index,
        leader_epoch: -1,
        offset,
        last_fetched_epoch: -1,
        bytes_max: 1_000,
    }
}

fn topic(name: &str) -> TopicLabel {
    TopicLabel::Name(name.into())
}

/// A request that names these partitions with their offsets.
fn request(session: (i32, i32), parts: &[(&str, i32, i64)]) -> FetchRequest {
    let mut request = FetchRequest {
        wait_max_ms: 0,
        bytes_min: 0,
        bytes_max: 1,
        isolation: 0,
        has_topic_ids: false,
        session_id: session.0,
        session_epoch: session.1,
        topics: Few::new(),
        partitions: Few::new(),
        forgotten: Vec::new(),
        rack: None,
    };
    for (name, index, offset) in parts {
        request.topics.push(TopicSpan {
            label: topic(name),
            partitions: 1,
        });
        request.partitions.push(asked(*index, *offset));
    }
    request
}

/// Answers of the partitions of a request: which have records.
fn answers(request: &FetchRequest, full: &[i32], end: i64) -> Vec<PartitionAnswer> {
    let answer = |asked: &PartitionAsked| PartitionAnswer {
        leader: None,
        preferred_replica: -1,
        index: asked.index,
        code: 0,
        high_watermark: end,
        last_stable: end,
        log_start: 0,
        diverging: None,
        records: match full.contains(&asked.index) {
            true => std::iter::once(Bytes::from_static(b"batch")).collect(),
            false => Records::new(),
        },
        aborted: Vec::new(),
    };
    request.partitions.iter().map(answer).collect()
}

fn told(
    sessions: &mut Sessions,
    turn: Turn,
    request: &FetchRequest,
    full: &[i32],
    end: i64,
) -> Vec<i32> {
    let answers = answers(request, full, end);
    let (topics, answers) = sessions.select(turn, &request.topics, answers).unwrap();
    let spans: usize = topics.iter().map(|topic| topic.partitions).sum();
    assert_eq!(spans, answers.len());
    answers.iter().map(|answer| answer.index).collect()
}

fn order(request: &FetchRequest) -> Vec<(i32, i64)> {
    let parts = request.partitions.iter();
    parts.map(|asked| (asked.index, asked.offset)).collect()
}

#[test]
fn a_reader_names_and_hears_only_what_changed() {
    let mut sessions = Sessions::default();
    let mut first = request((0, 0), &[("a", 0, 5), ("a", 1, 5), ("b", 2, 5)]);
    let turn = sessions.begin(&mut first).unwrap();
    assert_eq!(turn, Turn::First(1));
    assert_eq!(
        told(&mut sessions, turn, &first, &[], 9),
        [0, 1, 2],
        "everything at first"
    );

    let mut quiet = request((1, 1), &[]);
    let turn = sessions.begin(&mut quiet).unwrap();
    assert_eq!(
        (turn, order(&quiet)),
        (Turn::Next(1), vec![(0, 5), (1, 5), (2, 5)])
    );
    assert_eq!(told(&mut sessions, turn, &quiet, &[0], 9), [0], "records");

    // The partition that returned records goes last; its new offset came with the request.
    let mut moved = request((1, 2), &[("a", 0, 6)]);
    let turn = sessions.begin(&mut moved).unwrap();
    assert_eq!(order(&moved), [(1, 5), (2, 5), (0, 6)]);
    assert_eq!(
        moved.topics.len(),
        3,
        "neighbours of one topic stand together only if they are"
    );
    assert_eq!(told(&mut sessions, turn, &moved, &[], 9), [0; 0]);

    let mut ended = request((1, 3), &[("b", 7, 0)]);
    ended.forgotten = vec![(topic("a"), 1)];
    let turn = sessions.begin(&mut ended).unwrap();
    assert_eq!(order(&ended), [(2, 5), (0, 6), (7, 0)]);
    assert_eq!(
        told(&mut sessions, turn, &ended, &[], 10),
        [2, 0, 7],
        "ends that moved"
    );
}

#[test]
fn after_an_error_the_ends_are_told_again() {
    let mut sessions = Sessions::default();
    let mut first = request((0, 0), &[("a", 0, 5)]);
    let turn = sessions.begin(&mut first).unwrap();
    told(&mut sessions, turn, &first, &[], 9);
    for (epoch, code, expected) in [(1, 3, 1), (2, 0, 1), (3, 0, 0)] {
        let mut next = request((1, epoch), &[]);
        let turn = sessions.begin(&mut next).unwrap();
        let mut answers = answers(&next, &[], 9);
        answers[0].code = code;
        let (_, told) = sessions.select(turn, &next.topics, answers).unwrap();
        assert_eq!(told.len(), expected, "epoch {epoch}");
    }
}

#[test]
fn a_session_is_refused_that_is_not_the_next_of_its_connection() {
    let mut sessions = Sessions::default();
    let begin = |sessions: &mut Sessions, session, parts: &[_]| {
        sessions.begin(&mut request(session, parts))
    };
    assert_eq!(
        begin(&mut sessions, (7, 1), &[]),
        Err(Code::FetchSessionIdNotFound)
    );
    let one = [("a", 0, 5)];
    assert_eq!(begin(&mut sessions, (0, 0), &one), Ok(Turn::First(1)));
    assert_eq!(
        begin(&mut sessions, (1, 2), &[]),
        Err(Code::InvalidFetchSessionEpoch)
    );
    let mut by_id = request((1, 1), &[]);
    by_id.has_topic_ids = true;
    assert_eq!(
        sessions.begin(&mut by_id),
        Err(Code::FetchSessionTopicIdError)
    );
    // Another one takes its place, and a request without one ends it.
    assert_eq!(begin(&mut sessions, (1, 0), &one), Ok(Turn::First(2)));
    assert_eq!(
        begin(&mut sessions, (1, 1), &[]),
        Err(Code::FetchSessionIdNotFound)
    );
    assert_eq!(begin(&mut sessions, (2, -1), &one), Ok(Turn::Without));
    assert_eq!(
        begin(&mut sessions, (2, 1), &[]),
        Err(Code::FetchSessionIdNotFound)
    );
    // Without partitions there is nothing to go on with.
    assert_eq!(begin(&mut sessions, (0, 0), &one), Ok(Turn::First(3)));
    let mut last = request((3, 1), &[]);
    last.forgotten = vec![(topic("a"), 0)];
    assert_eq!(sessions.begin(&mut last), Ok(Turn::Without));
    assert_eq!(
        begin(&mut sessions, (3, 2), &[]),
        Err(Code::FetchSessionIdNotFound)
    );
}

#[test]
fn a_session_has_a_bound() {
    let mut sessions = Sessions::default();
    let parts: Vec<_> = (0..)
        .take(PARTITIONS_MAX + 1)
        .map(|index| ("a", index, 0))
        .collect();
    assert_eq!(
        sessions.begin(&mut request((0, 0), &parts)),
        Ok(Turn::Without)
    );
    assert_eq!(
        sessions.begin(&mut request((0, 0), &parts[..1])),
        Ok(Turn::First(1))
    );
    assert_eq!(
        sessions.begin(&mut request((1, 1), &parts)),
        Err(Code::FetchSessionIdNotFound)
    );
}
