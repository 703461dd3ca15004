//! Runs the site's post-deploy hook on the leader, at least once for each finished deploy or rollback.

use crate::config::Apps;
use onward_node::Live;
use onward_node::alarms::AppAlarm;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_runner::InFlight;
use onward_runner_host::hooks::Hook;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::changes::PerApp;
use onward_statemachine::deployments::instances::{self, Kind, Rollout, RolloutNumber, Step};
use onward_statemachine::deployments::{DETECTION_FEATURE_LEVEL, addons};
use onward_statemachine::{Command, Fault, Millis, View};
use std::path::Path;
use std::time::Duration;

/// Older rollouts are skipped, so that a newly configured hook does not run for the site's history.
const AGE_MS_MAX: u64 = 15 * 60 * 1000;
/// How many of an app's latest rollouts are considered.
const RECENT: usize = 20;

pub(crate) struct PostDeploy {
    config: Live<Apps>,
    work: PerApp<Work>,
    runs: InFlight<(Name, RolloutNumber)>,
}

/// What there is to do or to show for one app.
struct Work {
    /// The oldest unreported rollout.
    due: Option<(RolloutNumber, Rollout)>,
    alarm: Option<AppAlarm>,
}

impl PostDeploy {
    pub(crate) fn new(config: Live<Apps>) -> Self {
        PostDeploy {
            config,
            work: PerApp::default(),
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
            pass.clear_alarms();
            return Ok(Next::new("not configured"));
        };
        for error in self.runs.take_errors() {
            pass.failed(error);
        }
        let now = pass.now();
        pass.read(|view| self.work.refresh(view, |app, _| find_work(view, app, now)));
        pass.set_alarms(self.work.values().values().filter_map(|work| work.alarm.clone()));
        for (app, work) in self.work.values() {
            let Some((rollout, row)) = &work.due else { continue };
            let (app, rollout) = (app.clone(), *rollout);
            let hook = hook(&config.hook(name), &app, rollout, row);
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
        Ok(Next::new(self.runs.summary()))
    }

    fn step_down(&mut self) {
        *self = PostDeploy::new(self.config.clone());
    }

    async fn woken(&mut self) {
        self.runs.finished().await;
    }
}

fn find_work(view: &dyn View, app: &Name, now: Millis) -> Result<Option<Work>, Fault> {
    if addons::served_by(view, app)?.is_some() {
        return Ok(None);
    }
    let last = instances::last_hook_run(view, app)?;
    let alarm = last.failure.as_ref().map(|reason| AppAlarm::HookFailed {
        app: app.clone(),
        rollout: last.rollout.0,
        reason: Vec::from_iter(reason.split_whitespace()).join(" "),
    });
    let is_due = |(number, row): &(RolloutNumber, Rollout)| {
        *number > last.rollout
            && !row.kind.runs_again()
            && matches!(row.step, Step::Done | Step::Failed)
            && row.trail.last().is_some_and(|end| now.since(end.at) < AGE_MS_MAX)
    };
    let due = instances::rollouts(view, app, None, RECENT)?
        .items
        .into_iter()
        .rfind(is_due);
    Ok((due.is_some() || alarm.is_some()).then_some(Work { due, alarm }))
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
