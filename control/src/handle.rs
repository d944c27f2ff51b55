//! Starting and stopping the control core.
//!
//! Owns: its thread and executor.
//! Never: ends the process itself; it calls `on_fatal`.
//! Invariants: [`start`] returns when the broker is registered and the offsets topic exists, or the thread is
//! gone.
//! Source: docs/design/runtime.md#memory, docs/design/runtime.md#threads.

use std::rc::Rc;
use std::sync::Arc;
use std::thread::JoinHandle;

use broker::CorePort;
use broker::metadata::Image;
use crossbeam_channel::Sender;
use model::fatal::{Fatal, Reason};
use model::ids::MetaIndex;

use crate::boot::boot;
use crate::mailbox::{Mail, Mailbox, Port, mailbox};
use crate::runtime::Runtime;
use crate::service::Service;
use crate::settings::{ControlConfig, ControlError, FatalFn};
use crate::voter::Voter;

/// The running control core. Dropping it stops it as [`ControlHandle::shutdown`] does.
#[derive(Debug)]
pub struct ControlHandle {
    port: Port,
    thread: Option<JoinHandle<()>>,
}

/// Starts the control core and waits until this broker is registered.
///
/// Returns the handle, and the initial image and index for the data cores.
///
/// # Errors
/// See [`ControlError`]; the thread is gone then.
pub fn start(
    config: ControlConfig,
) -> Result<(ControlHandle, Arc<Image>, MetaIndex), ControlError> {
    let (port, mailbox) =
        mailbox(config.shards).map_err(|error| system("event descriptor", error))?;
    let (started, start) = crossbeam_channel::bounded(1);
    let thread = std::thread::Builder::new()
        .name("control".to_owned())
        .spawn(move || run(&config, mailbox, &started))
        .map_err(|error| system("control thread", error))?;
    match start.recv().unwrap_or(Err(ControlError::Ended)) {
        Ok(image) => {
            let index = image.index();
            Ok((
                ControlHandle {
                    port,
                    thread: Some(thread),
                },
                image,
                index,
            ))
        }
        Err(error) => {
            // It ends by itself; a panic in it was already reported to `on_fatal`.
            drop(thread.join());
            Err(error)
        }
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

    /// Stops the control core and waits for its thread. The data cores should have stopped before.
    pub fn shutdown(self) {
        drop(self);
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

type Started = Sender<Result<Arc<Image>, ControlError>>;

/// The thread.
fn run(config: &ControlConfig, mailbox: Mailbox, started: &Started) {
    let _guard = PanicGuard(Arc::clone(&config.on_fatal));
    let runtime = match config.has_io_uring {
        true => Runtime::prefer_glommio(),
        false => Runtime::on_threads(),
    };
    let runtime = runtime.map_err(|error| system("helper thread of the control core", error));
    let outcome = runtime.map(Rc::new).and_then(|runtime| {
        let voter = Voter::open(config, Rc::clone(&runtime))?;
        runtime.run(live(config, voter, mailbox, started));
        Ok(())
    });
    match outcome {
        Ok(()) => {}
        Err(error) => drop(started.send(Err(error))),
    }
}

async fn live(config: &ControlConfig, mut voter: Voter, mailbox: Mailbox, started: &Started) {
    if let Err(error) = boot(&mut voter, config).await {
        drop(started.send(Err(error)));
        return;
    }
    (config.on_image)(voter.image());
    drop(started.send(Ok(Arc::clone(voter.image()))));
    let on_image = Arc::clone(&config.on_image);
    if let Err(fatal) = Service::new(voter, mailbox, on_image).serve().await {
        tracing::error!(reason = ?fatal.reason, detail = fatal.detail, "the control core cannot go on");
        (config.on_fatal)(&fatal);
    }
}

fn system(what: &'static str, source: std::io::Error) -> ControlError {
    ControlError::System { what, source }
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
