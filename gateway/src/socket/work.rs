//! Queues on a socket: records against credit, and verdicts by receipts.
//!
//! Owns: the loop of one worker.
//! Never: locks a record without credit for it, or while its client has stopped reading.
//! Invariants: what a worker holds is free when its loop ends, after the verdicts that came before the end.
//! Source: docs/design/gateway.md#queues, ADR-0060.

use std::collections::BTreeMap;
use std::time::Duration;

use api::Problem;
use hyper::Method;
use serde::Deserialize;
use serde_json::{Map, Value};
use tokio::sync::watch;
use tokio::time::sleep;

use super::subscription::{Subscription, parameters};
use super::{Talk, said};
use crate::answer::problem_json;
use crate::ask::Ask;
use crate::list::number;
use crate::query::encode;
use crate::queues::taking::{LOOK_PAUSE, Take, is_of_one_partition, judge};
use crate::{routes, untaken};

/// Bytes of the records of one message. Many WebSocket libraries take 1 MiB by default.
const MESSAGE_BYTES_MAX: usize = 1_000_000;

/// Asks for the records of a queue.
#[derive(Deserialize)]
pub(super) struct Work {
    topic: String,
    group: String,
    /// Parameters of a take.
    #[serde(flatten)]
    wishes: BTreeMap<String, Value>,
}

/// Verdicts on records of a queue.
#[derive(Deserialize)]
pub(super) struct Settle {
    topic: String,
    group: String,
    /// The body of the request over HTTP.
    #[serde(flatten)]
    verdicts: Map<String, Value>,
}

impl Talk {
    /// Sends locked records as long as there is credit for them.
    pub(super) async fn work(
        &self,
        id: u64,
        wanted: Work,
        subscription: &Subscription,
    ) -> Result<(), Problem> {
        let queue = path(&wanted.topic, &wanted.group);
        let address = format!("{queue}/take?{}", parameters(&wanted.wishes));
        let (_, ask) = routes::inside(&self.visitor, (&Method::POST, &address), String::new())?;
        let working = Box::pin(self.hand_out(id, &ask, subscription));
        self.visitor.watching(|| judge(&ask), working).await
    }

    async fn hand_out(
        &self,
        id: u64,
        ask: &Ask,
        subscription: &Subscription,
    ) -> Result<(), Problem> {
        let max = number(&ask.query, "max")?.unwrap_or(usize::MAX);
        let mut take = Take::begin(ask, MESSAGE_BYTES_MAX)?;
        take.holds.release_after(subscription.verdicts.clone());
        // The client hears once that its queue serves, and once of each outage.
        let mut has_served = None;
        loop {
            let credit = subscription.wait().await;
            // The room is not kept: a stalled partition would then keep the answers to verdicts from the client.
            if self.answers.reserve().await.is_err() {
                return Ok(());
            }
            let (count, outage) = match take.look(credit.min(max)).await {
                Ok(count) => (count, None),
                // An end would release the records of the healthy partitions.
                Err(problem) if is_of_one_partition(&problem) => (0, Some(problem)),
                Err(problem) => return Err(problem),
            };
            // The guard knows nothing of a logout.
            self.visitor.check()?;
            if has_served.replace(outage.is_none()) != Some(outage.is_none()) || count > 0 {
                let problem = outage.as_ref().map_or_else(String::new, |problem| {
                    format!(r#","problem":{}"#, problem_json(problem, None))
                });
                let text = said(
                    Some(id),
                    "taken",
                    &format!("{{{}{problem}}}", take.fields()),
                );
                let message = untaken::count(&self.desk, text)?;
                if self.answers.send(message).await.is_err() {
                    return Ok(());
                }
                take.holds.note_sent();
                subscription.spend(count);
                continue;
            }
            match outage {
                Some(_) => sleep(LOOK_PAUSE).await,
                None => take.wait(Duration::MAX).await,
            }
        }
    }

    /// Holds back the release of all present workers, until the result is dropped.
    pub(super) fn announce_verdicts(&self) -> Vec<watch::Receiver<()>> {
        let running = self.running.borrow();
        let workers = running.values();
        workers.map(|(one, _)| one.verdicts.subscribe()).collect()
    }

    pub(super) async fn settle(&self, settle: Settle) -> Result<String, Problem> {
        let address = format!("{}/settle", path(&settle.topic, &settle.group));
        let body = Value::Object(settle.verdicts).to_string();
        self.ask((&Method::POST, &address), body).await
    }
}

fn path(topic: &str, group: &str) -> String {
    format!("/v1/queues/{}/{}", encode(topic), encode(group))
}
