//! Boots as JSON.

use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use utoipa::ToSchema;

/// Announces a boot, which allows the machine to fetch each boot document that contains secrets once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AnnounceBoot)]
pub struct Announce {
    /// The machine's serial number.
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
    /// The machine's serial number.
    pub serial: String,
    /// The boot document type: `ipxe`, `ignition`, `user-data`, `meta-data` or `network-config`.
    pub document: String,
    /// The template text. If omitted, the machine receives its usual boot document.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
}

/// An event related to a machine's boot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = BootEvent)]
pub enum Event {
    /// A boot was announced. For one hour, the machine may fetch each boot document that contains secrets once.
    Announced {
        /// The machine's serial number.
        serial: String,
    },
    /// The machine fetched a boot document that contains secrets.
    Given {
        /// The machine's serial number.
        serial: String,
        /// The boot document type: `ipxe`, `ignition`, `user-data`, `meta-data` or `network-config`.
        document: String,
        /// The machine's address.
        #[schema(value_type = String)]
        to: IpAddr,
    },
    /// A request for a document with secrets was denied.
    Denied {
        /// The machine's serial number.
        serial: String,
        /// The boot document type: `ipxe`, `ignition`, `user-data`, `meta-data` or `network-config`.
        document: String,
        /// The address that the request came from.
        #[schema(value_type = String)]
        to: IpAddr,
        /// A human-readable reason.
        reason: String,
    },
    /// A one-time override was set for the machine's next request for a boot document.
    OnceSet {
        /// The machine's serial number.
        serial: String,
        /// The boot document type: `ipxe`, `ignition`, `user-data`, `meta-data` or `network-config`.
        document: String,
        /// The template text. If omitted, the machine receives its usual boot document.
        body: Option<String>,
    },
    /// The machine fetched its one-time document.
    OnceGiven {
        /// The machine's serial number.
        serial: String,
        /// The boot document type: `ipxe`, `ignition`, `user-data`, `meta-data` or `network-config`.
        document: String,
    },
}

/// What a machine receives when it boots over the network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = BootDocuments)]
pub struct Documents {
    pub documents: Vec<Document>,
}

/// The source of one of a machine's boot documents.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = BootDocument)]
pub struct Document {
    /// `ipxe`, `ignition`, `user-data`, `meta-data` or `network-config`.
    pub document: String,
    /// The template that matches the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template: Option<String>,
    /// Whether a one-time override replaces the template for the next request.
    pub overridden: bool,
}
