//! Random clients of both protocols in one group, which moves from one to the other and back.
//!
//! Checked: no two clients read one partition; when faults end, everything is read.

use api::group::consumer::{AssignedTopic, Beat, Beaten, Wish};
use model::prng::Prng;

use super::readers::{ORDERS, joins, places};
use super::*;

const PARTITIONS: u32 = 4;

type Places = BTreeSet<TopicPartition>;

/// How a client shares partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// The broker assigns.
    Consumer,
    /// It gives everything up before it joins.
    Eager,
    /// It gives up what its assignment omits, and joins again.
    Cooperative,
}

/// The injected faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Faults {
    /// Clients come and go.
    Clients,
    /// The disk fails, and the broker restarts.
    Broker,
}

/// The response that a client waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Waits {
    Join(u64),
    Sync(u64),
    Beat(u64),
}

#[derive(Debug)]
struct Client {
    kind: Kind,
    id: String,
    instance: Option<String>,
    /// `None` before it joins.
    epoch: Option<Generation>,
    reads: Places,
    told: Places,
    waits: Option<Waits>,
    /// Sends a full heartbeat next.
    is_unsure: bool,
    must_rejoin: bool,
    is_away: bool,
}

fn orders(places: &Places) -> Vec<AssignedTopic> {
    let topic = AssignedTopic {
        id: ORDERS,
        name: "orders".into(),
        partitions: places.iter().map(|one| one.partition).collect(),
    };
    std::iter::once(topic)
        .filter(|topic| !topic.partitions.is_empty())
        .collect()
}

fn read(named: &[(String, Vec<PartitionId>)]) -> Places {
    let partitions = named.iter().flat_map(|(_, partitions)| partitions);
    let partitions: Vec<u32> = partitions.map(|one| one.get()).collect();
    places(&partitions)
}

/// Subscription of a classic client.
fn metadata(owned: &Places) -> Bytes {
    let owned: Vec<u32> = owned.iter().map(|one| one.partition.get()).collect();
    readers_moves::cooperative(&owned)
}

/// A leader's assignment: each member keeps a fair share of its partitions and gets unowned ones.
fn share_out(members: &[(String, Option<String>, Bytes)]) -> Vec<(String, Bytes)> {
    let owned = |metadata: &Bytes| read(&subscription::Subscription::read(metadata).unwrap().owned);
    let most = (PARTITIONS as usize).div_ceil(members.len().max(1));
    let mut free = places(&(0..PARTITIONS).collect::<Vec<_>>());
    let mut shares: Vec<(&String, Places)> = Vec::new();
    for (id, _, metadata) in members {
        let kept = owned(metadata).into_iter().filter(|one| free.remove(one));
        let kept: Vec<_> = kept.collect();
        shares.push((id, kept.into_iter().take(most).collect()));
    }
    for one in free {
        let least = shares.iter_mut().min_by_key(|(_, share)| share.len());
        least.unwrap().1.insert(one);
    }
    let shares = shares.into_iter().map(|(id, share)| {
        let assignment = subscription::assignment(&[0, 1], orders(&share));
        (id.clone(), assignment)
    });
    shares.collect()
}

impl Client {
    /// It is no member any more, and reads nothing.
    fn forget(&mut self) {
        self.epoch = None;
        self.reads.clear();
        self.told.clear();
        self.waits = None;
        self.must_rejoin = false;
    }

    fn key(&self) -> MemberKey {
        MemberKey {
            instance: self.instance.clone(),
            ..key(&self.id, self.epoch.unwrap())
        }
    }

    fn beat(&mut self) -> Beat {
        let whole = Beat {
            owned: Some(self.reads.clone()),
            wish: self.epoch.map_or(Wish::Join, Wish::Stay),
            instance: self.instance.clone(),
            ..joins(&self.id)
        };
        if self.is_unsure || self.epoch.is_none() {
            self.told.clone_from(&self.reads);
            return whole;
        }
        Beat {
            rebalance_timeout_ms: None,
            topics: None,
            owned: whole.owned.filter(|reads| *reads == self.told),
            ..whole
        }
    }

    fn hear_beat(&mut self, result: Result<Beaten, GroupError>, next: String) {
        match result {
            Ok(beaten) => {
                self.epoch = Some(beaten.epoch);
                self.is_unsure = false;
                if let Some(told) = beaten.assignment {
                    self.told = told;
                }
            }
            Err(GroupError::NotAvailable) => self.is_unsure = true,
            Err(GroupError::FencedEpoch) => self.forget(),
            Err(
                GroupError::UnknownMember
                | GroupError::FencedInstance
                | GroupError::UnreleasedInstance,
            ) => {
                self.forget();
                self.id = next;
            }
            Err(error) => panic!("fatal for {self:?}: {error:?}"),
        }
    }

    /// Drops a response, so the client sends a full heartbeat.
    fn lose_answer(&mut self) {
        if matches!(self.waits, Some(Waits::Beat(_))) {
            self.waits = None;
            self.is_unsure = true;
        }
    }

    /// Handles an error as a classic client does.
    fn hear_error(&mut self, error: GroupError) {
        match error {
            GroupError::UnknownMember | GroupError::FencedInstance => {
                self.forget();
                self.id.clear();
            }
            GroupError::IllegalGeneration => self.forget(),
            GroupError::RebalanceInProgress | GroupError::NotAvailable => self.must_rejoin = true,
            error => panic!("fatal for {self:?}: {error:?}"),
        }
    }

    fn hear_sync(&mut self, result: Result<Synced, GroupError>) {
        match result {
            Ok(synced) => {
                let given = read(&subscription::assigned(&synced.assignment).unwrap());
                self.must_rejoin = !self.reads.is_subset(&given);
                self.reads = given;
            }
            Err(error) => self.hear_error(error),
        }
    }

    /// Releases revoked partitions, or starts reading assigned ones.
    fn obey(&mut self) {
        if self.kind != Kind::Consumer {
            return;
        }
        if self.reads.is_subset(&self.told) {
            self.reads.clone_from(&self.told);
        } else {
            self.reads.retain(|one| self.told.contains(one));
        }
    }
}

struct World {
    bench: Bench,
    prng: Prng,
    clients: Vec<Client>,
    classic: Kind,
    ids: u64,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut prng = Prng::new(seed);
        let classic = match seed % 2 {
            0 => Kind::Eager,
            _ => Kind::Cooperative,
        };
        let has_statics = seed.is_multiple_of(3);
        let mut world = Self {
            bench: Bench::new(),
            clients: Vec::new(),
            classic,
            ids: 0,
            prng: Prng::new(prng.below(u64::MAX)),
        };
        for index in 0..2 + prng.below(4) {
            let mut client = Client {
                kind: Kind::Consumer,
                id: String::new(),
                instance: (has_statics && index.is_multiple_of(2)).then(|| format!("i{index}")),
                epoch: None,
                reads: Places::new(),
                told: Places::new(),
                waits: None,
                is_unsure: true,
                must_rejoin: false,
                is_away: false,
            };
            world.begin(&mut client);
            world.clients.push(client);
        }
        world
    }

    fn fresh_id(&mut self) -> String {
        self.ids += 1;
        format!("c{}", self.ids)
    }

    /// A process starts, with either protocol.
    fn begin(&mut self, client: &mut Client) {
        client.kind = match self.prng.below(2) {
            0 => Kind::Consumer,
            _ => self.classic,
        };
        client.id = match client.kind {
            Kind::Consumer => self.fresh_id(),
            Kind::Eager | Kind::Cooperative => String::new(),
        };
    }

    fn talk(&mut self, at: usize) {
        if self.clients[at].is_away {
            return;
        }
        match (self.clients[at].waits, self.clients[at].kind) {
            (Some(waits), _) => self.listen(at, waits),
            (None, Kind::Consumer) => {
                let beat = self.clients[at].beat();
                self.clients[at].waits = Some(Waits::Beat(self.bench.sends(beat)));
            }
            (None, Kind::Eager | Kind::Cooperative) => self.talk_classic(at),
        }
    }

    fn listen(&mut self, at: usize, waits: Waits) {
        let (Waits::Join(ticket) | Waits::Sync(ticket) | Waits::Beat(ticket)) = waits;
        let Some(reply) = self.bench.take(ticket) else {
            return;
        };
        let next = self.fresh_id();
        let client = &mut self.clients[at];
        client.waits = None;
        match reply {
            GroupReply::Beaten(result) => client.hear_beat(result, next),
            GroupReply::Synced(result) => client.hear_sync(result),
            GroupReply::Joined(Ok(joined)) => self.sync(at, joined),
            GroupReply::Joined(Err(refused)) => match refused.error {
                GroupError::MemberIdRequired => client.id = refused.member,
                error => client.hear_error(error),
            },
            other => panic!("{other:?}"),
        }
    }

    fn sync(&mut self, at: usize, joined: Joined) {
        let client = &mut self.clients[at];
        client.id.clone_from(&joined.member);
        client.epoch = Some(joined.generation);
        let assignments = match joined.leader == joined.member {
            true => share_out(&joined.members),
            false => Vec::new(),
        };
        let sync = Sync {
            key: client.key(),
            protocol_type: None,
            protocol: None,
            assignments,
        };
        client.waits = Some(Waits::Sync(self.bench.send(GroupCommand::Sync(sync))));
    }

    fn talk_classic(&mut self, at: usize) {
        let client = &mut self.clients[at];
        if client.epoch.is_some() && !client.must_rejoin {
            let result = self.bench.beat_key(client.key());
            if let Err(error) = result {
                client.hear_error(error);
            }
            return;
        }
        client.must_rejoin = false;
        if client.kind == Kind::Eager {
            client.reads.clear();
        }
        client.epoch = None;
        let join = Join {
            protocols: vec![("range".into(), metadata(&client.reads))],
            instance: client.instance.clone(),
            ..dynamic(&client.id)
        };
        client.waits = Some(Waits::Join(self.bench.join(join)));
    }

    /// Stops a client cleanly, or restarts it.
    fn come_or_go(&mut self, at: usize) {
        let mut client = self.clients.remove(at);
        if client.is_away {
            client.is_away = false;
            self.begin(&mut client);
        } else if client.epoch.is_some() && client.waits.is_none() {
            self.leave(&client);
            client.forget();
            client.is_away = true;
            client.is_unsure = true;
        }
        self.clients.insert(at, client);
    }

    fn leave(&mut self, client: &Client) {
        if client.kind == Kind::Consumer {
            let wish = match client.instance {
                Some(_) => Wish::Pause,
                None => Wish::Leave,
            };
            self.bench.sends(Beat {
                instance: client.instance.clone(),
                wish,
                rebalance_timeout_ms: None,
                topics: None,
                owned: None,
                ..joins(&client.id)
            });
        } else if client.instance.is_none() {
            let members = vec![(client.id.clone(), None)];
            let group = GROUP.into();
            self.bench
                .send(GroupCommand::Leave(Leave { group, members }));
        }
    }

    fn restart(&mut self) {
        self.bench.restart();
        for client in &mut self.clients {
            client.must_rejoin |= matches!(client.waits.take(), Some(Waits::Sync(_)));
            client.is_unsure = true;
        }
    }

    fn step(&mut self, faults: Faults) {
        let at = usize::try_from(self.prng.below(self.clients.len() as u64)).unwrap();
        match self.prng.below(100) {
            0..60 => self.talk(at),
            60..82 => self.clients[at].obey(),
            82..87 => {
                let millis = self.prng.below(300);
                self.bench.advance(millis);
            }
            87..91 => self.come_or_go(at),
            91..93 if faults == Faults::Broker => {
                let disks = [Disk::Works, Disk::Works, Disk::Stalls, Disk::Fails];
                let disk = usize::try_from(self.prng.below(4)).unwrap();
                self.bench.release();
                self.bench.disk = disks[disk];
            }
            93..97 => self.bench.release(),
            97 if faults == Faults::Broker => self.bench.reject(),
            98 if faults == Faults::Broker => self.restart(),
            99 => self.clients[at].lose_answer(),
            _ => {}
        }
        self.check();
    }

    fn check(&self) {
        let mut seen = BTreeMap::new();
        for client in &self.clients {
            for one in &client.reads {
                let other = seen.insert(*one, &client.id);
                assert!(
                    other.is_none(),
                    "{one:?} is read by {other:?} and {}: {:?}",
                    client.id,
                    self.clients
                );
            }
        }
        let (held, weighed) = self.bench.held();
        assert_eq!(held, weighed);
    }

    fn settle(&mut self) {
        self.bench.release();
        self.bench.disk = Disk::Works;
        for client in &mut self.clients {
            client.is_away = false;
        }
        // Members that vanished expire with their sessions.
        for _ in 0..200 {
            for at in 0..self.clients.len() {
                self.talk(at);
                self.talk(at);
                self.clients[at].obey();
                self.check();
            }
            self.bench.advance(1_000);
        }
        let read: usize = self.clients.iter().map(|one| one.reads.len()).sum();
        assert_eq!(read, PARTITIONS as usize, "{:?}", self.clients);
    }
}

fn check(seeds: std::ops::Range<u64>, faults: Faults) {
    for seed in seeds {
        let run = std::panic::catch_unwind(|| {
            let mut world = World::new(seed);
            for _ in 0..300 {
                world.step(faults);
            }
            world.settle();
        });
        assert!(run.is_ok(), "seed {seed}");
    }
}

#[test]
fn clients_of_both_protocols_never_read_one_partition_together() {
    check(0..60, Faults::Clients);
}

#[test]
fn clients_of_both_protocols_never_read_one_partition_together_whatever_fails() {
    check(0..60, Faults::Broker);
}
