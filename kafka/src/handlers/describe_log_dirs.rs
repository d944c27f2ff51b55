//! `DescribeLogDirs` (35): partition sizes and disk space.
//!
//! Owns: the walk over all shards, a bounded piece at a time.
//! Never: looks at files: shards know how long they are.
//! Invariants: there is one directory; topics are in the order of their names.
//! Source: docs/design/kafka.md#administration; KIP-113, KIP-827 (4), KIP-1066 (5).

use std::collections::{BTreeMap, BTreeSet};

use api::access::Operation;
use api::metadata::{MetadataView, TopicFilter};
use api::survey::PartitionRow;
use api::{Reply, SessionError, SurveyCommand, SurveyReply, TopicReply};
use model::ids::{ShardId, TopicId};

use super::{described, values};
use crate::codec::message::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use crate::codec::message::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use crate::codec::{StrBytes, build};
use crate::frame::Request;
use crate::gather::{Call, Gather, Response, Step, Work};

/// The size of a device that has not been measured yet.
const UNKNOWN: i64 = -1;

type Wanted = BTreeMap<String, BTreeSet<i32>>;

/// The results so far.
struct Walk {
    /// `None` for every partition.
    wanted: Option<Wanted>,
    names: BTreeMap<TopicId, String>,
    found: BTreeMap<String, Vec<DescribeLogDirsPartition>>,
    space: Option<(u64, u64)>,
    shard: u16,
    asked: u32,
}

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    if let Some(denial) = call.denial(Operation::Describe) {
        let response = build!(DescribeLogDirsResponse {
            error_code: denial.code.to_wire(),
        });
        return call.respond(&response).map(Step::Done);
    }
    let body: DescribeLogDirsRequest = call.decode(request)?;
    let wanted = body.topics.map(|topics| {
        let mut wanted = Wanted::new();
        for topic in topics {
            let partitions = wanted.entry(topic.topic.as_str().to_owned()).or_default();
            partitions.extend(topic.partitions);
        }
        wanted
    });
    call.send(0, described::command(TopicFilter::All));
    Ok(Step::Wait(Work::Other(Box::new(Walk {
        wanted,
        names: BTreeMap::new(),
        found: BTreeMap::new(),
        space: None,
        shard: 0,
        asked: 0,
    }))))
}

impl Gather for Walk {
    fn handle_reply(
        &mut self,
        call: &mut Call<'_>,
        _index: u32,
        reply: Reply,
    ) -> Result<Option<Response>, SessionError> {
        let next = match reply {
            Reply::Topic(TopicReply::Described(view)) => {
                self.names = names(view);
                let shard = ShardId::new(0);
                SurveyCommand::Space { shard }
            }
            Reply::Survey(SurveyReply::Space(space)) => {
                self.space = space;
                self.after(None)
            }
            Reply::Survey(SurveyReply::Partitions(rows)) => {
                let last = rows.last().map(|row| row.partition);
                rows.iter().for_each(|row| self.note(row));
                if last.is_none() {
                    self.shard += 1;
                }
                if self.shard == call.context.shards {
                    return self.respond(call).map(Some);
                }
                self.after(last)
            }
            _ => return Err(call.unexpected()),
        };
        self.asked += 1;
        call.send(self.asked, next);
        Ok(None)
    }
}

fn names(view: MetadataView) -> BTreeMap<TopicId, String> {
    let topics = view.topics.into_iter().filter_map(|(_, found)| found.ok());
    topics.map(|topic| (topic.id, topic.name)).collect()
}

impl Walk {
    fn after(&self, after: Option<model::ids::TopicPartition>) -> SurveyCommand {
        SurveyCommand::Replicas {
            shard: ShardId::new(self.shard),
            after,
        }
    }

    fn note(&mut self, row: &PartitionRow) {
        // A topic that was deleted meanwhile has no name any more.
        let Some(name) = self.names.get(&row.partition.topic) else {
            return;
        };
        let partition_index = values::wire_partition(row.partition.partition);
        let is_wanted = self.wanted.as_ref().is_none_or(|wanted| {
            let partitions = wanted.get(name);
            partitions.is_some_and(|partitions| partitions.contains(&partition_index))
        });
        if is_wanted {
            let all = self.found.entry(name.clone()).or_default();
            all.push(build!(DescribeLogDirsPartition {
                partition_index,
                partition_size: wire(row.bytes),
            }));
        }
    }

    fn respond(&mut self, call: &mut Call<'_>) -> Result<Response, SessionError> {
        let found = std::mem::take(&mut self.found);
        let topics = found.into_iter().map(|(name, mut partitions)| {
            partitions.sort_by_key(|one| one.partition_index);
            build!(DescribeLogDirsTopic {
                name: StrBytes::from(name),
                partitions,
            })
        });
        let (free, total) = self.space.map_or((UNKNOWN, UNKNOWN), |(free, total)| {
            (wire(free), wire(total))
        });
        let result = build!(DescribeLogDirsResult {
            log_dir: StrBytes::from(call.config.log_dir.clone()),
            topics: topics.collect(),
            total_bytes: total,
            usable_bytes: free,
        });
        let results = vec![result];
        call.respond(&build!(DescribeLogDirsResponse { results }))
    }
}

fn wire(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}
