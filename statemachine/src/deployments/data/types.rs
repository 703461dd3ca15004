use crate::core::{Fault, Millis, NodeId, Range, Revision, Table, Tables, View};
use crate::deployments::apps::Name;
use crate::keys;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The feature level from which on the log knows where data are.
pub const FEATURE_LEVEL: u32 = 4;
/// The longest path of a data folder, in bytes; longer paths are cut.
pub const PATH_BYTES_MAX: usize = 1024;

/// The data of an app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Data {
    /// The id stored beside the data, whichever member has them.
    pub store: Uuid,
    /// The node that has the data.
    pub node: NodeId,
    /// The path on that node, for display.
    pub path: String,
    /// Log time since which the app cannot run, because the node is out of contact.
    pub waiting_since: Option<Millis>,
    pub modified: Revision,
}

/// Where the data of an app are, if it has any.
pub fn get(view: &dyn View, app: &Name) -> Result<Option<Data>, Fault> {
    DATA.get(view, app)
}

/// All data of apps, in order of app.
pub fn list(view: &dyn View) -> Result<Vec<(Name, Data)>, Fault> {
    DATA.list(view, &Range::all(), usize::MAX)
}

pub(super) const DATA: Table<Name, Data> = Table::new(keys::APP_DATA, "app data");
pub(crate) const TABLES: Tables = &[
    &DATA,
    &super::backups::BACKUPS,
    &super::directories::DIRECTORIES,
    &super::stored::PACKS,
    &super::wal::WAL,
    &super::archive::ARCHIVES,
    &super::archive::SEGMENTS,
    &super::archive::FLUSHES,
    &super::versions::VERSIONS,
];
