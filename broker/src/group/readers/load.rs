//! Members from the log.
//!
//! Owns: the replayed state of a group.
//! Never: restores records that belong to no member.
//! Invariants: the last record of a key wins; restored members keep epoch and partitions and get a whole session.
//! Source: KIP-848 (persistence).

use std::collections::{BTreeMap, BTreeSet};

use model::ids::{Generation, TopicPartition};
use model::time::{Now, Timestamp};

use super::reconcile::{Progress, Standing, leave_one_holder};
use super::records::{self, Part};
use super::{Reader, Readers};
use crate::coordinator::wire::RecordError;
use crate::group::effects::Effects;
use crate::group::state::{Group, Phase};
use crate::group::subscription::CONSUMER_PROTOCOL_TYPE;

/// The replayed state of one group.
#[derive(Debug, Default)]
pub(in crate::group) struct Loaded {
    epoch: Option<(Generation, u64)>,
    target_epoch: Option<Generation>,
    members: BTreeMap<String, Reader>,
    targets: BTreeMap<String, BTreeSet<TopicPartition>>,
    standings: BTreeMap<String, Standing>,
    /// The time of its last record.
    changed: Timestamp,
    /// Obsolete records that are still in the log.
    dropped: BTreeSet<Part>,
}

impl Loaded {
    /// Takes a record.
    ///
    /// # Errors
    /// Unknown version or malformed bytes; nothing changed.
    pub(in crate::group) fn replay(
        &mut self,
        part: Part,
        value: Option<&[u8]>,
        timestamp: Timestamp,
    ) -> Result<(), RecordError> {
        debug_assert!(
            !matches!(part, Part::Streams(_) | Part::Share(_)),
            "streams and share groups have their own replay"
        );
        self.changed = self.changed.max(timestamp);
        match &part {
            Part::Classic | Part::Streams(_) | Part::Share(_) => {}
            Part::Epoch => self.epoch = value.map(records::epoch).transpose()?,
            Part::TargetEpoch => {
                let epoch = value.map(records::epoch).transpose()?;
                self.target_epoch = epoch.map(|(epoch, _)| epoch);
            }
            Part::Member(id) => put(&mut self.members, id, value.map(records::member))?,
            Part::Target(id) => put(&mut self.targets, id, value.map(records::target))?,
            Part::Standing(id) => put(&mut self.standings, id, value.map(records::standing))?,
        }
        self.dropped.remove(&part);
        Ok(())
    }

    /// Whether the log has no live record of it.
    pub(in crate::group) fn is_nothing(&self) -> bool {
        self.parts().next().is_none() && self.dropped.is_empty()
    }

    /// Drops records left without tombstones when the group switched to the classic protocol.
    pub(in crate::group) fn drop_members(&mut self) {
        let mut dropped = std::mem::take(&mut self.dropped);
        dropped.extend(self.parts());
        *self = Self {
            dropped,
            ..Self::default()
        };
    }

    /// Drops an obsolete classic group record that has no tombstone.
    pub(in crate::group) fn drop_classic(&mut self) {
        debug_assert!(
            self.epoch.is_some(),
            "only an epoch supersedes the classic record"
        );
        self.dropped.insert(Part::Classic);
    }

    fn parts(&self) -> impl Iterator<Item = Part> {
        let epochs = [
            self.epoch.map(|_| Part::Epoch),
            self.target_epoch.map(|_| Part::TargetEpoch),
        ];
        let members = self.members.keys().cloned().map(Part::Member);
        let targets = self.targets.keys().cloned().map(Part::Target);
        let standings = self.standings.keys().cloned().map(Part::Standing);
        let of_members = members.chain(targets).chain(standings);
        epochs.into_iter().flatten().chain(of_members)
    }

    /// Restores a group's members. The next batch rewrites or deletes inconsistent records.
    pub(in crate::group) fn restore(mut self, group: &mut Group, effects: &mut Effects, now: Now) {
        debug_assert!(!self.is_nothing(), "a deleted group is not restored");
        debug_assert!(
            group.readers.unwritten.is_empty(),
            "no queued record is overwritten"
        );
        group.has_records = true;
        let Some((epoch, topics_hash)) = self.epoch else {
            self.drop_members();
            group.readers.unwritten = self.dropped;
            return;
        };
        debug_assert!(
            group.members.is_empty(),
            "the replay keeps the members of one protocol"
        );
        group.since = self.changed;
        group.phase = Phase::Consumer;
        CONSUMER_PROTOCOL_TYPE.clone_into(&mut group.protocol_type);
        group.readers = Readers {
            epoch,
            target_epoch: self.target_epoch.unwrap_or_default().min(epoch),
            topics_hash,
            unwritten: self.dropped,
            ..Readers::default()
        };
        leave_one_holder(self.standings.values_mut().collect());
        for (id, mut reader) in self.members {
            reader.target = self.targets.remove(&id).unwrap_or_default();
            reader.standing = self.standings.remove(&id).unwrap_or_default();
            let is_revoking = reader.standing.progress == Progress::Revoking;
            group.readers.insert(&id, reader);
            group.refresh_reader(effects, now.instant, &id);
            if is_revoking {
                group.limit_reader(effects, now.instant, &id);
            }
        }
        // These records belong to members that are not in the log.
        let targets = self.targets.into_keys().map(Part::Target);
        let standings = self.standings.into_keys().map(Part::Standing);
        group.readers.unwritten.extend(targets.chain(standings));
    }
}

fn put<T>(
    map: &mut BTreeMap<String, T>,
    id: &str,
    value: Option<Result<T, RecordError>>,
) -> Result<(), RecordError> {
    match value {
        Some(value) => map.insert(id.to_owned(), value?),
        None => map.remove(id),
    };
    Ok(())
}
