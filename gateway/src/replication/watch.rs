//! This broker's standing look at its cluster.
//!
//! Owns: the view of the newest metadata, and the feeding of the chronicle.
//! Never: wakes on a broker without peers, except for new metadata; walks the partitions twice for one image.
//! Invariants: a change of state is noted within half a second.
//! Source: docs/cluster-status.md#timeline.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::time::Duration;

use api::replication::{Pulse, ReplicationView};
use api::{Catalogue, ClusterCommand, ClusterReply, Reply};
use model::ids::BrokerId;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use super::bulletin::Gathered;
use super::chronicle::{Change, Chronicle, NodeState};
use crate::clock;
use crate::desk::Desk;
use crate::state::Phase;

/// The least time between two looks, and the further time for which a look waits for new metadata.
const PAUSE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_millis(400));

/// The wait for the pulse. A core that stands still must not stop the watch.
const PULSE_TIME_MAX: Duration = Duration::from_secs(1);

/// A view, and the metadata that it shows.
type Derived = (Weak<dyn Catalogue>, Rc<ReplicationView>);

#[derive(Debug, Default)]
pub(crate) struct Watch {
    pub(super) chronicle: RefCell<Chronicle>,
    /// Locked while the next bulletins are gathered.
    pub(super) gathered: Mutex<Option<Gathered>>,
    view: RefCell<Option<Derived>>,
}

/// Observes as long as the thread lives.
pub(crate) async fn keep(desk: Rc<Desk>) {
    let (mut phases, mut catalogues) = (desk.state.phases(), desk.state.catalogues());
    drop(phases.wait_for(|phase| *phase >= Phase::Serving).await);
    loop {
        if let Some(pulse) = pulse(&desk).await {
            note(&desk, &pulse);
        }
        desk.await_peers().await;
        sleep(PAUSE.0).await;
        drop(timeout(PAUSE.1, catalogues.changed()).await);
    }
}

/// Brokers and replicas in the newest metadata.
pub(crate) fn view(desk: &Desk) -> Option<Rc<ReplicationView>> {
    let catalogue = desk.state.catalogue()?;
    let (newest, mut kept) = (Arc::downgrade(&catalogue), desk.watch.view.borrow_mut());
    kept.take_if(|(of, _)| !of.ptr_eq(&newest));
    let (_, view) = kept.get_or_insert_with(|| (newest, Rc::new(catalogue.replication())));
    Some(Rc::clone(view))
}

/// The soft state of the cluster; `None` if no core answers in time.
pub(crate) async fn pulse(desk: &Desk) -> Option<Box<Pulse>> {
    if desk.peers().is_empty() {
        return Some(Box::new(Pulse::alone(desk.state.serving()?.broker)));
    }
    let cores = desk.cores_as_broker().ok()?;
    match Box::pin(cores.ask_for(ClusterCommand::Pulse, PULSE_TIME_MAX)).await {
        Ok(Reply::Cluster(ClusterReply::Pulse(pulse))) => pulse.ok(),
        _ => None,
    }
}

/// Brings the chronicle up to date, and returns the view that it saw.
pub(super) fn note(desk: &Desk, pulse: &Pulse) -> Option<Rc<ReplicationView>> {
    let view = view(desk)?;
    let nodes = view.nodes.iter();
    let nodes = nodes.map(|one| Change::Broker(one.endpoint.id.get(), NodeState::of(one, pulse)));
    let voters = pulse.voters.iter().map(|id| id.get()).collect();
    let quorum = Change::Quorum(pulse.controller.map(BrokerId::get), voters);
    let present = nodes.chain([quorum]).collect();
    desk.watch
        .chronicle
        .borrow_mut()
        .observe(clock::wall_ms(), present);
    Some(view)
}
