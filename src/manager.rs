//! The service manager that this node runs under, if it does (systemd, or one that speaks as it does).
//!
//! It keeps the listening sockets while the node restarts, so that connections wait in the kernel instead of being
//! refused: those that it opened itself (a socket unit), and those that the node handed it (`FileDescriptorStoreMax=`).
//! It gives them back by `sd_listen_fds(3)`, and gets the node's state by `sd_notify(3)`.

use anyhow::{Context, anyhow, bail};
use sd_notify::NotifyState;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::AsFd;
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket};

/// How many connections may wait until the node takes them, if the kernel lets as many (`net.core.somaxconn`).
pub const BACKLOG: u32 = 4096;

/// Listening sockets that the service manager kept.
#[derive(Default)]
pub struct InheritedSockets(Vec<Socket>);

struct Socket {
    /// The manager's name for the socket.
    name: String,
    address: SocketAddr,
    listener: std::net::TcpListener,
}

impl InheritedSockets {
    /// Takes over the sockets that the manager passes to this process. Only for the first lines of `main`: it changes
    /// the environment, which no other thread may read meanwhile.
    pub fn take() -> anyhow::Result<InheritedSockets> {
        let names = std::env::var("LISTEN_FDNAMES").unwrap_or_default();
        let mut names = names.split(':');
        let mut given = listenfd::ListenFd::from_env();
        let mut sockets = Vec::new();
        for place in 0..given.len() {
            let name = names.next().unwrap_or_default().to_owned();
            let listener = given.take_tcp_listener(place);
            let listener = listener
                .with_context(|| format!("socket `{name}` from the service manager is not a TCP socket"))?
                .context("the service manager passed the same socket twice")?;
            let address = listener.local_addr()?;
            sockets.push(Socket {
                name,
                address,
                listener,
            });
        }
        Ok(InheritedSockets(sockets))
    }

    /// Listens on an address: by the socket that was kept for it, or by a new one, which the manager is given to keep.
    pub fn listen(&mut self, setting: &str, address: SocketAddr) -> io::Result<TcpListener> {
        if let Some(place) = self.0.iter().position(|socket| same(socket.address, address)) {
            let listener = self.0.swap_remove(place).listener;
            listener.set_nonblocking(true)?;
            return TcpListener::from_std(listener);
        }
        self.release(setting);
        let listener = bind(address)?;
        let states = [NotifyState::FdStore, NotifyState::FdName(setting)];
        if let Err(error) = sd_notify::notify_with_fds(&states, &[listener.as_fd()]) {
            tracing::warn!(%error, setting, "cannot hand the listening socket to the service manager; it will not stay open while the \
                 server restarts");
        }
        Ok(listener)
    }

    /// Has the manager close the socket that it kept for a setting.
    pub fn release(&mut self, setting: &str) {
        self.0.retain(|socket| socket.name != setting);
        tell(&[NotifyState::FdStoreRemove, NotifyState::FdName(setting)]);
    }

    /// Refuses a socket that no server of this node uses: its clients would wait for ever.
    pub fn none_left(&self) -> anyhow::Result<()> {
        match self.0.first() {
            None => Ok(()),
            Some(Socket { name, address, .. }) => bail!(
                "socket `{name}` from the service manager listens on {address}, which does not match \
                 http.listen, ingress.listen or ingress.listen_tls; change the socket or the setting so \
                 that they match"
            ),
        }
    }
}

/// Listens on a TCP port.
pub fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4(),
        SocketAddr::V6(_) => TcpSocket::new_v6(),
    }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// Says why the address of a setting cannot be listened on, and what to do.
pub fn not_bound(setting: &str, address: SocketAddr, error: &io::Error) -> anyhow::Error {
    let why = match error.kind() {
        ErrorKind::AddrInUse => format!(
            "the port is in use; run `ss -lnptu sport = {}` to find the process",
            address.port()
        ),
        ErrorKind::AddrNotAvailable => "the address is not assigned to this host".to_owned(),
        ErrorKind::PermissionDenied => {
            "ports below 1024 require the CAP_NET_BIND_SERVICE capability".to_owned()
        }
        _ => error.to_string(),
    };
    anyhow!("{setting}: cannot listen on {address}: {why}")
}

/// Whether a socket with the address `has` is what `wanted` asks for. One on all IPv6 addresses has those of IPv4, too.
fn same(has: SocketAddr, wanted: SocketAddr) -> bool {
    let all = has.ip() == Ipv6Addr::UNSPECIFIED && wanted.ip() == Ipv4Addr::UNSPECIFIED;
    has.port() == wanted.port() && (has.ip() == wanted.ip() || all)
}

/// Reports the node's state to the service manager.
pub fn tell(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(states) {
        tracing::warn!(%error, "cannot send a status notification to the service manager");
    }
}

/// Whether this is the main process of a systemd service.
pub fn is_systemd_service() -> bool {
    std::env::var("SYSTEMD_EXEC_PID").is_ok_and(|pid| pid == std::process::id().to_string())
}

/// Warns where systemd would end the apps of this node together with it: they live on in its control group, all of which is
/// killed unless its unit says otherwise (`systemd.kill(5)`).
pub async fn warn_of_kill_mode() {
    let groups = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let Some((unit, of_user)) = is_systemd_service().then(|| unit_of(&groups)).flatten() else {
        return;
    };
    let mut ask = tokio::process::Command::new("systemctl");
    ask.args(of_user.then_some("--user"));
    ask.args(["show", "--value", "--property=KillMode", unit])
        .kill_on_drop(true);
    let answer = tokio::time::timeout(Duration::from_secs(5), ask.output()).await;
    let mode = match &answer {
        Ok(Ok(output)) => String::from_utf8_lossy(&output.stdout),
        _ => return,
    };
    if matches!(mode.trim(), "control-group" | "mixed") {
        tracing::warn!(
            unit,
            kill_mode = mode.trim(),
            "systemd will kill this node's apps whenever the service stops or restarts; set \
             KillMode=process in the unit file"
        );
    }
}

/// The service whose control group this is, and whether it is one of a user's own manager.
fn unit_of(groups: &str) -> Option<(&str, bool)> {
    let mut groups = groups.lines().filter_map(|line| {
        let (hierarchy, group) = line.split_once(':')?.1.split_once(':')?;
        // The second is where systemd keeps its own beside version 1 of control groups.
        matches!(hierarchy, "" | "name=systemd").then_some(group)
    });
    let group = groups.find(|group| *group != "/")?;
    let unit = group
        .rsplit('/')
        .next()
        .filter(|name| name.ends_with(".service"))?;
    Some((unit, group.contains("/user@")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sockets_are_told_by_their_address() {
        let same =
            |has: &str, wanted: &str| same(has.parse().expect("valid"), wanted.parse().expect("valid"));
        assert!(same("10.0.0.1:80", "10.0.0.1:80"));
        assert!(same("[::]:80", "0.0.0.0:80"));
        assert!(!same("0.0.0.0:80", "10.0.0.1:80"));
        assert!(!same("10.0.0.1:80", "10.0.0.1:8080"));
    }

    #[test]
    fn the_unit_of_a_control_group() {
        assert_eq!(
            unit_of("1:name=systemd:/system.slice/onward.service\n0::/\n"),
            Some(("onward.service", false))
        );
        let user = "0::/user.slice/user-1000.slice/user@1000.service/app.slice/onward.service";
        assert_eq!(unit_of(user), Some(("onward.service", true)));
        for other in ["0::/\n", "0::/user.slice/user-0.slice/session-1.scope", ""] {
            assert_eq!(unit_of(other), None, "{other}");
        }
    }
}
