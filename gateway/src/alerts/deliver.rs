//! Bringing news to sinks.
//!
//! Owns: requests to the outside, on a helper thread.
//! Never: waits long, or holds up the next evaluation.
//! Invariants: a failed delivery is retried at the next evaluation; secrets are substituted only in
//! the sink's own fields, never in series names.
//! Source: docs/design/gateway.md#health-and-alerts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::Operator;
use tokio::task::spawn_blocking;
use ureq::Agent;
use ureq::tls::{RootCerts, TlsConfig};

use super::sinks::{self, Message, Sink};
use super::{News, mail};
use crate::desk::Desk;

/// Time for one delivery.
const PATIENCE: Duration = Duration::from_secs(10);

/// Sends each sink its notifications.
pub(super) async fn notify_sinks(desk: &Desk, news: BTreeMap<String, News>, second: i64) {
    let cluster = desk.cluster_name();
    for (name, news) in news {
        let sink = desk.alerts.kept.borrow().sinks.get(&name).cloned();
        let Some(sink) = sink else {
            continue;
        };
        let told = send(&desk.operator, sink, news.clone(), cluster.clone()).await;
        if let Err(error) = &told {
            tracing::warn!(sink = name, %error, "an alert could not be delivered");
        }
        desk.alerts.note(&name, news, (told, second));
    }
}

/// Sends on a thread that may wait.
pub(super) async fn send(
    operator: &Arc<dyn Operator>,
    sink: Sink,
    news: News,
    cluster: String,
) -> Result<(), String> {
    let operator = Arc::clone(operator);
    let sent = spawn_blocking(move || {
        let sink = sink.filled(|text| fill(&*operator, text))?;
        match &sink {
            Sink::Mail { .. } => mail::send(&sink, &sinks::text(&news, &cluster)),
            _ => sink.messages(&news, &cluster).iter().try_for_each(post),
        }
    });
    sent.await
        .unwrap_or_else(|_| Err("the broker stops".to_owned()))
}

fn post(message: &Message) -> Result<(), String> {
    let tls = TlsConfig::builder().root_certs(RootCerts::PlatformVerifier);
    let config = Agent::config_builder()
        .timeout_global(Some(PATIENCE))
        .tls_config(tls.build());
    let agent: Agent = config.build().into();
    let request = agent
        .post(&message.url)
        .header("content-type", &message.form);
    let sent = request.send(&message.body);
    sent.map(drop).map_err(|error| error.to_string())
}

/// Replaces each `{secret:NAME}` with its secret.
fn fill(operator: &dyn Operator, text: &str) -> Result<String, String> {
    let mut filled = String::new();
    let mut rest = text;
    while let Some((before, behind)) = rest.split_once("{secret:") {
        let (name, after) = behind.split_once('}').unwrap_or((behind, ""));
        filled.push_str(before);
        filled.push_str(&operator.secret(name)?);
        rest = after;
    }
    filled.push_str(rest);
    Ok(filled)
}
