//! The IDs of objects whose names can be reused.

use super::Revision;
use sha2::{Digest, Sha256};
use uuid::{Builder, Uuid};

/// Derives an ID from an object's creation, so that objects of every release have one, without a migration. Revisions never
/// repeat, even after a restore, so neither do IDs.
pub(crate) fn object_id(kind: &str, name: &str, created: Revision) -> Uuid {
    let hash = Sha256::digest(format!("{kind}/{name}@{created}"));
    let bytes = hash[..16].try_into().expect("SHA-256 has 32 bytes");
    Builder::from_custom_bytes(bytes).into_uuid()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_stable_and_distinct() {
        let id = |kind, name, created| object_id(kind, name, Revision(created)).to_string();
        assert_eq!(id("app", "shop", 7), "a88c6e61-e9f1-8eb7-b3b6-f4c159be27ea");
        for other in [id("team", "shop", 7), id("app", "shop2", 7), id("app", "shop", 8)] {
            assert_ne!(other, id("app", "shop", 7));
        }
    }
}
