//! Stored quotas, and the choice of the one that applies to a client.
//!
//! Owns: [`QuotaTable`], a part of the image; validation; the order of precedence.
//! Never: charges a client; `quota` does.
//! Invariants: an entity in the table has a quota at least; of each quota the first that matches applies, in Kafka's eight steps.
//! Source: KIP-13, KIP-55, KIP-257, KIP-546, KIP-612; docs/design/security.md#limits.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use api::error::MetadataError;
use api::quota::{
    Account, Accounts, Holder, Payer, Quota, QuotaChange, QuotaEntity, QuotaEntry, QuotaFilter,
    Rate, Whom,
};
use rpds::RedBlackTreeMapSync;

/// Entities that may have quotas: some 200 bytes each.
pub const ENTITIES_MAX: usize = 100_000;

/// Bytes of a user's name, a client id or an address that has a quota.
pub const ENTITY_BYTES_MAX: usize = 1_024;

/// Quotas of one entity to be set, or removed where there is no rate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuotaSetting {
    /// The entity.
    pub entity: QuotaEntity,
    /// Each quota at most once.
    pub values: Vec<(Quota, Option<Rate>)>,
}

/// Client quotas by entity.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QuotaTable {
    entities: RedBlackTreeMapSync<QuotaEntity, BTreeMap<Quota, Rate>>,
    // How many of them limit time.
    working: usize,
    // How many of them limit stored bytes.
    storing: usize,
}

impl QuotaTable {
    /// Whether no quota is set.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entities.is_empty()
    }

    /// Whether any request-time quota is set.
    #[must_use]
    pub fn limits_work(&self) -> bool {
        self.working > 0
    }

    /// Whether the stored bytes of any user are limited.
    #[must_use]
    pub fn limits_stored_bytes(&self) -> bool {
        self.storing > 0
    }

    /// The limit of a user on a total: the user's own, or else the default of all users.
    #[must_use]
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "totals are positive whole numbers"
    )]
    pub fn total_max(&self, user: &str, quota: Quota) -> Option<u64> {
        assert!(quota.is_total(), "rates are charged to accounts");
        let of = |whom| self.entities.get(&QuotaEntity::User(whom))?.get(&quota);
        let limit = of(Whom::Named(user.to_owned())).or_else(|| of(Whom::Others))?;
        debug_assert!(
            quota != Quota::StoredBytes || self.limits_stored_bytes(),
            "every limit on stored bytes is counted"
        );
        Some(limit.get() as u64)
    }

    /// The quotas of exactly this entity.
    #[must_use]
    pub fn get(&self, entity: &QuotaEntity) -> Option<&BTreeMap<Quota, Rate>> {
        self.entities.get(entity)
    }

    /// The settings that rebuild every entity, in order.
    pub fn settings(&self) -> impl Iterator<Item = QuotaSetting> {
        self.entities.iter().map(|(entity, values)| QuotaSetting {
            entity: entity.clone(),
            values: values
                .iter()
                .map(|(quota, rate)| (*quota, Some(*rate)))
                .collect(),
        })
    }

    /// The entities that a filter accepts, in order.
    #[must_use]
    pub fn describe(&self, filter: &QuotaFilter) -> Vec<QuotaEntry> {
        let accepted = self
            .entities
            .iter()
            .filter(|(entity, _)| filter.accepts(entity));
        accepted
            .map(|(entity, values)| {
                let values = values.iter().map(|(quota, rate)| (*quota, *rate));
                (entity.clone(), values.collect())
            })
            .collect()
    }

    /// Sets and removes quotas of one entity; whether that changes anything.
    ///
    /// # Errors
    /// The entity limit is reached.
    pub fn set(&mut self, setting: &QuotaSetting) -> Result<bool, MetadataError> {
        let old = self.entities.get(&setting.entity);
        let mut values = old.cloned().unwrap_or_default();
        for (quota, rate) in &setting.values {
            match rate {
                Some(rate) => values.insert(*quota, *rate),
                None => values.remove(quota),
            };
        }
        if old.map_or(values.is_empty(), |old| *old == values) {
            return Ok(false);
        }
        if old.is_none() && self.entities.size() >= ENTITIES_MAX {
            let what = format!("{ENTITIES_MAX} users, client ids and addresses have quotas");
            return Err(MetadataError::LimitReached(what));
        }
        let limits_work = |values: &BTreeMap<Quota, Rate>| values.contains_key(&Quota::Work);
        self.working += usize::from(limits_work(&values));
        self.working -= usize::from(old.is_some_and(limits_work));
        let limits_bytes =
            |values: &BTreeMap<Quota, Rate>| values.contains_key(&Quota::StoredBytes);
        self.storing += usize::from(limits_bytes(&values));
        self.storing -= usize::from(old.is_some_and(limits_bytes));
        match values.is_empty() {
            true => _ = self.entities.remove_mut(&setting.entity),
            false => self.entities.insert_mut(setting.entity.clone(), values),
        }
        debug_assert!(
            self.working <= self.entities.size(),
            "only entities limit request time"
        );
        debug_assert!(
            self.storing <= self.entities.size(),
            "only entities limit stored bytes"
        );
        debug_assert!(
            self.entities.size() <= ENTITIES_MAX,
            "the entities are bounded"
        );
        Ok(true)
    }

    /// The accounts that a client is charged to.
    #[must_use]
    pub fn accounts(&self, payer: Payer<'_>) -> Accounts {
        let mut accounts = Accounts::default();
        if self.is_empty() {
            return accounts;
        }
        for (entity, holder) in precedence(payer) {
            let Some(values) = self.entities.get(&entity) else {
                continue;
            };
            debug_assert!(!values.is_empty(), "an entity leaves with its last quota");
            debug_assert!(
                self.limits_work() || !values.contains_key(&Quota::Work),
                "every limit on request time is counted"
            );
            for (quota, rate) in values {
                let place = match quota {
                    Quota::Produced => &mut accounts.produced,
                    Quota::Consumed => &mut accounts.consumed,
                    Quota::Work => &mut accounts.work,
                    Quota::Mutations => &mut accounts.mutations,
                    Quota::Connections
                    | Quota::OpenConnections
                    | Quota::Partitions
                    | Quota::StoredBytes => continue,
                };
                place.get_or_insert_with(|| Account {
                    quota: *quota,
                    holder: holder.clone(),
                    rate: *rate,
                });
            }
        }
        accounts
    }

    /// The account for new connections from an address.
    #[must_use]
    pub fn account_of(&self, address: IpAddr) -> Option<Account> {
        let rate_of = |whom| {
            let values = self.entities.get(&QuotaEntity::Address(whom))?;
            values.get(&Quota::Connections).copied()
        };
        let own = rate_of(Whom::Named(address.to_string()));
        let rate = own.or_else(|| rate_of(Whom::Others))?;
        Some(Account {
            quota: Quota::Connections,
            holder: Holder::Address(address),
            rate,
        })
    }
}

/// The entities that may apply to a client, in order of precedence, each with the holder that
/// shares it.
///
/// Without a client id only those of users apply, as in Kafka.
fn precedence(payer: Payer<'_>) -> Vec<(QuotaEntity, Holder)> {
    let named = |name: &str| Whom::Named(name.to_owned());
    let (user, client_id) = (payer.user, payer.client_id);
    let client = |user_part, client_id_part| {
        let entity = QuotaEntity::Client {
            user: user_part,
            client_id: client_id_part,
        };
        let holder = Holder::Client(user.to_owned(), client_id.to_owned());
        (!client_id.is_empty()).then_some((entity, holder))
    };
    let of_user = |whom| Some((QuotaEntity::User(whom), Holder::User(user.to_owned())));
    let of_client_id = |whom| {
        let holder = Holder::ClientId(client_id.to_owned());
        (!client_id.is_empty()).then_some((QuotaEntity::ClientId(whom), holder))
    };
    let steps = [
        client(named(user), named(client_id)),
        client(named(user), Whom::Others),
        of_user(named(user)),
        client(Whom::Others, named(client_id)),
        client(Whom::Others, Whom::Others),
        of_user(Whom::Others),
        of_client_id(named(client_id)),
        of_client_id(Whom::Others),
    ];
    steps.into_iter().flatten().collect()
}

/// Checks every change of a request; each gives a proposal or an error.
#[must_use]
pub fn plan_quotas(changes: &[QuotaChange]) -> Vec<Result<QuotaSetting, MetadataError>> {
    changes
        .iter()
        .map(|change| {
            let entity = checked_entity(&change.entity)?;
            let mut names = BTreeSet::new();
            let values = change.values.iter().map(|(name, value)| {
                if !names.insert(name) {
                    return Err(refused(format!("the request names {name} twice")));
                }
                checked_value(&entity, name, *value)
            });
            let values = values.collect::<Result<Vec<_>, _>>()?;
            // Removing an absent quota is a no-op, even if its name is unknown.
            let values = values.into_iter().flatten().collect();
            Ok(QuotaSetting { entity, values })
        })
        .collect()
}

fn refused(what: String) -> MetadataError {
    MetadataError::InvalidRequest(what)
}

/// The entity, with an address as this broker writes it.
fn checked_entity(entity: &QuotaEntity) -> Result<QuotaEntity, MetadataError> {
    for (kind, whom) in entity.parts() {
        let Whom::Named(name) = whom else { continue };
        let kind = kind.name();
        if name.is_empty() {
            return Err(refused(format!("the name of the {kind} is empty")));
        }
        if name.len() > ENTITY_BYTES_MAX {
            let what = format!("the name of the {kind} is longer than {ENTITY_BYTES_MAX} bytes");
            return Err(refused(what));
        }
    }
    let QuotaEntity::Address(Whom::Named(name)) = entity else {
        return Ok(entity.clone());
    };
    let address: IpAddr = name.parse().map_err(|_| {
        let what = format!("{name} is no IP address; names of hosts are not looked up");
        refused(what)
    })?;
    let name = address.to_canonical().to_string();
    Ok(QuotaEntity::Address(Whom::Named(name)))
}

fn checked_value(
    entity: &QuotaEntity,
    name: &str,
    value: Option<f64>,
) -> Result<Option<(Quota, Option<Rate>)>, MetadataError> {
    let is_address = matches!(entity, QuotaEntity::Address(_));
    let quota = Quota::parse(name).filter(|quota| (*quota == Quota::Connections) == is_address);
    let quota = quota.filter(|quota| !quota.is_total() || matches!(entity, QuotaEntity::User(_)));
    let Some(value) = value else {
        return Ok(quota.map(|quota| (quota, None)));
    };
    let quota = quota.ok_or_else(|| refused(format!("{name} is no quota of such an entity")))?;
    if value <= 0.0 {
        return Err(refused(format!("{name} must be above 0")));
    }
    if let Some(most) = whole_number_max(quota) {
        if value > most {
            return Err(refused(format!("{value} is too much for {name}")));
        }
        if value % 1.0 > 1e-6 {
            return Err(refused(format!("{name} must be a whole number")));
        }
    }
    let rate = Rate::new(value).ok_or_else(|| refused(format!("{name} must be a number")))?;
    Ok(Some((quota, Some(rate))))
}

/// The largest value of a quota that has no fractions: those of Kafka's `long` and `int`.
const fn whole_number_max(quota: Quota) -> Option<f64> {
    match quota {
        Quota::Produced | Quota::Consumed | Quota::StoredBytes => Some(9_223_372_036_854_775_807.0),
        Quota::Connections | Quota::OpenConnections | Quota::Partitions => Some(2_147_483_647.0),
        Quota::Work | Quota::Mutations => None,
    }
}
