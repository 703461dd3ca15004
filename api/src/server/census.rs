//! What is known about each app and machine, kept between requests. `summary` updates it from the event log.

use onward_node::alarms::{AppAlarm, SiteAlarm};
use onward_statemachine::Cursor;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::Condition;
use onward_statemachine::machines::registry::{Serial, State};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

/// The census of one server.
#[derive(Clone, Default)]
pub struct SharedCensus(pub(crate) Arc<tokio::sync::Mutex<Census>>);

#[derive(Default)]
pub(crate) struct Census {
    pub cursor: Cursor,
    pub requires_access: bool,
    /// Also has the apps that are gone, while they have alarms.
    pub apps: BTreeMap<Name, AppEntry>,
    pub machines: Machines,
}

#[derive(Default)]
pub(crate) struct AppEntry {
    pub exists: bool,
    /// Whether a canary deploy waits to be resumed or canceled.
    pub is_paused: bool,
    /// `None` unless it has data that should be backed up.
    pub backups: Option<BackupTimes>,
    pub condition: Option<Condition>,
    pub alarms: Vec<AppAlarm>,
    /// The alarms about its configuration, which also depend on the apps with which it has one of `shared_names` in common.
    pub broken_rules: Vec<AppAlarm>,
    pub shared_names: BTreeSet<String>,
}

#[derive(Clone, Copy)]
pub(crate) struct BackupTimes {
    pub stored: Option<onward_statemachine::Millis>,
    pub verified: Option<onward_statemachine::Millis>,
    pub recoverable: Option<(onward_statemachine::Millis, onward_statemachine::Millis)>,
}

#[derive(Default)]
pub(crate) struct Machines {
    pub states: HashMap<Serial, State>,
    /// By the name of the state.
    pub counts: BTreeMap<&'static str, u64>,
    pub failed: BTreeMap<Serial, SiteAlarm>,
    /// Those that are retiring, or were retired recently.
    pub leaving: BTreeSet<Serial>,
    /// Whether the networks had no address conflicts, and nothing has changed that could cause one.
    pub has_no_conflicts: bool,
}
