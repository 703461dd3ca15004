//! Power as JSON.

use super::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A power order for a machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = OrderPower)]
pub struct Order {
    /// `on`, `off`, `shutdown` (off once the operating system has ended), `cycle`, or `keep`.
    pub action: String,
    /// The device for the next boot only: `pxe`, `http`, `disk`, `cd` or `setup`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub boot: Option<String>,
    /// Why, for the journal.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// A power order in a batch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = MachinePowerOrder)]
pub struct OrderOf {
    /// The serial of the machine.
    pub serial: String,
    /// `on`, `off`, `shutdown` (off once the operating system has ended), `cycle`, or `keep`.
    pub action: String,
    /// The device for the next boot only: `pxe`, `http`, `disk`, `cd` or `setup`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub boot: Option<String>,
    /// Why, for the journal.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// The power of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = MachinePower)]
pub struct Power {
    /// Whether the machine was on when its management controller was last asked.
    pub on: Option<bool>,
    /// When the controller was last asked.
    pub seen_at: Option<Time>,
    /// The action of the last order.
    pub action: String,
    /// The boot device of the last order.
    pub boot: Option<String>,
    /// `pending`, `done` or `failed`.
    pub state: String,
    /// Why it failed, or why the last attempt did.
    pub failure: Option<String>,
    /// When the order is tried again, if it waits for that.
    pub next_attempt_at: Option<Time>,
    /// The reason for the order.
    pub reason: String,
    /// The actor who gave the order.
    pub by: String,
    /// When the order was asked for.
    pub at: Time,
    /// The revision at which it was asked for.
    pub created: u64,
}

/// A management controller's report on its machine. Not every controller reports every field.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Hardware {
    /// Whether the machine is on.
    pub on: Option<bool>,
    /// The machine's health, in the words of the controller.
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
    /// The sensor's health, in the words of the controller.
    pub health: Option<String>,
}

/// An event of a machine's power.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = PowerEvent)]
pub enum Event {
    /// A power order was given.
    Ordered {
        /// The serial of the machine.
        serial: String,
        /// `on`, `off`, `shutdown`, `cycle` or `keep`.
        action: String,
        /// The device for the next boot.
        boot: Option<String>,
        /// The reason for the order.
        reason: String,
    },
    /// An attempt has ended.
    Reported {
        /// The serial of the machine.
        serial: String,
        /// `pending` where it is tried again, `done` or `failed`.
        state: String,
        /// Why it failed.
        failure: Option<String>,
        /// Whether the machine is on.
        on: Option<bool>,
    },
}
