//! Boots as JSON.

use crate::wire::Invalid;
use onward_statemachine::machines::boots;
use onward_statemachine::machines::netboot::KindError;
use onward_statemachine::machines::registry::Serial;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use utoipa::ToSchema;

/// Announces a boot, for which a machine may fetch each document with secrets once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AnnounceBoot)]
pub struct Announce {
    /// The serial of the machine.
    pub serial: String,
}

impl From<Announce> for boots::Command {
    fn from(Announce { serial }: Announce) -> Self {
        let serial = Serial::new(&serial);
        boots::Command::Announce { serial }
    }
}

/// A one-time override of a boot document.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = BootOnce)]
pub struct Once {
    /// The text of the template.
    pub body: String,
}

/// A one-time override of a boot document, in a batch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = BootOnceOf)]
pub struct OnceOf {
    /// The serial of the machine.
    pub serial: String,
    /// `ipxe`, `ignition`, `user-data`, `meta-data` or `network-config`.
    pub document: String,
    /// The text of the template; without it, the machine gets its usual document.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
}

impl TryFrom<OnceOf> for boots::Command {
    type Error = Invalid;
    fn try_from(once: OnceOf) -> Result<Self, Invalid> {
        let document = once.document.parse();
        Ok(boots::Command::SetOnce {
            serial: Serial::new(&once.serial),
            document: document.map_err(|error: KindError| Invalid::new("document", error.to_string()))?,
            body: once.body,
        })
    }
}

/// An event of a machine's boot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = BootEvent)]
pub enum Event {
    /// For an hour, the machine may fetch each document with secrets once.
    Announced {
        /// The serial of the machine.
        serial: String,
    },
    /// The machine was given a document with secrets.
    Given {
        /// The serial of the machine.
        serial: String,
        /// `ipxe`, `ignition`, `user-data`, `meta-data` or `network-config`.
        document: String,
        /// The machine's address.
        #[schema(value_type = String)]
        to: IpAddr,
    },
    /// A request for a document with secrets was denied.
    Denied {
        /// The serial of the machine.
        serial: String,
        /// `ipxe`, `ignition`, `user-data`, `meta-data` or `network-config`.
        document: String,
        /// The address that the request came from.
        #[schema(value_type = String)]
        to: IpAddr,
        /// Why, for people.
        reason: String,
    },
    /// The machine's next request for a document is rendered from another template.
    OnceSet {
        /// The serial of the machine.
        serial: String,
        /// `ipxe`, `ignition`, `user-data`, `meta-data` or `network-config`.
        document: String,
        /// The text of the template; without it, the machine gets its usual document.
        body: Option<String>,
    },
    /// The machine fetched its one-time document.
    OnceGiven {
        /// The serial of the machine.
        serial: String,
        /// `ipxe`, `ignition`, `user-data`, `meta-data` or `network-config`.
        document: String,
    },
}

impl From<boots::Event> for Event {
    fn from(event: boots::Event) -> Self {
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
