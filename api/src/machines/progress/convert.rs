//! Conversions to and from [`wire::progress`](crate::wire::progress).

use crate::convert::{Convert, ConvertFrom, time};
use crate::wire::progress::{Discovered, Event, Progress};
use onward_statemachine::machines::progress;
use onward_statemachine::machines::registry::MacAddress;

impl ConvertFrom<progress::Step> for Progress {
    fn convert_from(step: progress::Step) -> Self {
        Progress {
            stage: step.stage.to_string(),
            text: step.text,
            address: step.address,
            at: time(step.at),
        }
    }
}

impl ConvertFrom<(MacAddress, progress::Discovered)> for Discovered {
    fn convert_from((mac, row): (MacAddress, progress::Discovered)) -> Self {
        Discovered {
            mac: mac.to_string(),
            serial: row.serial,
            progress: row.step.convert(),
            since: time(row.since),
            modified: row.modified.0,
        }
    }
}

impl ConvertFrom<progress::Event> for Event {
    fn convert_from(event: progress::Event) -> Self {
        match event {
            progress::Event::Progressed { serial, step } => Event::Progressed {
                serial: serial.0,
                progress: step.convert(),
            },
            progress::Event::Discovered { mac, serial, step } => Event::Discovered {
                mac: mac.to_string(),
                serial,
                progress: step.convert(),
            },
            progress::Event::Forgotten { mac } => Event::Forgotten { mac: mac.to_string() },
        }
    }
}
