//! The content of files beside scheduled backups, in a folder for each cluster, by digest: unchanged content is stored
//! once, however many backups have it.
//!
//! A list for each backup, `NAME.list` in the same folder, names its content, so that content can be deleted with the
//! last backup that has it. `onward cluster backup` writes such a list too, which stays until the user deletes it.

use crate::Scheduled;
use crate::destination::{Name, Upload};
use crate::directory::STALE;
use anyhow::{Result, ensure};
use onward_statemachine::backup::files_folder;
use onward_statemachine::files::Digest;
use sha2::{Digest as _, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

const LIST: &str = ".list";

/// The path of a backup's list.
fn list(name: &Name) -> String {
    format!("{}/{name}{LIST}", files_folder(name.cluster))
}

impl Scheduled {
    /// Stores the backup's list, and the content that is not there yet. The list goes first, so that another leader,
    /// which deletes old content meanwhile, keeps this content.
    pub(crate) async fn store_files(
        &self,
        name: &Name,
        node: u64,
        contents: &BTreeMap<Digest, u64>,
    ) -> Result<()> {
        if contents.is_empty() {
            return Ok(());
        }
        let folder = files_folder(name.cluster);
        let lines = contents.iter().map(|(digest, size)| format!("{digest} {size}\n"));
        let lines: String = lines.collect();
        let mut upload = self.asked(self.destination.begin_at(&list(name), node)).await?;
        self.asked(upload.write(lines.into_bytes())).await?;
        self.asked(upload.finish()).await?;
        loop {
            // Check again after all is stored: existing content may have been deleted before the list was seen.
            let there = self.asked(self.destination.names_in(&folder)).await?;
            let there: BTreeSet<Digest> = there.iter().filter_map(|name| name.parse().ok()).collect();
            let missing: Vec<_> = contents.keys().filter(|digest| !there.contains(digest)).collect();
            if missing.is_empty() {
                return Ok(());
            }
            for digest in missing {
                let path = format!("{folder}/{digest}");
                let mut upload = self.asked(self.destination.begin_at(&path, node)).await?;
                match self.send(*digest, &mut upload).await {
                    Ok(()) => self.asked(upload.finish()).await?,
                    Err(error) => {
                        self.asked(upload.abort()).await;
                        return Err(error);
                    }
                }
            }
        }
    }

    async fn send(&self, digest: Digest, upload: &mut Upload) -> Result<()> {
        let mut pieces = self.files.clone().read_for_backup(digest, 0).await?;
        let mut hash = Sha256::new();
        while let Some(piece) = pieces.next().await {
            let piece = piece?;
            hash.update(&piece);
            self.asked(upload.write(piece.into())).await?;
        }
        let found = Digest(hash.finalize().into());
        ensure!(
            found == digest,
            "a stored file is corrupt on this node: expected digest {digest}, found {found}"
        );
        Ok(())
    }

    /// Deletes the content that only the `deleted` backups have. A list without a backup may be that of a former leader who is
    /// still uploading, whatever its revision, so it counts until it is [`STALE`].
    pub(crate) async fn sweep_files(&self, cluster: Uuid, kept: &[Name], deleted: &[Name]) -> Result<()> {
        let folder = files_folder(cluster);
        let there = self.asked(self.destination.names_in(&folder)).await?;
        let stale_ms = self.now().0.saturating_sub(STALE.as_millis() as u64);
        let backup_of = |file: &str| {
            file.strip_suffix(LIST)
                .and_then(Name::parse)
                .filter(|name| !kept.contains(name))
        };
        let is_old = |name: Name| deleted.contains(&name) || name.taken_at_ms < stale_ms;
        let (lists, others): (Vec<_>, Vec<_>) =
            there.iter().partition(|file| backup_of(file).is_some_and(is_old));
        let is_uploading = others.iter().any(|file| backup_of(file).is_some());
        if lists.is_empty() {
            return Ok(());
        }
        let mut needed = BTreeSet::new();
        for list in others.iter().filter(|file| file.ends_with(LIST)) {
            let list = self
                .asked(self.destination.read(&format!("{folder}/{list}")))
                .await?;
            let list = String::from_utf8(list.unwrap_or_default())?;
            let digests = list.lines().filter_map(|line| line.split(' ').next());
            needed.extend(digests.filter_map(|digest| digest.parse::<Digest>().ok()));
        }
        let is_unneeded = |file: &&String| match file.parse::<Digest>() {
            Ok(digest) => !needed.contains(&digest),
            // Leftovers of interrupted uploads.
            Err(_) => file.ends_with(".part") && !is_uploading,
        };
        // Delete the lists last: after an interruption they lead to the remaining content.
        for file in there.iter().filter(is_unneeded).chain(lists) {
            self.asked(self.destination.delete(&format!("{folder}/{file}")))
                .await?;
        }
        Ok(())
    }
}
