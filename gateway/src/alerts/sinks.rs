//! Alert sinks and their message formats.
//!
//! Owns: [`Sink`], and the text of each form.
//! Never: holds a secret: `{secret:NAME}` stands for a file in the folder of `alerts.secrets`.
//! Invariants: a sink that is shown shows no secret.
//! Source: docs/design/gateway.md#health-and-alerts; Alertmanager's API v2, PagerDuty's events v2.

use api::Problem;
use api::problem::BAD_BODY;
use model::time::words::date_text;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::judge::{Alert, Place};

/// Letters of a text field.
const TEXT_MAX: usize = 2_048;

/// A destination for notifications.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "lowercase", deny_unknown_fields)]
pub(super) enum Sink {
    /// `{"alerts":[…]}` to an address.
    Webhook { url: String },
    /// `{"text":"…"}`, which Slack, Mattermost and others take.
    Slack { url: String },
    /// Prometheus' Alertmanager.
    Alertmanager { url: String },
    /// PagerDuty.
    PagerDuty {
        key: String,
        #[serde(default = "pagerduty")]
        url: String,
    },
    /// Any address with a body in which `{text}` stands for the message, such as an SMS gateway.
    Template {
        url: String,
        body: String,
        #[serde(default = "form")]
        form: String,
    },
    /// Mail.
    Mail {
        server: String,
        from: String,
        to: Vec<String>,
        #[serde(default)]
        user: String,
        #[serde(default)]
        password: String,
    },
}

fn pagerduty() -> String {
    "https://events.pagerduty.com/v2/enqueue".to_owned()
}

fn form() -> String {
    "application/json".to_owned()
}

/// An outgoing HTTP message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Message {
    pub(super) url: String,
    pub(super) form: String,
    pub(super) body: String,
}

/// `billing is 42, above 30 for 5m`.
pub(super) fn sentence((name, series): &Place, alert: &Alert) -> String {
    let limit = alert.rule.limit();
    let (value, lasts) = (alert.value, &alert.rule.lasts);
    match alert.until {
        None => format!("{name}: {series} is {value:.3}, {limit} for {lasts}"),
        Some(_) => format!("{name}: over, {series} was {limit}"),
    }
}

fn data(place: &Place, alert: &Alert, cluster: &str) -> Value {
    let time = |second: i64| date_text(second.saturating_mul(1_000));
    json!({
        "rule": place.0,
        "series": place.1,
        "cluster": cluster,
        "severity": alert.rule.severity.name(),
        "value": alert.value,
        "since": time(alert.since),
        "until": alert.until.map(time),
        "text": sentence(place, alert),
        "fix": alert.rule.about,
    })
}

impl Sink {
    /// # Errors
    /// A field is missing or too long, or it contains a literal secret.
    pub(super) fn check(&self) -> Result<(), Problem> {
        let bad = |detail: String| Err(Problem::new(BAD_BODY, detail));
        if let Some(url) = self.url()
            && !["http://", "https://"]
                .iter()
                .any(|scheme| url.starts_with(scheme))
        {
            return bad(format!(
                "`{url}` is not a URL; it must begin with https:// or http://"
            ));
        }
        let (Self::PagerDuty { key: secret, .. }
        | Self::Mail {
            password: secret, ..
        }) = self
        else {
            return Ok(());
        };
        if !secret.is_empty() && !secret.starts_with("{secret:") {
            return bad("write {secret:NAME} here, and the secret itself into the file NAME of the folder alerts.secrets".to_owned());
        }
        match serde_json::to_string(self) {
            Ok(text) if text.len() > 4 * TEXT_MAX => bad("the sink is too long".to_owned()),
            _ => Ok(()),
        }
    }

    /// The same with secrets in place of their names.
    ///
    /// # Errors
    /// A named secret does not exist.
    pub(super) fn filled(
        mut self,
        secret: impl Fn(&str) -> Result<String, String>,
    ) -> Result<Self, String> {
        let fields = match &mut self {
            Self::Webhook { url } | Self::Slack { url } | Self::Alertmanager { url } => vec![url],
            Self::PagerDuty { key, url } => vec![key, url],
            Self::Template { url, body, .. } => vec![url, body],
            Self::Mail { user, password, .. } => vec![user, password],
        };
        for field in fields {
            *field = secret(field)?;
        }
        Ok(self)
    }

    fn url(&self) -> Option<&str> {
        match self {
            Self::Webhook { url }
            | Self::Slack { url }
            | Self::Alertmanager { url }
            | Self::PagerDuty { url, .. }
            | Self::Template { url, .. } => Some(url),
            Self::Mail { .. } => None,
        }
    }

    /// This sink's messages for `news`; PagerDuty wants one message for each.
    pub(super) fn messages(&self, news: &[(Place, Alert)], cluster: &str) -> Vec<Message> {
        let message = |url: &str, body: &Value| Message {
            url: url.to_owned(),
            form: form(),
            body: body.to_string(),
        };
        match self {
            Self::Webhook { url } => {
                let alerts = news
                    .iter()
                    .map(|(place, alert)| data(place, alert, cluster));
                vec![message(
                    url,
                    &json!({ "alerts": alerts.collect::<Vec<_>>() }),
                )]
            }
            Self::Slack { url } => vec![message(url, &json!({ "text": text(news, cluster) }))],
            Self::Alertmanager { url } => {
                let alerts = news
                    .iter()
                    .map(|(place, alert)| of_alertmanager(place, alert, cluster));
                let url = format!("{}/api/v2/alerts", url.trim_end_matches('/'));
                vec![message(&url, &Value::Array(alerts.collect()))]
            }
            Self::PagerDuty { key, url } => {
                let events = news.iter().map(|(place, alert)| {
                    message(url, &json!({
                        "routing_key": key,
                        "event_action": if alert.until.is_some() { "resolve" } else { "trigger" },
                        "dedup_key": format!("{cluster}/{}/{}", place.0, place.1),
                        "payload": {
                            "summary": sentence(place, alert),
                            "source": cluster,
                            "severity": alert.rule.severity.name(),
                        },
                    }))
                });
                events.collect()
            }
            Self::Template { url, body, form } => {
                let text = text(news, cluster);
                // Inside JSON the text must be escaped.
                let text = match form.contains("json") {
                    true => json!(text).to_string().trim_matches('"').to_owned(),
                    false => text,
                };
                vec![Message {
                    url: url.clone(),
                    form: form.clone(),
                    body: body.replace("{text}", &text),
                }]
            }
            Self::Mail { .. } => Vec::new(),
        }
    }
}

/// All news as lines.
pub(super) fn text(news: &[(Place, Alert)], cluster: &str) -> String {
    let lines = news.iter().map(|(place, alert)| {
        let about = match (alert.until, alert.rule.about.as_str()) {
            (None, about) if !about.is_empty() => format!(" ({about})"),
            _ => String::new(),
        };
        format!("{cluster}: {}{about}", sentence(place, alert))
    });
    lines.collect::<Vec<_>>().join("\n")
}

fn of_alertmanager(place: &Place, alert: &Alert, cluster: &str) -> Value {
    let time = |second: i64| date_text(second.saturating_mul(1_000));
    json!({
        "labels": {
            "alertname": place.0,
            "series": place.1,
            "cluster": cluster,
            "severity": alert.rule.severity.name(),
        },
        "annotations": { "summary": sentence(place, alert), "description": alert.rule.about },
        "startsAt": time(alert.since),
        "endsAt": alert.until.map(time),
    })
}
