//! The operators' side of the broker: health, metrics and its state over HTTP.
//!
//! Owns: one thread, which yields to every other, with a runtime of its own; the HTTP port.
//! Never: runs on a data core, waits for one, or keeps one waiting; parses a record.
//! Invariants: requests are answered from the moment the data directory is locked until the process
//! ends.
//! Source: docs/design/gateway.md#structure, docs/design/gateway.md#http, docs/design/gateway.md#metrics,
//! docs/design/gateway.md#health-and-alerts.
#![forbid(unsafe_code)]

mod access;
mod alerts;
mod answer;
mod ask;
mod backups;
mod benchmarks;
mod body;
mod broker;
mod calls;
mod changes;
mod clock;
mod configs;
mod connection;
mod console;
mod cores;
mod deadletters;
mod delayed;
mod desk;
mod doctor;
mod either;
mod events;
mod float;
pub mod foreign;
mod game;
mod groups;
mod grpc;
mod guard;
pub mod health;
mod history;
mod invitations;
mod keys;
pub mod kit;
mod list;
mod metrics;
mod mirrors;
mod offsets;
mod openapi;
mod opening;
mod places;
mod process;
mod query;
mod queues;
mod records;
mod replication;
mod routes;
mod schemas;
mod security;
mod server;
mod socket;
mod start;
mod state;
mod switchboard;
mod tables;
mod topics;
mod traces;
mod untaken;

pub use cores::Guest;
pub use metrics::reference;
pub use mirrors::protocol as mirror_protocol;
pub use schemas::SchemaMode;
pub use start::{Gateway, GatewayConfig, Label};
pub use state::{Phase, Serving, State};
