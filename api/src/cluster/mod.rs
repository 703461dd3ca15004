//! The cluster as a whole: its members, its status, and its backups.

pub(crate) mod backups;
pub(crate) mod certificates;
pub(crate) mod lagging;
pub(crate) mod members;
pub(crate) mod recovery;
pub(crate) mod standby;
pub(crate) mod status;
pub(crate) mod upgrades;
pub(crate) mod view;
