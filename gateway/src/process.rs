//! Process metrics from the operating system.
//!
//! Owns: filling [`ProcessMeters`] on demand.
//! Never: fails: an unavailable value keeps its last reading.
//! Invariants: none.
//! Source: proc(5); Prometheus' conventions for `process_*`.

use std::fs;

use api::Operator;
use model::meter::table::ProcessMeters;
use rustix::process::Resource;
use rustix::time::ClockId;

use crate::clock;
use crate::state::Phase;

/// Notes when the process started: a moment ago.
pub(crate) fn note_start(meters: &ProcessMeters) {
    meters
        .started
        .set(clock::wall_ms().unsigned_abs() * 1_000_000);
}

/// Updates the changing values.
pub(crate) fn update_meters(meters: &ProcessMeters, phase: Phase, operator: &dyn Operator) {
    let cpu = rustix::time::clock_gettime(ClockId::ProcessCPUTime);
    let cpu = cpu.tv_sec.unsigned_abs() * 1_000_000_000 + cpu.tv_nsec.unsigned_abs();
    meters.cpu.add(cpu.saturating_sub(meters.cpu.get()));
    if let Some(pages) = resident_pages() {
        meters
            .resident
            .set_size(pages.saturating_mul(rustix::param::page_size()));
    }
    if let Some(open) = open_descriptors() {
        meters.descriptors.set(open);
    }
    let limit = rustix::process::getrlimit(Resource::Nofile).current;
    meters.descriptors_max.set(limit.unwrap_or(u64::MAX));
    meters.phase.set(phase as u64);
    meters.lines_lost.add(
        operator
            .lines_lost()
            .saturating_sub(meters.lines_lost.get()),
    );
    let protection = operator.protection();
    meters.insecure.set_size(protection.insecure_listeners);
    meters.certificate_expiry.set(
        protection
            .certificate_expiry_s
            .saturating_mul(1_000_000_000),
    );
    meters
        .reload_failed
        .set(protection.has_reload_failed.into());
}

fn resident_pages() -> Option<usize> {
    let sizes = fs::read_to_string("/proc/self/statm").ok()?;
    sizes.split_whitespace().nth(1)?.parse().ok()
}

/// Since Linux 6.2 the size of the folder is their number; counting thousands of them takes a while.
fn open_descriptors() -> Option<u64> {
    let size = fs::metadata("/proc/self/fd").ok()?.len();
    match size {
        0 => u64::try_from(fs::read_dir("/proc/self/fd").ok()?.count()).ok(),
        size => Some(size),
    }
}
