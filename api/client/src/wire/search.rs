//! What is found by name, as JSON.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An object that a search found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SearchMatch)]
pub struct Match {
    /// The object, as `machine/S1001`.
    pub object: String,
    /// The name or address of it that has the text.
    pub by: String,
}

/// The result of a search.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SearchMatches)]
pub struct Matches {
    /// First what is called so, then what begins so, then the rest.
    pub items: Vec<Match>,
    /// Whether more objects match.
    pub more: bool,
}

/// A key or a file in a folder, or a folder in it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FolderItem {
    /// The whole name, where it is text; that of a folder ends with `/`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The name as base64, where it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name_base64: Option<String>,
    /// Whether this stands for all names that begin so.
    pub folder: bool,
    /// The size of the value or the file, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<u64>,
    /// The revision at which it last changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub modified: Option<u64>,
    /// The first 80 characters of a value that is text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub begins: Option<String>,
}
