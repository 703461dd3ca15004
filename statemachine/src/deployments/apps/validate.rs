//! The shape of a declaration: every rule that looks at nothing but the declaration itself.
//!
//! Texts that this file puts into refusals or events are frozen: see `compat::wording`.

use super::types::*;
use super::{Refusal, Source, backup, container, processes, scaling, site};
use crate::core::{check_label, check_label_key, check_length};
use crate::deployments::addons::ADDONS_MAX;
use crate::deployments::jobs::{self, JOBS_MAX, Job, SCHEDULE_BYTES_MAX};
use crate::machines::registry::Selector;
use crate::{compat, deployments, files, secrets};
use std::collections::BTreeMap;

/// Names that every instance is given by the node that runs it.
const ENV_RESERVED: [&str; 2] = ["PORT", "HOST"];
const ENV_RESERVED_PREFIX: &str = "ONWARD_";
const ENV_NAME_BYTES_MAX: usize = 128;
const VARIABLE_NAMES_FEATURE_LEVEL: u32 = 12;

/// Checks a whole declaration. The allowed fields depend on the feature level of the cluster.
pub(super) fn check_spec(app: &Name, spec: &Spec, level: u32) -> Result<(), Refusal> {
    let with_secrets = level >= secrets::FEATURE_LEVEL;
    let source = &spec.source;
    match source {
        Source::Repository { url, .. } => match source.pushed_to() {
            Some(app) if level >= deployments::pushes::FEATURE_LEVEL => {
                check_label("app in source.repository", &app.0)?;
            }
            _ => check_repository(url)?,
        },
        _ if level < deployments::FEATURE_LEVEL => {
            check_repository(&compat::Source::from(source.clone()).repository)?;
        }
        Source::Archive { file, .. } => files::check_name(file)?,
        Source::Image { .. } => {}
    }
    source.check_reference(source.reference())?;
    container::check(spec, level)?;
    site::check(spec)?;
    super::groups::check(spec)?;
    super::detection::check(app, spec)?;
    check_needs(spec, level)?;
    check_placement(&spec.placement)?;
    if !(1..=scaling::replicas_max(level)).contains(&spec.replicas) {
        return Err(Refusal::Replicas {
            replicas: spec.replicas,
        });
    }
    check_single(spec)?;
    if let Some(build) = &spec.build {
        check_command("build", build)?;
    }
    let may_be_empty =
        spec.is_contained() || spec.site.is_some() || level >= deployments::PROCESSES_FEATURE_LEVEL;
    if !(spec.run.is_empty() && may_be_empty) {
        check_command("run", &spec.run)?;
    }
    if let Some(before) = &spec.before {
        check_command("before", before)?;
    }
    processes::check(spec, level)?;
    scaling::check(spec)?;
    super::route_options::check(spec)?;
    super::auth::check(spec)?;
    super::ingress::check(spec)?;
    let is_remote_repository = source.repository().is_some() && source.pushed_to().is_none();
    // Later levels also log in to registries with it.
    if spec.login_secret.is_some() && !is_remote_repository && level < crate::teams::TERMS_FEATURE_LEVEL {
        return container::refuse(
            "login_secret",
            "only applies to an app whose source is a repository on another server",
        );
    }
    super::delivery::check(spec)?;
    backup::check(&spec.backup)?;
    check_jobs(&spec.jobs)?;
    check_uses(spec)?;
    check_env(
        "build_env",
        &spec.build_env,
        with_secrets,
        if spec.container.dockerfile.is_some() && spec.service.is_some() {
            VariableNames::Service
        } else {
            VariableNames::at(level, false)
        },
    )?;
    check_env(
        "env",
        &spec.env,
        with_secrets,
        if spec.service.is_some() {
            VariableNames::Service
        } else {
            VariableNames::at(level, spec.is_contained())
        },
    )?;
    check_routes(app, spec)?;
    check_times(&spec.health, spec.stop_grace_ms, spec.drain_ms)
}

fn check_needs(spec: &Spec, level: u32) -> Result<(), Refusal> {
    if spec.needs.len() > ADDONS_MAX {
        let rule = format!("too many add-ons: {} (maximum {ADDONS_MAX})", spec.needs.len());
        return container::refuse("needs", &rule);
    }
    for need in &spec.needs {
        let mut addon = need.as_str();
        if level >= deployments::addons::OPTIONS_FEATURE_LEVEL {
            addon = deployments::addons::parse_need(need).0;
            if addon.contains(':') {
                let rule = "expected an add-on such as `postgres`, or `postgres:replicas=3`";
                return container::refuse("needs", rule);
            }
        }
        check_label("add-on in `needs`", addon)?;
    }
    Ok(())
}

fn check_uses(spec: &Spec) -> Result<(), Refusal> {
    let Some(uses) = &spec.uses else { return Ok(()) };
    if uses.len() > USES_MAX {
        let rule = format!("too many apps: {} (maximum {USES_MAX})", uses.len());
        return container::refuse("uses", &rule);
    }
    for app in uses {
        check_label("app in `uses`", &app.0)?;
    }
    Ok(())
}

fn check_single(spec: &Spec) -> Result<(), Refusal> {
    let rule = match spec.single {
        Some(_) if spec.site.is_some() => "nothing of a static site runs: leave it out",
        Some(true) if spec.replicas > 1 => "one copy runs and never two: leave it out, or have one copy",
        None if spec.replicas > 1 && spec.is_single() => {
            "several copies would have the same volumes: say `single: false` if the program can share its files"
        }
        _ => return Ok(()),
    };
    Err(Refusal::Container {
        field: "single".to_owned(),
        rule: rule.to_owned(),
    })
}

pub(super) fn check_placement(placement: &Placement) -> Result<(), Refusal> {
    let refuse = |field: &str, rule: String| Refusal::Container {
        field: field.to_owned(),
        rule,
    };
    let parsed = Selector::parse(&placement.selector);
    parsed.map_err(|error| refuse("placement.selector", error.stored_text()))?;
    if let Some(label) = &placement.spread {
        check_label_key("label", label).map_err(|error| refuse("placement.spread", error.stored_text()))?;
    }
    Ok(())
}

/// Checks a repository URL.
pub fn check_repository(url: &str) -> Result<(), Refusal> {
    check_length("source.repository", url, URL_BYTES_MAX)?;
    let bad = |rule: &str| {
        Err(Refusal::Repository {
            repository: without_credentials(url),
            rule: rule.to_owned(),
        })
    };
    if url.chars().any(|c| c.is_control() || c.is_whitespace()) {
        return bad("it takes neither spaces nor control characters");
    }
    if url.starts_with('/') {
        return Ok(());
    }
    let Some((scheme, rest)) = url.split_once("://") else {
        // `user@host:path`, as ssh takes it.
        return match url.split_once(':') {
            Some((address, path)) if !path.is_empty() && is_ssh_address(address) => Ok(()),
            _ => bad("it is an https, ssh, git or file URL, `user@host:path`, or an absolute path"),
        };
    };
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    match scheme {
        "file" if rest.starts_with('/') => Ok(()),
        "file" => bad("a file URL names an absolute path, `file:///...`"),
        "https" | "git" if authority.contains('@') => {
            bad("credentials do not belong into a URL that is stored and shown")
        }
        "https" | "git" if is_host(authority) => Ok(()),
        "ssh"
            if authority
                .split_once('@')
                .is_some_and(|(user, _)| user.contains(':')) =>
        {
            bad("credentials do not belong into a URL that is stored and shown")
        }
        "ssh" if is_host(authority) || is_ssh_address(authority) => Ok(()),
        "https" | "ssh" | "git" => bad("its host is not a host name"),
        _ => bad("its scheme is not one of https, ssh, git and file"),
    }
}

/// A refused URL without its credentials, safe to repeat in a stored message.
fn without_credentials(url: &str) -> String {
    let start = url.find("://").map_or(0, |at| at + 3);
    let end = url[start..]
        .find(['/', '?', '#'])
        .map_or(url.len(), |at| start + at);
    match url[start..end].rfind('@') {
        Some(at) => format!("{}...{}", &url[..start], &url[start + at..]),
        None => url.to_owned(),
    }
}

/// `user@host[:port]`, neither of which could be taken for an option.
fn is_ssh_address(text: &str) -> bool {
    let user_byte = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.');
    text.split_once('@').is_some_and(|(user, host)| {
        !user.is_empty() && !user.starts_with('-') && user.bytes().all(user_byte) && is_host(host)
    })
}

/// `host[:port]`.
pub(super) fn is_host(text: &str) -> bool {
    let host_byte = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'.' | b'_');
    let bracketed = |inner: &str| {
        inner
            .bytes()
            .all(|b| b.is_ascii_hexdigit() || matches!(b, b':' | b'.'))
    };
    let (host, port) = match text.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((inner, port)) if bracketed(inner) && !inner.is_empty() => ("v6", port.strip_prefix(':')),
        Some(_) => return false,
        None => match text.split_once(':') {
            Some((host, port)) => (host, Some(port)),
            None => (text, None),
        },
    };
    !host.is_empty()
        && !host.starts_with('-')
        && host.bytes().all(host_byte)
        && port.is_none_or(|port| port.parse::<u16>().is_ok_and(|port| port != 0))
}

/// Checks a git ref or commit (the rules of git-check-ref-format(1), and no leading `-`).
pub fn check_reference(reference: &str) -> Result<(), Refusal> {
    check_length("ref", reference, REFERENCE_BYTES_MAX)?;
    let bad_byte = |b: u8| b <= b' ' || b == 0x7f || b"~^:?*[\\".contains(&b);
    let bad_part = |part: &str| part.is_empty() || part.starts_with('.') || part.ends_with(".lock");
    let bad = reference.starts_with('-')
        || reference.ends_with('.')
        || reference.contains("..")
        || reference.contains("@{")
        || reference == "@"
        || reference.bytes().any(bad_byte)
        || reference.split('/').any(bad_part);
    if bad {
        return Err(Refusal::Reference {
            reference: reference.to_owned(),
        });
    }
    Ok(())
}

pub(super) fn check_command(field: &str, text: &str) -> Result<(), Refusal> {
    check_length(field, text, COMMAND_BYTES_MAX)?;
    if text.contains('\0') || text.trim().is_empty() {
        return Err(Refusal::CommandText {
            field: field.to_owned(),
        });
    }
    Ok(())
}

/// The syntax of schedules is left for the API to check, since it may grow.
fn check_jobs(jobs: &BTreeMap<String, Job>) -> Result<(), Refusal> {
    if jobs.len() > JOBS_MAX {
        return Err(Refusal::Jobs { count: jobs.len() });
    }
    for (name, job) in jobs {
        check_label("name of a job", name)?;
        if let Some(schedule) = &job.schedule {
            check_length("schedule of a job", schedule, SCHEDULE_BYTES_MAX)?;
        }
        if let Some(timezone) = &job.timezone {
            check_length("time zone of a job", timezone, SCHEDULE_BYTES_MAX)?;
        }
        check_command("jobs.run", &job.run)?;
        check_queue(name, &job.queue)?;
    }
    Ok(())
}

fn check_queue(job: &str, queue: &jobs::QueueOptions) -> Result<(), Refusal> {
    let ranges = [
        ("concurrency", queue.concurrency, 1, jobs::CONCURRENCY_MAX),
        (
            "rate_per_minute",
            queue.rate_per_minute.unwrap_or(1),
            1,
            jobs::RATE_PER_MINUTE_MAX,
        ),
        ("retries", queue.retries, 0, jobs::RETRIES_MAX),
        ("backoff_s", queue.backoff_s, 0, jobs::BACKOFF_S_MAX),
    ];
    for (field, value, min, max) in ranges {
        if !(min..=max).contains(&value) {
            return container::refuse(
                &format!("job_options.{job}.{field}"),
                &format!("must be between {min} and {max} (got {value})"),
            );
        }
    }
    match queue.selector.as_deref().map(Selector::parse) {
        Some(Err(error)) => container::refuse(&format!("job_options.{job}.selector"), &error.stored_text()),
        _ => Ok(()),
    }
}

#[derive(Clone, Copy, PartialEq)]
enum VariableNames {
    Uppercase,
    /// A shell passes on no others.
    Shell,
    /// Also such as `discovery.type`.
    Container,
    /// Whatever a container runtime accepts. Onward sets neither `PORT` nor `HOST` for a service.
    Service,
}

impl VariableNames {
    fn at(level: u32, is_contained: bool) -> Self {
        if level < VARIABLE_NAMES_FEATURE_LEVEL {
            VariableNames::Uppercase
        } else if is_contained {
            VariableNames::Container
        } else {
            VariableNames::Shell
        }
    }

    fn include(self, name: &str) -> bool {
        let is_allowed = |c: char| match self {
            VariableNames::Uppercase => matches!(c, 'A'..='Z' | '0'..='9' | '_'),
            VariableNames::Shell => c.is_ascii_alphanumeric() || c == '_',
            VariableNames::Container => c.is_ascii_alphanumeric() || "_.-:".contains(c),
            VariableNames::Service => c.is_ascii_graphic() && c != '=',
        };
        name.starts_with(|first: char| {
            first.is_ascii_alphabetic() || first == '_' || self == VariableNames::Service
        }) && name.chars().all(is_allowed)
    }
}

/// Whether every app may have a variable of this name, on nodes of every release.
pub fn is_variable_name(name: &str) -> bool {
    is_allowed(name, VariableNames::Uppercase)
}

/// Whether every build may have a variable of this name.
pub fn is_build_variable_name(name: &str) -> bool {
    is_allowed(name, VariableNames::Shell)
}

fn is_allowed(name: &str, names: VariableNames) -> bool {
    let env = Env::from([(name.to_owned(), EnvValue::Plain(String::new()))]);
    check_env("env", &env, false, names).is_ok()
}

fn check_env(
    field: &'static str,
    env: &Env,
    with_secrets: bool,
    names: VariableNames,
) -> Result<(), Refusal> {
    let field = field.to_owned();
    if env.len() > ENV_ENTRIES_MAX {
        let count = env.len();
        return Err(Refusal::EnvEntries { field, count });
    }
    let stored_bytes = |value: &EnvValue| String::from(value.clone()).len();
    let bytes = env
        .iter()
        .map(|(name, value)| name.len() + stored_bytes(value))
        .sum();
    if bytes > ENV_BYTES_MAX {
        return Err(Refusal::EnvBytes { field, bytes });
    }
    for (name, value) in env {
        check_length(&format!("name in {field}"), name, ENV_NAME_BYTES_MAX)?;
        let name = name.clone();
        if !names.include(&name) {
            return Err(Refusal::EnvName { field, name });
        }
        if (ENV_RESERVED.contains(&name.as_str()) && names != VariableNames::Service)
            || name.starts_with(ENV_RESERVED_PREFIX)
        {
            return Err(Refusal::EnvReserved { field, name });
        }
        let is_valid = match value {
            EnvValue::Plain(text) => !text.contains('\0'),
            EnvValue::Secret(secret) => with_secrets && !secret.contains('\0'),
        };
        if !is_valid {
            return Err(Refusal::EnvValue { field, name });
        }
    }
    Ok(())
}

fn check_routes(app: &Name, spec: &Spec) -> Result<(), Refusal> {
    let count = spec.routes.len();
    if count > ROUTES_MAX {
        return Err(Refusal::Routes { count });
    }
    if spec.protocol == Protocol::Tcp && count > 0 {
        return Err(Refusal::RouteOfTcp { app: app.clone() });
    }
    spec.routes
        .iter()
        .try_for_each(|route| check_route(route, false))?;
    if !spec.routes.is_sorted_by(|a, b| a < b) {
        return Err(Refusal::RouteOrder { app: app.clone() });
    }
    Ok(())
}

pub(super) fn check_route(route: &super::Route, is_of_any_host: bool) -> Result<(), Refusal> {
    if !is_of_any_host {
        check_length("host of a route", &route.host, 253)?;
        for label in route.host.split('.') {
            crate::core::check_label("label in the host of a route", label)?;
        }
    }
    check_path("path of a route", &route.path)?;
    let canonical = route.path == "/" || !route.path.split('/').skip(1).any(str::is_empty);
    if !canonical || route.path.contains(['?', '#']) {
        return Err(Refusal::RoutePath { route: route.clone() });
    }
    Ok(())
}

fn check_path(field: &str, path: &str) -> Result<(), Refusal> {
    check_length(field, path, PATH_BYTES_MAX)?;
    if path.starts_with('/') && path.bytes().all(|b| b.is_ascii_graphic()) {
        return Ok(());
    }
    Err(Refusal::Path {
        field: field.to_owned(),
        path: path.to_owned(),
    })
}

fn check_times(health: &Health, stop_grace_ms: u64, drain_ms: u64) -> Result<(), Refusal> {
    if let Probe::Http { path } = &health.probe {
        check_path("path of the health check", path)?;
    }
    let rules = [
        ("health.interval_ms", health.interval_ms, 20, 60_000),
        ("health.timeout_ms", health.timeout_ms, 20, 60_000),
        ("health.deadline_ms", health.deadline_ms, 100, 3_600_000),
        ("stop_grace_ms", stop_grace_ms, 0, 600_000),
        ("drain_ms", drain_ms, 0, 3_600_000),
    ];
    for (field, value_ms, min_ms, max_ms) in rules {
        if !(min_ms..=max_ms).contains(&value_ms) {
            return Err(Refusal::Time {
                field: field.to_owned(),
                value_ms,
                min_ms,
                max_ms,
            });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repositories() {
        for url in [
            "https://git.example.org/a/b.git",
            "https://git.example.org:8443/a",
            "ssh://git@git.example.org/a/b.git",
            "git@git.example.org:a/b.git",
            "git://[fd00::1]:9418/a",
            "file:///srv/git/a.git",
            "/srv/git/a.git",
        ] {
            assert_eq!(check_repository(url), Ok(()), "{url}");
        }
        for url in [
            "http://git.example.org/a",
            "https://user@git.example.org/a",
            "https://user:secret@git.example.org/a",
            "ssh://git:secret@git.example.org/a",
            "ssh://-oProxyCommand=x/a",
            "-oProxyCommand=x@host:a",
            "a@-host:path",
            "ext::sh -c x",
            "ext::sh",
            "file://relative",
            "relative/path",
            "https:///a",
            "https://host:0/a",
        ] {
            let refusal = check_repository(url).expect_err(url);
            assert!(!refusal.to_string().contains("secret"), "{refusal}");
        }
    }

    #[test]
    fn references() {
        for good in ["main", "v1.0", "refs/heads/feature/x", "0123456789abcdef", "a@b"] {
            assert_eq!(check_reference(good), Ok(()), "{good}");
        }
        for bad in [
            "", "-x", "a..b", "a b", "a~1", "a^", "a:b", "x.lock", ".x", "a//b", "/a", "a/", "@", "a@{1}",
            "a.",
        ] {
            assert!(check_reference(bad).is_err(), "{bad}");
        }
    }
}
