//! Has an add-on's hook restore a stored backup into a scratch server.

use super::hook::AddonHook;
use super::operations::{Operations, propose};
use onward_node::CallError;
use onward_node::applier::Pass;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{DirectoryCommand, VerifyOutcome, Verifying};

/// The exit status for an unknown action.
const UNKNOWN: i32 = 64;
/// The exit status of a hook that cannot test the backup on this node.
const UNAVAILABLE: i32 = 69;

impl Operations {
    pub(super) async fn verify(
        &self,
        pass: &Pass,
        kind: &str,
        app: &Name,
        request: Verifying,
    ) -> Result<(), CallError> {
        let (outcome, details) = self.try_backup(pass, kind, app, request.backup).await;
        let since = request.since;
        propose(
            pass,
            DirectoryCommand::FinishVerification {
                since,
                outcome,
                details,
            }
            .on(app),
        )
        .await
    }

    async fn try_backup(&self, pass: &Pass, kind: &str, app: &Name, backup: u64) -> (VerifyOutcome, String) {
        if !AddonHook::find(&self.config.get(), kind).is_ok_and(|hook| hook.supports("verify")) {
            return (VerifyOutcome::Unsupported, String::new());
        }
        let dump = match self.dump(pass, app, backup).await {
            Ok(dump) => dump,
            Err(why) => return (VerifyOutcome::Failed, why),
        };
        let Some(exit) = self
            .run_to_end(pass, app, &["./hook", "verify"], Some(dump))
            .await
        else {
            return (VerifyOutcome::Interrupted, String::new());
        };
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
        match exit.status {
            0 => (VerifyOutcome::Verified, text(&exit.output)),
            UNKNOWN => (VerifyOutcome::Unsupported, String::new()),
            UNAVAILABLE => (VerifyOutcome::Skipped, text(&exit.errors)),
            _ => (VerifyOutcome::Failed, exit.describe()),
        }
    }
}
