//! Tests of configs that belong to a name: groups and subscriptions to the metrics of clients.
//!
//! Owns: their tables, altering, describing, what a client is asked for.
//! Never: asks whether a group exists.
//! Invariants: as in the parent.
//! Source: KIP-714, KIP-848; answers of Apache Kafka 4.4.

use std::net::{Ipv4Addr, SocketAddr};

use api::cluster::TelemetryClient;
use api::error::MetadataError;
use api::metadata::{ConfigChange, ConfigEntry, ConfigOp, ConfigResource, ConfigSource};

use super::super::configs::{group_keys, telemetry_keys};
use super::super::{Change, MetadataCommand, describe_configs, plan_alter, telemetry};
use super::World;

fn group() -> ConfigResource {
    ConfigResource::Group("readers".to_owned())
}

fn subscription(name: &str) -> ConfigResource {
    ConfigResource::ClientMetrics(name.to_owned())
}

/// Sets the keys that have a value and deletes the rest.
fn change(resource: ConfigResource, changes: &[(&str, Option<&str>)]) -> ConfigChange {
    let changes = changes.iter().map(|(key, value)| {
        let op = value.map_or(ConfigOp::Delete, |_| ConfigOp::Set);
        ((*key).to_owned(), op, value.map(str::to_owned))
    });
    ConfigChange {
        resource,
        is_replacement: false,
        changes: changes.collect(),
    }
}

fn refusal(world: &World, resource: ConfigResource, key: &str, value: &str) -> MetadataError {
    let change = change(resource, &[(key, Some(value))]);
    let planned = plan_alter(&world.image, &world.config, &[change]);
    planned.into_iter().next().unwrap().unwrap_err()
}

fn entries(world: &World, resource: &ConfigResource) -> Vec<ConfigEntry> {
    describe_configs(&world.image, &world.config, resource, None).unwrap()
}

#[test]
fn the_tables_are_sorted_documented_and_their_defaults_are_legal() {
    for keys in [group_keys(), telemetry_keys()] {
        assert!(keys.windows(2).all(|pair| pair[0].name < pair[1].name));
        for def in keys {
            assert!(def.documentation.ends_with('.'), "{}", def.name);
            let default = def.default.unwrap();
            assert_eq!(def.check_value(default), Ok(()), "{}", def.name);
        }
    }
}

#[test]
fn a_group_keeps_what_is_set_and_has_the_brokers_values_otherwise() {
    const KEY: &str = "consumer.session.timeout.ms";
    let mut world = World::with_broker();
    world.config.static_values = vec![(
        "group.consumer.heartbeat.interval.ms".to_owned(),
        "6000".to_owned(),
    )];
    assert_eq!(world.image.group_config("readers", KEY), None);
    world.alter(&change(group(), &[(KEY, Some("50000"))]));
    assert_eq!(world.image.group_config("readers", KEY), Some("50000"));
    assert_eq!(world.image.group_config("others", KEY), None);
    let shown = entries(&world, &group());
    assert_eq!(shown.len(), group_keys().len());
    let find = |name: &str| shown.iter().find(|entry| entry.name == name).unwrap();
    let broker =
        |name: &str, value: &str, source| (name.to_owned(), Some(value.to_owned()), source);
    let session = find(KEY);
    assert_eq!(session.source, ConfigSource::Group);
    assert_eq!(
        session.synonyms,
        [
            broker(KEY, "50000", ConfigSource::Group),
            broker(
                "group.consumer.session.timeout.ms",
                "45000",
                ConfigSource::Default
            ),
        ]
    );
    let heartbeat = find("consumer.heartbeat.interval.ms");
    assert_eq!(heartbeat.value.as_deref(), Some("6000"));
    assert_eq!(heartbeat.source, ConfigSource::StaticBroker);
    world.alter(&change(group(), &[(KEY, None)]));
    assert_eq!(world.image.configured().count(), 0);
}

#[test]
fn illegal_values_and_names_are_refused_with_kafkas_codes() {
    let world = World::with_broker();
    let is_config = |error| matches!(error, MetadataError::InvalidConfig(_));
    let is_request = |error| matches!(error, MetadataError::InvalidRequest(_));
    for (key, value) in [
        ("consumer.session.timeout.ms", "1"),
        ("consumer.session.timeout.ms", "x"),
        ("consumer.heartbeat.interval.ms", "50000"),
        ("share.auto.offset.reset", "never"),
        ("share.auto.offset.reset", "by_duration:P"),
        ("share.auto.offset.reset", "by_duration:P1DT"),
        ("share.auto.offset.reset", "by_duration:PT1.5H"),
        ("retention.ms", "1"),
    ] {
        assert!(
            is_config(refusal(&world, group(), key, value)),
            "{key} {value}"
        );
    }
    for (key, value) in [
        ("interval.ms", "z"),
        ("match", "z"),
        ("match", "client_id=["),
    ] {
        assert!(
            is_config(refusal(&world, subscription("a"), key, value)),
            "{key} {value}"
        );
    }
    for (key, value) in [("interval.ms", "99"), ("nonsense", "1")] {
        assert!(
            is_request(refusal(&world, subscription("a"), key, value)),
            "{key} {value}"
        );
    }
    for nameless in [ConfigResource::Group(String::new()), subscription("")] {
        let found = describe_configs(&world.image, &world.config, &nameless, None);
        assert!(is_request(found.unwrap_err()));
        let key = match nameless {
            ConfigResource::Group(_) => "consumer.session.timeout.ms",
            _ => "metrics",
        };
        assert!(is_request(refusal(&world, nameless, key, "45000")));
    }
}

#[test]
fn a_share_group_may_begin_some_time_ago() {
    let mut world = World::with_broker();
    for value in [
        "earliest",
        "by_duration:P1DT2H3M4.5S",
        "by_duration:PT1H",
        "by_duration:P7D",
    ] {
        world.alter(&change(
            group(),
            &[("share.auto.offset.reset", Some(value))],
        ));
    }
}

#[test]
fn there_are_so_many_subscriptions_and_no_more() {
    let mut world = World::with_broker();
    let all = (0..super::super::apply::SUBSCRIPTIONS_MAX + 1).map(|number| {
        let name = subscription(&number.to_string());
        change(name, &[("metrics", Some("a"))])
    });
    let (result, changes) = world.apply(&MetadataCommand::AlterConfigs(all.collect()));
    let super::super::MetadataResult::Each(each) = result else {
        panic!("{result:?}")
    };
    let refused = each.iter().filter(|one| one.is_err()).count();
    assert_eq!((refused, each.last().unwrap().is_err()), (1, true));
    assert!(changes.contains(&Change::NamedConfigChanged));
}

fn client() -> TelemetryClient {
    TelemetryClient {
        instance: None,
        id: "orders-1".to_owned(),
        software_name: "librdkafka".to_owned(),
        software_version: "2.11.0".to_owned(),
        address: SocketAddr::from((Ipv4Addr::new(10, 0, 0, 7), 5_000)),
    }
}

#[test]
fn a_client_is_asked_for_what_all_its_subscriptions_want_together() {
    let mut world = World::with_broker();
    let plan = |world: &World| telemetry::plan(&world.image, &client(), [9; 16]);
    assert_eq!(
        (plan(&world).metrics.len(), plan(&world).interval_ms),
        (0, 300_000)
    );
    assert_eq!(plan(&world).instance, [9; 16]);
    let mut subscribe = |name: &str, changes: &[(&str, Option<&str>)]| {
        world.alter(&change(subscription(name), changes));
        let plan = telemetry::plan(&world.image, &client(), [9; 16]);
        (plan.metrics.join(" "), plan.interval_ms)
    };
    let found = |metrics: &str, interval| (metrics.to_owned(), interval);
    assert_eq!(
        subscribe("a", &[("metrics", Some("x,y"))]),
        found("x y", 300_000)
    );
    let own = "client_id=orders-.*,client_software_name=librd.*,client_source_address=10\\..*";
    let changes = [
        ("metrics", Some("y,z")),
        ("interval.ms", Some("700")),
        ("match", Some(own)),
    ];
    assert_eq!(subscribe("b", &changes), found("x y z", 700));
    // The whole value has to fit.
    for other in [
        "client_id=orders",
        "client_software_version=2",
        "client_source_port=500",
    ] {
        assert_eq!(
            subscribe("b", &[("match", Some(other))]),
            found("x y", 300_000),
            "{other}"
        );
    }
    let id = "client_instance_id=CQkJCQkJCQkJCQkJCQkJCQ,client_source_port=5000";
    assert_eq!(subscribe("b", &[("match", Some(id))]), found("x y z", 700));
    assert_eq!(subscribe("a", &[("metrics", Some("*"))]), found("*", 700));
}
