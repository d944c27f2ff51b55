//! `DescribeTransactions` (65).
//!
//! Owns: the form of a transactional id's state on the wire.
//! Never: keeps transactions.
//! Invariants: each id is answered once.
//! Source: docs/design/kafka.md#administration; KIP-664.

use std::collections::BTreeMap;

use api::error::TransactionError;
use api::transaction::TransactionView;
use api::{Reply, SessionError, TransactionCommand, TransactionReply};
use model::time::Timestamp;

use super::values;
use crate::codec::message::describe_transactions_response::{TopicData, TransactionState};
use crate::codec::message::{DescribeTransactionsRequest, DescribeTransactionsResponse};
use crate::codec::{StrBytes, build};
use crate::error_map;
use crate::frame::Request;
use crate::gather::{Call, FanOut, Step};

type Outcome = Result<TransactionView, TransactionError>;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: DescribeTransactionsRequest = call.decode(request)?;
    let ids = values::distinct(body.transactional_ids);
    let mut fan = FanOut::new();
    for id in &ids {
        let id = values::text(id);
        fan.ask(call, TransactionCommand::Describe { id });
    }
    fan.finish(call, unpack_reply, move |call, outcomes| {
        let states = ids.into_iter().zip(outcomes);
        let transaction_states = states.map(|(id, outcome)| entry(id, outcome)).collect();
        call.respond(&build!(DescribeTransactionsResponse { transaction_states }))
    })
}

fn unpack_reply(reply: Reply) -> Option<Outcome> {
    let Reply::Transaction(TransactionReply::Described(result)) = reply else {
        return None;
    };
    Some(result)
}

fn entry(transactional_id: StrBytes, outcome: Outcome) -> TransactionState {
    let view = match outcome {
        Ok(view) => view,
        Err(error) => {
            return build!(TransactionState {
                error_code: error_map::transaction(error).to_wire(),
                transactional_id,
            });
        }
    };
    let mut topics = BTreeMap::<String, Vec<i32>>::new();
    for (topic, partition) in view.partitions {
        let partition = values::wire_partition(partition);
        topics.entry(topic).or_default().push(partition);
    }
    let topics = topics.into_iter().map(|(topic, partitions)| {
        let topic = StrBytes::from(topic);
        build!(TopicData { topic, partitions })
    });
    let listing = view.listing;
    build!(TransactionState {
        transactional_id,
        transaction_state: StrBytes::from(listing.state.name()),
        transaction_timeout_ms: i32::try_from(view.timeout_ms).unwrap_or(i32::MAX),
        transaction_start_time_ms: listing.started.map_or(-1, Timestamp::as_millis),
        producer_id: values::wire_producer(listing.producer.id),
        producer_epoch: values::wire_producer_epoch(listing.producer.epoch),
        topics: topics.collect(),
    })
}
