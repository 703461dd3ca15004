//! The tasks and inspected hardware of machines, for clients.

use crate::endpoints::{
    DISCOVERED_ADOPT, INSPECTION_LIST, MACHINE_RECOVERY_KEY, MACHINE_RESOLVE, MACHINE_TASK_CANCEL,
    MACHINE_TASK_CREATE, MACHINE_TASK_LIST, MACHINE_TASK_PLAN, MACHINE_TASK_RETRY, PROVISIONING_GET,
};
use crate::transport::{Answer, Client, Done};
use crate::wire::provisioning::{
    Adopted, Adoption, Inspections, OpenTasks, Provisioning, RecoveryKey, Resolution, Task, TaskRequest,
};

/// Provisioning.
impl Client {
    /// Reads a machine's task, system, conflict and hardware.
    pub async fn provisioning_get(&self, serial: &str) -> Answer<Provisioning> {
        self.read(PROVISIONING_GET.with(&[&serial])?).await
    }

    /// Lists the tasks that are active or have failed.
    pub async fn machine_task_list(&self) -> Answer<OpenTasks> {
        self.read(MACHINE_TASK_LIST.call()).await
    }

    /// Returns the task that a request would create.
    pub async fn machine_task_plan(&self, serial: &str, body: &TaskRequest) -> Answer<Task> {
        self.call(MACHINE_TASK_PLAN.with(&[&serial])?.json(body)).await
    }

    /// Creates a task. Its ID is the revision of the response.
    pub async fn machine_task_create(&self, serial: &str, body: &TaskRequest) -> Done {
        self.call(MACHINE_TASK_CREATE.with(&[&serial])?.json(body)).await
    }

    /// Retries a failed task.
    pub async fn machine_task_retry(&self, serial: &str, task: u64) -> Done {
        self.call(
            MACHINE_TASK_RETRY
                .with(&[&serial])?
                .query("task", task.to_string()),
        )
        .await
    }

    /// Cancels a task.
    pub async fn machine_task_cancel(&self, serial: &str) -> Done {
        self.call(MACHINE_TASK_CANCEL.with(&[&serial])?).await
    }

    /// Ends an identity conflict.
    pub async fn machine_resolve(&self, serial: &str, body: &Resolution) -> Done {
        self.call(MACHINE_RESOLVE.with(&[&serial])?.json(body)).await
    }

    /// Reads the passphrase of an encrypted system.
    pub async fn machine_recovery_key(&self, serial: &str) -> Answer<RecoveryKey> {
        self.call(MACHINE_RECOVERY_KEY.with(&[&serial])?).await
    }

    /// Lists the hardware of unregistered machines.
    pub async fn inspection_list(&self) -> Answer<Inspections> {
        self.read(INSPECTION_LIST.call()).await
    }

    /// Registers a discovered machine.
    pub async fn discovered_adopt(&self, mac: &str, body: &Adoption) -> Answer<Adopted> {
        self.call(DISCOVERED_ADOPT.with(&[&mac])?.json(body)).await
    }
}
