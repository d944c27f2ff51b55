//! Memory limits for members.
//!
//! Owns: size estimates of member data, and admission by size.
//! Never: refuses a member for partitions, which it did not choose, or for data that was already
//! accepted.
//! Invariants: every field whose size a client controls is counted.
//! Source: docs/design/kafka.md#newer-protocols.

use std::collections::BTreeSet;

use api::error::GroupError;
use api::group::consumer::{Beat, Wish};

use super::{ClassicReader, PARTITION_BYTES, READER_BYTES, Reader};
use crate::group::effects::Effects;
use crate::group::state::{Group, Phase, protocol_bytes};

/// Bytes of a name in a set, besides its text.
const NAME_BYTES: usize = 64;
/// Copies of a member id: among the members, and in the keys of its timers and of its records.
const ID_COPIES: usize = 4;

fn names(topics: &BTreeSet<String>) -> usize {
    topics.iter().map(|name| NAME_BYTES + name.len()).sum()
}

fn optional(text: Option<&String>) -> usize {
    text.map_or(0, String::len)
}

impl ClassicReader {
    fn bytes(&self) -> usize {
        protocol_bytes(&self.protocols)
    }
}

impl Reader {
    /// Bytes of the member's client-supplied data.
    pub(super) fn said(&self, id: &str) -> usize {
        debug_assert!(
            self.subscription.bytes >= NAME_BYTES * self.topics.len(),
            "every subscribed name is counted"
        );
        let texts = [&self.instance, &self.rack, &self.pattern];
        let texts: usize = texts.into_iter().map(|text| optional(text.as_ref())).sum();
        let classic = self.classic.as_ref().map_or(0, ClassicReader::bytes);
        ID_COPIES * id.len() + texts + self.subscription.bytes + classic
    }

    /// Bytes of everything else.
    pub(super) fn carried(&self) -> usize {
        let held = self.standing.assigned.len() + self.standing.revoking.len() + self.target.len();
        READER_BYTES + self.client_id.len() + self.client_host.len() + PARTITION_BYTES * held
    }
}

/// Bytes of the data in a heartbeat or translated join.
fn asked(beat: &Beat, classic: Option<&ClassicReader>) -> usize {
    let texts = [&beat.instance, &beat.rack, &beat.pattern];
    let texts: usize = texts.into_iter().map(|text| optional(text.as_ref())).sum();
    let topics = beat.topics.as_ref().map_or(0, names);
    ID_COPIES * beat.member.len() + texts + topics + classic.map_or(0, ClassicReader::bytes)
}

impl Group {
    /// Checks that the member's data fits. Data that does not grow always fits.
    ///
    /// # Errors
    /// The group, or the shard, is full.
    pub(super) fn check_room(
        &self,
        effects: &Effects,
        beat: &Beat,
        classic: Option<&ClassicReader>,
    ) -> Result<(), GroupError> {
        debug_assert!(
            matches!(beat.wish, Wish::Join | Wish::Stay(_)),
            "leaving needs no room"
        );
        let config = &effects.config;
        let own = self.brought(beat);
        if own.is_none() && beat.wish == Wish::Join && self.member_count() >= config.members_max {
            return Err(GroupError::Full);
        }
        let own = own.unwrap_or(0);
        let bytes = asked(beat, classic);
        let others = match self.phase {
            Phase::Consumer => self.readers.said,
            _ => self.metadata_bytes_without(None),
        };
        debug_assert!(own <= others, "a member's data is part of the group's");
        let is_full = bytes > config.protocol_bytes_max
            || others.saturating_sub(own) + bytes > config.group_bytes_max
            || effects.held.saturating_sub(own) + bytes > config.held_bytes_max;
        match bytes > own && is_full {
            true => Err(GroupError::Full),
            false => Ok(()),
        }
    }

    /// The bytes of the member that this one is or replaces; `None` for a new member.
    fn brought(&self, beat: &Beat) -> Option<usize> {
        let (statics, is_managed) = match self.phase {
            Phase::Consumer => (&self.readers.statics, true),
            _ => (&self.statics, false),
        };
        let holder = beat.instance.as_ref().and_then(|one| statics.get(one));
        let id = holder.unwrap_or(&beat.member);
        if is_managed {
            return self.readers.members.get(id).map(|reader| reader.said);
        }
        let member = self.members.get(id);
        member.map(|member| protocol_bytes(&member.protocols))
    }
}
