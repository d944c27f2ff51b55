//! The audit events of one core that are not durable yet.
//!
//! Owns: the merging of equal events, the queue and its bounds, the pace of attempts.
//! Never: drops an event without counting it; lets a flood of denials push a change out.
//! Invariants: one append is in flight at a time; an entry leaves the queue when it is durable.
//! Source: ADR-0023.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use api::audit::{AuditEntry, AuditError, AuditEvent, AuditResult};
use model::meter::table::ShardMeters;
use model::time::{Instant, Now, Timestamp};

/// Equal events within this time become one record.
const MERGE: Duration = Duration::from_secs(1);
/// The pause after the audit log refused an append.
const RETRY: Duration = Duration::from_secs(1);
/// The pause while the end of the chain is read from the device.
const RETRY_LOADING: Duration = Duration::from_millis(10);
/// Entries of one append: the core that writes the chain works a few microseconds for each.
const APPEND_ENTRIES_MAX: usize = 64;
/// Different denials and failures of one address that are told apart within a second. The rest becomes one count.
const DENIALS_PER_ADDRESS_MAX: usize = 100;
/// Waiting events from which denials and failures are dropped. Allowed ones have twice the room.
const WAITING_MAX: usize = 10_000;
/// Waiting changes from which further ones are refused. Admins have twice the room.
const CHANGES_WAITING_MAX: usize = 30_000;
/// Changes of a user who is no admin within [`CHANGES_WINDOW`]. Nobody can delete their records, so they must not fill the disk.
const CHANGES_PER_USER_MAX: usize = 10_000;
const CHANGES_WINDOW: Duration = Duration::from_secs(60);
/// Bytes of each text of an entry.
const TEXT_BYTES_MAX: usize = 1_024;

/// A position in the sequence of all entries of a core.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position(u64);

/// The pending events.
#[derive(Debug)]
pub struct Outbox {
    /// The events of this second, each with its order of arrival, first time and count.
    merging: BTreeMap<AuditEvent, (usize, Timestamp, u64)>,
    merging_until: Option<Instant>,
    denials: BTreeMap<IpAddr, usize>,
    /// The changes of each user in the present window.
    changes: BTreeMap<String, usize>,
    changes_until: Instant,
    /// Each entry, and whether it is a change.
    queue: VecDeque<(AuditEntry, bool)>,
    changes_waiting: usize,
    is_stopping: bool,
    /// The entries at the front of the queue that are in flight.
    sent: usize,
    send_at: Instant,
    durable: Position,
    lost: u64,
    failure: Option<AuditError>,
    meters: Arc<ShardMeters>,
}

impl Outbox {
    /// An empty outbox.
    #[must_use]
    pub fn new(meters: Arc<ShardMeters>) -> Self {
        Self {
            merging: BTreeMap::new(),
            merging_until: None,
            denials: BTreeMap::new(),
            queue: VecDeque::new(),
            changes: BTreeMap::new(),
            changes_until: Instant::ZERO,
            changes_waiting: 0,
            is_stopping: false,
            sent: 0,
            send_at: Instant::ZERO,
            durable: Position::default(),
            lost: 0,
            failure: None,
            meters,
        }
    }

    /// Queues an event that is written within a second.
    pub fn note(&mut self, now: Now, mut event: AuditEvent) {
        clip_event(&mut event);
        let is_denial = event.result != AuditResult::Allowed;
        if !self.merging.contains_key(&event) {
            if self.is_crowded() || is_denial && self.events_waiting() >= WAITING_MAX {
                return self.lose(1);
            }
            if is_denial {
                self.limit_denials(&mut event);
            }
        }
        let first = (self.merging.len(), now.wall, 0);
        self.merging.entry(event).or_insert(first).2 += 1;
        self.merging_until.get_or_insert(now.instant.after(MERGE));
        debug_assert!(
            self.events_waiting() <= 2 * WAITING_MAX,
            "the waiting events are bounded"
        );
        if self.is_stopping {
            self.flush();
        }
    }

    /// Whether even an `Allowed` event would be dropped.
    #[must_use]
    pub fn is_crowded(&self) -> bool {
        self.events_waiting() >= 2 * WAITING_MAX
    }

    /// From now on no event waits for the end of its second.
    pub fn begin_stop(&mut self) {
        self.is_stopping = true;
        self.flush();
    }

    /// Queues changes, which are written at once and never merged. They are durable once
    /// [`Self::durable`] reaches the result.
    ///
    /// # Errors
    /// Too many changes wait, or `user` has made too many; none was taken. An admin comes as `None`.
    pub fn push(
        &mut self,
        now: Now,
        user: Option<&str>,
        entries: Vec<AuditEntry>,
    ) -> Result<Position, AuditError> {
        let room = CHANGES_WAITING_MAX * if user.is_some() { 1 } else { 2 };
        if self.changes_waiting + entries.len() > room
            || user.is_some_and(|user| !self.try_charge(now, user, entries.len()))
        {
            return Err(AuditError::Unavailable);
        }
        // The login comes before the change that it led to.
        self.flush();
        self.changes_waiting += entries.len();
        debug_assert!(
            self.merging.is_empty(),
            "earlier events are queued before a change"
        );
        for mut entry in entries {
            clip_event(&mut entry.event);
            clip(&mut entry.detail);
            self.queue.push_back((entry, true));
        }
        debug_assert!(
            self.changes_waiting <= self.queue.len(),
            "every waiting change is queued"
        );
        Ok(Position(self.durable.0 + self.queue.len() as u64))
    }

    /// Queues the events of this second without waiting for its end.
    fn flush(&mut self) {
        let mut merged = Vec::from_iter(std::mem::take(&mut self.merging));
        merged.sort_unstable_by_key(|(_, (order, ..))| *order);
        debug_assert!(
            merged
                .iter()
                .map(|(_, (order, ..))| *order)
                .eq(0..merged.len()),
            "each event has its own place in the order of arrival"
        );
        debug_assert!(
            merged.iter().all(|(_, (.., count))| *count > 0),
            "a record counts its first event"
        );
        let entry = |(event, (_, time, count))| AuditEntry {
            event,
            detail: String::new(),
            time,
            count,
        };
        self.queue
            .extend(merged.into_iter().map(|one| (entry(one), false)));
    }

    /// The entries to append now.
    pub fn poll_entries(&mut self, now: Now) -> Option<Vec<AuditEntry>> {
        assert!(
            self.sent <= self.queue.len(),
            "entries in flight stay queued"
        );
        if self
            .merging_until
            .take_if(|until| *until <= now.instant)
            .is_some()
        {
            self.flush();
            self.denials.clear();
        }
        if self.lost > 0 && self.events_waiting() < WAITING_MAX {
            self.queue
                .push_back((loss(now, std::mem::take(&mut self.lost)), false));
        }
        debug_assert!(
            self.denials.is_empty() || self.merging_until.is_some(),
            "denials are counted for one second"
        );
        debug_assert!(
            self.changes_waiting <= 2 * CHANGES_WAITING_MAX,
            "the waiting changes are bounded"
        );
        self.meters.audit_waiting.set_size(self.queue.len());
        if self.sent > 0 || self.queue.is_empty() || self.send_at > now.instant {
            return None;
        }
        self.sent = self.queue.len().min(APPEND_ENTRIES_MAX);
        Some(
            self.queue
                .iter()
                .take(self.sent)
                .map(|(entry, _)| entry.clone())
                .collect(),
        )
    }

    /// Takes the answer to the last append.
    pub fn handle_appended(&mut self, now: Now, result: Result<(), AuditError>) {
        let sent = std::mem::take(&mut self.sent);
        assert!(sent > 0, "an answer follows an append");
        debug_assert!(sent <= APPEND_ENTRIES_MAX, "an append is bounded");
        match result {
            Ok(()) => {
                self.changes_waiting -= self
                    .queue
                    .drain(..sent)
                    .filter(|(_, is_change)| *is_change)
                    .count();
                self.durable.0 += sent as u64;
                self.failure = None;
            }
            Err(AuditError::Loading) => self.send_at = now.instant.after(RETRY_LOADING),
            Err(error) => {
                self.send_at = now.instant.after(RETRY);
                self.failure = Some(error);
            }
        }
        debug_assert!(
            self.changes_waiting <= self.queue.len(),
            "every waiting change is queued"
        );
    }

    /// When [`Self::poll_entries`] has work next.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        debug_assert!(
            self.merging.is_empty() || self.merging_until.is_some(),
            "a merged event has a deadline"
        );
        debug_assert!(
            self.merging.is_empty() || !self.is_stopping,
            "no event waits during a stop"
        );
        debug_assert!(
            self.failure.is_none() || !self.queue.is_empty(),
            "a failure leaves entries whose retry can end it"
        );
        let send = (self.sent == 0 && !self.queue.is_empty()).then_some(self.send_at);
        send.into_iter().chain(self.merging_until).min()
    }

    /// The end of the entries that are durable.
    #[must_use]
    pub const fn durable(&self) -> Position {
        self.durable
    }

    /// Why the last append failed, if it did.
    #[must_use]
    pub const fn failure(&self) -> Option<AuditError> {
        self.failure
    }

    fn events_waiting(&self) -> usize {
        self.merging.len() + self.queue.len() - self.changes_waiting
    }

    fn try_charge(&mut self, now: Now, user: &str, count: usize) -> bool {
        if self.changes_until <= now.instant {
            self.changes.clear();
            self.changes_until = now.instant.after(CHANGES_WINDOW);
        }
        let made = self.changes.entry(user.to_owned()).or_default();
        debug_assert!(
            *made <= CHANGES_PER_USER_MAX,
            "refused changes are not charged"
        );
        let fits = *made + count <= CHANGES_PER_USER_MAX;
        *made += if fits { count } else { 0 };
        fits
    }

    /// A client that tries a new name each time must not fill the disk.
    fn limit_denials(&mut self, event: &mut AuditEvent) {
        debug_assert_ne!(
            event.result,
            AuditResult::Allowed,
            "allowed events keep their details"
        );
        debug_assert!(
            !self.merging.contains_key(&*event),
            "a repeated denial uses no allowance"
        );
        let count = self.denials.entry(event.address).or_default();
        *count += 1;
        if *count > DENIALS_PER_ADDRESS_MAX {
            (event.principal, event.resource) = ("*".to_owned(), "*".to_owned());
            event.rule = format!(
                "more than {DENIALS_PER_ADDRESS_MAX} different denials and failures in a second"
            );
        }
    }

    /// Counts events that are not written.
    pub fn lose(&mut self, count: u64) {
        self.lost += count;
        self.meters.audit_lost.add(count);
    }
}

fn loss(now: Now, count: u64) -> AuditEntry {
    debug_assert!(count > 0, "a loss is recorded only if there was one");
    let event = AuditEvent {
        principal: String::new(),
        address: Ipv4Addr::UNSPECIFIED.into(),
        action: "LOST",
        resource: "audit".to_owned(),
        result: AuditResult::Failed,
        rule: "too many events waited for the audit log".to_owned(),
    };
    AuditEntry {
        event,
        detail: String::new(),
        time: now.wall,
        count,
    }
}

fn clip_event(event: &mut AuditEvent) {
    [&mut event.principal, &mut event.resource, &mut event.rule]
        .into_iter()
        .for_each(clip);
}

fn clip(text: &mut String) {
    if text.len() > TEXT_BYTES_MAX {
        *text = format!("{}…", &text[..text.floor_char_boundary(TEXT_BYTES_MAX)]);
    }
}
