//! Partitions that requests create or delete, and who pays for them.
//!
//! Owns: from which version on a request is refused while its client is in debt; the wait that follows.
//! Never: counts partitions; the broker does.
//! Invariants: who was refused waits until his debt is paid; so does who made a debt that his version cannot be refused for.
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
    /// Of a request whose clients know of the refusal from version `refuses_since` on.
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

    /// The command with whom it is charged to.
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

    /// The command is answered, with these errors among others.
    pub(super) fn settle<'a>(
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
