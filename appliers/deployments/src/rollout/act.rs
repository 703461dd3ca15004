//! Acting: each action does its work, or finds it done, and reports.

use super::backups::Frozen;
use super::check::too_early;
use super::plan::Action;
use crate::build::{BuildError, Builds};
use crate::config::DriverKind;
use crate::data::Store;
use crate::driver::container::Images;
use crate::driver::{Driver, DriverError, InstanceId, Order, Program, Status, WITH_CLUSTER};
use crate::exchange::Exchange;
use crate::git::Git;
use crate::lease::Leases;
use crate::limits::AppLimits;
use crate::private::Names;
use crate::user::{User, UserError, Users};
use onward_node::{Cluster, Files, Proposal, ProposeError, Proposer, Reader, Secrets, Unsealed};
use onward_servers_ingress::Ingress;
use onward_statemachine::deployments::apps::{self, Env, EnvValue, Name};
use onward_statemachine::deployments::instances::{
    self, Command, Ending, Fence, Instance, Progress, Rollout, Step,
};
use onward_statemachine::deployments::releases::{self, Release};
use onward_statemachine::deployments::{builds, data, jobs, nodes};
use onward_statemachine::{Actor, NodeId, Outcome, Reply};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// How long a report may take to reach the log.
pub(super) const PROPOSE_MS: u64 = 10_000;
/// How often a drain or a health check looks at its instance.
pub(super) const LOOK: Duration = Duration::from_millis(50);
/// The grace period of an unknown instance.
const STRAY_GRACE: Duration = Duration::from_secs(5);

/// Why an action could not be completed here and now.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ActError {
    #[error(transparent)]
    Propose(#[from] ProposeError),
    #[error(transparent)]
    Driver(#[from] DriverError),
    #[error(transparent)]
    Read(#[from] onward_node::ReadError),
}

pub(crate) struct Failure {
    pub(crate) reason: String,
    pub(super) permanent: bool,
}

impl From<BuildError> for Failure {
    fn from(error: BuildError) -> Self {
        Failure {
            permanent: error.is_permanent(),
            reason: error.to_string(),
        }
    }
}

impl From<UserError> for Failure {
    fn from(error: UserError) -> Self {
        Failure {
            permanent: false,
            reason: error.to_string(),
        }
    }
}

impl From<crate::git::GitError> for Failure {
    fn from(error: crate::git::GitError) -> Self {
        BuildError::Git(error).into()
    }
}

/// The end of a step: it succeeded, failed, or is no longer wanted.
pub(super) enum StepEnd {
    Done(Progress),
    Failed(Failure),
    Overtaken,
}

impl From<Failure> for StepEnd {
    fn from(failure: Failure) -> Self {
        StepEnd::Failed(failure)
    }
}

/// The handles that actions need.
pub(crate) struct Worker {
    pub(crate) node: NodeId,
    pub(crate) actor: Actor,
    pub(crate) git: Git,
    pub(crate) builds: Builds,
    pub(crate) images: Images,
    /// Fetches builds from other nodes.
    pub(crate) exchange: Exchange,
    pub(crate) driver: Arc<dyn Driver>,
    pub(crate) ingress: Ingress,
    /// The apps' persistent folders on this machine.
    pub(crate) data: Store,
    /// The leases of instances that must not run twice.
    pub(crate) leases: Leases,
    /// The drivers that run apps here.
    pub(crate) runs: DriverKind,
    /// Whether a setting says where instances listen, so that others reach them there.
    pub(crate) shown: bool,
    pub(crate) users: Users,
    pub(crate) names: Names,
    /// How many builds of each app are kept.
    pub(crate) builds_kept: onward_node::Live<usize>,
    pub(crate) limits: onward_node::Live<AppLimits>,
    /// The apps that are stopped for the moment that a backup takes.
    pub(crate) frozen: Frozen,
    /// The folder that has all of deployments.
    pub(crate) folder: PathBuf,
    pub(crate) proposer: Arc<dyn Proposer>,
    pub(crate) reader: Arc<dyn Reader>,
    pub(crate) cluster: Arc<dyn Cluster>,
    /// Where archives of sources are.
    pub(crate) files: Arc<dyn Files>,
    /// Reads the secrets that environments refer to; `None` on a node without keys.
    pub(crate) secrets: Option<Arc<dyn Secrets>>,
}

impl Worker {
    /// Removes the unfinished work of an earlier process of this node.
    pub(super) fn clean(&self) {
        self.driver.end_unwatched();
        let entries = std::fs::read_dir(&self.folder).into_iter().flatten().flatten();
        for entry in entries {
            if entry.file_name().to_string_lossy().starts_with("passing-") {
                let _ = std::fs::remove_file(entry.path()).or_else(|_| std::fs::remove_dir_all(entry.path()));
            }
        }
        self.git.clean();
        self.builds.clean();
        self.adopt_build_logs();
    }

    /// Does an action. A refused report was overtaken by another change, which the next plan will see.
    pub(super) async fn act(&self, action: &Action) -> Result<(), ActError> {
        match action {
            Action::Work {
                app,
                rollout,
                step,
                attempt,
            } => {
                let fence = Fence {
                    app: app.clone(),
                    rollout: *rollout,
                    step: *step,
                    attempt: *attempt,
                    node: self.node,
                };
                self.work(fence).await
            }
            Action::Drain { id } => self.drain(id).await,
            Action::Remove { id, forget } => {
                tracing::info!(instance = %id, "ending an instance that the log does not have");
                self.driver.stop(id, STRAY_GRACE).await?;
                if *forget {
                    let (driver, id) = (Arc::clone(&self.driver), id.clone());
                    // `forget` logs its own errors.
                    let _ = tokio::task::spawn_blocking(move || driver.forget(&id)).await;
                }
                Ok(())
            }
            Action::RunJob { app, run } => self.run_job(app, *run).await,
            Action::TakeBackup { app, asked } => self.take_backup(app, *asked).await,
            Action::LoadBackup { app, since } => self.load_backup(app, *since).await,
            Action::ReportData { app, news } => self.report_data(app, *news).await,
            decision => {
                if let Action::ReportExit { id, .. } = decision {
                    // Its child processes end with it.
                    self.driver.stop(id, STRAY_GRACE).await?;
                }
                let command = self.decision(decision);
                self.propose(command).await.map(|_| ())
            }
        }
    }

    /// The command for an action that only proposes one.
    fn decision(&self, action: &Action) -> onward_statemachine::Command {
        let command = match action.clone() {
            Action::Assign {
                app,
                rollout,
                node,
                instead_of,
            } => Command::Assign {
                app,
                rollout,
                node,
                instead_of,
            },
            Action::Restart {
                app,
                replaces,
                reason,
            } => Command::Restart {
                app,
                replaces,
                reason,
            },
            Action::Fill {
                app,
                replaces,
                reason,
            } => Command::Fill {
                app,
                replaces,
                reason,
            },
            Action::Trim { app } => Command::Trim { app },
            Action::Add { app, process, reason } => Command::Add { app, process, reason },
            Action::Retire { app, ordinal } => Command::Retire { app, ordinal },
            Action::Backups { app, command } => {
                return onward_statemachine::Command::AppData(data::Command::Backups { app, command });
            }
            Action::Halt { app } => Command::Halt { app },
            Action::Lose { id, node } => {
                let reason = format!("node {node} is out of contact");
                ended(&id, node, Ending::Lost, reason)
            }
            Action::ReportExit { id, reason }
                if reason == WITH_CLUSTER || self.is_finished_worker(&id, &reason) =>
            {
                ended(&id, self.node, Ending::Stopped, reason)
            }
            Action::ReportExit { id, reason } => {
                ended(&id, self.node, Ending::Exited, self.explain_crash(&id, reason))
            }
            Action::Forget { app } => return self.forget(app),
            Action::ReportOffer { offer } => {
                let node = self.node;
                return onward_statemachine::Command::Nodes(nodes::Command::ReportOffer { node, offer });
            }
            Action::StartJob { app, job, due } => {
                let due = Some(due);
                return onward_statemachine::Command::Jobs(jobs::Command::Start { app, job, due });
            }
            Action::EndJob { app, run, reason } => {
                return onward_statemachine::Command::Jobs(jobs::Command::Finish {
                    app,
                    number: run,
                    failure: Some(reason),
                });
            }
            Action::Await { app, node, waits } => {
                return onward_statemachine::Command::AppData(data::Command::Await { app, node, waits });
            }
            Action::EndBuild { app, build, attempt } => {
                return onward_statemachine::Command::Builds(builds::Command::Finish {
                    app,
                    number: build,
                    node: self.node,
                    attempt,
                    failure: Some("it was cancelled, or another rollout took its place".to_owned()),
                });
            }
            Action::Work { .. }
            | Action::RunJob { .. }
            | Action::TakeBackup { .. }
            | Action::LoadBackup { .. }
            | Action::Drain { .. }
            | Action::Remove { .. }
            | Action::ReportData { .. } => {
                unreachable!("these do more than propose")
            }
        };
        onward_statemachine::Command::Instances(command)
    }

    /// The command that forgets all of a deleted app at once.
    fn forget(&self, app: Name) -> onward_statemachine::Command {
        let ran = self.reader.read(|view| jobs::times(view, &app)) != jobs::Times::default();
        let mut commands = vec![
            onward_statemachine::Command::Instances(Command::Forget { app: app.clone() }),
            onward_statemachine::Command::Releases(releases::Command::Forget { app: app.clone() }),
            onward_statemachine::Command::Builds(builds::Command::Forget { app: app.clone() }),
        ];
        if ran {
            let app = app.clone();
            commands.push(onward_statemachine::Command::Jobs(jobs::Command::Forget { app }));
        }
        if self.reader.read(|view| data::backups(view, &app)) != data::Backups::default() {
            let (app, command) = (app.clone(), data::BackupCommand::Forget);
            commands.push(onward_statemachine::Command::AppData(data::Command::Backups {
                app,
                command,
            }));
        }
        commands.push(onward_statemachine::Command::Apps(apps::Command::Remove {
            name: app,
        }));
        onward_statemachine::Command::Batch(commands)
    }

    /// Proposes; `None` is a refusal.
    pub(super) async fn propose(
        &self,
        command: onward_statemachine::Command,
    ) -> Result<Option<Reply>, ActError> {
        let proposal = Proposal::new(self.actor.clone(), command);
        match self.proposer.propose(proposal, PROPOSE_MS).await? {
            Outcome::Accepted { reply, .. } => Ok(Some(reply)),
            Outcome::Refused { refusal, .. } => {
                tracing::debug!(%refusal, "a report was overtaken");
                Ok(None)
            }
        }
    }

    /// Proposes, and returns why that was refused, if it was.
    pub(super) async fn refusal_of(
        &self,
        command: onward_statemachine::Command,
    ) -> Result<Option<String>, ActError> {
        let proposal = Proposal::new(self.actor.clone(), command);
        Ok(match self.proposer.propose(proposal, PROPOSE_MS).await? {
            Outcome::Accepted { .. } => None,
            Outcome::Refused { refusal, .. } => Some(refusal.to_string()),
        })
    }

    /// Does the step that a rollout is at, and reports the result.
    async fn work(&self, fence: Fence) -> Result<(), ActError> {
        let rollout = self
            .reader
            .read(|view| instances::rollout(view, &fence.app, fence.rollout));
        let Some(rollout) = rollout.filter(|row| row.step == fence.step && row.attempt == fence.attempt)
        else {
            return Ok(());
        };
        let end = match fence.step {
            Step::Fetching => self.fetch(&fence.app, &rollout).await?,
            Step::Building => self.build(&fence.app, fence.rollout, &rollout).await?,
            Step::Starting => self.start(&fence.app, &rollout).await?,
            Step::Checking => self.check(&fence.app, &rollout).await,
            Step::Switching => self.ready_to_switch(&fence.app, &rollout).await?,
            _ => StepEnd::Overtaken,
        };
        let (app, number, step) = (fence.app.clone(), fence.rollout, fence.step);
        let command = match end {
            StepEnd::Overtaken => return Ok(()),
            StepEnd::Done(progress) => {
                tracing::info!(%app, rollout = %number, %step, "step done");
                Command::Advance { fence, progress }
            }
            StepEnd::Failed(Failure { reason, permanent }) => {
                let reason = Box::pin(self.explain(&app, &rollout, reason)).await;
                tracing::warn!(%app, rollout = %number, %step, reason, permanent, "step failed");
                Command::Fail {
                    fence,
                    reason,
                    permanent,
                }
            }
        };
        let command = onward_statemachine::Command::Instances(command);
        self.propose(command).await.map(|_| ())
    }

    /// An environment with the values of the secrets that it refers to. The log first records who gets them.
    pub(crate) async fn unsealed(
        &self,
        env: &Env,
        reader: String,
    ) -> Result<BTreeMap<String, String>, Failure> {
        let passing = |reason: String| Failure {
            reason,
            permanent: false,
        };
        let names: BTreeSet<_> = env
            .values()
            .filter_map(EnvValue::secret)
            .map(str::to_owned)
            .collect();
        let values = match &self.secrets {
            _ if names.is_empty() => BTreeMap::new(),
            Some(secrets) => secrets
                .read(Vec::from_iter(names), reader)
                .await
                .map_err(passing)?,
            None => return Err(passing("this server has no keys to open secrets with".to_owned())),
        };
        let text = |value: &EnvValue| match value {
            EnvValue::Plain(text) => Ok(text.clone()),
            EnvValue::Secret(name) => {
                let text = values.get(name).cloned().and_then(Unsealed::into_text);
                text.ok_or_else(|| passing(format!("secret `{name}` is no text, as an environment takes it")))
            }
        };
        env.iter()
            .map(|(variable, value)| Ok((variable.clone(), text(value)?)))
            .collect()
    }

    /// The user that builds and apps run as.
    pub(crate) async fn user(&self) -> Result<User, Failure> {
        Ok(self.users.ready().await?)
    }

    /// Whether an instance is a worker that exited successfully. Queue workers do that to release their memory, and expect to be
    /// started again, so it is not a crash.
    fn is_finished_worker(&self, id: &InstanceId, reason: &str) -> bool {
        let instance = self
            .reader
            .read(|view| instances::instance(view, &id.app, id.release, id.ordinal));
        instance.is_some_and(|it| !it.process_name.is_web())
            && crate::logs::without_output(reason) == crate::driver::exit(0)
    }

    async fn start(&self, app: &Name, rollout: &Rollout) -> Result<StepEnd, ActError> {
        let Some((id, Instance { process_name, .. })) = self.instance_of(app, rollout) else {
            return Ok(StepEnd::Overtaken);
        };
        if let Some(reason) = self.missing_data(app) {
            return Ok(passing(reason));
        }
        let (release, program) = match self.program_of(app, id.release).await {
            Ok(found) => found,
            Err(failure) => return Ok(failure.into()),
        };
        if self.runs == DriverKind::Docker && matches!(program, Program::Tree { .. }) {
            let reason = "its node runs containers alone (`driver` in `[apps]`), and has the data of the app";
            return Ok(passing(reason.to_owned()));
        }
        if let Err(error) = self.leases.renew(self).await {
            return Ok(passing(error.to_string()));
        }
        let reader = format!("app/{}/{}/{}", id.app, id.release, id.ordinal);
        let unnamed = process_name.is_web().then_some(app);
        let (mut env, user) = match self
            .surroundings((&release.spec, &program), reader, unnamed)
            .await
        {
            Ok(found) => found,
            Err(failure) => return Ok(failure.into()),
        };
        env.insert("ONWARD_PROCESS".to_owned(), process_name.0.clone());
        let order = Order {
            id,
            program: program.of_process(release.spec.process(&process_name)),
            env,
            user,
        };
        let status = self.driver.start(order).await;
        Ok(match status {
            Ok(Status::Running(process)) => StepEnd::Done(Progress::Started { process }),
            Ok(Status::Exited { reason }) => too_early(reason),
            Ok(Status::Absent) => passing("its process did not come into being".to_owned()),
            Err(error) => passing(error.to_string()),
        })
    }

    /// Why an instance does not run, if it does not.
    pub(super) fn gone(&self, id: &InstanceId) -> Option<String> {
        match self.driver.status(id) {
            Status::Running(_) => None,
            Status::Exited { reason } => Some(reason),
            Status::Absent => Some("its node knows nothing of it any more".to_owned()),
        }
    }

    pub(super) fn release(&self, app: &Name, number: releases::Number) -> Option<Release> {
        self.reader.read(|view| releases::get(view, app, number))
    }

    /// The instance that a rollout is bringing up.
    pub(super) fn instance_of(&self, app: &Name, rollout: &Rollout) -> Option<(InstanceId, Instance)> {
        let (release, ordinal) = rollout.release.zip(rollout.instance)?;
        let instance = self
            .reader
            .read(|view| instances::instance(view, app, release, ordinal))?;
        let id = InstanceId {
            app: app.clone(),
            release,
            ordinal,
            created: instance.created,
        };
        Some((id, instance))
    }
}

/// A failure that is probably transient.
pub(super) fn passing(reason: String) -> StepEnd {
    StepEnd::Failed(Failure {
        reason,
        permanent: false,
    })
}

pub(super) fn ended(id: &InstanceId, node: NodeId, ending: Ending, reason: String) -> Command {
    Command::ReportEnded {
        app: id.app.clone(),
        release: id.release,
        ordinal: id.ordinal,
        node,
        ending,
        reason,
    }
}
