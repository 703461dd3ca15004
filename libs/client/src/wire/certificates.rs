//! Certificates for HTTPS as JSON, without their keys.

use super::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A certificate, or a pending ACME order for a certificate.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = HttpsCertificate)]
pub struct Certificate {
    /// The certificate's name. An ACME certificate is named after its host.
    pub name: String,
    /// The hosts that the certificate covers. Empty until it is issued.
    pub hosts: Vec<String>,
    /// When the certificate becomes valid. The certificate is not served before this time.
    pub begins: Option<Time>,
    /// When the certificate expires.
    pub ends: Option<Time>,
    /// The ACME directory URL of the issuing CA; null for an uploaded certificate.
    pub directory: Option<String>,
    /// When the next ACME order is due, provided that the host still needs a certificate.
    pub ordered_at: Option<Time>,
    /// Why the last order failed.
    pub failure: Option<String>,
    /// The revision of the last change.
    pub modified: u64,
}

/// A certificate to upload.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct GivenCertificate {
    /// The certificate chain, in PEM format.
    pub certificate: String,
    /// The certificate's private key, in PEM format.
    pub key: String,
}

/// The result of uploading a certificate.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = CertificateUpload)]
pub struct Upload {
    /// The hosts that the certificate covers.
    pub hosts: Vec<String>,
    /// When Onward will start serving the certificate, if it is not valid yet.
    pub valid_from: Option<Time>,
    /// Problems with the chain that may affect some clients.
    pub warnings: Vec<String>,
}

/// The internal CA that issues certificates for hosts without an ACME or uploaded certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = IngressAuthority)]
pub struct Authority {
    /// The CA certificate that clients must trust, in PEM format.
    pub certificate: String,
}

/// An event related to certificates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = CertificateEvent)]
pub enum Event {
    /// A certificate was issued or uploaded.
    Put {
        name: String,
        hosts: Vec<String>,
        ends: Time,
    },
    Removed {
        name: String,
    },
    /// A new certificate was requested.
    Due {
        name: String,
    },
    /// The response to an ACME challenge was published to all nodes.
    Challenged {
        name: String,
    },
    /// An ACME order failed.
    Failed {
        name: String,
        reason: String,
        retry_at: Time,
    },
    /// An ACME account was registered with a CA.
    AccountSet {
        directory: String,
    },
    /// A new internal CA was created for the servers of an open cluster.
    AuthoritySet {},
    /// An ACME order was created, updated or abandoned. An abandoned order is no longer pending.
    OrderSet {
        name: String,
        pending: bool,
    },
    /// The CA has suggested a renewal time.
    RenewalScheduled {
        name: String,
        renew_at: Time,
    },
}
