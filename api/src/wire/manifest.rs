//! Manifests: many objects over all domains, declared at once.

use super::Problem;
pub use crate::areas::{Declaration, KINDS};
pub use crate::deployments::apps::manifest::App;
pub use crate::services::{catalog::manifest::ServiceInstance, kv::manifest::Pair};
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
