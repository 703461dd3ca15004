//! Conversions to and from [`wire::provisioning`](crate::wire::provisioning).

use crate::convert::{Convert, ConvertFrom, TryConvertFrom, time};
use crate::wire::provisioning::{Disk, Hardware, Step, Task, TaskRequest};
use crate::wire::{Invalid, progress};
use onward_statemachine::machines::provisioning::{self, Event, Report, Request, VALID_MS_DEFAULT};
use onward_statemachine::machines::registry::{self, Serial};
use onward_statemachine::{Fault, View};

impl TryConvertFrom<TaskRequest> for Request {
    fn try_convert_from(request: TaskRequest) -> Result<Self, Invalid> {
        Ok(Request {
            kind: request
                .kind
                .parse()
                .map_err(|why: String| Invalid::new("kind", why))?,
            disk_hints: request.disks,
            mirror: request.mirror,
            encrypt: request.encrypt,
            overwrite: request.overwrite,
            ssh_keys: request.ssh_keys,
            device: request
                .boot
                .as_deref()
                .unwrap_or("pxe")
                .parse()
                .map_err(|why: String| Invalid::new("boot", why))?,
            valid_ms: request.valid_ms.unwrap_or(VALID_MS_DEFAULT),
            reason: request.reason,
        })
    }
}

impl ConvertFrom<provisioning::Disk> for Disk {
    fn convert_from(disk: provisioning::Disk) -> Self {
        let provisioning::Disk {
            id,
            name,
            wwn,
            model,
            bytes,
            kind,
            is_external,
            content,
        } = disk;
        Disk {
            id,
            name,
            wwn,
            model,
            bytes,
            kind,
            external: is_external,
            content,
        }
    }
}

impl ConvertFrom<provisioning::Hardware> for Hardware {
    fn convert_from(hardware: provisioning::Hardware) -> Self {
        Hardware {
            serial: hardware.firmware.serial,
            uuid: hardware.firmware.uuid.map(|uuid| uuid.to_string()),
            model: hardware.model,
            firmware: if hardware.is_uefi { "uefi" } else { "bios" }.to_owned(),
            cpu_model: hardware.cpu_model,
            cpus: hardware.cpus,
            memory_bytes: hardware.memory_bytes,
            disks: hardware.disks.into_iter().map(Convert::convert).collect(),
            interfaces: hardware
                .interfaces
                .into_iter()
                .map(|it| (it.name, it.mac.to_string()))
                .collect(),
            bmc_address: hardware.bmc_address.map(|address| address.to_string()),
        }
    }
}

pub(super) fn task(view: &dyn View, serial: &Serial, task: provisioning::Task) -> Result<Task, Fault> {
    let step = |it: provisioning::Step| Step {
        revision: it.revision.0,
        at: time(it.at),
        text: it.text,
        output: it.output,
    };
    let firmware = provisioning::get(view, serial)?.firmware;
    Ok(Task {
        serial: serial.0.clone(),
        name: registry::host_name(view, serial)?,
        firmware_serial: firmware.serial,
        firmware_uuid: firmware.uuid.filter(|it| !it.is_nil()).map(|it| it.to_string()),
        id: task.id.0,
        kind: task.kind.to_string(),
        phase: task.phase.to_string(),
        since: time(task.since),
        expires_at: time(task.expires),
        by: task.by.to_string(),
        reason: task.reason,
        image: task.plan.image,
        disks: task.plan.disks.into_iter().map(Convert::convert).collect(),
        encrypted: task.plan.key_generation.is_some(),
        failure: task.failure,
        steps: task.steps.into_iter().map(step).collect(),
        erased: task.erased.into_iter().collect(),
    })
}

impl ConvertFrom<Event> for progress::Event {
    fn convert_from(event: Event) -> Self {
        let serial = event.serial().map(|serial| serial.0.clone());
        let (change, text) = match event {
            Event::Requested { task, .. } => {
                let disks = String::from_iter(task.plan.disks.iter().map(|disk| format!(", disk {disk}")));
                ("requested", format!("{}{disks}", task.kind))
            }
            Event::Advanced { report, phase, .. } => match report {
                Report::Step { text, .. } => ("step", text),
                Report::Writing => ("writing", String::new()),
                Report::Erased { disk, method } => ("erased", format!("disk {disk}: {method}, verified")),
                Report::Failed { reason } => (phase.name(), reason),
                _ => (phase.name(), String::new()),
            },
            Event::Canceled { .. } => ("canceled", String::new()),
            Event::Identified { firmware, .. } => ("identified", firmware.serial.unwrap_or_default()),
            Event::Disputed { conflict, .. } => ("conflict", conflict.detail),
            Event::BootFailureSet {
                failure: Some(reason),
                ..
            } => ("boot_failed", reason),
            Event::BootFailureSet { .. } => ("boot_recovered", String::new()),
            Event::Inspected { hardware, .. } => ("inspected", hardware.model),
            Event::DiscoveredHardwareSet {
                mac,
                hardware: Some(_),
            } => ("inspected", mac.to_string()),
            Event::DiscoveredHardwareSet { mac, .. } => ("forgotten", mac.to_string()),
            Event::Forgotten { .. } => ("forgotten", String::new()),
        };
        progress::Event::Provisioning {
            serial,
            change: change.to_owned(),
            text,
        }
    }
}
