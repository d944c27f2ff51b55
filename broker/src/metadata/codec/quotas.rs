//! Bytes of the quotas of one entity, in commands and in snapshots.
//!
//! Owns: the numbers of quotas and of kinds of entities.
//! Never: accepts a quota twice, or an invalid limit.
//! Invariants: a number keeps its meaning for ever.
//! Source: docs/design/metadata.md#life-cycle, docs/format.md#versions.

use api::quota::{Quota, QuotaEntity, Rate, Whom};
use model::wire::{DecodeError, Reader, Writer};

use super::super::quotas::{ENTITY_BYTES_MAX, QuotaSetting};
use super::{put_list, take_list};

/// Writes quotas to be set, or removed, of one entity.
pub(super) fn put_setting(out: &mut Writer, setting: &QuotaSetting) {
    match &setting.entity {
        QuotaEntity::User(user) => put_whom(out.u8(0), user),
        QuotaEntity::Client { user, client_id } => {
            put_whom(out.u8(1), user);
            put_whom(out, client_id);
        }
        QuotaEntity::ClientId(client_id) => put_whom(out.u8(2), client_id),
        QuotaEntity::Address(address) => put_whom(out.u8(3), address),
    }
    put_list(out, &setting.values, |out, (quota, rate)| {
        out.u8(number(*quota));
        // Zero is not a valid limit, so it encodes a removal.
        out.u64(rate.map_or(0, |rate| rate.get().to_bits()));
    });
}

/// Reads what [`put_setting`] wrote.
pub(super) fn take_setting(from: &mut Reader<'_>) -> Result<QuotaSetting, DecodeError> {
    let entity = match from.u8()? {
        0 => QuotaEntity::User(take_whom(from)?),
        1 => QuotaEntity::Client {
            user: take_whom(from)?,
            client_id: take_whom(from)?,
        },
        2 => QuotaEntity::ClientId(take_whom(from)?),
        3 => QuotaEntity::Address(take_whom(from)?),
        tag => return Err(illegal("quota entity", tag.into())),
    };
    let values = take_list(from, 9, take_value)?;
    let is_repeated = |at: usize| {
        let (before, rest) = values.split_at(at);
        rest.first()
            .is_some_and(|(quota, _)| before.iter().any(|(other, _)| other == quota))
    };
    if values.len() > Quota::ALL.len() || (0..values.len()).any(is_repeated) {
        return Err(illegal("number of quotas", values.len() as u64));
    }
    Ok(QuotaSetting { entity, values })
}

fn put_whom(out: &mut Writer, whom: &Whom) {
    out.optional_text(match whom {
        Whom::Others => None,
        Whom::Named(name) => Some(name),
    });
}

fn take_whom(from: &mut Reader<'_>) -> Result<Whom, DecodeError> {
    let name = from.optional_text(ENTITY_BYTES_MAX)?;
    Ok(name.map_or(Whom::Others, |name| Whom::Named(name.to_owned())))
}

fn take_value(from: &mut Reader<'_>) -> Result<(Quota, Option<Rate>), DecodeError> {
    let number = from.u8()?;
    let quota = Quota::ALL
        .into_iter()
        .find(|one| self::number(*one) == number);
    let quota = quota.ok_or_else(|| illegal("quota", number.into()))?;
    let bits = from.u64()?;
    if bits == 0 {
        return Ok((quota, None));
    }
    let rate = Rate::new(f64::from_bits(bits)).ok_or_else(|| illegal("limit", bits))?;
    Ok((quota, Some(rate)))
}

const fn number(quota: Quota) -> u8 {
    match quota {
        Quota::Produced => 0,
        Quota::Consumed => 1,
        Quota::Work => 2,
        Quota::Mutations => 3,
        Quota::Connections => 4,
        Quota::OpenConnections => 5,
        Quota::Partitions => 6,
        Quota::StoredBytes => 7,
    }
}

fn illegal(what: &'static str, value: u64) -> DecodeError {
    DecodeError::Illegal { what, value }
}
