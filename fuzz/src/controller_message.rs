//! Messages between brokers and the controller.
//!
//! Owns: a controller that takes any sequence of messages from another broker.
//! Never: judges a decision.
//! Invariants: no panic; a decoded message round-trips; every proposal can be encoded and applied.
//! Source: docs/design/testing.md#fuzzing.

use std::sync::Arc;

use api::metadata::BrokerEndpoint;
use broker::controller::message::Message;
use broker::controller::{Action, Agent, AgentConfig, Event, Leadership};
use broker::metadata::codec::encode_command;
use broker::metadata::{FEATURES, Image, Profile, StateMachine};
use model::ids::{BrokerId, MetaIndex};
use model::time::Instant;
use model::wire::Reader;

/// The configuration of a broker with this id.
#[must_use]
pub fn config(id: u32) -> AgentConfig {
    AgentConfig {
        endpoint: BrokerEndpoint {
            id: BrokerId::new(id),
            host: "h".to_owned(),
            port: 9092,
            rack: None,
            listeners: Vec::new(),
        },
        incarnation: [0; 16],
        profile: Profile {
            peer_host: "h".to_owned(),
            peer_port: 9393,
            cores: 2,
            disk: [1; 16],
            features: FEATURES,
            release: "1.0.0".to_owned(),
            is_memory_default: false,
        },
        is_clean: false,
    }
}

/// The input is a sequence of messages from broker 2, each behind its length. One heartbeat passes between them.
///
/// # Panics
/// If an invariant is violated.
pub fn run(data: &[u8]) {
    let (own, from) = (BrokerId::new(1), BrokerId::new(2));
    let mut image = Arc::new(Image::default());
    let mut agent = Agent::new(Instant::ZERO, config(1), Arc::clone(&image));
    agent.handle(
        Instant::ZERO,
        Event::Quorum(Leadership {
            leader: Some(own),
            term: 0,
            voters: vec![own, from],
            outgoing: Vec::new(),
        }),
    );
    let mut input = Reader::new(data, "input");
    while let Ok(bytes) = input.bytes(1 << 20) {
        if let Ok(Some(message)) = Message::decode(bytes) {
            assert_eq!(Message::decode(&message.encode()), Ok(Some(message)));
        }
        let now = agent.poll_timeout();
        agent.handle(
            now,
            Event::Frame {
                from,
                bytes: bytes.to_vec().into(),
            },
        );
        while let Some(action) = agent.poll_output() {
            if let Action::Propose(command) = action {
                encode_command(&command).expect("a proposal can be encoded");
                let index = MetaIndex::new(image.index().get() + 1);
                image = Arc::new(StateMachine::apply(&image, index, &command).0);
                agent.handle(now, Event::Image(Arc::clone(&image)));
            }
        }
    }
}
