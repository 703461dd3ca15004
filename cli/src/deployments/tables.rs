//! Apps, releases, builds and instances as people see them.

use super::addons;
use super::follow::urls;
use super::reason::brief;
use super::top::within;
use crate::shell::{Cell, Details, Table, Tone, age, exact, joined, size};
use onward_api_client::wire::Time;
use onward_api_client::wire::addons::Addon;
use onward_api_client::wire::app_data::Data;
use onward_api_client::wire::app_figures::{Addresses, Figures};
use onward_api_client::wire::latest::apps::{
    App, AppSeverity, AuthMode, IngressRule, PublishedPort, Route, Spec,
};
use onward_api_client::wire::rollouts::{Build, Instance, Release};
use std::collections::BTreeSet;

/// How many replicas the details of an app list.
const LISTED_MAX: usize = 10;

pub(super) fn apps(apps: &[App], now: Time) -> Table {
    let mut table = Table::new(
        &["APP", "STATE", "RELEASE", "ROLLOUT", "ROUTES", "CHANGED"],
        &["REPOSITORY", "REF", "NODE", "ADDRESS", "GENERATION", "MODIFIED"],
    );
    for app in apps {
        let active = app.serving.active.as_ref();
        table.push(vec![
            Cell::from(&app.name),
            state(app),
            Cell::maybe(active.map(|active| active.release)),
            Cell::maybe(app.serving.rollout),
            Cell::from(routes(&app.spec.routes)),
            Cell::from(age(app.modified_at, now)),
            Cell::from(&app.spec.source.repository),
            Cell::from(&app.spec.source.reference),
            Cell::maybe(active.map(|active| active.node)),
            Cell::maybe(active.map(|active| format!("{}:{}", active.address, active.port))),
            Cell::from(app.generation),
            Cell::from(app.modified),
        ]);
    }
    table
}

fn data(data: &Data) -> String {
    let place = format!("{} on node {}", data.path, data.node);
    match waits(data) {
        Some(waits) => format!("{place}; the app {waits}"),
        None => place,
    }
}

/// Why an app does not run, if it waits for its data, and what to do.
pub(super) fn waits(data: &Data) -> Option<String> {
    let since = exact(data.waiting_since?);
    Some(format!(
        "has been waiting since {since} for node {}, which holds its data; start that node or, if it is \
         permanently lost, restore the app from a backup or start it with --without-data",
        data.node
    ))
}

fn state(app: &App) -> Cell {
    let (text, severity) = app.condition();
    let tone = match severity {
        AppSeverity::Failing => Tone::Bad,
        AppSeverity::Changing => Tone::Fair,
        AppSeverity::Healthy => Tone::Good,
        AppSeverity::Inactive => Tone::Dim,
    };
    Cell::toned(text, tone)
}

fn routes(routes: &[Route]) -> String {
    let routes: Vec<String> = routes
        .iter()
        .map(|route| format!("{}{}", route.host, route.path))
        .collect();
    routes.join(",")
}

pub(super) fn details(
    app: &App,
    addresses: Option<&Addresses>,
    figures: Option<&Figures>,
    addons: &[Addon],
) -> Details {
    let spec = &app.spec;
    let copies = app.serving.copies().map(|active| {
        let place = match &active.process {
            None => format!("at {}:{}", active.address, active.port),
            Some(process) => format!("({process})"),
        };
        format!(
            "release {} as instance {} on node {} {place}",
            active.release, active.instance, active.node
        )
    });
    let mut copies: Vec<String> = copies.collect();
    if copies.len() > LISTED_MAX {
        let more = copies.split_off(LISTED_MAX).len();
        copies.push(format!(
            "and {more} more (see `onward app instances {}`)",
            app.name
        ));
    }
    let serving = (!copies.is_empty()).then(|| copies.join("; "));
    let names: Vec<&str> = spec.env.keys().map(String::as_str).collect();
    let details = Details::default()
        .field("app", &app.name)
        .field("state", state(app))
        .field("serving", Cell::maybe(serving))
        .field("rollout", Cell::maybe(app.serving.rollout))
        .field("crashes", app.serving.crashes)
        .field("data", Cell::maybe(app.data.as_ref().map(data)))
        .field("image", Cell::maybe(spec.image.as_ref()))
        .field("archive", Cell::maybe(spec.archive.as_ref()))
        .field("repository", &spec.source.repository)
        .field("ref", &spec.source.reference)
        .field("dockerfile", Cell::maybe(spec.dockerfile.as_ref()))
        .field("build", Cell::maybe(spec.build.as_ref()))
        .field("run", &spec.run)
        .field("env", names.join(", "))
        .field("routes", routes(&spec.routes));
    let family = [
        ("part of", app.parent.clone()),
        ("expires", app.expires.map(exact)),
        (
            "environments",
            Some(app.children.join(", ")).filter(|names| !names.is_empty()),
        ),
    ];
    let family = family
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)));
    let details = family.fold(details, |details, (name, value)| details.field(name, value));
    let addons: Vec<String> = addons
        .iter()
        .map(|addon| format!("{} ({})", addon.addon, addons::state(addon).0))
        .collect();
    let details = scheduling(app)
        .into_iter()
        .chain(special(spec))
        .chain(containers(spec))
        .chain([
            ("add-ons", addons.join(", ")),
            ("set by onward.yaml", app.repository_fields.join(", ")),
        ])
        .chain(addresses.into_iter().flat_map(|it| {
            [
                ("address", urls(it.clone()).join(" ")),
                ("private", it.private.join(" ")),
            ]
        }))
        .chain(figures.into_iter().flat_map(measured))
        .chain(app.notes.iter().map(|note| ("note", note.clone())))
        .filter(|(_, value)| !value.is_empty())
        .fold(details, |details, (name, value)| details.field(name, value));
    details
        .field(
            "health",
            spec.health
                .http_path
                .as_ref()
                .map_or("tcp".to_owned(), |path| format!("GET {path}")),
        )
        .field("changed", exact(app.modified_at))
        .field(
            "needs deploy",
            if app.needs_deploy {
                "yes (the configuration has undeployed changes)"
            } else {
                "no"
            },
        )
        .field("generation", app.generation)
        .field("created", app.created)
        .field("modified", app.modified)
}

/// What the nodes have counted; empty where there is nothing.
fn measured(it: &Figures) -> [(&'static str, String); 3] {
    // The histogram only has the bounds of its buckets.
    let [p50, p99] = [50, 99].map(|percent| match it.latency_us(percent) {
        None => within(None),
        bound => format!("under {}", within(bound)),
    });
    let requests = format!(
        "{} total, {} failed; latency p50 {p50}, p99 {p99}",
        it.requests, it.errors
    );
    let uses = format!(
        "{} of memory; {:.1} s of CPU time",
        size(it.memory_bytes),
        it.cpu_ms as f64 / 1000.0
    );
    [
        ("published at", it.published.join(", ")),
        ("requests", if it.requests > 0 { requests } else { String::new() }),
        ("usage", if it.memory_bytes > 0 { uses } else { String::new() }),
    ]
}

/// How many replicas run and where; empty where nothing applies.
fn scheduling(app: &App) -> [(&'static str, String); 5] {
    let spec = &app.spec;
    let scale = spec.scale.map(|scale| {
        let [min, max, concurrency, idle_s] =
            [scale.min, scale.max, scale.concurrency, scale.idle_s].map(Option::unwrap_or_default);
        format!("{min} to {max} replicas, {concurrency} requests each; down after {idle_s} s")
    });
    let scaled = app
        .scaling
        .as_ref()
        .map(|it| format!("to {} at {}: {}", it.replicas, exact(it.since), it.reason));
    let workers = spec
        .processes
        .iter()
        .map(|(name, process)| (name.as_str(), process.reserve));
    let reserves = [("web", spec.reserve)]
        .into_iter()
        .chain(workers)
        .filter(|(_, reserve)| !reserve.is_empty());
    [
        ("pending", app.pending.clone().unwrap_or_default()),
        ("autoscaling", scale.unwrap_or_default()),
        ("scaled", scaled.unwrap_or_default()),
        (
            "reserves",
            Vec::from_iter(reserves.map(|(name, reserve)| format!("{name}: {reserve}"))).join("; "),
        ),
        (
            "rollout batch",
            spec.rollout_batch
                .map(|count| count.to_string())
                .unwrap_or_default(),
        ),
    ]
}

/// The options of an ingress rule, other than maintenance.
fn ingress_rule((place, rule): (&String, &IngressRule)) -> Option<String> {
    let switch = |name: &str, is_on: bool| format!("{name} {}", if is_on { "on" } else { "off" });
    let options = [
        rule.allow_from
            .as_ref()
            .map(|it| format!("allow from {}", it.join(" "))),
        rule.basic_auth.as_deref().map(|secret| match secret {
            "" => "no password".to_owned(),
            _ => format!("password from secret {secret}"),
        }),
        rule.redirect
            .as_ref()
            .map(|target| format!("redirect to {target}")),
        rule.serve.as_ref().map(|directory| format!("serve {directory}")),
        rule.strip_prefix.map(|is_on| switch("strip prefix", is_on)),
        rule.compress.map(|is_on| switch("compress", is_on)),
        rule.maintenance_page
            .as_ref()
            .map(|_| "maintenance page".to_owned()),
        rule.error_page.as_ref().map(|_| "error page".to_owned()),
    ];
    let set = rule.headers.keys().map(|name| format!("set {name}"));
    let removed = rule.remove_headers.iter().map(|name| format!("remove {name}"));
    let options = Vec::from_iter(options.into_iter().flatten().chain(set).chain(removed));
    (!options.is_empty()).then(|| format!("{place} ({})", options.join(", ")))
}

/// The rarely used settings of an app; empty where unset.
fn special(spec: &Spec) -> [(&'static str, String); 25] {
    let text = |value: &Option<String>| value.clone().unwrap_or_default();
    let port = |port: &PublishedPort| match port.port {
        Some(to) => format!("{}:{to}", port.listen),
        None => port.listen.to_string(),
    };
    let jobs = spec.jobs.iter().map(|(name, job)| match &job.schedule {
        Some(schedule) => format!("{name} ({schedule})"),
        None => name.clone(),
    });
    let site = match spec.spa {
        true => " (single-page app)",
        false => "",
    };
    let list = |names: &BTreeSet<String>| names.iter().cloned().collect::<Vec<_>>().join(", ");
    let in_maintenance = spec.ingress.iter().filter(|(_, rule)| rule.maintenance.is_some());
    let in_maintenance = in_maintenance.map(|(place, _)| format!("on for {place}"));
    let auth = spec.auth.iter().map(|(place, rule)| {
        let mode = match rule.mode {
            AuthMode::Hard => "hard",
            AuthMode::Soft => "soft",
            _ => "off",
        };
        let allow = if rule.allow.is_empty() {
            String::new()
        } else {
            format!(" ({})", list(&rule.allow))
        };
        format!("{place} {mode}{allow}")
    });
    [
        ("detect", if spec.detect { "true" } else { "" }.to_owned()),
        ("directory", text(&spec.directory)),
        (
            "apply manifest",
            spec.apply_manifest.map(|it| it.to_string()).unwrap_or_default(),
        ),
        ("runtime", joined(&spec.runtime)),
        ("install", text(&spec.install)),
        ("files", list(&spec.files.keys().cloned().collect())),
        ("system packages", list(&spec.system_packages)),
        ("needs", list(&spec.needs)),
        ("secrets", joined(&spec.secrets)),
        ("login secret", text(&spec.login_secret)),
        ("auth", auth.collect::<Vec<_>>().join("; ")),
        ("maintenance", in_maintenance.collect::<Vec<_>>().join(", ")),
        (
            "ingress",
            spec.ingress
                .iter()
                .filter_map(ingress_rule)
                .collect::<Vec<_>>()
                .join("; "),
        ),
        (
            "memory limit",
            spec.resources
                .memory_mib
                .map(|mib| format!("{mib} MiB"))
                .unwrap_or_default(),
        ),
        (
            "processes",
            spec.processes.keys().cloned().collect::<Vec<_>>().join(", "),
        ),
        ("base image", text(&spec.base_image)),
        (
            "static",
            spec.static_folder
                .as_ref()
                .map(|folder| format!("{folder}{site}"))
                .unwrap_or_default(),
        ),
        ("before", text(&spec.before)),
        ("jobs", jobs.collect::<Vec<_>>().join(", ")),
        (
            "ports",
            spec.ports.iter().map(port).collect::<Vec<_>>().join(", "),
        ),
        ("volumes", joined(&spec.volumes)),
        (
            "single",
            spec.single.map(|single| single.to_string()).unwrap_or_default(),
        ),
        (
            "paused",
            if spec.paused {
                "deploys pause after the first replica"
            } else {
                ""
            }
            .to_owned(),
        ),
        ("node selector", spec.placement.selector.clone()),
        ("spread over", text(&spec.placement.spread)),
    ]
}

/// The group and the mounts of an app; empty where unset.
fn containers(spec: &Spec) -> [(&'static str, String); 5] {
    let list = |names: &BTreeSet<String>| Vec::from_iter(names.iter().map(String::as_str)).join(", ");
    let service = spec.service.clone().unwrap_or_default();
    let mounts = spec
        .container
        .iter()
        .flat_map(|it| &it.mounts)
        .map(|(path, mount)| match &mount.volume {
            Some(volume) => format!("{path} (volume {volume})"),
            None => format!("{path} (read-only)"),
        });
    [
        ("services", list(&spec.services)),
        ("group", service.group),
        ("depends on", list(&service.depends_on)),
        ("build target", spec.target.clone().unwrap_or_default()),
        ("mounts", Vec::from_iter(mounts).join(", ")),
    ]
}

/// A commit ID as Git, a push and the console abbreviate it.
pub(super) fn short(commit: &str) -> String {
    commit.chars().take(7).collect()
}

/// A ref for display: unchanged, except that the digest of an upload is abbreviated.
pub(super) fn named(reference: &str) -> String {
    match reference.len() == 64 && reference.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        true => short(reference),
        false => reference.to_owned(),
    }
}

pub(super) fn release_table(releases: &[Release], live: Option<u64>, now: Time) -> Table {
    let mut table = Table::new(
        &[
            "RELEASE", "COMMIT", "REF", "BUILD", "ROLLOUT", "CREATED", "LIVE", "RUNTIMES",
        ],
        &["GENERATION", "CREATED", "RUN"],
    );
    for release in releases {
        table.push(vec![
            Cell::from(release.release),
            Cell::from(short(&release.commit)),
            Cell::from(named(&release.reference)),
            Cell::from(release.build),
            Cell::from(release.rollout),
            Cell::from(age(release.created_at, now)),
            Cell::toned(
                if live == Some(release.release) { "live" } else { "" },
                Tone::Good,
            ),
            Cell::from(release.runtimes.join(", ")),
            Cell::from(release.generation),
            Cell::from(release.created),
            Cell::from(&release.spec.run),
        ]);
    }
    table
}

pub(super) fn build_table(builds: &[Build], now: Time) -> Table {
    let mut table = Table::new(
        &["BUILD", "COMMIT", "STATE", "NODE", "ATTEMPT", "QUEUED", "REASON"],
        &["COMMAND", "MODIFIED"],
    );
    for build in builds {
        let tone = match build.state.as_str() {
            "succeeded" => Tone::Good,
            "failed" => Tone::Bad,
            _ => Tone::Fair,
        };
        table.push(vec![
            Cell::from(build.build),
            Cell::from(short(&build.commit)),
            Cell::toned(&build.state, tone),
            Cell::maybe(build.node),
            Cell::from(build.attempt),
            Cell::from(age(build.queued_at, now)),
            Cell::maybe(build.reason.as_deref().map(brief)),
            Cell::maybe(build.command.as_ref()),
            Cell::from(build.modified),
        ]);
    }
    table
}

pub(super) fn instance_table(instances: &[Instance]) -> Table {
    let mut table = Table::new(
        &[
            "INSTANCE", "RELEASE", "STATE", "NODE", "ADDRESS", "PROCESS", "REASON",
        ],
        &["ROLLOUT", "PID", "PLACED", "ENDED", "MODIFIED"],
    );
    let (ended, running): (Vec<_>, Vec<_>) = instances.iter().partition(|it| it.ended_at.is_some());
    for instance in running.into_iter().chain(ended) {
        let tone = match instance.state.as_str() {
            "healthy" | "active" => Tone::Good,
            "lost" => Tone::Bad,
            "stopped" => Tone::Dim,
            _ => Tone::Fair,
        };
        let place = instance
            .address
            .as_ref()
            .zip(instance.port)
            .filter(|_| instance.process.is_none());
        table.push(vec![
            Cell::from(instance.instance),
            Cell::from(instance.release),
            Cell::toned(&instance.state, tone),
            Cell::from(instance.node),
            Cell::maybe(place.map(|(address, port)| format!("{address}:{port}"))),
            Cell::from(instance.process.as_deref().unwrap_or("web")),
            Cell::maybe(instance.reason.as_deref().map(brief)),
            Cell::from(instance.rollout),
            Cell::maybe(instance.pid),
            Cell::from(exact(instance.placed_at)),
            Cell::maybe(instance.ended_at.map(exact)),
            Cell::from(instance.modified),
        ]);
    }
    table
}
