//! The search of a new broker whose token names no address that answers.
//!
//! Owns: the handshakes that tell members from impostors.
//! Never: sends the token's secret.
//! Invariants: the handshakes run side by side, so silent addresses do not delay a member's.
//! Source: ADR-0049.

use std::collections::{BTreeSet, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use cluster::joining::Token;
use crossbeam_channel::{Receiver, Sender, unbounded};
use model::ids::uuid_text;

use super::{Responder, SIGHTINGS_MAX, Task};
use crate::links::JoinLink;
use crate::settings::ControlError;

/// Handshakes at a time. Each has a thread.
const HANDSHAKES_MAX: usize = 128;
/// Timeout of a connection, and of its handshake. It outlasts one lost SYN.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long answers are collected. The query goes out at once and again after one and three seconds.
const LISTENING: Duration = Duration::from_millis(3_500);
/// Time between two looks at the answers.
const SLICE: Duration = Duration::from_millis(50);

/// The addresses on the local network at which a broker proves the token's authority. A relay to a member does so too.
/// `bound` is the new broker's listener.
///
/// # Errors
/// A stop was asked for.
pub fn search(
    token: &Token,
    bound: IpAddr,
    stop: &Receiver<()>,
) -> Result<Vec<String>, ControlError> {
    let task = Task {
        cluster: uuid_text(&token.cluster),
        broker: None,
        bound: SocketAddr::new(bound, 0),
    };
    let helper = Responder::start(&task)
        .inspect_err(|error| tracing::info!(%error, "mDNS is not available"));
    let (mut helper, mut running, began) = (helper.ok(), 0, Instant::now());
    let (sender, results) = unbounded();
    let (mut seen, mut waiting, mut proven) = (BTreeSet::new(), VecDeque::new(), Vec::new());
    while helper.is_some() || running + waiting.len() > 0 {
        if !stop.is_empty() {
            return Err(ControlError::Interrupted);
        }
        for (_, address) in helper
            .as_ref()
            .and_then(Responder::take)
            .unwrap_or_default()
        {
            if seen.len() < SIGHTINGS_MAX && seen.insert(address) {
                waiting.push_back(address);
            }
        }
        helper.take_if(|_| began.elapsed() > LISTENING);
        while running < HANDSHAKES_MAX
            && let Some(address) = waiting.pop_front()
        {
            running += usize::from(greet(address, token, sender.clone()));
        }
        if let Ok(result) = results.recv_timeout(SLICE) {
            running -= 1;
            proven.extend(result);
        }
    }
    tracing::info!(
        announced = seen.len(),
        proven = proven.len(),
        "searched for the cluster with mDNS"
    );
    Ok(proven)
}

/// Returns whether a result will come.
fn greet(address: SocketAddr, token: &Token, results: Sender<Option<String>>) -> bool {
    let (address, cluster) = (address.to_string(), uuid_text(&token.cluster));
    let authority = token.authority;
    let thread = std::thread::Builder::new().name("mdns-greet".to_owned());
    let started = thread.spawn(move || {
        let link = JoinLink::connect(&address, &cluster, authority, HANDSHAKE_TIMEOUT);
        // The search may have been interrupted.
        drop(results.send(link.ok().map(|_| address)));
    });
    started.is_ok()
}
