//! Boot templates.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// The declaration of a boot template.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = BootTemplateSpec)]
pub struct Spec {
    /// The template's name: a DNS label, at most 63 characters.
    pub name: String,
    /// The kind of document that the template renders: `ipxe`, `ignition`, `user-data`, `meta-data` or
    /// `network-config`.
    pub makes: String,
    /// For which machines, as `role=worker,rack in (1, 2)`; all of them where it is empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub selector: String,
    /// The highest priority wins where several templates select a machine.
    #[serde(default)]
    pub priority: i32,
    /// The text of the template, at most 256 KiB.
    pub body: String,
}

/// A boot template.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BootTemplate)]
pub struct Template {
    /// The template's name.
    pub name: String,
    /// The kind of document that the template renders: `ipxe`, `ignition`, `user-data`, `meta-data` or
    /// `network-config`.
    pub makes: String,
    /// For which machines, as `role=worker`; for all where it is empty.
    pub selector: String,
    /// The highest priority wins where several templates select a machine.
    pub priority: i32,
    /// The size of the body, in bytes.
    pub body_bytes: u64,
    /// The template's body; lists leave it out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
    /// How often it was changed, from 1.
    pub generation: u64,
    /// The revision at which the template was created.
    pub created: u64,
    /// The revision at which it was last changed: what `If-Match` compares with.
    pub modified: u64,
}

/// The earlier versions of a boot template.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BootTemplateVersions)]
pub struct Versions {
    /// Newest first, with their bodies.
    pub versions: Vec<Template>,
}

/// A change to preview.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = BootChange)]
pub struct Change {
    /// Declarations, as in a manifest.
    #[schema(value_type = Vec<Object>)]
    pub objects: Vec<Value>,
    /// Of which machines, as `role=worker`; of all where it is empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub selector: String,
}

/// The effect of a change on the documents of machines.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BootChanges)]
pub struct Changes {
    /// The documents that would differ; machines with the same change are grouped.
    pub changes: Vec<Difference>,
    /// How many machines were looked at.
    pub machines: usize,
    /// Whether there are more machines, which were not compared.
    pub more: bool,
}

/// How a document would change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BootDifference)]
pub struct Difference {
    /// `ipxe`, `ignition`, `user-data`, `meta-data` or `network-config`.
    pub document: String,
    /// The serials of the machines.
    pub machines: Vec<String>,
    /// The difference for the first of them, as `diff -u` writes it.
    pub diff: String,
    /// Why that machine would get no document any more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

/// Creates or replaces a boot template.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SetBootTemplate)]
pub struct Set {
    /// The whole template.
    pub template: Spec,
    /// Only if the template's `modified` is this; 0 for "does not exist".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// Deletes a boot template.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = DeleteBootTemplate)]
pub struct Delete {
    /// The template's name.
    pub name: String,
    /// Only if the template's `modified` is this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// An event of a boot template.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = BootTemplateEvent)]
pub enum Event {
    /// A template was created or changed.
    TemplateSet {
        /// The template's name.
        name: String,
        /// The kind of document that the template renders.
        makes: String,
        /// For which machines; for all where it is empty.
        selector: String,
        /// The highest wins where several templates choose a machine.
        priority: i32,
        /// The text of the template.
        body: String,
    },
    /// A template was deleted.
    TemplateDeleted {
        /// The template's name.
        name: String,
    },
}
