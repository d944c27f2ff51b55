//! Limits on the rate at which followers outside the ISR copy.
//!
//! Owns: which streams are throttled, and this core's share of each broker's rates.
//! Never: delays a follower for which the watermark waits; sends a message. Leaders also enforce the receiver's rate.
//! Invariants: the shares of active followers add up to a rate, because every core derives them from the same image.
//! Source: docs/design/replication.md#throttles, KIP-73, ADR-0044.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::ids::{BrokerId, MetaIndex, TopicPartition};
use model::time::Instant;

use super::PeerCore;
use crate::metadata::configs::check::{elements, trimmed};
use crate::metadata::{Image, PartitionState, TopicState};

/// A gate saves at most this much of its rate: two ticks, because a waiting stream tries again at each tick.
const BURST: Duration = Duration::from_millis(200);

/// A gate opens when it has saved this much. Smaller reads would waste the disk.
const QUANTUM: Duration = Duration::from_millis(50);

/// Balances count billionths of a byte, so that frequent refills lose nothing.
const SCALE: i128 = 1_000_000_000;

/// One direction of one broker's traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Gate {
    From(BrokerId),
    To(BrokerId),
}

/// A follower of a partition.
type Replica = (TopicPartition, BrokerId);

/// The throttled streams of one core.
#[derive(Debug, Default)]
pub(crate) struct Throttle {
    /// The image from which the rest was derived.
    index: MetaIndex,
    streams: BTreeMap<Replica, BTreeSet<Gate>>,
    buckets: BTreeMap<Gate, Bucket>,
}

#[derive(Clone, Copy, Debug)]
struct Bucket {
    /// This core's share, bytes per second.
    rate: u64,
    /// It falls below zero when a batch is larger than the allowance.
    balance: i128,
    at: Instant,
}

/// The throttled streams of the whole cluster.
#[derive(Debug, Default)]
struct Survey {
    /// The lowest rate of each gate, and the cores that send through it to an active broker.
    gates: BTreeMap<Gate, (u64, BTreeSet<PeerCore>)>,
    streams: Vec<(PeerCore, Replica, Gate)>,
}

impl Throttle {
    /// The bytes that a follower outside the ISR may get now; `None` if it must wait.
    pub(crate) fn allowance(
        &mut self,
        now: Instant,
        (image, own): (&Image, PeerCore),
        replica: Replica,
    ) -> Option<usize> {
        debug_assert!(self.index <= image.index(), "images come in order");
        if self.index != image.index() {
            self.derive(now, image, own);
        }
        let mut allowed = usize::MAX;
        for gate in self.streams.get(&replica).into_iter().flatten() {
            allowed = allowed.min(self.buckets.get_mut(gate)?.allowance(now)?);
        }
        Some(allowed)
    }

    /// The followers of the whole cluster to which a throttle applies.
    pub(crate) fn throttled(image: &Image) -> BTreeSet<Replica> {
        let streams = Survey::of(image).streams.into_iter();
        streams.map(|(_, replica, _)| replica).collect()
    }

    /// Notes the bytes that were sent after an allowance.
    pub(crate) fn charge(&mut self, replica: Replica, bytes: usize) {
        for gate in self.streams.get(&replica).into_iter().flatten() {
            debug_assert!(self.buckets.contains_key(gate), "each gate has a bucket");
            if let Some(bucket) = self.buckets.get_mut(gate) {
                bucket.balance -= bytes as i128 * SCALE;
            }
        }
    }

    fn derive(&mut self, now: Instant, image: &Image, own: PeerCore) {
        let survey = Survey::of(image);
        self.index = image.index();
        self.streams.clear();
        for (_, replica, gate) in survey.streams.iter().filter(|(core, ..)| *core == own) {
            self.streams.entry(*replica).or_default().insert(*gate);
        }
        let used: BTreeSet<&Gate> = self.streams.values().flatten().collect();
        let gates = survey.gates.into_iter();
        let buckets = gates.filter(|(gate, _)| used.contains(gate));
        let buckets = buckets.map(|(gate, (rate, mut cores))| {
            cores.insert(own);
            let (balance, at) = self
                .buckets
                .get(&gate)
                .map_or((0, now), |old| (old.balance, old.at));
            let rate = rate.div_ceil(cores.len() as u64);
            (gate, Bucket { rate, balance, at })
        });
        self.buckets = buckets.collect();
        debug_assert_eq!(
            self.streams.is_empty(),
            self.buckets.is_empty(),
            "a bucket serves a stream"
        );
    }
}

impl Bucket {
    fn allowance(&mut self, now: Instant) -> Option<usize> {
        debug_assert!(self.at <= now, "time does not run backwards");
        let worth =
            |time: Duration| i128::from(self.rate).saturating_mul(time.as_nanos().cast_signed());
        let saved = self.balance.saturating_add(worth(now.since(self.at)));
        (self.balance, self.at) = (saved.min(worth(BURST)), now);
        let bytes = usize::try_from(self.balance / SCALE).unwrap_or(usize::MAX);
        (self.rate > 0 && self.balance >= worth(QUANTUM)).then_some(bytes.max(1))
    }
}

impl Survey {
    fn of(image: &Image) -> Self {
        let mut survey = Self::default();
        for (tp, state) in image.moving() {
            let throttle = state.moving.as_ref().and_then(|moving| moving.throttle);
            // An original replica that returns must not wait behind the move.
            survey.add(image, (tp, state), |follower, _| {
                throttle.filter(|_| !state.original().contains(&follower))
            });
        }
        let gates = image
            .broker_ids()
            .flat_map(|id| [Gate::From(id), Gate::To(id)]);
        let rates: BTreeMap<Gate, u64> = gates
            .filter_map(|gate| Some((gate, gate.rate(image)?)))
            .collect();
        for topic in image.topics().take_while(|_| !rates.is_empty()) {
            survey.add_configured(image, topic, &rates);
        }
        debug_assert!(
            survey.gates.is_empty() == survey.streams.is_empty(),
            "a gate serves a stream"
        );
        survey
    }

    fn add_configured(&mut self, image: &Image, topic: &TopicState, rates: &BTreeMap<Gate, u64>) {
        let list = |key: &str| -> BTreeSet<&str> {
            let text = topic.configs.get(key);
            text.into_iter().flat_map(|text| elements(text)).collect()
        };
        let leaders = list("leader.replication.throttled.replicas");
        let followers = list("follower.replication.throttled.replicas");
        if leaders.is_empty() && followers.is_empty() {
            return;
        }
        for (tp, state) in topic.records() {
            self.add(image, (tp, state), |_, gate| {
                let (listed, broker) = match gate {
                    Gate::From(broker) => (&leaders, broker),
                    Gate::To(broker) => (&followers, broker),
                };
                let name = format!("{}:{broker}", tp.partition);
                let is_listed = listed.contains("*") || listed.contains(name.as_str());
                rates.get(&gate).copied().filter(|_| is_listed)
            });
        }
    }

    /// Adds the followers of a partition that catch up, at each gate for which they have a rate.
    fn add(
        &mut self,
        image: &Image,
        (tp, state): (TopicPartition, &PartitionState),
        rate: impl Fn(BrokerId, Gate) -> Option<u64>,
    ) -> Option<()> {
        let broker = state.leader?;
        debug_assert!(state.isr.contains(&broker), "a leader does not catch up");
        let shard = image.core_of(broker, tp)?;
        let behind = state.replicas.iter().filter(|one| !state.isr.contains(one));
        for follower in behind.copied() {
            let gates = [Gate::From(broker), Gate::To(follower)].into_iter();
            for (gate, rate) in gates.filter_map(|gate| Some((gate, rate(follower, gate)?))) {
                let (lowest, cores) = self.gates.entry(gate).or_insert((rate, BTreeSet::new()));
                *lowest = rate.min(*lowest);
                // A fenced broker is usually down, and takes no share from the others. It may still copy, so it has a rate.
                if image.is_active(follower) {
                    cores.insert(PeerCore { broker, shard });
                }
                self.streams
                    .push((PeerCore { broker, shard }, (tp, follower), gate));
            }
        }
        Some(())
    }
}

impl Gate {
    /// The rate in the configs of the broker or of the cluster.
    fn rate(self, image: &Image) -> Option<u64> {
        let (broker, key) = match self {
            Self::From(broker) => (broker, "leader.replication.throttled.rate"),
            Self::To(broker) => (broker, "follower.replication.throttled.rate"),
        };
        let of = |broker| image.broker_configs(broker)?.get(key);
        trimmed(of(Some(broker)).or_else(|| of(None))?).parse().ok()
    }
}
