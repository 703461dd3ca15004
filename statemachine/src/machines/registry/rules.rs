//! The rules of a machine's declaration that do not depend on the state.
//!
//! Texts that this file puts into refusals or events are frozen: see `compat::wording`.

use super::refusal::{Refusal, refuse};
use super::types::*;
use crate::core::{NameError, Stop, check_label_key, check_label_value, check_length};

/// Checks a machine's declaration against the rules that need no state.
pub(super) fn check_spec(spec: &Spec) -> Result<(), Stop<Refusal>> {
    check_serial(&spec.serial)?;
    let serial = || spec.serial.clone();
    let field = |error| {
        Stop::Refuse(Refusal::Field {
            serial: serial(),
            error,
        })
    };
    check_label_key("role", &spec.role).map_err(field)?;
    check_labels(&spec.serial, &spec.labels)?;
    let count = spec.macs.len();
    if count > MACS_MAX {
        return refuse(Refusal::TooManyMacs {
            serial: serial(),
            count,
        });
    }
    if let Some(mac) = spec.macs.iter().find(|mac| !mac.is_unicast()) {
        return refuse(Refusal::MacNotUnicast {
            serial: serial(),
            mac: *mac,
        });
    }
    match &spec.bmc {
        None => Ok(()),
        Some(bmc) => check_bmc_kind(&bmc.kind).map_err(field),
    }
}

pub(super) fn check_serial(serial: &Serial) -> Result<(), Stop<Refusal>> {
    check_serial_text(&serial.0).map_err(|error| Stop::Refuse(Refusal::Serial(error)))
}

/// Whether `text` is a serial.
pub(super) fn check_serial_text(text: &str) -> Result<(), NameError> {
    check_length("serial", text, SERIAL_BYTES_MAX)?;
    let printable = text.bytes().all(|byte| matches!(byte, b' '..=b'~'));
    if printable && text.trim() == text {
        return Ok(());
    }
    Err(NameError::Characters {
        field: "serial".to_owned(),
        value: text.escape_default().to_string(),
        rule: "printable ASCII, no space at either end".to_owned(),
    })
}

pub(super) fn check_labels(serial: &Serial, labels: &Labels) -> Result<(), Stop<Refusal>> {
    let serial = || serial.clone();
    let field = |error| {
        Stop::Refuse(Refusal::Field {
            serial: serial(),
            error,
        })
    };
    let count = labels.len();
    if count > LABELS_MAX {
        return refuse(Refusal::TooManyLabels {
            serial: serial(),
            count,
        });
    }
    for (key, value) in labels {
        check_label_key("label", key).map_err(field)?;
        check_label_value(&format!("value of label `{key}`"), value).map_err(field)?;
        if super::FIELDS.contains(&key.as_str()) {
            return refuse(Refusal::LabelReserved {
                serial: serial(),
                label: key.clone(),
            });
        }
    }
    Ok(())
}

fn check_bmc_kind(kind: &str) -> Result<(), NameError> {
    check_length("kind of BMC", kind, BMC_KIND_BYTES_MAX)?;
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'/' | b'.');
    if kind.bytes().all(allowed) {
        return Ok(());
    }
    Err(NameError::Characters {
        field: "kind of BMC".to_owned(),
        value: kind.to_owned(),
        rule: "letters, digits, `-`, `_`, `/` and `.`".to_owned(),
    })
}

pub(super) fn check_reason(reason: &str) -> Result<(), NameError> {
    let length = reason.len();
    if length > REASON_BYTES_MAX {
        return Err(NameError::Length {
            field: "reason".to_owned(),
            length,
            max: REASON_BYTES_MAX,
        });
    }
    if reason.contains(char::is_control) {
        return Err(NameError::Characters {
            field: "reason".to_owned(),
            value: reason.escape_default().to_string(),
            rule: "no control characters".to_owned(),
        });
    }
    Ok(())
}
