//! The properties that must hold, whatever the operator does and whichever faults strike.

pub mod backups;
mod events;
pub mod known;
pub mod ledger;
mod owners;
pub mod settled;
mod trash;

use std::fmt;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Check {
    /// An acknowledged write survives, unless a confirmation or an alarm names its loss.
    Durability,
    /// Everything that is listed as restorable is, and is a state that existed at one instant.
    Backups,
    /// Every time that is listed as recoverable is.
    Recovery,
    OneWriter,
    /// No client reads from a primary after its successor has acknowledged a write.
    Reads,
    /// Success means that the effect happened.
    Effects,
    /// What is shown as working was recently observed.
    Status,
    /// Once the faults stop, every operation ends, and the advice of the alarms works.
    Progress,
    /// No process, directory or file is left that nothing accounts for.
    Orphans,
    /// A team that claims a name gets no data of its earlier owners.
    Owners,
    /// The rules between rows.
    Rows,
    Panic,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    pub check: Check,
    pub text: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", format!("{:?}", self.check).to_lowercase(), self.text)
    }
}
