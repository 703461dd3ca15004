//! The standby site, for clients.

use crate::endpoints::{STANDBY_ACTIVATE, STANDBY_GET};
use crate::transport::{Answer, Client, Done};
use crate::wire::standby::{Activate, Standby};

/// The standby site.
impl Client {
    /// Reads the progress of all servers. Works without a leader.
    pub async fn standby(&self) -> Answer<Standby> {
        self.call(STANDBY_GET.call()).await
    }

    /// Makes the standby site the active one.
    pub async fn standby_activate(&self, activate: &Activate) -> Done {
        self.call(STANDBY_ACTIVATE.call().json(activate)).await
    }
}
