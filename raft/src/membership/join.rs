//! How a node becomes a member: by forming the cluster with the other initial members, or by joining.
//!
//! # A wiped node does not vote under its old id
//! A voter whose data are gone must not vote as if it had never acknowledged anything. An initial member that starts
//! without a log asks the others first, and refuses to start if the leader knows a log of its id. If no leader can
//! tell, it starts, but votes only after it has caught up with a leader, or after the initial members have found that
//! none of them has a log ([`LogLoss`], [`bootstrap`]). This does not cover the loss of so many disks that no member
//! of an entry's majority is left.
//!
//! # A join goes on after a crash
//! A joining node writes down the id that it reserved before it asks to be let in with it ([`Reservation`]), and how
//! it joins before it writes its identity. If it is killed, it goes on from there at its next start; once it is let
//! in, also without the flags of its first start.

use super::markers::{Joining, stopped_as_removed};
use crate::StartError;
use crate::counters::Counters;
use crate::integrity::generation::Generations;
use crate::integrity::log_loss::LogLoss;
use crate::log::disk::LogDisk;
use crate::membership::bootstrap;
use crate::node::config::{Config, Join};
use crate::node::core::NodeCore;
use crate::node::environment::Environment;
use crate::node::identity::{self, Identity};
use crate::peer::Peers;
use crate::peer::frame::Lane;
use crate::peer::wire::{MemberAnswer, MemberRequest, Reservation, kind};
use crate::platform::files::Files;
use crate::platform::net::Net;
use crate::platform::runtime::Tasks;
use crate::types::PeerNode;
use futures::future::join_all;
use onward_node::membership::ChangeRefusal;
use onward_statemachine::{NodeId, codec};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

/// How long a member may take to answer before another try.
const JOIN_DEADLINE: Duration = Duration::from_secs(20);
const JOIN_PAUSE: Duration = Duration::from_millis(500);
/// How often a member that does not answer, or has no leader, is asked to let this node in.
const JOIN_TRIES: usize = 20;
/// The interval between log messages about what the node waits for.
const SAY_INTERVAL: Duration = Duration::from_secs(5);
/// How long an initial member waits for the others to say whether they know a log of its id.
const ASK_DEADLINE: Duration = Duration::from_millis(400);

/// Determines the identity of this node, and writes it down before anything else.
pub(crate) async fn establish(
    config: &Config,
    environment: &Environment,
    node: &PeerNode,
) -> Result<Identity, StartError> {
    let (files, path) = (&*environment.files, || config.data_dir.clone());
    let unreadable = |error| StartError::Io { path: path(), error };
    if let Some(known) = identity::read(files, &config.data_dir)?
        && !(is_other(config, &known)
            && is_unused(&environment.files, &config.data_dir).map_err(unreadable)?)
    {
        if known.cluster_name != config.cluster_name {
            return Err(StartError::OtherCluster {
                path: path(),
                found: known.cluster_name,
                wanted: config.cluster_name.clone(),
            });
        }
        stopped_as_removed(files, &config.data_dir, &known)?;
        // A node that is no initial member of this cluster has joined it, and only its directory knows its id.
        let initial = config
            .initial_members
            .iter()
            .any(|member| member.id == known.node);
        let founded = identity::cluster_id(&config.cluster_name, &config.initial_members);
        let is_same_cluster = if config.random_cluster_id && known.cluster_id != founded {
            // A random id cannot be compared. A node that joined has a higher id than the one that it replaced.
            config.node_id < Some(known.node)
        } else {
            known.cluster_id == founded
        };
        let joined = !initial && is_same_cluster;
        return match config.node_id {
            Some(wanted) if wanted != known.node && !joined => Err(StartError::OtherNode {
                path: path(),
                found: known.node,
                wanted,
            }),
            _ => Ok(known),
        };
    }
    let identity = match (&config.join, config.node_id) {
        (Some(join), _) => {
            let (identity, joining) = ask_to_join(config, environment, join, node).await?;
            let noted = joining.write(files, &config.data_dir);
            noted.map_err(|error| StartError::Unwritable { path: path(), error })?;
            identity
        }
        (None, Some(id)) => {
            if !config.initial_members.iter().any(|member| member.id == id) {
                return Err(StartError::NotInitial(id));
            }
            ask_whether_known(config, environment, id).await?;
            LogLoss::begin(files, &config.data_dir)
                .map_err(|error| StartError::Unwritable { path: path(), error })?;
            let cluster_id = if config.random_cluster_id {
                Uuid::new_v4()
            } else {
                identity::cluster_id(&config.cluster_name, &config.initial_members)
            };
            Identity {
                cluster_id,
                cluster_name: config.cluster_name.clone(),
                node: id,
            }
        }
        (None, None) => return Err(StartError::NoIdentity),
    };
    // The file may be of an identity that was corrected since.
    Generations::forget(files, &config.data_dir)
        .map_err(|error| StartError::Unwritable { path: path(), error })?;
    identity::write(files, &config.data_dir, &identity)?;
    Ok(identity)
}

/// Whether the configuration names another initial member or another cluster than the directory.
fn is_other(config: &Config, known: &Identity) -> bool {
    let founded = identity::cluster_id(&config.cluster_name, &config.initial_members);
    config.join.is_none()
        && config
            .node_id
            .is_some_and(|id| id != known.node || founded != known.cluster_id)
}

/// Whether a directory holds nothing but its identity: the node has voted for no candidate and acknowledged nothing,
/// so its identity may be corrected in the configuration.
fn is_unused(files: &Arc<dyn Files>, dir: &Path) -> io::Result<bool> {
    if !LogLoss::begins(&**files, dir) {
        return Ok(false);
    }
    let log = dir.join("log");
    if !files.exists(&log) {
        return Ok(true);
    }
    let recovered = LogDisk::open_frozen(files, &log)?.recover()?;
    Ok(recovered.last.is_none() && recovered.vote.is_none())
}

/// Asks the other initial members whether the cluster knows a log of this id.
async fn ask_whether_known(
    config: &Config,
    environment: &Environment,
    node: NodeId,
) -> Result<(), StartError> {
    let request = MemberRequest::Known { id: node };
    let others = config.initial_members.iter().filter(|member| member.id != node);
    let asked =
        others.map(|member| ask_member(&environment.net, &member.peer_address, &request, ASK_DEADLINE));
    // A member that does not answer is no leader that this node could follow.
    let known = join_all(asked)
        .await
        .into_iter()
        .any(|answer| answer == Ok(MemberAnswer::Done));
    if known {
        return Err(StartError::Forgot(format!(
            "node {node} has lost acknowledged entries: it previously had a Raft log, but this data \
             directory has none. To rejoin as a new member, empty the data directory and run `onward serve \
             --join HOST:PORT --replaces {node}`"
        )));
    }
    Ok(())
}

/// Asks members to be let in, until one does.
async fn ask_to_join(
    config: &Config,
    environment: &Environment,
    join: &Join,
    node: &PeerNode,
) -> Result<(Identity, Joining), StartError> {
    let (files, dir) = (&*environment.files, &config.data_dir);
    let path = || dir.clone();
    let failed = |reason: String| StartError::Join {
        address: join.peer_address.clone(),
        reason,
    };
    // A request of an earlier process may still arrive, so this one asks for the same.
    let mut reserved =
        Reservation::read(files, dir).map_err(|error| StartError::Io { path: path(), error })?;
    let mut tries = 0;
    let mut saying = Saying::default();
    loop {
        let request = request_to_join(config, join, node, reserved.as_ref());
        let reason = match ask_member(&environment.net, &join.peer_address, &request, JOIN_DEADLINE).await {
            Ok(MemberAnswer::Reserved(given)) => {
                let written = given.write(files, dir);
                written.map_err(|error| StartError::Unwritable { path: path(), error })?;
                reserved = Some(given);
                continue;
            }
            Ok(MemberAnswer::Admitted {
                id,
                cluster_id,
                cluster_name,
                revision,
                replaces,
                ..
            }) => {
                tracing::info!(node = %id, cluster = %cluster_id, "joining the cluster with a new node ID");
                let identity = Identity {
                    cluster_id,
                    cluster_name,
                    node: id,
                };
                let joining = Joining {
                    through: join.peer_address.clone(),
                    admitted: revision,
                    replaces: join.replaces.or(replaces),
                    is_observer: join.is_observer,
                };
                return Ok((identity, joining));
            }
            Ok(MemberAnswer::Outdated) => {
                reserved = None;
                tokio::time::sleep(JOIN_PAUSE).await;
                continue;
            }
            // Another change of the membership has to finish first.
            Ok(MemberAnswer::Refused(refusal @ (ChangeRefusal::Joining { .. } | ChangeRefusal::Voting))) => {
                saying.once_in_a_while(|| tracing::info!(%refusal, "waiting to join"));
                tokio::time::sleep(JOIN_PAUSE).await;
                continue;
            }
            Ok(MemberAnswer::Refused(refusal)) => return Err(failed(refusal.to_string())),
            Ok(MemberAnswer::NotLeader | MemberAnswer::Unknown) => {
                "the cluster currently has no leader".to_owned()
            }
            Ok(MemberAnswer::Failed(reason)) | Err(reason) => reason,
            Ok(answer) => format!("{answer:?}"),
        };
        tries += 1;
        if tries == JOIN_TRIES {
            return Err(failed(reason));
        }
        saying.once_in_a_while(
            || tracing::info!(through = join.peer_address, %reason, "cannot join the cluster yet; retrying"),
        );
        tokio::time::sleep(JOIN_PAUSE).await;
    }
}

/// The next request of a joining node, given what it has reserved.
fn request_to_join(
    config: &Config,
    join: &Join,
    node: &PeerNode,
    reserved: Option<&Reservation>,
) -> MemberRequest {
    let PeerNode { peer, http } = node.clone();
    match reserved.cloned() {
        Some(reserved) if join.is_observer => MemberRequest::EnterAsObserver { reserved, peer, http },
        Some(reserved) => MemberRequest::Enter {
            reserved,
            peer,
            http,
            replaces: join.replaces,
        },
        None => MemberRequest::Reserve {
            peer,
            cluster: config.cluster_name.clone(),
        },
    }
}

/// One request on the join lane, over a connection of its own.
async fn ask_member(
    net: &Arc<dyn Net>,
    address: &str,
    request: &MemberRequest,
    deadline: Duration,
) -> Result<MemberAnswer, String> {
    let token = CancellationToken::new();
    let _ended = token.clone().drop_guard();
    let counters = Arc::new(Counters::default());
    let peers = Peers::new(
        net.clone(),
        (0, Uuid::nil()),
        deadline,
        counters,
        token,
        Tasks::default(),
    );
    let node = PeerNode {
        peer: address.to_owned(),
        http: String::new(),
    };
    let channel = peers.channel(0, &node, Lane::Join);
    let body = channel
        .call(kind::MEMBER, &codec::encode(request), deadline)
        .await
        .map_err(|error| error.to_string())?;
    codec::decode(&body).map_err(|error| error.to_string())
}

/// Forms the cluster or goes on joining it, in the background.
pub(crate) async fn form_or_join(core: &Arc<NodeCore>) -> Result<(), StartError> {
    if let Some(joining) = core.standing.joining.clone() {
        let token = core.token().clone();
        let node = core.clone();
        let asking = async move {
            if joining.is_observer {
                await_observing(&node).await;
            } else {
                ask_for_vote(node, joining).await;
            }
        };
        core.tasks()
            .spawn(async move { token.run_until_cancelled_owned(asking).await });
        return Ok(());
    }
    if !core.initial_members.is_empty() {
        let token = core.token().clone();
        let founding = bootstrap::run(core.clone());
        core.tasks()
            .spawn(async move { token.run_until_cancelled_owned(founding).await });
        return Ok(());
    }
    let initialized = core.raft.is_initialized().await;
    if !initialized.map_err(|error| StartError::Engine(error.to_string()))? {
        let node = core.identity.node;
        tracing::warn!(%node, "waiting to be added to a cluster: this node has no cluster data, is not an initial member, \
             and was started without --join");
    }
    Ok(())
}

/// Waits until this node's own state shows it as a member.
async fn await_observing(core: &NodeCore) {
    while !matches!(
        core.standing_of(core.identity.node),
        MemberAnswer::Standing { member: true, .. }
    ) {
        tokio::time::sleep(JOIN_PAUSE).await;
    }
    if let Err(error) = core.standing.joined() {
        tracing::warn!(%error, "cannot record on disk that this node has joined");
    }
    tracing::info!(node = core.id(), "this node is now an observer");
}

/// Asks to become a voter until this node is one.
async fn ask_for_vote(core: Arc<NodeCore>, joining: Joining) {
    let mut saying = Saying::default();
    let mut handover_at = tokio::time::Instant::now();
    for turn in 0.. {
        let replaces = match core.next_replaced(&joining, &mut handover_at).await {
            Ok(replaces) => replaces,
            Err(awaited) => {
                saying.once_in_a_while(
                    || tracing::info!(%awaited, "waiting for data before replacing a member"),
                );
                tokio::time::sleep(JOIN_PAUSE).await;
                continue;
            }
        };
        let request = MemberRequest::Promote {
            id: core.identity.node,
            cluster: core.cluster_id(),
            replaces,
        };
        // The member that let this node in may have left meanwhile.
        let mut members = core.others();
        members.insert(0, joining.through.clone());
        let address = &members[turn % members.len()];
        let answer = if core.leads() {
            // After the only server was replaced, no other member is left to ask.
            Ok(core.change_members_here(request).await)
        } else {
            core.ask_member(address.clone(), &request, JOIN_DEADLINE).await
        };
        match answer {
            Ok(MemberAnswer::Done) if replaces == joining.replaces => break,
            Ok(MemberAnswer::Done) => {}
            Ok(MemberAnswer::Following { lag }) => saying.once_in_a_while(|| {
                tracing::info!(lag, "catching up as a learner before becoming a voter");
            }),
            Ok(answer) => saying.once_in_a_while(|| {
                tracing::info!(?answer, "not promoted to voter yet; retrying");
            }),
            Err(error) => {
                saying.once_in_a_while(|| tracing::info!(%error, "not promoted to voter yet; retrying"));
            }
        }
        tokio::time::sleep(JOIN_PAUSE).await;
    }
    if let Err(error) = core.standing.joined() {
        tracing::warn!(%error, "cannot record on disk that this node became a voter; it will ask to become a voter again \
             after a restart");
    }
    tracing::info!(node = core.id(), "this node is now a voter");
}

impl NodeCore {
    /// The peer addresses of the other members.
    pub(super) fn others(&self) -> Vec<String> {
        let others = self.members().into_iter().filter(|(id, _)| *id != self.id());
        others.map(|(_, node)| node.peer).collect()
    }

    /// Sends a request to the member at an address.
    pub(super) async fn ask_member(
        &self,
        address: String,
        request: &MemberRequest,
        deadline: Duration,
    ) -> Result<MemberAnswer, String> {
        ask_member(&self.peers.net, &address, request, deadline).await
    }
}

/// Logs what the node waits for, but not too often.
#[derive(Default)]
struct Saying(Option<Instant>);

impl Saying {
    fn once_in_a_while(&mut self, say: impl FnOnce()) {
        let now = Instant::now();
        if self.0.is_none_or(|said| now - said >= SAY_INTERVAL) {
            self.0 = Some(now);
            say();
        }
    }
}
