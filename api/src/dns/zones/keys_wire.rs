//! DNS keys as JSON: DNSSEC keys of zones, and TSIG keys of other servers and programs.

use super::master;
use super::wire::name;
use crate::wire::{Invalid, Time, time};
use onward_access::{ECDSA_P256, ED25519, ds};
use onward_statemachine::Millis;
use onward_statemachine::dns::zones::{self, Name};
use serde::{Deserialize, Serialize};
use std::net::{IpAddr, SocketAddr};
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

impl Algorithm {
    /// Its number in the registry of DNSSEC.
    pub(crate) fn number(self) -> u8 {
        match self {
            Algorithm::EcdsaP256 => ECDSA_P256,
            Algorithm::Ed25519 => ED25519,
        }
    }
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

impl Signing {
    pub(super) fn of(zone: &Name, signing: &zones::Signing) -> Self {
        let key = |key: &zones::SigningKey| SigningKey {
            tag: key.tag(),
            algorithm: key.algorithm,
            stage: match key.stage {
                zones::Stage::New => Stage::New,
                zones::Stage::Present => Stage::Present,
                zones::Stage::Old => Stage::Old,
            },
            ds: ds(&zone.wire(), &key.dnskey(), key.tag(), key.algorithm),
        };
        Signing {
            denial: match signing.denial {
                zones::Denial::Nsec => Denial::Nsec,
                zones::Denial::Nsec3 => Denial::Nsec3,
            },
            keys: signing.keys.iter().map(key).collect(),
            valid_until: time(Millis(u64::from(signing.expiration) * 1000)),
        }
    }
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

impl From<zones::Origin> for Origin {
    fn from(origin: zones::Origin) -> Self {
        Origin {
            servers: origin.servers.iter().map(SocketAddr::to_string).collect(),
            key: origin.key.map(|key| key.to_string()),
            checked: (origin.checked > Millis(0)).then(|| time(origin.checked)),
        }
    }
}

impl Origin {
    pub(super) fn command(self, zone: Name) -> Result<zones::Command, Invalid> {
        let server = |text: &String| {
            let address = text.parse::<IpAddr>().map(|ip| SocketAddr::from((ip, 53)));
            address.or_else(|_| text.parse()).map_err(|_| {
                let why = format!("`{text}` is no address, as 10.0.0.53 or 10.0.0.53:5353");
                Invalid::new("servers", why)
            })
        };
        if self.servers.is_empty() {
            return Err(Invalid::new("servers", "at least one is needed".to_owned()));
        }
        Ok(zones::Command::Follow {
            zone,
            servers: self.servers.iter().map(server).collect::<Result<_, _>>()?,
            key: self.key.as_deref().map(|key| named("key", key)).transpose()?,
        })
    }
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

impl From<zones::Hmac> for Hmac {
    fn from(hmac: zones::Hmac) -> Self {
        match hmac {
            zones::Hmac::Sha256 => Hmac::HmacSha256,
            zones::Hmac::Sha384 => Hmac::HmacSha384,
            zones::Hmac::Sha512 => Hmac::HmacSha512,
        }
    }
}

impl From<Hmac> for zones::Hmac {
    fn from(hmac: Hmac) -> Self {
        match hmac {
            Hmac::HmacSha256 => zones::Hmac::Sha256,
            Hmac::HmacSha384 => zones::Hmac::Sha384,
            Hmac::HmacSha512 => zones::Hmac::Sha512,
        }
    }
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

impl From<&zones::Grant> for Grant {
    fn from(grant: &zones::Grant) -> Self {
        let relative = |name: &Name| match name.inside(&grant.zone) {
            Some(inside) if inside.depth() > 0 => inside.to_string(),
            _ => "@".to_owned(),
        };
        Grant {
            zone: grant.zone.to_string(),
            transfer: grant.transfers,
            update: grant.updates,
            names: grant.names.iter().map(relative).collect(),
            types: grant.kinds.iter().copied().map(master::type_name).collect(),
        }
    }
}

impl TryFrom<Grant> for zones::Grant {
    type Error = Invalid;
    fn try_from(grant: Grant) -> Result<Self, Invalid> {
        let zone = name(&grant.zone)?;
        let owner = |text: &String| master::owner(&zone, text).map_err(|why| Invalid::new("names", why));
        let kind = |text: &String| {
            master::type_number(text)
                .ok_or_else(|| Invalid::new("types", format!("there is no type `{text}`")))
        };
        Ok(zones::Grant {
            names: grant.names.iter().map(owner).collect::<Result<_, _>>()?,
            kinds: grant.types.iter().map(kind).collect::<Result<_, _>>()?,
            transfers: grant.transfer,
            updates: grant.update,
            zone,
        })
    }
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

impl SetKey {
    pub(super) fn command(self, key: Name) -> Result<zones::Command, Invalid> {
        let grant = |(place, grant): (usize, Grant)| {
            let at = |error: Invalid| Invalid::new(format!("grants[{place}].{}", error.field), error.reason);
            zones::Grant::try_from(grant).map_err(at)
        };
        Ok(zones::Command::SetKey {
            name: key,
            hmac: self.algorithm.into(),
            secret: self.secret,
            grants: self
                .grants
                .into_iter()
                .enumerate()
                .map(grant)
                .collect::<Result<_, _>>()?,
        })
    }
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

impl From<(Name, zones::Key)> for Key {
    fn from((name, key): (Name, zones::Key)) -> Self {
        Key {
            name: name.to_string(),
            algorithm: key.hmac.into(),
            secret: key.secret,
            grants: key.grants.iter().map(Grant::from).collect(),
            created: key.created.0,
            modified: key.modified.0,
        }
    }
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

pub(super) fn named(field: &str, text: &str) -> Result<Name, Invalid> {
    text.parse()
        .map_err(|error: zones::DomainError| Invalid::new(field, error.to_string()))
}
