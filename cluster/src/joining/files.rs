//! The files that a member of a cluster keeps beside its metadata log.
//!
//! Owns: their contents.
//! Never: touches a file.
//! Invariants: the key file holds no identity, so a copy from another member replaces a lost one.
//! Source: docs/format.md#files-of-a-cluster-member.

use api::Secret;
use model::ids::BrokerId;
use model::wire::{DecodeError, Reader, Writer};

use super::{Kind, read_address, seal, unseal};

/// Bytes of a certificate or a key; ours have a few hundred.
const DER_BYTES_MAX: usize = 16 << 10;

/// The cluster's certificate authority, and how to find the other members.
#[derive(Clone, Debug)]
pub struct KeyFile {
    /// The cluster's id.
    pub cluster: [u8; 16],
    /// The authority's certificate, DER.
    pub certificate: Vec<u8>,
    /// The authority's private key, DER.
    pub key: Secret,
    /// Whether this broker required logins at its last start.
    pub has_logins: bool,
    /// The peer port of the last start, which is tried first unless one is configured.
    pub port: u16,
    /// Peer addresses at the time of the join. They serve until the metadata has newer ones.
    pub seeds: Vec<(BrokerId, String)>,
}

/// The ids that the cluster gave to a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seat {
    /// The broker id.
    pub broker: BrokerId,
    /// The id in the metadata quorum.
    pub raft_id: u64,
}

/// A join that has begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PendingJoin {
    /// A private value whose hash is the id of the directory. The cluster recognises a repeated request by it.
    pub claim: [u8; 16],
    /// `None` until the cluster has answered.
    pub seat: Option<Seat>,
}

impl KeyFile {
    /// Seeds that are kept; one that answers is enough.
    pub const SEEDS_MAX: usize = 64;

    /// The file's bytes.
    #[must_use]
    pub fn encode(&self) -> Secret {
        Secret::new(seal(Kind::KeyFile, |out| self.write(out)))
    }

    /// Reads the file's bytes.
    ///
    /// # Errors
    /// They are damaged or from a newer release.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        unseal(Kind::KeyFile, bytes, Self::read)
    }

    pub(super) fn write(&self, out: &mut Writer) {
        out.raw(&self.cluster)
            .bytes(&self.certificate)
            .bytes(self.key.expose());
        out.flag(self.has_logins).u16(self.port);
        let seeds = self.seeds.iter().take(Self::SEEDS_MAX);
        out.count(seeds.len());
        for (broker, address) in seeds {
            out.u32(broker.get()).text(address);
        }
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            cluster: reader.array()?,
            certificate: reader.bytes(DER_BYTES_MAX)?.to_vec(),
            key: Secret::new(reader.bytes(DER_BYTES_MAX)?),
            has_logins: reader.flag()?,
            port: reader.u16()?,
            seeds: (0..reader.count(4, Self::SEEDS_MAX)?)
                .map(|_| Ok((BrokerId::new(reader.u32()?), read_address(reader)?)))
                .collect::<Result<_, DecodeError>>()?,
        })
    }
}

impl Seat {
    pub(super) fn write(self, out: &mut Writer) {
        out.u32(self.broker.get()).u64(self.raft_id);
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            broker: BrokerId::new(reader.u32()?),
            raft_id: reader.u64()?,
        })
    }
}

impl PendingJoin {
    /// The file's bytes.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        seal(Kind::PendingJoin, |out| {
            out.raw(&self.claim).flag(self.seat.is_some());
            if let Some(seat) = self.seat {
                seat.write(out);
            }
        })
    }

    /// Reads the file's bytes.
    ///
    /// # Errors
    /// They are damaged or from a newer release.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        unseal(Kind::PendingJoin, bytes, |reader| {
            Ok(Self {
                claim: reader.array()?,
                seat: reader.flag()?.then(|| Seat::read(reader)).transpose()?,
            })
        })
    }
}
