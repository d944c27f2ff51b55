//! The metrics of all cores together.
//!
//! Owns: aggregation across cores, the table as a page of the documentation.
//! Never: asks a core: their cells are read where they are.
//! Invariants: metrics come in the order of the table; those without a core label are aggregated.
//! Source: docs/design/gateway.md#metrics.

mod reference;
mod surveyed;
mod text;

use std::collections::BTreeMap;

use model::meter::table::{self, CoreMeters, ProcessMeters};
use model::meter::{Kind, Metric, Summary, Unit, Value};

pub use reference::reference;
pub(crate) use surveyed::{Listed, survey};
pub(crate) use text::{Form, write};

/// The labels of a value: its core and its cell's name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Label {
    pub(crate) core: Option<usize>,
    pub(crate) name: Option<&'static str>,
}

/// One value.
#[derive(Clone, Debug)]
pub(crate) enum Sum {
    Number(u64),
    Durations(Summary),
}

/// A metric and its values.
#[derive(Clone, Debug)]
pub(crate) struct Family {
    pub(crate) metric: &'static Metric,
    pub(crate) values: BTreeMap<Label, Sum>,
}

/// Whether a metric tells cores apart.
pub(crate) fn is_per_core(metric: &Metric) -> bool {
    metric.labels.contains(&"core")
}

/// Collects all current values.
pub(crate) fn gather(cores: &[CoreMeters], process: &ProcessMeters) -> Vec<Family> {
    let mut found: BTreeMap<&str, BTreeMap<Label, Sum>> = BTreeMap::new();
    let mut take = |core: Option<usize>, metric: &'static Metric, name, value: Value<'_>| {
        let core = core.filter(|_| is_per_core(metric));
        let values = found.entry(metric.name).or_default();
        add(metric, values, Label { core, name }, value);
    };
    for (core, meters) in cores.iter().enumerate() {
        meters.visit(&mut |metric, name, value| take(Some(core), metric, name, value));
    }
    process.visit(&mut |metric, name, value| take(None, metric, name, value));
    let families = table::all().filter_map(|metric| {
        let mut values = found.remove(metric.name)?;
        values.retain(|_, value| !is_unknown(metric, value));
        (!values.is_empty()).then_some(Family { metric, values })
    });
    families.collect()
}

/// Merges `value` with other cores' values under the same label.
fn add(metric: &Metric, values: &mut BTreeMap<Label, Sum>, label: Label, value: Value<'_>) {
    match value {
        Value::Durations(durations) => {
            let sum = values
                .entry(label)
                .or_insert_with(|| Sum::Durations(Summary::default()));
            if let Sum::Durations(summary) = sum {
                summary.add(durations);
            }
        }
        Value::Number(number) => {
            let sum = values.entry(label).or_insert(Sum::Number(0));
            if let Sum::Number(so_far) = sum {
                *so_far = match metric.kind {
                    Kind::Counter | Kind::Histogram => so_far.wrapping_add(number),
                    // All cores observe the same value, so the first known one is enough.
                    Kind::Gauge if *so_far == 0 => number,
                    Kind::Gauge => *so_far,
                };
            }
        }
    }
}

/// A shared size of zero has not been measured yet. An alert must not mistake it for a full disk.
fn is_unknown(metric: &Metric, value: &Sum) -> bool {
    let is_shared_size =
        metric.unit == Unit::Bytes && metric.kind == Kind::Gauge && metric.labels.is_empty();
    is_shared_size && matches!(value, Sum::Number(0))
}

#[cfg(test)]
mod tests;
