//! Kafka's four APIs for delegation tokens (38 to 41), which manage access tokens.
//!
//! Owns: how a token and its roles look in them.
//! Never: decides who may have a token.
//! Invariants: the base64 form of `hmac`, which clients use as the password, is the text of the token.
//! Source: KIP-48, KIP-373; ADR-0025.

use std::collections::BTreeSet;
use std::time::Duration;

use api::token::{ID_CHARS, NewToken, TokenError, TokenReply, TokenRequest, TokenView};
use api::{LoginCommand, LoginReply, Reply, SessionError};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;

use super::values;
use crate::codec::message::describe_delegation_token_response::{
    DescribedDelegationToken, DescribedDelegationTokenRenewer,
};
use crate::codec::message::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, DescribeDelegationTokenRequest,
    DescribeDelegationTokenResponse, ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
    RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};
use crate::codec::{StrBytes, build};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{self, Call, Gather, Response, Step, Work};

const USER: &str = "User";
const ROLE: &str = "Role";
/// First version that names the creator of a token.
const FIRST_WITH_CREATOR: i16 = 3;

pub(super) fn create(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: CreateDelegationTokenRequest = call.decode(request)?;
    let user = body
        .owner_principal_name
        .as_ref()
        .map(values::text)
        .filter(|name| !name.is_empty());
    let is_user = user.is_none()
        || body
            .owner_principal_type
            .is_some_and(|kind| kind.as_str() == USER);
    let mut kinds = body.renewers.iter().map(|one| one.principal_type.as_str());
    if !is_user || !kinds.all(|kind| matches!(kind, USER | ROLE)) {
        return not_created(call, Code::InvalidPrincipalType).map(Step::Done);
    }
    let roles = body
        .renewers
        .iter()
        .filter(|one| one.principal_type.as_str() == ROLE);
    let lifetime = u64::try_from(body.max_lifetime_ms)
        .ok()
        .filter(|ms| *ms > 0);
    let new = NewToken {
        user,
        roles: roles.map(|one| values::text(&one.principal_name)).collect(),
        lifetime: lifetime.map(Duration::from_millis),
    };
    call.send(0, LoginCommand::from(TokenRequest::Create(new)));
    Ok(Step::Wait(Work::Other(Box::new(Creation))))
}

struct Creation;

impl Gather for Creation {
    fn handle_reply(
        &mut self,
        call: &mut Call<'_>,
        _index: u32,
        reply: Reply,
    ) -> Result<Option<Response>, SessionError> {
        let (view, text) = match outcome(call, reply)? {
            Ok(TokenReply::Work(job)) => {
                let ticket = gather::ticket(call.exchange.seq, 1);
                call.kept
                    .jobs
                    .push(job, ticket, |minted| TokenRequest::Store(minted).into());
                return Ok(None);
            }
            Ok(TokenReply::Created(view, text)) => (view, text),
            Ok(TokenReply::Listed(_) | TokenReply::Revoked) => return Err(call.unexpected()),
            Err(code) => return not_created(call, code).map(Some),
        };
        let token = described(*view, call.version());
        let response = build!(CreateDelegationTokenResponse {
            principal_type: token.principal_type,
            principal_name: token.principal_name,
            token_requester_principal_type: token.token_requester_principal_type,
            token_requester_principal_name: token.token_requester_principal_name,
            issue_timestamp_ms: token.issue_timestamp,
            expiry_timestamp_ms: token.expiry_timestamp,
            max_timestamp_ms: token.max_timestamp,
            token_id: token.token_id,
            hmac: to_hmac(text.expose()),
        });
        call.respond(&response).map(Some)
    }
}

fn not_created(call: &Call<'_>, code: Code) -> Result<Response, SessionError> {
    call.respond(&build!(CreateDelegationTokenResponse {
        error_code: code.to_wire()
    }))
}

pub(super) fn renew(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: RenewDelegationTokenRequest = call.decode(request)?;
    let id = id_in(&body.hmac);
    Ok(list(call, move |call, views| {
        let end = views.and_then(|views| {
            let view = views.iter().find(|view| view.id == id);
            view.map(|view| view.expires_ms)
                .ok_or(Code::DelegationTokenNotFound)
        });
        call.respond(&build!(RenewDelegationTokenResponse {
            error_code: end.err().unwrap_or(Code::None).to_wire(),
            expiry_timestamp_ms: end.unwrap_or(-1),
        }))
    }))
}

pub(super) fn expire(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: ExpireDelegationTokenRequest = call.decode(request)?;
    let respond = |call: &Call<'_>, refusal: Option<Code>| {
        call.respond(&build!(ExpireDelegationTokenResponse {
            error_code: refusal.unwrap_or(Code::None).to_wire(),
            expiry_timestamp_ms: refusal.map_or(call.now.wall.as_millis(), |_| -1),
        }))
    };
    if body.expiry_time_period_ms > 0 {
        return respond(call, Some(Code::InvalidRequest)).map(Step::Done);
    }
    let command = LoginCommand::from(TokenRequest::Revoke(id_in(&body.hmac)));
    Ok(gather::ask(call, command, move |call, reply| {
        respond(call, outcome(call, reply)?.err())
    }))
}

pub(super) fn describe(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: DescribeDelegationTokenRequest = call.decode(request)?;
    let owners: Option<BTreeSet<String>> = body.owners.map(|owners| {
        let users = owners
            .iter()
            .filter(|one| one.principal_type.as_str() == USER);
        users.map(|one| values::text(&one.principal_name)).collect()
    });
    Ok(list(call, move |call, views| {
        let code = views.as_ref().map_or_else(|code| *code, |_| Code::None);
        let is_wanted =
            |view: &TokenView| owners.as_ref().is_none_or(|all| all.contains(&view.user));
        let wanted = views.into_iter().flatten().filter(is_wanted);
        call.respond(&build!(DescribeDelegationTokenResponse {
            error_code: code.to_wire(),
            tokens: wanted.map(|view| described(view, call.version())).collect(),
        }))
    }))
}

fn list<F>(call: &mut Call<'_>, finish: F) -> Step
where
    F: FnOnce(&Call<'_>, Result<Vec<TokenView>, Code>) -> Result<Response, SessionError> + 'static,
{
    let command = LoginCommand::from(TokenRequest::List);
    gather::ask(call, command, |call, reply| match outcome(call, reply)? {
        Ok(TokenReply::Listed(views)) => finish(call, Ok(views)),
        Ok(_) => Err(call.unexpected()),
        Err(code) => finish(call, Err(code)),
    })
}

fn outcome(call: &Call<'_>, reply: Reply) -> Result<Result<TokenReply, Code>, SessionError> {
    let Reply::Login(LoginReply::Tokens(result)) = reply else {
        return Err(call.unexpected());
    };
    Ok(result.map_err(|error| match error {
        TokenError::WrongLogin => Code::DelegationTokenRequestNotAllowed,
        TokenError::Denied => Code::DelegationTokenAuthorizationFailed,
        TokenError::UnknownUser => Code::ResourceNotFound,
        TokenError::UnknownToken => Code::DelegationTokenNotFound,
        TokenError::Metadata(error) => error_map::metadata(&error),
    }))
}

fn described(view: TokenView, version: i16) -> DescribedDelegationToken {
    let roles = view.roles.into_iter().map(|role| {
        build!(DescribedDelegationTokenRenewer {
            principal_type: StrBytes::from(ROLE),
            principal_name: StrBytes::from(role)
        })
    });
    let mut token = build!(DescribedDelegationToken {
        principal_type: StrBytes::from(USER),
        principal_name: StrBytes::from(view.user),
        issue_timestamp: view.created_ms,
        expiry_timestamp: view.expires_ms,
        max_timestamp: view.expires_ms,
        hmac: to_hmac(view.id.as_bytes()),
        token_id: StrBytes::from(view.id),
        renewers: roles.collect(),
    });
    if version >= FIRST_WITH_CREATOR {
        token.token_requester_principal_type = StrBytes::from(USER);
        token.token_requester_principal_name = StrBytes::from(view.creator);
    }
    token
}

fn to_hmac(text: &[u8]) -> Bytes {
    STANDARD.decode(text).unwrap_or_default().into()
}

/// Three bytes are four characters.
fn id_in(hmac: &[u8]) -> String {
    STANDARD.encode(hmac.get(..ID_CHARS / 4 * 3).unwrap_or_default())
}
