//! The gateway's view of the broker.
//!
//! Owns: startup progress, the serving broker, the newest metadata, and the stop flag.
//! Never: blocks a writer.
//! Invariants: the phase only moves forward.
//! Source: docs/design/gateway.md#structure, docs/design/gateway.md#health-and-alerts.

pub(crate) mod member;

use std::path::PathBuf;
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, OnceLock};

use api::Catalogue;
use model::ids::BrokerId;
use model::meter::table::CoreMeters;
use tokio::sync::{Mutex, watch};

use self::member::Memory;
use crate::cores::Guest;

/// The broker's phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Phase {
    /// It is recovering its data.
    Starting = 0,
    /// Every core serves.
    Serving = 1,
    /// It was told to stop.
    Stopping = 2,
}

/// A broker that serves.
#[derive(Clone, Debug)]
pub struct Serving {
    /// This broker.
    pub broker: BrokerId,
    /// Its cluster.
    pub cluster: String,
    /// Where Kafka clients on this machine connect to.
    pub kafka: String,
    /// Where all data are.
    pub data_dir: PathBuf,
    /// The name of the I/O driver.
    pub driver: &'static str,
    /// The cells of each core, in shard order.
    pub cores: Vec<CoreMeters>,
}

/// The current startup step.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Step {
    pub(crate) what: &'static str,
    pub(crate) done: u16,
    pub(crate) of: u16,
}

/// State shared between the broker's threads and the HTTP thread.
pub struct State {
    phase: watch::Sender<Phase>,
    step: watch::Sender<&'static str>,
    steps_done: AtomicU16,
    steps: AtomicU16,
    serving: OnceLock<Serving>,
    catalogue: watch::Sender<Option<Arc<dyn Catalogue>>>,
    guest: Mutex<Option<Guest>>,
    pub(crate) member: Memory,
}

impl std::fmt::Debug for State {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("State")
            .field("phase", &self.phase())
            .field("step", &self.step())
            .finish_non_exhaustive()
    }
}

impl Default for State {
    fn default() -> Self {
        Self {
            phase: watch::Sender::new(Phase::Starting),
            step: watch::Sender::new("opens the data directory"),
            steps_done: AtomicU16::new(0),
            steps: AtomicU16::new(0),
            serving: OnceLock::new(),
            catalogue: watch::Sender::new(None),
            guest: Mutex::new(None),
            member: Memory::default(),
        }
    }
}

impl State {
    /// Begins the startup step `what`, which has `parts` parts; zero if they cannot be counted.
    pub fn begin(&self, what: &'static str, parts: u16) {
        self.steps_done.store(0, Ordering::Relaxed);
        self.steps.store(parts, Ordering::Relaxed);
        self.step.send_replace(what);
    }

    /// One part of it is done.
    pub fn finish_part(&self) {
        self.steps_done.fetch_add(1, Ordering::Relaxed);
    }

    /// The broker has no data and waits for its seeds.
    pub fn begin_empty(&self) {
        self.member.is_empty.store(true, Ordering::SeqCst);
    }

    /// From now on it may get data.
    pub fn end_empty(&self) {
        self.member.is_empty.store(false, Ordering::SeqCst);
    }

    /// There is new metadata.
    pub fn set_catalogue(&self, catalogue: Arc<dyn Catalogue>) {
        self.catalogue.send_replace(Some(catalogue));
    }

    /// Every core serves, and answers `guest` if there is one.
    pub fn serve(&self, serving: Serving, guest: Option<Guest>) {
        *self.guest.blocking_lock() = guest;
        // A broker serves once in its life.
        drop(self.serving.set(serving));
        self.advance(Phase::Serving);
    }

    /// A stop begins.
    pub(crate) fn stop(&self) {
        self.advance(Phase::Stopping);
    }

    fn advance(&self, to: Phase) {
        self.phase.send_if_modified(|phase| {
            let is_later = to > *phase;
            if is_later {
                *phase = to;
            }
            is_later
        });
    }

    pub(crate) fn phase(&self) -> Phase {
        *self.phase.borrow()
    }

    pub(crate) fn phases(&self) -> watch::Receiver<Phase> {
        self.phase.subscribe()
    }

    pub(crate) fn step(&self) -> Step {
        Step {
            what: *self.step.borrow(),
            done: self.steps_done.load(Ordering::Relaxed),
            of: self.steps.load(Ordering::Relaxed),
        }
    }

    /// `None` until it serves.
    pub(crate) fn serving(&self) -> Option<&Serving> {
        self.serving.get()
    }

    /// The name of the I/O driver, once the cores run.
    pub(crate) fn driver(&self) -> Option<&'static str> {
        self.serving().map(|serving| serving.driver)
    }

    /// Takes the only guest handle.
    pub(crate) fn take_guest(&self) -> Option<Guest> {
        self.guest.try_lock().ok()?.take()
    }

    pub(crate) fn catalogues(&self) -> watch::Receiver<Option<Arc<dyn Catalogue>>> {
        self.catalogue.subscribe()
    }

    pub(crate) fn catalogue(&self) -> Option<Arc<dyn Catalogue>> {
        self.catalogue.borrow().clone()
    }
}
