//! Helpers for the tests of both stores.

use crate::counters::Counters;
use crate::platform::files::Disk;
use crate::state::State;
use crate::state::stores::Rocks;
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

/// Opens the state in a data directory of this machine.
pub(crate) fn open_state(dir: &Path) -> io::Result<Arc<State>> {
    State::open(
        dir,
        Arc::new(Disk),
        Arc::new(Rocks),
        Arc::new(Counters::default()),
    )
}

/// Copies a directory as a crash would leave it: again, until no file changed meanwhile. A database moves its files in
/// the background, and a copy during such a move would be a state that never existed.
pub(crate) fn copy_as_of_now(from: &Path, to: &Path) {
    loop {
        let before = files(from).expect("lists");
        match copy(from, to) {
            Ok(()) if files(from).expect("lists") == before => return,
            Err(error) if error.kind() != io::ErrorKind::NotFound => panic!("cannot copy: {error}"),
            _ => fs::remove_dir_all(to).expect("clears"),
        }
    }
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for file in fs::read_dir(from)? {
        let file = file?;
        let target = to.join(file.file_name());
        if file.file_type()?.is_dir() {
            copy(&file.path(), &target)?;
        } else {
            fs::copy(file.path(), target)?;
        }
    }
    Ok(())
}

/// All files below `dir`, with what distinguishes versions of a file.
fn files(dir: &Path) -> io::Result<BTreeMap<PathBuf, (u64, SystemTime)>> {
    let mut found = BTreeMap::new();
    for file in fs::read_dir(dir)? {
        let file = file?;
        // A file that goes between the listing and this look counts as a change, which the next look finds.
        let Ok(metadata) = file.metadata() else { continue };
        if metadata.is_dir() {
            found.extend(files(&file.path())?);
        } else {
            found.insert(file.path(), (metadata.len(), metadata.modified()?));
        }
    }
    Ok(found)
}
