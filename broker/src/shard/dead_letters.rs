//! The way of dead letters to their topic.
//!
//! Owns: their errand, the fix for each of its failures, and the creation of a dead-letter topic.
//! Never: tries again; the queue does.
//! Invariants: letters count as written only when all in-sync replicas have them.
//! Source: docs/design/queues.md#dead-letters.

use std::sync::Arc;

use api::error::AppendError;
use api::metadata::{DEDUP_WINDOW, NewTopic, TopicKey};
use api::partition::{Acks, Append, Scrutiny};
use api::{PartitionCommand, PartitionReply, Reply};
use bytes::BytesMut;
use model::batch::BatchInfo;
use model::limits::dedup::WINDOW_MS_MAX;
use model::limits::queue::ERRANDS_MAX;
use model::limits::{BATCH_BYTES_MAX, DECOMPRESSED_BYTES_MAX};
use model::time::Now;
use storage::LogId;

use super::Shard;
use super::errands::Purpose;
use super::proposals::Pending;
use crate::errand::Answer;
use crate::metadata::{MetadataCommand, plan_create_all};
use crate::queue::Target;

/// How long the target waits for its replicas, ms: less than an errand may take.
const TIMEOUT_MS: u32 = 4_000;
/// Room for the headers of a dead letter whose record has the largest size of its own topic.
const HEADERS_BYTES: u32 = 16 << 10;

/// A batch of dead letters: the log of its queue, the group, and its number.
pub(super) type Letters = (LogId, Arc<str>, u64);

impl Shard {
    pub(super) fn mail_dead_letters(
        &mut self,
        now: Now,
        letters: Letters,
        target: Target,
        batch: BytesMut,
    ) {
        let Ok(info) = BatchInfo::parse_header(&batch) else {
            model::invariant!("the builder makes whole batches");
        };
        let append = PartitionCommand::Append(Append {
            topic: TopicKey::Id(target.topic),
            partition: target.partition,
            acks: Acks::All,
            timeout_ms: TIMEOUT_MS,
            batch,
            info,
            inspect_bytes_max: DECOMPRESSED_BYTES_MAX,
            scrutiny: Scrutiny::Header,
            transaction: None,
        });
        self.ask(
            now,
            Purpose::DeadLetters(letters, target.topic),
            append.into(),
        );
    }

    pub(super) fn mailed(
        &mut self,
        now: Now,
        ((log, group, errand), topic): (Letters, model::ids::TopicId),
        answer: Answer,
    ) {
        debug_assert!(self.queues.core.errands > 0, "every errand is counted");
        if self.queues.core.errands == ERRANDS_MAX {
            self.stir_all_queues();
        }
        self.queues.core.errands -= 1;
        let name = self
            .image
            .topic(topic)
            .map_or_else(|| topic.to_string(), |topic| topic.name.clone());
        let outcome = match answer {
            Answer::Reply(Reply::Partition(PartitionReply::Appended(result))) => {
                result.map(drop).map_err(|error| {
                    format!("topic {name} refuses them: {error}; fix: {}", fix(&error))
                })
            }
            Answer::Reply(_) | Answer::Declined | Answer::Unknown => Err(format!(
                "the leader of {name} does not answer; fix: {}",
                fix(&AppendError::TimedOut)
            )),
        };
        self.with_board(now, log, |board, cx| {
            board.handle_mailed(cx, (&group, errand), outcome)
        });
        self.want_turn(log);
    }

    pub(super) fn create_dead_letter_topic(&mut self, now: Now, source: LogId, name: String) {
        debug_assert!(
            self.image.topic_by_name(&name).is_none(),
            "only a missing topic is created"
        );
        if self
            .proposals
            .waiting()
            .any(|one| matches!(one, Pending::DeadLetterTopic(other) if *other == name))
        {
            return;
        }
        let record_bytes = self
            .directory
            .get(source)
            .map_or(0, |led| led.rules.batch_bytes_max);
        let configs = [
            ("cleanup.policy", "delete".to_owned()),
            ("errors.deadletterqueue.group.enable", "true".to_owned()),
            (
                "max.message.bytes",
                BATCH_BYTES_MAX
                    .min(record_bytes + HEADERS_BYTES)
                    .to_string(),
            ),
            (DEDUP_WINDOW, WINDOW_MS_MAX.to_string()),
            ("rapidmq.durability", "disk".to_owned()),
            ("rapidmq.ttl.ms", "-1".to_owned()),
        ];
        let topic = NewTopic {
            name: name.clone(),
            partitions: None,
            replication_factor: None,
            assignment: Vec::new(),
            configs: configs
                .map(|(key, value)| (key.to_owned(), Some(value)))
                .into(),
        };
        let planned = plan_create_all(&self.image, &self.config.broker, &[topic], &mut self.prng);
        if let Ok(specs) = planned.into_iter().collect() {
            self.propose(
                now,
                MetadataCommand::CreateTopics(specs),
                Pending::DeadLetterTopic(name),
            );
        }
    }
}

const fn fix(error: &AppendError) -> &'static str {
    match error {
        AppendError::TooLarge { .. } | AppendError::LargerThanSegment { .. } => {
            "raise its max.message.bytes and segment.bytes"
        }
        AppendError::DiskFull => "free disk space",
        AppendError::Partition(_)
        | AppendError::NotEnoughReplicas
        | AppendError::NotEnoughReplicasAfterAppend
        | AppendError::TimedOut => "start the missing brokers; `rapidmq cluster status` names them",
        _ => {
            "change that rule of the topic, or name another one in errors.deadletterqueue.topic.name"
        }
    }
}
