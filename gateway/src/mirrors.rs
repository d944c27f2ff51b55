//! Mirrors: topics that follow another Kafka cluster.
//!
//! Owns: the list of mirrors, its file, and starting and stopping their tasks.
//! Never: talks to the source; a reader process does (`protocol`).
//! Invariants: a mirror has at most one task; a change is on disk before it takes effect.
//! Source: ADR-0031; docs/migration.md#how-it-works.

mod local;
mod partition;
mod positions;
pub mod protocol;
mod reader;
pub(crate) mod requests;
mod rights;
mod status;
mod task;
mod topics;
mod transactions;
mod verify;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use api::Problem;
use api::problem::{NO_SUCH_MIRROR, STARTING, STORAGE};
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, oneshot, watch};
use tokio::task::{JoinHandle, spawn_blocking, spawn_local};

use crate::desk::Desk;
use crate::state::Phase;
use protocol::{AclEntry, Definition};
use status::Progress;

/// Version of the file (docs/format.md#mirrors).
const VERSION: u32 = 1;

/// The end of each partition, by topic.
type Ends = BTreeMap<String, Vec<u64>>;

/// All mirrors of this broker.
pub(crate) struct Mirrors {
    /// An error until the file was read. A file that cannot be read is never overwritten.
    all: RefCell<Result<BTreeMap<String, Rc<Mirror>>, Problem>>,
    /// Held by a request that changes a mirror.
    changing: Mutex<()>,
    /// Held while the file is written.
    saving: Mutex<()>,
}

#[derive(Serialize, Deserialize)]
struct File {
    version: u32,
    mirrors: Vec<Stored>,
}

/// The part of a mirror that survives a restart.
#[derive(Clone, Serialize, Deserialize)]
struct Stored {
    definition: Definition,
    /// Id of the source cluster.
    cluster: String,
    /// The entries that this mirror created, and may therefore delete.
    acls: BTreeSet<AclEntry>,
    /// The groups that have positions of their own here.
    #[serde(default)]
    moved_groups: BTreeSet<String>,
    /// Where the logs ended at the promotion.
    switch: Option<Ends>,
    /// The brokers of the source in the last survey. A restart forgets them.
    #[serde(skip)]
    brokers: Vec<String>,
}

impl Stored {
    /// The definition for a new reader, which falls back on the other brokers if the named ones are down.
    fn reader_definition(&self) -> Definition {
        let mut definition = self.definition.clone();
        if self.brokers.len() > 1 {
            definition.from = format!("{},{}", definition.from, self.brokers.join(","));
        }
        definition
    }
}

struct Mirror {
    name: String,
    stored: RefCell<Stored>,
    progress: RefCell<Progress>,
    verification: RefCell<Option<verify::Report>>,
    /// A promotion waits for a round that looks at everything anew.
    wanted_round: Cell<Option<oneshot::Sender<Progress>>>,
    /// Partitions whose present gap the operator has accepted.
    accepted_gaps: RefCell<BTreeSet<String>>,
    /// Dropping the sender stops the task and a verification.
    task: RefCell<Option<(watch::Sender<()>, JoinHandle<()>)>>,
}

impl Default for Mirrors {
    fn default() -> Self {
        Self {
            all: RefCell::new(Err(Problem::new(
                STARTING,
                "the mirrors are not loaded yet",
            ))),
            changing: Mutex::default(),
            saving: Mutex::default(),
        }
    }
}

impl Mirrors {
    fn list(&self) -> Result<Vec<Rc<Mirror>>, Problem> {
        Ok(self.all.borrow().clone()?.into_values().collect())
    }

    fn find(&self, name: &str) -> Result<Rc<Mirror>, Problem> {
        let found = self.list()?.into_iter().find(|mirror| mirror.name == name);
        found.ok_or_else(|| Problem::new(NO_SUCH_MIRROR, format!("there is no mirror `{name}`")))
    }
}

impl Mirror {
    fn new(stored: Stored) -> Rc<Self> {
        Rc::new(Self {
            name: stored.definition.name.clone(),
            stored: RefCell::new(stored),
            progress: RefCell::default(),
            verification: RefCell::default(),
            wanted_round: Cell::default(),
            accepted_gaps: RefCell::default(),
            task: RefCell::default(),
        })
    }

    fn stored(&self) -> Stored {
        self.stored.borrow().clone()
    }

    fn start(self: &Rc<Self>, desk: &Rc<Desk>) {
        let (running, stop) = watch::channel(());
        let task = spawn_local(task::supervise(Rc::clone(desk), Rc::clone(self), stop));
        self.task.replace(Some((running, task)));
    }

    /// The task ends only while it waits for the source, so it leaves no command half done.
    async fn stop(&self) {
        if let Some((running, task)) = self.task.take() {
            drop(running);
            task.await.ok();
        }
    }
}

/// Runs the stored mirrors while the broker serves.
pub(crate) async fn keep(desk: Rc<Desk>) {
    let loaded = load(&desk).map_err(|why| {
        let detail = format!("mirrors.json in the data directory cannot be read: {why}");
        tracing::error!(
            "{detail}; restore or remove the file, restart, and create missing mirrors again"
        );
        desk.process.mirror_problems.set(1);
        Problem::new(STORAGE, detail)
    });
    let mut phases = desk.state.phases();
    drop(phases.wait_for(|phase| *phase >= Phase::Serving).await);
    *desk.mirrors.all.borrow_mut() = loaded;
    for mirror in desk.mirrors.list().unwrap_or_default() {
        mirror.start(&desk);
    }
    drop(phases.wait_for(|phase| *phase == Phase::Stopping).await);
    for mirror in desk.mirrors.list().unwrap_or_default() {
        mirror.task.take();
    }
}

fn load(desk: &Desk) -> Result<BTreeMap<String, Rc<Mirror>>, String> {
    let Some(text) = desk
        .operator
        .stored_mirrors()
        .map_err(|error| error.to_string())?
    else {
        return Ok(BTreeMap::new());
    };
    // The parser's message may quote a password.
    let file: File = serde_json::from_str(&text)
        .map_err(|error| format!("line {} is not understood", error.line()))?;
    if file.version != VERSION {
        return Err(format!(
            "it has version {}, and this release reads version {VERSION}",
            file.version
        ));
    }
    let mirrors = file.mirrors.into_iter().map(Mirror::new);
    Ok(mirrors
        .map(|mirror| (mirror.name.clone(), mirror))
        .collect())
}

/// Adds or changes a mirror, or with `None` removes it: first in the file, then in memory.
async fn save(desk: &Desk, mirror: &Rc<Mirror>, next: Option<Stored>) -> Result<(), Problem> {
    let _saving = desk.mirrors.saving.lock().await;
    let mut all = desk.mirrors.all.borrow().clone()?;
    all.remove(&mirror.name);
    let mirrors = all
        .values()
        .map(|other| other.stored())
        .chain(next.clone())
        .collect();
    let operator = Arc::clone(&desk.operator);
    let write = move || {
        operator.store_mirrors(&serde_json::to_string_pretty(&File {
            version: VERSION,
            mirrors,
        })?)
    };
    let written = spawn_blocking(write)
        .await
        .unwrap_or_else(|error| Err(error.into()));
    written.map_err(|error| {
        Problem::new(STORAGE, format!("mirrors.json cannot be written: {error}"))
    })?;
    if let Some(next) = next {
        mirror.stored.replace(next);
        all.insert(mirror.name.clone(), Rc::clone(mirror));
    }
    *desk.mirrors.all.borrow_mut() = Ok(all);
    status::meter(desk);
    Ok(())
}
