//! The flags of `app set` for ingress rules.

use crate::shell::{Failure, Result};
use clap::Args;
use onward_api_client::wire::latest::apps::{IngressRule, Maintenance, Spec};
use std::path::{Path, PathBuf};

const HEADING: &str = "Ingress rules";

#[derive(Debug, Clone, Default, Args)]
pub(in crate::deployments) struct IngressFlags {
    /// The host or path that the other ingress flags apply to [default: the whole app]
    #[arg(long = "for", value_name = "[HOST][/PATH]", help_heading = HEADING)]
    pub(in crate::deployments) place: Option<String>,
    /// Allow only these addresses and networks, also on published ports; `any` allows everybody
    #[arg(long, value_name = "CIDR", value_delimiter = ',', help_heading = HEADING)]
    allow_from: Option<Vec<String>>,
    /// Require a password from this secret in htpasswd format (see `onward secret user add`); '' requires none
    #[arg(long, value_name = "SECRET", help_heading = HEADING)]
    pub(super) basic_auth: Option<String>,
    /// Redirect a host or a path prefix, as in www.example.com=example.com or /old=/new; `FROM-` removes it; may be repeated
    #[arg(long, value_name = "FROM=TO", help_heading = HEADING)]
    redirect: Vec<String>,
    /// The HTTP status of those redirects [default: 308]
    #[arg(long, value_name = "STATUS", requires = "redirect", help_heading = HEADING)]
    redirect_status: Option<u16>,
    /// Set a response header, as in 'X-Frame-Options: DENY'; `NAME-` stops changing it; may be repeated
    #[arg(long, value_name = "NAME: VALUE", help_heading = HEADING)]
    header: Vec<String>,
    /// Remove a header from the app's responses; may be repeated
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    remove_header: Vec<String>,
    /// Remove the path prefix of the route from requests
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", help_heading = HEADING)]
    strip_prefix: Option<bool>,
    /// Compress text responses with gzip
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", help_heading = HEADING)]
    compress: Option<bool>,
    /// Serve a directory of the build or of a volume, as in /media=media; `PATH-` removes it; may be repeated
    #[arg(long, value_name = "PATH=DIR", help_heading = HEADING)]
    serve: Vec<String>,
    /// Let browsers run the files of those directories as pages and scripts [default: only files of the build]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", requires = "serve", help_heading = HEADING)]
    serve_active: Option<bool>,
    /// The HTML file to show during maintenance; `--unset ingress./.maintenance_page` removes it
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub(in crate::deployments) maintenance_page: Option<PathBuf>,
    /// The HTML file to show while the app is unavailable
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    error_page: Option<PathBuf>,
    /// Set by `app maintenance`.
    #[arg(skip)]
    pub(in crate::deployments) maintenance: Option<MaintenanceChange>,
}

#[derive(Debug, Clone)]
pub(in crate::deployments) enum MaintenanceChange {
    On(Maintenance),
    Off,
}

fn read_page(file: &Path) -> Result<String> {
    let failure =
        |error: &dyn std::fmt::Display| Failure::usage(format!("cannot read {}: {error}", file.display()));
    let bytes = std::fs::read(file).map_err(|error| failure(&error))?;
    onward_formats::text::decode(&bytes, None).map_err(|error| failure(&error))
}

/// The key of the rule for a host or a path, as a user types it.
fn key(text: &str) -> String {
    let route = super::route(text);
    IngressRule::normalize_key(&format!("{}{}", route.host, route.path))
}

impl IngressFlags {
    pub(super) fn apply(self, spec: &mut Spec) -> Result {
        let place = key(self.place.as_deref().unwrap_or("/"));
        // With `--for HOST`, the paths of redirects and directories are on that host.
        let host = place.split('/').next().unwrap_or_default();
        let pair = |flag: &str, form: &str, text: &str| {
            let (from, to) = match (text.split_once('='), text.strip_suffix('-')) {
                (Some((from, to)), _) if !from.is_empty() => (from, Some(to.to_owned())),
                (None, Some(from)) => (from, None),
                _ => {
                    return Err(Failure::usage(format!(
                        "invalid {flag} `{text}`: expected {form}"
                    )));
                }
            };
            Ok((
                key(&format!(
                    "{}{from}",
                    if from.starts_with('/') { host } else { "" }
                )),
                to,
            ))
        };
        let absent =
            |what: &str, key: &str| Err(Failure::usage(format!("the app has no {what} for `{key}`")));
        for text in &self.redirect {
            let (key, target) = pair("--redirect", "FROM=TO, such as www.example.com=example.com", text)?;
            let rule = spec.ingress.entry(key.clone()).or_default();
            if target.is_none() && rule.redirect.is_none() {
                return absent("redirect", &key);
            }
            rule.redirect_status = target.as_ref().and(self.redirect_status);
            rule.redirect = target;
        }
        for text in &self.serve {
            let (key, directory) = pair("--serve", "PATH=DIR, such as /media=media", text)?;
            let rule = spec.ingress.entry(key.clone()).or_default();
            if directory.is_none() && rule.serve.is_none() {
                return absent("served directory", &key);
            }
            rule.serve_active = directory.as_ref().and(self.serve_active);
            rule.serve = directory;
        }
        match self.maintenance.clone() {
            Some(MaintenanceChange::On(on)) => {
                spec.ingress.entry(place.clone()).or_default().maintenance = Some(on);
            }
            Some(MaintenanceChange::Off) => {
                let rules = spec
                    .ingress
                    .iter_mut()
                    .filter(|(key, _)| self.place.is_none() || **key == place);
                rules.for_each(|(_, rule)| rule.maintenance = None);
            }
            None => {}
        }
        self.change(spec.ingress.entry(place).or_default())?;
        spec.ingress.retain(|_, rule| *rule != IngressRule::default());
        Ok(())
    }

    fn change(self, rule: &mut IngressRule) -> Result {
        if let Some(networks) = self.allow_from {
            let networks = networks.iter().flat_map(|list| list.split_whitespace());
            rule.allow_from = Some(networks.map(str::to_owned).collect());
        }
        rule.basic_auth = self.basic_auth.or(rule.basic_auth.take());
        rule.strip_prefix = self.strip_prefix.or(rule.strip_prefix);
        rule.compress = self.compress.or(rule.compress);
        for (file, page) in [
            (self.maintenance_page, &mut rule.maintenance_page),
            (self.error_page, &mut rule.error_page),
        ] {
            if let Some(file) = file {
                *page = Some(read_page(&file)?);
            }
        }
        let forget = |rule: &mut IngressRule, name: &str| {
            rule.headers.retain(|known, _| !known.eq_ignore_ascii_case(name));
            rule.remove_headers
                .retain(|known| !known.eq_ignore_ascii_case(name));
        };
        for text in self.header {
            match (text.split_once([':', '=']), text.strip_suffix('-')) {
                (Some((name, value)), _) => {
                    forget(rule, name.trim());
                    rule.headers
                        .insert(name.trim().to_owned(), value.trim().to_owned());
                }
                (None, Some(name)) => forget(rule, name),
                (None, None) => {
                    return Err(Failure::usage(format!(
                        "invalid --header `{text}`: expected 'NAME: VALUE'"
                    )));
                }
            }
        }
        for name in self.remove_header {
            forget(rule, &name);
            rule.remove_headers.insert(name);
        }
        Ok(())
    }
}
