//! What is found by name, as JSON.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An object that a search found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SearchMatch)]
pub struct Match {
    /// The object's kind and name, such as `machine/S1001`, `setting/dns.zone` or `record/ZONE/NAME`.
    pub object: String,
    /// The name or address that matched the search text.
    pub by: String,
}

/// The result of a search.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SearchMatches)]
pub struct Matches {
    /// The results: exact matches first, then prefix matches, then all others.
    pub items: Vec<Match>,
    /// Whether more objects match.
    pub more: bool,
}

/// An item in a directory listing: a key, a file or a subdirectory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FolderItem {
    /// The full name, if it is UTF-8 text. Directory names end with `/`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The base64-encoded name. Used instead of `name` for binary names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name_base64: Option<String>,
    /// Whether the item is a directory, representing all names with this prefix.
    pub folder: bool,
    /// The size of the value or the file, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<u64>,
    /// The revision of the last change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub modified: Option<u64>,
    /// The first 80 characters of the value, if it is text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub begins: Option<String>,
}
