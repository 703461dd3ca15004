//! Assembles the environment that a node runs on.

use crate::log::disk::Sizes;
use crate::platform::clock::{Clock, SystemClock};
use crate::platform::files::{Disk, Files};
use crate::platform::net::{Net, Tcp};
use crate::state::stores::{Rocks, Stores};
use std::sync::Arc;
use tokio::runtime::Handle;

#[derive(Clone)]
pub(crate) struct Environment {
    pub(crate) files: Arc<dyn Files>,
    pub(crate) stores: Arc<dyn Stores>,
    pub(crate) net: Arc<dyn Net>,
    pub(crate) clock: Arc<dyn Clock>,
    /// The sizes of the log's files.
    pub(crate) log: Sizes,
    /// The threads for work in bulk, where consensus has one to itself.
    pub(crate) pool: Option<Handle>,
}

impl Environment {
    /// The real machine.
    pub(crate) fn machine() -> Environment {
        Environment {
            files: Arc::new(Disk),
            stores: Arc::new(Rocks),
            net: Arc::new(Tcp),
            clock: Arc::new(SystemClock),
            log: Sizes::default(),
            pool: None,
        }
    }
}
