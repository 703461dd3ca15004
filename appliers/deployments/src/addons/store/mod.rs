//! The keys through which the Patroni members of a database elect their primary (docs/design/app-data.md).
//!
//! The leader serves them. Decisions go into the log, whereas renewals and WAL positions stay in its memory, so a database that
//! works writes nothing. A new leader gives every key its full time to live.

mod http;
pub(crate) mod keys;
mod lease;
mod patroni;
mod usage;

use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_node::{CallError, Freshness, Live, Members, NodeContext, Proposal};
use onward_servers_ingress::databases::lease::SILENCE;
use onward_statemachine::deployments::addons::replication::{self, Command, Entry, Group, Meaning, Value};
use onward_statemachine::deployments::addons::{self, Id};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::changes::PerApp;
use onward_statemachine::{Actor, Outcome, Revision};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

pub(crate) use usage::Sizes;

const ACTOR: &str = "applier:databases@{node}";
const DEADLINE_MS: u64 = 3_000;
/// The time between passes while the lease of a primary has recently been missed.
const ALERT_INTERVAL: Duration = Duration::from_millis(200);

/// What the leader knows about the keys of a group beyond the log. Its lock orders the group's requests and expiries.
type Memory = Arc<tokio::sync::Mutex<BTreeMap<String, Latest>>>;

struct Latest {
    /// The entry in the log that this updates.
    modified: Revision,
    text: String,
    renewed: Instant,
}

pub struct Store {
    context: NodeContext,
    members: Arc<dyn Members>,
    /// By the revision at which the group was formed.
    memories: Mutex<BTreeMap<Revision, Memory>>,
    /// The WAL position that each member last reported to this leader.
    positions: Mutex<BTreeMap<Name, u64>>,
    grants: Mutex<lease::Grants>,
    groups: Live<BTreeMap<Name, Group>>,
    /// By service app.
    sizes: Live<BTreeMap<Name, u64>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Store {
    /// Also serves the other nodes.
    pub(crate) fn new(context: NodeContext, members: Arc<dyn Members>) -> Arc<Self> {
        let store = Arc::new(Store {
            context,
            members,
            memories: Mutex::default(),
            positions: Mutex::default(),
            grants: Mutex::new(lease::Grants::new(0)),
            groups: Live::default(),
            sizes: Live::default(),
        });
        http::serve(&store);
        lease::serve(&store);
        usage::serve(&store);
        store
    }

    fn leads(&self) -> bool {
        let status = self.context.cluster.status();
        status.leader == Some(status.node)
    }

    /// A renewal counts only on the leader, and must not succeed on one that has been replaced.
    async fn confirm_leadership(&self) -> Result<(), CallError> {
        self.context.reader.barrier(Freshness::Linearizable).await?;
        if self.leads() {
            return Ok(());
        }
        Err(CallError::transient("this server is no longer the leader"))
    }

    fn memory(&self, formed: Revision) -> Memory {
        Arc::clone(lock(&self.memories).entry(formed).or_default())
    }

    /// `None` if the command was refused.
    async fn propose(&self, id: &Id, command: Command) -> Result<Option<Revision>, CallError> {
        let node = self.context.cluster.status().node;
        let actor = Actor::new(&ACTOR.replace("{node}", &node.to_string()));
        let proposal = Proposal::new(actor, command.on(id));
        Ok(
            match self.context.proposer.propose(proposal, DEADLINE_MS).await? {
                Outcome::Accepted { revision, .. } => Some(revision),
                Outcome::Refused { .. } => None,
            },
        )
    }

    /// Sets or deletes a key, and returns its revision, or `None` if the state machine refuses that.
    async fn write(
        &self,
        (id, group): (&Id, &Group),
        memory: &mut BTreeMap<String, Latest>,
        key: &str,
        value: Option<Value>,
    ) -> Result<Option<Revision>, CallError> {
        let present = group.keys.get(key);
        let is_same = |entry: &&Entry| {
            value.as_ref().is_some_and(|value| {
                value.meaning == entry.value.meaning
                    && patroni::differs_only_in_positions(&entry.value.text, &value.text)
            })
        };
        let command = Command::Write {
            formed: group.formed,
            key: key.to_owned(),
            expect: present.map(|entry| entry.modified),
            value: value.clone(),
        };
        let modified = match present.filter(is_same) {
            Some(entry) => Some(entry.modified),
            None => self.propose(id, command).await?,
        };
        if let Some((modified, Value { text, meaning })) = modified.zip(value) {
            if let (Meaning::Member(member, _), Some(position)) = (meaning, patroni::position(&text)) {
                lock(&self.positions).insert(member, position);
            }
            let renewed = Instant::now();
            let latest = Latest {
                modified,
                text,
                renewed,
            };
            memory.insert(key.to_owned(), latest);
        }
        Ok(modified)
    }

    /// Returns whether a primary may be about to fall silent.
    async fn depose_silent_primaries(&self, groups: &BTreeMap<Name, (Id, Group)>) -> Result<bool, CallError> {
        let mut is_alert = false;
        let mut checks = Vec::new();
        for (id, group) in groups
            .values()
            .filter(|(_, group)| group.is_strict && group.is_led())
        {
            let unrenewed_for = self.unrenewed_for(group);
            is_alert |= (SILENCE / 3..2 * SILENCE).contains(&unrenewed_for.min(self.grants().age()));
            if unrenewed_for >= SILENCE {
                checks.push(self.depose_if_silent(id, group));
            }
        }
        futures::future::try_join_all(checks).await?;
        Ok(is_alert)
    }

    async fn depose_if_silent(&self, id: &Id, group: &Group) -> Result<(), CallError> {
        if !self.is_primary_silent(group).await {
            return Ok(());
        }
        for (key, entry) in &group.keys {
            if let Meaning::Leader(member) | Meaning::Member(member, _) = &entry.value.meaning
                && group.leader() == Some(member)
            {
                let (key, expect) = (key.clone(), entry.modified);
                self.propose(id, Command::Expire { key, expect }).await?;
            }
        }
        Ok(())
    }
}

/// Deletes the keys that their members have stopped renewing, and those of a primary whose node is silent.
pub(crate) struct Expiry {
    store: Arc<Store>,
    groups: PerApp<(Id, Group)>,
    /// Since when this server has had a quorum.
    healthy_since: Option<Instant>,
}

impl Expiry {
    pub(crate) fn new(store: Arc<Store>) -> Self {
        Expiry {
            store,
            groups: PerApp::default(),
            healthy_since: None,
        }
    }
}

impl Applier for Expiry {
    const NAME: &'static str = "database leases";
    const ACTOR: &'static str = ACTOR;
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let store = &self.store;
        let has_changed = pass.read(|view| {
            self.groups.refresh(view, |app, _| {
                Ok(replication::group_of(view, app)?.filter(|(_, group)| group.service() == app))
            })
        });
        let groups = self.groups.values();
        if has_changed || store.groups.get().len() != groups.len() {
            let all = groups
                .iter()
                .map(|(app, (_, group))| (app.clone(), group.clone()));
            store.groups.set(all.collect());
            // A request for a group that this pass has not seen yet holds its memory.
            lock(&store.memories).retain(|formed, memory| {
                Arc::strong_count(memory) > 1 || groups.values().any(|(_, it)| it.formed == *formed)
            });
            lock(&store.positions).retain(|app, _| groups.values().any(|(_, it)| it.members.contains(app)));
        }
        // Members could not renew their keys while this server was paused or had no quorum.
        let healthy_since = self.healthy_since.take().unwrap_or_else(Instant::now);
        self.healthy_since = pass.status.healthy.then_some(healthy_since);
        let attentive_for = healthy_since.elapsed().min(pass.led_for.unwrap_or_default());
        let is_alert = store.depose_silent_primaries(groups).await?;
        for (id, group) in groups.values().filter(|_| attentive_for > patroni::TTL) {
            let memory = store.memory(group.formed);
            let memory = memory.lock().await;
            for (key, entry) in &group.keys {
                let is_leased = matches!(entry.value.meaning, Meaning::Leader(_) | Meaning::Member(..));
                if is_leased
                    && memory
                        .get(key)
                        .is_none_or(|it| it.renewed.elapsed() > patroni::TTL)
                {
                    let healthy_since = self.healthy_since.take();
                    store.confirm_leadership().await?;
                    self.healthy_since = healthy_since;
                    let (key, expect) = (key.clone(), entry.modified);
                    store.propose(id, Command::Expire { key, expect }).await?;
                }
            }
        }
        let next = Next::new(match groups.len() {
            0 => "no replicated databases".to_owned(),
            count => format!("monitoring {count} replicated databases"),
        });
        Ok(if is_alert {
            next.after(ALERT_INTERVAL)
        } else {
            next
        })
    }

    fn step_down(&mut self) {
        self.healthy_since = None;
        lock(&self.store.memories).clear();
        lock(&self.store.positions).clear();
        self.store.groups.set(BTreeMap::new());
    }
}

/// The add-on and the group of a member, if this is its password.
fn authenticate(context: &NodeContext, member: &Name, password: &str) -> Option<(Id, Group)> {
    use sha2::{Digest, Sha256};
    let ((id, group), service) = context.reader.read(|view| {
        let Some((id, group)) = replication::group_of(view, member)? else {
            return Ok(None);
        };
        let service = addons::get(view, &id)?.and_then(|addon| addon.service);
        Ok(Some((id, group)).zip(service))
    })?;
    let secret = context.secrets.as_ref()?.own(&service.secret()).ok()?;
    let expected = super::variables::Credentials::parse(&secret).ok()?.group_password;
    // Comparing digests reveals nothing through its timing.
    let is_valid = !expected.is_empty() && Sha256::digest(expected) == Sha256::digest(password);
    is_valid.then_some((id, group))
}
