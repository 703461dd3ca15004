//! Boots of machines, for clients.

use crate::endpoints::{BOOT_ANNOUNCE, BOOT_DOCUMENTS, BOOT_ONCE_CLEAR, BOOT_ONCE_SET};
use crate::transport::{Answer, Client, Done};
use crate::wire::boots::Documents;
use crate::wire::boots::Once;

/// Boots.
impl Client {
    /// Announces a boot: for an hour, the machine may fetch each document with secrets once.
    pub async fn boot_announce(&self, serial: &str) -> Done {
        self.call(BOOT_ANNOUNCE.with(&[&serial])?).await
    }

    /// Overrides a boot document (`ipxe`, `ignition`, `user-data`, `meta-data` or `network-config`) with the template
    /// `body` for the machine's next request; `None` removes the override.
    pub async fn boot_once(&self, serial: &str, document: &str, body: Option<String>) -> Done {
        let call = match body {
            Some(body) => BOOT_ONCE_SET.with(&[&serial, &document])?.json(&Once { body }),
            None => BOOT_ONCE_CLEAR.with(&[&serial, &document])?,
        };
        self.call(call).await
    }
}

impl Client {
    /// Lists the templates that a machine's boot documents come from.
    pub async fn boot_documents(&self, serial: &str) -> Answer<Documents> {
        self.read(BOOT_DOCUMENTS.with(&[&serial])?).await
    }
}
