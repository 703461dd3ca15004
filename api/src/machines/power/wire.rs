//! Power as JSON.

use crate::wire::{Invalid, Time, time};
use onward_statemachine::machines::power;
use onward_statemachine::machines::registry::Serial;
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

impl TryFrom<OrderOf> for power::Command {
    type Error = Invalid;
    fn try_from(order: OrderOf) -> Result<Self, Invalid> {
        let action = order.action.parse();
        let device = order.boot.as_deref().map(str::parse).transpose();
        Ok(power::Command::Order {
            serial: Serial::unpadded(&order.serial),
            action: action.map_err(|rule: String| Invalid::new("action", rule))?,
            device: device.map_err(|rule: String| Invalid::new("boot", rule))?,
            reason: order.reason,
        })
    }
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

impl From<power::Power> for Power {
    fn from(power: power::Power) -> Self {
        let order = power.order;
        let (state, failure, next) = match order.state {
            power::State::Pending {
                failure,
                next_attempt_at,
                ..
            } => ("pending", failure, Some(next_attempt_at).filter(|at| at.0 > 0)),
            power::State::Done => ("done", None, None),
            power::State::Failed { reason } => ("failed", Some(reason), None),
        };
        Power {
            on: power.seen.map(|(on, _)| on),
            seen_at: power.seen.map(|(_, at)| time(at)),
            action: order.action.to_string(),
            boot: order.device.map(|device| device.to_string()),
            state: state.to_owned(),
            failure,
            next_attempt_at: next.map(time),
            reason: order.reason,
            by: order.by.to_string(),
            at: time(order.at),
            created: order.created.0,
        }
    }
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

impl From<onward_node::Hardware> for Hardware {
    fn from(hardware: onward_node::Hardware) -> Self {
        let facts = |facts: Vec<(String, String)>| {
            let fact = |(name, value)| Fact { name, value };
            facts.into_iter().map(fact).collect()
        };
        let sensor = |sensor: onward_node::Sensor| Sensor {
            name: sensor.name,
            reading: sensor.reading,
            health: sensor.health,
        };
        Hardware {
            on: hardware.on,
            health: hardware.health,
            identity: facts(hardware.identity),
            firmware: facts(hardware.firmware),
            sensors: hardware.sensors.into_iter().map(sensor).collect(),
        }
    }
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

impl From<power::Event> for Event {
    fn from(event: power::Event) -> Self {
        match event {
            power::Event::Ordered {
                serial,
                action,
                device,
                reason,
            } => Event::Ordered {
                serial: serial.0,
                action: action.to_string(),
                boot: device.map(|device| device.to_string()),
                reason,
            },
            power::Event::Reported { serial, state, on } => {
                let (state, failure) = match state {
                    power::State::Pending { failure, .. } => ("pending", failure),
                    power::State::Done => ("done", None),
                    power::State::Failed { reason } => ("failed", Some(reason)),
                };
                Event::Reported {
                    serial: serial.0,
                    state: state.to_owned(),
                    failure,
                    on,
                }
            }
        }
    }
}
