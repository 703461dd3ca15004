//! The runner's link on an agent: each call is a request to the server.

use crate::connection::Connection;
use onward_agent_protocol::Request;
use onward_node::{BoxFuture, Unsealed};
use onward_runner::{Assignment, BackupQuota, Call, InstanceRecord, Link, Receipt, Report, Retention};
use onward_runner_drivers::InstanceId;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{ArchiveEnd, NodeRecord, TaskFiles};
use onward_statemachine::files::Digest;
use onward_statemachine::{Millis, Revision};
use std::collections::BTreeMap;
use std::sync::Arc;

impl Link for Connection {
    fn assignment(&self) -> Arc<Assignment> {
        Arc::clone(&self.state.get().assignment)
    }

    fn changed(&self, seen: Revision) -> BoxFuture<'_, ()> {
        Box::pin(self.state.until(move |state| state.revision() > seen))
    }

    fn confirmed_assignment(&self) -> Call<'_, Arc<Assignment>> {
        Box::pin(async move {
            self.catch_up(self.read(Request::Confirm).await?).await?;
            Ok(self.assignment())
        })
    }

    fn report(&self, report: Report) -> Call<'_, Receipt> {
        Box::pin(async move {
            let (receipt, revision) = self.call(Request::Report(report)).await?;
            self.catch_up(revision).await?;
            Ok(receipt)
        })
    }

    fn now(&self) -> Millis {
        Connection::now(self)
    }

    /// The server knows which of the agent's apps refer to the secrets.
    fn secrets(&self, _: Name, names: Vec<String>, reader: String) -> Call<'_, BTreeMap<String, Unsealed>> {
        Box::pin(self.read(Request::Secrets { names, reader }))
    }

    fn addon_variables(
        &self,
        app: Name,
        host: Option<String>,
        reader: String,
    ) -> Call<'_, BTreeMap<String, String>> {
        Box::pin(self.read(Request::AddonVariables { app, host, reader }))
    }

    fn instance_records(&self, ids: Vec<InstanceId>) -> Call<'_, Vec<InstanceRecord>> {
        Box::pin(self.read(Request::InstanceRecords(ids)))
    }

    fn retention(&self, builds_kept: usize) -> Call<'_, Retention> {
        Box::pin(self.read(Request::Retention { builds_kept }))
    }

    fn archive(&self, app: Name, file: String, reference: String) -> Call<'_, Option<(Digest, u64)>> {
        Box::pin(self.read(Request::Archive { app, file, reference }))
    }

    fn backup_quota(&self, app: Name, app_quota: Option<u64>) -> Call<'_, BackupQuota> {
        Box::pin(self.read(Request::BackupQuota { app, app_quota }))
    }

    fn task_files(&self, app: Name) -> Call<'_, TaskFiles> {
        Box::pin(self.read(Request::TaskFiles(app)))
    }

    fn archive_end(&self, app: Name) -> Call<'_, Option<ArchiveEnd>> {
        Box::pin(self.read(Request::ArchiveEnd(app)))
    }

    fn name_claim(&self, app: Name) -> Call<'_, Option<Revision>> {
        Box::pin(self.read(Request::NameClaim(app)))
    }

    fn data_records(
        &self,
        apps: Option<Vec<Name>>,
        is_linearizable: bool,
    ) -> Call<'_, BTreeMap<Name, NodeRecord>> {
        Box::pin(self.read(Request::DataRecords {
            apps,
            is_linearizable,
        }))
    }
}
