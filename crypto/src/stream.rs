//! Random bytes from a seed.
//!
//! Owns: a random stream that is unpredictable without the seed.
//! Never: repeats a block.
//! Invariants: the same seed gives the same bytes, for the simulator.
//! Source: docs/design/security.md#structure.

use aws_lc_rs::hmac;

/// Blocks of HMAC over a counter.
pub struct Stream {
    key: hmac::Key,
    block: u64,
}

impl Stream {
    /// The stream of this seed, which the caller takes from the kernel.
    #[must_use]
    pub fn new(seed: &[u8; 32]) -> Self {
        Self {
            key: hmac::Key::new(hmac::HMAC_SHA256, seed),
            block: 0,
        }
    }

    /// The next 24 bytes: as many as a nonce or a salt needs.
    #[must_use]
    pub fn draw(&mut self) -> [u8; 24] {
        self.block += 1;
        let tag = hmac::sign(&self.key, &self.block.to_be_bytes());
        let mut bytes = [0; 24];
        bytes.copy_from_slice(&tag.as_ref()[..24]);
        bytes
    }
}

impl std::fmt::Debug for Stream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Stream").finish_non_exhaustive()
    }
}
