//! Links of a data core, on real sockets.
//!
//! Owns: a codec whose frames are lines, and a machine that obeys them at the end of each round.
//! Never: encrypts; the tests of `control` cover that.
//! Invariants: every read has a time limit.
//! Source: docs/design/links.md#data-links.

use std::collections::VecDeque;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

use api::ChunkSink;
use broker::handover::{Handover, LinkCodec};
use broker::peer::{LinkId, PeerCore, PeerInput, PeerOutput};
use broker::{ControlPort, CoreMessage, Input, Output, Proposal};
use bytes::{Bytes, BytesMut};
use crossbeam_channel::{Receiver, Sender};
use model::fatal::Fatal;
use model::ids::{BrokerId, MetaIndex, ShardId};
use model::time::{Instant, Now};
use shards::{CoreConfig, Driver, Running};

use crate::rig::{PATIENCE, start_cores};

const PEER: PeerCore = PeerCore {
    broker: BrokerId::new(7),
    shard: ShardId::new(3),
};

on_both_drivers!(
    early_frames_come_first_and_answers_leave_in_their_round,
    a_link_keeps_reading_while_its_sends_are_blocked,
    the_machine_hears_of_every_end_but_its_own_close,
    a_dial_reaches_the_control_port_and_its_failure_comes_back,
);

#[derive(Debug, Default)]
struct Lines {
    received: BytesMut,
    queued: ChunkSink,
}

impl LinkCodec for Lines {
    fn receive(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.received.extend_from_slice(bytes);
        if bytes.contains(&0) {
            Err("a zero".to_owned())
        } else {
            Ok(())
        }
    }

    fn poll_frame(&mut self) -> Option<Bytes> {
        let end = str::from_utf8(&self.received).unwrap().find('\n')?;
        Some(self.received.split_to(end + 1).freeze())
    }

    fn send(&mut self, chunks: Vec<Bytes>) {
        chunks.into_iter().for_each(|chunk| self.queued.push(chunk));
    }

    fn queued_bytes(&self) -> usize {
        self.queued.bytes()
    }

    fn transmit(&mut self, out: &mut BytesMut) {
        let chunk = self.queued.chunks().next().cloned().unwrap_or_default();
        out.extend_from_slice(&chunk);
        self.queued.consume(chunk.len());
    }
}

struct Obedient {
    events: Sender<PeerInput>,
    frames: Vec<(LinkId, Bytes)>,
    outputs: VecDeque<Output>,
}

fn obey((link, frame): (LinkId, Bytes)) -> Output {
    Output::Peer(match &frame[..] {
        b"close\n" => PeerOutput::Close(link),
        b"dial\n" => PeerOutput::Dial(PEER),
        b"flood\n" => PeerOutput::Send {
            link,
            chunks: vec![vec![1; 1 << 20].into(); 100],
        },
        _ => PeerOutput::Send {
            link,
            chunks: vec![frame],
        },
    })
}

impl shards::Machine for Obedient {
    fn handle(&mut self, _: Now, input: Input) -> Result<(), Fatal> {
        match input {
            Input::Peer(PeerInput::Frame { link, frame }) => self.frames.push((link, frame)),
            Input::Peer(event) => self.events.send(event).unwrap(),
            Input::RoundEnd => self.outputs.extend(self.frames.drain(..).map(obey)),
            Input::Control(CoreMessage::Shutdown) => self.outputs.push_back(Output::Stopped),
            _ => {}
        }
        Ok(())
    }

    fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        None
    }
}

struct Dials(Sender<PeerCore>);

impl ControlPort for Dials {
    fn propose(&self, _: Proposal) -> Result<(), Box<Proposal>> {
        Ok(())
    }

    fn applied(&self, _: ShardId, _: MetaIndex) {}

    fn dial(&self, _: ShardId, peer: PeerCore) {
        self.0.send(peer).unwrap();
    }
}

struct Core {
    running: Running,
    events: Receiver<PeerInput>,
    dials: Receiver<PeerCore>,
}

impl Core {
    fn event(&self) -> PeerInput {
        self.events.recv_timeout(PATIENCE).unwrap()
    }

    fn hand_over(&self, link: Option<(TcpStream, Lines)>) {
        let PeerCore { broker, shard } = PEER;
        let link = link.map(|(socket, codec)| (socket.into(), Box::new(codec) as _));
        self.running.core_ports()[0].try_hand_over(Handover {
            broker,
            shard,
            is_dialed: true,
            link,
        });
    }

    /// Opens a link whose codec has already received `early`.
    fn open(&self, early: &str) -> (LinkId, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let remote = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        remote.set_read_timeout(Some(PATIENCE)).unwrap();
        remote.set_write_timeout(Some(PATIENCE)).unwrap();
        let codec = Lines {
            received: early.into(),
            ..Lines::default()
        };
        self.hand_over(Some((listener.accept().unwrap().0, codec)));
        match self.event() {
            PeerInput::Opened {
                link,
                peer: PEER,
                is_dialed: true,
            } => (link, remote),
            other => panic!("{other:?}"),
        }
    }
}

fn check(driver: Driver, test: impl FnOnce(&Core)) {
    let ((sender, events), (dialed, dials)) = (
        crossbeam_channel::unbounded(),
        crossbeam_channel::unbounded(),
    );
    let config = CoreConfig {
        birth: Box::new(|_| {
            Ok(Obedient {
                events: sender,
                frames: Vec::new(),
                outputs: VecDeque::new(),
            })
        }),
        control: Box::new(Dials(dialed)),
        cpu: None,
    };
    let directory = tempfile::tempdir().unwrap();
    // Clients get one byte of memory, which links must not depend on.
    let core = Core {
        running: start_cores(driver, vec![config], &directory, 1),
        events,
        dials,
    };
    test(&core);
    core.running.begin_stop();
    assert!(core.running.join(PATIENCE));
}

fn expect_text(remote: &mut TcpStream, text: &str) {
    let mut read = vec![0; text.len()];
    remote.read_exact(&mut read).unwrap();
    assert!(read == text.as_bytes());
}

fn early_frames_come_first_and_answers_leave_in_their_round(driver: Driver) {
    check(driver, |core| {
        // Nothing else wakes the core, so an answer that waited for another round would never come.
        let (_, mut remote) = core.open("one\ntw");
        expect_text(&mut remote, "one\n");
        remote.write_all(b"o\n").unwrap();
        expect_text(&mut remote, "two\n");
    });
}

fn a_link_keeps_reading_while_its_sends_are_blocked(driver: Driver) {
    check(driver, |core| {
        let (_, mut remote) = core.open("");
        let text: String = (100..400)
            .map(|line| line.to_string().repeat(50_000) + "\n")
            .collect();
        remote.write_all(text.as_bytes()).unwrap();
        expect_text(&mut remote, &text);
    });
}

fn the_machine_hears_of_every_end_but_its_own_close(driver: Driver) {
    check(driver, |core| {
        let (first, mut remote) = core.open("");
        remote.write_all(b"close\n").unwrap();
        assert_eq!(remote.read(&mut [0]).unwrap(), 0);
        let (link, _) = core.open("");
        assert_ne!(link, first);
        assert_eq!(core.event(), PeerInput::Closed { link });
        for fault in ["\0", &"flood\n".repeat(5)] {
            let (link, mut remote) = core.open("");
            remote.write_all(fault.as_bytes()).unwrap();
            assert_eq!(core.event(), PeerInput::Closed { link });
        }
    });
}

fn a_dial_reaches_the_control_port_and_its_failure_comes_back(driver: Driver) {
    check(driver, |core| {
        let _link = core.open("dial\n");
        assert_eq!(core.dials.recv_timeout(PATIENCE), Ok(PEER));
        core.hand_over(None);
        assert_eq!(core.event(), PeerInput::DialFailed { peer: PEER });
    });
}
