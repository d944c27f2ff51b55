//! The task of one mirror.
//!
//! Owns: the order of a round (topics, rights, records, positions), the pace, and starting over after a failure.
//! Never: gives up; lets the problem of one partition stop the others.
//! Invariants: a topic has its configs and ACLs before its first record; positions are read after the records are copied.
//! Source: ADR-0031; docs/migration.md#how-it-works.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::rc::Rc;
use std::time::{Duration, Instant};

use api::Problem;
use api::metadata::TopicView;
use futures_util::{StreamExt as _, stream};
use model::ids::TopicId;
use model::limits::mirror::PLACES_MAX;
use tokio::time::{sleep, timeout};

use super::local::{self, Log};
use super::partition::{Partition, Partitions};
use super::positions::{self, Offsets};
use super::protocol::{Bounds, Configs, Fetch, Group, Part, Request, Source, Topic};
use super::reader::{Reader, Stop, failed};
use super::status::{self, Progress, QUIET_TIME, TopicProgress};
use super::{Ends, Mirror, Stored, rights, save, topics};
use crate::clock;
use crate::cores::Cores;
use crate::desk::Desk;

/// The pause after a failure doubles from the first to the second.
const RETRY_TIME: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(10));

/// Shortest time between two surveys of topics and positions.
const SURVEY_TIME: Duration = Duration::from_secs(1);

/// At a large or distant source, copying gets this many times as long as a survey took.
const COPY_SHARE: u32 = 4;

/// One survey of this many also reads configs and rights.
const FULL_SURVEY_EVERY: u64 = 5;

/// How long an idle source may hold a fetch.
const WAIT_MS: u16 = 200;

/// Subjects of problems that concern no topic. A topic's name has no space.
const SOURCE: &str = "the source";
const GROUPS: &str = "the groups";
const RIGHTS: &str = "the rights";

struct Task<'a> {
    desk: &'a Desk,
    mirror: &'a Rc<Mirror>,
    cores: Rc<Cores>,
    stored: Stored,
    reader: Reader,
    partitions: Partitions,
    /// The source's configs as they were last applied.
    configured: BTreeMap<TopicId, BTreeMap<String, String>>,
    /// The topics that existed when the ACLs were last copied.
    guarded: BTreeSet<TopicId>,
    /// The source's positions as they were last seen, by group.
    seen: &'a mut BTreeMap<String, Offsets>,
    progress: Progress,
    /// The sum of the source's ends, and since when it has been this.
    source_end: (u64, Instant),
    caught_up: Option<Instant>,
    /// Bytes copied since this instant.
    copied: (u64, Instant),
    /// The partition that the next fetch serves first.
    turn: usize,
}

/// Runs a mirror until it is stopped.
pub(super) async fn supervise(desk: Rc<Desk>, mirror: Rc<Mirror>, mut stop: Stop) {
    let (mut pause, mut seen) = (RETRY_TIME.0, BTreeMap::new());
    loop {
        let Err(problem) = match mirror.stored().switch {
            Some(ends) => Box::pin(watch(&desk, &mirror, &ends, stop.clone())).await,
            None => Box::pin(run(&desk, &mirror, &mut seen, stop.clone())).await,
        };
        if stop.has_changed().is_err() {
            return;
        }
        let mut progress = Progress {
            bytes_per_second: 0,
            behind_seconds: None,
            reader_pid: None,
            ..mirror.progress.borrow().clone()
        };
        pause = match progress.problems.insert(SOURCE.to_owned(), problem.detail) {
            Some(_) => RETRY_TIME.1.min(pause * 2),
            None => RETRY_TIME.0,
        };
        status::publish(&desk, &mirror, &progress);
        mirror.wanted_round.take();
        if timeout(pause, stop.changed()).await.is_ok() {
            return;
        }
    }
}

/// Completes a promotion, then reports the records that still arrive at the source.
async fn watch(
    desk: &Desk,
    mirror: &Mirror,
    ends: &Ends,
    stop: Stop,
) -> Result<Infallible, Problem> {
    local::release(desk, &mirror.name).await?;
    let stored = mirror.stored();
    let mut reader = Reader::open(desk, &stored.reader_definition(), stop).await?;
    loop {
        let source = reader.topics(&stored.cluster).await?;
        let mut progress = Progress::default();
        for (name, topic) in source.topics {
            let switch = ends
                .get(&name)
                .into_iter()
                .flatten()
                .chain(std::iter::repeat(&0));
            for (index, (bounds, at)) in topic.partitions.into_iter().zip(switch).enumerate() {
                if let Some(Bounds { end, .. }) = bounds.ok().filter(|bounds| bounds.end > *at) {
                    let why = format!(
                        "offsets {at} to {} exist only at the source; move their producer here and send them again",
                        end - 1
                    );
                    progress.problems.insert(format!("{name}/{index}"), why);
                }
            }
        }
        status::publish(desk, mirror, &progress);
        sleep(SURVEY_TIME).await;
    }
}

async fn run(
    desk: &Desk,
    mirror: &Rc<Mirror>,
    seen: &mut BTreeMap<String, Offsets>,
    stop: Stop,
) -> Result<Infallible, Problem> {
    let stored = mirror.stored();
    let mut task = Task {
        desk,
        mirror,
        cores: desk.cores_as_broker()?,
        reader: Reader::open(desk, &stored.reader_definition(), stop).await?,
        stored,
        partitions: Partitions::new(),
        configured: BTreeMap::new(),
        guarded: BTreeSet::new(),
        seen,
        progress: Progress::default(),
        source_end: (0, clock::now()),
        caught_up: None,
        copied: (0, clock::now()),
        turn: 0,
    };
    let (mut due, mut surveys) = (clock::now(), 0);
    loop {
        let (began, promotion) = (clock::now(), mirror.wanted_round.take());
        if promotion.is_some() || began >= due {
            let is_full = promotion.is_some() || surveys % FULL_SURVEY_EVERY == 0;
            let took =
                Box::pin(task.survey(if is_full { Depth::Full } else { Depth::Usual })).await?;
            (due, surveys) = (
                clock::now() + SURVEY_TIME.max(took * COPY_SHARE),
                surveys + 1,
            );
        } else {
            Box::pin(task.copy(if task.progress.lag() == 0 { WAIT_MS } else { 1 })).await?;
        }
        // A round that lost its reader halfway is not worth showing.
        task.reader.require_alive()?;
        status::publish(desk, mirror, &task.progress);
        if let Some(promotion) = promotion {
            promotion.send(task.progress.clone()).ok();
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Depth {
    Usual,
    /// With configs and rights.
    Full,
}

impl Task<'_> {
    /// A round that also looks for changes. Returns how long the source took to list topics and groups.
    async fn survey(&mut self, depth: Depth) -> Result<Duration, Problem> {
        let began = clock::now();
        let source = self.reader.topics(&self.stored.cluster).await?;
        self.mirror
            .stored
            .borrow_mut()
            .brokers
            .clone_from(&source.brokers);
        let mut took = began.elapsed();
        self.progress
            .problems
            .retain(|subject, _| subject == RIGHTS && depth == Depth::Usual);
        self.progress.gaps.clear();
        Box::pin(self.follow_topics(&source, depth)).await?;
        if self.stored.definition.copies(Part::Rights) {
            Box::pin(self.follow_rights(depth)).await;
        }
        Box::pin(self.copy(0)).await?;
        if self.stored.definition.copies(Part::Groups) {
            let began = clock::now();
            let groups = self.reader.ask(&Request::Groups).await;
            took += began.elapsed();
            if let Some(groups) = self.noted(GROUPS, groups) {
                self.follow_groups(groups).await;
            }
        }
        self.progress.is_source_quiet =
            began.saturating_duration_since(self.source_end.1) >= QUIET_TIME;
        self.progress.open_transactions = 0;
        for partition in self
            .partitions
            .values()
            .filter(|_| self.progress.is_source_quiet)
        {
            self.progress.open_transactions += partition.log.open_transactions().await?.len();
        }
        let (bytes, since) = std::mem::replace(&mut self.copied, (0, clock::now()));
        let rate = u128::from(bytes) * 1_000 / since.elapsed().as_millis().max(1);
        self.progress.bytes_per_second = u64::try_from(rate).unwrap_or(u64::MAX);
        Ok(took)
    }

    /// A copied prefix or wildcard may already cover a new topic, so its denials must arrive before its records.
    async fn follow_rights(&mut self, depth: Depth) {
        let topics: BTreeSet<_> = self.partitions.values().map(|one| one.log.topic).collect();
        if depth == Depth::Usual && topics.is_subset(&self.guarded) {
            return;
        }
        let copied = match self.reader.ask(&Request::Rights).await {
            Ok(theirs) => rights::follow(self.desk, self.mirror, theirs).await,
            Err(problem) => Err(problem),
        };
        if copied.is_ok() {
            self.guarded = topics;
            self.progress.problems.remove(RIGHTS);
        } else if !self.mirror.stored.borrow().acls.is_empty() {
            for partition in self.partitions.values_mut() {
                if partition.here.end == 0 && !self.guarded.contains(&partition.log.topic) {
                    partition.problem =
                        Some("the records wait until the rights are copied".to_owned());
                }
            }
        }
        self.progress.rights = self.noted(RIGHTS, copied).unwrap_or_default();
    }

    fn noted<T>(&mut self, subject: &str, result: Result<T, Problem>) -> Option<T> {
        result
            .map_err(|problem| {
                self.progress
                    .problems
                    .insert(subject.to_owned(), problem.detail)
            })
            .ok()
    }

    async fn follow_topics(&mut self, source: &Source, depth: Depth) -> Result<(), Problem> {
        let mirrored = local::mirrored(self.desk, &self.mirror.name).into_iter();
        let mut here: BTreeMap<_, _> = mirrored
            .map(|topic| (topic.view.name.clone(), topic))
            .collect();
        let (mut known, mut configured) = (
            std::mem::take(&mut self.partitions),
            std::mem::take(&mut self.configured),
        );
        let is_configured = |name| {
            here.get(name)
                .is_some_and(|topic| configured.contains_key(&topic.view.id))
        };
        let mut configs: Configs = match depth {
            Depth::Usual if source.topics.keys().all(is_configured) => Configs::new(),
            _ if self.stored.definition.copies(Part::Configs) => {
                self.reader.ask(&Request::Configs).await?
            }
            _ => source
                .topics
                .keys()
                .map(|name| (name.clone(), Ok(BTreeMap::new())))
                .collect(),
        };
        for (name, topic) in &source.topics {
            let followed = async {
                let view = topics::follow(
                    self.desk,
                    &self.mirror.name,
                    (name, topic),
                    here.remove(name),
                )
                .await?;
                let applied = configured.remove(&view.id);
                let wanted = configs
                    .remove(name)
                    .transpose()
                    .map_err(failed)?
                    .or_else(|| applied.clone());
                let wanted =
                    wanted.ok_or_else(|| failed("the source did not describe its configs"))?;
                if applied.as_ref() != Some(&wanted) {
                    self.configure(name, wanted.clone()).await?;
                }
                self.configured.insert(view.id, wanted);
                self.follow_partitions(&view, topic, &mut known).await
            };
            let followed = followed.await;
            self.noted(name, followed);
        }
        let why = "the source no longer shows this topic; delete it here, or check --topics and the rights at the source";
        self.progress
            .problems
            .extend(here.into_keys().map(|name| (name, why.to_owned())));
        Ok(())
    }

    async fn configure(
        &mut self,
        name: &str,
        mut wanted: BTreeMap<String, String>,
    ) -> Result<(), Problem> {
        let definition = &self.stored.definition;
        wanted.extend(definition.configs.clone());
        let is_followed =
            |key: &str| definition.copies(Part::Configs) && !key.starts_with("rapidmq.");
        let refused = topics::configure(&self.cores, name, wanted, is_followed).await?;
        self.progress.configs_not_copied.extend(refused);
        Ok(())
    }

    async fn follow_partitions(
        &mut self,
        view: &TopicView,
        topic: &Topic,
        known: &mut Partitions,
    ) -> Result<(), Problem> {
        for ((index, log), bounds) in (0..)
            .zip(Log::all_of(&self.cores, view))
            .zip(&topic.partitions)
        {
            let key = (view.name.clone(), index);
            let mut partition = match known.remove(&key) {
                Some(known) if known.problem.is_none() && known.log.topic == view.id => known,
                Some(_) | None => Partition::load(log).await?,
            };
            partition.problem = match bounds {
                Ok(bounds) => {
                    partition.source = *bounds;
                    self.check_bounds(format!("{}/{index}", view.name), &partition)
                        .await?
                }
                Err(why) => Some(why.clone()),
            };
            self.partitions.insert(key, partition);
        }
        Ok(())
    }

    /// Why the source's log does not continue the one here, if it does not.
    async fn check_bounds(
        &mut self,
        subject: String,
        partition: &Partition,
    ) -> Result<Option<String>, Problem> {
        let (end, source, name) = (partition.here.end, partition.source, &self.mirror.name);
        if source.end < end {
            let theirs = source.end;
            return Ok(Some(format!(
                "the source ends at offset {theirs}, but the copy at {end}; delete the topic here to copy it again"
            )));
        }
        if !partition.has_gap().await? {
            self.mirror.accepted_gaps.borrow_mut().remove(&subject);
            return Ok(None);
        }
        let gap = format!(
            "the source deleted offsets {end} to {} before they were copied",
            source.start - 1
        );
        if self.stored.definition.accept_gap
            || self.mirror.accepted_gaps.borrow().contains(&subject)
        {
            tracing::warn!(mirror = name, subject, "a gap is accepted: {gap}");
            return Ok(None);
        }
        self.progress.gaps.insert(subject);
        Ok(Some(format!(
            "{gap}; `rapidmq mirror accept-gap {name}` continues without them"
        )))
    }

    /// Fetches once, and places what came.
    async fn copy(&mut self, wait_ms: u16) -> Result<(), Problem> {
        let healthy = self
            .partitions
            .iter()
            .filter(|(_, partition)| partition.problem.is_none());
        let mut wanted: Vec<_> = healthy
            .map(|(key, partition)| partition.wanted(key))
            .collect();
        self.turn %= wanted.len().max(1);
        wanted.rotate_left(self.turn);
        let began = clock::now();
        let pieces = self
            .reader
            .fetch(Fetch {
                wanted,
                wait_ms,
                is_committed: false,
            })
            .await?;
        let bytes: u64 = pieces.iter().map(|(_, batches)| batches.len() as u64).sum();
        self.turn += 1;
        self.copied.0 += bytes;
        let mut pieces: BTreeMap<_, _> = pieces
            .into_iter()
            .map(|one| (one.0.key.clone(), one))
            .collect();
        let has_own_retention = self
            .stored
            .definition
            .configs
            .keys()
            .any(|key| key.starts_with("retention."));
        let healthy = self
            .partitions
            .iter_mut()
            .filter(|(_, partition)| partition.problem.is_none());
        let work = healthy.filter_map(|(key, partition)| Some((partition, pieces.remove(key)?)));
        let appends = stream::iter(work).for_each_concurrent(
            PLACES_MAX,
            |(partition, (piece, batches))| async move {
                let follows_start = !has_own_retention || partition.here.end == 0;
                let mut result = partition.append(piece, &batches).await;
                if result.is_ok() && follows_start {
                    result = partition.follow_start().await;
                }
                partition.problem = result.err().map(|problem| problem.detail);
            },
        );
        appends.await;
        self.measure();
        if bytes == 0 && wait_ms > 0 {
            // A source that throttles or refuses answers at once.
            sleep(Duration::from_millis(WAIT_MS.into()).saturating_sub(began.elapsed())).await;
        }
        Ok(())
    }

    fn measure(&mut self) {
        let (now, progress, mut source_end) = (clock::now(), &mut self.progress, 0_u64);
        progress.topics.clear();
        for ((name, index), partition) in &self.partitions {
            let topic: &mut TopicProgress = progress.topics.entry(name.clone()).or_default();
            topic.partitions += 1;
            topic.lag = topic.lag.saturating_add(partition.lag());
            topic.copied = topic
                .copied
                .saturating_add(partition.here.end.saturating_sub(partition.source.start));
            source_end = source_end.wrapping_add(partition.source.end);
            progress.problems.extend(
                partition
                    .problem
                    .clone()
                    .map(|why| (format!("{name}/{index}"), why)),
            );
        }
        // An empty partition whose start was not reached has no lag, but a promotion would reuse its offsets.
        let is_short = self
            .partitions
            .values()
            .any(|one| one.here.end < one.source.start);
        if source_end != self.source_end.0 || is_short {
            (self.source_end, progress.is_source_quiet) = ((source_end, now), false);
        }
        if progress.lag() == 0 {
            self.caught_up = Some(now);
        }
        progress.behind_seconds = self.caught_up.map(|at| (now - at).as_secs());
        progress.reader_pid = Some(self.reader.pid());
    }

    async fn follow_groups(&mut self, groups: Vec<Group>) {
        let mut known = std::mem::take(self.seen);
        self.progress.groups = groups.len();
        // A group that has left may not start here while its last position is still ahead of the copy.
        let is_moving = !self.progress.is_source_quiet || self.progress.lag() > 0;
        let is_capped = |(key, offset, _): &(_, u64, _)| {
            self.partitions
                .get(key)
                .is_none_or(|one| one.here.end < *offset)
        };
        self.progress.active_groups = groups
            .iter()
            .filter(|group| group.is_active || is_moving && group.positions.iter().any(is_capped))
            .map(|group| group.name.clone())
            .collect();
        self.progress.moved_groups.clear();
        let mut stored = self.mirror.stored();
        let (moved, mut is_changed) = (&mut stored.moved_groups, false);
        for group in groups {
            let mut seen = known.remove(&group.name).unwrap_or_default();
            let is_equal =
                positions::follow(&self.cores, &group, &self.partitions, &mut seen, moved).await;
            is_changed |= match self.noted(&format!("group {}", group.name), is_equal) {
                Some(false) => {
                    self.progress.moved_groups.push(group.name.clone());
                    moved.insert(group.name.clone())
                }
                Some(true) if seen.len() == group.positions.len() => moved.remove(&group.name),
                Some(true) | None => false,
            };
            self.seen.insert(group.name, seen);
        }
        if is_changed {
            let saved = save(self.desk, self.mirror, Some(stored)).await;
            self.noted(GROUPS, saved);
        }
    }
}
