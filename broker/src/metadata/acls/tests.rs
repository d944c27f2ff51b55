//! The evaluator against a naive model, and the cases that others got wrong.

use api::access::Operation::{
    All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write,
};
use api::access::Resource::{Cluster, Group, Topic};
use api::access::{Policy, Principal, Proof};
use api::acl::BUILT_IN_ROLES;
use model::ids::MetaIndex;
use model::prng::Prng;

use super::super::codec::{decode_image, encode_command, encode_image};
use super::super::{Image, MetadataCommand, StateMachine};
use super::*;

const NAMES: [&str; 10] = ["a", "ab", "abc", "abd", "ac", "b", "*", "aä", "aö", "aäb"];
const OPERATIONS: [Operation; 8] = [
    All,
    Read,
    Write,
    Delete,
    Alter,
    Describe,
    DescribeConfigs,
    AlterConfigs,
];

fn allow(operation: Operation, topics: &str) -> Acl {
    Acl::allow("User:anna", operation, Topic(topics)).with_star_as_prefix()
}

fn deny(operation: Operation, topics: &str) -> Acl {
    Acl {
        permission: Permission::Deny,
        ..allow(operation, topics)
    }
}

fn table(acls: &[Acl]) -> AclTable {
    let mut table = AclTable::default();
    acls.iter().for_each(|acl| table.insert(acl).unwrap());
    table
}

fn anna() -> Principal {
    Principal::new("anna", [10, 0, 0, 7].into(), Proof::Certificate)
}

fn enforced() -> Policy {
    Policy {
        is_enforced: true,
        ..Policy::default()
    }
}

fn may(principal: &Principal, acls: &[Acl], operation: Operation, resource: Resource<'_>) -> bool {
    let table = table(acls);
    table
        .decide(&table.subject(&enforced(), principal), operation, resource)
        .is_allowed()
}

fn pick<T: Copy>(prng: &mut Prng, all: &[T]) -> T {
    all[usize::try_from(prng.next_u64() % all.len() as u64).unwrap()]
}

fn random(prng: &mut Prng) -> Acl {
    Acl {
        kind: pick(
            prng,
            &[
                ResourceKind::Topic,
                ResourceKind::Topic,
                ResourceKind::Group,
            ],
        ),
        pattern: pick(prng, Pattern::ALL),
        name: pick(prng, &NAMES).to_owned(),
        principal: pick(
            prng,
            &["User:anna", "User:*", "Role:team", "User:ann", "Role:anna"],
        )
        .to_owned(),
        host: pick(
            prng,
            &["*", "*", "10.0.0.7", "10.0.0.0/24", "10.0.0.8", "::/0"],
        )
        .to_owned(),
        operation: pick(prng, &OPERATIONS),
        permission: pick(
            prng,
            &[Permission::Allow, Permission::Allow, Permission::Deny],
        ),
    }
}

/// The rules of docs/rights.md for anna, who has the role team.
fn naive(acls: &[Acl], policy: &Policy, operation: Operation, topic: &str) -> bool {
    let named: Vec<_> = acls
        .iter()
        .filter(|acl| acl.kind == ResourceKind::Topic && acl.covers(topic))
        .collect();
    let has = |permission, operations: &[Operation]| {
        named.iter().any(|acl| {
            ["User:anna", "User:*", "Role:team"].contains(&acl.principal.as_str())
                && ["*", "10.0.0.7", "10.0.0.0/24"].contains(&acl.host.as_str())
                && acl.permission == permission
                && operations.contains(&acl.operation)
        })
    };
    let is_allowed = has(Permission::Allow, &[All, operation])
        || operation == Describe && has(Permission::Allow, &[Read, Write, Delete, Alter])
        || operation == DescribeConfigs && has(Permission::Allow, &[AlterConfigs]);
    !has(Permission::Deny, &[All, operation])
        && (is_allowed || policy.allows_if_none && named.is_empty())
}

/// The naive model knows no order and lets a deny win, so this also shows that order never matters
/// and a deny never grants access.
#[test]
fn decisions_are_those_of_a_naive_judge_after_any_insertions_and_removals() {
    for seed in 0..400 {
        let mut prng = Prng::new(seed);
        let mut acls: Vec<Acl> = (0..4 + seed % 24).map(|_| random(&mut prng)).collect();
        let mut table = table(&acls);
        table.insert(&Acl::membership("anna", "team")).unwrap();
        let gone = acls.split_off(acls.len() - 3);
        gone.iter().for_each(|acl| table.remove(acl));
        acls.retain(|acl| !gone.contains(acl));
        let policy = Policy {
            allows_if_none: prng.chance(1, 3),
            ..enforced()
        };
        let subject = table.subject(&policy, &anna());
        let topics: Vec<String> = NAMES
            .iter()
            .chain(&["z"])
            .flat_map(|name| [name.to_string(), format!("{name}z")])
            .collect();
        for (topic, operation) in topics
            .iter()
            .flat_map(|topic| OPERATIONS.map(|one| (topic, one)))
        {
            let decided = table.decide(&subject, operation, Topic(topic)).is_allowed();
            assert_eq!(
                decided,
                naive(&acls, &policy, operation, topic),
                "seed {seed}: {operation} {topic}"
            );
        }
        let writes = topics
            .iter()
            .any(|topic| naive(&acls, &policy, Write, topic));
        assert_eq!(
            table.decide_any_write(&subject).is_allowed(),
            writes,
            "seed {seed}"
        );
    }
}

#[test]
fn a_second_deny_that_does_not_match_does_not_undo_the_first() {
    let acls = [
        allow(All, "*"),
        deny(Read, "pay*"),
        deny(Read, "payroll.eu*"),
        deny(Write, "payroll"),
    ];
    assert!(!may(&anna(), &acls, Read, Topic("payroll")));
}

/// KAFKA-14265 and KAFKA-7702.
#[test]
fn a_prefix_of_one_letter_is_not_shadowed_by_longer_ones() {
    let acls = [
        allow(Read, "foobar*"),
        allow(Read, "fooa*"),
        deny(Read, "f*"),
    ];
    assert!(!may(&anna(), &acls, Read, Topic("foobar")));
}

#[test]
fn only_an_entry_with_its_name_opens_the_audit_log() {
    let opens = |name| may(&anna(), &[allow(All, name)], Read, Topic("__audit"));
    assert_eq!(["*", "__*", "__audit"].map(opens), [false, false, true]);
}

#[test]
fn a_name_that_a_client_sends_is_never_a_pattern() {
    let acls = [allow(Read, "orders"), Acl::membership("root", "admin")];
    assert!(
        ["*", "o*", ".*", "order."]
            .iter()
            .all(|name| !may(&anna(), &acls, Read, Topic(name)))
    );
    for name in ["*", ".*", "Role:admin", "User:anna", "ANNA"] {
        assert!(
            !may(
                &Principal {
                    user: name.into(),
                    ..anna()
                },
                &acls,
                Read,
                Topic("orders")
            ),
            "{name}"
        );
    }
}

#[test]
fn a_host_matches_in_every_spelling_of_its_address() {
    for (host, address, expected) in [
        ("0:0:0:0:0:0:0:1", "::1", true),
        ("10.0.0.7", "::ffff:10.0.0.7", true),
        ("::ffff:10.0.0.0/120", "10.0.0.7", true),
        ("2001:db8::/32", "2001:db8:1::9", true),
        ("0.0.0.0/0", "10.0.0.7", true),
        ("10.0.0.0/25", "10.0.0.128", false),
        ("localhost", "127.0.0.1", false),
    ] {
        let acls = [Acl {
            host: host.to_owned(),
            ..allow(Read, "t")
        }];
        let principal = Principal::new("anna", address.parse().unwrap(), Proof::Certificate);
        assert_eq!(may(&principal, &acls, Read, Topic("t")), expected, "{host}");
    }
}

#[test]
fn only_an_admin_passes_a_deny() {
    let with = |role| {
        may(
            &anna(),
            &[deny(All, "*"), Acl::membership("anna", role)],
            Describe,
            Topic("t"),
        )
    };
    assert_eq!(
        BUILT_IN_ROLES.map(with),
        [true, false, false, false, false, false]
    );
}

#[test]
fn built_in_roles_have_the_rights_of_their_job_and_no_more() {
    let who = |operation, resource| {
        let has = |role: &&str| {
            may(
                &anna(),
                &[Acl::membership("anna", role)],
                operation,
                resource,
            )
        };
        Vec::from_iter(BUILT_IN_ROLES.into_iter().filter(has)).join(" ")
    };
    assert_eq!(who(Alter, Cluster), "admin");
    assert_eq!(who(AlterConfigs, Cluster), "admin operator chaos");
    assert_eq!(who(Write, Topic("t")), "admin producer");
    assert_eq!(who(Read, Topic("t")), "admin consumer");
    assert_eq!(who(Read, Group("g")), "admin consumer");
    assert_eq!(who(Read, Topic("__audit")), "admin auditor");
    assert_eq!(who(Read, Topic("__consumer_offsets")), "admin");
}

#[test]
fn an_access_token_may_do_only_what_both_its_user_and_its_roles_may() {
    let token = |role: &str| Principal {
        roles: vec![role.to_owned()],
        proof: Proof::AccessToken,
        ..anna()
    };
    let admin = [Acl::membership("anna", "admin")];
    assert!(may(&token("producer"), &admin, Write, Topic("t")));
    assert!(!may(&token("producer"), &admin, Read, Topic("t")));
    assert!(!may(
        &token("admin"),
        &[allow(Write, "t")],
        Read,
        Topic("t")
    ));
}

#[test]
fn a_filter_for_everything_leaves_the_members_of_roles_alone() {
    let membership = Acl::membership("anna", "admin");
    assert!(!AclFilter::default().matches(&membership));
    assert!(AclFilter::from(membership.clone()).matches(&membership));
}

#[test]
fn an_entry_that_could_not_mean_what_it_says_is_refused() {
    let member = || Acl::membership("anna", "admin");
    for acl in [
        allow(Read, ""),
        allow(Read, &"x".repeat(TEXT_BYTES_MAX + 1)),
        Acl::allow("anna", Read, Topic("t")),
        Acl {
            host: "10.0.0.0/33".to_owned(),
            ..deny(Read, "t")
        },
        Acl {
            kind: ResourceKind::Cluster,
            ..allow(Alter, "other")
        },
        Acl {
            permission: Permission::Deny,
            ..member()
        },
        Acl {
            principal: "Role:team".to_owned(),
            ..member()
        },
    ] {
        assert!(AclTable::default().insert(&acl).is_err(), "{acl}");
    }
}

#[test]
fn a_user_has_a_bounded_number_of_roles() {
    let roles: Vec<_> = (0..ROLES_PER_USER_MAX)
        .map(|role| Acl::membership("anna", &role.to_string()))
        .collect();
    let mut table = table(&roles);
    assert_eq!(table.insert(&roles[0]), Ok(()));
    assert!(matches!(
        table.insert(&Acl::membership("anna", "more")),
        Err(MetadataError::LimitReached(_))
    ));
}

#[test]
fn entries_outlive_the_log_and_a_snapshot() {
    let mut prng = Prng::new(1);
    let command = MetadataCommand::CreateAcls((0..200).map(|_| random(&mut prng)).collect());
    encode_command(&command).unwrap();
    let (image, ..) = StateMachine::apply(&Image::default(), MetaIndex::new(1), &command);
    assert!(image.acls().count() > 150);
    assert!(
        decode_image(&encode_image(&image))
            .unwrap()
            .acls()
            .iter()
            .eq(image.acls().iter())
    );
}
