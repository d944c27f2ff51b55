//! Batching of the file thread's requests.
//!
//! Owns: receiving and answering requests; preallocating several files together.
//! Never: answers before the work is durable.
//! Invariants: requests take effect in order of arrival; a batch of new or growing files is written in waves and costs one
//! flush of the file system where that is known to flush everything, else each file is written and flushed by itself.
//! Source: docs/design/storage.md#device-contract; syncfs(2); docs/performance.md#all-numbers (P15, 10,000 partitions).

#[cfg(test)]
mod tests;

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crossbeam_channel::{Receiver, Sender};
use storage::{FileOp, IoError, IoOutcome};

use super::growth::Growth;
use super::waves::Waves;
use super::{Done, FileRequest, Target, begin_create, carry_out};
use crate::disk::io_error_of;
use crate::mailbox::{FileDone, Letter};
use crate::ring::Driver;

/// Priority of compaction: cores and their helpers come first.
const HOUSEKEEPING_NICE: i32 = 10;
/// Requests per batch. Later requests wait for the whole batch.
const TAKEN_MAX: usize = 128;
/// From this many files on, one flush of the whole file system is cheaper than four flushes for
/// each.
const TOGETHER_MIN: usize = 8;
/// Types of file systems whose `syncfs` makes everything durable, the device's cache included: ext2 to ext4, XFS, Btrfs.
/// Others (FUSE, network file systems) may do nothing.
const WHOLE: [u64; 3] = [0xef53, 0x5846_5342, 0x9123_683e];

/// The thread's state.
pub(super) struct Helper {
    root: PathBuf,
    /// The data directory, if its file system can be made durable at once.
    whole: Option<File>,
    filler: Filler,
    /// The channel to the thread for slow work, started on first use.
    housekeeping: Option<Sender<FileRequest>>,
    /// The same for truncations and the short steps of repairs, which must not wait for a compaction.
    cutting: Option<Sender<FileRequest>>,
}

impl Helper {
    /// For the data directory `root`.
    pub(super) fn new(root: PathBuf, driver: Driver) -> Self {
        let whole = File::open(&root).ok().filter(is_flushed_whole);
        Self {
            root,
            whole,
            filler: Filler::Unmade(driver),
            housekeeping: None,
            cutting: None,
        }
    }

    /// Works until every sender is gone.
    pub(super) fn run(&mut self, requests: &Receiver<FileRequest>) {
        while let Ok(first) = requests.recv() {
            let rest = requests.try_iter().take(TAKEN_MAX - 1);
            let taken = std::iter::once(first).chain(rest).collect();
            self.carry_out_all(taken);
        }
    }

    fn carry_out_all(&mut self, taken: Vec<FileRequest>) {
        let mut growing = Vec::new();
        for request in taken {
            match request.op {
                FileOp::Create { .. } | FileOp::Extend { .. } => growing.push(request),
                // It may take minutes.
                FileOp::Compact(_) | FileOp::Cut(_) | FileOp::Repair(_) => self.hand_over(request),
                FileOp::Open { .. }
                | FileOp::Replace { .. }
                | FileOp::Load { .. }
                | FileOp::Close { .. }
                | FileOp::Remove { .. }
                | FileOp::Truncate { .. }
                | FileOp::Space => {
                    self.grow(std::mem::take(&mut growing));
                    self.carry_out_one(request);
                }
            }
        }
        self.grow(growing);
    }

    fn grow(&mut self, requests: Vec<FileRequest>) {
        let Self {
            root,
            whole,
            filler,
            ..
        } = self;
        match whole {
            Some(directory) if requests.len() >= TOGETHER_MIN => {
                grow_together((root, directory), filler, requests);
            }
            _ => requests
                .into_iter()
                .for_each(|request| self.carry_out_one(request)),
        }
    }

    /// Passes a job to the thread for its kind.
    fn hand_over(&mut self, request: FileRequest) {
        let (thread, start): (_, fn(_) -> _) = match request.op {
            FileOp::Cut(_) | FileOp::Repair(_) => (&mut self.cutting, start_cutting),
            _ => (&mut self.housekeeping, start_housekeeping),
        };
        if thread.is_none() {
            *thread = start(self.root.clone()).ok();
        }
        let Some(thread) = thread else {
            return answer(request, Err(IoError::Device(libc::EAGAIN)));
        };
        if let Err(error) = thread.send(request) {
            answer(error.into_inner(), Err(IoError::Device(libc::EAGAIN)));
        }
    }

    fn carry_out_one(&self, request: FileRequest) {
        let done = carry_out(&self.root, &request);
        answer(request, done);
    }
}

/// Starts the housekeeping thread. It ends when the sender is dropped and is never joined.
fn start_housekeeping(root: PathBuf) -> io::Result<Sender<FileRequest>> {
    let (sender, receiver) = crossbeam_channel::unbounded::<FileRequest>();
    std::thread::Builder::new()
        .name("rapidmq-compact".into())
        .spawn(move || {
            if let Err(errno) = rustix::process::setpriority_process(None, HOUSEKEEPING_NICE) {
                tracing::debug!(%errno, "compaction runs with normal priority");
            }
            for request in receiver {
                let done = carry_out(&root, &request);
                if let Err(error) = &done {
                    tracing::warn!(%error, "a log was not compacted; it is tried again in ten minutes");
                }
                answer(request, done);
            }
        })?;
    Ok(sender)
}

/// Starts the thread for truncations. Each store bounds its jobs, so the channel needs no bound.
fn start_cutting(root: PathBuf) -> io::Result<Sender<FileRequest>> {
    let (sender, receiver) = crossbeam_channel::unbounded::<FileRequest>();
    std::thread::Builder::new()
        .name("rapidmq-cut".into())
        .spawn(move || {
            for request in receiver {
                let done = carry_out(&root, &request);
                answer(request, done);
            }
        })?;
    Ok(sender)
}

/// How a batch of files is filled.
#[derive(Debug)]
enum Filler {
    /// Nobody asked yet.
    Unmade(Driver),
    /// Many at once.
    Waves(Box<Waves>),
    /// One after the other, because there is no ring.
    Singly,
}

impl Filler {
    /// Fills the rest of each file, or records its error.
    fn lay_out(&mut self, growths: &mut [&mut Growth]) {
        if let Self::Unmade(driver) = *self {
            *self = Self::open_ring(driver);
        }
        let Self::Waves(waves) = self else {
            growths.iter_mut().for_each(|growth| growth.lay_out());
            return;
        };
        if let Err(fatal) = waves.lay_out(growths) {
            tracing::error!(%fatal, "files are laid out one after the other from now on");
            *self = Self::Singly;
            // A write still in flight could overwrite later writes to the file.
            let unfinished = growths.iter_mut().filter(|growth| growth.is_unfinished());
            unfinished.for_each(|growth| growth.fail(io::Error::from_raw_os_error(libc::EIO)));
        }
    }

    fn open_ring(driver: Driver) -> Self {
        match Waves::new(driver) {
            Ok(waves) => Self::Waves(Box::new(waves)),
            Err(error) => {
                tracing::warn!(%error, "no ring for files: they are laid out one after the other");
                Self::Singly
            }
        }
    }
}

/// Creates and fills all files, then flushes the file system of `directory`.
fn grow_together(
    (root, directory): (&Path, &File),
    filler: &mut Filler,
    requests: Vec<FileRequest>,
) {
    let mut begun: Vec<_> = requests
        .into_iter()
        .map(|request| {
            let growth = begin(root, &request);
            (request, growth)
        })
        .collect();
    let growths = begun.iter_mut();
    let growths = growths.filter_map(|(_, growth)| growth.as_mut().ok());
    filler.lay_out(&mut growths.collect::<Vec<_>>());
    let flushed = rustix::fs::syncfs(directory);
    for (request, growth) in begun {
        let done = growth.and_then(|growth| {
            let len = growth.len();
            let file = growth.finish(|_| flushed.map_err(io::Error::from))?;
            Ok(grown(&request.op, len, file))
        });
        answer(request, done.map_err(|error| io_error_of(&error)));
    }
}

fn is_flushed_whole(directory: &File) -> bool {
    let kind = rustix::fs::fstatfs(directory).map(|stat| u64::try_from(stat.f_type));
    kind.is_ok_and(|kind| kind.is_ok_and(|kind| WHOLE.contains(&kind)))
}

/// Creates the file, or prepares an existing one to grow.
fn begin(root: &Path, request: &FileRequest) -> io::Result<Growth> {
    match (&request.op, &request.target) {
        (
            FileOp::Create {
                path, len, head, ..
            },
            _,
        ) => begin_create(root, path, *len, head.clone()),
        (FileOp::Extend { len, zeros, .. }, Target::Open(file)) => {
            Growth::of_open(file, *len, *zeros)
        }
        (op, _) => {
            let message = format!("{op:?} does not make a file grow");
            Err(io::Error::other(message))
        }
    }
}

/// The outcome for a file that is filled and durable.
fn grown(op: &FileOp, len: u64, file: Arc<File>) -> Done {
    let opened = if let FileOp::Create { file: key, .. } = op {
        Some((*key, file))
    } else {
        None
    };
    (IoOutcome::Done { len }, opened)
}

fn answer(request: FileRequest, done: Result<Done, IoError>) {
    let (outcome, opened) = match done {
        Ok(done) => done,
        Err(error) => (IoOutcome::Failed(error), None),
    };
    let FileRequest { id, reply, .. } = request;
    reply.send(Letter::File(Box::new(FileDone {
        id,
        outcome,
        opened,
    })));
}
