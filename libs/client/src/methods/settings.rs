//! The settings of the site, for clients.

use crate::endpoints::{SETTINGS_CHANGE, SETTINGS_GET};
use crate::transport::{Answer, Client, Done};
use crate::wire::settings::{Change, Settings};

/// The settings of the site.
impl Client {
    /// Reads all settings, and how each server stands to those of the site.
    pub async fn settings(&self) -> Answer<Settings> {
        self.read(SETTINGS_GET.call()).await
    }

    /// Sets and resets settings of the site. [`Client::settings`] tells whether the servers took the change.
    pub async fn settings_change(&self, change: &Change) -> Done {
        self.call(SETTINGS_CHANGE.call().json(change)).await
    }
}
