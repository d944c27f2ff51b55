//! A share group from the log.
//!
//! Owns: the records of a group that were read so far.
//! Never: trusts that all batches were written: an earlier one may have failed.
//! Invariants: the last record of a key wins; members get a whole session, and their assignment with the next heartbeat; a record
//! that belongs to nothing gets its tombstone with the next batch.
//! Source: KIP-932 (records), docs/format.md#committed-offsets.

use std::collections::BTreeMap;

use model::ids::{Generation, TopicId};
use model::time::Now;

use super::growth::Known;
use super::records::{self, Entry};
use super::{Profile, Share, Worker};
use crate::coordinator::Topics;
use crate::coordinator::wire::RecordError;
use crate::group::effects::Effects;
use crate::group::readers::records::Part;
use crate::group::state::{Group, Phase};

/// The replayed state of one group.
#[derive(Debug, Default)]
pub(in crate::group) struct Loaded {
    /// With the fingerprint of the topics.
    epoch: Option<(Generation, u64)>,
    members: BTreeMap<String, Profile>,
    known: Option<BTreeMap<TopicId, Known>>,
}

impl Loaded {
    /// Takes a record.
    ///
    /// # Errors
    /// Unknown version or malformed bytes; nothing changed.
    pub(in crate::group) fn replay(
        &mut self,
        entry: Entry,
        value: Option<&[u8]>,
    ) -> Result<(), RecordError> {
        match (entry, value) {
            (Entry::Epoch, value) => self.epoch = value.map(records::epoch).transpose()?,
            (Entry::Topics, value) => self.known = value.map(records::topics).transpose()?,
            (Entry::Member(id), Some(value)) => {
                _ = self.members.insert(id, records::member(value)?)
            }
            (Entry::Member(id), None) => _ = self.members.remove(&id),
        }
        Ok(())
    }

    /// Whether the log has no live record of the group.
    pub(in crate::group) fn is_nothing(&self) -> bool {
        self.epoch.is_none() && self.known.is_none() && self.members.is_empty()
    }

    /// Makes the group a share group, unless it has gone on with another protocol.
    pub(in crate::group) fn restore(
        self,
        group: &mut Group,
        effects: &mut Effects,
        (now, topics): (Now, &dyn Topics),
    ) {
        debug_assert!(!self.is_nothing(), "a deleted group is not restored");
        group.has_records = true;
        let is_free = group.phase == Phase::Empty && group.protocol_type.is_empty();
        let Some((epoch, fingerprint)) = self.epoch.filter(|_| is_free) else {
            let strays = self.members.into_keys().map(Entry::Member);
            let strays = strays.chain(Entry::OF_GROUP);
            return group.readers.remember(strays.map(Part::Share));
        };
        let mut share = Share::new(&group.name);
        (share.epoch, share.fingerprint) = (share.epoch.max(epoch), fingerprint);
        share.known = self.known.unwrap_or_default();
        share.known_bytes = share.known.values().map(Known::weight).sum();
        for (id, profile) in self.members {
            let worker = Worker {
                profile,
                ..Worker::default()
            };
            share.insert(&id, worker);
            share.refresh(effects, now, &id, topics);
        }
        share.changed.clear();
        debug_assert!(
            share.seen.is_none(),
            "the first heartbeat looks at the topics"
        );
        group.become_share(effects, now, share);
    }
}
