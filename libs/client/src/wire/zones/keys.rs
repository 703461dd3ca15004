//! DNS keys as JSON: DNSSEC keys of zones, and TSIG keys of other servers and programs.

use crate::wire::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A DNSSEC signing algorithm.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
#[schema(as = ZoneAlgorithm)]
pub enum Algorithm {
    /// ECDSA with P-256 and SHA-256, which all resolvers support.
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
    /// NSEC, which lists the adjacent names in the zone.
    #[default]
    Nsec,
    /// NSEC3, which uses hashed names to make zone enumeration harder.
    Nsec3,
}

/// Signs a zone with DNSSEC.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[schema(as = SignZone)]
pub struct Sign {
    /// The signing algorithm. Changing the algorithm generates a new key.
    pub algorithm: Algorithm,
    /// How the zone proves that a name does not exist.
    pub denial: Denial,
}

/// The rollover stage of a key. Keys sign in every stage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[schema(as = ZoneKeyStage)]
pub enum Stage {
    /// The key has been published and is propagating to resolvers.
    New,
    /// The key is current. The parent zone should publish its `DS` record.
    Present,
    /// The key is removed once the parent zone has the `DS` of its successor.
    Old,
}

/// A key that signs a zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ZoneKey)]
pub struct SigningKey {
    /// The key tag, which identifies the key in signatures.
    pub tag: u16,
    /// The key's DNSSEC algorithm number.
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
    /// The zone's signing keys.
    pub keys: Vec<SigningKey>,
    /// When the signatures expire. Onward renews them well before this time.
    pub valid_until: Time,
}

/// The primary servers of a secondary zone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ZoneOrigin)]
pub struct Origin {
    /// The addresses of the primary servers, tried in order. Include the port if it is not 53.
    pub servers: Vec<String>,
    /// The TSIG key used to sign requests to the primary servers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The last recorded time at which a primary server responded to a refresh check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checked: Option<Time>,
}

/// The TSIG algorithm that other servers and clients use to sign requests.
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
    /// The names that the permission applies to, relative to the zone. `*.apps` matches all names under `apps`.
    /// Default: all names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<String>,
    /// The record types that the permission applies to. Default: all types.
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
    /// The name of the secret that holds the key material, in base64 or key file format. If omitted, the cluster
    /// generates the key.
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
    /// The revision of the last change.
    pub modified: u64,
}

/// The credentials that a client needs to sign requests with a TSIG key.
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
