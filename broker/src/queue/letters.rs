//! Dead letters: their records, and the tries to write them.
//!
//! Owns: the headers of a dead letter, the pause after a failure, and the text of its alarm.
//! Never: gives a dead letter up.
//! Invariants: a letter is sent only when the record's state is durable, and the record is finished only when its letter is.
//! A queue has one batch on its way.
//! Source: docs/design/queues.md#dead-letters; KIP-1191.

use std::collections::VecDeque;
use std::sync::Arc;

use model::batch::{BatchBuilder, BatchInfo, Compression, NewRecord, Record, Records};
use model::limits::queue::ERRANDS_MAX;
use model::offset::Offset;
use model::time::Instant;

use super::source::Read;
use super::state::{Queue, after_ms};
use super::window::{Letter, Reason, State, length};
use super::{Context, DeadLetters, Obstacle, Output, Target};

/// Letters in one batch.
const LETTERS_MAX: usize = 256;
/// Bytes of one batch, unless its only letter is larger.
const BATCH_BYTES_MAX: usize = 512 << 10;
/// Bytes of the source that are read or decompressed for one batch, unless the first source batch is larger.
const READ_BYTES_MAX: usize = 2 << 20;
/// What a record and each of its headers need besides their bytes, at most.
const FRAMING_BYTES: usize = 32;
/// The pause after the first failure, ms. It doubles.
const FIRST_PAUSE_MS: u64 = 1_000;
/// The longest pause, ms.
const PAUSE_MS_MAX: u64 = 30_000;

/// The tries of one queue.
#[derive(Debug, Default)]
pub(super) struct Mail {
    flight: Option<Flight>,
    failures: u32,
    /// No try begins before this.
    pub(super) retry_at: Option<Instant>,
    /// Why the last try failed, and the fix.
    pub(super) trouble: Option<String>,
}

#[derive(Debug)]
struct Flight {
    errand: u64,
    letters: Vec<Entry>,
}

#[derive(Clone, Debug)]
struct Entry {
    offset: Offset,
    deliveries: u16,
    letter: Arc<Letter>,
}

/// A batch of dead letters in the making.
struct Bag<'a> {
    group: &'a str,
    builder: BatchBuilder,
    bytes_max: usize,
    waiting: VecDeque<Entry>,
    packed: Vec<Entry>,
}

impl Mail {
    pub(super) fn forget_failures(&mut self) {
        (self.failures, self.retry_at, self.trouble) = (0, None, None);
    }

    fn fail(&mut self, cx: &Context<'_>, trouble: Option<String>) {
        debug_assert!(self.flight.is_none(), "a try has ended");
        let pause_ms = PAUSE_MS_MAX.min(FIRST_PAUSE_MS << self.failures.min(8));
        self.failures = self.failures.saturating_add(1);
        (self.retry_at, self.trouble) = (Some(after_ms(cx.now, pause_ms)), trouble);
    }
}

impl Queue {
    /// Sends the next dead letters, if that is possible now.
    pub(super) fn send_letters(&mut self, cx: &mut Context<'_>, committed: u64) {
        if self.window.sums().leaving == 0 {
            return self.mail.forget_failures();
        }
        self.mail.retry_at.take_if(|at| *at <= cx.now.instant);
        if self.mail.flight.is_some()
            || self.mail.retry_at.is_some()
            || cx.core.errands >= ERRANDS_MAX
        {
            return;
        }
        let Some(letters) = &self.settings.dead_letters else {
            let why = "the group has no dead-letter topic any more; fix: set its errors.deadletterqueue.topic.name";
            return self.mail.fail(cx, Some(why.to_owned()));
        };
        let trouble = match letters.target.clone() {
            Ok(target) => {
                let mut bag = self.open_bag(cx, target, committed);
                let is_stuck = !bag.fill(cx, letters) && bag.packed.is_empty();
                let Bag {
                    builder, packed, ..
                } = bag;
                if !is_stuck {
                    return self.send(cx, target, (builder, packed));
                }
                Some("their records cannot be read at present; fix: look for storage errors in the log".to_owned())
            }
            Err(Obstacle::Uncreated) => {
                let topic = &letters.topic;
                cx.core.outputs.push(Output::CreateTopic(topic.clone()));
                let fix = "create it with errors.deadletterqueue.group.enable=true";
                let is_late = self.mail.failures > 2;
                is_late.then(|| format!("topic {topic} could not be created; fix: {fix}"))
            }
            Err(Obstacle::Refused(why)) => Some(why),
        };
        self.mail.fail(cx, trouble);
    }

    /// Takes the outcome of a batch of dead letters.
    pub(super) fn handle_mailed(
        &mut self,
        cx: &Context<'_>,
        errand: u64,
        outcome: Result<(), String>,
    ) {
        // It is another's if the queue was deleted and created again.
        let Some(flight) = self.mail.flight.take_if(|flight| flight.errand == errand) else {
            return;
        };
        if let Err(trouble) = outcome {
            return self.mail.fail(cx, Some(trouble));
        }
        self.mail.forget_failures();
        self.counters.dead_lettered += flight.letters.len() as u64;
        for Entry { offset, letter, .. } in flight.letters {
            // An operator may have put the record back meanwhile.
            for (span, _) in self.window.select(offset..offset.next(), |state| {
                state.letter() == Some(&letter)
            }) {
                debug_assert_eq!(length(&span), 1, "a letter stands for one record");
                self.change(span, State::FINISHED);
            }
        }
    }

    fn open_bag(&self, cx: &Context<'_>, target: Target, committed: u64) -> Bag<'_> {
        let durable = self.window.leaving().filter_map(|(span, state)| {
            let letter = state.letter().filter(|letter| letter.write <= committed)?;
            let entry = |offset| Entry {
                offset: Offset::new(offset),
                deliveries: state.deliveries,
                letter: Arc::clone(letter),
            };
            Some((span.start.get()..span.end.get()).map(entry))
        });
        Bag {
            group: &self.group,
            builder: BatchBuilder::new(cx.now.wall.as_millis()),
            bytes_max: BATCH_BYTES_MAX.min(target.batch_bytes_max as usize),
            waiting: durable.flatten().take(LETTERS_MAX).collect(),
            packed: Vec::new(),
        }
    }

    fn send(
        &mut self,
        cx: &mut Context<'_>,
        target: Target,
        (builder, letters): (BatchBuilder, Vec<Entry>),
    ) {
        debug_assert_eq!(
            builder.records() as usize,
            letters.len(),
            "each letter is one record"
        );
        if letters.is_empty() {
            return;
        }
        // The record may have fitted its own topic only because it was compressed.
        let is_large = builder.bytes() > target.batch_bytes_max as usize;
        let batch = builder
            .compression(if is_large {
                Compression::Zstd
            } else {
                Compression::None
            })
            .build();
        cx.core.errands += 1;
        cx.core.last_errand += 1;
        debug_assert!(cx.core.errands <= ERRANDS_MAX, "errands are bounded");
        let errand = cx.core.last_errand;
        self.mail.flight = Some(Flight { errand, letters });
        cx.core.outputs.push(Output::Mail {
            group: Arc::clone(&self.group),
            errand,
            target,
            batch,
        });
    }
}

impl Bag<'_> {
    /// Packs letters until one has to wait for the device; `false` if no event will end that wait. A letter whose record
    /// is gone or damaged still says where it was.
    fn fill(&mut self, cx: &mut Context<'_>, letters: &DeadLetters) -> bool {
        debug_assert!(self.packed.is_empty(), "a bag is filled once");
        let mut read = 0;
        while let Some(offset) = self.waiting.front().map(|entry| entry.offset)
            && read < READ_BYTES_MAX
        {
            let is_copied = letters.copies_records && offset >= cx.source.visible.log_start;
            match is_copied.then(|| cx.source.read(cx.now, offset, 1)) {
                Some(Read::Pending) => break,
                Some(Read::Unavailable) => return false,
                Some(Read::Batches(batches)) => {
                    for (info, batch) in &batches {
                        read += batch.len() + self.pack_from(cx, info, batch);
                    }
                }
                Some(Read::Damaged(_)) | None => {}
            }
            if self
                .waiting
                .front()
                .is_some_and(|entry| entry.offset == offset)
            {
                self.pack(cx, None);
            }
        }
        true
    }

    /// Returns the memory that decompression took.
    fn pack_from(&mut self, cx: &Context<'_>, info: &BatchInfo, batch: &[u8]) -> usize {
        debug_assert_eq!(info.len(), batch.len(), "the header describes this batch");
        let mut scratch = Vec::new();
        for record in Records::open(batch, info, &mut scratch)
            .into_iter()
            .flatten()
            .flatten()
        {
            if self
                .waiting
                .front()
                .is_some_and(|entry| entry.offset == record.offset(info))
            {
                self.pack(cx, Some(&record));
            }
        }
        scratch.capacity()
    }

    /// Adds the next letter. If it does not fit, it waits for the next batch with all the others.
    fn pack(&mut self, cx: &Context<'_>, record: Option<&Record<'_>>) {
        let Some(entry) = self.waiting.pop_front() else {
            return;
        };
        let own = self.headers(cx, &entry);
        // The instructions of the first topic must not delay or expire the letter.
        let is_kept =
            |name: &[u8]| !name.starts_with(b"rmq-") && !name.starts_with(b"__dlq.errors.");
        let kept = record
            .into_iter()
            .flat_map(|record| record.headers)
            .filter(|(name, _)| is_kept(name))
            .take(model::limits::RECORD_HEADERS_MAX - own.len());
        let headers: Vec<_> = kept
            .chain(
                own.iter()
                    .map(|(name, value)| (name.as_bytes(), Some(value.as_bytes()))),
            )
            .collect();
        let own_bytes: usize = own
            .iter()
            .map(|(name, value)| name.len() + value.len() + FRAMING_BYTES)
            .sum();
        let bytes = self.builder.bytes() + own_bytes + record.map_or(0, |record| record.raw.len());
        if bytes > self.bytes_max && !self.packed.is_empty() {
            return self.waiting.clear();
        }
        let bare = NewRecord {
            timestamp_ms: cx.now.wall.as_millis(),
            headers: headers.get(headers.len() - own.len()..).unwrap_or_default(),
            ..NewRecord::default()
        };
        let (key, value) = record.map_or((None, None), |record| (record.key, record.value));
        let whole = NewRecord {
            key,
            value,
            headers: &headers,
            ..bare
        };
        let pushed = self
            .builder
            .push(&whole)
            .or_else(|_| self.builder.push(&bare));
        assert!(pushed.is_ok(), "the headers alone fit every batch");
        self.packed.push(entry);
    }

    fn headers(
        &self,
        cx: &Context<'_>,
        Entry {
            offset,
            deliveries,
            letter,
        }: &Entry,
    ) -> Vec<(&'static str, String)> {
        let (reason, message) = match letter.reason {
            Reason::Rejected => ("rejected", "a worker rejected the record"),
            Reason::Attempts => ("attempts", "the record reached the delivery limit"),
            Reason::Expired => ("expired", "the record expired"),
        };
        let tp = cx.source.tp;
        // FNV-1a. The name itself could make the id longer than its 128 bytes.
        let group = self
            .group
            .bytes()
            .fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
                (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
            });
        let mut headers = vec![
            ("__dlq.errors.topic", cx.source.name.to_owned()),
            ("__dlq.errors.partition", tp.partition.to_string()),
            ("__dlq.errors.offset", offset.to_string()),
            ("__dlq.errors.group", self.group.to_owned()),
            ("__dlq.errors.delivery.count", deliveries.to_string()),
            (
                "__dlq.errors.message",
                letter.why.as_deref().unwrap_or(message).to_owned(),
            ),
            ("rmq-dlq-reason", reason.to_owned()),
            (
                "rmq-id",
                format!(
                    "{}-{}-{offset}-{group:016x}-{}",
                    tp.topic, tp.partition, letter.at_ms
                ),
            ),
        ];
        headers.extend(
            letter
                .client
                .as_deref()
                .map(|client| ("rmq-dlq-client", client.to_owned())),
        );
        headers
    }
}
