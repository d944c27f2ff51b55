//! The schedules that are in force in a partition.
//!
//! Owns: their records, and the room that was promised to those on their way into the table.
//! Never: reads the log.
//! Invariants: a key has at most one schedule, the one with the highest offset.
//! Source: docs/design/delays.md#schedules.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use model::instructions::Schedule;
use model::offset::Offset;

use super::message::Message;
use super::progress::Progress;

/// One schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) schedule: Schedule,
    pub(super) text: String,
    pub(super) arrival_ms: i64,
    pub(super) message: Message,
    /// Its first occurrence without a copy.
    pub(super) due_ms: i64,
}

impl Entry {
    pub(super) fn bytes(&self) -> usize {
        self.message.bytes() + self.text.len()
    }

    fn key(&self) -> Bytes {
        self.message.key.clone().unwrap_or_default()
    }
}

/// What new schedules need.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Room {
    pub(super) count: usize,
    pub(super) bytes: usize,
}

#[derive(Debug, Default)]
pub(super) struct Schedules {
    entries: BTreeMap<Offset, Entry>,
    keys: BTreeMap<Bytes, Offset>,
    bytes: usize,
    /// No schedule is due before this time.
    earliest: Option<i64>,
    /// Batches with schedules that are appended and not scanned yet.
    promises: VecDeque<(Offset, Room)>,
    promised: Room,
}

impl Schedules {
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn earliest(&self) -> i64 {
        self.earliest.unwrap_or(i64::MAX)
    }

    pub(super) fn first(&self) -> Option<Offset> {
        self.entries.keys().next().copied()
    }

    pub(super) const fn all(&self) -> &BTreeMap<Offset, Entry> {
        &self.entries
    }

    pub(super) fn get_mut(&mut self, offset: Offset) -> Option<&mut Entry> {
        self.entries.get_mut(&offset)
    }

    pub(super) fn of_key(&self, key: &[u8]) -> Option<&Entry> {
        self.entries.get(self.keys.get(key)?)
    }

    /// Puts a schedule in force, in place of the one of its key.
    pub(super) fn insert(&mut self, offset: Offset, mut entry: Entry, progress: &Progress) {
        self.remove_key(&entry.key());
        self.remove(offset);
        let fired = progress.fired_until(offset);
        entry.due_ms = entry.schedule.next(entry.arrival_ms, fired);
        debug_assert!(
            entry.due_ms > fired || entry.due_ms == i64::MAX,
            "no occurrence fires twice"
        );
        self.earliest = Some(self.earliest().min(entry.due_ms));
        self.bytes += entry.bytes();
        self.keys.insert(entry.key(), offset);
        self.entries.insert(offset, entry);
        debug_assert_eq!(
            self.keys.len(),
            self.entries.len(),
            "a key has one schedule"
        );
    }

    pub(super) fn remove_key(&mut self, key: &[u8]) {
        if let Some(offset) = self.keys.get(key).copied() {
            self.remove(offset);
        }
    }

    pub(super) fn remove(&mut self, offset: Offset) {
        if let Some(entry) = self.entries.remove(&offset) {
            self.bytes -= entry.bytes();
            let removed = self.keys.remove(&entry.key());
            debug_assert_eq!(removed, Some(offset), "both indexes agree");
        }
    }

    /// Finds the next due time at the end of a pass.
    pub(super) fn settle(&mut self) {
        debug_assert!(
            self.is_empty() == (self.bytes == 0),
            "every byte belongs to a schedule"
        );
        self.earliest = self.entries.values().map(|entry| entry.due_ms).min();
    }

    /// What the schedules take, with those that are on their way.
    pub(super) fn taken(&self) -> Room {
        Room {
            count: self.len() + self.promised.count,
            bytes: self.bytes + self.promised.bytes,
        }
    }

    /// Keeps room for a batch at this offset.
    pub(super) fn promise(&mut self, offset: Offset, room: Room) {
        debug_assert!(room.bytes > 0, "the bound on bytes bounds the promises");
        debug_assert!(
            self.promises.back().is_none_or(|(at, _)| *at < offset),
            "promises end in the order of the log"
        );
        self.promised.count += room.count;
        self.promised.bytes += room.bytes;
        self.promises.push_back((offset, room));
    }

    /// Ends the promises to the batches that were scanned.
    pub(super) fn redeem(&mut self, scanned: Offset) {
        while let Some((_, room)) = self.promises.pop_front_if(|(at, _)| *at < scanned) {
            self.release(room);
        }
    }

    /// Ends the promise to a batch at the log end, which the log has refused.
    pub(super) fn revoke(&mut self, end: Offset) {
        if let Some((_, room)) = self.promises.pop_back_if(|(at, _)| *at >= end) {
            self.release(room);
        }
    }

    const fn release(&mut self, room: Room) {
        self.promised.count -= room.count;
        self.promised.bytes -= room.bytes;
    }
}
