//! Checks the stored rows against the stored state hash, and remembers the result (`integrity::scrub`).

use super::database::{RocksState, StateDisk};
use super::{Generation, State};
use onward_statemachine::replica_hash::{self, Pace, StateHash};
use onward_statemachine::{Changes, Order, Revision};
use std::io;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::{MutexGuard, PoisonError};

/// What is wrong with a database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Damage {
    /// The rows are not those that were written.
    Altered {
        /// The last applied revision when this was found.
        found_at: Revision,
    },
    /// Some rows cannot be read, for this reason.
    Unreadable(String),
}

impl Generation {
    fn damage(&self) -> MutexGuard<'_, Option<Damage>> {
        self.damage.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether the rows match the hash. `None` if the scan was abandoned, or if no hash is stored yet.
fn is_intact(disk: &dyn StateDisk, pace: Pace<'_>) -> io::Result<Option<bool>> {
    let mut result = Ok(None);
    disk.view_with_standing(&mut |view, standing| {
        if let Some(kept) = standing.kept {
            let scanned = StateHash::scan_paced(view, &mut *pace);
            result = scanned.map(|scanned| scanned.map(|scanned| kept.hash.has_rows_of(&scanned)));
        }
    })?;
    result.map_err(io::Error::other)
}

impl State {
    /// What the last complete scan found wrong. Installing a snapshot clears it.
    pub(crate) fn damage(&self) -> Option<Damage> {
        self.generation().damage().clone()
    }

    /// Reads all rows and updates [`State::damage`]. Returns whether the scan was complete.
    pub(crate) fn scan_for_damage(&self, pace: Pace<'_>) -> bool {
        let generation = self.generation();
        let mut result = is_intact(generation.disk(), &mut *pace);
        // Damage may stop the node permanently, so a transient read error must not count.
        if matches!(result, Ok(Some(false)) | Err(_)) {
            result = is_intact(generation.disk(), pace);
        }
        // The revision is read under the lock, so every later mark is reported with the damage known.
        let mut damage = generation.damage();
        *damage = match result {
            Ok(None) => return false,
            Ok(Some(true)) => None,
            Ok(Some(false)) => Some(Damage::Altered {
                found_at: self.applied(),
            }),
            Err(error) => Some(Damage::Unreadable(error.to_string())),
        };
        true
    }
}

/// For tests: replaces bytes in the rows of a stopped node without updating its state hash, as faulty memory would.
/// Returns the number of rows that changed.
///
/// # Errors
/// If the database cannot be read or written.
#[doc(hidden)]
pub fn damage_rows<const N: usize>(data_dir: &Path, from: &[u8; N], to: &[u8; N]) -> io::Result<usize> {
    let states = data_dir.join("state");
    let current = std::fs::read_to_string(states.join("CURRENT"))?;
    let disk: &dyn StateDisk = &RocksState::open(&states.join(current.trim()))?;
    let mut changes = Changes::new();
    let scanned = disk.read(|view| {
        view.scan(&[], &[], Order::Ascending, &mut |key, value| {
            if replica_hash::is_summed(key)
                && let Some(start) = value.windows(N).position(|window| window == from)
            {
                let mut value = value.to_vec();
                value[start..start + N].copy_from_slice(to);
                changes.insert(key.to_vec(), Some(value));
            }
            ControlFlow::Continue(())
        })
    });
    scanned.map_err(io::Error::other)?;
    let count = changes.len();
    disk.put(changes)?;
    disk.flush()?;
    Ok(count)
}
