//! Assembles the components of a runner.

use crate::artifacts::Artifacts;
use crate::backups::{Backups, Frozen, LocalCopier};
use crate::cleanup::Cleanup;
use crate::commands::Commands;
use crate::data::{AppData, LocalDisk};
use crate::detection::Detector;
use crate::disk_guard::{DiskGuard, Writers};
use crate::disk_space::DiskSpace;
use crate::environment::Environment;
use crate::jobs::Jobs;
use crate::lease::Leases;
use crate::logs::LocalLogs;
use crate::monitor::{Monitor, Usage};
use crate::orders::{Offline, Orders};
use crate::platform::{Machine, Platform};
use crate::private_names::PrivateNames;
use crate::programs::Programs;
use crate::reconcile::Reconciler;
use crate::scratch::Scratch;
use crate::served_files::ServedFiles;
use crate::sources::Sources;
use crate::steps::{Checker, Explainer, Releaser, STARTING_MAX, Starter, Steps};
use crate::stop::Stopper;
use crate::succession::{Locations, Succession};
use crate::{AssignedRelease, Batcher, InstanceReport, Kubernetes, Link, LocalIngress, Report, TeamPolicy};
use onward_node::{AppCommand, CallError, DiskReport, Files, Live, Logs, Members, RunningCommand, Tasks};
use onward_runner_builds::{Builds, Exchange, Images, Runtimes};
use onward_runner_drivers::Registry;
use onward_runner_git::Git;
use onward_runner_host::data::Store;
use onward_runner_host::limits::AppLimits;
use onward_runner_host::permissions::{CACHES, RUNTIMES};
use onward_runner_host::team_users::TeamUsers;
use onward_runner_host::user::Users;
use onward_statemachine::NodeId;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::builds::Inputs;
use onward_statemachine::deployments::nodes::Capacity;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// What is fixed for the lifetime of a runner.
pub struct Config {
    pub cluster: uuid::Uuid,
    pub node: NodeId,
    /// The absolute path of the directory for sources, builds, instances and logs.
    pub directory: PathBuf,
    /// The DNS zone of the site.
    pub zone: String,
    /// Whether HTTP instances listen on the drivers' address instead of loopback.
    pub exposes_instances: bool,
    /// The program that runs [`guard`](crate::guard) if [`GUARD`](crate::GUARD) is its first argument.
    pub guard: Option<PathBuf>,
    /// What replicas can reserve on this node.
    pub capacity: Capacity,
}

/// The settings that may change while a runner runs.
#[derive(Debug, Clone)]
pub struct Settings {
    /// How many builds of each app are retained.
    pub builds_kept: usize,
    pub limits: AppLimits,
    /// The free space below which writers are stopped, if it is configured.
    pub disk_reserve_mib: Option<u64>,
    /// How long a node may be unresponsive before it counts as lost. A lease lasts half as long.
    pub lost_after: Duration,
    pub builds: BuildSettings,
    /// The program that may veto a deploy.
    pub pre_deploy_hook: Option<PathBuf>,
    /// The address and the ports at which apps may be published.
    pub publishable: (std::net::IpAddr, Vec<std::ops::RangeInclusive<u16>>),
}

/// How the site builds apps.
#[derive(Debug, Clone, Default)]
pub struct BuildSettings {
    /// Overrides the image of a language, with `{version}` in it. An empty name turns containers off for the language.
    pub base_images: BTreeMap<String, String>,
    pub buildpacks_builder: Option<String>,
    /// Whether missing runtimes are installed with micromamba.
    pub installs_runtimes: bool,
    /// Default variables of all builds.
    pub env: BTreeMap<String, String>,
}

/// What the host provides to a runner.
pub struct Dependencies {
    pub link: Arc<dyn Link>,
    pub settings: Live<Settings>,
    pub drivers: Arc<Registry>,
    pub git: Arc<Git>,
    pub images: Images,
    pub users: Users,
    pub teams: TeamUsers,
    pub team_policy: Live<TeamPolicy>,
    /// The data directories of apps.
    pub store: Store,
    pub ingress: Arc<dyn LocalIngress>,
    /// Transfers source archives and backups.
    pub files: Arc<dyn Files>,
    /// Transfers builds between nodes.
    pub members: Arc<dyn Members>,
    /// `None` on a server, which replaces crashed instances only through the log.
    pub offline: Option<Offline>,
    /// `None` unless the node is a Kubernetes cluster.
    pub kubernetes: Option<Kubernetes>,
}

/// Runs the assignment of one node.
pub struct Runner {
    drivers: Arc<Registry>,
    reconciler: Arc<Reconciler>,
    leases: Arc<Leases>,
    monitor: Monitor,
    cleanup: Cleanup,
    disk_guard: DiskGuard,
    artifacts: Arc<Artifacts>,
    commands: Arc<Commands>,
    logs: Arc<LocalLogs>,
    served_files: Arc<ServedFiles>,
}

impl Runner {
    pub fn new(config: Config, dependencies: Dependencies) -> Self {
        let Config { node, directory, .. } = config;
        let Dependencies {
            link,
            settings,
            drivers,
            git,
            images,
            users,
            teams,
            team_policy,
            store,
            ingress,
            files,
            members,
            offline,
            kubernetes,
        } = dependencies;
        let scope = format!("{}/{node}", config.cluster);
        let builds = Arc::new(Builds::new(directory.join(crate::logs::BUILDS), scope.clone()));
        let scratch = Scratch {
            directory: directory.clone(),
        };
        let exchange = match &kubernetes {
            Some(kubernetes) => kubernetes.exchange.clone(),
            None => Exchange::new(members, node, builds.clone(), images.clone()),
        };
        let platform: Arc<dyn Platform> = match kubernetes {
            Some(kubernetes) => Arc::new(kubernetes),
            None => Arc::new(Machine),
        };
        let frozen = Frozen::default();
        let names = Arc::new(PrivateNames::new(
            &instances_directory(&directory),
            &scope,
            &config.zone,
            platform.clone(),
        ));
        let writers = Arc::new(Writers::default());
        let team_uids = teams.uids.clone();
        let disk_guard = DiskGuard {
            link: link.clone(),
            drivers: drivers.clone(),
            images: images.clone(),
            store: store.clone(),
            directory: directory.clone(),
            is_server: offline.is_none(),
            first_uid: *teams.uids.start(),
            settings: settings.clone(),
            policy: team_policy.clone(),
            writers: writers.clone(),
            report: Live::default(),
        };
        let locations = Locations {
            directory: directory.clone(),
            data: store.directory().to_owned(),
            first_uid: *teams.uids.start(),
        };
        let succession = Arc::new(Succession::new(link.clone(), locations));
        let environment = Arc::new(Environment {
            succession: succession.clone(),
            writers,
            link: link.clone(),
            names: names.clone(),
            platform: platform.clone(),
            users,
            teams,
        });
        let sources = Arc::new(Sources {
            link: link.clone(),
            git: git.clone(),
            images: images.clone(),
            files: files.clone(),
            policy: team_policy,
        });
        let disk_space = Arc::new(DiskSpace {
            link: link.clone(),
            builds: builds.clone(),
            images: images.clone(),
            directory: directory.clone(),
        });
        let artifacts = Arc::new(Artifacts {
            sources: sources.clone(),
            builds: builds.clone(),
            images: images.clone(),
            environment: environment.clone(),
            disk_space: disk_space.clone(),
            scratch: scratch.clone(),
            exchange,
            platform: platform.clone(),
            caches: directory.join(CACHES),
            slots: crate::build_slots::BuildSlots::for_this_machine(),
            runtimes: Runtimes::new(directory.join(RUNTIMES)),
            settings: settings.clone(),
        });
        let disk = Arc::new(LocalDisk {
            store: store.clone(),
            instances: instances_directory(&directory),
        });
        let data = Arc::new(AppData::on(platform.clone(), link.clone(), node, disk));
        let programs = Arc::new(Programs {
            mounts: crate::mounts::Mounts {
                sources: sources.clone(),
                store: store.clone(),
                directory: directory.join(crate::mounts::DIRECTORY),
                locks: Default::default(),
            },
            link: link.clone(),
            artifacts: artifacts.clone(),
            names: names.clone(),
            data: data.clone(),
            settings: settings.clone(),
            platform: platform.clone(),
            instances: instances_directory(&directory),
            exposes_instances: config.exposes_instances,
        });
        let commands = Arc::new(Commands {
            drivers: drivers.clone(),
            programs: programs.clone(),
            environment: environment.clone(),
        });
        let copier = Arc::new(LocalCopier {
            link: link.clone(),
            data: data.clone(),
            store: store.clone(),
            drivers: drivers.clone(),
            commands: commands.clone(),
            environment: environment.clone(),
            settings: settings.clone(),
            scratch: scratch.clone(),
            frozen: frozen.clone(),
            files,
        });
        let backups = Arc::new(Backups::new(data.clone(), copier));
        let leases = Arc::new(Leases::new(
            link.clone(),
            drivers.clone(),
            directory.clone(),
            settings.clone(),
            config.guard,
        ));
        let orders = Arc::new(Orders {
            link: link.clone(),
            drivers: drivers.clone(),
            programs: programs.clone(),
            environment: environment.clone(),
            ingress: ingress.clone(),
            offline,
            kept: Default::default(),
        });
        let reports = Batcher::new(InstanceReport::BATCH_MAX, {
            let link = link.clone();
            move |batch| {
                let link = link.clone();
                async move { link.report(Report::Instances(batch)).await.map(drop) }
            }
        });
        let steps = Steps {
            link: link.clone(),
            reports: reports.clone(),
            starting: Semaphore::new(STARTING_MAX),
            releaser: Releaser {
                detector: Detector {
                    artifacts: artifacts.clone(),
                    drivers: drivers.clone(),
                },
                link: link.clone(),
                artifacts: artifacts.clone(),
                programs: programs.clone(),
                commands: commands.clone(),
                names: names.clone(),
                sources,
            },
            starter: Starter {
                link: link.clone(),
                drivers: drivers.clone(),
                leases: leases.clone(),
                data: data.clone(),
                backups: backups.clone(),
                programs,
                orders: orders.clone(),
                fetching: Default::default(),
            },
            checker: Checker {
                link: link.clone(),
                platform: platform.clone(),
                drivers: drivers.clone(),
                ingress: ingress.clone(),
                commands: commands.clone(),
                settings: settings.clone(),
                scratch: scratch.clone(),
            },
            explainer: Explainer {
                builds: builds.clone(),
                images,
                scratch,
            },
        };
        let reconciler = Arc::new(Reconciler {
            link: link.clone(),
            drivers: drivers.clone(),
            platform: platform.clone(),
            capacity: config.capacity,
            stopper: Stopper {
                data: data.clone(),
                store: store.clone(),
                reports,
                link: link.clone(),
                drivers: drivers.clone(),
                ingress: ingress.clone(),
            },
            jobs: Jobs {
                link: link.clone(),
                commands: commands.clone(),
                directory: directory.clone(),
            },
            steps,
            backups,
            data: data.clone(),
            orders,
        });
        Runner {
            served_files: Arc::new(ServedFiles {
                link: link.clone(),
                artifacts: artifacts.clone(),
                store: store.clone(),
                images: Default::default(),
                failures: Default::default(),
            }),
            monitor: Monitor {
                link: link.clone(),
                drivers: drivers.clone(),
                settings: settings.clone(),
                usage: Live::default(),
                ingress,
                environment,
                frozen,
                platform,
            },
            cleanup: Cleanup {
                team_uids,
                data,
                drivers: drivers.clone(),
                directory: directory.clone(),
                link,
                git,
                disk_space,
                store,
                settings,
            },
            logs: Arc::new(LocalLogs {
                drivers: drivers.clone(),
                builds,
                directory,
                succession,
            }),
            disk_guard,
            drivers,
            reconciler,
            leases,
            artifacts,
            commands,
        }
    }

    /// Works for as long as it is polled. Instances keep running when the future is dropped.
    pub async fn run(&self, tasks: &Tasks) {
        self.artifacts.clean();
        let store = self.cleanup.store.clone();
        let reconcile = async {
            let _ = tokio::task::spawn_blocking(move || store.remove_leftovers()).await;
            tokio::join!(self.reconciler.run(tasks), self.reconciler.data.run(tasks))
        };
        let guard_disks = async {
            if self.monitor.platform.has_directories() {
                self.disk_guard.run(tasks).await;
            }
        };
        tokio::join!(
            Box::pin(guard_disks),
            Box::pin(self.drivers.run()),
            Box::pin(reconcile),
            Box::pin(self.reconciler.backups.run_archiver(tasks)),
            Box::pin(self.leases.keep()),
            Box::pin(self.monitor.run(tasks)),
            Box::pin(self.cleanup.run(tasks)),
            Box::pin(self.logs.succession.run()),
        );
    }

    /// Starts a command with an attached client. For a command in a release, the caller supplies that release if it still exists:
    /// it need not be in the assignment.
    pub async fn exec(
        &self,
        command: AppCommand,
        release: Option<&AssignedRelease>,
    ) -> Result<RunningCommand, CallError> {
        Box::pin(self.commands.attach(command, release)).await
    }

    /// Removes unneeded sources and builds now. [`Runner::run`] does that periodically.
    pub async fn remove_unneeded(&self) -> Result<(), CallError> {
        self.cleanup.remove_unneeded().await
    }

    /// See [`Builds::adopt_logs`].
    pub fn adopt_build_logs(&self, builds: &[(Name, Inputs)]) {
        self.artifacts.builds.adopt_logs(builds);
    }

    pub fn disks(&self) -> Live<DiskReport> {
        self.disk_guard.report.clone()
    }

    /// The service [`SERVED_FILES`](onward_node::SERVED_FILES).
    pub fn served_files(&self) -> onward_node::Serve {
        let files = Arc::downgrade(&self.served_files);
        Arc::new(move |stream| {
            let files = files.upgrade();
            Box::pin(async move {
                if let Some(files) = files {
                    files.serve(stream).await;
                }
            })
        })
    }

    pub fn exchange(&self) -> Exchange {
        self.artifacts.exchange.clone()
    }

    pub fn logs(&self) -> Arc<dyn Logs> {
        self.logs.clone()
    }

    /// Has an entry for every app that has an instance here.
    pub fn usage(&self) -> BTreeMap<Name, Usage> {
        let assignment = self.monitor.link.assignment();
        let present = assignment
            .apps
            .iter()
            .filter(|(_, app)| !app.instances.is_empty());
        let mut all = BTreeMap::from_iter(present.map(|(name, _)| (name.clone(), Usage::default())));
        all.extend(BTreeMap::clone(&self.monitor.usage.get()));
        all
    }

    /// The loopback address to which private names resolve on this node.
    pub fn private_address(&self) -> Ipv4Addr {
        self.monitor.environment.names.address
    }
}

/// The directory of instances, below the runner's directory.
pub fn instances_directory(directory: &Path) -> PathBuf {
    directory.join("instances")
}
