//! Measures the directories of an app, or the disks, of any node when someone lists them. Sizes change too often for the log.

use onward_node::{DiskReport, Live, Members, Serve, Stream, WalEnd};
use onward_runner_host::data::{LocalDirectory, Store, measure};
use onward_runner_host::wal;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::Usage;
use onward_statemachine::{NodeId, codec};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::Mutex;
use tokio::time::timeout;
use uuid::Uuid;

const SERVICE: &str = "data-usage";
const DIRECTORIES_SERVICE: &str = "data-directories";
const WAL_SERVICE: &str = "wal-ends";
const DISKS_SERVICE: &str = "disks";
const MEASURE_TIME: Duration = Duration::from_secs(2);
/// How long a measurement of all directories may take, and how long a caller waits for it.
const TOTAL_TIME: Duration = Duration::from_secs(20);
const TOTAL_WAIT: Duration = Duration::from_millis(100);
/// The next measurement waits this many times as long as the last one took.
const TOTAL_PAUSE_FACTOR: u32 = 100;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
const RESPONSE_BYTES_MAX: u32 = 1 << 20;

#[derive(Clone)]
pub struct DataUsage {
    members: Arc<dyn Members>,
    node: NodeId,
    store: Store,
    disks: Live<DiskReport>,
    total: Live<Option<u64>>,
    /// When `total` may be measured again. It is locked during a measurement.
    next_total: Arc<Mutex<Instant>>,
}

impl DataUsage {
    /// Also serves the requests of other nodes.
    pub fn new(members: Arc<dyn Members>, node: NodeId, store: Store, disks: Live<DiskReport>) -> Self {
        members.serve(SERVICE, service(&store, measure_all));
        members.serve(DIRECTORIES_SERVICE, service(&store, list));
        members.serve(WAL_SERVICE, service(&store, wal_ends));
        let served = disks.clone();
        let serve: Serve = Arc::new(move |mut stream| {
            let report = serde_json::to_vec(&*served.get()).expect("a report is JSON");
            Box::pin(async move { drop(timeout(REQUEST_TIMEOUT, send(&mut stream, &report)).await) })
        });
        members.serve(DISKS_SERVICE, serve);
        DataUsage {
            members,
            node,
            store,
            disks,
            total: Live::default(),
            next_total: Arc::new(Mutex::new(Instant::now())),
        }
    }

    /// The size of all directories on this node. A slow measurement continues in the background, for the next call.
    pub async fn total(&self) -> Option<u64> {
        if let Ok(mut next) = Arc::clone(&self.next_total).try_lock_owned()
            && *next <= Instant::now()
        {
            let (store, total) = (self.store.clone(), self.total.clone());
            let measuring = tokio::task::spawn_blocking(move || {
                let began = Instant::now();
                let usage = if store.directory().exists() {
                    measure(store.directory(), began + TOTAL_TIME).map(|it| it.bytes)
                } else {
                    Some(0)
                };
                total.set(usage);
                *next = Instant::now() + began.elapsed() * TOTAL_PAUSE_FACTOR;
            });
            let _ = timeout(TOTAL_WAIT, measuring).await;
        }
        *self.total.get()
    }

    /// `None` if the node does not respond.
    pub async fn disks(&self, node: NodeId) -> Option<DiskReport> {
        if node == self.node {
            return Some(DiskReport::clone(&self.disks.get()));
        }
        let request = async { receive(&mut self.members.connect(node, DISKS_SERVICE).await?).await };
        serde_json::from_slice(&timeout(REQUEST_TIMEOUT, request).await.ok()?.ok()?).ok()
    }

    /// The usage of an app's directories on a node, by their IDs. It is empty if the node does not respond.
    pub async fn of(&self, node: NodeId, app: Name) -> BTreeMap<Uuid, Usage> {
        self.ask(node, SERVICE, measure_all, app)
            .await
            .unwrap_or_default()
    }

    /// Whether each directory of an app on a node is empty.
    pub async fn directories(&self, node: NodeId, app: Name) -> BTreeMap<Uuid, bool> {
        if let Some(found) = self.ask(node, DIRECTORIES_SERVICE, list, app.clone()).await {
            return found;
        }
        // 0.3.0 has only the other service.
        let measured = self.of(node, app).await.into_iter();
        measured.map(|(id, usage)| (id, usage.bytes == 0)).collect()
    }

    /// The end of the WAL in each directory of an app on a node. It is empty if the node does not respond.
    pub async fn wal_ends(&self, node: NodeId, app: Name) -> BTreeMap<Uuid, WalEnd> {
        self.ask(node, WAL_SERVICE, wal_ends, app)
            .await
            .unwrap_or_default()
    }

    async fn ask<T: DeserializeOwned + Send + 'static>(
        &self,
        node: NodeId,
        service: &str,
        inspect: Inspect<T>,
        app: Name,
    ) -> Option<BTreeMap<Uuid, T>> {
        if node == self.node {
            return locally(self.store.clone(), inspect, app).await.ok();
        }
        let request = async {
            let mut stream = self.members.connect(node, service).await?;
            send(&mut stream, app.0.as_bytes()).await?;
            receive(&mut stream).await
        };
        codec::decode(&timeout(REQUEST_TIMEOUT, request).await.ok()?.ok()?).ok()
    }
}

type Inspect<T> = fn(&[LocalDirectory]) -> BTreeMap<Uuid, T>;

fn measure_all(directories: &[LocalDirectory]) -> BTreeMap<Uuid, Usage> {
    let deadline = Instant::now() + MEASURE_TIME;
    let usage = |it: &LocalDirectory| Some((it.identity()?.id, measure(&it.path, deadline)?));
    directories.iter().filter_map(usage).collect()
}

fn list(directories: &[LocalDirectory]) -> BTreeMap<Uuid, bool> {
    directories
        .iter()
        .filter_map(|it| Some((it.identity()?.id, it.is_empty)))
        .collect()
}

fn wal_ends(directories: &[LocalDirectory]) -> BTreeMap<Uuid, WalEnd> {
    let end = |it: &LocalDirectory| Some((it.identity()?.id, wal::end(&it.path).ok()??));
    directories.iter().filter_map(end).collect()
}

async fn locally<T: Send + 'static>(
    store: Store,
    inspect: Inspect<T>,
    app: Name,
) -> io::Result<BTreeMap<Uuid, T>> {
    Ok(tokio::task::spawn_blocking(move || inspect(&store.directories(&app).unwrap_or_default())).await?)
}

fn service<T: Serialize + Send + Sync + 'static>(store: &Store, inspect: Inspect<T>) -> Serve {
    let store = store.clone();
    Arc::new(move |mut stream| {
        let store = store.clone();
        let respond = async move {
            let app = String::from_utf8(receive(&mut stream).await?).map_err(io::Error::other)?;
            send(
                &mut stream,
                &codec::encode(&locally(store, inspect, Name(app)).await?),
            )
            .await
        };
        // The node that has asked notices a failure by itself.
        Box::pin(async move { drop(timeout(REQUEST_TIMEOUT, respond).await) })
    })
}

async fn send(stream: &mut Stream, bytes: &[u8]) -> io::Result<()> {
    stream.write_u32(bytes.len() as u32).await?;
    stream.write_all(bytes).await?;
    stream.flush().await
}

async fn receive(stream: &mut Stream) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; stream.read_u32().await?.min(RESPONSE_BYTES_MAX) as usize];
    stream.read_exact(&mut bytes).await?;
    Ok(bytes)
}
