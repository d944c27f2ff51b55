//! The cost of authorizing one small produce request.
//!
//! Owns: the function `guard-produce`: every call that the pump makes to the guard for that request.
//! Never: counts the first request to a topic, which is authorized in full.
//! Invariants: the request is allowed by a prefix, among a thousand entries of other users.
//! Source: ADR-0022.

use std::hint::black_box;
use std::rc::Rc;

use api::access::{Authorizer as _, Operation, Principal, Proof, Resource};
use api::acl::Acl;
use api::{Command, Origin, Reply};
use broker::metadata::MetadataCommand;
use broker::{BrokerConfig, Guard};
use model::time::Now;

use super::shard::{Appending, Rig};
use super::{Hot, HotError};

struct Guarding {
    guard: Rc<Guard>,
    now: Now,
    origin: Origin,
    command: Command,
    reply: Reply,
}

pub(super) fn produce() -> Result<Box<dyn Hot>, HotError> {
    let mut config = BrokerConfig::default();
    config.access.is_enforced = true;
    let mut appending = Appending::on(Rig::new(config, 1, &[])?)?;
    let [first, command] = [0; 2].map(|partition| appending.command(partition));
    let rig = &mut appending.rig;
    let entry = |user| {
        Acl::allow(
            &format!("User:{user}"),
            Operation::Write,
            Resource::Topic("t*"),
        )
        .with_star_as_prefix()
    };
    rig.apply(&MetadataCommand::CreateAcls(
        (0..1_000).map(entry).collect(),
    ))?;
    let (now, origin) = (rig.now, rig.origin());
    let guard = rig.shard.guard().ok_or_else(refused)?;
    guard.enter(
        now,
        origin.caller.connection,
        Principal::new("7", [10, 0, 0, 7].into(), Proof::Certificate).into(),
    );
    let first = rig
        .shard
        .guard_command(now, origin, None, first)
        .ok_or_else(refused)?;
    let reply = rig.ask(first)?;
    Ok(Box::new(Guarding {
        guard,
        now,
        origin,
        command,
        reply,
    }))
}

impl Hot for Guarding {
    fn step(&mut self) -> Result<(), HotError> {
        let is_cleared = self.guard.clears(self.origin, black_box(&self.command));
        self.guard
            .review(self.now, self.origin, black_box(&mut self.reply));
        (is_cleared && self.guard.poll_dismissed().is_none())
            .then_some(())
            .ok_or_else(refused)
    }
}

fn refused() -> HotError {
    HotError::wrong("an append")(&"the guard does not clear it")
}
