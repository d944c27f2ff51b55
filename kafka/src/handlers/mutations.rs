//! Quota charges for created and deleted partitions.
//!
//! Owns: from which version on a request is refused while its client is in debt; the wait that follows.
//! Never: counts partitions; the broker does.
//! Invariants: a refused client is throttled until its debt is paid; so is a client in debt whose
//! version cannot be refused.
//! Source: docs/design/kafka.md#quotas; KIP-599.

use std::time::Duration;

use api::TopicCommand;
use api::error::MetadataError;
use api::quota::{Account, Overdraft};

use crate::gather::Call;
use crate::tab;

/// The charge of one request.
pub(super) struct Charge {
    account: Option<Account>,
    overdraft: Overdraft,
    debt_before: Duration,
}

impl Charge {
    /// Starts the charge of a request whose clients know of the refusal from version
    /// `refuses_since` on.
    pub(super) fn begin(call: &Call<'_>, refuses_since: i16) -> Self {
        let account = call.kept.tab.mutations().cloned();
        Self {
            overdraft: match call.version() >= refuses_since {
                true => Overdraft::Refused,
                false => Overdraft::Granted,
            },
            debt_before: debt(call, account.as_ref()),
            account,
        }
    }

    /// Wraps the command with the account to charge.
    pub(super) fn on(&self, command: TopicCommand) -> TopicCommand {
        match &self.account {
            Some(account) => TopicCommand::Charged {
                account: account.clone(),
                overdraft: self.overdraft,
                command: Box::new(command),
            },
            None => command,
        }
    }

    /// Computes the throttle time once the command is answered with these errors.
    pub(super) fn throttle_client<'a>(
        self,
        call: &mut Call<'_>,
        mut errors: impl Iterator<Item = &'a MetadataError>,
    ) {
        if self.account.is_none() {
            return;
        }
        let debt = debt(call, self.account.as_ref());
        let must_wait = match self.overdraft {
            Overdraft::Refused => errors.any(|error| *error == MetadataError::QuotaExceeded),
            // Only its own charge, or that of others at the same time, makes a debt grow.
            Overdraft::Granted => debt > self.debt_before,
        };
        if must_wait {
            tab::count(call.context, self.account.as_ref(), debt);
            call.kept.tab.wait(call.now.instant, debt);
        }
    }
}

fn debt(call: &Call<'_>, account: Option<&Account>) -> Duration {
    let till = call.context.till.as_ref();
    let debt = account.zip(till);
    debt.map_or(Duration::ZERO, |(account, till)| {
        till.debt(call.now.instant, account)
    })
}
