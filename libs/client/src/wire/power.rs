//! Power as JSON.

use super::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A power request for a machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = OrderPower)]
pub struct Order {
    /// The power action: `on`, `off`, `shutdown` (shut down the operating system, then power off), `cycle` or `keep`.
    pub action: String,
    /// The device for the next boot only: `pxe`, `http`, `disk`, `cd` or `setup`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub boot: Option<String>,
    /// The reason to record in the event log.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// A power request in a batch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = MachinePowerOrder)]
pub struct OrderOf {
    /// The machine's serial number.
    pub serial: String,
    /// The power action: `on`, `off`, `shutdown` (shut down the operating system, then power off), `cycle` or `keep`.
    pub action: String,
    /// The device for the next boot only: `pxe`, `http`, `disk`, `cd` or `setup`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub boot: Option<String>,
    /// The reason to record in the event log.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// A machine's power status.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = MachinePower)]
pub struct Power {
    /// Whether the machine was powered on when its BMC was last queried.
    pub on: Option<bool>,
    /// When the BMC was last queried.
    pub seen_at: Option<Time>,
    /// The action of the last power request.
    pub action: String,
    /// The boot device of the last power request.
    pub boot: Option<String>,
    /// The state of the power request: `pending`, `done` or `failed`.
    pub state: String,
    /// Why the power request or its last attempt failed.
    pub failure: Option<String>,
    /// When the power request will be retried, if a retry is scheduled.
    pub next_attempt_at: Option<Time>,
    /// The reason for the power request.
    pub reason: String,
    /// The actor who requested the power action.
    pub by: String,
    /// When the power action was requested.
    pub at: Time,
    /// The revision at which the request was recorded.
    pub created: u64,
}

/// Hardware information reported by a machine's BMC. Not every BMC reports every field.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Hardware {
    /// Whether the machine is on.
    pub on: Option<bool>,
    /// The machine's health, as reported by the BMC.
    pub health: Option<String>,
    /// The machine's identity: manufacturer, model, serial and others.
    pub identity: Vec<Fact>,
    /// Firmware versions, by component.
    pub firmware: Vec<Fact>,
    /// The sensor readings.
    pub sensors: Vec<Sensor>,
}

/// A named property.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = HardwareFact)]
pub struct Fact {
    /// The name of the property.
    pub name: String,
    /// The value of the property.
    pub value: String,
}

/// A sensor with its reading.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = HardwareSensor)]
pub struct Sensor {
    /// The name of the sensor.
    pub name: String,
    /// The reading, with its unit.
    pub reading: String,
    /// The sensor's health, as reported by the BMC.
    pub health: Option<String>,
}

/// An event related to a machine's power.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = PowerEvent)]
pub enum Event {
    /// A power action was requested.
    Ordered {
        /// The machine's serial number.
        serial: String,
        /// The power action: `on`, `off`, `shutdown`, `cycle` or `keep`.
        action: String,
        /// The device for the next boot.
        boot: Option<String>,
        /// The reason for the power request.
        reason: String,
    },
    /// An attempt to perform a power action finished.
    Reported {
        /// The machine's serial number.
        serial: String,
        /// The state of the power request: `pending` (will be retried), `done` or `failed`.
        state: String,
        /// The failure reason, if any.
        failure: Option<String>,
        /// Whether the machine is on.
        on: Option<bool>,
    },
}
