//! Audit events of the gateway on their way to the audit log.
//!
//! Owns: the queue of logins, denials and operators' actions.
//! Never: records events that the guard audits itself.
//! Invariants: no request waits for it; events that are lost are counted in the log.
//! Source: docs/design/security.md#audit.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use api::audit::{AuditCommand, AuditEvent};
use model::limits::http::AUDIT_EVENTS_MAX;
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::desk::Desk;

/// Events are batched for this long.
const PAUSE: Duration = Duration::from_millis(20);

/// Events that no request waits for.
#[derive(Default)]
pub(super) struct Queue {
    events: RefCell<Vec<AuditEvent>>,
    lost: Cell<usize>,
    filled: Notify,
}

impl Queue {
    pub(super) fn push(&self, event: AuditEvent) {
        let mut events = self.events.borrow_mut();
        match events.len() < AUDIT_EVENTS_MAX {
            true => events.push(event),
            false => self.lost.set(self.lost.get() + 1),
        }
        self.filled.notify_one();
    }
}

/// Hands queued events to the cores for as long as the thread lives.
pub(crate) async fn forward(desk: Rc<Desk>) {
    let queue = &desk.access.events;
    loop {
        queue.filled.notified().await;
        let events = queue.events.take();
        let count = events.len();
        let recorded = async {
            desk.cores_as_broker()?
                .ask(AuditCommand::Record(events))
                .await
        };
        if count > 0 && recorded.await.is_err() {
            queue.lost.set(queue.lost.get() + count);
        }
        if queue.lost.get() > 0 && desk.may_remark() {
            tracing::warn!(
                events = queue.lost.take(),
                "the audit log did not confirm events of the HTTP port"
            );
        }
        sleep(PAUSE).await;
    }
}
