//! Channels in memory: who is accepted, and what arrives.

use std::sync::Arc;

use bytes::Bytes;
use model::ids::{BrokerId, ShardId};
use rustls::crypto::aws_lc_rs::{default_provider, kx_group};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, PeerIncompatible};

use super::credentials::Trust;
use super::*;

fn name(broker: u8) -> Name {
    Name {
        cluster: "ours".to_owned(),
        broker: BrokerId::new(broker.into()),
        disk: [broker; 16],
    }
}

fn issue(authority: &Authority, name: &Name) -> Credentials {
    let key = Key::generate().unwrap();
    let certificate = &authority.sign(name, &key.public()).unwrap();
    Credentials::new(
        Chain {
            authority: authority.certificate(),
            certificate,
        },
        &key,
    )
    .unwrap()
}

fn cluster() -> (Authority, Credentials, Credentials) {
    let authority = Authority::generate().unwrap();
    let (one, two) = (issue(&authority, &name(1)), issue(&authority, &name(2)));
    (authority, one, two)
}

/// A valid hello from broker 1 to broker 2.
fn hello() -> Hello {
    let route = Route {
        from: BrokerId::new(1),
        to: BrokerId::new(2),
        lane: Lane::Control,
    };
    Hello {
        versions: VERSIONS,
        cluster: "ours".to_owned(),
        route: Some(route),
    }
}

fn output(channel: &mut Channel) -> Vec<u8> {
    let mut wire = Vec::new();
    while channel.has_output() {
        channel.transmit(&mut wire).unwrap();
    }
    wire
}

/// Runs the handshake up to the acceptor's verdict on the hello.
fn call(dialer: &mut Channel, own: &Credentials) -> Result<(Channel, Caller), PeerError> {
    let mut acceptor = Channel::accept(own)?;
    while dialer.has_output() {
        acceptor.receive(&output(dialer))?;
        dialer.receive(&output(&mut acceptor))?;
    }
    let caller = acceptor.poll_hello(own.name())?.unwrap();
    Ok((acceptor, caller))
}

fn refusal(config: Arc<ClientConfig>, hello: &Hello, own: &Credentials) -> PeerError {
    call(&mut Channel::greet(config, hello).unwrap(), own).unwrap_err()
}

fn open() -> (Channel, Channel) {
    let (_, one, two) = cluster();
    let lane = Lane::Data {
        from: ShardId::new(3),
        to: ShardId::new(4),
    };
    let mut dialer = Channel::dial(&one, BrokerId::new(2), lane).unwrap();
    let (mut acceptor, caller) = call(&mut dialer, &two).unwrap();
    assert_eq!(caller, Caller::Member(name(1), lane));
    acceptor.welcome();
    dialer.receive(&output(&mut acceptor)).unwrap();
    assert_eq!(dialer.poll_welcome(), Ok(Some(name(2))));
    (dialer, acceptor)
}

#[test]
fn two_releases_use_their_newest_common_version_or_say_which_is_too_old() {
    let (_, one, two) = cluster();
    let agree = |dialer, acceptor| {
        let dialer = one.clone().with_versions(dialer);
        let mut dialer = Channel::dial(&dialer, BrokerId::new(2), Lane::Control)?;
        let (mut acceptor, _) = call(&mut dialer, &two.clone().with_versions(acceptor))?;
        acceptor.welcome();
        dialer.receive(&output(&mut acceptor))?;
        dialer.poll_welcome()?;
        Ok::<_, PeerError>([dialer.version(), acceptor.version()])
    };
    assert_eq!(agree(1..=1, 1..=2), Ok([1, 1]));
    assert_eq!(agree(1..=2, 1..=1), Ok([1, 1]));
    assert_eq!(agree(1..=3, 2..=4), Ok([3, 3]));
    assert!(
        agree(1..=1, 2..=3)
            .unwrap_err()
            .to_string()
            .contains("too old")
    );
}

#[test]
fn frames_arrive_whole_however_the_stream_is_cut() {
    let (mut dialer, mut acceptor) = open();
    let pattern: Bytes = (0..251).cycle().take(600_000).collect();
    let frames = [0, 1, 16_380, 0, 600_000, 5].map(|bytes| pattern.slice(..bytes));
    for piece in [97, 4_096, usize::MAX] {
        for frame in &frames {
            dialer.send(vec![
                frame.slice(..frame.len() / 2),
                frame.slice(frame.len() / 2..),
            ]);
        }
        output(&mut dialer)
            .chunks(piece)
            .for_each(|bytes| acceptor.receive(bytes).unwrap());
        assert!(std::iter::from_fn(|| acceptor.poll_frame()).eq(frames.clone()));
    }
}

#[test]
fn small_frames_share_one_record() {
    let (mut dialer, _) = open();
    (0..100).for_each(|_| dialer.send(vec!["abc".into(), "def".into()]));
    assert_eq!(output(&mut dialer).len(), 100 * (4 + 6) + 22);
}

#[test]
fn a_changed_bit_ends_the_link() {
    let (mut dialer, mut acceptor) = open();
    dialer.send(vec!["record".into()]);
    let mut wire = output(&mut dialer);
    wire[10] ^= 1;
    assert_eq!(
        acceptor.receive(&wire),
        Err(rustls::Error::DecryptError.into())
    );
    assert_eq!(acceptor.poll_frame(), None);
}

#[test]
fn a_hello_must_agree_with_the_certificate_and_the_acceptor() {
    let (authority, one, two) = cluster();
    let check = |hello| refusal(Arc::clone(&one.client), &hello, &two);
    assert_eq!(
        check(Hello {
            route: None,
            ..hello()
        }),
        PeerError::Unproven
    );
    assert_eq!(
        check(Hello {
            cluster: "theirs".to_owned(),
            ..hello()
        }),
        PeerError::OtherCluster
    );
    assert_eq!(
        check(Hello {
            versions: 7..=9,
            ..hello()
        }),
        PeerError::Versions {
            theirs: 7..=9,
            own: VERSIONS
        }
    );
    let three = issue(&authority, &name(3));
    assert!(matches!(
        refusal(one.client, &hello(), &three),
        PeerError::OtherBroker { .. }
    ));
    assert_eq!(refusal(three.client, &hello(), &two), PeerError::Unproven);
}

#[test]
fn a_newer_release_may_offer_more_versions_and_fields() {
    let newer = Hello {
        versions: 1..=9,
        ..hello()
    };
    let frame = [&newer.encode()[..], b"more"].concat();
    assert_eq!(
        Hello::decode(&frame).unwrap().common_version(VERSIONS),
        Some(1)
    );
}

#[test]
fn the_hello_has_the_documented_layout() {
    let frame = b"RMQP\0\x01\0\x01\0\x04ours\x01\0\0\0\x01\0\0\0\x02";
    assert_eq!(hello().encode(), &frame[..]);
    assert!((0..frame.len()).all(|cut| Hello::decode(&frame[..cut]).is_none()));
}

#[test]
fn a_dialer_does_not_believe_the_welcome_of_another_broker() {
    let (authority, one, _) = cluster();
    let mut dialer = Channel::greet(one.client, &hello()).unwrap();
    let mut liar = Channel::accept(&issue(&authority, &name(3))).unwrap();
    liar.send(vec![Answer::Welcome(1).encode()]);
    while dialer.has_output() {
        liar.receive(&output(&mut dialer)).unwrap();
        dialer.receive(&output(&mut liar)).unwrap();
    }
    assert!(matches!(
        dialer.poll_welcome(),
        Err(PeerError::OtherBroker { .. })
    ));
}

#[test]
fn forged_foreign_and_stolen_certificates_are_refused() {
    let (ours, _, two) = cluster();
    let (theirs, key) = (Authority::generate().unwrap(), Key::generate().unwrap());
    let check = |leaf: Vec<u8>, issuer: &Authority| {
        let der = PrivatePkcs8KeyDer::from(key.der().to_vec()).into();
        let signer = default_provider()
            .key_provider
            .load_private_key(der)
            .unwrap();
        let shown = CertifiedKey::new(
            vec![leaf.into(), issuer.certificate().to_vec().into()],
            signer,
        );
        let config = Trust::new("ours", two.fingerprint()).client().unwrap();
        let config = config.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(shown)));
        refusal(Arc::new(config), &hello(), &two)
    };
    let bad_signature = PeerError::Tls(CertificateError::BadSignature.into());
    let forged = theirs.sign(&name(1), &key.public()).unwrap();
    assert_eq!(check(forged.clone(), &theirs), PeerError::OtherCluster);
    assert_eq!(check(forged, &ours), bad_signature);
    let foreign = Name {
        cluster: "theirs".to_owned(),
        ..name(1)
    };
    assert_eq!(
        check(ours.sign(&foreign, &key.public()).unwrap(), &ours),
        PeerError::OtherCluster
    );
    let stolen = ours
        .sign(&name(1), &Key::generate().unwrap().public())
        .unwrap();
    assert_eq!(check(stolen, &ours), bad_signature);
}

#[test]
fn a_classical_key_exchange_is_refused() {
    let (_, _, two) = cluster();
    let mut provider = default_provider();
    provider.kx_groups = vec![kx_group::X25519];
    let config = ClientConfig::builder_with_provider(Arc::new(provider));
    let config = config.with_safe_default_protocol_versions().unwrap();
    let config = config
        .with_root_certificates(rustls::RootCertStore::empty())
        .with_no_client_auth();
    let expected = PeerError::Tls(PeerIncompatible::NoKxGroupsInCommon.into());
    assert_eq!(refusal(Arc::new(config), &hello(), &two), expected);
}

#[test]
fn a_caller_without_a_certificate_can_only_join_with_small_frames() {
    let (_, _, two) = cluster();
    let config = Trust::new("ours", two.fingerprint()).client().unwrap();
    assert_eq!(
        refusal(Arc::new(config.with_no_client_auth()), &hello(), &two),
        PeerError::Unproven
    );
    let mut joiner = Channel::join("ours", two.fingerprint()).unwrap();
    let (mut acceptor, caller) = call(&mut joiner, &two).unwrap();
    assert_eq!(caller, Caller::Joiner);
    joiner.send(vec![vec![0; JOIN_BYTES_MAX + 1].into()]);
    assert!(matches!(
        acceptor.receive(&output(&mut joiner)),
        Err(PeerError::TooLarge { .. })
    ));
}

#[test]
fn a_fingerprint_is_a_sha_256() {
    assert_eq!(fingerprint(b"abc")[..4], [0xba, 0x78, 0x16, 0xbf]);
}

#[test]
fn a_stored_authority_signs_again_and_only_with_its_own_key() {
    let (authority, _, two) = cluster();
    let key = Key::from_der(authority.key().der()).unwrap();
    let restored = Authority::from_der(authority.certificate(), key).unwrap();
    let mut dialer = Channel::greet(issue(&restored, &name(1)).client, &hello()).unwrap();
    assert!(call(&mut dialer, &two).is_ok());
    assert!(Authority::from_der(authority.certificate(), Key::generate().unwrap()).is_err());
    assert!(Key::from_der(b"no key").is_err());
}
