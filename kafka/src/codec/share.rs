//! ShareFetch and ShareAcknowledge, versions 1 and 2, by hand.
//!
//! Owns: the requests; the responses as pieces of header between references to records.
//! Never: copies records; judges an acknowledgement.
//! Invariants: the pieces sum up to the length prefix that the first of them begins with; a request's lists are bounded together.
//! Source: docs/design/kafka.md#share-groups; KIP-932 (1), KIP-1206 and KIP-1222 (2).

use std::borrow::Cow;
use std::collections::BTreeMap;

use api::metadata::Leader;
use api::partition::Records;
use api::queue::AcquiredRange;
use bytes::Bytes;
use model::ids::TopicId;

use super::read::Reader;
use super::write::Writer;
use super::{ResponseError, ResponseHeader, WireError, finish_frame};
use crate::error_map::{Code, Refusal};
use crate::limits::REQUEST_PARTITIONS_MAX;

/// First version with renewals and an exact limit of records.
const FIRST_WITH_RENEWAL: i16 = 2;

/// A topic and the index of a partition as it is on the wire.
pub(crate) type Place = (TopicId, i32);

/// Which of the two APIs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    /// ShareFetch.
    Fetch,
    /// ShareAcknowledge.
    Acknowledge,
}

/// What a request wants to fetch; nothing for an acknowledgement. Numbers are as on the wire.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Wanted {
    pub(crate) wait_max_ms: i32,
    pub(crate) bytes_min: i32,
    pub(crate) bytes_max: i32,
    pub(crate) records_max: i32,
}

/// Verdicts on neighbouring offsets: one for all, or one for each.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Acknowledged<'a> {
    pub(crate) first: i64,
    pub(crate) last: i64,
    pub(crate) kinds: &'a [u8],
}

/// A request of either API.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ShareRequest<'a> {
    /// Empty if it is null, as is the member.
    pub(crate) group: Cow<'a, str>,
    pub(crate) member: Cow<'a, str>,
    pub(crate) epoch: i32,
    pub(crate) wanted: Wanted,
    /// 0 for whole batches, 1 for an exact limit of records.
    pub(crate) mode: i8,
    pub(crate) is_renewal: bool,
    /// A partition that is named twice has the acknowledgements of both.
    pub(crate) named: BTreeMap<Place, Vec<Acknowledged<'a>>>,
    pub(crate) forgotten: Vec<Place>,
}

/// One partition's answer.
#[derive(Debug, Default)]
pub(crate) struct PartitionAnswer {
    pub(crate) fetch_error: Option<Refusal>,
    pub(crate) acknowledge_error: Option<Refusal>,
    /// The new leader, with an error.
    pub(crate) leader: Option<Box<Leader>>,
    pub(crate) records: Records,
    pub(crate) ranges: Vec<AcquiredRange>,
}

/// The top-level fields of a response.
#[derive(Debug)]
pub(crate) struct ResponseHead {
    pub(crate) header: ResponseHeader,
    pub(crate) version: i16,
    pub(crate) shape: Shape,
    pub(crate) error: Option<Refusal>,
    /// How long locks last, ms; 0 if that is not known.
    pub(crate) lock_ms: u32,
}

/// Reads a request body that begins at `body`.
///
/// # Errors
/// The body is malformed or has too many elements.
pub(crate) fn parse(
    frame: &[u8],
    body: usize,
    shape: Shape,
    version: i16,
) -> Result<ShareRequest<'_>, WireError> {
    let mut parser = Parser {
        frame,
        reader: Reader::new(frame, body).flexible(),
        room: REQUEST_PARTITIONS_MAX,
    };
    let reader = &mut parser.reader;
    let mut request = ShareRequest {
        group: reader.nullable_text()?.unwrap_or_default(),
        member: reader.nullable_text()?.unwrap_or_default(),
        epoch: reader.i32()?,
        ..ShareRequest::default()
    };
    if shape == Shape::Fetch {
        request.wanted = Wanted {
            wait_max_ms: reader.i32()?,
            bytes_min: reader.i32()?,
            bytes_max: reader.i32()?,
            records_max: reader.i32()?,
        };
        reader.i32()?; // batch size: a hint for brokers that lock whole batches
    }
    if version >= FIRST_WITH_RENEWAL {
        request.mode = if shape == Shape::Fetch {
            reader.i8()?
        } else {
            0
        };
        request.is_renewal = reader.i8()? != 0;
    }
    parser.topics(|parser, place| parser.acknowledged(request.named.entry(place).or_default()))?;
    if shape == Shape::Fetch {
        parser.topics(|_, place| {
            request.forgotten.push(place);
            Ok(())
        })?;
    }
    parser.reader.end_struct()?;
    Ok(request)
}

struct Parser<'a> {
    frame: &'a [u8],
    reader: Reader<'a>,
    /// Elements that all further lists may have.
    room: usize,
}

impl<'a> Parser<'a> {
    fn list(&mut self) -> Result<usize, WireError> {
        let count = self.reader.array()?;
        self.room = self.room.checked_sub(count).ok_or(WireError::TooMany)?;
        Ok(count)
    }

    /// `rest` reads what follows the index of a partition.
    fn topics(
        &mut self,
        mut rest: impl FnMut(&mut Self, Place) -> Result<(), WireError>,
    ) -> Result<(), WireError> {
        for _ in 0..self.list()? {
            let topic = TopicId::from_bytes(self.reader.uuid()?);
            for _ in 0..self.list()? {
                let index = self.reader.i32()?;
                rest(self, (topic, index))?;
            }
            self.reader.end_struct()?;
        }
        Ok(())
    }

    fn acknowledged(&mut self, all: &mut Vec<Acknowledged<'a>>) -> Result<(), WireError> {
        for _ in 0..self.list()? {
            let (first, last) = (self.reader.i64()?, self.reader.i64()?);
            let kinds = self.reader.nullable_bytes()?.unwrap_or_default();
            let kinds = self.frame.get(kinds).unwrap_or_default();
            all.push(Acknowledged { first, last, kinds });
            self.reader.end_struct()?;
        }
        self.reader.end_struct()
    }
}

/// Writes a whole response frame as chunks: headers written here, records as they were given. The answers of a topic are
/// neighbours.
///
/// # Errors
/// It is too long for a frame.
pub(crate) fn write(
    head: &ResponseHead,
    answers: Vec<(Place, PartitionAnswer)>,
) -> Result<Vec<Bytes>, ResponseError> {
    let mut out = Vec::with_capacity(64 + answers.len() * 64);
    head.header.start_frame(&mut out);
    let cuts = write_body(&mut Writer::new(&mut out).flexible(), head, &answers);
    let records = answers.iter().flat_map(|(_, answer)| &answer.records);
    finish_frame(&mut out, records.map(Bytes::len).sum())?;
    let (mut written, mut taken) = (Bytes::from(out), 0);
    let mut chunks = Vec::new();
    for (cut, (_, answer)) in cuts.into_iter().zip(answers) {
        if !answer.records.is_empty() {
            chunks.push(written.split_to(cut - taken));
            chunks.extend(answer.records);
            taken = cut;
        }
    }
    chunks.push(written);
    Ok(chunks)
}

/// Returns where the records of each answer belong.
fn write_body(
    writer: &mut Writer<'_>,
    head: &ResponseHead,
    answers: &[(Place, PartitionAnswer)],
) -> Vec<usize> {
    writer.i32(0); // throttle time
    write_error(writer, head.error.as_ref());
    if head.shape == Shape::Fetch || head.version >= FIRST_WITH_RENEWAL {
        writer.i32(i32::try_from(head.lock_ms).unwrap_or(i32::MAX));
    }
    let mut cuts = Vec::new();
    let topics = || answers.chunk_by(|((one, _), _), ((other, _), _)| one == other);
    writer.length(topics().count());
    for partitions in topics() {
        if let Some(((topic, _), _)) = partitions.first() {
            writer.raw(topic.as_bytes());
        }
        writer.length(partitions.len());
        for ((_, index), answer) in partitions {
            writer.i32(*index);
            cuts.extend(write_answer(writer, head.shape, answer));
        }
        writer.end_struct();
    }
    let leaders = answers.iter().filter_map(|(_, one)| one.leader.as_deref());
    super::leaders::write_endpoints(writer, leaders);
    writer.end_struct();
    cuts
}

fn write_answer(writer: &mut Writer<'_>, shape: Shape, answer: &PartitionAnswer) -> Option<usize> {
    if shape == Shape::Fetch {
        write_error(writer, answer.fetch_error.as_ref());
    }
    write_error(writer, answer.acknowledge_error.as_ref());
    let leader = answer.leader.as_deref();
    writer.i32(leader.map_or(-1, |leader| leader.endpoint.id.get().cast_signed()));
    writer.i32(leader.map_or(-1, |leader| leader.epoch.to_wire()));
    writer.end_struct();
    let cut = (shape == Shape::Fetch).then(|| {
        writer.length(answer.records.iter().map(Bytes::len).sum());
        let cut = writer.position();
        writer.length(answer.ranges.len());
        for range in &answer.ranges {
            writer.i64(range.first.to_wire());
            writer.i64(range.last.to_wire());
            writer.i16(i16::try_from(range.deliveries).unwrap_or(i16::MAX));
            writer.end_struct();
        }
        cut
    });
    writer.end_struct();
    cut
}

fn write_error(writer: &mut Writer<'_>, error: Option<&Refusal>) {
    writer.i16(error.map_or(Code::None, |error| error.code).to_wire());
    writer.nullable_string(error.map(|error| error.message.as_str()));
}
