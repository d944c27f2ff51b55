//! Bytes for a TLS listener: from a stranger, or sealed with the keys of a finished handshake.
//!
//! Owns: a client that can send any record, and the shell's part of the conversation.
//! Never: depends on the keys, which differ from run to run.
//! Invariants: the session does not panic, keeps one unfinished record at most, and gives a stranger no command.
//! Source: docs/design/security.md#tests.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use api::{ChunkSink, CommandSink, Session, SessionFactory};
use bytes::BytesMut;
use model::time::Now;
use rustls::crypto::cipher::{MessageEncrypter, OutboundPlainMessage};
use rustls::pki_types::UnixTime;
use rustls::{ClientConfig, ClientConnection, ConnectionTrafficSecrets, ProtocolVersion};

/// The longest record that TLS allows on the wire.
const RECORD_BYTES_MAX: usize = 5 + 16_384 + 2_048;

static SIDES: LazyLock<Option<(SessionFactory, Arc<ClientConfig>)>> = LazyLock::new(|| {
    let now = Duration::from_secs(UnixTime::now().as_secs());
    let made = tls::dev::certificates(vec!["localhost".to_owned()], now).ok()?;
    let mut client = tls::client_config(made.authority.as_bytes(), None).ok()?;
    Arc::make_mut(&mut client).enable_secret_extraction = true;
    let kafka = kafka::session_factory(kafka::KafkaConfig::default());
    Some((
        tls::wrap(made.acceptor(now).ok()?, tls::Profile::Encrypted, kafka),
        client,
    ))
});

struct Shell {
    session: Box<dyn Session>,
    received: BytesMut,
    commands: CommandSink,
    sent: ChunkSink,
    is_open: bool,
}

/// The first byte chooses the mode (odd: after a handshake) and the size of the segments. After a handshake, the rest
/// is a series of records: content type, length in one byte, content.
///
/// # Panics
/// If an invariant is violated.
pub fn run(data: &[u8]) {
    assert!(SIDES.is_some(), "certificates can be made");
    let (Some((factory, client)), [first, rest @ ..]) = (&*SIDES, data) else {
        return;
    };
    let mut shell = Shell {
        session: factory(crate::kafka_stream::context(), Now::default()),
        received: BytesMut::new(),
        commands: CommandSink::default(),
        sent: ChunkSink::default(),
        is_open: true,
    };
    let segment = usize::from(first / 2).pow(2) + 1;
    if first % 2 == 0 {
        rest.chunks(segment).for_each(|piece| shell.deliver(piece));
        assert!(shell.commands.is_empty(), "a stranger gives no command");
        return;
    }
    let stream = shell
        .shake_hands(client)
        .and_then(|keys| sealed(keys, rest));
    assert!(stream.is_some(), "an ordinary client gets in");
    for piece in stream.unwrap_or_default().chunks(segment) {
        shell.deliver(piece);
    }
}

fn sealed(mut keys: Box<dyn MessageEncrypter>, mut script: &[u8]) -> Option<Vec<u8>> {
    let (mut stream, mut sequence) = (Vec::new(), 0);
    while let [kind, length, rest @ ..] = script {
        let content;
        (content, script) = rest.split_at(rest.len().min(usize::from(*length)));
        let record = OutboundPlainMessage {
            typ: (*kind).into(),
            version: ProtocolVersion::TLSv1_2,
            payload: content.into(),
        };
        stream.extend(keys.encrypt(record, sequence).ok()?.encode());
        sequence += 1;
    }
    Some(stream)
}

impl Shell {
    fn deliver(&mut self, bytes: &[u8]) {
        if !self.is_open || self.session.is_full() {
            return;
        }
        let (now, out) = (Now::default(), &mut self.commands);
        self.received.extend_from_slice(bytes);
        self.is_open = self
            .session
            .handle_bytes(now, &mut self.received, out)
            .is_ok();
        while let Some(job) = self.session.poll_job() {
            self.is_open &= self.session.handle_outcome(now, job.run(), out).is_ok();
        }
        self.session.poll_transmit(&mut self.sent, usize::MAX);
        assert!(
            !self.is_open || self.received.len() < RECORD_BYTES_MAX,
            "whole records are taken"
        );
    }

    fn shake_hands(&mut self, config: &Arc<ClientConfig>) -> Option<Box<dyn MessageEncrypter>> {
        let mut client =
            ClientConnection::new(Arc::clone(config), "localhost".try_into().ok()?).ok()?;
        while client.wants_write() {
            let mut flight = Vec::new();
            client.write_tls(&mut flight).ok()?;
            self.deliver(&flight);
            for piece in std::mem::take(&mut self.sent)
                .chunks()
                .flat_map(|chunk| chunk.chunks(1024))
            {
                client.read_tls(&mut &*piece).ok()?;
                client.process_new_packets().ok()?;
            }
        }
        let suite = client.negotiated_cipher_suite()?.tls13()?;
        match client.dangerous_extract_secrets().ok()?.tx {
            (
                0,
                ConnectionTrafficSecrets::Aes256Gcm { key, iv }
                | ConnectionTrafficSecrets::Aes128Gcm { key, iv },
            ) => Some(suite.aead_alg.encrypter(key, iv)),
            _ => None,
        }
    }
}
