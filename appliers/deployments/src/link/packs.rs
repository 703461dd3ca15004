//! Checks the packs of a backup before the next one relies on them.

use onward_node::{Files, Reader};
use onward_statemachine::files::{Digest, bucket};
use ring::digest::{SHA256, digest};
use std::path::PathBuf;

/// How much each backup reads again, from a random pack on. Reading everything would cost as much as a full backup.
const SAMPLE_BYTES: u64 = 128 << 20;

async fn has_digest(path: PathBuf, expected: Digest) -> bool {
    let check = move || std::fs::read(path).is_ok_and(|bytes| digest(&SHA256, &bytes).as_ref() == expected.0);
    tokio::task::spawn_blocking(check).await.unwrap_or(false)
}

/// Sets the size of each lost or corrupt pack to 0, so that its data is stored again.
pub(super) async fn exclude_damaged(files: &dyn Files, reader: &dyn Reader, packs: &mut [(Digest, u64)]) {
    let (before, after) = packs.split_at_mut(uuid::Uuid::new_v4().as_u128() as usize % packs.len().max(1));
    let mut sampled = 0;
    for (pack, size) in after.iter_mut().chain(before) {
        // Fetching it would undo the offloading.
        if reader.read(|view| bucket::is_offloaded(view, pack)) {
            continue;
        }
        let is_intact = match files.path(*pack).await {
            // An agent chooses the size of its packs.
            Ok(path) if sampled < SAMPLE_BYTES => *size <= SAMPLE_BYTES / 2 && has_digest(path, *pack).await,
            found => found.is_ok(),
        };
        if is_intact {
            sampled += *size;
        } else {
            tracing::warn!(%pack, "a file of earlier backups is lost or corrupt; the new backup does not use it");
            *size = 0;
        }
    }
}
