//! Restore drills and paused work, for clients.

use crate::endpoints::{RECOVERY_CANCEL, RECOVERY_END_DRILL, RECOVERY_GET, RECOVERY_RESUME};
use crate::transport::{Answer, Client, Done};
use crate::wire::recovery::{Selection, Status};

/// Restore drills and paused work.
impl Client {
    /// Reads the last restore or forced activation, and the work that is paused.
    pub async fn recovery(&self) -> Answer<Status> {
        self.read(RECOVERY_GET.call()).await
    }

    /// Ends a restore drill, so that the cluster acts on the site.
    pub async fn recovery_end_drill(&self) -> Done {
        self.call(RECOVERY_END_DRILL.call()).await
    }

    /// Resumes work that a restore has paused.
    pub async fn recovery_resume(&self, selection: &Selection) -> Done {
        self.call(RECOVERY_RESUME.call().json(selection)).await
    }

    /// Cancels work that a restore has paused.
    pub async fn recovery_cancel(&self, selection: &Selection) -> Done {
        self.call(RECOVERY_CANCEL.call().json(selection)).await
    }
}
