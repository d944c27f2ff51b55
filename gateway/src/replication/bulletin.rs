//! What only a broker itself knows: its disk, its traffic, and why its replicas are not in sync.
//!
//! Owns: the bulletin, the round that gathers those of all brokers, and the series of the cluster.
//! Never: calls a fenced broker; gathers more often than once a second, however many clients look.
//! Invariants: a broker that does not answer has no bulletin, so its values are unknown and not zero.
//! Source: docs/design/gateway.md#calls-between-gateways.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use api::metadata::TopicKey;
use api::replication::{Pulse, ReplicationView, Weakness};
use api::survey::Hindrance;
use api::{Reply, SurveyCommand, SurveyReply};
use futures_util::future::{join, join_all};
use model::ids::{BrokerId, PartitionId, ShardId, TopicPartition};
use model::meter::Counter;
use model::meter::table::CoreMeters;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use super::chronicle::Entry;
use super::{LISTED_MAX, count, lag, watch};
use crate::calls::{self, kind};
use crate::clock;
use crate::desk::Desk;
use crate::float::real;
use crate::history::Fold;

/// How old the bulletins may be.
const AGE_MAX: Duration = Duration::from_secs(1);

/// The intervals of the cluster's series with and without a watching client.
const SAMPLE: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(10));

/// The time for the reasons. A bulletin without them is better than none.
const REASONS_TIME_MAX: Duration = Duration::from_millis(500);

/// The series that a bulletin has totals for.
const RATES: [&str; 3] = [
    "records_in_per_second",
    "bytes_in_per_second",
    "bytes_out_per_second",
];

/// Combines the values of two brokers.
type Combine = fn(f64, f64) -> f64;

/// The series that a bulletin has the newest value of.
const LEVELS: [(&str, Combine, Fold); 6] = [
    ("append_p50_seconds", f64::max, Fold::Max),
    ("append_p99_seconds", f64::max, Fold::Max),
    ("append_p999_seconds", f64::max, Fold::Max),
    ("cache_hit_share", f64::min, Fold::Mean),
    ("disk_free_bytes", f64::min, Fold::Mean),
    ("memory_bytes", std::ops::Add::add, Fold::Mean),
];

/// Seconds for which the value of a series counts as present. Memory and disk are sampled every five.
const LEVEL_AGE_MAX: i64 = 6;

/// A [`Hindrance`] as JSON names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reason {
    Diverged,
    DiskFull,
    LeaderUnreachable,
    DiskSlow,
    Throttled,
    CatchingUp,
}

impl From<Hindrance> for Reason {
    fn from(hindrance: Hindrance) -> Self {
        match hindrance {
            Hindrance::Diverged => Self::Diverged,
            Hindrance::DiskFull => Self::DiskFull,
            Hindrance::LeaderUnreachable => Self::LeaderUnreachable,
            Hindrance::DiskSlow => Self::DiskSlow,
            Hindrance::Throttled => Self::Throttled,
            Hindrance::CatchingUp => Self::CatchingUp,
        }
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Bulletin {
    uptime_ms: u64,
    /// Free and total bytes.
    pub(super) disk: Option<(u64, u64)>,
    /// The totals behind [`RATES`].
    totals: [u64; 3],
    levels: BTreeMap<String, f64>,
    /// The number of replicas that are not in sync for each reason.
    pub(super) reasons: BTreeMap<Reason, u64>,
    /// The worst of them, by topic and partition.
    behind: BTreeMap<String, BTreeMap<u32, Reason>>,
    /// Only from the controller.
    chronicle: Vec<Entry>,
}

impl Bulletin {
    pub(super) fn reason(&self, topic: &str, partition: PartitionId) -> Option<Reason> {
        self.behind.get(topic)?.get(&partition.get()).copied()
    }

    fn rates(&self, before: &Self) -> Option<[f64; 3]> {
        // The totals start again with the process.
        let ms = self
            .uptime_ms
            .checked_sub(before.uptime_ms)
            .filter(|ms| *ms > 0)?;
        let rate =
            |at: usize| real(self.totals[at].saturating_sub(before.totals[at])) * 1e3 / real(ms);
        Some([0, 1, 2].map(rate))
    }
}

pub(crate) type Bulletins = BTreeMap<BrokerId, Bulletin>;

#[derive(Debug)]
pub(super) struct Gathered(Instant, Rc<Bulletins>);

/// This broker's bulletin, with the chronicle if the caller takes this broker for the controller.
pub(crate) async fn write(desk: &Desk, controller: Option<u32>) -> Bulletin {
    let cores = desk.meters();
    let sum = |cell: fn(&CoreMeters) -> &Counter| cores.iter().map(|core| cell(core).get()).sum();
    let spaces = cores
        .iter()
        .map(|core| (core.store.free.get(), core.store.total.get()));
    let since = desk.second() - LEVEL_AGE_MAX;
    let level = |name: &str| Some((name.to_owned(), desk.history.borrow().newest(name, since)?));
    let mut bulletin = Bulletin {
        uptime_ms: desk.uptime_ms().unsigned_abs(),
        disk: spaces.filter(|(_, total)| *total > 0).min(),
        totals: [
            sum(|core| &core.shard.appended_records),
            sum(|core| &core.shard.appended),
            sum(|core| &core.shard.fetched),
        ],
        levels: LEVELS.iter().filter_map(|(name, ..)| level(name)).collect(),
        ..Bulletin::default()
    };
    if desk
        .state
        .serving()
        .is_some_and(|own| Some(own.broker.get()) == controller)
    {
        bulletin.chronicle = desk.watch.chronicle.borrow().entries().to_vec();
    }
    if let Ok(Some(rows)) = timeout(REASONS_TIME_MAX, Box::pin(survey_behind(desk))).await {
        explain(desk, rows, &mut bulletin);
    }
    bulletin
}

async fn survey_behind(desk: &Desk) -> Option<Vec<(TopicPartition, Hindrance)>> {
    let (view, own) = (watch::view(desk)?, desk.state.serving()?.broker);
    view.nodes
        .iter()
        .find(|node| node.endpoint.id == own && node.in_sync < node.replicas)?;
    let (cores, mut all) = (desk.cores_as_broker().ok()?, Vec::new());
    for shard in (0..cores.shards()).map(ShardId::new) {
        let mut next = Some(None);
        while let Some(after) = next {
            let reply = cores.ask(SurveyCommand::Behind { shard, after }).await;
            let Ok(Reply::Survey(SurveyReply::Behind(rows, last))) = reply else {
                return None;
            };
            all.extend(rows);
            next = last.map(Some);
        }
    }
    Some(all)
}

fn explain(desk: &Desk, mut rows: Vec<(TopicPartition, Hindrance)>, into: &mut Bulletin) {
    rows.sort_by_key(|(_, hindrance)| *hindrance);
    for (_, hindrance) in &rows {
        *into.reasons.entry((*hindrance).into()).or_default() += 1;
    }
    let (catalogue, mut names) = (desk.state.catalogue(), BTreeMap::new());
    for (tp, hindrance) in rows.into_iter().take(LISTED_MAX) {
        let look_up = || Some(catalogue.as_ref()?.topic(&TopicKey::Id(tp.topic))?.name);
        if let Some(name) = names.entry(tp.topic).or_insert_with(look_up) {
            let topic = into.behind.entry(name.clone()).or_default();
            topic.insert(tp.partition.get(), hindrance.into());
        }
    }
}

/// The bulletins of all brokers that answer, at most a second old. This also takes over the controller's chronicle.
pub(super) async fn gather(desk: &Desk) -> Rc<Bulletins> {
    let mut kept = desk.watch.gathered.lock().await;
    if let Some(Gathered(at, bulletins)) = &*kept
        && clock::now().duration_since(*at) < AGE_MAX
    {
        return Rc::clone(bulletins);
    }
    let controller = watch::pulse(desk).await.and_then(|pulse| pulse.controller);
    let (peers, wish) = (desk.peers(), controller.map(BrokerId::get));
    let calls = peers
        .iter()
        .filter(|(_, cores)| *cores > 0)
        .map(async |(id, _)| {
            Some((
                *id,
                calls::send::<Bulletin>(desk, *id, kind::BULLETIN, &wish).await?,
            ))
        });
    let (own, others) = join(write(desk, None), join_all(calls)).await;
    let own = desk.state.serving().map(|serving| (serving.broker, own));
    let bulletins: Rc<Bulletins> = Rc::new(others.into_iter().flatten().chain(own).collect());
    if let Some(theirs) = controller.and_then(|id| bulletins.get(&id)) {
        desk.watch.chronicle.borrow_mut().adopt(&theirs.chronicle);
    }
    *kept = Some(Gathered(clock::now(), Rc::clone(&bulletins)));
    bulletins
}

/// Records the series of the cluster as long as the thread lives.
pub(crate) async fn keep(desk: Rc<Desk>) {
    let mut before: Option<(i64, Rc<Bulletins>)> = None;
    loop {
        desk.await_peers().await;
        let (began, bulletins) = (clock::now(), gather(&desk).await);
        let (pulse, second) = (watch::pulse(&desk).await, desk.second());
        if let Some((then, before)) = &before {
            let at = (second, second - then);
            note_traffic(&desk, at, &bulletins, before);
            if let Some((view, pulse)) = watch::view(&desk).zip(pulse) {
                note_replicas(&desk, at, &view, &pulse);
            }
        }
        before = Some((second, bulletins));
        while began.elapsed()
            < if desk.is_watched() {
                SAMPLE.0
            } else {
                SAMPLE.1
            }
        {
            sleep(AGE_MAX).await;
        }
    }
}

fn note_traffic(desk: &Desk, at: (i64, i64), bulletins: &Bulletins, before: &Bulletins) {
    let mut history = desk.history.borrow_mut();
    let rates = bulletins
        .iter()
        .filter_map(|(id, one)| Some((*id, one.rates(before.get(id)?)?)));
    let rates = Vec::from_iter(rates);
    for (id, [_, bytes_in, _]) in &rates {
        history.put(
            &format!("brokers/{id}/bytes_in_per_second"),
            at,
            *bytes_in,
            Fold::Mean,
        );
    }
    for (index, name) in RATES.iter().enumerate().filter(|_| !rates.is_empty()) {
        let sum = rates.iter().map(|(_, rates)| rates[index]).sum();
        history.put(&format!("cluster/{name}"), at, sum, Fold::Mean);
    }
    for (name, combine, fold) in LEVELS {
        let values = bulletins
            .values()
            .filter_map(|one| one.levels.get(name).copied());
        if let Some(value) = values.reduce(combine) {
            history.put(&format!("cluster/{name}"), at, value, fold);
        }
    }
}

fn note_replicas(desk: &Desk, at: (i64, i64), view: &ReplicationView, pulse: &Pulse) {
    let mut history = desk.history.borrow_mut();
    let mut put = |name: &str, value, fold| history.put(name, at, real(value), fold);
    for node in &view.nodes {
        let id = node.endpoint.id;
        put(&format!("brokers/{id}/leaders"), node.leaders, Fold::Mean);
        put(
            &format!("brokers/{id}/lag_records"),
            lag(node, pulse),
            Fold::Max,
        );
    }
    let unavailable = count(view, Weakness::Offline) + count(view, Weakness::BelowMinimum);
    put("cluster/partitions_unavailable", unavailable, Fold::Max);
    put(
        "cluster/partitions_below_strength",
        view.weak.len() as u64,
        Fold::Max,
    );
}

/// Reads a bulletin as another broker might send it, and uses it.
pub(crate) fn check(bytes: &[u8]) {
    if let Some(bulletin) = calls::decode::<Bulletin>(kind::BULLETIN, bytes) {
        super::chronicle::Chronicle::default().adopt(&bulletin.chronicle);
        let rates = bulletin.rates(&Bulletin::default());
        assert!(
            rates.iter().flatten().all(|rate| *rate >= 0.0),
            "a rate is a number"
        );
    }
}
