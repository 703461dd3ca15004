//! Serves the requests of one agent.

use crate::accept::Acceptor;
use crate::permissions::{Permissions, restrict};
use crate::session::Session;
use bytes::BytesMut;
use onward_access::Leaf;
use onward_access::htpasswd::Htpasswd;
use onward_agent_protocol::frame::{self, AGENT_BYTES_MAX};
use onward_agent_protocol::tls::Fingerprint;
use onward_agent_protocol::{LoginKind, Request, State, Update};
use onward_node::log_drains::{DrainCounts, Targets};
use onward_node::{CallError, Stream, Unsealed, UploadHeader};
use onward_runner::{Assignment, DataTask, Link, Receipt, Report};
use onward_runner_builds::registry_url;
use onward_runner_git::{Login, MirrorContents};
use onward_statemachine::Revision;
use onward_statemachine::deployments::apps::Spec;
use onward_statemachine::deployments::apps::{Name, Source, pushed_to};
use onward_statemachine::deployments::data::{self, TaskFiles, WalBatch};
use onward_statemachine::deployments::instances::{AppRoutes, Kind};
use onward_statemachine::files::Digest;
use onward_statemachine::upgrades::Order;
use onward_upgrade::{Link as _, ServerLink, digest_of};
use onward_upgrade_release::Manifest;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::Instant;
use uuid::Uuid;

const CHUNK_BYTES: usize = 256 << 10;
/// How much of an agent's description of a reader of secrets is recorded.
const READER_CHARS_MAX: usize = 100;
/// How much of the cause for waking an app is recorded.
const CAUSE_CHARS_MAX: usize = 400;

pub(crate) struct Calls {
    pub(crate) acceptor: Arc<Acceptor>,
    pub(crate) session: Arc<Session>,
    pub(crate) link: Arc<dyn Link>,
    pub(crate) key: Fingerprint,
    pub(crate) store: Option<Uuid>,
}

async fn respond<T: Serialize + Sync>(stream: &mut Stream, result: Result<T, CallError>) -> io::Result<()> {
    frame::send(stream, &result).await
}

/// An outdated agent that cannot decode one of its apps would lose its connection, and then stop its databases.
fn strip_specs(assignment: &mut Assignment, strip: fn(&mut Spec)) {
    for app in Arc::make_mut(&mut assignment.apps)
        .values_mut()
        .map(Arc::make_mut)
    {
        strip(Arc::make_mut(&mut app.declared));
        for assigned in app.releases.values_mut() {
            strip(&mut Arc::make_mut(&mut assigned.release).spec);
        }
        if let Some(Kind::Deploy { spec: Some(spec), .. }) = app.step.as_mut().map(|it| &mut it.rollout.kind)
        {
            strip(spec);
        }
    }
}

/// An agent of 0.3.0 does not serve the apps whose rules it cannot apply.
fn without_ingress_rules(
    routes: &Arc<BTreeMap<Name, Arc<AppRoutes>>>,
) -> Arc<BTreeMap<Name, Arc<AppRoutes>>> {
    let mut without = Arc::clone(routes);
    for (name, app) in routes.iter().filter(|(_, app)| !app.ingress.is_empty()) {
        Arc::make_mut(&mut without).insert(name.clone(), Arc::new(app.withheld()));
    }
    without
}

impl Calls {
    /// The agent's state; `None` once its key is revoked.
    pub(crate) fn state(&self) -> Option<State> {
        // The assignment is read first, so that the rest is at least as new.
        let mut assignment = restrict(&self.link.assignment(), self.store);
        let directory = self.acceptor.directory();
        let agent = directory
            .agents
            .get(&self.session.node)
            .filter(|agent| agent.key == self.key)?;
        self.session
            .note_teams(assignment.apps.keys().map(|app| assignment.team_name(app)));
        if agent.predates_level_13() {
            strip_specs(&mut assignment, Spec::strip_level_13);
        }
        if agent.is_outdated() {
            strip_specs(&mut assignment, Spec::strip_for_outdated_agent);
        }
        let routes = if agent.roles.ingress {
            &directory.routes
        } else {
            &directory.private_routes
        };
        Some(State {
            assignment: Arc::new(assignment),
            roles: agent.roles,
            routes: if agent.predates_level_13() {
                without_ingress_rules(routes)
            } else {
                Arc::clone(routes)
            },
            peers: Arc::clone(&directory.peers),
            site: self.acceptor.site.get(),
            upgrade: self.acceptor.upgrade.get().of(self.session.node),
        })
    }

    fn permissions(&self) -> Permissions {
        Permissions {
            assignment: restrict(&self.link.assignment(), self.store),
            one_off: self.session.granted_releases(),
        }
    }

    /// Confirms with the leader that the agent is still entitled to what this server's replica shows.
    async fn confirmed_permissions(&self) -> Result<Permissions, CallError> {
        self.confirm().await?;
        Ok(self.permissions())
    }

    async fn confirm(&self) -> Result<Revision, CallError> {
        let revision = self.link.confirmed_assignment().await?.revision;
        self.require(self.is_enrolled(), "anything")?;
        Ok(revision)
    }

    pub(crate) fn is_enrolled(&self) -> bool {
        self.acceptor.is_enrolled(self.session.node, &self.key)
    }

    /// The error is transient, because the agent usually acts on an assignment that has just changed.
    fn require(&self, is_allowed: bool, what: impl std::fmt::Display) -> Result<(), CallError> {
        if is_allowed {
            return Ok(());
        }
        let node = self.session.node;
        Err(CallError::Transient(format!(
            "agent {node} may not access {what}: none of its current work requires it"
        )))
    }

    fn reader(&self, reader: &str) -> String {
        let reader = String::from_iter(reader.chars().take(READER_CHARS_MAX));
        format!("{reader} on agent {}", self.session.node)
    }

    pub(crate) async fn serve(&self, mut stream: Stream) -> io::Result<()> {
        let stream = &mut stream;
        let request = frame::receive(stream, AGENT_BYTES_MAX).await?;
        if !self.is_enrolled() {
            self.session.closed.cancel();
            return Ok(());
        }
        let link = &self.link;
        match request {
            Request::Watch => self.watch(stream).await,
            Request::Heartbeat(loads) => {
                self.session.loads.set(loads);
                self.session.heard.set(Instant::now());
                respond(stream, Ok(link.now())).await
            }
            Request::Confirm => {
                respond(
                    stream,
                    self.confirm().await.map(|revision| self.promise(revision)),
                )
                .await
            }
            Request::Wake { app, cause } => {
                let cause =
                    String::from_iter(cause.chars().filter(|c| !c.is_control()).take(CAUSE_CHARS_MAX));
                respond(stream, self.acceptor.routes.wake(app, cause).await).await
            }
            Request::Replicas(app) => respond(stream, Ok(self.acceptor.routes.replicas(&app).await)).await,
            Request::Passwords { app, secret } => respond(stream, self.passwords(&app, &secret).await).await,
            Request::Report(report) => respond(stream, self.report(report).await).await,
            Request::Secrets { names, reader } => respond(stream, self.secrets(names, &reader).await).await,
            Request::AddonVariables { app, host, reader } => {
                respond(stream, self.addon_variables(app, host, &reader).await).await
            }
            Request::InstanceRecords(ids) => respond(stream, link.instance_records(ids).await).await,
            Request::Retention { builds_kept } => respond(stream, link.retention(builds_kept).await).await,
            Request::Archive { app, file, reference } => {
                respond(stream, self.archive(app, file, reference).await).await
            }
            Request::BackupQuota { app, app_quota } => {
                respond(stream, link.backup_quota(app, app_quota).await).await
            }
            Request::DataRecords {
                apps,
                is_linearizable,
            } => respond(stream, link.data_records(apps, is_linearizable).await).await,
            Request::TaskFiles(app) => respond(stream, self.task_files(app).await).await,
            Request::ArchiveEnd(app) => respond(stream, self.archive_end(app).await).await,
            Request::NameClaim(app) => respond(stream, link.name_claim(app).await).await,
            Request::LogDrains(mut counts) => {
                let targets = self.log_drains(&counts);
                counts.retain(|name, _| targets.items.iter().any(|it| it.drain.spec.name == *name));
                self.session.log_drains.set(counts);
                respond(stream, Ok(targets)).await
            }
            Request::Repository(app) => respond(stream, self.repository(&app)).await,
            Request::Login { kind, url } => respond(stream, self.login(kind, &url).await).await,
            Request::Download(digest) => self.download(digest, stream).await,
            Request::Upload { size } => {
                let uploaded = self.upload(size, stream).await;
                respond(stream, uploaded).await
            }
            Request::Keep { digest, size } => respond(stream, self.keep(digest, size).await).await,
            Request::Certificate { host } => respond(stream, self.certificate(&host).await).await,
            Request::UpgradeOrder => respond(stream, self.upgrade_order().await).await,
            Request::UpgradeReport { ordered, problem } => {
                let problem = problem.map(|text| text.replace(char::is_control, " "));
                let reported = self.upgrade_link().report(ordered, problem).await;
                respond(stream, reported.map_err(CallError::transient)).await
            }
            Request::Challenge { host } => {
                respond(stream, Ok(self.acceptor.certificates.challenge(&host).await)).await
            }
        }
    }

    /// Makes sure that the agent receives a state of at least this revision, for which it is going to wait.
    fn promise(&self, revision: Revision) -> Revision {
        self.session
            .awaited
            .send_modify(|awaited| *awaited = revision.max(*awaited));
        revision
    }

    /// Most changes concern few agents, and are not sent to the others.
    async fn watch(&self, stream: &mut Stream) -> io::Result<()> {
        let mut changes = self.acceptor.changes.subscribe();
        let mut awaited = self.session.awaited.subscribe();
        let mut sent = State::default();
        let mut delivered = Revision(0);
        // Routes can be newer than the revision that they are sent with, and an agent only looks at them when that changes.
        let mut is_ahead = false;
        loop {
            let is_awaited = *awaited.borrow_and_update() > delivered;
            let Some(state) = self.state() else { break };
            let update = Update::between(&sent, &state);
            if is_awaited || !update.is_empty() || (is_ahead && state.revision() > delivered) {
                frame::send(stream, &update).await?;
                is_ahead = state.revision() == delivered && (is_ahead || !update.is_empty());
                delivered = state.revision();
            }
            sent = state;
            let changed = tokio::select! {
                changed = changes.changed() => changed,
                changed = awaited.changed() => changed,
            };
            changed.map_err(io::Error::other)?;
        }
        self.session.closed.cancel();
        Ok(())
    }

    async fn report(&self, report: Report) -> Result<(Receipt, Revision), CallError> {
        let receipt = if self.permissions().may_report(&report) {
            if let Report::ArchiveUsed { digest, .. }
            | Report::BackupTaken { digest, .. }
            | Report::PackStored { digest, .. }
            | Report::BackupStored { digest, .. }
            | Report::SegmentsArchived {
                batch: WalBatch { digest, .. },
                ..
            }
            | Report::WalArchived {
                batch: WalBatch { digest, .. },
                ..
            } = report
            {
                self.require(self.session.has_file(digest), format_args!("file {digest}"))?;
            }
            self.link.report(report).await?
        } else {
            Receipt::Refused(format!(
                "the report does not concern the current work of agent {}",
                self.session.node
            ))
        };
        Ok((receipt, self.promise(self.link.assignment().revision)))
    }

    async fn secrets(
        &self,
        names: Vec<String>,
        reader: &str,
    ) -> Result<BTreeMap<String, Unsealed>, CallError> {
        let permissions = self.confirmed_permissions().await?;
        let mut site_keys = BTreeSet::new();
        for source in permissions.sources() {
            if let Source::Repository { url, .. } = source {
                site_keys.extend(self.acceptor.deployments.host.git.ssh_secret(url));
            }
        }
        let mut apps = permissions.secrets();
        for name in &names {
            if !site_keys.contains(name) {
                apps.retain(|_, secrets| secrets.contains(name));
            }
            self.require(!apps.is_empty(), format_args!("secret `{}`", name.escape_debug()))?;
        }
        // The request names no app. Two that refer to the same secrets may belong to different teams.
        let mut values = Ok(BTreeMap::new());
        for app in apps.into_keys() {
            values = self
                .link
                .secrets(app.clone(), names.clone(), self.reader(reader))
                .await;
            if !matches!(values, Err(CallError::Permanent(_))) {
                break;
            }
        }
        values
    }

    /// An ingress gets only the hashes, so that naming another kind of secret in a rule reveals nothing.
    async fn passwords(&self, app: &Name, secret: &str) -> Result<Unsealed, CallError> {
        let directory = self.acceptor.directory();
        let agent = directory.agents.get(&self.session.node);
        self.require(
            agent.is_some_and(|it| it.roles.ingress),
            format_args!("the passwords of app `{app}`"),
        )?;
        let value = self.acceptor.routes.passwords(app, secret).await?;
        Ok(Unsealed(Htpasswd::parse(&value.0).to_text().into_bytes()))
    }

    /// The drains of the site, and those of the teams that have had logs on the agent.
    fn log_drains(&self, counts: &DrainCounts) -> Targets {
        if let Some(state) = self.state().filter(|state| state.roles.ingress) {
            let logged = state
                .routes
                .iter()
                .filter(|(_, routes)| routes.exposure.log_requests);
            self.session
                .note_teams(logged.map(|(app, _)| state.assignment.team_name(app)));
        }
        let mut targets = Targets::read(&self.acceptor.context);
        targets.items.retain_mut(|target| {
            let spec = &target.drain.spec;
            let has_logs = spec
                .team
                .as_ref()
                .is_none_or(|team| self.session.has_served(team));
            if has_logs || spec.secret.is_none() {
                return true;
            }
            // An agent deletes the buffer of a drain that it is not given.
            target.secret = Err("the agent no longer runs an app of the drain's team".to_owned());
            counts.get(&spec.name).is_some_and(|it| it.buffered > 0)
        });
        targets
    }

    async fn addon_variables(
        &self,
        app: Name,
        host: Option<String>,
        reader: &str,
    ) -> Result<BTreeMap<String, String>, CallError> {
        let permissions = self.confirmed_permissions().await?;
        self.require(permissions.runs(&app), format_args!("the add-ons of app `{app}`"))?;
        self.link.addon_variables(app, host, self.reader(reader)).await
    }

    async fn archive(
        &self,
        app: Name,
        file: String,
        reference: String,
    ) -> Result<Option<(Digest, u64)>, CallError> {
        let permissions = self.permissions();
        self.require(
            permissions.builds_archive(&app, &file) || permissions.mounts_archive(&app, &file),
            format_args!("the source of app `{app}`"),
        )?;
        let found = self.link.archive(app, file, reference).await?;
        self.session.grant_files(found.map(|(digest, _)| digest));
        Ok(found)
    }

    fn repository(&self, app: &Name) -> Result<MirrorContents, CallError> {
        let is_source = |source: &&Source| matches!(source, Source::Repository { url, .. } if pushed_to(url).as_ref() == Some(app));
        self.require(
            self.permissions().sources().iter().any(is_source),
            format_args!("the repository of app `{app}`"),
        )?;
        let contents = self
            .acceptor
            .context
            .reader
            .read(|view| onward_servers_git::mirror_contents(view, app));
        self.session
            .grant_files(contents.repository.packs.iter().copied());
        Ok(contents)
    }

    /// A builder gets only a login that also applies to the source of a current build, which covers submodules next to it. A
    /// Dockerfile may name a base image in any registry, so a build from source may use any registry login.
    async fn login(&self, kind: LoginKind, url: &str) -> Result<Option<Login>, CallError> {
        let host = &self.acceptor.deployments.host;
        let find = async |url: &str| {
            let found = match (kind, Option::clone(&host.registry_logins.get())) {
                (LoginKind::Git, _) => host.git.login(url).await,
                (LoginKind::Registry, Some(logins)) => logins.find(url).await,
                (LoginKind::Registry, None) => Ok(None),
            };
            found.map_err(CallError::transient)
        };
        let permissions = self.confirmed_permissions().await?;
        let sources = permissions.sources();
        self.require(!sources.is_empty(), "logins")?;
        let Some(login) = find(url).await? else {
            return Ok(None);
        };
        for source in sources {
            let applies = match (kind, source) {
                (LoginKind::Git, Source::Repository { url: own, .. }) => {
                    own == url || find(own).await?.as_ref() == Some(&login)
                }
                (LoginKind::Git, _) => false,
                (LoginKind::Registry, Source::Image { name, .. }) => url == registry_url(name),
                (LoginKind::Registry, _) => true,
            };
            if applies {
                return Ok(Some(login));
            }
        }
        Ok(None)
    }

    async fn archive_end(&self, app: Name) -> Result<Option<data::ArchiveEnd>, CallError> {
        let is_own = self.permissions().archives_wal(&app);
        self.require(is_own, format_args!("the WAL archive of app `{app}`"))?;
        self.link.archive_end(app).await
    }

    async fn task_files(&self, app: Name) -> Result<TaskFiles, CallError> {
        let permissions = self.confirmed_permissions().await?;
        let task = permissions
            .assignment
            .apps
            .get(&app)
            .and_then(|it| it.data_task.as_ref());
        self.require(task.is_some(), format_args!("the backups of app `{app}`"))?;
        if let Some(DataTask::Restore { backup, .. }) = task {
            self.session.grant_files([backup.digest]);
        }
        self.link.task_files(app).await
    }

    fn check_download(&self, digest: Digest) -> Result<(), CallError> {
        if self.session.has_file(digest) {
            return Ok(());
        }
        let permissions = self.permissions();
        let files = |app| {
            self.acceptor
                .context
                .reader
                .read(|view| data::task_files(view, app))
        };
        match permissions.restored_app(digest).map(files) {
            Some(TaskFiles::None) => Ok(()),
            // An agent that has not asked for the other files would restore without them.
            Some(_) => Err(CallError::permanent(
                "this restore requires an agent of release 0.3 or later; if it is one, retry",
            )),
            None => self.require(
                permissions.data_tasks().any(|app| files(app).contains(digest)),
                format_args!("file {digest}"),
            ),
        }
    }

    async fn download(&self, digest: Digest, stream: &mut Stream) -> io::Result<()> {
        let opened = async {
            self.check_download(digest)?;
            let path = self
                .acceptor
                .files
                .path(digest)
                .await
                .map_err(CallError::transient)?;
            tokio::fs::File::open(path).await.map_err(CallError::transient)
        };
        let file = match opened.await {
            Ok(file) => file,
            Err(error) => return respond::<u64>(stream, Err(error)).await,
        };
        respond(stream, Ok(file.metadata().await?.len())).await?;
        tokio::io::copy_buf(
            &mut tokio::io::BufReader::with_capacity(CHUNK_BYTES, file),
            stream,
        )
        .await?;
        stream.shutdown().await
    }

    async fn upload(&self, size: u64, stream: &mut Stream) -> Result<(Digest, u64), CallError> {
        self.require(self.permissions().takes_backup(), "the file store")?;
        let header = UploadHeader {
            size: Some(size),
            ..UploadHeader::default()
        };
        let mut upload = self
            .acceptor
            .files
            .receive(header)
            .await
            .map_err(CallError::transient)?;
        respond(stream, Ok(())).await.map_err(CallError::transient)?;
        let mut body = stream.take(size);
        loop {
            let mut chunk = BytesMut::with_capacity(CHUNK_BYTES);
            if body.read_buf(&mut chunk).await.map_err(CallError::transient)? == 0 {
                break;
            }
            upload.write(chunk.freeze()).await.map_err(CallError::transient)?;
        }
        let (digest, size) = upload.finish().await.map_err(CallError::transient)?;
        self.session.grant_files([digest]);
        Ok((digest, size))
    }

    async fn keep(&self, digest: Digest, size: u64) -> Result<(), CallError> {
        self.require(self.session.has_file(digest), format_args!("file {digest}"))?;
        self.acceptor
            .files
            .keep(digest, size)
            .await
            .map_err(CallError::transient)
    }

    fn upgrade_link(&self) -> ServerLink {
        ServerLink {
            context: self.acceptor.context.clone(),
            node: self.session.node,
        }
    }

    async fn upgrade_order(&self) -> Result<Order, CallError> {
        let order = self.upgrade_link().order().await.map_err(CallError::transient)?;
        // Only the binaries: the release's manifest may contain what agents must not read.
        if let Some(task) = &order.task
            && let Ok(manifest) = Manifest::parse(&task.release.manifest)
        {
            self.session
                .grant_files(manifest.binaries.values().map(digest_of));
        }
        Ok(order)
    }

    async fn certificate(&self, host: &str) -> Result<Option<Leaf>, CallError> {
        let domain = self.acceptor.deployments.config().get().domain();
        let is_served = self.state().is_some_and(|state| state.serves(host, &domain));
        self.require(
            is_served,
            format_args!("the certificate for `{}`", host.escape_debug()),
        )?;
        // Clients trust the cluster's CA for the API too.
        let may_sign = !self.acceptor.is_api_name(host);
        Ok(self.acceptor.certificates.export(host, may_sign).await)
    }
}
