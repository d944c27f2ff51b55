//! `DescribeUserScramCredentials` (50) and `AlterUserScramCredentials` (51).
//!
//! Owns: numbers of mechanisms, and validation of the request.
//! Never: sees a password: clients hash it.
//! Invariants: one result per user; a user that is named twice is refused without affecting others.
//! Source: KIP-554.

use std::collections::BTreeMap;

use api::access::Operation;
use api::error::MetadataError;
use api::login::{Credential, CredentialChange, Mechanism, UserView};
use api::{LoginCommand, LoginReply, Reply, SessionError};
use bytes::Bytes;

use super::values;
use crate::codec::message::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use crate::codec::message::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use crate::codec::message::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
};
use crate::codec::{StrBytes, build};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{self, Call, Step};

const fn to_wire(mechanism: Mechanism) -> i8 {
    match mechanism {
        Mechanism::Plain | Mechanism::OAuthBearer => 0,
        Mechanism::ScramSha256 => 1,
        Mechanism::ScramSha512 => 2,
    }
}

fn mechanism(number: i8) -> Option<Mechanism> {
    let mut all = Mechanism::ALL.into_iter();
    all.find(|one| number != 0 && to_wire(*one) == number)
}

pub(super) fn describe(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    if let Some(denial) = call.denial(Operation::Describe) {
        let response = build!(DescribeUserScramCredentialsResponse {
            error_code: denial.code.to_wire(),
            error_message: Some(denial.message.into()),
        });
        return call.respond(&response).map(Step::Done);
    }
    let body: DescribeUserScramCredentialsRequest = call.decode(request)?;
    let asked = body.users.filter(|users| !users.is_empty());
    let mut times = BTreeMap::<String, usize>::new();
    for user in asked.iter().flatten() {
        *times.entry(values::text(&user.name)).or_default() += 1;
    }
    let names = asked.is_some().then(|| times.keys().cloned().collect());
    let command = LoginCommand::Users(names);
    Ok(gather::ask(call, command, move |call, reply| {
        let Reply::Login(LoginReply::Users(known)) = reply else {
            return Err(call.unexpected());
        };
        let mut known: BTreeMap<String, UserView> = known
            .into_iter()
            .map(|user| (user.name.clone(), user))
            .collect();
        let results = if times.is_empty() {
            known.into_values().map(described).collect()
        } else {
            let one = |(name, times): (String, usize)| match (times, known.remove(&name)) {
                (1, Some(user)) => described(user),
                (1, None) => unknown(name, Code::ResourceNotFound, "there is no such user"),
                _ => unknown(name, Code::DuplicateResource, "the user is named twice"),
            };
            times.into_iter().map(one).collect()
        };
        call.respond(&build!(DescribeUserScramCredentialsResponse { results }))
    }))
}

fn described(user: UserView) -> DescribeUserScramCredentialsResult {
    let infos = user.credentials.into_iter().map(|(mechanism, iterations)| {
        build!(CredentialInfo {
            mechanism: to_wire(mechanism),
            iterations: i32::try_from(iterations).unwrap_or(i32::MAX),
        })
    });
    build!(DescribeUserScramCredentialsResult {
        user: StrBytes::from(user.name),
        credential_infos: infos.collect(),
    })
}

fn unknown(name: String, code: Code, why: &'static str) -> DescribeUserScramCredentialsResult {
    build!(DescribeUserScramCredentialsResult {
        user: StrBytes::from(name),
        error_code: code.to_wire(),
        error_message: Some(StrBytes::from(why)),
    })
}

type Planned = Result<CredentialChange, (Code, String)>;

fn planned(body: &AlterUserScramCredentialsRequest) -> BTreeMap<String, Planned> {
    let mut changes = BTreeMap::<String, Planned>::new();
    let deletions = body
        .deletions
        .iter()
        .map(|one| (&one.name, one.mechanism, None));
    let upsertions = body.upsertions.iter().map(|one| {
        let credential = Credential {
            iterations: u32::try_from(one.iterations).unwrap_or(0),
            salt: Bytes::copy_from_slice(&one.salt),
            salted_password: Bytes::copy_from_slice(&one.salted_password),
        };
        (&one.name, one.mechanism, Some(credential))
    });
    for (name, number, credential) in deletions.chain(upsertions) {
        let user = values::text(name);
        let unsupported = || {
            (
                Code::UnsupportedSaslMechanism,
                "unknown SCRAM mechanism".to_owned(),
            )
        };
        let change = mechanism(number)
            .ok_or_else(unsupported)
            .map(|mechanism| CredentialChange {
                user: user.clone(),
                mechanism,
                credential,
            });
        let twice = || {
            let why = "a user may be changed once in a request".to_owned();
            Err((Code::DuplicateResource, why))
        };
        changes
            .entry(user)
            .and_modify(|known| *known = twice())
            .or_insert(change);
    }
    changes
}

pub(super) fn alter(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: AlterUserScramCredentialsRequest = call.decode(request)?;
    let planned = planned(&body);
    let changes = planned
        .values()
        .filter_map(|one| one.as_ref().ok())
        .cloned();
    let command = LoginCommand::Alter(changes.collect());
    Ok(gather::ask(call, command, move |call, reply| {
        let Reply::Login(LoginReply::Altered(outcomes)) = reply else {
            return Err(call.unexpected());
        };
        let mut outcomes = outcomes.into_iter();
        let results = planned.into_iter().map(|(name, change)| {
            let outcome = change.and_then(|_| {
                let outcome = outcomes.next().unwrap_or(Err(MetadataError::TimedOut));
                outcome.map_err(|error| (error_map::metadata(&error), error.to_string()))
            });
            let (code, why) = match outcome {
                Ok(()) => (Code::None, None),
                Err((code, why)) => (code, Some(StrBytes::from(why))),
            };
            build!(AlterUserScramCredentialsResult {
                user: StrBytes::from(name),
                error_code: code.to_wire(),
                error_message: why,
            })
        });
        let results = results.collect();
        call.respond(&build!(AlterUserScramCredentialsResponse { results }))
    }))
}
