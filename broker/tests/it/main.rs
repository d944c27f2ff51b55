//! A whole shard over a store and a disk in memory: every rule of the core as a client sees it.
//!
//! Owns: the tests of `broker::Shard`.
//! Never: looks inside; asks by command and reads replies.
//! Invariants: no clock, no thread, no sleep: time and completions move when a test says so.
//! Source: docs/design/runtime.md#contracts, ARCHITECTURE.md#produce; docs/design/kafka.md#requests;
//! docs/design/metadata.md#state-machine, docs/design/storage.md#layout, docs/design/recovery.md#verdicts.
#![forbid(unsafe_code)]

#[cfg(test)]
mod admin;
#[cfg(test)]
mod allocations;
#[cfg(test)]
mod answers;
#[cfg(test)]
mod append;
#[cfg(test)]
mod ask;
#[cfg(test)]
mod crash;
#[cfg(test)]
mod delays;
#[cfg(test)]
mod disk;
#[cfg(test)]
mod duplicates;
#[cfg(test)]
mod failover;
mod fetch;
#[cfg(test)]
mod groups;
#[cfg(test)]
mod guard;
#[cfg(test)]
mod keys;
#[cfg(test)]
mod limits;
#[cfg(test)]
mod liveness;
#[cfg(test)]
mod lookup;
#[cfg(test)]
mod metadata;
#[cfg(test)]
mod mirror;
#[cfg(test)]
mod poll;
#[cfg(test)]
mod producers;
#[cfg(test)]
mod queues;
#[cfg(test)]
mod quotas;
#[cfg(test)]
mod replication;
#[cfg(test)]
mod rig;
#[cfg(test)]
mod schemas;
mod sequence;
#[cfg(test)]
mod stop;
mod survey;
#[cfg(test)]
mod transactions;
#[cfg(test)]
mod trio;
#[cfg(test)]
mod views;
