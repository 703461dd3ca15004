//! Proposing commands with retries: a client's connection outlives a change of leader.

use onward_node::{Freshness, NodeContext, Proposal, ProposeError};
use onward_statemachine::objects::{self, Refusal, VoteResult};
use onward_statemachine::{Actor, Command, Outcome, Refusal as AnyRefusal, Reply, Revision, files};
use std::time::Duration;
use tokio::time::Instant;

/// How long a command is tried before its client learns that it cannot be done now.
const PATIENCE: Duration = Duration::from_secs(60);
/// How long one try may take, in ms.
const TRY_MS: u64 = 10_000;
const PAUSE: Duration = Duration::from_millis(50);

/// Why a command was not done.
#[derive(Debug, thiserror::Error)]
pub enum CommitError {
    #[error(transparent)]
    Refused(Refusal),
    #[error("{0}")]
    Other(String),
}

/// The result of a command: its revision, and the area's reply.
pub type Done = (Revision, Option<objects::Reply>);

/// Puts a command of this area into the log, and waits until this node has applied it, unless it only prepares a commit. It is done
/// once, however often it is sent.
pub async fn propose(
    context: &NodeContext,
    actor: &Actor,
    command: objects::Command,
) -> Result<Done, CommitError> {
    propose_any(context, actor, Command::Objects(command)).await
}

/// Like `propose`, preceded by commands for files in the same batch.
pub async fn propose_with(
    context: &NodeContext,
    actor: &Actor,
    files: Vec<files::Command>,
    command: objects::Command,
) -> Result<Done, CommitError> {
    if files.is_empty() {
        return propose(context, actor, command).await;
    }
    let files = files.into_iter().map(Command::Files);
    let all = files.chain([Command::Objects(command)]).collect();
    propose_any(context, actor, Command::Batch(all)).await
}

async fn propose_any(context: &NodeContext, actor: &Actor, command: Command) -> Result<Done, CommitError> {
    let mut proposal = Proposal::new(actor.clone(), command);
    let until = Instant::now() + PATIENCE;
    let outcome = loop {
        match context.proposer.propose(proposal.clone(), TRY_MS).await {
            Ok(outcome) => break outcome,
            Err(error) if Instant::now() > until => return Err(CommitError::Other(error.to_string())),
            Err(ProposeError::Unknown(id)) => proposal.command_id = Some(id),
            Err(ProposeError::NoLeader | ProposeError::Overloaded { .. }) => tokio::time::sleep(PAUSE).await,
            Err(error) => return Err(CommitError::Other(error.to_string())),
        }
    };
    let (revision, reply) = match outcome {
        Outcome::Accepted { revision, reply } => (revision, reply),
        Outcome::Refused { refusal, .. } => return Err(refused(refusal)),
    };
    let last = match reply {
        Reply::Batch(mut replies) => replies.pop(),
        reply => Some(reply),
    };
    let reply = match last {
        Some(Reply::Objects(reply)) => Some(reply),
        _ => None,
    };
    match reply {
        // Nothing of these is read here before the commit, and a follower hears of them late.
        Some(
            objects::Reply::Stored { .. }
            | objects::Reply::Voted {
                verdict: VoteResult::Ready { .. },
                ..
            },
        ) => {}
        Some(objects::Reply::Voted { .. }) if context.reader.stamp().applied < revision => {
            // Such a read has the leader tell this node at once. Where it fails, the entry comes in its own time.
            drop(context.reader.barrier(Freshness::Linearizable).await);
            applied(context, revision).await;
        }
        _ => applied(context, revision).await,
    }
    Ok((revision, reply))
}

fn refused(refusal: AnyRefusal) -> CommitError {
    match refusal {
        AnyRefusal::Objects(refusal) => CommitError::Refused(refusal),
        AnyRefusal::Batch { refusal, .. } => refused(*refusal),
        refusal => CommitError::Other(refusal.to_string()),
    }
}

/// Waits until this node has applied a revision, which is in the log.
async fn applied(context: &NodeContext, revision: Revision) {
    let mut now = context.reader.stamp().applied;
    while now < revision {
        now = context.reader.changed(now).await;
    }
}
