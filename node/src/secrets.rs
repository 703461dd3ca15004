//! Reading secrets, which only a server with the keys of its cluster can.

use crate::BoxFuture;
use std::collections::BTreeMap;
use std::fmt;

/// The value of a secret, which no message shows.
#[derive(Clone, PartialEq, Eq)]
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
    /// The values of secrets by their names, or why there are none. The log says first that `reader` is given them.
    fn read(
        &self,
        names: Vec<String>,
        reader: String,
    ) -> BoxFuture<'_, Result<BTreeMap<String, Unsealed>, String>>;

    /// What the servers keep for themselves, as this one knows it now: without a word to the log, and so without a leader.
    fn own(&self, name: &str) -> Result<Unsealed, String>;
}
