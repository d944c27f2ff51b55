//! Configuration over HTTP: of topics and of the broker.
//!
//! Owns: entries as data, changes of them.
//! Never: shows a secret; changes a key that needs a restart.
//! Invariants: each entry says where its value comes from.
//! Source: docs/design/gateway.md#http.

use std::collections::BTreeMap;

use api::error::MetadataError;
use api::metadata::{ConfigChange, ConfigEntry, ConfigOp, ConfigResource, ConfigSource};
use api::operator::Setting;
use api::problem::INVALID_CONFIG;
use api::{ConfigCommand, ConfigReply, Problem, Reply};
use serde_json::{Value, json};

use crate::answer::Answer;
use crate::ask::Ask;
use crate::changes::Undo;
use crate::cores::Cores;
use crate::topics::{is_dry_run, plan, step};

/// Values of configuration keys as people write them: `3600000` and `"3600000"` mean the same.
pub(crate) type Settings = BTreeMap<String, Value>;

pub(crate) fn setting(value: &Value) -> Option<String> {
    match value {
        Value::Null => None,
        Value::String(text) => Some(text.clone()),
        other => Some(other.to_string()),
    }
}

/// The configs of a topic or the broker.
///
/// # Errors
/// The broker does not answer.
pub(crate) async fn entries(
    cores: &Cores,
    resource: ConfigResource,
) -> Result<Vec<ConfigEntry>, Problem> {
    let resources = vec![(resource, None)];
    let reply = cores.ask(ConfigCommand::Describe { resources }).await?;
    match reply {
        Reply::Config(ConfigReply::Described(mut answers)) if !answers.is_empty() => {
            Ok(answers.swap_remove(0)?)
        }
        _ => Ok(Vec::new()),
    }
}

/// An entry as data.
pub(crate) fn entry(entry: &ConfigEntry) -> Value {
    let default = entry.synonyms.iter();
    let default = default.filter(|(.., source)| *source == ConfigSource::Default);
    let default = default.map(|(_, value, _)| value).next_back();
    json!({
        "name": entry.name,
        "value": entry.value,
        "source": source(entry.source),
        "default": default,
        "about": entry.documentation,
        "changes": if entry.is_read_only { "at start" } else { "now" },
    })
}

const fn source(source: ConfigSource) -> &'static str {
    match source {
        ConfigSource::DynamicTopic => "topic",
        ConfigSource::Group => "group",
        ConfigSource::ClientMetrics => "subscription",
        ConfigSource::DynamicBroker => "broker",
        ConfigSource::DynamicDefaultBroker => "all brokers",
        ConfigSource::StaticBroker => "configuration file",
        ConfigSource::Default => "default",
    }
}

/// Sets values, or only checks them.
///
/// # Errors
/// The broker refuses one; then none is set.
pub(crate) async fn set(
    cores: &Cores,
    (resource, settings, validate_only): (&ConfigResource, &Settings, bool),
) -> Result<(), Problem> {
    let changes = settings.iter().map(|(name, value)| {
        let value = setting(value);
        let how = match value {
            Some(_) => ConfigOp::Set,
            None => ConfigOp::Delete,
        };
        (name.clone(), how, value)
    });
    let change = ConfigChange {
        resource: resource.clone(),
        is_replacement: false,
        changes: changes.collect(),
    };
    let command = ConfigCommand::Alter {
        changes: vec![change],
        validate_only,
    };
    match cores.ask(command).await? {
        Reply::Config(ConfigReply::Altered(mut answers)) if !answers.is_empty() => {
            answers.swap_remove(0).map_err(|error| match error {
                // Kafka's word for a key that brokers do not change while they run.
                MetadataError::InvalidRequest(what) => Problem::new(INVALID_CONFIG, what),
                error => error.into(),
            })
        }
        _ => Err(Ask::no_answer()),
    }
}

/// The effects of some changes, and their undo data.
///
/// # Errors
/// The broker refuses a value.
pub(crate) async fn prepare(
    cores: &Cores,
    resource: &ConfigResource,
    wanted: &Settings,
) -> Result<(Vec<Value>, Settings), Problem> {
    set(cores, (resource, wanted, true)).await?;
    let present = entries(cores, resource.clone()).await?;
    let (mut steps, mut before) = (Vec::new(), Settings::new());
    for (name, value) in wanted {
        let entry = present.iter().find(|entry| entry.name == *name);
        let shown = json!(entry.and_then(|entry| entry.value.as_ref()));
        let effect = match value {
            Value::Null => "goes back to the default",
            _ => "takes effect at once",
        };
        steps.push(step(name, &shown, &json!(setting(value)), effect));
        let own = match resource {
            ConfigResource::Topic(_) => ConfigSource::DynamicTopic,
            ConfigResource::Group(_) => ConfigSource::Group,
            ConfigResource::ClientMetrics(_) => ConfigSource::ClientMetrics,
            ConfigResource::Broker(Some(_)) => ConfigSource::DynamicBroker,
            ConfigResource::Broker(None) => ConfigSource::DynamicDefaultBroker,
        };
        let was_set = entry.is_some_and(|entry| entry.source == own);
        before.insert(name.clone(), if was_set { shown } else { Value::Null });
    }
    Ok((steps, before))
}

/// `GET /v1/configs`: the broker's configuration, and which keys are dynamic.
///
/// # Errors
/// The broker does not answer.
pub(crate) async fn list(ask: Ask) -> Result<Answer, Problem> {
    shown(&ask).await.map(|shown| Answer::json(&shown))
}

/// The same as data.
///
/// # Errors
/// The broker does not answer.
pub(crate) async fn shown(ask: &Ask) -> Result<Value, Problem> {
    let broker = ask.desk.state.serving().map(|serving| serving.broker);
    let cores = ask.visitor.cores()?;
    let entries = entries(&cores, ConfigResource::Broker(broker)).await?;
    let changeable = entries.iter().filter(|entry| !entry.is_read_only);
    let fixed = ask.desk.operator.settings();
    let items = fixed.iter().map(show).chain(changeable.map(entry));
    let items: Vec<Value> = items.collect();
    Ok(json!({ "total": items.len(), "items": items }))
}

fn show(setting: &Setting) -> Value {
    json!({
        "name": setting.name,
        "value": setting.value,
        "source": setting.source,
        "default": setting.default,
        "about": setting.about,
        "changes": "at start",
    })
}

/// `PATCH /v1/configs`.
///
/// # Errors
/// The broker refuses a value, or the key needs a restart.
pub(crate) async fn alter(ask: Ask) -> Result<Answer, Problem> {
    let wanted: Settings = ask.body_as()?;
    let fixed = ask.desk.operator.settings();
    if let Some(key) = fixed.iter().find(|key| wanted.contains_key(&key.name)) {
        let detail = format!(
            "{} cannot change while the broker runs; set it in the configuration file",
            key.name
        );
        return Err(Problem::new(INVALID_CONFIG, detail));
    }
    let is_dry_run = is_dry_run(&ask.query)?;
    let cores = ask.visitor.cores()?;
    let resource = ConfigResource::Broker(None);
    let (steps, before) = prepare(&cores, &resource, &wanted).await?;
    if is_dry_run || steps.is_empty() {
        return Ok(plan(&steps));
    }
    set(&cores, (&resource, &wanted, false)).await?;
    let keys: Vec<&str> = wanted.keys().map(String::as_str).collect();
    let what = format!("changed {} of all brokers", keys.join(", "));
    let change = ask
        .desk
        .changes
        .note(&ask.visitor, what, Undo::Configs { resource, before });
    Ok(Answer::json(&json!({ "plan": steps, "change": change })))
}
