//! Rules against real certificates.

use rcgen::DnType::{CommonName as CN, OrganizationName as O, OrganizationalUnitName as OU};
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair, SanType};

use super::*;

/// The user of a certificate whose subject has these attributes, in the order in which they are written.
fn user(rules: &str, subject: &[(DnType, &str)]) -> Option<String> {
    let names = ["a.other.example", "b.apps.example"].map(str::to_owned);
    let mut params = CertificateParams::new(names).unwrap();
    let uri = "spiffe://shop/billing".try_into().unwrap();
    params.subject_alt_names.push(SanType::URI(uri));
    params.distinguished_name = DistinguishedName::new();
    for (kind, value) in subject.iter().rev() {
        params.distinguished_name.push(kind.clone(), *value);
    }
    let made = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
    Rules::parse(rules)
        .unwrap()
        .user(&Certificate::parse(made.der()).unwrap())
}

#[test]
fn the_first_rule_that_matches_the_whole_name_decides() {
    for (rules, expected) in [
        ("DEFAULT", Some("CN=Anna,OU=ops,O=shop")),
        (
            "RULE:^CN=(.*?),OU=(.*?),.*$/$1_at_$2/L, DEFAULT",
            Some("anna_at_ops"),
        ),
        ("RULE:CN=x/y/ ,\n RULE:CN=([^,]+),.*/$1/U", Some("ANNA")),
        (r"RULE:.*/a\/\$1/", Some("a/$1")),
        ("RULE:CN=Anna/x/,RULE:O=shop/x/,RULE:CN=Anna|none/x/", None),
        ("RULE:.*//,DEFAULT", None),
        ("RULE:.*/ANONYMOUS/", None),
        ("san:dns", Some("a.other.example")),
        (r"san:dns:(\w+)\.apps\.example/$1/", Some("b")),
        ("san:uri,DEFAULT", Some("spiffe://shop/billing")),
        (r"san:uri:spiffe:\/\/shop\/(.+)/$1/", Some("billing")),
    ] {
        let found = user(rules, &[(CN, "Anna"), (OU, "ops"), (O, "shop")]);
        assert_eq!(found.as_deref(), expected, "{rules}");
    }
}

#[test]
fn a_subject_is_written_as_java_writes_it() {
    let mail = DnType::from_oid(&[1, 2, 840, 113_549, 1, 9, 1]);
    let subject = [(mail, "a@b"), (CN, " #é=1+2 "), (O, "Acme, Inc")];
    let written = r"1.2.840.113549.1.9.1=#0c03614062,CN=\ \#é\=1\+2\ ,O=Acme\, Inc";
    assert_eq!(user("DEFAULT", &subject).unwrap(), written);
}

#[test]
fn nats_ghsa_3f24_pcvm_5jqc_one_subject_does_not_pass_as_another() {
    let rules = "RULE:CN=admin,OU=ops/admin/, RULE:CN=(admin).?,OU.{1,2}ops/$1/";
    assert_eq!(user(rules, &[(CN, "admin"), (OU, "ops")]).unwrap(), "admin");
    for forged in [
        &[(CN, "admin,OU=ops")][..],
        &[(OU, "ops"), (CN, "admin")],
        &[(CN, "admin")],
        &[(CN, "admin"), (OU, "ops"), (O, "other")],
        &[(CN, "admin\0"), (OU, "ops")],
        &[(CN, "admin"), (OU, "ops\n")],
        &[],
    ] {
        assert_eq!(user(rules, forged), None, "{forged:?}");
    }
}

#[test]
fn a_comma_inside_a_value_is_part_of_the_value() {
    let subject = [(CN, "Doe, Jo"), (O, "Acme, Inc")];
    for rules in [
        r"RULE:CN=([^,]+),O=Acme\\, Inc/$1/",
        r"RULE:CN=((?:[^\\,]|\\.)+),.*/$1/",
    ] {
        assert_eq!(user(rules, &subject).unwrap(), r"Doe\, Jo");
    }
}

#[test]
fn a_malformed_rule_is_named_by_its_number() {
    for (rules, said) in [
        ("", "rule 1: a rule is"),
        (
            "DEFAULT,RULE:a/b",
            "rule 2: the pattern and the replacement",
        ),
        ("RULE:a)|(b/x/", "the pattern is invalid"),
        ("RULE:(a)/$2/", "`$2` is not"),
        ("RULE:a/b/X", "a comma is expected"),
        (&["DEFAULT"; 65].join(","), "at most 64"),
    ] {
        let error = Rules::parse(rules).unwrap_err().to_string();
        assert!(error.contains(said), "{error}");
    }
}
