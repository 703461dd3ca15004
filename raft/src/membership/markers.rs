//! Files in the data directory about the node's own membership: how it joins, and that it was removed.

use crate::node::error::StartError;
use crate::node::identity::Identity;
use crate::peer::wire::Reservation;
use crate::platform::files::Files;
use crate::platform::marker_file;
use crate::platform::runtime::watch;
use onward_statemachine::{Actor, NodeId, Revision};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use uuid::Uuid;

/// This file keeps a node that was removed from starting again.
pub(super) const REMOVED: &str = "removed";

/// This file keeps a node from starting again after a forced activation has replaced its cluster. It has the message.
pub(super) const SUPERSEDED: &str = "superseded";

/// Why a node must stop after a forced activation of the standby site.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Takeover {
    /// At its next start, it becomes the first voter of a new cluster.
    Activate(Actor),
    /// At its next start, it discards its state and joins that cluster.
    Follow,
    /// It must not start again, for this reason.
    Superseded(String),
}

/// The cluster that a node joins at its next start, in place of its own.
pub(crate) struct Following {
    pub(crate) cluster: Uuid,
    pub(crate) through: String,
    pub(crate) admitted: Revision,
}

impl Following {
    pub(crate) const NOTE: &str = "following";

    pub(super) fn write(&self, files: &dyn Files, dir: &Path) -> io::Result<()> {
        let Following {
            cluster,
            through,
            admitted,
        } = self;
        let text = format!("cluster_id = {cluster}\nthrough = {through}\nadmitted = {admitted}\n");
        files.replace(&dir.join(Self::NOTE), text.as_bytes())
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let field = |name: &str| marker_file::field(text, name);
        Some(Following {
            cluster: field("cluster_id")?.parse().ok()?,
            through: field("through")?.to_owned(),
            admitted: Revision(field("admitted")?.parse().ok()?),
        })
    }

    /// Has the node ask for a vote once it has caught up.
    pub(crate) fn begin_joining(self, files: &dyn Files, dir: &Path) -> io::Result<()> {
        let joining = Joining {
            through: self.through,
            admitted: self.admitted,
            replaces: None,
            is_observer: false,
        };
        joining.write(files, dir)
    }
}

/// The removal of a node from its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Removal {
    /// The revision of a membership without the node.
    pub revision: Revision,
}

/// A node's knowledge of its own membership.
pub(crate) struct OwnMembership {
    pub(crate) dir: PathBuf,
    pub(crate) files: Arc<dyn Files>,
    /// How it joined, until it is a voter.
    pub(super) joining: Option<Joining>,
    pub(super) removal: watch::Sender<Option<Removal>>,
    takeover: watch::Sender<Option<Takeover>>,
}

impl OwnMembership {
    /// Reads the files in the directory of a node.
    pub(crate) fn of(files: Arc<dyn Files>, dir: &Path) -> std::io::Result<Self> {
        Ok(OwnMembership {
            joining: Joining::read(&*files, dir)?,
            dir: dir.to_owned(),
            files,
            removal: watch::Sender::default(),
            takeover: watch::Sender::default(),
        })
    }

    /// Whether the node has joined and is not a voter yet.
    pub(crate) fn joins(&self) -> bool {
        self.joining.is_some()
    }

    pub(super) fn joins_as_observer(&self) -> bool {
        self.joining.as_ref().is_some_and(|joining| joining.is_observer)
    }

    pub(super) fn begin(&self, takeover: Takeover) {
        self.takeover.send_replace(Some(takeover));
    }

    pub(crate) fn takeover(&self) -> Option<Takeover> {
        self.takeover.borrow().clone()
    }

    pub(crate) async fn taken_over(&self) -> Takeover {
        let mut takeover = self.takeover.subscribe();
        let found = takeover
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|found| found.clone());
        found.expect("the sender lives as long as `self`")
    }

    /// Deletes the files about joining: the node is a voter.
    pub(super) fn joined(&self) -> std::io::Result<()> {
        Reservation::forget(&*self.files, &self.dir)?;
        Joining::forget(&*self.files, &self.dir)
    }
}

/// Refuses to start a node that was removed or superseded.
pub(crate) fn stopped_as_removed(
    files: &dyn Files,
    dir: &Path,
    identity: &Identity,
) -> Result<(), StartError> {
    if let Ok(Some(text)) = files.read_text(&dir.join(SUPERSEDED)) {
        return Err(StartError::Superseded(text));
    }
    let path = dir.join(REMOVED);
    match files.read_text(&path) {
        Ok(None) => Ok(()),
        Ok(Some(_)) => Err(StartError::Removed {
            path: dir.to_owned(),
            node: identity.node,
            cluster: identity.cluster_name.clone(),
        }),
        Err(error) => Err(StartError::Io { path, error }),
    }
}

/// How a node joins; kept in its directory until it is a voter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Joining {
    /// The peer address of a member.
    pub(super) through: String,
    /// A revision at which the node was a member.
    pub(super) admitted: Revision,
    pub(super) replaces: Option<NodeId>,
    pub(super) is_observer: bool,
}

impl Joining {
    const NOTE: &str = "joining";

    pub(super) fn read(files: &dyn Files, dir: &Path) -> io::Result<Option<Self>> {
        let Some(text) = files.read_text(&dir.join(Self::NOTE))? else {
            return Ok(None);
        };
        let field = |name: &str| marker_file::field(&text, name);
        let number = |name: &str| field(name).and_then(|value| value.parse::<u64>().ok());
        let read = || {
            Some(Joining {
                through: field("through")?.to_owned(),
                admitted: Revision(number("admitted")?),
                replaces: number("replaces").map(NodeId),
                is_observer: field("observer").is_some(),
            })
        };
        let damaged = || {
            io::Error::new(
                io::ErrorKind::InvalidData,
                format!("file `{}` is corrupt", Self::NOTE),
            )
        };
        read().map(Some).ok_or_else(damaged)
    }

    pub(super) fn write(&self, files: &dyn Files, dir: &Path) -> io::Result<()> {
        let Joining {
            through,
            admitted,
            replaces,
            is_observer,
        } = self;
        let mut text = format!("through = {through}\nadmitted = {admitted}\n");
        if let Some(gone) = replaces {
            text.push_str(&format!("replaces = {gone}\n"));
        }
        if *is_observer {
            text.push_str("observer = true\n");
        }
        files.replace(&dir.join(Self::NOTE), text.as_bytes())
    }

    pub(super) fn forget(files: &dyn Files, dir: &Path) -> io::Result<()> {
        files.remove_file(&dir.join(Self::NOTE))?;
        files.sync_dir(dir)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::platform::files::Disk;

    #[test]
    fn a_directory_remembers_how_its_node_joins_until_it_votes() {
        let dir = tempfile::tempdir().expect("temp dir");
        assert_eq!(Joining::read(&Disk, dir.path()).expect("reads"), None);
        for replaces in [None, Some(NodeId(3))] {
            let joining = Joining {
                through: "10.0.0.1:7401".to_owned(),
                admitted: Revision(17),
                replaces,
                is_observer: replaces.is_none(),
            };
            joining.write(&Disk, dir.path()).expect("writes");
            assert_eq!(Joining::read(&Disk, dir.path()).expect("reads"), Some(joining));
        }
        Joining::forget(&Disk, dir.path()).expect("deletes");
        assert_eq!(Joining::read(&Disk, dir.path()).expect("reads"), None);
        std::fs::write(dir.path().join(Joining::NOTE), "x").expect("writes");
        assert!(Joining::read(&Disk, dir.path()).is_err());
    }
}
