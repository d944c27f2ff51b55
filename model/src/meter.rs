//! Metric cells with one writer and any number of readers.
//!
//! Owns: [`Counter`], [`Gauge`], [`Durations`], [`ByName`]; [`Metric`], which describes a cell.
//! Never: locks, waits, allocates while it counts (but for the first value under a new name), or reads a clock.
//! Invariants: a cell has one writer, so that an addition needs no locked instruction; a reader sees some value that the cell
//! had, never a torn one; cells of one thread may be read at slightly different moments.
//! Source: docs/design/gateway.md#meters, docs/design/gateway.md#metrics.

mod durations;
mod slow;
pub mod table;
#[cfg(test)]
mod tests;

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

pub use durations::{Durations, Summary};
pub use slow::{Slow, Span};

/// The metric type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Increases until the process ends.
    Counter,
    /// Goes up and down.
    Gauge,
    /// A distribution of durations.
    Histogram,
}

/// The unit of a cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// A number of things.
    Count,
    /// Bytes.
    Bytes,
    /// A duration. Cells hold nanoseconds; readers convert.
    Seconds,
}

/// Which dashboard shows a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Board {
    /// The main dashboard.
    Overview,
    /// How long requests take.
    Latency,
    /// Devices, caches, memory.
    Storage,
    /// Consumer groups.
    Groups,
}

/// Description of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Metric {
    /// The full name.
    pub name: &'static str,
    /// The metric type.
    pub kind: Kind,
    /// The unit.
    pub unit: Unit,
    /// The labels in display order. The reader of a core's cells supplies `core`.
    pub labels: &'static [&'static str],
    /// One sentence.
    pub about: &'static str,
    /// The dashboard that shows it.
    pub board: Board,
}

/// The current value of a cell.
#[derive(Clone, Copy, Debug)]
pub enum Value<'a> {
    /// The value of a counter or a gauge.
    Number(u64),
    /// The value of a histogram.
    Durations(&'a Durations),
}

/// Visitor that receives a metric, the cell's label value and the cell's value.
pub type Visit<'v> = dyn FnMut(&'static Metric, Option<&'static str>, Value<'_>) + 'v;

/// A holder of a metric value.
pub trait Cell {
    /// The metric type.
    const KIND: Kind;

    /// Visits the value, or one per name.
    fn visit(&self, metric: &'static Metric, visit: &mut Visit<'_>);
}

/// A number that only rises.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Adds to it.
    #[inline]
    pub fn add(&self, count: u64) {
        let now = self.0.load(Ordering::Relaxed).wrapping_add(count);
        self.0.store(now, Ordering::Relaxed);
    }

    /// Adds a duration to it.
    #[inline]
    pub fn add_time(&self, time: Duration) {
        self.add(nanos(time));
    }

    /// The current value.
    #[must_use]
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl Cell for Counter {
    const KIND: Kind = Kind::Counter;

    fn visit(&self, metric: &'static Metric, visit: &mut Visit<'_>) {
        visit(metric, None, Value::Number(self.get()));
    }
}

/// A number that rises and falls.
#[derive(Debug, Default)]
pub struct Gauge(AtomicU64);

impl Gauge {
    /// Sets it.
    #[inline]
    pub fn set(&self, value: u64) {
        self.0.store(value, Ordering::Relaxed);
    }

    /// Sets it to a count or size.
    #[inline]
    pub fn set_size(&self, value: usize) {
        self.set(u64::try_from(value).unwrap_or(u64::MAX));
    }

    /// Sets it to a duration.
    #[inline]
    pub fn set_time(&self, value: Duration) {
        self.set(nanos(value));
    }

    /// The current value.
    #[must_use]
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl Cell for Gauge {
    const KIND: Kind = Kind::Gauge;

    fn visit(&self, metric: &'static Metric, visit: &mut Visit<'_>) {
        visit(metric, None, Value::Number(self.get()));
    }
}

/// Names that a [`ByName`] can tell apart.
pub const NAMES_MAX: usize = 128;

/// The name and the cell of a number, once it has a value.
type Named<C> = OnceLock<(&'static str, Box<C>)>;

/// A cell for each of a small number of names, such as kinds of requests; created on first use.
#[derive(Debug)]
pub struct ByName<C> {
    cells: Box<[Named<C>]>,
}

impl<C> Default for ByName<C> {
    fn default() -> Self {
        Self {
            cells: (0..NAMES_MAX).map(|_| OnceLock::new()).collect(),
        }
    }
}

impl<C: Default> ByName<C> {
    /// The cell of `name`, which always comes with the same number below [`NAMES_MAX`]; `None` for other numbers.
    #[inline]
    pub fn cell(&self, number: usize, name: &'static str) -> Option<&C> {
        let cell = self.cells.get(number)?;
        let (_, cell) = cell.get_or_init(|| (name, Box::default()));
        Some(cell)
    }
}

impl<C: Cell> Cell for ByName<C> {
    const KIND: Kind = C::KIND;

    fn visit(&self, metric: &'static Metric, visit: &mut Visit<'_>) {
        for (name, cell) in self.cells.iter().filter_map(OnceLock::get) {
            cell.visit(metric, &mut |metric, _, value| {
                visit(metric, Some(name), value);
            });
        }
    }
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

/// Declares cells with their descriptions. One declaration yields the struct, the Prometheus text,
/// the reference and the dashboards. A cell's doc comment is its help text.
#[macro_export]
macro_rules! meters {
    ($(#[$meta:meta])* $vis:vis struct $name:ident on $board:ident {
        $(#[doc = $about:literal] $field:ident: $cell:ty = $metric:literal $unit:ident [$($label:literal),*]),+ $(,)?
    }) => {
        $(#[$meta])*
        #[derive(Debug, Default)]
        $vis struct $name {
            $(#[doc = $about] pub $field: $cell),+
        }

        impl $name {
            /// Descriptions of the cells, in order.
            pub const METRICS: &'static [$crate::meter::Metric] = &[$($crate::meter::Metric {
                name: $metric,
                kind: <$cell as $crate::meter::Cell>::KIND,
                unit: $crate::meter::Unit::$unit,
                labels: &[$($label),*],
                about: $about.trim_ascii(),
                board: $crate::meter::Board::$board,
            }),+];

            /// Shows every value.
            pub fn visit(&self, visit: &mut $crate::meter::Visit<'_>) {
                let mut metrics = Self::METRICS.iter();
                $(if let Some(metric) = metrics.next() {
                    $crate::meter::Cell::visit(&self.$field, metric, visit);
                })+
            }
        }
    };
}
