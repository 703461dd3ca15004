//! The TCP sockets of processes, as their network namespaces show them.

use crate::processes::{all, open};
use procfs::net::{TcpNetEntry, TcpState};
use procfs::process::FDTarget;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;

/// Identifies a network namespace.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Network(PathBuf);

impl Network {
    /// `None` if the process is gone, or if this node may not inspect it.
    pub fn of(pid: u32) -> Option<Network> {
        // `Process::namespaces` reads every namespace, and fails if any one of them is unreadable.
        std::fs::read_link(format!("/proc/{pid}/ns/net"))
            .ok()
            .map(Network)
    }

    /// The processes in this namespace, such as those of one container.
    pub fn pids(&self) -> Vec<u32> {
        let pids = all().map(|process| process.pid().cast_unsigned());
        pids.filter(|pid| Network::of(*pid).as_ref() == Some(self))
            .collect()
    }
}

/// The TCP sockets of one network namespace at one moment, sorted by local port.
pub struct Sockets(Vec<TcpNetEntry>);

impl Sockets {
    /// Reads the sockets of the namespace that a process is in.
    pub fn read(pid: u32) -> Sockets {
        let tables = open(pid)
            .into_iter()
            .flat_map(|process| [process.tcp(), process.tcp6()]);
        let mut sockets = Vec::from_iter(tables.flatten().flatten());
        sockets.sort_by_key(|socket| socket.local_address.port());
        Sockets(sockets)
    }

    /// The addresses that these processes listen on.
    pub fn listeners(&self, pids: &[u32]) -> BTreeSet<SocketAddr> {
        let files = pids.iter().filter_map(|pid| open(*pid)?.fd().ok());
        let inodes: BTreeSet<u64> = files
            .flat_map(|files| files.map_while(Result::ok))
            .filter_map(|file| match file.target {
                FDTarget::Socket(inode) => Some(inode),
                _ => None,
            })
            .collect();
        self.0
            .iter()
            .filter(|socket| socket.state == TcpState::Listen && inodes.contains(&socket.inode))
            .map(|socket| socket.local_address)
            .collect()
    }

    /// The number of established connections to a local port.
    pub fn established(&self, port: u16) -> usize {
        self.on(port)
            .filter(|socket| socket.state == TcpState::Established)
            .count()
    }

    /// Whether connections to a local port are waiting to be accepted.
    pub fn has_backlog(&self, port: u16) -> bool {
        self.on(port)
            .any(|socket| socket.state == TcpState::Listen && socket.rx_queue > 0)
    }

    fn on(&self, port: u16) -> impl Iterator<Item = &TcpNetEntry> {
        let first = self
            .0
            .partition_point(|socket| socket.local_address.port() < port);
        self.0[first..]
            .iter()
            .take_while(move |socket| socket.local_address.port() == port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sees_where_a_process_listens() {
        let me = std::process::id();
        let addresses = ["127.0.0.1:0", "[::1]:0"].map(|address| {
            let listener = std::net::TcpListener::bind(address).expect("binds");
            let address = listener.local_addr().expect("has an address");
            (listener, address)
        });
        let listens = Sockets::read(me).listeners(&[me]);
        assert!(
            addresses.iter().all(|(_, address)| listens.contains(address)),
            "{listens:?}"
        );
        let address = addresses[0].1;
        drop(addresses);
        assert!(!Sockets::read(me).listeners(&[me]).contains(&address));
    }

    #[test]
    fn counts_connections() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("binds");
        let port = listener.local_addr().expect("has an address").port();
        let sockets = || Sockets::read(std::process::id());
        assert_eq!(sockets().established(port), 0);
        let client = std::net::TcpStream::connect(("127.0.0.1", port)).expect("connects");
        assert_eq!(sockets().established(port), 1);
        assert!(sockets().has_backlog(port));
        let _accepted = listener.accept().expect("accepts");
        assert!(!sockets().has_backlog(port));
        drop(client);
    }
}
