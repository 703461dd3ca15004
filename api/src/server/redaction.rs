//! Hides the apps of other teams in alarms and metrics, which describe the whole site.

use crate::server::app::App;
use crate::server::problem::Problem;
use onward_node::Metric;
use onward_statemachine::access::Kind;
use onward_statemachine::teams::{DEFAULT, Owned, Owners};
use std::collections::BTreeSet;

/// Whether an alarm mentions an app or a team. Alarms quote names with backticks.
pub(crate) fn mentions(alarm: &str, is_app: impl Fn(&str) -> bool, is_team: impl Fn(&str) -> bool) -> bool {
    let parts = Vec::from_iter(alarm.split('`'));
    parts
        .windows(2)
        .step_by(2)
        .any(|pair| match pair[0].trim_end().rsplit(' ').next() {
            Some("app" | "preview" | "environment") => is_app(pair[1]),
            Some("team") => is_team(pair[1]),
            _ => false,
        })
}

/// The apps and teams that the caller may not see. The apps of the team `default` are never hidden.
#[derive(Default)]
pub(crate) struct Redaction {
    apps: BTreeSet<String>,
    teams: BTreeSet<String>,
}

impl Redaction {
    pub(crate) fn of(app: &App) -> Result<Self, Problem> {
        Ok(app.session.look(|view| {
            let mut hidden = Redaction::default();
            if view.is_whole() {
                return Ok(hidden);
            }
            for (object, owner) in Owners::read(view)?.all() {
                if object.kind != Owned::App || owner.team == DEFAULT {
                    continue;
                }
                if !view.may_read(Kind::Team, owner.team.as_bytes()) {
                    hidden.teams.insert(owner.team.clone());
                    hidden.apps.insert(object.name);
                }
            }
            Ok(hidden)
        })?)
    }

    pub(crate) fn shows_alarm(&self, alarm: &str) -> bool {
        !mentions(
            alarm,
            |app| self.apps.contains(app),
            |team| self.teams.contains(team),
        )
    }

    pub(crate) fn shows_metric(&self, metric: &Metric) -> bool {
        !metric
            .labels
            .iter()
            .any(|(name, value)| *name == "app" && self.apps.contains(value))
    }
}
