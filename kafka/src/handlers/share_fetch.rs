//! `ShareFetch` (78) and `ShareAcknowledge` (79): a member of a share group settles records and takes new ones.
//!
//! Owns: admission of a request, and the meaning of acknowledgements.
//! Never: asks the coordinator whether the member exists; nor does Kafka.
//! Invariants: an invalid acknowledgement settles nothing in its partition; the work for a range does not depend on its length.
//! Source: docs/design/kafka.md#share-groups; KIP-932 (1), KIP-1206 and KIP-1222 (2).

mod round;
mod session;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use api::SessionError;
use api::access::{Operation, Resource};
use api::queue::{AcquireMode, Settlement, Verdict};
use model::limits::queue::RANGES_MAX;
use model::offset::Offset;

use self::round::Round;
pub(crate) use self::session::ShareSession;
use crate::codec::share::{self, Acknowledged, Place, Shape, ShareRequest, Wanted};
use crate::error_map::Code;
use crate::frame::Request;
use crate::gather::{Call, Refusal, Step, malformed};
use crate::limits::{SHARE_PARTITIONS_MAX, SHARE_RANGES_MAX};
use crate::versions::ApiKey;

/// The epoch of a request that opens a session.
const OPENS: i32 = 0;
/// The epoch of a request that closes it.
const CLOSES: i32 = -1;

/// The verdicts of one partition, or why they cannot be read.
type Verdicts = Result<Vec<Settlement>, &'static str>;

/// A request that was admitted.
struct Order {
    group: Arc<str>,
    member: Arc<str>,
    /// The client id; only the request that opens a session has it.
    client: Option<Arc<str>>,
    epoch: i32,
    wanted: Wanted,
    mode: AcquireMode,
    /// In the order of their places.
    named: Vec<(Place, Verdicts)>,
    forgotten: Vec<Place>,
}

pub(super) fn start(call: &mut Call<'_>, request: &Request) -> Result<Step, SessionError> {
    let (api, version) = (request.header.api, request.header.version);
    let shape = match api.key == ApiKey::ShareFetch {
        true => Shape::Fetch,
        false => Shape::Acknowledge,
    };
    let body = share::parse(&request.frame, request.header.body, shape, version)
        .map_err(|error| malformed(api, version, &error))?;
    // The guard judges every command too. Clients expect one error for the group, and no session.
    let denial = call.denial_on(Operation::Read, Resource::Group(&body.group));
    if let Some(refusal) = denial.or_else(|| check(&body, shape).err()) {
        return round::refuse(call, shape, refusal).map(Step::Done);
    }
    let mut room = SHARE_RANGES_MAX;
    let named = body.named.iter().map(|(place, acknowledged)| {
        let verdicts = verdicts(acknowledged, &body, room.min(RANGES_MAX));
        room -= verdicts.as_ref().map_or(0, Vec::len);
        (*place, verdicts)
    });
    let named = named.collect();
    let order = Order {
        group: body.group.as_ref().into(),
        member: body.member.as_ref().into(),
        client: (body.epoch == OPENS).then(|| request.client_id().as_ref().into()),
        epoch: body.epoch,
        wanted: body.wanted,
        mode: match body.mode {
            0 => AcquireMode::BatchOptimized,
            _ => AcquireMode::RecordLimit,
        },
        named,
        forgotten: body.forgotten,
    };
    Ok(Step::Poll(Box::new(Round::new(shape, order))))
}

/// Runs the checks that need no session.
fn check(body: &ShareRequest<'_>, shape: Shape) -> Result<(), Refusal> {
    let opens = body.epoch == OPENS;
    if opens && shape == Shape::Acknowledge {
        let why = "only ShareFetch opens a share session";
        return Err(Refusal::new(Code::InvalidShareSessionEpoch, why));
    }
    if body.named.len() > SHARE_PARTITIONS_MAX {
        return Err(session::too_large());
    }
    let rules = [
        (body.group.is_empty(), "the group id is empty"),
        (body.member.is_empty(), "the member id is empty"),
        (!matches!(body.mode, 0 | 1), "there is no such acquire mode"),
        (
            opens && body.named.values().any(|all| !all.is_empty()),
            "a request that opens a share session cannot acknowledge records",
        ),
        (
            body.is_renewal && body.wanted != Wanted::default(),
            "a request that renews locks cannot fetch: set its wait, bytes and records to 0",
        ),
    ];
    match rules.into_iter().find(|(is_broken, _)| *is_broken) {
        Some((_, why)) => Err(Refusal::new(Code::InvalidRequest, why)),
        None => Ok(()),
    }
}

/// Joins neighbours with the same verdict.
fn verdicts(all: &[Acknowledged<'_>], body: &ShareRequest<'_>, ranges_max: usize) -> Verdicts {
    let mut ranges: Vec<Settlement> = Vec::new();
    for one in all {
        let (first, last) = bounds(one)?;
        if ranges.last().is_some_and(|before| before.last >= first) {
            return Err("acknowledged ranges must rise and must not overlap");
        }
        let mut next = first.get();
        for run in one.kinds.chunk_by(u8::eq) {
            let is_whole = run.len() == one.kinds.len();
            let end = if is_whole {
                last.get() + 1
            } else {
                next + run.len() as u64
            };
            let verdict = verdict(run.first().copied(), body)?;
            let (first, last) = (Offset::new(next), Offset::new(end - 1));
            match ranges.last_mut() {
                Some(before) if before.last.get() + 1 == next && before.verdict == verdict => {
                    before.last = last;
                }
                Some(_) | None => ranges.push(Settlement {
                    first,
                    last,
                    deliveries: None,
                    verdict,
                }),
            }
            if ranges.len() > ranges_max {
                return Err("the request acknowledges too many ranges: send fewer at once");
            }
            next = end;
        }
    }
    Ok(ranges)
}

fn bounds(one: &Acknowledged<'_>) -> Result<(Offset, Offset), &'static str> {
    let offsets = Offset::from_wire(one.first).zip(Offset::from_wire(one.last));
    let (first, last) = offsets.filter(|(first, last)| first <= last).ok_or(
        "an acknowledged range must begin at 0 or later and must not end before it begins",
    )?;
    let count = one.kinds.len() as u64;
    match count == 1 || count == last.get() - first.get() + 1 {
        true => Ok((first, last)),
        false => Err("an acknowledged range needs one type, or one for each of its offsets"),
    }
}

fn verdict(kind: Option<u8>, body: &ShareRequest<'_>) -> Result<Verdict, &'static str> {
    match kind {
        Some(0) => Ok(Verdict::Gap),
        Some(1) => Ok(Verdict::Accept),
        Some(2) => Ok(Verdict::Release { after_ms: None }),
        Some(3) => Ok(Verdict::Reject { why: None }),
        Some(4) if body.is_renewal => Ok(Verdict::Renew),
        Some(4) => Err("a renewal needs version 2 of the request, with IsRenewAck set"),
        Some(_) | None => Err("there is no such type of acknowledgement"),
    }
}
