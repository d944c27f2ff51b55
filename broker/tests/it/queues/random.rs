//! A queue against a small map, under random steps with crashes and changing priorities.
//!
//! Owns: the model, and the comparison after every step.
//! Never: looks inside; asks by command and reads replies.
//! Invariants: a seed repeats its steps. `TEST_QUEUE_STEPS` sets their number.
//! Source: docs/design/queues.md#proof.

use std::collections::BTreeMap;

use api::queue::QueueCounters;
use model::priority::{LEVELS, RULES};
use model::prng::Prng;
use model::time::Instant;

use super::letters::{CONSENT, GROUP, letters};
use super::*;

const STEPS_PER_SEED: u64 = 2_000;
const MEMBERS: [&str; 3] = ["a", "b", "c"];

/// An unfinished record.
#[derive(Clone, Copy, Debug, Default)]
struct Open {
    deliveries: u16,
    holder: Option<&'static str>,
    /// The end of its lock or its pause.
    until: Option<Instant>,
}

struct World {
    rig: Rig,
    prng: Prng,
    open: BTreeMap<u64, Open>,
    log: std::ops::Range<u64>,
    limit: u16,
    counters: QueueCounters,
    dead: Vec<u64>,
    /// The level of each offset, as it was when its record came.
    levels: Vec<u8>,
    /// The topic's levels, and the one that its rule gives to the value `u`; `None` if it never has priorities.
    scheme: Option<(u8, u8)>,
    /// Hand-outs in a row that have passed a lower level over.
    streak: u8,
}

impl World {
    fn step(&mut self) {
        let member = MEMBERS[usize::try_from(self.prng.below(3)).unwrap()];
        match self.prng.below(100) {
            0..15 => self.produce(),
            15..40 => self.take(member),
            40..86 => self.settle(member),
            86 => self.change_priorities(),
            87 if self.prng.chance(1, 4) => self.move_start(),
            88..90 => {
                self.rig.queue(QueueCommand::Leave {
                    queue: key(),
                    member: member.into(),
                });
                self.release_where(|one| one.holder == Some(member));
            }
            90..93 => self.rig.pass_ms(1_000 * self.prng.below(15)),
            93..95 => self.crash(member),
            95 => {
                self.limit = 2 + u16::try_from(self.prng.below(4)).unwrap();
                self.rig
                    .configure("share.delivery.count.limit", &self.limit.to_string());
            }
            96 => {
                self.log.start += self.prng.below((self.log.end - self.log.start) / 2 + 1);
                self.rig.delete_before(self.log.start);
            }
            _ => self.requeue(),
        }
        self.compare();
    }

    fn below(&mut self, bound: u8) -> u8 {
        u8::try_from(self.prng.below(bound.into())).unwrap()
    }

    fn level(&self, at: u64) -> u8 {
        self.levels[usize::try_from(at).unwrap()]
    }

    fn produce(&mut self) {
        let ((levels, ruled), mut letters) = (self.scheme.unwrap_or((1, 0)), String::new());
        for _ in 0..=self.below(6) {
            let named = self.below(levels);
            let choices = [('x', 0), ('u', ruled), (char::from(b'0' + named), named)];
            let (letter, level) = choices[usize::from(self.below(3))];
            letters.push(letter);
            self.levels.push(level);
            self.open.insert(self.log.end, Open::default());
            self.log.end += 1;
        }
        self.rig.spell(&letters);
    }

    fn change_priorities(&mut self) {
        let levels = [1, 2, 3, 8][usize::from(self.below(4))];
        let ruled = self.below(levels);
        if let Some(scheme) = &mut self.scheme {
            *scheme = (levels, ruled);
            let (levels, rules) = (levels.to_string(), format!("{ruled}: value == 'u'"));
            self.rig
                .try_alter(&[(LEVELS, &levels), (RULES, &rules)])
                .unwrap();
        }
    }

    fn move_start(&mut self) {
        let start = self.log.start + self.prng.below(self.log.end - self.log.start + 1);
        let (passed, before) = (
            self.open.range(..start).count() as u64,
            self.counters.skipped,
        );
        self.rig.start_at(start);
        // Lanes that would have to wait for the disk say too much.
        self.counters.skipped = self.rig.view().counters.skipped;
        let most = self.scheme.map_or(passed, |_| self.open.len() as u64);
        assert!((passed..=most).contains(&(self.counters.skipped - before)));
        self.open = (start..self.log.end)
            .map(|at| (at, Open::default()))
            .collect();
        self.streak = 0;
    }

    /// The highest level goes first, except in the sixteenth hand-out that would pass a lower one over.
    fn check_turn(&mut self, level: u8) {
        let highest = self.ready().map(|at| self.level(at)).max();
        let has_lower = self.ready().any(|at| Some(self.level(at)) < highest);
        let is_lower_turn = has_lower && self.streak == 15;
        assert!(Some(level) == highest || is_lower_turn);
        self.streak = if has_lower && !is_lower_turn {
            self.streak + 1
        } else {
            0
        };
    }

    fn ready(&self) -> impl Iterator<Item = u64> {
        self.open
            .iter()
            .filter(|(_, one)| one.until.is_none())
            .map(|(at, _)| *at)
    }

    fn take(&mut self, member: &'static str) {
        let most = 1 + self.prng.below(8);
        // Deadlines lie half a second away from every moment at which the test looks.
        let until = Some(self.rig.deadline(30_500));
        let wanted = Acquire {
            lock_ms: Some(30_500),
            ..acquire(member, u32::try_from(most).unwrap())
        };
        let taken = ranges(&self.rig.acquire(wanted));
        let taken: Vec<_> = taken
            .into_iter()
            .flat_map(|(first, last, count)| (first..=last).map(move |at| (at, count)))
            .collect();
        let level = taken.first().map(|(at, _)| self.level(*at));
        level.into_iter().for_each(|level| self.check_turn(level));
        let own = |at: &u64| level.is_none_or(|level| self.level(*at) == level);
        let oldest = self.ready().filter(own).take(taken.len().max(1));
        assert_eq!(
            taken,
            oldest
                .map(|at| (at, self.open[&at].deliveries + 1))
                .collect::<Vec<_>>()
        );
        assert!(taken.len() as u64 <= most);
        for (at, deliveries) in taken {
            self.open.insert(
                at,
                Open {
                    deliveries,
                    holder: Some(member),
                    until,
                },
            );
        }
    }

    /// Mostly a record that the member holds.
    fn pick(&mut self, member: &str) -> u64 {
        let held: Vec<_> = self
            .open
            .iter()
            .filter(|(_, one)| one.holder == Some(member))
            .collect();
        let index = usize::try_from(self.prng.below(held.len() as u64 + 1)).unwrap();
        held.get(index)
            .map_or_else(|| self.prng.below(self.log.end + 1), |(at, _)| **at)
    }

    fn settle(&mut self, member: &str) {
        let first = self.pick(member);
        let last = first + self.prng.below(4) / 2;
        let verdict = match self.prng.below(10) {
            0 => REJECT,
            1 | 2 => RELEASE,
            3 => Verdict::Release {
                after_ms: Some(9_500),
            },
            4 => Verdict::Unsent,
            _ => Verdict::Accept,
        };
        let until = self.rig.deadline(9_500);
        let reply = self
            .rig
            .queue(settle(member, (first, last), verdict.clone()));
        let unheld = (first..=last).find(|at| {
            self.open
                .get(at)
                .is_none_or(|one| one.holder != Some(member))
        });
        assert_eq!(
            reply.error(),
            unheld
                .map(|at| QueueError::NotHeld(Offset::new(at)))
                .as_ref()
        );
        for at in (first..=last).filter(|_| unheld.is_none()) {
            match verdict {
                Verdict::Release { after_ms } => self.release(at, after_ms.map(|_| until)),
                Verdict::Unsent => {
                    let one = self.open.get_mut(&at).unwrap();
                    (one.deliveries, one.holder, one.until) = (one.deliveries - 1, None, None);
                }
                Verdict::Reject { .. } => {
                    self.counters.rejected += 1;
                    self.bury(at);
                }
                _ => self.counters.accepted += u64::from(self.open.remove(&at).is_some()),
            }
        }
    }

    /// Loses an acceptance that was not answered, and all locks.
    fn crash(&mut self, member: &str) {
        let at = self.pick(member);
        self.rig.disk.hold = Hold::Writes;
        let origin = self
            .rig
            .send(settle(member, (at, at), Verdict::Accept).into());
        assert!(
            self.rig
                .answer(origin)
                .is_none_or(|reply| of_queue(reply).error().is_some())
        );
        self.rig.restart();
        self.streak = 0;
        for one in self.open.values_mut().filter(|one| one.holder.is_some()) {
            *one = Open {
                deliveries: one.deliveries - 1,
                ..Open::default()
            };
        }
    }

    fn requeue(&mut self) {
        let at = self.prng.below(self.log.end + 1);
        let expected = match (self.log.contains(&at), self.open.contains_key(&at)) {
            (false, _) => Requeued::Gone,
            (true, true) => Requeued::Unfinished,
            (true, false) => Requeued::PutBack,
        };
        assert_eq!(self.rig.requeue(&[at]), [expected]);
        if expected == Requeued::PutBack {
            self.open.insert(at, Open::default());
            self.counters.requeued += 1;
        }
    }

    fn release_where(&mut self, is_over: impl Fn(&Open) -> bool) {
        let over: Vec<u64> = self
            .open
            .iter()
            .filter(|(_, one)| is_over(one))
            .map(|(at, _)| *at)
            .collect();
        over.into_iter().for_each(|at| self.release(at, None));
    }

    fn release(&mut self, at: u64, until: Option<Instant>) {
        let deliveries = self.open[&at].deliveries;
        if deliveries >= self.limit {
            self.counters.exhausted += 1;
            return self.bury(at);
        }
        self.counters.released += 1;
        self.open.insert(
            at,
            Open {
                deliveries,
                holder: None,
                until,
            },
        );
    }

    fn bury(&mut self, at: u64) {
        self.open.remove(&at);
        self.counters.dead_lettered += 1;
        self.dead.push(at);
    }

    fn compare(&mut self) {
        // The first look may have to wait for the disk before it has counted the lanes.
        self.scheme.into_iter().for_each(|_| _ = self.rig.view());
        let view = self.rig.view();
        let now = self.rig.now.instant;
        self.release_where(|one| one.holder.is_some() && one.until <= Some(now));
        self.open
            .values_mut()
            .for_each(|one| _ = one.until.take_if(|until| *until <= now));
        let lost = self
            .open
            .extract_if(..self.log.start, |_, one| one.holder.is_none());
        self.counters.retention_lost += lost.count() as u64;
        let locked = self
            .open
            .values()
            .filter(|one| one.holder.is_some())
            .count() as u64;
        let start = self.open.keys().next().copied().unwrap_or(self.log.end);
        let mut by_level = vec![0; view.ready_by_level.len().max(1)];
        self.ready()
            .for_each(|at| by_level[usize::from(self.level(at))] += 1);
        assert!(
            by_level.len() == 1 || by_level == view.ready_by_level,
            "{by_level:?} {view:?}"
        );
        // A lane begins with the block of its first record.
        let is_early = self.scheme.is_some() && view.lag > 0 && view.start.get() < start;
        assert_eq!(
            (
                if is_early { start } else { view.start.get() },
                view.lag,
                view.ready,
                view.locked,
                view.counters
            ),
            (
                start,
                self.open.len() as u64,
                self.ready().count() as u64,
                locked,
                self.counters
            )
        );
    }
}

#[test]
#[expect(
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "a soak sets the length, and a failure names its seed"
)]
fn a_queue_agrees_with_its_model_through_crashes() {
    let steps = std::env::var("TEST_QUEUE_STEPS").map_or(6_000, |text| text.parse().unwrap());
    for seed in 0..u64::div_ceil(steps, STEPS_PER_SEED) {
        println!("seed {seed}");
        let mut rig = rig(&[], &GROUP);
        rig.create("dlq.t", &[CONSENT]);
        rig.take("a", 1);
        let mut world = World {
            rig,
            prng: Prng::new(seed),
            open: BTreeMap::new(),
            log: 0..0,
            limit: 5,
            counters: QueueCounters::default(),
            dead: Vec::new(),
            levels: Vec::new(),
            scheme: (seed % 3 > 0).then_some((1, 0)),
            streak: 0,
        };
        (0..STEPS_PER_SEED).for_each(|_| world.step());
        let letters = letters(&mut world.rig);
        let mut written: Vec<u64> = letters
            .iter()
            .map(|one| one["__dlq.errors.offset"].parse().unwrap())
            .collect();
        written.sort_unstable();
        world.dead.sort_unstable();
        assert_eq!(written, world.dead);
    }
}
