//! Quotas: described and altered.
//!
//! Owns: validation of filters and entities.
//! Never: part of the product.
//! Invariants: no clocks, no sleeps, no ports.
//! Source: docs/design/kafka.md#quotas; KIP-546.

use api::error::MetadataError;
use api::quota::{EntityType, PartFilter, Quota, QuotaEntity, QuotaFilter, Rate, Whom};
use api::{Command, LoginReply, QuotaCommand, QuotaReply, Reply};
use kafka_wire::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_wire::describe_client_quotas_request::ComponentData;
use kafka_wire::describe_user_scram_credentials_request::UserName;
use kafka_wire::{
    AlterClientQuotasRequest, DescribeClientQuotasRequest, DescribeUserScramCredentialsRequest,
};

use crate::codec::build;
use crate::conversation::{Conversation, text};

fn component(entity_type: &str, match_type: i8, name: Option<&str>) -> ComponentData {
    build!(ComponentData {
        entity_type: text(entity_type),
        match_type,
        match_: name.map(text),
    })
}

#[test]
fn quotas_are_described_with_null_for_the_default_entity() {
    for version in 0..=1 {
        let request = build!(DescribeClientQuotasRequest {
            components: vec![
                component("user", 0, Some("alice")),
                component("client-id", 1, None),
            ],
            strict: true,
        });
        let response = Conversation::new().round(&request, version, |command| {
            let Command::Quota(QuotaCommand::Describe(filter)) = command else {
                panic!("{command:?}")
            };
            let alice = PartFilter::Exactly(Whom::Named("alice".to_owned()));
            let others = PartFilter::Exactly(Whom::Others);
            let wanted = QuotaFilter {
                parts: vec![(EntityType::User, alice), (EntityType::ClientId, others)],
                is_strict: true,
            };
            assert_eq!(filter, wanted);
            let entity = QuotaEntity::Client {
                user: Whom::Named("alice".to_owned()),
                client_id: Whom::Others,
            };
            let rate = Rate::new(12.5).expect("legal");
            let quotas = vec![(Quota::Work, rate)];
            Reply::Quota(QuotaReply::Described(vec![(entity, quotas)]))
        });
        assert_eq!(response.error_code, 0);
        assert_eq!(response.error_message, Some(text("")));
        let entry = &response.entries.expect("a list")[0];
        let parts = entry.entity.iter().map(|part| {
            let name = part.entity_name.as_ref().map(|name| name.as_str());
            (part.entity_type.as_str(), name)
        });
        let parts: Vec<_> = parts.collect();
        assert_eq!(parts, [("user", Some("alice")), ("client-id", None)]);
        assert_eq!(entry.values[0].key.as_str(), "request_percentage");
        assert_eq!(entry.values[0].value, 12.5);
    }
}

#[test]
fn a_filter_that_makes_no_sense_is_refused_as_a_whole() {
    let cases = [
        (vec![component("", 2, None)], 42),
        (vec![component("group", 2, None)], 35),
        (vec![component("user", 0, None)], 42),
        (vec![component("user", 1, Some("a"))], 42),
        (vec![component("user", 2, Some("a"))], 42),
        (vec![component("user", 3, None)], 42),
        (
            vec![component("user", 2, None), component("user", 1, None)],
            42,
        ),
        (
            vec![component("ip", 2, None), component("user", 2, None)],
            42,
        ),
    ];
    for (components, code) in cases {
        let request = build!(DescribeClientQuotasRequest { components });
        let response = Conversation::new().local(&request, 1);
        assert_eq!(response.error_code, code, "{request:?}");
        assert!(response.error_message.is_some());
        assert!(response.entries.is_none());
    }
}

fn entry(parts: &[(&str, Option<&str>)]) -> EntryData {
    let parts = parts.iter().map(|(kind, name)| {
        build!(EntityData {
            entity_type: text(kind),
            entity_name: name.map(text),
        })
    });
    build!(EntryData {
        entity: parts.collect(),
        ops: vec![
            build!(OpData {
                key: text("producer_byte_rate"),
                value: 5.0,
            }),
            build!(OpData {
                key: text("consumer_byte_rate"),
                remove: true,
            }),
        ],
    })
}

#[test]
fn each_entity_is_altered_or_refused_on_its_own() {
    let entries = vec![
        entry(&[("user", Some("alice")), ("client-id", None)]),
        entry(&[]),
        entry(&[("group", Some("g"))]),
        entry(&[("ip", Some("10.0.0.7")), ("user", None)]),
        entry(&[("client-id", Some("twice"))]),
        entry(&[("user", None)]),
        entry(&[("client-id", Some("twice"))]),
    ];
    for version in 0..=1 {
        let request = build!(AlterClientQuotasRequest {
            entries: entries.clone(),
            validate_only: true,
        });
        let response = Conversation::new().round(&request, version, |command| {
            let Command::Quota(QuotaCommand::Alter {
                changes,
                validate_only,
            }) = command
            else {
                panic!("{command:?}")
            };
            assert!(validate_only);
            let client = QuotaEntity::Client {
                user: Whom::Named("alice".to_owned()),
                client_id: Whom::Others,
            };
            let entities: Vec<_> = changes.iter().map(|one| one.entity.clone()).collect();
            assert_eq!(entities, [client, QuotaEntity::User(Whom::Others)]);
            let values = &changes[0].values;
            assert_eq!(values[0], ("producer_byte_rate".to_owned(), Some(5.0)));
            assert_eq!(values[1], ("consumer_byte_rate".to_owned(), None));
            let refused = MetadataError::InvalidRequest("because".to_owned());
            Reply::Quota(QuotaReply::Altered(vec![Ok(()), Err(refused)]))
        });
        let codes: Vec<_> = response.entries.iter().map(|one| one.error_code).collect();
        assert_eq!(codes, [0, 42, 42, 42, 42, 42]);
        let messages = response
            .entries
            .iter()
            .map(|one| one.error_message.is_some());
        assert_eq!(messages.filter(|has| *has).count(), 5);
        assert_eq!(
            response.entries[4].entity[0].entity_type.as_str(),
            "client-id"
        );
    }
}

#[test]
fn users_who_are_not_there_are_said_to_be_missing() {
    let user = |name| build!(UserName { name: text(name) });
    let cases = [
        (None, vec![]),
        (Some(vec![]), vec![]),
        (Some(vec![user("a")]), vec![91]),
        (Some(vec![user("a"), user("b"), user("a")]), vec![92, 91]),
    ];
    for (users, codes) in cases {
        let request = build!(DescribeUserScramCredentialsRequest { users });
        let nobody = |_| LoginReply::Users(Vec::new()).into();
        let response = Conversation::new().round(&request, 0, nobody);
        assert_eq!(response.error_code, 0);
        let found: Vec<_> = response.results.iter().map(|one| one.error_code).collect();
        assert_eq!(found, codes);
    }
}
