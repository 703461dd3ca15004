use super::Event;
use super::query::site;
use super::types::*;
use crate::access::{Kind, Needs, Objects, SSO_FEATURE_LEVEL, Verb};
use crate::core::{
    Accepted, Context, Decision, DiskEffect, NameError, NodeId, Properties, Revision, Stop, View,
    check_label_key,
};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Set and reset settings of the site; the others stay.
    Change {
        changes: Changes,
        /// Only if the settings were last changed at this revision; 0 for "never".
        expect: Option<Revision>,
    },
    /// Undo the last change, which a server cannot take.
    Revert { objection: Objection },
    /// Note the report of a server, or forget it.
    Report { node: NodeId, report: Option<Report> },
}

impl Properties for Command {
    // On a full disk, an operator may have to send the backups elsewhere.
    fn disk_effect(&self) -> DiskEffect {
        DiskEffect::Keeps
    }

    fn feature_level(&self) -> u32 {
        match self {
            Command::Change { changes, .. } if changes.keys().any(|name| name.starts_with("sso.")) => {
                SSO_FEATURE_LEVEL
            }
            Command::Change { changes, .. } if changes.keys().any(|name| name.starts_with("netbox.")) => {
                crate::machines::networks::FEATURE_LEVEL
            }
            _ => FEATURE_LEVEL,
        }
    }
}

/// The permission that each section takes beside that to write settings, since it opens or redirects such objects.
const SECTIONS: [(&str, Verb, Kind); 14] = [
    ("apps", Verb::Write, Kind::App),
    ("backup", Verb::Read, Kind::Backup),
    ("bmc", Verb::Write, Kind::Machine),
    ("boot", Verb::Write, Kind::BootTemplate),
    ("dhcp", Verb::Write, Kind::Machine),
    ("dns", Verb::Write, Kind::Zone),
    ("etcd", Verb::Write, Kind::Kv),
    ("files", Verb::Write, Kind::File),
    ("git", Verb::Write, Kind::App),
    ("ingress", Verb::Write, Kind::App),
    ("netbox", Verb::Write, Kind::Machine),
    ("netbox", Verb::Write, Kind::Network),
    ("tftp", Verb::Write, Kind::BootTemplate),
    ("zeo", Verb::Write, Kind::Storage),
];

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        let Command::Change { changes, .. } = self else {
            // Only members propose the others.
            return need(Verb::Write, Kind::Cluster, Objects::ONLY);
        };
        need(Verb::Write, Kind::Settings, Objects::ONLY);
        for name in changes.keys() {
            let section = name.split('.').next().unwrap_or_default();
            for (_, verb, kind) in SECTIONS.iter().filter(|(known, ..)| *known == section) {
                match kind {
                    Kind::Backup => need(*verb, Kind::Backup, Objects::ONLY),
                    _ => need(*verb, *kind, Objects::Prefix(b"")),
                }
            }
            // Whoever chooses the identity provider can sign in with any role.
            if section == "sso" {
                for kind in Kind::ALL {
                    need(Verb::Read, *kind, Objects::Prefix(b""));
                    need(Verb::Write, *kind, Objects::Prefix(b""));
                }
            }
            // Servers send the secrets that settings name to others.
            if name.ends_with("_secret")
                || ["git.ssh_keys", "apps.addon_servers", "netbox.url"].contains(&name.as_str())
            {
                need(Verb::Write, Kind::Secret, Objects::Prefix(b""));
            }
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error(transparent)]
    Name(NameError),
    #[error(
        "site settings too large: {count} settings totaling {bytes} bytes (maximum {SETTINGS_MAX} settings \
         and {BYTES_MAX} bytes)"
    )]
    TooLarge { count: usize, bytes: usize },
    #[error("revision mismatch: the settings are at revision {actual}, expected {expected}")]
    RevisionMismatch { expected: Revision, actual: Revision },
    #[error(
        "cannot revert the settings change at revision {revision}: it is not the latest change or is more \
         than {REVERT_WITHIN_MS} ms old"
    )]
    TooLate { revision: Revision },
}

pub fn decide(view: &dyn View, ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    let site = site(view)?;
    let event = match command {
        Command::Change { changes, expect } => {
            if let Some(expected) = expect.filter(|expected| *expected != site.modified) {
                let actual = site.modified;
                return Err(Stop::Refuse(Refusal::RevisionMismatch { expected, actual }));
            }
            let values = site.with(changes);
            check_values(&values).map_err(Stop::Refuse)?;
            let changes = site.changes_to(&values);
            (!changes.is_empty()).then_some(Event::Changed { changes })
        }
        Command::Revert { objection } => {
            let revision = objection.revision;
            let is_recent = |previous: &&Previous| {
                revision == site.modified && ctx.now.since(previous.until) <= REVERT_WITHIN_MS
            };
            let Some(previous) = site.previous.as_ref().filter(is_recent) else {
                return Err(Stop::Refuse(Refusal::TooLate { revision }));
            };
            Some(Event::Reverted {
                changes: site.changes_to(&previous.values),
                objection: objection.clone(),
            })
        }
        Command::Report { node, report } => {
            (REPORTS.get(view, &node.0)? != *report).then(|| Event::Reported {
                node: *node,
                report: report.clone(),
            })
        }
    };
    Ok(event.map_or_else(Accepted::unchanged, Accepted::event))
}

fn check_values(values: &Values) -> Result<(), Refusal> {
    for name in values.keys() {
        check_label_key("setting", name).map_err(Refusal::Name)?;
    }
    let count = values.len();
    let bytes = values.iter().map(|(name, value)| name.len() + value.len()).sum();
    match count <= SETTINGS_MAX && bytes <= BYTES_MAX {
        true => Ok(()),
        false => Err(Refusal::TooLarge { count, bytes }),
    }
}
