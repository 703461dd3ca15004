//! What the settings of a site must be before the log takes them. Files of servers are held to less, as they always were.

use super::Layers;
use crate::config::Config;
use anyhow::{Result, ensure};
use onward_statemachine::settings::Values;
use onward_statemachine::{check_label_key, files};

/// The rule that the settings of a site break. They have to do for a server that says nothing itself, as one that joins.
pub fn check(site: &Values) -> Result<(), String> {
    let checked = Layers::default().resolve(site).and_then(|in_force| {
        let config = &in_force.config;
        check_paths(config)?;
        check_domains(config)?;
        check_secrets(config)
    });
    checked.map_err(|error| format!("{error:#}"))
}

fn check_paths(
    Config {
        backup,
        boot,
        offload,
        ..
    }: &Config,
) -> Result<()> {
    let [of_backup, of_offload] = [&backup.s3, &offload.s3].map(|s3| s3.as_ref()?.credentials_file.as_ref());
    for (setting, path) in [
        ("backup.directory", backup.directory.as_ref()),
        ("backup.s3.credentials_file", of_backup),
        ("offload.s3.credentials_file", of_offload),
    ] {
        ensure!(
            path.is_none_or(|path| path.is_absolute()),
            "{setting}: must be an absolute path"
        );
    }
    for (setting, name) in [
        ("boot.loaders.bios", &boot.loaders.bios),
        ("boot.loaders.x86_64", &boot.loaders.x86_64),
        ("boot.loaders.arm64", &boot.loaders.arm64),
    ] {
        ensure!(
            files::check_name(name).is_ok(),
            "{setting}: must be a file name relative to `boot/`, such as `ipxe.efi`; see `onward file list`"
        );
    }
    Ok(())
}

fn check_domains(Config { dns, ingress, .. }: &Config) -> Result<()> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    for (setting, name) in [
        ("dns.zone", Some(&dns.zone)),
        ("ingress.domain", ingress.domain.as_ref()),
    ] {
        ensure!(
            name.is_none_or(|name| name.bytes().all(is_plain)),
            "{setting}: must be a domain name with only ASCII letters, digits and `-`, such as \
             `north.example`; convert internationalized names with `idn2 NAME`"
        );
    }
    for domain in &ingress.route_domains {
        ensure!(
            !domain.is_empty() && domain.bytes().all(is_plain),
            "ingress.route_domains: `{domain}` is not a valid domain; expected a name such as \
             `north.example` (subdomains are included automatically)"
        );
    }
    Ok(())
}

/// Whoever gives a password for the name of its secret must not find it in the log, nor in the refusal.
fn check_secrets(config: &Config) -> Result<()> {
    for (setting, name) in crate::secrets::by_setting(config) {
        ensure!(
            check_label_key(setting, name).is_ok(),
            "{setting}: must be the name of a secret, not its value; store the value with `onward secret \
             put NAME`"
        );
    }
    Ok(())
}
