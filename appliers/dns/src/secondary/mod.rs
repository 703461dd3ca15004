//! Secondary zones: refreshed as often as their start of authority says, and at once when their primaries report a
//! change. The leader refreshes them; so does a node that receives a NOTIFY.
//!
//! Each refresh is a task, and each primary has [`AT_ONCE`] of its own, so that a silent one holds up no other.

mod refresh;
mod transfer;

use onward_node::alarms::SiteAlarm;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_servers_dns::tsig::Keys;
use onward_servers_dns::{Notifications, Queries};
use onward_statemachine::Millis;
use onward_statemachine::dns::zones::{self, Name, Origin};
use refresh::Refresh;
use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};
use tokio_util::task::AbortOnDropHandle;

/// The most transfers at once from one primary.
const AT_ONCE: usize = 5;
/// After how many refreshes in a row that failed there is an alarm.
const FAILURES_TOLERATED: u32 = 1;

/// Refreshes the zones that have a primary elsewhere.
pub struct SecondaryZones {
    keys: Keys,
    notifications: Arc<Notifications>,
    zones: BTreeMap<Name, Secondary>,
    slots: HashMap<SocketAddr, Arc<Semaphore>>,
    ended: Arc<Notify>,
}

/// How a zone stands on this node.
struct Secondary {
    /// The primaries and the key that the rest is about.
    origin: Origin,
    due: Millis,
    is_notified: bool,
    running: Option<AbortOnDropHandle<(Duration, Option<String>)>>,
    /// The refreshes in a row that failed, and why the last one did.
    failures: (u32, String),
}

impl SecondaryZones {
    /// For the DNS server of this node.
    pub fn new(server: &Queries) -> Self {
        SecondaryZones {
            keys: server.keys(),
            notifications: server.notifications(),
            zones: BTreeMap::new(),
            slots: HashMap::new(),
            ended: Arc::default(),
        }
    }

    fn start(
        &mut self,
        pass: &Pass,
        zone: Name,
        origin: Origin,
    ) -> Option<AbortOnDropHandle<(Duration, Option<String>)>> {
        let slots = self.slots.entry(*origin.servers.first()?);
        let slots = Arc::clone(slots.or_insert_with(|| Arc::new(Semaphore::new(AT_ONCE))));
        let (pass, keys, ended) = (pass.clone(), self.keys.clone(), Arc::clone(&self.ended));
        Some(AbortOnDropHandle::new(tokio::spawn(async move {
            let _slot = slots.acquire().await;
            let result = Refresh { pass, keys }.run(&zone, &origin).await;
            ended.notify_one();
            result
        })))
    }
}

impl Applier for SecondaryZones {
    const NAME: &'static str = "secondary zones";
    const ACTOR: &'static str = "applier:services@{node}";
    const SCOPE: Scope = Scope::ActiveSite;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(1);
    const PROPOSE_DEADLINE: Duration = Duration::from_secs(60);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let (notified, now) = (self.notifications.take(), pass.now());
        // What is left in here is followed no more, and its refresh is aborted.
        let mut earlier = std::mem::take(&mut self.zones);
        for (zone, origin) in pass.read(zones::origins) {
            let is_same =
                |it: &Secondary| (&it.origin.servers, &it.origin.key) == (&origin.servers, &origin.key);
            let mut it = earlier
                .remove(&zone)
                .filter(is_same)
                .unwrap_or_else(|| Secondary {
                    origin: origin.clone(),
                    due: now,
                    is_notified: false,
                    running: None,
                    failures: Default::default(),
                });
            if let Some(ended) = it.running.take_if(|running| running.is_finished()) {
                let (wait, failure) = ended
                    .await
                    .unwrap_or_else(|error| (Self::INTERVAL, Some(error.to_string())));
                it.due = now.plus(wait.as_millis() as u64);
                it.failures = failure.map(|why| (it.failures.0 + 1, why)).unwrap_or_default();
            }
            it.is_notified |= notified.contains(&zone);
            if it.running.is_none() && (it.is_notified || pass.leads() && it.due <= now) {
                (it.running, it.is_notified) = (self.start(pass, zone.clone(), origin), false);
            }
            self.zones.insert(zone, it);
        }
        let failing = self
            .zones
            .iter()
            .filter(|(_, it)| pass.leads() && it.failures.0 > FAILURES_TOLERATED);
        let alarms: Vec<_> = failing
            .map(|(zone, it)| SiteAlarm::TransferFailed {
                zone: zone.to_string(),
                error: it.failures.1.clone(),
            })
            .collect();
        pass.set_alarms(alarms);
        Ok(
            match self.zones.values().filter(|it| it.running.is_some()).count() {
                0 => Next::new("waiting for the next zone refresh"),
                1 => Next::new("refreshing 1 zone"),
                count => Next::new(format!("refreshing {count} zones")),
            },
        )
    }

    async fn woken(&mut self) {
        tokio::select! {
            () = self.notifications.wait() => {}
            // The task that has said so ends in a moment; and the ends of many share a pass.
            () = self.ended.notified() => tokio::time::sleep(Duration::from_millis(10)).await,
        }
    }
}
