//! A read-only TFTP server for firmware that supports no other protocol. It serves the cluster's files under `boot/`.
//!
//! Implements RFC 1350 with the options from RFC 2347 to 2349 and RFC 7440. Each transfer uses its own port.
//!
//! Limit: [`TRANSFERS_MAX`] concurrent transfers. At the limit, a new transfer evicts one from the client with the
//! most transfers, so no client can lock out the others. If every client has only one, the new client is told to
//! retry.

mod packet;
mod socket;
mod transfer;

use onward_access::Networks;
use onward_node::{Files, Listener, NodeContext, Task};
use onward_servers_boot::allowance::Allowance;
use onward_servers_boot::progress::{Observation, note};
use onward_statemachine::files;
use onward_statemachine::machines::progress::Stage;
use packet::{Opening, Options, error};
use serde::{Deserialize, Serialize};
pub use socket::bind;
use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use tokio::net::UdpSocket;
use tokio::task::JoinHandle;

/// The folder of the files that machines load without credentials.
pub const FOLDER: &str = "boot/";
/// The most transfers at once.
const TRANSFERS_MAX: usize = 1024;
/// The codes of RFC 1350 for errors.
const OTHER: u16 = 0;
const NOT_FOUND: u16 = 1;
const NOT_ALLOWED: u16 = 2;

/// The settings of the TFTP server, which serves boot files to firmware.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The address and port that the TFTP server listens on; `0.0.0.0:69` serves clients on all interfaces.
    pub listen: SocketAddr,
}

impl Default for Config {
    fn default() -> Self {
        let listen = SocketAddr::from((Ipv4Addr::LOCALHOST, 7469));
        Config { listen }
    }
}

/// Serves the clients in `networks` for as long as it is polled. Transfers that are under way go on after that.
pub async fn serve(
    listener: Listener<UdpSocket>,
    networks: Networks,
    files: Arc<dyn Files>,
    context: NodeContext,
) {
    let task = context.tasks.add_server("tftp", vec![listener.address()]);
    task.set("answers");
    let server = Arc::new(Server {
        context,
        files,
        task,
        networks,
        allowance: Allowance::default(),
    });
    listener.with(|socket| Arc::clone(&server).serve(socket)).await;
}

struct Server {
    context: NodeContext,
    files: Arc<dyn Files>,
    task: Task,
    networks: Networks,
    allowance: Allowance,
}

impl Server {
    async fn serve(self: Arc<Self>, socket: Arc<UdpSocket>) {
        let socket = &*socket;
        let mut bytes = [0; 2048];
        let mut transfers = Transfers::default();
        loop {
            let (length, client, here) = match socket::receive(socket, &mut bytes).await {
                Ok(received) => received,
                Err(error) => {
                    self.task.failed(format_args!("cannot receive requests: {error}"));
                    continue;
                }
            };
            let refuse = |code, why: &str| {
                let packet = error(code, why);
                async move {
                    if let Ok(socket) = UdpSocket::bind((here, 0)).await {
                        drop(socket.send_to(&packet, client).await);
                    }
                }
            };
            let (file, options) = match Opening::read(&bytes[..length]) {
                Opening::Read { file, options } => (file, options),
                Opening::Write => {
                    refuse(NOT_ALLOWED, "this server is read-only").await;
                    continue;
                }
                Opening::Other => continue,
            };
            if !self.networks.allow(client.ip()) {
                refuse(NOT_ALLOWED, "client address is not allowed by boot.networks").await;
                continue;
            }
            if !transfers.make_room(TRANSFERS_MAX) {
                refuse(OTHER, "too many transfers in progress; retry later").await;
                continue;
            }
            let server = Arc::clone(&self);
            let transfer = tokio::spawn(async move {
                match server.transfer(here, client, &file, &options).await {
                    Ok(size) => tracing::info!(%client, file, size, "TFTP: file sent"),
                    Err(why) => tracing::warn!(%client, file, why, "TFTP: transfer failed"),
                }
            });
            transfers.add(client.ip(), transfer);
        }
    }

    /// Sends a file, and returns its size.
    async fn transfer(
        &self,
        here: IpAddr,
        client: SocketAddr,
        file: &str,
        options: &Options,
    ) -> Result<u64, String> {
        let text = |error: io::Error| error.to_string();
        // A new port, which identifies the transfer.
        let socket = UdpSocket::bind((here, 0)).await.map_err(text)?;
        socket.connect(client).await.map_err(text)?;
        let refuse = async |code, why: String| {
            let _ = socket.send(&error(code, &why)).await;
            Err(why)
        };
        let name = format!("{FOLDER}{}", file.trim_start_matches('/'));
        let found = self.context.reader.read(|view| files::get(view, &name));
        let Some(found) = found else {
            return refuse(
                NOT_FOUND,
                format!("file {name} not found; upload it with `onward file put {name} FILE`"),
            )
            .await;
        };
        let opened = match self.files.path(found.digest).await {
            Ok(path) => tokio::fs::File::open(path).await.map_err(text),
            Err(error) => Err(error.to_string()),
        };
        let content = match opened {
            Ok(content) => tokio::io::BufReader::with_capacity(1 << 16, content),
            Err(why) => return refuse(OTHER, why).await,
        };
        let sent = transfer::send(&socket, content, found.size, options).await;
        sent.map_err(|error| error.to_string())?;
        let seen = Observation {
            text: name,
            address: Some(client.ip()),
            ..Observation::default()
        };
        note(&self.context, &self.allowance, Stage::File, seen);
        Ok(found.size)
    }
}

/// The transfers that are under way, by client, the oldest first.
#[derive(Default)]
struct Transfers(HashMap<IpAddr, Vec<JoinHandle<()>>>);

impl Transfers {
    fn add(&mut self, client: IpAddr, transfer: JoinHandle<()>) {
        self.0.entry(client).or_default().push(transfer);
    }

    /// Whether a further transfer fits below `limit`, if need be by ending another.
    fn make_room(&mut self, limit: usize) -> bool {
        self.0.retain(|_, transfers| {
            transfers.retain(|transfer| !transfer.is_finished());
            !transfers.is_empty()
        });
        if self.0.values().map(Vec::len).sum::<usize>() < limit {
            return true;
        }
        match self.0.values_mut().max_by_key(|transfers| transfers.len()) {
            Some(transfers) if transfers.len() > 1 => {
                transfers.remove(0).abort();
                true
            }
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_client_with_many_silent_transfers_keeps_nobody_out() {
        let mut transfers = Transfers::default();
        let admitted = [1, 1, 1, 2, 3, 4].map(|client| {
            let fits = transfers.make_room(3);
            if fits {
                transfers.add([10, 0, 0, client].into(), tokio::spawn(std::future::pending()));
            }
            fits
        });
        assert_eq!(admitted, [true, true, true, true, true, false]);
        assert!(transfers.0.values().all(|transfers| transfers.len() == 1));
    }
}
