//! Fetch sessions: a reader of many partitions names only those that changed, and is told only of those that did.
//!
//! Owns: the session of a connection; the omission of unchanged partitions.
//! Never: outlives its connection: the reader begins another one.
//! Invariants: records, errors, referrals and changed offsets are always sent; a partition that returned
//! records moves to the end of the order.
//! Source: docs/design/kafka.md#fetch-sessions; KIP-227, KIP-516 (ids of topics).

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use crate::codec::Few;
use crate::codec::fetch::{FetchRequest, PartitionAnswer, PartitionAsked};
use crate::codec::names::TopicLabel;
use crate::codec::produce::TopicSpan;
use crate::error_map::Code;

/// Partitions of a session. With more of them a session is declined, which is always allowed.
const PARTITIONS_MAX: usize = 4_000;
/// An impossible offset, which forces the partition into the next response.
const UNTOLD: i64 = -1;

/// How a request uses the session of its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Turn {
    /// Not at all.
    Without,
    /// It opens this session and gets a full response.
    First(i32),
    /// It continues this session and gets only changes.
    Next(i32),
}

impl Turn {
    /// The session's id, as answers name it.
    pub(super) const fn id(self) -> i32 {
        match self {
            Self::Without => 0,
            Self::First(id) | Self::Next(id) => id,
        }
    }
}

/// The sessions of a connection: one at a time.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    open: Option<Session>,
    last_id: i32,
}

#[derive(Debug)]
struct Session {
    id: i32,
    /// The expected epoch of the next request.
    epoch: i32,
    /// A reader that changes between names and ids must begin a new session.
    has_topic_ids: bool,
    parts: BTreeMap<(TopicLabel, i32), Part>,
    next_turn: u64,
}

#[derive(Debug)]
struct Part {
    asked: PartitionAsked,
    high_watermark: i64,
    log_start: i64,
    /// Partitions with lower numbers are read first.
    turn: u64,
}

impl Sessions {
    /// Applies a request to the session. An incremental request is expanded to all of the session's
    /// partitions.
    ///
    /// # Errors
    /// There is no such session, or the request is not its next.
    pub(super) fn begin(&mut self, request: &mut FetchRequest) -> Result<Turn, Code> {
        match request.session_epoch {
            ..0 => {
                self.open.take_if(|open| open.id == request.session_id);
                Ok(Turn::Without)
            }
            0 => Ok(self.open(request)),
            1.. => self.go_on(request),
        }
    }

    fn open(&mut self, request: &FetchRequest) -> Turn {
        self.open = None;
        if !matches!(request.partitions.len(), 1..=PARTITIONS_MAX) {
            return Turn::Without;
        }
        self.last_id = self.last_id.checked_add(1).unwrap_or(1);
        let mut session = Session {
            id: self.last_id,
            epoch: 1,
            has_topic_ids: request.has_topic_ids,
            parts: BTreeMap::new(),
            next_turn: 0,
        };
        session.note(request);
        self.open = Some(session);
        Turn::First(self.last_id)
    }

    fn go_on(&mut self, request: &mut FetchRequest) -> Result<Turn, Code> {
        let session = self.open.as_mut();
        let session = session.filter(|session| session.id == request.session_id);
        let session = session.ok_or(Code::FetchSessionIdNotFound)?;
        if session.epoch != request.session_epoch {
            return Err(Code::InvalidFetchSessionEpoch);
        }
        if session.has_topic_ids != request.has_topic_ids {
            return Err(Code::FetchSessionTopicIdError);
        }
        session.epoch = session.epoch.checked_add(1).unwrap_or(1);
        session.note(request);
        for place in request.forgotten.drain(..) {
            session.parts.remove(&place);
        }
        if session.parts.len() > PARTITIONS_MAX {
            self.open = None;
            return Err(Code::FetchSessionIdNotFound);
        }
        (request.topics, request.partitions) = session.plan();
        let turn = Turn::Next(session.id);
        if session.parts.is_empty() {
            self.open = None;
            return Ok(Turn::Without);
        }
        Ok(turn)
    }

    /// Removes unchanged partitions from a response.
    ///
    /// # Errors
    /// The session was replaced while the request waited.
    pub(super) fn select(
        &mut self,
        turn: Turn,
        topics: &[TopicSpan],
        answers: Vec<PartitionAnswer>,
    ) -> Result<(Few<TopicSpan>, Vec<PartitionAnswer>), Code> {
        let session = self.open.as_mut().filter(|open| open.id == turn.id());
        let Some(session) = session else {
            return match turn {
                Turn::Next(_) => Err(Code::FetchSessionIdNotFound),
                Turn::Without | Turn::First(_) => Ok((topics.into(), answers)),
            };
        };
        let mut spans = Few::new();
        let mut told = Vec::with_capacity(answers.len());
        let mut answers = answers.into_iter();
        for topic in topics {
            let before = told.len();
            for answer in answers.by_ref().take(topic.partitions) {
                let is_news = session.record_answer(&topic.label, &answer);
                if is_news || matches!(turn, Turn::First(_)) {
                    told.push(answer);
                }
            }
            if told.len() > before {
                spans.push(TopicSpan {
                    label: topic.label.clone(),
                    partitions: told.len() - before,
                });
            }
        }
        Ok((spans, told))
    }
}

impl Session {
    /// Adds or updates the partitions that a request names.
    fn note(&mut self, request: &FetchRequest) {
        let mut partitions = request.partitions.iter();
        for topic in &request.topics {
            for asked in partitions.by_ref().take(topic.partitions) {
                let place = (topic.label.clone(), asked.index);
                match self.parts.get_mut(&place) {
                    Some(part) => part.asked = asked.clone(),
                    None => {
                        let part = Part {
                            asked: asked.clone(),
                            high_watermark: UNTOLD,
                            log_start: UNTOLD,
                            turn: self.next_turn,
                        };
                        self.next_turn += 1;
                        self.parts.insert(place, part);
                    }
                }
            }
        }
    }

    /// Every partition, in the order of turns.
    fn plan(&self) -> (Few<TopicSpan>, Few<PartitionAsked>) {
        let mut parts: Vec<_> = self.parts.iter().collect();
        parts.sort_by_key(|(_, part)| part.turn);
        let mut spans: Few<TopicSpan> = Few::new();
        for ((label, _), _) in &parts {
            match spans.last_mut().filter(|span| span.label == *label) {
                Some(span) => span.partitions += 1,
                None => spans.push(TopicSpan {
                    label: label.clone(),
                    partitions: 1,
                }),
            }
        }
        let asked = parts.iter().map(|(_, part)| part.asked.clone());
        (spans, asked.collect())
    }

    /// Records a partition's answer. Returns whether it must be sent.
    fn record_answer(&mut self, label: &TopicLabel, answer: &PartitionAnswer) -> bool {
        let Some(part) = self.parts.get_mut(&(label.clone(), answer.index)) else {
            return true;
        };
        let ends = (answer.high_watermark, answer.log_start);
        let has_moved = (part.high_watermark, part.log_start) != ends;
        // After an error the offsets are sent again.
        (part.high_watermark, part.log_start) = match answer.code {
            0 => ends,
            _ => (UNTOLD, UNTOLD),
        };
        let has_records = !answer.records.is_empty();
        if has_records {
            part.turn = self.next_turn;
            self.next_turn += 1;
        }
        let is_referred = answer.preferred_replica >= 0;
        has_records || has_moved || answer.code != 0 || answer.diverging.is_some() || is_referred
    }
}
