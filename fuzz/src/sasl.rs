//! Sequences of SASL messages to the broker's login logic.
//!
//! Owns: a broker with one user, whose password no input can know.
//! Never: lets a client in.
//! Invariants: no panic; no welcome; no wait without an end.
//! Source: docs/design/security.md#tests.

use std::net::IpAddr;
use std::time::Duration;

use api::Secret;
use api::login::{LoginInput, LoginStep, Mechanism};
use broker::login::{LoginConfig, Logins, Scene};
use broker::metadata::{Image, MetadataCommand, StateMachine, UserChange};
use crypto::scram::{Hash, Verifier};
use model::ids::MetaIndex;
use model::meter::table::ShardMeters;
use model::time::Now;

/// Messages after which a run ends.
const MESSAGES_MAX: usize = 32;

/// The input is lines. The first byte of a line chooses the mechanism, and the rest is a message.
///
/// # Panics
/// If an invariant is violated.
pub fn run(data: &[u8]) {
    let (mut judge, mut open) = (Judge::new(), None);
    let lines = data
        .split(|byte| *byte == b'\n')
        .filter_map(<[u8]>::split_first);
    for (choice, message) in lines.take(MESSAGES_MAX) {
        let mechanism = Mechanism::ALL[usize::from(*choice) % Mechanism::ALL.len()];
        let input = match open.take() {
            Some(exchange) => LoginInput::Answer(exchange, Secret::new(message)),
            None => LoginInput::Sasl(mechanism, Secret::new(message)),
        };
        if let LoginStep::Challenge { exchange, .. } = judge.step(input) {
            open = Some(exchange);
        }
    }
}

pub(crate) struct Judge {
    logins: Logins,
    image: Image,
    meters: ShardMeters,
    now: Now,
}

impl Judge {
    pub(crate) fn new() -> Self {
        let changes = [Hash::Sha256, Hash::Sha512].map(|hash| UserChange {
            user: "anna".to_owned(),
            hash,
            verifier: Some(Verifier::of_salted(hash, b"of no password", b"salt", 1)),
        });
        let command = MetadataCommand::AlterUsers(changes.to_vec());
        Self {
            logins: Logins::new(LoginConfig::default(), &[9; 32]),
            image: StateMachine::apply(&Image::default(), MetaIndex::new(1), &command).0,
            meters: ShardMeters::default(),
            now: Now::default(),
        }
    }

    /// The next step that the client sees; jobs and waits are done here.
    pub(crate) fn step(&mut self, mut input: LoginInput) -> LoginStep {
        let deadline = self.now.instant.after(Duration::from_secs(5));
        loop {
            assert!(self.now.instant <= deadline, "waits have an end");
            let scene = Scene {
                now: self.now,
                address: IpAddr::from([10, 0, 0, 1]),
                image: &self.image,
                meters: &self.meters,
            };
            input = LoginInput::Resume(match self.logins.step(scene, input) {
                LoginStep::Work(job) => job.run(),
                LoginStep::Wait { pause, exchange } => {
                    self.now.instant = self.now.instant.after(pause);
                    exchange
                }
                LoginStep::Welcome { principal, .. } => panic!("{principal} got in"),
                step => return step,
            });
        }
    }
}
