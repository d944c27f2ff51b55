//! The history of changes made over HTTP, with undo.
//!
//! Owns: recent changes, their undo data, and delayed changes that can still be cancelled.
//! Never: persists anything: a broker stop drops the undo data and cancels delayed changes.
//! Invariants: a change is undone once at most.
//! Source: docs/design/gateway.md#http.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use api::Problem;
use api::access::{Operation, Principal, Proof, Resource};
use api::audit::AuditResult;
use api::metadata::ConfigResource;
use api::problem::{BAD_PARAMETER, NO_SUCH_CHANGE, NO_UNDO};
use model::limits::http::CHANGES_MAX;
use model::time::words::date_text;
use serde_json::{Value, json};
use tokio::task::AbortHandle;

use crate::access::Visitor;
use crate::answer::Answer;
use crate::ask::Ask;
use crate::clock;
use crate::configs::{self, Settings};
use crate::offsets::{self, Committed};

/// How long a change can be undone.
pub(crate) const UNDO_TIME: Duration = Duration::from_secs(600);

/// The way back.
#[derive(Clone, Debug)]
pub(crate) enum Undo {
    /// The change cannot be undone.
    Never,
    /// The group's previous offsets.
    Offsets {
        group: String,
        before: Vec<Committed>,
    },
    /// The previous configs.
    Configs {
        resource: ConfigResource,
        before: Settings,
    },
    /// It has not happened yet.
    Wait(AbortHandle),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Waiting,
    Done,
    Undone,
}

#[derive(Clone, Debug)]
struct Change {
    number: u64,
    at_ms: i64,
    what: String,
    by: Arc<Principal>,
    state: State,
    undo: Undo,
    until_ms: i64,
}

impl Change {
    /// An access token does not see the changes of its user: it may have fewer rights.
    fn is_visible(&self, visitor: &Visitor) -> bool {
        let (by, own) = (&self.by, visitor.principal());
        (&by.user, &by.token) == (&own.user, &own.token)
            || visitor.may(Operation::Alter, Resource::Cluster)
    }

    fn json(&self) -> Value {
        let can_undo = self.state != State::Undone
            && !matches!(self.undo, Undo::Never)
            && clock::wall_ms() < self.until_ms;
        json!({
            "id": self.number,
            "time": date_text(self.at_ms),
            "what": self.what,
            "by": (self.by.proof != Proof::None).then(|| self.by.to_string()),
            "state": match self.state {
                State::Waiting => "waiting",
                State::Done => "done",
                State::Undone => "undone",
            },
            "undo_until": can_undo.then(|| date_text(self.until_ms)),
        })
    }
}

/// The newest changes.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    all: RefCell<VecDeque<Change>>,
    next: Cell<u64>,
}

impl Changes {
    /// Records a change and returns its JSON form.
    pub(crate) fn note(&self, by: &Visitor, what: String, undo: Undo) -> Value {
        self.note_until(by, what, undo, UNDO_TIME)
    }

    /// Like [`Self::note`], with a custom undo period.
    pub(crate) fn note_until(
        &self,
        by: &Visitor,
        what: String,
        undo: Undo,
        time: Duration,
    ) -> Value {
        let number = self.next.get() + 1;
        self.next.set(number);
        tracing::info!(change = number, "{what}, over HTTP");
        let now = clock::wall_ms();
        let change = Change {
            number,
            at_ms: now,
            what,
            by: Arc::clone(by.principal()),
            state: match undo {
                Undo::Wait(_) => State::Waiting,
                _ => State::Done,
            },
            undo,
            until_ms: now.saturating_add(i64::try_from(time.as_millis()).unwrap_or(i64::MAX)),
        };
        let shown = change.json();
        let mut all = self.all.borrow_mut();
        all.push_back(change);
        // Keep delayed changes, or they could not be cancelled.
        while all.len() > CHANGES_MAX
            && let Some(old) = all.iter().position(|one| one.state != State::Waiting)
        {
            all.remove(old);
        }
        shown
    }

    /// Marks a delayed change as done.
    pub(crate) fn finish(&self, number: u64) {
        let mut all = self.all.borrow_mut();
        if let Some(change) = all.iter_mut().find(|one| one.number == number) {
            change.state = State::Done;
            change.undo = Undo::Never;
        }
    }

    /// Marks a delayed change as cancelled.
    pub(crate) fn call_off(&self, number: u64) {
        self.set(number, State::Undone);
    }

    /// The number that the next change will have.
    pub(crate) fn next(&self) -> u64 {
        self.next.get() + 1
    }

    /// Whether there is room for one more delayed change.
    pub(crate) fn has_room(&self) -> bool {
        let all = self.all.borrow();
        let waiting = all.iter().filter(|one| one.state == State::Waiting);
        waiting.count() < CHANGES_MAX
    }

    fn find_change(&self, number: u64, visitor: &Visitor) -> Result<Change, Problem> {
        let all = self.all.borrow();
        let found = all
            .iter()
            .find(|one| one.number == number && one.is_visible(visitor))
            .cloned();
        found.ok_or_else(|| Problem::new(NO_SUCH_CHANGE, format!("there is no change {number}")))
    }

    fn set(&self, number: u64, state: State) {
        let mut all = self.all.borrow_mut();
        if let Some(change) = all.iter_mut().find(|one| one.number == number) {
            change.state = state;
        }
    }
}

/// `GET /v1/changes`, the newest first.
pub(crate) fn list(ask: &Ask) -> Answer {
    let all = ask.desk.changes.all.borrow();
    let items: Vec<Value> = all
        .iter()
        .rev()
        .filter(|change| change.is_visible(&ask.visitor))
        .map(Change::json)
        .collect();
    Answer::json(&json!({ "total": items.len(), "items": items }))
}

/// `POST /v1/changes/{id}/undo`.
///
/// # Errors
/// There is no such change, or it can no longer be undone.
pub(crate) async fn undo(ask: Ask) -> Result<Answer, Problem> {
    let number = ask.name(0).parse().map_err(|_| {
        let detail = format!("`{}` is not a change number", ask.name(0));
        Problem::new(BAD_PARAMETER, detail)
    })?;
    let changes = &ask.desk.changes;
    let change = changes.find_change(number, &ask.visitor)?;
    let refuse = |why: &str| Problem::new(NO_UNDO, format!("change {number} {why}"));
    if change.state == State::Undone {
        return Err(refuse("was already undone"));
    }
    if clock::wall_ms() >= change.until_ms {
        return Err(refuse("is too old"));
    }
    // Of two concurrent requests, only one undoes the change.
    changes.set(number, State::Undone);
    let undone = match change.undo {
        Undo::Never => Err(refuse("is irreversible")),
        Undo::Offsets { group, before } => {
            offsets::restore(&*ask.visitor.cores()?, &group, before).await
        }
        Undo::Configs { resource, before } => {
            configs::set(&*ask.visitor.cores()?, (&resource, &before, false)).await
        }
        Undo::Wait(waiting) => {
            waiting.abort();
            Ok(())
        }
    };
    if let Err(problem) = undone {
        changes.set(number, change.state);
        return Err(problem);
    }
    ask.visitor.note(
        "UNDO",
        AuditResult::Allowed,
        format!("change:{}", change.what),
    );
    tracing::info!(change = number, "undone over HTTP: {}", change.what);
    changes
        .find_change(number, &ask.visitor)
        .map(|change| Answer::json(&change.json()))
}
