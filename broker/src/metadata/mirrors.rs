//! Mirrored topics in the metadata.
//!
//! Owns: the mark of a mirrored topic, its leader epochs, and this cluster's range of producer ids.
//! Never: lets a client set or remove the mark: its key is not in the catalogue of configs.
//! Invariants: leader epochs only rise; a released topic has a higher epoch than every batch that was placed.
//! Source: ADR-0031.

use api::error::MetadataError;
use api::mirror::MirrorChange;
use model::ids::TopicId;
use model::offset::LeaderEpoch;
use model::prng::Prng;

use super::plan::{fresh_id, plan_create};
use super::{Image, MetadataCommand, TopicState, names};
use crate::config::BrokerConfig;

/// The mark among a topic's configs. Its value is the source's topic id in hex, a space, and the mirror's name.
pub(super) const MARK: &str = "rapidmq.mirror";

/// Producer ids in one range. Kafka, and a cluster that never mirrored, use the first range.
const PRODUCER_RANGE_IDS: u64 = 1 << 40;

/// Ranges to draw from. The last one ends well below the largest id.
const PRODUCER_RANGES: u32 = 1 << 22;

/// A release starts the next multiple of this, which is also above the elections that the source holds later.
const TERM_EPOCHS: u32 = 1 << 16;

impl TopicState {
    /// The mirror that fills this topic, and the topic's id at the source.
    #[must_use]
    pub fn mirror(&self) -> Option<(&str, TopicId)> {
        let (id, name) = self.configs.get(MARK)?.split_once(' ')?;
        let id = u128::from_str_radix(id, 16).ok()?;
        Some((name, TopicId::from_bytes(id.to_be_bytes())))
    }

    pub(super) fn raise_epoch(&mut self, epoch: LeaderEpoch) {
        debug_assert!(
            self.mirror().is_some(),
            "only a mirrored topic follows foreign epochs"
        );
        self.change_each(|state| state.raise_epoch(epoch));
    }

    pub(super) fn release(&mut self) {
        let mark = self.configs.remove(MARK);
        assert!(mark.is_some(), "only a mirrored topic is released");
        self.change_each(|state| {
            let next = (state.leader_epoch.get() / TERM_EPOCHS + 1).saturating_mul(TERM_EPOCHS);
            debug_assert!(
                next > state.leader_epoch.get(),
                "a release starts a later term"
            );
            state.raise_epoch(LeaderEpoch::new(next.min(i32::MAX.cast_unsigned())));
        });
    }
}

impl Image {
    /// Producer ids below this one may belong to the source of a mirror, and must not be handed out.
    #[must_use]
    pub const fn producer_id_floor(&self) -> u64 {
        match self.producer_id_next < PRODUCER_RANGE_IDS {
            true => 0,
            false => PRODUCER_RANGE_IDS,
        }
    }

    /// If ids of two clusters met in one log, a new producer's first batch could pass for a duplicate.
    pub(super) fn leave_first_producer_range(&mut self, drawn: u32) {
        if self.producer_id_floor() == 0 {
            self.producer_id_next = u64::from(drawn % PRODUCER_RANGES + 1) * PRODUCER_RANGE_IDS;
        }
        assert!(self.producer_id_floor() > 0);
        debug_assert!(
            i64::try_from(self.producer_id_next).is_ok(),
            "every range has ids that fit the wire"
        );
    }
}

/// The command that makes a change.
///
/// # Errors
/// The topic is internal, or cannot be created.
pub fn plan_mirror(
    image: &Image,
    config: &BrokerConfig,
    change: MirrorChange,
    prng: &mut Prng,
) -> Result<MetadataCommand, MetadataError> {
    match change {
        MirrorChange::Adopt { topic, .. } if names::is_internal(&topic.name) => Err(
            MetadataError::Policy(format!("topic {} is internal", topic.name)),
        ),
        MirrorChange::Adopt {
            mirror,
            topic,
            source,
        } => {
            let id = if image.is_id_used(source) {
                fresh_id(image, prng)
            } else {
                source
            };
            let mut spec = plan_create(image, config, &topic, id)?;
            // The mirror places its batches on this broker. The topic grows after its release.
            spec.assignment.fill(vec![config.broker]);
            debug_assert!(
                spec.configs.iter().all(|(key, _)| key != MARK),
                "no request sets the mark"
            );
            spec.configs
                .push((MARK.to_owned(), format!("{source} {mirror}")));
            let [a, b, c, d, ..] = prng.bytes16();
            Ok(MetadataCommand::AdoptTopic(
                Box::new(spec),
                u32::from_le_bytes([a, b, c, d]),
            ))
        }
        MirrorChange::RaiseEpoch(topic, epoch) => Ok(MetadataCommand::RaiseEpoch(topic, epoch)),
        MirrorChange::Release(topics) => Ok(MetadataCommand::ReleaseTopics(topics)),
    }
}
