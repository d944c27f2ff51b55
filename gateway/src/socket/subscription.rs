//! Subscriptions with credit-based flow control.
//!
//! Owns: credit, the loop of one subscription.
//! Never: reads beyond the granted credit.
//! Invariants: `next` of each message is the cursor after it, so that a client can resume elsewhere
//! without a gap.
//! Source: docs/design/gateway.md#records.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use api::Problem;
use serde_json::Value;
use tokio::sync::{Notify, watch};

use super::{Subscribe, Talk, said};
use crate::either::{Either, either};
use crate::query::encode;
use crate::records::Reading;
use crate::{routes, untaken};

/// How long one wait lasts.
const WAIT: Duration = Duration::from_secs(30);

/// A subscription and its credit.
#[derive(Default)]
pub(super) struct Subscription {
    /// Of a replay.
    pub(super) orders: super::replay::Orders,
    pub(super) credit: Cell<u64>,
    /// Tells of more credit, or of an order.
    pub(super) more: Notify,
    /// It has a receiver for each settling that is under way.
    pub(super) verdicts: watch::Sender<()>,
}

impl Subscription {
    pub(super) fn new(credit: u64) -> Self {
        Self {
            credit: Cell::new(credit),
            ..Self::default()
        }
    }

    pub(super) fn grant(&self, count: u64) {
        self.credit.set(self.credit.get().saturating_add(count));
        self.more.notify_one();
    }

    pub(super) async fn wait(&self) -> usize {
        while self.credit.get() == 0 {
            self.more.notified().await;
        }
        usize::try_from(self.credit.get()).unwrap_or(usize::MAX)
    }

    pub(super) fn spend(&self, count: usize) {
        let count = u64::try_from(count).unwrap_or(u64::MAX);
        self.credit.set(self.credit.get().saturating_sub(count));
    }
}

impl Talk {
    /// Sends records as long as there is credit for them.
    pub(super) async fn follow(
        &self,
        id: u64,
        wanted: Subscribe,
        subscription: &Rc<Subscription>,
    ) -> Result<(), Problem> {
        let wishes = parameters(&wanted.wishes);
        let address = format!("/v1/topics/{}/records?{wishes}", encode(&wanted.topic));
        let to = (&hyper::Method::GET, address.as_str());
        let (_, ask) = routes::inside(&self.visitor, to, String::new())?;
        let mut reading = Reading::begin(&ask).await?;
        let mut is_placed = false;
        loop {
            let credit = match either(subscription.wait(), reading.overdue(&self.desk)).await {
                Either::First(credit) => credit,
                Either::Second(problem) => return Err(problem),
            };
            reading.bound(credit);
            // A page is read when there is room for it: a client may leave many subscriptions untaken.
            let Ok(room) = self.answers.reserve().await else {
                return Ok(());
            };
            let page = reading.next_shared(&self.desk).await?;
            // Send the cursor even without records: the connection may break before the first one.
            if !page.is_empty() || !is_placed {
                is_placed = true;
                subscription.spend(page.records.len());
                let text = said(Some(id), "page", &page.json());
                room.send(untaken::count(&self.desk, text)?);
                continue;
            }
            drop(room);
            reading.wait_shared(&self.desk, WAIT).await;
        }
    }
}

/// The fields of a message as the parameters of an address.
pub(super) fn parameters(wishes: &BTreeMap<String, Value>) -> String {
    let wishes = wishes.iter().map(|(name, wish)| {
        let text = match wish {
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        format!("{}={}", encode(name), encode(&text))
    });
    wishes.collect::<Vec<_>>().join("&")
}
