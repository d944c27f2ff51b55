//! `SaslHandshake` (17) and `SaslAuthenticate` (36) on a listener without SASL.
//!
//! Owns: the refusal of both.
//! Never: authenticates; `login` does, before this session sees a request.
//! Invariants: none.
//! Source: docs/design/security.md#authentication.

use api::SessionError;

use crate::codec::message::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use crate::codec::{StrBytes, build};
use crate::error_map::Code;
use crate::frame::Request;
use crate::gather::{Call, Step};

pub(super) fn handshake(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let _: SaslHandshakeRequest = call.decode(request)?;
    let refused = build!(SaslHandshakeResponse {
        error_code: Code::IllegalSaslState.to_wire()
    });
    call.respond(&refused).map(Step::Done)
}

pub(super) fn authenticate(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let _: SaslAuthenticateRequest = call.decode(request)?;
    let refused = build!(SaslAuthenticateResponse {
        error_code: Code::IllegalSaslState.to_wire(),
        error_message: Some(StrBytes::from("this listener has no logins with SASL")),
    });
    call.respond(&refused).map(Step::Done)
}
