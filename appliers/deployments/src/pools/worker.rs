//! Makes the calls to the provider of one pool, in rounds: list, terminate, create.
//!
//! Each call follows a committed intent, and each intent to create gets one call. A request that has no known outcome is never
//! repeated: its machine is either found by its tag, or replaced under a new name.

use super::Dependencies;
use super::members::{Member, Site, step};
use super::provider::{self, Listed, Provider};
use futures::future::join_all;
use onward_cloud::install;
use onward_node::applier::Pass;
use onward_node::{CallError, Unsealed};
use onward_statemachine::deployments::agents::{self, Invitation};
use onward_statemachine::deployments::pools::{self, Cause, Machines, Phase, Pool, Step};
use onward_statemachine::{Command, Fault, Outcome, Refusal, Revision, View, secrets};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use tokio::sync::OnceCell;
use tokio::time::Instant;

/// How often the worker checks the log for work.
const TICK: Duration = Duration::from_millis(500);
/// The time between listings while machines come and go, and otherwise.
const BUSY_INTERVAL: Duration = Duration::from_secs(3);
const IDLE_INTERVAL: Duration = Duration::from_secs(60);
const BACKOFF_MAX: Duration = Duration::from_secs(120);
/// How long a requested machine may be missing from the listing before another is requested in its place.
const UNCONFIRMED_MS: u64 = 30_000;
/// How long a provider may take to list a new machine. EC2's documentation advises waiting for up to five minutes.
const LISTING_DELAY_MS: u64 = 300_000;
/// EC2 allows a burst of five launch requests.
const CREATES_MAX: usize = 4;

pub(super) struct State {
    pool: Pool,
    machines: Machines,
    /// The last change of the pool's secret.
    secret: Option<Revision>,
}

impl State {
    fn read(view: &dyn View, name: &str) -> Result<Option<Self>, Fault> {
        let Some(pool) = pools::get(view, name)?.filter(|pool| !pool.is_paused) else {
            return Ok(None);
        };
        let secret = pool
            .spec
            .credentials_secret
            .as_ref()
            .map(|name| secrets::get(view, name));
        let secret = secret.transpose()?.flatten().map(|secret| secret.modified);
        Ok(Some(State {
            machines: pools::machines(view, name)?,
            pool,
            secret,
        }))
    }

    /// A change of these ends a backoff, because it may have fixed the error.
    fn inputs(&self) -> Inputs {
        (
            self.pool.modified,
            self.secret,
            self.pool.size,
            self.pool.is_deleting,
        )
    }
}

type Inputs = (Revision, Option<Revision>, u32, bool);

pub(super) struct Worker {
    pass: Pass,
    dependencies: Dependencies,
    name: String,
    /// When the last round ended, and what it started with.
    last_round: Option<(Instant, Inputs)>,
    failures: u32,
    /// Whether the log has the last error. If a user then clears it, the worker retries immediately.
    is_error_logged: bool,
    /// Why the last attempt to create a machine failed. It stands until there is another attempt, or no need for one.
    create_error: Option<String>,
    /// Every read of a secret is logged, so the value is cached with its name and revision.
    secret: Option<((String, Revision), String)>,
    /// The IDs for which a termination was requested, and whether the provider confirmed it.
    terminated: BTreeMap<String, bool>,
}

async fn executable_sha256() -> Result<&'static String, String> {
    static HASH: OnceCell<String> = OnceCell::const_new();
    let hash = || async {
        let hashing = tokio::task::spawn_blocking(|| install::file_sha256(Path::new("/proc/self/exe")));
        hashing.await.map_err(std::io::Error::other)?
    };
    HASH.get_or_try_init(hash)
        .await
        .map_err(|error| format!("cannot read the server's executable: {error}"))
}

impl Worker {
    pub(super) fn new(pass: Pass, dependencies: Dependencies, name: String) -> Self {
        Worker {
            pass,
            dependencies,
            name,
            last_round: None,
            failures: 0,
            is_error_logged: false,
            create_error: None,
            secret: None,
            terminated: BTreeMap::new(),
        }
    }

    pub(super) async fn run(mut self) -> Result<(), CallError> {
        while let Some(state) = self.state() {
            if self.is_due(&state) {
                self.round_and_report(&state).await;
            }
            tokio::time::sleep(TICK).await;
        }
        Ok(())
    }

    pub(super) fn state(&self) -> Option<State> {
        self.pass.read(|view| State::read(view, &self.name))
    }

    fn is_due(&self, state: &State) -> bool {
        let Some((ended, _)) = self.last_round.filter(|(_, inputs)| *inputs == state.inputs()) else {
            return true;
        };
        if self.is_error_logged && state.pool.error.is_none() {
            return true;
        }
        if self.failures > 0 {
            return ended.elapsed() >= BACKOFF_MAX.min(Duration::from_secs(1 << self.failures.min(10)));
        }
        let machines = || state.machines.values();
        let mut terminating = machines()
            .filter(|it| it.is_terminating())
            .filter_map(|it| it.id.as_ref());
        if state.pool.missing(&state.machines) > 0 || terminating.any(|id| !self.terminated.contains_key(id))
        {
            return true;
        }
        let unresponsive = self.dependencies.unresponsive.get();
        let is_busy = state.pool.is_deleting
            || machines().any(|it| {
                it.id.is_none()
                    || it.is_terminating()
                    || it.node.is_some_and(|node| unresponsive.contains(&node))
            });
        ended.elapsed() >= if is_busy { BUSY_INTERVAL } else { IDLE_INTERVAL }
    }

    pub(super) async fn round_and_report(&mut self, state: &State) {
        let error = self.round(state).await.err();
        self.failures = if error.is_some() { self.failures + 1 } else { 0 };
        self.last_round = Some((Instant::now(), state.inputs()));
        let error = error.map(|text| text[..text.floor_char_boundary(pools::TEXT_BYTES_MAX)].to_owned());
        if self
            .state()
            .is_some_and(|State { pool, .. }| !pool.is_checked || pool.error != error)
        {
            if let Some(error) = &error {
                tracing::warn!(
                    pool = self.name,
                    error,
                    "cannot manage the machines of a node pool; will retry"
                );
            }
            let report = pools::Command::Report {
                name: self.name.clone(),
                modified: state.pool.modified,
                error,
            };
            if let Err(error) = self.propose(Command::Pools(report)).await {
                self.pass.failed(error);
            }
        }
        self.is_error_logged = self.state().is_some_and(|it| it.pool.error.is_some());
    }

    /// Returns whether the command was accepted. An outdated one is not an error, because the next round plans again.
    async fn propose(&self, command: Command) -> Result<bool, String> {
        match self
            .pass
            .propose(command)
            .await
            .map_err(|error| error.to_string())?
        {
            Outcome::Accepted { .. } => Ok(true),
            Outcome::Refused { refusal, .. } if is_outdated(&refusal) => Ok(false),
            Outcome::Refused { refusal, .. } => Err(refusal.to_string()),
        }
    }

    async fn credentials(&mut self, state: &State) -> Result<Option<&str>, String> {
        let Some(name) = &state.pool.spec.credentials_secret else {
            return Ok(None);
        };
        let version = (
            name.clone(),
            state.secret.ok_or_else(|| format!("secret `{name}` not found"))?,
        );
        if self.secret.as_ref().is_none_or(|(cached, _)| *cached != version) {
            let secrets = self
                .pass
                .context
                .secrets
                .as_ref()
                .ok_or("this server has no key to decrypt secrets")?;
            let read = secrets
                .read(vec![name.clone()], format!("node pool {}", self.name))
                .await;
            let value = read
                .map_err(|error| error.to_string())?
                .remove(name)
                .and_then(Unsealed::into_text);
            let value = value.ok_or_else(|| {
                format!("secret `{name}` is not UTF-8 text; save the file as UTF-8 and store it again")
            })?;
            self.secret = Some((version, value));
        }
        Ok(self.secret.as_ref().map(|(_, value)| value.as_str()))
    }

    async fn round(&mut self, before: &State) -> Result<(), String> {
        let config = self.dependencies.config.get();
        let provider = Provider::new(&config, &before.pool, self.credentials(before).await?).await?;
        let listed_at = self.pass.now();
        let listed = provider.list().await?;
        for Listed { id, name } in &listed {
            if !before.machines.values().any(|it| it.id.as_ref() == Some(id)) {
                self.propose(step(&before.pool, name, Step::Observe { id: id.clone() }))
                    .await?;
            }
        }
        // The provider was set up for the earlier declaration.
        let Some(State { pool, machines, .. }) =
            self.state().filter(|it| it.pool.modified == before.pool.modified)
        else {
            return Ok(());
        };
        self.terminated
            .retain(|id, _| machines.values().any(|it| it.id.as_ref() == Some(id)));
        let (snapshot, _) = self.dependencies.snapshots.current();
        let site = Site::new(&snapshot.desired, listed_at);
        let mut result = Ok(());
        for member in site.members(&machines) {
            let is_listed = listed.iter().any(|it| Some(&it.id) == member.row.id.as_ref());
            let age_ms = listed_at.since(member.row.requested_at);
            result = result.and(
                self.reconcile(&provider, (&pool, &member), is_listed, age_ms)
                    .await,
            );
        }
        if pool.is_deleting && listed.is_empty() && self.state().is_some_and(|it| it.machines.is_empty()) {
            self.propose(Command::Pools(pools::Command::Finish {
                name: self.name.clone(),
            }))
            .await?;
        }
        result.and(self.grow(&provider, &pool, &machines).await)
    }

    async fn grow(&mut self, provider: &Provider, pool: &Pool, machines: &Machines) -> Result<(), String> {
        let in_phase = |phase| machines.values().filter(|it| it.phase == phase).count();
        let limit = if self.failures > 0 { 1 } else { CREATES_MAX };
        // A draining machine is about to be resumed or terminated.
        let count = pool
            .missing(machines)
            .saturating_sub(in_phase(Phase::Draining))
            .min(limit);
        let servers = self.servers(pool)?;
        if count > 0 || in_phase(Phase::Active) >= pool.size as usize {
            let created = join_all((0..count).map(|_| self.create(provider, pool, &servers))).await;
            self.create_error = created.into_iter().find_map(Result::err);
        }
        self.create_error.clone().map_or(Ok(()), Err)
    }

    /// Compares one machine with the listing, and terminates it if that is the recorded intent.
    async fn reconcile(
        &mut self,
        provider: &Provider,
        (pool, member): (&Pool, &Member<'_>),
        is_listed: bool,
        age_ms: u64,
    ) -> Result<(), String> {
        let row = member.row;
        let is_confirmed = row
            .id
            .as_ref()
            .is_some_and(|id| self.terminated.get(id) == Some(&true));
        let is_unresponsive = member.lost_since().is_some()
            || row
                .node
                .is_some_and(|node| self.dependencies.unresponsive.get().contains(&node));
        let command = match (row.is_terminating(), &row.id) {
            (true, _) if !is_listed && (is_confirmed || age_ms > LISTING_DELAY_MS) => member.forget(pool),
            (true, Some(id)) => {
                self.terminated.insert(id.clone(), provider.delete(id).await?);
                if is_confirmed && self.pass.now().since(row.since) > LISTING_DELAY_MS {
                    return Err(format!(
                        "the provider still lists machine `{id}`, although it has confirmed its termination"
                    ));
                }
                return Ok(());
            }
            (true, None) => return Ok(()),
            _ if is_listed => return Ok(()),
            (_, None) if member.agent.is_none() && age_ms > UNCONFIRMED_MS => {
                member.terminate(pool, Cause::Unconfirmed)
            }
            // A wrong account or a missing tag also hides a machine, and it would be deleted once it is listed again.
            _ if is_unresponsive && member.workload.has_data => {
                return Err(format!(
                    "the provider does not list machine `{0}`, which stores app data; if it is gone, run `onward node remove {0} --leave-data`",
                    member.name
                ));
            }
            _ if row.node.is_some() && is_unresponsive => member.terminate(pool, Cause::Vanished),
            _ if row.node.is_some() && age_ms > LISTING_DELAY_MS => {
                return Err(format!(
                    "the provider does not list machine `{}`, although its agent is connected; check that the credentials are for the same account, and that the machine still has the tag `{}`",
                    member.name,
                    pool.tag()
                ));
            }
            _ => return Ok(()),
        };
        self.propose(command).await.map(drop)
    }

    fn servers(&self, pool: &Pool) -> Result<Vec<String>, String> {
        let mut servers = pool.spec.servers.clone();
        if servers.is_empty() {
            servers.extend(
                self.pass
                    .context
                    .cluster
                    .status()
                    .members
                    .into_iter()
                    .map(|member| member.http_url),
            );
        }
        if !pool.is_deleting {
            provider::check_reachable(&pool.spec, &servers)?;
        }
        Ok(servers)
    }

    async fn create(&self, provider: &Provider, pool: &Pool, servers: &[String]) -> Result<(), String> {
        let spec = &pool.spec;
        let keys = self
            .dependencies
            .keys
            .as_ref()
            .ok_or("agents connect over TLS, but this cluster has no keys; run `onward secure` first")?;
        let secret = onward_access::new_secret();
        let token = onward_access::hash(&secret);
        let name = format!(
            "{}-{}",
            spec.name,
            &uuid::Uuid::new_v4().simple().to_string()[..8]
        );
        let join_token = format!("{secret}.{}", keys.member_ca_fingerprint());
        let user_data = install::agent(&spec.setup, servers, executable_sha256().await?, &join_token);
        let invite = agents::Command::Invite {
            token,
            valid_ms: u64::from(spec.join_timeout_s) * 1000,
            invitation: Invitation {
                roles: spec.roles,
                name: Some(name.clone()),
                labels: spec.node_labels(),
                ..Invitation::default()
            },
        };
        let intent = Command::Batch(vec![
            step(pool, &name, Step::Request { token }),
            Command::Agents(invite),
        ]);
        if !self.propose(intent).await? {
            return Ok(());
        }
        match provider.create(&name, &user_data).await {
            Ok(Some(id)) => self
                .propose(step(pool, &name, Step::Observe { id }))
                .await
                .map(drop),
            Ok(None) => Ok(()),
            Err(error) => {
                if !error.is_unconfirmed {
                    let revoke = Command::Agents(agents::Command::Revoke { token });
                    self.propose(Command::Batch(vec![step(pool, &name, Step::Forget), revoke]))
                        .await?;
                }
                Err(error.message.replace(&secret, "(hidden)"))
            }
        }
    }
}

fn is_outdated(refusal: &Refusal) -> bool {
    match refusal {
        Refusal::Batch { refusal, .. } => is_outdated(refusal),
        Refusal::Pools(pools::Refusal::Outdated { .. } | pools::Refusal::NotFound { .. })
        | Refusal::Agents(agents::Refusal::NotFound { .. }) => true,
        _ => false,
    }
}
