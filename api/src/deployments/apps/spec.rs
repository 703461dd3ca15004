//! Converts the declaration of an app.

use super::{container, delivery, ingress, parts};
use crate::convert::{Convert, ConvertFrom, TryConvertFrom};
use crate::deployments::jobs::convert;
use crate::wire::Invalid;
use crate::wire::latest::apps::{
    Health, Placement, Process, Protocol, PublishedPort, Resources, Route, Source, Spec,
};
use onward_statemachine::compat;
use onward_statemachine::deployments::apps::{self, Env, EnvValue};
use std::collections::{BTreeMap, BTreeSet};

impl ConvertFrom<apps::Health> for Health {
    fn convert_from(health: apps::Health) -> Self {
        Health {
            http_path: match health.probe {
                apps::Probe::Tcp => None,
                apps::Probe::Http { path } => Some(path),
            },
            interval_ms: health.interval_ms,
            timeout_ms: health.timeout_ms,
            deadline_ms: health.deadline_ms,
        }
    }
}

impl ConvertFrom<Health> for apps::Health {
    fn convert_from(health: Health) -> Self {
        apps::Health {
            probe: match health.http_path {
                None => apps::Probe::Tcp,
                Some(path) => apps::Probe::Http { path },
            },
            interval_ms: health.interval_ms,
            timeout_ms: health.timeout_ms,
            deadline_ms: health.deadline_ms,
        }
    }
}

impl ConvertFrom<apps::Protocol> for Protocol {
    fn convert_from(protocol: apps::Protocol) -> Self {
        match protocol {
            apps::Protocol::Http => Protocol::Http,
            apps::Protocol::Tcp => Protocol::Tcp,
        }
    }
}

impl ConvertFrom<apps::Route> for Route {
    fn convert_from(route: apps::Route) -> Self {
        Route {
            host: route.host,
            path: route.path,
        }
    }
}

/// Routes as the log has them: sorted, and none twice.
pub(super) fn routes_to_log(routes: Vec<Route>) -> Vec<apps::Route> {
    let sorted = BTreeSet::from_iter(routes).into_iter();
    sorted
        .map(|Route { host, path }| apps::Route { host, path })
        .collect()
}

/// The environment as the log has it: secrets stand among the other variables.
pub(super) fn with_secrets(
    field: &str,
    env: BTreeMap<String, String>,
    secrets: BTreeMap<String, String>,
) -> Result<Env, Invalid> {
    let plain = env.into_iter().map(|(name, text)| (name, EnvValue::Plain(text)));
    let mut all: BTreeMap<_, _> = plain.collect();
    for (name, secret) in secrets {
        if all.insert(name.clone(), EnvValue::Secret(secret)).is_some() {
            let rule = "this variable has both a secret and a plain value; remove one of them";
            return Err(Invalid::new(format!("{field}.{name}"), rule));
        }
    }
    Ok(all)
}

/// Splits an environment into plain values and names of secrets.
pub(super) fn without_secrets(env: Env) -> (BTreeMap<String, String>, BTreeMap<String, String>) {
    let (mut plain, mut secrets) = (BTreeMap::new(), BTreeMap::new());
    for (variable, value) in env {
        match value {
            EnvValue::Plain(text) => plain.insert(variable, text),
            EnvValue::Secret(name) => secrets.insert(variable, name),
        };
    }
    (plain, secrets)
}

/// A path without a leading `./` or a trailing `/`; `None` for the root.
fn subdirectory(path: &str) -> Option<String> {
    let path = path.trim_start_matches("./").trim_end_matches('/');
    (!matches!(path, "" | ".")).then(|| path.to_owned())
}

impl TryConvertFrom<Spec> for apps::Spec {
    fn try_convert_from(spec: Spec) -> Result<Self, Invalid> {
        let named = compat::Source {
            repository: spec.source.repository,
            reference: spec.source.reference,
        };
        let other = match (spec.image.as_deref(), spec.archive.as_deref()) {
            (Some(_), Some(_)) => {
                let rule = "cannot be combined with `image`; remove one of them";
                return Err(Invalid::new("archive", rule));
            }
            (Some(image), None) => Some(apps::Source::of_image(image)),
            (None, archive) => archive.map(apps::Source::of_archive),
        };
        let source = match other {
            None if named == compat::Source::default() => {
                let rule = "an app requires one of `source`, `archive` or `image`";
                return Err(Invalid::new("source", rule));
            }
            None => named.into(),
            Some(other) if named.repository.is_empty() || named == other.clone().into() => other,
            Some(_) => {
                let rule = "a repository cannot be combined with `image` or `archive`; remove one of them";
                return Err(Invalid::new("source", rule));
            }
        };
        let mut ports = BTreeMap::new();
        for PublishedPort { listen, port } in spec.ports {
            if ports.insert(listen, port).is_some() {
                return Err(Invalid::new(
                    "ports",
                    format!("port {listen} is listed more than once"),
                ));
            }
        }
        if !spec.generate.is_empty() {
            let rule = "applies only in the `onward.yaml` of a deploy; use `secrets` instead";
            return Err(Invalid::new("generate", rule));
        }
        let options = container::with_files(*spec.container.unwrap_or_default(), spec.files)?;
        let spa = spec.spa;
        let site = spec.static_folder.map(|folder| apps::Site { folder, spa });
        if spa && site.is_none() {
            let rule = "only applies to static sites; set `static` to the site's directory";
            return Err(Invalid::new("spa", rule));
        }
        let reserves = spec
            .processes
            .iter()
            .map(|(name, process)| (apps::ProcessName(name.clone()), process.reserve));
        let reserves = reserves.chain([(apps::ProcessName::default(), spec.reserve)]);
        let mut reserve =
            BTreeMap::from_iter(reserves.map(|(name, it)| (name, apps::Reserve::convert_from(it))));
        reserve.retain(|_, it| !it.is_empty());
        Ok(ingress::with_redirected_hosts(apps::Spec {
            source,
            reserve,
            scale: spec
                .scale
                .map(|scale| super::parts::scale_of(scale, spec.replicas)),
            rollout_batch: spec.rollout_batch.unwrap_or(1),
            build: spec.build,
            build_env: with_secrets("build_secrets", spec.build_env, spec.build_secrets)?,
            run: spec.run,
            protocol: match spec.protocol {
                Protocol::Http => apps::Protocol::Http,
                Protocol::Tcp => apps::Protocol::Tcp,
            },
            env: with_secrets("secrets", spec.env, spec.secrets)?,
            routes: routes_to_log(spec.routes),
            health: spec.health.convert(),
            stop_grace_ms: spec.stop_grace_ms,
            drain_ms: spec.drain_ms,
            container: apps::Container {
                dockerfile: spec.dockerfile,
                base_image: spec.base_image,
                port: spec.port,
                memory_mib: spec.resources.memory_mib,
                cpu_milli: spec.resources.cpu_milli,
                volumes: spec.volumes,
                target: spec.target,
                options: Box::new(options),
                ignored: spec.ignore.into_iter().map(Convert::convert).collect(),
            },
            replicas: spec.replicas,
            single: spec.single,
            paused: spec.paused,
            before: spec.before,
            jobs: convert::to_log(spec.jobs, spec.job_options)?,
            site,
            ports,
            placement: apps::Placement {
                selector: spec.placement.selector,
                spread: spec.placement.spread,
            },
            workers: spec
                .processes
                .into_iter()
                .map(|(name, process)| (apps::ProcessName(name), process.convert()))
                .collect(),
            every_node: spec.every_node,
            publish_at: spec.publish_at.as_deref().map(parts::network).transpose()?,
            hung_after_s: spec.hung_after_s.unwrap_or(apps::HUNG_AFTER_S_DEFAULT),
            log_requests: spec.log_requests,
            backup: spec.backup.convert(),
            route_options: spec
                .route_options
                .into_iter()
                .map(parts::options_to_log)
                .collect(),
            lineage: apps::Lineage::default(),
            delivery: Box::new(delivery::to_log((spec.push, spec.environments, spec.previews))?),
            uses: spec.uses.map(|uses| uses.into_iter().map(apps::Name).collect()),
            web_only: false,
            approved_hosts: BTreeSet::new(),
            detect: spec.detect,
            directory: spec.directory.as_deref().and_then(subdirectory),
            system_packages: spec.system_packages,
            needs: spec.needs,
            repository_manifest: None,
            services: spec.services,
            service: spec.service.map(|it| Box::new((*it).convert())),
            compose: spec.compose,
            volume_names: spec.volume_names,
            runtime: spec.runtime,
            install: spec.install,
            apply_manifest: spec.apply_manifest,
            auth: spec.auth.into_iter().map(parts::auth_to_log).collect(),
            ingress: ingress::to_log(spec.ingress)?,
            login_secret: spec.login_secret,
        }))
    }
}

impl ConvertFrom<apps::Spec> for Spec {
    fn convert_from(spec: apps::Spec) -> Self {
        // Clients apply what they read, and must not turn detected values into declared ones.
        let spec = spec.without_detection();
        let compat::Source {
            repository,
            reference,
        } = spec.source.clone().into();
        let (env, secrets) = without_secrets(spec.env);
        let (build_env, build_secrets) = without_secrets(spec.build_env);
        let (static_folder, spa) = match spec.site {
            Some(site) => (Some(site.folder), site.spa),
            None => (None, false),
        };
        let (container, files) = container::without_files(*spec.container.options);
        let (push, environments, previews) = delivery::from_log(*spec.delivery);
        let reserve_of = |name| spec.reserve.get(&name).copied().unwrap_or_default().convert();
        Spec {
            push,
            environments,
            previews,
            scale: spec.scale.map(Convert::convert),
            reserve: reserve_of(apps::ProcessName::default()),
            rollout_batch: Some(spec.rollout_batch).filter(|count| *count != 1),
            job_options: convert::options_from_log(&spec.jobs),
            detect: spec.detect,
            directory: spec.directory,
            system_packages: spec.system_packages,
            needs: spec.needs,
            auth: spec.auth.into_iter().map(parts::auth_from_log).collect(),
            ingress: ingress::from_log(spec.ingress),
            login_secret: spec.login_secret,
            uses: spec.uses.map(|uses| uses.into_iter().map(|app| app.0).collect()),
            image: spec.source.full_image(),
            archive: spec.source.archive().map(str::to_owned),
            dockerfile: spec.container.dockerfile,
            base_image: spec.container.base_image,
            port: spec.container.port,
            volumes: spec.container.volumes,
            target: spec.container.target,
            container: container.map(Box::new),
            files,
            generate: BTreeMap::new(),
            services: spec.services,
            service: spec.service.map(|it| Box::new((*it).convert())),
            compose: spec.compose,
            volume_names: spec.volume_names,
            runtime: spec.runtime,
            install: spec.install,
            apply_manifest: spec.apply_manifest,
            resources: Resources {
                memory_mib: spec.container.memory_mib,
                cpu_milli: spec.container.cpu_milli,
            },
            replicas: spec.replicas,
            single: spec.single,
            paused: spec.paused,
            before: spec.before,
            jobs: convert::from_log(spec.jobs),
            static_folder,
            spa,
            ports: spec
                .ports
                .into_iter()
                .map(|(listen, port)| PublishedPort { listen, port })
                .collect(),
            placement: Placement {
                selector: spec.placement.selector,
                spread: spec.placement.spread,
            },
            source: Source {
                repository,
                reference,
            },
            build: spec.build,
            build_env,
            run: spec.run,
            protocol: spec.protocol.convert(),
            env,
            routes: spec.routes.into_iter().map(Route::convert_from).collect(),
            health: spec.health.convert(),
            stop_grace_ms: spec.stop_grace_ms,
            drain_ms: spec.drain_ms,
            secrets,
            build_secrets,
            processes: spec
                .workers
                .into_iter()
                .map(|(name, process)| {
                    (
                        name.0.clone(),
                        Process {
                            reserve: reserve_of(name),
                            ..process.convert()
                        },
                    )
                })
                .collect(),
            every_node: spec.every_node,
            publish_at: spec.publish_at.map(|network| network.to_string()),
            hung_after_s: Some(spec.hung_after_s).filter(|seconds| *seconds != apps::HUNG_AFTER_S_DEFAULT),
            log_requests: spec.log_requests,
            backup: spec.backup.convert(),
            route_options: spec
                .route_options
                .into_iter()
                .map(parts::options_from_log)
                .collect(),
            ignore: spec.container.ignored.into_iter().map(Convert::convert).collect(),
        }
    }
}
