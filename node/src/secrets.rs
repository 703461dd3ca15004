//! Reading secrets, which only a server with the keys of its cluster can.

use crate::{BoxFuture, CallError};
use onward_statemachine::secrets;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The value of a secret, which no message shows.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unsealed(pub Vec<u8>);

impl fmt::Debug for Unsealed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

impl Unsealed {
    /// The value as text, as an environment or a header takes it.
    pub fn into_text(self) -> Option<String> {
        String::from_utf8(self.0).ok().filter(|text| !text.contains('\0'))
    }
}

/// Reads secrets.
pub trait Secrets: Send + Sync {
    /// The values of secrets by their names, or why they cannot be read. The log first records that `reader` gets them.
    fn read(
        &self,
        names: Vec<String>,
        reader: String,
    ) -> BoxFuture<'_, Result<BTreeMap<String, Unsealed>, CallError>>;

    /// A secret that the servers keep for themselves, from this node's current state: writes nothing to the log, and so
    /// needs no leader. Notification channels use it too, because they must report a lost
    /// quorum. For other secrets, use it only to notice a change.
    fn own(&self, name: &str) -> Result<Unsealed, CallError>;

    /// The command that stores a secret for the servers' own use.
    fn keep(&self, name: &str, value: &[u8]) -> Result<secrets::Command, CallError>;
}
