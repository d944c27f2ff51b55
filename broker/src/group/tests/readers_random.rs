//! Invariants of the consumer protocol under random members, crashes and disk faults.
//!
//! Checked: no two members read one partition; every heartbeat is answered; when faults end, everything is read and shared evenly.

use api::group::consumer::{Beat, Beaten, Wish};
use model::prng::Prng;

use super::readers::joins;
use super::*;

const PARTITIONS: usize = 4;

/// One consumer.
struct Client {
    id: String,
    instance: Option<String>,
    /// `None` before it joins.
    epoch: Option<Generation>,
    reads: BTreeSet<TopicPartition>,
    /// Its last assignment. It releases the other partitions first, which takes a while.
    told: BTreeSet<TopicPartition>,
    /// Waits for this answer.
    ticket: Option<u64>,
    /// It has changed since its last full heartbeat, or missed a response.
    is_unsure: bool,
}

impl Client {
    fn forget(&mut self, id: String) {
        self.id = id;
        self.epoch = None;
        self.ticket = None;
        self.reads.clear();
        self.told.clear();
    }

    /// A client that reports its partitions starts no others until it gets a new assignment.
    fn beat(&mut self) -> Beat {
        let whole = Beat {
            instance: self.instance.clone(),
            owned: Some(self.reads.clone()),
            wish: self.epoch.map_or(Wish::Join, Wish::Stay),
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

    fn hear(&mut self, result: Result<Beaten, GroupError>, next: String) {
        match result {
            Ok(beaten) => {
                self.epoch = Some(beaten.epoch);
                self.is_unsure = false;
                if let Some(told) = beaten.assignment {
                    self.told = told;
                }
            }
            Err(GroupError::UnknownMember | GroupError::FencedInstance) => self.forget(next),
            Err(GroupError::FencedEpoch | GroupError::NotFound) => self.forget(self.id.clone()),
            Err(_) => self.is_unsure = true,
        }
    }

    /// Releases revoked partitions, or starts reading assigned ones.
    fn obey(&mut self) {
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
    ids: u64,
}

impl World {
    fn new(seed: u64) -> Self {
        let client = |index: u64| Client {
            id: format!("c{index}"),
            instance: index.is_multiple_of(3).then(|| format!("i{index}")),
            epoch: None,
            reads: BTreeSet::new(),
            told: BTreeSet::new(),
            ticket: None,
            is_unsure: true,
        };
        Self {
            bench: Bench::new(),
            prng: Prng::new(seed),
            clients: (0..1 + seed % 5).map(client).collect(),
            ids: 100,
        }
    }

    fn fresh_id(&mut self) -> String {
        self.ids += 1;
        format!("c{}", self.ids)
    }

    fn step(&mut self) {
        let at = usize::try_from(self.prng.below(self.clients.len() as u64)).unwrap();
        match self.prng.below(100) {
            0..50 => self.talk(at),
            50..75 => self.clients[at].obey(),
            75..80 => {
                let millis = self.prng.below(400);
                self.bench.advance(millis);
            }
            80..83 => self.leave(at),
            // The answer is lost; the client sends a full heartbeat.
            83..88 => {
                self.clients[at].ticket = None;
                self.clients[at].is_unsure = true;
            }
            88..91 => {
                let disks = [Disk::Works, Disk::Works, Disk::Stalls, Disk::Fails];
                let disk = usize::try_from(self.prng.below(4)).unwrap();
                self.bench.release();
                self.bench.disk = disks[disk];
            }
            91..97 => self.bench.release(),
            97 => self.bench.reject(),
            _ => self.restart(),
        }
        self.check();
    }

    fn talk(&mut self, at: usize) {
        let next = self.fresh_id();
        let client = &mut self.clients[at];
        match client.ticket {
            None => {
                let beat = client.beat();
                client.ticket = Some(self.bench.sends(beat));
            }
            Some(ticket) => {
                if let Some(GroupReply::Beaten(result)) = self.bench.take(ticket) {
                    client.ticket = None;
                    client.hear(result, next);
                }
            }
        }
    }

    /// A client stops reading before it leaves.
    fn leave(&mut self, at: usize) {
        let next = self.fresh_id();
        let client = &mut self.clients[at];
        let wish = match client.instance {
            Some(_) => Wish::Pause,
            None => Wish::Leave,
        };
        if client.epoch.is_some() {
            let beat = Beat {
                wish,
                ..client.beat()
            };
            client.forget(next);
            self.bench.sends(beat);
        }
    }

    fn restart(&mut self) {
        self.bench.restart();
        for client in &mut self.clients {
            client.ticket = None;
            client.is_unsure = true;
        }
    }

    fn check(&self) {
        let mut seen = BTreeMap::new();
        for client in &self.clients {
            for one in &client.reads {
                let other = seen.insert(*one, &client.id);
                assert!(
                    other.is_none(),
                    "{one:?} is read by {other:?} and {}",
                    client.id
                );
            }
        }
        let (held, weighed) = self.bench.held();
        assert_eq!(held, weighed);
    }

    fn settle(&mut self) {
        self.bench.release();
        self.bench.disk = Disk::Works;
        // Members that vanished expire with their sessions.
        for _ in 0..200 {
            for at in 0..self.clients.len() {
                self.talk(at);
                self.talk(at);
                self.clients[at].obey();
                self.check();
            }
            self.bench.advance(500);
        }
        let shares: Vec<usize> = self
            .clients
            .iter()
            .map(|client| client.reads.len())
            .collect();
        assert_eq!(
            shares.iter().sum::<usize>(),
            PARTITIONS,
            "everything is read"
        );
        let (least, most) = (shares.iter().min().unwrap(), shares.iter().max().unwrap());
        assert!(most - least <= 1, "{shares:?}");
        assert_eq!(self.bench.state(), GroupState::Stable);
    }
}

#[test]
fn no_two_members_read_one_partition_whatever_fails() {
    for seed in 0..100 {
        let run = std::panic::catch_unwind(|| {
            let mut world = World::new(seed);
            for _ in 0..400 {
                world.step();
            }
            world.settle();
        });
        assert!(run.is_ok(), "seed {seed}");
    }
}
