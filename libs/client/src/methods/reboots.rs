//! Rounds of reboots, for clients.

use crate::endpoints::{REBOOT_CANCEL, REBOOT_GET, REBOOT_LIST, REBOOT_PAUSE, REBOOT_RESUME, REBOOT_START};
use crate::transport::{Answer, Client, Done, Error, List, Paging};
use crate::wire::reboots::{Round, Start, Started};

/// Rounds of reboots.
impl Client {
    /// Reboots machines, a few at a time.
    pub async fn reboot_start(&self, start: &Start) -> Answer<Started> {
        self.call(REBOOT_START.call().json(start)).await
    }

    /// Reads the progress of a round of reboots.
    pub async fn reboot_get(&self, round: u64) -> Answer<Round> {
        self.read(REBOOT_GET.with(&[&round])?).await
    }

    /// Lists rounds of reboots, newest first.
    pub async fn reboot_list(&self, page: Paging) -> List<Round> {
        self.read(REBOOT_LIST.call().page(page)).await
    }

    /// Applies `pause`, `resume` or `cancel` to a round of reboots.
    pub async fn reboot_control(&self, round: u64, what: &str) -> Done {
        let endpoint = match what {
            "pause" => REBOOT_PAUSE,
            "resume" => REBOOT_RESUME,
            "cancel" => REBOOT_CANCEL,
            _ => {
                return Err(Error::Usage(format!(
                    "invalid action `{what}`: expected pause, resume or cancel"
                )));
            }
        };
        self.call(endpoint.with(&[&round])?).await
    }
}
