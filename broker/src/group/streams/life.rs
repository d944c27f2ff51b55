//! How a group becomes a streams group, loses members, and ceases to be one.
//!
//! Owns: routing a heartbeat to its group; timeouts; offline migration from and to the classic
//! protocol.
//! Never: changes the protocol of a group that has members.
//! Invariants: `Group::streams` is set exactly in `Phase::Streams`; committed offsets survive a migration.
//! Source: KIP-1071 (offline migration).

use api::GroupReply;
use api::error::GroupError;
use api::group::consumer::Wish;
use api::group::streams::{StreamsBeat, StreamsBeaten, StreamsRefused};
use model::time::{Instant, Now};

use super::beat::Turn;
use super::records::Piece;
use super::{PROTOCOL_TYPE, Streams, texts, topology};
use crate::coordinator::{Place, Topics};
use crate::group::Groups;
use crate::group::config::TEXT_BYTES_MAX;
use crate::group::effects::{Effects, TimerKey};
use crate::group::join::clip;
use crate::group::readers::records::Part;
use crate::group::state::{Group, Phase};

impl Groups {
    pub(in crate::group) fn streams_beat(
        &mut self,
        place: Place,
        mut beat: StreamsBeat,
        topics: &dyn Topics,
    ) {
        let found = check(&mut beat).and_then(|()| match beat.wish {
            Wish::Join => Ok(self.ensure(place, &beat.group)?),
            Wish::Stay(_) | Wish::Leave | Wish::Pause => Ok(()),
        });
        let group = self.groups.get_mut(&beat.group);
        let effects = &mut self.effects;
        match found.and_then(|()| Ok(group.ok_or(GroupError::NotFound)?)) {
            Ok(group) => {
                let mut turn = Turn::new(&group.name, effects, place.now, topics);
                let result = group.hear_thread(&mut turn, beat).map(Box::new);
                group.write_readers(effects);
                group.answer_written(effects, place.origin, GroupReply::StreamsBeaten(result));
                group.recount_memory(effects);
            }
            Err(refused) => effects.reply(place.origin, GroupReply::StreamsBeaten(Err(refused))),
        }
    }
}

/// Runs the checks that need no group.
fn check(beat: &mut StreamsBeat) -> Result<(), StreamsRefused> {
    clip(&mut beat.profile.client_id);
    let mut all = texts(&beat.profile).chain([beat.member.as_str()]);
    if all.any(|text| text.len() > TEXT_BYTES_MAX) {
        return Err(StreamsRefused {
            error: GroupError::InvalidHeartbeat,
            message: format!("an id, a host or a tag exceeds {TEXT_BYTES_MAX} bytes"),
        });
    }
    let checked = beat.topology.as_ref().map_or(Ok(()), topology::check);
    checked.map_err(|message| StreamsRefused {
        error: GroupError::InvalidTopology,
        message,
    })
}

impl Group {
    fn hear_thread(
        &mut self,
        turn: &mut Turn<'_>,
        beat: StreamsBeat,
    ) -> Result<StreamsBeaten, StreamsRefused> {
        if let Some(streams) = &mut self.streams {
            let answer = streams.handle_heartbeat(turn, beat)?;
            self.since = turn.now.wall;
            return Ok(answer);
        }
        match (self.phase, beat.topology.clone()) {
            (Phase::Dead, _) => Err(GroupError::NotAvailable.into()),
            (Phase::Empty, Some(topology)) => {
                let mut streams = Streams::new(&self.name, topology, turn.now);
                if !turn.has_room(streams.bytes()) {
                    return Err(GroupError::Full.into());
                }
                // The group changes only for a member that is admitted.
                let answer = streams.handle_heartbeat(turn, beat)?;
                streams.changed.extend(Piece::OF_GROUP);
                self.readers.remember([Part::Classic]);
                self.become_streams(turn.effects, turn.now, streams);
                Ok(answer)
            }
            _ => Err(GroupError::OtherProtocol.into()),
        }
    }

    pub(super) fn become_streams(&mut self, effects: &mut Effects, now: Now, streams: Streams) {
        debug_assert_eq!(
            streams.name, self.name,
            "the members' timers name this group"
        );
        debug_assert_eq!(
            self.member_count(),
            0,
            "only an empty group changes its protocol"
        );
        self.dissolve(effects);
        self.enter(Phase::Streams, now.wall);
        PROTOCOL_TYPE.clone_into(&mut self.protocol_type);
        self.streams = Some(Box::new(streams));
    }

    /// Turns a streams group into an empty classic one. The tombstones go with the next batch.
    pub(in crate::group) fn end_streams(&mut self, effects: &mut Effects) {
        let Some(mut streams) = self.streams.take() else {
            return;
        };
        debug_assert_eq!(
            self.phase,
            Phase::Streams,
            "only a streams group has a topology"
        );
        let ids: Vec<String> = streams.members.keys().cloned().collect();
        for id in ids {
            streams.remove(effects, &id);
        }
        debug_assert!(
            streams.statics.is_empty(),
            "instance ids leave with their members"
        );
        let pieces = streams.changed.into_iter().chain(Piece::OF_GROUP);
        let parts = pieces.map(Part::Streams).chain([Part::Classic]);
        self.readers.remember(parts);
        self.enter(Phase::Empty, self.since);
    }

    /// A member's session, or its time to give up tasks, may have ended.
    pub(in crate::group) fn thread_due(
        &mut self,
        effects: &mut Effects,
        now: Now,
        wake_up: (Instant, TimerKey),
        id: &str,
    ) {
        let Some(streams) = &mut self.streams else {
            return;
        };
        let Some(thread) = streams.members.get_mut(id) else {
            return;
        };
        let is_overdue = matches!(wake_up.1, TimerKey::Overdue { .. });
        let deadline = match is_overdue {
            true => &mut thread.overdue,
            false => &mut thread.session,
        };
        let timers = &mut effects.desk.timers;
        if !timers.has_passed(deadline, wake_up, now.instant) {
            return;
        }
        if is_overdue && self.readers.has_answer_for(id) {
            // The answer still waits for the disk. The next heartbeat starts the time again.
            return;
        }
        streams.dismiss(effects, id);
        self.since = now.wall;
        self.write_readers(effects);
    }
}
