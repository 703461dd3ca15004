//! The peer transport: its own port, one connection to each peer and purpose.
//!
//! Heartbeats and votes, log entries, forwarded requests, snapshots and [`streams`] have connections of their own ([`Lane`]), so
//! that a heartbeat never waits behind bulk data. Each connection begins with a handshake that names the protocol
//! version, the cluster and both nodes; a node of another cluster is refused. Every request has a timeout.

pub(crate) mod channel;
mod commit_notify;
pub(crate) mod frame;
mod lazy_replication;
mod liveness;
mod log_throttle;
pub(crate) mod network;
pub(crate) mod server;
mod session;
mod streams;
mod transfer;
pub(crate) mod wire;

use crate::counters::Counters;
use crate::log::holds::Holds;
use crate::platform::net::{self, Net, ReadHalf, WriteHalf};
use crate::platform::runtime::Tasks;
use crate::types::PeerNode;
use channel::Channel;
use commit_notify::Awaited;
use frame::{HandshakeError, Hello, Lane};
use lazy_replication::LazyReplication;
pub(crate) use log_throttle::LogThrottle;
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
pub use streams::{Serve, Stream, Streams};
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

/// How long a connection and its handshake may take.
const DIAL_DEADLINE: Duration = Duration::from_secs(1);

/// The connections to the other nodes.
pub(crate) struct Peers {
    pub(crate) net: Arc<dyn Net>,
    pub(crate) me: u64,
    pub(crate) cluster: Uuid,
    pub(crate) rpc_deadline: Duration,
    pub(crate) counters: Arc<Counters>,
    pub(crate) token: CancellationToken,
    pub(crate) tasks: Tasks,
    /// Notified when a peer declined a transfer of leadership.
    pub(crate) declined: Notify,
    /// Up to where each follower has to be told about commits at once.
    awaited: Mutex<BTreeMap<u64, Arc<Awaited>>>,
    pub(crate) lazy_replication: Arc<LazyReplication>,
    channels: Mutex<BTreeMap<(u64, Lane, String), Arc<Channel>>>,
    transfers: Mutex<BTreeMap<u64, Arc<Progress>>>,
    /// Limits the messages about connections that a peer refused, and about those refused here: a refused node retries
    /// soon.
    refused_there: LogThrottle,
    pub(crate) refused_here: LogThrottle,
    /// The holds on log entries for members that are being sent a snapshot.
    pub(crate) holds: Holds,
    services: streams::Services,
    monitors: liveness::Monitors,
}

/// How far the transfer of a snapshot is.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    pub(crate) sent_bytes: AtomicU64,
    pub(crate) total_bytes: u64,
}

/// A transfer in progress, as long as this lives.
pub(crate) struct Transfer<'p> {
    peers: &'p Peers,
    target: u64,
    pub(crate) progress: Arc<Progress>,
}

impl Drop for Transfer<'_> {
    fn drop(&mut self) {
        self.peers.transfers().remove(&self.target);
    }
}

impl Peers {
    pub(crate) fn new(
        net: Arc<dyn Net>,
        (me, cluster): (u64, Uuid),
        rpc_deadline: Duration,
        counters: Arc<Counters>,
        token: CancellationToken,
        tasks: Tasks,
    ) -> Arc<Self> {
        Arc::new(Peers {
            net,
            me,
            cluster,
            rpc_deadline,
            counters,
            token,
            tasks,
            declined: Notify::new(),
            awaited: Mutex::default(),
            lazy_replication: Arc::default(),
            channels: Mutex::default(),
            transfers: Mutex::default(),
            refused_there: LogThrottle::default(),
            refused_here: LogThrottle::default(),
            holds: Holds::default(),
            services: streams::Services::default(),
            monitors: liveness::Monitors::default(),
        })
    }

    fn awaited(&self, follower: u64) -> Arc<Awaited> {
        let mut all = self.awaited.lock().unwrap_or_else(PoisonError::into_inner);
        all.entry(follower).or_default().clone()
    }

    /// An answer waits until a majority has applied the entry `index`, and `follower` is asked about it.
    pub(crate) fn await_in_majority(&self, follower: u64, index: u64) {
        self.awaited(follower)
            .wait_in_majority(index, self.lazy_replication.is(follower));
    }

    fn note_forwarded(&self, follower: u64, index: u64, is_blind: bool) {
        let ends_rest = !is_blind && self.lazy_replication.is(follower);
        self.awaited(follower).note_forwarded(index, ends_rest);
    }

    fn transfers(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<Progress>>> {
        self.transfers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Begins to send `target` a snapshot of this size that ends at the entry `last`; the log behind it is kept for
    /// that member.
    pub(crate) fn begin_transfer(&self, target: u64, last: u64, total_bytes: u64) -> Transfer<'_> {
        let written = self.counters.log_synced_bytes.load(Relaxed);
        self.holds.begin(target, last, total_bytes, written);
        let progress = Arc::new(Progress {
            total_bytes,
            ..Progress::default()
        });
        self.transfers().insert(target, progress.clone());
        Transfer {
            peers: self,
            target,
            progress,
        }
    }

    /// How many bytes of a snapshot `target` was sent, and its size, during a transfer.
    pub(crate) fn transfer_to(&self, target: u64) -> Option<(u64, u64)> {
        let transfers = self.transfers();
        let progress = transfers.get(&target)?;
        Some((progress.sent_bytes.load(Relaxed), progress.total_bytes))
    }

    /// The channel to `target` on `lane`.
    pub(crate) fn channel(self: &Arc<Self>, target: u64, node: &PeerNode, lane: Lane) -> Arc<Channel> {
        let mut channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
        channels
            .entry((target, lane, node.peer.clone()))
            .or_insert_with(|| Arc::new(Channel::new(Arc::downgrade(self), target, node.clone(), lane)))
            .clone()
    }

    /// Connects to `target` and shakes hands.
    pub(crate) async fn dial(
        &self,
        target: u64,
        node: &PeerNode,
        lane: Lane,
    ) -> Result<(ReadHalf, WriteHalf), HandshakeError> {
        let hello = Hello {
            lane,
            cluster: if lane == Lane::Join {
                Uuid::nil()
            } else {
                self.cluster
            },
            from: self.me,
            to: target,
        };
        let timeout = match lane {
            // The receiver of a snapshot may wait for its disk, and should not have to start over.
            Lane::Snapshot => Some(transfer::FRAME_DEADLINE),
            // The reader of a stream may pause for any time. See `liveness`.
            Lane::Service => None,
            Lane::Control | Lane::Log | Lane::Forward | Lane::Join => Some(net::UNACKNOWLEDGED_TIMEOUT),
        };
        let connect = async {
            let (mut read, mut write) = self.net.dial(&node.peer, timeout).await?;
            frame::greet(&mut read, &mut write, &hello).await?;
            Ok((read, write))
        };
        let connected = tokio::time::timeout(DIAL_DEADLINE, connect)
            .await
            .unwrap_or_else(|_| Err(io::Error::from(io::ErrorKind::TimedOut).into()));
        match &connected {
            Ok(_) => {
                self.counters.peer_connections.fetch_add(1, Relaxed);
            }
            Err(HandshakeError::Refused {
                verdict,
                cluster,
                node: there,
            }) => {
                self.counters.peer_refusals.fetch_add(1, Relaxed);
                if self.refused_there.is_due(Instant::now()) {
                    tracing::warn!(
                        target_node = target, address = %node.peer, ?verdict,
                        their_cluster = %cluster, their_node = there, our_cluster = %self.cluster,
                        "a peer refused the connection (logged at most every 10 seconds)"
                    );
                }
            }
            // One of the two does not have the keys of the other's cluster.
            Err(HandshakeError::Io(error)) if error.kind() == io::ErrorKind::InvalidData => {
                self.counters.peer_refusals.fetch_add(1, Relaxed);
                if self.refused_there.is_due(Instant::now()) {
                    tracing::warn!(
                        target_node = target, address = %node.peer, %error,
                        "peer handshake failed (logged at most every 10 seconds)"
                    );
                }
            }
            Err(error @ (HandshakeError::Io(_) | HandshakeError::HungUp)) => {
                tracing::debug!(target_node = target, address = %node.peer, %error, "peer is unreachable");
            }
        }
        connected
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peers() -> Arc<Peers> {
        let (token, tasks) = (CancellationToken::new(), Tasks::default());
        Peers::new(
            Arc::new(net::Tcp),
            (1, Uuid::nil()),
            DIAL_DEADLINE,
            Arc::default(),
            token,
            tasks,
        )
    }

    #[test]
    fn nothing_is_left_of_roads_that_nobody_uses() {
        let peers = peers();
        let channel = peers.channel(4, &PeerNode::default(), Lane::Join);
        let (left, road) = (Arc::downgrade(&peers), Arc::downgrade(&channel));
        drop((peers, channel));
        assert!(left.upgrade().is_none() && road.upgrade().is_none());
    }

    #[test]
    fn a_transfer_is_shown_as_long_as_it_lasts() {
        let peers = peers();
        assert_eq!(peers.transfer_to(4), None);
        let transfer = peers.begin_transfer(4, 7, 100);
        transfer.progress.sent_bytes.fetch_add(30, Relaxed);
        assert_eq!(peers.transfer_to(4), Some((30, 100)));
        assert_eq!(peers.transfer_to(5), None);
        drop(transfer);
        assert_eq!(peers.transfer_to(4), None);
    }
}
