//! The examples of the standards, and every way in which a message can be wrong.

use super::*;

const SALT: &str = "W22ZaJ0SNY7soEsUEjb6gQ==";
const CLIENT_NONCE: &str = "rOprNGfwEbeRWgbNEkqO";
const SERVER_NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";

/// The example of RFC 7677, whose nonces are texts.
fn example() -> (Challenge, Client) {
    let salt = decode(SALT).unwrap();
    let salted = Hash::Sha256.salted(b"pencil", &salt, 4_096);
    let verifier = Verifier::of_salted(Hash::Sha256, &salted, &salt, 4_096);
    let hello = Hello::read(format!("n,,n=user,r={CLIENT_NONCE}").as_bytes()).unwrap();
    let mut challenge = Challenge::new(Hash::Sha256, hello, verifier, b"");
    challenge.nonce = format!("{CLIENT_NONCE}{SERVER_NONCE}");
    challenge.sent = format!("r={},s={SALT},i=4096", challenge.nonce);
    let client = Client {
        hash: Hash::Sha256,
        bare: format!("n=user,r={CLIENT_NONCE}"),
        nonce: CLIENT_NONCE.to_owned(),
    };
    (challenge, client)
}

const PROOF: &str = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
    p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
const ANSWER: &str = "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=";

#[test]
fn the_example_of_the_standard_comes_out_on_both_sides() {
    let (challenge, client) = example();
    let (proof, expected) = client.prove(challenge.message(), b"pencil").unwrap();
    assert_eq!(String::from_utf8(proof).unwrap(), PROOF);
    assert_eq!(String::from_utf8(expected).unwrap(), ANSWER);
    let (answer, user) = challenge.finish(PROOF.as_bytes()).unwrap();
    assert_eq!(
        (answer, user),
        (ANSWER.as_bytes().to_vec(), "user".to_owned())
    );
}

fn login(hash: Hash, user: &str, password: &[u8], right: &[u8]) -> Result<String, ScramError> {
    let client = Client::new(hash, user, b"client");
    let hello = Hello::read(&client.hello())?;
    let verifier = Verifier::of_password(hash, right, b"salt");
    let challenge = Challenge::new(hash, hello, verifier, b"server");
    let (proof, expected) = client.prove(challenge.message(), password)?;
    let (answer, user) = challenge.finish(&proof)?;
    assert_eq!(answer, expected, "the broker proves itself, too");
    Ok(user)
}

#[test]
fn only_the_right_password_opens() {
    for hash in [Hash::Sha256, Hash::Sha512] {
        assert_eq!(
            login(hash, "a=b,c", b"secret", b"secret"),
            Ok("a=b,c".into())
        );
        assert_eq!(
            login(hash, "a", b"secret", b"Secret"),
            Err(ScramError::Refused)
        );
        assert_eq!(login(hash, "a", b"", b"secret"), Err(ScramError::Refused));
        let verifier = Verifier::of_password(hash, b"secret", b"salt");
        assert!(verifier.accepts(hash, b"secret"));
        assert!(!verifier.accepts(hash, b"secret "));
    }
}

#[test]
fn nobody_has_a_challenge_and_no_password() {
    let nobody = |name| Verifier::of_nobody(Hash::Sha512, b"secret", name, Shape::OWN);
    assert_eq!(nobody("a"), nobody("a"), "asking twice tells nothing");
    assert_ne!(nobody("a").salt, nobody("b").salt);
    assert!(!nobody("a").accepts(Hash::Sha512, b""));
    let hello = Hello::read(b"n,,n=a,r=x").unwrap();
    let challenge = Challenge::new(Hash::Sha512, hello, nobody("a"), b"server");
    let client = Client::new(Hash::Sha512, "a", b"");
    let client = Client {
        nonce: "x".into(),
        bare: "n=a,r=x".into(),
        ..client
    };
    let (proof, _) = client.prove(challenge.message(), b"").unwrap();
    assert_eq!(challenge.finish(&proof), Err(ScramError::Refused));
}

#[test]
fn a_nonce_that_only_ends_or_begins_right_is_refused() {
    for wrong in [
        PROOF.replace("r=rOpr", "r=xOpr"),
        PROOF.replace("r=rOprNGfwEbeRWgbNEkqO", "r="),
        PROOF.replace("k0,", "k0x,"),
        PROOF.replace("c=biws", "c=eSws"),
        PROOF.replace("p=d", "p=e"),
        PROOF.replace("AndVQ=", ""),
    ] {
        let (challenge, _) = example();
        assert!(challenge.finish(wrong.as_bytes()).is_err(), "{wrong}");
    }
}

/// Logs in with a proof that is right for a final message with this nonce, so that only the nonce decides.
fn finish_with_nonce(nonce: &str) -> Result<(Vec<u8>, String), ScramError> {
    let (challenge, client) = example();
    let hash = Hash::Sha256;
    let salted = hash.salted(b"pencil", &decode(SALT).unwrap(), 4_096);
    let said = format!("{},{},c=biws,r={nonce}", client.bare, challenge.sent);
    let signature = hash.sign(&challenge.verifier.stored_key, said.as_bytes());
    let key = hash.sign(&salted, b"Client Key");
    let proof: Vec<u8> = key.iter().zip(signature).map(|(a, b)| a ^ b).collect();
    challenge.finish(format!("c=biws,r={nonce},p={}", encode(&proof)).as_bytes())
}

/// Kafka's CVE-2024-56128, whose first fix compared the end only; Redpanda #3015.
#[test]
fn the_nonce_of_the_final_message_is_compared_whole() {
    let whole = format!("{CLIENT_NONCE}{SERVER_NONCE}");
    assert!(finish_with_nonce(&whole).is_ok());
    let other = format!("{}{whole}", "x".repeat(CLIENT_NONCE.len()));
    for wrong in [
        "",
        "foo",
        CLIENT_NONCE,
        SERVER_NONCE,
        &other,
        &format!("{whole}x"),
    ] {
        assert_eq!(
            finish_with_nonce(wrong),
            Err(ScramError::Refused),
            "{wrong}"
        );
    }
}

/// kcat #462, librdkafka #4895.
#[test]
fn old_librdkafka_may_send_its_own_nonce_twice() {
    let nonce = |times| format!("{}{SERVER_NONCE}", CLIENT_NONCE.repeat(times));
    assert!(finish_with_nonce(&nonce(2)).is_ok());
    assert!(finish_with_nonce(&nonce(3)).is_err());
}

/// Its arithmetic is SHA-1, which Kafka does not offer. Its messages have the same grammar.
#[test]
fn the_first_message_of_rfc_5802_is_read() {
    let hello = Hello::read(b"n,,n=user,r=fyko+d2lbbFgONRv9qkxdawL").unwrap();
    assert_eq!(
        (&*hello.user, &*hello.nonce),
        ("user", "fyko+d2lbbFgONRv9qkxdawL")
    );
    assert_eq!(encode(hello.binding.as_bytes()), "biws");
}

#[test]
fn malformed_messages_are_refused_and_not_guessed_at() {
    for message in [
        "",
        "n",
        "n,",
        "n,,",
        "p=tls-unique,,n=a,r=x",
        "n,a=other,n=a,r=x",
        "n,,r=x,n=a",
        "n,,n=,r=x",
        "n,,n=a,r=",
        "n,,n=a=4A,r=x",
        "n,,n=a=2,r=x",
        "n,,m=ext,n=a,r=x",
    ] {
        assert_eq!(
            Hello::read(message.as_bytes()),
            Err(ScramError::Malformed),
            "{message}"
        );
    }
    assert!(Hello::read(&[0xff]).is_err());
    assert!(Hello::read(&[b'n'; MESSAGE_BYTES_MAX + 1]).is_err());
    assert_eq!(
        Hello::read(b"n,a=a,n=a,r=x").unwrap().user,
        "a",
        "to act as oneself is nothing"
    );
    let client = Client::new(Hash::Sha256, "a", b"client");
    let nonce = &client.nonce;
    for challenge in [
        "r=other,s=c2FsdA==,i=4096".to_owned(),
        format!("r={nonce},s=c2FsdA==,i=4096"),
        format!("r={nonce}x,s=c2FsdA==,i=1"),
        format!("r={nonce}x,s=!,i=4096"),
    ] {
        assert!(
            client.prove(challenge.as_bytes(), b"").is_err(),
            "{challenge}"
        );
    }
}

#[test]
fn a_verifier_does_not_show_its_keys() {
    let verifier = Verifier::of_password(Hash::Sha256, b"secret", b"salt");
    assert_eq!(format!("{verifier:?}"), "Verifier { iterations: 8192, .. }");
}
