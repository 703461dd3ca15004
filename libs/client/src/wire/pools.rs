//! Node pools: cloud machines that join as agents.

use super::common::Time;
use super::latest::apps::Reserve;
use super::{known, text};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use utoipa::ToSchema;

/// An amount of money, in millionths. It is a decimal number in JSON.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Price(pub u64);

const MICROS: f64 = 1e6;

impl Price {
    pub fn times(self, factor: u32) -> Price {
        Price(self.0.saturating_mul(factor.into()))
    }

    pub fn is_zero(&self) -> bool {
        self.0 == 0
    }
}

impl FromStr for Price {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.trim().parse::<f64>() {
            Ok(amount @ 0.0..=1e9) => Ok(Price((amount * MICROS).round() as u64)),
            _ => {
                Err("expected a price such as 0.096, with a decimal point and no currency symbol".to_owned())
            }
        }
    }
}

/// With at least two decimal places.
impl fmt::Display for Price {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fraction = format!("{:06}", self.0 % 1_000_000);
        write!(f, "{}.{:0<2}", self.0 / 1_000_000, fraction.trim_end_matches('0'))
    }
}

impl Serialize for Price {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_f64(self.0 as f64 / MICROS)
    }
}

impl<'de> Deserialize<'de> for Price {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = serde_json::Value::deserialize(deserializer)?;
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        text.parse().map_err(D::Error::custom)
    }
}

/// The declaration of a node pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = NodePoolSpec)]
pub struct Spec {
    /// The pool's name: a DNS label, at most 40 characters. Its nodes get the label `pool=NAME`.
    pub name: String,
    /// `ec2`, or the name of a hook in the `pools` subdirectory of `apps.hooks_dir`.
    pub provider: String,
    /// The provider's options for new machines, such as `region`, `image` and `instance_type`.
    #[serde(
        default,
        deserialize_with = "text::map",
        skip_serializing_if = "BTreeMap::is_empty"
    )]
    pub template: BTreeMap<String, String>,
    /// The name of the secret that contains the provider's credentials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_secret: Option<String>,
    /// The minimum number of machines. Default: 0.
    #[serde(default)]
    pub min: u32,
    /// The maximum number of machines, at most 200.
    pub max: u32,
    /// Whether the pool grows while replicas are pending and shrinks when machines are idle. Default: false.
    #[serde(default)]
    pub autoscale: bool,
    /// The price of one machine for one hour, for cost estimates. Onward does not look it up.
    #[serde(default, skip_serializing_if = "Price::is_zero")]
    #[schema(value_type = f64)]
    pub hourly_price: Price,
    /// The currency of `hourly_price`. Default: `USD`.
    #[serde(default = "default_currency")]
    pub currency: String,
    /// Additional labels for new nodes.
    #[serde(
        default,
        deserialize_with = "text::map",
        skip_serializing_if = "BTreeMap::is_empty"
    )]
    pub labels: BTreeMap<String, String>,
    /// Whether new agents build apps.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub builder: bool,
    /// Whether new agents serve the ingress.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ingress: bool,
    /// A shell script that runs as root on each new machine before the agent is installed. Maximum: 8 KiB.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub setup: String,
    /// The API URLs at which the machines reach the servers. Default: the URLs that the servers advertise.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub servers: Vec<String>,
    /// How long a machine may take to join, or stay lost, before it is terminated, in seconds. Default: 900.
    #[serde(default = "default_join_timeout_s")]
    pub join_timeout_s: u32,
    /// How long a machine must be idle before autoscaling removes it, in seconds. Default: 600.
    #[serde(default = "default_idle_timeout_s")]
    pub idle_timeout_s: u32,
}

fn default_currency() -> String {
    "USD".to_owned()
}

fn default_join_timeout_s() -> u32 {
    900
}

fn default_idle_timeout_s() -> u32 {
    600
}

impl Spec {
    /// A reminder if this declaration may create other machines than `before` did, at the same declared price.
    pub fn price_reminder(&self, before: &Spec) -> Option<String> {
        let is_changed = self.template != before.template || self.provider != before.provider;
        (is_changed && self.hourly_price == before.hourly_price && !self.hourly_price.is_zero()).then(|| {
            format!(
                "the template of node pool `{}` changes, but its hourly price is still {} {}; check that the price is right",
                self.name, self.hourly_price, self.currency
            )
        })
    }

    /// A declaration whose other fields have their defaults.
    pub fn new(name: String, provider: String, max: u32) -> Self {
        Spec {
            name,
            provider,
            template: BTreeMap::new(),
            credentials_secret: None,
            min: 0,
            max,
            autoscale: false,
            hourly_price: Price::default(),
            currency: default_currency(),
            labels: BTreeMap::new(),
            builder: false,
            ingress: false,
            setup: String::new(),
            servers: Vec::new(),
            join_timeout_s: default_join_timeout_s(),
            idle_timeout_s: default_idle_timeout_s(),
        }
    }
}

/// A node pool and its machines.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = NodePool)]
pub struct Pool {
    /// The pool's declaration.
    #[serde(deserialize_with = "known::fields")]
    pub spec: Spec,
    /// The number of machines that the pool should have.
    pub size: u32,
    /// `new` until the provider was called with the current declaration, and then `active`; `paused` after a restore; or
    /// `deleting`.
    pub state: String,
    /// Why the pool cannot create or terminate machines, if it cannot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The value that marks the pool's machines at the provider.
    pub tag: String,
    /// The reservable resources of the last machine that joined with the current template.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine_capacity: Option<Reserve>,
    /// The machines, oldest first.
    pub machines: Vec<Machine>,
    /// The revision at which the pool was created.
    pub created: u64,
    /// The revision of the last change to the declaration. Use this value in `If-Match`.
    pub modified: u64,
}

/// The values of [`Machine::state`].
pub const MACHINE_STATES: [&str; 6] = [
    "requested",
    "starting",
    "ready",
    "lost",
    "draining",
    "terminating",
];

/// A machine of a node pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = NodePoolMachine)]
pub struct Machine {
    /// The name of the machine and of its agent.
    pub name: String,
    /// `requested`, `starting`, `ready`, `lost`, `draining` or `terminating`.
    pub state: String,
    /// Why the machine is being terminated, or what its drain is waiting for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The provider's ID for the machine, once it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The node ID of its agent, once it has joined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<u64>,
    /// When the machine was requested.
    pub requested_at: Time,
}

/// The new size of a node pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = NodePoolSize)]
pub struct Size {
    /// The number of machines, between the pool's `min` and `max`.
    pub size: u32,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prices_keep_their_decimal_value() {
        for (json, shown) in [
            ("0.096", "0.096"),
            ("\"0.0104\"", "0.0104"),
            ("3", "3.00"),
            ("1.1", "1.10"),
        ] {
            let price: Price = serde_json::from_str(json).unwrap();
            assert_eq!(price.to_string(), shown);
            assert_eq!(
                serde_json::from_value::<Price>(serde_json::json!(price)).unwrap(),
                price
            );
        }
        for wrong in ["-1", "0,096", "$1", "NaN", "inf", ""] {
            assert!(wrong.parse::<Price>().is_err(), "{wrong}");
        }
    }
}
