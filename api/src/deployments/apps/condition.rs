//! The condition of apps, for operators: metrics in `/metrics`, and alarms of the cluster.

use onward_node::alarms::AppAlarm;
use onward_node::{Metric, Reading};
use onward_statemachine::deployments::apps::{BrokenRule, Name, Spec};
use onward_statemachine::deployments::instances::{Condition, Trouble};
use onward_statemachine::wording::reword_reason;

/// Three series for each app that should run and was deployed.
pub(crate) fn metrics(conditions: &[(&Name, &Condition)]) -> Vec<Metric> {
    let serving = conditions.iter().map(|(app, condition)| {
        Metric::new(
            "onward_app_serving",
            "1 if the app has a serving replica or is scaled to zero, otherwise 0. Reported for deployed apps that should be \
             running.",
            Reading::Gauge(u64::from(condition.serves)),
        )
        .labelled("app", app)
    });
    let failures = conditions.iter().map(|(app, condition)| {
        Metric::new(
            "onward_app_failures_total",
            "Crashes and failed rollout steps since the app was created.",
            Reading::Counter(condition.failures),
        )
        .labelled("app", app)
    });
    let replicas = conditions.iter().map(|(app, condition)| {
        Metric::new(
            "onward_app_replicas",
            "Serving replicas of the app, of all processes.",
            Reading::Gauge(condition.replicas as u64),
        )
        .labelled("app", app)
    });
    serving.chain(failures).chain(replicas).collect()
}

pub(crate) fn alarm(app: &Name, condition: &Condition) -> Option<AppAlarm> {
    let (app, can_roll_back) = (app.clone(), condition.has_earlier_release);
    Some(match condition.trouble.clone()? {
        Trouble::Down { crashes } => AppAlarm::Down {
            app,
            crashes,
            can_roll_back,
        },
        Trouble::Crashing { crashes } => AppAlarm::Crashing {
            app,
            crashes,
            can_roll_back,
        },
        Trouble::Incomplete { process } => AppAlarm::Incomplete {
            app,
            process: process.0,
            can_roll_back,
        },
        Trouble::Unwell { reason } => AppAlarm::Unwell {
            app,
            reason: reword_reason(&reason),
            can_roll_back,
        },
        Trouble::NodeLost { node } => AppAlarm::NodeLost {
            app,
            node,
            serves: condition.serves,
        },
        Trouble::Pending { reason } => AppAlarm::Pending { app, reason },
        Trouble::DeployFailed { rollout } => AppAlarm::DeployFailed {
            app,
            rollout: rollout.0,
        },
        Trouble::NeverServed { rollout } => AppAlarm::NeverServed {
            app,
            rollout: rollout.0,
        },
    })
}

pub(crate) fn alarm_of_rule(app: &Name, spec: &Spec, rule: BrokenRule) -> AppAlarm {
    let declared_by = spec
        .delivery
        .parent
        .as_ref()
        .map_or(app, |parent| &parent.app)
        .clone();
    let app = app.clone();
    match rule {
        BrokenRule::AddressOverridden { route, owner } => AppAlarm::AddressOverridden {
            app,
            declared_by,
            route,
            owner,
        },
        BrokenRule::HostNotApproved {
            route,
            owner,
            reason,
            permission,
        } => AppAlarm::HostNotApproved {
            app,
            declared_by,
            route,
            owner,
            reason,
            permission,
        },
        BrokenRule::NotIsolated => AppAlarm::PreviewNotIsolated {
            app,
            parent: declared_by,
        },
        BrokenRule::InheritsBuildSecrets => AppAlarm::BuildSecretsInherited {
            app,
            parent: declared_by,
        },
        BrokenRule::NoSignIn => AppAlarm::NoSignIn { app },
        BrokenRule::PrivatePort { port, owner } => AppAlarm::PortReserved { app, port, owner },
        BrokenRule::ReservedBuildVariable(name) => AppAlarm::BuildVariableReserved { app, name },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_node::alarms::Description;
    use onward_statemachine::NodeId;
    use onward_statemachine::alarms::Severity;

    fn described(trouble: Trouble, serves: bool) -> Description {
        let condition = Condition {
            serves,
            replicas: 1,
            failures: 3,
            trouble: Some(trouble),
            has_earlier_release: false,
            expires: None,
        };
        alarm(&Name("shop".to_owned()), &condition)
            .expect("an alarm")
            .describe()
    }

    #[test]
    fn a_stored_reason_is_shown_in_its_display_wording() {
        let reason = "a copy is replaced: timeout".to_owned();
        assert_eq!(
            described(Trouble::Unwell { reason }, true).text,
            "app `shop`: replacing an unhealthy replica: timeout; see `onward app failures shop`"
        );
    }

    #[test]
    fn a_lost_agent_is_critical_only_if_no_other_replica_serves() {
        let severity = |serves| described(Trouble::NodeLost { node: NodeId(7) }, serves).severity;
        assert_eq!(
            [true, false].map(severity),
            [Severity::Warning, Severity::Critical]
        );
    }

    #[test]
    fn a_crash_loop_is_one_alarm() {
        let down = described(Trouble::Down { crashes: 1 }, false);
        assert_eq!(
            down.text,
            "app `shop` is down after a crash: see `onward app failures shop`"
        );
        assert_eq!(down.id(), described(Trouble::Crashing { crashes: 3 }, true).id());
    }
}
