//! The content of files, which is stored in a directory beside a backup.

use super::{Arguments, Source};
use anyhow::{Context, Result, ensure};
use onward_appliers_files::import;
use onward_statemachine::backup::files_folder;
use onward_statemachine::files::bucket::{self, State, Step};
use onward_statemachine::{Command, View, every, files};
use std::path::{Path, PathBuf};
use uuid::Uuid;

/// How many rows are read at a time, and how many commands go into one entry.
const PAGE: usize = 1000;

/// How many file contents a restore copied, skipped, and left in the bucket.
#[derive(Default)]
pub(super) struct Counts {
    pub restored: usize,
    pub missing: usize,
    pub in_bucket: usize,
}

/// Copies the content that the restored state refers to into the new data directory. `cluster` is the ID in the backup.
/// Also returns the commands that make the new cluster independent of the bucket for the copied content.
pub(super) fn restore(
    view: &dyn View,
    arguments: &Arguments,
    source: &Source,
    data_dir: &Path,
    cluster: Uuid,
) -> Result<(Counts, Vec<Command>)> {
    let directory = PathBuf::from(files_folder(cluster));
    let mut counts = Counts::default();
    let mut commands = Vec::new();
    for row in every(|after| files::contents(view, after, PAGE)) {
        let (digest, _) = row?;
        let steps: &[Step] = match bucket::get(view, &digest)?.map(|object| object.state) {
            Some(State::Stored) => &[Step::Recall, Step::Forget],
            Some(State::Recalling) => &[Step::Forget],
            _ => &[],
        };
        if !steps.is_empty() && (arguments.from_bucket || arguments.without_files) {
            counts.in_bucket += 1;
            continue;
        }
        if arguments.without_files {
            continue;
        }
        let file = directory.join(digest.to_string());
        if let Some(fetched) = source.fetch(&file, data_dir)? {
            import(data_dir, fetched.path(), digest).with_context(|| source.describe(&file))?;
            commands.extend(
                steps
                    .iter()
                    .map(|&step| Command::Files(files::Command::Bucket { digest, step })),
            );
            counts.restored += 1;
        } else {
            ensure!(
                arguments.allow_missing_files,
                "the backup needs {}, which is missing. Copy the backup's files directory next to the \
                 backup, or restore with `--allow-missing-files` or `--without-files`{}",
                source.describe(&file),
                if steps.is_empty() {
                    ""
                } else {
                    ". To read offloaded files from the bucket, add `--from-bucket`"
                }
            );
            counts.missing += 1;
        }
    }
    let batches = commands.chunks(PAGE).map(|chunk| Command::Batch(chunk.to_vec()));
    Ok((counts, batches.collect()))
}
