//! Measures the directories of an app, or the disks, of any node when someone lists them. Sizes change too often for the log.

use onward_node::{DiskReport, Live, Members, Serve, Stream};
use onward_runner_host::data::{Store, measure};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::Usage;
use onward_statemachine::{NodeId, codec};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::Mutex;
use tokio::time::timeout;
use uuid::Uuid;

const SERVICE: &str = "data-usage";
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
        let served = store.clone();
        let serve: Serve = Arc::new(move |stream| {
            let store = served.clone();
            Box::pin(async move {
                // The node that has asked falls back to the recorded sizes.
                let _ = timeout(REQUEST_TIMEOUT, respond(store, stream)).await;
            })
        });
        members.serve(SERVICE, serve);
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
        if node == self.node {
            return local(self.store.clone(), app).await;
        }
        let response = timeout(REQUEST_TIMEOUT, self.request(node, &app)).await;
        response.ok().and_then(Result::ok).unwrap_or_default()
    }

    async fn request(&self, node: NodeId, app: &Name) -> io::Result<BTreeMap<Uuid, Usage>> {
        let mut stream = self.members.connect(node, SERVICE).await?;
        send(&mut stream, app.0.as_bytes()).await?;
        codec::decode(&receive(&mut stream).await?).map_err(io::Error::other)
    }
}

async fn respond(store: Store, mut stream: Stream) -> io::Result<()> {
    let app = String::from_utf8(receive(&mut stream).await?).map_err(io::Error::other)?;
    send(&mut stream, &codec::encode(&local(store, Name(app)).await)).await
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

async fn local(store: Store, app: Name) -> BTreeMap<Uuid, Usage> {
    let measured = tokio::task::spawn_blocking(move || {
        let deadline = Instant::now() + MEASURE_TIME;
        let directories = store.directories(&app).unwrap_or_default().into_iter();
        directories
            .filter_map(|it| Some((it.identity()?.id, measure(&it.path, deadline)?)))
            .collect()
    });
    measured.await.unwrap_or_default()
}
