use super::types::*;
use crate::core::{Fault, Millis, Order, Range, View, Violation};
use crate::machines::netboot::Kind;
use crate::machines::registry::{self, Machine};
use crate::recovery::{self, Work};
use std::net::IpAddr;
use std::ops::ControlFlow;

/// The last boot of the machine with exactly this serial.
pub fn get(view: &dyn View, serial: &str) -> Result<Option<Boot>, Fault> {
    BOOTS.get(view, &serial.to_owned())
}

/// The text of the template that makes this document for a machine, once.
pub fn once(view: &dyn View, machine: &Machine, document: Kind) -> Result<Option<String>, Fault> {
    let once = OVERRIDES.get(view, &(machine.serial.0.clone(), document.to_string()))?;
    // An override does not outlive the deletion of its machine.
    let Some(once) = once.filter(|once| once.at >= machine.registered_at) else {
        return Ok(None);
    };
    let is_paused = recovery::is_paused(view, &as_work(machine, document.to_string(), &once))?;
    Ok((!is_paused).then_some(once.body))
}

/// The one-time documents of a machine, including those that a restore has paused.
pub(crate) fn pending_once(view: &dyn View, machine: &Machine) -> Result<Vec<Work>, Fault> {
    let rows = OVERRIDES.list(view, &Range::within(&machine.serial.0), usize::MAX)?;
    Ok(rows
        .into_iter()
        .filter(|(_, once)| once.at >= machine.registered_at)
        .map(|((_, document), once)| as_work(machine, document, &once))
        .collect())
}

fn as_work(machine: &Machine, document: String, once: &Once) -> Work {
    Work::BootOnce {
        serial: machine.serial.clone(),
        document,
        since: once.at,
    }
}

/// Why a machine is not given a document with secrets now, at an address.
pub fn denial(
    view: &dyn View,
    machine: &Machine,
    document: Kind,
    address: IpAddr,
    now: Millis,
) -> Result<Option<Denial>, Fault> {
    if !registry::ips(view, machine)?.contains(&address) {
        return Ok(Some(Denial::Address));
    }
    let boot = get(view, &machine.serial.0)?.unwrap_or_default();
    let is_valid =
        |announced: Millis| announced >= machine.registered_at && now.since(announced) < ANNOUNCED_MS;
    Ok(match boot.announced.is_some_and(is_valid) {
        false => Some(Denial::NotAnnounced),
        true => boot.given.contains(&document).then_some(Denial::GivenAlready),
    })
}

/// Nothing is given for a boot that was not announced.
pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    BOOTS.scan(view, &Range::all(), Order::Ascending, |serial, boot| {
        if boot.announced.is_none() && !boot.given.is_empty() {
            let what = format!(
                "stored network boot data is inconsistent: machine `{serial}` was served {:?}, but no boot \
                 was announced for it",
                boot.given
            );
            violations.push(Violation::new("boots", what));
        }
        Ok(ControlFlow::Continue(()))
    })
}
