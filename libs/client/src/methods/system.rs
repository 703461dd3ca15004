//! How much of the journal is kept, for clients.

use crate::endpoints::{JOURNAL_COMPACT, JOURNAL_RETENTION, JOURNAL_SET_RETENTION};
use crate::transport::{Answer, Client, Done};
use crate::wire::system::{Compact, JournalState, Retention};

/// How much of the journal is kept.
impl Client {
    /// Reads the retention policy and the size of the journal.
    pub async fn journal_state(&self) -> Answer<JournalState> {
        self.read_present(JOURNAL_RETENTION.call()).await
    }

    /// Sets how much of the journal is kept.
    pub async fn journal_set_retention(&self, retention: &Retention) -> Done {
        let call = JOURNAL_SET_RETENTION.call();
        self.call(call.json(retention)).await
    }

    /// Deletes the events up to the revision `to`.
    pub async fn journal_compact(&self, to: u64) -> Done {
        let call = JOURNAL_COMPACT.call();
        self.call(call.json(&Compact { to })).await
    }
}
