//! The site under test, and what its operator knows about it.

use crate::clients::Store;
use crate::host::{Host, Kind};
use crate::ledger::{Records, Snapshot};
use crate::outside::Receiver;
use crate::timeline::Timeline;
use onward_jepsen::net::Network;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// The hosts by number. The first three servers begin as voters, and the fourth as the standby site.
pub const SERVERS: [u64; 4] = [1, 2, 3, 4];
pub const AGENTS: [u64; 2] = [5, 6];
/// The host for restore drills.
pub const SPARE: u64 = 7;
/// The host of the servers that Onward does not run.
pub const OUTSIDE: u64 = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Database {
    Sqlite,
    Managed,
    External,
}

pub struct App {
    pub name: &'static str,
    pub team: &'static str,
    pub database: Database,
    /// The app that has the data and the backups: this one, or the service app of its add-on.
    pub holder: RefCell<String>,
    pub store: Store,
    /// By number and time, because a restored cluster uses numbers again. `None` for one that was made unusable on purpose.
    pub backups: RefCell<BTreeMap<(u64, String), Option<Snapshot>>>,
    /// Whether the operator has destroyed the disk with the current data, and must restore a backup.
    pub is_lost: Cell<bool>,
    pub is_replicated: Cell<bool>,
}

/// A member of a replicated database.
#[derive(PartialEq, Eq)]
pub struct Member {
    pub name: String,
    pub host: Option<u64>,
}

pub struct ClusterBackup {
    pub file: PathBuf,
    pub recovery_key: String,
    /// For each of [`Site::replicated`].
    pub snapshots: Vec<Snapshot>,
    /// Of the managed database.
    pub members: Vec<Member>,
}

pub struct Site<'a> {
    pub network: &'a Network,
    pub hosts: Vec<Host<'a>>,
    /// The binary under test.
    pub binary: PathBuf,
    /// The operator's own files.
    pub home: PathBuf,
    pub timeline: &'a Timeline,
    pub apps: [App; 3],
    /// The stores in the cluster's own state.
    pub replicated: [Store; 3],
    pub receiver: Receiver,
    /// The hosts of the active site.
    pub voters: RefCell<BTreeSet<u64>>,
    /// A member's token, by team.
    pub tokens: RefCell<BTreeMap<&'static str, String>>,
    pub recovery_key: RefCell<String>,
    pub cluster_backup: RefCell<Option<ClusterBackup>>,
    /// False if the site starts with a release that lacks them.
    pub has_ingress_rules: bool,
    /// Whether the step has a fault. Without one, commands must succeed.
    pub has_fault: Cell<bool>,
    /// Whether clients may have seen timestamps from the future.
    pub was_clock_ahead: Cell<bool>,
}

impl App {
    pub fn new(name: &'static str, team: &'static str, database: Database) -> App {
        App {
            name,
            team,
            database,
            holder: RefCell::new(name.to_owned()),
            store: Store::app(name),
            backups: RefCell::default(),
            is_lost: Cell::new(false),
            is_replicated: Cell::new(false),
        }
    }

    pub fn holder(&self) -> String {
        self.holder.borrow().clone()
    }

    /// The command that the manual gives for a verb such as `backup` or `restore`.
    pub fn command(&self, verb: &str) -> String {
        match self.database {
            Database::Sqlite => format!("app {verb} {}", self.name),
            Database::Managed | Database::External => format!("addon {verb} {} postgres", self.name),
        }
    }

    /// Whether `backup.failover` is set.
    pub fn fails_over(&self) -> bool {
        self.database == Database::Sqlite
    }

    pub fn required(&self) -> Records {
        self.store.ledger.borrow().required()
    }
}

impl<'a> Site<'a> {
    pub fn host(&self, number: u64) -> &Host<'a> {
        &self.hosts[number as usize - 1]
    }

    /// The servers and agents.
    pub fn nodes(&self) -> Vec<&Host<'a>> {
        Vec::from_iter(SERVERS.into_iter().chain(AGENTS).map(|number| self.host(number)))
    }

    pub fn is_voter(&self, host: &Host<'_>) -> bool {
        self.voters.borrow().contains(&host.number)
    }

    pub fn voters(&self) -> Vec<&Host<'a>> {
        Vec::from_iter(self.nodes().into_iter().filter(|host| self.is_voter(host)))
    }

    pub fn observers(&self) -> Vec<&Host<'a>> {
        let servers = SERVERS.into_iter().map(|number| self.host(number));
        Vec::from_iter(servers.filter(|host| !self.is_voter(host)))
    }

    /// The nodes that run apps.
    pub fn workers(&self) -> Vec<&Host<'a>> {
        let runs_apps = |host: &&Host<'a>| host.kind == Kind::Agent || self.is_voter(host);
        Vec::from_iter(self.nodes().into_iter().filter(runs_apps))
    }

    /// The nodes that run apps, and without which the cluster has a quorum.
    pub fn dispensable(&self) -> Vec<&Host<'a>> {
        let mut hosts = self.workers();
        hosts.retain(|host| host.kind == Kind::Agent || self.voters().len() >= 3);
        hosts
    }

    /// A server of the active site, one that runs if possible.
    pub fn any_server(&self) -> &Host<'a> {
        let rank = |host: &&Host<'a>| (host.is_enabled(), host.is_running(), rand::random::<u8>());
        self.voters()
            .into_iter()
            .max_by_key(rank)
            .expect("a site has a voter")
    }

    pub fn managed(&self) -> &App {
        let found = self.apps.iter().find(|app| app.database == Database::Managed);
        found.expect("the site has a managed database")
    }

    /// The apps whose data is on a node's disk.
    pub fn apps_with_data(&self) -> Vec<&App> {
        Vec::from_iter(self.apps.iter().filter(|app| app.database != Database::External))
    }

    pub fn stores(&self) -> impl Iterator<Item = &Store> {
        self.apps.iter().map(|app| &app.store).chain(&self.replicated)
    }
}
