//! Bringing new values to the history.
//!
//! Owns: sampling the cells each second, and a survey every few seconds.
//! Never: runs two surveys at once; surveys often while no client watches.
//! Invariants: a rate is the difference of a counter over the time that really passed.
//! Source: docs/design/gateway.md#meters.

use std::cmp::Reverse;
use std::rc::Rc;
use std::time::{Duration, Instant};

use model::meter::table::CoreMeters;
use model::meter::{Counter, Summary, Value};
use tokio::task::spawn_local;
use tokio::time::{MissedTickBehavior, interval};

use super::{Fold, History};
use crate::desk::Desk;
use crate::float::real;
use crate::tables::Tables;
use crate::{clock, groups, process, traces};

/// The survey intervals with and without a watching client.
const SURVEY: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(60));
/// How often the system is asked about the process.
const PROCESS: Duration = Duration::from_secs(5);
/// Topics and groups with series of their own: the busiest, and those furthest behind.
const ROWS_MAX: usize = 128;

/// Counters at one moment.
struct Sample {
    at: Instant,
    records_in: u64,
    bytes_in: u64,
    bytes_out: u64,
    reads: u64,
    misses: u64,
    busy: Vec<u64>,
    late: Duration,
    appends: Summary,
    writes: Summary,
}

impl Sample {
    fn read_counters(cores: &[CoreMeters]) -> Self {
        let sum =
            |cell: fn(&CoreMeters) -> &Counter| cores.iter().map(|core| cell(core).get()).sum();
        let (mut appends, mut writes) = (Summary::default(), Summary::default());
        for core in cores {
            writes.add(&core.disk.writes);
            core.door.visit(&mut |_, name, value| {
                if let (Some("Produce"), Value::Durations(times)) = (name, value) {
                    appends.add(times);
                }
            });
        }
        let late = cores.iter().map(|core| core.pump.late.get());
        Self {
            at: clock::now(),
            records_in: sum(|core| &core.shard.appended_records),
            bytes_in: sum(|core| &core.shard.appended),
            bytes_out: sum(|core| &core.shard.fetched),
            reads: sum(|core| &core.store.reads),
            misses: sum(|core| &core.store.misses),
            busy: cores.iter().map(|core| core.pump.busy.get()).collect(),
            late: Duration::from_nanos(late.max().unwrap_or(0)),
            appends,
            writes,
        }
    }

    /// Records the changes since `before`.
    fn note(&self, before: &Self, second: i64, history: &mut History) {
        let passed = self.at.duration_since(before.at).as_secs_f64().max(0.001);
        let mut put = |name: &str, value: f64, fold| history.put(name, (second, 1), value, fold);
        let rate = |now: u64, then: u64| real(now.saturating_sub(then)) / passed;
        put(
            "records_in_per_second",
            rate(self.records_in, before.records_in),
            Fold::Mean,
        );
        put(
            "bytes_in_per_second",
            rate(self.bytes_in, before.bytes_in),
            Fold::Mean,
        );
        put(
            "bytes_out_per_second",
            rate(self.bytes_out, before.bytes_out),
            Fold::Mean,
        );
        let reads = real(self.reads.saturating_sub(before.reads));
        if reads > 0.0 {
            let misses = real(self.misses.saturating_sub(before.misses));
            put(
                "cache_hit_share",
                (1.0 - misses / reads).max(0.0),
                Fold::Mean,
            );
        }
        let busy = self.busy.iter().zip(&before.busy);
        let busy = busy.map(|(now, then)| (rate(*now, *then) / 1e9).min(1.0));
        let busy: Vec<f64> = busy.collect();
        for (core, share) in busy.iter().enumerate() {
            put(&format!("cores/{core}/busy_share"), *share, Fold::Mean);
        }
        let most = busy.iter().copied().fold(0.0, f64::max);
        let cores = u64::try_from(busy.len()).unwrap_or(1).max(1);
        let mean = busy.iter().sum::<f64>() / real(cores);
        put("core_imbalance_share", most - mean, Fold::Mean);
        put("core_late_seconds", self.late.as_secs_f64(), Fold::Max);
        let appends = self.appends.since(&before.appends);
        let writes = self.writes.since(&before.writes);
        let quantiles = [
            ("append_p50_seconds", &appends, 0.5),
            ("append_p99_seconds", &appends, 0.99),
            ("append_p999_seconds", &appends, 0.999),
            ("device_write_p99_seconds", &writes, 0.99),
        ];
        for (name, times, share) in quantiles {
            if let Some(time) = times.quantile(share).filter(|_| times.count() > 0) {
                put(name, time.as_secs_f64(), Fold::Max);
            }
        }
        if appends.count() > 0 {
            history.heat.put(second, &appends);
        }
    }
}

/// Notes values as long as the thread lives.
pub(crate) async fn keep(desk: Rc<Desk>) {
    let mut ticks = interval(Duration::from_secs(1));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut before: Option<Sample> = None;
    let (mut surveyed, mut looked) = (None::<Instant>, None::<Instant>);
    loop {
        ticks.tick().await;
        if desk.meters().is_empty() {
            continue;
        }
        let now = Sample::read_counters(desk.meters());
        let at = now.at;
        let is_due = |last: Option<Instant>, pause| last.is_none_or(|last| at - last >= pause);
        let second = desk.second();
        if let Some(before) = &before {
            let mut history = desk.history.borrow_mut();
            now.note(before, second, &mut history);
            let times = now.appends.since(&before.appends);
            let usual = times.quantile(0.99).filter(|_| times.count() > 0);
            if let Ok(cores) = desk.cores_as_broker() {
                let clock = (cores.after(Duration::ZERO).as_nanos(), clock::wall_ms());
                history
                    .waterfalls
                    .collect_spans(desk.meters(), (second, usual), clock);
                let traces = history.waterfalls.traces(second);
                let desk = Rc::clone(&desk);
                spawn_local(async move { traces::send(&desk, traces).await });
            }
        }
        before = Some(now);
        if is_due(looked, PROCESS) {
            desk.hub.rest();
            note_process(&desk, second, looked.map(|last| at - last));
            looked = Some(at);
        }
        let pause = if desk.is_watched() {
            SURVEY.0
        } else {
            SURVEY.1
        };
        if is_due(surveyed, pause) && Rc::strong_count(&desk.surveying) == 1 {
            let passed = surveyed.map_or(pause, |last| at - last);
            surveyed = Some(at);
            spawn_local(survey(Rc::clone(&desk), second, passed));
        }
    }
}

fn note_process(desk: &Desk, second: i64, passed: Option<Duration>) {
    let (cpu, lost) = (desk.process.cpu.get(), desk.process.lines_lost.get());
    process::update_meters(&desk.process, desk.state.phase(), &*desk.operator);
    let seconds = passed.map_or(1, |passed| i64::try_from(passed.as_secs()).unwrap_or(1));
    let mut history = desk.history.borrow_mut();
    let mut put = |name, value| history.put(name, (second, seconds), value, Fold::Mean);
    put("memory_bytes", real(desk.process.resident.get()));
    if let Some(passed) = passed {
        let used = Duration::from_nanos(desk.process.cpu.get().saturating_sub(cpu));
        put(
            "cpu_cores",
            used.as_secs_f64() / passed.as_secs_f64().max(0.001),
        );
    }
    let lost = real(desk.process.lines_lost.get().saturating_sub(lost));
    put(
        "log_lines_lost_per_second",
        lost / real(seconds.unsigned_abs().max(1)),
    );
    let connections = desk.meters().iter().map(|core| core.pump.connections.get());
    put("connections", real(connections.sum()));
    let free = desk.meters().iter().map(|core| core.store.free.get()).max();
    if let Some(free) = free.filter(|free| *free > 0) {
        put("disk_free_bytes", real(free));
        let total = desk
            .meters()
            .iter()
            .map(|core| core.store.total.get())
            .max();
        put(
            "disk_free_share",
            real(free) / real(total.unwrap_or(free).max(1)),
        );
    }
}

/// Records the series of topics, groups and queues.
async fn survey(desk: Rc<Desk>, second: i64, passed: Duration) {
    let _under_way = Rc::clone(&desk.surveying);
    let Ok(tables) = desk.survey().await else {
        return;
    };
    let seconds = i64::try_from(passed.as_secs()).unwrap_or(1);
    note_topics(&desk, &tables, (second, seconds));
    for (name, behind) in groups::behind(&desk, &tables, ROWS_MAX).await {
        let mut history = desk.history.borrow_mut();
        let series = format!("groups/{name}/lag_records");
        history.put(&series, (second, seconds), real(behind.records), Fold::Mean);
        if let Some(time) = behind.seconds {
            let series = format!("groups/{name}/lag_seconds");
            history.put(&series, (second, seconds), time, Fold::Max);
        }
    }
    for (series, value) in Box::pin(desk.queues.series(&desk)).await {
        let mut history = desk.history.borrow_mut();
        history.put(&series, (second, seconds), real(value), Fold::Max);
    }
}

fn note_topics(desk: &Desk, tables: &Tables, at: (i64, i64)) {
    let mut topics = desk.topics();
    // The totals of `traffic` would leave out the partitions of other brokers.
    topics.sort_by_cached_key(|topic| {
        Reverse(
            tables
                .of_topic(topic)
                .map(|row| row.traffic.appended_bytes)
                .sum::<u64>(),
        )
    });
    let mut history = desk.history.borrow_mut();
    for topic in topics.iter().take(ROWS_MAX) {
        let Some(rates) = tables.rates(topic.id) else {
            continue;
        };
        let values = [
            ("records_in_per_second", rates.records_in),
            ("bytes_in_per_second", rates.bytes_in),
            ("bytes_out_per_second", rates.bytes_out),
        ];
        for (name, value) in values {
            let name = format!("topics/{}/{name}", topic.name);
            history.put(&name, at, value, Fold::Mean);
        }
    }
}
