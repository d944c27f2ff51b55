//! The view that a simulated client has of one broker or of a cluster.
//!
//! Owns: the trait [`Network`]. Its defaults describe a single broker.
//! Never: shows a client more than a Kafka library would.
//! Invariants: requests to the same target keep their order while their connection lives.
//! Source: docs/design/testing.md#simulation.

use bytes::{Bytes, BytesMut};
use model::ids::ConnectionId;
use model::prng::Prng;
use model::time::Now;

/// The broker that must get a request.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Target {
    /// Any broker.
    Any,
    /// The leader of a partition.
    Leader(&'static str, i32),
    /// A broker that a fetch response has named.
    Broker(i32),
    /// The coordinator of a group.
    Group(String),
    /// The coordinator of a transactional id.
    Transaction(String),
}

/// Connections, time and chance.
pub trait Network {
    /// Both clocks at this moment of the run.
    fn now(&self) -> Now;

    /// The run's source of chance.
    fn prng(&mut self) -> &mut Prng;

    /// Opens a connection.
    fn connect(&mut self) -> ConnectionId;

    /// Sends one request. It arrives later.
    fn send(&mut self, id: ConnectionId, to: Target, bytes: Bytes);

    /// The bytes that a client received and has not taken yet; `None` if the connection is gone.
    fn inbox(&mut self, id: ConnectionId) -> Option<&mut BytesMut>;

    /// Takes the error code of every response. Returns true if a failover explains it, so the client must retry.
    fn excuses(&mut self, _code: i16) -> bool {
        false
    }

    /// The newest leader epoch that the client knows for a target, or -1.
    fn leader_epoch(&self, _of: &Target) -> i32 {
        -1
    }

    /// Whether a broker's clock has jumped, so that a transaction may have timed out.
    fn has_clock_jumped(&self) -> bool {
        false
    }
}
