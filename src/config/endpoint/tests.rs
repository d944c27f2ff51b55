//! Tests of address syntax against Kafka's behaviour.

use super::Endpoint;

fn check(text: &str, host: &str, port: impl Into<Option<u16>>) {
    let endpoint = Endpoint::parse(text).unwrap_or_else(|why| panic!("{text}: {why}"));
    assert_eq!(
        (endpoint.host.as_str(), endpoint.port),
        (host, port.into()),
        "{text}"
    );
}

#[test]
fn host_and_port_are_taken_apart_as_kafka_does() {
    check("broker_1.example:9092", "broker_1.example", 9092);
    check("PLAINTEXT://broker:9092", "broker", 9092);
    check("plaintext://10.0.0.1:9092", "10.0.0.1", 9092);
    check("[::1]:9092", "::1", 9092);
    check("PLAINTEXT://::1:9092", "::1", 9092);
    check("[fe80::1%eth0]:9092", "fe80::1%eth0", 9092);
    check("PLAINTEXT://:9092", "", 9092);
}

#[test]
fn host_and_port_may_be_left_out() {
    check("broker", "broker", None);
    check("[2001:db8::1]", "2001:db8::1", None);
    check(":9092", "", 9092);
    check("", "", None);
}

#[test]
fn what_is_no_address_is_refused_with_the_reason() {
    for (text, why) in [
        ("SSL://broker:9092", "SSL:// has no effect"),
        (
            "PLAINTEXT://a:9092,PLAINTEXT://b:9092",
            "one Kafka listener",
        ),
        ("broker:kafka", "`kafka` is not a port"),
        ("broker:99999", "`99999` is not a port"),
        ("broker:", "`` is not a port"),
        ("my broker:9092", "`my broker` is not a host"),
        ("http:/broker:9092", "`http:/broker` is not a host"),
        ("2001:db8::1", "`2001:db8:` is not a host"),
        ("[broker]:9092", "`[broker]` is not a host"),
    ] {
        let refused = Endpoint::parse(text).expect_err(text);
        assert!(refused.contains(why), "{text}: {refused}");
        assert!(!refused.contains("PLAINTEXT://a"), "{text}: {refused}");
    }
}

#[test]
fn an_address_that_means_nothing_to_a_client_is_not_reachable() {
    for text in [
        "0.0.0.0:9092",
        "[::]:9092",
        "[::ffff:0.0.0.0]:9092",
        ":9092",
        "[fe80::1%eth0]:9092",
        "[fe80::1]:9092",
        "224.0.0.1:9092",
        "255.255.255.255:9092",
    ] {
        assert!(
            Endpoint::parse(text).unwrap().check_reachable().is_err(),
            "{text}"
        );
    }
    for text in [
        "10.0.0.1:9092",
        "[::1]:9092",
        "no.such.name:9092",
        "127.0.0.1:9092",
    ] {
        assert_eq!(
            Endpoint::parse(text).unwrap().check_reachable(),
            Ok(()),
            "{text}"
        );
    }
}

#[test]
fn an_address_of_this_machine_only_is_known_as_such() {
    for text in [
        "localhost:1",
        "127.0.0.9:1",
        "[::1]:1",
        "a.localhost:1",
        "[::ffff:127.0.0.1]:1",
    ] {
        assert!(Endpoint::parse(text).unwrap().is_local(), "{text}");
    }
    for text in ["10.0.0.1:1", "localhost.example:1", "[2001:db8::1]:1"] {
        assert!(!Endpoint::parse(text).unwrap().is_local(), "{text}");
    }
}

#[test]
fn an_ipv6_address_gets_its_brackets_back_before_a_port() {
    for text in ["[::1]:9092", "broker:9092", "10.0.0.1:0", "[::1]"] {
        assert_eq!(Endpoint::parse(text).unwrap().to_string(), text);
    }
}
