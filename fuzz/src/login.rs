//! Logins: a byte stream to a listener that wants them, and the client's side of SCRAM.
//!
//! Owns: the frames around the messages that `sasl` judges.
//! Never: accepts a login without a correct proof.
//! Invariants: no panic; only login commands before a login.
//! Source: docs/design/security.md#authentication, docs/design/testing.md#fuzzing.

use api::login::Mechanism;
use api::{ChunkSink, Command, CommandSink, LoginCommand, LoginReply};
use bytes::BytesMut;
use crypto::scram::{Client, Hash};
use kafka::{KafkaConfig, login_factory};
use model::time::{Instant, Now};

use crate::kafka_stream::context;
use crate::sasl::Judge;

/// Steps after which a run ends.
const STEPS_MAX: usize = 64;

/// The input is a stream of a client, and a challenge to one.
///
/// # Panics
/// If an invariant is violated.
pub fn run(data: &[u8]) {
    let client = Client::new(Hash::Sha256, "anna", &[7; 24]);
    assert!(
        client.prove(data, b"secret").is_err(),
        "a challenge to somebody else"
    );
    let now = Now {
        instant: Instant::from_nanos(1),
        ..Now::default()
    };
    let (mechanisms, mut judge) = (Mechanism::ALL.to_vec(), Judge::new());
    let mut session = login_factory(KafkaConfig::default(), mechanisms)(context(), now);
    let (mut received, mut commands) = (BytesMut::from(data), CommandSink::default());
    for _ in 0..STEPS_MAX {
        let is_open = session
            .handle_bytes(now, &mut received, &mut commands)
            .is_ok();
        session.poll_transmit(&mut ChunkSink::default(), 4_096);
        let Some((ticket, command)) = commands.pop() else {
            return;
        };
        let Command::Login(LoginCommand::Step { input, .. }) = command else {
            panic!("a stranger asked for {command:?}");
        };
        let reply = LoginReply::Step(judge.step(input)).into();
        if !is_open
            || session
                .handle_reply(now, ticket, reply, &mut commands)
                .is_err()
        {
            return;
        }
    }
}
