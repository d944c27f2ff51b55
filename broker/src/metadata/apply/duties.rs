//! Applying the duties of brokers, and their removal.
//!
//! Owns: the conditions of both.
//! Never: removes a broker that has a replica.
//! Invariants: a refusal changes nothing; an active broker that takes replicas remains.
//! Source: docs/design/controller.md#duties, ADR-0044.

use api::error::MetadataError;
use api::moves::Duty;
use model::ids::BrokerId;

use super::super::{Change, Standing, Targets};
use super::Step;
use super::replicas::{Outcome, require};

impl Step {
    pub(super) fn set_duty(&mut self, broker: BrokerId, duty: Duty, targets: &Targets) -> Outcome {
        debug_assert!(self.changes.is_empty(), "the command has one element");
        let mut trial = Self {
            image: self.image.clone(),
            changes: Vec::new(),
        };
        trial.store_duty(broker, duty)?;
        for (tp, target) in &targets.each {
            trial.reassign(*tp, target.as_deref(), targets)?;
        }
        if duty != Duty::Serving {
            trial.check_emptying(broker)?;
        }
        *self = trial;
        Ok(())
    }

    pub(super) fn remove_broker(&mut self, id: BrokerId) -> Outcome {
        require(
            self.image.duty(id) == Duty::Leaving,
            "the broker is not leaving",
        )?;
        require(
            self.image.replicas_on(id).next().is_none(),
            "the broker has replicas",
        )?;
        if let Some(broker) = self.image.broker(id).filter(|broker| broker.is_active()) {
            // Its audit log loses its leader.
            self.set_standing(id, broker.registered_at, Standing::Stopped, &[])?;
        }
        let image = &mut self.image;
        image.brokers.remove_mut(&id);
        image.duties.remove_mut(&id);
        image.broker_configs.remove_mut(&Some(id));
        image.audit_heads.remove_mut(&id);
        image.membership.members.remove_mut(&id);
        debug_assert!(image.serving().next().is_some(), "a broker remains");
        self.changes
            .extend([Change::Registration(id), Change::MembersChanged]);
        Ok(())
    }

    /// New partitions may have been placed from an image in which a removed broker still served.
    pub(super) fn check_members(&self, assignment: &[Vec<BrokerId>]) -> Outcome {
        if !self.image.membership.is_founded() {
            return Ok(());
        }
        let gone = assignment
            .iter()
            .flatten()
            .find(|id| !self.image.has_broker(**id));
        gone.map_or(Ok(()), |id| {
            let what = format!("broker {id} has left the cluster in the meantime; try again");
            Err(MetadataError::InvalidReplicationFactor(what))
        })
    }

    fn store_duty(&mut self, broker: BrokerId, duty: Duty) -> Outcome {
        if !self.image.has_broker(broker) {
            return Err(MetadataError::UnknownBroker(broker));
        }
        if self.image.duty(broker) == duty {
            return Ok(());
        }
        match duty {
            Duty::Serving => _ = self.image.duties.remove_mut(&broker),
            Duty::Draining | Duty::Leaving => self.image.duties.insert_mut(broker, duty),
        }
        self.changes.push(Change::MembersChanged);
        Ok(())
    }

    fn check_emptying(&self, broker: BrokerId) -> Outcome {
        let image = &self.image;
        debug_assert_ne!(image.duty(broker), Duty::Serving, "the duty came first");
        require(
            image.is_clustered() && image.serving().any(|other| image.is_active(other)),
            "no other running broker takes replicas",
        )?;
        let mut replicas = image.replicas_on(broker);
        // A side partition leaves after its partition.
        let staying = replicas
            .find(|(tp, state)| !state.removing.contains(&broker) && image.beside(*tp).is_none());
        staying.map_or(Ok(()), |(tp, _)| {
            Err(MetadataError::InvalidRequest(format!(
                "broker {broker} has replicas that no move takes away, such as {}; `rapidmq cluster decommission {broker}` moves them",
                image.name_of(tp)
            )))
        })
    }
}
