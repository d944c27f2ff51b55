//! The queue of log lines.
//!
//! Owns: the queue, its bound, the thread that empties it, the count of lines that were lost.
//! Never: blocks a sender; retries a failed line.
//! Invariants: lines are written in the order they came, each whole or counted as lost; a line that was cut off by an
//! error is ended before the next one begins.
//! Source: docs/design/interface.md#first-start.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender};

/// Bytes that may wait to be written; lines beyond them are lost. Some ten thousand lines: a reader that pauses for
/// a while misses nothing, and one that never reads costs no more than this.
const WAITING_BYTES_MAX: usize = 4 << 20;

/// Overhead charged per line, in bytes, so that short lines are bounded too.
const LINE_BYTES: usize = 64;

#[derive(Debug)]
enum Item {
    Line(Vec<u8>),
    /// Answered once everything before it was written or lost.
    Flush(Sender<()>),
}

#[derive(Debug, Default)]
struct Counts {
    /// Bytes that wait.
    waiting: AtomicUsize,
    /// Dropped lines.
    lost: AtomicU64,
}

/// A handle to the writer thread.
#[derive(Clone, Debug)]
pub(super) struct Lines {
    items: Sender<Item>,
    counts: Arc<Counts>,
}

impl Lines {
    /// Starts the thread, which writes to `sink`; `loss` formats the report of lost lines.
    ///
    /// # Errors
    /// The system gives no more threads.
    pub(super) fn start<S, L>(sink: S, loss: L) -> io::Result<Self>
    where
        S: Write + Send + 'static,
        L: Fn(u64) -> Vec<u8> + Send + 'static,
    {
        let (items, waiting) = crossbeam_channel::unbounded();
        let counts = Arc::new(Counts::default());
        let mut writer = Writer {
            sink,
            loss,
            counts: Arc::clone(&counts),
            said: 0,
            is_cut: false,
        };
        std::thread::Builder::new()
            .name("rapidmq-log".to_owned())
            .spawn(move || writer.run(&waiting))?;
        Ok(Self { items, counts })
    }

    /// Queues a line with its newline, or counts it as lost if the queue is full.
    pub(super) fn push_line(&self, line: &[u8]) {
        let cost = line.len() + LINE_BYTES;
        let before = self.counts.waiting.fetch_add(cost, Ordering::Relaxed);
        let is_taken = before + cost <= WAITING_BYTES_MAX
            && self.items.send(Item::Line(line.to_vec())).is_ok();
        if !is_taken {
            self.counts.waiting.fetch_sub(cost, Ordering::Relaxed);
            self.counts.lost.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// How many were lost so far.
    pub(super) fn lost(&self) -> u64 {
        self.counts.lost.load(Ordering::Relaxed)
    }

    /// Waits until everything taken so far was written or lost, at most `timeout`; `false` if that was too short.
    pub(super) fn flush(&self, timeout: Duration) -> bool {
        let (done, is_done) = crossbeam_channel::bounded(1);
        self.items.send(Item::Flush(done)).is_ok() && is_done.recv_timeout(timeout).is_ok()
    }
}

/// The thread's state.
struct Writer<S, L> {
    sink: S,
    loss: L,
    counts: Arc<Counts>,
    /// Lost lines already reported.
    said: u64,
    /// Whether the last line was cut off.
    is_cut: bool,
}

impl<S: Write, L: Fn(u64) -> Vec<u8>> Writer<S, L> {
    fn run(&mut self, items: &Receiver<Item>) {
        for item in items {
            match item {
                Item::Line(line) => {
                    let is_written = self.write(&line);
                    let cost = line.len() + LINE_BYTES;
                    self.counts.waiting.fetch_sub(cost, Ordering::Relaxed);
                    if !is_written {
                        self.counts.lost.fetch_add(1, Ordering::Relaxed);
                    } else if items.is_empty() {
                        // Report only when the queue is empty. Otherwise every line would be
                        // followed by a loss report.
                        self.own_up();
                    }
                }
                Item::Flush(done) => {
                    self.own_up();
                    // The caller may have timed out.
                    done.send(()).ok();
                }
            }
        }
    }

    /// Reports the lines lost since the last report, if writing works.
    fn own_up(&mut self) {
        let lost = self.counts.lost.load(Ordering::Relaxed);
        if lost > self.said {
            let line = (self.loss)(lost - self.said);
            if self.write(&line) {
                self.said = lost;
            }
        }
    }

    /// Whether all of `line` was written.
    fn write(&mut self, line: &[u8]) -> bool {
        if self.is_cut && self.write_some(b"\n") == 0 {
            return false;
        }
        let written = self.write_some(line);
        self.is_cut = written > 0 && written < line.len();
        written == line.len()
    }

    /// Writes up to the first error; the number of bytes written.
    fn write_some(&mut self, bytes: &[u8]) -> usize {
        let mut left = bytes;
        while !left.is_empty() {
            match self.sink.write(left) {
                Ok(0) => break,
                Ok(count) => left = left.get(count..).unwrap_or_default(),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(_) => break,
            }
        }
        bytes.len() - left.len()
    }
}

#[cfg(test)]
mod tests;
