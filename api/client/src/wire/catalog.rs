//! Services and their instances.

use super::common::Time;
use super::{known, text};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use utoipa::ToSchema;

/// The declaration of a service instance, without its name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ServiceInstanceSpec)]
pub struct Spec {
    /// The instance's address: that of one host.
    #[schema(value_type = String)]
    pub address: IpAddr,
    /// The port of the instance: 1 to 65535.
    pub port: u16,
    /// The name of the port in DNS (`http` for `_http._tcp`), at most 15 characters; the service's if not said.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port_name: Option<String>,
    /// Words by which clients choose among instances: at most 32.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub tags: BTreeSet<String>,
    /// The instance's share among those of the same priority; 1 if not said.
    #[serde(default = "weight", skip_serializing_if = "is_weight")]
    pub weight: u16,
    /// Clients use the instances with the lowest priority first; 0 if not said.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub priority: u16,
    /// Texts by name, for clients: at most 64, each of at most 512 bytes.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "text::map"
    )]
    pub metadata: BTreeMap<String, String>,
    /// The instance becomes critical when it is not renewed for this long, in ms; without it, it passes until its
    /// health is set otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
    /// The instance is deregistered when it was critical for so long, in ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deregister_after_ms: Option<u64>,
}

const WEIGHT_DEFAULT: u16 = 1;

fn weight() -> u16 {
    WEIGHT_DEFAULT
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "the signature is serde's")]
fn is_weight(weight: &u16) -> bool {
    *weight == WEIGHT_DEFAULT
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "the signature is serde's")]
fn is_zero(priority: &u16) -> bool {
    *priority == 0
}

/// Registers or updates one instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Registration {
    /// The service's name: a DNS label, at most 63 characters.
    pub service: String,
    /// The instance's name in the service: a DNS label, at most 63 characters.
    pub instance: String,
    /// Where the instance is, and how clients are sent to it.
    pub spec: Spec,
    /// Only if the instance's `modified` is this; 0 for "does not exist".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// Registers instances of services: all of them or none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = RegisterServices)]
pub struct Register {
    /// 1 to 4096 instances, each once.
    pub registrations: Vec<Registration>,
}

/// Names one instance of a service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ServiceInstanceId)]
pub struct Id {
    /// The service's name.
    pub service: String,
    /// The instance's name in the service.
    pub instance: String,
    /// Only if the instance's `modified` is this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// The health of an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = ServiceHealth)]
pub enum Health {
    /// The instance can serve.
    Passing,
    /// The instance cannot serve, or did not renew in time.
    Critical,
}

/// Sets the health of a service instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetHealth {
    /// Whether the instance can serve.
    pub health: Health,
}

/// Takes an instance out of service, or puts it back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetMaintenance {
    /// Whether the instance is out of service.
    pub on: bool,
}

/// As [`SetHealth`], of the instance that it names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SetServiceHealth)]
pub struct SetInstanceHealth {
    /// The service's name.
    pub service: String,
    /// The instance's name in the service.
    pub instance: String,
    /// Whether the instance can serve.
    pub health: Health,
}

/// As [`SetMaintenance`], of the instance that it names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SetServiceMaintenance)]
pub struct SetInstanceMaintenance {
    /// The service's name.
    pub service: String,
    /// The instance's name in the service.
    pub instance: String,
    /// Whether the instance is out of service.
    pub on: bool,
    /// Only if the instance's `modified` is this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// A service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Service {
    /// The service's name.
    pub name: String,
    /// How many instances are registered.
    pub instances: u32,
    /// How many of them clients are sent to.
    pub serving: u32,
    /// The revision at which it got its first instance.
    pub created: u64,
    /// The revision at which any of its instances last changed.
    pub modified: u64,
}

/// An instance of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ServiceInstance)]
pub struct Instance {
    /// The service's name.
    pub service: String,
    /// The instance's name in the service.
    pub instance: String,
    /// The latest registration.
    #[serde(deserialize_with = "known::fields")]
    pub spec: Spec,
    /// Whether the instance can serve.
    pub health: Health,
    /// Whether an operator took it out of service.
    pub maintenance: bool,
    /// Whether clients are sent to it.
    pub serving: bool,
    /// When the instance last renewed its TTL.
    pub renewed: Time,
    /// When the instance becomes critical, or is deregistered, unless it renews.
    pub deadline: Option<Time>,
    /// The revision at which it was first registered.
    pub created: u64,
    /// The revision at which it was last registered or changed by hand: what `If-Match` compares with.
    pub modified: u64,
    /// The revision at which its health last changed.
    pub health_since: u64,
}

/// Why an instance changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// A client requested the change.
    Asked,
    /// The instance renewed its TTL.
    Renewed,
    /// The instance did not renew in time.
    Expired,
}

/// An event of a service instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = ServiceEvent)]
pub enum Event {
    /// The instance was registered or updated.
    Registered {
        /// The service's name.
        service: String,
        /// The instance's name in the service.
        instance: String,
        /// The registration from now on.
        #[serde(deserialize_with = "known::fields")]
        spec: Spec,
    },
    /// The instance renewed its TTL.
    Renewed {
        /// The service's name.
        service: String,
        /// The instance's name in the service.
        instance: String,
    },
    /// The instance became passing or critical.
    HealthChanged {
        /// The service's name.
        service: String,
        /// The instance's name in the service.
        instance: String,
        /// The health from now on.
        health: Health,
        /// Why the instance changed.
        cause: Cause,
    },
    /// An operator took it out of service, or put it back.
    MaintenanceSet {
        /// The service's name.
        service: String,
        /// The instance's name in the service.
        instance: String,
        /// Whether the instance is out of service now.
        on: bool,
    },
    /// The instance was deregistered.
    Deregistered {
        /// The service's name.
        service: String,
        /// The instance's name in the service.
        instance: String,
        /// Why the instance changed.
        cause: Cause,
    },
}
