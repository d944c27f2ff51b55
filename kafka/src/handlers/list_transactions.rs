//! `ListTransactions` (66).
//!
//! Owns: the filters.
//! Never: keeps transactions.
//! Invariants: a state that Kafka does not know is named in the answer.
//! Source: docs/design/kafka.md#administration; KIP-664, KIP-994 (1), KIP-1152 (2).

use api::error::GroupError;
use api::transaction::TransactionListing;
use api::{CoordinatorCommand, CoordinatorReply, Reply, SessionError};
use model::ids::ShardId;
use model::time::Timestamp;
use regex_lite::{Regex, RegexBuilder};

use super::values;
use crate::codec::message::list_transactions_response::TransactionState;
use crate::codec::message::{ListTransactionsRequest, ListTransactionsResponse};
use crate::codec::{StrBytes, build};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{Call, FanOut, Step};

const STATES: [&str; 8] = [
    "Empty",
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "CompleteCommit",
    "CompleteAbort",
    "Dead",
    "PrepareEpochFence",
];

/// Bytes that a pattern may take when it is compiled.
const PATTERN_BYTES_MAX: usize = 64 * 1024;

type Outcome = Result<Vec<TransactionListing>, GroupError>;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let mut body: ListTransactionsRequest = call.decode(request)?;
    let Ok(pattern) = pattern(body.transactional_id_pattern.as_ref()) else {
        let error_code = Code::InvalidRegularExpression.to_wire();
        let refused = call.respond(&build!(ListTransactionsResponse { error_code }));
        return refused.map(Step::Done);
    };
    let (known, unknown_state_filters): (Vec<_>, Vec<_>) = body
        .state_filters
        .drain(..)
        .partition(|state| STATES.contains(&state.as_str()));
    if known.is_empty() && !unknown_state_filters.is_empty() {
        // An unknown state matches no transaction.
        let none = build!(ListTransactionsResponse {
            unknown_state_filters
        });
        return call.respond(&none).map(Step::Done);
    }
    body.state_filters = values::distinct(known);
    body.producer_id_filters.sort_unstable();
    let mut fan = FanOut::new();
    for shard in 0..call.context.shards {
        let shard = ShardId::new(shard);
        fan.ask(call, CoordinatorCommand::ListTransactions { shard });
    }
    let now = call.now.wall;
    fan.finish(call, unpack_reply, move |call, outcomes| {
        let response = match outcomes.into_iter().collect::<Result<Vec<_>, _>>() {
            Ok(listed) => {
                let listed = listed.into_iter().flatten();
                let wanted = listed.filter(|one| {
                    let is_named = pattern
                        .as_ref()
                        .is_none_or(|wanted| wanted.is_match(&one.id));
                    is_named && is_wanted(&body, one, now)
                });
                let mut transaction_states: Vec<_> = wanted.map(entry).collect();
                transaction_states
                    .sort_by(|left, right| left.transactional_id.cmp(&right.transactional_id));
                build!(ListTransactionsResponse {
                    unknown_state_filters,
                    transaction_states
                })
            }
            Err(error) => {
                build!(ListTransactionsResponse {
                    error_code: error_map::group(error).to_wire()
                })
            }
        };
        call.respond(&response)
    })
}

/// The pattern has to match the whole of an id, as in Kafka.
fn pattern(wanted: Option<&StrBytes>) -> Result<Option<Regex>, regex_lite::Error> {
    let wanted = wanted.filter(|pattern| !pattern.is_empty());
    let compile = |pattern: &StrBytes| {
        let mut builder = RegexBuilder::new(&format!("^(?:{})$", pattern.as_str()));
        builder.size_limit(PATTERN_BYTES_MAX).build()
    };
    wanted.map(compile).transpose()
}

fn unpack_reply(reply: Reply) -> Option<Outcome> {
    let Reply::Coordinator(CoordinatorReply::Transactions(result)) = reply else {
        return None;
    };
    Some(result)
}

// An empty filter lets everything pass; a duration is that of an open transaction, ms.
fn is_wanted(body: &ListTransactionsRequest, one: &TransactionListing, now: Timestamp) -> bool {
    let states = &body.state_filters;
    let producers = &body.producer_id_filters;
    let producer = values::wire_producer(one.producer.id);
    let is_old = || {
        let started = one.started.map(Timestamp::as_millis);
        started.is_some_and(|since| now.as_millis().saturating_sub(since) > body.duration_filter)
    };
    (states.is_empty()
        || states
            .iter()
            .any(|state| state.as_str() == one.state.name()))
        && (producers.is_empty() || producers.binary_search(&producer).is_ok())
        && (body.duration_filter < 0 || is_old())
}

fn entry(one: TransactionListing) -> TransactionState {
    build!(TransactionState {
        transactional_id: StrBytes::from(one.id),
        producer_id: values::wire_producer(one.producer.id),
        transaction_state: StrBytes::from(one.state.name()),
    })
}
