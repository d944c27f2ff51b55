//! Quota accounting for the clients of one core.
//!
//! Owns: [`Ledger`]: the accounts that this core uses, and their synchronization with the owning
//! cores.
//! Never: decides which quota applies; the metadata does. Waits for another core.
//! Invariants: every charge reaches the core that keeps its account, once; an idle account may be
//! dropped, because a new one is identical.
//! Source: ADR-0020, docs/design/security.md#limits; KIP-13, KIP-124, KIP-599, KIP-612.

mod bucket;
#[cfg(test)]
mod tests;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use api::QuotaCommand;
use api::quota::{Account, Accounts, Holder, Payer, Quota, Till};
use model::ids::ShardId;
use model::time::Instant;

use crate::metadata::QuotaTable;
use bucket::Bucket;

/// Accounts that a core remembers: as many as it has connections. Those of more clients at a time are not limited.
const ACCOUNTS_MAX: usize = 20_000;

/// How often idle accounts are swept while the table is full.
const SWEEP_EVERY: Duration = Duration::from_secs(1);

/// How often a core reports its charges. Other cores lag by this long.
const REPORT_EVERY: Duration = Duration::from_millis(10);

/// An account without its limit, which may change.
type Key = (Quota, Holder);

/// The accounts of one core's clients.
#[derive(Debug)]
pub struct Ledger {
    // Read for every request: zero while there is no quota.
    edition: Cell<u64>,
    charges_work: Cell<bool>,
    books: RefCell<Books>,
}

#[derive(Debug)]
struct Books {
    me: ShardId,
    table: QuotaTable,
    last_edition: u64,
    accounts: BTreeMap<Key, Bucket>,
    swept_at: Option<Instant>,
    // By shard.
    keepers: Vec<Keeper>,
}

/// The charges to report to another core.
#[derive(Debug, Default)]
struct Keeper {
    // Accounts with unreported charges.
    untold: Vec<Key>,
    // Accounts in the unanswered report.
    told: Vec<Key>,
    is_asked: bool,
    asked_at: Option<Instant>,
}

impl Keeper {
    fn report_due(&self) -> Option<Instant> {
        debug_assert!(
            self.is_asked || self.told.is_empty(),
            "reported accounts belong to a report in flight"
        );
        let is_due = !self.is_asked && !self.untold.is_empty();
        let last = |at: Instant| at.after(REPORT_EVERY);
        is_due.then(|| self.asked_at.map_or(Instant::ZERO, last))
    }
}

impl Ledger {
    /// The ledger of the core `me` among `shards`, with these quotas.
    #[must_use]
    pub fn new(me: ShardId, shards: u16, table: QuotaTable) -> Self {
        debug_assert!(me.get() < shards, "this core is one of the shards");
        let books = Books {
            me,
            table: QuotaTable::default(),
            last_edition: 0,
            accounts: BTreeMap::new(),
            swept_at: None,
            keepers: (0..shards).map(|_| Keeper::default()).collect(),
        };
        let ledger = Self {
            edition: Cell::new(0),
            charges_work: Cell::new(false),
            books: RefCell::new(books),
        };
        ledger.replace(table);
        ledger
    }

    /// Switches to these quotas. Existing debts remain.
    pub fn replace(&self, table: QuotaTable) {
        let mut books = self.books.borrow_mut();
        books.last_edition += 1;
        self.charges_work.set(table.limits_work());
        self.edition.set(match table.is_empty() {
            true => 0,
            false => books.last_edition,
        });
        debug_assert_eq!(
            self.edition.get() == 0,
            table.is_empty(),
            "edition zero means that there is no quota"
        );
        books.table = table;
    }

    /// The next report that is due.
    pub fn poll_report(&self, now: Instant) -> Option<QuotaCommand> {
        self.books.borrow_mut().poll_report(now)
    }

    /// When the next report is due.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        if self.edition.get() == 0 {
            return None;
        }
        let books = self.books.borrow();
        books.keepers.iter().filter_map(Keeper::report_due).min()
    }

    /// Applies another core's charges to accounts owned here, and returns their balances.
    pub fn keep(&self, now: Instant, charges: &[(Account, f64)]) -> Vec<f64> {
        let mut books = self.books.borrow_mut();
        let each = charges.iter();
        each.map(|(account, amount)| books.charge(now, account, *amount).left())
            .collect()
    }

    /// Applies the balances with which the core `keeper` answered a report.
    pub fn learn(&self, now: Instant, keeper: ShardId, left: &[f64]) {
        self.books.borrow_mut().learn(now, keeper, left);
    }
}

impl Till for Ledger {
    #[inline]
    fn edition(&self) -> u64 {
        self.edition.get()
    }

    #[inline]
    fn charges_work(&self) -> bool {
        self.charges_work.get()
    }

    fn accounts(&self, payer: Payer<'_>) -> Accounts {
        self.books.borrow().table.accounts(payer)
    }

    fn charge(&self, now: Instant, account: &Account, amount: f64) -> Duration {
        let mut books = self.books.borrow_mut();
        let debt = books.charge(now, account, amount).debt();
        books.note(account, amount);
        debt
    }

    fn debt(&self, now: Instant, account: &Account) -> Duration {
        self.books.borrow_mut().charge(now, account, 0.0).debt()
    }

    fn admit(&self, now: Instant, address: IpAddr) -> Duration {
        let address = address.to_canonical();
        let account = self.books.borrow().table.account_of(address);
        let Some(account) = account else {
            return Duration::ZERO;
        };
        let wait = self.debt_with(now, &account, 1.0);
        if wait.is_zero() {
            self.charge(now, &account, 1.0);
        }
        wait
    }
}

impl Ledger {
    // The debt that there would be after a charge.
    fn debt_with(&self, now: Instant, account: &Account, amount: f64) -> Duration {
        let bucket = self.books.borrow_mut().charge(now, account, 0.0);
        bucket.charged(amount).debt()
    }
}

impl Books {
    /// Charges an account and returns its new state.
    fn charge(&mut self, now: Instant, account: &Account, amount: f64) -> Bucket {
        let key = (account.quota, account.holder.clone());
        let fresh = Bucket::full(account, now);
        let has_room = self.accounts.contains_key(&key) || self.make_room(now);
        if !has_room {
            return fresh.charged(amount);
        }
        let bucket = self.accounts.entry(key).or_insert(fresh);
        bucket.bring_up(account, now);
        *bucket = bucket.charged(amount);
        *bucket
    }

    /// Whether one more account may be remembered.
    fn make_room(&mut self, now: Instant) -> bool {
        debug_assert!(self.accounts.len() <= ACCOUNTS_MAX, "accounts are bounded");
        if self.accounts.len() < ACCOUNTS_MAX {
            return true;
        }
        let may_sweep = self.swept_at.is_none_or(|at| at.after(SWEEP_EVERY) <= now);
        if may_sweep {
            self.swept_at = Some(now);
            self.accounts.retain(|_, bucket| !bucket.is_at_rest(now));
        }
        self.accounts.len() < ACCOUNTS_MAX
    }

    /// Marks a charge as not yet reported to the account's owner.
    fn note(&mut self, account: &Account, amount: f64) {
        let keeper = keeper_of(account, self.keepers.len());
        debug_assert!(
            keeper < self.keepers.len(),
            "an existing core keeps the account"
        );
        if amount <= 0.0 || keeper == usize::from(self.me.get()) {
            return;
        }
        let key = (account.quota, account.holder.clone());
        let (Some(bucket), Some(keeper)) =
            (self.accounts.get_mut(&key), self.keepers.get_mut(keeper))
        else {
            return;
        };
        if bucket.untold == 0.0 {
            keeper.untold.push(key);
        }
        debug_assert!(
            !keeper.untold.is_empty(),
            "an unreported charge is queued for its keeper"
        );
        bucket.untold += amount;
        debug_assert!(
            keeper.untold.len() <= ACCOUNTS_MAX,
            "an account is queued once"
        );
    }

    fn poll_report(&mut self, now: Instant) -> Option<QuotaCommand> {
        let mut keepers = (0_u16..).zip(&mut self.keepers);
        let (shard, keeper) =
            keepers.find(|(_, keeper)| keeper.report_due().is_some_and(|at| at <= now))?;
        debug_assert!(!keeper.is_asked, "one report per core is in flight");
        debug_assert!(keeper.told.is_empty(), "the previous report was answered");
        debug_assert_ne!(shard, self.me.get(), "a core does not report to itself");
        keeper.is_asked = true;
        keeper.asked_at = Some(now);
        keeper.told = std::mem::take(&mut keeper.untold);
        debug_assert!(!keeper.told.is_empty(), "a report has charges");
        debug_assert!(
            keeper
                .told
                .iter()
                .all(|key| self.accounts.contains_key(key)),
            "an account with unreported charges is never swept"
        );
        let accounts = &mut self.accounts;
        let charges = keeper.told.iter().filter_map(|key| {
            let bucket = accounts.get_mut(key)?;
            let account = Account {
                quota: key.0,
                holder: key.1.clone(),
                rate: bucket.rate,
            };
            Some((account, std::mem::take(&mut bucket.untold)))
        });
        Some(QuotaCommand::Report {
            keeper: ShardId::new(shard),
            charges: charges.collect(),
        })
    }

    fn learn(&mut self, now: Instant, keeper: ShardId, left: &[f64]) {
        let Some(keeper) = self.keepers.get_mut(usize::from(keeper.get())) else {
            return;
        };
        debug_assert!(keeper.is_asked, "balances answer a report");
        debug_assert!(
            left.len() <= keeper.told.len(),
            "every balance belongs to a reported account"
        );
        keeper.is_asked = false;
        for (key, left) in keeper.told.drain(..).zip(left) {
            if let Some(bucket) = self.accounts.get_mut(&key) {
                bucket.learn(now, *left);
            }
        }
    }
}

/// The core that owns an account. Every core computes the same result.
fn keeper_of(account: &Account, shards: usize) -> usize {
    let mut hash = Fnv::default();
    match &account.holder {
        Holder::User(user) => hash.add(user.as_bytes()),
        Holder::ClientId(client_id) => hash.add(client_id.as_bytes()),
        Holder::Client(user, client_id) => {
            hash.add(user.as_bytes());
            hash.add(client_id.as_bytes());
        }
        Holder::Address(IpAddr::V4(address)) => hash.add(&address.octets()),
        Holder::Address(IpAddr::V6(address)) => hash.add(&address.octets()),
    }
    let shards = u64::try_from(shards.max(1)).unwrap_or(u64::MAX);
    usize::try_from(hash.0 % shards).unwrap_or(0)
}

/// FNV-1a: short names are spread well enough.
struct Fnv(u64);

impl Default for Fnv {
    fn default() -> Self {
        Self(0xcbf2_9ce4_8422_2325)
    }
}

impl Fnv {
    fn add(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }
}
