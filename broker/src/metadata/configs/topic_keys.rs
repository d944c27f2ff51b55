//! Every topic config key.
//!
//! Owns: the table.
//! Never: resolves values.
//! Invariants: sorted by name; names, types and defaults as in Apache Kafka 4, ours begin with `rapidmq.`, and Confluent's with `confluent.`.
//! Source: docs/design/kafka.md#configs, Apache Kafka topic configs, KIP-1030 (defaults of 4.0).

use api::metadata::ConfigType::{Boolean, Double, Int, List, Long, String};

use super::check::Check;
use super::value::MS_PER_HOUR;
use super::{KeyDef, Synonym};

const MAX: &str = "9223372036854775807";
const MS_PER_MINUTE: i64 = 60_000;

/// Smallest age at which memory-durable data may be written, and largest; ms.
pub const FLUSH_INTERVAL_MS: std::ops::RangeInclusive<u32> = 1..=60_000;

const STRATEGIES: &[&str] = &[
    "io.confluent.kafka.serializers.subject.TopicNameStrategy",
    "io.confluent.kafka.serializers.subject.RecordNameStrategy",
    "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy",
];

/// The table, in name order.
pub const KEYS: &[KeyDef] = &[
    KeyDef::topic("cleanup.policy", List, "delete", "What happens to old data: delete removes old segments by retention time and size, compact is for topics whose records replace older ones of the same key: records must have keys, and of complete segments only the newest record of each key stays. Both may be given.")
        .checked(Check::Words(&["delete", "compact"]))
        .defaults_from(&[Synonym::same("log.cleanup.policy")]),
    KeyDef::topic("compression.gzip.level", Int, "-1", "Effort of gzip from 1 to 9 where compression.type is gzip; -1 for the usual one.")
        .checked(Check::OneOf(&["-1", "1", "2", "3", "4", "5", "6", "7", "8", "9"]))
        .defaults_from(&[Synonym::same("compression.gzip.level")]),
    KeyDef::topic("compression.lz4.level", Int, "9", "Effort of lz4 where compression.type is lz4. Without effect: there is one, the fastest.")
        .checked(Check::Range(1, 17)).stored()
        .defaults_from(&[Synonym::same("compression.lz4.level")]),
    KeyDef::topic("compression.type", String, "producer", "Compression of stored batches: producer keeps them as they come, anything else makes the broker compress what came otherwise, on the data core of the partition. Batches of more than 8 MiB, uncompressed, stay as they come.")
        .checked(Check::OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]))
        .defaults_from(&[Synonym::same("compression.type")]),
    KeyDef::topic("compression.zstd.level", Int, "3", "Effort of zstd where compression.type is zstd. Levels above 12 act as 12, so that other partitions of the core need not wait.")
        .checked(Check::Range(-131_072, 22))
        .defaults_from(&[Synonym::same("compression.zstd.level")]),
    KeyDef::topic("confluent.key.schema.validation", Boolean, "false", "Confluent's name for rapidmq.schema.key=id. It counts only while that key is not set."),
    KeyDef::topic("confluent.key.subject.name.strategy", String, STRATEGIES[0], "Confluent's name for rapidmq.schema.subjects, for keys only. It counts only while that key is not set.")
        .checked(Check::OneOf(STRATEGIES)),
    KeyDef::topic("confluent.value.schema.validation", Boolean, "false", "Confluent's name for rapidmq.schema.value=id. It counts only while that key is not set."),
    KeyDef::topic("confluent.value.subject.name.strategy", String, STRATEGIES[0], "Confluent's name for rapidmq.schema.subjects, for values only. It counts only while that key is not set.")
        .checked(Check::OneOf(STRATEGIES)),
    KeyDef::topic("delete.retention.ms", Long, "86400000", "How long a compacted topic keeps a tombstone, milliseconds.")
        .checked(Check::long_from(0))
        .defaults_from(&[Synonym::same("log.cleaner.delete.retention.ms")]),
    KeyDef::topic("errors.deadletterqueue.group.enable", Boolean, "false", "Whether share groups may put records here that they give up."),
    KeyDef::topic("file.delete.delay.ms", Long, "60000", "How long a removed segment stays on disk in Kafka, milliseconds. Without effect: files are removed once the removal is durable and no read uses them.")
        .checked(Check::long_from(0)).stored()
        .defaults_from(&[Synonym::same("log.segment.delete.delay.ms")]),
    KeyDef::topic("flush.messages", Long, MAX, "Records after which data must be on disk. Only makes a topic safer: with rapidmq.durability=disk every acknowledged record already is; with memory any value below the default turns it into disk.")
        .checked(Check::long_from(1))
        .defaults_from(&[Synonym::same("log.flush.interval.messages")]),
    KeyDef::topic("flush.ms", Long, MAX, "Age at which data must be on disk, milliseconds. Only makes a topic safer: with rapidmq.durability=memory it lowers rapidmq.flush.interval.ms, and zero turns memory into disk.")
        .checked(Check::long_from(0))
        .defaults_from(&[Synonym::same("log.flush.interval.ms"), Synonym::same("log.flush.scheduler.interval.ms")]),
    KeyDef::topic("follower.replication.throttled.replicas", List, "", "Replicas whose fetching is throttled, as partition:broker or *.")
        .checked(Check::ThrottledReplicas),
    KeyDef::topic("index.interval.bytes", Int, "4096", "Bytes between index entries in Kafka. Without effect: the index has its own spacing.")
        .checked(Check::int_from(0)).stored()
        .defaults_from(&[Synonym::same("log.index.interval.bytes")]),
    KeyDef::topic("leader.replication.throttled.replicas", List, "", "Replicas whose serving to followers is throttled, as partition:broker or *.")
        .checked(Check::ThrottledReplicas),
    KeyDef::topic("local.retention.bytes", Long, "-2", "Bytes kept locally when older data is tiered; -2 means retention.bytes. Without effect without tiered storage.")
        .checked(Check::long_from(-2)).stored()
        .defaults_from(&[Synonym::same("log.local.retention.bytes")]),
    KeyDef::topic("local.retention.ms", Long, "-2", "Time data is kept locally when older data is tiered; -2 means retention.ms. Without effect without tiered storage.")
        .checked(Check::long_from(-2)).stored()
        .defaults_from(&[Synonym::same("log.local.retention.ms")]),
    KeyDef::topic("max.compaction.lag.ms", Long, MAX, "Longest time a record of a compacted topic may stay uncompacted, milliseconds.")
        .checked(Check::long_from(1))
        .defaults_from(&[Synonym::same("log.cleaner.max.compaction.lag.ms")]),
    KeyDef::topic("max.decompressed.message.bytes", Int, "2147483639", "Largest record accepted, bytes, after decompression. Without effect: what a batch may decompress to is bounded as a whole.")
        .checked(Check::int_from(1)).stored()
        .defaults_from(&[Synonym::same("max.decompressed.message.bytes")]),
    KeyDef::topic("max.message.bytes", Int, "1048588", "Largest record batch accepted, bytes, after compression. What does not fit one request of 100 MiB is never accepted.")
        .checked(Check::int_from(0))
        .defaults_from(&[Synonym::same("message.max.bytes")]),
    KeyDef::topic("message.downconversion.enable", Boolean, "true", "Gone from Kafka. Accepted without effect: old message formats are not served.").dead(),
    KeyDef::topic("message.format.version", String, "3.0-IV1", "Gone from Kafka. Accepted without effect: the format is always record batch v2.").dead(),
    KeyDef::topic("message.timestamp.after.max.ms", Long, "3600000", "How far a record's timestamp may lie in the future with CreateTime, milliseconds.")
        .checked(Check::long_from(0))
        .defaults_from(&[Synonym::same("log.message.timestamp.after.max.ms")]),
    KeyDef::topic("message.timestamp.before.max.ms", Long, MAX, "How far a record's timestamp may lie in the past with CreateTime, milliseconds.")
        .checked(Check::long_from(0))
        .defaults_from(&[Synonym::same("log.message.timestamp.before.max.ms")]),
    KeyDef::topic("message.timestamp.difference.max.ms", Long, MAX, "Gone from Kafka. Accepted without effect; use message.timestamp.before.max.ms and message.timestamp.after.max.ms.")
        .checked(Check::long_from(0)).dead(),
    KeyDef::topic("message.timestamp.type", String, "CreateTime", "Whether records keep the producer's timestamp (CreateTime) or get the broker's (LogAppendTime).")
        .checked(Check::OneOf(&["CreateTime", "LogAppendTime"]))
        .defaults_from(&[Synonym::same("log.message.timestamp.type")]),
    KeyDef::topic("min.cleanable.dirty.ratio", Double, "0.5", "Share of uncompacted bytes at which a compacted topic is compacted.")
        .checked(Check::Fraction(0.0, 1.0))
        .defaults_from(&[Synonym::same("log.cleaner.min.cleanable.ratio")]),
    KeyDef::topic("min.compaction.lag.ms", Long, "0", "Shortest time a record of a compacted topic stays uncompacted, milliseconds.")
        .checked(Check::long_from(0))
        .defaults_from(&[Synonym::same("log.cleaner.min.compaction.lag.ms")]),
    KeyDef::topic("min.insync.replicas", Int, "1", "Replicas that must have a record before acks=all is answered. The default is 2 in a cluster. A partition never needs more than it has replicas.")
        .checked(Check::int_from(1)).stored()
        .defaults_from(&[Synonym::same("min.insync.replicas")]),
    KeyDef::topic("preallocate", Boolean, "false", "Whether segment files are preallocated. Without effect: they always are.").stored()
        .defaults_from(&[Synonym::same("log.preallocate")]),
    KeyDef::topic("rapidmq.dedup.window.ms", Long, "0", "Time for which a partition drops records that repeat the header rmq-id of an earlier one, milliseconds; 0 for never. Every batch is then inspected, also a compressed one. Compaction and drain leave the records of this time alone.")
        .checked(Check::Range(0, model::limits::dedup::WINDOW_MS_MAX)),
    KeyDef::topic("rapidmq.delay.max.ms", Long, "604800000", "Longest time that a record may ask to wait with rmq-delay or rmq-deliver-at, milliseconds. Retention keeps the log from the oldest waiting record on.")
        .checked(Check::Range(0, model::limits::delay::DELAY_MS_MAX)),
    KeyDef::topic("rapidmq.durability", String, "disk", "When a record counts as stored: disk acknowledges after the data is on the device, memory once it is in memory and writes it within rapidmq.flush.interval.ms. A crash loses what memory had not written.")
        .checked(Check::OneOf(&["disk", "memory"]))
        .defaults_from(&[Synonym::same("rapidmq.durability")]),
    KeyDef::topic("rapidmq.flush.interval.ms", Int, "10", "Age at which memory-durable data is written to the device, milliseconds.")
        .checked(Check::Range(*FLUSH_INTERVAL_MS.start() as i64, *FLUSH_INTERVAL_MS.end() as i64))
        .defaults_from(&[Synonym::same("rapidmq.flush.interval.ms")]),
    KeyDef::topic("rapidmq.headers.enable", Boolean, "false", "Whether the topic acts on the record headers rmq-delay, rmq-deliver-at, rmq-schedule, rmq-ttl and rmq-expire-at. Every batch is then inspected, also a compressed one. A topic that has ever had this cannot be compacted."),
    KeyDef::topic("rapidmq.keys.index", Boolean, "false", "Whether the leaders know the newest record of every key, for /v1/kv and for conditions on a key. A new leader reads its whole log for that. Every batch is inspected, also a compressed one."),
    KeyDef::topic("rapidmq.priority.levels", Int, "1", "Levels of priority in the queues of the topic. The record header rmq-priority names one, from 0 on, and higher ones are handed out first. With several levels every batch is inspected, also a compressed one. A change holds for later records.")
        .checked(Check::Range(1, model::limits::priority::LEVELS_MAX as i64)),
    KeyDef::topic("rapidmq.priority.rules", String, "", "Levels for records without the header rmq-priority: a level, a colon and a filter, with semicolons between the rules. The first rule that matches counts. A change holds for later records."),
    KeyDef::topic("rapidmq.priority.weights", String, "", "Shares of the hand-outs for each level of priority, the highest first, such as 8,4,2,1. Without them the highest level goes first, and the others get one hand-out in 16."),
    KeyDef::topic("rapidmq.queue.retention", String, "time", "What retention does with records of queues: time may remove unfinished ones, hold keeps what any queue has not finished, and drain also removes what all queues have finished, even if a consumer group has not read it. Nothing is held once the disk is 90 % full.")
        .checked(Check::OneOf(&["time", "hold", "drain"])),
    KeyDef::topic("rapidmq.schema.key", String, "none", "Check of keys at produce: id demands the id of a registered schema, and full also that the key matches it. Null keys pass.")
        .checked(Check::OneOf(&["none", "id", "full"])),
    KeyDef::topic("rapidmq.schema.subjects", String, "topic", "Subjects whose schemas the topic accepts: topic means TOPIC-key and TOPIC-value, record the name of the record type, and topic-record TOPIC- and that name.")
        .checked(Check::OneOf(&["topic", "record", "topic-record"])),
    KeyDef::topic("rapidmq.schema.value", String, "none", "Check of values at produce: id demands the id of a registered schema, and full also that the value matches it. Null values pass.")
        .checked(Check::OneOf(&["none", "id", "full"])),
    KeyDef::topic("rapidmq.ttl.ms", Long, "-1", "Age at which queues pass a record by, milliseconds; -1 for never. Other consumers see it until retention removes it.")
        .checked(Check::long_from(-1))
        .defaults_from(&[Synonym::same("rapidmq.ttl.ms")]),
    KeyDef::topic("rapidmq.view.behind.max.ms", Long, "-1", "Of a view: the age beyond which readers jump over records, milliseconds; -1 for never.")
        .checked(Check::long_from(-1)),
    KeyDef::topic("rapidmq.view.behind.max.records", Long, "-1", "Of a view: how many offsets a reader may be behind the end before it jumps; -1 for any number.")
        .checked(Check::long_from(-1)),
    KeyDef::topic("rapidmq.view.filter", String, "", "Of a view: the condition that a record must meet, in a part of CEL. Empty for every record.")
        .checked(Check::Filter),
    KeyDef::topic("rapidmq.view.newest", Boolean, "false", "Of a view: whether it shows only the newest committed record of each key. The source needs rapidmq.keys.index=true."),
    KeyDef::topic("rapidmq.view.of", String, "", "Makes the new topic a view of this topic: it has no log, and shows records of the source at their offsets. It cannot be changed. A view has only the configs that begin with rapidmq.view, and no other topic has those."),
    KeyDef::topic("remote.copy.lag.bytes", Long, "-1", "Newer bytes behind a segment before it is copied to tiered storage. Without effect without tiered storage.")
        .checked(Check::long_from(-1)).stored()
        .defaults_from(&[Synonym::same("log.remote.copy.lag.bytes")]),
    KeyDef::topic("remote.copy.lag.ms", Long, "0", "Age of a segment before it is copied to tiered storage, milliseconds. Without effect without tiered storage.")
        .checked(Check::long_from(-1)).stored()
        .defaults_from(&[Synonym::same("log.remote.copy.lag.ms")]),
    KeyDef::topic("remote.log.copy.disable", Boolean, "false", "Whether copying to tiered storage stops. Without effect without tiered storage.").stored(),
    KeyDef::topic("remote.log.delete.on.disable", Boolean, "false", "Whether tiered data is removed when tiering ends. Without effect without tiered storage.").stored(),
    KeyDef::topic("remote.storage.enable", Boolean, "false", "Whether old segments move to tiered storage. Only false is accepted: there is no tiered storage yet.")
        .checked(Check::NeverTrue("tiered storage is not available")).stored(),
    KeyDef::topic("retention.bytes", Long, "-1", "Bytes a partition keeps before old segments are removed; no limit if negative.")
        .defaults_from(&[Synonym::same("log.retention.bytes")]),
    KeyDef::topic("retention.ms", Long, "604800000", "How long a partition keeps data before old segments are removed, milliseconds; -1 for ever.")
        .checked(Check::long_from(-1))
        .defaults_from(&[
            Synonym::same("log.retention.ms"),
            Synonym { name: "log.retention.minutes", factor: MS_PER_MINUTE },
            Synonym { name: "log.retention.hours", factor: MS_PER_HOUR },
        ]),
    KeyDef::topic("segment.bytes", Int, "1073741824", "Bytes after which a new segment is begun; also the largest batch. Retention works on whole segments. Values below 64 KiB are kept, and act as 64 KiB.")
        .checked(Check::int_from(14))
        .defaults_from(&[Synonym::same("log.segment.bytes")]),
    KeyDef::topic("segment.index.bytes", Int, "10485760", "Bytes of an offset index in Kafka. Without effect: indexes grow as needed.")
        .checked(Check::int_from(4)).stored()
        .defaults_from(&[Synonym::same("log.index.size.max.bytes")]),
    KeyDef::topic("segment.jitter.ms", Long, "0", "Random time taken off segment.ms, so that segments do not roll together, milliseconds. Without effect: rolling is part of the shared write group.")
        .checked(Check::long_from(0)).stored()
        .defaults_from(&[
            Synonym::same("log.roll.jitter.ms"),
            Synonym { name: "log.roll.jitter.hours", factor: MS_PER_HOUR },
        ]),
    KeyDef::topic("segment.ms", Long, "604800000", "Age after which a new segment is begun, so that old data can be removed, milliseconds.")
        .checked(Check::long_from(1))
        .defaults_from(&[
            Synonym::same("log.roll.ms"),
            Synonym { name: "log.roll.hours", factor: MS_PER_HOUR },
        ]),
    KeyDef::topic("unclean.leader.election.enable", Boolean, "false", "Whether a replica out of sync may lead. Accepted without effect: a leader that would lose acknowledged data is only ever elected by an operator's explicit command.").stored()
        .defaults_from(&[Synonym::same("unclean.leader.election.enable")]),
];
