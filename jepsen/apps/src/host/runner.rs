//! A runner: the real plan, data and backup code, with models of the builds, replicas and jobs that they ask for.

use super::copier::SimulatedCopier;
use super::link::Connection;
use super::processes::{Process, stored};
use super::{Daemon, Trouble};
use crate::site::{LOST_AFTER, TICK};
use crate::workloads;
use crate::writes::Writes;
use onward_node::{CallError, Tasks};
use onward_runner::decisions::{self, Action, AppData, Backups, Claim, Failure, JobData, Observed};
use onward_runner::{
    AssignedApp, AssignedStep, Assignment, DataLocation, InFlight, InstanceReport, Link, Receipt, Report,
    StepId,
};
use onward_runner_drivers::{InstanceId, Status};
use onward_statemachine::NodeId;
use onward_statemachine::deployments::apps::{Findings, Name, SourceId};
use onward_statemachine::deployments::instances::{Kind, LaunchResult, Progress, State, Step};
use onward_statemachine::deployments::nodes::{Capacity, Offer};
use onward_statemachine::deployments::{builds, jobs};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const INTERVAL: Duration = Duration::from_millis(500);
/// How often a node looks for stray instances and for the directories of previews.
const CLEANUP_INTERVAL: Duration = Duration::from_secs(5);
const OFFER: Offer = Offer {
    containers: true,
    processes: true,
    memory_mib: 4096,
};
const COMPLETED: &str = "it exited with status 0";
/// How many records a job writes.
const JOB_WRITES: usize = 6;

struct Runner {
    daemon: Daemon,
    link: Arc<Connection>,
    data: Arc<AppData>,
    backups: Backups,
}

/// Why a step has no result.
enum Stop {
    Failed(Failure),
    /// Nothing is reported, and the step runs again if it is still assigned.
    Retry(CallError),
}

impl From<CallError> for Stop {
    fn from(error: CallError) -> Self {
        Stop::Retry(error)
    }
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        Stop::Failed(failure)
    }
}

fn overtaken() -> Stop {
    Stop::Retry(CallError::transient("the rollout has moved on"))
}

pub(super) async fn run(daemon: Daemon, node: NodeId, tasks: &Tasks) {
    let link = Connection::open(daemon.clone(), node).await;
    let data = Arc::new(AppData::new(link.clone(), node, Arc::new(daemon.clone())));
    let copier = Arc::new(SimulatedCopier {
        daemon: daemon.clone(),
        link: link.clone(),
    });
    let runner = Arc::new(Runner {
        backups: Backups::new(Arc::clone(&data), copier),
        daemon,
        link,
        data,
    });
    tokio::join!(
        runner.link.follow(),
        runner.reconcile(),
        runner.data.run(tasks),
        runner.backups.run_archiver(tasks),
        runner.keep_leases(),
    );
}

impl Runner {
    async fn reconcile(self: &Arc<Self>) {
        let mut actions = InFlight::default();
        let mut cleanup_at = Instant::now();
        loop {
            while self.daemon.is_paused() {
                sleep(TICK).await;
            }
            let mut observed = Observed {
                offer: Some(OFFER),
                capacity: Some(Capacity::default()),
                ..Observed::default()
            };
            if Instant::now() >= cleanup_at {
                cleanup_at = Instant::now() + CLEANUP_INTERVAL;
                // Both are tried again.
                let _ = self.data.remove_previews().await;
                let _ = self.search(&mut observed).await;
            }
            let assignment = self.link.assignment();
            observed.now = self.link.now();
            observed.data_changes = self.data.changes(&assignment);
            let instances = assignment.apps.values().flat_map(|app| app.instances.keys());
            observed.statuses = instances.map(|id| (id.clone(), self.status(id))).collect();
            let planned = decisions::plan(&assignment, &observed).actions;
            actions.retain(|it| matches!(it, Action::Remove { .. }) || planned.contains(it));
            for action in planned {
                actions.start(action.clone(), "", Arc::clone(self).act(action));
            }
            tokio::select! {
                biased;
                () = actions.finished() => drop(actions.take_errors()),
                () = self.link.changed(assignment.revision) => {}
                () = sleep(INTERVAL) => {}
            }
        }
    }

    async fn search(&self, observed: &mut Observed) -> Result<(), CallError> {
        let ids = Vec::from_iter(
            self.daemon.site.lock().hosts[self.daemon.host]
                .processes
                .keys()
                .cloned(),
        );
        if !ids.is_empty() {
            let records = self.link.instance_records(ids.clone()).await?;
            let found = ids.into_iter().zip(records);
            observed.found = found
                .map(|(id, record)| (id.clone(), record, self.status(&id)))
                .collect();
        }
        Ok(())
    }

    fn status(&self, id: &InstanceId) -> Status {
        self.daemon.site.lock().status_of(self.daemon.host, id)
    }

    async fn work(&self, milliseconds: std::ops::RangeInclusive<u64>) -> Result<(), CallError> {
        self.daemon.work(milliseconds).await.map_err(CallError::Transient)
    }

    async fn report(&self, report: Report) -> Result<(), CallError> {
        self.link.report(report).await.map(drop)
    }

    async fn act(self: Arc<Self>, action: Action) -> Result<(), CallError> {
        match action {
            Action::RunStep(id) => Box::pin(self.run_step(id)).await,
            Action::Launch { id } => Box::pin(self.launch(id)).await,
            Action::RunJob { app, run } => Box::pin(self.run_job(app, run)).await,
            Action::TakeBackup { app, requested } => Box::pin(self.backups.take(&app, requested)).await,
            Action::RestoreBackup { app, requested } => Box::pin(self.backups.restore(&app, requested)).await,
            Action::Drain { id } => self.end(id, false, "it was stopped".to_owned()).await,
            Action::Reap { id, reason } if reason == COMPLETED => {
                self.stop(&id).await?;
                self.report(Report::Instances(vec![InstanceReport::Completed { id }]))
                    .await
            }
            Action::Reap { id, reason } => self.end(id, true, reason).await,
            Action::Remove { id, forget } => {
                self.stop(&id).await?;
                if forget {
                    self.daemon.site.lock().hosts[self.daemon.host]
                        .processes
                        .remove(&id);
                }
                Ok(())
            }
            Action::EndBuild { app, build, attempt } => {
                self.report(Report::BuildFinished {
                    app,
                    build,
                    attempt,
                    failure: Some("canceled".to_owned()),
                })
                .await
            }
            Action::ReportOffer { offer, capacity } => self.report(Report::Offer(offer, capacity)).await,
            Action::ReportData { app, change } => self.data.report(&app, change).await,
            Action::PrepareRestart { .. } | Action::Restart { .. } | Action::ReportRestart { .. } => {
                unreachable!("simulated agents restart nothing without a server")
            }
        }
    }

    async fn run_step(&self, id: StepId) -> Result<(), CallError> {
        let assignment = self.link.assignment();
        let Some(app) = assignment.apps.get(&id.app) else {
            return Ok(());
        };
        let Some(step) = app.step.as_ref().filter(|it| it.id(&id.app) == id) else {
            return Ok(());
        };
        let replica = step.rollout.instance.and_then(|ordinal| app.instance(ordinal));
        let result = match (id.step, replica, step.rollout.release) {
            (Step::Fetching | Step::Building, _, Some(release)) => Ok(Progress::Built { release }),
            (Step::Fetching, ..) => self.fetch(&id, step).await,
            (Step::Building, ..) => self.build(&id, step).await,
            (Step::Starting, Some((replica, _)), _) => self
                .start(replica, app)
                .await
                .map(|()| Progress::Started { process: stored() }),
            (Step::Checking, Some((replica, _)), _) => self.check(replica).await.map(|()| Progress::Checked),
            (Step::Switching, Some((replica, _)), _) => {
                self.switch(replica, app).await.map(|()| Progress::Switched)
            }
            _ => Err(overtaken()),
        };
        self.report(match result {
            Ok(progress) => Report::StepDone { step: id, progress },
            Err(Stop::Failed(Failure { reason, permanent })) => Report::StepFailed {
                step: id,
                reason,
                permanent,
            },
            Err(Stop::Retry(error)) => return Err(error),
        })
        .await
    }

    async fn fetch(&self, id: &StepId, step: &AssignedStep) -> Result<Progress, Stop> {
        let Kind::Deploy { spec: Some(spec), .. } = &step.rollout.kind else {
            return Err(overtaken());
        };
        let newest = SourceId::parse(&format!("{:064x}", step.number.0)).expect("a digest");
        let commit = step.rollout.commit.clone().unwrap_or(newest);
        let report = Report::SourceFetched {
            app: id.app.clone(),
            inputs: spec.inputs(commit.clone()),
        };
        match self.link.report(report).await? {
            Receipt::Build(build) => Ok(Progress::Fetched { commit, build }),
            _ => Err(overtaken()),
        }
    }

    async fn build(&self, id: &StepId, step: &AssignedStep) -> Result<Progress, Stop> {
        let (Kind::Deploy { spec: Some(spec), .. }, Some(build), Some(row)) =
            (&step.rollout.kind, step.rollout.build, &step.build)
        else {
            return Err(overtaken());
        };
        let app = || id.app.clone();
        if !matches!(row.state, builds::State::Succeeded { .. }) {
            let Receipt::BuildAttempt(attempt) = self
                .link
                .report(Report::BuildStarted { app: app(), build })
                .await?
            else {
                return Err(overtaken());
            };
            self.work(10..=300).await?;
            let finished = Report::BuildFinished {
                app: app(),
                build,
                attempt,
                failure: None,
            };
            if let Receipt::Refused(_) = self.link.report(finished).await? {
                return Err(overtaken());
            }
        }
        if spec.is_group() {
            self.data
                .claim_for_group(&id.app)
                .await
                .map_err(Failure::transient)?;
        }
        decisions::wait_for_addons(&*self.link, id).await?;
        match self
            .link
            .report(Report::ReleasePrepared {
                app: app(),
                rollout: id.rollout,
                findings: Findings::default(),
            })
            .await?
        {
            Receipt::Release(release) => Ok(Progress::Built { release }),
            _ => Err(overtaken()),
        }
    }

    async fn launch(&self, id: InstanceId) -> Result<(), CallError> {
        let assignment = self.link.assignment();
        let Some((app, _)) = assignment.instance(&id) else {
            return Ok(());
        };
        let launched = async {
            self.start(&id, app).await?;
            self.check(&id).await?;
            self.switch(&id, app).await
        };
        let result = match launched.await {
            Ok(()) => LaunchResult::Ready(stored()),
            Err(Stop::Failed(Failure { reason, permanent })) => LaunchResult::Failed { reason, permanent },
            Err(Stop::Retry(error)) => return Err(error),
        };
        self.report(Report::Instances(vec![InstanceReport::Launched { id, result }]))
            .await
    }

    async fn start(&self, id: &InstanceId, app: &AssignedApp) -> Result<(), Stop> {
        let spec = &app.release(id.release).ok_or_else(overtaken)?.spec;
        let directory = spec.data_owner(&id.app);
        let damages = self.daemon.site.lock().hosts[self.daemon.host].damages;
        self.data.verify(directory).await.map_err(Failure::transient)?;
        self.data.note_release(&id.app, spec);
        self.renew_leases().await.map_err(Failure::transient)?;
        let assignment = self.link.assignment();
        if assignment
            .instance(id)
            .is_none_or(|(_, row)| row.state != State::Starting)
        {
            return Err(overtaken());
        }
        if spec.service.is_some() && !matches!(assignment.data(directory), DataLocation::Here(_)) {
            return Err(Failure::transient("the data of the group is not on this node").into());
        }
        self.backups
            .check_is_not_behind(&id.app)
            .await
            .map_err(Failure::transient)?;
        let mut variables = None;
        if assignment
            .catalog
            .get(&id.app)
            .is_some_and(|entry| entry.serves_addon)
        {
            let requested = self.link.addon_variables(id.app.clone(), None, String::new());
            variables = Some(requested.await.map_err(Failure::transient)?);
        }
        self.work(5..=200).await?;
        if self.status(id) != Status::Absent {
            return Ok(());
        }
        let (host, mut state) = (self.daemon.host, self.daemon.site.lock());
        // Nothing can notice a loss between the check and the start, so it counts as one just after the start.
        if state.hosts[host].damages != damages {
            return Err(Failure::transient("its files are gone").into());
        }
        let inode = state.make_directory(host, &directory.0).inode;
        let mut process = Process {
            data: None,
            postgres: None,
            has_served: false,
            is_paused: false,
            exit_reason: None,
        };
        let has_files = state.hosts[host]
            .volume
            .opened(inode)
            .is_some_and(|it| it.is_initialized);
        let troubled = &state.hosts[host];
        if workloads::is_broken(spec)
            || troubled.has(Trouble::CrashLoop)
            || (troubled.has(Trouble::DiskFull) && !has_files)
        {
            process.exit("it exited with status 1");
        } else if spec.may_complete() {
            process.exit(COMPLETED);
        } else if let Some(variables) = variables {
            state.start_database(&self.daemon, (id, spec), &variables, &mut process);
        } else if workloads::is_stateful(directory) {
            state.make_directory(host, &directory.0).files.is_initialized = true;
            process.data = Some((directory.clone(), inode));
        }
        state.note(|| {
            format!(
                "host-{host} starts {id}: {}",
                process.exit_reason.as_deref().unwrap_or("it runs")
            )
        });
        state.hosts[host].processes.insert(id.clone(), process);
        Ok(())
    }

    fn check_runs(&self, id: &InstanceId) -> Result<(), Stop> {
        match self.status(id) {
            Status::Running(_) => Ok(()),
            Status::Exited { reason } if reason == COMPLETED => Ok(()),
            Status::Exited { reason } => Err(Failure::transient(reason).into()),
            Status::Absent => Err(Failure::transient("the instance no longer exists").into()),
        }
    }

    async fn check(&self, id: &InstanceId) -> Result<(), Stop> {
        loop {
            self.work(20..=600).await?;
            self.check_runs(id)?;
            let mut state = self.daemon.site.lock();
            if state
                .process(self.daemon.host, id)
                .postgres
                .as_ref()
                .is_none_or(|it| it.is_listening())
            {
                return Ok(());
            }
        }
    }

    async fn switch(&self, id: &InstanceId, app: &AssignedApp) -> Result<(), Stop> {
        self.check_runs(id)?;
        self.backups.restore_dump(id, &app.declared).await?;
        self.data.report_first(&id.app).await?;
        Ok(self.data.check_may_serve(&id.app)?)
    }

    async fn stop(&self, id: &InstanceId) -> Result<(), CallError> {
        self.work(5..=700).await?;
        crate::postgres::patroni::shut_down(&self.daemon, id).await;
        Ok(())
    }

    async fn end(&self, id: InstanceId, crashed: bool, reason: String) -> Result<(), CallError> {
        self.stop(&id).await?;
        self.report(Report::Instances(vec![InstanceReport::Ended {
            id,
            crashed,
            reason,
        }]))
        .await
    }

    async fn keep_leases(&self) {
        loop {
            // The guard ends the instances if this keeps failing.
            let _ = self.renew_leases().await;
            sleep(LOST_AFTER / 8).await;
        }
    }

    async fn renew_leases(&self) -> Result<(), CallError> {
        let before = self.daemon.site.lock().hosts[self.daemon.host].leases.clone();
        let leased = Vec::from_iter(before.keys().cloned());
        if decisions::claims(&self.link.assignment(), &leased).is_empty() {
            return Ok(());
        }
        let end = Instant::now() + LOST_AFTER / 2;
        let mut leases = BTreeMap::new();
        for (id, claim) in decisions::claims(&*self.link.confirmed_assignment().await?, &leased) {
            let end = match claim {
                Claim::Runs => Some(end),
                Claim::Ends if matches!(self.status(&id), Status::Running(_)) => before.get(&id).copied(),
                Claim::Ends | Claim::Free => None,
            };
            leases.extend(end.map(|end| (id, end)));
        }
        self.daemon.site.lock().hosts[self.daemon.host].leases = leases;
        Ok(())
    }

    /// A job's writes are acknowledged when the log records its success.
    async fn run_job(&self, app: Name, run: jobs::Number) -> Result<(), CallError> {
        let assignment = self.link.assignment();
        let Some(created) = assignment
            .apps
            .get(&app)
            .and_then(|it| Some(it.jobs.get(&run)?.created))
        else {
            return Ok(());
        };
        let is_first = self.daemon.site.lock().hosts[self.daemon.host]
            .volume
            .runs
            .insert(created);
        let result = if is_first {
            self.job(&assignment, &app, run).await
        } else {
            Err("the node restarted".to_owned())
        };
        let report = Report::JobFinished {
            app: app.clone(),
            run,
            failure: result.as_ref().err().cloned(),
        };
        if let Ok(result) = result {
            self.daemon
                .site
                .lock()
                .expect_job(&app, run, self.daemon.host, result);
        }
        self.report(report).await
    }

    /// Returns the job's writes, and the content of its directory.
    async fn job(
        &self,
        assignment: &Assignment,
        app: &Name,
        run: jobs::Number,
    ) -> Result<(BTreeSet<u32>, Writes), String> {
        let assigned = &assignment.apps[app];
        let run = &assigned.jobs[&run];
        let spec = &assigned.release(run.release).ok_or("the release is gone")?.spec;
        self.data.verify(spec.data_owner(app)).await?;
        let (host, site) = (self.daemon.host, &self.daemon.site);
        let inode = match JobData::of(assignment, app, &spec.jobs[&run.job]) {
            JobData::Shared => Some(site.lock().make_directory(host, &app.0).inode),
            JobData::Temporary => None,
            JobData::Unavailable => return Err("the data directory does not exist".to_owned()),
        };
        let (mut written, mut content) = (BTreeSet::new(), Writes::default());
        for _ in 0..JOB_WRITES {
            self.daemon.work(50..=700).await?;
            while site.lock().hosts[host].paused_commands.contains(app) {
                self.daemon.work(50..=50).await?;
            }
            let mut state = self.daemon.change(true).map_err(|error| error.to_string())?;
            let write = state.new_write();
            written.insert(write);
            content.insert(write);
            if let Some(inode) = inode {
                let files = state.hosts[host]
                    .volume
                    .opened(inode)
                    .filter(|it| it.is_initialized);
                let records = &mut files.ok_or("the app's files are missing")?.records;
                records.insert(write);
                content = records.clone();
            }
        }
        Ok((written, content))
    }
}
