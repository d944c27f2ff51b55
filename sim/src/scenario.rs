//! Runs a workload against a world, with crashes, and judges it.
//!
//! Owns: producers, the moments of crashes, the final reading.
//! Never: ends before every acknowledged record has been read back.
//! Invariants: bounded in virtual time and in steps; a run that does not finish is a failure with its seed.
//! Source: docs/design/testing.md#simulation (two phases: safety, then liveness).

use std::collections::BTreeMap;
use std::time::Duration;

use api::quota::Rate;
use kafka_wire::CreateTopicsRequest;

use crate::client::{CREATE, Producer, Reader, Wanted, Writes, creation, response};
use crate::committer::Committer;
use crate::member::{Protocol, Team};
use crate::network::{Network, Target};
use crate::oracle;
use crate::table::Table;
use crate::transactor::Transactor;
use crate::world::World;

/// Topic of every run.
const TOPIC: &str = "ticks";
/// Topic of its transactions: their markers leave gaps.
const TRADES: &str = "trades";
/// Its compacted topic.
const PRICES: &str = "prices";
/// Tombstones go with the second compaction that sees them.
const COMPACTED: [(&str, &str); 2] = [("cleanup.policy", "compact"), ("delete.retention.ms", "0")];

/// Virtual time after which a run that has not ended is stuck.
const STUCK_AFTER: Duration = Duration::from_secs(20);

/// The parameters of a run.
#[derive(Clone, Copy, Debug)]
pub struct Scenario {
    /// Everything that is random comes from it.
    pub seed: u64,
    /// Cores of the broker.
    pub cores: u16,
    /// Producers.
    pub producers: u32,
    /// Groups whose offsets are committed.
    pub groups: u32,
    /// Transactional producers.
    pub transactors: u32,
    /// Members of a consumer group, and as many of a streams group.
    pub members: u32,
    /// Whether a client writes keys and tombstones to a compacted topic.
    pub has_table: bool,
    /// Crashes.
    pub crashes: u32,
    /// Mean virtual time between crashes.
    pub between: Duration,
    /// Whether the disk honours durability.
    pub disk: Honesty,
    /// Bytes that all clients together may write in a second.
    pub rate: Option<Rate>,
}

/// Whether a disk keeps the writes that it reported durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Honesty {
    /// It keeps them.
    Honest,
    /// A crash loses its newest writes, which the checks must detect.
    Lying,
}

/// How a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// Hash of everything that happened.
    pub trace: u64,
    /// Records acknowledged.
    pub acknowledged: u64,
    /// Offset commits acknowledged.
    pub commits: u64,
    /// Transactions whose commit was acknowledged.
    pub transactions: u64,
    /// Logs that the broker compacted.
    pub compactions: u64,
    /// Records that compaction removed from the compacted topic, at least.
    pub removed: u64,
    /// Changes of a member's assignment.
    pub reassignments: u64,
    /// Durable writes of the broker.
    pub writes: u64,
}

impl Scenario {
    /// A run of two cores with three producers.
    #[must_use]
    pub const fn new(seed: u64) -> Self {
        Self {
            seed,
            cores: 2,
            producers: 3,
            groups: 3,
            transactors: 2,
            members: 0,
            has_table: true,
            crashes: 4,
            between: Duration::from_millis(30),
            disk: Honesty::Honest,
            rate: None,
        }
    }

    /// Runs it.
    ///
    /// # Errors
    /// One sentence with the seed: what was lost, or that the run is stuck.
    pub fn run(&self) -> Result<Outcome, String> {
        let mut world = World::new(self.seed, self.cores);
        let partitions = create_topic(&mut world, TOPIC, &[]);
        create_topic(&mut world, TRADES, &[]);
        let table = self.has_table.then(|| {
            create_topic(&mut world, PRICES, &COMPACTED);
            Table::new(PRICES)
        });
        if let Some(rate) = self.rate {
            world.limit(rate);
        }
        if self.disk == Honesty::Lying {
            world.disk_mut().lie();
        }
        let names = 0..self.producers;
        let mut clients = Clients {
            table,
            teams: [Protocol::Consumer, Protocol::Streams]
                .map(|protocol| Team::new(protocol, self.members, (TOPIC, partitions))),
            producers: names
                .map(|name| Producer::new(name, TOPIC, partitions))
                .collect(),
            committers: (0..self.groups)
                .map(|number| Committer::new(number, TOPIC, partitions))
                .collect(),
            transactors: (0..self.transactors)
                .map(|number| Transactor::new(number, TRADES, partitions))
                .collect(),
        };
        for _ in 0..self.crashes {
            let spread = u64::try_from(self.between.as_nanos())
                .unwrap_or(u64::MAX)
                .saturating_mul(2);
            let pause = Duration::from_nanos(world.prng().below(spread));
            let until = world.now().instant.after(pause);
            while world.now().instant < until {
                clients.work(&mut world, Writes::More);
                advance(&mut world, 20);
                clients.verdict().map_err(|what| self.failed(&what))?;
            }
            world.crash().map_err(|what| self.failed(&what))?;
        }
        self.run_until_idle(&mut world, &mut clients)?;
        self.judge(&mut world, partitions, &clients.producers)?;
        self.judge_commits(&mut world, &mut clients.committers)?;
        self.judge_transactions(&mut world, partitions, &mut clients.transactors)?;
        let removed = self.judge_table(&mut world, clients.table.as_ref())?;
        Ok(Outcome {
            removed,
            reassignments: clients.teams.iter().map(Team::reassignments).sum(),
            trace: world.trace(),
            acknowledged: clients
                .producers
                .iter()
                .map(|producer| producer.acknowledged().len() as u64)
                .sum(),
            commits: clients.committers.iter().map(Committer::acknowledged).sum(),
            transactions: clients.transactors.iter().map(Transactor::committed).sum(),
            compactions: world.compactions(),
            writes: world.disk_mut().writes(),
        })
    }

    fn run_until_idle(&self, world: &mut World, clients: &mut Clients) -> Result<(), String> {
        let limit = world.now().instant.after(STUCK_AFTER);
        while !clients.are_idle() {
            clients.work(world, Writes::Nothing);
            advance(world, 20);
            clients.verdict().map_err(|what| self.failed(&what))?;
            if world.now().instant > limit {
                return Err(self.failed("producers are not answered, or groups do not settle"));
            }
        }
        Ok(())
    }

    fn judge(
        &self,
        world: &mut World,
        partitions: i32,
        producers: &[Producer],
    ) -> Result<(), String> {
        for partition in 0..partitions {
            let reader = self.read(world, Reader::new(TOPIC, partition, Wanted::All))?;
            oracle::check(partition, reader.records(), producers)
                .map_err(|what| self.failed(&what))?;
        }
        Ok(())
    }

    /// Returns how many records compaction removed.
    fn judge_table(&self, world: &mut World, table: Option<&Table>) -> Result<u64, String> {
        let Some(table) = table else { return Ok(0) };
        let prices = self.read(world, Reader::new(PRICES, 0, Wanted::All))?;
        table.judge(&prices).map_err(|what| self.failed(&what))
    }

    fn read(&self, world: &mut World, mut reader: Reader) -> Result<Reader, String> {
        let limit = world.now().instant.after(STUCK_AFTER);
        while !reader.is_done() {
            reader.work(world);
            advance(world, 20);
            if let Some(finding) = reader.finding() {
                return Err(self.failed(finding));
            }
            if world.now().instant > limit {
                return Err(self.failed(&format!("{reader} does not reach the end")));
            }
        }
        Ok(reader)
    }

    fn judge_transactions(
        &self,
        world: &mut World,
        partitions: i32,
        transactors: &mut [Transactor],
    ) -> Result<(), String> {
        let limit = world.now().instant.after(STUCK_AFTER);
        while !transactors.iter().all(Transactor::is_done) {
            transactors.iter_mut().for_each(|one| one.fetch(world));
            advance(world, 20);
            if let Some(finding) = transactors.iter().find_map(Transactor::finding) {
                return Err(self.failed(finding));
            }
            if world.now().instant > limit {
                return Err(self.failed("offsets of transactions stay undecided"));
            }
        }
        let mut read = BTreeMap::new();
        for partition in 0..partitions {
            let reader = Reader::new(TRADES, partition, Wanted::Committed);
            let reader = self.read(world, reader)?;
            let values = reader.records().iter().map(|(_, value)| value.clone());
            read.insert(partition, values.collect());
        }
        let mut judged = transactors.iter().map(|one| one.judge(&read));
        judged.try_for_each(|one| one.map_err(|what| self.failed(&what)))
    }

    fn judge_commits(&self, world: &mut World, committers: &mut [Committer]) -> Result<(), String> {
        let limit = world.now().instant.after(STUCK_AFTER);
        while !committers.iter().all(Committer::is_done) {
            committers
                .iter_mut()
                .for_each(|committer| committer.fetch(world));
            advance(world, 20);
            if world.now().instant > limit {
                return Err(self.failed("committed offsets are not answered"));
            }
        }
        match committers.iter().find_map(Committer::finding) {
            Some(finding) => Err(self.failed(finding)),
            None => Ok(()),
        }
    }

    fn failed(&self, what: &str) -> String {
        format!("seed {:#x}: {what}", self.seed)
    }
}

/// All clients of one world.
#[derive(Debug)]
struct Clients {
    producers: Vec<Producer>,
    committers: Vec<Committer>,
    transactors: Vec<Transactor>,
    table: Option<Table>,
    teams: [Team; 2],
}

impl Clients {
    fn work(&mut self, world: &mut World, writes: Writes) {
        self.producers
            .iter_mut()
            .for_each(|producer| producer.work(world, writes));
        self.transactors
            .iter_mut()
            .for_each(|transactor| transactor.work(world, writes));
        if let Some(table) = &mut self.table {
            table.work(world, writes);
        }
        for team in &mut self.teams {
            team.work(world, writes);
        }
        if writes == Writes::More {
            self.committers
                .iter_mut()
                .for_each(|committer| committer.commit(world));
        }
    }

    fn are_idle(&self) -> bool {
        self.producers.iter().all(Producer::is_idle)
            && self.transactors.iter().all(Transactor::is_idle)
            && self.table.as_ref().is_none_or(Table::is_idle)
            && self.teams.iter().all(Team::is_settled)
    }

    fn verdict(&self) -> Result<(), String> {
        let producers = self.producers.iter().filter_map(Producer::finding);
        let committers = self.committers.iter().filter_map(Committer::finding);
        let transactors = self.transactors.iter().filter_map(Transactor::finding);
        let teams = self.teams.iter().filter_map(Team::finding);
        match producers
            .chain(committers)
            .chain(transactors)
            .chain(teams)
            .next()
        {
            Some(finding) => Err(finding.to_owned()),
            None => Ok(()),
        }
    }
}

/// Lets up to `steps` things happen; at least a little time passes.
fn advance(world: &mut World, steps: u32) {
    let until = world.now().instant.after(Duration::from_millis(1));
    for _ in 0..steps {
        if !world.step(until) {
            return;
        }
    }
}

fn create_topic(world: &mut World, name: &str, configs: &[(&str, &str)]) -> i32 {
    const PARTITIONS: i32 = 4;

    let connection = world.connect();
    world.send(
        connection,
        Target::Any,
        creation(name, (PARTITIONS, 1), configs),
    );
    let limit = world.now().instant.after(STUCK_AFTER);
    loop {
        advance(world, 20);
        let inbox = world.inbox(connection);
        let answer = inbox.and_then(|inbox| response::<CreateTopicsRequest>(inbox, CREATE));
        if let Some((_, answer)) = answer {
            let code = answer.topics.first().map_or(-1, |topic| topic.error_code);
            assert_eq!(code, 0, "the topic is created");
            return PARTITIONS;
        }
        assert!(world.now().instant < limit, "creating a topic is answered");
    }
}
