//! Which partition a record goes to.
//!
//! Owns: the choice by key.
//! Never: keeps state; the caller counts keyless records.
//! Invariants: a key goes to the same partition as with the Java client (murmur2).
//! Source: `DefaultPartitioner` of Kafka's Java client; docs/design/kafka.md#record-batches.

/// Chooses a partition: murmur2 of the key as the Java client does, else `fallback`.
#[must_use]
pub fn partition_for(key: Option<&[u8]>, partitions: usize, fallback: usize) -> u32 {
    let count = u32::try_from(partitions.max(1)).unwrap_or(u32::MAX);
    match key {
        Some(key) => (murmur2(key) & 0x7fff_ffff) % count,
        None => u32::try_from(fallback % partitions.max(1)).unwrap_or(0),
    }
}

/// Murmur2 with Kafka's seed.
#[must_use]
pub fn murmur2(data: &[u8]) -> u32 {
    const M: u32 = 0x5bd1_e995;
    let len = u32::try_from(data.len()).unwrap_or(u32::MAX);
    let mut hash = 0x9747_b28c ^ len;
    let (words, rest) = data.as_chunks::<4>();
    for word in words {
        let k = u32::from_le_bytes(*word).wrapping_mul(M);
        hash = hash.wrapping_mul(M) ^ (k ^ (k >> 24)).wrapping_mul(M);
    }
    if !rest.is_empty() {
        for (index, byte) in rest.iter().enumerate().rev() {
            hash ^= u32::from(*byte) << (8 * index);
        }
        hash = hash.wrapping_mul(M);
    }
    hash = (hash ^ (hash >> 13)).wrapping_mul(M);
    hash ^ (hash >> 15)
}

#[cfg(test)]
mod tests;
