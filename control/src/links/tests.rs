//! Links over real sockets: evidence, refusals, bounds and the hand-over.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::LazyLock;

use broker::CoreMessage;
use bytes::BytesMut;
use rustix::net::{AddressFamily, SocketType, sockopt};
use tls::peer::{Authority, Chain, Channel, Key, Name, PeerError, fingerprint};

use super::*;

const PATIENCE: Duration = Duration::from_secs(30);
const NEVER: Duration = Duration::from_secs(3_600);
const SOON: Duration = Duration::from_millis(50);
const ONE: BrokerId = BrokerId::new(1);
const TWO: BrokerId = BrokerId::new(2);
const DISK: [u8; 16] = [9; 16];
const DATA: Lane = Lane::Data {
    from: ShardId::new(5),
    to: ShardId::new(0),
};

static OURS: LazyLock<Authority> = LazyLock::new(|| Authority::generate().unwrap());

fn issue(authority: &Authority, broker: BrokerId) -> Credentials {
    let key = Key::generate().unwrap();
    let name = Name {
        cluster: "ours".to_owned(),
        broker,
        disk: DISK,
    };
    let certificate = &authority.sign(&name, &key.public()).unwrap();
    Credentials::new(
        Chain {
            authority: authority.certificate(),
            certificate,
        },
        &key,
    )
    .unwrap()
}

/// No deadline passes unless a test shortens it. The name `a,b` resolves to both addresses.
fn patient() -> Settings {
    Settings {
        dial_time: NEVER,
        hello_time: NEVER,
        linger_time: NEVER,
        resolve: |name| match name {
            "hangs" => loop {
                std::thread::park();
            },
            _ => name
                .split(',')
                .map(|one| one.parse().map_err(io::Error::other))
                .collect(),
        },
        ..Settings::default()
    }
}

struct Core(Sender<Handover>);

impl CorePort for Core {
    fn try_hand_over(&self, handover: Handover) {
        drop(self.0.send(handover));
    }

    fn deliver(&self, _: CoreMessage) {}
}

struct Node {
    links: Links,
    address: String,
    woken: Receiver<()>,
    handovers: Receiver<Handover>,
}

impl Node {
    fn start(broker: BrokerId, settings: Settings) -> Self {
        Self::start_as(issue(&OURS, broker), settings)
    }

    fn start_as(credentials: Credentials, settings: Settings) -> Self {
        let ((wake, woken), (core, handovers)) = (
            crossbeam_channel::unbounded(),
            crossbeam_channel::unbounded(),
        );
        let links = Links::with_settings(settings, Box::new(move || wake.send(()).unwrap_or(())));
        let (listener, address) = listen();
        links.open(listener, credentials).unwrap();
        links.attach(vec![Arc::new(Core(core))]);
        Self {
            links,
            address,
            woken,
            handovers,
        }
    }

    fn event(&self) -> Event {
        self.woken.recv_timeout(PATIENCE).unwrap();
        self.links.poll_event().unwrap()
    }

    fn handover(&self) -> Handover {
        self.handovers.recv_timeout(PATIENCE).unwrap()
    }

    /// Broker 1 dials broker 2 in all tests.
    fn opened(&self, peer: BrokerId) -> LinkId {
        match self.event() {
            Event::Opened {
                link,
                broker,
                disk: DISK,
                is_dialed,
            } if broker == peer && is_dialed == (peer == TWO) => link,
            other => panic!("{other:?}"),
        }
    }

    fn failed_dial(&self, address: &str) -> (Cause, String) {
        self.links.dial(TWO, address);
        match self.event() {
            Event::DialFailed {
                broker: TWO,
                cause,
                why,
            } => (cause, why),
            other => panic!("{other:?}"),
        }
    }

    fn knows(&self, broker: BrokerId, disk: [u8; 16], address: &str) {
        self.links.set_members(vec![Member {
            broker,
            disk,
            address: address.to_owned(),
        }]);
    }

    fn connect(&self) -> TcpStream {
        let socket = TcpStream::connect(&self.address).unwrap();
        socket.set_read_timeout(Some(PATIENCE)).unwrap();
        socket
    }

    /// Dials by hand, and sends the hello together with these frames.
    fn greet(&self, lane: Lane, early: &[&'static str]) -> (TcpStream, Channel) {
        let (mut socket, mut channel) = (
            self.connect(),
            Channel::dial(&issue(&OURS, ONE), TWO, lane).unwrap(),
        );
        early
            .iter()
            .for_each(|frame| channel.send(vec![(*frame).into()]));
        channel.transmit(&mut socket).unwrap();
        while channel.queued_bytes() > 0 {
            channel.receive(&read(&mut socket)).unwrap();
            channel.transmit(&mut socket).unwrap();
        }
        (socket, channel)
    }
}

fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address)
}

/// A port that refuses, and that no other test can take.
fn closed_port() -> (TcpListener, String) {
    let socket = rustix::net::socket(AddressFamily::INET, SocketType::STREAM, None).unwrap();
    rustix::net::bind(&socket, &SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
    let socket = TcpListener::from(socket);
    let address = socket.local_addr().unwrap().to_string();
    (socket, address)
}

fn read(socket: &mut TcpStream) -> Vec<u8> {
    let mut bytes = [0; 4096];
    let count = socket.read(&mut bytes).unwrap();
    assert!(count > 0);
    bytes[..count].to_vec()
}

/// The bytes up to the end of the connection.
fn rest(mut socket: TcpStream) -> Vec<u8> {
    let mut bytes = Vec::new();
    let ended = socket.read_to_end(&mut bytes).map_err(|error| error.kind());
    assert!(matches!(ended, Ok(_) | Err(io::ErrorKind::ConnectionReset)));
    bytes
}

fn link_to(two: &Node) -> (Node, LinkId, LinkId) {
    let one = Node::start(ONE, patient());
    one.links.dial(TWO, &two.address);
    let (dialed, accepted) = (one.opened(TWO), two.opened(ONE));
    (one, dialed, accepted)
}

#[test]
fn frames_pass_both_ways_and_precede_a_deliberate_close() {
    // Reading pauses after every event and must resume each time.
    let two = Node::start(
        TWO,
        Settings {
            event_bytes_max: 1,
            ..patient()
        },
    );
    let (one, dialed, link) = link_to(&two);
    two.links.send(link, "back".into());
    assert_eq!(
        one.event(),
        Event::Frame {
            link: dialed,
            frame: "back".into()
        }
    );
    let frames = [0, 8 << 20, 3, 100_000].map(|bytes| Bytes::from(vec![7; bytes]));
    frames
        .iter()
        .for_each(|frame| one.links.send(dialed, frame.clone()));
    one.links.close(dialed);
    for frame in frames {
        assert!(two.event() == Event::Frame { link, frame });
        two.links.send(link, "this must not provoke a reset".into());
    }
    assert_eq!(
        two.event(),
        Event::Closed {
            link,
            cause: Cause::Other
        }
    );
}

#[test]
fn an_orderly_stop_is_no_evidence() {
    let two = Node::start(TWO, patient());
    let (one, link, _) = link_to(&two);
    two.links.stop();
    assert_eq!(
        one.event(),
        Event::Closed {
            link,
            cause: Cause::Other
        }
    );
}

#[test]
fn the_sockets_of_a_dead_process_are_evidence() {
    let two = Node::start(TWO, patient());
    // The kernel ends them with FIN or with RST.
    for linger in [None, Some(Duration::ZERO)] {
        let (mut socket, _) = two.greet(Lane::Control, &[]);
        let link = two.opened(ONE);
        read(&mut socket);
        sockopt::set_socket_linger(&socket, linger).unwrap();
        drop(socket);
        assert_eq!(
            two.event(),
            Event::Closed {
                link,
                cause: Cause::Broken
            }
        );
    }
    assert_eq!(two.failed_dial(&closed_port().1).0, Cause::Broken);
}

#[test]
fn silence_and_unknown_names_fail_a_dial_without_evidence() {
    let one = Node::start(
        ONE,
        Settings {
            dial_time: SOON,
            ..patient()
        },
    );
    let (silent, closed) = (listen(), closed_port());
    for address in [
        &silent.1,
        "hangs",
        "unknown",
        "",
        &format!("{},{}", silent.1, closed.1),
    ] {
        assert_eq!(one.failed_dial(address).0, Cause::Other, "{address}");
    }
}

#[test]
fn a_dial_overtakes_stuck_ones_and_tries_every_address_of_its_name() {
    let (one, two) = (Node::start(ONE, patient()), Node::start(TWO, patient()));
    let (silent, closed) = (listen(), closed_port());
    one.links.dial(TWO, "hangs");
    one.links.dial(TWO, &silent.1);
    one.links
        .dial(TWO, &format!("{},{}", closed.1, two.address));
    one.opened(TWO);
}

#[test]
fn a_name_is_resolved_again_for_every_dial() {
    static MOVED: OnceLock<SocketAddr> = OnceLock::new();
    let resolve = |name: &str| {
        Ok(vec![
            MOVED
                .get()
                .copied()
                .unwrap_or_else(|| name[1..].parse().unwrap()),
        ])
    };
    let (one, two) = (
        Node::start(
            ONE,
            Settings {
                resolve,
                ..patient()
            },
        ),
        Node::start(TWO, patient()),
    );
    let closed = closed_port();
    let name = format!("@{}", closed.1);
    assert_eq!(one.failed_dial(&name).0, Cause::Broken);
    MOVED.set(two.address.parse().unwrap()).unwrap();
    one.links.dial(TWO, &name);
    one.opened(TWO);
}

#[test]
fn another_authority_or_broker_at_the_address_is_named() {
    let one = Node::start(ONE, patient());
    let found = BrokerId::new(3);
    for (credentials, error) in [
        (
            issue(&Authority::generate().unwrap(), TWO),
            PeerError::OtherCluster,
        ),
        (
            issue(&OURS, found),
            PeerError::OtherBroker { wanted: TWO, found },
        ),
    ] {
        let other = Node::start_as(credentials, patient());
        assert_eq!(
            one.failed_dial(&other.address),
            (Cause::Other, error.to_string())
        );
        assert!(!other.links.has_events());
    }
}

#[test]
fn garbage_costs_only_its_own_connection() {
    let two = Node::start(TWO, patient());
    for garbage in [
        &b"GET / HTTP/1.1\r\n\r\n"[..],
        b"\0\0\0\x0a\0\x12\0\0",
        b"\x16\x03\x01\xff\xff",
        b"\x16\x03\x01\0\x04\x01\0\0\0",
    ] {
        let mut socket = two.connect();
        socket.write_all(garbage).unwrap();
        assert!(rest(socket).is_empty() || garbage[0] == 0x16);
    }
    link_to(&two);
}

#[test]
fn an_unfinished_handshake_is_closed() {
    let two = Node::start(
        TWO,
        Settings {
            hello_time: SOON,
            ..patient()
        },
    );
    let mut socket = two.connect();
    socket.write_all(b"\x16\x03\x01\x10").unwrap();
    assert_eq!(rest(socket), b"");
}

#[test]
fn idle_strangers_are_displaced_and_members_are_not() {
    let two = Node::start(
        TWO,
        Settings {
            strangers_max: 4,
            ..patient()
        },
    );
    let (one, dialed, link) = link_to(&two);
    let mut idle: Vec<_> = (0..20).map(|_| two.connect()).collect();
    idle.drain(..16).for_each(|socket| drop(rest(socket)));
    one.links.send(dialed, "alive".into());
    assert_eq!(
        two.event(),
        Event::Frame {
            link,
            frame: "alive".into()
        }
    );
    link_to(&two);
}

#[test]
fn links_leave_the_last_descriptors_to_files() {
    let one = Node::start(
        ONE,
        Settings {
            descriptors_max: 0,
            ..patient()
        },
    );
    assert_eq!(rest(one.connect()), b"");
    assert!(one.failed_dial(&listen().1).1.contains("ulimit -n"));
}

#[test]
fn a_control_core_that_takes_no_events_fills_the_senders_queue() {
    let two = Node::start(TWO, patient());
    let (one, link, _) = link_to(&two);
    let frame = Bytes::from(vec![0; 1 << 20]);
    (0..1_000).for_each(|_| one.links.send(link, frame.clone()));
    assert_eq!(
        one.event(),
        Event::Closed {
            link,
            cause: Cause::Other
        }
    );
}

#[test]
fn a_joiner_pins_the_authority_and_asks_once() {
    let two = Node::start(TWO, patient());
    let pin = fingerprint(OURS.certificate());
    for (cluster, pin) in [("ours", [0; 32]), ("theirs", pin)] {
        let refused = JoinLink::connect(&two.address, cluster, pin, PATIENCE);
        assert!(matches!(
            refused,
            Err(LinkError::Peer(PeerError::OtherCluster))
        ));
    }
    let mut joiner = JoinLink::connect(&two.address, "ours", pin, PATIENCE).unwrap();
    joiner.send("request".into()).unwrap();
    let Event::Join { link, request, .. } = two.event() else {
        panic!("no request")
    };
    two.links.send(link, request);
    assert_eq!(joiner.receive(PATIENCE).unwrap(), "request");
    joiner.send("vote".into()).unwrap();
    assert_eq!(
        joiner.receive(PATIENCE).unwrap_err().to_string(),
        "it closed the connection"
    );
    assert!(!two.links.has_events());
    assert!(JoinLink::connect(&listen().1, "ours", pin, SOON).is_err());
}

/// Plays the dialed core: sends the welcome and one frame.
fn answer(handover: Handover) -> TcpStream {
    let (socket, mut codec) = handover.link.unwrap();
    let (mut socket, mut out) = (TcpStream::from(socket), BytesMut::new());
    codec.send(vec!["early".into()]);
    codec.transmit(&mut out);
    socket.write_all(&out).unwrap();
    socket
}

fn first_frame(handover: Handover) -> Bytes {
    let (socket, mut codec) = handover.link.unwrap();
    let mut socket = TcpStream::from(socket);
    assert!(socket.nodelay().unwrap());
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    loop {
        match codec.poll_frame() {
            Some(frame) => return frame,
            None => codec.receive(&read(&mut socket)).unwrap(),
        }
    }
}

#[test]
fn an_accepted_data_link_reaches_its_core_with_its_early_frames() {
    let two = Node::start(TWO, patient());
    two.knows(ONE, DISK, "");
    let _link = two.greet(DATA, &["early"]);
    let handover = two.handover();
    assert_eq!(
        (handover.broker, handover.shard.get(), handover.is_dialed),
        (ONE, 5, false)
    );
    assert_eq!(first_frame(handover), "early");
}

#[test]
fn many_data_links_take_turns_and_all_open() {
    let (one, two) = (
        Node::start(ONE, patient()),
        Node::start(
            TWO,
            Settings {
                strangers_max: 8,
                ..patient()
            },
        ),
    );
    one.knows(TWO, DISK, &two.address);
    two.knows(ONE, DISK, &one.address);
    let shard = ShardId::new(0);
    (0..30).for_each(|_| one.links.dial_core(shard, PeerCore { broker: TWO, shard }));
    for _ in 0..30 {
        let _socket = answer(two.handover());
        let handover = one.handover();
        assert!(handover.is_dialed);
        assert_eq!(first_frame(handover), "early");
    }
}

#[test]
fn a_data_link_needs_the_registered_disk_on_both_ends_and_a_core() {
    let (one, two) = (Node::start(ONE, patient()), Node::start(TWO, patient()));
    let dial = |shard| {
        one.links.dial_core(
            ShardId::new(0),
            PeerCore {
                broker: TWO,
                shard: ShardId::new(shard),
            },
        )
    };
    one.knows(TWO, [1; 16], &two.address);
    for (broker, disk, shard) in [(TWO, DISK, 0), (ONE, [1; 16], 0), (ONE, DISK, 1)] {
        two.knows(broker, disk, "");
        dial(shard);
        assert!(one.handover().link.is_none());
    }
    assert!(two.handovers.is_empty());
    dial(0);
    let _socket = answer(two.handover());
    assert!(one.handover().link.is_none());
}

#[test]
fn links_that_were_never_opened_have_no_thread_and_fail_dials() {
    let links = Links::new(|| {});
    links.dial(TWO, "127.0.0.1:1");
    assert!(matches!(
        links.poll_event(),
        Some(Event::DialFailed {
            cause: Cause::Other,
            ..
        })
    ));
    assert!(links.shared().thread.get().is_none());
    links.stop();
}
