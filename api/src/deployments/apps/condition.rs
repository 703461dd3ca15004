//! The condition of apps, for operators: metrics in `/metrics`, and alarms of the cluster.

use crate::alarms::finding::Finding;
use crate::alarms::fixes::Action;
use crate::server::app::App;
use onward_node::{Metric, Reading};
use onward_statemachine::alarms::{DEPLOY_PROBLEM, Severity};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data;
use onward_statemachine::deployments::instances::{self, Condition, Trouble};
use onward_statemachine::wording::reword_reason;
use onward_statemachine::{Fault, View};

/// The most apps that have an alarm each; the others share one.
const ALARMS_MAX: usize = 5;

/// Three series for each app that should run and was deployed.
pub(crate) fn metrics(app: &App) -> Vec<Metric> {
    let conditions = app.dependencies.reader.read(instances::conditions);
    let serving = conditions.iter().map(|condition| {
        Metric::new(
            "onward_app_serving",
            "1 if the app has a serving replica or is scaled to zero, otherwise 0. Reported for deployed apps that should be \
             running.",
            Reading::Gauge(u64::from(condition.serves)),
        )
        .labelled("app", &condition.app)
    });
    let failures = conditions.iter().map(|condition| {
        Metric::new(
            "onward_app_failures_total",
            "Crashes and failed rollout steps since the app was created.",
            Reading::Counter(condition.failures),
        )
        .labelled("app", &condition.app)
    });
    let replicas = conditions.iter().map(|condition| {
        Metric::new(
            "onward_app_replicas",
            "Serving replicas of the app, of all processes.",
            Reading::Gauge(condition.replicas as u64),
        )
        .labelled("app", &condition.app)
    });
    serving.chain(failures).chain(replicas).collect()
}

/// The alarms for apps, each with the command that shows the cause. An app that waits for its data has a separate
/// alarm.
pub(crate) fn findings(view: &dyn View, conditions: Vec<Condition>) -> Result<Vec<Finding>, Fault> {
    let waiting = data::list(view)?;
    let mut findings = Vec::new();
    for Condition {
        app, trouble, serves, ..
    } in conditions
    {
        let is_waiting = waiting
            .iter()
            .any(|(name, data)| *name == app && data.waiting_since.is_some());
        if let Some(trouble) = trouble.filter(|_| !is_waiting) {
            let serving = instances::serving(view, &app)?.unwrap_or_default();
            let has_earlier_release = serving.good.iter().any(|good| Some(*good) < serving.release);
            findings.push(finding(&app, trouble, serves, has_earlier_release));
        }
    }
    Ok(findings)
}

fn finding(app: &Name, trouble: Trouble, serves: bool, has_earlier_release: bool) -> Finding {
    let is_failed_deploy = matches!(
        trouble,
        Trouble::DeployFailed { .. } | Trouble::NeverServed { .. }
    );
    let severity = match trouble {
        Trouble::Down { .. } | Trouble::Incomplete { .. } => Severity::Critical,
        Trouble::NodeLost { .. } if !serves => Severity::Critical,
        _ => Severity::Warning,
    };
    let action = match trouble {
        Trouble::Pending { .. } | Trouble::NodeLost { .. } => None,
        Trouble::NeverServed { .. } => Some(Action::DEPLOY),
        Trouble::DeployFailed { .. } => Some(Action::ROLL_BACK),
        _ if has_earlier_release => Some(Action::ROLL_BACK),
        _ => Some(Action::VIEW_LOGS),
    };
    Finding {
        // A crash loop alternates between several troubles.
        problem: Some(
            if is_failed_deploy {
                DEPLOY_PROBLEM
            } else {
                "health"
            }
            .to_owned(),
        ),
        action,
        ..Finding::new("apps", severity, text(app, trouble, serves))
    }
}

fn text(app: &Name, trouble: Trouble, serves: bool) -> String {
    match trouble {
        Trouble::Down { crashes: 0 } => {
            format!("app `{app}` has no serving replicas: see `onward app failures {app}`")
        }
        Trouble::Down { crashes } => {
            format!(
                "app `{app}` is down after {}: see `onward app failures {app}`",
                crashed(crashes)
            )
        }
        Trouble::Crashing { crashes } => {
            format!(
                "app `{app}` is serving again after {}: see `onward app failures {app}`",
                crashed(crashes)
            )
        }
        Trouble::Incomplete { process } => {
            format!("app `{app}` has no running replicas of `{process}`: see `onward app failures {app}`")
        }
        Trouble::Unwell { reason } => {
            let reason = reword_reason(&reason);
            format!("app `{app}`: {reason}; see `onward app failures {app}`")
        }
        Trouble::NodeLost { node } if !serves => format!(
            "app `{app}` is down: it ran on agent {node}, which is lost or removed; see `onward rollout list {app}`"
        ),
        Trouble::NodeLost { node } => format!(
            "app `{app}` has a replica on agent {node}, which is lost or removed: see `onward rollout list {app}`"
        ),
        Trouble::Pending { reason } => format!("app `{app}`: {reason}; see `onward node list`"),
        Trouble::DeployFailed { rollout } => format!(
            "the last deploy of app `{app}` failed, and the previous release is still serving: see \
                 `onward rollout get {app} {rollout}`"
        ),
        Trouble::NeverServed { rollout } => format!(
            "app `{app}` has never been deployed successfully, and rollout {rollout} failed: see \
                 `onward rollout get {app} {rollout}`"
        ),
    }
}

/// The texts of the first few alarms, and one for the rest.
pub(crate) fn abridged(findings: &[Finding]) -> Vec<String> {
    let mut alarms = Vec::from_iter(findings.iter().map(|found| found.text.clone()));
    let more = alarms.len().saturating_sub(ALARMS_MAX);
    // A single alarm that is left over is shown instead of a count.
    if more > 1 {
        alarms.truncate(ALARMS_MAX);
        alarms.push(format!("{more} more apps have problems: see `onward app list`"));
    }
    alarms
}

fn crashed(crashes: u32) -> String {
    match crashes {
        1 => "a crash".to_owned(),
        _ => format!("{crashes} consecutive crashes"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_statemachine::deployments::apps::Name;

    fn conditions(count: usize) -> Vec<Condition> {
        let condition = |number| Condition {
            app: Name(format!("app-{number}")),
            serves: number % 2 == 0,
            failures: 3,
            replicas: 1,
            trouble: Some(match number % 2 {
                0 => Trouble::Crashing { crashes: 3 },
                _ => Trouble::Down { crashes: 1 },
            }),
        };
        (0..count).map(condition).collect()
    }

    #[test]
    fn a_stored_reason_is_shown_in_its_display_wording() {
        let mut conditions = conditions(1);
        let reason = "a copy is replaced: timeout".to_owned();
        conditions[0].trouble = Some(Trouble::Unwell { reason });
        assert_eq!(
            alarms_of(&conditions),
            ["app `app-0`: replacing an unhealthy replica: timeout; see `onward app failures app-0`"]
        );
    }

    #[test]
    fn a_lost_agent_is_critical_only_if_no_other_replica_serves() {
        let lost = || Trouble::NodeLost {
            node: onward_statemachine::NodeId(7),
        };
        let severity = |serves| finding(&Name("a".to_owned()), lost(), serves, false).severity;
        assert_eq!(
            [true, false].map(severity),
            [Severity::Warning, Severity::Critical]
        );
    }

    fn alarms_of(conditions: &[Condition]) -> Vec<String> {
        let alarm = |it: &Condition| Some(finding(&it.app, it.trouble.clone()?, it.serves, false));
        abridged(&Vec::from_iter(conditions.iter().filter_map(alarm)))
    }

    #[test]
    fn alarms_name_the_app_and_the_next_command() {
        assert_eq!(
            alarms_of(&conditions(2)),
            [
                "app `app-0` is serving again after 3 consecutive crashes: see `onward app failures app-0`",
                "app `app-1` is down after a crash: see `onward app failures app-1`",
            ]
        );
        assert_eq!(alarms_of(&conditions(6)).len(), 6);
        let many = alarms_of(&conditions(500));
        assert_eq!(many.len(), 6);
        assert_eq!(many[5], "495 more apps have problems: see `onward app list`");
    }
}
