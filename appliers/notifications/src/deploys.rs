//! Finds the failed deploys that the channels have not been told about.

use onward_formats::reason::without_output;
use onward_statemachine::alarms::{self, Alarm, Severity};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::builds;
use onward_statemachine::deployments::changes::PerApp;
use onward_statemachine::deployments::instances::{self, Kind, Rollout, RolloutNumber, Step};
use onward_statemachine::wording::reword_reason;
use onward_statemachine::{Fault, Revision, View, every, teams};

/// Most apps have no new rollout, so a short first page is enough.
const PAGE_ROLLOUTS: usize = 3;

/// The failed deploys of each app that had not been reported when the app last changed.
#[derive(Default)]
pub(crate) struct Failures(PerApp<Vec<(Revision, Alarm)>>);

impl Failures {
    /// The failures since the last report, in order. Those from before the oldest channel interest nobody.
    pub(crate) fn unreported(&mut self, view: &dyn View) -> Result<Vec<(Revision, Alarm)>, Fault> {
        let channels = alarms::channels(view)?;
        let Some(oldest) = channels.iter().map(|channel| channel.created).min() else {
            return Ok(Vec::new());
        };
        let after = alarms::deploys_reported(view)?.max(oldest);
        self.0.refresh(view, |app, _| {
            Ok(Some(of_app(view, app, after)?).filter(|found| !found.is_empty()))
        })?;
        let all = self.0.values().values().flatten();
        let mut failures = Vec::from_iter(all.filter(|(revision, _)| *revision > after).cloned());
        failures.sort_by_key(|(revision, _)| *revision);
        Ok(failures)
    }
}

fn of_app(view: &dyn View, app: &Name, after: Revision) -> Result<Vec<(Revision, Alarm)>, Fault> {
    let mut failures = Vec::new();
    for row in
        every(|before: Option<&RolloutNumber>| instances::rollouts(view, app, before.copied(), PAGE_ROLLOUTS))
    {
        let (number, rollout) = row?;
        // The rollouts of an app end in order.
        if rollout.modified <= after {
            break;
        }
        if rollout.step == Step::Failed && !rollout.kind.runs_again() {
            failures.push((rollout.modified, describe(view, app, number, &rollout)?));
        }
    }
    Ok(failures)
}

fn describe(view: &dyn View, app: &Name, number: RolloutNumber, rollout: &Rollout) -> Result<Alarm, Fault> {
    let what = if rollout.kind == Kind::Rollback {
        "rollback"
    } else {
        "deploy"
    };
    let mut details = format!("rollout {number}");
    if let Some(id) = &rollout.commit
        && let Some(commit) = builds::commit(view, app, id)?
    {
        details += &format!(", \"{}\" by {}", commit.subject, commit.author);
    }
    // The app's output may contain secrets, and notifications leave the site.
    let reason = reword_reason(rollout.reason.as_deref().unwrap_or_default());
    let reason = without_output(&reason).lines().next();
    Ok(Alarm {
        id: format!("app/{app}:{}", alarms::DEPLOY_PROBLEM),
        topic: "apps".to_owned(),
        severity: Severity::Warning,
        object: Some(format!("app/{app}")),
        team: Some(teams::team_of(view, app)?),
        text: format!(
            "the {what} of app `{app}` failed ({details}): {}",
            reason.unwrap_or_default()
        ),
        node: None,
        since: rollout
            .trail
            .last()
            .map_or(rollout.requested_at, |passage| passage.at),
    })
}
