//! Records as they come: server-sent events.
//!
//! Owns: the loop of one follower.
//! Never: reads ahead of a client that does not read.
//! Invariants: an event's id is the cursor after it, so that a browser resumes automatically.
//! Source: docs/design/gateway.md#records; WHATWG HTML, server-sent events.

use std::rc::Rc;
use std::time::Duration;

use api::Problem;
use api::access::Operation;
use bytes::Bytes;
use tokio::sync::mpsc::{self, Sender};
use tokio::task::spawn_local;
use tokio::time::sleep;

use super::reading::Reading;
use super::reading::snapshot::Snapshot;
use crate::answer::{Answer, EVENTS, problem_json};
use crate::ask::Ask;
use crate::clock;
use crate::desk::Desk;
use crate::either::{Either, either};
use crate::state::Phase;
use crate::untaken;

/// The pause between two events of a busy topic.
const PAUSE: Duration = Duration::from_millis(100);
/// Silence after which a comment tells proxies that the stream lives.
const SILENCE_MAX: Duration = Duration::from_secs(15);

/// Sends records until the client disconnects or loses its right, or the broker stops.
pub(super) fn follow(ask: Ask, reading: Reading, snapshot: Option<Snapshot>) -> Answer {
    // One event waits while the client takes the one before.
    let (events, sent) = mpsc::channel(1);
    let desk = Rc::clone(&ask.desk);
    let (visitor, topic) = (Rc::clone(&ask.visitor), ask.name(0).to_owned());
    drop(ask);
    spawn_local(async move {
        let mut phases = desk.state.phases();
        let stop = phases.wait_for(|phase| *phase == Phase::Stopping);
        let sending = visitor.while_allowed(
            Operation::Read,
            &topic,
            Box::pin(send(&desk, (reading, snapshot), &events)),
        );
        let last = match either(sending, stop).await {
            Either::First(Ok(())) => return,
            Either::First(Err(problem)) => problem_json(&problem, None).to_string(),
            Either::Second(_) => r#"{"why":"the broker stops"}"#.to_owned(),
        };
        let last = format!("event: end\ndata: {last}\n\n");
        // The client may be gone.
        events.send(last.into()).await.ok();
    });
    Answer::stream(EVENTS, sent)
}

async fn send(
    desk: &Desk,
    (mut reading, snapshot): (Reading, Option<Snapshot>),
    events: &Sender<Bytes>,
) -> Result<(), Problem> {
    if let Some(snapshot) = snapshot {
        Box::pin(snapshot.send(desk, &mut reading, events)).await?;
    }
    let mut told = None;
    loop {
        let page = reading.next_shared(desk).await?;
        if events
            .send(untaken::count(desk, page.event())?)
            .await
            .is_err()
        {
            return Ok(());
        }
        let now = clock::now();
        if !page.is_empty() {
            told = Some(now);
            continue;
        }
        let wait = async {
            reading.wait_shared(desk, SILENCE_MAX).await;
            // Batch records that arrive one by one.
            let pause = told.map(|told| PAUSE.saturating_sub(clock::now() - told));
            sleep(pause.unwrap_or_default()).await;
        };
        if let Either::Second(()) = either(wait, events.closed()).await {
            return Ok(());
        }
    }
}
