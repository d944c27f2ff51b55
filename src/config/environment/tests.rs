//! Variables of Kubernetes, docker, ours, and misspelt ones.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use super::super::KEYS;
use super::{Owner, owner, variable_of};

fn of(variable: &str, value: &str) -> Owner {
    owner(OsStr::new(variable), OsStr::new(value))
}

#[test]
fn what_kubernetes_sets_for_a_service_of_our_name_is_no_key() {
    for name in [
        "RAPIDMQ",
        "RAPIDMQ_KAFKA",
        "RAPIDMQ_KAFKA_BOOTSTRAP",
        "RAPIDMQ_DATA",
    ] {
        for (end, value) in [
            ("SERVICE_HOST", "10.0.0.1"),
            ("SERVICE_PORT", "9092"),
            ("SERVICE_PORT_KAFKA", "9092"),
            ("PORT", "tcp://10.0.0.1:9092"),
            ("PORT_9092_TCP", "tcp://10.0.0.1:9092"),
            ("PORT_9092_TCP_PROTO", "tcp"),
            ("PORT_9092_TCP_PORT", "9092"),
            ("PORT_9092_TCP_ADDR", "10.0.0.1"),
        ] {
            assert_eq!(
                of(&format!("{name}_{end}"), value),
                Owner::Service,
                "{name}_{end}"
            );
        }
    }
}

#[test]
fn what_docker_sets_for_a_link_is_no_key() {
    assert_eq!(of("RAPIDMQ_NAME", "/web/rapidmq"), Owner::Service);
    assert_eq!(of("RAPIDMQ_ENV_PATH", "/bin"), Owner::Service);
    assert_eq!(
        of("RAPIDMQ_PORT_9092_TCP_START", "tcp://1.2.3.4:9092"),
        Owner::Service
    );
}

#[test]
fn every_key_has_a_variable_that_is_its_own() {
    for key in KEYS {
        let owner = of(&variable_of(key), key.default);
        assert!(
            matches!(owner, Owner::Key(found) if found.name == key.name)
                || owner == Owner::Listener(key.name.replace("NAME", "name")),
            "{owner:?}"
        );
    }
    assert_eq!(of("RAPIDMQ_LOG", "debug"), Owner::Else);
    assert_eq!(of("RAPIDMQ_BOOTSTRAP", "a:1"), Owner::Else);
    assert_eq!(of("PATH", "/bin"), Owner::Else);
}

#[test]
fn a_variable_is_misspelt_if_it_is_nearly_a_key_s_and_unknown_if_not() {
    for (variable, meant) in [
        ("RAPIDMQ_DATADIR", "data-dir"),
        ("RAPIDMQ_KAFKA_LISTNE", "kafka-listen"),
        ("RAPIDMQ_TOPIC_NUM_PARTITIONS", "topic.num-partitions"),
        ("RAPIDMQ_CORE", "cores"),
    ] {
        let owner = of(variable, "1");
        assert!(
            matches!(owner, Owner::Misspelt(key) if key.name == meant),
            "{variable}: {owner:?}"
        );
    }
    for variable in [
        "RAPIDMQ_PORT",
        "RAPIDMQ_VERSION",
        "RAPIDMQ_HOME",
        "RAPIDMQ_",
        "RAPIDMQ_PACE",
    ] {
        assert!(
            matches!(of(variable, "9092"), Owner::Unknown(_)),
            "{variable}"
        );
    }
}

#[test]
fn a_name_or_value_that_is_no_text_is_no_trouble() {
    let odd = OsStr::from_bytes(b"RAPIDMQ_\xff\xfe");
    assert!(matches!(owner(odd, odd), Owner::Unknown(_)));
}
