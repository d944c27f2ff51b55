//! Answers the calls of other brokers' gateways.
//!
//! Owns: the wait for calls, and their dispatch.
//! Never: runs on a broker without peers; checks rights, because links exist only between members.
//! Invariants: every call gets a response, which is empty if the call is not understood.
//! Source: docs/design/gateway.md#calls-between-gateways, ADR-0048.

use std::rc::Rc;
use std::time::Duration;

use api::problem::NO_SUCH_PATH;
use api::{Problem, Reply, SurveyCommand, SurveyReply};
use bytes::Bytes;
use hyper::Method;
use tokio::task::spawn_local;
use tokio::time::sleep;

use crate::access::Visitor;
use crate::calls::{PAGES, decode, encode, kind, outcome};
use crate::desk::Desk;
use crate::replication::bulletin;
use crate::{game, routes};

/// After this long a wait for calls is renewed.
const WAIT_MAX: Duration = Duration::from_secs(3_600);

/// The pause after a refused wait.
const PAUSE: Duration = Duration::from_millis(100);

/// Answers calls as long as the thread lives.
pub(crate) async fn keep(desk: Rc<Desk>) {
    desk.await_peers().await;
    let Ok(cores) = desk.cores_as_broker() else {
        return;
    };
    loop {
        let calls = match cores.ask_for(SurveyCommand::Listen, WAIT_MAX).await {
            Ok(Reply::Survey(SurveyReply::Heard(calls))) => calls,
            _ => Vec::new(),
        };
        if calls.is_empty() {
            sleep(PAUSE).await;
        }
        for (call, request) in calls {
            let (desk, cores) = (Rc::clone(&desk), Rc::clone(&cores));
            spawn_local(async move {
                let response = Box::pin(answer(&desk, &request)).await.unwrap_or_default();
                // The caller gives up by itself.
                drop(cores.ask(SurveyCommand::Respond(call, response)).await);
            });
        }
    }
}

async fn answer(desk: &Rc<Desk>, request: &[u8]) -> Option<Bytes> {
    let kind = *request.get(1)?;
    Some(match kind {
        kind::PAGE => encode(kind, &outcome(page(desk, decode(kind, request)?).await)),
        kind::BULLETIN => encode(kind, &bulletin::write(desk, decode(kind, request)?).await),
        kind::SHARE => encode(kind, &game::handle_share(desk, decode(kind, request)?)),
        kind::RESERVE => encode(
            kind,
            &outcome(game::handle_reserve(desk, decode(kind, request)?)),
        ),
        kind::RELEASE => {
            game::handle_release(desk, decode(kind, request)?);
            encode(kind, &true)
        }
        kind::BEGIN => encode(
            kind,
            &outcome(game::handle_begin(desk, decode(kind, request)?)),
        ),
        _ => return None,
    })
}

async fn page(desk: &Rc<Desk>, address: String) -> Result<String, Problem> {
    let path = address.split('?').next().unwrap_or_default();
    if !PAGES.contains(&path) {
        return Err(Problem::new(NO_SUCH_PATH, path));
    }
    let visitor = Visitor::broker(desk);
    let answer = routes::ask_inside(&visitor, (&Method::GET, &address), String::new()).await?;
    Ok(String::from_utf8_lossy(&answer.text).into_owned())
}
