//! Paged listing of partitions for display and monitoring.
//!
//! Owns: the contents of a partition's row.
//! Never: walks more than a bounded piece at a time.
//! Invariants: rows are in the order of partitions.
//! Source: docs/design/gateway.md#meters.

use api::survey::PartitionRow;
use api::{Origin, SurveyCommand, SurveyReply};
use model::ids::TopicPartition;
use model::limits::guest::{SURVEY_COMMITS_MAX, SURVEY_ROWS_MAX};
use storage::LogId;

use super::Shard;

impl Shard {
    pub(super) fn handle_survey_command(&mut self, origin: Origin, command: SurveyCommand) {
        let reply = match command {
            SurveyCommand::Partitions {
                after, rows_max, ..
            } => {
                let rows = self.directory.after(after, rows_max.min(SURVEY_ROWS_MAX));
                let rows = rows.filter_map(|(partition, log)| self.row(partition, log));
                SurveyReply::Partitions(rows.collect())
            }
            SurveyCommand::Bytes { places, .. } => {
                let places = places.into_iter().take(SURVEY_ROWS_MAX);
                let bytes = places.map(|(partition, offset)| {
                    let log = self.directory.log_of(partition)?;
                    self.store.bytes_from(log, offset)
                });
                SurveyReply::Bytes(bytes.collect())
            }
            SurveyCommand::Space { .. } => SurveyReply::Space(self.store.space()),
            SurveyCommand::Groups {
                after, commits_max, ..
            } => {
                let served = self.groups.check_all();
                let groups = self.groups.guest();
                let commits_max = commits_max.min(SURVEY_COMMITS_MAX);
                SurveyReply::Groups(groups.survey(served, after.as_ref(), commits_max))
            }
        };
        self.reply(origin, reply);
    }

    fn row(&self, tp: TopicPartition, log: LogId) -> Option<PartitionRow> {
        let partition = self.directory.get(log)?;
        let visible = partition.visible(&self.store)?;
        let extent = self.store.extent(log)?;
        Some(PartitionRow {
            partition: tp,
            log_start: visible.log_start,
            high_watermark: visible.high_watermark,
            bytes: extent.bytes,
            newest: extent.newest,
            traffic: partition.traffic,
        })
    }
}
