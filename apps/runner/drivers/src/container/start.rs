//! Starting a container, once.

use super::volumes::Bind;
use super::{ContainerDriver, INSTANCE, Record, SCOPE};
use super::{declared, options, shell};
use crate::{DriverError, InstanceId, Status};
use bollard::models::{
    ContainerCreateBody, ContainerInspectResponse, HostConfig, HostConfigLogConfig, ImageConfig, Mount,
    MountType, RestartPolicy, RestartPolicyNameEnum,
};
use bollard::query_parameters::{
    CreateContainerOptionsBuilder, DownloadFromContainerOptionsBuilder, InspectImageOptions,
    StartContainerOptions,
};
use futures::TryStreamExt;
use onward_runner_host::data::Store;
use onward_runner_host::launch;
use onward_runner_host::limits::{AppLimits, OOM_SCORE_ADJ};
use onward_runner_host::processes;
use onward_runner_host::user::User;
use onward_statemachine::deployments::apps::{Container, Instruction, Name};
use onward_statemachine::deployments::releases;
use std::collections::{BTreeMap, HashMap};
use std::io::Read;
use std::path::PathBuf;
use std::time::Duration;

/// The port of an image that exposes none.
const PORT: u16 = 8080;
/// The size of the engine's own copy of an output, of which there are two: this node has copied it by then.
const ENGINE_LOG: &str = "8m";
/// How long creating or starting a container may take: the engine may have to unpack its image.
pub(super) const START: Duration = Duration::from_secs(120);
/// How much of an image's `/etc/passwd` is read.
const PASSWD_BYTES_MAX: usize = 1 << 20;
/// The start time of a container that was never started.
const NEVER: &str = "0001-01-01";

/// The specification of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Contained {
    /// The id of the image, which is on this machine.
    pub image: String,
    /// Shell text to run instead of the image's own command, if there is any.
    pub run: String,
    pub container: Container,
    /// The private names of apps, with the addresses that the node redirects to them.
    pub hosts: Vec<(String, std::net::Ipv4Addr)>,
    /// Whether what the image declares holds.
    pub heeds_image: bool,
    /// Whether the image has files where the app's data usually are.
    pub fills_data: bool,
    pub limits: AppLimits,
    /// The UUIDs of its GPUs.
    pub gpus: Vec<String>,
    pub pod: Box<crate::kubernetes::PodOptions>,
    pub setup: Box<options::Setup>,
}

impl Contained {
    pub(crate) fn heeds(&self, instruction: Instruction) -> bool {
        self.heeds_image && !self.container.ignored.contains(&instruction)
    }

    /// All words that run a command of the app's own.
    pub(crate) fn command(&self, config: &ImageConfig, words: Vec<String>) -> Vec<String> {
        match self.heeds(Instruction::Entrypoint) {
            true => declared::behind_entrypoint(config, words),
            false => words,
        }
    }

    /// Where the app listens in its container.
    pub(crate) fn port(&self, config: &ImageConfig) -> u16 {
        self.container.port.or_else(|| exposed(config)).unwrap_or(PORT)
    }

    /// The variables of a container: the app's, the defaults that neither it nor the image sets, and Onward's own.
    pub(crate) fn variables(
        &self,
        (app, release): (&Name, releases::Number),
        env: &BTreeMap<String, String>,
        config: &ImageConfig,
    ) -> BTreeMap<String, String> {
        let of_image = || {
            config
                .env
                .iter()
                .flatten()
                .filter_map(|entry| entry.split_once('='))
        };
        let mut all = env.clone();
        for (variable, value) in launch::DEFAULTS {
            if of_image().all(|(name, _)| name != variable) {
                all.entry(variable.to_owned()).or_insert_with(|| value.to_owned());
            }
        }
        let own = [
            ("HOST", "0.0.0.0".to_owned()),
            ("PORT", self.port(config).to_string()),
            ("ONWARD_APP", app.0.clone()),
            ("ONWARD_RELEASE", release.to_string()),
        ];
        // The image of a service may have its own meaning for `HOST` and `PORT`.
        let own = own
            .into_iter()
            .filter(|(variable, _)| self.setup.service.is_none() || variable.starts_with("ONWARD_"));
        all.extend(own.map(|(variable, value)| (variable.to_owned(), value)));
        all
    }
}

impl ContainerDriver {
    /// Starts the container of an instance, unless it was started before; returns its status.
    pub(super) async fn start_container(
        &self,
        id: &InstanceId,
        order: &Contained,
        env: &BTreeMap<String, String>,
    ) -> Result<Status, DriverError> {
        let (name, home, engine) = (self.name(id), self.home(id), &self.shared.engine);
        if let Some(record) = Record::read(&home).filter(|record| record.address.is_some()) {
            return Ok(record.status(id));
        }
        let image = engine.ask("cannot inspect the image", async |docker| {
            docker
                .inspect_image(&order.image, None::<InspectImageOptions>)
                .await
        });
        let config = options::overridden(image.await?.config.unwrap_or_default(), &order.container.options);
        let _joining = self.joining(order.owner(&id.app)).read_owned().await;
        let port = order.port(&config);
        // The record may have a password, in the health command.
        std::fs::create_dir_all(&home)
            .and_then(|()| onward_node::permissions::change_mode(&home, |_| 0o700))
            .map_err(DriverError::io(format!("cannot create {}", home.display())))?;
        let mut record = Record {
            host: engine.host().unwrap_or_default(),
            container: name.clone(),
            scope: self.shared.scope.clone(),
            address: None,
            pid: 0,
            start_ticks: 0,
            ended: None,
            boot: Some(processes::boot_id()),
            group: order.setup.service.as_ref().map(|service| service.group.clone()),
            check: declared::health_check(&config).filter(|_| order.heeds(Instruction::Healthcheck)),
        };
        record.write(&home)?;
        // From here on there may be a container, which is to be removed even if it never starts.
        self.see(id, Status::Absent);
        let found = match engine.container(&name).await? {
            Some(found) => found,
            None => {
                let mut body = self.body(&id.app, id.release, (order, env), &config).await?;
                self.add_endpoints(&mut body, order)?;
                self.create(id, &name, body).await?;
                self.give_data(&id.app, order, &name, &config).await;
                engine.container(&name).await?.unwrap_or_default()
            }
        };
        let started = found.state.as_ref().and_then(|state| state.started_at.as_deref());
        if started.is_none_or(|at| at.starts_with(NEVER)) {
            engine
                .ask_within(START, format!("cannot start container {name}"), async |docker| {
                    docker.start_container(&name, None::<StartContainerOptions>).await
                })
                .await?;
        }
        let found = engine.container(&name).await?.unwrap_or_default();
        let pid = found.state.as_ref().and_then(|state| state.pid);
        record.pid = pid.and_then(|pid| u32::try_from(pid).ok()).unwrap_or_default();
        record.start_ticks = processes::identify(record.pid).map_or(0, |pid| pid.start_ticks);
        // A container that has already ended has no address.
        record.address = Some((address(&found).unwrap_or_default(), port));
        record.write(&home)?;
        self.see(id, record.status(id));
        self.follow(id);
        let state = found.state.unwrap_or_default();
        if state.running == Some(false) {
            self.copy_rest(id).await;
            self.note_end(id, state)?;
        }
        Ok(self.current_status(id))
    }

    async fn create(
        &self,
        id: &InstanceId,
        name: &str,
        body: ContainerCreateBody,
    ) -> Result<(), DriverError> {
        let labels = HashMap::from([
            (SCOPE.to_owned(), self.shared.scope.clone()),
            (INSTANCE.to_owned(), format!("{}{id}", self.shared.scope)),
        ]);
        match self
            .make_container(
                name,
                ContainerCreateBody {
                    labels: Some(labels),
                    ..body
                },
            )
            .await
        {
            Err(error) if !error.is_conflict() => Err(error.into()),
            _ => Ok(()),
        }
    }

    pub(super) async fn make_container(
        &self,
        name: &str,
        mut body: ContainerCreateBody,
    ) -> Result<(), super::EngineError> {
        let make = async |body: ContainerCreateBody| {
            let options = CreateContainerOptionsBuilder::default().name(name).build();
            let made = self.shared.engine.ask_within(
                START,
                format!("cannot create container {name}"),
                async |docker| docker.create_container(Some(options), body).await,
            );
            made.await.map(drop)
        };
        match Box::pin(make(body.clone())).await {
            Err(error) if error.to_string().contains("init binary") => {
                tracing::warn!(%error, "running the container without an init process; install catatonit");
                body.host_config.get_or_insert_default().init = None;
                Box::pin(make(body)).await
            }
            made => made,
        }
    }

    /// Gives the folder for the data of an app to the user of its image.
    pub(super) async fn give_data(
        &self,
        app: &Name,
        order: &Contained,
        container: &str,
        config: &ImageConfig,
    ) {
        let user = config.user.clone().unwrap_or_default();
        if let Some(user) = self.user_of(container, &user).await
            && let Err(error) = self.give_volumes(app, order, config, &user)
        {
            tracing::warn!(
                %app, %error, folder = %self.shared.data.of(app).display(),
                "cannot change the owner of the app's data directory (DATA_DIR) to the image's user"
            );
        }
    }

    /// The configuration that all containers of an app share.
    pub(super) async fn body(
        &self,
        app: &Name,
        release: releases::Number,
        (order, env): (&Contained, &BTreeMap<String, String>),
        config: &ImageConfig,
    ) -> Result<ContainerCreateBody, DriverError> {
        let network = self.network(order.owner(app));
        self.make_network(&network).await?;
        let gateway = self.look_at_networks().await?.remove(&network);
        let has_addresses = !order.hosts.is_empty() && self.are_names_redirected().await;
        let hosts = Vec::from_iter(order.hosts.iter().filter_map(|(name, own)| {
            let address = if has_addresses { *own } else { gateway?.addr() };
            Some(format!("{name}:{address}"))
        }));
        let mut env = order.variables((app, release), env, config);
        let mut binds = Vec::new();
        if order.setup.service.is_none() {
            let path = self.data_path(app, order, config).await?;
            env.insert("DATA_DIR".to_owned(), path.to_owned());
            onward_runner_host::environment::expand_data_dir(&mut env, path);
            binds.push(Bind::new(&self.data_folder(app), path, false));
        }
        let env = Vec::from_iter(env.iter().map(|(variable, value)| format!("{variable}={value}")));
        binds.extend(self.volumes(app, order, config).await?);
        let home = std::path::Path::new("/").join(config.working_dir.as_deref().unwrap_or_default());
        for (path, file) in &order.setup.files {
            binds.push(Bind::new(file, &home.join(path).to_string_lossy(), true));
        }
        // Only a bind in text has SELinux label its folder (`z`), and no colon fits into one.
        let (mounts, binds): (Vec<_>, Vec<_>) = binds
            .into_iter()
            .partition(|it| it.source.contains(':') || it.target.contains(':'));
        let mount = |bind: Bind| Mount {
            source: Some(bind.source),
            target: Some(bind.target),
            read_only: Some(bind.is_read_only),
            typ: Some(MountType::BIND),
            ..Mount::default()
        };
        let mut body = ContainerCreateBody {
            image: Some(order.image.clone()),
            env: Some(env),
            // An entrypoint that is given also takes the place of the image's command.
            entrypoint: (!order.run.is_empty())
                .then(|| order.command(config, shell::until_stopped(&order.run))),
            host_config: Some(HostConfig {
                mounts: Some(mounts.into_iter().map(mount).collect()),
                binds: Some(
                    binds
                        .iter()
                        .map(|it| {
                            format!(
                                "{}:{}:{}",
                                it.source,
                                it.target,
                                if it.is_read_only { "ro,z" } else { "z" }
                            )
                        })
                        .collect(),
                ),
                init: (order.heeds(Instruction::Init) && !declared::has_init(config)).then_some(true),
                network_mode: Some(network),
                extra_hosts: Some(hosts),
                // A container that ended is replaced, not restarted.
                restart_policy: Some(RestartPolicy {
                    name: Some(RestartPolicyNameEnum::NO),
                    maximum_retry_count: None,
                }),
                log_config: Some(HostConfigLogConfig {
                    typ: Some("json-file".to_owned()),
                    config: Some(HashMap::from([
                        ("max-size".to_owned(), ENGINE_LOG.to_owned()),
                        ("max-file".to_owned(), "2".to_owned()),
                    ])),
                }),
                memory: order
                    .limits
                    .memory_for(order.container.memory_mib)
                    .map(|mib| i64::from(mib) << 20),
                // The default of 64 MB fails PostgreSQL's parallel queries. Pages count toward the memory limit once used.
                shm_size: Some(
                    i64::from(
                        order
                            .limits
                            .memory_for(order.container.memory_mib)
                            .map_or(1024, |mib| (mib / 2).max(64)),
                    ) << 20,
                ),
                pids_limit: Some(order.limits.pids.into()),
                // The same request as `docker run --gpus device=UUID`.
                device_requests: (!order.gpus.is_empty()).then(|| {
                    vec![bollard::models::DeviceRequest {
                        device_ids: Some(order.gpus.clone()),
                        capabilities: Some(vec![vec!["gpu".to_owned()]]),
                        ..Default::default()
                    }]
                }),
                oom_score_adj: Some(OOM_SCORE_ADJ),
                nano_cpus: order
                    .container
                    .cpu_milli
                    .map(|milli| i64::from(milli) * 1_000_000),
                security_opt: Some(vec!["no-new-privileges".to_owned()]),
                ..HostConfig::default()
            }),
            ..ContainerCreateBody::default()
        };
        options::apply(&mut body, &order.container.options, config);
        // Apache's images declare this signal, which other programs ignore. Apache itself also stops on SIGTERM.
        let runs_apache = order.pod.is_web && order.run.contains("apache2");
        if config.stop_signal.as_deref() == Some("SIGWINCH") && !order.run.is_empty() && !runs_apache {
            body.stop_signal.get_or_insert_with(|| "SIGTERM".to_owned());
        }
        Ok(body)
    }

    /// The folder for the data of an app, which belongs to root until the user of the image is known.
    pub(super) fn data_folder(&self, app: &Name) -> PathBuf {
        let data: &Store = &self.shared.data;
        if let Err(error) = data.make(app, &User::own()) {
            tracing::warn!(%app, %error, "cannot create the app's data directory (DATA_DIR)");
        }
        let folder = data.of(app);
        std::path::absolute(&folder).unwrap_or(folder)
    }

    /// The user that an image runs as, by number: a name is looked up in the image's own list. `None` for root.
    async fn user_of(&self, container: &str, user: &str) -> Option<User> {
        let (name, group) = user.split_once(':').unwrap_or((user, ""));
        if name.is_empty() || name == "0" || name == "root" {
            return None;
        }
        if let Ok(uid) = name.parse() {
            return Some(User::of_ids(name, uid, group.parse().unwrap_or(0)));
        }
        let options = DownloadFromContainerOptionsBuilder::default()
            .path("/etc/passwd")
            .build();
        let archive = self
            .shared
            .engine
            .ask("cannot read /etc/passwd in the container", async |docker| {
                let mut parts = docker.download_from_container(container, Some(options));
                let mut archive = Vec::new();
                while archive.len() < PASSWD_BYTES_MAX
                    && let Some(part) = parts.try_next().await?
                {
                    archive.extend_from_slice(&part);
                }
                Ok(archive)
            });
        let archive = archive.await.ok()?;
        let mut archive = tar::Archive::new(archive.as_slice());
        let mut text = String::new();
        archive
            .entries()
            .ok()?
            .next()?
            .ok()?
            .read_to_string(&mut text)
            .ok()?;
        let mut lines = text.lines().map(|line| line.split(':').collect::<Vec<_>>());
        let line = lines.find(|line| line.first() == Some(&name))?;
        let id = |field: usize| line.get(field)?.parse().ok();
        Some(User::of_ids(name, id(2)?, id(3)?))
    }
}

/// The first TCP port that an image exposes.
fn exposed(config: &ImageConfig) -> Option<u16> {
    let ports = config.exposed_ports.iter().flatten();
    ports
        .filter_map(|port| port.strip_suffix("/tcp")?.parse().ok())
        .min()
}

/// Where this machine reaches a container.
fn address(found: &ContainerInspectResponse) -> Option<String> {
    let networks = found.network_settings.as_ref()?.networks.as_ref()?;
    let mut addresses = networks.values().filter_map(|network| network.ip_address.clone());
    addresses.find(|address| !address.is_empty())
}
