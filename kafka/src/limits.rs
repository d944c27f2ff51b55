//! Bounds of one connection that only this protocol knows.
//!
//! Owns: the numbers, with unit and reason, that bound what one client can make a session hold.
//! Never: repeats a bound of `model::limits`.
//! Invariants: every count that a client chooses has a ceiling here or there.
//! Source: ARCHITECTURE.md#invariants (A9), docs/design/kafka.md#codec.

/// Bytes of a request that carries per-partition or per-member payloads but no records.
///
/// Sixteen MiB hold a commit of 200,000 partitions and an assignment of 2,000 members.
pub(crate) const BULK_FRAME_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Bytes of any other request. Decoding may multiply them by about 32 (a one-byte string becomes a
/// handle of 32 bytes), hence the distance to the records' limit.
pub(crate) const SMALL_FRAME_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Elements of one array of a request: above `model::limits::TOPICS_MAX` and `PARTITIONS_PER_TOPIC_MAX`.
pub(crate) const ARRAY_ELEMENTS_MAX: usize = 200_000;

/// Bytes that an element of a list counts for, besides the name that it belongs to.
pub(crate) const ELEMENT_BYTES: usize = 128;

/// Bytes that the elements of all lists of one request may count for: 200,000 partitions of topics with the longest names.
pub(crate) const EXPANDED_BYTES_MAX: usize = 80 * 1024 * 1024;

/// Bytes of one text of a request. Kafka's limit in both encodings is that of a 16-bit length.
pub(crate) const TEXT_BYTES_MAX: usize = i16::MAX as usize;

/// Topics one CreateTopics may create and resources one DescribeConfigs may describe: each is answered with every
/// config it has, some kilobytes.
pub(crate) const DESCRIBED_ELEMENTS_MAX: usize = 10_000;

/// Topic partitions in one Produce or Fetch request.
pub(crate) const REQUEST_PARTITIONS_MAX: usize = 200_000;

/// Partitions of one share session. An idle fetch asks each of them in turn, and then waits at all of them.
pub(crate) const SHARE_PARTITIONS_MAX: usize = 10_000;

/// Ranges with a verdict in one request, of all its partitions. One byte on the wire can become a range of 48.
pub(crate) const SHARE_RANGES_MAX: usize = 200_000;

/// Tagged fields of one struct. Kafka defines at most three; a proxy may add some.
pub(crate) const TAGGED_FIELDS_MAX: usize = 64;

/// Bytes of unanswered requests of one connection before it is read no further; one frame may go over.
pub(crate) const IN_FLIGHT_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Bytes of finished responses that the client has not taken before it is read no further, and before
/// another fetch is begun. One response may go over: a fetch has its own bound.
pub(crate) const READY_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The allowed expansion ratio of a compressed batch whose records must be inspected, on top of its
/// share of [`INSPECT_BYTES_BASE`]. Real data compresses less. This bounds the decompression work
/// of one request.
pub(crate) const INSPECT_RATIO_MAX: usize = 64;

/// Bytes that all compressed batches of one request share on top of their own ratio: a single one may have them all.
pub(crate) const INSPECT_BYTES_BASE: usize = model::limits::DECOMPRESSED_BYTES_MAX;

/// Like [`INSPECT_RATIO_MAX`], for an optional inspection.
pub(crate) const GLANCE_RATIO_MAX: usize = 16;

/// Like [`INSPECT_BYTES_BASE`], for an optional inspection: a few milliseconds of a data core.
pub(crate) const GLANCE_BYTES_BASE: usize = 4 * 1024 * 1024;

/// Milliseconds a Fetch may wait for records, whatever the client asks: bounds how long the parked requests of a
/// client that went away keep their room. An early empty answer is legal; the client asks again.
pub(crate) const LONG_POLL_WAIT_MS_MAX: u32 = 60_000;

/// Idle long polls end at multiples of this many milliseconds, so that one wake-up of the core answers many of them
/// (docs/performance.md, K2).
pub(crate) const LONG_POLL_TICK_MS: u64 = 20;

/// Milliseconds a long poll must wait at least to be ended at a tick: the tick then adds 5 % at most.
pub(crate) const LONG_POLL_TICKED_WAIT_MS_MIN: u32 = 400;

/// Milliseconds after its deadline at which a long poll is ended from here, should a shard not have
/// answered. Shards end parked fetches themselves; this is for the rare message that is late.
pub(crate) const LONG_POLL_GRACE_MS: u64 = 100;

/// Bytes of a response beyond which its length prefix would not fit.
pub(crate) const RESPONSE_BYTES_MAX: usize = i32::MAX as usize;

const _: () = assert!(SMALL_FRAME_BYTES_MAX <= BULK_FRAME_BYTES_MAX);
const _: () = assert!(BULK_FRAME_BYTES_MAX <= model::limits::FRAME_BYTES_MAX);
const _: () = assert!(ARRAY_ELEMENTS_MAX >= model::limits::TOPICS_MAX);
const _: () = assert!(ARRAY_ELEMENTS_MAX >= model::limits::PARTITIONS_PER_TOPIC_MAX as usize);
