//! Errands: commands that one broker carries out for another.
//!
//! Owns: [`Errand`], [`Answer`], their bytes, and the list of commands that travel.
//! Never: authorizes; the sender has done so, and links exist only between members.
//! Invariants: decoding never panics and allocates in proportion to its input; only a command that [`can_travel`] decodes.
//! Source: docs/design/failover.md#errands, ADR-0041.

mod field;
mod layouts;
mod queues;
#[cfg(test)]
mod tests;

use api::{
    Command, GroupCommand, PartitionCommand, QueueCommand, Reply, SurveyCommand, TransactionCommand,
};
use bytes::Bytes;
use model::ids::MetaIndex;
use model::offset::LeaderEpoch;
use model::wire::{DecodeError, Reader, Writer};

use crate::peer::PeerCore;
use field::{Field, illegal};

/// The first byte of an errand and of an answer.
const VERSION: u8 = 1;

/// The terms on which a command is carried out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Errand {
    /// The core that asks.
    pub from: PeerCore,
    /// The sender's broker epoch and ticket. It rises with every errand of that core.
    pub number: (MetaIndex, u64),
    /// The epoch in which the receiver must lead the command's partition.
    pub leader_epoch: LeaderEpoch,
    /// How long a fetch waits for records, ms. Brokers share no clock.
    pub wait_ms: u32,
}

/// The outcome of an errand.
#[derive(Debug)]
pub enum Answer {
    /// The command was not carried out, and never will be.
    Declined,
    /// The command may have been carried out.
    Unknown,
    /// The command's reply.
    Reply(Reply),
}

/// Whether another broker can carry the command out.
#[must_use]
pub fn can_travel(command: &Command) -> bool {
    use {GroupCommand as Group, PartitionCommand as Partition, SurveyCommand as Survey};
    match command {
        Command::Partition(Partition::Append(append)) => !append.info.is_transactional,
        Command::Partition(Partition::AppendIf(one)) => !one.append.info.is_transactional,
        Command::Group(Group::Commit(commit)) => commit.transaction.is_none(),
        Command::Queue(command) => {
            !matches!(command, QueueCommand::Disconnect(_) | QueueCommand::Topics)
        }
        Command::Partition(
            Partition::Fetch(_)
            | Partition::CancelFetch { .. }
            | Partition::ListOffset(_)
            | Partition::DeleteRecords(_)
            | Partition::Delay(_)
            | Partition::Key(_)
            | Partition::EndTransaction(_),
        )
        | Command::Group(
            Group::FetchCommitted(_)
            | Group::Describe { .. }
            | Group::Delete { .. }
            | Group::DeleteOffsets { .. },
        )
        | Command::Survey(
            Survey::Partitions { .. }
            | Survey::Bytes { .. }
            | Survey::Groups { .. }
            | Survey::Call(_),
        )
        | Command::Transaction(TransactionCommand::Join(_)) => true,
        _ => false,
    }
}

/// A copy of a command that can travel; `None` if a number in it is out of range.
#[must_use]
pub fn duplicate(command: &Command) -> Option<Command> {
    debug_assert!(can_travel(command), "the command has a layout");
    if let Command::Partition(PartitionCommand::Fetch(fetch)) = command {
        // Its instant does not travel.
        return Some(PartitionCommand::Fetch(fetch.clone()).into());
    }
    if let Command::Queue(command) = command {
        return Some(command.clone().into());
    }
    let mut out = Writer::new();
    command.put(out.u8(VERSION));
    decode(out.as_slice()).ok()
}

impl Errand {
    /// The bytes of this errand with its command.
    #[must_use]
    pub fn encode(&self, command: &Command) -> Bytes {
        debug_assert!(can_travel(command), "the command has a layout");
        let mut out = Writer::new();
        (VERSION, *self).put(&mut out);
        command.put(&mut out);
        out.into_bytes()
    }

    /// Reads an errand and its command.
    ///
    /// # Errors
    /// The bytes are malformed, or of another version.
    pub fn decode(bytes: &[u8]) -> Result<(Self, Command), DecodeError> {
        let (errand, command) = decode(bytes)?;
        debug_assert!(can_travel(&command), "only these commands have a layout");
        Ok((errand, command))
    }
}

impl Answer {
    /// Its bytes.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        self.put(out.u8(VERSION));
        out.into_bytes()
    }

    /// Reads an answer.
    ///
    /// # Errors
    /// The bytes are malformed, or of another version.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        decode(bytes)
    }
}

fn decode<T: Field>(bytes: &[u8]) -> Result<T, DecodeError> {
    let mut from = Reader::new(bytes, "errand");
    let value = match from.u8()? {
        VERSION => T::read(&mut from)?,
        other => return Err(illegal("errand version", other)),
    };
    from.end().map(|()| value)
}
