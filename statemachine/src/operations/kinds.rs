//! The kinds of operations, and their steps.

use serde::{Deserialize, Serialize};

/// See [`Activity`](crate::deployments::data::Activity) for the kinds that exclude each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    Backup,
    Verification,
    Restore,
    /// A restore that also replays archived WAL.
    Recovery,
    /// A return to the data from before the last restore or import.
    Undo,
    Move,
    /// An automatic restore on another node, after the app's node has failed.
    Failover,
    /// A switch to another copy of the data.
    Switch,
    /// The load of an uploaded dump into a running database.
    Import,
    /// A member of a replicated database, or the client of an external one, starts again with an empty directory.
    Rebuild,
    /// The move of all app data off a drained node.
    Evacuation,
    /// An evacuation that ends with the removal of its agent.
    Removal,
    /// The move of all app data off the servers of the formerly active site.
    SiteSwitch,
    /// The deletion of a team with everything that it owns.
    Purge,
    /// A change of a database's major version.
    Upgrade,
}

/// | Kind | Steps |
/// |---|---|
/// | Backup | `Queued` if another is in progress, `Saving` |
/// | Verification | `Verifying` |
/// | Restore, recovery, failover | `Unpacking`, `Switching`, `Starting` |
/// | Move, upgrade | `Saving`, `Unpacking`, `Switching`, `Starting` |
/// | Switch, undo, and an upgrade to data that was kept | `Switching`, `Starting` |
/// | Rebuild | `Switching` |
/// | Import, and a restore or undo on an external database | `Saving`, `Loading` |
/// | Evacuation, removal, site switch | `Moving` |
/// | Purge | `Deleting` |
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Queued,
    /// A node stores the present data as a backup. Nothing has changed yet.
    Saving,
    Verifying,
    /// The app stops, and a node unpacks a backup into a new directory. If that fails, the app starts on its present data.
    Unpacking,
    /// Once the app has stopped, the new directory becomes the current one.
    Switching,
    /// The app starts on the new directory. If that fails, `Reverting` follows.
    Starting,
    /// As `Starting`, for a dump that cannot be loaded until someone starts the app.
    AwaitingStart,
    /// The app stops, and returns to its previous directory.
    Reverting,
    /// A hook loads a dump into the running database, at most once. Only another load can reverse it.
    Loading,
    /// The apps of each node take turns to move. Each move is an operation too.
    Moving,
    Deleting,
}
