//! What the connections to a replicated database need beyond those to an app.

mod gate;
pub mod lease;

pub(crate) use gate::Gate;

use crate::routes::{Endpoint, Routes};
use onward_node::{Members, Stream};
use onward_statemachine::NodeId;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::Active;
use std::io;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use tokio::io::AsyncReadExt;
use tokio::sync::Notify;
use tokio::task::JoinSet;

/// The service between nodes for the keys of replicated databases. Only the leader accepts a connection, with one byte.
pub const STORE_SERVICE: &str = "database-store";
/// The service between nodes for Patroni's REST API.
pub(crate) const PATRONI_SERVICE: &str = "patroni";
const PATRONI_PORT: u16 = 8008;

/// Where the hook has Patroni listen. Outside a container, a replica has only one port, but it has that on every address.
pub(crate) fn patroni(endpoint: &Endpoint) -> (&str, u16) {
    if endpoint.is_contained {
        (&endpoint.address, PATRONI_PORT)
    } else {
        ("127.0.0.2", endpoint.port)
    }
}

/// Connects to the first server that accepts with one byte. Tries all at once, because a paused one would take a whole timeout.
pub(crate) async fn connect_to_first(
    members: &Arc<dyn Members>,
    servers: Vec<NodeId>,
    service: &'static str,
) -> io::Result<Stream> {
    let mut attempts = JoinSet::new();
    for server in servers {
        let members = Arc::clone(members);
        attempts.spawn(async move {
            let mut stream = members.connect(server, service).await?;
            stream.read_u8().await.map(|_| stream)
        });
    }
    while let Some(attempt) = attempts.join_next().await {
        if let Ok(Ok(stream)) = attempt {
            return Ok(stream);
        }
    }
    Err(io::Error::other("no server that has a majority is reachable"))
}

/// A connection that must end when its route no longer has its replica. A paused or cut off primary would never close it.
pub(crate) struct Session {
    route: Name,
    replica: Active,
    withdrawn: Notify,
}

impl Session {
    pub(crate) async fn withdrawn(&self) {
        self.withdrawn.notified().await;
    }
}

#[derive(Default)]
pub(crate) struct Sessions {
    all: Mutex<Vec<Weak<Session>>>,
    added: Notify,
}

impl Sessions {
    pub(crate) fn add(&self, route: &Name, replica: &Active) -> Arc<Session> {
        let session = Arc::new(Session {
            route: route.clone(),
            replica: replica.clone(),
            withdrawn: Notify::new(),
        });
        let mut all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        all.push(Arc::downgrade(&session));
        self.added.notify_one();
        session
    }

    /// Works for as long as it is polled.
    pub(crate) async fn watch(&self, routes: &dyn Routes) {
        loop {
            let routing = routes.routing();
            let is_idle = {
                let mut all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
                all.retain(|session| {
                    let Some(session) = session.upgrade() else {
                        return false;
                    };
                    let route = routing.apps.get(&session.route);
                    let is_routed = route.is_some_and(|it| it.replicas.contains(&session.replica));
                    if !is_routed {
                        session.withdrawn.notify_one();
                    }
                    is_routed
                });
                all.is_empty()
            };
            tokio::select! {
                () = self.added.notified() => {}
                () = routes.changed(routing.revision), if !is_idle => {}
            }
            // A burst of connections takes one pass.
            tokio::time::sleep(crate::POLL_INTERVAL).await;
        }
    }
}
