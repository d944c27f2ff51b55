//! One core's broker: composes partitions, groups, metadata and the store.
//!
//! Owns: dispatch of inputs and the order of outputs.
//! Never: looks inside a batch beyond what `BatchInfo` says (except the deep checks of docs/design/kafka.md#validation).
//! Invariants: every command gets exactly one reply (except cancellations).
//! Source: docs/design/runtime.md#contracts.

mod admin;
mod ahead;
mod append;
mod behind;
mod calls;
mod commit;
mod compare;
mod conditions;
mod confirm;
mod control;
mod dead_letters;
mod delays;
mod departures;
mod directory;
mod duplicates;
mod elections;
mod errands;
mod fetch;
mod follow;
mod groups;
mod guard;
mod handover;
mod heal;
mod inherited;
mod keys;
mod lead;
mod leaders;
mod levels;
mod links;
mod login;
mod lookup;
mod mirror;
mod moves;
mod near;
mod notary;
mod producer_ids;
mod proposals;
mod pulls;
mod push;
mod queue_heritage;
mod queue_settings;
mod queues;
mod quotas;
mod reconcile;
mod relay;
mod reports;
mod retention;
mod roles;
mod shares;
mod sides;
mod stop;
mod succession;
mod survey;
mod throttle;
mod transactions;
mod views;

use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

use api::quota::Till;
use api::{
    ClusterCommand, ClusterReply, Command, Origin, PartitionCommand, ProducerCommand, Reply, Ticket,
};
use model::fatal::Fatal;
use model::ids::{BrokerId, MetaIndex, ShardId, TopicPartition};
use model::meter::table::{CoreMeters, ShardMeters};
use model::prng::Prng;
use model::time::{Instant, Now};
use storage::{Alarm, Io, IoId, IoOutcome, LogId, Store, StoreEvent};

use crate::config::BrokerConfig;
use crate::coordinator::Host;
use crate::deadlines::{Deadlines, TimerId};
use crate::group::{GroupConfig, Groups};
use crate::login::Logins;
use crate::metadata::{Image, Routes, telemetry};
use crate::partition::lookup::Deleter;
use crate::peer::{PeerInput, PeerOutput};
use crate::ports::{CoreMessage, Proposal};
use crate::quota::Ledger;
use crate::schema::Checks;
use crate::security::Guard;
use crate::txn::{TransactionConfig, Transactions};
use departures::Departures;
use directory::Directory;
use errands::Errands;
use fetch::Retries;
use groups::ImageTopics;
use guard::Weighing;
use links::Peers;
use notary::Notary;
use producer_ids::ProducerIds;
use proposals::Proposals;
use relay::Relays;
use stop::Phase;
use transactions::Joins;

/// Settings of a shard.
#[derive(Clone, Debug)]
pub struct ShardConfig {
    /// This shard.
    pub shard: ShardId,
    /// The number of cores.
    pub shards: u16,
    /// The operator's settings.
    pub broker: Arc<BrokerConfig>,
    /// Seed of all randomness (topic ids, member ids, producer jitter).
    pub seed: u64,
    /// Seed for secrets.
    pub secret: [u8; 32],
}

/// One event.
#[derive(Debug)]
pub enum Input {
    /// A front end asks.
    Command {
        /// Where the reply goes.
        origin: Origin,
        /// The command.
        command: Command,
    },
    /// An I/O of this shard's store ended.
    Io {
        /// Its id.
        id: IoId,
        /// Its outcome.
        outcome: IoOutcome,
    },
    /// The control core speaks.
    Control(CoreMessage),
    /// An event of a link to another broker.
    Peer(PeerInput),
    /// The reply to an [`Output::Ask`].
    Answered {
        /// Its ticket.
        ticket: Ticket,
        /// The answer.
        reply: Reply,
    },
    /// `poll_timeout` is due.
    Timeout,
    /// The shell fed everything it had: groups may be closed and written.
    RoundEnd,
}

/// An action for the shell.
#[derive(Debug)]
pub enum Output {
    /// Send a reply home.
    Reply {
        /// The destination.
        origin: Origin,
        /// The reply.
        reply: Reply,
    },
    /// Run a command without authorizing it. The shard's own answers come back as
    /// [`Input::Answered`].
    Ask {
        /// The shard itself, or a client whose command the guard has authorized and held.
        origin: Origin,
        /// The command, boxed because this is the rarest and largest output.
        command: Box<Command>,
    },
    /// Carry out an I/O.
    Io(Io),
    /// Act on a link to another broker.
    Peer(PeerOutput),
    /// Hand to the control core.
    Propose(Proposal),
    /// Tell the control core that metadata up to this index is applied here.
    Applied(MetaIndex),
    /// Tell an operator.
    Alarm(Alarm),
    /// The orderly stop is complete; everything is durable.
    Stopped,
}

/// The purpose of a shard timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Due {
    /// A parked fetch.
    Fetch(LogId, Origin),
    /// A metadata change is not committed yet.
    Proposal(u64),
    /// A client waits for a producer id.
    ProducerId(Origin),
    /// An errand has no answer yet.
    Errand(Ticket),
    /// A guest's command is tried again.
    Relay(Origin),
    /// Stored bytes are added up.
    Weighing,
    /// The audit log is signed.
    AuditHead,
    /// A backup has held transaction markers back for too long.
    MarkerHold,
    /// Links beat, and leaders check their followers.
    PeerTick,
    /// Replication has more to send.
    PeerRound,
    /// The controller has not fenced a broker whose link broke.
    Verdict(BrokerId),
    /// Clients no longer hear of a fenced broker.
    Unlisting(BrokerId),
    /// Queues have work.
    Queues,
    /// Partitions that load their ids have their turns.
    IdLoads,
    /// Expired ids are freed.
    IdSweep,
    /// A lock, a pause or a wait ends in the queues of this log.
    Queue(LogId),
    /// Something that waits in a partition may be due.
    Delay(LogId),
    /// Partitions with delayed records have their turns.
    Delays,
    /// A key index has unfinished work.
    Key(LogId),
    /// Key indexes have their turns.
    Keys,
    /// A fetch from a view has waited long enough.
    View(Origin),
    /// Fetches from views have their turns.
    Views,
    /// The orderly stop begins.
    Stop,
}

/// One core's broker.
#[derive(Debug)]
pub struct Shard {
    config: ShardConfig,
    store: Store,
    image: Arc<Image>,
    /// Leaders that another broker knows, while no controller answers.
    routes: Option<Arc<Routes>>,
    departures: Departures,
    duplicates: Box<duplicates::Duplicates>,
    directory: Directory,
    peers: Peers,
    groups: Host<Groups>,
    transactions: Host<Transactions>,
    errands: Errands,
    joins: Joins,
    relays: Relays,
    queues: queues::Queues,
    chores: shares::Chores,
    marker_hold: Option<TimerId>,
    calls: calls::Calls,
    schemas: Checks,
    deadlines: Deadlines<Due>,
    retries: Retries,
    delays: delays::Delays,
    keys: keys::Keys,
    /// The machines that follow a log. One number stands for all, so that other topics pay one branch.
    log_watchers: usize,
    views: views::Views,
    proposals: Proposals,
    producer_ids: ProducerIds,
    quotas: Rc<Ledger>,
    guard: Option<Rc<Guard>>,
    notary: Notary,
    holding: retention::Holding,
    weighing: Weighing,
    prng: Prng,
    logins: Logins,
    outputs: VecDeque<Output>,
    phase: Phase,
    meters: Arc<ShardMeters>,
}

impl Shard {
    /// A shard over a recovered store. Logs that the image does not know are kept and reported by
    /// [`Self::orphans`]; only those of topics known to be deleted are removed.
    ///
    /// # Panics
    /// If the configuration names a shard that does not exist.
    #[must_use]
    pub fn new(config: ShardConfig, store: Store, image: Arc<Image>, now: Now) -> Self {
        let logins = Logins::new(config.broker.login.clone(), &config.secret);
        assert!(
            config.shard.get() < config.shards,
            "this shard is one of the shards"
        );
        // Shards must not draw the same ids: spread the seed by the shard's number.
        let mut prng = Prng::new(config.seed ^ (u64::from(config.shard.get()) << 48));
        let groups = Groups::new(GroupConfig::from(&*config.broker), prng.next_u64());
        let transactions = Transactions::new(TransactionConfig::from(&image, &config.broker));
        let quotas = Ledger::new(config.shard, config.shards, image.quotas().clone());
        let meters = Arc::<ShardMeters>::default();
        let guard = config.broker.access.is_enforced.then(|| {
            Guard::new(
                config.shard,
                Arc::clone(&config.broker),
                Arc::clone(&image),
                Arc::clone(&meters),
            )
        });
        let mut shard = Self {
            config,
            store,
            image,
            directory: Directory::default(),
            peers: Peers::default(),
            groups: Host::new(groups),
            transactions: Host::new(transactions),
            errands: Errands::default(),
            joins: Joins::default(),
            relays: Relays::default(),
            queues: queues::Queues::default(),
            chores: shares::Chores::default(),
            marker_hold: None,
            calls: calls::Calls::default(),
            schemas: Checks::default(),
            deadlines: Deadlines::default(),
            retries: Retries::default(),
            delays: delays::Delays::default(),
            keys: keys::Keys::default(),
            log_watchers: 0,
            views: views::Views::default(),
            routes: None,
            departures: Departures::default(),
            duplicates: Box::default(),
            proposals: Proposals::default(),
            producer_ids: ProducerIds::default(),
            quotas: Rc::new(quotas),
            guard: guard.map(Rc::new),
            notary: Notary::default(),
            holding: retention::Holding::default(),
            weighing: Weighing::default(),
            prng,
            logins,
            outputs: VecDeque::new(),
            phase: Phase::Running,
            meters,
        };
        shard.reconcile(now);
        shard.begin_weighing(now);
        shard.finish_input(now);
        shard
    }

    /// Feeds one event; runs to completion.
    ///
    /// # Errors
    /// A write or flush that failed or timed out (A10): the process must end.
    pub fn handle(&mut self, now: Now, input: Input) -> Result<(), Fatal> {
        match input {
            Input::Command { origin, command } => self.handle_command(now, origin, command),
            Input::Io { id, outcome } => self.store.handle_io(now, id, outcome)?,
            Input::Control(message) => self.handle_control(now, message),
            Input::Peer(input) => self.handle_peer(now, input),
            Input::Answered { ticket, reply } => self.handle_answered(now, ticket, reply),
            Input::Timeout => self.handle_timeout(now)?,
            Input::RoundEnd => {
                if self.peers.is_active {
                    self.close_peer_round(now);
                }
                self.store.close_round(now);
                self.retries.begin_round();
            }
        }
        self.finish_input(now);
        Ok(())
    }

    /// Next thing to carry out, oldest first.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs
            .pop_front()
            .or_else(|| self.store.poll_io().map(Output::Io))
    }

    /// When `Input::Timeout` is next due; an instant in the past while work is left over.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        let left_over = self.has_left_over().then_some(Instant::ZERO);
        let sources = [
            left_over,
            self.deadlines.next(),
            self.groups.poll_timeout(),
            self.transactions.poll_timeout(),
            self.store.poll_timeout(),
        ];
        let due = sources.into_iter().flatten().min();
        let guard = self.guard.as_ref().and_then(|guard| guard.poll_timeout());
        match (self.quotas.edition(), guard) {
            (0, None) => due,
            _ => due
                .into_iter()
                .chain(guard)
                .chain(self.quotas.poll_timeout())
                .min(),
        }
    }

    /// Logs in the store that belong to no replica of this shard and are not known to be deleted.
    /// They are not served and not touched.
    #[must_use]
    pub fn orphans(&self) -> Vec<TopicPartition> {
        self.directory.orphans().collect()
    }

    /// Registers the metrics of this shard and its components with those of its core.
    pub fn show_meters(&self, core: &mut CoreMeters) {
        core.shard = Arc::clone(&self.meters);
        core.store = self.store.meters();
        core.groups = self.groups.guest().meters();
    }

    /// The shard's current metadata.
    #[must_use]
    pub fn image(&self) -> &Arc<Image> {
        &self.image
    }

    fn handle_command(&mut self, now: Now, origin: Origin, command: Command) {
        if self.phase != Phase::Running {
            self.refuse_stopping(origin, command);
            return;
        }
        if origin.caller.is_guest() && self.is_relayed(&command) {
            return self.relay(now, origin, command);
        }
        match command {
            Command::Partition(command) => self.handle_partition_command(now, origin, command),
            Command::Topic(command) => self.handle_topic_command(now, origin, command),
            Command::Cluster(command) => self.handle_cluster_command(now, origin, command),
            Command::Config(command) => self.handle_config_command(now, origin, command),
            Command::Group(command) => self.handle_group_command(now, origin, command),
            Command::Coordinator(command) => {
                self.handle_coordinator_command(now, origin, &command);
            }
            Command::Transaction(command) => {
                self.handle_transaction_command(now, origin, command);
            }
            Command::Queue(command) => self.handle_queue_command(now, origin, command),
            Command::Acl(command) => self.handle_acl_command(now, origin, command),
            Command::Audit(command) => self.handle_audit_command(now, origin, command),
            Command::Survey(command) => self.handle_survey_command(now, origin, command),
            Command::Quota(command) => self.handle_quota_command(now, origin, command),
            Command::Login(command) => self.handle_login_command(now, origin, command),
            Command::Producer(ProducerCommand::InitId) => {
                self.want_producer_id(now, (origin, None));
            }
        }
    }

    fn handle_cluster_command(&mut self, now: Now, origin: Origin, command: ClusterCommand) {
        match command {
            ClusterCommand::Quorum => self.ask_quorum(now, origin),
            ClusterCommand::Invite(ttl) => self.invite(now, origin, ttl),
            ClusterCommand::Mirror(change) => self.change_mirror(now, origin, change),
            ClusterCommand::Levels => self.describe_levels(origin),
            ClusterCommand::RaiseLevel(raise) => self.raise_level(now, origin, raise),
            ClusterCommand::Pulse => self.take_pulse(now, origin),
            ClusterCommand::Elect(all) => self.elect_preferred(now, origin, all),
            ClusterCommand::ElectUnclean(wanted) => self.elect_unclean(now, origin, *wanted),
            ClusterCommand::Reassign(wanted) => self.reassign(now, origin, *wanted),
            ClusterCommand::SetDuty(wanted) => self.set_duty(now, origin, *wanted),
            ClusterCommand::Moves => {
                self.reply(origin, ClusterReply::Moves(Ok(self.image.moves())))
            }
            ClusterCommand::Telemetry(client) => {
                let plan = telemetry::plan(&self.image, &client, self.prng.bytes16());
                self.reply(origin, ClusterReply::Telemetry(Ok(plan)));
            }
        }
    }

    fn handle_partition_command(&mut self, now: Now, origin: Origin, command: PartitionCommand) {
        debug_assert_eq!(
            self.phase,
            Phase::Running,
            "a stopping shard refuses commands"
        );
        match command {
            PartitionCommand::Append(append) => self.append(now, origin, append),
            PartitionCommand::Fetch(fetch) => self.fetch(now, origin, fetch),
            PartitionCommand::CancelFetch {
                topic,
                partition,
                ticket,
            } => {
                self.cancel_fetch(now, Origin { ticket, ..origin }, &(topic, partition));
            }
            PartitionCommand::ListOffset(query) => self.list_offset(now, origin, query),
            PartitionCommand::EpochEnd(query) => self.epoch_end(now, origin, &query),
            PartitionCommand::Producers { topic, partition } => {
                self.producers(origin, &(topic, partition));
            }
            PartitionCommand::DeleteRecords(deletion) => {
                self.delete_records(now, origin, &deletion, Deleter::Client);
            }
            PartitionCommand::Trim(deletion) => {
                self.delete_records(now, origin, &deletion, Deleter::Mirror);
            }
            PartitionCommand::EndTransaction(end) => self.end_transaction(now, origin, &end),
            PartitionCommand::AppendIf(conditional) => self.append_if(now, origin, *conditional),
            PartitionCommand::Place(place) => self.place_run(now, origin, place),
            PartitionCommand::Delay(command) => self.handle_delay_command(now, origin, &command),
            PartitionCommand::Key(command) => self.handle_key_command(now, origin, command),
        }
    }

    // Inside `handle`, its many arms cost every other input registers (perf/ratchet).
    #[inline(never)]
    fn handle_timeout(&mut self, now: Now) -> Result<(), Fatal> {
        let mut has_id_loads = false;
        let mut has_delays = false;
        let mut has_keys = false;
        let mut has_views = false;
        while let Some(due) = self.deadlines.pop_due(now.instant) {
            match due {
                Due::Fetch(log, origin) => self.expire_fetch(now, log, origin),
                Due::Proposal(id) => self.expire_proposal(id),
                Due::ProducerId(origin) => self.expire_producer_id(origin),
                Due::Errand(ticket) => self.expire_errand(now, ticket),
                Due::Relay(origin) => self.resume_relay(now, origin),
                Due::Weighing => self.weigh(now),
                Due::AuditHead => self.sign_chain(now),
                Due::MarkerHold => self.release_markers(now),
                Due::PeerTick => self.tick_peers(now),
                Due::PeerRound => self.begin_peer_round(),
                Due::Verdict(broker) => self.end_wait(broker),
                Due::Unlisting(broker) => self.unlist(broker),
                Due::IdLoads => has_id_loads = true,
                Due::IdSweep => self.sweep_ids(now),
                Due::Queues => self.serve_queues(now),
                Due::Queue(log) => self.expire_queue_timer(log),
                Due::Delay(log) => self.expire_delay(log),
                Due::Delays => has_delays = true,
                Due::Key(log) => self.expire_key_timer(log),
                Due::Keys => has_keys = true,
                Due::View(origin) => self.expire_view_fetch(origin),
                Due::Views => has_views = true,
                Due::Stop => self.begin_stop(now),
            }
        }
        if has_id_loads {
            self.run_id_loads(now);
        }
        if has_delays {
            self.run_delays(now);
        }
        if has_keys {
            self.run_keys(now);
        }
        if has_views {
            self.run_views(now);
        }
        debug_assert!(
            self.marker_hold.is_none() || !self.deadlines.is_empty(),
            "a hold on markers has a deadline"
        );
        self.report_charges(now);
        self.serve_guard(now);
        let topics = ImageTopics(&self.image, &self.config.broker);
        self.groups.handle_timeout(now, &topics);
        self.transactions.handle_timeout(now, &topics);
        self.store.handle_timeout(now)
    }

    /// Processes all effects of an input, then does a bounded amount of deferred work.
    fn finish_input(&mut self, now: Now) {
        self.react(now);
        if self.has_left_over() {
            self.retry_parked(now);
            self.load_groups(now);
            self.react(now);
        }
        if self.phase == Phase::Stopping {
            self.settle_stop(now);
        }
        debug_assert!(
            self.phase != Phase::Stopped || self.store.is_shut_down(),
            "a stopped shard has a stopped store"
        );
    }

    fn react(&mut self, now: Now) {
        loop {
            while let Some(event) = self.store.poll_event() {
                self.handle_event(now, &event);
            }
            let output = self.groups.poll_output();
            if let Some(output) = output.or_else(|| self.transactions.poll_output()) {
                self.handle_coordinator_output(now, output);
            } else if let Some(marking) = self.transactions.guest_mut().poll_marking() {
                self.ask_for_marker(now, marking);
            } else {
                return;
            }
        }
    }

    fn handle_event(&mut self, now: Now, event: &StoreEvent) {
        match *event {
            StoreEvent::Advanced(log) => self.handle_advanced(now, log),
            StoreEvent::Readable(log) => self.handle_readable(log),
            StoreEvent::LogStartMoved(log) => self.handle_log_start_moved(now, log),
            StoreEvent::StartOffered(log, start) => _ = self.handle_start_offered(now, log, start),
            StoreEvent::Cut(log) => self.subscribe(log),
            StoreEvent::Holed(log) => {
                self.handle_holed(log);
            }
            StoreEvent::Alarm(alarm) => self.handle_alarm(alarm),
        }
    }

    fn has_left_over(&self) -> bool {
        !self.retries.is_empty() || self.groups.can_load() || self.transactions.can_load()
    }

    fn reply(&mut self, origin: Origin, reply: impl Into<Reply>) {
        let reply = reply.into();
        self.outputs.push_back(Output::Reply { origin, reply });
    }
}
