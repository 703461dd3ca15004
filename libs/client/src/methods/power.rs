//! Power control, for clients.

use crate::endpoints::{MACHINE_HARDWARE, POWER_GET, POWER_ORDER};
use crate::transport::{Answer, Client, Done};
use crate::wire::power::{Hardware, Order, Power};

/// Power of machines.
impl Client {
    /// Reads the last power order and the power state of a machine.
    pub async fn power_get(&self, serial: &str) -> Answer<Power> {
        self.read(POWER_GET.with(&[&serial])?).await
    }

    /// Reads identity, firmware and sensors of a machine from its management controller.
    pub async fn machine_hardware(&self, serial: &str) -> Answer<Hardware> {
        self.read(MACHINE_HARDWARE.with(&[&serial])?.long()).await
    }

    /// Switches a machine on or off through its management controller.
    pub async fn power_order(&self, serial: &str, order: &Order) -> Done {
        self.call(POWER_ORDER.with(&[&serial])?.json(order)).await
    }
}
