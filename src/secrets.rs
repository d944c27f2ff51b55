//! Random bytes of the system, and passwords.
//!
//! Owns: where randomness comes from; how a password is made and hashed; who may read the memory of this process.
//! Never: keeps or prints a password.
//! Invariants: the recipient of a credential cannot log in with it.
//! Source: docs/design/security.md#authentication.

use std::fs::File;
use std::io::{self, Read as _};

use api::login::{Credential, CredentialChange, Mechanism};
use bytes::Bytes;
use crypto::scram::{Hash, ITERATIONS};
use rustix::process::{DumpableBehavior, dumpable_behavior, set_dumpable_behavior};

/// The alphabet of generated passwords, without look-alike characters.
const ALPHABET: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";
/// Their number: 100 bits.
const PASSWORD_CHARS: usize = 20;

/// Bytes from the system.
///
/// # Errors
/// The system has no random device.
pub(crate) fn random<const N: usize>() -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    File::open("/dev/urandom")?.read_exact(&mut bytes)?;
    Ok(bytes)
}

/// The memory of this process is closed to core files, debuggers and `/proc` (V6). Root still reads it.
pub(crate) struct Hidden(DumpableBehavior);

/// Closes the memory; to be called before a secret is read.
///
/// # Errors
/// The system forbids the call.
pub(crate) fn hide() -> io::Result<Hidden> {
    let before = dumpable_behavior()?;
    set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
    Ok(Hidden(before))
}

impl Hidden {
    /// Opens the memory again, if it was open before.
    ///
    /// # Errors
    /// The system forbids the call.
    pub(crate) fn undo(self) -> io::Result<()> {
        if self.0 == DumpableBehavior::Dumpable {
            set_dumpable_behavior(self.0)?;
        }
        Ok(())
    }
}

/// A new password.
///
/// # Errors
/// The system has no random device.
pub(crate) fn password() -> io::Result<String> {
    let bytes: [u8; PASSWORD_CHARS] = random()?;
    let chars = bytes
        .iter()
        .map(|byte| char::from(ALPHABET[usize::from(byte % 32)]));
    Ok(chars.collect())
}

/// The credentials for this password, for every mechanism.
///
/// # Errors
/// The system has no random device.
pub(crate) fn credentials(user: &str, password: &str) -> io::Result<Vec<CredentialChange>> {
    let both = [
        (Mechanism::ScramSha256, Hash::Sha256),
        (Mechanism::ScramSha512, Hash::Sha512),
    ];
    let made = both.into_iter().map(|(mechanism, hash)| {
        let salt: [u8; 24] = random()?;
        let salted = hash.salted(password.as_bytes(), &salt, ITERATIONS);
        Ok(CredentialChange {
            user: user.to_owned(),
            mechanism,
            credential: Some(Credential {
                iterations: ITERATIONS,
                salt: Bytes::copy_from_slice(&salt),
                salted_password: salted.into(),
            }),
        })
    });
    made.collect()
}
