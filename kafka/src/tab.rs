//! Quota state of a connection.
//!
//! Owns: its client's accounts, and the end of its throttle time.
//! Never: holds back a response: it leaves at once and says how long its client has to wait.
//! Invariants: while there is no quota nothing is kept here; a response that leaves while the connection waits says so.
//! Source: docs/design/kafka.md#quotas; KIP-13, KIP-124, KIP-219.

#[cfg(test)]
pub(crate) mod tests;

use std::time::Duration;

use api::ConnectionContext;
use api::quota::{Account, Accounts, Payer};
use model::time::Instant;

use crate::frame::{PREFIX_BYTES, Request};
use crate::gather::{Exchange, Response};
use crate::throttle;
use crate::versions::ApiKey;

/// The user of clients that have not logged in.
const ANONYMOUS: &str = "ANONYMOUS";

/// The quota state of one connection.
#[derive(Debug, Default)]
pub(crate) struct Tab {
    // `None` while there is no quota.
    open: Option<Box<Open>>,
    waits_until: Option<Instant>,
}

#[derive(Debug)]
struct Open {
    edition: u64,
    client_id: String,
    accounts: Accounts,
    // Time that is not charged yet.
    worked: Duration,
    // A fetch that arrives at this time has served its throttle time.
    fetches_at: Option<Instant>,
    // The answer that is being made has no records because its client is in debt.
    is_put_off: bool,
}

impl Tab {
    /// A request has come.
    #[inline]
    pub(crate) fn begin(&mut self, context: &ConnectionContext, now: Instant, request: &Request) {
        let edition = context.till.as_ref().map_or(0, |till| till.edition());
        if edition > 0 {
            self.begin_charged(context, now, (edition, request));
        } else if self.open.is_some() {
            self.open = None;
        }
    }

    #[cold]
    fn begin_charged(
        &mut self,
        context: &ConnectionContext,
        now: Instant,
        (edition, request): (u64, &Request),
    ) {
        let client_id = request.client_id();
        let is_known = |open: &Open| open.edition == edition && open.client_id == client_id;
        if !self.open.as_deref().is_some_and(is_known) {
            self.reopen(context, (edition, &client_id));
        }
        let Some(open) = &self.open else { return };
        if request.header.api.key == ApiKey::Produce {
            let bytes = request.frame.len().saturating_sub(PREFIX_BYTES);
            let wait = charge(context, now, (open.accounts.produced.as_ref(), size(bytes)));
            self.wait(now, wait);
        }
    }

    fn reopen(&mut self, context: &ConnectionContext, (edition, client_id): (u64, &str)) {
        let payer = Payer {
            user: context.user.as_deref().unwrap_or(ANONYMOUS),
            client_id,
        };
        let accounts = context.till.as_ref().map(|till| till.accounts(payer));
        let old = self.open.take();
        self.open = Some(Box::new(Open {
            edition,
            client_id: client_id.to_owned(),
            accounts: accounts.unwrap_or_default(),
            worked: old.as_ref().map_or(Duration::ZERO, |old| old.worked),
            fetches_at: old.as_ref().and_then(|old| old.fetches_at),
            is_put_off: old.is_some_and(|old| old.is_put_off),
        }));
    }

    /// Charges a finished response and writes its throttle time.
    #[inline]
    pub(crate) fn charge_response(
        &mut self,
        context: &ConnectionContext,
        now: Instant,
        (exchange, response): (&Exchange, &mut Response),
    ) {
        if self.open.is_some() {
            self.settle_charged(context, now, (exchange, response));
        }
    }

    #[cold]
    fn settle_charged(
        &mut self,
        context: &ConnectionContext,
        now: Instant,
        (exchange, response): (&Exchange, &mut Response),
    ) {
        let Some(open) = self.open.as_deref_mut() else {
            return;
        };
        let worked = std::mem::take(&mut open.worked);
        let is_put_off = std::mem::take(&mut open.is_put_off);
        // A request without a response is not charged for time.  spec: KIP-124
        if matches!(response, Response::Silent | Response::Close(_)) {
            return;
        }
        let work = open.accounts.work.as_ref();
        let mut wait = charge(context, now, (work, worked.as_secs_f64()));
        if matches!(exchange.api.key, ApiKey::Fetch | ApiKey::ShareFetch) && !is_put_off {
            let bytes = size(response.bytes().saturating_sub(PREFIX_BYTES));
            let debt = charge(context, now, (open.accounts.consumed.as_ref(), bytes));
            open.fetches_at = (!debt.is_zero()).then(|| now.after(debt));
            wait = wait.max(debt);
        }
        self.wait(now, wait);
        let left = self.waits_until.map_or(Duration::ZERO, |at| at.since(now));
        let left_ms = i32::try_from(left.as_millis()).unwrap_or(i32::MAX);
        if left_ms > 0 {
            throttle::write(exchange, response, left_ms);
        }
    }

    /// Throttles the connection for at least this long.
    pub(crate) fn wait(&mut self, now: Instant, wait: Duration) {
        if !wait.is_zero() {
            let until = now.after(wait);
            self.waits_until = Some(self.waits_until.map_or(until, |old| old.max(until)));
        }
    }

    /// Whether nothing is read and no long request begun.
    #[inline]
    pub(crate) fn is_waiting(&self) -> bool {
        self.waits_until.is_some()
    }

    /// When [`Self::wake`] is due.
    #[inline]
    pub(crate) fn waits_until(&self) -> Option<Instant> {
        self.waits_until
    }

    /// Ends the wait if it is over.
    pub(crate) fn wake(&mut self, now: Instant) {
        self.waits_until.take_if(|until| *until <= now);
    }

    /// Adds core time spent on this connection.
    pub(crate) fn add_work(&mut self, worked: Duration) {
        if let Some(open) = &mut self.open {
            open.worked = open.worked.saturating_add(worked);
        }
    }

    /// Whether a new fetch gets no records because its client is over quota. A client that has
    /// served its throttle time gets some; otherwise a busy neighbour on the same quota would
    /// starve it.
    pub(crate) fn puts_off_fetch(&mut self, context: &ConnectionContext, now: Instant) -> bool {
        let Some(open) = self.open.as_deref_mut() else {
            return false;
        };
        let has_waited = open.fetches_at.take().is_some_and(|at| at <= now);
        let debt = match &open.accounts.consumed {
            Some(account) if !has_waited => charge(context, now, (Some(account), 0.0)),
            Some(_) | None => return false,
        };
        if debt.is_zero() {
            return false;
        }
        open.is_put_off = true;
        open.fetches_at = Some(now.after(debt));
        self.wait(now, debt);
        true
    }

    /// Bytes that a fetch may bring: more than the quota gives in its window would only mean a longer wait.
    pub(crate) fn fetch_bytes_max(&self) -> u32 {
        let consumed = self.open.as_ref().and_then(|open| {
            let account = open.accounts.consumed.as_ref()?;
            Some(account.rate.get() * account.quota.window().as_secs_f64())
        });
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "a rate is above zero, and the conversion saturates"
        )]
        consumed.map_or(u32::MAX, |bytes| bytes as u32)
    }

    /// The account for partitions that its requests create or delete.
    pub(crate) fn mutations(&self) -> Option<&Account> {
        self.open.as_ref()?.accounts.mutations.as_ref()
    }
}

/// Charges an account, if there is one; how long its client has to wait.
fn charge(
    context: &ConnectionContext,
    now: Instant,
    (account, amount): (Option<&Account>, f64),
) -> Duration {
    let (Some(account), Some(till)) = (account, &context.till) else {
        return Duration::ZERO;
    };
    let wait = match amount > 0.0 {
        true => till.charge(now, account, amount),
        false => till.debt(now, account),
    };
    count(context, Some(account), wait);
    wait
}

/// Counts a non-zero throttle time.
pub(crate) fn count(context: &ConnectionContext, account: Option<&Account>, wait: Duration) {
    if let Some(quota) = account.map(|account| account.quota)
        && !wait.is_zero()
    {
        let name = (quota.number(), quota.name());
        context.meters.count_wait(name, wait);
    }
}

fn size(bytes: usize) -> f64 {
    u32::try_from(bytes).map_or(f64::from(u32::MAX), f64::from)
}
