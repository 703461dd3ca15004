//! The settings of the site, and how each server stands to them.

pub(crate) mod alarms;
mod check;
mod client;
mod manifest;
mod routes;
mod values;
pub mod wire;

use crate::areas::Subject;
use crate::history::AffectedObjects;
use crate::server::problem::codes;
pub(crate) use check::check;
use onward_statemachine::settings;
pub(crate) use routes::routes;
use std::collections::BTreeSet;
pub(crate) use values::{parsed, sections};
pub(crate) use wire::Event;

codes!(settings::Refusal {
    Name => 400 "settings_name",
    TooLarge => 400 "settings_too_large",
    RevisionMismatch => 412 "settings_revision_mismatch",
    TooLate => 409 "settings_revert_too_late",
});

impl AffectedObjects for settings::Event {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        if !matches!(self, settings::Event::Reported { .. }) {
            found.insert(Subject::Settings(crate::system::Settings));
        }
    }
}
