//! DNS keys as JSON: DNSSEC keys of zones, and TSIG keys of other servers and programs.

use crate::wire::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A DNSSEC signing algorithm.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
#[schema(as = ZoneAlgorithm)]
pub enum Algorithm {
    /// ECDSA with P-256 and SHA-256, which every resolver knows.
    #[default]
    EcdsaP256,
    /// Ed25519.
    Ed25519,
}

/// How the zone proves that a name does not exist.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[schema(as = ZoneDenial)]
pub enum Denial {
    /// NSEC: by the neighbouring names.
    #[default]
    Nsec,
    /// NSEC3: by the hashes of the neighbouring names, so that the zone is harder to list.
    Nsec3,
}

/// Signs a zone with DNSSEC.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[schema(as = SignZone)]
pub struct Sign {
    /// The signing algorithm; changing it starts a new key.
    pub algorithm: Algorithm,
    /// How the zone proves that a name does not exist.
    pub denial: Denial,
}

/// The rollover stage of a key. Keys sign in every stage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[schema(as = ZoneKeyStage)]
pub enum Stage {
    /// The key is published, so that resolvers learn it.
    New,
    /// The parent zone should have the key's `DS`.
    Present,
    /// The key is removed once the parent zone has the `DS` of its successor.
    Old,
}

/// A key that signs a zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ZoneKey)]
pub struct SigningKey {
    /// The number by which signatures name it.
    pub tag: u16,
    /// The key's algorithm, by the number in the registry of DNSSEC.
    pub algorithm: u8,
    /// The key's rollover stage.
    pub stage: Stage,
    /// The data of the key's `DS` record, for the parent zone.
    pub ds: String,
}

/// How a zone is signed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ZoneSigning)]
pub struct Signing {
    /// How the zone proves that a name does not exist.
    pub denial: Denial,
    /// The keys.
    pub keys: Vec<SigningKey>,
    /// Until when signatures are valid; they are renewed long before.
    pub valid_until: Time,
}

/// The primary servers of a secondary zone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ZoneOrigin)]
pub struct Origin {
    /// Addresses, with a port if it is not 53; asked in this order.
    pub servers: Vec<String>,
    /// The TSIG key that signs requests to them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// When a primary last answered a check, as far as the log knows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checked: Option<Time>,
}

/// The TSIG algorithm with which other servers and programs sign their requests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
#[schema(as = DnsKeyAlgorithm)]
pub enum Hmac {
    /// HMAC with SHA-256.
    #[default]
    HmacSha256,
    /// HMAC with SHA-384.
    HmacSha384,
    /// HMAC with SHA-512.
    HmacSha512,
}

/// The permissions of a key on a zone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = DnsKeyGrant)]
pub struct Grant {
    /// The name of the zone.
    pub zone: String,
    /// Whether the key may transfer the zone (AXFR, IXFR).
    #[serde(default)]
    pub transfer: bool,
    /// Whether the key may change records (RFC 2136).
    #[serde(default)]
    pub update: bool,
    /// Only these names, relative to the zone; `*.apps` stands for all below `apps`. All names if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<String>,
    /// Only these types; all if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub types: Vec<String>,
}

/// Creates or updates a TSIG key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SetDnsKey)]
pub struct SetKey {
    /// The key's HMAC algorithm.
    #[serde(default)]
    pub algorithm: Hmac,
    /// The name of the secret that holds the key material, in Base64 or as a key file; without it, the cluster
    /// generates the material.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
    /// The key's permissions.
    pub grants: Vec<Grant>,
}

/// A TSIG key, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = DnsKey)]
pub struct Key {
    /// The key's name.
    pub name: String,
    /// The key's HMAC algorithm.
    pub algorithm: Hmac,
    /// The name of the secret that holds the key material, unless the cluster generated it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
    /// The key's permissions.
    pub grants: Vec<Grant>,
    /// The revision at which the key was created.
    pub created: u64,
    /// The revision at which it last changed.
    pub modified: u64,
}

/// The credentials that a program needs to sign with a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = DnsKeySecret)]
pub struct KeySecret {
    /// The name of the key.
    pub name: String,
    /// The key's HMAC algorithm.
    pub algorithm: Hmac,
    /// The key's secret, in Base64.
    pub secret: String,
}
