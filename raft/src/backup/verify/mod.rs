//! Verifying a backup file or a stopped node's directory: every checksum, every row and every entry, the state hash,
//! and the rules between rows.
//!
//! For a directory, its parts are also compared: the log with its durable watermark, its entries with each other, and
//! the state with the result of applying the log to the newest snapshot.
//!
//! Nothing is changed. The rows of a backup file are loaded into a database in a temporary directory, since the rules
//! need them in any order.

mod directory;
mod log;
mod rows;
#[cfg(test)]
mod tests;

use super::{LoadError, load};
use crate::node::environment::Environment;
use crate::state::database::RocksState;
use onward_statemachine::backup::Header;
use onward_statemachine::system;
use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use uuid::Uuid;

/// The most findings of one kind that are listed.
const FINDINGS_MAX: usize = 20;
/// The most bytes of entries that are applied to a snapshot in memory. Usually a node takes the next snapshot before
/// its log has grown by that much.
const REPLAY_BYTES_MAX: usize = 512 << 20;

/// A defect and its location.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The part: a file, a directory, a table, an entry.
    pub place: String,
    /// The description of the defect.
    pub what: String,
}

/// A part that was checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Looked {
    pub part: String,
    /// How many rows, entries or files it has.
    pub items: u64,
    /// How many bytes they have.
    pub bytes: u64,
    /// How the part was checked.
    pub how: String,
}

/// The result of a verification.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Verdict {
    /// The cluster's id and name, as far as they could be read.
    pub cluster: Option<(Uuid, String)>,
    pub node: Option<u64>,
    pub revision: Option<u64>,
    pub state_hash: Option<u64>,
    pub looked: Vec<Looked>,
    /// The parts that could not be checked, and why; they may be sound.
    pub not_compared: Vec<Finding>,
    /// The defects found; empty if all that was checked is sound.
    pub findings: Vec<Finding>,
}

/// Why nothing could be verified.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// A running process uses it.
    #[error("data directory {path} is in use by a running process; stop the server first", path = .path.display())]
    InUse { path: PathBuf },
    /// It is neither a backup nor a data directory.
    #[error("{path} is not a backup file or a data directory", path = .path.display())]
    Neither { path: PathBuf },
    /// It cannot be read.
    #[error("{path}: {error}", path = .path.display())]
    Io { path: PathBuf, error: io::Error },
}

/// Checks a backup file or the data directory of a stopped node. `scratch` is an empty directory for the rows of a
/// file, which the caller deletes; `progress` is called with each part.
///
/// # Errors
/// If nothing could be checked. Damage is no error, but part of the verdict.
pub fn verify(path: &Path, scratch: &Path, progress: &mut dyn FnMut(&str)) -> Result<Verdict, VerifyError> {
    verify_with(path, scratch, REPLAY_BYTES_MAX, progress)
}

/// As [`verify`], with this many bytes of entries applied in memory at most.
fn verify_with(
    path: &Path,
    scratch: &Path,
    replay_bytes_max: usize,
    progress: &mut dyn FnMut(&str),
) -> Result<Verdict, VerifyError> {
    let failed = |error| VerifyError::Io {
        path: path.to_owned(),
        error,
    };
    let metadata = std::fs::metadata(path).map_err(failed)?;
    let mut look = Look {
        environment: Environment::machine(),
        verdict: Verdict::default(),
        replay_bytes_max,
        progress,
    };
    match metadata.is_dir() {
        true => look.directory(path)?,
        false => look.file(path, scratch).map_err(failed)?,
    }
    Ok(look.verdict)
}

struct Look<'p> {
    environment: Environment,
    verdict: Verdict,
    replay_bytes_max: usize,
    progress: &'p mut dyn FnMut(&str),
}

impl Look<'_> {
    fn find(&mut self, place: impl Into<String>, what: &dyn Display) {
        self.verdict.findings.push(Finding {
            place: place.into(),
            what: what.to_string(),
        });
    }

    fn not_compared(&mut self, place: impl Into<String>, why: impl Into<String>) {
        self.verdict.not_compared.push(Finding {
            place: place.into(),
            what: why.into(),
        });
    }

    fn looked(&mut self, part: impl Into<String>, items: u64, bytes: u64, how: impl Into<String>) {
        self.verdict.looked.push(Looked {
            part: part.into(),
            items,
            bytes,
            how: how.into(),
        });
    }

    fn file(&mut self, path: &Path, scratch: &Path) -> io::Result<()> {
        (self.progress)("reading the backup");
        let disk = RocksState::open(&scratch.join("rows"))?;
        let mut header = None;
        let mut begins = |of: &Header| {
            header = Some(of.clone());
            Ok::<_, LoadError>(())
        };
        let read = load(path, &disk, &mut begins, &mut |_| {});
        if let Some(header) = header {
            self.is_of(&header);
        }
        let summary = match read {
            Ok(summary) => summary,
            Err(LoadError::Read(error) | LoadError::Write(error)) => return Err(error),
            Err(LoadError::Damage(damage)) => {
                self.find(path.display().to_string(), &damage);
                return Ok(());
            }
        };
        let how = format!(
            "checked checksums and row order; state hash {} matches",
            summary.trailer.state_hash
        );
        self.looked("backup", summary.trailer.rows, summary.bytes, how);
        self.state("rows", &disk);
        Ok(())
    }

    fn is_of(&mut self, header: &Header) {
        self.verdict.cluster = Some((header.cluster_id, header.cluster_name.clone()));
        self.verdict.node = Some(header.node);
        if header.feature_level > system::supported_level() {
            let (level, known) = (header.feature_level, system::supported_level());
            let what = format!(
                "the backup requires feature level {level}, but this version of Onward supports up to \
                 {known}; verify it with version {} or later",
                header.release
            );
            self.find("header", &what);
        }
    }
}
