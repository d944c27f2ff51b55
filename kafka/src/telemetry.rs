//! The telemetry state of a connection.
//!
//! Owns: which software the client is, when it asked and sent last, and what it may do now.
//! Never: looks into metrics, or outlives the connection: a client on a new one begins anew, as in Kafka.
//! Invariants: one client per connection; memory only for clients that name their software or
//! subscribe.
//! Source: KIP-511, KIP-714; answers of Apache Kafka 4.4.

use std::time::Duration;

use api::cluster::TelemetryPlan;
use model::time::Instant;

use crate::error_map::Code;

/// Maximum bytes of a push, as received.
pub(crate) const PUSH_BYTES_MAX: usize = 1024 * 1024;
/// Codecs of Kafka: none, gzip, snappy, lz4, zstd.
const CODECS: std::ops::RangeInclusive<i8> = 0..=4;
/// Bytes of the name or the version of a client's software that are remembered; longer ones are
/// ignored.
const SOFTWARE_BYTES_MAX: usize = 256;

/// The software of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Software {
    /// Its name.
    pub(crate) name: String,
    /// Its version.
    pub(crate) version: String,
}

/// The telemetry state of one client.
#[derive(Debug, Default)]
pub(crate) struct Telemetry {
    software: Option<Box<Software>>,
    instance: Option<Box<Instance>>,
}

#[derive(Debug)]
struct Instance {
    id: [u8; 16],
    subscription: i32,
    interval: Duration,
    asked_at: Option<Instant>,
    pushed_at: Option<Instant>,
    // It asked since it sent last: its next push comes at a random moment of the interval.
    has_asked: bool,
    // The last push was refused, and the client must fetch its subscription again.
    must_ask: bool,
    is_gone: bool,
}

/// A push without its metrics.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Push {
    /// The subscription id that the client uses.
    pub(crate) subscription: i32,
    /// Whether it is the last one.
    pub(crate) is_last: bool,
    /// How the metrics are compressed.
    pub(crate) codec: i8,
    /// Their size.
    pub(crate) bytes: usize,
}

impl Telemetry {
    /// The client says which software it is.
    pub(crate) fn name_software(&mut self, name: &str, version: &str) {
        let is_sane = name.len().max(version.len()) <= SOFTWARE_BYTES_MAX;
        self.software = is_sane.then(|| {
            Box::new(Software {
                name: name.to_owned(),
                version: version.to_owned(),
            })
        });
    }

    /// Which software the client is; empty if it did not say.
    pub(crate) fn software(&self) -> Software {
        self.software.as_deref().cloned().unwrap_or_default()
    }

    /// Handles a subscription request and returns the subscription id.
    ///
    /// # Errors
    /// It asked or sent a moment ago and nothing changed since.
    pub(crate) fn ask(&mut self, now: Instant, plan: &TelemetryPlan) -> Result<i32, Code> {
        let instance = self.instance(plan);
        let last = instance.asked_at.max(instance.pushed_at);
        let is_early = last.is_some_and(|last| now.since(last) < instance.interval);
        if is_early && !instance.must_ask {
            return Err(Code::ThrottlingQuotaExceeded);
        }
        instance.asked_at = Some(now);
        instance.has_asked = true;
        instance.must_ask = false;
        Ok(instance.subscription)
    }

    /// The client sends metrics.
    ///
    /// # Errors
    /// The push is refused.
    pub(crate) fn push(
        &mut self,
        now: Instant,
        plan: &TelemetryPlan,
        push: Push,
    ) -> Result<(), Code> {
        let instance = self.instance(plan);
        let outcome = instance.judge(now, push);
        instance.must_ask = matches!(
            outcome,
            Err(Code::UnknownSubscriptionId | Code::UnsupportedCompressionType)
        );
        instance.is_gone = push.is_last;
        outcome
    }

    // A different client or a changed subscription resets the state.
    fn instance(&mut self, plan: &TelemetryPlan) -> &mut Instance {
        let subscription = subscription(plan);
        let known = self.instance.take();
        let known = known.filter(|one| one.id == plan.instance && one.subscription == subscription);
        self.instance.insert(known.unwrap_or_else(|| {
            Box::new(Instance {
                id: plan.instance,
                subscription,
                interval: Duration::from_millis(plan.interval_ms.into()),
                asked_at: None,
                pushed_at: None,
                has_asked: false,
                must_ask: false,
                is_gone: false,
            })
        }))
    }
}

impl Instance {
    fn judge(&mut self, now: Instant, push: Push) -> Result<(), Code> {
        if self.is_gone {
            return Err(Code::InvalidRequest);
        }
        let is_due = self.has_asked
            || self
                .pushed_at
                .is_none_or(|last| now.since(last) >= self.interval);
        if is_due {
            self.pushed_at = Some(now);
            self.has_asked = false;
        } else if !push.is_last {
            return Err(Code::ThrottlingQuotaExceeded);
        }
        if push.subscription != self.subscription {
            Err(Code::UnknownSubscriptionId)
        } else if !CODECS.contains(&push.codec) {
            Err(Code::UnsupportedCompressionType)
        } else if push.bytes > PUSH_BYTES_MAX {
            Err(Code::TelemetryTooLarge)
        } else {
            Ok(())
        }
    }
}

/// The subscription id: an FNV-1a hash of the plan, so it changes with the plan.
fn subscription(plan: &TelemetryPlan) -> i32 {
    let interval = plan.interval_ms.to_be_bytes();
    let metrics = plan.metrics.iter().flat_map(|metric| {
        let end = std::iter::once(0);
        metric.bytes().chain(end)
    });
    let bytes = plan.instance.into_iter().chain(interval).chain(metrics);
    let hash = bytes.fold(0x811c_9dc5_u32, |hash, byte| {
        (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
    });
    hash.cast_signed()
}
