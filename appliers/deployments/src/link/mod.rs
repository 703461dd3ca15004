//! The server's end of a runner's link: assignments come from the replica, and reports go into the log.

pub(crate) mod assignment;
pub(crate) mod batches;
mod packs;
pub(crate) mod queries;
mod reports;
#[cfg(test)]
mod tests;

use crate::addons::Sources;
use crate::snapshot::Snapshots;
use crate::{ACTOR, PROPOSE_DEADLINE};
use onward_node::buckets::{PUBLIC_ENDPOINT, public_endpoint};
use onward_node::{
    BoxFuture, CallError, Files, Freshness, NodeContext, Proposal, Proposer, ReadError, Reader, Secrets,
    Unsealed,
};
use onward_runner::{Assignment, BackupQuota, Call, InstanceRecord, Link, Receipt, Report, Retention};
use onward_runner_drivers::InstanceId;
use onward_servers_ingress::POLL_INTERVAL;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::{addons, buckets, builds, data, releases};
use onward_statemachine::files::Digest;
use onward_statemachine::{
    Actor, Command, Fault, Millis, NodeId, Outcome, Reply, Revision, View, system, teams,
};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// This server's ingress, once it exists.
pub(crate) type LocalApps = Arc<std::sync::OnceLock<std::sync::Weak<dyn onward_node::Apps>>>;

pub(crate) struct ReplicaLink {
    /// The runner's node.
    node: NodeId,
    reader: Arc<dyn Reader>,
    proposer: Arc<dyn Proposer>,
    secrets: Option<Arc<dyn Secrets>>,
    snapshots: Arc<Snapshots>,
    batches: batches::Reports,
    files: Arc<dyn Files>,
    local_apps: LocalApps,
    latest: Mutex<Arc<Assignment>>,
}

impl ReplicaLink {
    pub(crate) fn new(
        node: NodeId,
        context: &NodeContext,
        snapshots: Arc<Snapshots>,
        batches: batches::Reports,
        files: Arc<dyn Files>,
    ) -> Self {
        ReplicaLink {
            node,
            reader: Arc::clone(&context.reader),
            proposer: Arc::clone(&context.proposer),
            secrets: context.secrets.clone(),
            latest: Mutex::new(Arc::new(snapshots.current().0.assignment(node))),
            snapshots,
            batches,
            files,
            local_apps: LocalApps::default(),
        }
    }

    pub(crate) fn with_local_apps(self, local_apps: LocalApps) -> Self {
        ReplicaLink { local_apps, ..self }
    }

    /// Where browsers reach the bucket that an app uses.
    fn bucket_endpoint(&self, app: &Name) -> Option<String> {
        let node = self.local_apps.get()?.upgrade()?;
        self.reader.read(|view| {
            for (_, addon, _) in addons::used_by(view, app)? {
                if let Some(bucket) = buckets::of_addon(view, &addon)? {
                    return public_endpoint(&*node, view, &bucket, self.proposer.now());
                }
            }
            Ok(None)
        })
    }

    /// The assignment, and the revision of the replica at which it is still current.
    fn refresh(&self) -> (Arc<Assignment>, Revision) {
        // Locked first, so that an older assignment never replaces a newer one.
        let mut latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        let (all, applied) = self.snapshots.current();
        if (all.revision, all.desired.feature_level) != (latest.revision, latest.feature_level) {
            *latest = Arc::new(all.assignment(self.node));
        }
        (Arc::clone(&latest), applied)
    }

    async fn read_confirmed<T>(
        &self,
        read: impl FnOnce(&dyn View) -> Result<T, Fault>,
    ) -> Result<T, CallError> {
        self.reader.barrier(Freshness::Linearizable).await?;
        let (value, revision) = self
            .reader
            .read(|view| Ok((read(view)?, system::clock(view)?.revision)));
        self.reader.confirm_state(revision).await?;
        Ok(value)
    }

    async fn propose(&self, command: Command) -> Result<Receipt, CallError> {
        let actor = Actor::new(&ACTOR.replace("{node}", &self.node.to_string()));
        let deadline_ms = PROPOSE_DEADLINE.as_millis() as u64;
        let outcome = self
            .proposer
            .propose(Proposal::new(actor, command), deadline_ms)
            .await?;
        applied(&*self.reader, outcome.revision()).await?;
        Ok(match outcome {
            Outcome::Accepted { reply, .. } => match reply {
                Reply::Builds(builds::Reply::Number(build)) => Receipt::Build(build),
                Reply::Releases(releases::Reply::Number(release)) => Receipt::Release(release),
                _ => Receipt::Accepted,
            },
            Outcome::Refused {
                refusal: onward_statemachine::Refusal::Teams(refusal),
                ..
            } => Receipt::OverQuota(refusal.to_string()),
            Outcome::Refused { refusal, .. } => {
                tracing::debug!(%refusal, "ignoring an outdated report from the app runner");
                Receipt::Refused(refusal.to_string())
            }
        })
    }

    async fn unseal(
        &self,
        names: Vec<String>,
        reader: String,
    ) -> Result<BTreeMap<String, Unsealed>, CallError> {
        let secrets = self.secrets.as_ref().ok_or_else(|| {
            CallError::permanent("this server has no sealing key to decrypt secrets; run `onward secure`")
        })?;
        secrets.read(names, reader).await
    }

    fn build_attempt(&self, app: &Name, build: builds::Number) -> Receipt {
        match self.reader.read(|view| builds::get(view, app, build)) {
            Some(row) if row.state == (builds::State::Running { node: self.node }) => {
                Receipt::BuildAttempt(row.attempt)
            }
            _ => Receipt::Refused(format!(
                "build {build} is no longer running on node {}",
                self.node
            )),
        }
    }
}

/// Refuses the secrets that the team of an app may no longer have.
fn check_owners(reader: &dyn Reader, app: &Name, secrets: &[String]) -> Result<(), CallError> {
    for secret in secrets {
        if let Some(team) = reader.read(|view| teams::withholder(view, app, secret)) {
            return Err(CallError::permanent(format!(
                "app `{app}` cannot use secret `{secret}`, which belongs to team `{team}`; give the app a secret of its own team"
            )));
        }
    }
    Ok(())
}

/// Waits for the replica. Unlike a barrier, this does not fail when clients overload the node with reads.
async fn applied(reader: &dyn Reader, wanted: Revision) -> Result<(), ReadError> {
    let reached = reader.changed(Revision(wanted.0.saturating_sub(1)));
    match tokio::time::timeout(PROPOSE_DEADLINE, reached).await {
        Ok(_) => Ok(()),
        Err(_) => Err(ReadError::NotApplied {
            wanted,
            applied: reader.stamp().applied,
        }),
    }
}

impl Link for ReplicaLink {
    fn assignment(&self) -> Arc<Assignment> {
        self.refresh().0
    }

    fn changed(&self, seen: Revision) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut applied = self.reader.stamp().applied;
            if self.assignment().revision > seen {
                return;
            }
            loop {
                applied = self.reader.changed(applied).await;
                if self.assignment().revision > seen {
                    return;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        })
    }

    fn confirmed_assignment(&self) -> Call<'_, Arc<Assignment>> {
        Box::pin(async move {
            self.reader.barrier(Freshness::Linearizable).await?;
            let (assignment, revision) = self.refresh();
            self.reader.confirm_state(revision).await?;
            Ok(assignment)
        })
    }

    fn report(&self, report: Report) -> Call<'_, Receipt> {
        Box::pin(async move {
            if let Report::Instances(reports) = report {
                let submitted = self
                    .batches
                    .submit(reports.into_iter().map(|report| (self.node, report)).collect());
                return submitted.await.map(|()| Receipt::Accepted);
            }
            let mut receipt = Receipt::Accepted;
            for command in self
                .reader
                .read(|view| reports::commands(view, self.node, report.clone()))
            {
                receipt = self.propose(command).await?;
            }
            Ok(match (report, receipt) {
                (Report::BuildStarted { app, build }, Receipt::Accepted) => self.build_attempt(&app, build),
                (_, receipt) => receipt,
            })
        })
    }

    fn now(&self) -> Millis {
        self.proposer.now()
    }

    fn secrets(&self, app: Name, names: Vec<String>, reader: String) -> Call<'_, BTreeMap<String, Unsealed>> {
        Box::pin(async move {
            check_owners(&*self.reader, &app, &names)?;
            let values = self.unseal(names.clone(), reader).await?;
            // The values are at least as new as the record of the read, which the first look may not have been.
            check_owners(&*self.reader, &app, &names).map(|()| values)
        })
    }

    fn addon_variables(
        &self,
        app: Name,
        host: Option<String>,
        reader: String,
    ) -> Call<'_, BTreeMap<String, String>> {
        Box::pin(async move {
            let sources = self.reader.read(|view| Sources::read(view, &app));
            let names = sources.secrets();
            let secrets = if names.is_empty() {
                BTreeMap::new()
            } else {
                self.unseal(names, reader).await?
            };
            let mut variables = sources.variables(&secrets, host.as_deref())?;
            variables.extend(
                self.bucket_endpoint(&app)
                    .map(|url| (PUBLIC_ENDPOINT.to_owned(), url)),
            );
            Ok(variables)
        })
    }

    fn instance_records(&self, ids: Vec<InstanceId>) -> Call<'_, Vec<InstanceRecord>> {
        Box::pin(self.read_confirmed(move |view| {
            ids.iter()
                .map(|id| queries::instance_record(view, self.node, id))
                .collect()
        }))
    }

    fn retention(&self, builds_kept: usize) -> Call<'_, Retention> {
        Box::pin(async move {
            // Read last, to include the rollouts that start during the confirmation.
            self.read_confirmed(|_| Ok(())).await?;
            Ok(self.reader.read(|view| queries::retention(view, builds_kept)))
        })
    }

    fn archive(&self, app: Name, file: String, reference: String) -> Call<'_, Option<(Digest, u64)>> {
        Box::pin(async move {
            Ok(self
                .reader
                .read(|view| queries::archive(view, &app, &file, &reference)))
        })
    }

    fn backup_quota(&self, app: Name, app_quota: Option<u64>) -> Call<'_, BackupQuota> {
        Box::pin(async move {
            Ok(self
                .reader
                .read(|view| queries::backup_quota(view, &app, app_quota)))
        })
    }

    fn task_files(&self, app: Name) -> Call<'_, data::TaskFiles> {
        Box::pin(async move {
            let read = self
                .read_confirmed(|view| Ok((data::task_files(view, &app)?, data::backups(view, &app)?.asked)));
            let (mut files, asked) = read.await?;
            if let (data::TaskFiles::Incremental { packs, .. }, Some(_)) = (&mut files, asked) {
                packs::exclude_damaged(&*self.files, &*self.reader, packs).await;
            }
            Ok(files)
        })
    }

    fn archive_end(&self, app: Name) -> Call<'_, Option<data::ArchiveEnd>> {
        Box::pin(self.read_confirmed(move |view| data::archive_end(view, &app)))
    }

    fn name_claim(&self, app: Name) -> Call<'_, Option<Revision>> {
        Box::pin(self.read_confirmed(move |view| onward_statemachine::teams::claim(view, &app)))
    }

    fn data_records(
        &self,
        apps: Option<Vec<Name>>,
        is_linearizable: bool,
    ) -> Call<'_, BTreeMap<Name, data::NodeRecord>> {
        let read = move |view: &dyn View| {
            let apps = match apps {
                Some(apps) => apps,
                None => Vec::from_iter(data::apps_on(view, self.node)?),
            };
            let record = |app: Name| data::node_record(view, &app, self.node).map(|record| (app, record));
            apps.into_iter().map(record).collect()
        };
        Box::pin(async move {
            if is_linearizable {
                return self.read_confirmed(read).await;
            }
            Ok(self.reader.read(|view| read(view)))
        })
    }
}
