//! Follows leaders and coordinators through a failover.
//!
//! Owns: which failures are retried, for how long, and the sequence numbers that make a repeated produce harmless.
//! Never: retries against a single broker, which has no successor.
//! Invariants: each retry uses new connections and new metadata.
//! Source: docs/cli.md#clusters; KIP-98.

use std::collections::BTreeMap;
use std::time::Duration;

use kafka_wire::find_coordinator_request::FindCoordinatorRequest;
use kafka_wire::init_producer_id_request::InitProducerIdRequest;
use kafka_wire::metadata_response::MetadataResponseTopic;
use kafka_wire_core::ApiVersion;
use model::batch::BatchProducer;
use model::ids::{BatchSequence, ProducerEpoch, ProducerId};

use super::{Cluster, Connection, Creates, SILENCE, open_any};
use crate::cli::failure::{Failure, Kind};
use crate::cli::{clock, output, wire_error};

/// The pause before the first retry. It doubles, because each retry may cost a login.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// The last version of FindCoordinator with a single key.
const FIND_VERSION: i16 = 3;

/// The subject of a coordinator.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Coordinated<'a> {
    Group(&'a str),
    Transaction(&'a str),
}

/// The idempotence of a command, which produces to one topic.
#[derive(Debug, Default)]
pub(super) struct Sequences {
    has_asked: bool,
    producer: Option<(ProducerId, ProducerEpoch)>,
    /// By partition.
    next: BTreeMap<i32, BatchSequence>,
}

impl Cluster {
    /// Repeats `work` while a failover may explain its failure, until the timeout. Repeating it must be harmless.
    ///
    /// # Errors
    /// The last failure of `work`.
    pub(crate) fn persist<T>(
        &mut self,
        mut work: impl FnMut(&mut Self) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        if self.is_persisting {
            return work(self);
        }
        self.is_persisting = true;
        let (began, timeout, mut pause) = (clock::now(), self.access.timeout, PAUSE_MIN);
        let outcome = loop {
            if self.has_peers {
                // A slow broker gets more time with each attempt.
                let left = timeout.saturating_sub(began.elapsed());
                self.access.timeout = (SILENCE + began.elapsed()).min(left.max(PAUSE_MAX));
            }
            let is_retry = pause > PAUSE_MIN;
            let ready = if is_retry { self.reconnect() } else { Ok(()) };
            match ready.and_then(|()| work(self)) {
                Err(failure)
                    if self.has_peers
                        && is_transient(&failure)
                        && began.elapsed() + pause < timeout => {}
                outcome => break outcome,
            }
            clock::pause(pause);
            pause = PAUSE_MAX.min(pause * 2);
        };
        (self.is_persisting, self.access.timeout) = (false, timeout);
        outcome
    }

    /// Makes all connections anew, and keeps the sequence numbers.
    ///
    /// # Errors
    /// No broker answers.
    pub(crate) fn renew(&mut self) -> Result<(), Failure> {
        self.persist(Self::reconnect)
    }

    /// Moves on to the next broker, because the present one may be dead or cut off with old metadata.
    fn reconnect(&mut self) -> Result<(), Failure> {
        self.leaders.clear();
        self.partitions.clear();
        let mut addresses: Vec<&str> = self.addresses.iter().map(String::as_str).collect();
        let present = addresses
            .iter()
            .position(|address| *address == self.bootstrap.address);
        addresses.rotate_left(present.map_or(0, |index| index + 1));
        self.bootstrap = open_any(&addresses, &self.access)?;
        Ok(())
    }

    /// Runs `work` against the leader of a partition, as [`Self::persist`] does.
    ///
    /// # Errors
    /// The partition does not exist, it has no leader until the timeout, or `work` fails.
    pub(crate) fn on_leader<T>(
        &mut self,
        topic: &MetadataResponseTopic,
        partition: i32,
        mut work: impl FnMut(&mut Connection) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let (name, count) = (
            topic.name.as_deref().unwrap_or_default(),
            topic.partitions.len(),
        );
        if !usize::try_from(partition).is_ok_and(|index| index < count) {
            let what = format!("topic `{name}` has no partition {partition}");
            return Err(Failure::new(Kind::NotFound, what).fix(format!(
                "it has partitions 0 to {}",
                count.saturating_sub(1)
            )));
        }
        let key = (name.to_owned(), partition);
        let mut attempt = |cluster: &mut Self| {
            if !cluster.partitions.contains_key(&key) {
                cluster.topic(name, Creates::Nothing)?;
            }
            match cluster.partitions.get(&key) {
                Some(&leader) if leader >= 0 => work(cluster.broker(leader)?),
                _ => Err(Failure::new(
                    Kind::Unavailable,
                    format!("{name}/{partition} has no leader"),
                )
                .fix(
                    "start a broker that has a replica of it; `rapidmq cluster status` names them",
                )),
            }
        };
        let began = clock::now();
        self.persist(|cluster| match attempt(cluster) {
            // Some brokers learn of a new topic later than others.
            Err(failure)
                if failure.kind() == Kind::NotFound
                    && cluster.has_peers
                    && began.elapsed() < SILENCE =>
            {
                Err(Failure::new(
                    Kind::Unavailable,
                    format!("a broker does not know {name}/{partition}"),
                ))
            }
            outcome => outcome,
        })
    }

    /// Runs `work` against a coordinator, as [`Self::persist`] does.
    ///
    /// # Errors
    /// There is no coordinator until the timeout, or `work` fails.
    pub(crate) fn on_coordinator<T>(
        &mut self,
        subject: Coordinated<'_>,
        mut work: impl FnMut(&mut Connection) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let mut request = FindCoordinatorRequest::default();
        (request.key_type, request.key) = match subject {
            Coordinated::Group(name) => (0, name.into()),
            Coordinated::Transaction(id) => (1, id.into()),
        };
        let doing = format!("finding the coordinator of `{}`", request.key.as_str());
        self.discover()?;
        self.persist(|cluster| {
            if !cluster.has_peers {
                return work(cluster.any());
            }
            cluster.discover()?;
            let version = cluster
                .any()
                .version_of::<FindCoordinatorRequest>()?
                .value()
                .min(FIND_VERSION);
            let found = cluster.any().call_at(&request, ApiVersion::new(version))?;
            wire_error::check(found.error_code, &doing)?;
            work(cluster.broker(found.node_id)?)
        })
    }

    /// Runs `work` against every broker, as [`Self::persist`] does, and joins the results.
    ///
    /// # Errors
    /// `work` fails.
    pub(crate) fn on_each<T>(
        &mut self,
        mut work: impl FnMut(&mut Connection) -> Result<Vec<T>, Failure>,
    ) -> Result<Vec<T>, Failure> {
        self.discover()?;
        self.persist(|cluster| {
            if !cluster.has_peers {
                return work(cluster.any());
            }
            let mut all = Vec::new();
            for broker in cluster.discover()? {
                all.extend(work(cluster.broker(broker)?)?);
            }
            Ok(all)
        })
    }

    /// Learns the live brokers, and returns their ids.
    ///
    /// # Errors
    /// No broker answers.
    pub(crate) fn discover(&mut self) -> Result<Vec<i32>, Failure> {
        let metadata = self.persist(|cluster| cluster.metadata(Some(&[]), Creates::Nothing))?;
        Ok(metadata
            .brokers
            .iter()
            .map(|broker| broker.node_id)
            .collect())
    }

    /// Numbers the next batch of a partition; `None` if batches are never repeated, or there is no producer id.
    pub(crate) fn number_batch(&mut self, partition: i32, records: u32) -> Option<BatchProducer> {
        if self.has_peers && !std::mem::replace(&mut self.sequences.has_asked, true) {
            self.sequences.producer = self.ask_for_producer_id();
        }
        let (id, epoch) = self.sequences.producer?;
        let next = self.sequences.next.entry(partition).or_default();
        let base_sequence = Some(std::mem::replace(next, next.wrapping_add(records)));
        Some(BatchProducer {
            id,
            epoch,
            base_sequence,
        })
    }

    /// Gives up early: a new id may need the metadata quorum, and producing does not.
    fn ask_for_producer_id(&mut self) -> Option<(ProducerId, ProducerEpoch)> {
        let mut request = InitProducerIdRequest::default();
        (
            request.transactional_id,
            request.producer_id,
            request.producer_epoch,
        ) = (None, -1, -1);
        let timeout = self.access.timeout;
        self.access.timeout = timeout.min(SILENCE);
        let asked = self.persist(|cluster| {
            let answer = cluster.any().call(&request)?;
            wire_error::check(answer.error_code, "asking for a producer id")?;
            Ok((
                ProducerId::new(answer.producer_id.cast_unsigned()),
                ProducerEpoch::new(answer.producer_epoch.cast_unsigned()),
            ))
        });
        self.access.timeout = timeout;
        if asked.is_err() {
            output::remark(
                "note: the cluster gave no producer id, so a failover may store a batch twice",
            );
        }
        asked.ok()
    }
}

fn is_transient(failure: &Failure) -> bool {
    matches!(failure.kind(), Kind::Unavailable | Kind::TimedOut)
}
