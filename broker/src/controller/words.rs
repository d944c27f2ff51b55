//! What an agent tells the operator.
//!
//! Owns: the lines of the log, and the reasons for which a process must end.
//! Never: writes them.
//! Invariants: a refusal says what happened, why, and what to do.
//! Source: docs/design/controller.md#registration.

use std::fmt;

use model::ids::{BrokerId, ShardId};

/// Why this process cannot be its broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The registered process still answers the controller.
    #[error(
        "broker {0} is already running: another process with this id answers the controller. Stop that process, or \
         join with an empty data directory and a new invitation"
    )]
    Alive(BrokerId),
    /// Another process registered while this one was silent.
    #[error(
        "another process has registered as broker {0} while this one did not answer. Keep only one of them; to add a \
         broker, join with an empty data directory and a new invitation"
    )]
    Replaced(BrokerId),
}

/// A line for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Note {
    /// The controller accepts a new process.
    Registering(BrokerId),
    /// The controller lets a broker serve, except on these cores.
    Active(BrokerId, Vec<ShardId>),
    /// The controller fences a broker whose process has ended.
    Down(BrokerId),
    /// The controller fences a broker whose session has expired.
    Silent(BrokerId),
    /// The controller fences a broker at its request.
    Stopping(BrokerId),
    /// The controller removes a decommissioned broker.
    Removing(BrokerId),
    /// This broker stops although it may still lead.
    NoHandover,
    /// The named partition stays without a leader.
    NoCompleteLog(String),
    /// The named partition of a topic in memory goes on with this broker's log.
    MemoryLost(String, BrokerId),
}

impl Note {
    /// Whether an operator should look.
    #[must_use]
    pub fn is_warning(&self) -> bool {
        match self {
            Self::Registering(_) | Self::Stopping(_) | Self::Removing(_) | Self::NoHandover => {
                false
            }
            Self::Active(_, unfit) => !unfit.is_empty(),
            Self::Down(_) | Self::Silent(_) | Self::NoCompleteLog(_) | Self::MemoryLost(..) => true,
        }
    }
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Registering(id) => write!(f, "registering a new process of broker {id}"),
            Self::Active(id, unfit) if unfit.is_empty() => write!(f, "broker {id} is fit to serve"),
            Self::Active(id, unfit) => write!(
                f,
                "moving leaderships away from broker {id}: {} of its cores are silent or wait for the disk",
                unfit.len()
            ),
            Self::Down(id) => write!(f, "fencing broker {id}: its process is gone"),
            Self::Silent(id) => write!(f, "fencing broker {id}: its session has expired"),
            Self::Stopping(id) => {
                write!(f, "broker {id} is stopping and hands over its partitions")
            }
            Self::Removing(id) => write!(f, "removing the decommissioned broker {id}"),
            Self::NoHandover => {
                f.write_str("stopping without a handover: no controller answered in time")
            }
            Self::NoCompleteLog(name) => write!(
                f,
                "{name} has no leader: no eligible replica that answered is known to hold all committed records; see `rapidmq cluster status`"
            ),
            Self::MemoryLost(name, id) => write!(
                f,
                "{name} may have lost records: it is kept in memory and all its replicas crashed; broker {id} has the longest log and leads"
            ),
        }
    }
}
