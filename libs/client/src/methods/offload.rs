//! Offloading, for clients.

use crate::endpoints::OFFLOAD_GET;
use crate::transport::{Answer, Client};
use crate::wire::offload::Offload;

impl Client {
    /// Reads how much data is offloaded to S3.
    pub async fn offload(&self) -> Answer<Offload> {
        self.call(OFFLOAD_GET.call()).await
    }
}
