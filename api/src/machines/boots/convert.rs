//! Conversions to and from [`wire::boots`](crate::wire::boots).

use crate::convert::{ConvertFrom, TryConvertFrom};
use crate::wire::Invalid;
use crate::wire::boots::{Announce, Event, OnceOf};
use onward_statemachine::machines::boots;
use onward_statemachine::machines::netboot::KindError;
use onward_statemachine::machines::registry::Serial;

impl ConvertFrom<Announce> for boots::Command {
    fn convert_from(Announce { serial }: Announce) -> Self {
        let serial = Serial::new(&serial);
        boots::Command::Announce { serial }
    }
}

impl TryConvertFrom<OnceOf> for boots::Command {
    fn try_convert_from(once: OnceOf) -> Result<Self, Invalid> {
        let document = once.document.parse();
        Ok(boots::Command::SetOnce {
            serial: Serial::new(&once.serial),
            document: document.map_err(|error: KindError| Invalid::new("document", error.to_string()))?,
            body: once.body,
        })
    }
}

impl ConvertFrom<boots::Event> for Event {
    fn convert_from(event: boots::Event) -> Self {
        match event {
            boots::Event::Announced { serial } => Event::Announced { serial: serial.0 },
            boots::Event::Given { serial, document, to } => Event::Given {
                serial: serial.0,
                document: document.to_string(),
                to,
            },
            boots::Event::Denied {
                serial,
                document,
                to,
                why,
            } => Event::Denied {
                serial: serial.0,
                document: document.to_string(),
                to,
                reason: why.to_string(),
            },
            boots::Event::OnceSet {
                serial,
                document,
                body,
            } => Event::OnceSet {
                serial: serial.0,
                document: document.to_string(),
                body,
            },
            boots::Event::OnceGiven { serial, document } => Event::OnceGiven {
                serial: serial.0,
                document: document.to_string(),
            },
        }
    }
}
