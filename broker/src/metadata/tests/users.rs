//! Users and their credentials.
//!
//! Owns: validation, creation, removal and snapshots of users.
//! Never: part of the product.
//! Invariants: no clocks, no I/O.
//! Source: KIP-554.

use api::error::MetadataError;
use api::login::{Credential, CredentialChange, Mechanism};
use bytes::Bytes;

use super::super::codec::{decode_image, encode_image};
use super::super::users::{SECRET_BYTES_MAX, USER_BYTES_MAX, plan_user};
use super::super::{Change, MetadataCommand, MetadataResult};
use super::World;

fn change(mechanism: Mechanism, iterations: Option<u32>) -> CredentialChange {
    CredentialChange {
        user: "anna".to_owned(),
        mechanism,
        credential: iterations.map(|iterations| Credential {
            iterations,
            salt: Bytes::from_static(b"salt"),
            salted_password: Bytes::from_static(&[7; 32]),
        }),
    }
}

fn alter(world: &mut World, wanted: &CredentialChange) -> Result<(), MetadataError> {
    let planned = plan_user(&world.image, wanted)?;
    let (result, changes) = world.apply(&MetadataCommand::AlterUsers(vec![planned]));
    assert_eq!(changes, [Change::UsersChanged]);
    assert_eq!(result, MetadataResult::Each(vec![Ok(())]));
    Ok(())
}

#[test]
fn a_user_comes_with_the_first_credential_and_goes_with_the_last() {
    let mut world = World::with_broker();
    alter(&mut world, &change(Mechanism::ScramSha256, Some(4_096))).unwrap();
    alter(&mut world, &change(Mechanism::ScramSha512, Some(16_384))).unwrap();
    let back = decode_image(&encode_image(&world.image)).unwrap();
    assert_eq!(back.user("anna"), world.image.user("anna"));
    let views = back.user_views(None);
    let expected = [
        (Mechanism::ScramSha256, 4_096),
        (Mechanism::ScramSha512, 16_384),
    ];
    assert_eq!(views[0].credentials, expected);
    alter(&mut world, &change(Mechanism::ScramSha256, None)).unwrap();
    let again = alter(&mut world, &change(Mechanism::ScramSha256, None));
    assert_eq!(again, Err(MetadataError::UnknownCredential));
    alter(&mut world, &change(Mechanism::ScramSha512, None)).unwrap();
    assert!(world.image.user("anna").is_none());
}

#[test]
fn what_would_be_easy_to_guess_or_has_no_bound_is_refused() {
    let world = World::with_broker();
    let refused = |wanted: &CredentialChange| {
        let planned = plan_user(&world.image, wanted);
        matches!(planned, Err(MetadataError::UnacceptableCredential(_)))
    };
    assert!(refused(&change(Mechanism::ScramSha256, Some(4_095))));
    assert!(refused(&change(Mechanism::ScramSha256, Some(16_385))));
    assert!(refused(&change(Mechanism::Plain, Some(4_096))));
    for name in ["".to_owned(), "x".repeat(USER_BYTES_MAX + 1)] {
        let mut named = change(Mechanism::ScramSha256, Some(4_096));
        named.user = name;
        assert!(refused(&named));
    }
    let mut long = change(Mechanism::ScramSha256, Some(4_096));
    if let Some(credential) = &mut long.credential {
        credential.salt = vec![0; SECRET_BYTES_MAX + 1].into();
    }
    assert!(refused(&long));
}
