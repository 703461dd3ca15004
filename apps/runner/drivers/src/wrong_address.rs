//! Detects an app that listens elsewhere than at its assigned address: that is reported in seconds, instead of
//! "connection refused" at its deadline.
//!
//! An app may open a port for its own purposes first, and the one for its users minutes later. So it counts as settled
//! only once its sockets stay the same and it is nearly idle; and this is reported once in a rollout, while the next
//! attempt gets its full time.

use crate::{Activity, Handle, Registry};
use onward_statemachine::deployments::instances::Process;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::Instant;

const LOOK: Duration = Duration::from_millis(500);
/// The settling time of an app on its assigned port, but at another address.
const SETTLED: Duration = Duration::from_secs(1);
/// The settling time of an idle app on other ports.
const SETTLED_IDLE: Duration = Duration::from_secs(4);
/// An idle app uses less CPU time between two checks: a tenth of a core.
const IDLE_CPU_MS: u64 = 50;

/// An app that listens, but not at its assigned address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WrongAddress {
    /// The problem, as text for people.
    pub reason: String,
    /// Whether the app has its assigned port, at another address: no further change is to be expected.
    pub right_port: bool,
    /// The lowest port that an app outside a container could declare.
    pub port: Option<u16>,
}

/// Whether an app with these sockets listens, but not at its assigned address.
pub fn detect(assigned: &Process, activity: &Activity) -> Option<WrongAddress> {
    let ip = assigned.address.parse().ok()?;
    let assigned = SocketAddr::new(ip, assigned.port);
    let reaches = |listens: &SocketAddr| {
        let any = listens.ip().is_unspecified() && (listens.is_ipv6() || assigned.is_ipv4());
        listens.port() == assigned.port() && (listens.ip() == assigned.ip() || any)
    };
    if activity.listens.is_empty() || activity.listens.iter().any(reaches) {
        return None;
    }
    let listens: Vec<String> = activity.listens.iter().map(SocketAddr::to_string).collect();
    Some(WrongAddress {
        reason: format!(
            "the app is listening on {} instead of {assigned}",
            listens.join(" and ")
        ),
        port: activity
            .listens
            .iter()
            .map(SocketAddr::port)
            .filter(|port| *port >= 1024)
            .min(),
        right_port: activity
            .listens
            .iter()
            .any(|listens| listens.port() == assigned.port()),
    })
}

/// Waits until an app has settled elsewhere than at its assigned address.
pub async fn settled(drivers: &Registry, handle: &Handle) -> WrongAddress {
    let assigned = handle.to_stored();
    let mut watch = Watch::new(Instant::now());
    loop {
        tokio::time::sleep(LOOK).await;
        let activity = drivers.activity(handle.id()).await;
        if let Some(found) = watch.look(&assigned, activity, Instant::now()) {
            return found;
        }
    }
}

struct Watch {
    before: Activity,
    /// The time of the last change.
    since: Instant,
}

impl Watch {
    fn new(now: Instant) -> Self {
        Watch {
            before: Activity::default(),
            since: now,
        }
    }

    /// Takes one more look; answers once the app has settled.
    fn look(&mut self, assigned: &Process, activity: Activity, now: Instant) -> Option<WrongAddress> {
        let found = detect(assigned, &activity);
        let idle = activity.cpu_ms.saturating_sub(self.before.cpu_ms) < IDLE_CPU_MS;
        let same = activity.listens == self.before.listens;
        self.before = activity;
        match found.filter(|found| same && (idle || found.right_port)) {
            None => {
                self.since = now;
                None
            }
            Some(found) => {
                let enough = if found.right_port { SETTLED } else { SETTLED_IDLE };
                (now - self.since >= enough).then_some(found)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assigned(address: &str) -> Process {
        Process {
            address: address.to_owned(),
            port: 4000,
            pid: 1,
            start_ticks: 1,
        }
    }

    fn listens(addresses: &[&str]) -> Activity {
        Activity {
            listens: addresses.iter().map(|address| address.parse().unwrap()).collect(),
            cpu_ms: 0,
        }
    }

    #[test]
    fn tells_where_an_app_is_from_where_it_should_be() {
        let assigned = assigned("127.0.0.1");
        for fine in [
            &["127.0.0.1:4000"][..],
            &["0.0.0.0:4000", "127.0.0.1:9000"],
            &["[::]:4000"],
            &[],
        ] {
            assert_eq!(detect(&assigned, &listens(fine)), None, "{fine:?}");
        }
        let other = detect(&assigned, &listens(&["0.0.0.0:3000"])).unwrap();
        assert_eq!(
            other.reason,
            "the app is listening on 0.0.0.0:3000 instead of 127.0.0.1:4000"
        );
        assert!(!other.right_port);
        assert!(detect(&assigned, &listens(&["[::1]:4000"])).unwrap().right_port);
    }

    /// After how many looks an app counts as settled that is busy for the first `busy` of them.
    fn looks(busy: u64, address: &str) -> u32 {
        let begun = Instant::now();
        let mut watch = Watch::new(begun);
        let assigned = assigned("127.0.0.1");
        for count in 1..100 {
            let activity = Activity {
                cpu_ms: busy.min(u64::from(count)) * 500,
                ..listens(&[address])
            };
            if watch.look(&assigned, activity, begun + LOOK * count).is_some() {
                return count;
            }
        }
        panic!("an app at {address} never settles");
    }

    #[test]
    fn waits_for_an_app_that_still_starts() {
        assert_eq!(looks(1, "127.0.0.1:9000"), 9);
        assert_eq!(looks(20, "127.0.0.1:9000"), 28);
        assert_eq!(looks(20, "[::1]:4000"), 3);
    }
}
