//! Quota commands, and the charges for topic changes.
//!
//! Owns: which changes are proposed; the refusal of clients that are over quota.
//! Never: throttles a client; sessions do.
//! Invariants: topics of one request are charged one after the other, so that one that exhausts the quota is the last one made.
//! Source: docs/design/kafka.md#quotas; KIP-546, KIP-599.

use std::rc::Rc;

use api::error::MetadataError;
use api::quota::{Account, Overdraft, QuotaChange, Till};
use api::{Origin, QuotaCommand, QuotaReply};
use model::time::Now;

use super::Shard;
use super::admin::Mode;
use super::proposals::{Pending, Planned};
use crate::metadata::{MetadataCommand, plan_quotas};

/// The account that a request's partitions are charged to.
#[derive(Clone, Debug)]
pub(super) struct Bill {
    pub(super) account: Account,
    pub(super) overdraft: Overdraft,
}

impl Shard {
    /// The quota accounting of this core.
    #[must_use]
    pub fn till(&self) -> Rc<dyn Till> {
        Rc::clone(&self.quotas) as Rc<dyn Till>
    }

    pub(super) fn handle_quota_command(&mut self, now: Now, origin: Origin, command: QuotaCommand) {
        match command {
            QuotaCommand::Describe(filter) => {
                let described = self.image.quotas().describe(&filter);
                self.reply(origin, QuotaReply::Described(described));
            }
            QuotaCommand::Alter {
                changes,
                validate_only,
            } => self.alter_quotas(now, origin, &changes, Mode::of(validate_only)),
            QuotaCommand::Count { from, users, .. } => {
                if let Some(guard) = &self.guard {
                    guard.count(|census| {
                        users
                            .iter()
                            .for_each(|(user, usage)| census.set(from, user, *usage))
                    });
                }
                self.reply(origin, QuotaReply::Counted);
            }
            QuotaCommand::Report { keeper, charges } => {
                let left = self.quotas.keep(now.instant, &charges);
                debug_assert_eq!(
                    left.len(),
                    charges.len(),
                    "balances match charges by position"
                );
                self.reply(origin, QuotaReply::Kept { keeper, left });
            }
        }
    }

    fn alter_quotas(&mut self, now: Now, origin: Origin, changes: &[QuotaChange], mode: Mode) {
        let planned = plan_quotas(changes);
        debug_assert_eq!(planned.len(), changes.len(), "every change gets an answer");
        let accepted: Vec<_> = planned
            .iter()
            .filter_map(|one| one.as_ref().ok())
            .cloned()
            .collect();
        let answer: Vec<Planned<()>> = planned.into_iter().map(|one| one.map(drop)).collect();
        match mode {
            Mode::Make if !accepted.is_empty() => {
                let pending = Pending::Quotas(origin, answer);
                self.propose(now, MetadataCommand::AlterQuotas(accepted), pending);
            }
            Mode::Make | Mode::Check => self.reply(origin, QuotaReply::Altered(answer)),
        }
    }

    /// Reports charges to the cores that own the accounts.
    pub(super) fn report_charges(&mut self, now: Now) {
        while let Some(command) = self.quotas.poll_report(now.instant) {
            self.send_as_broker(command.into());
        }
    }

    /// Charges the planned elements in order. Refuses them once the client is over quota, if its
    /// version allows that.
    pub(super) fn bill<T>(
        &self,
        now: Now,
        bill: Option<&Bill>,
        planned: &mut [Planned<T>],
        partitions: impl Fn(&T) -> usize,
    ) {
        let Some(bill) = bill else { return };
        for one in planned {
            let Ok(plan) = one else { continue };
            let is_in_debt = !self.quotas.debt(now.instant, &bill.account).is_zero();
            if is_in_debt && bill.overdraft == Overdraft::Refused {
                *one = Err(MetadataError::QuotaExceeded);
                continue;
            }
            let partitions = partitions(plan);
            self.charge(now, Some(bill), partitions);
        }
    }

    /// Charges partitions, whether there is a debt or not.
    pub(super) fn charge(&self, now: Now, bill: Option<&Bill>, partitions: usize) {
        if let Some(bill) = bill {
            let count = u32::try_from(partitions).unwrap_or(u32::MAX);
            self.quotas
                .charge(now.instant, &bill.account, f64::from(count));
        }
    }
}
