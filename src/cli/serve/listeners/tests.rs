//! Tests of accepted and refused listener settings.

use super::*;

/// The listeners of `KEY=VALUE` pairs in words, or the error.
fn check(pairs: &str, expected: &str) {
    let mut settings = Settings::defaults();
    let mut each = pairs
        .split_whitespace()
        .filter_map(|pair| pair.split_once('='));
    let set = each.try_for_each(|(key, value)| settings.set(key, value.to_owned(), Origin::Flag));
    let found = match set.and_then(|()| config(&settings)) {
        Ok(all) => {
            let all = all
                .iter()
                .map(|one| format!("{} {} {:?}", one.name, one.has_tls, one.login));
            format!("[{}]", all.collect::<Vec<_>>().join(", "))
        }
        Err(failure) => failure.to_string(),
    };
    assert!(found.contains(expected), "{pairs}: {found}");
}

#[test]
fn an_address_beyond_loopback_needs_tls_and_a_login() {
    for address in [
        "0.0.0.0:1",
        "[::]:1",
        ":1",
        "10.1.2.3:1",
        "[::ffff:10.1.2.3]:1",
    ] {
        for (more, expected) in [
            ("", "then add `--tls certs --login`"),
            ("http-insecure=true", "has no TLS and no login"),
            ("login=true", "then add `--tls certs`"),
            ("tls.certificate=c", "fix: add `--login`"),
            ("tls.certificate=c login=true", "[kafka true Sasl]"),
            (
                "tls.certificate=c tls.client-authority=a",
                "[kafka true Certificate]",
            ),
            ("insecure=true", "[kafka false None]"),
        ] {
            check(&format!("kafka-listen={address} {more}"), expected);
        }
    }
    check("kafka-listen=[::ffff:127.0.0.2]:1", "[kafka false None]");
}

#[test]
fn a_named_listener_inherits_the_protection_that_it_does_not_set() {
    let secured =
        "ssl.keystore.location=c ssl.truststore.location=a login=true listener.b.address=:1";
    for (more, expected) in [
        ("", "[b true Both]"),
        (
            "kafka-listen=:2 listener.b.login=sasl",
            "[kafka true Both, b true Sasl]",
        ),
        ("listener.b.login=none", "add `--set listener.b.login=sasl`"),
        ("listener.b.tls=false", "add `--set listener.b.tls=true`"),
        (
            "listener.b.tls=false listener.b.login=both",
            "cannot verify client",
        ),
    ] {
        check(&format!("{secured} {more}"), expected);
    }
}

#[test]
fn incomplete_and_surplus_listeners_are_refused() {
    check("listener.a.tls=false", "`a` has no address");
    check(
        "listener.a.address=:1 listener.a.tls=true",
        "needs a certificate",
    );
    check(
        "listener.a.adress=:1",
        "did you mean `listener.NAME.address`",
    );
    check("listener.NAME.address=:1", "lower-case");
    check("listeners=SSL://:1", "listener.NAME.address");
    let many: Vec<_> = (0..9)
        .map(|n| format!("listener.l{n}.address=[::1]:0"))
        .collect();
    check(&many[..8].join(" "), "l7 false None]");
    check(&many.join(" "), "at most 8");
}
