//! The replicas on a machine, and the clients that write through them.

use super::Trouble;
use super::volume::{Dump, Files};
use crate::checks::Check;
use crate::postgres::Server;
use crate::site::State;
use onward_runner_drivers::{Handle, InstanceId, Status};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances;
use rand::RngExt;
use std::collections::BTreeMap;
use tokio::time::Instant;

/// The chance that a replica gets a write in one tick.
const WRITE_PROBABILITY: f64 = 0.3;

pub struct Process {
    /// The app that owns its data, and the directory that it has opened. `None` if it is stateless.
    pub data: Option<(Name, u64)>,
    pub postgres: Option<Server>,
    /// Whether it has ever had traffic. Clients on a partitioned node keep sending it.
    pub has_served: bool,
    /// For a backup.
    pub is_paused: bool,
    pub exit_reason: Option<String>,
}

/// What the log records about any process.
pub fn stored() -> instances::Process {
    instances::Process {
        address: "127.0.0.1".to_owned(),
        port: 1,
        pid: 1,
        start_ticks: 1,
    }
}

impl Process {
    pub fn exit(&mut self, reason: &str) {
        self.exit_reason.get_or_insert_with(|| reason.to_owned());
    }

    pub fn is_running(&self) -> bool {
        self.exit_reason.is_none()
    }
}

impl State {
    pub fn status_of(&self, host: usize, id: &InstanceId) -> Status {
        match self.hosts[host]
            .processes
            .get(id)
            .map(|it| it.exit_reason.clone())
        {
            None => Status::Absent,
            Some(None) => Status::Running(Handle::from_stored(id.clone(), stored())),
            Some(Some(reason)) => Status::Exited { reason },
        }
    }

    /// The files that a running replica uses.
    pub fn files_of(&mut self, host: usize, id: &InstanceId) -> Result<&mut Files, String> {
        let host = &mut self.hosts[host];
        let process = host.processes.get(id).filter(|it| it.is_running());
        let inode = process.and_then(|it| Some(it.data.as_ref()?.1));
        inode
            .and_then(|inode| host.volume.opened(inode))
            .ok_or_else(|| format!("instance {id} is no longer running"))
    }

    /// `backup.run`.
    pub fn dump(&mut self, host: usize, id: &InstanceId) -> Result<(), String> {
        let files = self.files_of(host, id)?;
        if files.postgres.is_none() && files.group.is_none() {
            files.dump = Some(Dump::Logical(files.records.clone()));
            return Ok(());
        }
        self.dump_database(host, id)
    }

    pub fn new_write(&mut self) -> u32 {
        self.last_write += 1;
        self.last_write
    }

    /// Whether the log sends clients to an instance.
    pub fn is_routed(&self, id: &InstanceId) -> bool {
        let row = self.read(|view| instances::instance(view, &id.app, id.release, id.ordinal));
        row.is_some_and(|row| row.created == id.created && row.state == instances::State::Active)
    }

    /// One tick of all processes.
    pub fn run_processes(&mut self) {
        let mut writers = BTreeMap::new();
        for host in 0..self.hosts.len() {
            if self.hosts[host].has(Trouble::Paused) {
                continue;
            }
            self.guard(host);
            let processes = self.hosts[host]
                .processes
                .iter()
                .filter(|(_, it)| it.is_running() && !it.is_paused);
            let stateful =
                processes.filter_map(|(id, it)| Some((id.clone(), it.data.clone()?, it.postgres.is_some())));
            for (id, (owner, inode), is_database) in Vec::from_iter(stateful) {
                if self.hosts[host]
                    .volume
                    .opened(inode)
                    .is_none_or(|files| !files.is_initialized)
                {
                    self.process(host, &id).exit("its files are gone");
                    continue;
                }
                if is_database {
                    self.run_database(host, &id);
                }
                if !self.random.random_bool(WRITE_PROBABILITY) || !self.has_clients(host, &id) {
                    continue;
                }
                if is_database {
                    self.commit(host, &id, &owner);
                    continue;
                }
                if writers
                    .insert(owner.clone(), inode)
                    .is_some_and(|other| other != inode)
                {
                    self.violate(
                        Check::OneWriter,
                        Some(&owner),
                        format!("`{owner}` serves from two directories"),
                    );
                }
                self.write_record(host, inode, &owner);
            }
        }
    }

    pub fn process(&mut self, host: usize, id: &InstanceId) -> &mut Process {
        self.hosts[host]
            .processes
            .get_mut(id)
            .expect("the process exists")
    }

    /// Leases and Patroni promise to fence an instance, so those must be safe even from clients with outdated routes.
    fn has_clients(&mut self, host: usize, id: &InstanceId) -> bool {
        let is_routed = self.is_routed(id);
        let is_cut_off = !self.is_connected(host);
        let is_leased = self.hosts[host].leases.contains_key(id);
        let process = self.process(host, id);
        process.has_served |= is_routed;
        let is_member = process.postgres.as_ref().is_some_and(|it| it.member.is_some());
        is_routed || (process.has_served && is_cut_off && (is_leased || is_member))
    }

    fn guard(&mut self, host: usize) {
        let host = &mut self.hosts[host];
        for (id, _) in host.leases.iter().filter(|(_, end)| **end <= Instant::now()) {
            if let Some(process) = host.processes.get_mut(id) {
                process.exit("its lease has expired");
            }
        }
    }

    fn write_record(&mut self, host: usize, inode: u64, owner: &Name) {
        if self.hosts[host].has(Trouble::DiskFull) {
            return;
        }
        let write = self.new_write();
        let records = &mut self.hosts[host]
            .volume
            .opened(inode)
            .expect("the directory exists")
            .records;
        records.insert(write);
        let content = records.clone();
        self.acknowledge(owner, host, write, &content);
    }
}
