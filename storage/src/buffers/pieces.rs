//! The list of buffers that make up one write.
//!
//! Owns: [`Pieces`], and the memory of long lists between two writes.
//! Never: keeps a buffer alive; a list is emptied before it returns to the pool.
//! Invariants: the pool holds at most [`LISTS_MAX`] lists with [`PLACES_MAX`] slots in total. Short lists do not allocate.
//! Source: ARCHITECTURE.md#invariants (A3).

use std::cell::RefCell;
use std::ops::Deref;
use std::rc::Rc;

use bytes::Bytes;
use model::invariant;
use smallvec::SmallVec;

/// The maximum number of pooled lists. About this many writes are queued before the first one is performed.
const LISTS_MAX: usize = 64;

/// The total capacity of the pooled lists, in slots of 32 bytes.
const PLACES_MAX: usize = 16 * 1024;

/// The number of pieces that a list stores inline.
const PLACES_WITHIN: usize = 4;

/// The pieces.
type List = SmallVec<[Bytes; PLACES_WITHIN]>;

/// The buffers of one write, in order. A short list is stored inline. A long list returns to its pool when it is dropped.
#[derive(Debug, Default)]
pub struct Pieces {
    list: List,
    home: Option<Home>,
}

impl Pieces {
    /// Creates an empty list.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates an empty list with room for `count` pieces.
    #[must_use]
    pub fn with_capacity(count: usize) -> Self {
        Self {
            list: List::with_capacity(count),
            home: None,
        }
    }

    /// Appends a piece.
    pub fn push(&mut self, piece: Bytes) {
        self.list.push(piece);
    }
}

impl Drop for Pieces {
    fn drop(&mut self) {
        if let Some(home) = self.home.take().filter(|_| self.list.spilled()) {
            home.keep(std::mem::take(&mut self.list));
        }
    }
}

impl Deref for Pieces {
    type Target = [Bytes];

    fn deref(&self) -> &[Bytes] {
        &self.list
    }
}

impl Clone for Pieces {
    fn clone(&self) -> Self {
        self.list.iter().cloned().collect()
    }
}

impl Extend<Bytes> for Pieces {
    fn extend<T: IntoIterator<Item = Bytes>>(&mut self, pieces: T) {
        self.list.extend(pieces);
    }
}

impl FromIterator<Bytes> for Pieces {
    fn from_iter<T: IntoIterator<Item = Bytes>>(pieces: T) -> Self {
        Self {
            list: pieces.into_iter().collect(),
            home: None,
        }
    }
}

impl From<Vec<Bytes>> for Pieces {
    fn from(pieces: Vec<Bytes>) -> Self {
        Self {
            list: pieces.into(),
            home: None,
        }
    }
}

/// A pool of lists. It allocates nothing before the first long list.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lists {
    home: Option<Home>,
}

impl Lists {
    /// Returns an empty list for `count` pieces.
    pub(crate) fn list(&mut self, count: usize) -> Pieces {
        if count <= PLACES_WITHIN {
            return Pieces::new();
        }
        let home = self.home.get_or_insert_default();
        Pieces {
            list: home.take_list(),
            home: Some(home.clone()),
        }
    }
}

/// The pool that a dropped list returns to.
#[derive(Clone, Debug, Default)]
struct Home {
    kept: Rc<RefCell<Vec<List>>>,
}

impl Home {
    fn take_list(&self) -> List {
        let kept = self.kept.try_borrow_mut().ok();
        kept.and_then(|mut kept| kept.pop()).unwrap_or_default()
    }

    fn keep(&self, mut list: List) {
        debug_assert!(
            list.spilled(),
            "only a list with an allocation is worth pooling"
        );
        // Clear before borrowing the pool, because dropping a piece can run arbitrary code.
        list.clear();
        let Ok(mut kept) = self.kept.try_borrow_mut() else {
            invariant!("the pool is borrowed for one operation at a time");
        };
        let places: usize = kept.iter().map(List::capacity).sum();
        if kept.len() < LISTS_MAX && places + list.capacity() <= PLACES_MAX {
            kept.push(list);
        }
    }
}

#[cfg(test)]
mod tests;
