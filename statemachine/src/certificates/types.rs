use crate::core::{Millis, Revision, Table, Tables};
use crate::keys;
use serde::{Deserialize, Serialize};

/// The feature level from which on the log knows certificates.
pub const FEATURE_LEVEL: u32 = 10;
/// The feature level from which the log stores orders in progress and renewal times.
pub const ORDERS_FEATURE_LEVEL: u32 = 11;
/// The maximum length of an order's URL, in bytes.
pub const ORDER_URL_BYTES_MAX: usize = 2048;
/// The secret that servers keep, from which they derive the key that seals those of certificates.
pub const SEED: &str = "onward.certificates";
/// The most hosts of one certificate.
pub const HOSTS_MAX: usize = 250;
/// The most bytes of a chain with its key.
pub const PAIR_BYTES_MAX: usize = 64 << 10;

/// A certificate, or the order of one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificate {
    pub issued: Option<Issued>,
    pub challenge: Option<Challenge>,
    /// How the orders ended since it was last issued.
    pub failure: Option<Failure>,
    /// Whether somebody asked for a new one ahead of time.
    pub is_due: bool,
    pub modified: Revision,
}

/// What a certificate says.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Issued {
    /// DNS names in lower case; one may begin with `*.`.
    pub hosts: Vec<String>,
    pub begins: Millis,
    pub ends: Millis,
    /// The ACME directory that it came from; `None` for one that was given.
    pub directory: Option<String>,
}

impl Issued {
    /// When two thirds of its life are over.
    pub fn renewed_at(&self) -> Millis {
        Millis(self.begins.0 + self.ends.since(self.begins) / 3 * 2)
    }

    /// Whether `now` is within its validity period.
    pub fn is_valid(&self, now: Millis) -> bool {
        self.begins <= now && now < self.ends
    }

    /// Whether it was given and has not ended, so that none is ordered in its place.
    pub fn stands(&self, now: Millis) -> bool {
        self.directory.is_none() && now < self.ends
    }
}

/// A certificate with its issuers, and its private key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pair {
    /// As PEM.
    pub chain: String,
    #[serde(with = "crate::core::bytes_field")]
    pub sealed_key: Vec<u8>,
}

/// What an authority asks of the ingress. Neither part is a secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Challenge {
    pub token: String,
    /// The key authorization (RFC 8555, section 8.1).
    pub answer: String,
}

/// An ACME order in progress, with all that another leader needs to finish it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingOrder {
    /// The ACME directory of the CA.
    pub directory: String,
    pub url: String,
    /// The private key of the future certificate.
    #[serde(with = "crate::core::bytes_field")]
    pub sealed_key: Vec<u8>,
    pub created: Millis,
    /// Whether the CA has been asked to validate a challenge.
    pub is_answered: bool,
    /// The value of the `dns-01` record, until the record is removed.
    pub dns_value: Option<String>,
}

/// Orders that failed in a row.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    pub count: u32,
    /// Of the last one.
    pub reason: String,
    pub retry_at: Millis,
}

/// Who issues certificates.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Issuers {
    /// In a cluster that requires no access: the certificate of the authority whose key its servers share, as PEM.
    pub authority: Option<String>,
    pub account: Option<Account>,
    /// When a certificate or the authority last changed.
    pub changed: Revision,
}

/// The site's account with an ACME authority.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    pub directory: String,
    #[serde(with = "crate::core::bytes_field")]
    pub sealed: Vec<u8>,
}

pub(super) const CERTIFICATES: Table<String, Certificate> = Table::new(keys::CERTIFICATES, "certificates");
pub(super) const PAIRS: Table<String, Pair> = Table::new(keys::CERTIFICATE_PAIRS, "certificate pairs");
pub(super) const HOSTS: Table<(String, String), ()> =
    Table::new(keys::CERTIFICATE_HOSTS, "certificate hosts");
pub(super) const ISSUERS: Table<(), Issuers> = Table::new(keys::CERTIFICATE_ISSUERS, "certificate issuers");
pub(super) const ORDERS: Table<String, PendingOrder> =
    Table::new(keys::CERTIFICATE_ORDERS, "certificate orders");
pub(super) const RENEWALS: Table<String, Millis> =
    Table::new(keys::CERTIFICATE_RENEWALS, "certificate renewals");
/// When each certificate was last replaced by another one. There are no rows from before feature level 13.
pub(super) const KEYS: Table<String, Revision> = Table::new(keys::CERTIFICATE_KEYS, "certificate keys");
/// When the account last got a key. There is no row from before feature level 13.
pub(super) const ACCOUNT_KEY: Table<(), Revision> = Table::new(keys::ACME_ACCOUNT_KEY, "acme account key");

/// This area's tables.
pub(crate) const TABLES: Tables = &[
    &CERTIFICATES,
    &PAIRS,
    &HOSTS,
    &ISSUERS,
    &ORDERS,
    &RENEWALS,
    &KEYS,
    &ACCOUNT_KEY,
];
