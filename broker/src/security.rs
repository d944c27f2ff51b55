//! The guard: it authorizes every command on the core of its connection, before the command leaves
//! for its owner.
//!
//! Owns: [`Guard`]: each connection's identity, the replies that must be reviewed, the changes that
//! wait for the audit log.
//! Never: exists on a broker without logins, which therefore pays one comparison per command.
//! Invariants: V1 no command of an unknown connection passes; V2 no other module decides; V3 a
//! refusal does not tell whether a name exists; V8 a command without a rule does not compile.
//! Source: ADR-0022, ADR-0023; docs/rights.md#what-each-api-needs has the table of APIs.

mod admission;
mod census;
mod judge;
mod passport;
mod rules;

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

use api::access::{Authorizer, Denied, Operation, Principal, Proof, Resource};
use api::audit::{AuditEntry, AuditError, AuditEvent, AuditResult};
use api::{Command, Origin, PartitionReply, Reply};
use model::ids::{ConnectionId, ShardId};
use model::map::FastMap;
use model::meter::table::ShardMeters;
use model::time::{Instant, Now};

use crate::audit::{Outbox, Position};
use crate::config::BrokerConfig;
use crate::metadata::{Change, Image};
use admission::Awaited;
pub(crate) use admission::Verdict;
pub(crate) use census::Census;
use passport::{Identity, Passport};

/// The guard of one core. The shard, the pump and the sessions of that core share it.
#[derive(Debug)]
pub struct Guard {
    state: RefCell<State>,
    /// Kept apart because the shell asks for it in every round.
    due: Cell<Option<Instant>>,
}

#[derive(Debug)]
struct State {
    image: Arc<Image>,
    config: Arc<BrokerConfig>,
    /// Rises whenever an earlier decision may be wrong now. It is never zero.
    edition: u64,
    passports: FastMap<ConnectionId, Passport>,
    /// Topics in all passports.
    remembered: usize,
    awaited: FastMap<Origin, Awaited>,
    outbox: Outbox,
    held: VecDeque<(Position, Origin, Command)>,
    dismissed: Vec<(ConnectionId, &'static str)>,
    census: Census,
    meters: Arc<ShardMeters>,
}

impl Guard {
    /// The guard of the core `shard`, without connections.
    ///
    /// # Panics
    /// If rights are not enforced.
    #[must_use]
    pub fn new(
        shard: ShardId,
        config: Arc<BrokerConfig>,
        image: Arc<Image>,
        meters: Arc<ShardMeters>,
    ) -> Self {
        assert!(
            config.access.is_enforced,
            "a broker without logins has no guard"
        );
        let state = State {
            census: Census::new(shard, image.quotas().clone()),
            image,
            config,
            edition: 1,
            passports: FastMap::default(),
            remembered: 0,
            awaited: FastMap::default(),
            outbox: Outbox::new(Arc::clone(&meters)),
            held: VecDeque::new(),
            dismissed: Vec::new(),
            meters,
        };
        Self {
            state: RefCell::new(state),
            due: Cell::new(None),
        }
    }

    /// A connection has ended.
    pub fn leave(&self, connection: ConnectionId) {
        self.change(|state| state.leave(connection));
    }

    /// The next connection that must be closed, with the reason.
    #[inline]
    pub fn poll_dismissed(&self) -> Option<(ConnectionId, &'static str)> {
        self.state.borrow_mut().dismissed.pop()
    }

    /// Whether an earlier decision lets this append or fetch pass. Every other command needs `Shard::guard_command`.
    #[inline]
    pub fn clears(&self, origin: Origin, command: &Command) -> bool {
        self.state.borrow_mut().clears(origin, command)
    }

    /// Reviews a returning reply: hides elements that the caller may not see, and reauthorizes a
    /// long poll.
    #[inline]
    pub fn review(&self, now: Now, origin: Origin, reply: &mut Reply) {
        if !matches!(reply, Reply::Partition(PartitionReply::Appended(_))) {
            self.review_other(now, origin, reply);
        }
    }

    fn review_other(&self, now: Now, origin: Origin, reply: &mut Reply) {
        self.change(|state| state.review(now, origin, reply));
    }

    /// Hands an event to the audit log.
    pub fn note(&self, now: Now, event: AuditEvent) {
        self.change(|state| state.outbox.note(now, event));
    }

    /// Authorizes a command. A guest names its principal; a connection has its passport.
    pub(crate) fn admit(
        &self,
        now: Now,
        origin: Origin,
        guest: Option<Arc<Principal>>,
        command: Command,
    ) -> Verdict {
        self.change(|state| state.admit(now, origin, guest, command))
    }

    /// The user whose command is being carried out on this core; `None` for the broker itself.
    pub(crate) fn user_of(&self, origin: Origin) -> Option<String> {
        let state = self.state.borrow();
        let principal = &state.awaited.get(&origin)?.identity.principal;
        (principal.proof != Proof::Broker).then(|| principal.user.to_string())
    }

    /// Takes newer metadata.
    pub(crate) fn replace_image(&self, image: Arc<Image>, changes: &[Change]) {
        self.change(|state| state.replace_image(image, changes));
    }

    /// Lets the shard update the users' usage.
    pub(crate) fn count<T>(&self, count: impl FnOnce(&mut Census) -> T) -> T {
        self.change(|state| count(&mut state.census))
    }

    /// From now on every event is sent at once.
    pub(crate) fn begin_stop(&self) {
        self.change(|state| state.outbox.begin_stop());
    }

    /// The entries that the audit log is to get now.
    pub(crate) fn poll_entries(&self, now: Now) -> Option<Vec<AuditEntry>> {
        self.change(|state| state.outbox.poll_entries(now))
    }

    /// Takes the answer of the audit log, and returns the changes that wait no longer.
    pub(crate) fn handle_appended(
        &self,
        now: Now,
        result: Result<(), AuditError>,
    ) -> Vec<(Origin, Verdict)> {
        self.change(|state| state.handle_appended(now, result))
    }

    /// When the next audit entries or usage reports are due.
    #[inline]
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.due.get()
    }

    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state.borrow_mut();
        let result = change(&mut state);
        state.edition += u64::from(state.census.take_newly_full());
        debug_assert!(
            state
                .held
                .front()
                .is_none_or(|(position, ..)| *position > state.outbox.durable()),
            "no change waits for an entry that is durable"
        );
        let news = state.census.has_news().then_some(Instant::ZERO);
        self.due.set(news.or_else(|| state.outbox.poll_timeout()));
        result
    }
}

impl Authorizer for Guard {
    fn enter(&self, now: Now, connection: ConnectionId, principal: Arc<Principal>) {
        self.change(|state| state.enter(now, connection, principal));
    }

    fn permits(
        &self,
        connection: ConnectionId,
        operation: Operation,
        resource: Resource<'_>,
    ) -> bool {
        let mut state = self.state.borrow_mut();
        let identity = state.identity_of(connection);
        identity.is_some_and(|identity| {
            state
                .image
                .acls()
                .decide(&identity.subject, operation, resource)
                .is_allowed()
        })
    }

    fn require(
        &self,
        now: Now,
        connection: ConnectionId,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<(), Denied> {
        self.change(|state| {
            let kind = resource.kind();
            let identity = state
                .identity_of(connection)
                .ok_or(Denied { operation, kind })?;
            state.judge(now, &identity).require(operation, resource)
        })
    }
}

impl State {
    fn enter(&mut self, now: Now, connection: ConnectionId, principal: Arc<Principal>) {
        assert!(
            principal.proof != Proof::Broker,
            "no login gives the broker's own rights (V9)"
        );
        let known = self.passports.get(&connection);
        let is_renewal = known.is_some_and(|known| known.identity.principal.user == principal.user);
        // A renewed token may have other roles, so nothing of the old passport stays.
        self.leave(connection);
        let refusal = if !self.image.knows(&principal) {
            Some(REMOVED)
        } else if !is_renewal && !self.census.has_room_for(&principal.user) {
            Some("the user has reached the quota max_connections")
        } else {
            None
        };
        let identity = self.identify(principal);
        let (result, rule) = match refusal {
            Some(reason) => (AuditResult::Denied, reason),
            None => (AuditResult::Allowed, identity.proof()),
        };
        self.outbox.note(
            now,
            identity.event(
                (
                    "LOGIN",
                    crate::login::audited_resource(identity.principal.token.as_deref()),
                ),
                result,
                rule.to_owned(),
            ),
        );
        if let Some(reason) = refusal {
            return self.dismissed.push((connection, reason));
        }
        debug_assert!(
            !self.passports.contains_key(&connection),
            "a connection is counted once"
        );
        self.census.connect(&identity.principal.user);
        self.passports.insert(connection, Passport::new(identity));
    }

    fn leave(&mut self, connection: ConnectionId) {
        if let Some(passport) = self.passports.remove(&connection) {
            self.remembered -= passport.topic_count();
            self.census.disconnect(&passport.identity.principal.user);
            debug_assert!(
                !self.passports.is_empty() || self.remembered == 0,
                "only passports remember topics"
            );
        }
    }

    fn replace_image(&mut self, image: Arc<Image>, changes: &[Change]) {
        self.image = image;
        let is_replaced = changes.contains(&Change::Everything);
        let has_users_changed = is_replaced || changes.contains(&Change::UsersChanged);
        // A name that was decided may belong to another creator after a deletion.
        let is_deletion = |change: &Change| matches!(change, Change::TopicDeleted(_));
        if has_users_changed
            || changes.contains(&Change::AclsChanged)
            || changes.iter().any(is_deletion)
        {
            self.edition += 1;
        }
        if is_replaced || changes.contains(&Change::QuotasChanged) {
            self.census.replace_quotas(self.image.quotas().clone());
        }
        if has_users_changed {
            let removed = self
                .passports
                .iter()
                .filter(|(_, one)| !self.image.knows(&one.identity.principal));
            self.dismissed
                .extend(removed.map(|(connection, _)| (*connection, REMOVED)));
            self.dismissed.sort_unstable();
        }
    }

    /// The identity of a connection by the present metadata.
    fn identity_of(&mut self, connection: ConnectionId) -> Option<Rc<Identity>> {
        let identity = self.refreshed(&self.passports.get(&connection)?.identity);
        debug_assert!(
            identity.principal.proof != Proof::Broker,
            "no connection has the broker's own rights (V9)"
        );
        self.passports.get_mut(&connection)?.identity = Rc::clone(&identity);
        Some(identity)
    }

    fn refreshed(&self, identity: &Rc<Identity>) -> Rc<Identity> {
        debug_assert!(identity.edition <= self.edition, "editions only rise");
        match identity.edition == self.edition {
            true => Rc::clone(identity),
            false => self.identify(Arc::clone(&identity.principal)),
        }
    }

    fn identify(&self, principal: Arc<Principal>) -> Rc<Identity> {
        let subject = self.image.subject(&self.config.access, &principal);
        Rc::new(Identity {
            principal,
            subject,
            edition: self.edition,
        })
    }
}

const REMOVED: &str = "the user or token was removed";
