//! Compares the data directories on this machine with the assignment, and reports the differences.

use crate::{Assignment, DataLocation, Link, Report};
use onward_node::CallError;
use onward_runner_drivers::kubernetes::claim_name;
use onward_runner_host::data::{DataReport, Store};
use onward_statemachine::NodeId;
use onward_statemachine::deployments::agents::kubernetes::KubernetesCluster;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data;
use std::collections::BTreeMap;
use std::sync::Arc;
use uuid::Uuid;

pub(crate) struct AppData {
    pub(crate) link: Arc<dyn Link>,
    pub(crate) node: NodeId,
    pub(crate) store: Store,
    /// The cluster whose volume claims have the data instead of `store`.
    pub(crate) kubernetes: Option<KubernetesCluster>,
}

impl AppData {
    pub(crate) fn changes(&self, assignment: &Assignment) -> BTreeMap<Name, DataReport> {
        if assignment.feature_level < data::FEATURE_LEVEL || self.kubernetes.is_some() {
            return BTreeMap::new();
        }
        let settled = assignment.catalog.iter().filter(|(_, entry)| !entry.is_restoring);
        let recorded = settled.filter_map(|(app, _)| match assignment.data(app) {
            DataLocation::Nowhere => Some((app, None)),
            DataLocation::Here(data) | DataLocation::Lost(data) => Some((app, Some(data))),
            DataLocation::OtherNode => None,
        });
        self.store.reports(self.node, recorded)
    }

    pub(crate) async fn report(&self, app: &Name, change: DataReport) -> Result<(), CallError> {
        let store = self.store.id().map_err(|error| {
            CallError::Transient(format!("cannot read the ID of the app data directory: {error}"))
        })?;
        let app = app.clone();
        let report = match change {
            DataReport::Gone => Report::DataGone { app, store },
            DataReport::Found => Report::DataFound {
                store,
                path: self.store.of(&app).to_string_lossy().into_owned(),
                app,
            },
        };
        self.link.report(report).await.map(drop)
    }

    /// Reports an app's data if there are any and no node has reported them yet.
    pub(crate) async fn report_first(&self, app: &Name) -> Result<(), CallError> {
        let assignment = self.link.assignment();
        if let Some(cluster) = &self.kubernetes {
            return self.report_claim(&assignment, cluster, app).await;
        }
        if assignment.feature_level >= data::FEATURE_LEVEL
            && *assignment.data(app) == DataLocation::Nowhere
            && self.store.holds(app).unwrap_or(false)
        {
            self.report(app, DataReport::Found).await?;
        }
        Ok(())
    }

    /// The content of a claim is not visible, so an app with volumes has data from its first start.
    async fn report_claim(
        &self,
        assignment: &Assignment,
        cluster: &KubernetesCluster,
        app: &Name,
    ) -> Result<(), CallError> {
        let has_volumes = assignment.apps.get(app).is_some_and(|app| {
            app.releases
                .values()
                .any(|it| !it.release.spec.container.volumes.is_empty())
        });
        if has_volumes && *assignment.data(app) == DataLocation::Nowhere {
            let report = Report::DataFound {
                app: app.clone(),
                store: Uuid::from_u64_pair(0, self.node.0),
                path: format!(
                    "{}/persistentvolumeclaim/{}",
                    cluster.namespace,
                    claim_name(cluster, app)
                ),
            };
            self.link.report(report).await?;
        }
        Ok(())
    }

    /// Refuses to read or replace data that are not on this machine.
    pub(crate) fn check_is_local(&self) -> Result<(), String> {
        match self.kubernetes {
            Some(_) => Err(
                "Onward cannot copy data to or from Kubernetes; use the cluster's volume snapshots"
                    .to_owned(),
            ),
            None => Ok(()),
        }
    }

    /// Why an app must not be started here: its data are said to be on this node, and are not where it looks for them.
    pub(crate) fn missing(&self, app: &Name) -> Option<String> {
        let assignment = self.link.assignment();
        let DataLocation::Here(data) = assignment.data(app) else {
            return None;
        };
        // The driver checks the claim.
        let here = self.kubernetes.is_some() || self.store.id().is_ok_and(|id| id == data.store);
        (!here).then(|| {
            format!(
                "the app's data was not found in {} on this node; check that the disk is mounted and that \
                 `data_dir` in `[apps]` has not changed, or start without the data using `onward app start \
                 {app} --without-data`",
                data.path
            )
        })
    }
}
