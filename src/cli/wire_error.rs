//! Kafka error codes as failures of the command line.
//!
//! Owns: names and remedies of the codes a verb can meet.
//! Never: used by the broker, which maps its own errors in `kafka`.
//! Invariants: an unknown code is shown with its number.
//! Source: docs/design/kafka.md#errors.

use super::failure::{Failure, Kind};

/// Fails if `code` is an error; `doing` says what was attempted.
///
/// # Errors
/// `code` is not zero.
pub(crate) fn check(code: i16, doing: &str) -> Result<(), Failure> {
    check_with(code, None, doing)
}

/// As [`check`], with the broker's own message if it sent one.
///
/// # Errors
/// `code` is not zero.
pub(crate) fn check_with(code: i16, message: Option<&str>, doing: &str) -> Result<(), Failure> {
    if code == 0 {
        return Ok(());
    }
    let (name, kind, fix) = describe(code);
    let mut failure = Failure::new(kind, format!("{doing} failed: {name} ({code})"));
    if let Some(message) = message {
        failure = failure.why(message);
    }
    if let Some(fix) = fix {
        failure = failure.fix(fix);
    }
    Err(failure)
}

/// Code, name, class, remedy (empty if there is none).
type Row = (i16, &'static str, Kind, &'static str);

const ASK_WHY: &str = "an admin sees the reason with `rapidmq audit query --result denied`, and gives rights with `rapidmq role grant`";

const ASK_STATUS: &str = "`rapidmq cluster status` shows which brokers are missing";

const ROWS: &[Row] = &[
    (
        1,
        "OFFSET_OUT_OF_RANGE",
        Kind::Failed,
        "use -o start or -o end",
    ),
    (2, "CORRUPT_MESSAGE", Kind::Failed, ""),
    (
        3,
        "UNKNOWN_TOPIC_OR_PARTITION",
        Kind::NotFound,
        "rapidmq topic list; or rapidmq topic create NAME",
    ),
    (
        5,
        "LEADER_NOT_AVAILABLE",
        Kind::Unavailable,
        "try again in a moment",
    ),
    (
        6,
        "NOT_LEADER_OR_FOLLOWER",
        Kind::Unavailable,
        "try again in a moment",
    ),
    (
        7,
        "REQUEST_TIMED_OUT",
        Kind::TimedOut,
        "try again; the change may have happened",
    ),
    (
        10,
        "MESSAGE_TOO_LARGE",
        Kind::Failed,
        "raise max.message.bytes: rapidmq topic alter",
    ),
    (
        14,
        "COORDINATOR_LOAD_IN_PROGRESS",
        Kind::Unavailable,
        "try again in a moment",
    ),
    (
        15,
        "COORDINATOR_NOT_AVAILABLE",
        Kind::Unavailable,
        "try again in a moment",
    ),
    (
        16,
        "NOT_COORDINATOR",
        Kind::Unavailable,
        "try again in a moment",
    ),
    (
        17,
        "INVALID_TOPIC_EXCEPTION",
        Kind::Usage,
        "1 to 249 of a-z A-Z 0-9 . _ -",
    ),
    (19, "NOT_ENOUGH_REPLICAS", Kind::Unavailable, ASK_STATUS),
    (
        20,
        "NOT_ENOUGH_REPLICAS_AFTER_APPEND",
        Kind::Unavailable,
        ASK_STATUS,
    ),
    (41, "NOT_CONTROLLER", Kind::Unavailable, ASK_STATUS),
    (74, "FENCED_LEADER_EPOCH", Kind::Unavailable, ASK_STATUS),
    (75, "UNKNOWN_LEADER_EPOCH", Kind::Unavailable, ASK_STATUS),
    (78, "OFFSET_NOT_AVAILABLE", Kind::Unavailable, ASK_STATUS),
    (25, "UNKNOWN_MEMBER_ID", Kind::Failed, ""),
    (29, "TOPIC_AUTHORIZATION_FAILED", Kind::Denied, ASK_WHY),
    (30, "GROUP_AUTHORIZATION_FAILED", Kind::Denied, ASK_WHY),
    (31, "CLUSTER_AUTHORIZATION_FAILED", Kind::Denied, ASK_WHY),
    (
        53,
        "TRANSACTIONAL_ID_AUTHORIZATION_FAILED",
        Kind::Denied,
        ASK_WHY,
    ),
    (
        54,
        "SECURITY_DISABLED",
        Kind::Failed,
        "start the broker with --login",
    ),
    (
        33,
        "UNSUPPORTED_SASL_MECHANISM",
        Kind::Denied,
        "the command line logs in with SCRAM-SHA-512: add it to login.mechanisms",
    ),
    (
        34,
        "ILLEGAL_SASL_STATE",
        Kind::Usage,
        "this broker requires no login: leave --as out",
    ),
    (35, "UNSUPPORTED_VERSION", Kind::Failed, ""),
    (
        36,
        "TOPIC_ALREADY_EXISTS",
        Kind::Failed,
        "rapidmq topic describe NAME",
    ),
    (37, "INVALID_PARTITIONS", Kind::Usage, ""),
    (
        38,
        "INVALID_REPLICATION_FACTOR",
        Kind::Usage,
        "use --replicas 1 on a single broker, and at most the number of live brokers in a cluster",
    ),
    (39, "INVALID_REPLICA_ASSIGNMENT", Kind::Usage, ""),
    (40, "INVALID_CONFIG", Kind::Usage, ""),
    (42, "INVALID_REQUEST", Kind::Usage, ""),
    (44, "POLICY_VIOLATION", Kind::Denied, ""),
    (
        47,
        "INVALID_PRODUCER_EPOCH",
        Kind::Failed,
        "a newer producer has taken over",
    ),
    (
        48,
        "INVALID_TXN_STATE",
        Kind::Failed,
        "rapidmq txn describe ID",
    ),
    (
        49,
        "INVALID_PRODUCER_ID_MAPPING",
        Kind::Failed,
        "rapidmq txn describe ID",
    ),
    (
        50,
        "INVALID_TRANSACTION_TIMEOUT",
        Kind::Usage,
        "at most transaction.max.timeout.ms",
    ),
    (
        51,
        "CONCURRENT_TRANSACTIONS",
        Kind::Unavailable,
        "try again in a moment",
    ),
    (
        56,
        "KAFKA_STORAGE_ERROR",
        Kind::Failed,
        "stop the broker, then rapidmq check DIR",
    ),
    (
        68,
        "NON_EMPTY_GROUP",
        Kind::Failed,
        "stop its members first",
    ),
    (
        69,
        "GROUP_ID_NOT_FOUND",
        Kind::NotFound,
        "rapidmq group list",
    ),
    (
        58,
        "SASL_AUTHENTICATION_FAILED",
        Kind::Denied,
        "check user and password; an administrator makes new ones: rapidmq user create NAME",
    ),
    (
        62,
        "DELEGATION_TOKEN_NOT_FOUND",
        Kind::NotFound,
        "rapidmq token list",
    ),
    (
        64,
        "DELEGATION_TOKEN_REQUEST_NOT_ALLOWED",
        Kind::Denied,
        "log in with a password: tokens need a broker with logins, and a token cannot manage tokens",
    ),
    (
        65,
        "DELEGATION_TOKEN_AUTHORIZATION_FAILED",
        Kind::Denied,
        "log in with the password of the token's user, or as an administrator",
    ),
    (
        87,
        "INVALID_RECORD",
        Kind::Failed,
        "`rapidmq topic describe TOPIC` shows the rules of the topic; a compacted one needs keys",
    ),
    (
        89,
        "THROTTLING_QUOTA_EXCEEDED",
        Kind::Unavailable,
        "try again later; rapidmq quota list shows the limit",
    ),
    (
        90,
        "PRODUCER_FENCED",
        Kind::Failed,
        "a newer producer has taken over",
    ),
    (
        91,
        "RESOURCE_NOT_FOUND",
        Kind::NotFound,
        "rapidmq user list",
    ),
    (93, "UNACCEPTABLE_CREDENTIAL", Kind::Usage, ""),
    (100, "UNKNOWN_TOPIC_ID", Kind::NotFound, ""),
    (
        105,
        "TRANSACTIONAL_ID_NOT_FOUND",
        Kind::NotFound,
        "rapidmq txn list",
    ),
    (
        120,
        "TRANSACTION_ABORTABLE",
        Kind::Failed,
        "abort it and start a new one",
    ),
];

fn describe(code: i16) -> (&'static str, Kind, Option<&'static str>) {
    match ROWS.iter().find(|row| row.0 == code) {
        Some((_, name, kind, "")) => (name, *kind, None),
        Some((_, name, kind, fix)) => (name, *kind, Some(fix)),
        None => ("error", Kind::Failed, None),
    }
}
