//! The tasks and inspected hardware of machines as JSON.

use super::common::Time;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// Requests a task for a machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = MachineTaskRequest)]
pub struct TaskRequest {
    /// `inspect`, `install`, `reinstall`, `rescue` or `wipe`.
    pub kind: String,
    /// For `install`, hints that select the disks. For `wipe`, external disks to erase besides all internal ones.
    #[serde(default)]
    pub disks: Vec<String>,
    /// Whether to install on two disks with RAID 1.
    #[serde(default)]
    pub mirror: bool,
    /// Whether to encrypt the installed system.
    #[serde(default)]
    pub encrypt: bool,
    /// Whether an installation may erase disks that have data.
    #[serde(default)]
    pub overwrite: bool,
    /// The lines of root's `authorized_keys`. Default: those of the last installation.
    #[serde(default)]
    pub ssh_keys: Vec<String>,
    /// The network boot method: `pxe` (the default) or `http`.
    pub boot: Option<String>,
    /// How long the machine has to start the task, in milliseconds. Default: one day.
    pub valid_ms: Option<u64>,
    /// The reason to record in the event log.
    #[serde(default)]
    pub reason: String,
}

/// A task that boots a machine from the network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = MachineTask)]
pub struct Task {
    /// The machine's serial number.
    pub serial: String,
    /// The machine's host name.
    pub name: Option<String>,
    /// The serial number that is recorded for the machine's firmware.
    pub firmware_serial: Option<String>,
    /// The UUID that is recorded for the machine's firmware.
    pub firmware_uuid: Option<String>,
    /// The revision of the request or the last retry.
    pub id: u64,
    /// `inspect`, `install`, `reinstall`, `rescue` or `wipe`.
    pub kind: String,
    /// `waiting`, `armed`, `running`, `ready`, `booting`, `joining`, `done`, `failed` or `canceled`.
    pub phase: String,
    /// When the task entered its phase.
    pub since: Time,
    /// The task fails unless it has started by then.
    pub expires_at: Time,
    /// The actor who requested the task.
    pub by: String,
    /// The reason for the task.
    pub reason: String,
    /// The version of the asset `onward-system`; `null` if a boot template does the work.
    pub image: Option<String>,
    /// The disks that the task writes to, as they were confirmed.
    pub disks: Vec<Disk>,
    /// Whether the system is encrypted.
    pub encrypted: bool,
    /// Why the task failed.
    pub failure: Option<String>,
    /// The latest steps. A list has only the last one.
    pub steps: Vec<Step>,
    /// The method with which each disk was erased and verified, by disk ID.
    pub erased: BTreeMap<String, String>,
}

/// A step of a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = MachineTaskStep)]
pub struct Step {
    /// The revision that recorded the step.
    pub revision: u64,
    /// When the step began.
    pub at: Time,
    /// What the step does.
    pub text: String,
    /// The end of the commands and their output before this step.
    pub output: String,
}

/// The tasks that are active or have failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = MachineTasks)]
pub struct OpenTasks {
    /// The tasks, in order of serial number.
    pub tasks: Vec<Task>,
}

/// What Onward knows about the installation of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = MachineProvisioning)]
pub struct Provisioning {
    /// The last task.
    pub task: Option<Task>,
    /// The version of the asset `onward-system` that is installed.
    pub system: Option<String>,
    /// How the machine's identifiers contradict the inventory.
    pub conflict: Option<String>,
    /// The result of the last inspection.
    pub hardware: Option<Hardware>,
}

/// The hardware that a machine has reported.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = InspectedHardware)]
pub struct Hardware {
    /// The firmware's serial number, unless it is a placeholder.
    pub serial: Option<String>,
    /// The firmware's UUID, unless it is a placeholder.
    pub uuid: Option<String>,
    /// The manufacturer and product name.
    pub model: String,
    /// `bios` or `uefi`.
    pub firmware: String,
    /// The name of the processor.
    pub cpu_model: String,
    /// The number of logical CPUs.
    pub cpus: u32,
    /// The usable memory, in bytes.
    pub memory_bytes: u64,
    /// The disks.
    pub disks: Vec<Disk>,
    /// The MAC address of each network interface, by name.
    pub interfaces: BTreeMap<String, String>,
    /// The IP address of the BMC.
    pub bmc_address: Option<String>,
}

/// A disk of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = InspectedDisk)]
pub struct Disk {
    /// The serial number, or else the WWN or bus path.
    pub id: String,
    /// The device name during the inspection.
    pub name: String,
    /// The World Wide Name; empty if there is none.
    pub wwn: String,
    /// The model name.
    pub model: String,
    /// The size, in bytes.
    pub bytes: u64,
    /// `nvme`, `ssd` or `hdd`.
    pub kind: String,
    /// Whether it is a USB, removable or SAN disk.
    pub external: bool,
    /// The type and UUID of each signature on the disk. Empty for a blank disk.
    pub content: Vec<String>,
}

/// An unregistered machine that has reported its hardware.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = Inspection)]
pub struct Inspection {
    /// The MAC address from which it booted.
    pub mac: String,
    /// Its hardware.
    pub hardware: Hardware,
}

/// The unregistered machines that have reported their hardware.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = Inspections)]
pub struct Inspections {
    /// The machines, in order of MAC address.
    pub machines: Vec<Inspection>,
}

/// Registers a discovered machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = Adoption)]
pub struct Adoption {
    /// The host name. Default: `node-` and the end of the MAC address.
    pub name: Option<String>,
    /// The rack number.
    pub rack: u32,
    /// The role.
    pub role: String,
    /// The labels.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// The protocol of the BMC whose address the machine reported. If omitted, no BMC is registered.
    pub bmc_kind: Option<String>,
}

/// The machine that was registered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = AdoptedMachine)]
pub struct Adopted {
    /// Its serial number in the inventory.
    pub serial: String,
    /// Its host name.
    pub name: String,
}

/// Ends an identity conflict.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ConflictResolution)]
pub struct Resolution {
    /// Whether the reported serial and UUID become the machine's own.
    #[serde(default)]
    pub accept: bool,
}

/// The passphrase of an encrypted system.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = MachineRecoveryKey)]
pub struct RecoveryKey {
    /// The LUKS passphrase.
    pub key: String,
}
