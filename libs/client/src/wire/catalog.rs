//! Services and their instances.

use super::common::Time;
use super::{known, text};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use utoipa::ToSchema;

/// The specification of a service instance, without its name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ServiceInstanceSpec)]
pub struct Spec {
    /// The instance's IP address. Must identify a single host.
    #[schema(value_type = String)]
    pub address: IpAddr,
    /// The port of the instance: 1 to 65535.
    pub port: u16,
    /// The port name used in DNS, such as `http` for `_http._tcp`. Maximum: 15 characters. Default: the service name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port_name: Option<String>,
    /// Tags that clients can use to filter instances. Maximum: 32 tags.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub tags: BTreeSet<String>,
    /// The instance's relative share of traffic among instances with the same priority. Default: 1.
    #[serde(default = "weight", skip_serializing_if = "is_weight")]
    pub weight: u16,
    /// The instance's priority. Clients prefer lower values. Default: 0.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub priority: u16,
    /// Key-value metadata for clients. Maximum: 64 entries, 512 bytes per value.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "text::map"
    )]
    pub metadata: BTreeMap<String, String>,
    /// The time to live, in milliseconds (1 second to 24 hours). The instance becomes critical unless it is renewed
    /// within this time. If omitted, the instance stays passing until its health is set explicitly.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
    /// How long the instance may stay critical before it is deregistered, in milliseconds (1 second to 30 days). If
    /// omitted, the instance is not deregistered automatically.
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
    /// The instance's address, port and service discovery options.
    pub spec: Spec,
    /// Precondition: the instance's `modified` revision must equal this value. Use 0 to require that the instance does
    /// not exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// Registers several service instances atomically.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = RegisterServices)]
pub struct Register {
    /// The instances to register (1 to 4096), without duplicates.
    pub registrations: Vec<Registration>,
}

/// Identifies a service instance.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ServiceInstanceId)]
pub struct Id {
    /// The service's name.
    pub service: String,
    /// The instance's name in the service.
    pub instance: String,
    /// Precondition: the instance's `modified` revision must equal this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// The health of an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = ServiceHealth)]
pub enum Health {
    /// The instance is healthy.
    Passing,
    /// The instance is unhealthy, or its TTL expired.
    Critical,
}

/// Sets the health of a service instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetHealth {
    /// The instance's health status.
    pub health: Health,
}

/// Turns maintenance mode on or off for a service instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetMaintenance {
    /// Whether the instance is in maintenance mode.
    pub on: bool,
}

/// Sets the health of a service instance, as part of a batch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SetServiceHealth)]
pub struct SetInstanceHealth {
    /// The service's name.
    pub service: String,
    /// The instance's name in the service.
    pub instance: String,
    /// The instance's health status.
    pub health: Health,
}

/// Turns maintenance mode on or off for a service instance, as part of a batch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SetServiceMaintenance)]
pub struct SetInstanceMaintenance {
    /// The service's name.
    pub service: String,
    /// The instance's name in the service.
    pub instance: String,
    /// Whether the instance is in maintenance mode.
    pub on: bool,
    /// Precondition: the instance's `modified` revision must equal this value.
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
    /// The number of instances available to clients.
    pub serving: u32,
    /// The revision at which the service's first instance was registered.
    pub created: u64,
    /// The revision of the last change to any instance of the service.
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
    /// The instance's health status.
    pub health: Health,
    /// Whether the instance is in maintenance mode.
    pub maintenance: bool,
    /// Whether the instance is available to clients.
    pub serving: bool,
    /// When the instance last renewed its TTL.
    pub renewed: Time,
    /// When the instance becomes critical, or is deregistered, unless it renews.
    pub deadline: Option<Time>,
    /// The revision at which the instance was first registered.
    pub created: u64,
    /// The revision of the last registration or manual change. Use this value in `If-Match`.
    pub modified: u64,
    /// The revision of the last health change.
    pub health_since: u64,
    /// The instance's health check, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<Check>,
    /// Why the instance is failing its health check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check_failure: Option<String>,
}

/// A health check that the cluster runs. An instance is critical after two consecutive failures, and passes again after one
/// success.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[schema(as = ServiceCheck)]
pub struct Check {
    /// The path of an HTTP GET request, which must return a status from 200 to 399. If omitted, the check opens a TCP connection.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http_path: Option<String>,
    /// The time between two checks, in milliseconds (minimum 500). Default: 10000.
    pub interval_ms: u64,
    /// How long a check may take, in milliseconds (100 to 60000). Default: 2000.
    pub timeout_ms: u64,
}

impl Default for Check {
    fn default() -> Self {
        Check {
            http_path: None,
            interval_ms: 10_000,
            timeout_ms: 2_000,
        }
    }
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

/// An event related to a service instance.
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
        /// The new registration.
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
        /// The new health status.
        health: Health,
        /// Why the instance changed.
        cause: Cause,
    },
    /// An operator turned maintenance mode on or off for the instance.
    MaintenanceSet {
        /// The service's name.
        service: String,
        /// The instance's name in the service.
        instance: String,
        /// Whether the instance is in maintenance mode.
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
    /// The health check of an instance was set or removed.
    CheckSet {
        /// The service's name.
        service: String,
        /// The instance's name.
        instance: String,
        /// The new check. Omitted if it was removed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        check: Option<Check>,
    },
}
