//! Disk keys, for clients.

use crate::endpoints::{DISK_KEYS_ROTATE, LAGGING_SERVERS, MACHINE_LOCK, MACHINE_TANG, MACHINE_UNLOCK};
use crate::transport::{Answer, Client, Done};
use crate::wire::disk_keys::{Lagging, Tang};
use crate::wire::latest::machines::Reason;

/// Disk keys.
impl Client {
    /// Reads a machine's Tang URLs and thumbprint.
    pub async fn machine_tang(&self, serial: &str) -> Answer<Tang> {
        self.read(MACHINE_TANG.with(&[&serial])?).await
    }

    /// Gives all machines new Tang keys. The earlier keys still unlock the disks that are bound to them.
    pub async fn disk_keys_rotate(&self) -> Done {
        self.call(DISK_KEYS_ROTATE.call().one_at_a_time()).await
    }

    /// Withholds a machine's disk keys.
    pub async fn machine_lock(&self, serial: &str, reason: &Reason) -> Done {
        self.call(MACHINE_LOCK.with(&[&serial])?.json(reason)).await
    }

    pub async fn machine_unlock(&self, serial: &str) -> Done {
        self.call(MACHINE_UNLOCK.with(&[&serial])?).await
    }

    /// Waits briefly for all servers to apply a revision, and lists the servers that have not.
    pub async fn lagging_servers(&self, revision: u64) -> Answer<Lagging> {
        self.call(LAGGING_SERVERS.call().query("revision", revision.to_string()))
            .await
    }
}
