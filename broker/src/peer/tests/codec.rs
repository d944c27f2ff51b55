//! Frames and messages.

use crate::peer::message::{Pull, Pulled};
use bytes::Bytes;
use model::ids::MetaIndex;
use model::offset::{LeaderEpoch, Offset};
use model::time::Instant;
use model::wire::DecodeError;

use super::{TP, offset, stored};
use crate::peer::message::{Feed, Frame, Marks, Message, Outbox, Readers, StreamId, Subscribe};

const STREAM: StreamId = StreamId(9);

fn samples() -> Vec<Message> {
    let (epoch, body) = (LeaderEpoch::new(3), Bytes::from_static(b"body"));
    let [stored, flushed, start, cleaned, purged] = [4, 3, 1, 2, 5].map(offset);
    let marks = Marks {
        stored,
        flushed,
        start,
        cleaned,
        purged,
    };
    let feeds = [
        Feed::Marks(marks),
        Feed::Append {
            from: stored,
            high: start,
            batches: body.clone(),
        },
        Feed::Diverging(epoch, Offset::MAX),
        Feed::StartOver(start, Bytes::new()),
        Feed::Gap(epoch, stored),
    ];
    let mut messages = vec![
        Message::Beat(Instant::from_nanos(5), Some(Instant::ZERO)),
        Message::Expect(7),
        Message::Subscribe(Subscribe {
            stream: STREAM,
            tp: TP,
            leader_epoch: epoch,
            broker_epoch: MetaIndex::new(8),
            end: stored,
            last_epoch: None,
        }),
        Message::Ack(STREAM, marks),
        Message::Leave(STREAM, TP),
        Message::Ask(1, body.clone()),
        Message::Pull(
            2,
            Pull {
                tp: TP,
                from: stored,
                clean_upto: cleaned,
                leader_epoch: Some(epoch),
            },
        ),
        Message::Pulled(2, Pulled::Batches(body.clone())),
        Message::Pulled(3, Pulled::Lacking),
        Message::Pulled(4, Pulled::Later),
        Message::Answer(1, body),
        Message::Readers(STREAM, Readers::Served),
        Message::Readers(STREAM, Readers::SentBack),
        Message::Relieve(STREAM),
    ];
    messages.extend(feeds.map(|feed| Message::Feed(STREAM, feed)));
    messages
}

fn encode(messages: Vec<Message>) -> Vec<Vec<Bytes>> {
    let mut outbox = Outbox::default();
    messages
        .into_iter()
        .for_each(|message| outbox.push(message));
    std::iter::from_fn(|| outbox.poll_frame()).collect()
}

fn decode(bytes: &[u8]) -> Result<Vec<Message>, DecodeError> {
    Frame::open(&Bytes::copy_from_slice(bytes)).collect()
}

#[test]
fn messages_of_a_round_share_one_frame() {
    let frames = encode(samples());
    assert_eq!(frames.len(), 1);
    assert!(frames[0].iter().all(|chunk| !chunk.is_empty()));
    assert_eq!(decode(&frames[0].concat()), Ok(samples()));
}

#[test]
fn message_that_is_cut_short_is_refused() {
    for message in samples() {
        let bytes = encode(vec![message])[0].concat();
        assert!((1..bytes.len()).all(|len| decode(&bytes[..len]).is_err()));
    }
}

#[test]
fn unknown_version_is_refused_and_unknown_mark_is_skipped() {
    let mut bytes = encode(vec![Message::Ack(STREAM, stored(offset(4)))])[0].concat();
    // The first mark follows the version, the kind, the stream and the count.
    bytes[11] = 200;
    assert_eq!(
        decode(&bytes),
        Ok(vec![Message::Ack(STREAM, Marks::default())])
    );
    bytes[0] = 2;
    assert_eq!(
        decode(&bytes).unwrap_err().to_string(),
        "illegal protocol version: 2"
    );
}

#[test]
fn large_payload_is_announced_and_not_copied() {
    let body = Bytes::from(vec![1; 2 << 20]);
    let frames = encode(vec![
        Message::Ask(1, body.clone()),
        Message::Leave(STREAM, TP),
    ]);
    assert_eq!(frames.len(), 3);
    assert_eq!(
        decode(&frames[0].concat()),
        Ok(vec![Message::Expect(2 << 20)])
    );
    assert_eq!(frames[1][1].as_ptr(), body.as_ptr());
}
