//! The typed settings of one queue.
//!
//! Owns: turning the configs of a group, its topic and the broker into [`Settings`]; the rules of a dead-letter topic.
//! Never: fails: values were checked when they were set.
//! Invariants: the broker writes dead letters only to a topic that has agreed to take them.
//! Source: docs/design/queues.md#configs; KIP-932, KIP-1191.

use api::partition::Isolation;
use model::ids::PartitionId;

use super::queues::{WAIT_ALONE_MS, WAIT_IN_CLUSTER_MS};
use super::retention::Mode;
use crate::config::BrokerConfig;
use crate::metadata::configs::check::{boolean, trimmed};
use crate::metadata::configs::value::Lookup;
use crate::metadata::configs::{group_keys, topic_key};
use crate::metadata::settings::{check_dead_letter_name, is_enabled};
use crate::metadata::{Image, TopicState};
use crate::queue::{DeadLetters, Obstacle, Reset, Settings, Target};

pub(super) fn settings_of(
    image: &Image,
    config: &BrokerConfig,
    group: &str,
    (topic, partition): (&TopicState, PartitionId),
) -> Settings {
    let lookup = Lookup { image, config };
    let text = |name: &str| {
        let def = group_keys().iter().find(|def| def.name == name);
        debug_assert!(def.is_some(), "settings ask only for keys of the catalogue");
        let value = def.map(|def| lookup.topic_value(def, image.group_configs(group)));
        trimmed(&value.unwrap_or_default()).to_owned()
    };
    let number = |name| text(name).parse::<u32>().unwrap_or_default();
    let is_on = |name| boolean(&text(name)) == Some(true);
    let letters = Some(text("errors.deadletterqueue.topic.name")).filter(|name| !name.is_empty());
    let (mode, reset_key) = (Mode::of(topic), "share.auto.offset.reset");
    Settings {
        lock_ms: number("share.record.lock.duration.ms"),
        locks_max: number("share.partition.max.record.locks"),
        deliveries_max: u16::try_from(number("share.delivery.count.limit"))
            .unwrap_or(u16::MAX)
            .max(2),
        reset: match image.group_config(group, reset_key) {
            // Retention takes what a queue has skipped for finished.
            None if mode != Mode::Time => Reset::Earliest,
            Some(_) | None => reset(&text(reset_key)),
        },
        isolation: match text("share.isolation.level").as_str() {
            "read_committed" => Isolation::ReadCommitted,
            _ => Isolation::ReadUncommitted,
        },
        may_renew: is_on("share.renew.acknowledge.enable"),
        backoff_ms: number("rapidmq.retry.backoff.ms"),
        backoff_ms_max: number("rapidmq.retry.backoff.max.ms"),
        ttl_ms: topic_text(lookup, topic, "rapidmq.ttl.ms")
            .parse()
            .ok()
            .filter(|ms| *ms >= 0),
        obeys_headers: boolean(&topic_text(lookup, topic, "rapidmq.headers.enable")) == Some(true),
        weights: topic.priority_weights(),
        taker_ms: match image.is_clustered() {
            true => WAIT_IN_CLUSTER_MS,
            false => WAIT_ALONE_MS,
        },
        dead_letters: letters.map(|name| DeadLetters {
            target: target(lookup, &name, partition),
            topic: name,
            // A drain removes the record as soon as its letter is written.
            copies_records: mode == Mode::Drain
                || is_on("errors.deadletterqueue.copy.record.enable"),
            takes_expired: is_on("rapidmq.expired.deadletter"),
        }),
    }
}

fn topic_text(lookup: Lookup<'_>, topic: &TopicState, name: &str) -> String {
    let value = topic_key(name).map(|def| lookup.topic_value(def, &topic.configs));
    trimmed(&value.unwrap_or_default()).to_owned()
}

fn target(lookup: Lookup<'_>, name: &str, source: PartitionId) -> Result<Target, Obstacle> {
    let Lookup { image, config } = lookup;
    let consent = "errors.deadletterqueue.group.enable";
    check_dead_letter_name(image, config, name)
        .map_err(|error| Obstacle::Refused(error.to_string()))?;
    if image.view_by_name(name).is_some() {
        let why = format!("topic {name} is a view and takes no records; fix: name another topic");
        return Err(Obstacle::Refused(why));
    }
    let Some(topic) = image.topic_by_name(name) else {
        return Err(
            match is_enabled(
                image,
                config,
                "errors.deadletterqueue.auto.create.topics.enable",
            ) {
                true => Obstacle::Uncreated,
                false => Obstacle::Refused(format!(
                    "topic {name} does not exist; fix: rapidmq topic create {name} --config {consent}=true --config rapidmq.durability=disk"
                )),
            },
        );
    };
    if boolean(&topic_text(lookup, topic, consent)) != Some(true) {
        let why = format!(
            "topic {name} takes no dead letters; fix: rapidmq topic alter {name} --set {consent}=true"
        );
        return Err(Obstacle::Refused(why));
    }
    if topic_text(lookup, topic, "rapidmq.durability") == "memory" {
        return Err(Obstacle::Refused(format!(
            "topic {name} could lose them in a crash; fix: rapidmq topic alter {name} --set rapidmq.durability=disk"
        )));
    }
    let partitions = u32::try_from(topic.partitions.len()).unwrap_or(u32::MAX);
    debug_assert!(partitions > 0, "a topic has a partition");
    Ok(Target {
        topic: topic.id,
        partition: PartitionId::new(source.get() % partitions),
        batch_bytes_max: topic_text(lookup, topic, "max.message.bytes")
            .parse()
            .unwrap_or_default(),
    })
}

/// `earliest`, `latest`, or `by_duration:PnDTnHnMnS`.
fn reset(value: &str) -> Reset {
    let Some(duration) = value.strip_prefix("by_duration:") else {
        return if value == "earliest" {
            Reset::Earliest
        } else {
            Reset::Latest
        };
    };
    let duration = duration.to_ascii_uppercase().replace(['P', 'T'], "");
    let parts = duration
        .split_inclusive(['D', 'H', 'M', 'S'])
        .filter_map(|part| {
            let (number, unit) = part.split_at_checked(part.len() - 1)?;
            let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
            let unit_ms = [
                ("D", 86_400_000),
                ("H", 3_600_000),
                ("M", 60_000),
                ("S", 1_000),
            ]
            .into_iter()
            .find(|(name, _)| *name == unit)?
            .1;
            let fraction_ms: i64 = format!("{fraction:0<3.3}").parse().ok()?;
            Some(
                whole
                    .parse::<i64>()
                    .ok()?
                    .saturating_mul(unit_ms)
                    .saturating_add(fraction_ms),
            )
        });
    Reset::Ago(parts.fold(0, i64::saturating_add))
}
