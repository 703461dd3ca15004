//! Conversions to and from [`wire::power`](crate::wire::power).

use crate::convert::{ConvertFrom, TryConvertFrom, time};
use crate::wire::Invalid;
use crate::wire::power::{Event, Fact, Hardware, OrderOf, Power, Sensor};
use onward_statemachine::machines::power;
use onward_statemachine::machines::registry::Serial;

impl TryConvertFrom<OrderOf> for power::Command {
    fn try_convert_from(order: OrderOf) -> Result<Self, Invalid> {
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

impl ConvertFrom<power::Power> for Power {
    fn convert_from(power: power::Power) -> Self {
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

impl ConvertFrom<onward_node::Hardware> for Hardware {
    fn convert_from(hardware: onward_node::Hardware) -> Self {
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

impl ConvertFrom<power::Event> for Event {
    fn convert_from(event: power::Event) -> Self {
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
