//! A client of rustls against the session, in memory.

use std::io::{Read as _, Write as _};
use std::net::SocketAddr;

use api::session::ConnectionContext;
use bytes::Bytes;
use model::ids::{ConnectionId, ShardId};
use rustls::{ClientConfig, ClientConnection};

use super::*;
use crate::{Identity, Options, PostQuantum, client_config, dev};

/// Answers every line with itself, as often as its first byte says; `!` ends the connection.
struct Echo {
    ready: Vec<Bytes>,
    is_over: bool,
}

impl Session for Echo {
    fn handle_bytes(
        &mut self,
        _now: Now,
        received: &mut BytesMut,
        _out: &mut CommandSink,
    ) -> Result<(), SessionError> {
        while let Some(end) = received.iter().position(|byte| *byte == b'\n') {
            let line = received.split_to(end + 1).freeze();
            self.is_over |= line.starts_with(b"!");
            let times = if line[0].is_ascii_digit() {
                1 << (line[0] - b'0')
            } else {
                1
            };
            self.ready.extend(std::iter::repeat_n(line, times));
        }
        Ok(())
    }

    fn handle_reply(
        &mut self,
        _now: Now,
        _ticket: Ticket,
        _reply: Reply,
        _out: &mut CommandSink,
    ) -> Result<(), SessionError> {
        Ok(())
    }

    fn handle_timeout(&mut self, _now: Now, _out: &mut CommandSink) -> Result<(), SessionError> {
        Ok(())
    }

    fn poll_transmit(&mut self, out: &mut ChunkSink, budget: usize) -> TransmitStatus {
        while out.bytes() < budget
            && let Some(line) = self.ready.pop()
        {
            out.push(line);
        }
        match (self.ready.is_empty(), self.is_over) {
            (false, _) => TransmitStatus::More,
            (true, true) => TransmitStatus::Close,
            (true, false) => TransmitStatus::Idle,
        }
    }

    fn poll_timeout(&self) -> Option<Instant> {
        None
    }

    fn frame_bytes(&self, received: &[u8]) -> Result<Option<usize>, SessionError> {
        Ok((!received.is_empty()).then_some(received.len() + 1))
    }

    fn is_full(&self) -> bool {
        false
    }

    fn bytes_in_flight(&self) -> usize {
        0
    }
}

/// Both ends and the bytes in transit.
struct Wire {
    client: ClientConnection,
    session: Box<dyn Session>,
    /// Bytes that arrive together.
    piece: usize,
    /// The bytes that the client read.
    heard: Vec<u8>,
    is_closed: bool,
    received: BytesMut,
    commands: CommandSink,
}

impl Wire {
    fn new(client: Arc<ClientConfig>, server: &Arc<Acceptor>, profile: Profile) -> Self {
        let name = "localhost".try_into().unwrap();
        let inner: SessionFactory = Arc::new(|_, _| {
            Box::new(Echo {
                ready: Vec::new(),
                is_over: false,
            })
        });
        Self {
            client: ClientConnection::new(client, name).unwrap(),
            session: wrap(Arc::clone(server), profile, inner)(context(), Now::default()),
            piece: usize::MAX,
            heard: Vec::new(),
            is_closed: false,
            received: BytesMut::new(),
            commands: CommandSink::default(),
        }
    }

    /// Exchanges bytes until both sides are idle.
    fn talk(&mut self) -> Result<(), SessionError> {
        loop {
            let mut sent = Vec::new();
            while self.client.wants_write() {
                self.client.write_tls(&mut sent).unwrap();
            }
            let is_silent = sent.is_empty();
            for piece in sent.chunks(self.piece.min(sent.len().max(1))) {
                self.deliver(piece)?;
            }
            if self.answer() == 0 && is_silent {
                return Ok(());
            }
        }
    }

    fn deliver(&mut self, piece: &[u8]) -> Result<(), SessionError> {
        self.received.extend_from_slice(piece);
        self.session
            .handle_bytes(Now::default(), &mut self.received, &mut self.commands)?;
        self.work(Now::default()).map(drop)
    }

    /// Does the session's job; whether it had one.
    fn work(&mut self, now: Now) -> Result<bool, SessionError> {
        let Some(job) = self.session.poll_job() else {
            return Ok(false);
        };
        assert_eq!(
            self.session.is_full(),
            self.session.is_logging_in(),
            "only a handshake stops reading"
        );
        self.session
            .handle_outcome(now, job.run(), &mut self.commands)?;
        Ok(true)
    }

    /// Lets the next timer fire at this date; whether a job came of it.
    fn tick(&mut self, date: Duration) -> Result<bool, SessionError> {
        let now = Now {
            instant: self.session.poll_timeout().unwrap(),
            wall: model::time::Timestamp::from_millis(date.as_millis().try_into().unwrap()),
        };
        self.session.handle_timeout(now, &mut self.commands)?;
        self.work(now)
    }

    fn answer(&mut self) -> usize {
        let mut out = ChunkSink::default();
        let status = loop {
            match self.session.poll_transmit(&mut out, usize::MAX) {
                TransmitStatus::More => {}
                status => break status,
            }
        };
        self.is_closed |= status == TransmitStatus::Close;
        for chunk in out.chunks() {
            assert!(chunk.len() < TURN_BYTES + 1024, "a turn is bounded");
            let mut rest = &chunk[..];
            // After the end it takes nothing.
            while !rest.is_empty() && self.client.read_tls(&mut rest).unwrap() > 0 {
                drop(self.client.process_new_packets());
                drop(self.client.reader().read_to_end(&mut self.heard));
            }
        }
        out.bytes()
    }

    fn read(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.heard)
    }
}

fn context() -> ConnectionContext {
    let address = SocketAddr::from(([127, 0, 0, 1], 1));
    ConnectionContext {
        connection: ConnectionId::new(1),
        shard: ShardId::new(0),
        shards: 1,
        peer: address,
        local: address,
        meters: Arc::default(),
        user: None,
        authorizer: None,
        till: None,
    }
}

/// rustls verifies against the system's clock, so certificates of a fixed date would expire.
fn today() -> Duration {
    Duration::from_secs(rustls::pki_types::UnixTime::now().as_secs())
}

fn certificates() -> dev::Certificates {
    dev::certificates(vec!["localhost".to_owned()], today()).unwrap()
}

fn wire(made: &dev::Certificates) -> Wire {
    let client = client_config(made.authority.as_bytes(), None).unwrap();
    Wire::new(client, &made.acceptor(today()).unwrap(), Profile::Encrypted)
}

#[test]
fn what_a_client_says_with_its_last_flight_is_answered_too() {
    let mut wire = wire(&certificates());
    wire.client.writer().write_all(b"hello\n").unwrap();
    wire.talk().unwrap();
    assert_eq!(wire.read(), b"hello\n");
    let group = wire.client.negotiated_key_exchange_group().unwrap();
    assert_eq!(group.name(), rustls::NamedGroup::X25519MLKEM768);
    assert!(!wire.is_closed);
}

#[test]
fn it_does_not_matter_how_the_network_cuts_the_bytes() {
    let made = certificates();
    for piece in [1, 7, 70, 100, 1_200] {
        let mut wire = wire(&made);
        wire.piece = piece;
        wire.client.writer().write_all(b"hello\nyou\n").unwrap();
        wire.talk().unwrap();
        assert_eq!(wire.read(), b"you\nhello\n", "pieces of {piece}");
    }
}

#[test]
fn a_large_answer_comes_whole_and_in_turns() {
    let mut wire = wire(&certificates());
    wire.client.set_buffer_limit(None);
    let line = [vec![b'9'; 4_000], b"\n".to_vec()].concat();
    wire.client.writer().write_all(&line).unwrap();
    wire.talk().unwrap();
    assert_eq!(wire.read().len(), line.len() << 9);
}

#[test]
fn the_end_is_said_inside_the_encryption() {
    let mut wire = wire(&certificates());
    wire.client.writer().write_all(b"!\n").unwrap();
    wire.talk().unwrap();
    assert_eq!(wire.read(), b"!\n");
    let end = wire.client.reader().read(&mut [0]).unwrap();
    assert_eq!(end, 0, "without a word of the end this is an error");
}

#[test]
fn records_behind_close_notify_do_not_pile_up() {
    let mut wire = wire(&certificates());
    wire.talk().unwrap();
    wire.client.send_close_notify();
    wire.talk().unwrap();
    wire.deliver(&[23, 3, 3, 0, 1, 0]).unwrap_err();
}

#[test]
fn a_client_without_tls_is_told_in_the_log_what_is_missing() {
    let mut wire = wire(&certificates());
    let error = wire.deliver(&[0, 0, 0, 20, 0, 18]).unwrap_err();
    assert!(
        error.to_string().contains("security.protocol=SSL"),
        "{error}"
    );
}

#[test]
fn a_handshake_that_takes_too_long_or_too_much_ends() {
    let mut wire = wire(&certificates());
    assert_eq!(
        wire.session.poll_timeout(),
        Some(Instant::ZERO.after(Duration::from_secs(5)))
    );
    let late = Now {
        instant: wire.session.poll_timeout().unwrap(),
        ..Now::default()
    };
    let mut commands = CommandSink::default();
    assert!(
        wire.session
            .handle_timeout(Now::default(), &mut commands)
            .is_ok()
    );
    assert!(wire.session.handle_timeout(late, &mut commands).is_err());
    let mut flood = vec![22, 3, 1, 0x3f, 0xff];
    flood.resize(handshake::BYTES_MAX + 1, 0);
    assert!(wire.deliver(&flood).is_err());
}

#[test]
fn a_listener_that_wants_certificates_lets_nobody_in_without() {
    let made = certificates();
    let own = Identity {
        certificate: made.client.as_bytes(),
        key: made.client_key.as_bytes(),
    };
    let authority = made.authority.as_bytes();
    let server = made.acceptor(today()).unwrap();
    for (identity, is_let_in) in [(None, false), (Some(&own), true)] {
        let client = client_config(authority, identity).unwrap();
        let mut wire = Wire::new(client, &server, Profile::Mutual);
        wire.client.writer().write_all(b"hello\n").unwrap();
        assert_eq!(wire.talk().is_ok(), is_let_in);
        assert_eq!(wire.read() == b"hello\n", is_let_in);
    }
}

#[test]
fn files_that_do_not_fit_are_named() {
    let made = certificates();
    let other = certificates();
    let of = |certificate: &str, key: &str| {
        let identity = Identity {
            certificate: certificate.as_bytes(),
            key: key.as_bytes(),
        };
        Acceptor::new(
            Options::default(),
            &crate::Material {
                identity,
                ..made.material()
            },
            today(),
        )
        .map(drop)
        .unwrap_err()
        .to_string()
    };
    assert!(of("nothing", &made.server_key).contains("certificate"));
    assert!(of(&made.server, "nothing").contains("private key"));
    assert!(of(&made.server, &other.server_key).contains("cannot be used"));
}

#[test]
fn a_hello_in_many_records_a_large_request_and_key_updates_are_taken() {
    let made = certificates();
    let mut client = client_config(made.authority.as_bytes(), None).unwrap();
    Arc::make_mut(&mut client).max_fragment_size = Some(300);
    let mut wire = Wire::new(client, &made.acceptor(today()).unwrap(), Profile::Encrypted);
    wire.piece = 1_000;
    let line: Vec<u8> = (b'a'..=b'z').cycle().take(50_000).chain(*b"\n").collect();
    for _ in 0..3 {
        wire.client.writer().write_all(&line).unwrap();
        wire.talk().unwrap();
        assert_eq!(wire.read(), line);
        wire.client.refresh_traffic_keys().unwrap();
    }
}

#[test]
fn the_key_exchange_follows_the_setting() {
    use rustls::NamedGroup::X25519MLKEM768;
    let made = certificates();
    for (post_quantum, is_hybrid) in [(PostQuantum::Off, false), (PostQuantum::Required, true)] {
        let options = Options {
            post_quantum,
            ..Options::default()
        };
        let server = Acceptor::new(options, &made.material(), today()).unwrap();
        let client = client_config(made.authority.as_bytes(), None).unwrap();
        let mut wire = Wire::new(client, &server, Profile::Encrypted);
        wire.talk().unwrap();
        assert_eq!(
            wire.client.negotiated_key_exchange_group().unwrap().name() == X25519MLKEM768,
            is_hybrid
        );
    }
}

#[test]
fn an_open_session_is_verified_again_after_a_reload_and_at_its_expiry() {
    let made = certificates();
    let pem = format!("{}{}", made.client, made.client_key).into_bytes();
    let own = Identity {
        certificate: &pem,
        key: &pem,
    };
    let client = client_config(made.authority.as_bytes(), Some(&own)).unwrap();
    let server = made.acceptor(today()).unwrap();
    let mut wire = Wire::new(client, &server, Profile::CertificateLogin);
    wire.talk().unwrap();
    assert_eq!(&*wire.commands.take_principal().unwrap().user, "CN=client");
    server.reload(&made.material(), &[], today()).unwrap();
    assert_eq!(wire.tick(today()), Ok(true));
    assert_eq!(wire.tick(today()), Ok(false));
    assert_eq!(wire.tick(today() * 2), Ok(true));
    server
        .reload(&certificates().material(), &[], today())
        .unwrap();
    assert!(wire.tick(today()).is_err());
    assert_eq!(
        wire.commands.take_events()[0].resource,
        "certificate:CN=client"
    );
}
