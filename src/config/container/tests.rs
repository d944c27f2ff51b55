//! Tests of the image's defaults.

use super::*;

fn check(pairs: &[(&str, &str)], key: &str, expected: (&str, Origin)) {
    let mut settings = Settings::defaults();
    for (name, value) in pairs {
        settings
            .set(name, (*value).to_owned(), Origin::File)
            .unwrap();
    }
    assert_eq!((settings.text(key), settings.origin(key)), expected);
}

#[test]
fn the_values_of_the_image_are_only_defaults() {
    for (key, value) in DEFAULTS {
        check(&[(KEY, "true")], key, (value, Origin::Default));
    }
}

#[test]
fn a_chosen_value_wins_in_either_order() {
    let (image, chosen) = ((KEY, "true"), ("data-dir", "/data"));
    check(&[image, chosen], "data-dir", ("/data", Origin::File));
    check(&[chosen, image], "data-dir", ("/data", Origin::File));
}

#[test]
fn turning_the_key_off_restores_the_usual_defaults() {
    let pairs = [(KEY, "true"), (KEY, "false")];
    check(&pairs, "kafka-listen", ("127.0.0.1:9092", Origin::Default));
}
