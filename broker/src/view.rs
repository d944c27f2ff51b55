//! Views: the records of a partition that a rule lets through.
//!
//! Owns: the [`Scan`] that answers one fetch.
//! Never: writes; parks, which the shard does; passes on a batch that holds a record which the rule excludes.
//! Invariants: a record that is excluded once stays excluded while the configs stay, so a reader may be carried past it.
//! Source: docs/design/views.md#scans, ADR-0058.

mod answer;
mod scan;

pub(crate) use scan::{Keys, Need, Scan, Step, Tally, Turn};
