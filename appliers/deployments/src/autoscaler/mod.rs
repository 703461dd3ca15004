//! Adjusts the number of `web` replicas to the requests in flight. The leader collects samples outside of the log, and proposes
//! only a new count.

mod policy;

use crate::scheduler::{LostAfter, contacts};
use crate::snapshot::Snapshots;
use crate::state::App;
use futures::future::join_all;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_node::{Agents, AppLoad, AppLoads, Live, Members, add_loads};
use onward_servers_ingress::load::Meter;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances;
use onward_statemachine::{Command, NodeId, codec};
use policy::{History, Sample};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The service by which the leader collects the loads of another server and its agents.
const SERVICE: &str = "app-loads";
const POLL_TIMEOUT: Duration = Duration::from_secs(1);

/// The loads that this server knows.
#[derive(Clone)]
pub(crate) struct LoadSource {
    pub(crate) meter: Arc<Meter>,
    pub(crate) agents: Option<Arc<dyn Agents>>,
}

impl LoadSource {
    fn loads(&self) -> AppLoads {
        let mut loads = self.meter.loads();
        add_loads(
            &mut loads,
            self.agents
                .as_ref()
                .map(|agents| agents.loads())
                .unwrap_or_default(),
        );
        loads
    }
}

pub(crate) struct Autoscaler {
    source: LoadSource,
    members: Arc<dyn Members>,
    snapshots: Arc<Snapshots>,
    lost_after: LostAfter,
    unresponsive: Live<BTreeSet<NodeId>>,
    histories: BTreeMap<Name, History>,
}

impl Autoscaler {
    /// Also starts to serve the leader's requests.
    pub(crate) fn new(
        source: LoadSource,
        members: Arc<dyn Members>,
        snapshots: Arc<Snapshots>,
        lost_after: LostAfter,
        unresponsive: Live<BTreeSet<NodeId>>,
    ) -> Self {
        // The list of services must not keep the agents' gateway, which owns it, alive.
        let (meter, agents) = (
            Arc::clone(&source.meter),
            source.agents.as_ref().map(Arc::downgrade),
        );
        members.serve(
            SERVICE,
            Arc::new(move |mut stream| {
                let source = LoadSource {
                    meter: Arc::clone(&meter),
                    agents: agents.as_ref().and_then(std::sync::Weak::upgrade),
                };
                let encoded = codec::encode(&source.loads());
                Box::pin(async move {
                    // The leader treats a failure as a missing sample.
                    let _ = stream.write_all(&encoded).await;
                    let _ = stream.shutdown().await;
                })
            }),
        );
        Autoscaler {
            source,
            members,
            snapshots,
            lost_after,
            unresponsive,
            histories: BTreeMap::new(),
        }
    }

    async fn poll(&self, server: NodeId) -> io::Result<AppLoads> {
        let mut encoded = Vec::new();
        self.members
            .connect(server, SERVICE)
            .await?
            .read_to_end(&mut encoded)
            .await?;
        codec::decode(&encoded).map_err(io::Error::other)
    }

    /// The loads of the whole site, and whether every node that is not lost has reported.
    async fn collect(&self, pass: &Pass) -> (AppLoads, bool) {
        let mut servers = contacts(&pass.status, pass.led_for.unwrap_or_default().as_millis() as u64);
        servers.retain(|server, silent_ms| {
            *server != pass.status.node && u128::from(*silent_ms) <= self.lost_after.get().as_millis()
        });
        let polls = servers
            .into_keys()
            .map(|server| tokio::time::timeout(POLL_TIMEOUT, self.poll(server)));
        let mut total = self.source.loads();
        let mut is_complete = self.unresponsive.get().is_empty();
        for polled in join_all(polls).await {
            match polled {
                Ok(Ok(loads)) => add_loads(&mut total, loads),
                _ => is_complete = false,
            }
        }
        (total, is_complete)
    }

    /// The app's next replica count and the reason for it, if that changes.
    fn decide(
        &mut self,
        pass: &Pass,
        (name, app): (&Name, &App),
        load: Option<AppLoad>,
        is_complete: bool,
    ) -> Option<(Option<u32>, String)> {
        let Some(scale) = app.scale else {
            return Some((None, "autoscaling is off".to_owned()));
        };
        let Some(current) = app.scaling.as_ref().map(|scaling| scaling.replicas) else {
            let replicas = (app.serving.web().count() as u32).max(app.processes[0].replicas as u32);
            return Some((Some(scale.clamp(replicas)), "autoscaling is on".to_owned()));
        };
        if scale.clamp(current) != current {
            return Some((
                Some(scale.clamp(current)),
                format!("the limits are now {} to {} replicas", scale.min, scale.max),
            ));
        }
        let now = pass.now();
        let is_working = app.rollout.is_some() || !app.runs.is_empty() || app.backups.asked.is_some();
        let history = self
            .histories
            .entry(name.clone())
            .or_insert_with(|| History::new(now));
        let (replicas, reason) = history.next(
            scale,
            current,
            Sample {
                now,
                load,
                is_complete,
                is_working,
            },
        )?;
        Some((Some(replicas), reason))
    }
}

fn is_managed(app: &App) -> bool {
    (app.scale.is_some() || app.scaling.is_some())
        && app.running
        && app.serving.release.is_some()
        && app.processes.first().is_some_and(|process| process.name.is_web())
}

impl Applier for Autoscaler {
    const NAME: &'static str = "autoscaler";
    const ACTOR: &'static str = "applier:autoscaler@{node}";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let (snapshot, _) = self.snapshots.current();
        let apps = snapshot.desired.apps();
        self.histories.retain(|name, _| {
            apps.get(name)
                .is_some_and(|app| is_managed(app) && app.scale.is_some())
        });
        let managed = Vec::from_iter(apps.iter().filter(|(_, app)| is_managed(app)));
        if managed.is_empty() {
            return Ok(Next::new("no app has autoscaling"));
        }
        let (loads, is_complete) = self.collect(pass).await;
        let mut proposals = Vec::new();
        for &(name, app) in &managed {
            if let Some((to, reason)) = self.decide(pass, (name, app), loads.get(name).copied(), is_complete)
            {
                tracing::info!(app = %name, replicas = to, reason, "scaling an app");
                let from = app.scaling.as_ref().map(|scaling| scaling.replicas);
                proposals.push(pass.propose(Command::Instances(instances::Command::Scale {
                    app: name.clone(),
                    from,
                    to,
                    reason,
                })));
            }
        }
        for outcome in join_all(proposals).await {
            outcome?;
        }
        let state = format!("scaling {} apps", managed.len());
        Ok(Next::new(if is_complete {
            state
        } else {
            state + "; not scaling down while a node does not report its load"
        }))
    }

    fn step_down(&mut self) {
        self.histories.clear();
    }
}
