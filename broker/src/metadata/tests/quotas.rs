//! Tests of quotas: precedence, validation and persistence.
//!
//! Owns: one table of all steps of precedence.
//! Never: charges a client.
//! Invariants: as in the parent.
//! Source: KIP-55, KIP-546, KIP-612; docs/design/security.md#limits.

use api::error::MetadataError;
use api::quota::{
    EntityType, Holder, PartFilter, Payer, Quota, QuotaChange, QuotaEntity, QuotaFilter, Rate, Whom,
};

use super::super::{
    Change, MetadataCommand, MetadataResult, QuotaSetting, QuotaTable, plan_quotas,
};
use super::World;

fn named(name: &str) -> Whom {
    Whom::Named(name.to_owned())
}

fn client(user: Whom, client_id: Whom) -> QuotaEntity {
    QuotaEntity::Client { user, client_id }
}

fn setting(entity: QuotaEntity, values: &[(Quota, Option<f64>)]) -> QuotaSetting {
    let values = values
        .iter()
        .map(|(quota, value)| (*quota, value.map(|value| Rate::new(value).unwrap())));
    QuotaSetting {
        entity,
        values: values.collect(),
    }
}

/// A quota of every kind of entity.
pub(super) fn every_entity() -> Vec<QuotaSetting> {
    let produced = [(Quota::Produced, Some(1_000.0)), (Quota::Work, Some(12.5))];
    vec![
        setting(client(named("alice"), named("etl")), &produced),
        setting(client(Whom::Others, Whom::Others), &produced),
        setting(QuotaEntity::User(Whom::Others), &produced),
        setting(QuotaEntity::ClientId(named("etl")), &produced),
        setting(
            QuotaEntity::Address(named("10.0.0.7")),
            &[(Quota::Connections, Some(5.0))],
        ),
        // Removes a quota that is not set.
        setting(QuotaEntity::User(named("bob")), &[(Quota::Produced, None)]),
    ]
}

/// Kafka's eight steps, the most specific first, and who shares each quota.
fn steps() -> Vec<(QuotaEntity, Holder)> {
    let user = || Holder::User("alice".to_owned());
    let client_id = || Holder::ClientId("etl".to_owned());
    let both = || Holder::Client("alice".to_owned(), "etl".to_owned());
    vec![
        (client(named("alice"), named("etl")), both()),
        (client(named("alice"), Whom::Others), both()),
        (QuotaEntity::User(named("alice")), user()),
        (client(Whom::Others, named("etl")), both()),
        (client(Whom::Others, Whom::Others), both()),
        (QuotaEntity::User(Whom::Others), user()),
        (QuotaEntity::ClientId(named("etl")), client_id()),
        (QuotaEntity::ClientId(Whom::Others), client_id()),
    ]
}

#[test]
fn the_most_specific_quota_applies_in_eight_steps() {
    let alice = Payer {
        user: "alice",
        client_id: "etl",
    };
    let steps = steps();
    for first in 0..steps.len() {
        // Everything from this step on is set, and quotas of others.
        let mut table = QuotaTable::default();
        for (rate, (entity, _)) in (1..).zip(&steps).skip(first) {
            let rate = [(Quota::Produced, Some(f64::from(rate)))];
            table.set(&setting(entity.clone(), &rate)).unwrap();
        }
        for entity in [
            QuotaEntity::User(named("bob")),
            QuotaEntity::ClientId(named("web")),
            client(named("alice"), named("web")),
            client(named("bob"), named("etl")),
        ] {
            let rate = [(Quota::Produced, Some(99.0))];
            table.set(&setting(entity, &rate)).unwrap();
        }
        let accounts = table.accounts(alice);
        let produced = accounts.produced.unwrap();
        assert_eq!(produced.rate.get(), first as f64 + 1.0, "step {first}");
        assert_eq!(produced.holder, steps[first].1, "step {first}");
        assert_eq!(accounts.consumed, None);
    }
}

#[test]
fn each_quota_has_its_own_precedence() {
    let mut table = QuotaTable::default();
    let own = [(Quota::Produced, Some(1.0))];
    let rest = [(Quota::Produced, Some(2.0)), (Quota::Consumed, Some(3.0))];
    table
        .set(&setting(client(named("alice"), named("etl")), &own))
        .unwrap();
    table
        .set(&setting(QuotaEntity::User(Whom::Others), &rest))
        .unwrap();
    let accounts = table.accounts(Payer {
        user: "alice",
        client_id: "etl",
    });
    assert_eq!(accounts.produced.unwrap().rate.get(), 1.0);
    let consumed = accounts.consumed.unwrap();
    assert_eq!(consumed.rate.get(), 3.0);
    assert_eq!(consumed.holder, Holder::User("alice".to_owned()));
}

#[test]
fn without_a_client_id_only_quotas_of_users_apply() {
    let mut table = QuotaTable::default();
    for (rate, (entity, _)) in (1..).zip(steps()) {
        let rate = [(Quota::Produced, Some(f64::from(rate)))];
        table.set(&setting(entity, &rate)).unwrap();
    }
    let produced_by = |user| {
        let accounts = table.accounts(Payer {
            user,
            client_id: "",
        });
        accounts.produced.unwrap().rate.get()
    };
    assert_eq!(produced_by("alice"), 3.0);
    assert_eq!(produced_by("bob"), 6.0);
}

#[test]
fn addresses_have_their_own_quota_or_that_of_all_others() {
    let mut table = QuotaTable::default();
    let rate = |rate| [(Quota::Connections, Some(rate))];
    let own = QuotaEntity::Address(named("10.0.0.7"));
    table.set(&setting(own, &rate(1.0))).unwrap();
    assert_eq!(table.account_of("10.0.0.8".parse().unwrap()), None);
    let others = QuotaEntity::Address(Whom::Others);
    table.set(&setting(others, &rate(2.0))).unwrap();
    let rate_of = |address: &str| {
        let account = table.account_of(address.parse().unwrap()).unwrap();
        assert_eq!(account.holder, Holder::Address(address.parse().unwrap()));
        account.rate.get()
    };
    assert_eq!(rate_of("10.0.0.7"), 1.0);
    assert_eq!(rate_of("10.0.0.8"), 2.0);
    assert_eq!(rate_of("::1"), 2.0);
}

fn planned(entity: QuotaEntity, name: &str, value: Option<f64>) -> Result<QuotaSetting, String> {
    let change = QuotaChange {
        entity,
        values: vec![(name.to_owned(), value)],
    };
    let planned = plan_quotas(&[change]).remove(0);
    planned.map_err(|error| match error {
        MetadataError::InvalidRequest(why) => why,
        other => panic!("{other:?}"),
    })
}

#[test]
fn limits_that_kafka_refuses_are_refused_and_the_others_are_kept() {
    let user = || QuotaEntity::User(named("alice"));
    let address = |name: &str| QuotaEntity::Address(named(name));
    let refused = [
        (user(), "producer_byte_rate", 0.0),
        (user(), "producer_byte_rate", -1.0),
        (user(), "producer_byte_rate", 1.5),
        (user(), "consumer_byte_rate", 1e19),
        (user(), "request_percentage", f64::NAN),
        (user(), "producer_byte_rat", 1.0),
        (user(), "connection_creation_rate", 1.0),
        (address("10.0.0.7"), "producer_byte_rate", 1.0),
        (address("10.0.0.7"), "connection_creation_rate", 3e9),
        (
            address("somewhere.example"),
            "connection_creation_rate",
            1.0,
        ),
        (address(""), "connection_creation_rate", 1.0),
        (QuotaEntity::User(named("")), "producer_byte_rate", 1.0),
        (
            QuotaEntity::User(named(&"x".repeat(1_025))),
            "producer_byte_rate",
            1.0,
        ),
    ];
    for (entity, name, value) in refused {
        let outcome = planned(entity.clone(), name, Some(value));
        assert!(outcome.is_err(), "{entity:?} {name} {value}");
    }
    let accepted = [
        (user(), "producer_byte_rate", 9.2e18),
        (user(), "request_percentage", 0.5),
        (user(), "controller_mutation_rate", 0.1),
        (address("::ffff:10.0.0.7"), "connection_creation_rate", 1.0),
        (
            QuotaEntity::Address(Whom::Others),
            "connection_creation_rate",
            2.0,
        ),
    ];
    for (entity, name, value) in accepted {
        let setting = planned(entity, name, Some(value)).unwrap();
        assert_eq!(setting.values[0].1.unwrap().get(), value, "{name}");
    }
}

#[test]
fn an_address_is_kept_in_one_form() {
    let wanted = QuotaEntity::Address(named("::ffff:10.0.0.7"));
    let setting = planned(wanted, "connection_creation_rate", Some(1.0)).unwrap();
    assert_eq!(setting.entity, QuotaEntity::Address(named("10.0.0.7")));
}

#[test]
fn removing_what_is_not_there_is_no_mistake_and_changes_nothing() {
    let user = || QuotaEntity::User(named("alice"));
    assert_eq!(planned(user(), "no_such_quota", None).unwrap().values, []);
    let mut world = World::with_broker();
    let remove = setting(user(), &[(Quota::Produced, None)]);
    let (result, changes) = world.apply(&MetadataCommand::AlterQuotas(vec![remove]));
    assert_eq!(result, MetadataResult::Each(vec![Ok(())]));
    assert_eq!(changes, []);
    assert!(world.image.quotas().is_empty());
}

#[test]
fn a_key_given_twice_refuses_its_entity_alone() {
    let twice = |entity| QuotaChange {
        entity,
        values: vec![
            ("producer_byte_rate".to_owned(), Some(1.0)),
            ("producer_byte_rate".to_owned(), Some(2.0)),
        ],
    };
    let mut once = twice(QuotaEntity::User(named("bob")));
    once.values.pop();
    let planned = plan_quotas(&[twice(QuotaEntity::User(named("alice"))), once]);
    assert!(matches!(planned[0], Err(MetadataError::InvalidRequest(_))));
    assert!(planned[1].is_ok());
}

#[test]
fn an_entity_goes_with_its_last_quota() {
    let mut world = World::with_broker();
    let user = || QuotaEntity::User(named("alice"));
    let both = setting(
        user(),
        &[(Quota::Produced, Some(1.0)), (Quota::Work, Some(2.0))],
    );
    let (_, changes) = world.apply(&MetadataCommand::AlterQuotas(vec![both.clone()]));
    assert_eq!(changes, [Change::QuotasChanged]);
    let (_, changes) = world.apply(&MetadataCommand::AlterQuotas(vec![both]));
    assert_eq!(changes, [], "nothing changed");
    assert!(world.image.quotas().limits_work());
    let one = setting(user(), &[(Quota::Work, None)]);
    world.apply(&MetadataCommand::AlterQuotas(vec![one]));
    assert!(!world.image.quotas().limits_work());
    assert_eq!(world.image.quotas().get(&user()).unwrap().len(), 1);
    let last = setting(user(), &[(Quota::Produced, None)]);
    world.apply(&MetadataCommand::AlterQuotas(vec![last]));
    assert!(world.image.quotas().is_empty());
}

#[test]
fn filters_choose_entities_by_their_parts() {
    let mut table = QuotaTable::default();
    for setting in every_entity() {
        table.set(&setting).unwrap();
    }
    let count = |parts: &[(EntityType, PartFilter)], is_strict| {
        let filter = QuotaFilter {
            parts: parts.to_vec(),
            is_strict,
        };
        table.describe(&filter).len()
    };
    let user = |filter| (EntityType::User, filter);
    let exactly = |whom| PartFilter::Exactly(whom);
    assert_eq!(count(&[], false), 5);
    assert_eq!(count(&[], true), 0);
    assert_eq!(count(&[user(PartFilter::Any)], false), 3);
    assert_eq!(count(&[user(PartFilter::Any)], true), 1);
    assert_eq!(count(&[user(exactly(Whom::Others))], false), 2);
    assert_eq!(count(&[user(exactly(named("alice")))], false), 1);
    assert_eq!(count(&[user(exactly(named("alice")))], true), 0);
    let both = [
        user(exactly(named("alice"))),
        (EntityType::ClientId, PartFilter::Any),
    ];
    assert_eq!(count(&both, true), 1);
    assert_eq!(count(&[(EntityType::Address, PartFilter::Any)], false), 1);
}
