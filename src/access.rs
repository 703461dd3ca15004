//! Keeps what this node knows of access in step with the log: whether every request needs a token.
//!
//! A cluster that `onward init` made requires it from its first moment, before it has a log; its leader then writes that
//! down. Any other cluster requires it once an operator said so.

use onward_access::{FirstKey, Keys, Required};
use onward_node::{NodeContext, Proposal, Role, Task};
use onward_statemachine::access::{Command, is_required};
use onward_statemachine::{Actor, Command as AnyCommand, secrets};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Between two looks.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// How long a proposal waits for an outcome.
const DEADLINE_MS: u64 = 5_000;

/// Follows the log until access is required there and here.
pub async fn run(context: NodeContext, required: Required, data_dir: PathBuf) {
    let task = context.tasks.add("access", Vec::new());
    loop {
        match (context.reader.read(|view| is_required(view)), required.get()) {
            (true, true) if has_sealing_key(&context) => {
                task.set("is required");
                if let Err(error) = FirstKey::delete(&data_dir) {
                    task.failed(error);
                }
                return std::future::pending().await;
            }
            (true, true) => {
                task.set("is required; secrets have no sealing key yet");
                give_sealing_key(&context, &data_dir, &task).await;
            }
            (true, false) => {
                remember(&data_dir, &task);
                required.set(true);
                continue;
            }
            (false, true) => {
                task.set("is required, and waits for the log to say so");
                if context.cluster.status().role == Role::Leader {
                    propose(&context, AnyCommand::Access(Command::Require), &task).await;
                }
            }
            (false, false) => task.set("is open: nobody needs a token"),
        }
        tokio::time::sleep(LOOK_INTERVAL).await;
    }
}

fn has_sealing_key(context: &NodeContext) -> bool {
    context.reader.read(|view| secrets::sealing_key(view)).is_some()
}

/// Gives the log the key that `onward init` made, if this server has it.
async fn give_sealing_key(context: &NodeContext, data_dir: &Path, task: &Task) {
    match FirstKey::load(data_dir) {
        Ok(Some(key)) => propose(context, AnyCommand::Secrets(key.command()), task).await,
        Ok(None) => {}
        Err(error) => task.failed(error),
    }
}

async fn propose(context: &NodeContext, command: AnyCommand, task: &Task) {
    let proposal = Proposal::new(Actor::new("node:access"), command);
    if let Err(error) = context.proposer.propose(proposal, DEADLINE_MS).await {
        task.failed(error);
    }
}

/// Has this node require access from its next start on, before it has read the log.
fn remember(data_dir: &Path, task: &Task) {
    if Keys::exist(data_dir)
        && let Err(error) = Keys::require(data_dir)
    {
        tracing::warn!(%error, "this node learns from the log again that access is required, after its next start");
        task.failed(error);
    }
}
