//! Transactions of one shard, a guest of the coordinator host.
//!
//! Owns: transactional ids, their producers and epochs, which partitions a transaction has, and its outcome; their records in
//! `__transaction_state`.
//! Never: writes a marker: it says which ones are wanted, and the partitions write them.
//! Invariants: nothing is answered before its record is durable; a marker is wanted only after the outcome is durable, and until it
//! is written; one transaction per id at a time.
//! Source: docs/design/kafka.md#transactions; KIP-98, KIP-360, KIP-890.

mod config;
mod ending;
mod records;
mod requests;
mod rules;
mod state;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use api::Origin;
use api::error::TransactionError;
use api::transaction::{TransactionCommand, TransactionListing};
use model::ids::{ProducerId, TopicPartition};
use model::time::{Instant, Now};

use crate::coordinator::{Desk, Guest, Place, Replayed, Topics, Unserved, WriteId};
use requests::Request;
use state::{Then, TimerKey, Transaction};

pub use config::TransactionConfig;
pub use ending::{Marked, Marking};
pub use requests::Asked;

/// Distinguishes the writes of transactions from those of a shard's other guests.
const WRITE_SERIES: u8 = 1;

/// Every transactional id whose partition this core owns.
#[derive(Debug)]
pub struct Transactions {
    config: TransactionConfig,
    /// The replayed state of loading partitions.
    loading: BTreeMap<TopicPartition, BTreeMap<String, state::Stored>>,
    known: BTreeMap<String, Transaction>,
    /// The slots that the known ids occupy.
    slots: usize,
    /// Slots that evictions free and that no new id has taken. Their tombstones may still be in
    /// flight.
    freed: usize,
    desk: Desk<Then, TimerKey>,
    /// Markers that are wanted and not asked for yet.
    markings: VecDeque<Marking>,
    /// Number of markers that are wanted and not durable yet.
    unmarked: usize,
    /// While a backup takes its cut: the ids whose markers wait for it.
    held: Option<BTreeSet<String>>,
}

impl Transactions {
    /// None.
    #[must_use]
    pub fn new(config: TransactionConfig) -> Self {
        Self {
            config,
            loading: BTreeMap::new(),
            known: BTreeMap::new(),
            slots: 0,
            freed: 0,
            desk: Desk::new(WRITE_SERIES),
            markings: VecDeque::new(),
            unmarked: 0,
            held: None,
        }
    }

    /// Every transactional id, in order.
    #[must_use]
    pub fn list(&self) -> Vec<TransactionListing> {
        let known = self.known.iter();
        known.map(|(id, one)| one.stored.listing(id)).collect()
    }

    /// The next marker to be written. It is reported with [`Self::handle_marked`].
    pub fn poll_marking(&mut self) -> Option<Marking> {
        self.markings.pop_front()
    }

    /// Whether this command may need a new producer id.
    #[must_use]
    pub fn wants_producer_id(&self, command: &TransactionCommand) -> bool {
        let known = self.known.get(command.id());
        match command {
            TransactionCommand::Begin(_) => known.is_none_or(|one| one.stored.is_used_up()),
            TransactionCommand::End(_) => known.is_some_and(|one| one.stored.is_used_up()),
            TransactionCommand::Add(_)
            | TransactionCommand::AddGroup { .. }
            | TransactionCommand::Join(_)
            | TransactionCommand::Describe { .. } => false,
        }
    }
}

impl Guest for Transactions {
    type Then = Then;
    type Timer = TimerKey;
    type Command = Asked;

    fn desk(&self) -> &Desk<Then, TimerKey> {
        &self.desk
    }

    fn desk_mut(&mut self) -> &mut Desk<Then, TimerKey> {
        &mut self.desk
    }

    fn begin_load(&mut self, partition: TopicPartition) {
        debug_assert!(
            !self.loading.contains_key(&partition),
            "the host unloads before it loads"
        );
        self.loading.insert(partition, BTreeMap::new());
    }

    fn replay(&mut self, partition: TopicPartition, record: Replayed<'_>) {
        let Some(loading) = self.loading.get_mut(&partition) else {
            return;
        };
        let Ok(id) = records::decode_key(record.key) else {
            return;
        };
        match record.value.map(records::decode_value) {
            Some(Ok(stored)) => {
                loading.insert(id, stored);
            }
            Some(Err(_)) => {}
            None => {
                loading.remove(&id);
            }
        }
    }

    /// Completes the transactions that were decided before the stop.
    fn finish_load(&mut self, now: Now, partition: TopicPartition, _topics: &dyn Topics) {
        debug_assert!(self.loading.contains_key(&partition), "the load was begun");
        for (id, stored) in self.loading.remove(&partition).unwrap_or_default() {
            let mut transaction = Transaction::new(id.clone(), partition, stored);
            transaction.arm(&mut self.desk, now, &self.config);
            let is_decided = transaction.stored.outcome().is_some();
            if self.known.insert(id.clone(), transaction).is_none() {
                self.slots += config::slots(&id);
            }
            if is_decided {
                self.mark(now, &id);
            }
        }
        debug_assert!(
            self.known.len() <= self.slots,
            "every loaded id takes a slot"
        );
    }

    fn unload(&mut self, partition: TopicPartition, writes: Vec<Then>) {
        self.markings
            .retain(|marking| marking.coordinator != partition);
        self.loading.remove(&partition);
        let gone = self
            .known
            .extract_if(.., |_, one| one.partition == partition);
        for (id, transaction) in gone {
            debug_assert_eq!(transaction.id, id, "a transaction is kept under its own id");
            self.unmarked -= transaction.unmarked.len();
            if let Some(held) = &mut self.held {
                held.remove(&id);
            }
            self.slots -= config::slots(&id);
            transaction.abandon(&mut self.desk);
        }
        for then in writes {
            then.fail(&mut self.desk, TransactionError::NotCoordinator);
        }
        debug_assert!(
            !self.known.is_empty() || self.slots == 0,
            "only known ids take slots"
        );
        debug_assert_eq!(
            self.known.keys().map(|id| config::slots(id)).sum::<usize>(),
            self.slots,
            "the count mirrors the known ids"
        );
    }

    fn handle_command(&mut self, place: Place, asked: Asked, topics: &dyn Topics) {
        debug_assert!(
            !self.loading.contains_key(&place.partition),
            "commands wait for the replay"
        );
        let Asked { command, fresh } = asked;
        match Request::of(command, topics) {
            Ok(request) => self.carry_out(place, request, fresh),
            Err(refused) => self.desk.reply(place.origin, refused.into()),
        }
    }

    fn refuse(&mut self, origin: Origin, asked: Asked, why: Unserved) {
        let refused = asked.command.refused(why.into());
        self.desk.reply(origin, refused.into());
    }

    fn handle_written(&mut self, now: Now, write: WriteId, then: Then) {
        debug_assert_eq!(
            write.series(),
            u64::from(WRITE_SERIES),
            "the write is this guest's"
        );
        self.written(now, write, then);
    }

    fn handle_not_written(&mut self, now: Now, write: WriteId, then: Then) {
        debug_assert_eq!(
            write.series(),
            u64::from(WRITE_SERIES),
            "the write is this guest's"
        );
        self.not_written(now, write, then);
    }

    fn handle_wake_up(&mut self, now: Now, wake_up: (Instant, TimerKey), _topics: &dyn Topics) {
        match &wake_up.1 {
            TimerKey::Clock(id) => {
                let id = id.clone();
                self.clock_due(now, wake_up, &id);
            }
            TimerKey::Patience(id) => {
                let id = id.clone();
                self.patience_due(now, wake_up, &id);
            }
            TimerKey::Retry(id) => {
                let id = id.clone();
                self.retry_due(now, wake_up, &id);
            }
        }
    }
}

impl From<Unserved> for TransactionError {
    fn from(why: Unserved) -> Self {
        match why {
            Unserved::Loading => Self::Loading,
            Unserved::Closed => Self::NotAvailable,
            Unserved::Elsewhere => Self::NotCoordinator,
        }
    }
}

/// A new producer id, where one is needed.
type Fresh = Option<ProducerId>;
