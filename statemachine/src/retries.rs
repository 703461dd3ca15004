//! Which refusals a background task may wait out.

use crate::Refusal;
use crate::deployments::{apps, instances};

impl Refusal {
    /// Whether the command may be accepted later, without anybody's help. A task that gets any other refusal must show it to
    /// the user, because repeating the command changes nothing.
    pub fn is_temporary(&self) -> bool {
        use {apps::Refusal as App, instances::Refusal as Rollout};
        match self {
            Refusal::Batch { refusal, .. } => refusal.is_temporary(),
            Refusal::Teams(_) => false,
            Refusal::Apps(refusal) => matches!(
                refusal,
                App::NotFound { .. } | App::Deleting { .. } | App::RevisionMismatch { .. }
            ),
            Refusal::Instances(refusal) => !matches!(
                refusal,
                Rollout::NoPlace { .. }
                    | Rollout::Reference { .. }
                    | Rollout::RouteTaken { .. }
                    | Rollout::Unlike { .. }
            ),
            // The other areas refuse a task when it is outdated, or when other work comes first.
            _ => true,
        }
    }
}
