//! The network between a runner and the real link on the leader.

use super::{Daemon, Trouble};
use crate::site::{State, TICK};
use onward_node::{BoxFuture, CallError, Unsealed};
use onward_runner::{Assignment, BackupQuota, Call, InstanceRecord, Link, Receipt, Report, Retention};
use onward_runner_drivers::InstanceId;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{ArchiveEnd, DIRECTORIES_FEATURE_LEVEL, NodeRecord, TaskFiles};
use onward_statemachine::files::Digest;
use onward_statemachine::{Millis, NodeId, Revision};
use rand::RngExt;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

pub(super) struct Connection {
    daemon: Daemon,
    node: NodeId,
    /// With the leader's term.
    remote: Mutex<Option<(u64, Arc<dyn Link>)>>,
    assignment: Mutex<Arc<Assignment>>,
    updated: Notify,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn link_of_leader(state: MutexGuard<'_, State>, node: NodeId) -> Option<Arc<dyn Link>> {
    let control_plane = state.hosts[state.cluster.leader?]
        .running
        .as_ref()?
        .control_plane
        .clone()?;
    drop(state);
    Some(control_plane.link(node))
}

impl Connection {
    /// Waits for the first assignment.
    pub(super) async fn open(daemon: Daemon, node: NodeId) -> Arc<Self> {
        let connection = Connection {
            daemon,
            node,
            remote: Mutex::default(),
            assignment: Mutex::default(),
            updated: Notify::new(),
        };
        while connection.refresh().is_err() {
            tokio::time::sleep(TICK).await;
        }
        Arc::new(connection)
    }

    /// Receives assignments for as long as it is polled.
    pub(super) async fn follow(&self) {
        loop {
            self.daemon.site.changed.notified().await;
            let is_slow = self.is_slow();
            self.daemon
                .site
                .sleep(if is_slow { 0..=3000 } else { 0..=10 })
                .await;
            // A reconnection is signaled too.
            let _ = self.refresh();
        }
    }

    fn is_slow(&self) -> bool {
        self.daemon.site.lock().hosts[self.daemon.host].has(Trouble::SlowLink)
    }

    fn remote(&self) -> Result<Arc<dyn Link>, CallError> {
        let state = self.daemon.site.lock();
        if !self.daemon.is_current(&state) || !state.is_connected(self.daemon.host) {
            return Err(CallError::transient("no server is reachable"));
        }
        let mut remote = lock(&self.remote);
        let term = state.cluster.term;
        if remote.as_ref().is_none_or(|(known, _)| *known != term) {
            *remote = link_of_leader(state, self.node).map(|link| (term, link));
        }
        Ok(Arc::clone(
            &remote.as_ref().expect("a connected node has a leader").1,
        ))
    }

    fn refresh(&self) -> Result<(), CallError> {
        let mut latest = self.remote()?.assignment();
        if latest.revision > self.assignment().revision {
            if self.daemon.site.lock().hosts[self.daemon.host].is_outdated {
                Arc::make_mut(&mut latest).feature_level = DIRECTORIES_FEATURE_LEVEL - 1;
            }
            *lock(&self.assignment) = latest;
            self.updated.notify_waiters();
        }
        Ok(())
    }

    async fn travel(&self) -> Result<(), CallError> {
        self.daemon.work(0..=4).await.map_err(CallError::Transient)
    }

    async fn call<T>(
        &self,
        request: impl for<'a> FnOnce(&'a dyn Link) -> Call<'a, T>,
    ) -> Result<T, CallError> {
        self.travel().await?;
        let response = request(&*self.remote()?).await?;
        self.travel().await?;
        self.remote().map(|_| response)
    }

    /// Delivers a report some seconds from now, whatever has become of its sender.
    fn deliver_later(&self, report: Report) {
        let (site, node) = (self.daemon.site.clone(), self.node);
        let cluster = site.lock().cluster.id;
        tokio::spawn(async move {
            site.sleep(10..=5000).await;
            let link = {
                let mut state = site.lock();
                if state.cluster.id != cluster || state.host_of(node).is_none() {
                    return;
                }
                state.note(|| format!("a late report of node {node} arrives"));
                link_of_leader(state, node)
            };
            if let Some(link) = link {
                // Nobody waits for the receipt.
                let _ = link.report(report).await;
            }
        });
    }
}

impl Link for Connection {
    fn assignment(&self) -> Arc<Assignment> {
        Arc::clone(&lock(&self.assignment))
    }

    fn changed(&self, seen: Revision) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            while self.assignment().revision <= seen {
                self.updated.notified().await;
            }
        })
    }

    fn confirmed_assignment(&self) -> Call<'_, Arc<Assignment>> {
        Box::pin(async move {
            self.call(|link| link.confirmed_assignment()).await?;
            self.refresh().map(|()| self.assignment())
        })
    }

    fn report(&self, report: Report) -> Call<'_, Receipt> {
        Box::pin(async move {
            if self.is_slow() && self.remote().is_ok() && self.daemon.site.lock().random.random_bool(0.3) {
                self.deliver_later(report);
                return Err(CallError::transient("the request timed out"));
            }
            let receipt = self.call(|link| link.report(report)).await?;
            self.refresh().map(|()| receipt)
        })
    }

    fn now(&self) -> Millis {
        self.daemon.site.lock().now()
    }

    fn addon_variables(
        &self,
        app: Name,
        host: Option<String>,
        reader: String,
    ) -> Call<'_, BTreeMap<String, String>> {
        Box::pin(self.call(|link| link.addon_variables(app, host, reader)))
    }

    fn instance_records(&self, ids: Vec<InstanceId>) -> Call<'_, Vec<InstanceRecord>> {
        Box::pin(self.call(|link| link.instance_records(ids)))
    }

    fn data_records(
        &self,
        apps: Option<Vec<Name>>,
        is_linearizable: bool,
    ) -> Call<'_, BTreeMap<Name, NodeRecord>> {
        Box::pin(self.call(move |link| link.data_records(apps, is_linearizable)))
    }

    fn task_files(&self, app: Name) -> Call<'_, TaskFiles> {
        Box::pin(self.call(|link| link.task_files(app)))
    }

    fn archive_end(&self, app: Name) -> Call<'_, Option<ArchiveEnd>> {
        Box::pin(self.call(|link| link.archive_end(app)))
    }

    fn name_claim(&self, app: Name) -> Call<'_, Option<Revision>> {
        Box::pin(self.call(|link| link.name_claim(app)))
    }

    fn secrets(&self, app: Name, names: Vec<String>, reader: String) -> Call<'_, BTreeMap<String, Unsealed>> {
        Box::pin(self.call(|link| link.secrets(app, names, reader)))
    }

    fn retention(&self, builds_kept: usize) -> Call<'_, Retention> {
        Box::pin(self.call(move |link| link.retention(builds_kept)))
    }

    fn archive(&self, app: Name, file: String, reference: String) -> Call<'_, Option<(Digest, u64)>> {
        Box::pin(self.call(|link| link.archive(app, file, reference)))
    }

    fn backup_quota(&self, app: Name, app_quota: Option<u64>) -> Call<'_, BackupQuota> {
        Box::pin(self.call(move |link| link.backup_quota(app, app_quota)))
    }
}
