//! The rules for the declaration of a pool. The servers check the options of EC2 before they propose it.

use super::types::*;
use crate::core::{NameError, check_label, check_label_key, check_label_value, check_length};
use crate::deployments::nodes::LABELS_MAX;
use crate::secrets::KEPT;

/// A machine's name is the pool's with a suffix, and must be a host name.
const NAME_BYTES_MAX: usize = 40;
const OPTIONS_MAX: usize = 32;
const OPTION_BYTES_MAX: usize = 1024;
/// EC2 accepts 16 KiB of user data, which also has to install the agent.
const SETUP_BYTES_MAX: usize = 8 << 10;
const SERVERS_MAX: usize = 7;
const URL_BYTES_MAX: usize = 150;
const TIMEOUT_S_MAX: u32 = 24 * 3600;

fn require(holds: bool, reason: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(reason()) }
}

fn check_names(spec: &Spec) -> Result<(), NameError> {
    check_length("name", &spec.name, NAME_BYTES_MAX)?;
    check_label("name", &spec.name)?;
    check_label_key("provider", &spec.provider)?;
    check_length("currency", &spec.currency, 8)?;
    check_label_key("currency", &spec.currency)?;
    for (name, value) in &spec.labels {
        check_label_key("label", name)?;
        check_label_value(&format!("value of label `{name}`"), value)?;
    }
    for (name, value) in &spec.template {
        check_length("template option", name, 63)?;
        check_length(
            &format!("value of template option `{name}`"),
            value,
            OPTION_BYTES_MAX,
        )?;
    }
    spec.servers
        .iter()
        .try_for_each(|url| check_length("server URL", url, URL_BYTES_MAX))
}

pub(super) fn check(spec: &Spec) -> Result<(), String> {
    check_names(spec).map_err(|error| error.to_string())?;
    let Spec { min, max, .. } = spec;
    require(*max <= MACHINES_MAX, || {
        format!("`max` is {max} (maximum {MACHINES_MAX})")
    })?;
    require(min <= max, || {
        format!("`min` ({min}) is greater than `max` ({max})")
    })?;
    for (field, count, limit) in [
        ("labels", spec.labels.len(), LABELS_MAX - 1),
        ("template options", spec.template.len(), OPTIONS_MAX),
        ("servers", spec.servers.len(), SERVERS_MAX),
        ("bytes in `setup`", spec.setup.len(), SETUP_BYTES_MAX),
    ] {
        require(count <= limit, || {
            format!("too many {field}: {count} (maximum {limit})")
        })?;
    }
    require(!spec.labels.contains_key(LABEL), || {
        format!("the label `{LABEL}` is reserved for the name of the pool")
    })?;
    require(
        !spec
            .credentials_secret
            .as_ref()
            .is_some_and(|name| name.starts_with(KEPT)),
        || format!("secrets whose names start with `{KEPT}` are reserved for Onward"),
    )?;
    for (field, seconds) in [
        ("join_timeout_s", spec.join_timeout_s),
        ("idle_timeout_s", spec.idle_timeout_s),
    ] {
        require((1..=TIMEOUT_S_MAX).contains(&seconds), || {
            format!("`{field}` must be between 1 and {TIMEOUT_S_MAX} (got {seconds})")
        })?;
    }
    // Hooks get the options as environment variables.
    for (name, value) in &spec.template {
        let is_plain = name
            .bytes()
            .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'_');
        require(is_plain, || {
            format!(
                "template option `{}` may contain only lower-case letters, digits and `_`",
                name.escape_debug()
            )
        })?;
        require(!value.contains('\0'), || {
            format!("template option `{name}` contains a NUL character")
        })?;
    }
    require(!spec.setup.contains('\0'), || {
        "`setup` contains a NUL character".to_owned()
    })
}
