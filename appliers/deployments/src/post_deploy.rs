//! Runs the site's post-deploy hook on the leader, at least once for each finished deploy or rollback.

use crate::config::Apps;
use onward_node::Live;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_runner::InFlight;
use onward_runner_host::hooks::Hook;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::instances::{self, Kind, Rollout, RolloutNumber, Step};
use onward_statemachine::deployments::{self, DETECTION_FEATURE_LEVEL, addons};
use onward_statemachine::{Command, Fault, Millis, Revision, View};
use std::path::Path;
use std::time::Duration;

/// Older rollouts are skipped, so that a newly configured hook does not run for the site's history.
const AGE_MS_MAX: u64 = 15 * 60 * 1000;
/// How many of an app's latest rollouts are considered.
const RECENT: usize = 20;

pub(crate) struct PostDeploy {
    config: Live<Apps>,
    /// The last change to deployments that left nothing to do.
    settled: Option<Revision>,
    runs: InFlight<(Name, RolloutNumber)>,
}

#[derive(Default)]
struct Work {
    /// The oldest unreported rollout of each app.
    due: Vec<(Name, RolloutNumber, Rollout)>,
    alarms: Vec<String>,
}

impl PostDeploy {
    pub(crate) fn new(config: Live<Apps>) -> Self {
        PostDeploy {
            config,
            settled: None,
            runs: InFlight::default(),
        }
    }
}

impl Applier for PostDeploy {
    const NAME: &'static str = "post-deploy hook";
    const ACTOR: &'static str = crate::ACTOR;
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Outside;
    const INTERVAL: Duration = Duration::from_secs(1);
    const PROPOSE_DEADLINE: Duration = crate::PROPOSE_DEADLINE;

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let config = self.config.get();
        let name = config.post_deploy_hook.as_deref();
        let Some(name) = name.filter(|_| pass.status.feature_level >= DETECTION_FEATURE_LEVEL) else {
            self.step_down();
            pass.set_alarms("apps", std::iter::empty());
            return Ok(Next::new("not configured"));
        };
        for error in self.runs.take_errors() {
            pass.failed(error);
        }
        let changed = pass.read(|view| deployments::changed(view));
        if self.settled != Some(changed) {
            let now = pass.now();
            let work = pass.read(|view| find_work(view, now));
            pass.set_alarms("apps", work.alarms.into_iter());
            self.settled = work.due.is_empty().then_some(changed);
            for (app, rollout, row) in work.due {
                let hook = hook(&config.hook(name), &app, rollout, &row);
                let pass = pass.clone();
                let description = format!("running the hook for {app}");
                self.runs.start((app.clone(), rollout), description, async move {
                    let failure = hook.run().await.err();
                    pass.propose(Command::Instances(instances::Command::ReportHook {
                        app,
                        rollout,
                        failure,
                    }))
                    .await?;
                    Ok(())
                });
            }
        }
        Ok(Next::new(self.runs.summary()))
    }

    fn step_down(&mut self) {
        *self = PostDeploy::new(self.config.clone());
    }

    async fn woken(&mut self) {
        self.runs.finished().await;
    }
}

fn find_work(view: &dyn View, now: Millis) -> Result<Work, Fault> {
    let mut work = Work::default();
    for (app, _) in apps::list(view, None, usize::MAX)?.items {
        if addons::served_by(view, &app)?.is_some() {
            continue;
        }
        let last = instances::last_hook_run(view, &app)?;
        if let Some(reason) = &last.failure {
            let reason = reason.split_whitespace().collect::<Vec<_>>().join(" ");
            work.alarms.push(format!(
                "the post-deploy hook failed for rollout {} of app `{app}`: {reason}",
                last.rollout
            ));
        }
        let is_due = |(number, row): &(RolloutNumber, Rollout)| {
            *number > last.rollout
                && !row.kind.runs_again()
                && matches!(row.step, Step::Done | Step::Failed)
                && row.trail.last().is_some_and(|end| now.since(end.at) < AGE_MS_MAX)
        };
        let recent = instances::rollouts(view, &app, None, RECENT)?.items;
        if let Some((number, row)) = recent.into_iter().rfind(is_due) {
            work.due.push((app, number, row));
        }
    }
    Ok(work)
}

fn hook(program: &Path, app: &Name, number: RolloutNumber, row: &Rollout) -> Hook {
    Hook::new(program)
        .env("ONWARD_APP", &app.0)
        .env("ONWARD_ROLLOUT", number.to_string())
        .env("ONWARD_ACTOR", row.requested_by.to_string())
        .env(
            "ONWARD_KIND",
            if row.kind == Kind::Rollback {
                "rollback"
            } else {
                "deploy"
            },
        )
        .env(
            "ONWARD_RESULT",
            if row.step == Step::Done {
                "succeeded"
            } else {
                "failed"
            },
        )
        .env(
            "ONWARD_COMMIT",
            row.commit.as_ref().map_or("", apps::SourceId::as_str),
        )
        .env(
            "ONWARD_RELEASE",
            row.release.map(|release| release.to_string()).unwrap_or_default(),
        )
}
