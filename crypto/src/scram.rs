//! Salted challenge and response: both sides prove that they know a password, and neither says it.
//!
//! Owns: [`Verifier`], which a broker stores instead of a password; the messages of both sides.
//! Never: keeps a password; says whether a user exists.
//! Invariants: the nonce of the last message is compared whole; a stolen verifier is not enough to
//! log in.
//! Source: RFC 5802, RFC 7677; docs/design/security.md#authentication.

#[cfg(test)]
mod tests;
mod text;

use std::num::NonZeroU32;

use aws_lc_rs::{constant_time, digest, hmac, pbkdf2};
use text::{Attributes, decode, encode};
use zeroize::Zeroizing;

/// Iterations that a verifier has at least: fewer make guessing cheap.
pub const ITERATIONS_MIN: u32 = 4_096;
/// Iterations at most: more make every login of a client slow.
pub const ITERATIONS_MAX: u32 = 16_384;
/// Iterations that we choose.
pub const ITERATIONS: u32 = 8_192;
/// The Java client writes its salts as numbers in base 36.
const SALT_DIGITS: &[u8] = b"0123456789abcdefghijklmnopqrstuvwxyz";
/// Bytes of any message of a client.
const MESSAGE_BYTES_MAX: usize = 4_096;

/// Why a login failed. The client learns only that it failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScramError {
    /// The message violates the standard.
    #[error("the message is malformed")]
    Malformed,
    /// The proof is wrong, or there is no such user.
    #[error("wrong user or password")]
    Refused,
}

/// The hash function.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hash {
    /// SHA-256.
    Sha256,
    /// SHA-512.
    Sha512,
}

impl Hash {
    const fn hmac(self) -> hmac::Algorithm {
        match self {
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha512 => hmac::HMAC_SHA512,
        }
    }

    const fn digest(self) -> &'static digest::Algorithm {
        match self {
            Self::Sha256 => &digest::SHA256,
            Self::Sha512 => &digest::SHA512,
        }
    }

    const fn pbkdf2(self) -> pbkdf2::Algorithm {
        match self {
            Self::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
            Self::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        }
    }

    /// Bytes of its result.
    #[must_use]
    pub const fn size(self) -> usize {
        match self {
            Self::Sha256 => 32,
            Self::Sha512 => 64,
        }
    }

    fn sign(self, key: &[u8], message: &[u8]) -> Vec<u8> {
        let tag = hmac::sign(&hmac::Key::new(self.hmac(), key), message);
        tag.as_ref().to_vec()
    }

    fn of(self, message: &[u8]) -> Vec<u8> {
        digest::digest(self.digest(), message).as_ref().to_vec()
    }

    /// The password after all iterations: milliseconds of work.
    #[must_use]
    pub fn salted(self, password: &[u8], salt: &[u8], iterations: u32) -> Vec<u8> {
        let mut out = vec![0; self.size()];
        let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
        pbkdf2::derive(self.pbkdf2(), iterations, salt, password, &mut out);
        out
    }
}

/// The traits by which a challenge reveals the tool that hashed a password. Unknown users must look
/// the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Shape {
    iterations: u32,
    salt_bytes: usize,
    is_salt_text: bool,
}

impl Shape {
    /// The shape of the verifiers that this program makes.
    pub const OWN: Self = Self {
        iterations: ITERATIONS,
        salt_bytes: 24,
        is_salt_text: false,
    };
}

/// The stored form of a password.
#[derive(Clone, PartialEq, Eq)]
pub struct Verifier {
    /// The iteration count.
    pub iterations: u32,
    /// The salt.
    pub salt: Vec<u8>,
    /// Checks the client's proof.
    pub stored_key: Vec<u8>,
    /// Proves that the broker knows the user.
    pub server_key: Vec<u8>,
}

impl std::fmt::Debug for Verifier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Verifier")
            .field("iterations", &self.iterations)
            .finish_non_exhaustive()
    }
}

impl Verifier {
    /// The verifier of an already salted password, as clients send it.
    #[must_use]
    pub fn of_salted(hash: Hash, salted: &[u8], salt: &[u8], iterations: u32) -> Self {
        let client_key = Zeroizing::new(hash.sign(salted, b"Client Key"));
        Self {
            iterations,
            salt: salt.to_vec(),
            stored_key: hash.of(&client_key),
            server_key: hash.sign(salted, b"Server Key"),
        }
    }

    /// The verifier of a password.
    #[must_use]
    pub fn of_password(hash: Hash, password: &[u8], salt: &[u8]) -> Self {
        let salted = Zeroizing::new(hash.salted(password, salt, ITERATIONS));
        Self::of_salted(hash, &salted, salt, ITERATIONS)
    }

    /// A decoy for an unknown user. It is stable for a name and matches no password.
    #[must_use]
    pub fn of_nobody(hash: Hash, secret: &[u8], name: &str, shape: Shape) -> Self {
        let key = hash.sign(secret, name.as_bytes());
        let bytes = (0..=u8::MAX).flat_map(|block| hash.sign(&key, &[block]));
        let salt = bytes
            .take(shape.salt_bytes)
            .map(|byte| match shape.is_salt_text {
                true => SALT_DIGITS[usize::from(byte) % SALT_DIGITS.len()],
                false => byte,
            });
        Self {
            iterations: shape.iterations,
            salt: salt.collect(),
            stored_key: Vec::new(),
            server_key: Vec::new(),
        }
    }

    /// The traits that a challenge reveals.
    #[must_use]
    pub fn shape(&self) -> Shape {
        Shape {
            iterations: self.iterations,
            salt_bytes: self.salt.len(),
            is_salt_text: self.salt.iter().all(|byte| SALT_DIGITS.contains(byte)),
        }
    }

    /// Whether this is the password: milliseconds of work.
    #[must_use]
    pub fn accepts(&self, hash: Hash, password: &[u8]) -> bool {
        let salted = Zeroizing::new(hash.salted(password, &self.salt, self.iterations));
        let other = Self::of_salted(hash, &salted, &self.salt, self.iterations);
        constant_time::verify_slices_are_equal(&self.stored_key, &other.stored_key).is_ok()
    }
}

/// The first message of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    /// The claimed user.
    pub user: String,
    nonce: String,
    /// The part that both sides sign.
    bare: String,
    /// The part before it, which the last message repeats.
    binding: String,
}

impl Hello {
    /// Reads it.
    ///
    /// # Errors
    /// It is malformed, or asks to act as another user.
    pub fn read(message: &[u8]) -> Result<Self, ScramError> {
        let text = readable(message)?;
        // `n` or `y`: no channel binding; then an optional authorization id.
        let mut parts = text.splitn(3, ',');
        let (binding, actor, bare) = (parts.next(), parts.next(), parts.next());
        let (Some("n" | "y"), Some(actor), Some(bare)) = (binding, actor, bare) else {
            return Err(ScramError::Malformed);
        };
        let mut attributes = Attributes::new(bare);
        let name = attributes.expect('n').ok_or(ScramError::Malformed)?;
        let nonce = attributes.expect('r').ok_or(ScramError::Malformed)?;
        if nonce.is_empty() || (!actor.is_empty() && actor.strip_prefix("a=") != Some(name)) {
            return Err(ScramError::Malformed);
        }
        Ok(Self {
            user: text::name(name).ok_or(ScramError::Malformed)?,
            nonce: nonce.to_owned(),
            bare: bare.to_owned(),
            binding: text[..text.len() - bare.len()].to_owned(),
        })
    }
}

fn readable(message: &[u8]) -> Result<&str, ScramError> {
    if message.len() > MESSAGE_BYTES_MAX {
        return Err(ScramError::Malformed);
    }
    std::str::from_utf8(message).map_err(|_| ScramError::Malformed)
}

/// A login that waits for its proof.
pub struct Challenge {
    hash: Hash,
    verifier: Verifier,
    hello: Hello,
    nonce: String,
    /// The message sent to the client.
    sent: String,
}

impl Challenge {
    /// Answers the first message; `random` makes the nonce.
    #[must_use]
    pub fn new(hash: Hash, hello: Hello, verifier: Verifier, random: &[u8]) -> Self {
        let nonce = format!("{}{}", hello.nonce, encode(random));
        let sent = format!(
            "r={nonce},s={},i={}",
            encode(&verifier.salt),
            verifier.iterations
        );
        Self {
            hash,
            verifier,
            hello,
            nonce,
            sent,
        }
    }

    /// The message for the client.
    #[must_use]
    pub fn message(&self) -> &[u8] {
        self.sent.as_bytes()
    }

    /// The name that the client gave.
    #[must_use]
    pub fn user(&self) -> &str {
        &self.hello.user
    }

    /// The verifier for the proof.
    #[must_use]
    pub const fn verifier(&self) -> &Verifier {
        &self.verifier
    }

    /// Checks the proof. Returns the final message and the user.
    ///
    /// # Errors
    /// The proof is wrong.
    pub fn finish(self, message: &[u8]) -> Result<(Vec<u8>, String), ScramError> {
        let text = readable(message)?;
        let (signed, proof) = text.rsplit_once(",p=").ok_or(ScramError::Malformed)?;
        let mut attributes = Attributes::new(signed);
        let binding = attributes.expect('c').ok_or(ScramError::Malformed)?;
        let nonce = attributes.expect('r').ok_or(ScramError::Malformed)?;
        let proof = decode(proof).ok_or(ScramError::Malformed)?;
        // librdkafka before 2.6.1, and so the kcat of most distributions, sends its own nonce twice. Exactly that form is
        // accepted too. It contains the whole nonce of this login, so it cannot be replayed.
        let nonce = match nonce.strip_prefix(&self.hello.nonce) {
            Some(rest) if rest.len() == self.nonce.len() => rest,
            _ => nonce,
        };
        let is_same =
            constant_time::verify_slices_are_equal(nonce.as_bytes(), self.nonce.as_bytes());
        if binding != encode(self.hello.binding.as_bytes()) || is_same.is_err() {
            return Err(ScramError::Refused);
        }
        let said = format!("{},{},{signed}", self.hello.bare, self.sent);
        let signature = self.hash.sign(&self.verifier.stored_key, said.as_bytes());
        if proof.len() != signature.len() {
            return Err(ScramError::Refused);
        }
        let client_key: Vec<u8> = proof.iter().zip(&signature).map(|(a, b)| a ^ b).collect();
        let stored = self.hash.of(&Zeroizing::new(client_key));
        constant_time::verify_slices_are_equal(&stored, &self.verifier.stored_key)
            .map_err(|_| ScramError::Refused)?;
        let own = self.hash.sign(&self.verifier.server_key, said.as_bytes());
        Ok((format!("v={}", encode(&own)).into_bytes(), self.hello.user))
    }
}

/// The client's side.
#[derive(Debug)]
pub struct Client {
    hash: Hash,
    bare: String,
    nonce: String,
}

impl Client {
    /// A login of this user; `random` makes the nonce.
    #[must_use]
    pub fn new(hash: Hash, user: &str, random: &[u8]) -> Self {
        let nonce = encode(random);
        Self {
            hash,
            bare: format!("n={},r={nonce}", text::escaped(user)),
            nonce,
        }
    }

    /// The first message.
    #[must_use]
    pub fn hello(&self) -> Vec<u8> {
        format!("n,,{}", self.bare).into_bytes()
    }

    /// The proof that the challenge asks for, and the expected server signature.
    ///
    /// # Errors
    /// The challenge is malformed, or not for this login.
    pub fn prove(
        &self,
        challenge: &[u8],
        password: &[u8],
    ) -> Result<(Vec<u8>, Vec<u8>), ScramError> {
        let sent = readable(challenge)?;
        let mut attributes = Attributes::new(sent);
        let nonce = attributes.expect('r').ok_or(ScramError::Malformed)?;
        let salt = attributes
            .expect('s')
            .and_then(decode)
            .ok_or(ScramError::Malformed)?;
        let iterations = attributes.expect('i').and_then(|text| text.parse().ok());
        // A server that asks for fewer iterations may be trying to guess the password.
        let iterations = iterations.filter(|count| (ITERATIONS_MIN..=1_000_000).contains(count));
        let iterations = iterations.ok_or(ScramError::Malformed)?;
        if !nonce.starts_with(&self.nonce) || nonce.len() == self.nonce.len() {
            return Err(ScramError::Refused);
        }
        let salted = self.hash.salted(password, &salt, iterations);
        let client_key = self.hash.sign(&salted, b"Client Key");
        let verifier = Verifier::of_salted(self.hash, &salted, &salt, iterations);
        let signed = format!("c={},r={nonce}", encode(b"n,,"));
        let said = format!("{},{sent},{signed}", self.bare);
        let signature = self.hash.sign(&verifier.stored_key, said.as_bytes());
        let proof: Vec<u8> = client_key
            .iter()
            .zip(&signature)
            .map(|(a, b)| a ^ b)
            .collect();
        let answer = self.hash.sign(&verifier.server_key, said.as_bytes());
        let message = format!("{signed},p={}", encode(&proof));
        Ok((
            message.into_bytes(),
            format!("v={}", encode(&answer)).into_bytes(),
        ))
    }
}
