//! Merges readers that tail the same position into one reader.
//!
//! Owns: one shared wait per position; recent pages, shared by identical queries.
//! Never: keeps a wait without readers.
//! Invariants: identical queries at one position get the same page, built once.
//! Source: docs/design/gateway.md#structure, docs/design/gateway.md#records.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::{AbortHandle, spawn_local};
use tokio::time::timeout;

use super::reading::Page;

/// Pages that are kept for other readers: they come within moments.
const PAGES_MAX: usize = 32;
/// Bytes of such a page; a longer one serves a catch-up read and is not shared.
const PAGE_BYTES_MAX: usize = 256 << 10;

/// A shared wait for records. It ends when its last reader leaves.
struct Waiting {
    is_over: watch::Receiver<bool>,
    task: AbortHandle,
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A reader's query: topic, cursor and view.
pub(super) type Question = (String, String, String);

/// Readers that follow.
#[derive(Default)]
pub(crate) struct Hub {
    waiting: RefCell<BTreeMap<(String, String), Weak<Waiting>>>,
    pages: RefCell<VecDeque<(Question, Rc<Page>)>>,
}

impl Hub {
    /// Joins the shared wait at a position, with a timeout. The first reader runs `wait`.
    pub(super) async fn wait<W>(
        &self,
        place: (String, String),
        time: Duration,
        wait: impl FnOnce() -> W,
    ) where
        W: Future<Output = ()> + 'static,
    {
        let waiting = self.join(place, wait);
        let mut is_over = waiting.is_over.clone();
        // An error means that it is over, too.
        drop(timeout(time, is_over.wait_for(|is_over| *is_over)).await);
    }

    fn join<W>(&self, place: (String, String), wait: impl FnOnce() -> W) -> Rc<Waiting>
    where
        W: Future<Output = ()> + 'static,
    {
        let mut all = self.waiting.borrow_mut();
        let known = all.get(&place).and_then(Weak::upgrade);
        if let Some(known) = known.filter(|known| !*known.is_over.borrow()) {
            return known;
        }
        all.retain(|_, waiting| waiting.strong_count() > 0);
        let (over, is_over) = watch::channel(false);
        let work = wait();
        let task = spawn_local(async move {
            work.await;
            over.send_replace(true);
        });
        let waiting = Rc::new(Waiting {
            is_over,
            task: task.abort_handle(),
        });
        all.insert(place, Rc::downgrade(&waiting));
        waiting
    }

    /// A page recently built for another reader.
    pub(super) fn find_page(&self, question: &Question) -> Option<Rc<Page>> {
        let pages = self.pages.borrow();
        let found = pages.iter().find(|(own, _)| own == question);
        found.map(|(_, page)| Rc::clone(page))
    }

    /// Keeps a page for others.
    pub(super) fn keep(&self, question: Question, page: &Rc<Page>) {
        if page.is_empty() || page.bytes() > PAGE_BYTES_MAX {
            return;
        }
        let mut pages = self.pages.borrow_mut();
        pages.push_back((question, Rc::clone(page)));
        if pages.len() > PAGES_MAX {
            pages.pop_front();
        }
    }

    /// Drops old pages, which no tailing reader needs any more.
    pub(crate) fn rest(&self) {
        self.pages.borrow_mut().clear();
    }
}

#[cfg(test)]
mod tests;
