//! The part of a Kafka client that finds leaders and coordinators.
//!
//! Owns: one client's sockets, its routes, request timeouts and back-off.
//! Never: learns a route from the ground truth. It sends Metadata and FindCoordinator to random brokers.
//! Invariants: the leader epoch of a route never falls. One broken socket breaks the client's connection, so it sends again.
//! Source: KIP-320, docs/design/testing.md#cluster-simulation.

use std::collections::{BTreeMap, VecDeque};

use bytes::{Bytes, BytesMut};
use cluster::Ending;
use kafka_wire::metadata_request::MetadataRequestTopic;
use kafka_wire::{FindCoordinatorRequest, MetadataRequest};
use kafka_wire_core::{ApiVersion, StrBytes};
use model::ids::ConnectionId;
use model::prng::Prng;
use model::time::{Instant, Now};

use super::fleet::Fleet;
use super::net::{Address, CLIENTS, Packet, Plane, Socket};
use super::notes::Rare;
use super::plan::{index, pick};
use crate::client::{frame, response};
use crate::network::{Network, Target};

const METADATA: ApiVersion = ApiVersion::new(9);
const FIND: ApiVersion = ApiVersion::new(3);
/// The errors that Kafka's clients retry after they have looked the leader or the coordinator up again.
const RETRIABLE: [i16; 15] = [3, 5, 6, 7, 9, 14, 15, 16, 19, 20, 41, 56, 74, 75, 78];
const LOOKUP_TIMEOUT_MS: u64 = 300;
const BACKOFF_MS_MAX: u64 = 500;

#[derive(Clone, Copy, Debug)]
struct Route {
    node: usize,
    epoch: i32,
    is_stale: bool,
}

#[derive(Debug)]
pub(super) struct Library {
    pub(super) address: Address,
    /// Whether a request may reach a broker after the client gave it up. Only idempotence makes that harmless.
    pub(super) has_late_requests: bool,
    connection: Option<ConnectionId>,
    inbox: BytesMut,
    unsent: VecDeque<(Target, Bytes)>,
    routes: BTreeMap<Target, Route>,
    sockets: BTreeMap<usize, Socket>,
    lookup: Option<Socket>,
    /// The deadline of each request in flight.
    deadlines: Vec<(Socket, Instant)>,
    backoff_ms: u64,
    quiet_until: Instant,
}

/// A client's library together with the world that it talks to.
pub(super) struct Port<'a> {
    pub(super) library: &'a mut Library,
    pub(super) fleet: &'a mut Fleet,
}

impl Library {
    pub(super) fn new(client: usize) -> Self {
        Self {
            address: Address {
                node: CLIENTS,
                life: 0,
                thread: client,
            },
            has_late_requests: false,
            connection: None,
            inbox: BytesMut::new(),
            unsent: VecDeque::new(),
            routes: BTreeMap::new(),
            sockets: BTreeMap::new(),
            lookup: None,
            deadlines: Vec::new(),
            backoff_ms: 0,
            quiet_until: Instant::ZERO,
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let retry = (!self.unsent.is_empty() && self.lookup.is_none()).then_some(self.quiet_until);
        self.deadlines
            .iter()
            .map(|(_, deadline)| *deadline)
            .chain(retry)
            .min()
    }

    /// Whether the last request failed.
    pub(super) fn is_retrying(&self) -> bool {
        self.backoff_ms > 0
    }
}

impl Port<'_> {
    /// Takes a packet, or looks at the deadlines.
    pub(super) fn handle(&mut self, packet: Option<(Socket, Packet)>) {
        let now = self.fleet.net.now();
        let (socket, bytes) = match packet {
            Some((socket, Packet::Frame(bytes))) => (socket, bytes),
            None if self
                .library
                .deadlines
                .iter()
                .all(|(_, deadline)| *deadline > now) =>
            {
                return;
            }
            None | Some((_, Packet::Close(_))) => {
                self.disconnect();
                return self.back_off();
            }
        };
        let mut rest = &bytes[..];
        while let Some((len, body)) = rest.split_first_chunk() {
            rest = &body[u32::from_be_bytes(*len) as usize..];
            self.library
                .deadlines
                .extract_if(.., |(asked, _)| *asked == socket)
                .next();
        }
        if self
            .library
            .lookup
            .take_if(|lookup| *lookup == socket)
            .is_none()
        {
            return self.library.inbox.extend_from_slice(&bytes);
        }
        self.fleet.net.send(socket, Packet::Close(Ending::Other));
        if self.learn(&mut bytes.into()).is_none() {
            self.back_off();
        }
    }

    /// Sends the requests whose routes are known, and looks the next route up.
    pub(super) fn flush(&mut self) {
        if self.library.lookup.is_some() || self.library.quiet_until > self.fleet.net.now() {
            return;
        }
        while let Some((target, request)) = self.library.unsent.front().cloned() {
            let any = index(&mut self.fleet.net.prng, self.fleet.machines.len());
            let known = self
                .library
                .routes
                .get(&target)
                .filter(|route| !route.is_stale);
            let node = match target {
                Target::Broker(id) => {
                    self.fleet.notes.reached.insert(Rare::Referred);
                    usize::try_from(id - 1).unwrap_or(any)
                }
                _ => known.map_or(any, |route| route.node),
            };
            if known.is_none()
                && let Some(question) = lookup_of(&target)
            {
                let socket = self.open(node);
                self.library.lookup = Some(socket);
                return self.transmit(socket, question, LOOKUP_TIMEOUT_MS);
            }
            let socket = self
                .library
                .sockets
                .get(&node)
                .copied()
                .unwrap_or_else(|| self.open(node));
            self.library.sockets.insert(node, socket);
            self.library.unsent.pop_front();
            let timeout_ms = pick(self.prng(), &[600, 2_000, 4_000]);
            self.transmit(socket, request, timeout_ms);
        }
    }

    fn open(&mut self, node: usize) -> Socket {
        let core = index(
            &mut self.fleet.net.prng,
            self.fleet.machines[node].cores.into(),
        );
        let ends = [self.library.address, self.fleet.address(node).on(core)];
        self.fleet.net.open(Plane::Client, ends)
    }

    fn transmit(&mut self, socket: Socket, request: Bytes, timeout_ms: u64) {
        self.library
            .deadlines
            .push((socket, self.fleet.net.after_ms(timeout_ms)));
        self.fleet.net.send(socket, Packet::Frame(request));
    }

    fn learn(&mut self, bytes: &mut BytesMut) -> Option<()> {
        let (target, _) = self.library.unsent.front()?;
        let (broker, epoch) = if let Target::Leader(_, index) = target {
            let (_, answer) = response::<MetadataRequest>(bytes, METADATA)?;
            let partition = answer
                .topics
                .first()?
                .partitions
                .iter()
                .find(|one| one.partition_index == *index)?;
            (partition.leader_id, partition.leader_epoch)
        } else {
            let (_, answer) = response::<FindCoordinatorRequest>(bytes, FIND)?;
            (answer.node_id, 0)
        };
        let route = Route {
            node: usize::try_from(broker - 1).ok()?,
            epoch,
            is_stale: false,
        };
        let known = self.library.routes.entry(target.clone()).or_insert(route);
        (epoch >= known.epoch).then(|| *known = route)
    }

    /// Forgets all routes, as a new process would.
    pub(super) fn restart(&mut self) {
        self.disconnect();
        self.library.routes.clear();
    }

    /// The node to which requests for a target go.
    pub(super) fn node_of(&self, target: &Target) -> Option<usize> {
        self.library.routes.get(target).map(|route| route.node)
    }

    pub(super) fn forget_epochs(&mut self) {
        self.library
            .routes
            .values_mut()
            .for_each(|route| route.epoch = 0);
    }

    fn disconnect(&mut self) {
        let library = &mut *self.library;
        for socket in std::mem::take(&mut library.sockets)
            .into_values()
            .chain(library.lookup.take())
        {
            self.fleet.net.end(socket.other()).is_aborted |= !library.has_late_requests;
            self.fleet.net.send(socket, Packet::Close(Ending::Other));
        }
        (
            library.connection,
            library.inbox,
            library.unsent,
            library.deadlines,
        ) = Default::default();
    }

    fn back_off(&mut self) {
        let library = &mut *self.library;
        library
            .routes
            .values_mut()
            .for_each(|route| route.is_stale = true);
        library.backoff_ms = (library.backoff_ms * 2).clamp(8, BACKOFF_MS_MAX);
        library.quiet_until = self.fleet.net.within_us(library.backoff_ms * 1_000);
    }

    /// Ends the back-off. Among many real clients, one always retries at the worst moment.
    pub(super) fn hurry(&mut self) {
        self.library.quiet_until = self.fleet.net.now();
    }
}

impl Network for Port<'_> {
    fn now(&self) -> Now {
        self.fleet.net.events.now()
    }

    fn prng(&mut self) -> &mut Prng {
        &mut self.fleet.net.prng
    }

    fn connect(&mut self) -> ConnectionId {
        self.disconnect();
        self.library.address.life += 1;
        *self
            .library
            .connection
            .insert(ConnectionId::new(self.library.address.life))
    }

    fn send(&mut self, _: ConnectionId, to: Target, bytes: Bytes) {
        self.library.unsent.push_back((to, bytes));
    }

    fn inbox(&mut self, id: ConnectionId) -> Option<&mut BytesMut> {
        (self.library.connection == Some(id)).then_some(&mut self.library.inbox)
    }

    fn excuses(&mut self, code: i16) -> bool {
        if code == 0 {
            self.library.backoff_ms = 0;
            return false;
        }
        self.fleet
            .notes
            .trace(format_args!("{} gets error {code}", self.library.address));
        self.fleet.notes.reached.extend(match code {
            14 => Some(Rare::CoordinatorLoading),
            19 => Some(Rare::NotEnoughReplicas),
            20 => Some(Rare::NotEnoughAfterAppend),
            56 => Some(Rare::StorageError),
            78 => Some(Rare::OffsetNotAvailable),
            _ => None,
        });
        self.back_off();
        RETRIABLE.contains(&code)
    }

    fn leader_epoch(&self, of: &Target) -> i32 {
        self.library.routes.get(of).map_or(0, |route| route.epoch)
    }

    fn has_clock_jumped(&self) -> bool {
        self.fleet.has_clock_jumped
    }
}

fn lookup_of(target: &Target) -> Option<Bytes> {
    match target {
        Target::Any | Target::Broker(_) => None,
        Target::Leader(name, _) => {
            let mut topic = MetadataRequestTopic::default();
            topic.name = Some(StrBytes::from(*name));
            let mut request = MetadataRequest::default();
            request.topics = Some(vec![topic]);
            Some(frame(&request, METADATA, 0))
        }
        Target::Group(key) | Target::Transaction(key) => {
            let mut request = FindCoordinatorRequest::default();
            request.key = StrBytes::from(key.as_str());
            request.key_type = i8::from(matches!(target, Target::Transaction(_)));
            Some(frame(&request, FIND, 0))
        }
    }
}
