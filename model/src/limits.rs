//! Every bound, with unit and reason.
//!
//! Owns: the numbers that bound memory, counts and sizes.
//! Never: depends on configuration; configurable limits have their default and their ceiling here.
//! Invariants: related bounds are tied by compile-time assertions.
//! Source: ARCHITECTURE.md#invariants (A9), docs/design/runtime.md#limits, docs/design/kafka.md#configs.

/// Bytes of one request frame after its length prefix. Kafka's `socket.request.max.bytes`.
pub const FRAME_BYTES_MAX: usize = 100 * 1024 * 1024;

/// Bytes a connection's small receive buffer holds before a frame asks for more.
pub const RECEIVE_BUFFER_BYTES: usize = 64 * 1024;

/// Default of `max.message.bytes`: one record batch. Kafka's default.
pub const BATCH_BYTES_DEFAULT: u32 = 1_048_588;

/// Hard limit on the bytes of a batch, regardless of `max.message.bytes`: it must fit in a frame.
pub const BATCH_BYTES_MAX: u32 = 100 * 1024 * 1024;

/// Bytes a batch may decompress to, which stops decompression bombs. docs/design/runtime.md#limits.
pub const DECOMPRESSED_BYTES_MAX: usize = 128 * 1024 * 1024;

/// Maximum bytes of records that are recompressed to the topic's codec. This size blocks a data
/// core for 50 ms at the default zstd level and for over 500 ms at the highest. Larger batches are
/// stored unchanged.
pub const REPACKED_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Records in one batch; more than a 100 MiB batch of the smallest records would hold sensibly.
pub const BATCH_RECORDS_MAX: u32 = 10_000_000;

/// Headers of one record. An empty one has two bytes in a batch, and 32 or more for whoever copies the record.
pub const RECORD_HEADERS_MAX: usize = u16::MAX as usize;

/// Bytes of a record that a data core copies out of a compressed batch. Whatever HTTP can write fits.
pub const COPIED_BYTES_MAX: usize = http::BODY_BYTES_MAX + (1 << 20);

/// Requests of one connection that may be unanswered; further bytes are not read. docs/design/runtime.md#limits.
pub const CONNECTION_REQUESTS_MAX: usize = 100;

/// Bytes of one Fetch answer. Kafka's `fetch.max.bytes`.
pub const FETCH_BYTES_MAX: u32 = 55 * 1024 * 1024;

/// Connections one data core accepts.
pub const CONNECTIONS_PER_SHARD_MAX: usize = 20_000;

/// Appends at most this large go to the journal, larger ones straight to the segment. docs/design/storage.md#layout.
pub const JOURNAL_APPEND_BYTES_MAX: usize = 32 * 1024;

/// A partition's tail buffer is written to its segment at this size at the latest. docs/design/storage.md#layout.
pub const TAIL_FLUSH_BYTES: usize = 256 * 1024;

/// Alignment of every direct write: the block that is written exactly once. docs/design/storage.md#layout.
pub const BLOCK_BYTES: usize = 4096;

/// Durable groups in flight per core. Two gain 20 to 32 % over one, four gain nothing (docs/performance-method.md#rulers).
pub const GROUPS_INFLIGHT_MAX: usize = 2;

/// Partitions of one topic. Keeps one Metadata answer below the frame limit.
pub const PARTITIONS_PER_TOPIC_MAX: u32 = 100_000;

/// Topics in the cluster's metadata.
pub const TOPICS_MAX: usize = 200_000;

/// Bytes of a topic name.  spec: docs/design/kafka.md#topics
pub const TOPIC_NAME_BYTES_MAX: usize = 249;

/// Producers remembered per partition before the longest idle is forgotten.
pub const PRODUCERS_PER_PARTITION_MAX: usize = 10_000;

/// Aborted transactions remembered per partition, 32 bytes each, while their records exist.
pub const ABORTED_PER_PARTITION_MAX: usize = 400_000;

/// Batches remembered per producer: the Java client's `max.in.flight.requests.per.connection` ceiling.  spec: KIP-98
pub const PRODUCER_BATCHES_MAX: usize = 5;

/// Requests of one kind (appends, reads, deletions) parked on one partition.
pub const WAITERS_PER_PARTITION_MAX: usize = 16_384;

/// Fetches of one connection parked on one partition. A client polls a partition once at a time;
/// this keeps one connection from taking every slot.
pub const FETCHES_PER_CONNECTION_MAX: usize = 8;

/// Members of one consumer group. Kafka's `group.max.size` is unbounded; ours is not.
pub const GROUP_MEMBERS_MAX: usize = 2_000;

/// Members of one share group: the largest `group.share.max.size` of Kafka.
pub const SHARE_GROUP_MEMBERS_MAX: usize = 1_000;

/// Tasks of one streams group, each counted once per topic that it reads. An assignment is computed in one turn of a data
/// core, and the routes for interactive queries name every input.
pub const STREAMS_INPUTS_MAX: u64 = 20_000;

/// Bytes of the id of a subtopology, which every comparison of two tasks reads. Kafka Streams uses small numbers.
pub const SUBTOPOLOGY_ID_BYTES_MAX: usize = 64;

/// UTF-16 code units in an offset commit's metadata string, three bytes each at most. Kafka's
/// `offset.metadata.max.bytes`, which counts Java characters despite its name.
pub const OFFSET_METADATA_UNITS_MAX: usize = 4_096;

/// Producer ids handed to a broker in one metadata command. docs/design/metadata.md#state-machine.
pub const PRODUCER_ID_BLOCK: u64 = 1_000;

/// Work of one round of the pump.
pub mod pump {
    /// Ring completions taken per round.
    pub const COMPLETIONS_MAX: usize = 512;
    /// Commands whose partitions are prefetched before the first one runs.
    pub const COMMANDS_AHEAD: usize = 32;
    /// Mesh messages taken per peer and round.
    pub const MESH_MAX: usize = 256;
    /// Control messages taken per round.
    pub const CONTROL_MAX: usize = 64;
    /// Slots of one SPSC ring between two cores.
    pub const MESH_SLOTS: usize = 4_096;
}

/// Limits for a guest: a thread other than a data core, such as the HTTP thread.
pub mod guest {
    /// Commands taken per round of the pump, after every other source.
    pub const COMMANDS_MAX: usize = 8;
    /// Queued commands.
    pub const QUEUE_MAX: usize = 256;
    /// Commands in flight. Each has a reply slot, so a core never waits for the guest.
    pub const UNANSWERED_MAX: usize = 1_280;
    /// Partitions described by one command: some 20 us of a core.
    pub const SURVEY_ROWS_MAX: usize = 128;
    /// Groups and commits described by one command.
    pub const SURVEY_COMMITS_MAX: usize = 1_024;
}

/// Limits of the HTTP thread. docs/design/gateway.md#http.
pub mod http {
    use std::time::Duration;

    /// Concurrent connections: enough for a console, scrapers and probes, at little cost in memory.
    pub const CONNECTIONS_MAX: usize = 1_024;
    /// Unauthenticated connections. The other slots are reserved for authenticated ones.
    pub const STRANGERS_MAX: usize = CONNECTIONS_MAX / 4;
    /// Time in which a connection must begin a login. It has as long again to finish it.
    pub const STRANGER_TIME_MAX: Duration = Duration::from_secs(10);
    /// Time for a TLS handshake.
    pub const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(5);
    /// Flow-control window of one gRPC call, in bytes.
    pub const GRPC_CALL_WINDOW_BYTES: u32 = 16 * 1024;
    /// Flow-control window of a connection: every call's share, and the 64 KiB that HTTP/2 allows
    /// before its settings. With less, queued calls would starve running calls.
    pub const GRPC_WINDOW_BYTES: u32 = GRPC_STREAMS_MAX * GRPC_CALL_WINDOW_BYTES + 64 * 1024;
    /// Slots that an unauthenticated gRPC connection occupies. This caps the windows of all such
    /// connections at 68 MiB.
    pub const GRPC_STRANGER_PLACES: usize = 4;
    /// Sessions of the console, about 300 bytes each.
    pub const SESSIONS_MAX: usize = 4_096;
    /// Sessions of one user: more browsers than a person has.
    pub const USER_SESSIONS_MAX: usize = 32;
    /// Session lifetime: a working day.
    pub const SESSION_TIME_MAX: Duration = Duration::from_secs(12 * 3_600);
    /// How often an idle stream rechecks its login and rights. It must end within a second of
    /// revocation.
    pub const REVOCATION_PAUSE: Duration = Duration::from_millis(500);
    /// Audit events of the HTTP port that wait for a core.
    pub const AUDIT_EVENTS_MAX: usize = 4_096;
    /// Bytes of a password that is set over HTTP. It must fit into a header later.
    pub const PASSWORD_BYTES_MAX: usize = 1_024;
    /// Records of the audit log that one request scans.
    pub const AUDIT_SCAN_MAX: u64 = 50_000;
    /// Bytes of a request's first line and headers together.
    pub const HEAD_BYTES_MAX: usize = 16 * 1024;
    /// Bytes of a request's body.
    pub const BODY_BYTES_MAX: usize = 16 * 1024 * 1024;
    /// Bytes of the bodies of all requests that are not answered yet; reserved before one is read.
    pub const BODIES_BYTES_MAX: usize = 64 * 1024 * 1024;
    /// Time for a request's body.
    pub const BODY_TIME_MAX: Duration = Duration::from_secs(30);
    /// How long a core may take to answer.
    pub const ANSWER_TIME_MAX: Duration = Duration::from_secs(20);
    /// How long a reader may wait for records.
    pub const WAIT_MAX: Duration = Duration::from_secs(60);
    /// Rows of one page of a list.
    pub const ROWS_MAX: usize = 1_000;
    /// Records in one write request.
    pub const WRITTEN_MAX: usize = 100_000;
    /// Records of one answer.
    pub const RECORDS_MAX: usize = 1_000;
    /// Concurrent readers. Further readers queue.
    pub const READERS_MAX: usize = 4;
    /// Those of them that read snapshots of keys. They may wait for an index for seconds.
    pub const SNAPSHOTS_MAX: usize = READERS_MAX / 2;
    /// Bytes of long responses that clients have not read yet.
    pub const ANSWERS_BYTES_MAX: usize = 64 * 1024 * 1024;
    /// Displayed bytes of a key, value or header. Longer ones need a Kafka client.
    pub const VALUE_BYTES_MAX: usize = BODY_BYTES_MAX;
    /// Nesting levels of a value that an answer embeds as JSON. .NET's parser stops at 64, the answer's own levels included.
    pub const VALUE_DEPTH_MAX: usize = 50;
    /// Bytes of records of one partition that are read for one answer.
    pub const READ_BYTES_MAX: u32 = 1024 * 1024;
    /// Time for a request's head; also how long a connection may be idle.
    pub const HEAD_TIME_MAX: Duration = Duration::from_secs(10);
    /// How long a client may leave an answer unread.
    pub const UNREAD_TIME_MAX: Duration = Duration::from_secs(30);
    /// Grace period for running requests at shutdown. The whole shutdown stays below ten seconds.
    pub const STOP_TIME_MAX: Duration = Duration::from_secs(1);
    /// Time series: 17 KiB each after a week.
    pub const SERIES_MAX: usize = 900;
    /// Consumer positions whose lag is measured for one response.
    pub const PLACES_MAX: usize = 1_024;
    /// Bytes of one message of gRPC.
    pub const GRPC_BYTES_MAX: usize = 4 * 1024 * 1024;
    /// Concurrent write calls across all connections. Each holds its whole message in memory.
    pub const GRPC_WRITES_MAX: usize = 16;
    /// Calls of one connection at a time.
    pub const GRPC_STREAMS_MAX: u32 = 64;
    /// Sockets at a time: a console has one per tab.
    pub const SOCKETS_MAX: usize = 64;
    /// Bytes of one message through a socket.
    pub const SOCKET_BYTES_MAX: usize = 1024 * 1024;
    /// Concurrent requests of one WebSocket. Further requests are read later.
    pub const QUESTIONS_MAX: usize = 16;
    /// Subscriptions and watched values of one socket.
    pub const SUBSCRIPTIONS_MAX: usize = 64;
    /// Bytes of one record that comes as a line.
    pub const LINE_BYTES_MAX: usize = 4 * 1024 * 1024;
    /// Alert rules, sinks and silences, each.
    pub const RULES_MAX: usize = 200;
    /// Searches at a time.
    pub const SEARCHES_MAX: usize = 4;
    /// Commands about queues that one request has in flight. Several requests together stay below a core's queue of 256.
    pub const QUEUE_ASKS_MAX: usize = 32;
    /// Dead letters of one topic that a request counts or purges: about 2 MiB of memory, unless names are very long.
    pub const DEAD_LETTERS_COUNTED_MAX: usize = 10_000;
    /// Backups at a time. A further one displaces the one that has been idle longest, which was probably killed.
    pub const BACKUPS_MAX: usize = 16;
    /// How long a backup may read nothing. A killed backup holds compaction back this long.
    pub const BACKUP_IDLE_MAX: Duration = Duration::from_secs(120);
    /// How long transaction markers wait for the cut of a backup at most: well below the request timeouts of clients.
    pub const BACKUP_CUT_TIME_MAX: Duration = Duration::from_secs(5);
    /// Bytes after which one read of a backup ends: enough to hide the round trip to another machine.
    pub const BACKUP_READ_BYTES_MAX: u32 = 4 << 20;
    /// Maximum duration of a streamed search.
    pub const SEARCH_TIME_MAX: Duration = Duration::from_secs(900);
    /// Benchmarks that are remembered.
    pub const BENCHMARKS_MAX: usize = 20;
    /// Patterns, record sizes and numbers of connections of one benchmark, each.
    pub const CHOICES_MAX: usize = 5;
    /// Changes kept in the history, and also the maximum of pending ones.
    pub const CHANGES_MAX: usize = 100;
    /// Events of the log that are kept for readers.
    pub const EVENTS_MAX: usize = 1_000;
    /// Bytes of one text in such an event; the log itself has all of it.
    pub const EVENT_TEXT_BYTES_MAX: usize = 4_096;
}

const _: () = assert!(
    BATCH_BYTES_MAX as usize <= FRAME_BYTES_MAX,
    "a batch travels in one frame"
);
const _: () = assert!(BATCH_BYTES_DEFAULT <= BATCH_BYTES_MAX);
const _: () = assert!(JOURNAL_APPEND_BYTES_MAX < TAIL_FLUSH_BYTES);
const _: () = assert!(TAIL_FLUSH_BYTES.is_multiple_of(BLOCK_BYTES));
const _: () = assert!(BATCH_BYTES_MAX as usize <= DECOMPRESSED_BYTES_MAX);

/// Queues (ADR-0051).
pub mod queue {
    /// Queues of one partition. New records look at each that has waiters.
    pub const QUEUES_MAX: usize = 10_000;
    /// Runs of one queue at which it takes no new records: about 1.5 MiB.
    pub const RUNS_MAX: usize = 16_384;
    /// The same for all queues of a core: about 64 MiB.
    pub const CORE_RUNS_MAX: usize = 700_000;
    /// The largest `share.partition.max.record.locks`.
    pub const LOCKS_MAX: u32 = 100_000;
    /// The longest lock, ms: a working day.
    pub const LOCK_MS_MAX: u32 = 12 * 3_600_000;
    /// Ranges or offsets in one command: one for each lock.
    pub const RANGES_MAX: usize = LOCKS_MAX as usize;
    /// Dead letters that wait in one queue before it takes no new records.
    pub const DEAD_LETTERS_MAX: u64 = 1_000;
    /// Batches of dead letters that one core has on their way.
    pub const ERRANDS_MAX: usize = 64;
    /// Commands that wait for work in one queue; also those that wait for the load or the writes of one partition.
    pub const WAITERS_MAX: usize = 16_384;
    /// Bytes of a worker's reason for a rejection, and of its client name. Both stay in memory until the dead letter is durable.
    pub const WHY_BYTES_MAX: usize = 512;
    /// Bytes of a group id or a member id.
    pub const NAME_BYTES_MAX: usize = 1_024;
    /// Bytes of one hand-out, unless its first batch is larger. It fits an answer to another broker.
    pub const HAND_OUT_BYTES_MAX: usize = 8 << 20;
}

/// Priorities in queues.
pub mod priority {
    /// Levels of a topic. Each may make a queue read a mixed batch once more.
    pub const LEVELS_MAX: usize = 8;
    /// Rules of a topic. A record without the header may be judged by all of them.
    pub const RULES_MAX: usize = 16;
    /// Bytes of their text. A side log keeps it for each edition.
    pub const RULES_BYTES_MAX: usize = 4_096;
    /// The largest weight of a level.
    pub const WEIGHT_MAX: u32 = 1_000;
    /// Hand-outs in a row that pass a lower level over. The next is its turn.
    pub const STREAK_MAX: u8 = 15;
    /// Changes of levels or rules that one partition remembers.
    pub const EDITIONS_MAX: usize = 64;
    /// Marks of one partition: about 100 KiB. Beyond it, neighbours join.
    pub const MARKS_MAX: usize = 1_024;
    /// Runs up to which a lane notes the blocks that have nothing for it. Every write of its queue holds them.
    pub const SPARSE_RUNS_MAX: usize = 32;
    /// Bytes of a search for urgent records after which hand-outs no longer wait for its end.
    pub const SEARCH_BYTES_MAX: usize = 64 << 20;
    /// Work on the records of one batch in one step, in bytes scanned. The next step decompresses the batch again, and goes on.
    pub const BATCH_WORK_BYTES: usize = 4 << 20;
}

/// Mirrors of other clusters (ADR-0031).
pub mod mirror {
    use std::time::Duration;

    /// Mirrors of one broker. Each has a process of its own.
    pub const MIRRORS_MAX: usize = 16;
    /// Batches that one command places. The other partitions of the core wait meanwhile.
    pub const RUN_BATCHES_MAX: usize = 1_024;
    /// Offsets that one step may skip. The empty batches that cover them take 2 MB.
    pub const GAP_OFFSETS_MAX: u64 = 1 << 45;
    /// Partitions of one mirror with an unanswered command. The rest of a core's queue stays with HTTP clients.
    pub const PLACES_MAX: usize = 32;
    /// Bytes of one fetch from the source. A larger first batch comes whole.
    pub const FETCH_BYTES_MAX: usize = 16 << 20;
    /// Bytes of one partition in such a fetch.
    pub const PARTITION_BYTES_MAX: u32 = 4 << 20;
    /// Bytes of one message from the reader process: a full fetch plus the largest batch.
    pub const MESSAGE_BYTES_MAX: usize = 128 << 20;
    /// Time for the source to accept a connection, and for each of its answers.
    pub const SOURCE_TIME_MAX: Duration = Duration::from_secs(30);
    /// Time for the reader process to answer. One answer may take many requests to the source.
    pub const READER_TIME_MAX: Duration = Duration::from_secs(300);
    /// Keys of one partition that a verification remembers for each side, about 50 bytes each.
    pub const UNMATCHED_KEYS_MAX: usize = 2_000_000;
}

/// Filters over records (ADR-0059). A data core runs them, so each bound limits the time of one record.
pub mod filter {
    /// Bytes of the text of a filter.
    pub const TEXT_BYTES_MAX: usize = 1_024;
    /// Conditions, operators and members of lists in one filter.
    pub const STEPS_MAX: usize = 256;
    /// Levels of brackets in a filter, and of objects and arrays in a value.
    pub const LEVELS_MAX: usize = 32;
    /// Distinct names on the paths of one filter. Each is one bit of a word.
    pub const FIELDS_MAX: usize = 63;
    /// Bytes of a value that a filter looks into.
    pub const VALUE_BYTES_MAX: usize = 64 << 10;
    /// How often a filter may walk that many bytes of escaped strings, arrays and digits, which are slow to read.
    pub const WALKS_MAX: usize = 4;
}

/// Replays, and counting records backwards (ADR-0059).
pub mod replay {
    use std::time::Duration;

    /// Bytes of records that are read ahead in one partition. One record is read whatever its size.
    pub const AHEAD_BYTES_MAX: usize = 1 << 20;
    /// The same, however many partitions share a budget.
    pub const AHEAD_BYTES_MIN: usize = 16 << 10;
    /// The budget of one replay on the command line.
    pub const COMMAND_BYTES: usize = 256 << 20;
    /// The budget of one replay in a gateway.
    pub const SUBSCRIPTION_BYTES: usize = 4 << 20;
    /// Bytes that all replays of a gateway hold or have reserved.
    pub const GATEWAY_BYTES_MAX: usize = 64 << 20;
    /// Topics of one replay in a gateway, which checks the rights on each twice a second.
    pub const TOPICS_MAX: usize = 32;
    /// Orders, such as a pause, that wait for one replay in a gateway.
    pub const ORDERS_MAX: usize = 64;
    /// Bytes that are decompressed of one fetch. One batch is opened whatever its size.
    pub const UNPACKED_BYTES_MAX: usize = 16 << 20;
    /// The pause before a partition is asked again for records that it should have had.
    pub const RETRY_PAUSE: Duration = Duration::from_millis(100);
    /// How often that happens in a row: longer than a failover takes.
    pub const RETRIES_MAX: u32 = 300;
    /// How long a gateway counts records backwards in one partition.
    pub const COUNT_TIME_MAX: Duration = Duration::from_secs(10);
}

/// Bounds of deduplication.
pub mod dedup {
    /// Bytes of an id.
    pub const ID_BYTES_MAX: usize = 128;
    /// The longest window, ms.
    pub const WINDOW_MS_MAX: i64 = 3_600_000;
    /// Ids of one partition, 47 bytes each in a busy one.
    pub const IDS_MAX: usize = 1_000_000;
    /// Ids of one generation: they just fill a hash table of 65,536 places, which grows in less than a millisecond.
    pub const GENERATION_IDS_MAX: usize = 57_344;
    /// Bytes of all ids of one core.
    pub const CORE_BYTES_MAX: usize = 64 << 20;
    /// How far the largest timestamp of a batch with ids may lie before its arrival, ms. Most producers are quicker.
    pub const STAMP_SLACK_MS: i64 = 1_000;
    /// Bytes of log that a new leader reads for the ids of one partition. Its producers wait meanwhile.
    pub const LOAD_BYTES_MAX: u64 = 1 << 30;
    /// Bytes of log that one core reads for ids in one round. A larger batch is read whole.
    pub const ROUND_BYTES_MAX: usize = 256 << 10;
}

/// Delayed records and schedules (ADR-0053).
pub mod delay {
    /// Bytes of the value of an instruction header. A line of cron that lists every minute fits.
    pub const VALUE_BYTES_MAX: usize = 512;
    /// The longest delay that a topic can allow, ms.
    pub const DELAY_MS_MAX: i64 = 366 * 86_400_000;
    /// The shortest period of a schedule, ms. A schedule writes without any quota, so it may not write fast.
    pub const PERIOD_MS_MIN: i64 = 1_000;
    /// The longest period of a schedule, ms.
    pub const PERIOD_MS_MAX: i64 = DELAY_MS_MAX;
    /// Memory of the waiting records of one batch while they are copied, besides `max.message.bytes`. A header of two bytes
    /// takes 64, so a small compressed batch could take gigabytes.
    pub const WAITING_BYTES_MAX: usize = 64 << 20;
    /// Schedules of one partition.
    pub const SCHEDULES_MAX: usize = 10_000;
    /// Bytes of the record of one schedule.
    pub const SCHEDULE_BYTES_MAX: usize = 64 << 10;
    /// Bytes of all schedules of one partition. One batch, the checkpoint, holds them all.
    pub const SCHEDULES_BYTES_MAX: usize = 4 << 20;
    /// Bytes of all schedules of one core, beyond which it takes no new ones.
    pub const CORE_SCHEDULES_BYTES_MAX: usize = 64 << 20;
    /// Cancelled records of one partition that are not due yet, 16 bytes each in a checkpoint.
    pub const CANCELLED_MAX: usize = 65_536;
    /// Blocks in the table of one partition, 32 bytes each. Neighbours are joined beyond it.
    pub const BLOCKS_MAX: usize = 16_384;
    /// Bytes of log after which a new block begins. A due record costs a read of its block.
    pub const BLOCK_BYTES: usize = 32 << 10;
    /// Bytes of log that one core reads for delays in one round. A larger batch is read whole.
    pub const ROUND_BYTES_MAX: usize = 256 << 10;
    /// Bytes of hidden batches that one fetch passes before it answers with a carrier.
    pub const SKIPPED_BYTES_MAX: usize = 512 << 10;
    /// Bytes of copies that a partition may have above its high watermark.
    pub const UNCOMMITTED_BYTES_MAX: usize = 8 << 20;
    /// Bytes of log between two checkpoints, which a new leader reads twice. A large checkpoint is written less often.
    pub const CHECKPOINT_BYTES: usize = 16 << 20;
    /// Unanswered lists and cancellations of one partition.
    pub const REQUESTS_MAX: usize = 1_024;
    /// Records in one list.
    pub const LISTED_MAX: u32 = 1_000;
}

/// The key index (ADR-0057).
pub mod keys {
    use std::time::Duration;

    /// Keys in the tables of one core, at most 48 bytes each. Beyond it those that were written longest ago leave.
    pub const CORE_KEYS_MAX: usize = 1_000_000;
    /// Bytes of the filters of one core: 8 million records at full precision. With the tables, that is 64 MiB.
    pub const CORE_FILTER_BYTES_MAX: usize = 16 << 20;
    /// Records with a key in one block. Their filter has 8 KiB.
    pub const BLOCK_KEYS: usize = 4_096;
    /// Bytes of the records of one block. A key that has left the table costs a read of its block.
    pub const BLOCK_BYTES: usize = 512 << 10;
    /// Offsets that a new leader reads first.
    pub const WINDOW_OFFSETS: u64 = 1_024;
    /// Bytes that one job reads in one round. The round ends after the partition that has spent as much.
    pub const ROUND_BYTES_MAX: usize = 256 << 10;
    /// What it costs to index a record, as bytes of that budget.
    pub const RECORD_COST_BYTES: usize = 256;
    /// Bytes after which one part of a snapshot takes no further record.
    pub const PART_BYTES_MAX: usize = 8 << 20;
    /// Reads and conditional appends that wait for the indexes of one core.
    pub const REQUESTS_MAX: usize = 4_096;
    /// How long such a request may wait. An errand lasts longer, so a relayed append learns that it was not written.
    pub const WAIT_MAX: Duration = Duration::from_secs(3);
}

/// Views.
pub mod view {
    /// Views of one cluster. Each holds a compiled filter in every broker's metadata.
    pub const VIEWS_MAX: usize = 10_000;
    /// Work that one core does for all views in one round, in bytes scanned: about 250 µs. A batch may take more.
    pub const ROUND_WORK_BYTES: usize = 256 << 10;
    /// Work on the records of one batch in one turn. The next turn decompresses the batch again, and goes on.
    pub const BATCH_WORK_BYTES: usize = 8 << 20;
    /// Work after which a fetch is answered with the records that it has, in bytes scanned.
    pub const ANSWER_WORK_BYTES: usize = 4 << 20;
    /// Bytes of records that are joined in one batch of an answer. A core compresses them in one go.
    pub const JOINED_BYTES_MAX: usize = 64 << 10;
    /// Fetches of one core that keep records between their turns. Further ones are answered at once.
    pub const HOLDERS_MAX: usize = 16;
    /// Fetches of one connection from the views of one partition. One request may name many views of it.
    pub const FETCHES_PER_CONNECTION_MAX: usize = 1_024;
    /// Partitions of views for which one core remembers two ranges without a shown record, 96 bytes each.
    pub const BLANKS_MAX: usize = 65_536;
}
