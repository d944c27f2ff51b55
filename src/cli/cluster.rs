//! `rapidmq cluster`: the verbs for several brokers.
//!
//! Owns: their list.
//! Never: speaks Kafka's protocol, which has no API for them.
//! Invariants: each verb works on any broker of the cluster.
//! Source: ADR-0038.

mod elect;
mod invite;
mod status;

use clap::Subcommand;

use super::failure::Failure;

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Print a token that lets one broker join.
    Invite(invite::Invite),
    /// Show the brokers, the partitions below strength, and what to do about problems.
    Status(status::Status),
    /// Return partitions to their preferred leaders, or give a partition a leader at a loss.
    Elect(elect::Elect),
}

/// Runs a cluster verb.
///
/// # Errors
/// The broker refused the request or cannot be reached.
pub(crate) fn run(verb: &Verb) -> Result<(), Failure> {
    match verb {
        Verb::Invite(args) => invite::run(args),
        Verb::Status(args) => status::run(args),
        Verb::Elect(args) => elect::run(args),
    }
}
