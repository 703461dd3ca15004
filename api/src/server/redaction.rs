//! Hides the apps of other teams in alarms and metrics, which describe the whole site.

use crate::server::app::App;
use crate::server::problem::Problem;
use onward_node::Metric;
use onward_node::alarms::{Description, OTHER, ObjectKind};
use onward_statemachine::access::Kind;
use onward_statemachine::teams::{DEFAULT, Owned, Owners};
use std::collections::BTreeSet;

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

    pub(crate) fn hides_nothing(&self) -> bool {
        self.teams.is_empty()
    }

    pub(crate) fn shows_alarm(&self, alarm: &Description) -> bool {
        let is_hidden = alarm.apps().any(|app| self.apps.contains(app))
            || alarm
                .object_of(ObjectKind::Team)
                .is_some_and(|team| self.teams.contains(team));
        // A text of which nothing else is known may name anything.
        !is_hidden && (*alarm.kind != OTHER || self.hides_nothing())
    }

    pub(crate) fn shows_metric(&self, metric: &Metric) -> bool {
        !metric
            .labels
            .iter()
            .any(|(name, value)| *name == "app" && self.apps.contains(value))
    }
}
