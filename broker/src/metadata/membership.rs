//! The members of a cluster and the invitations to join it.
//!
//! Owns: broker ids and Raft ids of joiners, and the single use of an invitation.
//! Never: checks a secret; the node that takes the request does that.
//! Invariants: a Raft id belongs to one metadata log and is never reused; a refusal changes nothing.
//! Source: docs/design/metadata.md#joining, ADR-0037, KIP-853.

use api::error::MetadataError;
use model::ids::{BrokerId, MetaIndex};
use model::time::Timestamp;
use rpds::RedBlackTreeMapSync;

use super::apply::BROKERS_MAX;
use super::recovery::Generation;
use super::{Change, Image, MetadataCommand, MetadataResult};

/// Invitations that are neither used nor expired.
const INVITATIONS_OPEN_MAX: usize = 64;
/// Invitations that are kept. Used and expired ones only serve to explain a refusal.
pub(super) const INVITATIONS_MAX: usize = 256;
/// Time after an admission in which the joiner counts as alive without a registration, milliseconds.
const JOINING_MS: u64 = 5_000;
/// Kafka's broker ids are signed.
pub(super) const BROKER_ID_MAX: u32 = i32::MAX.cast_unsigned();

/// A change of the membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembershipCommand {
    /// Makes a lone broker the first member. It changes nothing if there are members.
    Found {
        /// The broker.
        broker: BrokerId,
        /// Its data directory.
        disk: [u8; 16],
    },
    /// Stores an invitation.
    Invite {
        /// Names the invitation.
        id: [u8; 16],
        /// The verifier of the joiner's secret.
        secret: Vec<u8>,
        /// The proposer's time.
        now: Timestamp,
        /// The end of its validity.
        expires: Timestamp,
    },
    /// Uses an invitation. The same disk may repeat this until it has registered.
    Admit {
        /// The invitation's id.
        invitation: [u8; 16],
        /// The proposer's time.
        now: Timestamp,
        /// The wanted broker id; by default the lowest free one.
        broker: Option<BrokerId>,
        /// The joiner's data directory.
        disk: [u8; 16],
    },
    /// The leader's hash of an earlier image. It changes nothing; each node compares it with its own.
    StateHash {
        /// The index of that image.
        index: u64,
        /// The hash of its encoding.
        hash: u64,
        /// The release that encoded it.
        release: String,
    },
}

/// The identity of a joiner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Admitted {
    /// Its broker id.
    pub broker: BrokerId,
    /// Its Raft id.
    pub raft_id: u64,
    /// The other brokers and their peer addresses.
    pub seeds: Vec<(BrokerId, String)>,
}

/// Why a joiner is not admitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JoinRefusal {
    /// There is no such invitation.
    #[error("the cluster does not know this token; get a new one with `rapidmq cluster invite`")]
    Unknown,
    /// The invitation has expired.
    #[error("the token has expired; get a new one with `rapidmq cluster invite`")]
    Expired,
    /// The invitation was used.
    #[error(
        "the token was already used, and it works only once; get a new one with `rapidmq cluster invite`"
    )]
    Used,
    /// The wanted id belongs to a running broker.
    #[error(
        "broker {0} is alive, so its id cannot be taken; stop it first, or join without --broker-id"
    )]
    Alive(BrokerId),
    /// There is no room for another broker.
    #[error(
        "a cluster has at most {BROKERS_MAX} brokers; give --broker-id of a dead one to replace it"
    )]
    Full,
}

/// A broker that may take part in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Member {
    /// The id of its metadata log.
    pub raft_id: u64,
    /// Its data directory.
    pub disk: [u8; 16],
    /// The index of its admission; zero for the founder.
    pub admitted_at: MetaIndex,
    /// The time of its admission; zero for the founder.
    pub admitted_on: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Invitation {
    pub(super) secret: Vec<u8>,
    pub(super) expires: Timestamp,
    /// The Raft id that it admitted.
    pub(super) used_by: Option<u64>,
}

/// The members and invitations. Both are empty on a broker that has never invited another.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Membership {
    pub(super) members: RedBlackTreeMapSync<BrokerId, Member>,
    pub(super) invitations: RedBlackTreeMapSync<[u8; 16], Invitation>,
    /// The number of admissions so far.
    pub(super) admissions: u32,
}

/// The Raft id of a broker that began alone. Raft ids start at one and broker ids at zero.
#[must_use]
pub fn founder_raft_id(broker: BrokerId) -> u64 {
    u64::from(broker.get()) + 1
}

/// The broker that a Raft id belongs to.
#[must_use]
pub fn broker_of(raft_id: u64) -> BrokerId {
    BrokerId::new(u32::try_from(raft_id.saturating_sub(1) % (1 << 32)).unwrap_or(u32::MAX))
}

/// The upper half numbers the admission, so a new disk cannot vote in the name of a lost one.
pub(super) fn fresh_raft_id(broker: BrokerId, admission: u32) -> u64 {
    debug_assert!(admission > 0, "only the founder has the number zero");
    u64::from(admission) << 32 | founder_raft_id(broker)
}

impl From<MembershipCommand> for MetadataCommand {
    fn from(command: MembershipCommand) -> Self {
        Self::Membership(Box::new(command))
    }
}

impl Membership {
    /// Whether there are members.
    #[must_use]
    pub fn is_founded(&self) -> bool {
        !self.members.is_empty()
    }

    /// One member.
    #[must_use]
    pub fn member(&self, broker: BrokerId) -> Option<&Member> {
        self.members.get(&broker)
    }

    /// All members, by broker id.
    pub fn members(&self) -> impl Iterator<Item = (BrokerId, &Member)> {
        self.members
            .iter()
            .map(|(broker, member)| (*broker, member))
    }

    /// Whether the broker of this Raft id was removed. An id that was admitted after this image was not.
    #[must_use]
    pub fn has_removed(&self, raft_id: u64) -> bool {
        debug_assert!(raft_id > 0, "Raft ids start at one");
        self.is_founded()
            && raft_id >> 32 <= u64::from(self.admissions)
            && self.member(broker_of(raft_id)).is_none()
    }

    /// The verifier of an invitation, which may be used or expired.
    #[must_use]
    pub fn secret(&self, id: &[u8; 16]) -> Option<&[u8]> {
        Some(&self.invitations.get(id)?.secret)
    }

    /// The broker id that a joiner asks for, by name or by bringing that member's disk.
    #[must_use]
    pub fn claimed_by(&self, wanted: Option<BrokerId>, disk: [u8; 16]) -> Option<BrokerId> {
        wanted.or_else(|| Some(self.members().find(|(_, member)| member.disk == disk)?.0))
    }

    fn invite(
        &mut self,
        id: [u8; 16],
        new: Invitation,
        now: Timestamp,
    ) -> Result<(), MetadataError> {
        debug_assert!(new.used_by.is_none(), "a new invitation is unused");
        if !self.is_founded() || self.invitations.contains_key(&id) {
            return Err(MetadataError::InvalidRequest(
                "the cluster is not founded, or it has this invitation already".to_owned(),
            ));
        }
        let all = self.invitations.iter();
        let (open, closed): (Vec<_>, Vec<_>) =
            all.partition(|(_, one)| one.used_by.is_none() && now < one.expires);
        if open.len() >= INVITATIONS_OPEN_MAX {
            let what = format!(
                "{INVITATIONS_OPEN_MAX} invitations are open; use one, or wait until one expires"
            );
            return Err(MetadataError::LimitReached(what));
        }
        let oldest = closed
            .into_iter()
            .min_by_key(|(_, one)| one.expires)
            .map(|(id, _)| *id);
        if let Some(oldest) = oldest.filter(|_| self.invitations.size() >= INVITATIONS_MAX) {
            self.invitations.remove_mut(&oldest);
        }
        self.invitations.insert_mut(id, new);
        debug_assert!(
            self.invitations.size() <= INVITATIONS_MAX,
            "the invitations are bounded"
        );
        Ok(())
    }
}

impl Image {
    /// The members and invitations.
    #[must_use]
    pub const fn membership(&self) -> &Membership {
        &self.membership
    }

    /// Whether a member has registered since its admission.
    #[must_use]
    pub fn has_joined(&self, broker: BrokerId) -> bool {
        let both = self.membership.member(broker).zip(self.broker(broker));
        both.is_some_and(|(member, state)| state.registered_at > member.admitted_at)
    }

    /// The registered `host:port` of a broker's peer listener.
    #[must_use]
    pub fn peer_address(&self, broker: BrokerId) -> Option<String> {
        let profile = self.broker(broker)?.profile.as_ref()?;
        let (host, port) = (&profile.peer_host, profile.peer_port);
        Some(match host.contains(':') {
            true => format!("[{host}]:{port}"),
            false => format!("{host}:{port}"),
        })
    }

    /// Checks that an invitation is still good for the broker with this disk. Changes nothing.
    ///
    /// # Errors
    /// The invitation is unknown, used or expired.
    pub fn check_invitation(
        &self,
        id: [u8; 16],
        now: Timestamp,
        broker: Option<BrokerId>,
        disk: [u8; 16],
    ) -> Result<(), JoinRefusal> {
        let joiner = (self.membership.claimed_by(broker, disk), disk);
        match self.clone().admit(id, now, joiner) {
            Err(refusal @ (JoinRefusal::Unknown | JoinRefusal::Used | JoinRefusal::Expired)) => {
                Err(refusal)
            }
            _ => Ok(()),
        }
    }

    pub(super) fn change_membership(
        &mut self,
        command: &MembershipCommand,
        changes: &mut Vec<Change>,
    ) -> MetadataResult {
        let before = self.membership.clone();
        let done = MetadataResult::Each(vec![Ok(())]);
        let result = match *command {
            MembershipCommand::Found { broker, disk } if !before.is_founded() => {
                let (admitted_at, admitted_on) = (MetaIndex::new(0), Timestamp::from_millis(0));
                let member = Member {
                    raft_id: founder_raft_id(broker),
                    disk,
                    admitted_at,
                    admitted_on,
                };
                self.membership.members.insert_mut(broker, member);
                done
            }
            MembershipCommand::Found { .. } | MembershipCommand::StateHash { .. } => done,
            MembershipCommand::Invite {
                id,
                ref secret,
                now,
                expires,
            } => {
                let new = Invitation {
                    secret: secret.clone(),
                    expires,
                    used_by: None,
                };
                MetadataResult::Each(vec![self.membership.invite(id, new, now)])
            }
            MembershipCommand::Admit {
                invitation,
                now,
                broker,
                disk,
            } => {
                let outcome = self.admit(invitation, now, (before.claimed_by(broker, disk), disk));
                debug_assert!(
                    outcome.is_ok() || self.membership == before,
                    "a refusal changes nothing"
                );
                MetadataResult::Admitted(outcome.map(Box::new))
            }
        };
        debug_assert!(
            self.membership.admissions >= before.admissions,
            "no Raft id is reused"
        );
        changes
            .extend((self.membership.members != before.members).then_some(Change::MembersChanged));
        result
    }

    fn admit(
        &mut self,
        id: [u8; 16],
        now: Timestamp,
        (wanted, disk): (Option<BrokerId>, [u8; 16]),
    ) -> Result<Admitted, JoinRefusal> {
        let invitation = self
            .membership
            .invitations
            .get(&id)
            .ok_or(JoinRefusal::Unknown)?
            .clone();
        let unfinished = wanted
            .filter(|broker| !self.has_joined(*broker))
            .and_then(|broker| self.membership.member(broker));
        let repeated = unfinished
            .filter(|member| member.disk == disk)
            .map(|member| member.raft_id);
        match invitation.used_by {
            Some(_) if invitation.used_by != repeated => return Err(JoinRefusal::Used),
            None if now >= invitation.expires => return Err(JoinRefusal::Expired),
            Some(_) | None => {}
        }
        let raft_id = match repeated {
            Some(raft_id) => raft_id,
            None => self.add_member(wanted, disk, now)?,
        };
        self.membership.invitations.insert_mut(
            id,
            Invitation {
                used_by: Some(raft_id),
                ..invitation
            },
        );
        let broker = broker_of(raft_id);
        debug_assert!(
            wanted.is_none_or(|wanted| wanted == broker),
            "a joiner gets the id that it asked for"
        );
        let others = self.broker_ids().filter(|other| *other != broker);
        let seeds = others
            .filter_map(|other| Some((other, self.peer_address(other)?)))
            .collect();
        Ok(Admitted {
            broker,
            raft_id,
            seeds,
        })
    }

    fn add_member(
        &mut self,
        wanted: Option<BrokerId>,
        disk: [u8; 16],
        now: Timestamp,
    ) -> Result<u64, JoinRefusal> {
        debug_assert!(
            self.membership.is_founded(),
            "only a founded cluster has invitations"
        );
        let is_free =
            |id: &BrokerId| self.membership.member(*id).is_none() && self.broker(*id).is_none();
        let broker = wanted
            .or_else(|| (1..=BROKER_ID_MAX).map(BrokerId::new).find(is_free))
            .ok_or(JoinRefusal::Full)?;
        let old = self.membership.member(broker);
        let is_recent = old
            .is_some_and(|old| now.as_millis().abs_diff(old.admitted_on.as_millis()) < JOINING_MS);
        if self.is_active(broker) || (is_recent && !self.has_joined(broker)) {
            return Err(JoinRefusal::Alive(broker));
        }
        let has_room = old.is_some() || self.membership.members.size() < BROKERS_MAX;
        let generation = Generation::of_admission(self.membership.admissions);
        self.membership.admissions = self
            .membership
            .admissions
            .checked_add(1)
            .filter(|next| has_room && Generation::of_admission(*next) == generation)
            .ok_or(JoinRefusal::Full)?;
        let raft_id = fresh_raft_id(broker, self.membership.admissions);
        debug_assert_eq!(broker_of(raft_id), broker, "a Raft id names its broker");
        self.membership.members.insert_mut(
            broker,
            Member {
                raft_id,
                disk,
                admitted_at: self.index,
                admitted_on: now,
            },
        );
        debug_assert!(
            self.membership.members.size() <= BROKERS_MAX,
            "the members are bounded"
        );
        Ok(raft_id)
    }
}
