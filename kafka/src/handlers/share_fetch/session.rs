//! The share session of a connection.
//!
//! Owns: its member, its epoch, its partitions, and where the next request begins to ask.
//! Never: outlives its connection, or serves another one.
//! Invariants: every partition that was asked for records stays known until the session ends, and is then told of that end.
//! Source: docs/design/kafka.md#share-groups; KIP-932.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::metadata::TopicKey;
use api::queue::{QueueCommand, QueueError, QueueKey};
use api::{CommandSink, Ticket};
use model::ids::PartitionId;

use super::{CLOSES, Order};
use crate::codec::share::{Place, Shape};
use crate::error_map::Code;
use crate::gather::Refusal;
use crate::handlers::values;
use crate::limits::SHARE_PARTITIONS_MAX;

/// The ticket of a command without a reply. No request has it.
const UNANSWERED: Ticket = Ticket(u64::MAX);

/// One member's session.
#[derive(Debug)]
pub(crate) struct ShareSession {
    pub(super) group: Arc<str>,
    pub(super) member: Arc<str>,
    pub(super) client: Arc<str>,
    /// The epoch of the next request.
    epoch: i32,
    seats: BTreeMap<Place, Seat>,
    /// The partition behind which the next request begins: as a rule, the last that had records.
    pub(super) last_served: Option<Place>,
    /// How long locks last, ms, as the last partition said.
    pub(super) lock_ms: u32,
}

#[derive(Clone, Copy, Debug, Default)]
struct Seat {
    is_fetched: bool,
    /// The member may hold records there, even after the partition was forgotten.
    was_asked: bool,
    /// Its last `Acquire` waited in vain for the queue.
    has_stalled: bool,
}

impl ShareSession {
    /// Opens or continues the connection's session. A refusal that leaves a session has not changed it.
    ///
    /// # Errors
    /// The request does not fit the session, or the session would be too large.
    pub(super) fn enter<'s>(
        kept: &'s mut Option<Box<Self>>,
        (shape, order): (Shape, &Order),
        out: &mut CommandSink,
    ) -> Result<&'s mut Self, Refusal> {
        if let Some(client) = &order.client {
            Self::end(kept, out);
            *kept = Some(Box::new(Self::new(order, client)));
        }
        let own = kept.as_deref_mut();
        let own = own.filter(|own| (&own.group, &own.member) == (&order.group, &order.member));
        let own = own.ok_or_else(not_found)?;
        if order.epoch != own.epoch && order.epoch != CLOSES {
            let why = format!("the next epoch of the share session is {}", own.epoch);
            return Err(Refusal::new(Code::InvalidShareSessionEpoch, why));
        }
        own.epoch = own.epoch.checked_add(1).unwrap_or(1);
        if shape == Shape::Fetch && order.epoch != CLOSES {
            own.update(order);
            if own.seats.len() > SHARE_PARTITIONS_MAX {
                Self::end(kept, out);
                return Err(too_large());
            }
        }
        kept.as_deref_mut().ok_or_else(not_found)
    }

    /// Ends the connection's session, if it has one, and frees all that it holds.
    pub(crate) fn end(kept: &mut Option<Box<Self>>, out: &mut CommandSink) {
        let Some(session) = kept.take() else { return };
        for place in session.asked() {
            let command = QueueCommand::Disconnect(session.queue(place));
            out.push(UNANSWERED, command.into());
        }
    }

    /// The partitions to fetch from, in order.
    pub(super) fn fetched(&self) -> impl Iterator<Item = Place> {
        let seats = self.seats.iter().filter(|(_, seat)| seat.is_fetched);
        seats.map(|(place, _)| *place)
    }

    /// The partitions where the member may hold records.
    fn asked(&self) -> impl Iterator<Item = Place> {
        let seats = self.seats.iter().filter(|(_, seat)| seat.was_asked);
        seats.map(|(place, _)| *place)
    }

    /// Notes that a partition is about to be asked for records.
    pub(super) fn note_asked(&mut self, place: Place) {
        self.seats.entry(place).or_default().was_asked = true;
    }

    /// Notes how a partition has answered an `Acquire`.
    pub(super) fn note_answer(&mut self, place: Place, error: Option<&QueueError>) {
        self.seats.entry(place).or_default().has_stalled = error == Some(&QueueError::Loading);
    }

    /// Whether the next `Acquire` of a partition is likely to take seconds.
    pub(super) fn has_stalled(&self, place: Place) -> bool {
        self.seats.get(&place).is_some_and(|seat| seat.has_stalled)
    }

    /// The member's queue in a partition. A negative index names one that no topic has.
    pub(super) fn queue(&self, (topic, index): Place) -> QueueKey {
        QueueKey {
            group: Arc::clone(&self.group),
            topic: TopicKey::Id(topic),
            partition: values::partition(index).unwrap_or(PartitionId::new(u32::MAX)),
        }
    }

    fn new(order: &Order, client: &Arc<str>) -> Self {
        Self {
            group: Arc::clone(&order.group),
            member: Arc::clone(&order.member),
            client: Arc::clone(client),
            epoch: order.epoch,
            seats: BTreeMap::new(),
            last_served: None,
            lock_ms: 0,
        }
    }

    /// A client names a partition for its last acknowledgements and forgets it in the same request.
    fn update(&mut self, order: &Order) {
        for (place, _) in &order.named {
            self.seats.entry(*place).or_default().is_fetched = true;
        }
        for place in &order.forgotten {
            match self.seats.get_mut(place) {
                Some(seat) if seat.was_asked => seat.is_fetched = false,
                Some(_) | None => _ = self.seats.remove(place),
            }
        }
    }
}

/// The refusal of a session with too many partitions.
pub(super) fn too_large() -> Refusal {
    let why = format!(
        "a share session has {SHARE_PARTITIONS_MAX} partitions of one broker at most: subscribe to fewer topics, or start more members"
    );
    Refusal::new(Code::ShareSessionLimitReached, why)
}

fn not_found() -> Refusal {
    let why = "this connection has no share session of that member: open one with epoch 0";
    Refusal::new(Code::ShareSessionNotFound, why)
}
