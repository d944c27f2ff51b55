//! Bodies of the fuzz targets.
//!
//! Owns: one module per target with a `run` that panics when a promise is broken.
//! Never: links a fuzzer; performs I/O.
//! Invariants: a run depends on its input only.
//! Source: docs/design/testing.md#fuzzing.
#![forbid(unsafe_code)]

pub mod audit_log;
pub mod backup_files;
pub mod batch;
pub mod codec;
pub mod configuration;
pub mod control_frames;
pub mod controller_message;
pub mod coordinator_log;
pub mod errand;
pub mod filter;
pub mod group_members;
pub mod http_text;
pub mod joining;
pub mod jwt;
pub mod kafka_request;
pub mod kafka_stream;
pub mod link_hello;
pub mod login;
pub mod mdns_packet;
pub mod metadata_codec;
pub mod peer_frame;
pub mod principal_rules;
pub mod raft_files;
pub mod raft_message;
pub mod recovery;
pub mod registry_requests;
mod replies;
pub mod sasl;
pub mod schema_text;
pub mod storage_format;
pub mod tls_records;

// Links to parts of the root package, which is no library, at the paths they have there.
#[expect(dead_code, reason = "the binary uses the rest")]
#[expect(unused_imports, reason = "the binary uses the rest")]
mod config;
#[expect(dead_code, reason = "the binary uses the rest")]
mod failure;
