//! Stops the instances of a node that is not running, using only the records in their directories.

use crate::{DriverError, InstanceId, container, process};
use onward_runner_host::instance::instances_in;
use std::path::Path;
use std::time::Duration;

/// The exit reason of an instance that [`stop_all`] stopped.
pub const WITH_CLUSTER: &str = "it was stopped when the cluster shut down";
/// The file that marks such an instance. Without it, the exit counts as a crash.
pub(crate) const HALTED: &str = "halted";

/// Stops every instance that has a record below `instances`, whichever cluster and node it belongs to.
pub async fn stop_all(instances: &Path, grace: Duration) -> Result<(), DriverError> {
    let ids = instances_in(instances);
    for home in ids.iter().map(|id| id.home(instances)) {
        if !home.join("exit").exists() {
            let _ = std::fs::write(home.join(HALTED), "");
        }
    }
    stop_kept(instances, ids, grace).await
}

/// Stops those of `ids` that have a record below `instances`.
pub async fn stop_kept(instances: &Path, ids: Vec<InstanceId>, grace: Duration) -> Result<(), DriverError> {
    process::stop_kept(instances, ids.clone(), grace).await?;
    container::stop_kept(instances, ids, grace).await
}
