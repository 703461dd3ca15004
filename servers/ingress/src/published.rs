//! Published ports of apps that do not speak HTTP: every node listens on them, beside its ingress, and hands each
//! connection to an instance of the app.
//!
//! A connection that finds no instance, as between two releases of a single-instance app, waits up to [`RETRY`] for the
//! next.

use crate::reach::Reach;
use crate::{deployments_changed, notice_loss};
use onward_node::{Live, Reader, Task};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::instances::{self, Active};
use onward_statemachine::{Fault, View, deployments};
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// The most connections at once; further ones wait in the kernel's queue.
const CONNECTIONS_MAX: usize = 16_384;
/// How long a connection waits for an instance to accept it.
const RETRY: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(100);
/// How long until a port that is taken is tried again.
const AGAIN: Duration = Duration::from_secs(5);

/// The target of a published port: an app, and a port of its container or else its own port.
type Target = (Name, Option<u16>);

/// Where apps may publish ports on this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Permitted {
    pub address: IpAddr,
    pub ports: Vec<RangeInclusive<u16>>,
}

/// The published ports of this node.
pub struct Published {
    pub permitted: Live<Permitted>,
    pub reader: Arc<dyn Reader>,
    pub reach: Reach,
}

impl Permitted {
    fn address_of(&self, port: u16) -> Option<SocketAddr> {
        let is_permitted = self.ports.iter().any(|range| range.contains(&port));
        is_permitted.then(|| SocketAddr::new(self.address, port))
    }
}

struct Open {
    address: SocketAddr,
    target: Target,
    stop: CancellationToken,
}

impl Drop for Open {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

impl Published {
    /// Listens on the ports that apps publish, for as long as it is polled.
    pub async fn run(self, task: Task) {
        let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        let mut open: BTreeMap<u16, Open> = BTreeMap::new();
        let mut seen = None;
        let mut wanted = BTreeMap::new();
        loop {
            let stamp = self.reader.stamp().applied;
            let changed = self.reader.read(deployments::changed);
            if seen != Some(changed) {
                seen = Some(changed);
                wanted = self.reader.read(self::wanted);
            }
            let permitted = self.permitted.get();
            open.retain(|port, open| {
                wanted.get(port) == Some(&open.target) && permitted.address_of(*port) == Some(open.address)
            });
            let mut missing = Vec::new();
            for (port, target) in &wanted {
                if open.contains_key(port) {
                    continue;
                }
                match self.listen(permitted.address_of(*port), target, &places).await {
                    Ok(listening) => {
                        open.insert(*port, listening);
                    }
                    Err(error) => missing.push(format!("port {port} of app {}: {error}", target.0)),
                }
            }
            match (missing.is_empty(), open.len()) {
                (false, _) => task.failed(format_args!("{}", missing.join("; "))),
                (true, 0) => task.set("has no ports to serve"),
                (true, count) => task.set(format!("serves {count} ports")),
            }
            let again = async {
                match missing.is_empty() {
                    true => std::future::pending().await,
                    false => tokio::time::sleep(AGAIN).await,
                }
            };
            tokio::select! {
                () = deployments_changed(&*self.reader, stamp, seen) => {}
                () = again => {}
                () = self.permitted.until(|now| *now != *permitted) => {}
            }
        }
    }

    async fn listen(
        &self,
        address: Option<SocketAddr>,
        target: &Target,
        places: &Arc<Semaphore>,
    ) -> io::Result<Open> {
        let address =
            address.ok_or_else(|| io::Error::other("`ingress.ports` does not let apps have it here"))?;
        let listener = TcpListener::bind(address).await?;
        let stop = CancellationToken::new();
        let accepts = accept(
            listener,
            target.clone(),
            Arc::clone(&self.reader),
            self.reach.clone(),
            Arc::clone(places),
        );
        let token = stop.clone();
        tokio::spawn(async move {
            tokio::select! {
                () = token.cancelled() => {}
                () = accepts => {}
            }
        });
        Ok(Open {
            address,
            target: target.clone(),
            stop,
        })
    }
}

/// The ports that running apps publish.
fn wanted(view: &dyn View) -> Result<BTreeMap<u16, Target>, Fault> {
    let mut wanted = BTreeMap::new();
    for (name, app) in apps::list(view, None, usize::MAX)?.items {
        if app.running && !app.deleting {
            let ports = app.spec.ports.iter();
            wanted.extend(ports.map(|(listen, port)| (*listen, (name.clone(), *port))));
        }
    }
    Ok(wanted)
}

async fn accept(
    listener: TcpListener,
    (app, port): Target,
    reader: Arc<dyn Reader>,
    reach: Reach,
    places: Arc<Semaphore>,
) {
    loop {
        let place = Arc::clone(&places).acquire_owned().await;
        let client = match listener.accept().await {
            Ok((client, _)) => client,
            Err(error) => {
                // Most likely the process has no file descriptor left, and the next accept would fail at once.
                tracing::warn!(%error, "a published port cannot accept a connection");
                tokio::time::sleep(PAUSE).await;
                continue;
            }
        };
        let (app, reader, reach) = (app.clone(), Arc::clone(&reader), reach.clone());
        tokio::spawn(async move {
            if let Err(error) = pass(client, &app, port, &*reader, &reach).await {
                tracing::debug!(%app, %error, "a connection to a published port ended");
            }
            drop(place);
        });
    }
}

/// Hands a connection to an instance that accepts it.
async fn pass(
    mut client: TcpStream,
    app: &Name,
    port: Option<u16>,
    reader: &dyn Reader,
    reach: &Reach,
) -> io::Result<()> {
    notice_loss(&client)?;
    let give_up = Instant::now() + RETRY;
    loop {
        let mut failure = io::Error::other("no copy of it serves");
        for active in
            in_turn(reader.read(|view| Ok(instances::serving(view, app)?.unwrap_or_default().active)))
        {
            match reach.connect_to(app, &active, port).await {
                Ok(mut instance) => {
                    let _counted = reach.count(app, active.ordinal);
                    return tokio::io::copy_bidirectional(&mut client, &mut instance)
                        .await
                        .map(drop);
                }
                Err(error) => failure = error,
            }
        }
        if Instant::now() >= give_up {
            return Err(failure);
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// All instances, rotated so that each connection starts with a different one.
fn in_turn(mut copies: Vec<Active>) -> Vec<Active> {
    static TURN: AtomicUsize = AtomicUsize::new(0);
    if !copies.is_empty() {
        let first = TURN.fetch_add(1, Ordering::Relaxed) % copies.len();
        copies.rotate_left(first);
    }
    copies
}
