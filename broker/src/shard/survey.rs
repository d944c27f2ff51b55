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
use model::time::{Instant, Now};
use storage::LogId;

use super::{Due, Shard};

impl Shard {
    pub(super) fn handle_survey_command(
        &mut self,
        now: Now,
        origin: Origin,
        command: SurveyCommand,
    ) {
        let reply = match command {
            SurveyCommand::Partitions {
                after, rows_max, ..
            } => {
                let rows = self.directory.after(after, rows_max.min(SURVEY_ROWS_MAX));
                let rows = rows.filter_map(|(partition, log)| self.row(partition, log));
                SurveyReply::Partitions(rows.collect())
            }
            SurveyCommand::Replicas { after, .. } => {
                let page = self.replicas_after(after, SURVEY_ROWS_MAX).into_iter();
                SurveyReply::Partitions(page.filter_map(|(tp, log)| self.row(tp, log)).collect())
            }
            SurveyCommand::Remote { broker, survey } => {
                return self.relay_survey(now, origin, broker, *survey);
            }
            SurveyCommand::Bytes { places, .. } => {
                let places = places.into_iter().take(SURVEY_ROWS_MAX);
                let bytes = places.map(|(partition, offset)| {
                    let log = self.directory.log_of(partition)?;
                    self.store.bytes_from(log, offset)
                });
                SurveyReply::Bytes(bytes.collect())
            }
            SurveyCommand::Behind { after, .. } => self.survey_behind(now, after),
            SurveyCommand::Call(request) => return self.take_call(origin, request),
            SurveyCommand::Listen => return self.listen(origin),
            SurveyCommand::Respond(call, response) => {
                self.end_call(call, Some(response));
                SurveyReply::Responded
            }
            SurveyCommand::AdoptSchemas { table, read_at, .. } => {
                self.schemas.adopt(table, read_at);
                SurveyReply::Responded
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
            SurveyCommand::Hold {
                markers_until,
                compaction_until,
                ..
            } => {
                self.store.hold_compaction(compaction_until);
                self.holding.undrained_until = compaction_until;
                self.hold_markers(now, markers_until);
                // A coordinator that still loads may find a transaction that a crash left half marked.
                let is_loaded = self.transactions.check_all().is_ok();
                let is_settled = is_loaded && !self.transactions.guest().is_marking();
                SurveyReply::Held { is_settled }
            }
        };
        self.reply(origin, reply);
    }

    fn hold_markers(&mut self, now: Now, until: Option<Instant>) {
        if let Some(timer) = self.marker_hold.take() {
            let due = self.deadlines.cancel(timer);
            debug_assert_eq!(due, Due::MarkerHold, "the timer is the hold's");
        }
        let Some(until) = until else {
            return self.release_markers(now);
        };
        self.marker_hold = Some(self.deadlines.insert(until, Due::MarkerHold));
        self.transactions.guest_mut().hold_markers();
    }

    pub(super) fn release_markers(&mut self, now: Now) {
        self.marker_hold = None;
        self.transactions.guest_mut().release_markers(now);
    }

    fn row(&self, tp: TopicPartition, log: LogId) -> Option<PartitionRow> {
        debug_assert_eq!(
            self.replica_log(tp),
            Some(log),
            "a row describes its own partition"
        );
        let (log_start, high_watermark) = match self.visible(log) {
            Some(visible) => (visible.log_start, visible.high_watermark),
            None => (
                self.store.bounds(log)?.log_start,
                self.store.committed_upto(log)?,
            ),
        };
        let extent = self.store.extent(log)?;
        Some(PartitionRow {
            partition: tp,
            log_start,
            high_watermark,
            compacted_upto: self.store.compacted_upto(log),
            bytes: extent.bytes,
            newest: extent.newest,
            traffic: self
                .directory
                .get(log)
                .map(|led| led.traffic)
                .unwrap_or_default(),
        })
    }
}
