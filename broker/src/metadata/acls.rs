//! The ACL entries in the metadata.
//!
//! Owns: [`AclTable`], its indexes and bounds; which entries are legal.
//! Never: expands a name: nothing that a client sends becomes a pattern.
//! Invariants: an entry is in both indexes or in neither; no index keeps an empty set.
//! Source: KIP-140, KIP-290; ADR-0022.

mod decide;
mod roles;
#[cfg(test)]
mod tests;

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use api::access::{Operation, Resource, ResourceKind};
use api::acl::{Acl, AclFilter, Pattern, Permission, USER, WILDCARD};
use api::error::MetadataError;
use rpds::{RedBlackTreeMapSync as Map, RedBlackTreeSetSync as Set};

pub use decide::{Decision, Network, Subject};
pub use roles::built_in_operations;

/// Entries of the cluster; each takes about a kilobyte with its indexes.
pub const ACLS_MAX: usize = 100_000;
/// Entries that name one principal: bounds the search for "any topic".
pub const ACLS_PER_PRINCIPAL_MAX: usize = 10_000;
/// Roles of one user: each one adds look-ups to every decision.
pub const ROLES_PER_USER_MAX: usize = 32;
/// Bytes of a resource name, a principal or a host.
pub const TEXT_BYTES_MAX: usize = 1_024;

/// Entries by principal.
type Holders = Map<String, Set<Arc<Acl>>>;

/// All entries. A clone shares them.
#[derive(Clone, Debug, Default)]
pub struct AclTable {
    by_resource: BTreeMap<(ResourceKind, Pattern), Map<String, Holders>>,
    by_principal: Holders,
    memberships: Holders,
    count: usize,
    edition: u64,
}

impl AclTable {
    /// The number of entries.
    #[must_use]
    pub const fn count(&self) -> usize {
        self.count
    }

    /// Changes whenever an entry is added or removed.
    #[must_use]
    pub const fn edition(&self) -> u64 {
        self.edition
    }

    /// A running broker may install a snapshot. Its table must not repeat the edition of the one it replaces.
    pub(super) fn begin_editions_at(&mut self, index: model::ids::MetaIndex) {
        debug_assert_eq!(self.edition, 0, "the table is new");
        self.edition = (index.get() % (1 << 39)) << 24;
    }

    /// Every entry, ordered by resource.
    pub fn iter(&self) -> impl Iterator<Item = &Acl> {
        let holders = self.by_resource.values().flat_map(Map::values);
        holders.flat_map(Map::values).flatten().map(Borrow::borrow)
    }

    /// The entries that a filter has to be compared with, ordered by resource.
    pub fn candidates<'a>(&'a self, filter: &AclFilter) -> Box<dyn Iterator<Item = &'a Acl> + 'a> {
        match &filter.principal {
            Some(principal) => Box::new(held(&self.by_principal, principal)),
            None => Box::new(self.iter()),
        }
    }

    /// Adds an entry, unless it exists.
    ///
    /// # Errors
    /// The entry is not legal, or a bound is reached.
    pub fn insert(&mut self, acl: &Acl) -> Result<(), MetadataError> {
        check(acl)?;
        if self.contains(acl) {
            return Ok(());
        }
        self.check_room(acl)?;
        let acl = Arc::new(acl.clone());
        let names = self.by_resource.entry((acl.kind, acl.pattern)).or_default();
        let mut holders = names.get(&acl.name).cloned().unwrap_or_default();
        hold(&mut holders, &acl);
        names.insert_mut(acl.name.clone(), holders);
        hold(&mut self.by_principal, &acl);
        if acl.role().is_some() {
            hold(&mut self.memberships, &acl);
        }
        self.count += 1;
        self.edition += 1;
        debug_assert!(self.count <= ACLS_MAX, "the entries are bounded");
        debug_assert!(
            self.by_principal.size() <= self.count,
            "every principal holds an entry"
        );
        debug_assert!(self.contains(&acl), "an inserted entry is found");
        Ok(())
    }

    /// Removes an entry, if it exists.
    pub fn remove(&mut self, acl: &Acl) {
        if !self.contains(acl) {
            return;
        }
        let names = self.by_resource.entry((acl.kind, acl.pattern)).or_default();
        let mut holders = names.get(&acl.name).cloned().unwrap_or_default();
        assert!(!holders.is_empty(), "an entry is in both indexes");
        release(&mut holders, acl);
        match holders.is_empty() {
            true => _ = names.remove_mut(&acl.name),
            false => names.insert_mut(acl.name.clone(), holders),
        }
        release(&mut self.by_principal, acl);
        release(&mut self.memberships, acl);
        self.count -= 1;
        self.edition += 1;
        debug_assert!(
            self.memberships.size() <= self.by_principal.size(),
            "a membership is also indexed by its principal"
        );
        debug_assert!(!self.contains(acl), "a removed entry grants nothing");
        debug_assert!(
            self.count > 0 || self.by_principal.is_empty(),
            "no index keeps an empty set"
        );
    }

    fn contains(&self, acl: &Acl) -> bool {
        self.by_principal
            .get(&acl.principal)
            .is_some_and(|acls| acls.contains(acl))
    }

    fn check_room(&self, acl: &Acl) -> Result<(), MetadataError> {
        debug_assert!(!self.contains(acl), "an entry that exists needs no room");
        let count = |holders: &Holders| holders.get(&acl.principal).map_or(0, Set::size);
        debug_assert!(
            count(&self.by_principal) <= ACLS_PER_PRINCIPAL_MAX,
            "the entries of a principal are bounded"
        );
        debug_assert!(
            count(&self.memberships) <= ROLES_PER_USER_MAX,
            "the roles of a user are bounded"
        );
        let what = if self.count >= ACLS_MAX {
            format!("the cluster has {ACLS_MAX} ACL entries; use prefixes or roles")
        } else if count(&self.by_principal) >= ACLS_PER_PRINCIPAL_MAX {
            format!("the principal has {ACLS_PER_PRINCIPAL_MAX} ACL entries; use prefixes")
        } else if acl.role().is_some() && count(&self.memberships) >= ROLES_PER_USER_MAX {
            format!("the user has {ROLES_PER_USER_MAX} roles; revoke one first")
        } else {
            return Ok(());
        };
        Err(MetadataError::LimitReached(what))
    }

    /// The entries of every pattern that covers a resource.
    fn covering<'a>(&'a self, kind: ResourceKind, name: &str) -> impl Iterator<Item = &'a Holders> {
        let literals = self.by_resource.get(&(kind, Pattern::Literal));
        let literals = [name, WILDCARD].map(|name| literals?.get(name));
        literals
            .into_iter()
            .flatten()
            .chain(self.prefixes_of(kind, name))
    }

    /// The entries of every prefix of a name, longest first.
    fn prefixes_of<'a>(
        &'a self,
        kind: ResourceKind,
        mut name: &str,
    ) -> impl Iterator<Item = &'a Holders> {
        let prefixes = self.by_resource.get(&(kind, Pattern::Prefixed));
        // No prefix of the name sorts between the name and its predecessor in the map. So each step may cut the name to
        // the part that it shares with that predecessor.
        std::iter::from_fn(move || {
            loop {
                let before = (Bound::Unbounded, Bound::Included(name));
                let (key, holders) = prefixes?.range::<str, _>(before).next_back()?;
                debug_assert!(!holders.is_empty(), "a prefix leaves with its last entry");
                let shared = key
                    .bytes()
                    .zip(name.bytes())
                    .take_while(|(a, b)| a == b)
                    .count();
                assert!(!key.is_empty(), "an entry has a name");
                name = &name[..name.floor_char_boundary(shared.min(key.len() - 1))];
                if shared == key.len() {
                    return Some(holders);
                }
            }
        })
    }
}

/// Checks an entry by itself.
///
/// # Errors
/// [`MetadataError::InvalidRequest`] with the rule that is broken.
pub fn check(acl: &Acl) -> Result<(), MetadataError> {
    let texts = [&acl.name, &acl.principal, &acl.host];
    let is_plain_membership = (acl.pattern, acl.operation, acl.permission)
        == (Pattern::Literal, Operation::All, Permission::Allow)
        && acl.principal.starts_with(USER);
    let broken = if texts.iter().any(|text| text.len() > TEXT_BYTES_MAX) {
        "name, principal and host of an ACL have at most 1024 bytes each"
    } else if acl.name.is_empty() {
        "the name of the resource is empty"
    } else if !acl.principal.contains(':') {
        "a principal has the form User:NAME or Role:NAME"
    } else if acl.kind == ResourceKind::Cluster && acl.name != Resource::Cluster.name() {
        "the only name of the cluster is kafka-cluster"
    } else if acl.host.contains('/') && Network::parse(&acl.host).is_none() {
        "a network has the form 10.0.0.0/8"
    } else if acl
        .role()
        .is_some_and(|role| role.is_empty() || !is_plain_membership)
    {
        "a role is given to a user by a literal entry that allows ALL"
    } else {
        return Ok(());
    };
    Err(MetadataError::InvalidRequest(broken.to_owned()))
}

fn held<'a>(holders: &'a Holders, principal: &str) -> impl Iterator<Item = &'a Acl> + use<'a> {
    holders
        .get(principal)
        .into_iter()
        .flatten()
        .map(Borrow::borrow)
}

fn hold(holders: &mut Holders, acl: &Arc<Acl>) {
    let acls = holders.get(&acl.principal).cloned().unwrap_or_default();
    debug_assert!(!acls.contains(acl), "a new entry is in no index yet");
    holders.insert_mut(acl.principal.clone(), acls.insert(Arc::clone(acl)));
}

fn release(holders: &mut Holders, acl: &Acl) {
    let rest = holders.get(&acl.principal).map(|acls| acls.remove(acl));
    match rest.filter(|rest| !rest.is_empty()) {
        Some(rest) => holders.insert_mut(acl.principal.clone(), rest),
        None => _ = holders.remove_mut(&acl.principal),
    }
}
