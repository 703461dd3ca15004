//! Boot templates.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// The specification of a boot template.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = BootTemplateSpec)]
pub struct Spec {
    /// The template's name: a DNS label, at most 63 characters.
    pub name: String,
    /// The kind of document that the template renders: `ipxe`, `ignition`, `user-data`, `meta-data` or
    /// `network-config`.
    pub makes: String,
    /// A label selector for the machines that use the template, such as `role=worker,rack in (1, 2)`. An empty selector
    /// (the default) matches all machines.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub selector: String,
    /// The template's priority. If several templates match a machine, the highest priority wins. Default: 0.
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
    /// A label selector for the machines that use the template, such as `role=worker,rack in (1, 2)`. An empty selector
    /// (the default) matches all machines.
    pub selector: String,
    /// The template's priority. If several templates match a machine, the highest priority wins. Default: 0.
    pub priority: i32,
    /// The size of the body, in bytes.
    pub body_bytes: u64,
    /// The template text. Omitted in list responses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
    /// A counter that increases each time the desired state changes, starting at 1.
    pub generation: u64,
    /// The revision at which the template was created.
    pub created: u64,
    /// The revision of the last change. Use this value in `If-Match`.
    pub modified: u64,
}

/// The earlier versions of a boot template.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BootTemplateVersions)]
pub struct Versions {
    /// The versions, newest first, including their template text.
    pub versions: Vec<Template>,
}

/// A change to preview.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = BootChange)]
pub struct Change {
    /// The objects to preview, in manifest format.
    #[schema(value_type = Vec<Object>)]
    pub objects: Vec<Value>,
    /// A label selector for the machines to compare, such as `role=worker`. An empty selector matches all machines.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub selector: String,
}

/// The effect of a change on machines' boot documents.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BootChanges)]
pub struct Changes {
    /// The documents that would differ; machines with the same change are grouped.
    pub changes: Vec<Difference>,
    /// The number of machines compared.
    pub machines: usize,
    /// Whether there are more machines, which were not compared.
    pub more: bool,
}

/// How a document would change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BootDifference)]
pub struct Difference {
    /// The boot document type: `ipxe`, `ignition`, `user-data`, `meta-data` or `network-config`.
    pub document: String,
    /// The serial numbers of the affected machines.
    pub machines: Vec<String>,
    /// A unified diff of the document for the first machine in `machines`.
    pub diff: String,
    /// Why the first machine in `machines` would no longer receive the document, if applicable.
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
    /// Precondition: the template's `modified` revision must equal this value. Use 0 to require that the template does
    /// not exist.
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
    /// Precondition: the template's `modified` revision must equal this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// An event related to a boot template.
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
        /// A label selector for the machines that use the template, such as `role=worker,rack in (1, 2)`. An empty
        /// selector (the default) matches all machines.
        selector: String,
        /// The template's priority. If several templates match a machine, the highest priority wins. Default: 0.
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
