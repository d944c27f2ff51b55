//! The cipher alone: the encryption throughput of one core.
//!
//! Owns: the ruler for TLS.
//! Never: protects anything; key and nonce are constants.
//! Invariants: the library, the cipher and the record size are those of the broker's TLS.
//! Source: docs/performance.md#tls-and-logins.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};

use crate::clock::Clock;
use crate::error::BenchError;

const RECORD_BYTES: usize = 16 * 1024;
/// Records of one measurement: 2 GiB.
const RECORDS: usize = 128 * 1024;

/// MB per second that AES-256-GCM seals in place.
///
/// # Errors
/// The library refuses.
pub fn measure() -> Result<f64, BenchError> {
    let refused = |_| BenchError::Wrong("AES-256-GCM is not available".to_owned());
    let key = LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &[7; 32]).map_err(refused)?);
    let mut record = vec![0; RECORD_BYTES];
    let clock = Clock::start();
    for _ in 0..RECORDS {
        let nonce = Nonce::assume_unique_for_key([0; 12]);
        key.seal_in_place_separate_tag(nonce, Aad::empty(), &mut record)
            .map(drop)
            .map_err(refused)?;
    }
    Ok((RECORDS * RECORD_BYTES) as f64 * 1e3 / clock.now() as f64)
}
