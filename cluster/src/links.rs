//! The control links to all other brokers.
//!
//! Owns: dialing, hellos, pings, silence, and the choice between two links to one broker.
//! Never: passes on a frame of a process that it has not accepted.
//! Invariants: at most one link per broker is in use; both ends choose the same one.
//! Source: docs/design/metadata.md#control-links.

mod chunks;
mod peer;

use std::cmp::Ordering;
use std::collections::{BTreeMap, VecDeque};

use api::levels::BASE_LEVEL;
use broker::metadata::Image;
use broker::metadata::membership::{Membership, broker_of};
use broker::metadata::recovery::Generation;
use bytes::Bytes;
use model::ids::BrokerId;
use model::time::Instant;
use raft_host::Outgoing;

use crate::frame::{Frame, Hello, Ping, Verdict};
use crate::limits::{LINKS_MAX, SILENCE_MAX};
use crate::ports::{Ending, Level, LinkId, NodeConfig, Output, Outputs};
use chunks::Chunks;
use peer::Peer;

/// An event for the node.
#[derive(Debug)]
pub(crate) enum News {
    /// A link to this broker and incarnation is in use.
    Up(BrokerId, [u8; 16]),
    /// The link to this Raft id has ended, and frames on it may be lost.
    Lost(u64),
    /// The broker's process is probably gone.
    Down(BrokerId),
    Frame(BrokerId, Frame),
    SnapshotDelivered(u64),
}

#[derive(Debug)]
struct Link {
    peer: BrokerId,
    /// Whether the lower broker id dialed it. Such a link wins if both dial at once.
    is_preferred: bool,
    /// Whether it may lead to an address from mDNS. Its reset is then no evidence of death.
    is_sighted: bool,
    stamp: u64,
    echo: u64,
    echoed_at: Instant,
    chunks: Chunks,
}

#[derive(Debug)]
pub(crate) struct Links {
    pub(crate) hello: Hello,
    pub(crate) now: Instant,
    pub(crate) news: VecDeque<News>,
    pub(crate) out: Outputs,
    own: BrokerId,
    chunk_bytes: usize,
    membership: Membership,
    /// The feature level of the cluster.
    level: u16,
    peers: BTreeMap<BrokerId, Peer>,
    links: BTreeMap<LinkId, Link>,
}

impl Links {
    pub(crate) fn new(now: Instant, config: &NodeConfig, hello: Hello) -> Self {
        assert!(config.chunk_bytes > 0, "a chunk makes progress");
        let mut links = Self {
            hello,
            now,
            news: VecDeque::new(),
            out: Outputs::new(),
            own: config.broker.broker,
            chunk_bytes: config.chunk_bytes,
            membership: Membership::default(),
            level: BASE_LEVEL,
            peers: BTreeMap::new(),
            links: BTreeMap::new(),
        };
        config.seeds.iter().for_each(|seed| links.take_hint(seed));
        links
    }

    /// Whether the process with this Raft id is connected.
    pub(crate) fn is_up(&self, node: u64) -> bool {
        self.link_to(node).is_some()
    }

    /// The connected brokers and their incarnations.
    pub(crate) fn connected(&self) -> Vec<(BrokerId, [u8; 16])> {
        let connected = self.peers.iter().filter(|(_, peer)| peer.link.is_some());
        connected
            .map(|(broker, peer)| (*broker, peer.incarnation))
            .collect()
    }

    pub(crate) fn address(&self, broker: BrokerId) -> Option<String> {
        self.peers.get(&broker)?.address.clone()
    }

    /// Learns the members and their addresses.
    pub(crate) fn handle_image(&mut self, image: &Image) {
        let own = self.own;
        for (broker, member) in image
            .membership()
            .members()
            .filter(|(broker, _)| *broker != own)
        {
            self.adopt_id(member.raft_id);
            let peer = self.peers.entry(broker).or_default();
            let registered = image.peer_address(broker);
            // A node that catches up reads old addresses, so the hello of a connected peer wins.
            if peer.registered_address != registered
                && (peer.link.is_none() || peer.address.is_none())
            {
                peer.address.clone_from(&registered);
            }
            peer.registered_address = registered;
        }
        self.membership = image.membership().clone();
        self.level = image.level();
        self.forget_removed();
    }

    /// A removed broker leaves the quorum at once, so it may never apply the entry that removes it.
    fn forget_removed(&mut self) {
        let peers = self.peers.iter();
        let removed =
            peers.filter(|(_, peer)| peer.raft_id > 0 && self.membership.has_removed(peer.raft_id));
        let removed: Vec<_> = removed.map(|(broker, peer)| (*broker, peer.link)).collect();
        for (broker, link) in removed {
            if let Some(link) = link {
                self.close(link, &Frame::Expel(Verdict::Removed));
            }
            self.peers.remove(&broker);
        }
    }

    /// Closes silent links and dials.
    pub(crate) fn tick(&mut self) {
        let silent = self
            .links
            .iter()
            .filter(|(_, link)| self.now.since(link.echoed_at) > SILENCE_MAX);
        for id in silent.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.close(id, &Frame::Bye);
        }
        for (broker, peer) in &mut self.peers {
            let dial = peer.poll_dial(self.now);
            self.out.extend(dial.map(|address| Output::Dial {
                peer: *broker,
                address,
            }));
        }
    }

    /// Sends the ping on every link in use, with that link's stamps.
    pub(crate) fn ping(&mut self, ping: &Ping) {
        for link in self.peers.values().filter_map(|peer| peer.link) {
            let echo = self.links.get(&link).map_or(0, |link| link.stamp);
            let bytes = Frame::Ping(Ping {
                stamp: self.now.as_nanos(),
                echo,
                ..ping.clone()
            })
            .encode();
            self.out.push_back(Output::Send { link, bytes });
        }
    }

    /// Sends a frame, or drops it if the broker is not connected.
    pub(crate) fn send(&mut self, to: BrokerId, frame: &Frame) {
        if let Some(link) = self.peers.get(&to).and_then(|peer| peer.link) {
            self.send_on(link, frame);
        }
    }

    /// Returns whether the receiver is connected. The Raft id of a lost disk never is.
    pub(crate) fn try_send_raft(&mut self, message: Outgoing) -> bool {
        let Some(id) = self.link_to(message.to) else {
            return false;
        };
        if message.is_snapshot {
            self.link(id).chunks.begin(message.bytes);
            self.send_chunks(id);
        } else {
            self.send_on(id, &Frame::Raft(message.bytes));
        }
        true
    }

    /// A claim adds no broker, and displaces no address that a member has named.
    pub(crate) fn handle_sighted(&mut self, broker: BrokerId, address: String) {
        if let Some(peer) = self.peers.get_mut(&broker) {
            peer.sighted = Some(address);
        }
    }

    pub(crate) fn handle_opened(&mut self, id: LinkId, (peer, is_dialed): (BrokerId, bool)) {
        if peer == self.own || self.links.len() >= LINKS_MAX {
            return self.out.push_back(Output::Close(id));
        }
        let is_preferred = is_dialed == (self.own < peer);
        let known = self.peers.get(&peer);
        let is_sighted = is_dialed && known.is_some_and(|known| known.is_in_doubt(self.now));
        let link = Link {
            peer,
            is_preferred,
            is_sighted,
            stamp: 0,
            echo: 0,
            echoed_at: self.now,
            chunks: Chunks::default(),
        };
        let old = self.links.insert(id, link);
        assert!(old.is_none(), "the shell never reuses a link id");
        self.send_on(id, &Frame::Hello(self.hello.clone()));
    }

    pub(crate) fn handle_closed(&mut self, id: LinkId, ending: Ending) {
        let Some(link) = self.links.remove(&id) else {
            return;
        };
        let peer = self.peers.entry(link.peer).or_default();
        peer.back_off(self.now);
        if peer.link.take_if(|used| *used == id).is_some() {
            self.news.push_back(News::Lost(peer.raft_id));
            if ending == Ending::Reset && !link.is_sighted {
                self.suspect(link.peer);
            }
        }
    }

    pub(crate) fn handle_dial_failed(&mut self, broker: BrokerId, ending: Ending) {
        let peer = self.peers.entry(broker).or_default();
        peer.back_off(self.now);
        if ending == Ending::Reset && peer.is_dial_trusted {
            self.suspect(broker);
        }
    }

    pub(crate) fn handle_frame(&mut self, id: LinkId, bytes: &Bytes) {
        let Some(broker) = self.links.get(&id).map(|link| link.peer) else {
            return;
        };
        let is_used = self
            .peers
            .get(&broker)
            .is_some_and(|peer| peer.link == Some(id));
        match Frame::decode(bytes) {
            Ok(Frame::Bye) => {
                self.out.push_back(Output::Close(id));
                self.handle_closed(id, Ending::Other);
            }
            Ok(frame) if is_used => self.take_frame(id, broker, frame),
            Ok(Frame::Hello(hello)) if broker_of(hello.raft_id) == broker => {
                self.take_hello(id, hello)
            }
            Ok(_) => self.reject(id, "it does not begin with that broker's hello"),
            Err(error) => self.reject(id, &error.to_string()),
        }
    }

    fn take_hello(&mut self, id: LinkId, hello: Hello) {
        if Generation::of(hello.raft_id) != Generation::of(self.hello.raft_id) {
            return self.refuse_generation(id, &hello);
        }
        if hello.highest_level < self.level {
            let (broker, level) = (broker_of(hello.raft_id), self.level);
            let what = format!(
                "broker {broker} is refused: its release is too old for feature level {level}"
            );
            self.out.push_back(Output::Log(Level::Warn, what));
            return self.close(id, &Frame::Level(level));
        }
        if hello.raft_id > 0 && self.membership.has_removed(hello.raft_id) {
            return self.close(id, &Frame::Expel(Verdict::Removed));
        }
        let broker = broker_of(hello.raft_id);
        self.adopt_id(hello.raft_id);
        let is_preferred = self.link(id).is_preferred;
        let peer = self.peers.entry(broker).or_default();
        let used = peer.link.and_then(|used| self.links.get(&used));
        if let Some(verdict) = peer.judge(self.now, &hello, used.map(|used| used.echo)) {
            let what = format!("a process that claims to be broker {broker} is refused: {verdict}");
            self.out.push_back(Output::Log(Level::Warn, what));
            return self.close(id, &Frame::Expel(verdict));
        }
        let is_rival = hello.incarnation != peer.incarnation;
        if used.is_some_and(|used| is_rival || (used.is_preferred && !is_preferred)) {
            return self.close(id, &Frame::Bye);
        }
        peer.incarnation = hello.incarnation;
        peer.address = hello.address.or(peer.address.take());
        if let Some(old) = peer.link.replace(id) {
            self.news.push_back(News::Lost(hello.raft_id));
            self.close(old, &Frame::Bye);
        }
        self.news.push_back(News::Up(broker, hello.incarnation));
    }

    /// The logs of two generations have nothing in common, so neither end may hear more than the hello.
    fn refuse_generation(&mut self, id: LinkId, hello: &Hello) {
        let [own, theirs] =
            [self.hello.raft_id, hello.raft_id].map(|node| Generation::of(node).number);
        let broker = broker_of(hello.raft_id);
        match theirs.cmp(&own) {
            Ordering::Less => {
                let what = format!("broker {broker} is refused: its directory is from before the recovery");
                self.out.push_back(Output::Log(Level::Warn, what));
                self.close(id, &Frame::Expel(Verdict::Superseded));
            }
            Ordering::Equal => self.reject(
                id,
                "it was recovered by another plan, so there are two clusters now; stop the brokers of one",
            ),
            Ordering::Greater => {
                self.close(id, &Frame::Bye);
                self.news.push_back(News::Frame(broker, Frame::Expel(Verdict::Superseded)));
            }
        }
    }

    fn take_frame(&mut self, id: LinkId, broker: BrokerId, frame: Frame) {
        match frame {
            Frame::Ping(ping) => self.take_ping(id, broker, ping),
            Frame::Chunk {
                is_first,
                is_last,
                bytes,
            } => {
                let chunks = &mut self.link(id).chunks;
                if is_first {
                    drop(chunks.take_received());
                }
                chunks.push(&bytes);
                let whole = is_last.then(|| Frame::Raft(chunks.take_received()));
                self.news
                    .extend(whole.map(|frame| News::Frame(broker, frame)));
                self.send_on(id, &Frame::ChunkTaken);
            }
            Frame::ChunkTaken => {
                if self.link(id).chunks.handle_taken() {
                    let node = self.peers.entry(broker).or_default().raft_id;
                    self.news.push_back(News::SnapshotDelivered(node));
                }
                self.send_chunks(id);
            }
            frame => self.news.push_back(News::Frame(broker, frame)),
        }
    }

    fn take_ping(&mut self, id: LinkId, broker: BrokerId, ping: Ping) {
        let now = self.now;
        let link = self.link(id);
        link.stamp = ping.stamp;
        if ping.echo > link.echo {
            (link.echo, link.echoed_at) = (ping.echo, now);
        }
        self.peers
            .entry(broker)
            .or_default()
            .handle_ping(ping.sequence);
        ping.leader.iter().for_each(|leader| self.take_hint(leader));
        self.news.push_back(News::Frame(broker, Frame::Ping(ping)));
    }

    fn take_hint(&mut self, (broker, address): &(BrokerId, String)) {
        if *broker != self.own && self.peers.len() < LINKS_MAX {
            self.peers.entry(*broker).or_default().hint = Some(address.clone());
        }
    }

    /// A higher Raft id was committed later, so it ends the older one even if this node's image lacks it.
    fn adopt_id(&mut self, raft_id: u64) {
        let broker = broker_of(raft_id);
        let peer = self.peers.entry(broker).or_default();
        if raft_id <= peer.raft_id {
            return;
        }
        if let Some(old) = peer.link {
            self.close(old, &Frame::Expel(Verdict::Replaced));
        }
        let peer = self.peers.entry(broker).or_default();
        (peer.raft_id, peer.sequence) = (raft_id, 0);
    }

    fn suspect(&mut self, broker: BrokerId) {
        if self.links.values().all(|link| link.peer != broker) {
            self.news.push_back(News::Down(broker));
        }
    }

    fn reject(&mut self, id: LinkId, why: &str) {
        let what = format!(
            "the control link to broker {} is closed: {why}",
            self.link(id).peer
        );
        self.out.push_back(Output::Log(Level::Warn, what));
        self.close(id, &Frame::Bye);
    }

    fn close(&mut self, id: LinkId, last: &Frame) {
        self.send_on(id, last);
        self.out.push_back(Output::Close(id));
        self.handle_closed(id, Ending::Other);
    }

    fn send_chunks(&mut self, id: LinkId) {
        let chunk_bytes = self.chunk_bytes;
        while let Some(chunk) = self.link(id).chunks.poll_chunk(chunk_bytes) {
            self.send_on(id, &chunk);
        }
    }

    fn send_on(&mut self, link: LinkId, frame: &Frame) {
        self.out.push_back(Output::Send {
            link,
            bytes: frame.encode(),
        });
    }

    fn link_to(&self, node: u64) -> Option<LinkId> {
        self.peers
            .get(&broker_of(node))
            .filter(|peer| peer.raft_id == node)?
            .link
    }

    fn link(&mut self, id: LinkId) -> &mut Link {
        let Some(link) = self.links.get_mut(&id) else {
            model::invariant!("the caller has found the link open");
        };
        link
    }
}
