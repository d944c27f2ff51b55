//! The errors of the REST API.
//!
//! Owns: [`Fault`] and its codes.
//! Never: invents a code where Confluent's registry has one; clients branch on them.
//! Invariants: the first three digits of a code are its HTTP status.
//! Source: docs/schemas.md#errors.

pub(crate) const BAD_REQUEST: u32 = 400;
pub(crate) const NO_PATH: u32 = 404;
pub(crate) const NO_METHOD: u32 = 405;
pub(crate) const FORBIDDEN: u32 = 40301;
pub(crate) const NO_SUBJECT: u32 = 40401;
pub(crate) const NO_VERSION: u32 = 40402;
pub(crate) const NO_SCHEMA: u32 = 40403;
pub(crate) const SUBJECT_DELETED: u32 = 40404;
pub(crate) const SUBJECT_NOT_DELETED: u32 = 40405;
pub(crate) const VERSION_DELETED: u32 = 40406;
pub(crate) const VERSION_NOT_DELETED: u32 = 40407;
pub(crate) const NO_CONFIG: u32 = 40408;
pub(crate) const NO_MODE: u32 = 40409;
pub(crate) const INCOMPATIBLE: u32 = 409;
pub(crate) const INVALID_SCHEMA: u32 = 42201;
pub(crate) const INVALID_VERSION: u32 = 42202;
pub(crate) const INVALID_LEVEL: u32 = 42203;
pub(crate) const INVALID_MODE: u32 = 42204;
pub(crate) const NOT_PERMITTED: u32 = 42205;
pub(crate) const REFERENCED: u32 = 42206;
pub(crate) const OTHER_ID: u32 = 42207;
pub(crate) const INVALID_SUBJECT: u32 = 42208;
pub(crate) const TOO_LARGE: u32 = 42209;

/// A refused request. It has changed nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The `error_code` of the answer.
    pub code: u32,
    /// What is wrong, and the remedy.
    pub message: String,
}

impl Fault {
    /// A fault with this code.
    pub fn new(code: u32, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { code, message }
    }

    /// A change that the registry's mode forbids.
    pub fn not_permitted(message: impl Into<String>) -> Self {
        Self::new(NOT_PERMITTED, message)
    }

    /// The HTTP status.
    #[must_use]
    pub fn status(&self) -> u16 {
        let status = if self.code > 999 {
            self.code / 100
        } else {
            self.code
        };
        u16::try_from(status).unwrap_or(500)
    }
}
