//! Subscriptions that replay topics.
//!
//! Owns: the wish for a replay, its orders, and its pages.
//! Never: sends a record without credit, or before it is due.
//! Invariants: each order is answered by one page without records, after which it holds. A replay without live records
//! ends with `done`, which needs no credit.
//! Source: docs/replay.md#websocket-and-grpc.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;

use api::Problem;
use api::access::{Operation, Resource};
use api::problem::{BAD_PARAMETER, BUSY};
use model::limits::http::{RECORDS_MAX, WAIT_MAX};
use model::limits::replay::{ORDERS_MAX, TOPICS_MAX};
use model::replay::{Speed, Step};
use serde::Deserialize;
use serde_json::Value;
use tokio::time::sleep;

use super::subscription::Subscription;
use super::{Subscribe, Talk, said};
use crate::either::either;
use crate::list::number;
use crate::query::{Query, encode};
use crate::records::{Extent, Replaying};
use crate::{places, untaken};

/// The parameters of a read that a replay has too.
const PARAMETERS: &[&str] = &["from", "group", "cursor", "filter", "json", "max"];
/// Bytes after which a page ends. Many clients take no message above 1 MiB.
const PAGE_BYTES: usize = 256 << 10;
/// Letters of an order that are kept: more than any position has.
const ORDER_LETTERS_MAX: usize = 512;

/// `replay` of a subscription.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Wish {
    /// Further topics.
    #[serde(default)]
    topics: BTreeSet<String>,
    to: Option<String>,
    speed: Option<Value>,
    #[serde(default)]
    then_live: bool,
    #[serde(default)]
    paused: bool,
}

/// Orders that a replay has not seen yet. One more than the bound says that there were too many.
pub(super) type Orders = RefCell<VecDeque<String>>;

/// One replay and its client.
struct Player<'a> {
    talk: &'a Talk,
    id: u64,
    subscription: &'a Subscription,
    replaying: Replaying,
    /// Records of one page.
    max: usize,
}

/// Hands an order to a running replay.
pub(super) fn steer(subscription: &Subscription, order: Option<&str>) {
    let mut orders = subscription.orders.borrow_mut();
    if let Some(order) = order.filter(|_| orders.len() <= ORDERS_MAX) {
        orders.push_back(order.chars().take(ORDER_LETTERS_MAX).collect());
        subscription.more.notify_one();
    }
}

impl Talk {
    /// Follows a topic, or replays it.
    pub(super) async fn subscribe(
        &self,
        id: u64,
        mut wanted: Subscribe,
        subscription: &Rc<Subscription>,
    ) -> Result<(), Problem> {
        let Some(mut wish) = wanted.replay.take() else {
            return Box::pin(self.follow(id, wanted, subscription)).await;
        };
        wish.topics.insert(wanted.topic);
        if wish.topics.len() > TOPICS_MAX {
            let detail = format!("a replay has at most {TOPICS_MAX} topics");
            return Err(Problem::new(BAD_PARAMETER, detail));
        }
        let wishes = wanted.wishes.iter();
        let wishes =
            wishes.map(|(name, wish)| format!("{}={}", encode(name), encode(&plain(wish))));
        let query = Query::parse(&wishes.collect::<Vec<_>>().join("&"), PARAMETERS)?;
        let may_read = || {
            let mut topics = wish.topics.iter();
            topics.try_for_each(|topic| {
                self.visitor
                    .require(Operation::Read, Resource::Topic(topic))
            })
        };
        may_read()?;
        let playing = Box::pin(self.replay((id, subscription), &wish, &query));
        self.visitor.watching(may_read, playing).await
    }

    async fn replay(
        &self,
        (id, subscription): (u64, &Subscription),
        wish: &Wish,
        query: &Query,
    ) -> Result<(), Problem> {
        let speed = wish.speed.as_ref().map_or_else(|| "1".to_owned(), plain);
        let extent = Extent {
            topics: &wish.topics,
            to: wish.to.as_deref().unwrap_or("end"),
            speed: Speed::parse(&speed).ok_or_else(|| {
                Problem::new(
                    BAD_PARAMETER,
                    format!("speed is `{speed}`; use {}", Speed::FORMS),
                )
            })?,
            is_then_live: wish.then_live,
        };
        let mut player = Player {
            talk: self,
            id,
            subscription,
            max: number(query, "max")?
                .unwrap_or(RECORDS_MAX)
                .clamp(1, RECORDS_MAX),
            replaying: Replaying::begin(&self.visitor, query, extent).await?,
        };
        if wish.paused {
            let now = player.replaying.now();
            player.replaying.machine.pause(now);
        }
        player.play().await
    }
}

impl Player<'_> {
    async fn play(&mut self) -> Result<(), Problem> {
        // The connection may break before the first record.
        self.send_page(0).await?;
        loop {
            self.obey().await?;
            let (now, news) = (self.replaying.now(), self.subscription.more.notified());
            let credit = usize::try_from(self.subscription.credit.get()).unwrap_or(usize::MAX);
            if self.replaying.machine.is_live() {
                self.replaying.grow();
            }
            match self.replaying.machine.poll(now) {
                Step::Ready if credit > 0 => self.send_page(credit.min(self.max)).await?,
                Step::Ready | Step::Paused => news.await,
                Step::Read(want) => self.replaying.read(want).await?,
                Step::Wait(due) => drop(either(news, sleep(due.since(now).min(WAIT_MAX))).await),
                Step::Idle => drop(either(news, self.replaying.wait()).await),
                Step::Live => self.send_page(0).await?,
                Step::End => {
                    return self
                        .talk
                        .send_message(Some(self.id), "done", "\"complete\"")
                        .await;
                }
            }
            if self.replaying.gone > 0 {
                self.send_page(0).await?;
            }
        }
    }

    async fn obey(&mut self) -> Result<(), Problem> {
        loop {
            if self.subscription.orders.borrow().len() > ORDERS_MAX {
                let detail = format!("more than {ORDERS_MAX} orders wait for this replay");
                return Err(Problem::new(BUSY, detail));
            }
            let Some(order) = self.subscription.orders.borrow_mut().pop_front() else {
                return Ok(());
            };
            let now = self.replaying.now();
            match order.as_str() {
                "pause" => self.replaying.machine.pause(now),
                "resume" => self.replaying.machine.resume(now),
                "step" => self.replaying.machine.step(now),
                text => {
                    let place = places::parse_place(text, None).map_err(|problem| {
                        let detail = format!(
                            "steer takes pause, resume, step or a position: {}",
                            problem.detail
                        );
                        Problem::new(BAD_PARAMETER, detail)
                    })?;
                    self.replaying.seek(&place).await?;
                }
            }
            self.send_page(0).await?;
        }
    }

    /// Sends up to `max` records that are due, with the cursor after them.
    async fn send_page(&mut self, max: usize) -> Result<(), Problem> {
        // A page is made when there is room for it. Without a client, the conversation ends this task.
        let Ok(room) = self.talk.answers.reserve().await else {
            return std::future::pending().await;
        };
        let (now, mut records, mut bytes) = (self.replaying.now(), Vec::new(), 0);
        while records.len() < max
            && bytes < PAGE_BYTES
            && let Some(record) = self.replaying.take(now)
        {
            bytes += record.len();
            records.push(record);
        }
        self.subscription.spend(records.len());
        let state = match &self.replaying.machine {
            machine if machine.is_paused() => "paused",
            machine if machine.is_live() => "live",
            _ => "playing",
        };
        let gone = match std::mem::take(&mut self.replaying.gone) {
            0 => String::new(),
            gone => format!(r#","records_gone":{gone}"#),
        };
        let (records, next) = (records.join(","), Value::from(self.replaying.cursor()));
        let page = format!(r#"{{"records":[{records}],"next":{next},"state":"{state}"{gone}}}"#);
        room.send(untaken::count(
            &self.talk.desk,
            said(Some(self.id), "page", &page),
        )?);
        Ok(())
    }
}

fn plain(wish: &Value) -> String {
    wish.as_str()
        .map_or_else(|| wish.to_string(), str::to_owned)
}
