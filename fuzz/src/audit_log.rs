//! An audit log that an attacker wrote, and names that clients chose.
//!
//! Owns: the promises that no record without the key is signed, and that no name breaks a chain.
//! Never: signs raw fuzzer input.
//! Invariants: the input is one record, or one name, per line.
//! Source: docs/audit.md#a-record.

use api::audit::{AuditEntry, AuditEvent, AuditResult};
use broker::audit::{Chain, Fault, Summary, Verifier};
use crypto::signature::{PublicKey, SigningKey};
use model::ids::BrokerId;
use model::time::Timestamp;

/// Checks the input as a log, and then writes it into one.
///
/// # Panics
/// If an invariant is violated.
pub fn run(data: &[u8]) {
    let Some(key) = SigningKey::from_seed(&[1; 32]) else {
        unreachable!("the seed has 32 bytes");
    };
    let lines = || data.split(|byte| *byte == b'\n');
    assert!(
        check(&key, lines()).is_err(),
        "a log is signed without the key"
    );
    let time = Timestamp::from_millis(0);
    let mut chain = Chain::resume(BrokerId::new(1), lines().next(), None);
    let name = String::from_utf8_lossy(data).into_owned();
    let event = AuditEvent {
        principal: name.clone(),
        address: [10, 0, 0, 7].into(),
        action: "READ",
        resource: name.clone(),
        result: AuditResult::Denied,
        rule: String::new(),
    };
    let records = [
        chain.record(&AuditEntry {
            event,
            detail: name,
            time,
            count: 1,
        }),
        chain.sign(time, "cluster", &key),
    ];
    assert!(check(&key, records.iter().map(String::as_bytes)).is_ok());
}

fn check<'a>(
    key: &SigningKey,
    mut records: impl Iterator<Item = &'a [u8]>,
) -> Result<Summary, Fault> {
    let mut verifier = Verifier::new(PublicKey::parse(&key.public_key()).ok_or(Fault::Unsigned)?);
    records.try_for_each(|record| verifier.push(record))?;
    verifier.finish()
}
