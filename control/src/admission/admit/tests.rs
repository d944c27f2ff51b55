//! Tests of who may join.
//!
//! Owns: forged requests.
//! Never: opens a socket.
//! Invariants: none.
//! Source: ADR-0038.

use api::Secret;
use broker::metadata::membership::{JoinRefusal, MembershipCommand};
use broker::metadata::{Image, MetadataCommand, PartitionState, StateMachine};
use cluster::joining::{JoinRequest, Protection, Rejection, Token};
use model::ids::{BrokerId, MetaIndex};
use model::time::Timestamp;

use super::{authenticate, digest, disk_id, explain, is_last_copy};

const NOW: Timestamp = Timestamp::from_millis(1_000);
const CERTIFICATE: &[u8] = b"the certificate of the authority";
const CLAIM: [u8; 16] = [3; 16];

fn secret() -> Secret {
    Secret::new([9; Token::SECRET_BYTES])
}

fn apply(image: &Image, command: MembershipCommand) -> Image {
    let index = MetaIndex::new(image.index().get() + 1);
    StateMachine::apply(
        image,
        index,
        &MetadataCommand::Membership(Box::new(command)),
    )
    .0
}

fn invited() -> Image {
    let (broker, disk) = (BrokerId::new(1), [1; 16]);
    let founded = apply(&Image::default(), MembershipCommand::Found { broker, disk });
    let (id, secret) = digest(CERTIFICATE, &secret());
    let (now, expires) = (NOW, NOW.plus_millis(1));
    apply(
        &founded,
        MembershipCommand::Invite {
            id,
            secret,
            now,
            expires,
        },
    )
}

fn check(image: &Image, certificate: &[u8], claim: [u8; 16]) -> Result<(), Rejection> {
    let request = JoinRequest {
        secret: secret(),
        claim,
        broker: None,
        is_automatic: false,
        address: "127.0.0.1:9393".to_owned(),
        nonce: [0; 16],
        protection: Protection::default(),
        levels: api::levels::Release::THIS.levels,
    };
    authenticate((image, certificate), NOW, &request.encode()).map(drop)
}

#[test]
fn used_token_and_public_disk_id_do_not_repeat_a_join() {
    let admission = MembershipCommand::Admit {
        invitation: digest(CERTIFICATE, &secret()).0,
        now: NOW,
        broker: None,
        disk: disk_id(CLAIM),
    };
    let image = apply(&invited(), admission);
    assert_eq!(check(&image, CERTIFICATE, CLAIM), Ok(()));
    assert_eq!(
        check(&image, CERTIFICATE, disk_id(CLAIM)),
        Err(explain(JoinRefusal::Used))
    );
}

#[test]
fn token_of_a_replaced_authority_does_not_obtain_the_new_key() {
    assert_eq!(check(&invited(), CERTIFICATE, CLAIM), Ok(()));
    assert_eq!(
        check(&invited(), b"a new certificate", CLAIM),
        Err(explain(JoinRefusal::Unknown))
    );
}

#[test]
fn last_copy_is_the_only_in_sync_or_eligible_replica() {
    let [own, other] = [1, 2].map(BrokerId::new);
    for (isr, elr, is_last) in [
        (vec![own], vec![], true),
        (vec![], vec![own], true),
        (vec![own], vec![other], false),
        (vec![other], vec![], false),
        (vec![], vec![], false),
    ] {
        let mut state = PartitionState::new(vec![own, other]);
        (state.isr, state.elr) = (isr, elr);
        assert_eq!(is_last_copy(&state, own), is_last, "{state:?}");
    }
}

#[test]
fn automatic_request_stays_automatic_on_the_wire() {
    for is_automatic in [false, true] {
        let request = JoinRequest {
            secret: secret(),
            claim: CLAIM,
            broker: Some(BrokerId::new(1)),
            is_automatic,
            address: "a:9393".to_owned(),
            nonce: [0; 16],
            protection: Protection::default(),
            levels: api::levels::Release::THIS.levels,
        };
        let read = JoinRequest::decode(&request.encode()).unwrap();
        assert_eq!(
            (read.broker, read.is_automatic),
            (request.broker, is_automatic)
        );
    }
}
