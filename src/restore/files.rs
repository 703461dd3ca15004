//! The content of files, which lies beside a backup.

use anyhow::{Context, Result, bail};
use onward_appliers_files::import;
use onward_raft::Restore;
use onward_statemachine::View;
use onward_statemachine::backup::{Reader, files_folder};
use onward_statemachine::files;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use uuid::Uuid;

/// How many rows are read at a time.
const PAGE: usize = 1000;
/// The header of a backup is within so many bytes.
const HEAD_BYTES: u64 = 64 << 10;

/// The cluster that a backup is of.
fn cluster(backup: &Path) -> Result<Uuid> {
    let mut head = Vec::new();
    File::open(backup)?.take(HEAD_BYTES).read_to_end(&mut head)?;
    let mut reader = Reader::new();
    reader.feed(&head);
    reader.next_part()?;
    Ok(reader.header().context("the backup has no header")?.cluster_id)
}

/// Copies the content that the restored state refers to into the new data directory; returns the number of files.
pub(super) fn restore(view: &dyn View, options: &Restore) -> Result<usize> {
    let (mut count, mut after) = (0, None);
    loop {
        let page = files::contents(view, after.as_ref(), PAGE)?;
        if !page.items.is_empty() {
            let folder = options.file.with_file_name(files_folder(cluster(&options.file)?));
            for (digest, _) in &page.items {
                let file = folder.join(digest.to_string());
                if !file.exists() {
                    bail!(
                        "the backup refers to files, and {} is not there: have the folder beside the backup, or restore \
                         `--without-files`",
                        file.display()
                    );
                }
                import(&options.data_dir, &file, *digest).with_context(|| file.display().to_string())?;
                count += 1;
            }
        }
        after = page.next;
        if after.is_none() {
            return Ok(count);
        }
    }
}
