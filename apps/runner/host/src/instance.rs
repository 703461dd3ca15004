//! The identity of an instance, and the name of its directory.

use onward_statemachine::Revision;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::Ordinal;
use onward_statemachine::deployments::releases;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::{fmt, fs};

/// The identity of an instance, never reused: a deleted app of the same name had other ids.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct InstanceId {
    pub app: Name,
    pub release: releases::Number,
    pub ordinal: Ordinal,
    /// The revision that placed it.
    pub created: Revision,
}

impl InstanceId {
    /// Its own folder, below that of all instances.
    pub fn home(&self, instances: &Path) -> PathBuf {
        let name = format!("{}-{}@{}", self.release, self.ordinal, self.created);
        instances.join(&self.app.0).join(name)
    }

    /// Parses the form that [`fmt::Display`] writes.
    pub fn parse(text: &str) -> Option<Self> {
        let (rest, created) = text.rsplit_once('@')?;
        let mut parts = rest.split('/');
        let app = parts
            .next()
            .filter(|app| onward_statemachine::check_label("app", app).is_ok())?;
        let id = InstanceId {
            app: Name(app.to_owned()),
            release: releases::Number(parts.next()?.parse().ok()?),
            ordinal: Ordinal(parts.next()?.parse().ok()?),
            created: Revision(created.parse().ok()?),
        };
        parts.next().is_none().then_some(id)
    }
}

impl fmt::Display for InstanceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}/{}/{}@{}",
            self.app, self.release, self.ordinal, self.created
        )
    }
}

/// The instances that have a directory below `folder`.
pub fn instances_in(folder: &Path) -> Vec<InstanceId> {
    let names = |folder: &Path| -> Vec<String> {
        let entries = fs::read_dir(folder).into_iter().flatten();
        entries
            .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
            .collect()
    };
    let mut ids = Vec::new();
    for app in names(folder) {
        for name in names(&folder.join(&app)) {
            let text = format!("{app}/{}", name.replacen('-', "/", 1));
            ids.extend(InstanceId::parse(&text));
        }
    }
    ids
}
