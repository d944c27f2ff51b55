//! A session's knowledge of its data cores.
//!
//! Owns: probes, and the attestation of each core's store.
//! Never: fills the mailbox of a core that does not answer.
//! Invariants: silence is counted in heartbeats, so a pause of the whole process makes no core unfit.
//! Source: docs/design/controller.md#sessions.

use model::ids::{BrokerId, ShardId, TopicPartition};

use super::Action;
use super::context::Context;
use super::message::total_lag;
use crate::metadata::Damage;
use crate::ports::{CoreHealth, Notice};

/// Heartbeats without an answer that a core is allowed: one second.
const SILENT_BEATS_MAX: u64 = 4;

#[derive(Clone, Debug, Default)]
struct Core {
    damage: Option<Vec<(TopicPartition, Damage)>>,
    health: CoreHealth,
    /// Heartbeats since the last answer.
    silent_beats: u64,
}

/// The cores by shard; none until they have started.
#[derive(Debug, Default)]
pub(super) struct Cores(Vec<Core>);

impl Cores {
    pub(super) fn start(&mut self, context: &mut Context, count: u16) {
        assert!(self.0.is_empty(), "the cores start once");
        assert!(count > 0, "a broker has a data core");
        self.0 = vec![Core::default(); usize::from(count)];
        self.tell_all(context, &Notice::Attest);
    }

    pub(super) fn beat(&mut self, context: &mut Context) {
        for (shard, core) in (0..).map(ShardId::new).zip(&mut self.0) {
            core.silent_beats += 1;
            // An answer may have met a full mailbox. Doubling the pause keeps the repetitions few.
            if core.silent_beats.is_power_of_two() {
                context.act(Action::Notify(shard, Notice::Probe));
                if core.damage.is_none() {
                    context.act(Action::Notify(shard, Notice::Attest));
                }
            }
        }
    }

    pub(super) fn handle_health(&mut self, shard: ShardId, health: CoreHealth) {
        let core = self.core(shard);
        core.health = health;
        core.silent_beats = 0;
    }

    pub(super) fn handle_attested(
        &mut self,
        shard: ShardId,
        damage: Vec<(TopicPartition, Damage)>,
    ) {
        self.core(shard).damage.get_or_insert(damage);
    }

    /// The damaged logs, lossy ones first; `None` until every core has answered.
    pub(super) fn damage(&self) -> Option<Vec<(TopicPartition, Damage)>> {
        let mut all = Vec::new();
        for core in &self.0 {
            all.extend_from_slice(core.damage.as_ref()?);
        }
        all.sort_unstable_by_key(|(tp, damage)| (*damage, *tp));
        (!self.0.is_empty()).then_some(all)
    }

    pub(super) fn unfit(&self) -> Vec<ShardId> {
        let unfit = self.each().filter(|(_, core)| {
            core.silent_beats > SILENT_BEATS_MAX || core.health.is_disk_stalled
        });
        unfit.map(|(shard, _)| shard).collect()
    }

    /// The cores that take their messages.
    pub(super) fn responsive(&self) -> impl Iterator<Item = ShardId> {
        self.each()
            .filter(|(_, core)| core.silent_beats <= SILENT_BEATS_MAX)
            .map(|(shard, _)| shard)
    }

    pub(super) fn lag(&self) -> Vec<(BrokerId, u64)> {
        total_lag(self.0.iter().flat_map(|core| &core.health.lag))
    }

    pub(super) fn backlog_bytes(&self) -> u64 {
        self.0.iter().map(|core| core.health.backlog_bytes).sum()
    }

    pub(super) fn tell_all(&self, context: &mut Context, notice: &Notice) {
        debug_assert!(
            !self.0.is_empty(),
            "a notice that is not repeated finds the cores running"
        );
        self.each()
            .for_each(|(shard, _)| context.act(Action::Notify(shard, notice.clone())));
    }

    fn each(&self) -> impl Iterator<Item = (ShardId, &Core)> {
        (0..).map(ShardId::new).zip(&self.0)
    }

    fn core(&mut self, shard: ShardId) -> &mut Core {
        assert!(
            usize::from(shard.get()) < self.0.len(),
            "only a core that was asked answers"
        );
        &mut self.0[usize::from(shard.get())]
    }
}
