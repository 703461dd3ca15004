//! The nftables table that connects clients directly to local databases, and fences those connections.
//!
//! The kernel has to stop a primary's responses even if this process is paused, so the rules depend on timers: sets whose only
//! element expires. Nothing bounds how long `nft` takes to start a timer. A lease timer is therefore started by one update, and
//! used only by the next, when its latest possible expiry is known.

use crate::network::nft::Table;
use onward_runner_host::sock_diag::{self, Socket};
use onward_servers_ingress::databases::lease::DELEGATION_MAX;
use onward_statemachine::deployments::instances::PRIVATE_PORTS;
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};
use std::path::Path;
use std::time::Duration;
use tokio::time::Instant;

/// The timers of each kind. A lookup can fail while its set is being changed, so an update restarts only one that is not in use.
const TIMERS: usize = 3;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Route {
    /// The database's private port.
    pub(super) port: u16,
    pub(super) server: SocketAddrV4,
    /// The only user whose connections take the route.
    pub(super) user: u32,
}

/// When the responses of a route pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Responses {
    Always,
    /// Until [`DirectTable::lease_timer_end`].
    Leased,
    /// They are dropped, so the server sends them again later.
    Held,
}

pub(super) struct DirectTable {
    table: Table,
    /// The addresses at which processes reach the private ports of databases.
    addresses: [Ipv4Addr; 2],
    updates: usize,
    /// When the last update ended; `None` if the table has to be created.
    updated_at: Option<Instant>,
}

pub(in crate::network) fn table(directory: &Path) -> Table {
    Table::of_node("ip", &directory.join("direct"))
}

impl DirectTable {
    pub(super) fn new(directory: &Path, addresses: [Ipv4Addr; 2]) -> Self {
        DirectTable {
            table: table(directory),
            addresses,
            updates: 0,
            updated_at: None,
        }
    }

    /// The latest time until which the next update lets [`Responses::Leased`] pass.
    pub(super) fn lease_timer_end(&self) -> Option<Instant> {
        self.updated_at.map(|at| at + DELEGATION_MAX)
    }

    /// Replaces the routes. Without another update within `lifetime`, new connections use the relay, and held ones are reset.
    pub(super) async fn update(
        &mut self,
        routes: &[(Route, Responses)],
        lifetime: Duration,
    ) -> Result<(), String> {
        if self.updated_at.take().is_none() {
            self.table.replace(&self.skeleton()).await?;
        }
        let (earlier, current) = (self.updates % TIMERS, (self.updates + 1) % TIMERS);
        let (mut translations, mut gates) = (String::new(), String::new());
        for (Route { port, server, user }, responses) in routes {
            let (timer, verdict) = match responses {
                Responses::Always => (Some(format!("alive{current}")), "accept"),
                Responses::Leased => (Some(format!("lease{earlier}")), "goto leased"),
                Responses::Held => (None, "goto held"),
            };
            translations.extend(timer.map(|it| {
                format!("tcp dport {port} meta skuid {user} meta l4proto @{it} dnat to {server}\n")
            }));
            gates += &format!(
                "meta l4proto tcp ct original proto-dst {port} ct reply proto-src {} {verdict}\n",
                server.port()
            );
        }
        let (lease_ms, alive_ms) = (DELEGATION_MAX.as_millis(), lifetime.as_millis());
        let content = format!(
            "set lease{current} {{ type inet_proto; flags timeout; elements = {{ tcp timeout {lease_ms}ms }}; }}
            set alive{current} {{ type inet_proto; flags timeout; elements = {{ tcp timeout {alive_ms}ms }}; }}
            chain translate {{
                {translations}
            }}
            chain gate {{
                {gates}
                goto closed
            }}
            chain leased {{
                meta l4proto @lease{earlier} accept
                goto held
            }}
            chain held {{
                meta l4proto != @alive{current} goto closed
                ct direction reply drop
                accept
            }}"
        );
        let sets = [format!("lease{current}"), format!("alive{current}")];
        let chains = ["translate", "gate", "leased", "held"];
        self.table.refill(&chains, &sets, &content).await?;
        (self.updates, self.updated_at) = (self.updates + 1, Some(Instant::now()));
        Ok(())
    }

    /// The table without routes. Only new connections are translated, because conntrack may not track the relayed ones yet.
    fn skeleton(&self) -> String {
        let ([first, second], ports) = (self.addresses, PRIVATE_PORTS.start());
        let timers = String::from_iter((0..TIMERS).map(|index| {
            format!(
                "set lease{index} {{ type inet_proto; flags timeout; }}
                set alive{index} {{ type inet_proto; flags timeout; }}\n"
            )
        }));
        format!(
            "{timers}
            chain closed {{
                tcp flags & rst == rst accept
                reject with tcp reset
            }}
            chain translate {{}}
            chain leased {{}}
            chain held {{}}
            chain gate {{
                goto closed
            }}
            chain output {{
                type nat hook output priority -100
                ip daddr {{ {first}, {second} }} tcp flags & (syn | ack) == syn goto translate
            }}
            chain input {{
                type filter hook input priority filter
                ct status dnat meta l4proto tcp ct original ip daddr {{ {first}, {second} }} ct original proto-dst >= {ports} goto gate
            }}"
        )
    }

    /// Resets the direct connections to some private ports. The rules alone would not reach a client that only waits.
    pub(super) async fn end_connections(&self, is_ended: impl Fn(u16) -> bool) {
        let addresses = self.addresses.map(IpAddr::V4);
        let all = tokio::task::spawn_blocking(sock_diag::established).await;
        for (client, private) in all.unwrap_or_default() {
            if addresses.contains(&private.ip())
                && PRIVATE_PORTS.contains(&private.port())
                && is_ended(private.port())
                // The relay has a socket at the private address.
                && Socket::find(private, client).is_none()
                && let Some(Err(error)) = Socket::find(client, private).map(|it| it.abort())
            {
                tracing::debug!(%client, %error, "cannot reset a direct connection to a database");
            }
        }
    }

    pub(super) async fn remove(&mut self) {
        self.updated_at = None;
        // A table without routes that stays behind only resets connections.
        let _ = self.table.remove().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{ErrorKind, Read, Write};
    use std::net::{TcpListener, TcpStream};

    const PRIVATE: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(127, 200, 0, 1), 61_001);
    const LONG: Duration = Duration::from_secs(3600);

    fn read(stream: &mut TcpStream, timeout: Duration) -> Result<u8, ErrorKind> {
        let mut byte = [0];
        stream.set_read_timeout(Some(timeout)).unwrap();
        stream
            .read_exact(&mut byte)
            .map(|()| byte[0])
            .map_err(|it| it.kind())
    }

    /// Both ends of a connection to the private address, which must arrive at `listener`.
    fn connect(listener: &TcpListener) -> (TcpStream, TcpStream) {
        let client = TcpStream::connect(PRIVATE).unwrap();
        let (accepted, from) = listener.accept().unwrap();
        assert_eq!(from, client.local_addr().unwrap());
        (client, accepted)
    }

    #[tokio::test]
    async fn direct_connections_are_fenced_and_ended() {
        if !nix::unistd::Uid::effective().is_root() {
            return onward_testing::skip("nftables requires root");
        }
        sock_diag::check_abort().unwrap();
        let (relay, database) = (
            TcpListener::bind(PRIVATE).unwrap(),
            TcpListener::bind("127.0.0.1:0").unwrap(),
        );
        let server = SocketAddrV4::new(Ipv4Addr::LOCALHOST, database.local_addr().unwrap().port());
        let port = PRIVATE.port();
        let route = |user, responses| [(Route { port, server, user }, responses)];
        let mut table = DirectTable::new(Path::new("/node"), [*PRIVATE.ip(), Ipv4Addr::new(127, 200, 0, 2)]);
        let (mut relayed, mut at_relay) = connect(&relay);

        table
            .update(&route(70_001, Responses::Always), LONG)
            .await
            .unwrap();
        connect(&relay);
        table.update(&route(0, Responses::Always), LONG).await.unwrap();
        let (mut client, mut at_database) = connect(&database);
        let (mut waiting, _at_database) = connect(&database);

        // Without further updates, as if the node were paused, the lease expires.
        let end = table.lease_timer_end().unwrap();
        table.update(&route(0, Responses::Leased), LONG).await.unwrap();
        tokio::time::sleep_until(end + Duration::from_millis(20)).await;
        at_database.write_all(b"a").unwrap();
        assert_eq!(
            read(&mut client, Duration::from_millis(300)),
            Err(ErrorKind::WouldBlock)
        );
        connect(&relay);
        client.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
        while client.peek(&mut [0]).is_err() {
            table.update(&route(0, Responses::Leased), LONG).await.unwrap();
        }
        assert_eq!(read(&mut client, LONG), Ok(b'a'));

        table
            .update(&route(0, Responses::Held), Duration::from_millis(100))
            .await
            .unwrap();
        at_database.write_all(b"b").unwrap();
        client.write_all(b"c").unwrap();
        assert_eq!(read(&mut client, LONG), Err(ErrorKind::ConnectionReset));

        table.update(&[], LONG).await.unwrap();
        table.end_connections(|it| it == port).await;
        assert_eq!(read(&mut waiting, LONG), Err(ErrorKind::ConnectionAborted));
        relayed.write_all(b"d").unwrap();
        assert_eq!(read(&mut at_relay, LONG), Ok(b'd'));
        table.remove().await;
    }
}
