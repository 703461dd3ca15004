//! Where each member serves etcd clients. A member's own configuration may decide that, so the members ask each other.

use futures::FutureExt;
use futures::future::join_all;
use onward_node::{Address, ClusterStatus, Member, Members};
use onward_statemachine::NodeId;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::Mutex;
use tokio::time::Instant;

const SERVICE: &str = "etcd-address";
const TIMEOUT: Duration = Duration::from_millis(500);
const CACHE_TIME: Duration = Duration::from_secs(2);
const RESPONSE_BYTES_MAX: u64 = 100;

pub(crate) struct Addresses {
    own: Address,
    members: Arc<dyn Members>,
    cache: Mutex<Cache>,
}

#[derive(Default)]
struct Cache {
    refreshed: Option<Instant>,
    /// The last response of each member, which still counts while that member is down.
    addresses: BTreeMap<NodeId, Option<SocketAddr>>,
}

impl Addresses {
    /// Also responds to the other members from now on.
    pub(crate) fn serve(own: Address, members: Arc<dyn Members>) -> Self {
        let address = own.clone();
        members.serve(
            SERVICE,
            Arc::new(move |mut stream| {
                let line = address
                    .get()
                    .map(|address| address.to_string())
                    .unwrap_or_default()
                    + "\n";
                async move {
                    if stream.write_all(line.as_bytes()).await.is_ok() {
                        drop(stream.shutdown().await);
                    }
                }
                .boxed()
            }),
        );
        Addresses {
            own,
            members,
            cache: Mutex::default(),
        }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.own.get().is_some()
    }

    pub(crate) async fn opened(&self) {
        self.own.until(Option::is_some).await;
    }

    async fn ask(&self, node: NodeId) -> Option<(NodeId, Option<SocketAddr>)> {
        let mut line = String::new();
        let read = async {
            self.members
                .connect(node, SERVICE)
                .await?
                .take(RESPONSE_BYTES_MAX)
                .read_to_string(&mut line)
                .await
        };
        tokio::time::timeout(TIMEOUT, read).await.ok()?.ok()?;
        Some((node, line.strip_suffix('\n')?.parse().ok()))
    }

    /// `HOST:PORT` of each member that is known to serve etcd clients.
    pub(crate) async fn all(&self, status: &ClusterStatus) -> BTreeMap<NodeId, String> {
        let mut cache = self.cache.lock().await;
        if cache.refreshed.is_none_or(|at| at.elapsed() >= CACHE_TIME) {
            let others = status.members.iter().filter(|member| member.id != status.node);
            cache.addresses.extend(
                join_all(others.map(|member| self.ask(member.id)))
                    .await
                    .into_iter()
                    .flatten(),
            );
            cache.refreshed = Some(Instant::now());
        }
        cache.addresses.insert(status.node, *self.own.get());
        let reachable = |member: &Member| {
            Some((
                member.id,
                reachable_at(member, (*cache.addresses.get(&member.id)?)?),
            ))
        };
        status.members.iter().filter_map(reachable).collect()
    }
}

/// A member that listens on all addresses is reached at the host of its API.
fn reachable_at(member: &Member, address: SocketAddr) -> String {
    match member.http_url.parse::<http::Uri>() {
        Ok(url) if address.ip().is_unspecified() => {
            format!("{}:{}", url.host().unwrap_or_default(), address.port())
        }
        _ => address.to_string(),
    }
}
