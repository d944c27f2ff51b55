//! Comparing a mirror with its source.
//!
//! Owns: reading both logs as a `read_committed` consumer does, and the report.
//! Never: changes a log; uses the mirror's own reader, so copying continues meanwhile.
//! Invariants: records are decompressed and hashed on a helper thread.
//! Source: docs/migration.md#verify.

mod compare;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use api::Problem;
use api::partition::Fetched;
use api::partition::Isolation::ReadCommitted;
use api::problem::DAMAGED;
use model::ids::ProducerId;
use model::limits::mirror::{PARTITION_BYTES_MAX, SOURCE_TIME_MAX};
use serde::Serialize;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::local::{self, Log, offset_of};
use super::protocol::{Fetch, Source, Wanted};
use super::reader::{Reader, Stop, failed};
use super::{Mirror, topics};
use crate::clock;
use crate::desk::Desk;
use compare::{Comparison, Entry, Policy};

/// Pause after a fetch that brought nothing, although there are records.
const PAUSE: Duration = Duration::from_millis(100);

/// Age at which the source's log starts are read again.
const BOUNDS_TIME: Duration = Duration::from_secs(1);

#[derive(Default, Serialize)]
pub(super) struct Report {
    pub(super) is_done: bool,
    /// Why it ended early.
    failure: Option<String>,
    partitions: Vec<Row>,
    /// By topic or partition.
    differences: BTreeMap<String, String>,
}

#[derive(Serialize)]
struct Row {
    partition: String,
    from: u64,
    upto: u64,
    /// Records that both sides have.
    records: u64,
    /// Records that compaction has removed from one side.
    compacted: u64,
    hash: String,
}

/// The reading of one log.
struct Side {
    entries: VecDeque<Entry>,
    next: u64,
    end: u64,
}

pub(super) async fn run(desk: Rc<Desk>, mirror: Rc<Mirror>, stop: Stop) {
    let failure = Box::pin(all(&desk, &mirror, stop)).await.err();
    update(&mirror, |report| {
        (report.is_done, report.failure) = (true, failure.map(|problem| problem.detail))
    });
}

fn update<T>(mirror: &Mirror, change: impl FnOnce(&mut Report) -> T) {
    change(mirror.verification.borrow_mut().get_or_insert_default());
}

async fn all(desk: &Desk, mirror: &Mirror, stop: Stop) -> Result<(), Problem> {
    let (stored, cores) = (mirror.stored(), desk.cores_as_broker()?);
    let ends = match stored.switch.clone() {
        Some(ends) => ends,
        None => local::ends(desk, &mirror.name).await?,
    };
    let mut reader = Reader::open(desk, &stored.reader_definition(), stop).await?;
    let (mut source, mut read_at) = (reader.topics(&stored.cluster).await?, clock::now());
    let differ = |subject: &str, why: &str| {
        update(mirror, |report| {
            report
                .differences
                .insert(subject.to_owned(), why.to_owned())
        })
    };
    for (name, topic) in &source.topics {
        if ends
            .get(name)
            .is_none_or(|ends| ends.len() < topic.partitions.len())
        {
            differ(name, "the topic, or a partition of it, is not mirrored");
        }
    }
    for (name, ends) in ends {
        let Some(view) = desk.topic(&name) else {
            differ(&name, "the topic was deleted here");
            continue;
        };
        let policy = Policy::of(&topics::configs(&cores, &name).await?);
        for ((index, log), end) in (0..).zip(Log::all_of(&cores, &view)).zip(ends) {
            if read_at.elapsed() > BOUNDS_TIME {
                (source, read_at) = (reader.topics(&stored.cluster).await?, clock::now());
            }
            let (key, partition) = ((name.clone(), index), format!("{name}/{index}"));
            let Some(start) = start_of(&source, &key)? else {
                differ(&partition, "the source has no such partition");
                continue;
            };
            let here = log.bounds(ReadCommitted).await?;
            let upto = here.end.min(end);
            let from = here.start.max(start).min(upto);
            let mut comparison = Comparison::new(policy, upto);
            Box::pin(read_both(&mut reader, &log, (&key, from), &mut comparison)).await?;
            if let Some(why) = comparison.difference() {
                differ(&partition, &why);
            }
            let Comparison {
                records,
                compacted,
                hash,
                ..
            } = comparison;
            update(mirror, |report| {
                report.partitions.push(Row {
                    partition,
                    from,
                    upto,
                    records,
                    compacted,
                    hash: format!("{hash:032x}"),
                })
            });
        }
    }
    Ok(())
}

fn start_of(source: &Source, (name, index): &(String, u32)) -> Result<Option<u64>, Problem> {
    let bounds = source
        .topics
        .get(name)
        .and_then(|topic| topic.partitions.get(*index as usize));
    Ok(bounds
        .cloned()
        .transpose()
        .map_err(failed)?
        .map(|bounds| bounds.start))
}

async fn read_both(
    reader: &mut Reader,
    log: &Log,
    (key, from): (&(String, u32), u64),
    comparison: &mut Comparison,
) -> Result<(), Problem> {
    let [mut theirs, mut ours] = [(); 2].map(|()| Side {
        entries: VecDeque::new(),
        next: from,
        end: u64::MAX,
    });
    let (mut at, mut moved) = (from, clock::now());
    while comparison.wants(at) {
        let has_moved = if theirs.is_hungry() {
            match fetch(reader, key, theirs.next).await? {
                Some(fetched) => theirs.take(fetched, comparison.upto).await?,
                None => false,
            }
        } else if ours.is_hungry() {
            ours.take(
                log.read(ours.next, PARTITION_BYTES_MAX, ReadCommitted)
                    .await?,
                comparison.upto,
            )
            .await?
        } else {
            let Some(offset) = comparison.step([&mut theirs.entries, &mut ours.entries]) else {
                break;
            };
            at = offset + 1;
            continue;
        };
        if has_moved {
            moved = clock::now();
        } else if moved.elapsed() > SOURCE_TIME_MAX {
            return Err(failed(format!(
                "{}/{} gives no records after offset {at}",
                key.0, key.1
            )));
        } else {
            sleep(PAUSE).await;
        }
    }
    Ok(())
}

async fn fetch(
    reader: &mut Reader,
    key: &(String, u32),
    offset: u64,
) -> Result<Option<Fetched>, Problem> {
    let wanted = vec![Wanted {
        key: key.clone(),
        offset,
        last_epoch: None,
    }];
    let Some((piece, batches)) = reader
        .fetch(Fetch {
            wanted,
            wait_ms: 500,
            is_committed: true,
        })
        .await?
        .pop()
    else {
        return Ok(None);
    };
    let bounds = piece
        .bounds
        .map_err(|why| failed(format!("{}/{}: {why}", key.0, key.1)))?;
    let mut aborted: Vec<_> = piece
        .aborted
        .into_iter()
        .map(|(id, first)| (ProducerId::new(id), offset_of(first)))
        .collect();
    aborted.sort_unstable_by_key(|(_, first)| *first);
    Ok(Some(Fetched {
        bytes: batches.len(),
        records: [batches].into(),
        high_watermark: offset_of(bounds.end),
        last_stable: offset_of(bounds.end),
        log_start: offset_of(bounds.start),
        diverging: None,
        aborted,
    }))
}

impl Side {
    fn is_hungry(&self) -> bool {
        self.entries.is_empty() && self.next < self.end
    }

    /// Returns whether the reading got further.
    async fn take(&mut self, fetched: Fetched, upto: u64) -> Result<bool, Problem> {
        let from = self.next;
        // A record that replaced one of the range was written before the range had been read. Later ones are not chased.
        if from < upto {
            self.end = fetched.last_stable.get();
        }
        let unreadable = |why: String| {
            Problem::new(
                DAMAGED,
                format!("the records after offset {from} cannot be read: {why}"),
            )
        };
        let hashed = spawn_blocking(move || compare::entries(&fetched, from)).await;
        (self.entries, self.next) = hashed
            .map_err(|error| unreadable(error.to_string()))?
            .map_err(|error| unreadable(error.to_string()))?;
        Ok(self.next > from || self.next >= self.end)
    }
}
