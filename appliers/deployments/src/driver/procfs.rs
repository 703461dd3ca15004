//! Reads `/proc`: which processes live since when, which environment they have, and which ports have connections.

use onward_statemachine::deployments::instances::Process;
use std::collections::BTreeSet;
use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

/// The identity of a process: its id, and when it started in clock ticks since boot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Pid {
    pub(crate) pid: u32,
    pub(crate) start_ticks: u64,
}

/// The process group and start of a process that lives; a zombie does not.
fn stat(pid: u32) -> Option<(u32, u64)> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The name in parentheses may hold anything, so fields are counted from its end: state is the first.
    let fields: Vec<&str> = stat[stat.rfind(')')? + 1..].split_ascii_whitespace().collect();
    if matches!(*fields.first()?, "Z" | "X" | "x") {
        return None;
    }
    Some((fields.get(2)?.parse().ok()?, fields.get(19)?.parse().ok()?))
}

/// The identity of a living process.
pub(crate) fn identify(pid: u32) -> Option<Pid> {
    stat(pid).map(|(_, start_ticks)| Pid { pid, start_ticks })
}

/// Whether this very process lives.
pub(crate) fn lives(process: Pid) -> bool {
    identify(process.pid) == Some(process)
}

/// An identity of this boot of the machine, since process ids and ticks begin again with each.
pub(crate) fn boot_id() -> String {
    fs::read_to_string("/proc/sys/kernel/random/boot_id")
        .map(|id| id.trim().to_owned())
        .unwrap_or_default()
}

/// A living process whose environment has a variable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MarkedProcess {
    pub(crate) process: Pid,
    pub(crate) group: u32,
    /// The text after the searched prefix.
    pub(crate) value: String,
}

impl MarkedProcess {
    /// Whether it leads its process group.
    pub(crate) fn leads(&self) -> bool {
        self.group == self.process.pid
    }
}

/// The living processes that have an environment variable beginning with `prefix` (`NAME=...`). Those of other users
/// are not seen.
pub(crate) fn marked(prefix: &str) -> Vec<MarkedProcess> {
    pids()
        .filter_map(|pid| {
            let environ = fs::read(Path::new("/proc").join(pid.to_string()).join("environ")).ok()?;
            let value = environ
                .split(|byte| *byte == 0)
                .find_map(|entry| entry.strip_prefix(prefix.as_bytes()))?;
            let (group, start_ticks) = stat(pid)?;
            Some(MarkedProcess {
                process: Pid { pid, start_ticks },
                group,
                value: String::from_utf8_lossy(value).into_owned(),
            })
        })
        .collect()
}

/// The living processes of an instance: those that have `mark` in their environment, and those that inherited `limit` as
/// the soft limit of their real-time run.
pub(crate) fn of_instance(mark: &str, limit: u64) -> Vec<MarkedProcess> {
    let is_marked = |folder: &Path| {
        let environ = fs::read(folder.join("environ")).unwrap_or_default();
        environ
            .split(|byte| *byte == 0)
            .any(|entry| entry == mark.as_bytes())
    };
    let limit = limit.to_string();
    let inherits = |folder: &Path| {
        let limits = fs::read_to_string(folder.join("limits")).unwrap_or_default();
        let line = limits
            .lines()
            .find_map(|line| line.strip_prefix("Max realtime timeout"));
        line.and_then(|line| line.split_ascii_whitespace().next()) == Some(&limit)
    };
    pids()
        .filter_map(|pid| {
            let folder = Path::new("/proc").join(pid.to_string());
            if !is_marked(&folder) && !inherits(&folder) {
                return None;
            }
            let (group, start_ticks) = stat(pid)?;
            Some(MarkedProcess {
                process: Pid { pid, start_ticks },
                group,
                value: String::new(),
            })
        })
        .collect()
}

pub(super) fn pids() -> impl Iterator<Item = u32> {
    let entries = fs::read_dir("/proc").into_iter().flatten();
    entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
}

/// The activity of the processes that share this one's network, as those of a container do.
pub(crate) fn activity_beside(pid: u32) -> Activity {
    let network = |pid: u32| fs::read_link(format!("/proc/{pid}/ns/net")).ok();
    let Some(own) = network(pid) else {
        return Activity::default();
    };
    let beside = pids().filter(|other| network(*other).as_ref() == Some(&own));
    let processes = beside.map(|pid| Pid { pid, start_ticks: 0 });
    activity_of(processes, &format!("/proc/{pid}"))
}

/// The current activity of processes: where they listen for TCP connections, and how much CPU time they have used, in
/// clock ticks.
pub(crate) fn activity(processes: &[MarkedProcess]) -> Activity {
    activity_of(processes.iter().map(|found| found.process), "/proc")
}

/// `tables` is the folder with the network tables of the processes.
fn activity_of(processes: impl Iterator<Item = Pid>, tables: &str) -> Activity {
    let mut activity = Activity::default();
    let mut sockets = BTreeSet::new();
    for Pid { pid, .. } in processes {
        activity.ticks += ticks(pid).unwrap_or_default();
        let opened = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten();
        let links = opened.filter_map(|entry| fs::read_link(entry.ok()?.path()).ok());
        sockets.extend(links.filter_map(|link| {
            let inode = link.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?;
            inode.parse::<u64>().ok()
        }));
    }
    for table in ["net/tcp", "net/tcp6"] {
        let text = fs::read_to_string(format!("{tables}/{table}")).unwrap_or_default();
        let listening = text.lines().skip(1).filter_map(listener);
        let own = listening.filter(|(_, inode)| sockets.contains(inode));
        activity.listens.extend(own.map(|(address, _)| address));
    }
    activity
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Activity {
    /// Where they listen for TCP connections.
    pub listens: BTreeSet<SocketAddr>,
    /// The CPU time that they have used, in clock ticks of 10 ms.
    pub ticks: u64,
}

/// The address and inode of a line of `/proc/net/tcp` or `tcp6` that stands for a listening socket.
fn listener(line: &str) -> Option<(SocketAddr, u64)> {
    const LISTEN: &str = "0A";
    let fields: Vec<&str> = line.split_ascii_whitespace().collect();
    let (address, port) = fields.get(1)?.split_once(':')?;
    if *fields.get(3)? != LISTEN {
        return None;
    }
    // Words of four bytes, each in the byte order of this machine.
    let words: Option<Vec<[u8; 4]>> = (0..address.len())
        .step_by(8)
        .map(|at| {
            Some(
                u32::from_str_radix(address.get(at..at + 8)?, 16)
                    .ok()?
                    .to_ne_bytes(),
            )
        })
        .collect();
    let bytes = words?.concat();
    let ip = match <[u8; 4]>::try_from(bytes.as_slice()) {
        Ok(bytes) => IpAddr::from(bytes),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes.as_slice()).ok()?),
    };
    let port = u16::from_str_radix(port, 16).ok()?;
    Some((SocketAddr::new(ip, port), fields.get(9)?.parse().ok()?))
}

fn ticks(pid: u32) -> Option<u64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let mut fields = stat[stat.rfind(')')? + 1..].split_ascii_whitespace().skip(11);
    let (user, system): (u64, u64) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
    Some(user + system)
}

/// How many established TCP connections a process has on its port, as its own network shows them.
pub(crate) fn connections(process: &Process) -> usize {
    const ESTABLISHED: &str = "01";
    let (pid, suffix) = (process.pid, format!(":{:04X}", process.port));
    let count = |table: &str| {
        let text = fs::read_to_string(table).unwrap_or_default();
        text.lines()
            .skip(1)
            .filter(|line| {
                let mut fields = line.split_ascii_whitespace().skip(1);
                let local = fields.next().is_some_and(|local| local.ends_with(&suffix));
                local && fields.nth(1) == Some(ESTABLISHED)
            })
            .count()
    };
    count(&format!("/proc/{pid}/net/tcp")) + count(&format!("/proc/{pid}/net/tcp6"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sees_itself() {
        let me = identify(std::process::id()).expect("this process lives");
        assert!(lives(me));
        assert!(!lives(Pid {
            start_ticks: me.start_ticks + 1,
            ..me
        }));
        assert!(!boot_id().is_empty());
    }

    #[test]
    fn sees_where_a_process_listens() {
        let me = MarkedProcess {
            process: identify(std::process::id()).expect("this process lives"),
            group: 0,
            value: String::new(),
        };
        let addresses = ["127.0.0.1:0", "[::1]:0"].map(|address| {
            let listener = std::net::TcpListener::bind(address).expect("binds");
            let address = listener.local_addr().expect("has an address");
            (listener, address)
        });
        let listens = activity(std::slice::from_ref(&me)).listens;
        assert!(
            addresses.iter().all(|(_, address)| listens.contains(address)),
            "{listens:?}"
        );
        let address = addresses[0].1;
        drop(addresses);
        assert!(!activity(&[me]).listens.contains(&address));
    }

    #[test]
    fn counts_connections() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("binds");
        let port = listener.local_addr().expect("has an address").port();
        let process = Process {
            address: "127.0.0.1".into(),
            port,
            pid: std::process::id(),
            start_ticks: 0,
        };
        assert_eq!(connections(&process), 0);
        let client = std::net::TcpStream::connect(("127.0.0.1", port)).expect("connects");
        assert_eq!(connections(&process), 1);
        drop(client);
    }
}
