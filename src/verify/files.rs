//! The content of files, beside a backup or in the directory of a node: whether each is what its digest says.

use anyhow::{Context, Result};
use onward_appliers_files::digest;
use onward_raft::{Finding, Looked, Verdict};
use onward_statemachine::backup::{Part, Reader, files_folder};
use onward_statemachine::files::{Digest, content_in};
use std::fs::{self, File};
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};

/// Adds the findings to a verdict on `path`.
pub(super) fn verify(path: &Path, verdict: &mut Verdict, say: &mut dyn FnMut(&str)) -> Result<()> {
    let files = match path.is_dir() {
        true => of_node(path)?,
        // Errors in the backup itself were already reported.
        false => of_backup(path).unwrap_or_default(),
    };
    let Some(directory) = files.first().and_then(|(_, file)| file.parent()) else {
        return Ok(());
    };
    if let Ok(false) = directory.try_exists() {
        verdict.findings.push(Finding {
            place: directory.display().to_string(),
            what: "the directory with the backup's stored files is missing; copy it next to the backup"
                .to_owned(),
        });
        return Ok(());
    }
    let (mut items, mut bytes) = (0, 0);
    for (expected, file) in &files {
        say(&format!("file {} of {}", items + 1, files.len()));
        let what = match digest(file) {
            Ok((found, size)) => {
                bytes += size;
                (found != *expected)
                    .then(|| format!("checksum mismatch: the file's actual digest is {found}"))
            }
            Err(error) => Some(error.to_string()),
        };
        items += 1;
        verdict.findings.extend(what.map(|what| Finding {
            place: file.display().to_string(),
            what,
        }));
    }
    verdict.looked.push(Looked {
        part: "files".to_owned(),
        items,
        bytes,
        how: "digests".to_owned(),
    });
    Ok(())
}

/// The content that a node has. Only its cluster knows whether that is complete; the node fetches the rest from there.
fn of_node(data_dir: &Path) -> Result<Vec<(Digest, PathBuf)>> {
    let folder = data_dir.join("files");
    let entries = match fs::read_dir(&folder) {
        Ok(entries) => entries,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(error).with_context(|| folder.display().to_string()),
    };
    let mut files = Vec::new();
    for entry in entries {
        let entry = entry.with_context(|| folder.display().to_string())?;
        if let Some(digest) = entry.file_name().to_str().and_then(|name| name.parse().ok()) {
            files.push((digest, entry.path()));
        }
    }
    Ok(files)
}

/// The content that a backup refers to.
fn of_backup(backup: &Path) -> Result<Vec<(Digest, PathBuf)>> {
    let (mut file, mut reader, mut piece) = (File::open(backup)?, Reader::new(), vec![0; 1 << 20]);
    let (mut folder, mut files) = (PathBuf::new(), Vec::new());
    loop {
        let count = file.read(&mut piece)?;
        if count == 0 {
            return Ok(files);
        }
        reader.feed(&piece[..count]);
        while let Some(part) = reader.next_part()? {
            match part {
                Part::Header(header) => folder = backup.with_file_name(files_folder(header.cluster_id)),
                Part::Rows(rows) => {
                    let contents = rows.iter().filter_map(content_in);
                    files.extend(contents.map(|(digest, _)| (digest, folder.join(digest.to_string()))));
                }
                Part::Trailer(_) => {}
            }
        }
    }
}
