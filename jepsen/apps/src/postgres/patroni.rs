//! A model of Patroni in synchronous mode. It uses the real store of keys on the leader.

use super::Cluster;
use crate::host::{Daemon, Trouble};
use crate::site::{Site, State};
use onward_appliers_deployments::{Conditions, DatabaseKeys, Key};
use onward_runner_drivers::InstanceId;
use onward_statemachine::Revision;
use onward_statemachine::deployments::addons::replication::{INITIALIZE, LEADER, SWITCHOVER, SYNC};
use onward_statemachine::deployments::apps::Name;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// `retry_timeout`.
const RETRY_TIMEOUT: Duration = Duration::from_secs(6);
const ABSENT: Conditions<'_> = Conditions {
    exists: Some(false),
    index: None,
    text: None,
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Role {
    /// PostgreSQL does not run.
    Stopped,
    /// With the member whose WAL it receives.
    Standby(Option<Name>),
    Primary,
}

pub struct Member {
    pub formed: Revision,
    seeds: bool,
    pub role: Role,
    /// `synchronous_standby_names`.
    waits_for: BTreeSet<Name>,
    is_strict: bool,
    /// When it last renewed its leader key, or reached all standbys.
    confirmed_at: Instant,
}

impl Member {
    pub fn new(formed: Revision, seeds: bool) -> Self {
        Member {
            formed,
            seeds,
            role: Role::Stopped,
            waits_for: BTreeSet::new(),
            is_strict: true,
            confirmed_at: Instant::now(),
        }
    }
}

impl State {
    fn member_mut(&mut self, host: usize, id: &InstanceId) -> Option<&mut Member> {
        self.server(host, id)?.member.as_mut()
    }

    /// The other members that one can reach through Onward on both hosts, with their roles.
    fn peers(&mut self, host: usize, id: &InstanceId) -> Vec<(usize, InstanceId, Role)> {
        let Some(formed) = self.member_mut(host, id).map(|it| it.formed) else {
            return Vec::new();
        };
        let mut peers = Vec::new();
        for (index, other) in self
            .hosts
            .iter()
            .enumerate()
            .filter(|(_, it)| it.responds() && self.hosts[host].responds())
        {
            for (peer, process) in other
                .processes
                .iter()
                .filter(|(peer, it)| *peer != id && it.is_running())
            {
                let member = process
                    .postgres
                    .as_ref()
                    .and_then(|it| it.member.as_ref())
                    .filter(|it| it.formed == formed);
                peers.extend(member.map(|it| (index, peer.clone(), it.role.clone())));
            }
        }
        peers
    }

    pub(super) fn reachable_primary(&mut self, host: usize, id: &InstanceId) -> Option<(usize, InstanceId)> {
        let mut peers = self.peers(host, id).into_iter();
        peers
            .find(|(_, _, role)| *role == Role::Primary)
            .map(|(host, id, _)| (host, id))
    }

    fn standbys(&mut self, host: usize, id: &InstanceId) -> Vec<(usize, InstanceId)> {
        let peers = self.peers(host, id).into_iter();
        let streaming = peers.filter(|(host, _, role)| {
            *role == Role::Standby(Some(id.app.clone())) && !self.hosts[*host].has(Trouble::DiskFull)
        });
        streaming.map(|(host, id, _)| (host, id)).collect()
    }

    /// Gives a standby the data of a primary, by streaming, a rewind or a clone.
    fn copy_from(&mut self, source: &Cluster, host: usize, id: &InstanceId) {
        if let Ok(files) = self.files_of(host, id) {
            let first_number = files
                .postgres
                .as_ref()
                .map_or(source.open.number, |it| it.first_number);
            files.postgres = Some(Cluster {
                first_number,
                is_standby: true,
                ..source.base()
            });
        }
    }

    /// Sends a primary's WAL to its standbys. Returns whether all that a commit waits for have it.
    pub(super) fn stream(&mut self, host: usize, id: &InstanceId) -> bool {
        if self.member_mut(host, id).is_none() {
            return true;
        }
        let Some(source) = self.cluster_of(host, id).cloned() else {
            return false;
        };
        let standbys = self.standbys(host, id);
        for (host, id) in &standbys {
            self.copy_from(&source, *host, id);
        }
        let has_it = |name: &Name| standbys.iter().any(|(_, id)| id.app == *name);
        self.member_mut(host, id)
            .is_some_and(|it| it.waits_for.iter().all(has_it) && !(it.is_strict && standbys.is_empty()))
    }

    fn promote(&mut self, host: usize, id: &InstanceId) -> Option<()> {
        let cluster = self.cluster_of(host, id).filter(|it| it.is_standby)?;
        cluster.is_standby = false;
        cluster.open.timeline += 1;
        Some(())
    }

    fn set_role(&mut self, host: usize, id: &InstanceId, role: Role) {
        // Patroni kills a primary that must step down and does not stop.
        if role != Role::Primary
            && let Some(server) = self.server(host, id)
        {
            server.is_hung = false;
        }
        if self
            .member_mut(host, id)
            .is_some_and(|member| member.role != role)
        {
            self.note(|| format!("Patroni in {id} on host-{host}: {role:?}"));
            self.member_mut(host, id).expect("it was just found").role = role;
        }
    }
}

struct Patroni {
    site: Site,
    host: usize,
    id: InstanceId,
    formed: Revision,
}

struct Keys(Vec<Key>);

impl Keys {
    fn get(&self, name: &str) -> Option<&Key> {
        self.0.iter().find(|key| key.name == name)
    }

    fn field(&self, name: &str, field: &str) -> Option<String> {
        let object: Value = serde_json::from_str(&self.get(name)?.text).ok()?;
        object[field].as_str().map(str::to_owned)
    }

    /// The primary and the standbys in the `sync` key.
    fn in_sync(&self) -> BTreeSet<Name> {
        let lists = [self.field(SYNC, "leader"), self.field(SYNC, "sync_standby")];
        lists
            .iter()
            .flatten()
            .flat_map(|list| list.split(','))
            .filter(|it| !it.is_empty())
            .map(|it| Name(it.to_owned()))
            .collect()
    }
}

/// Runs until the replica exits.
pub(super) async fn run(site: Site, host: usize, id: InstanceId) {
    let Some(patroni) = Patroni::of(site, host, id) else {
        return;
    };
    loop {
        patroni.site.sleep(500..=1500).await;
        let is_paused = {
            let mut state = patroni.site.lock();
            if state.member_mut(host, &patroni.id).is_none() {
                return;
            }
            state.hosts[host].has(Trouble::Paused)
        };
        if !is_paused && patroni.cycle().await.is_none() {
            patroni.continue_without_keys();
        }
    }
}

/// Ends any replica in good order, unless it hangs. A primary first sends its WAL, and gives up its key.
pub async fn shut_down(daemon: &Daemon, id: &InstanceId) {
    {
        let mut state = daemon.site.lock();
        if state.server(daemon.host, id).is_some_and(|it| it.is_hung) {
            return state.process(daemon.host, id).exit("it was killed");
        }
    }
    if let Some(patroni) = Patroni::of(daemon.site.clone(), daemon.host, id.clone()) {
        patroni.step_down(Role::Stopped).await;
    }
    let mut state = daemon.site.lock();
    state.switch_segment(daemon.host, id);
    if let Ok(files) = state.files_of(daemon.host, id) {
        files.archive(usize::MAX);
    }
    if let Some(process) = state.hosts[daemon.host].processes.get_mut(id) {
        process.exit("it was stopped");
    }
}

impl Patroni {
    fn of(site: Site, host: usize, id: InstanceId) -> Option<Self> {
        let formed = site.lock().member_mut(host, &id)?.formed;
        Some(Patroni {
            site,
            host,
            id,
            formed,
        })
    }

    /// The store is reached through Onward on the member's own node.
    fn store(&self) -> Option<Arc<DatabaseKeys>> {
        let mut state = self.site.lock();
        state.member_mut(self.host, &self.id)?;
        let leader = state.cluster.leader.filter(|_| state.is_connected(self.host))?;
        Some(Arc::clone(
            &state.hosts[leader]
                .running
                .as_ref()?
                .control_plane
                .as_ref()?
                .databases,
        ))
    }

    /// Whether the write was accepted. `None` if the store cannot be reached.
    async fn set(&self, key: &str, text: Option<&str>, conditions: Conditions<'_>) -> Option<bool> {
        let store = self.store()?;
        Some(
            store
                .set(&self.id.app, self.formed, key, text, conditions)
                .await
                .ok()?
                .is_ok(),
        )
    }

    fn role(&self) -> Option<Role> {
        Some(self.site.lock().member_mut(self.host, &self.id)?.role.clone())
    }

    async fn report(&self) -> Option<bool> {
        let fields = match self.role()? {
            Role::Stopped => r#""state":"stopped""#,
            Role::Standby(None) => r#""state":"running","role":"replica""#,
            Role::Standby(Some(_)) => r#""state":"running","role":"replica","replication_state":"streaming""#,
            Role::Primary => r#""state":"running","role":"primary""#,
        };
        self.set(
            &format!("members/{}", self.id.app),
            Some(&format!("{{{fields}}}")),
            Conditions::default(),
        )
        .await
    }

    fn holds_key(&self) -> Conditions<'_> {
        Conditions {
            text: Some(&self.id.app.0),
            ..Conditions::default()
        }
    }

    async fn step_down(&self, role: Role) -> Option<bool> {
        let was_primary = self.role()? == Role::Primary;
        {
            let mut state = self.site.lock();
            if state.server(self.host, &self.id)?.is_hung {
                return Some(false);
            }
            state.switch_segment(self.host, &self.id);
            state.files_of(self.host, &self.id).ok()?.archive(usize::MAX);
            state.set_role(self.host, &self.id, role);
        }
        if was_primary {
            self.set(LEADER, None, self.holds_key()).await?;
        }
        self.report().await
    }

    /// `failsafe_mode`: a primary continues while it reaches both standbys.
    fn continue_without_keys(&self) -> Option<()> {
        let mut state = self.site.lock();
        let peers = state.peers(self.host, &self.id);
        let member = state
            .member_mut(self.host, &self.id)
            .filter(|it| it.role == Role::Primary)?;
        if peers.len() == 2 && peers.iter().all(|(_, _, role)| *role != Role::Primary) {
            member.confirmed_at = Instant::now();
        } else if member.confirmed_at.elapsed() > RETRY_TIMEOUT {
            state.set_role(self.host, &self.id, Role::Standby(None));
        }
        Some(())
    }

    async fn cycle(&self) -> Option<()> {
        let keys = Keys(
            self.store()?
                .list(&self.id.app, self.formed, "host")
                .await
                .ok()?
                .ok()?,
        );
        let has_data = self.site.lock().cluster_of(self.host, &self.id).is_some();
        let seeds = self.site.lock().member_mut(self.host, &self.id)?.seeds;
        if seeds && has_data && keys.get(INITIALIZE).is_none() {
            self.set(INITIALIZE, Some("1"), ABSENT).await?;
        }
        let own = Some(self.id.app.0.as_str());
        match keys.get(LEADER).map(|key| key.text.as_str()) {
            leader if leader == own && !has_data => drop(self.set(LEADER, None, self.holds_key()).await?),
            leader if leader == own && self.set(LEADER, own, self.holds_key()).await? => {
                self.lead(&keys).await?;
            }
            None if has_data && self.is_healthiest(&keys) && self.set(LEADER, own, ABSENT).await? => {
                self.lead(&keys).await?;
                if keys.get(SWITCHOVER).is_some() {
                    self.set(SWITCHOVER, None, Conditions::default()).await?;
                }
            }
            leader => self.follow(leader),
        }
        self.report().await.map(drop)
    }

    fn is_healthiest(&self, keys: &Keys) -> bool {
        let (mut state, own) = (self.site.lock(), &self.id.app);
        let peers = state.peers(self.host, &self.id);
        let in_sync = keys.in_sync();
        let may_lead = |name: &Name| in_sync.is_empty() || in_sync.contains(name);
        if !may_lead(own) || peers.iter().any(|(_, _, role)| *role == Role::Primary) {
            return false;
        }
        let candidate = keys.field(SWITCHOVER, "member").map(Name);
        if let Some(candidate) =
            candidate.filter(|it| may_lead(it) && (it == own || peers.iter().any(|(_, id, _)| id.app == *it)))
        {
            return candidate == *own;
        }
        let position = state.cluster_of(self.host, &self.id).map(|it| it.position());
        let mut rivals = peers
            .iter()
            .filter(|(_, id, role)| may_lead(&id.app) && *role != Role::Stopped);
        rivals.all(|(host, id, _)| state.cluster_of(*host, id).map(|it| it.position()) <= position)
    }

    fn follow(&self, leader: Option<&str>) {
        let (mut state, host, id) = (self.site.lock(), self.host, &self.id);
        let primary = state
            .reachable_primary(host, id)
            .filter(|(_, it)| Some(it.app.0.as_str()) == leader);
        let primary = primary.filter(|_| !state.hosts[host].has(Trouble::DiskFull));
        if let Some(source) = primary
            .as_ref()
            .and_then(|(host, id)| state.cluster_of(*host, id).cloned())
        {
            state.copy_from(&source, host, id);
        }
        if state.cluster_of(host, id).is_some() {
            state.set_role(host, id, Role::Standby(primary.map(|(_, it)| it.app)));
        }
    }

    async fn lead(&self, keys: &Keys) -> Option<()> {
        let (host, id) = (self.host, &self.id);
        let was_primary = self.role()? == Role::Primary;
        let is_nosync = |name: &Name| {
            keys.get(&format!("members/{name}"))
                .is_some_and(|it| it.text.contains("nosync"))
        };
        let wanted = BTreeSet::from_iter(
            self.site
                .lock()
                .standbys(host, id)
                .into_iter()
                .map(|(_, id)| id.app)
                .filter(|it| !is_nosync(it)),
        );
        // The key must never name a standby that a commit has not waited for.
        if was_primary {
            let mut state = self.site.lock();
            state
                .member_mut(host, id)?
                .waits_for
                .extend(wanted.iter().cloned());
            state.stream(host, id);
        }
        let standbys = if was_primary { wanted } else { BTreeSet::new() };
        let list = Vec::from_iter(standbys.iter().map(|it| it.0.as_str())).join(",");
        let text = format!(r#"{{"leader":"{}","sync_standby":"{list}"}}"#, id.app);
        let conditions = keys.get(SYNC).map_or(ABSENT, |key| Conditions {
            index: Some(key.index),
            ..Conditions::default()
        });
        let is_recorded = keys.get(SYNC).is_some_and(|key| key.text == text)
            || self.set(SYNC, Some(&text), conditions).await?;
        {
            let mut state = self.site.lock();
            let member = state.member_mut(host, id)?;
            member.confirmed_at = Instant::now();
            member.is_strict = keys
                .get("config")?
                .text
                .contains(r#""synchronous_mode_strict":true"#);
            if !is_recorded {
                return Some(());
            }
            member.waits_for = standbys.clone();
            state.promote(host, id);
            state.set_role(host, id, Role::Primary);
        }
        if let Some(candidate) = keys
            .field(SWITCHOVER, "member")
            .filter(|it| was_primary && *it != id.app.0)
        {
            if standbys.contains(&Name(candidate)) {
                self.step_down(Role::Standby(None)).await?;
            } else {
                self.set(SWITCHOVER, None, Conditions::default()).await?;
            }
        } else if was_primary && keys.get(SWITCHOVER).is_some() {
            self.set(SWITCHOVER, None, Conditions::default()).await?;
        }
        Some(())
    }
}
