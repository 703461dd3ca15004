//! Progress as JSON.

use super::common::Time;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use utoipa::ToSchema;

/// The last boot step of a machine, as this cluster saw it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = MachineProgress)]
pub struct Progress {
    /// `address` (by DHCP), `file`, `script`, `document`, or what the machine reported: `ready` or `failed`.
    pub stage: String,
    /// The name of the file or document, or the words of the machine.
    pub text: String,
    /// The machine's address at that step.
    #[schema(value_type = Option<String>)]
    pub address: Option<IpAddr>,
    /// The time of the step.
    pub at: Time,
}

/// An unregistered machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = DiscoveredMachine)]
pub struct Discovered {
    /// The hardware address that it was seen by.
    pub mac: String,
    /// The serial that its firmware gave, if it did.
    pub serial: Option<String>,
    /// The machine's last boot step.
    pub progress: Progress,
    /// When the machine was first seen.
    pub since: Time,
    /// The revision at which this last changed.
    pub modified: u64,
}

/// Forgets a machine that was discovered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ForgetDiscovered)]
pub struct Forget {
    /// The machine's hardware address.
    pub mac: String,
}

/// An event of a machine's boot progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = ProgressEvent)]
pub enum Event {
    /// A machine reached a further boot step.
    Progressed {
        /// The serial of the machine.
        serial: String,
        /// The step.
        progress: Progress,
    },
    /// An unregistered machine reached a boot step.
    Discovered {
        /// The machine's hardware address.
        mac: String,
        /// The serial that its firmware gave.
        serial: Option<String>,
        /// The step.
        progress: Progress,
    },
    /// A discovered machine was registered or forgotten.
    Forgotten {
        /// The machine's hardware address.
        mac: String,
    },
}
