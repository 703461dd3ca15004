//! The stored forms that released versions fixed, and their conversions to and from today's types.
//!
//! Members compare hashes of their rows, retries are recognised by a checksum of the command, and builds are found on disk by a
//! digest of their inputs. So each conversion is lossless: whatever decodes is encoded to the same bytes again.

pub(crate) mod app_routes;
pub(crate) mod app_spec;
pub(crate) mod copies;
mod env_value;
pub(crate) mod instance;
mod kv_pair;
mod recipe;
mod registration;
pub(crate) mod replies;
mod source;
pub(crate) mod storage_key;
pub mod wording;

pub use registration::BasicDeclaration;
pub use source::Source;
