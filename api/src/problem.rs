//! The error catalogue shared by all front ends.
//!
//! Owns: the table of problems: code, HTTP status, title, reason, remedy; [`Problem`], one
//! occurrence.
//! Never: changes the meaning of a code from release to release.
//! Invariants: codes are unique. 1xxx is about the request, 2xxx topics and metadata, 3xxx records,
//! 4xxx groups, 5xxx storage, 6xxx access, 7xxx operations, 8xxx queues, delays and schemas.
//! Source: docs/design/gateway.md#http, RFC 9457, docs/design/interface.md#errors.

mod errors;
#[cfg(test)]
mod tests;

/// A row of the table.
#[derive(Debug, PartialEq, Eq)]
pub struct Kind {
    /// A stable code such as `RMQ-1001`.
    pub code: &'static str,
    /// Status of the HTTP answer.
    pub status: u16,
    /// The problem in a few words.
    pub title: &'static str,
    /// The cause.
    pub why: &'static str,
    /// The remedy.
    pub fix: &'static str,
}

macro_rules! problems {
    ($($(#[doc = $about:literal])+ $name:ident = $code:literal $status:literal $title:literal, $why:literal, $fix:literal;)+) => {
        $($(#[doc = $about])+ pub const $name: &Kind = &Kind {
            code: $code,
            status: $status,
            title: $title,
            why: $why,
            fix: $fix,
        };)+

        /// Every problem, by code.
        pub const KINDS: &[&Kind] = &[$($name),+];
    };
}

problems! {
    /// A parameter has an invalid value.
    BAD_PARAMETER = "RMQ-1001" 400 "a parameter is not understood",
        "its value does not have the expected form",
        "docs/http.md lists the parameters of each path with examples";
    /// Nothing is served under that path.
    NO_SUCH_PATH = "RMQ-1002" 404 "there is nothing here",
        "no page, metric or list has this path",
        "open / for the available paths";
    /// The path exists, but not for this method.
    METHOD = "RMQ-1003" 405 "this method is not for this path",
        "the path exists, but only for other methods",
        "use one that the Allow header of this answer names";
    /// The body is longer than any request needs.
    BODY_TOO_LARGE = "RMQ-1004" 413 "the body is too large",
        "nothing that is served here takes a body of this size",
        "send the request without a body";
    /// The HTTP port received another protocol.
    NOT_HTTP = "RMQ-1005" 400 "this port speaks HTTP without TLS",
        "the connection started with another protocol",
        "open http:// addresses here; Kafka clients use the port of kafka-listen";
    /// The first line and the headers are longer than any request needs.
    HEAD_TOO_LARGE = "RMQ-1006" 431 "the headers are too large",
        "the address, the cookies or other headers of the request are longer than this port reads",
        "remove unneeded headers; browsers send cookies of every program on this host name";
    /// The body is malformed.
    BAD_BODY = "RMQ-1007" 400 "the body is not understood",
        "it is not JSON, or a field is missing, misspelt or of the wrong type",
        "docs/http.md shows the body of each path";
    /// Parts of the request exclude each other.
    CONTRADICTION = "RMQ-1008" 400 "the request contradicts itself",
        "two of its parts cannot both hold",
        "leave one of them out";
    /// The name breaks Kafka's rules.
    INVALID_TOPIC = "RMQ-2001" 400 "a topic cannot have this name",
        "names have 1 to 249 letters, digits, dots, dashes and underscores, and differ in more than dots and underscores",
        "choose another name";
    /// The topic already exists.
    TOPIC_EXISTS = "RMQ-2002" 409 "the topic exists",
        "names are unique",
        "use the existing topic, or another name";
    /// No such topic.
    UNKNOWN_TOPIC = "RMQ-2003" 404 "there is no such topic",
        "it was never created, or was deleted",
        "GET /v1/topics lists the existing topics";
    /// The partition count is invalid.
    INVALID_PARTITIONS = "RMQ-2004" 409 "the topic cannot have so many partitions",
        "partitions are added, never removed, and their number has a bound",
        "give the new total, above the present one";
    /// More replicas than brokers, or none.
    INVALID_REPLICATION = "RMQ-2005" 409 "the replicas cannot be placed",
        "each replica needs a broker of its own",
        "leave replication_factor out: the broker takes its default";
    /// Unknown key or bad value.
    INVALID_CONFIG = "RMQ-2006" 400 "the configuration is not valid",
        "a key is unknown or its value out of range",
        "GET /v1/topics/NAME/configs lists keys, values and what they mean";
    /// The broker's own topics.
    OWN_TOPIC = "RMQ-2007" 403 "the broker's own topics stay as they are",
        "the broker keeps offsets of consumer groups there",
        "use a topic of your own";
    /// `delete.topic.enable` is false.
    DELETION_DISABLED = "RMQ-2008" 409 "deleting topics is disabled",
        "delete.topic.enable is false",
        "set it to true, then delete the topic";
    /// The quorum did not commit in time.
    METADATA_TIMED_OUT = "RMQ-2009" 504 "the change was not confirmed in time",
        "the metadata log did not answer; the change may still happen",
        "check whether it happened before trying again";
    /// A bound was reached.
    LIMIT_REACHED = "RMQ-2010" 429 "a limit is reached",
        "the broker limits its use of memory",
        "delete unused resources, or request fewer at a time";
    /// The metadata quorum has no leader.
    NO_QUORUM = "RMQ-2011" 503 "the metadata cannot be changed now",
        "fewer than a majority of the voters are running and connected",
        "start the missing brokers; `rapidmq cluster status` names them";
    /// An unclean election is not needed or not possible.
    NO_ELECTION = "RMQ-2020" 409 "no leader can be elected",
        "an unclean election needs a partition without a leader, and a replica that answers",
        "`rapidmq cluster status` lists the partitions without a leader and the brokers to start";
    /// The hash of an unclean election is wrong.
    OTHER_LOSS = "RMQ-2021" 409 "the accepted loss is not the present one",
        "the hash was mistyped, or the replicas or their logs have changed since the plan was made",
        "ask again without a hash, read the new plan, and accept its hash";
    /// A request names a broker that the cluster does not have.
    UNKNOWN_BROKER = "RMQ-2022" 404 "there is no such broker",
        "it has not joined yet, or it was decommissioned",
        "`rapidmq cluster status` lists the brokers";
    /// A move, its cancellation or a drain is refused.
    NO_MOVE = "RMQ-2023" 409 "the plan cannot be carried out",
        "a rule for replicas forbids it, or the cluster has changed since it was made",
        "correct what the message names, and ask for the plan again; docs/moving.md has the rules";
    /// A drain finds no broker for a replica.
    TOO_FEW_BROKERS = "RMQ-2024" 409 "too few brokers would remain",
        "each replica of a partition needs a running broker of its own, which is not draining",
        "start or add a broker first, or move the partition to fewer replicas";
    /// A plan needs a broker that is down.
    BROKER_NEEDED = "RMQ-2025" 409 "the plan needs a broker that is down",
        "records are copied from a leader, and only to brokers that run",
        "`rapidmq cluster status` names the brokers to start, and what to do if that is impossible";
    /// No such partition.
    UNKNOWN_PARTITION = "RMQ-3001" 404 "there is no such partition",
        "the topic has fewer, or does not exist",
        "GET /v1/topics/NAME/partitions lists them";
    /// This broker does not lead the partition now.
    NOT_LEADER = "RMQ-3002" 503 "the partition is not served here now",
        "it is moving, or the broker is starting or stopping",
        "try again in a moment";
    /// The records are larger than the topic allows.
    TOO_LARGE = "RMQ-3003" 413 "the records are too large",
        "together they exceed max.message.bytes or a segment of the topic",
        "send fewer at a time, or raise max.message.bytes of the topic";
    /// The offset is out of range.
    OUT_OF_RANGE = "RMQ-3004" 404 "there are no records at this offset",
        "retention has deleted it, or it was not written yet",
        "read from=start, or from an offset between start and end of the partition";
    /// A rule of the topic forbids it.
    REFUSED_RECORD = "RMQ-3005" 400 "the topic does not take these records",
        "a rule of the topic forbids them: a compacted one needs keys, others bound timestamps",
        "GET /v1/topics/NAME/configs shows the rules";
    /// Records that cannot be read.
    DAMAGED = "RMQ-3006" 500 "records are damaged",
        "the data on the device differs from the data that was written",
        "rapidmq check lists the affected records; continue reading after them";
    /// `cleanup.policy` has no `delete`.
    KEEPS_RECORDS = "RMQ-3007" 409 "the topic keeps its records",
        "its cleanup.policy is compact: the newest record of each key stays",
        "write a record without a value for each key to delete, or add delete to cleanup.policy";
    /// A mirror fills the topic.
    MIRRORED = "RMQ-3008" 409 "the topic is a mirror",
        "it copies another cluster, and a record written here would shift its offsets",
        "write to the source, or switch over with `rapidmq mirror promote NAME`; add --force if the mirror was deleted";
    /// Too few replicas are in sync; nothing was written.
    TOO_FEW_REPLICAS = "RMQ-3009" 503 "too few replicas are in sync",
        "the topic takes records only while min.insync.replicas brokers can store them",
        "start the missing brokers; `rapidmq cluster status` names them";
    /// The outcome of an append is unknown.
    UNCONFIRMED = "RMQ-3010" 504 "the records were not confirmed",
        "a broker failed while they were being stored; they may still appear in the topic",
        "send them again if a duplicate is acceptable, or read the end of the partition first";
    /// The coordinator is loading its log.
    GROUP_LOADING = "RMQ-4001" 503 "groups are being read",
        "the broker started a moment ago",
        "try again in a moment";
    /// No such group.
    UNKNOWN_GROUP = "RMQ-4002" 404 "there is no such group",
        "no client joined it or committed under this name, or its offsets expired",
        "GET /v1/groups lists the existing groups";
    /// The group has members.
    GROUP_HAS_MEMBERS = "RMQ-4003" 409 "the group has members",
        "they would overwrite the change with their next commit",
        "stop the consumers of the group first";
    /// Any other group error.
    GROUP_REFUSED = "RMQ-4004" 409 "the group does not take this",
        "its state or its limits forbid it",
        "look at the group: GET /v1/groups/NAME";
    /// The disk is full.
    DISK_FULL = "RMQ-5001" 507 "the disk is full",
        "writes are refused until space is freed, so that nothing acknowledged is lost",
        "shorten the retention of large topics or delete some; /metrics has rapidmq_disk_free_bytes";
    /// The device failed.
    STORAGE = "RMQ-5002" 500 "the storage failed",
        "the device reported an error",
        "look at the log: GET /v1/events?level=error";
    /// The request's host name is not one of this broker's.
    FOREIGN_HOST = "RMQ-6001" 403 "this host name is not one of the broker",
        "a page of another site may have sent the browser here under a name of its own",
        "use the address or localhost, or add the name to http.hosts";
    /// A cross-site request tried to change state.
    FOREIGN_PAGE = "RMQ-6002" 403 "a page of another site may not do this",
        "a browser sent the request for a page of another origin",
        "use the broker's own console, or a client that is not a browser";
    /// The user lacks a right.
    DENIED = "RMQ-6003" 403 "the user may not do this",
        "no role and no ACL allows it, or an ACL denies it",
        "ask an administrator; the verb acl why shows the entry that decides";
    /// The request has no valid login.
    LOGIN_NEEDED = "RMQ-6010" 401 "a login is needed",
        "this broker answers only users that it knows",
        "send a password (curl -u NAME; rapidmq --as NAME --password-file FILE), a bearer token or a client certificate";
    /// The credential is wrong.
    LOGIN_REFUSED = "RMQ-6011" 401 "the login was refused",
        "the broker does not tell which part is wrong; its audit log does",
        "check the user name and the password, or get a new token";
    /// Too many logins have failed.
    TOO_MANY_LOGINS = "RMQ-6012" 429 "too many logins have failed",
        "the broker slows guessing down, and did not check this attempt",
        "wait, and stop the clients at this address that use a wrong password";
    /// A secret would travel in the clear.
    TLS_NEEDED = "RMQ-6013" 403 "logins from other machines need TLS",
        "others on the network could read the password or token",
        "use https:// (the broker needs tls.certificate), or a tunnel: ssh -L 9494:localhost:9494 HOST";
    /// A user, token or ACL entry does not exist.
    NO_SUCH_ENTRY = "RMQ-6014" 404 "there is no such user, token or entry",
        "it was never created, or it was deleted",
        "GET /v1/users, /v1/roles, /v1/tokens and /v1/acls list the existing ones";
    /// There are no logins, and so no rights.
    SECURITY_DISABLED = "RMQ-6020" 409 "this broker has no logins",
        "rights apply only where clients log in",
        "start the broker with --login";
    /// The broker does not serve yet.
    STARTING = "RMQ-7001" 503 "the broker is starting",
        "it is still recovering its data",
        "try again; /health/startup shows the progress";
    /// The HTTP connection limit is reached.
    TOO_MANY_CONNECTIONS = "RMQ-7002" 503 "too many HTTP connections",
        "the connection limit of this port is reached",
        "close some; idle connections are closed after ten seconds";
    /// The cores have enough to do.
    BUSY = "RMQ-7003" 503 "the broker is busy",
        "the limit of waiting requests is reached",
        "try again in a moment";
    /// A core did not answer.
    NO_ANSWER = "RMQ-7004" 504 "a core did not answer in time",
        "it waits for a device or has no CPU time; the request may still take effect",
        "look at /health/ready, then try again";
    /// No such change.
    NO_SUCH_CHANGE = "RMQ-7005" 404 "there is no such change",
        "only the last hundred changes since the start are kept",
        "GET /v1/changes lists them";
    /// The change cannot be undone.
    NO_UNDO = "RMQ-7006" 409 "the change cannot be taken back",
        "it is irreversible, was already undone, or is too old",
        "restore the previous value with a new change, if possible";
    /// No such rule or sink.
    NO_SUCH_RULE = "RMQ-7007" 404 "there is no such rule or sink",
        "it was never written, or was deleted",
        "GET /v1/alert-rules and /v1/sinks list them";
    /// An external sink did not accept a message.
    SINK_FAILED = "RMQ-7008" 424 "the sink could not be told",
        "the other side did not answer, or refused the message",
        "look at the detail: address, certificate, secret";
    /// The number of a benchmark is not known.
    NO_SUCH_BENCHMARK = "RMQ-7009" 404 "there is no such benchmark",
        "the newest 20 are kept, and forgotten at a stop of the broker",
        "GET /v1/benchmarks lists them";
    /// Two at a time would measure each other.
    BENCHMARK_RUNS = "RMQ-7010" 409 "a benchmark runs",
        "two at a time would measure each other",
        "wait for it to finish, or stop it";
    /// The broker has no credentials of its own to give to a load generator.
    BENCHMARK_SECURED = "RMQ-7011" 409 "a secured broker cannot measure itself",
        "the load generator is a Kafka client and needs credentials of its own",
        "run `rapidmq bench scale --report report.html` with --authority, --as and --password-file";
    /// The name of a mirror is not known.
    NO_SUCH_MIRROR = "RMQ-7020" 404 "there is no such mirror",
        "it was never created, or it was deleted",
        "`rapidmq mirror list` shows the mirrors";
    /// The name of a mirror is taken.
    MIRROR_EXISTS = "RMQ-7021" 409 "the mirror exists",
        "names are unique",
        "choose another name, or delete the mirror first; its topics stay";
    /// The other cluster failed.
    MIRROR_SOURCE = "RMQ-7022" 424 "the source of the mirror cannot be read",
        "the broker could not reach the source, or the source refused or lacks what the mirror needs",
        "check --from, --topics and the --from-* credentials; docs/migration.md lists the rights at the source";
    /// A promotion would lose data.
    MIRROR_NOT_READY = "RMQ-7023" 409 "the mirror is not ready for the switch",
        "records or positions could be lost",
        "`rapidmq mirror status NAME` shows what is left; use --force only if the source is gone for good";
    /// A mirror needs a decision.
    MIRROR_STOPPED = "RMQ-7024" 409 "the mirror cannot continue",
        "the logs here do not continue those of the source",
        "the detail names the remedy; docs/migration.md explains each case";
    /// The definition of a mirror cannot work.
    MIRROR_INVALID = "RMQ-7025" 400 "the definition of the mirror is not valid",
        "a mirror needs a valid name, the address of another cluster, and patterns that match its topics",
        "correct the value that the detail names; `rapidmq mirror create --help` explains each flag";
    /// The broker does not hold the cut of this backup any more.
    NO_SUCH_BACKUP = "RMQ-7030" 404 "no such backup is running",
        "it has ended, it read nothing for two minutes, newer backups displaced it, or the broker restarted",
        "start the backup again; it reuses the segments that it has saved";
    /// One broker cannot save a cluster.
    BACKUP_OF_CLUSTER = "RMQ-7031" 409 "a cluster cannot be backed up",
        "a backup is a consistent cut of one broker, and would miss the partitions of the others",
        "mirror the cluster to a single broker (`rapidmq mirror create`), and back that broker up";
    /// The first invitation could not open the peer listener.
    NO_PEER_LISTENER = "RMQ-7040" 409 "the broker cannot listen for other brokers",
        "the first invitation opens the peer port and writes the cluster's key into the data directory",
        "free the port, or start the broker with another --peer-listen HOST:PORT; if the message names a file, check the disk";
    /// The feature level is not raised.
    LEVEL_REFUSED = "RMQ-7060" 409 "the feature level cannot be set",
        "every registered broker must support a level, and a level never falls",
        "`rapidmq cluster upgrade` shows each broker's release; upgrade or decommission those that lack the level";
    /// A fault needs an armed game day.
    NOT_ARMED = "RMQ-7080" 409 "the game day is not armed",
        "faults are off until somebody arms them, and the arming expires",
        "run `rapidmq cluster game-day arm`, or arm it in the console";
    /// One fault runs at a time.
    FAULT_RUNS = "RMQ-7081" 409 "another fault runs",
        "the cluster tolerates one failure, so the next fault waits for the recovery from the last",
        "wait until `rapidmq cluster game-day list` shows the end of its recovery";
    /// The cluster would not tolerate the fault.
    FAULT_UNSAFE = "RMQ-7082" 409 "the cluster would not tolerate the fault",
        "a game day must leave every partition with enough in-sync replicas, and the quorum with a majority",
        "use three or more brokers, and wait until `rapidmq cluster status` shows no problems; `rapidmq cluster may-stop ID` names the partitions";
    /// The target would not recover from the fault by itself.
    FAULT_UNFIT = "RMQ-7083" 409 "the broker would not recover from this fault",
        "every fault must end by itself",
        "choose a shorter fault or another one; the detail names the obstacle";
    /// The gateway of another broker did not answer.
    PEER_SILENT = "RMQ-7084" 503 "another broker does not answer",
        "it is down, cut off or overloaded, or it runs without an HTTP port",
        "look at `rapidmq cluster status`, and try again";
    /// The state of a partition's queues is not in memory yet.
    QUEUE_LOADING = "RMQ-8001" 503 "the queues are being loaded",
        "the partition got its first queue or a new leader a moment ago",
        "try again in a moment";
    /// The group has no queue there.
    UNKNOWN_QUEUE = "RMQ-8002" 404 "there is no such queue",
        "no worker of this group has asked for records of the topic, or the queue was deleted",
        "`rapidmq queue list` shows the queues";
    /// A receipt is out of date.
    NOT_HELD = "RMQ-8003" 409 "the worker does not hold the record",
        "its lock has ended, the partition has a new leader, or the record was settled before",
        "take records again; ask for a longer lock, or renew it, if the work takes long";
    /// A queue command contradicts itself or a config.
    QUEUE_REFUSED = "RMQ-8004" 400 "the queue does not take this",
        "the request contradicts itself, or a config of the group",
        "correct what the detail names";
    /// The outcome of a change of a queue is unknown.
    QUEUE_UNCONFIRMED = "RMQ-8005" 503 "the change of the queue was not confirmed",
        "its state could not be stored on enough replicas; the change may still take effect",
        "look at `rapidmq cluster status`; records that were not settled are delivered again";
    /// Kafka clients are members of the share group.
    QUEUE_HAS_MEMBERS = "RMQ-8006" 409 "the queue has members",
        "they may be working on records that the change would deliver again or skip",
        "stop the workers of the group first; one that was killed counts until its session ends";
    /// A command about dead letters names an ordinary topic.
    NO_DEAD_LETTERS = "RMQ-8007" 404 "this is not a dead-letter topic",
        "its config errors.deadletterqueue.group.enable is not true",
        "`rapidmq dlq list` names the dead-letter topics and their queues";
    /// Nothing waits at the offset of a cancellation.
    NOT_WAITING = "RMQ-8101" 404 "nothing waits there",
        "the offset holds no delayed record, or its schedule was replaced or ended",
        "`rapidmq delay list` shows what waits";
    /// A cancellation came after the due time.
    TOO_LATE = "RMQ-8102" 409 "it is too late to cancel",
        "the record was due, and its copy is in the topic unless it was cancelled before",
        "send a record that undoes its effect";
    /// The leader can neither read nor write.
    DELAYS_STALLED = "RMQ-8103" 503 "the delayed records stand still",
        "the partition's log cannot be read or written now; nothing is lost, and publishing goes on afterwards",
        "look at `rapidmq cluster status` and at the free disk space, and try again";
    /// A deletion would take records that wait.
    STILL_WAITING = "RMQ-8104" 409 "records still wait there",
        "a delayed record or a schedule lives in the part of the log that would be deleted",
        "delete only below the offset in the detail, or cancel what `rapidmq delay list` shows";
    /// The condition of an append does not hold.
    CONDITION_FAILED = "RMQ-8201" 412 "the partition does not end at the expected offset",
        "somebody else has written to it; nothing of this request was stored",
        "read up to the offset that the detail names, and send the request again with that offset";
    /// A core cannot check a schema id yet.
    SCHEMA_PENDING = "RMQ-8202" 503 "the schema of a record is not known yet",
        "the broker has just started, or the id may have been registered a moment ago",
        "try again in a second";
    /// The registry has no such subject, version or id.
    UNKNOWN_SCHEMA = "RMQ-8203" 404 "the registry has no such entry",
        "it was never registered, or its state of deletion is another one",
        "`rapidmq schema list --deleted` shows the subjects";
    /// A schema breaks the compatibility level.
    INCOMPATIBLE_SCHEMA = "RMQ-8204" 409 "the schema is incompatible",
        "the subject's compatibility level does not allow this change",
        "change the schema at the path that the detail names, or the level with `rapidmq schema config`";
    /// The registry refuses a schema or a setting.
    SCHEMA_REFUSED = "RMQ-8205" 422 "the registry does not take this",
        "the schema or the setting is invalid, or a mode, a reference or a bound forbids the change",
        "correct what the detail names";
    /// The key has no value.
    UNKNOWN_KEY = "RMQ-8401" 404 "the key has no value",
        "it was never written, it was deleted, retention has taken it, or its producer chose another partition",
        "`rapidmq kv watch TOPIC --snapshot` lists the keys with their partitions";
    /// The condition on a key does not hold.
    KEY_CHANGED = "RMQ-8402" 412 "the key does not have the expected version",
        "somebody else has written it; nothing of this request was stored",
        "read the key again, and decide anew with the offset that the read gives";
    /// The topic has no key index.
    NO_KEY_INDEX = "RMQ-8403" 409 "the topic has no key index",
        "reads by key and conditions on a key need one",
        "rapidmq topic alter TOPIC --set rapidmq.keys.index=true";
    /// The key index is not ready.
    KEYS_LOADING = "RMQ-8404" 503 "the key index is not ready",
        "a new leader reads its log first, and so does one whose index is behind; nothing of this request was stored",
        "try again in a second";
    /// A request needs a log or partitions, and names a view.
    VIEW = "RMQ-8451" 409 "the topic is a view",
        "a view has no log of its own; it only shows records of its source",
        "send the request to the source, which `rapidmq topic describe NAME` names";
    /// A reader with `slow=disconnect` has fallen behind.
    TOO_SLOW = "RMQ-8551" 409 "the reader is too far behind",
        "it asked with slow=disconnect to be ended then",
        "read on from its cursor with slow=wait, or begin at the end; a larger `behind` allows more";
}

/// One occurrence of a problem.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// Its kind.
    pub kind: &'static Kind,
    /// The details.
    pub detail: String,
}

impl Problem {
    /// A problem of this kind.
    #[must_use]
    pub fn new(kind: &'static Kind, detail: impl Into<String>) -> Self {
        let detail = detail.into();
        Self { kind, detail }
    }
}

/// The row with that code.
#[must_use]
pub fn find(code: &str) -> Option<&'static Kind> {
    KINDS.iter().find(|kind| kind.code == code).copied()
}
