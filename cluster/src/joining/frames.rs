//! The request of a new broker and its answer.
//!
//! Owns: both frames.
//! Never: travels outside a TLS connection to the authority that the token names.
//! Invariants: the request comes from an unauthenticated peer, and every field is bounded.
//! Source: ADR-0038.

use api::Secret;
use api::levels::Levels;
use bytes::Bytes;
use model::ids::BrokerId;
use model::wire::DecodeError;

use super::{KeyFile, Kind, Seat, Token, read_address, seal, unseal};

/// Bytes of a reason or a remedy.
const SENTENCE_BYTES_MAX: usize = 4 << 10;

/// How a request chooses its broker id.
const ID_FREE: u8 = 0;
const ID_GIVEN: u8 = 1;
const ID_AUTOMATIC: u8 = 2;

/// How a broker protects the data from its clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Protection {
    /// It enforces rights.
    pub has_logins: bool,
    /// It grants access without an ACL: by `acl.allow-if-none`, or to the anonymous user as a super user.
    pub is_permissive: bool,
    /// It has a certificate, and every Kafka listener that other machines reach speaks TLS.
    pub has_tls: bool,
}

/// A broker asks to join.
#[derive(Clone, Debug)]
pub struct JoinRequest {
    /// The token's secret.
    pub secret: Secret,
    /// A private value whose hash is the id of its data directory.
    pub claim: [u8; 16],
    /// The id that it wants; the next free one if `None`.
    pub broker: Option<BrokerId>,
    /// Its list of seeds led to this request, so no operator has confirmed that the disk of that id is lost.
    pub is_automatic: bool,
    /// Its advertised peer address.
    pub address: String,
    /// Its peer port sends these bytes during the join, which proves that the address leads to it.
    pub nonce: [u8; 16],
    /// Its security settings.
    pub protection: Protection,
    /// The feature levels of its release.
    pub levels: Levels,
}

/// Why a broker was not admitted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The cause.
    pub why: String,
    /// The remedy.
    pub fix: String,
    /// The same request may succeed in a few seconds.
    pub is_temporary: bool,
    /// The admission was proposed and may still be committed.
    pub is_in_doubt: bool,
}

/// The answer to a [`JoinRequest`].
#[derive(Clone, Debug)]
pub enum JoinAnswer {
    /// The broker is a member.
    Admitted(Seat, KeyFile),
    /// It is not.
    Rejected(Rejection),
}

impl Rejection {
    /// A rejection that a retry does not change.
    pub fn new(why: impl Into<String>, fix: impl Into<String>) -> Self {
        Self {
            why: why.into(),
            fix: fix.into(),
            is_temporary: false,
            is_in_doubt: false,
        }
    }

    /// Marks it as worth a retry.
    #[must_use]
    pub fn temporary(self) -> Self {
        Self {
            is_temporary: true,
            ..self
        }
    }

    /// Marks its outcome as unknown. A retry finds it out.
    #[must_use]
    pub fn in_doubt(self) -> Self {
        Self {
            is_in_doubt: true,
            ..self.temporary()
        }
    }
}

impl JoinRequest {
    /// The frame.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let Protection {
            has_logins,
            is_permissive,
            has_tls,
        } = self.protection;
        Bytes::from(seal(Kind::Request, |out| {
            out.raw(self.secret.expose()).raw(&self.claim);
            match self.broker {
                None => out.u8(ID_FREE),
                Some(broker) if self.is_automatic => out.u8(ID_AUTOMATIC).u32(broker.get()),
                Some(broker) => out.u8(ID_GIVEN).u32(broker.get()),
            };
            out.text(&self.address).raw(&self.nonce);
            out.flag(has_logins).flag(is_permissive).flag(has_tls);
            out.u16(self.levels.lowest).u16(self.levels.highest);
        }))
    }

    /// Reads the frame.
    ///
    /// # Errors
    /// It is malformed or from a newer release.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        unseal(Kind::Request, bytes, |reader| {
            let secret = Secret::new(reader.raw(Token::SECRET_BYTES)?);
            let (claim, choice) = (reader.array()?, reader.u8()?);
            let broker = match choice {
                ID_FREE => None,
                ID_GIVEN | ID_AUTOMATIC => Some(BrokerId::new(reader.u32()?)),
                _ => {
                    return Err(DecodeError::Illegal {
                        what: "choice of an id",
                        value: choice.into(),
                    });
                }
            };
            Ok(Self {
                secret,
                claim,
                broker,
                is_automatic: choice == ID_AUTOMATIC,
                address: read_address(reader)?,
                nonce: reader.array()?,
                protection: Protection {
                    has_logins: reader.flag()?,
                    is_permissive: reader.flag()?,
                    has_tls: reader.flag()?,
                },
                levels: Levels {
                    lowest: reader.u16()?,
                    highest: reader.u16()?,
                },
            })
        })
    }
}

impl JoinAnswer {
    /// The frame.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        Bytes::from(seal(Kind::Answer, |out| match self {
            Self::Admitted(seat, keys) => {
                seat.write(out.flag(true));
                keys.write(out);
            }
            Self::Rejected(rejection) => {
                out.flag(false).text(&rejection.why).text(&rejection.fix);
                out.flag(rejection.is_temporary).flag(rejection.is_in_doubt);
            }
        }))
    }

    /// Reads the frame.
    ///
    /// # Errors
    /// It is malformed or from a newer release.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        unseal(Kind::Answer, bytes, |reader| {
            if reader.flag()? {
                return Ok(Self::Admitted(Seat::read(reader)?, KeyFile::read(reader)?));
            }
            Ok(Self::Rejected(Rejection {
                why: reader.text(SENTENCE_BYTES_MAX)?.to_owned(),
                fix: reader.text(SENTENCE_BYTES_MAX)?.to_owned(),
                is_temporary: reader.flag()?,
                is_in_doubt: reader.flag()?,
            }))
        })
    }
}
