//! The disk of a machine.

use crate::postgres::{Cluster, Recovery, Spool};
use crate::writes::Writes;
use onward_runner_host::data::Marker;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::{Millis, Revision};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

#[derive(Clone, Default)]
pub struct Volume {
    /// `None` until an app has run here.
    pub id: Option<Uuid>,
    /// By file name: `APP` for the one in place, and `APP.SUFFIX` for the others.
    pub directories: BTreeMap<String, Directory>,
    pub previews: BTreeSet<Name>,
    /// The runs of jobs that have begun here, by the revision that created them.
    pub runs: BTreeSet<Revision>,
    /// The last restore of each app below feature level 12.
    pub restored: BTreeMap<Name, Revision>,
}

#[derive(Clone)]
pub struct Directory {
    pub inode: u64,
    pub marker: Option<Marker>,
    /// Stands for the marker's content below feature level 12.
    pub has_dump_note: bool,
    pub files: Files,
}

#[derive(Clone, Default)]
pub struct Files {
    /// Every app creates a file when it starts.
    pub is_initialized: bool,
    /// Of an app that is not a database.
    pub records: Writes,
    pub dump: Option<Dump>,
    /// The earliest time to which WAL can advance the dump.
    pub consistent_at: Option<Millis>,
    pub postgres: Option<Cluster>,
    pub spool: Spool,
    pub recovery: Option<Recovery>,
    /// The replicated database whose data this is.
    pub group: Option<Revision>,
}

#[derive(Clone)]
pub enum Dump {
    Logical(Writes),
    Physical(Cluster),
    /// What an upgrade saves.
    Server(Writes),
}

impl Dump {
    pub fn writes(&self) -> &Writes {
        match self {
            Dump::Logical(writes) | Dump::Server(writes) => writes,
            Dump::Physical(cluster) => &cluster.writes,
        }
    }
}

impl Files {
    pub fn is_empty(&self) -> bool {
        !self.is_initialized && self.dump.is_none()
    }

    /// What an app would serve from these files, after it has loaded a dump that stands alone.
    pub fn content(&self) -> &Writes {
        match (&self.postgres, &self.dump) {
            (Some(cluster), _) => &cluster.writes,
            (None, Some(dump)) if !self.is_initialized => dump.writes(),
            _ => &self.records,
        }
    }

    /// Adds every write that someone could get out of these files.
    pub fn add_to(&self, writes: &mut Writes) {
        writes.add(self.content());
        if let Some(dump) = &self.dump {
            writes.add(dump.writes());
        }
    }
}

pub fn app_of(file_name: &str) -> &str {
    file_name.split_once('.').map_or(file_name, |(app, _)| app)
}

impl Volume {
    /// The directories of an app with their file names. The one in place comes first.
    pub fn of<'a>(&'a self, app: &'a Name) -> impl Iterator<Item = (&'a String, &'a Directory)> {
        self.directories.iter().filter(|(name, _)| app_of(name) == app.0)
    }

    pub fn in_place(&mut self, app: &Name) -> Option<&mut Directory> {
        self.directories.get_mut(&app.0)
    }

    /// The files of a directory that a process has opened, even if it was renamed since.
    pub fn opened(&mut self, inode: u64) -> Option<&mut Files> {
        self.directories
            .values_mut()
            .find(|it| it.inode == inode)
            .map(|it| &mut it.files)
    }
}
