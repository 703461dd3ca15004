//! External inventories from which machines are synchronized.

use crate::{BoxFuture, CallError};
use onward_statemachine::{Command, Revision};
use serde_json::Value;

/// What it takes to bring the machines in line with an inventory.
#[derive(Debug, Clone, Default)]
pub struct SyncPlan {
    /// The revision of the state that was compared.
    pub revision: Revision,
    /// To be proposed as one batch.
    pub commands: Vec<Command>,
    pub changes: Vec<SyncChange>,
    pub unchanged: u64,
    /// How many registered machines lose an address or are retired.
    pub disruptions: usize,
    pub warnings: Vec<String>,
}

/// A change to one object.
#[derive(Debug, Clone)]
pub struct SyncChange {
    pub kind: &'static str,
    pub name: String,
    pub is_new: bool,
    /// Each field with its old and its new value.
    pub fields: Vec<(String, Value, Value)>,
}

pub trait InventorySource: Send + Sync + 'static {
    /// Reads the inventory and compares it with the current state; `None` if no inventory is configured.
    fn plan(&self) -> BoxFuture<'_, Result<Option<SyncPlan>, CallError>>;
}
