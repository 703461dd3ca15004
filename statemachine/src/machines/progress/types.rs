use crate::core::{Millis, Revision, Table, Tables};
use crate::keys;
use crate::machines::registry::MacAddress;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::IpAddr;

/// The feature level from which on the log knows progress.
pub const FEATURE_LEVEL: u32 = 5;
/// The most machines that are kept as discovered.
pub const DISCOVERED_MAX: u64 = 10_000;
/// The longest text about a step, in bytes; longer ones are cut.
pub const TEXT_BYTES_MAX: usize = 512;
/// The same step is not noted again before this time has passed, in ms.
pub const PAUSE_MS: u64 = 60_000;
/// The same pause for a machine's own reports, in ms: a rebooted machine may soon repeat a report.
pub const REPORT_PAUSE_MS: u64 = 2_000;

/// The kind of a machine's last step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Stage {
    /// It has an address by DHCP.
    Address,
    /// It loaded a file: a loader, a kernel.
    File,
    /// It loaded its iPXE script.
    Script,
    /// It loaded one of its other documents.
    Document,
    /// It reported that it is ready.
    Ready,
    /// It reported that something is wrong.
    Failed,
}

impl Stage {
    /// Its name in lower case.
    pub fn as_str(self) -> &'static str {
        match self {
            Stage::Address => "address",
            Stage::File => "file",
            Stage::Script => "script",
            Stage::Document => "document",
            Stage::Ready => "ready",
            Stage::Failed => "failed",
        }
    }
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A step of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    pub stage: Stage,
    /// The name of a file or document, or the text of the machine's report.
    pub text: String,
    /// The address that the machine had.
    pub address: Option<IpAddr>,
    /// Log time.
    pub at: Millis,
}

/// An unregistered machine that was seen on the network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Discovered {
    pub step: Step,
    /// The serial that its firmware gave.
    pub serial: Option<String>,
    /// Log time at which it was first seen.
    pub since: Millis,
    pub modified: Revision,
}

/// By the serial of the machine.
pub(super) const PROGRESS: Table<String, Step> = Table::new(keys::MACHINE_PROGRESS, "progress");
pub(super) const DISCOVERED: Table<MacAddress, Discovered> =
    Table::new(keys::DISCOVERED_MACHINES, "discovered");
/// The number of discovered machines, one row.
pub(super) const COUNT: Table<(), u64> = Table::new(keys::DISCOVERED_COUNT, "discovered_count");

/// This area's tables.
pub(crate) const TABLES: Tables = &[&PROGRESS, &DISCOVERED, &COUNT];
