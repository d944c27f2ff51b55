//! Conversations per API, at every version.
//!
//! Owns: one file per family of APIs.
//! Never: part of the product.
//! Invariants: every served version of every API is spoken at least once.
//! Source: docs/design/kafka.md#requests.

mod admin;
mod bounds;
mod cluster;
mod consumer_groups;
mod groups;
mod hostile;
mod offsets;
mod quorum;
mod quotas;
mod share_groups;
mod streams_groups;
mod telemetry;
mod topics;
mod transactions;
