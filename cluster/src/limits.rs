//! Bounds and intervals of the control core, with unit and reason.
//!
//! Owns: the numbers.
//! Never: decides safety: a wrong interval costs only availability.
//! Invariants: tied by the assertions below.
//! Source: ARCHITECTURE.md#invariants (A9, A11), docs/design/metadata.md#control-links.

use std::time::Duration;

/// Bytes of a frame on a control link: the largest entry with room to spare.
pub const FRAME_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Bytes of one chunk of a snapshot.
pub const CHUNK_BYTES: usize = 256 * 1024;
/// Unacknowledged chunks on a link. A heartbeat waits behind at most these.
pub(crate) const CHUNKS_INFLIGHT_MAX: usize = 4;
/// Bytes of a peer's address.
pub(crate) const ADDRESS_BYTES_MAX: usize = 2_048;
/// Open control links: a few for each possible broker.
pub(crate) const LINKS_MAX: usize = 4_096;

/// One tick of Raft.
pub(crate) const TICK: Duration = Duration::from_millis(50);
/// A silent leader is replaced after one to two times this many ticks.
pub(crate) const ELECTION_TICKS: usize = 20;
/// Ticks between the leader's heartbeats.
pub(crate) const HEARTBEAT_TICKS: usize = 2;

/// Time between pings on a link.
pub(crate) const PING_INTERVAL: Duration = Duration::from_millis(250);
/// A link is closed when no ping has come back for this long.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(2);
/// Longest pause between dials. A node that returns dials by itself, so this matters only after a network fault.
pub(crate) const REDIAL_PAUSE_MAX: Duration = Duration::from_millis(500);
/// A dial without an outcome is repeated after this long.
pub(crate) const DIAL_WAIT_MAX: Duration = Duration::from_secs(3);
/// How long a dial to an address from mDNS may be under way. It exceeds the shell's timeout of a dial.
pub(crate) const SIGHTED_DOUBT: Duration = Duration::from_secs(10);

/// Proposals that are not answered yet; more are refused.
pub(crate) const PROPOSALS_MAX: usize = 4_096;
/// Bytes of those proposals.
pub(crate) const PROPOSAL_BYTES_MAX: usize = raft_host::limits::UNCOMMITTED_BYTES_MAX;
/// A proposal in a cluster is answered within this time, which covers two elections.
pub(crate) const PROPOSAL_WAIT_MAX: Duration = Duration::from_secs(5);
/// Messages for the controller that wait until a new leader has applied its first entry; all are repeated anyway.
pub(crate) const EARLY_FRAMES_MAX: usize = 64;
/// Deltas that are kept while the cores recover; more are replaced by a single one.
pub(crate) const DELTAS_KEPT_MAX: usize = 1_024;

/// A write that takes longer gets a warning, and the leader hands over.
pub(crate) const STALL_WARNING: Duration = Duration::from_secs(2);
/// Pause before a write that found no room, or a failed step of the start, is tried again.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Entries that a learner may lack when it becomes a voter.
pub(crate) const PROMOTION_LAG_MAX: u64 = 1_000;
/// A node that is about to become a voter delays its readiness by at most this.
pub(crate) const PROMOTION_WAIT_MAX: Duration = Duration::from_secs(3);
/// A leader that stops waits this long for a successor.
pub(crate) const TRANSFER_WAIT_MAX: Duration = Duration::from_secs(1);
/// A broker that has handed its partitions over serves for this long. Its clients then hear of the new leaders in a response,
/// instead of losing a connection, and the successors get its last records, for which they wait half a second.
pub(crate) const LINGER: Duration = Duration::from_millis(600);
/// Fewest entries between state hashes. A hash is an entry itself, so it must not cause the next one.
pub(crate) const HASH_ENTRIES_MIN: u64 = 16;

const _: () = assert!(2 * raft_host::limits::ENTRY_BYTES_MAX <= FRAME_BYTES_MAX);
const _: () = assert!(4 * PING_INTERVAL.as_millis() < SILENCE_MAX.as_millis());
const _: () = assert!(broker::metadata::apply::BROKERS_MAX <= raft_host::limits::LEARNERS_MAX);

/// The pause between two attempts of a leaving leader to hand over. It takes no proposals during an attempt.
pub(crate) const TRANSFER_PAUSE: Duration = Duration::from_secs(5);
