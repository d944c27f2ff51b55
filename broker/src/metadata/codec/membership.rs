//! Bytes of members and invitations.
//!
//! Owns: commands 42 to 45 and snapshot record 104.
//! Never: writes one of them for a broker that has never invited another.
//! Invariants: a decoded Raft id is not ahead of the number of admissions.
//! Source: docs/design/metadata.md#joining.

use model::ids::{BrokerId, MetaIndex};
use model::time::Timestamp;
use model::wire::{DecodeError, Reader, RecordKind, Writer};

use super::super::apply::BROKERS_MAX;
use super::super::membership::{
    BROKER_ID_MAX, INVITATIONS_MAX, Invitation, Member, Membership, MembershipCommand, broker_of,
};
use super::NAME_BYTES_MAX;
use super::replicas::first_version;

pub(super) const FOUND: RecordKind = first_version(42);
pub(super) const INVITE: RecordKind = first_version(43);
pub(super) const ADMIT: RecordKind = first_version(44);
pub(super) const STATE_HASH: RecordKind = first_version(45);
pub(super) const MEMBERSHIP: RecordKind = first_version(104);

/// Bytes of an invitation's verifier.
const SECRET_BYTES_MAX: usize = 256;

pub(super) fn put_command(out: &mut Writer, command: &MembershipCommand) {
    match command {
        MembershipCommand::Found { broker, disk } => out.record(FOUND, |out| {
            out.u32(broker.get()).raw(disk);
        }),
        MembershipCommand::Invite {
            id,
            secret,
            now,
            expires,
        } => out.record(INVITE, |out| {
            out.raw(id)
                .bytes(secret)
                .i64(now.as_millis())
                .i64(expires.as_millis());
        }),
        MembershipCommand::Admit {
            invitation,
            now,
            broker,
            disk,
        } => out.record(ADMIT, |out| {
            out.raw(invitation)
                .i64(now.as_millis())
                .flag(broker.is_some());
            out.u32(broker.map_or(0, BrokerId::get)).raw(disk);
        }),
        MembershipCommand::StateHash {
            index,
            hash,
            release,
        } => out.record(STATE_HASH, |out| {
            out.u64(*index).u64(*hash).text(release);
        }),
    }
}

pub(super) fn take_command(
    kind: RecordKind,
    from: &mut Reader<'_>,
) -> Result<MembershipCommand, DecodeError> {
    Ok(match kind {
        FOUND => MembershipCommand::Found {
            broker: take_broker(from)?,
            disk: from.array()?,
        },
        INVITE => MembershipCommand::Invite {
            id: from.array()?,
            secret: from.bytes(SECRET_BYTES_MAX)?.to_vec(),
            now: Timestamp::from_millis(from.i64()?),
            expires: Timestamp::from_millis(from.i64()?),
        },
        ADMIT => MembershipCommand::Admit {
            invitation: from.array()?,
            now: Timestamp::from_millis(from.i64()?),
            broker: from.flag()?.then_some(take_broker(from)?),
            disk: from.array()?,
        },
        STATE_HASH => MembershipCommand::StateHash {
            index: from.u64()?,
            hash: from.u64()?,
            release: from.text(NAME_BYTES_MAX)?.to_owned(),
        },
        RecordKind { .. } => model::invariant!("the caller has matched the kind"),
    })
}

/// Returns the number of records.
pub(super) fn put_records(out: &mut Writer, membership: &Membership) -> u64 {
    if !membership.is_founded() {
        debug_assert!(membership.invitations.is_empty(), "only a member invites");
        return 0;
    }
    debug_assert!(
        membership.members.size() <= BROKERS_MAX,
        "the decoder accepts this many members"
    );
    debug_assert!(
        membership.invitations.size() <= INVITATIONS_MAX,
        "the decoder accepts this many invitations"
    );
    out.record(MEMBERSHIP, |out| {
        out.u32(membership.admissions)
            .count(membership.members.size());
        for (broker, member) in membership.members() {
            debug_assert_eq!(
                broker_of(member.raft_id),
                broker,
                "the decoder derives the broker id"
            );
            debug_assert!(
                member.raft_id >> 32 <= u64::from(membership.admissions),
                "a Raft id is not ahead of the admissions"
            );
            out.u64(member.raft_id).raw(&member.disk);
            out.u64(member.admitted_at.get())
                .i64(member.admitted_on.as_millis());
        }
        out.count(membership.invitations.size());
        for (id, invitation) in &membership.invitations {
            debug_assert_ne!(
                invitation.used_by,
                Some(0),
                "zero stands for an unused invitation"
            );
            out.raw(id)
                .bytes(&invitation.secret)
                .i64(invitation.expires.as_millis());
            out.u64(invitation.used_by.unwrap_or(0));
        }
    });
    1
}

pub(super) fn take_record(from: &mut Reader<'_>) -> Result<Membership, DecodeError> {
    let illegal = |value| {
        Err(DecodeError::Illegal {
            what: "member",
            value,
        })
    };
    let mut membership = Membership {
        admissions: from.u32()?,
        ..Membership::default()
    };
    for _ in 0..from.count(40, BROKERS_MAX)? {
        let raft_id = from.u64()?;
        let broker = broker_of(raft_id);
        if raft_id == 0
            || raft_id >> 32 > u64::from(membership.admissions)
            || broker.get() > BROKER_ID_MAX
        {
            return illegal(raft_id);
        }
        let member = Member {
            raft_id,
            disk: from.array()?,
            admitted_at: MetaIndex::new(from.u64()?),
            admitted_on: Timestamp::from_millis(from.i64()?),
        };
        membership.members.insert_mut(broker, member);
    }
    for _ in 0..from.count(36, INVITATIONS_MAX)? {
        let id = from.array()?;
        let invitation = Invitation {
            secret: from.bytes(SECRET_BYTES_MAX)?.to_vec(),
            expires: Timestamp::from_millis(from.i64()?),
            used_by: Some(from.u64()?).filter(|raft_id| *raft_id != 0),
        };
        membership.invitations.insert_mut(id, invitation);
    }
    if membership.is_founded() {
        Ok(membership)
    } else {
        illegal(0)
    }
}

fn take_broker(from: &mut Reader<'_>) -> Result<BrokerId, DecodeError> {
    match from.u32()? {
        id @ ..=BROKER_ID_MAX => Ok(BrokerId::new(id)),
        id => Err(DecodeError::Illegal {
            what: "broker id",
            value: id.into(),
        }),
    }
}
