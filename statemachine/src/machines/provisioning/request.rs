//! Turns a request into a task, with the exact disks that it may write to.

use super::command::{Refusal, cut, refuse};
use super::query;
use super::types::*;
use crate::core::{Context, Fault, Stop, View};
use crate::machines::power::Device;
use crate::machines::registry::{self, Machine, State};
use crate::machines::{assets, netboot};
use crate::secrets::seeds;
use serde::{Deserialize, Serialize};

const LIST_MAX: usize = 64;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Request {
    pub kind: Kind,
    pub disk_hints: Vec<String>,
    pub mirror: bool,
    pub encrypt: bool,
    /// Whether an installation may erase disks that have data.
    pub overwrite: bool,
    /// If empty, those of the installed system.
    pub ssh_keys: Vec<String>,
    pub device: Device,
    pub valid_ms: u64,
    pub reason: String,
}

impl Default for Request {
    fn default() -> Self {
        Request {
            kind: Kind::Inspect,
            disk_hints: Vec::new(),
            mirror: false,
            encrypt: false,
            overwrite: false,
            ssh_keys: Vec::new(),
            device: Device::Pxe,
            valid_ms: VALID_MS_DEFAULT,
            reason: String::new(),
        }
    }
}

impl Request {
    fn problem(&self) -> Option<&'static str> {
        let is_key = |line: &String| {
            let words = Vec::from_iter(line.split(' '));
            let has_key = words.windows(2).any(|it| {
                ["ssh-", "ecdsa-", "sk-"]
                    .iter()
                    .any(|kind| it[0].starts_with(kind))
                    && it[1].starts_with("AAAA")
            });
            has_key && !line.contains(char::is_control)
        };
        let is_long =
            |list: &[String]| list.len() > LIST_MAX || list.iter().any(|it| it.len() > TEXT_BYTES_MAX);
        if is_long(&self.disk_hints) || is_long(&self.ssh_keys) {
            Some("too many or too long disk hints or SSH keys (maximum 64, of 2048 bytes each)")
        } else if !self.ssh_keys.iter().all(is_key) {
            Some("an SSH key is not a line of an OpenSSH public key file")
        } else if !(1..=VALID_MS_MAX).contains(&self.valid_ms) {
            Some("the expiry must be between 1 ms and 30 days")
        } else if !matches!(self.device, Device::Pxe | Device::Http) {
            Some("the boot device must be `pxe` or `http`")
        } else if (self.kind != Kind::Install && (self.mirror || self.encrypt))
            || (!self.kind.erases_data() && !self.disk_hints.is_empty())
        {
            Some("this kind of task cannot change the disk layout")
        } else {
            None
        }
    }
}

/// Why a task of this kind cannot be requested, retried or started now.
pub(super) fn obstacle(
    view: &dyn View,
    machine: &Machine,
    kind: Kind,
    plan: &Plan,
) -> Result<Option<String>, Fault> {
    let state = machine.status.state;
    Ok(
        if kind.installs() && matches!(state, State::Retiring | State::Retired) {
            Some(format!("it is {state}; see `onward machine state --help`"))
        } else if kind.installs() && registry::lock(view, &machine.serial)?.is_some() {
            Some("it is locked; run `onward machine unlock`".to_owned())
        } else if machine.is_server() && (kind.installs() || kind.erases_data()) {
            Some("it is an Onward server; remove the server from the cluster, and then the label `onward-server`".to_owned())
        } else if plan.image.is_some() && registry::ips(view, machine)?.is_empty() {
            Some("it has no IP address; set one with `onward machine set --interface`".to_owned())
        } else {
            None
        },
    )
}

pub(super) fn image(view: &dyn View, machine: &Machine) -> Result<Option<String>, Fault> {
    Ok(assets::get(view, IMAGE)?.map(|asset| asset.version_of(machine).to_owned()))
}

pub(super) fn has_wipe_template(view: &dyn View, machine: &Machine) -> Result<bool, Fault> {
    let mut retiring = machine.clone();
    retiring.status.state = State::Retiring;
    Ok(machine.status.state != State::Retired
        && netboot::choose(view, netboot::Kind::Ipxe, &retiring)?.is_some())
}

pub(super) fn task(
    view: &dyn View,
    ctx: &Context,
    machine: &Machine,
    record: &Record,
    request: &Request,
) -> Result<Task, Stop<Refusal>> {
    let kind = request.kind;
    let serial = machine.serial.clone();
    let impossible = |reason: &str| {
        Stop::Refuse(Refusal::Impossible {
            serial: serial.clone(),
            kind,
            reason: reason.to_owned(),
        })
    };
    let hardware = || {
        query::hardware(view, machine)?
            .ok_or_else(|| impossible("its disks are unknown; run `onward machine inspect` first"))
    };
    if let Some(problem) = request.problem() {
        return Err(impossible(problem));
    }
    let mut plan = Plan {
        image: image(view, machine)?,
        disks: Vec::new(),
        layout: ctx.revision,
        key_generation: None,
        ssh_keys: request.ssh_keys.clone(),
    };
    if plan.ssh_keys.is_empty()
        && let Some(system) = &record.system
    {
        plan.ssh_keys.clone_from(&system.ssh_keys);
    }
    match kind {
        Kind::Wipe if request.disk_hints.is_empty() && has_wipe_template(view, machine)? => plan.image = None,
        Kind::Wipe if plan.image.is_none() && machine.status.state == State::Retired => {
            return Err(impossible(
                "it is retired, so it gets no wipe template; set its state to `uninitialized` first",
            ));
        }
        Kind::Wipe if plan.image.is_none() && request.disk_hints.is_empty() => {
            return Err(impossible(
                "no iPXE template with the selector `state=retiring` matches it, and there is no service image; run `onward boot image build`",
            ));
        }
        _ if plan.image.is_none() => {
            return Err(impossible(
                "there is no service image; run `onward boot image build`",
            ));
        }
        Kind::Wipe => {
            plan.disks = hardware()?
                .disks_to_wipe(&request.disk_hints)
                .map_err(|why| impossible(&why))?;
        }
        Kind::Install => {
            plan.disks = hardware()?
                .system_disks(&request.disk_hints, request.mirror)
                .map_err(|why| impossible(&why))?;
            if !request.overwrite
                && let Some(disk) = plan.disks.iter().find(|disk| !disk.content.is_empty())
            {
                return refuse(Refusal::HasData {
                    serial,
                    disk: disk.to_string(),
                    content: cut(&disk.content.join(", ")),
                });
            }
            plan.key_generation = request.encrypt.then(|| seeds::TANG.newest(view)).transpose()?;
        }
        Kind::Reinstall => {
            let system = record
                .system
                .clone()
                .ok_or_else(|| impossible("Onward has not installed it, so it has no data volume to keep"))?;
            plan = Plan {
                image: plan.image,
                ssh_keys: plan.ssh_keys,
                ..system
            };
        }
        Kind::Rescue if plan.ssh_keys.is_empty() => {
            return Err(impossible("an SSH key is required; pass --ssh-key"));
        }
        Kind::Rescue | Kind::Inspect => {}
    }
    if let Some(reason) = obstacle(view, machine, kind, &plan)? {
        return Err(impossible(&reason));
    }
    Ok(Task {
        id: ctx.revision,
        kind,
        plan,
        device: request.device,
        reason: cut(&request.reason),
        by: ctx.actor.clone(),
        expires: ctx.now.plus(request.valid_ms),
        phase: Phase::Waiting,
        since: ctx.now,
        token: None,
        has_written: false,
        failure: None,
        steps: Vec::new(),
        erased: Vec::new(),
    })
}
