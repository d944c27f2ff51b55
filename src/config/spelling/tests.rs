//! Suggestions for keys and values, as the user reads them.

use crate::config::{Origin, Settings};

fn refusal(key: &str, value: &str) -> String {
    let set = Settings::defaults().set(key, value.to_owned(), Origin::Flag);
    set.expect_err(value).to_string()
}

#[test]
fn a_bad_value_is_refused_with_key_reason_and_a_spelling_that_is_accepted() {
    for (key, value, meant) in [
        ("topic.durability", "dsik", "disk"),
        ("topic.durability", "mem", "memory"),
        ("topic.durability", "\"disk\" ", "disk"),
        ("listener.apps.login", "SASL", "sasl"),
        ("tls.min-version", "TLSv1.3", "1.3"),
        ("login", "yes", "true"),
        ("login", "Flase", "false"),
        ("storage.cache-memory", "64MB", "64MiB"),
        ("storage.cache-memory", "512m", "512MiB"),
        ("storage.cache-memory", "1.5 Gi", "1536MiB"),
        ("storage.cache-memory", "1.048576e+07", "10MiB"),
        ("storage.tail-memory", "Auto", "auto"),
        ("storage.stall-fence", "2min", "2m"),
        ("storage.stall-fence", "2d", "1h"),
        ("cores", "9999", "512"),
        ("kafka-listen", "9093", "127.0.0.1:9093"),
        ("kafka-listen", "0.0.0.0", "0.0.0.0:9092"),
        ("http-listen", "localhost", "localhost:9494"),
        ("http-listen", "http://localhost:80/", "localhost:80"),
        ("http-listen", "false", "off"),
    ] {
        let text = refusal(key, value);
        assert!(text.contains(key) && text.contains("why: "), "{text}");
        assert!(text.contains(&format!("did you mean `{meant}`?")), "{text}");
        Settings::defaults()
            .set(key, meant.to_owned(), Origin::Flag)
            .unwrap();
    }
}

#[test]
fn a_value_that_resembles_nothing_gets_an_example_and_no_guess() {
    for (key, value) in [
        ("topic.durability", "banana"),
        ("topic.num-partitions", "3s"),
        ("storage.stall-fence", "1MiB"),
        ("group.offsets-retention", "-1"),
    ] {
        let text = refusal(key, value);
        assert!(text.contains("fix: for example"), "{text}");
    }
}

#[test]
fn a_key_is_recognised_in_the_wrong_table_case_or_dialect() {
    for (key, meant) in [
        ("topic.data-dir", "data-dir"),
        ("durability", "topic.durability"),
        ("KAFKA_LISTEN", "kafka-listen"),
        ("auto.create.topic.enable", "auto.create.topics.enable"),
    ] {
        let text = refusal(key, "1");
        assert!(text.contains(&format!("did you mean `{meant}`?")), "{text}");
    }
}

#[test]
fn an_array_is_refused_and_not_taken_for_text() {
    for (file, meant) in [
        ("http.hosts = ['a', 'b']", "\"a,b\""),
        ("super-users = ['User:a', 'User:b']", "\"User:a;User:b\""),
    ] {
        let text = Settings::defaults()
            .read_text(file, "x.toml")
            .unwrap_err()
            .to_string();
        assert!(text.contains(meant) && text.contains("x.toml"), "{text}");
    }
}
