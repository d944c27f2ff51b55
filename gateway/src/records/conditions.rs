//! The condition of a write, as HTTP states it.
//!
//! Owns: the meaning of `If-Match`, `If-None-Match` and `if_key`.
//! Never: ignores a condition that it does not understand.
//! Invariants: a write with a condition is one batch for one partition.
//! Source: RFC 9110 section 13.1; docs/design/keys.md#conditions.

use api::Problem;
use api::keys::{Expects, Version};
use api::metadata::TopicView;
use api::problem::BAD_PARAMETER;
use bytes::Bytes;
use model::offset::Offset;
use model::partitioner::partition_for;

use super::Ready;
use crate::ask::Ask;
use crate::list::number;

/// The condition on these records. It is about `key`, or without one about the end of the partition.
///
/// # Errors
/// The headers are malformed, or no single partition can judge the condition.
pub(crate) fn expects(
    ask: &Ask,
    (topic, records): (&TopicView, &[Ready]),
    key: Option<Bytes>,
) -> Result<Option<Expects>, Problem> {
    let bad = |detail: &str| Err(Problem::new(BAD_PARAMETER, detail));
    let Some(version) = version(ask.if_match.as_deref(), ask.if_none_match.as_deref())? else {
        return match ask.query.get("if_key") {
            Some(_) => bad("if_key needs the header If-Match or If-None-Match"),
            None => Ok(None),
        };
    };
    let mut partitions = records.iter().map(|one| one.partition);
    let first = partitions.next();
    let Some(partition) = first.filter(|first| partitions.all(|other| other == *first)) else {
        return bad("a condition needs one body whose records all go to one partition");
    };
    let Some(key) = key else {
        return match version {
            Version::At(end) => Ok(Some(Expects::End(end))),
            Version::None | Version::Any => bad("`*` is about a key; name it with if_key"),
        };
    };
    // An election could take the record back, and another writer with the same version would succeed too.
    if ask.query.get("acks").is_some_and(|acks| acks != "all") {
        return bad("a condition on a key needs acks=all");
    }
    // Another partition would not have the key, and would let every writer through that expects none.
    let home = partition_for(Some(&key), topic.partitions.len(), 0);
    let is_named = number(&ask.query, "partition")? == Some(partition.get() as usize);
    if home != partition.get() && !is_named {
        return bad(&format!(
            "the key of the condition lives in partition {home}, and the records go to {partition}; \
             add partition={home}, or use a topic with one partition"
        ));
    }
    Ok(Some(Expects::Key { key, version }))
}

/// What the headers `If-Match` and `If-None-Match` expect.
pub(super) fn version(
    if_match: Option<&str>,
    if_none_match: Option<&str>,
) -> Result<Option<Version>, Problem> {
    let version = match (if_match, if_none_match) {
        (None, None) => return Ok(None),
        (Some("*"), None) => Some(Version::Any),
        (Some(tag), None) => offset_of(tag).map(Version::At),
        (None, Some("*")) => Some(Version::None),
        (_, Some(_)) => None,
    };
    let detail = r#"a write takes one of If-Match: "OFFSET", If-Match: * and If-None-Match: *"#;
    version
        .map(Some)
        .ok_or_else(|| Problem::new(BAD_PARAMETER, detail))
}

/// The offset in an entity tag. People leave the quotes out.
pub(crate) fn offset_of(tag: &str) -> Option<Offset> {
    let offset = Offset::new(tag.trim().trim_matches('"').parse().ok()?);
    (offset <= Offset::MAX).then_some(offset)
}
