//! Calls from the gateways of other brokers to this broker's gateway.
//!
//! Owns: the open calls, and the gateway's wait for them.
//! Never: reads a request or a response; keeps a timer, because the caller's errand has one.
//! Invariants: every call gets one reply; open calls are bounded, also while the gateway hangs.
//! Source: docs/design/gateway.md#calls-between-gateways, ADR-0048.

use std::collections::BTreeMap;

use api::{Origin, SurveyReply};
use bytes::Bytes;

use super::Shard;

/// Calls that wait for the gateway. A caller gives up after a second, so the oldest one makes room.
const OPEN_MAX: usize = 256;

/// Bytes of a request: the largest is an address or the ledger of a game day.
const REQUEST_BYTES_MAX: usize = 256 << 10;

#[derive(Debug, Default)]
pub(super) struct Calls {
    listener: Option<Origin>,
    /// Each caller, with its request until the gateway has taken that.
    open: BTreeMap<u64, (Origin, Option<Bytes>)>,
    last: u64,
}

impl Shard {
    pub(super) fn take_call(&mut self, origin: Origin, request: Bytes) {
        if request.len() > REQUEST_BYTES_MAX {
            return self.reply(origin, SurveyReply::Called(None));
        }
        self.calls.last += 1;
        let call = self.calls.last;
        let before = self.calls.open.insert(call, (origin, Some(request)));
        debug_assert!(before.is_none(), "a number is used once");
        self.end_call(call.saturating_sub(OPEN_MAX as u64), None);
        debug_assert!(self.calls.open.len() <= OPEN_MAX, "open calls are bounded");
        self.pass_calls_on();
    }

    pub(super) fn listen(&mut self, origin: Origin) {
        debug_assert_eq!(self.config.shard.get(), 0, "the first shard takes calls");
        if let Some(earlier) = self.calls.listener.replace(origin) {
            self.reply(earlier, SurveyReply::Heard(Vec::new()));
        }
        self.pass_calls_on();
    }

    pub(super) fn end_call(&mut self, call: u64, response: Option<Bytes>) {
        if let Some((caller, _)) = self.calls.open.remove(&call) {
            self.reply(caller, SurveyReply::Called(response));
        }
    }

    /// Answers everybody at the start of a stop.
    pub(super) fn end_calls(&mut self) {
        while let Some((_, (caller, _))) = self.calls.open.pop_first() {
            self.reply(caller, SurveyReply::Called(None));
        }
        if let Some(listener) = self.calls.listener.take() {
            self.reply(listener, SurveyReply::Heard(Vec::new()));
        }
    }

    fn pass_calls_on(&mut self) {
        let Calls { listener, open, .. } = &mut self.calls;
        let has_news = open.values().any(|(_, request)| request.is_some());
        if let Some(listener) = listener.take_if(|_| has_news) {
            let all = open.iter_mut();
            let heard = all.filter_map(|(call, (_, request))| Some((*call, request.take()?)));
            let heard = Vec::from_iter(heard);
            debug_assert!(!heard.is_empty(), "the gateway wakes only for a call");
            self.reply(listener, SurveyReply::Heard(heard));
        }
    }
}
