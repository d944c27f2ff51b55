//! Starting and stopping the control core.
//!
//! Owns: its thread and executor.
//! Never: ends the process itself; it calls `on_fatal`.
//! Invariants: the stages of a start arrive in order; a failure before the broker serves is returned, not fatal.
//! Source: docs/design/runtime.md#memory, docs/design/runtime.md#threads.

use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use broker::CorePort;
use broker::metadata::Image;
use crossbeam_channel::{Receiver, Sender, after, select};
use model::fatal::{Fatal, Reason};

use crate::mailbox::{Mail, Mailbox, Port, mailbox};
use crate::runtime::Runtime;
use crate::service::{Service, Stage};
use crate::settings::{ControlConfig, ControlError, FatalFn};

/// How often a start that waits for other brokers says so.
const REMINDER: Duration = Duration::from_secs(10);

/// The running control core. Dropping it stops it as [`ControlHandle::shutdown`] does.
#[derive(Debug)]
pub struct ControlHandle {
    port: Port,
    stages: Receiver<Stage>,
    is_member: bool,
    thread: Option<JoinHandle<()>>,
}

/// Starts the control core, and waits for the image that the data cores start from.
///
/// A member of a cluster may depend on other brokers for that, and gives up when `stop` has a message.
///
/// # Errors
/// See [`ControlError`]; the thread is gone then.
pub fn start(
    config: ControlConfig,
    stop: &Receiver<()>,
) -> Result<(ControlHandle, Arc<Image>), ControlError> {
    let (port, mailbox) =
        mailbox(config.shards).map_err(|error| ControlError::system("event descriptor", error))?;
    let (reached, stages) = crossbeam_channel::unbounded();
    let (own, is_member) = (port.clone(), config.member.is_some());
    let thread = std::thread::Builder::new()
        .name("control".to_owned())
        .spawn(move || run(config, &own, mailbox, &reached))
        .map_err(|error| ControlError::system("control thread", error))?;
    let handle = ControlHandle {
        port,
        stages,
        is_member,
        thread: Some(thread),
    };
    match handle.next_stage(stop)? {
        Stage::Started(image) => Ok((handle, image)),
        _ => Err(ControlError::Ended),
    }
}

impl ControlHandle {
    /// How data cores reach the control core; may be used at once.
    #[must_use]
    pub fn port(&self) -> Port {
        self.port.clone()
    }

    /// Begins delivery to the data cores, in shard order, starting with the changes since
    /// [`start`].
    pub fn attach(&self, cores: Vec<Arc<dyn CorePort>>) {
        self.port.send(Mail::Attach(cores));
    }

    /// Waits until the broker is registered and not fenced. The data cores must be attached.
    ///
    /// # Errors
    /// As [`start`].
    pub fn await_serving(&self, stop: &Receiver<()>) -> Result<(), ControlError> {
        self.next_stage(stop).map(drop)
    }

    /// Begins a fault of a game day. A pause lasts until the sender of `lifted` is gone.
    pub fn inflict(&self, fault: api::fault::Fault, lifted: &Receiver<()>) {
        self.port.send(Mail::Inflict(fault, lifted.clone()));
    }

    /// Ends that fault.
    pub fn lift(&self) {
        self.port.send(Mail::Lift);
    }

    /// Moves this broker's leaderships to others, and waits for that at most `timeout`.
    pub fn hand_over(&self, timeout: Duration) {
        self.port.send(Mail::HandOver);
        // An interrupted start may have come to its end meanwhile.
        while let Ok(Stage::Serving) = self.stages.recv_timeout(timeout) {}
    }

    /// Stops the control core and waits for its thread. The data cores should have stopped before.
    pub fn shutdown(self) {
        drop(self);
    }

    fn next_stage(&self, stop: &Receiver<()>) -> Result<Stage, ControlError> {
        let stage = loop {
            if !self.is_member {
                break self.stages.recv();
            }
            select! {
                recv(self.stages) -> stage => break stage,
                recv(stop) -> _ => return Err(ControlError::Interrupted),
                recv(after(REMINDER)) -> _ => tracing::warn!(
                    "still waiting for the metadata quorum: start the other brokers, and check that their peer ports can be reached"
                ),
            }
        };
        match stage.map_err(|_| ControlError::Ended)? {
            Stage::Failed(error) => Err(error),
            stage => Ok(stage),
        }
    }
}

impl Drop for ControlHandle {
    fn drop(&mut self) {
        self.port.send(Mail::Stop);
        if let Some(thread) = self.thread.take() {
            // A panic in it was already reported to `on_fatal`.
            drop(thread.join());
        }
    }
}

/// The thread.
fn run(config: ControlConfig, port: &Port, mailbox: Mailbox, reached: &Sender<Stage>) {
    let _guard = PanicGuard(Arc::clone(&config.on_fatal));
    let runtime = match config.has_io_uring {
        true => Runtime::prefer_glommio(),
        false => Runtime::Threads,
    };
    match Service::open(config, port, mailbox, reached.clone()) {
        Ok(service) => runtime.run(Box::pin(service.serve(&runtime))),
        Err(error) => drop(reached.send(Stage::Failed(error))),
    }
    port.links().stop();
}

/// Ends the process if the thread panics where panics unwind (tests, debug builds).
struct PanicGuard(FatalFn);

impl Drop for PanicGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            (self.0)(&Fatal::new(
                Reason::InvariantBroken,
                "the control core panicked",
            ));
        }
    }
}
