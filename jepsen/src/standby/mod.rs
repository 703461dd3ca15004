//! Cuts an active site off from its standby site during writes, and switches to the standby site.
//!
//! Clients write unique keys, once each, to the servers of both sites. This scenario ends with another set of voters, or even
//! another cluster, so it does not fit the stages of [`crate::run`].

mod check;

use crate::cluster::{self, Cluster, Fittings};
use crate::run::Options;
use crate::verdict::{Finding, Kind, Verdict, overall};
use anyhow::{Context, bail, ensure};
use check::{Writes, only, verdict};
use onward_statemachine::standby::FORK_GAP;
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

const WRITE_INTERVAL: Duration = Duration::from_millis(40);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the cluster may take to recover.
const PATIENCE: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Switch {
    /// No acknowledged write may be lost
    Planned,
    /// The new site must have an exact prefix of the old site's history
    Forced,
}

struct Scenario {
    cluster: Cluster,
    active: Vec<u64>,
    standby: Vec<u64>,
    http: reqwest::Client,
    acknowledged: Arc<Mutex<Writes>>,
    rng: ChaCha8Rng,
}

/// Each site has `options.nodes` servers. Their directories are kept if a check fails.
pub async fn run(switch: Switch, options: &Options) -> anyhow::Result<Vec<Verdict>> {
    let dir = options
        .dir
        .join(format!("{switch:?}-{}", options.seed).to_lowercase());
    if dir.exists() {
        std::fs::remove_dir_all(&dir).with_context(|| format!("cannot remove {}", dir.display()))?;
    }
    let size = options.nodes;
    let cluster = Cluster::start(cluster::Options {
        binary: options.binary.clone(),
        other_binary: None,
        nodes: 2 * size,
        dir: dir.clone(),
        isolation: options.isolation,
        fittings: Fittings {
            observers: size,
            ..Fittings::default()
        },
    });
    let mut scenario = Scenario {
        cluster: cluster.await?,
        active: (1..=size).collect(),
        standby: (size + 1..=2 * size).collect(),
        http: crate::client::http().timeout(REQUEST_TIMEOUT).build()?,
        acknowledged: Arc::default(),
        rng: ChaCha8Rng::seed_from_u64(options.seed),
    };
    let writers = scenario.start_writers();
    scenario.await_writes().await?;
    let verdicts = match switch {
        Switch::Planned => scenario.planned(writers).await?,
        Switch::Forced => scenario.forced(writers).await?,
    };
    drop(scenario);
    if overall(&verdicts) == Finding::Pass {
        std::fs::remove_dir_all(&dir).with_context(|| format!("cannot remove {}", dir.display()))?;
    }
    Ok(verdicts)
}

async fn json_of(request: reqwest::RequestBuilder) -> anyhow::Result<Value> {
    let response = request.send().await?;
    let (status, body) = (response.status(), response.json::<Value>().await?);
    ensure!(status.is_success(), "{}", body["detail"]);
    Ok(body)
}

async fn retry<T>(what: &str, mut attempt: impl AsyncFnMut() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match attempt().await {
            Err(error) if Instant::now() > deadline => bail!("timed out waiting until {what}: {error:#}"),
            Err(_) => sleep(Duration::from_millis(100)).await,
            done => return done,
        }
    }
}

impl Scenario {
    /// One writer for each server.
    fn start_writers(&self) -> JoinSet<()> {
        let mut writers = JoinSet::new();
        for node in self.cluster.nodes().iter().cloned() {
            let (http, acknowledged) = (self.http.clone(), Arc::clone(&self.acknowledged));
            writers.spawn(async move {
                for number in 0..u64::MAX {
                    let key = format!("standby/{}/{number}", node.id);
                    let put = http.put(format!("{}/v1/kv/{key}", node.http));
                    let done =
                        json_of(put.header("Content-Type", "application/octet-stream").body("x")).await;
                    if let Some(revision) = done.ok().and_then(|done| done["revision"].as_u64()) {
                        acknowledged
                            .lock()
                            .unwrap_or_else(PoisonError::into_inner)
                            .insert(key, revision);
                    }
                    sleep(WRITE_INTERVAL).await;
                }
            });
        }
        writers
    }

    fn acknowledged(&self) -> Writes {
        self.acknowledged
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Makes sure that no stage passes without writes.
    async fn await_writes(&self) -> anyhow::Result<()> {
        let before = self.acknowledged().len();
        retry("writes succeed", async || {
            ensure!(self.acknowledged().len() >= before + 60, "too few writes");
            Ok(())
        })
        .await
    }

    async fn pause(&mut self, ms: Range<u64>) {
        sleep(Duration::from_millis(self.rng.random_range(ms))).await;
    }

    async fn cut_off(&self, observers: &[u64]) -> anyhow::Result<()> {
        for &observer in observers {
            for &voter in &self.active {
                self.cluster.network().cut(voter, observer).await?;
                self.cluster.network().cut(observer, voter).await?;
            }
        }
        Ok(())
    }

    async fn get(&self, place: u64, path: &str) -> anyhow::Result<Value> {
        json_of(self.http.get(format!("{}{path}", self.cluster.node(place).http))).await
    }

    fn activate(&self, place: u64, request: &Value) -> impl Future<Output = anyhow::Result<Value>> + use<> {
        let url = format!("{}/v1/standby/activate", self.cluster.node(place).http);
        json_of(self.http.post(url).json(request))
    }

    /// Each standby server's own view.
    async fn views(&self) -> anyhow::Result<Vec<Value>> {
        let mut views = Vec::new();
        for &place in &self.standby {
            views.push(self.get(place, "/v1/standby?own=true").await?);
        }
        Ok(views)
    }

    async fn stored(&self, place: u64) -> anyhow::Result<Writes> {
        let mut writes = Writes::new();
        let mut cursor = String::new();
        loop {
            let path = format!("/v1/kv?prefix=standby/&limit=5000{cursor}");
            let page = retry("a read succeeds", async || self.get(place, &path).await).await?;
            for item in page["items"].as_array().context("a list without items")? {
                let (key, revision) = item["key"]
                    .as_str()
                    .zip(item["modified"].as_u64())
                    .context("an invalid entry")?;
                writes.insert(key.to_owned(), revision);
            }
            match page["next"].as_str() {
                Some(next) => cursor = format!("&cursor={next}"),
                None => return Ok(writes),
            }
        }
    }

    async fn planned(&mut self, mut writers: JoinSet<()>) -> anyhow::Result<Vec<Verdict>> {
        let place = self.standby[0];
        let nodes = Vec::from_iter(self.views().await?.iter().map(|view| view["node"].clone()));
        let request = json!({"mode": "planned", "nodes": nodes});

        // An attempt during a partition must not take effect without the writes of that time.
        self.cut_off(&self.standby).await?;
        self.await_writes().await?;
        self.pause(1500..2000).await;
        let _ = self.activate(place, &request).await;
        self.cluster.network().heal().await?;

        // Another partition interrupts the switch itself.
        retry("the standby site has caught up", async || {
            self.get(place, "/v1/kv?limit=1").await
        })
        .await?;
        let attempt = tokio::spawn(self.activate(place, &request));
        self.pause(0..400).await;
        self.cut_off(&self.standby).await?;
        self.pause(500..2000).await;
        self.cluster.network().heal().await?;
        let _ = attempt.await?;
        retry("the switch completes", async || {
            self.activate(place, &request).await
        })
        .await?;
        self.await_writes().await?;
        writers.shutdown().await;
        let acknowledged = self.acknowledged();
        Ok(vec![check::acknowledged(
            &acknowledged,
            &self.stored(place).await?,
        )])
    }

    async fn forced(&mut self, mut writers: JoinSet<()>) -> anyhow::Result<Vec<Verdict>> {
        // The observers end up at different revisions.
        for place in self.standby.clone() {
            self.cut_off(&[place]).await?;
            self.pause(0..400).await;
        }
        self.await_writes().await?;
        let shown = retry("the activation is accepted", async || {
            let views = self.views().await?;
            let best = views
                .iter()
                .max_by_key(|view| view["revision"].as_u64())
                .context("no observers")?;
            let request = json!({"mode": "forced", "node": best["node"], "cluster_id": best["cluster_id"]});
            self.activate(self.standby[0], &request).await?;
            Ok(best["revision"].as_u64())
        });
        let shown = shown.await?;
        retry("each new voter acknowledges writes", async || {
            let new = only(&self.acknowledged(), |revision| revision > FORK_GAP);
            let has_written = |place: &u64| {
                new.keys()
                    .any(|key| key.starts_with(&format!("standby/{place}/")))
            };
            ensure!(
                self.standby.iter().all(has_written),
                "{} writes so far",
                new.len()
            );
            Ok(())
        })
        .await?;
        let old = self.stored(self.active[0]).await?;
        self.cluster.network().heal().await?;
        retry("the old site stops", async || {
            for &place in &self.active {
                ensure!(!self.cluster.is_up(place).await?, "node {place} still runs");
            }
            Ok(())
        })
        .await?;
        writers.shutdown().await;

        let shared = self.views().await?[0]["forced_after"]
            .as_u64()
            .context("the activation is not recorded")?;
        let new = self.stored(self.standby[0]).await?;
        let kept = only(&self.acknowledged(), |revision| {
            revision <= shared || revision > FORK_GAP
        });
        let lost = only(&old, |revision| revision > shared).len();
        Ok(vec![
            check::prefix(&old, &new, shared),
            check::acknowledged(&kept, &new),
            verdict(
                Kind::Property,
                "shown",
                shown <= Some(shared),
                format!("continued from revision {shared}"),
            ),
            verdict(
                Kind::Coverage,
                "partition",
                lost > 0,
                format!("{lost} later writes of the old site were lost"),
            ),
        ])
    }
}
