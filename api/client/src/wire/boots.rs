//! Boots as JSON.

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
