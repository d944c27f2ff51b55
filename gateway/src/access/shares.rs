//! Per-user limits of the HTTP port.
//!
//! Owns: the share of each user who is connected.
//! Never: applies on a broker without logins.
//! Invariants: a share is half of the whole, so one login, even without rights, cannot shut the others out.
//! Source: docs/design/security.md#threats, docs/design/security.md#limits.

use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use api::Problem;
use api::problem::LIMIT_REACHED;
use model::limits::http::{BODIES_BYTES_MAX, CONNECTIONS_MAX, GRPC_WRITES_MAX, SOCKETS_MAX};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The share of one user.
pub(crate) struct Share {
    connections: Arc<Semaphore>,
    sockets: Arc<Semaphore>,
    pub(crate) grpc_writes: Arc<Semaphore>,
    pub(crate) grpc_bytes: Arc<Semaphore>,
}

/// A part of a share, which is free again when this is dropped.
pub(crate) struct Claim {
    _permit: OwnedSemaphorePermit,
    _share: Rc<Share>,
}

impl Share {
    pub(super) fn connection(self: &Rc<Self>) -> Result<Claim, Problem> {
        self.claim(&self.connections, "HTTP connections")
    }

    pub(crate) fn socket(self: &Rc<Self>) -> Result<Claim, Problem> {
        self.claim(&self.sockets, "WebSockets")
    }

    fn claim(self: &Rc<Self>, of: &Arc<Semaphore>, what: &str) -> Result<Claim, Problem> {
        let full = |_| {
            Problem::new(
                LIMIT_REACHED,
                format!("this user has half of all {what}; close some"),
            )
        };
        Ok(Claim {
            _permit: Arc::clone(of).try_acquire_owned().map_err(full)?,
            _share: Rc::clone(self),
        })
    }
}

/// Shares by user name.
#[derive(Default)]
pub(super) struct Shares(BTreeMap<Arc<str>, Weak<Share>>);

impl Shares {
    pub(super) fn of(&mut self, user: &Arc<str>) -> Rc<Share> {
        if let Some(share) = self.0.get(user).and_then(Weak::upgrade) {
            return share;
        }
        let half = |whole: usize| Arc::new(Semaphore::new(whole / 2));
        let share = Rc::new(Share {
            connections: half(CONNECTIONS_MAX),
            sockets: half(SOCKETS_MAX),
            grpc_writes: half(GRPC_WRITES_MAX),
            grpc_bytes: half(BODIES_BYTES_MAX),
        });
        self.0.retain(|_, share| share.strong_count() > 0);
        self.0.insert(Arc::clone(user), Rc::downgrade(&share));
        share
    }
}
