//! Certificates for HTTPS as JSON, without their keys.

use super::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A certificate, or the order of one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = HttpsCertificate)]
pub struct Certificate {
    /// The certificate's name: for one that is ordered, its host.
    pub name: String,
    /// The hosts that it is for; none before it is issued.
    pub hosts: Vec<String>,
    /// The start of its validity period. It is not presented earlier.
    pub begins: Option<Time>,
    /// The end of its life.
    pub ends: Option<Time>,
    /// The directory of the authority that issued it; null for one that was given.
    pub directory: Option<String>,
    /// When it is next ordered, if its host still needs it then.
    pub ordered_at: Option<Time>,
    /// Why the last order failed.
    pub failure: Option<String>,
    /// The revision at which it last changed.
    pub modified: u64,
}

/// A certificate that is given.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct GivenCertificate {
    /// The certificate and those of its issuers, as PEM.
    pub certificate: String,
    /// Its private key, as PEM.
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
    /// If the certificate is not valid yet: the time from which it is presented.
    pub valid_from: Option<Time>,
    /// Problems with the chain that may affect some clients.
    pub warnings: Vec<String>,
}

/// The authority of hosts without a better certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = IngressAuthority)]
pub struct Authority {
    /// What a client has to trust, as PEM.
    pub certificate: String,
}

/// An event of certificates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = CertificateEvent)]
pub enum Event {
    /// A certificate was issued or given.
    Put {
        name: String,
        hosts: Vec<String>,
        ends: Time,
    },
    Removed {
        name: String,
    },
    /// A new certificate was asked for.
    Due {
        name: String,
    },
    /// Every node answers an authority's challenge.
    Challenged {
        name: String,
    },
    /// An order has failed.
    Failed {
        name: String,
        reason: String,
        retry_at: Time,
    },
    /// The site has an account with this authority.
    AccountSet {
        directory: String,
    },
    /// The servers of a cluster that requires no access share a new authority.
    AuthoritySet {},
    /// An ACME order was created or has progressed; or it was abandoned, and is no longer pending.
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
