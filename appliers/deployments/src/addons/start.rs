//! Chooses how a managed server starts. Its hook gets the choice as `ADDON_START`, and fails if the directory does not fit it.

use onward_statemachine::Revision;
use onward_statemachine::deployments::addons::State;
use onward_statemachine::deployments::data::{Directories, Operation, Purpose, UpgradeSource, VersionChange};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Start {
    /// The server has run on this data, so the data must be there.
    Open,
    /// Unless the directory has data, the server creates it: from the backup that is there, or else empty.
    Initialize,
    /// The data must come from a backup and its WAL.
    Replay,
    /// The data must come from a dump of the whole server, and get this major version.
    Upgrade(String),
    /// The server is a member of a replicated database, and clones the primary if it has no data.
    Join,
}

/// What the state knows about a server.
#[derive(Clone, Copy)]
pub(super) struct Situation<'a> {
    pub(super) is_member: bool,
    pub(super) state: State,
    pub(super) directories: &'a Directories,
    pub(super) change: Option<&'a VersionChange>,
    /// The revision with which the cluster continued after its last restore, which may have interrupted an operation.
    pub(super) restored: Revision,
}

impl Start {
    pub(super) fn choose(it: Situation<'_>) -> Start {
        if it.is_member {
            return Start::Join;
        }
        let row = it.directories;
        let has_served =
            matches!(it.state, State::Ready { instance } if instance > row.replaced.max(it.restored));
        match (&row.operation, it.change) {
            (Some(Operation::Trial { .. }), Some(change)) if change.source == Some(UpgradeSource::Dump) => {
                Start::Upgrade(change.to.version.clone())
            }
            (
                Some(Operation::Trial {
                    purpose: Purpose::Restore { .. } | Purpose::Failover { .. },
                    ..
                }),
                _,
            ) if row.replay.is_some() => Start::Replay,
            (None, _) if has_served && row.current.is_some() => Start::Open,
            _ => Start::Initialize,
        }
    }

    pub(super) fn variables(self) -> Vec<(&'static str, String)> {
        let (name, version) = match self {
            Start::Open => ("open", None),
            Start::Initialize => ("initialize", None),
            Start::Replay => ("replay", None),
            Start::Upgrade(version) => ("upgrade", Some(("ADDON_UPGRADE_TO", version))),
            Start::Join => ("join", None),
        };
        Vec::from_iter([("ADDON_START", name.to_owned())].into_iter().chain(version))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_statemachine::deployments::data::Identity;

    #[test]
    fn only_data_that_has_served_is_required() {
        let current = Some(Identity {
            id: uuid::Uuid::nil(),
            generation: 1,
        });
        let ready = State::Ready {
            instance: Revision(5),
        };
        for (state, current, replaced, restored, expected) in [
            (ready, current, 0, 0, Start::Open),
            (State::Creating, current, 0, 0, Start::Initialize),
            (ready, None, 0, 0, Start::Initialize),
            (ready, current, 6, 0, Start::Initialize),
            (ready, current, 0, 6, Start::Initialize),
        ] {
            let situation = Situation {
                is_member: false,
                state,
                directories: &Directories {
                    current,
                    replaced: Revision(replaced),
                    ..Directories::default()
                },
                change: None,
                restored: Revision(restored),
            };
            assert_eq!(Start::choose(situation), expected);
        }
    }
}
