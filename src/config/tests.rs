//! Precedence, suggestions, ranges, and the generated page.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;

use super::{KEYS, Origin, Settings, markdown};

fn fails(set: impl FnOnce(&mut Settings) -> Result<(), crate::failure::Failure>) -> String {
    let mut settings = Settings::defaults();
    set(&mut settings).expect_err("refused").to_string()
}

#[test]
fn flags_win_over_environment_over_file_over_defaults() {
    let mut settings = Settings::defaults();
    assert_eq!(settings.number("topic.num-partitions"), 1);
    settings
        .read_text("[topic]\nnum-partitions = 2\n", "file")
        .expect("file");
    assert_eq!(settings.number("topic.num-partitions"), 2);
    settings
        .read_environment(variable("RAPIDMQ_TOPIC__NUM_PARTITIONS", b"3"))
        .expect("environment");
    assert_eq!(settings.number("topic.num-partitions"), 3);
    settings
        .set("topic.num-partitions", "4".to_owned(), Origin::Flag)
        .expect("flag");
    assert_eq!(settings.number("topic.num-partitions"), 4);
}

fn variable(name: &str, value: &[u8]) -> impl Iterator<Item = (OsString, OsString)> {
    std::iter::once((name.into(), OsStr::from_bytes(value).to_owned()))
}

#[test]
fn variables_of_others_are_ignored_with_a_remark_that_names_them() {
    for (name, value, remark) in [
        ("RAPIDMQ_PORT", "tcp://10.0.0.1:9092", "Kubernetes"),
        ("RAPIDMQ_PORT", "9092", "the nearest is RAPIDMQ_"),
        ("RAPIDMQ_DATA", "/data", "the nearest is RAPIDMQ_DATA_DIR;"),
    ] {
        let mut settings = Settings::defaults();
        let read = settings.read_environment(variable(name, value.as_bytes()));
        assert_eq!(read, Ok(()));
        let [said] = settings.remarks() else {
            panic!("{:?}", settings.remarks());
        };
        assert!(said.contains(remark) && said.contains(name), "{said}");
    }
}

#[test]
fn a_misspelt_variable_is_refused_like_a_misspelt_key() {
    let text = fails(|settings| settings.read_environment(variable("RAPIDMQ_DATADIR", b"/data")));
    assert!(text.contains("did you mean RAPIDMQ_DATA_DIR?"), "{text}");
}

#[test]
fn a_value_that_is_no_text_is_refused_if_it_is_for_us_and_no_trouble_if_not() {
    let text = fails(|settings| settings.read_environment(variable("RAPIDMQ_RACK", b"\xff")));
    assert!(text.contains("RAPIDMQ_RACK is not UTF-8"), "{text}");
    let mut settings = Settings::defaults();
    let read = settings.read_environment(variable("PATH", b"\xff"));
    assert_eq!((read, settings.remarks()), (Ok(()), [].as_slice()));
}

#[test]
fn clients_are_only_told_addresses_that_mean_something_to_them() {
    for (value, why) in [
        ("0.0.0.0:9092", "every address of a machine"),
        ("SSL://broker:9093", "--tls and --login"),
    ] {
        let text = fails(|settings| settings.set("kafka-advertise", value.into(), Origin::Flag));
        assert!(text.contains(why), "{text}");
        assert!(
            text.contains("for example kafka-advertise = broker"),
            "{text}"
        );
    }
}

#[test]
fn an_unknown_key_is_refused_with_the_nearest_name() {
    let text = fails(|settings| settings.read_text("[topic]\nnum-partition = 2\n", "file"));
    assert!(
        text.contains("did you mean `topic.num-partitions`?"),
        "{text}"
    );
}

#[test]
fn a_value_outside_its_range_says_the_range() {
    let text = fails(|settings| settings.set("cores", "9999".to_owned(), Origin::Flag));
    assert!(text.contains("from 0 to 512"), "{text}");
}

#[test]
fn sizes_and_durations_have_units() {
    let mut settings = Settings::defaults();
    settings
        .set("storage.journal-size", "8MiB".to_owned(), Origin::Flag)
        .expect("size");
    assert_eq!(settings.number("storage.journal-size"), 8 << 20);
    settings
        .set("group.session-timeout-max", "1h".to_owned(), Origin::Flag)
        .expect("duration");
    assert_eq!(settings.number("group.session-timeout-max"), 3_600_000);
}

#[test]
fn a_size_that_follows_from_the_machine_is_auto_or_a_size() {
    let mut settings = Settings::defaults();
    assert_eq!(settings.text("storage.tail-memory"), "auto");
    let text = fails(|settings| settings.set("storage.tail-memory", "all".into(), Origin::Flag));
    assert!(text.contains("`auto`, or a size"), "{text}");
    settings
        .set("storage.tail-memory", "32MiB".to_owned(), Origin::Flag)
        .expect("size");
    assert_eq!(settings.number("storage.tail-memory"), 32 << 20);
}

#[test]
fn every_default_is_a_valid_value_and_every_name_is_unique() {
    for (index, key) in KEYS.iter().enumerate() {
        // The keys of named listeners have no value until they are set.
        if !key.name.starts_with("listener.") {
            assert_eq!(key.kind.check(key.default), Ok(()), "{}", key.name);
        }
        assert!(
            KEYS.iter()
                .skip(index + 1)
                .all(|other| other.name != key.name),
            "{}",
            key.name
        );
    }
}

#[test]
fn only_chosen_values_are_shown_as_static_broker_configs() {
    let mut settings = Settings::defaults();
    settings
        .set("topic.num-partitions", "4".to_owned(), Origin::File)
        .expect("set");
    settings
        .set("topic.replication-factor", "auto".to_owned(), Origin::File)
        .expect("set");
    assert_eq!(
        settings.kafka_values(),
        [("num.partitions".to_owned(), "4".to_owned())]
    );
}

#[test]
fn the_configuration_page_is_the_table() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/configuration.md");
    let page = std::fs::read_to_string(path).unwrap_or_default();
    assert_eq!(
        page,
        markdown(),
        "run: rapidmq config reference > docs/configuration.md"
    );
}

#[test]
fn kafka_names_set_the_same_keys_in_their_own_units() {
    let mut settings = Settings::defaults();
    let text = "ssl.principal.mapping.rules = 'san:dns'\noffsets.retention.minutes = 60000\n";
    settings.read_text(text, "file").unwrap();
    assert_eq!(settings.text("tls.principal-rules"), "san:dns");
    assert_eq!(settings.number("group.offsets-retention"), 60_000 * 60_000);
}

#[test]
fn the_environment_names_listeners() {
    let mut settings = Settings::defaults();
    settings
        .read_environment(variable("RAPIDMQ_LISTENER__MY_APPS__TLS", b"true"))
        .unwrap();
    assert!(settings.is_on("listener.my-apps.tls"));
}

#[test]
fn durations_are_shown_to_kafkas_tools_in_the_unit_of_the_name() {
    let settings =
        Settings::salvage("[group]\nsession-timeout-max = '1h'\noffsets-retention = '90d'\n");
    let values: Vec<_> = settings
        .kafka_values()
        .into_iter()
        .map(|(_, value)| value)
        .collect();
    assert_eq!(values, ["3600000", "129600"]);
}

#[test]
fn the_files_name_for_the_login_switch_works_as_a_variable() {
    let mut settings = Settings::defaults();
    settings
        .read_environment(variable("RAPIDMQ_LOGIN__ENABLED", b"true"))
        .unwrap();
    assert!(settings.is_on("login"));
}
