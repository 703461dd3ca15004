//! The rules for a change of the settings that the state machine does not know.

use super::values::value;
use crate::files::offload::is_bucket_needed;
use crate::server::access::own_token;
use crate::server::app::App;
use crate::server::problem::{Problem, SETTINGS_CUT_OFF, SETTINGS_INVALID, ZONE_RESERVED};
use onward_node::settings::Setting;
use onward_statemachine::access::{Kind, Objects, Refusal, Verb, role_exists};
use onward_statemachine::dns::zones::{self, Name};
use onward_statemachine::settings::{self, Changes, FEATURE_LEVEL_HOLD, Site};
use onward_statemachine::{Command, Fault, View, system};
use std::collections::BTreeMap;

/// The warning for a backup directory that this server lacks. It is no error, because the directory may be mounted later.
pub(crate) fn warning(command: &Command) -> Option<String> {
    let Command::Settings(settings::Command::Change { changes, .. }) = command else {
        return None;
    };
    let directory: String = serde_json::from_str(changes.get("backup.directory")?.as_ref()?).ok()?;
    (!std::path::Path::new(&directory).is_dir()).then(|| {
        format!("`{directory}` is not a directory on this server; backups fail until you create it on every server")
    })
}

/// Refuses the commands of one proposal if they leave settings that no server can go by, or cut the caller off.
pub(crate) fn check(app: &App, commands: &[Command]) -> Result<(), Problem> {
    let mut changes = Changes::new();
    for command in commands {
        if let Command::Settings(settings::Command::Change { changes: more, .. }) = command {
            changes.extend(more.clone());
        }
    }
    if changes.is_empty() {
        return Ok(());
    }
    check_acme_permission(app, &changes)?;
    let reader = &app.dependencies.reader;
    let site = reader.read(settings::site);
    let values = site.with(&changes);
    (app.dependencies.check_settings)(&values).map_err(|rule| SETTINGS_INVALID.because(rule))?;
    let changes = site.changes_to(&values);
    if let Some(Some(json)) = changes.get("sso.roles")
        && let Some(role) = reader.read(|view| unknown_role(view, json))
    {
        return Err(SETTINGS_INVALID.because(format!(
            "sso.roles: role `{role}` does not exist; use a role from `onward role list`, or `team:NAME` for an existing team"
        )));
    }
    if changes.get("offload.s3.endpoint") == Some(&None) && reader.read(is_bucket_needed) {
        return Err(SETTINGS_INVALID.because(
            "offload.s3.endpoint: the bucket has the only copy of the offloaded data; set `offload.recall=true` first, and \
             wait until `onward offload status` shows `recalled`",
        ));
    }
    let level = reader.read(system::gate).feature_level;
    if let Some(Some(hold)) = changes.get(FEATURE_LEVEL_HOLD)
        && hold.parse().is_ok_and(|hold: u32| hold < level)
    {
        return Err(SETTINGS_INVALID.because(format!(
            "{FEATURE_LEVEL_HOLD}: the cluster has already reached feature level {level} and cannot go back to {hold}"
        )));
    }
    if let Some(zone) = changes.get("dns.zone").and_then(|json| zone(json.as_deref()))
        && reader.read(|view| zones::get(view, &zone)).is_some()
    {
        let rule = format!(
            "dns.zone: zone `{zone}` already exists with its own records; use a subzone such as \
                 `site.{zone}`"
        );
        return Err(ZONE_RESERVED.because(rule));
    }
    let Some(host) = app.host().and_then(|host| host.parse::<Name>().ok()) else {
        return Ok(());
    };
    let resolves_by = reader.read(|view| resolves_by(view, &site, &host));
    match resolves_by.iter().find(|name| changes.contains_key(**name)) {
        None => Ok(()),
        Some(name) => Err(SETTINGS_CUT_OFF.because(format!(
            "{name}: you are connected through `{host}`, which the site's DNS may no longer resolve after \
             this change; connect to a server by IP address and retry"
        ))),
    }
}

/// A role in a value of `sso.roles` that does not exist.
fn unknown_role(view: &dyn View, json: &str) -> Result<Option<String>, Fault> {
    let mapping: BTreeMap<String, Vec<String>> = serde_json::from_str(json).unwrap_or_default();
    for role in mapping.into_values().flatten() {
        if !role_exists(view, &role)? {
            return Ok(Some(role));
        }
    }
    Ok(None)
}

/// The `acme.*` settings decide which CA certifies which hosts, so they require the permission to manage certificates.
fn check_acme_permission(app: &App, changes: &Changes) -> Result<(), Problem> {
    if !changes.keys().any(|name| name.starts_with("acme.")) {
        return Ok(());
    }
    let is_allowed = app.session.look(|view| {
        Ok(view
            .grants()
            .allow(Verb::Write, Kind::Cluster, Objects::named("")))
    })?;
    if is_allowed {
        return Ok(());
    }
    let token = own_token(&app.session).unwrap_or_default().to_owned();
    let missing = format!("{} {}", Verb::Write, Kind::Cluster);
    Err(Refusal::Forbidden { token, missing }.into())
}

/// The zone of services and machines, where `dns.zone` has this value.
fn zone(json: Option<&str>) -> Option<Name> {
    let default = Setting::of_site("dns.zone")?.default_value();
    json.map_or(default, value).as_str()?.parse().ok()
}

/// The settings on which the site's answer for a name depends.
fn resolves_by(view: &dyn View, site: &Site, host: &Name) -> Result<&'static [&'static str], Fault> {
    let own = zone(site.values.get("dns.zone").map(String::as_str));
    Ok(if own.is_some_and(|own| host.is_within(&own)) {
        &["dns.zone", "dns.port", "dns.networks"]
    } else if zones::zone_of(view, host)?.is_some() {
        &["dns.port", "dns.networks"]
    } else {
        &[]
    })
}
