//! Fetches from views: their turns, their waits, and what they have found to be blank.
//!
//! Owns: every unanswered fetch from a view.
//! Never: parks one among the waiters of a partition, whose fetches get every record; reads from a follower.
//! Invariants: a scan ends with the leadership of its log, and begins again when a config changes. One round does a bounded
//! amount of work for all views together.
//! Source: docs/design/views.md#turns, ADR-0058.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use api::error::{PartitionError, ReadError};
use api::keys::IndexError;
use api::metadata::TopicKey;
use api::partition::{Fetch, Fetched, Isolation};
use api::{Origin, Ticket};
use model::ids::{PartitionId, TopicId};
use model::limits::WAITERS_PER_PARTITION_MAX;
use model::limits::view::{BLANKS_MAX, FETCHES_PER_CONNECTION_MAX, HOLDERS_MAX, ROUND_WORK_BYTES};
use model::offset::Offset;
use model::time::{Instant, Now};
use storage::LogId;

use super::{Due, Phase, Shard};
use crate::deadlines::TimerId;
use crate::keys::KeyIndex;
use crate::metadata::Change;
use crate::metadata::views::Lens;
use crate::view::{Keys, Need, Scan, Step, Tally, Turn};

/// What a turn costs besides its reads, in bytes.
const TURN_COST_BYTES: usize = 1_024;

/// How long a fetch without a deadline waits for the key index. It holds up the other partitions of its request.
const INDEX_WAIT: Duration = Duration::from_millis(500);

/// A view's partition, and whether it is read without aborted records.
type Place = (LogId, TopicId, bool);

/// The fetches from views on one core.
#[derive(Debug, Default)]
pub(super) struct Views {
    readers: BTreeMap<Origin, Reader>,
    of_log: BTreeMap<LogId, BTreeSet<Origin>>,
    /// The readers of each log that wait for its next event. So an event costs no more than the turns before it did.
    asleep: BTreeMap<LogId, BTreeSet<Origin>>,
    /// The readers that have work, in the order of their turns. One that was answered meanwhile is passed by.
    ready: VecDeque<Origin>,
    is_armed: bool,
    /// Two ranges that show nothing: the one that reaches furthest, and the last other one. A long poll asks twice, and
    /// kafka-go moves one offset per carrier.
    blanks: BTreeMap<Place, [(Offset, Offset); 2]>,
}

#[derive(Debug)]
struct Reader {
    place: Place,
    scan: Scan,
    timer: Option<TimerId>,
    is_ready: bool,
    /// Its timer has fired.
    has_waited: bool,
}

impl Views {
    /// A partition has as much room for readers of its views as for its own.
    fn has_room(&self, log: LogId, origin: Origin) -> bool {
        let with = |ticket| Origin {
            ticket: Ticket(ticket),
            ..origin
        };
        self.of_log.get(&log).is_none_or(|all| {
            let own = all.range(with(0)..=with(u64::MAX));
            let most = FETCHES_PER_CONNECTION_MAX;
            all.len() < WAITERS_PER_PARTITION_MAX
                && (origin.caller.is_broker() || own.take(most).count() < most)
        })
    }

    fn note_blank(&mut self, place: Place, (from, upto): (Offset, Offset)) {
        if from >= upto {
            return;
        }
        if self.blanks.len() >= BLANKS_MAX {
            self.blanks.clear();
        }
        let known = self.blanks.entry(place).or_insert([(from, upto); 2]);
        let (mut joined, mut other) = ((from, upto), None);
        for one in *known {
            match one.0 <= joined.1 && joined.0 <= one.1 {
                true => joined = (joined.0.min(one.0), joined.1.max(one.1)),
                false => other = other.or(Some(one)),
            }
        }
        *known = match other.unwrap_or(joined) {
            other if other.1 > joined.1 => [other, joined],
            other => [joined, other],
        };
        debug_assert!(self.blanks.len() <= BLANKS_MAX, "the ranges are bounded");
    }
}

impl Shard {
    /// The error for a name or an id that no topic with logs has. Only the commands that look for [`PartitionError::View`]
    /// get any further.
    #[cold]
    pub(super) fn without_log(&self, key: &TopicKey) -> PartitionError {
        match key {
            _ if self.image.resolve_view(key).is_some() => PartitionError::View,
            TopicKey::Name(_) => PartitionError::UnknownTopicOrPartition,
            TopicKey::Id(_) => PartitionError::UnknownTopicId,
        }
    }

    /// Takes a fetch that names a view.
    #[cold]
    pub(super) fn fetch_view(&mut self, now: Now, origin: Origin, fetch: Fetch) {
        debug_assert_eq!(
            self.phase,
            Phase::Running,
            "a stopping shard has no fetches"
        );
        assert!(
            !self.views.readers.contains_key(&origin),
            "a ticket is used once while unanswered"
        );
        let (place, lens) = match self.open_view(now, origin, &fetch) {
            Ok(opened) => opened,
            Err(error) => return self.reply_fetched(origin, Err(error)),
        };
        let mut blanks = self.views.blanks.get(&place).into_iter().flatten();
        let blank = blanks.find(|(from, upto)| (*from..*upto).contains(&fetch.offset));
        let blank_upto = blank.map_or(fetch.offset, |(_, upto)| *upto);
        let until = fetch.wait_until.filter(|until| *until > now.instant);
        let reader = Reader {
            place,
            timer: until.map(|until| self.deadlines.insert(until, Due::View(origin))),
            scan: Scan::new(fetch, lens, blank_upto),
            is_ready: false,
            has_waited: false,
        };
        self.views.readers.insert(origin, reader);
        self.views.of_log.entry(place.0).or_default().insert(origin);
        self.log_watchers += 1;
        self.wake_view(origin);
    }

    /// The key under which the offsets of a view are looked up: that of its source. `None` for everything else.
    #[cold]
    pub(super) fn offsets_behind(&self, key: &TopicKey) -> Option<TopicKey> {
        Some(TopicKey::Name(self.image.source_of(key)?.name.clone()))
    }

    /// Answers a fetch with what it has. An already answered one is ignored.
    #[cold]
    pub(super) fn cancel_view_fetch(&mut self, origin: Origin) {
        if let Some(mut reader) = self.take_reader(origin) {
            let result = self.interrupt(&mut reader);
            self.answer_reader(origin, &reader, result);
        }
    }

    pub(super) fn expire_view_fetch(&mut self, origin: Origin) {
        let reader = self.views.readers.get_mut(&origin);
        debug_assert!(reader.is_some(), "a timer ends with its fetch");
        if let Some(reader) = reader {
            (reader.timer, reader.has_waited) = (None, true);
            self.wake_view(origin);
        }
    }

    /// Notes that a log has new records, a new start, or an answer of the device.
    #[inline(never)]
    pub(super) fn wake_views(&mut self, log: LogId) {
        for origin in self.views.asleep.remove(&log).into_iter().flatten() {
            self.wake_view(origin);
        }
    }

    /// Answers the readers of a log that this core no longer serves.
    pub(super) fn end_views(&mut self, log: LogId, error: &PartitionError) {
        for origin in self.readers_of(log) {
            if let Some(reader) = self.take_reader(origin) {
                let error = super::roles::read_error(error, &reader.scan.fetch.topic);
                self.reply_fetched(origin, Err(error));
            }
        }
        // Another leader may give the offsets out again.
        let all = (log, TopicId::NONE, false)..=(log, TopicId::from_bytes([0xff; 16]), true);
        self.views
            .blanks
            .extract_if(all, |_, _| true)
            .for_each(drop);
        debug_assert!(
            !self.views.of_log.contains_key(&log),
            "every reader was answered"
        );
    }

    /// Begins every scan again if it may have judged by a filter or an expiry that has changed.
    pub(super) fn review_views(&mut self, now: Now, changes: &[Change]) {
        let matters = |change: &Change| {
            matches!(
                change,
                Change::TopicConfigChanged(_)
                    | Change::TopicDeleted(_)
                    | Change::BrokersChanged
                    | Change::Everything
            )
        };
        if !changes.iter().any(matters) {
            return;
        }
        self.forget_blanks(changes);
        for origin in Vec::from_iter(self.views.readers.keys().copied()) {
            let Some(reader) = self.take_reader(origin) else {
                continue;
            };
            // The name may belong to another topic by now, for which the reader has no right.
            match self.image.view(reader.place.1) {
                Some(_) => self.fetch_view(now, origin, reader.scan.fetch),
                None => {
                    let gone = PartitionError::UnknownTopicOrPartition;
                    let error = super::roles::read_error(&gone, &reader.scan.fetch.topic);
                    self.reply_fetched(origin, Err(error));
                }
            }
        }
    }

    /// Gives turns to the readers that have work, until the round's budget is used up.
    pub(super) fn run_views(&mut self, now: Now) {
        debug_assert!(self.views.is_armed, "its timer has fired");
        self.views.is_armed = false;
        let mut budget = ROUND_WORK_BYTES;
        while budget > 0
            && let Some(origin) = self.views.ready.pop_front()
        {
            budget = self.take_view_turn(now, origin, budget);
            budget = budget.saturating_sub(TURN_COST_BYTES);
        }
        if !self.views.ready.is_empty() {
            self.arm_views();
        }
    }

    /// Forgets the ranges that a change may have made wrong. The others keep slow readers from falling below the log start.
    fn forget_blanks(&mut self, changes: &[Change]) {
        let mut changed = BTreeSet::new();
        for change in changes {
            if let Change::TopicConfigChanged(topic) | Change::TopicDeleted(topic) = change {
                changed.insert(*topic);
            } else if let Change::BrokersChanged | Change::Everything = change {
                return self.views.blanks.clear();
            }
        }
        self.views.blanks.retain(|(_, id, _), _| {
            let view = self.image.view(*id).filter(|_| !changed.contains(id));
            view.is_some_and(|view| !changed.contains(&view.source))
        });
    }

    fn open_view(
        &self,
        now: Now,
        origin: Origin,
        fetch: &Fetch,
    ) -> Result<(Place, Lens), ReadError> {
        let view = self.image.resolve_view(&fetch.topic);
        let view = view.ok_or(PartitionError::UnknownTopicOrPartition)?;
        let log = self.locate_source(now, view.source, fetch.partition)?;
        if !self.views.has_room(log, origin) {
            return Err(PartitionError::Busy.into());
        }
        let lens = self.image.lens_of(view, &self.config.broker).ok_or_else(|| {
            let why = "this broker cannot read the filter of the view; fix: upgrade it, or set another filter";
            PartitionError::Storage(why.to_owned())
        })?;
        // The index may have been switched off in the entry before the one that made the view.
        if lens.rule.is_newest
            && !self
                .image
                .topic(view.source)
                .is_some_and(|source| source.has_key_index())
        {
            return Err(ReadError::Index(IndexError::Off));
        }
        let is_committed = fetch.isolation == Isolation::ReadCommitted;
        Ok(((log, view.id, is_committed), lens))
    }

    fn locate_source(
        &self,
        now: Now,
        source: TopicId,
        partition: PartitionId,
    ) -> Result<LogId, PartitionError> {
        debug_assert!(
            self.image.topic(source).is_some(),
            "a view ends with its source"
        );
        self.locate_leased(now, &TopicKey::Id(source), partition)
    }

    fn readers_of(&self, log: LogId) -> Vec<Origin> {
        let all = self.views.of_log.get(&log);
        all.into_iter().flatten().copied().collect()
    }

    fn wake_view(&mut self, origin: Origin) {
        if let Some(reader) = self.views.readers.get_mut(&origin)
            && !std::mem::replace(&mut reader.is_ready, true)
        {
            self.views.ready.push_back(origin);
            self.arm_views();
        }
    }

    fn arm_views(&mut self) {
        debug_assert!(!self.views.ready.is_empty(), "a round has work");
        if !std::mem::replace(&mut self.views.is_armed, true) {
            self.deadlines.insert(Instant::ZERO, Due::Views);
        }
    }

    /// Returns the budget that is left.
    fn take_view_turn(&mut self, now: Now, origin: Origin, budget: usize) -> usize {
        let (step, left) = self.scan_view(now, origin, budget);
        let is_crowded = self.views.ready.len() >= HOLDERS_MAX;
        let Some(reader) = self.views.readers.get_mut(&origin) else {
            return left;
        };
        let (place, blank) = (
            reader.place,
            (reader.scan.fetch.offset, reader.scan.blank_upto()),
        );
        let has_deadline = reader.scan.fetch.wait_until.is_some();
        let is_late = reader.timer.is_none() && (has_deadline || reader.has_waited);
        if let Step::Wait(_) = step {
            self.views.asleep.entry(place.0).or_default().insert(origin);
        }
        match step {
            Step::Done(result) => self.end_reader(origin, result),
            Step::Again if is_crowded && reader.scan.has_records() => {
                self.cancel_view_fetch(origin)
            }
            Step::Again => self.wake_view(origin),
            Step::Wait(Need::Index) if is_late && has_deadline => self.cancel_view_fetch(origin),
            Step::Wait(Need::Index) if is_late => {
                self.end_reader(origin, Err(ReadError::OffsetNotAvailable));
            }
            Step::Wait(Need::Index) => {
                let until = now.instant.after(INDEX_WAIT);
                let timer = || self.deadlines.insert(until, Due::View(origin));
                reader.timer.get_or_insert_with(timer);
                self.await_index(place.0);
            }
            Step::Wait(Need::Data | Need::Device) => {}
        }
        self.views.note_blank(place, blank);
        left
    }

    fn scan_view(&mut self, now: Now, origin: Origin, budget: usize) -> (Step, usize) {
        let idle = (Step::Wait(Need::Data), budget);
        let Some(reader) = self.views.readers.get_mut(&origin) else {
            return idle;
        };
        reader.is_ready = false;
        let log = reader.place.0;
        let led = self.directory.get(log);
        let Some((partition, bounds)) = led.and_then(|one| Some((one, one.visible(&self.store)?)))
        else {
            return (Step::Done(Err(PartitionError::NotLeader.into())), budget);
        };
        if let Err(error) = partition.check_epoch(reader.scan.fetch.leader_epoch) {
            return (Step::Done(Err(error.into())), budget);
        }
        let index = self.keys.index(log);
        let upto = index
            .and_then(KeyIndex::indexed_upto)
            .unwrap_or(Offset::ZERO);
        let is_superseded =
            |key: &[u8], offset| index.is_some_and(|index| index.is_superseded(key, offset, upto));
        let keys = reader.scan.is_newest().then_some(Keys {
            upto,
            is_superseded: &is_superseded,
        });
        let mut turn = Turn {
            store: &mut self.store,
            log,
            bounds,
            now,
            keys,
            budget,
            tally: Tally::default(),
        };
        let step = reader.scan.run(&mut turn);
        debug_assert!(turn.budget <= budget, "a turn earns no work");
        self.meters.view_scanned.add(turn.tally.scanned);
        self.meters.view_matched.add(turn.tally.matched);
        self.meters.view_unjudged.add(turn.tally.unjudged);
        self.meters.view_skipped.add(turn.tally.skipped);
        (step, turn.budget)
    }

    fn interrupt(&self, reader: &mut Reader) -> Result<Fetched, ReadError> {
        debug_assert!(reader.timer.is_none(), "the fetch has left the table");
        let log = reader.place.0;
        let bounds = self.visible(log).ok_or(PartitionError::NotLeader)?;
        Ok(reader.scan.finish(&self.store, log, &bounds))
    }

    fn end_reader(&mut self, origin: Origin, result: Result<Fetched, ReadError>) {
        if let Some(reader) = self.take_reader(origin) {
            self.answer_reader(origin, &reader, result);
        }
    }

    fn answer_reader(
        &mut self,
        origin: Origin,
        reader: &Reader,
        result: Result<Fetched, ReadError>,
    ) {
        debug_assert!(reader.timer.is_none(), "an answered fetch has no timer");
        if let (Ok(fetched), Some(partition)) = (&result, self.directory.get_mut(reader.place.0)) {
            partition.traffic.fetched_bytes += fetched.bytes as u64;
            self.meters.fetched.add(fetched.bytes as u64);
        }
        self.reply_fetched(origin, result);
    }

    fn take_reader(&mut self, origin: Origin) -> Option<Reader> {
        let mut reader = self.views.readers.remove(&origin)?;
        if let Some(timer) = reader.timer.take() {
            let due = self.deadlines.cancel(timer);
            debug_assert_eq!(due, Due::View(origin), "the timer is this fetch's");
        }
        debug_assert!(self.log_watchers > 0, "every reader is counted");
        self.log_watchers -= 1;
        let log = reader.place.0;
        let others = self.views.of_log.get_mut(&log)?;
        let was_listed = others.remove(&origin);
        debug_assert!(was_listed, "every reader is listed under its log");
        if others.is_empty() {
            self.views.of_log.remove(&log);
            self.views.asleep.remove(&log);
        } else if let Some(asleep) = self.views.asleep.get_mut(&log) {
            asleep.remove(&origin);
        }
        Some(reader)
    }
}
