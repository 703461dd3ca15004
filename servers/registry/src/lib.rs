//! The image registry: built images as content of the file store (docs/design/scheduling.md).
//!
//! [`Image`] converts the archive of a container runtime into blobs, [`holds`] records which app and build they belong to, and
//! [`passwords`] lets Kubernetes pull them. The API serves them under `/v2/`.

mod archive;
pub mod holds;
mod manifest;
pub mod passwords;

pub use archive::Image;
pub use manifest::{Descriptor, MANIFEST_TYPE, Manifest};
