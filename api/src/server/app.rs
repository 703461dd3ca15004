//! The state of every handler: the handles of the node, the limits, and the two main operations, `propose` and `read`.

use crate::server::access;
use crate::server::answer::{Done, ReadResult};
use crate::server::census::SharedCensus;
use crate::server::lookup::Questions;
use crate::server::members::Members;
use crate::server::metrics::Metrics;
use crate::server::problem::{self, CONTENT_INVALID, Problem};
use crate::server::receiving::Receiving;
use crate::server::recent_uploads::RecentUploads;
use crate::server::request::{Call, Fresh};
use crate::server::sessions::Tickets;
use crate::server::streams::{StreamPermit, Streams};

use crate::wire::inventory::{Inventory, InventoryFile};
use crate::wire::latest;
use axum::extract::FromRequestParts;
use http::request::Parts;
use onward_access::{
    AuthorizedView, Caller, CertificateFiles, KeyRing, NotProposed, Renewal, Required, Session,
    SiteCertificates,
};
use onward_node::{
    Agents, Apps, Backups, Cluster, Commands, Controllers, FileStore, Logs, Names, Programs, Proposal,
    Proposer, Reader, Schedule, Tasks,
};
use onward_servers_git::Repositories;
use onward_statemachine::machines::netboot;
use onward_statemachine::machines::registry::Machine;
use onward_statemachine::{
    Command, Fault, Outcome, Refusal, Reply, Revision, View, idempotency, journal, settings,
};
use std::convert::Infallible;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

/// The document of a machine, or why there is none.
pub type BootDocument = fn(&dyn View, netboot::Kind, &Machine) -> Result<Result<String, String>, Fault>;

/// Parses an inventory file for a site with these machines and networks.
pub type ReadInventory = fn(
    &InventoryFile,
    Vec<latest::machines::Machine>,
    Vec<crate::wire::networks::Spec>,
) -> Result<Inventory, String>;

/// The handles that the API depends on. Those that are `None` in tests and simulations are all given by `onward serve`.
#[derive(Clone)]
pub struct Dependencies {
    /// Proposes commands to the log.
    pub proposer: Arc<dyn Proposer>,
    /// Reads this node's replica.
    pub reader: Arc<dyn Reader>,
    /// Looks at the cluster.
    pub cluster: Arc<dyn Cluster>,
    /// Takes backups of this node's replica.
    pub backups: Arc<dyn Backups>,
    /// Looks at the scheduled backups, where there are any.
    pub schedule: Option<Arc<dyn Schedule>>,
    /// Reads the output of this node's apps, where it runs any.
    pub logs: Option<Arc<dyn Logs>>,
    /// Asks the management controllers of machines.
    pub controllers: Option<Arc<dyn Controllers>>,
    /// The Tang keys of machines.
    pub disk_keys: Option<onward_access::DiskKeys>,
    /// Compares NetBox with the registered machines.
    pub netbox: Option<Arc<dyn onward_node::InventorySource>>,
    /// Answers DNS on this node.
    pub names: Option<Arc<dyn Names>>,
    /// Serves programs of ZODB on this node.
    pub programs: Option<Arc<dyn Programs>>,
    /// The metrics of the etcd API on this node.
    pub etcd_metrics: Option<Arc<dyn Fn() -> Vec<onward_node::Metric> + Send + Sync>>,
    pub databases: Option<Arc<dyn onward_node::Databases>>,
    /// Runs commands in the apps of this node, where it runs any.
    pub commands: Option<Arc<dyn Commands>>,
    /// Copies images into the registry.
    pub images: Option<Arc<dyn onward_node::ImagePublisher>>,
    pub kubernetes: Option<Arc<dyn onward_node::KubernetesClusters>>,
    /// Reaches the agents, on a server that has keys.
    pub agents: Option<Arc<dyn Agents>>,
    /// The traffic and the ports of apps on this node.
    pub apps: Option<Arc<dyn Apps>>,
    /// This server's share of the apps' recent metrics.
    pub app_metrics: Option<Arc<super::app_metrics::AppMetrics>>,
    pub channel_tester: Option<Arc<dyn onward_node::ChannelTester>>,
    /// Tests log drains, and counts their lines.
    pub log_drains: Option<Arc<dyn onward_node::log_drains::LogDrains>>,
    pub alarms_seen: onward_node::FirstSeen,
    pub census: SharedCensus,
    /// Records access to data.
    pub auditor: Option<Arc<super::audit::Auditor>>,
    /// The objects of the repositories that the cluster keeps.
    pub repositories: Option<Arc<Repositories>>,
    pub upstreams: Option<Arc<dyn onward_node::Upstreams>>,
    /// The certificates for HTTPS, with the keys that seal them.
    pub https: Option<Arc<SiteCertificates>>,
    /// The content of files, on a node that keeps any.
    pub files: Option<Arc<dyn FileStore>>,
    /// The status of this node's servers and loops.
    pub tasks: Option<Arc<Tasks>>,
    /// The certificates that its settings name, each with the name of the setting.
    pub certificates: Vec<(&'static str, Arc<CertificateFiles>)>,
    /// Whether every request needs a token.
    pub required: Required,
    /// The name that all members have for the cluster.
    pub cluster_name: String,
    /// The host names under which this node serves the API.
    pub host_names: Vec<String>,
    /// The keys for a joining server; without them, no server can be invited.
    pub keys: Option<KeyRing>,
    pub secrets: Option<Arc<dyn onward_node::Secrets>>,
    /// Renews the keys.
    pub renewal: Option<Arc<Renewal>>,
    /// The releases that this server accepts.
    pub releases: onward_upgrade::Policy,
    /// Validates a command beyond the state machine's checks: rules that need more than state, such as that a template
    /// parses. The text says which object breaks which rule.
    pub check: fn(&Command) -> Result<(), String>,
    /// The rule that the settings of a site break, with the name of the setting.
    pub check_settings: fn(&settings::Values) -> Result<(), String>,
    /// The error of the named boot template for an existing machine, if any: not a refusal, but a warning for its
    /// author.
    pub try_boot_template: fn(&dyn View, &str) -> Result<Option<String>, Fault>,
    /// The document that a machine would get now, or why it would get none.
    pub boot_document: BootDocument,
    /// The machines of an inventory, merged into the registered ones, or what is wrong with it.
    pub read_inventory: ReadInventory,
    /// The limits in force.
    pub limits: Limits,
    /// Ends the streams, which a graceful shutdown would otherwise wait for.
    pub shutdown: CancellationToken,
}

impl Dependencies {
    /// With the default limits and a shutdown of its own.
    pub fn new(
        proposer: Arc<dyn Proposer>,
        reader: Arc<dyn Reader>,
        cluster: Arc<dyn Cluster>,
        backups: Arc<dyn Backups>,
    ) -> Self {
        Dependencies {
            proposer,
            reader,
            cluster,
            backups,
            schedule: None,
            logs: None,
            controllers: None,
            disk_keys: None,
            netbox: None,
            names: None,
            programs: None,
            etcd_metrics: None,
            databases: None,
            commands: None,
            images: None,
            kubernetes: None,
            agents: None,
            apps: None,
            app_metrics: None,
            channel_tester: None,
            log_drains: None,
            secrets: None,
            alarms_seen: onward_node::FirstSeen::default(),
            census: SharedCensus::default(),
            auditor: None,
            repositories: None,
            upstreams: None,
            https: None,
            files: None,
            tasks: None,
            certificates: Vec::new(),
            required: Required::default(),
            cluster_name: String::new(),
            host_names: Vec::new(),
            keys: None,
            renewal: None,
            releases: onward_upgrade::Policy::default(),
            check: |_| Ok(()),
            check_settings: |_| Ok(()),
            try_boot_template: |_, _| Ok(None),
            boot_document: |_, _, _| Ok(Ok(String::new())),
            read_inventory: |_, _, _| Err("this node cannot parse inventory files".to_owned()),
            limits: Limits::default(),
            shutdown: CancellationToken::new(),
        }
    }
}

/// The limits of the API. Those of the commands themselves are in `onward-statemachine`, named in each area.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The largest request body, in bytes.
    pub body_bytes: usize,
    /// The largest body of an object transaction, a batch or a manifest, in bytes: base64 costs a third on top of what
    /// the log takes.
    pub large_body_bytes: usize,
    /// The bytes of bodies that are being received at a time, in all.
    pub receiving_bytes: usize,
    /// How long an unauthenticated client may take to send a body, in ms.
    pub unauthenticated_body_ms: u64,
    /// How long any other client may pause while it sends a body, in ms.
    pub body_idle_ms: u64,
    /// How long a write waits for its outcome, in ms.
    pub deadline_ms: u64,
    /// The streams that are open at a time.
    pub streams: usize,
    /// How often an idle stream says how far it has come, in ms.
    pub progress_ms: u64,
    /// How long ago a ready node last heard from its leader at most, in ms.
    pub ready_age_ms: u64,
    /// How long a node that is cut off from the majority still gives confidential data to tokens, in ms.
    pub cut_off_ms: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            body_bytes: 3 << 19,
            large_body_bytes: 6 << 20,
            receiving_bytes: 256 << 20,
            unauthenticated_body_ms: 10_000,
            body_idle_ms: 60_000,
            deadline_ms: 10_000,
            streams: 4096,
            progress_ms: 2_000,
            ready_age_ms: 5_000,
            cut_off_ms: 60_000,
        }
    }
}

/// The items of a list that are answered at once, unless the request says otherwise, and the most.
pub(crate) const LIST_LIMIT_DEFAULT: usize = 500;
pub(crate) const LIST_LIMIT_MAX: usize = 5000;
/// The bytes of values that one page of a list carries.
pub(crate) const LIST_BYTES_MAX: usize = 4 << 20;
/// The scans that run at a time.
const SCANS_MAX: usize = 4;

/// The context of a handler, in the name of the caller.
#[derive(Clone)]
pub(crate) struct App {
    inner: Arc<Inner>,
    pub(crate) session: Session,
    /// The authority that a `POST` was sent to.
    authority: Option<String>,
}

/// Checks the commands of one proposal by rules that the state machine cannot apply.
#[derive(Clone, Copy)]
pub(crate) struct Rules {
    /// Those that depend on the settings of this node.
    pub(crate) local: fn(&App, &[Command]) -> Result<(), Problem>,
    /// Those that ask other nodes.
    pub(crate) remote: for<'a> fn(&'a App, &'a [Command]) -> Checking<'a>,
}

type Checking<'a> = onward_node::BoxFuture<'a, Result<(), Problem>>;

fn parts(command: &Command) -> &[Command] {
    match command {
        Command::Batch(commands) => commands,
        single => std::slice::from_ref(single),
    }
}

type Refused = fn(Revision, &Refusal) -> Problem;

type ErasedRead<'a> = Box<dyn FnOnce(&AuthorizedView<'_>) -> Result<(), Fault> + Send + 'a>;

pub(crate) struct Inner {
    pub(crate) dependencies: Dependencies,
    pub(crate) metrics: Metrics,
    pub(crate) receiving: Receiving,
    pub(crate) members: Members,
    pub(crate) questions: Questions,
    pub(crate) tickets: Tickets,
    pub(crate) recent_uploads: RecentUploads,
    pub(crate) git: onward_servers_git::Server,
    rules: Rules,
    streams: Streams,
    scans: Arc<Semaphore>,
}

impl std::ops::Deref for App {
    type Target = Inner;
    fn deref(&self) -> &Inner {
        &self.inner
    }
}

impl FromRequestParts<App> for App {
    type Rejection = Infallible;
    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Infallible> {
        Ok(App {
            inner: Arc::clone(&app.inner),
            session: access::session(app, &parts.extensions),
            authority: authority(parts)
                .filter(|_| parts.method == http::Method::POST)
                .map(str::to_owned),
        })
    }
}

fn authority(parts: &Parts) -> Option<&str> {
    let header = || parts.headers.get(http::header::HOST)?.to_str().ok();
    parts
        .uri
        .authority()
        .map(http::uri::Authority::as_str)
        .or_else(header)
}

impl App {
    pub(crate) fn new(dependencies: Dependencies, metrics: Metrics, rules: Rules) -> Self {
        let streams = Streams::new(dependencies.limits.streams);
        let receiving = Receiving::new(dependencies.limits.receiving_bytes);
        let git = onward_servers_git::Server::new(dependencies.repositories.clone());
        let members = Members::new(dependencies.keys.clone());
        App {
            session: Session::trusted(dependencies.proposer.clone(), dependencies.reader.clone()),
            authority: None,
            inner: Arc::new(Inner {
                dependencies,
                metrics,
                receiving,
                members,
                questions: Questions::default(),
                tickets: Tickets::default(),
                recent_uploads: RecentUploads::default(),
                git,
                rules,
                streams,
                scans: Arc::new(Semaphore::new(SCANS_MAX)),
            }),
        }
    }

    /// The name or address under which the caller of a `POST` reached this node.
    pub(crate) fn host(&self) -> Option<&str> {
        Some(super::hosts::host_and_port(self.authority.as_deref()?).0)
    }

    /// This context with the server's own rights, for a caller who is authorized by other means.
    pub(crate) fn trusted(self) -> Self {
        App {
            session: self.session.of(Caller::Trusted, None),
            ..self
        }
    }

    /// Proposes `command` and waits for its outcome.
    pub(crate) async fn propose(&self, call: Call, command: Command) -> Result<Done, Problem> {
        self.propose_as(call, command, problem::refused).await
    }

    /// `refused` words a refusal.
    async fn propose_as(&self, call: Call, command: Command, refused: Refused) -> Result<Done, Problem> {
        self.check(&command)?;
        (self.rules.remote)(self, parts(&command)).await?;
        let proposal = Proposal {
            command_id: call.command_id,
            actor: call.actor,
            command,
        };
        let deadline_ms = self.dependencies.limits.deadline_ms;
        match self.session.propose(proposal, deadline_ms).await {
            Ok(Outcome::Accepted { revision, reply }) => Ok(Done { revision, reply }),
            Ok(Outcome::Refused { revision, refusal }) => Err(refused(revision, &refusal)),
            Err(NotProposed::Refused(refusal)) => Err(refusal.into()),
            Err(NotProposed::Propose(error)) => Err(problem::not_proposed(&error)),
        }
    }

    /// As [`App::propose`], for a command derived from the state. A retry may derive a different command, since the
    /// first try changed that state; it still counts as the same request if `is_such` accepts the first reply.
    pub(crate) async fn propose_made(
        &self,
        call: Call,
        command: Command,
        is_such: fn(&Reply) -> bool,
    ) -> Result<Done, Problem> {
        self.propose_made_as(call, command, is_such, problem::refused)
            .await
    }

    async fn propose_made_as(
        &self,
        call: Call,
        command: Command,
        is_such: fn(&Reply) -> bool,
        refused: Refused,
    ) -> Result<Done, Problem> {
        let id = call.command_id;
        let refused = match self.propose_as(call, command, refused).await {
            Err(problem) if problem.0.code == problem::IDEMPOTENCY_KEY_REUSED => problem,
            result => return result,
        };
        let Some(id) = id else {
            return Err(refused);
        };
        let own = access::own_token(&self.session);
        let first = self
            .read(Fresh::default(), |view| {
                let first = idempotency::outcome(view, id)?;
                let Some((own, first)) = own.zip(first.as_ref()) else {
                    return Ok(first);
                };
                // A token must not get the reply that another token got.
                let record = journal::at(view, first.revision())?;
                let is_own = record.is_some_and(|record| record.actor.token() == Some(own));
                Ok(is_own.then(|| first.clone()))
            })
            .await?;
        match first.value {
            Some(Outcome::Accepted { revision, reply }) if is_such(&reply) => Ok(Done { revision, reply }),
            _ => Err(refused),
        }
    }

    /// Proposes commands that were derived from one request and the state, for one revision. The caller knows of no batch, so a
    /// refusal is reported as that of its command.
    pub(crate) async fn propose_together(&self, call: Call, commands: Vec<Command>) -> Result<Done, Problem> {
        let is_batch = |reply: &Reply| matches!(reply, Reply::Batch(_));
        let refused: Refused = |revision, refusal| match refusal {
            Refusal::Batch { refusal, .. } => problem::refused(revision, refusal),
            _ => problem::refused(revision, refusal),
        };
        self.propose_made_as(call, Command::Batch(commands), is_batch, refused)
            .await
    }

    /// Whether the commands could be proposed, as far as their content alone tells.
    pub(crate) fn check(&self, command: &Command) -> Result<(), Problem> {
        let each = parts(command);
        each.iter().try_for_each(|command| {
            (self.dependencies.check)(command).map_err(|rule| CONTENT_INVALID.because(rule))
        })?;
        (self.rules.local)(self, each)
    }

    /// Waits until this replica is as fresh as asked, then reads one consistent view of it, or of what it was, as far as the
    /// caller may see it.
    pub(crate) async fn read<T: Send>(
        &self,
        fresh: Fresh,
        read: impl FnOnce(&AuthorizedView<'_>) -> Result<T, Fault> + Send,
    ) -> Result<ReadResult<T>, Problem> {
        let mut value = None;
        let store = Box::new(|view: &AuthorizedView<'_>| {
            value = Some(read(view)?);
            Ok(())
        });
        let stamp = self.read_erased(fresh, store).await?;
        Ok(ReadResult {
            value: value.expect("a successful read has run its query"),
            revision: stamp.revision,
            age_ms: stamp.age_ms,
        })
    }

    /// As [`App::read`], for a query whose cost grows with the site. Connections share their threads, so it runs on another one.
    pub(crate) async fn scan<T: Send + 'static>(
        &self,
        fresh: Fresh,
        read: impl FnOnce(&AuthorizedView<'_>) -> Result<T, Fault> + Send + 'static,
    ) -> Result<ReadResult<T>, Problem> {
        let permit = Arc::clone(&self.scans).acquire_owned().await;
        let (app, runtime) = (self.clone(), tokio::runtime::Handle::current());
        blocking(move || {
            let _permit = permit;
            runtime.block_on(app.read(fresh, read))
        })
        .await
    }

    /// The part of [`App::read`] that is compiled once rather than for each query.
    async fn read_erased(&self, fresh: Fresh, read: ErasedRead<'_>) -> Result<ReadResult<()>, Problem> {
        let seen = self.session.read(fresh.freshness(), fresh.at, read).await?;
        Ok(ReadResult {
            value: (),
            revision: seen.revision,
            age_ms: seen.age_ms,
        })
    }

    pub(crate) fn stream_permit(&self) -> Result<StreamPermit, Problem> {
        self.streams.permit(self.session.party())
    }
}

/// Runs slow work off the threads that serve requests.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work)
        .await
        .map_err(tokio::task::JoinError::try_into_panic)
    {
        Ok(value) => value,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The server is shutting down.
        Err(Err(_)) => std::future::pending().await,
    }
}
