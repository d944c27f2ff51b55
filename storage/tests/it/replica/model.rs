//! Random histories of a follower against a list of batches.
//!
//! Owns: appends, commits, cuts, deletions, compactions, power cuts and damage, in any order and with I/O in flight.
//! Never: accepts a lost acknowledged batch without a verdict, or a batch that was cut.
//! Invariants: a seed repeats its history. `TEST_REPLICA_SEEDS` at build time sets the number of seeds.
//! Source: docs/design/storage.md#replicas, docs/design/recovery.md#replicas.

use bytes::Bytes;
use model::batch::{Marker, Outcome};
use model::offset::{LeaderEpoch, Offset};
use model::prng::Prng;
use storage::check::check;
use storage::disk::{Disk, MemoryDisk};
use storage::log::producers::{ProducerState, ProducerTable};
use storage::recovery::Severity;
use storage::{Durability, Election, Gap, LogConfig, Role};

use super::{Node, anonymous, at, compacted, info, marker, pair, plain, producer, stamped};
use crate::interrupted::interrupt_everywhere;
use crate::kit::scene::partition;

fn seeds() -> u64 {
    option_env!("TEST_REPLICA_SEEDS").map_or(20, |text| text.parse().unwrap())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Plain,
    Gaps,
    Deleting,
    Compacting,
    Memory,
}

/// A batch, or a gap.
#[derive(Clone, Debug)]
struct Item {
    upto: Offset,
    epoch: u32,
    bytes: Option<Bytes>,
}

/// The log that a cut leads to.
struct Target {
    items: Vec<Item>,
    end: Offset,
    is_emptied: bool,
}

struct Game {
    node: Node,
    prng: Prng,
    mode: Mode,
    /// The history from offset 0, including deleted batches.
    items: Vec<Item>,
    /// The log end. It is inside the last item, or below it, only in an empty log.
    end: Offset,
    acknowledged: Offset,
    committed: Offset,
    epoch: u32,
    serial: u32,
    target: Option<Target>,
}

impl Game {
    fn new(seed: u64, mode: Mode) -> Self {
        eprintln!("seed {seed}, {mode:?}");
        let config = match mode {
            Mode::Compacting => compacted(),
            Mode::Memory => LogConfig {
                durability: Durability::Memory,
                ..plain()
            },
            Mode::Plain | Mode::Gaps | Mode::Deleting => plain(),
        };
        let zero = Offset::ZERO;
        Self {
            node: Node::new(config),
            prng: Prng::new(seed),
            mode,
            items: Vec::new(),
            end: zero,
            acknowledged: zero,
            committed: zero,
            epoch: 0,
            serial: 0,
            target: None,
        }
    }

    fn play(&mut self, steps: usize) {
        for _ in 0..steps {
            let choice = self.prng.below(100);
            match choice {
                0..20 => (0..=choice % 6).for_each(|_| self.complete()),
                20..30 => self.node.world.settle(),
                30..35 => self.pass_time(),
                35..38 => self.crash(),
                38 => {
                    self.node.stop();
                    self.crash();
                }
                39..42 => self.disturb(),
                _ if self.target.is_some() => self.complete(),
                42..76 => self.append(),
                76..83 => self.commit(),
                83..86 => self.lead_briefly(),
                86..89 => self.delete(),
                89..91 => self.verify(),
                _ => self.cut(),
            }
            self.observe();
        }
    }

    fn complete(&mut self) {
        self.node.world.round();
        self.node.world.complete(&mut self.prng);
        self.node.world.round();
    }

    fn pass_time(&mut self) {
        self.node.world.settle();
        self.node
            .world
            .advance_ms(if self.prng.chance(1, 2) { 1_100 } else { 5_100 });
    }

    /// Starts a read, and lets another log fill the journal.
    fn disturb(&mut self) {
        let world = &mut self.node.world;
        let from = at(self.prng.below(self.end.get() + 1));
        world
            .store
            .read_for_replica(world.now, self.node.id, from, 1);
        let other = world.store.create_log(world.now, partition(1), plain());
        let batch = pair(anonymous(), 0, 6_000);
        let info = info(&batch);
        world.store.append(world.now, other, batch, &info).unwrap();
    }

    fn observe(&mut self) {
        if !self.node.world.store.is_cutting(self.node.id) {
            if let Some(target) = self.target.take() {
                self.adopt(target);
                self.verify_state();
            }
            assert_eq!(self.node.bounds().log_end, self.end);
            self.acknowledged = self.node.bounds().flushed_upto;
        }
    }

    fn adopt(&mut self, target: Target) {
        (self.items, self.end, self.acknowledged) = (target.items, target.end, target.end);
        self.committed = if target.is_emptied {
            self.end
        } else {
            self.committed.min(self.end)
        };
    }

    fn next_item(&mut self, base: Offset) -> Item {
        self.serial += 2;
        self.epoch += u32::from(self.prng.chance(1, 8));
        let len = match self.prng.below(16) {
            0 => 17_000,
            1 | 2 => 3_000,
            _ => u16::try_from(self.prng.below(200)).unwrap(),
        };
        let (id, key) = (
            self.prng.below(2),
            u8::try_from(self.prng.below(5)).unwrap(),
        );
        let batch = match self.prng.below(9) {
            0 => marker(id, Outcome::Aborted),
            1 | 2 => marker(id, Outcome::Committed),
            3 | 4 => pair(producer(id, self.serial).transactional(), key, len),
            5 | 6 => pair(producer(10 + id, self.serial), key, len),
            _ => pair(anonymous(), key, len),
        };
        let bytes = stamped(batch, base, self.epoch);
        Item {
            upto: info(&bytes).end_offset(),
            epoch: self.epoch,
            bytes: Some(bytes),
        }
    }

    fn append(&mut self) {
        if self.items.last().is_none_or(|item| item.upto == self.end) {
            let item = self.next_item(self.end);
            self.items.push(item);
        }
        let item = self.items.last().unwrap();
        self.node.offer(item.bytes.as_ref().unwrap()).unwrap();
        self.end = item.upto;
    }

    /// A batch boundary in a range, or the end of the range.
    fn boundary(&mut self, from: Offset, upto: Offset) -> Offset {
        let ends = self
            .items
            .iter()
            .rev()
            .map(|item| item.upto)
            .chain([Offset::ZERO]);
        let mut inside = ends.filter(|end| (from..=upto).contains(end));
        inside.find(|_| self.prng.chance(1, 3)).unwrap_or(upto)
    }

    fn commit(&mut self) {
        let stored = self.node.bounds().stored_upto;
        self.committed = self.boundary(self.committed, stored);
        self.node.world.store.commit(self.node.id, self.committed);
    }

    /// Starts an epoch that never gets a record.
    fn lead_briefly(&mut self) {
        let (world, id) = (&mut self.node.world, self.node.id);
        world.store.set_role(id, Role::Leader);
        world
            .store
            .start_epoch(world.now, id, LeaderEpoch::new(self.epoch + 2));
        world.store.set_role(id, Role::Follower);
    }

    fn delete(&mut self) {
        let (world, id) = (&mut self.node.world, self.node.id);
        let upto = at(self.prng.below(self.committed.get() + 1));
        match self.mode {
            Mode::Deleting | Mode::Memory => world.store.delete_records(world.now, id, upto),
            Mode::Compacting => world.store.allow_purge(id, upto),
            Mode::Plain | Mode::Gaps => {}
        }
    }

    fn cut(&mut self) {
        self.target = Some(match (self.prng.below(6), self.mode) {
            (0 | 1, Mode::Gaps) => self.skip_gap(),
            (0 | 1, Mode::Deleting) => self.start_over(),
            (2, _) => {
                // The job needs a report of the free space, and the model needs a settled log start.
                self.pass_time();
                self.truncate(Offset::ZERO, Election::Unclean)
            }
            _ => self.truncate(self.committed, Election::Clean),
        });
        self.epoch += 1;
    }

    fn truncate(&mut self, lowest: Offset, election: Election) -> Target {
        let to = self.boundary(lowest, self.end);
        let start = self.node.bounds().log_start;
        let (store, id) = (&mut self.node.world.store, self.node.id);
        store.truncate(id, to, election).unwrap();
        let end = if to < store.compacted_upto(id) {
            start
        } else {
            to
        };
        Target {
            items: self.items_below(end),
            end,
            is_emptied: end <= start,
        }
    }

    /// The items that begin below `end`.
    fn items_below(&self, end: Offset) -> Vec<Item> {
        let whole = self.items.partition_point(|item| item.upto < end);
        self.items[..whole + usize::from(end > Offset::ZERO)].to_vec()
    }

    fn skip_gap(&mut self) -> Target {
        let (upto, epoch) = (at(self.end.get() + 7), self.epoch);
        let gap = Gap {
            upto,
            epoch: LeaderEpoch::new(epoch),
        };
        self.node.world.store.skip_gap(self.node.id, gap).unwrap();
        let items = [
            &self.items[..],
            &[Item {
                upto,
                epoch,
                bytes: None,
            }],
        ]
        .concat();
        Target {
            items,
            end: upto,
            is_emptied: false,
        }
    }

    /// Follows a leader that shares only the committed batches, and has deleted into its last batch.
    fn start_over(&mut self) -> Target {
        let mut items = self.items_below(self.committed);
        for _ in 0..2 + self.prng.below(6) {
            items.push(self.next_item(items.last().map_or(Offset::ZERO, |item| item.upto)));
        }
        let mut leader = Node::new(plain());
        for item in &items {
            leader.offer(item.bytes.as_ref().unwrap()).unwrap();
            leader.commit_all();
        }
        let end = at(leader.bounds().log_end.get() - self.prng.below(2));
        leader
            .world
            .store
            .delete_records(leader.world.now, leader.id, end);
        leader.world.settle();
        let origin = leader.world.store.origin(leader.id).unwrap();
        self.node
            .world
            .store
            .start_over(self.node.id, &origin)
            .unwrap();
        items.truncate(items.partition_point(|item| item.upto < end) + 1);
        Target {
            items,
            end,
            is_emptied: true,
        }
    }

    fn crash(&mut self) {
        let image = self.node.image(&mut self.prng);
        self.recover(image);
    }

    fn recover(&mut self, image: MemoryDisk) {
        let mut findings = check(&image).findings;
        findings.retain(|one| one.severity == Severity::Damage);
        findings.retain(|one| self.mode != Mode::Gaps || !one.what.contains("an earlier start"));
        assert_eq!(findings, []);
        self.node = Node::open(image, self.node.config.clone());
        assert_eq!(self.node.damage, []);
        let found = self.node.summary();
        let is_reached = |target: &Target| {
            found.durable_end == target.end && (!target.is_emptied || found.log_start == target.end)
        };
        if let Some(target) = self.target.take().filter(is_reached) {
            self.adopt(target);
        }
        assert!(
            (self.acknowledged..=self.end).contains(&found.durable_end),
            "{found:?}"
        );
        assert!(found.floor <= self.committed);
        assert!(!found.health.is_lossy || self.mode == Mode::Memory);
        self.end = found.durable_end;
        self.committed = self.committed.min(self.end);
        self.items = self.items_below(self.end);
        self.verify_state();
    }

    fn verify(&mut self) {
        self.node.world.settle();
        let mut found = self.node.batches();
        let from = self.exact_from();
        found.retain(|batch| info(batch).end_offset() > from);
        let kept = self
            .items
            .iter()
            .filter(|item| from < item.upto && item.upto <= self.end);
        let expected: Vec<Bytes> = kept.filter_map(|item| item.bytes.clone()).collect();
        assert!(found == expected, "the log has other batches");
        self.verify_state();
    }

    /// The batches from this offset on are neither deleted nor compacted.
    fn exact_from(&self) -> Offset {
        let compacted = self.node.world.store.compacted_upto(self.node.id);
        compacted.max(self.node.bounds().log_start)
    }

    /// Compares the epochs, producers and transactions. It starts no I/O.
    fn verify_state(&self) {
        let (store, id, from) = (&self.node.world.store, self.node.id, self.exact_from());
        let mut table = ProducerTable::default();
        for item in self.items.iter().filter(|item| item.upto <= self.end) {
            if item.upto > self.node.bounds().log_start {
                assert_eq!(
                    store.epoch_at(id, at(item.upto.get() - 1)),
                    Some(LeaderEpoch::new(item.epoch))
                );
            }
            if let Some(bytes) = &item.bytes {
                let info = info(bytes);
                table.record(
                    0,
                    (info.base_offset, &info),
                    Marker::read(bytes, &info).unwrap(),
                );
            }
        }
        let batches = |state: &ProducerState| {
            let kept = state
                .batches()
                .iter()
                .filter(|batch| batch.last_offset >= from);
            kept.copied().collect::<Vec<_>>()
        };
        for (producer, _) in table.iter().chain(store.producers(id)) {
            let both = [store.producer(id, producer), table.get(producer)];
            let [found, expected] = both.map(|state| state.map(batches).unwrap_or_default());
            assert_eq!(found, expected);
            let [found, expected] = both.map(|state| state.and_then(|state| state.transaction));
            // A log that starts inside a batch knows the transaction of that batch before it has the batch.
            let is_at_boundary = self.items.last().is_none_or(|item| item.upto == self.end);
            if is_at_boundary && expected.is_none_or(|first| first >= from) {
                assert_eq!(found, expected, "the transaction of {producer:?}");
            }
        }
        if from == Offset::ZERO {
            table
                .transactions_mut()
                .reveal_markers(self.node.summary().floor);
            assert_eq!(
                store.aborted_in(id, from, self.end),
                table.transactions().aborted_in(from, self.end)
            );
            // A snapshot may know of a higher watermark than the floor.
            let lowest = table.transactions().first_undecided().unwrap_or(self.end);
            table.transactions_mut().reveal_markers(self.committed);
            let highest = table.transactions().first_undecided().unwrap_or(self.end);
            assert!(
                (lowest..=highest)
                    .contains(&self.node.bounds().first_undecided.unwrap_or(self.end))
            );
        }
    }

    fn finish(&mut self) {
        self.node.world.come_to_rest();
        self.observe();
        assert!(self.target.is_none(), "a cut ends");
        self.verify();
    }

    /// Corrupts, shortens or removes a journal file or a segment of the log.
    fn damage(&mut self) -> MemoryDisk {
        let mut paths = [self.node.files(".j"), self.node.files(".seg")].concat();
        paths.retain(|path| !path.contains("/1/"));
        let path = &paths[usize::try_from(self.prng.below(paths.len() as u64)).unwrap()];
        let mut image = self.node.image(&mut self.prng);
        let used = image
            .contents(path)
            .unwrap()
            .iter()
            .rposition(|byte| *byte != 0);
        let position = self.prng.below(used.unwrap_or(0) as u64 + 1);
        let kind = self.prng.below(6);
        eprintln!("damage {kind} at {position} in {path}");
        match kind {
            0 => image.remove(path).unwrap(),
            1 => assert!(image.truncate(path, position)),
            2 | 3 => assert!(image.zero(path, position & !4_095, 4_096)),
            _ => assert!(image.flip(path, position)),
        }
        image
    }
}

fn mode_of(seed: u64) -> Mode {
    [
        Mode::Plain,
        Mode::Gaps,
        Mode::Deleting,
        Mode::Compacting,
        Mode::Memory,
    ][usize::try_from(seed % 5).unwrap()]
}

#[test]
fn random_histories_of_a_follower_keep_what_was_acknowledged_and_nothing_that_was_cut() {
    for seed in 0..seeds() {
        let mut game = Game::new(seed, mode_of(seed));
        game.play(300);
        game.finish();
    }
}

#[test]
fn a_power_cut_at_every_step_of_a_cut_leaves_the_old_log_or_the_new_one() {
    let mut images = 0;
    for seed in 0..seeds() {
        for step in 0.. {
            let mut game = Game::new(seed, mode_of(seed));
            game.play(30);
            game.finish();
            (0..4).for_each(|_| game.append());
            if seed % 2 == 0 {
                game.node.idle();
            }
            game.cut();
            (0..step).for_each(|_| game.complete());
            game.observe();
            let is_over = game.target.is_none();
            game.crash();
            game.append();
            game.finish();
            game.crash();
            images += 1;
            if is_over {
                break;
            }
        }
    }
    assert!(images > 4 * seeds(), "only {images} images");
}

#[test]
fn damage_never_shortens_a_replica_silently_and_an_interrupted_start_keeps_the_verdict() {
    let mut lossy = 0;
    // Seed 70 loses the journal groups just below a cut. Seed 166 corrupts the chain hash in an entry.
    for seed in (0..2 * seeds()).chain([70, 166]) {
        let mut game = Game::new(seed, Mode::Plain);
        game.play(60);
        game.finish();
        // After a second, cross marks cover the last writes.
        game.node.world.advance_ms(1_100);
        game.finish();
        let image = game.damage();
        game.node = Node::open(image.clone(), plain());
        let found = game.node.summary();
        assert!(
            found.durable_end == game.end
                || (found.durable_end < game.end && found.health.is_lossy),
            "{found:?} of {}",
            game.end
        );
        if found.health.is_lossy {
            lossy += 1;
            interrupt_everywhere(&image, |left, at| {
                assert_eq!(Node::open(left.clone(), plain()).summary(), found, "{at:?}")
            });
        }
        let is_known = |batch: &Bytes| {
            game.items
                .iter()
                .any(|item| item.bytes.as_ref() == Some(batch))
        };
        assert!(game.node.batches().iter().all(is_known));
        heal(&mut game);
    }
    assert!(lossy > seeds() / 10, "only {lossy} lossy logs");
}

/// Copies everything from the first hole on again.
fn heal(game: &mut Game) {
    let node = &mut game.node;
    let hole = node.world.store.holes(node.id).next();
    if let Some(hole) = hole {
        node.world
            .store
            .truncate(node.id, hole.start, Election::Unclean)
            .unwrap();
        node.world.come_to_rest();
    }
    let end = node.bounds().log_end;
    for item in game.items.iter().filter(|item| item.upto > end) {
        node.offer(item.bytes.as_ref().unwrap()).unwrap();
    }
    node.world.store.clear_health(node.id);
    node.world.come_to_rest();
    game.verify();
    game.node.restart();
    assert!(game.node.summary().health.is_sound());
    game.verify();
}
