//! `rapidmq cluster`: the verbs for several brokers.
//!
//! Owns: their list.
//! Never: speaks Kafka's protocol, which has no API for them.
//! Invariants: each verb but `recover` works on any running broker of the cluster.
//! Source: ADR-0038.

mod before_stop;
mod elect;
mod game_day;
mod invite;
mod may_stop;
mod moves;
mod plan;
mod recover;
mod status;
mod upgrade;

use api::moves::Duty;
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
    /// Move partitions to other brokers, cancel moves, or show them.
    Reassign(moves::Reassign),
    /// Even out the replicas and leaders of all brokers.
    Balance(plan::Terms),
    /// Move all replicas off a broker, and keep new ones away.
    Drain(moves::Empty),
    /// Drain a broker, and then remove it from the cluster.
    Decommission(moves::Empty),
    /// Say whether a broker can stop without interrupting a partition or the quorum.
    MayStop(may_stop::MayStop),
    /// Practise failures: inflict a fault that ends by itself, and time the recovery.
    #[command(subcommand)]
    GameDay(game_day::Verb),
    /// Show the release of each broker, and raise the feature level when all support a higher one.
    Upgrade(upgrade::Upgrade),
    /// Let stopped brokers go on after most voters' disks are lost for good.
    Recover(recover::Recover),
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
        Verb::Reassign(args) => moves::reassign(args),
        Verb::Balance(terms) => moves::balance(terms),
        Verb::Drain(args) => moves::empty(args, Duty::Draining),
        Verb::Decommission(args) => moves::empty(args, Duty::Leaving),
        Verb::MayStop(args) => may_stop::run(args),
        Verb::GameDay(verb) => game_day::run(verb),
        Verb::Upgrade(args) => upgrade::run(args),
        Verb::Recover(args) => recover::run(args),
    }
}
