//! Manifests: many objects over all domains, declared at once.

use super::catalog::Spec;
use super::common::{Invalid, Problem, join_bytes};
use super::{ipam, latest, netboot, settings, zones};
use crate::spelling;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// Many objects, each a map with `kind` and the fields of its kind.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    /// The objects, in any order; none twice.
    #[schema(value_type = Vec<Declaration>)]
    pub objects: Vec<Value>,
    /// Only if none of these objects was modified after this revision: that of the plan that was looked at.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// The changes that applying a manifest would make.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Plan {
    /// One for each object, in the order in which they are applied.
    pub steps: Vec<Step>,
    /// How many objects would be created.
    pub create: u64,
    /// How many objects would change.
    pub update: u64,
    /// How many objects are already as declared.
    pub unchanged: u64,
    /// Why the log would refuse it now, if it would.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused: Option<Problem>,
    /// Problems that do not prevent applying, such as a boot template that fails for a machine that it selects. Only a
    /// plan has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// The effect of a manifest on one object.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Step {
    /// The action on the object.
    pub action: Action,
    /// The kind of the object: `machine`.
    pub kind: String,
    /// The object's name; empty for the address plan.
    pub name: String,
    /// The object as it is, if there is one and it would change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Declaration>)]
    pub before: Option<Value>,
    /// The object as it would be, if it would be changed or created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Declaration>)]
    pub after: Option<Value>,
    /// The fields that would change, as `labels.zone`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fields: Vec<Difference>,
    /// Whether it takes a deploy for the app to run as declared.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_deploy: bool,
}

/// The planned action on an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// The object will be created.
    Create,
    /// The object will be updated.
    Update,
    /// The object is as declared already.
    Unchanged,
}

/// A field that would change.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Difference {
    /// The field: `labels.zone`, `routes[0].host`.
    pub field: String,
    /// The current value, or null.
    #[schema(value_type = Object)]
    pub from: Value,
    /// The new value, or null.
    #[schema(value_type = Object)]
    pub to: Value,
    /// A unified diff without file headers, if both values are texts and at least one has several lines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub diff: Option<String>,
}

/// Objects as a manifest declares them.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Exported {
    /// The objects, each with its `kind`.
    #[schema(value_type = Vec<Declaration>)]
    pub objects: Vec<Value>,
}

/// One object of a manifest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[allow(clippy::large_enum_variant)] // clients make them as they are, and few live at a time
pub enum Declaration {
    /// The settings of the site.
    Settings(settings::Spec),
    /// The address plan.
    AddressPlan(ipam::AddressPlan),
    /// A machine.
    Machine(latest::machines::Spec),
    /// A boot template.
    BootTemplate(netboot::Spec),
    /// An instance of a service.
    #[serde(alias = "service")]
    ServiceInstance(ServiceInstance),
    /// A zone of DNS.
    Zone(zones::Spec),
    /// A key-value pair.
    Kv(Pair),
    /// An app.
    App(App),
}

/// The kinds of objects, as `kind` has them, in the order in which they are applied.
pub const KINDS: [&str; 8] = [
    "settings",
    "address_plan",
    "machine",
    "boot_template",
    "service_instance",
    "zone",
    "kv",
    "app",
];

impl Declaration {
    /// Decodes one object of a [`Manifest`].
    #[inline(never)]
    pub fn from_value(object: Value) -> serde_json::Result<Self> {
        serde_json::from_value(object)
    }

    /// The object's kind and name, which are unique within a manifest.
    pub fn id(&self) -> Result<(&'static str, String), Invalid> {
        Ok(match self {
            Declaration::Settings(_) => ("settings", String::new()),
            Declaration::AddressPlan(_) => ("address_plan", String::new()),
            Declaration::Machine(machine) => ("machine", machine.serial.clone()),
            Declaration::BootTemplate(template) => ("boot_template", template.name.clone()),
            Declaration::ServiceInstance(it) => {
                ("service_instance", format!("{}/{}", it.service, it.instance))
            }
            Declaration::Zone(zone) => {
                let name =
                    spelling::domain_name(&zone.name).map_err(|reason| Invalid::new("zone", reason))?;
                ("zone", name)
            }
            Declaration::Kv(pair) => {
                let key = join_bytes("key", pair.key.clone(), pair.key_base64.clone())?;
                ("kv", spelling::key(&key))
            }
            Declaration::App(app) => ("app", app.name.clone()),
        })
    }
}

/// An instance of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ManifestServiceInstance)]
pub struct ServiceInstance {
    /// The service's name: a DNS label, at most 63 characters.
    pub service: String,
    /// The instance's name in the service: a DNS label, at most 63 characters.
    pub instance: String,
    /// Where the instance is, and how clients are sent to it.
    pub spec: Spec,
}

/// A key-value pair.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ManifestPair)]
pub struct Pair {
    /// The key, where it is text; at most 2048 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The key as base64, where it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
    /// The value, where it is text; at most 1 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The value as base64, where it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
}

/// An app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ManifestApp)]
pub struct App {
    /// The app's name: a DNS label, at most 63 characters.
    pub name: String,
    /// The whole declaration of the app.
    pub spec: latest::apps::Spec,
}

#[cfg(test)]
mod tests {
    use super::super::event::Event;
    use super::*;

    /// The names in the lists match the serialized names of the types.
    #[test]
    fn names_are_written_as_they_are_listed() {
        let listed = |names: &[&str]| {
            let names: Vec<_> = names.iter().map(|name| format!("`{name}`")).collect();
            names.join(", ")
        };
        let event = serde_json::from_str::<Event>(r#"{"area": "?"}"#).expect_err("no area");
        assert!(event.to_string().contains(&listed(&Event::AREAS)), "{event}");
        // Only the server has the catalog of settings, so it checks their names.
        let settings = serde_json::from_value(serde_json::json!({"kind": "settings"}));
        assert!(matches!(settings, Ok(Declaration::Settings(_))));
        for kind in KINDS.iter().filter(|kind| **kind != "settings") {
            let object = serde_json::json!({"kind": kind, "?": 1});
            let error = serde_json::from_value::<Declaration>(object).expect_err("a field is unknown");
            assert!(!error.to_string().contains("variant"), "{error}");
        }
    }
}
