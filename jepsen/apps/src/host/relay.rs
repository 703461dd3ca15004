//! The connections between nodes and the routes of the database, on which each host runs the real leases of primaries.

use super::Daemon;
use crate::site::State;
use crate::workloads::Workload;
use onward_node::{BoxFuture, CallError, Members, Serve, Stream};
use onward_servers_ingress::routes::{Endpoint, Routes, Routing};
use onward_statemachine::deployments::addons::replication;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::{Active, AppRoutes, Ordinal};
use onward_statemachine::deployments::{self, releases};
use onward_statemachine::{Fault, NodeId, Revision, View};
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

const BUFFER_BYTES: usize = 256;

impl State {
    fn are_linked(&self, one: &Daemon, other: &Daemon) -> bool {
        let is_reachable = |it: &Daemon| self.hosts[it.host].is_reachable();
        one.is_current(self)
            && other.is_current(self)
            && (one.host == other.host || (is_reachable(one) && is_reachable(other)))
    }
}

/// Carries each request and its response. A fault closes the connection.
async fn carry(ends: [(Daemon, DuplexStream); 2]) -> Option<()> {
    let [(one, mut from), (other, mut to)] = ends;
    let mut buffers = [[0; BUFFER_BYTES]; 2];
    loop {
        let [sent, received] = &mut buffers;
        let (bytes, destination) = tokio::select! {
            biased;
            count = from.read(sent) => (&sent[..count.ok()?], &mut to),
            count = to.read(received) => (&received[..count.ok()?], &mut from),
        };
        if bytes.is_empty() || !one.site.lock().are_linked(&one, &other) {
            return None;
        }
        destination.write_all(bytes).await.ok()?;
    }
}

impl Members for Daemon {
    fn connect<'a>(&'a self, node: NodeId, service: &'a str) -> BoxFuture<'a, io::Result<Stream>> {
        let found = {
            let state = self.site.lock();
            let host = state.host_of(node).filter(|it| !state.hosts[*it].is_outdated);
            let other = host.map(|host| Daemon::running_on(&self.site, &state, host));
            let other = other.filter(|it| state.are_linked(self, it));
            other.and_then(|it| Some((Arc::clone(state.hosts[it.host].services.get(service)?), it)))
        };
        Box::pin(async move {
            let (serve, other) = found.ok_or(io::ErrorKind::HostUnreachable)?;
            let (client, near) = tokio::io::duplex(BUFFER_BYTES);
            let (server, far) = tokio::io::duplex(BUFFER_BYTES);
            tokio::spawn(carry([(self.clone(), near), (other, far)]));
            tokio::spawn(serve(Box::new(server)));
            Ok(Box::new(client) as Stream)
        })
    }

    fn serve(&self, service: &str, serve: Serve) {
        self.site.lock().hosts[self.host]
            .services
            .insert(service.to_owned(), serve);
    }
}

/// The routes of the database as a host last received them.
pub(super) struct DatabaseRoutes {
    pub(super) daemon: Daemon,
    pub(super) last: Mutex<Routing>,
}

fn read_routing(view: &dyn View) -> Result<Routing, Fault> {
    let routes = match Workload::Shop.owner(view)? {
        Some(service) => replication::routes(view, &service, AppRoutes::default())?,
        None => Vec::new(),
    };
    Ok(Routing {
        revision: deployments::changed(view)?,
        apps: Arc::new(
            routes
                .into_iter()
                .map(|(name, it)| (name, Arc::new(it)))
                .collect(),
        ),
    })
}

impl Routes for DatabaseRoutes {
    fn routing(&self) -> Routing {
        let state = self.daemon.site.lock();
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if state.is_connected(self.daemon.host) && state.read(deployments::changed) != last.revision {
            *last = state.read(read_routing);
        }
        last.clone()
    }

    fn revision(&self) -> Revision {
        self.routing().revision
    }

    fn changed(&self, seen: Revision) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            while self.revision() == seen {
                self.daemon.site.changed.notified().await;
            }
        })
    }

    fn servers(&self) -> Vec<NodeId> {
        self.daemon.site.lock().cluster.voters.iter().copied().collect()
    }

    fn replicas<'a>(&'a self, _: &'a Name) -> BoxFuture<'a, Vec<Active>> {
        unreachable!("clients call the models directly")
    }

    fn local_instance(&self, _: &Name, _: releases::Number, _: Ordinal) -> Option<Endpoint> {
        unreachable!("clients call the models directly")
    }

    fn connects_through_nodes(&self) -> bool {
        true
    }

    fn wake(&self, _: Name, _: String) -> BoxFuture<'_, Result<(), CallError>> {
        unreachable!("databases do not sleep")
    }
}
