//! The lag and the size of databases, which change too often for the log. Only the leader knows them.

use super::{Store, lock};
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_node::{Apps, BoxFuture, Databases, Metric, Reading, Stream};
use onward_statemachine::codec;
use onward_statemachine::deployments::addons::replication::Group;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::{addons, data};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::time::timeout;
use uuid::Uuid;

const SERVICE: &str = "database-lag";
const TIMEOUT: Duration = Duration::from_secs(2);
const MESSAGE_BYTES_MAX: u64 = 1024;
const MEASURE_INTERVAL: Duration = Duration::from_secs(300);
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

pub(super) fn serve(store: &Arc<Store>) {
    let served = Arc::downgrade(store);
    let serve = move |stream| -> BoxFuture<'static, ()> {
        let store = served.upgrade();
        Box::pin(async move {
            if let Some(store) = store {
                // The node that has asked shows the lag as unknown.
                let _ = timeout(TIMEOUT, store.respond(stream)).await;
            }
        })
    };
    store.members.serve(SERVICE, Arc::new(serve));
}

impl Store {
    fn lag_of(&self, group: &Group) -> BTreeMap<Name, u64> {
        let positions = lock(&self.positions);
        let written = group.primary.as_ref().and_then(|it| positions.get(it));
        let lag = |member: &Name| Some((member.clone(), written?.saturating_sub(*positions.get(member)?)));
        group.standbys().filter_map(lag).collect()
    }

    async fn respond(&self, mut stream: Stream) -> io::Result<()> {
        let mut line = String::new();
        let mut request = BufReader::new((&mut stream).take(MESSAGE_BYTES_MAX));
        request.read_line(&mut line).await?;
        let groups = self.groups.get();
        let group = groups.get(&Name(line.trim_end().to_owned()));
        let lag = group.map(|group| self.lag_of(group)).unwrap_or_default();
        stream.write_all(&codec::encode(&lag)).await?;
        stream.shutdown().await
    }

    async fn request(&self, service: &Name) -> io::Result<BTreeMap<Name, u64>> {
        let leader = self.context.cluster.status().leader;
        let leader = leader.ok_or(io::ErrorKind::NotConnected)?;
        let mut stream = self.members.connect(leader, SERVICE).await?;
        stream.write_all(format!("{service}\n").as_bytes()).await?;
        stream.flush().await?;
        let mut response = Vec::new();
        stream.take(MESSAGE_BYTES_MAX).read_to_end(&mut response).await?;
        codec::decode(&response).map_err(io::Error::other)
    }
}

impl Databases for Store {
    fn lag(&self, service: Name) -> BoxFuture<'_, BTreeMap<Name, u64>> {
        Box::pin(async move {
            let response = timeout(TIMEOUT, self.request(&service)).await;
            response.ok().and_then(Result::ok).unwrap_or_default()
        })
    }

    fn metrics(&self) -> Vec<Metric> {
        let gauge = |name, help, value| Metric::new(name, help, Reading::Gauge(value));
        let groups = self.groups.get();
        let members = groups.iter().map(|(app, group)| {
            let help = "Members of this app's replicated database that are the primary or receive its log.";
            let count = group.members.len() - group.failed().count();
            gauge("onward_addon_members_working", help, count as u64).labelled("app", app)
        });
        let lags = groups.iter().flat_map(|(app, group)| {
            self.lag_of(group).into_iter().map(move |(member, bytes)| {
                let help = "How much of the primary's log a standby has yet to replay.";
                let metric = gauge("onward_addon_replication_lag_bytes", help, bytes);
                metric.labelled("app", app).labelled("member", &member)
            })
        });
        let sizes = self.sizes.get();
        let sizes = sizes.iter().map(|(app, bytes)| {
            let help = "Disk space that the managed add-on of this app uses on its node.";
            gauge("onward_addon_size_bytes", help, *bytes).labelled("app", app)
        });
        members.chain(lags).chain(sizes).collect()
    }
}

/// Measures the directories of managed add-ons: at intervals, and when there is a new one.
pub(crate) struct Sizes {
    pub(crate) store: Arc<Store>,
    pub(crate) apps: Arc<dyn Apps>,
    pub(crate) measured: Option<(Instant, Vec<Uuid>)>,
}

impl Applier for Sizes {
    const NAME: &'static str = "database sizes";
    const ACTOR: &'static str = super::ACTOR;
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let directories = pass.read(|view| {
            let services = addons::list(view)?.into_iter().filter_map(|(_, row)| row.service);
            let mut found = Vec::new();
            for app in services.filter(|it| !it.is_external()).map(|it| it.app) {
                let placed = data::get(view, &app)?.zip(data::directories(view, &app)?.current);
                found.extend(placed.map(|(data, current)| (app, data.node, current.id)));
            }
            Ok(found)
        });
        let ids = Vec::from_iter(directories.iter().map(|(_, _, id)| *id));
        let is_current = |(at, known): &(Instant, _)| *known == ids && at.elapsed() < MEASURE_INTERVAL;
        if !self.measured.as_ref().is_some_and(is_current) {
            let mut sizes = BTreeMap::new();
            for (app, node, id) in directories {
                let usage = self.apps.data_usage(node, app.clone()).await;
                sizes.extend(usage.get(&id).map(|it| (app, it.bytes)));
            }
            self.store.sizes.set(sizes);
            self.measured = Some((Instant::now(), ids));
        }
        Ok(Next::new("measuring managed add-ons every 5 minutes").after(CHECK_INTERVAL))
    }

    fn step_down(&mut self) {
        self.store.sizes.set(BTreeMap::new());
        self.measured = None;
    }
}
