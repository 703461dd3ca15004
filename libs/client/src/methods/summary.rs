//! The summary of the site, for clients.

use crate::endpoints::SUMMARY;
use crate::transport::{Answer, Client};
use crate::wire::summary::Summary;

impl Client {
    /// Reads how the whole site is.
    pub async fn summary(&self) -> Answer<Summary> {
        self.read(SUMMARY.call()).await
    }
}
