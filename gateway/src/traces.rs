//! Slow requests as traces, for a collector.
//!
//! Owns: their form in OTLP, sending them.
//! Never: follows every request: only those that the history keeps.
//! Invariants: an unresponsive collector only blocks a helper thread for some seconds.
//! Source: OTLP 1.5 over HTTP with JSON; docs/design/gateway.md#health-and-alerts.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::task::spawn_blocking;
use ureq::Agent;

use crate::desk::Desk;
use crate::history::{Span, Trace};

/// Time for one delivery.
const PATIENCE: Duration = Duration::from_secs(5);

fn attribute(name: &str, value: &str) -> Value {
    json!({ "key": name, "value": { "stringValue": value } })
}

fn span(trace: &Trace, (id, parent): (&str, Option<&str>), span: &Span) -> Value {
    let begin = trace.began_ns + i64::try_from(span.from_ns).unwrap_or(0);
    let end = begin + i64::try_from(span.length_ns).unwrap_or(0);
    json!({
        "traceId": trace.id,
        "spanId": id,
        "parentSpanId": parent.unwrap_or_default(),
        "name": span.name,
        "kind": if parent.is_some() { 1 } else { 2 },
        "startTimeUnixNano": begin.to_string(),
        "endTimeUnixNano": end.to_string(),
        "attributes": [attribute("rapidmq.core", &span.core.to_string())],
    })
}

/// The message for a collector.
pub(crate) fn message(traces: &[Trace], cluster: &str) -> Value {
    let spans = traces.iter().flat_map(|trace| {
        let root = format!("{}0000", trace.id.get(..12).unwrap_or_default());
        let parts = trace.parts.iter().zip(1_u16..).map(|(part, number)| {
            let id = format!("{}{number:04x}", trace.id.get(..12).unwrap_or_default());
            span(trace, (&id, Some(&root)), part)
        });
        let parts: Vec<Value> = parts.collect();
        std::iter::once(span(trace, (&root, None), &trace.whole)).chain(parts)
    });
    let resource = [
        attribute("service.name", "rapidmq"),
        attribute("rapidmq.cluster", cluster),
    ];
    json!({ "resourceSpans": [{
        "resource": { "attributes": resource },
        "scopeSpans": [{ "scope": { "name": "rapidmq" }, "spans": spans.collect::<Vec<_>>() }],
    }] })
}

/// Sends the traces of a second, if there are any and a collector is configured.
pub(crate) async fn send(desk: &Desk, traces: Vec<Trace>) {
    let Some(endpoint) = desk.traces_to.clone().filter(|_| !traces.is_empty()) else {
        return;
    };
    let body = message(&traces, &desk.cluster_name()).to_string();
    let sent = spawn_blocking(move || {
        let config = Agent::config_builder()
            .timeout_global(Some(PATIENCE))
            .build();
        let url = format!("{}/v1/traces", endpoint.trim_end_matches('/'));
        let request = Agent::from(config)
            .post(url)
            .header("content-type", "application/json");
        request
            .send(body)
            .map(drop)
            .map_err(|error| error.to_string())
    });
    if let Ok(Err(error)) = sent.await
        && desk.may_remark()
    {
        tracing::warn!(%error, "traces could not be delivered to otlp.endpoint");
    }
}

#[cfg(test)]
mod tests;
