//! The bounds of the registry.
//!
//! Owns: each bound with its unit and reason.
//! Never: holds a setting.
//! Invariants: docs/schemas.md lists the ones that a user can meet.
//! Source: docs/design/schemas.md#bounds.

/// Bytes of one schema, as in Confluent's cloud.
pub const SCHEMA_BYTES_MAX: usize = 1 << 20;
/// Bytes of a request's body: a schema whose every second character is escaped.
pub const BODY_BYTES_MAX: usize = 2 * SCHEMA_BYTES_MAX;
/// Versions in all subjects, soft-deleted ones included. Their indexes take about 400 bytes each.
pub const VERSIONS_MAX: usize = 100_000;
/// Versions of one subject, so that their tombstones fit one batch.
pub const SUBJECT_VERSIONS_MAX: usize = 10_000;
/// Bytes of all different schemas.
pub const REGISTRY_BYTES_MAX: usize = 256 << 20;
/// Subjects and contexts with a config or a mode of their own.
pub const SETTINGS_MAX: usize = 100_000;
/// Contexts. Each keeps its highest id for ever.
pub const CONTEXTS_MAX: usize = 1_000;
/// Bytes of a subject or of a type's full name. Two names of the longest topic fit.
pub const NAME_BYTES_MAX: usize = 512;
/// Levels of references below a schema.
pub const REFERENCE_DEPTH_MAX: usize = 16;
/// Schemas that one schema refers to, directly or not.
pub const REFERENCES_MAX: usize = 256;
/// Bytes of those schemas. They are parsed together.
pub const REFERENCED_BYTES_MAX: usize = 4 << 20;
/// Source bytes of the parsed schemas that are kept. Parsed, they take about ten times as much.
pub const CACHE_BYTES_MAX: usize = 32 << 20;
/// Source bytes of the programs in the table of the data cores. They fit the cache, so a new table parses little.
pub const PROGRAMS_BYTES_MAX: usize = CACHE_BYTES_MAX / 2;
/// The newest versions of a subject among which another spelling of a schema is looked for. Each must be parsed.
pub const SPELLINGS_MAX: usize = 64;
/// Steps of all comparisons for one request: about a second of the gateway's thread.
pub const COMPARISON_STEPS_MAX: usize = 4_000_000;
/// Conflicts that a refusal names. The first few show the mistake.
pub const CONFLICTS_MAX: usize = 20;
/// Levels of nesting in a payload or a comparison. It bounds the stack; Protobuf's parsers stop here too.
pub const DEPTH_MAX: usize = 100;
/// Bytes of schemas in one list.
pub const LIST_BYTES_MAX: usize = 32 << 20;
