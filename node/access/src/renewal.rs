//! Renews the keys of a cluster while it serves, so that those on a stolen disk open nothing.
//!
//! The server that is asked leads all others through the steps of [`KeyRing`], each of which is idempotent. The commit
//! point is a log entry: the sealing key, sealed for the new keys alone. Each server that presents the new keys retires
//! the old ones once it sees that entry, even if it was down meanwhile. A renewal interrupted before that resumes when
//! it is requested again.

use crate::key_ring::{KeyRing, Step};
use crate::keys::{Keys, KeysError};
use futures::future::join_all;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_node::{Members, NodeContext, Stream};
use onward_statemachine::{NodeId, system};
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The name of the service by which members exchange the next keys.
const SERVICE: &str = "keys";
/// The most bytes of a request or an answer.
const MESSAGE_BYTES_MAX: u64 = 64 * 1024;
/// How long a member may take for a step.
const STEP_DEADLINE: Duration = Duration::from_secs(5);
/// How long all members may take to retire the old keys.
const SETTLE_DEADLINE: Duration = Duration::from_secs(15);
/// The interval at which a server that presents the new keys polls the log.
const LOOK_INTERVAL: Duration = Duration::from_millis(20);

/// Why the keys were not renewed.
#[derive(Debug, thiserror::Error)]
pub enum RenewalError {
    #[error("server {0} cannot exclude itself from a key renewal; send the request to another server")]
    Own(NodeId),
    #[error(
        "cannot renew the keys on server {node} ({reason}); start it or remove it with `onward cluster \
         remove {node}`, then retry. The old keys remain valid until all servers have the new ones"
    )]
    Missing { node: NodeId, reason: String },
    #[error("{0}")]
    Keys(#[from] KeysError),
}

#[derive(Debug, Serialize, Deserialize)]
enum Request {
    Look,
    Trust { keys: String },
    Show,
}

/// A server's progress in a renewal.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct RenewalState {
    shows_next: bool,
    next: Option<String>,
}

/// Coordinates renewals, and takes part in those of other members.
pub struct Renewal {
    ring: KeyRing,
    members: Arc<dyn Members>,
    context: NodeContext,
    alone: tokio::sync::Mutex<()>,
}

impl Renewal {
    /// Takes part from now on.
    pub fn serve(ring: KeyRing, members: Arc<dyn Members>, context: NodeContext) -> Arc<Self> {
        let own = ring.clone();
        members.serve(
            SERVICE,
            Arc::new(move |stream| {
                let ring = own.clone();
                Box::pin(async move {
                    if let Err(error) = answer(&ring, stream).await {
                        tracing::warn!(%error, "cannot handle a key renewal request from another server");
                    }
                })
            }),
        );
        Arc::new(Renewal {
            ring,
            members,
            context,
            alone: tokio::sync::Mutex::new(()),
        })
    }

    /// Has all servers but `without` trust new keys, and then present them. The secrets remain to be sealed for them.
    /// Returns whether these are the keys of an interrupted renewal, which `without` may have received.
    ///
    /// # Errors
    /// If one of them does not take part.
    pub async fn prepare(&self, without: Option<NodeId>) -> Result<bool, RenewalError> {
        let _alone = self.alone.lock().await;
        let status = self.context.cluster.status();
        if without == Some(status.node) {
            return Err(RenewalError::Own(status.node));
        }
        let members = status.servers().map(|member| member.id);
        let others: Vec<NodeId> = members
            .filter(|id| *id != status.node && Some(*id) != without)
            .collect();
        let mut standings = self.ask(&others, &Request::Look).await?;
        standings.push(standing(&self.ring));
        let next = self.next(&standings)?;
        let trust = Request::Trust { keys: next.to_text() };
        self.ask(&others, &trust).await?;
        take(&self.ring, trust)?;
        self.ask(&others, &Request::Show).await?;
        take(&self.ring, Request::Show)?;
        Ok(standings.iter().any(|standing| standing.next.is_some()))
    }

    /// The next keys: those of an interrupted renewal, preferring any that a server already presents.
    fn next(&self, standings: &[RenewalState]) -> Result<Keys, KeysError> {
        let mut known: Vec<&RenewalState> = standings
            .iter()
            .filter(|standing| standing.next.is_some())
            .collect();
        known.sort_by_key(|standing| !standing.shows_next);
        match known.first().and_then(|standing| standing.next.as_ref()) {
            Some(text) => Keys::from_text(text),
            None => {
                let gate = self.context.reader.read(|view| system::gate(view));
                self.ring.shown().successor(gate.feature_level)
            }
        }
    }

    async fn ask(&self, others: &[NodeId], request: &Request) -> Result<Vec<RenewalState>, RenewalError> {
        let asked = others.iter().map(async |node| {
            let answered = tokio::time::timeout(STEP_DEADLINE, ask(&*self.members, *node, request)).await;
            answered
                .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
                .map_err(|error| RenewalError::Missing {
                    node: *node,
                    reason: error.to_string(),
                })
        });
        join_all(asked).await.into_iter().collect()
    }

    /// Waits until this server has retired the old keys, as the others do at the same time.
    pub async fn settled(&self) -> bool {
        let mut changes = self.ring.changes();
        let settled = changes.wait_for(|_| self.ring.step() == Step::Settled);
        matches!(tokio::time::timeout(SETTLE_DEADLINE, settled).await, Ok(Ok(_)))
    }
}

/// Retires the old keys once the log says that they no longer open any secret.
pub struct KeyRetirement {
    ring: KeyRing,
    /// Whether the last pass found new keys in use beside the old ones.
    is_renewing: bool,
}

impl KeyRetirement {
    pub fn new(ring: KeyRing) -> Self {
        KeyRetirement {
            ring,
            is_renewing: false,
        }
    }
}

impl Applier for KeyRetirement {
    const NAME: &'static str = "keys";
    const ACTOR: &'static str = "node:keys@{node}";
    const SCOPE: Scope = Scope::EveryNode;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = STEP_DEADLINE;

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        self.is_renewing = self.ring.step() == Step::Shows;
        if self.is_renewing {
            if !pass.read(|view| self.ring.vault().is_renewed(view)) {
                let state = "cluster keys renewed; waiting for secrets to be re-encrypted with the new keys";
                return Ok(Next::new(state).after(LOOK_INTERVAL));
            }
            self.ring.settle().map_err(|error| {
                format!("cannot stop using the old cluster keys after renewing them: {error}")
            })?;
            self.is_renewing = false;
            tracing::info!("cluster keys renewed; the old keys are no longer valid");
        }
        Ok(Next::new("up to date"))
    }

    async fn woken(&mut self) {
        let mut changes = self.ring.changes();
        // The ring holds the sender, so the wait does not fail.
        drop(
            changes
                .wait_for(|_| !self.is_renewing && self.ring.step() == Step::Shows)
                .await,
        );
    }
}

fn standing(ring: &KeyRing) -> RenewalState {
    RenewalState {
        shows_next: ring.step() == Step::Shows,
        next: ring.next().map(|keys| keys.to_text()),
    }
}

/// Takes a step on this server.
fn take(ring: &KeyRing, request: Request) -> Result<RenewalState, KeysError> {
    match request {
        Request::Look => {}
        Request::Trust { keys } => ring.trust(&Keys::from_text(&keys)?)?,
        Request::Show => ring.show()?,
    }
    Ok(standing(ring))
}

async fn ask(members: &dyn Members, node: NodeId, request: &Request) -> io::Result<RenewalState> {
    let mut stream = members.connect(node, SERVICE).await?;
    stream.write_all(&serde_json::to_vec(request)?).await?;
    stream.shutdown().await?;
    let answer: Result<RenewalState, String> = serde_json::from_slice(&read(&mut stream).await?)?;
    answer.map_err(io::Error::other)
}

async fn answer(ring: &KeyRing, mut stream: Stream) -> io::Result<()> {
    let request = serde_json::from_slice(&read(&mut stream).await?)?;
    let answer = take(ring, request).map_err(|error| error.to_string());
    stream.write_all(&serde_json::to_vec(&answer)?).await?;
    stream.shutdown().await
}

async fn read(stream: &mut Stream) -> io::Result<Vec<u8>> {
    let mut message = Vec::new();
    stream.take(MESSAGE_BYTES_MAX).read_to_end(&mut message).await?;
    Ok(message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_node::testing::SingleNode;
    use onward_statemachine::Command;

    #[tokio::test]
    async fn old_keys_are_put_away_once_the_secrets_are_sealed_for_the_new_ones() {
        let (node, dir) = (SingleNode::newest(), tempfile::tempdir().unwrap());
        Keys::create(dir.path()).unwrap();
        let ring = KeyRing::load(dir.path()).unwrap().unwrap();
        ring.trust(&Keys::new().unwrap()).unwrap();
        ring.show().unwrap();
        let mut retirement = KeyRetirement::new(ring.clone());
        node.run_once(&mut retirement).await.unwrap();
        assert_eq!(ring.step(), Step::Shows);

        let (sealing, _) = node.read(|view| Ok(ring.vault().renew(view))).unwrap();
        node.accept(Command::Secrets(sealing));
        node.run_once(&mut retirement).await.unwrap();
        assert_eq!(ring.step(), Step::Settled);
    }
}
