//! Conversions to and from [`wire::settings`](crate::wire::settings).

use super::values::{flatten, parsed, stored, value};
use crate::convert::{ConvertFrom, TryConvertFrom};
use crate::wire::Invalid;
use crate::wire::settings::{Change, Event, Home, Kind, Objection, Server, Setting};
use onward_node::settings as catalog;
use onward_statemachine::{NodeId, Revision, settings};
use serde_json::Value;

pub(super) fn wire_setting(setting: &catalog::Setting, lives: Home, site: &settings::Values) -> Setting {
    Setting {
        name: setting.name.to_owned(),
        lives,
        in_files: catalog::key_in_files(setting.name).to_owned(),
        kind: match setting.kind {
            catalog::Kind::Text => Kind::Text,
            catalog::Kind::Number => Kind::Number,
            catalog::Kind::Boolean => Kind::Boolean,
            catalog::Kind::List => Kind::List,
            catalog::Kind::Table => Kind::Table,
        },
        value: site.get(setting.name).map_or(Value::Null, |json| value(json)),
        default: setting.default_value(),
        unset: setting.unset.map(str::to_owned),
        about: setting.about.to_owned(),
    }
}

pub(super) fn wire_server(node: NodeId, report: Option<settings::Report>) -> Server {
    let follows = report.as_ref().map(|report| report.follows.0);
    let report = report.unwrap_or_default();
    Server {
        node: node.0,
        file: report.file,
        follows,
        overrides: parsed(&report.overrides),
        failures: report.failures,
    }
}

impl ConvertFrom<settings::Objection> for Objection {
    fn convert_from(objection: settings::Objection) -> Self {
        Objection {
            revision: objection.revision.0,
            node: objection.node.0,
            reason: objection.reason,
        }
    }
}

impl TryConvertFrom<Change> for settings::Command {
    fn try_convert_from(change: Change) -> Result<Self, Invalid> {
        let changes = flatten(change.set)?
            .into_iter()
            .map(|(name, value)| (name, stored(&value)));
        Ok(settings::Command::Change {
            changes: changes.collect(),
            expect: change.expect_revision.map(Revision),
        })
    }
}

impl ConvertFrom<settings::Event> for Event {
    fn convert_from(event: settings::Event) -> Self {
        let set = |changes: settings::Changes| {
            let changes = changes.into_iter();
            changes
                .map(|(name, json)| (name, json.as_deref().map_or(Value::Null, value)))
                .collect()
        };
        match event {
            settings::Event::Changed { changes } => Event::Changed { set: set(changes) },
            settings::Event::Reverted { changes, objection } => Event::Reverted {
                set: set(changes),
                node: objection.node.0,
                reason: objection.reason,
            },
            settings::Event::Reported { node, report: None } => Event::ReportRemoved { node: node.0 },
            settings::Event::Reported { node, report } => Event::Reported(wire_server(node, report)),
        }
    }
}
