//! What a server reaches besides the log: its secrets, its files, and the other nodes.

use super::server::Server;
use crate::host::Daemon;
use crate::host::copier::Archive;
use crate::postgres::hook;
use onward_appliers_deployments::{AddonHost, HookInput};
use onward_node::log_drains::DrainCounts;
use onward_node::{
    AgentFigures, Agents, AppCommand, AppFigures, AppLoads, Apps, Backup, BackupError, Backups, BoxFuture,
    CallError, Commands, DiskReport, FilePieces, FileStore, Files, FilesError, Freshness, Metric,
    OffloadStatus, Output, Piece, Reader, Replicated, RunningCommand, Secrets, Start, Unsealed, Upload,
    UploadHeader, WalEnd,
};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::Segment;
use onward_statemachine::deployments::data::Usage;
use onward_statemachine::files::Digest;
use onward_statemachine::objects::SegmentRange;
use onward_statemachine::{NodeId, secrets};
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use uuid::Uuid;

fn unsimulated() -> ! {
    unreachable!("this part of a server is not simulated")
}

impl Server {
    /// Onward on another node, if a request reaches it.
    async fn reach(&self, node: NodeId) -> Result<Daemon, CallError> {
        self.site.sleep(0..=3).await;
        let state = self.site.lock();
        let is_online = self
            .daemon
            .as_ref()
            .is_none_or(|own| state.is_connected(own.host));
        let host = state
            .host_of(node)
            .filter(|host| is_online && state.is_connected(*host));
        let host = host.ok_or_else(|| CallError::Transient(format!("node {node} is not connected")))?;
        Ok(Daemon::running_on(&self.site, &state, host))
    }

    /// Servers do not accept the calls that are meant for agents.
    async fn reach_agent(&self, node: NodeId) -> Result<Daemon, CallError> {
        let daemon = self.reach(node).await?;
        if !self.site.lock().hosts[daemon.host].is_agent {
            return Err(CallError::Transient(format!("node {node} is not an agent")));
        }
        Ok(daemon)
    }

    fn own_daemon(&self) -> &Daemon {
        self.daemon.as_ref().expect("appliers run on a host")
    }
}

/// The values are stored as they are.
impl Secrets for Server {
    fn read(
        &self,
        names: Vec<String>,
        _: String,
    ) -> BoxFuture<'_, Result<BTreeMap<String, Unsealed>, CallError>> {
        let values = names
            .into_iter()
            .map(|name| Ok((name.clone(), self.own(&name)?)))
            .collect();
        Box::pin(async { values })
    }

    fn own(&self, name: &str) -> Result<Unsealed, CallError> {
        let secret = <dyn Reader>::read(self, |view| secrets::get(view, name));
        secret
            .map(|it| Unsealed(it.sealed))
            .ok_or_else(|| CallError::permanent("secret not found"))
    }

    fn keep(&self, name: &str, value: &[u8]) -> Result<secrets::Command, CallError> {
        let key = <dyn Reader>::read(self, secrets::sealing_key).expect("the site has a key");
        Ok(secrets::Command::Keep {
            name: name.to_owned(),
            sealed: value.to_vec(),
            key: key.created,
        })
    }
}

/// Backups do not pass through here, because their content is a model. Only the hooks of add-ons are real files.
impl Files for Server {
    fn path(&self, _: Digest) -> BoxFuture<'_, Result<PathBuf, FilesError>> {
        Box::pin(async { Ok(PathBuf::new()) })
    }

    fn keep(&self, _: Digest, _: u64) -> BoxFuture<'_, Result<(), FilesError>> {
        Box::pin(async { Ok(()) })
    }

    fn add<'a>(&'a self, path: &'a Path) -> BoxFuture<'a, Result<(Digest, u64), FilesError>> {
        let bytes = std::fs::read(path).expect("the caller has just written the file");
        Box::pin(async move { Ok((Digest(Sha256::digest(&bytes).into()), bytes.len() as u64)) })
    }
}

/// Every server has every file.
impl FileStore for Server {
    fn replicated(&self) -> Replicated {
        Replicated {
            revision: self.stamp().applied,
            missing: 0,
        }
    }
    fn received(&self, _: Digest) -> BoxFuture<'_, u64> {
        unsimulated()
    }
    fn receive(&self, _: UploadHeader) -> BoxFuture<'_, Result<Box<dyn Upload>, FilesError>> {
        unsimulated()
    }
    fn read(&self, _: Digest, _: u64) -> BoxFuture<'_, Result<Box<dyn FilePieces>, FilesError>> {
        unsimulated()
    }
    fn read_record(&self, _: SegmentRange) -> BoxFuture<'_, Result<Vec<u8>, FilesError>> {
        unsimulated()
    }
    fn offload_status(&self) -> OffloadStatus {
        unsimulated()
    }
    fn metrics(&self) -> Vec<Metric> {
        unsimulated()
    }
}

impl Backups for Server {
    fn take(&self, _: Freshness, _: u64) -> BoxFuture<'_, Result<Backup, BackupError>> {
        unsimulated()
    }
}

impl Commands for Server {
    fn start(&self, command: AppCommand) -> BoxFuture<'_, Result<RunningCommand, CallError>> {
        Box::pin(async move { hook::start(self.own_daemon().clone(), command) })
    }
}

impl AddonHost for Server {
    fn dump(&self, backup: Digest) -> BoxFuture<'_, io::Result<HookInput>> {
        Box::pin(async move { Ok(self.wal(vec![backup]).await?.0) })
    }

    fn wal(&self, batches: Vec<Digest>) -> BoxFuture<'_, io::Result<(HookInput, u64)>> {
        Box::pin(async move {
            let mut digests = Vec::new();
            for batch in batches {
                self.site.lock().stored(batch).map_err(io::Error::other)?;
                digests.extend(batch.0);
            }
            let size = digests.len() as u64;
            Ok((Box::new(io::Cursor::new(digests)) as HookInput, size))
        })
    }

    fn segments(&self, batch: Digest) -> BoxFuture<'_, io::Result<Vec<Segment>>> {
        Box::pin(async move {
            match self.site.lock().stored(batch).map_err(io::Error::other)? {
                Archive::Wal(segments) => Ok(segments.iter().map(|it| it.described).collect()),
                Archive::Backup { .. } => unreachable!("a batch is WAL"),
            }
        })
    }

    fn delete_data(&self, app: Name) -> BoxFuture<'_, Result<(), CallError>> {
        Box::pin(async move {
            self.own_daemon()
                .remove_directories(&app)
                .map_err(CallError::transient)
        })
    }

    fn random_id(&self) -> Uuid {
        self.site.lock().new_id()
    }
}

impl Agents for Server {
    fn exec(&self, node: NodeId, command: AppCommand) -> BoxFuture<'_, Result<RunningCommand, CallError>> {
        Box::pin(async move { hook::start(self.reach_agent(node).await?, command) })
    }

    fn delete_data(&self, node: NodeId, app: Name) -> BoxFuture<'_, Result<(), CallError>> {
        Box::pin(async move {
            self.reach_agent(node)
                .await?
                .remove_directories(&app)
                .map_err(CallError::transient)
        })
    }

    fn poll_heartbeats(&self) -> BoxFuture<'_, BTreeMap<NodeId, Duration>> {
        let state = self.site.lock();
        let agents = state.hosts.iter().filter(|host| host.is_agent && host.responds());
        let heartbeats = agents
            .filter_map(|host| Some((host.node?, Duration::ZERO)))
            .collect();
        Box::pin(async { heartbeats })
    }

    fn read_log(&self, _: NodeId, _: Output, _: Start) -> BoxFuture<'_, Result<Option<Piece>, CallError>> {
        unsimulated()
    }
    fn figures(&self) -> BoxFuture<'_, Vec<(NodeId, AgentFigures)>> {
        unsimulated()
    }
    fn loads(&self) -> AppLoads {
        unsimulated()
    }
    fn metrics(&self) -> Vec<Metric> {
        unsimulated()
    }
    fn log_drains(&self) -> Vec<(String, DrainCounts)> {
        unsimulated()
    }
}

impl Apps for Server {
    fn data_usage(&self, _: NodeId, _: Name) -> BoxFuture<'_, BTreeMap<Uuid, Usage>> {
        Box::pin(async { BTreeMap::new() })
    }

    fn data_directories(&self, node: NodeId, app: Name) -> BoxFuture<'_, BTreeMap<Uuid, bool>> {
        Box::pin(async move {
            let Ok(daemon) = self.reach(node).await else {
                return BTreeMap::new();
            };
            let state = self.site.lock();
            let directories = state.hosts[daemon.host].volume.of(&app);
            directories
                .filter_map(|(_, it)| Some((it.marker?.identity.id, it.files.is_empty())))
                .collect()
        })
    }

    fn wal_ends(&self, _: NodeId, _: Name) -> BoxFuture<'_, BTreeMap<Uuid, WalEnd>> {
        Box::pin(async { BTreeMap::new() })
    }

    fn port_errors(&self, _: &Name) -> BTreeMap<u16, String> {
        BTreeMap::new()
    }
    fn ingress(&self) -> (Option<SocketAddr>, Option<String>) {
        (None, None)
    }
    fn ingress_tls(&self) -> Option<SocketAddr> {
        None
    }
    fn figures(&self) -> BTreeMap<Name, AppFigures> {
        unsimulated()
    }
    fn keep_awake(&self, _: Name, _: String) -> BoxFuture<'_, Result<Box<dyn Send + Sync>, CallError>> {
        unsimulated()
    }
    fn disks(&self, node: NodeId) -> BoxFuture<'_, Option<DiskReport>> {
        Box::pin(async move { self.reach(node).await.ok().map(|_| DiskReport::default()) })
    }
    fn data_bytes(&self) -> BoxFuture<'_, Option<u64>> {
        unsimulated()
    }
    fn connect(&self, _: Name, _: Option<u16>) -> BoxFuture<'_, Result<RunningCommand, CallError>> {
        unsimulated()
    }
}
