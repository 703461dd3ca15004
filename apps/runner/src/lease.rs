//! Leases of instances that must never run twice.
//!
//! This node renews them in a file while it is in contact with the leader. A separate process, the guard, reads that
//! file and ends instances whose leases have expired: so an instance ends before another node starts it, also when this
//! node's process was killed.
//!
//! A lease holds for half of the time after which a silent node is given up, counted from before the leader confirmed that the
//! instance is to run. From the moment on when the log has it stop, no lease of it is renewed; the leader waits for the whole of
//! that time until it counts the instance as lost.

use crate::{Assignment, DataLocation, Link, Settings, instances_directory};
use onward_node::{CallError, Live};
use onward_runner_drivers::{InstanceId, Registry, Status, stop_kept};
use onward_statemachine::Revision;
use onward_statemachine::deployments::instances::State;
use onward_statemachine::mutant::{self, Mutant};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File, TryLockError};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;

/// The command of the program that runs [`guard`], with the folder of deployments.
pub const COMMAND: &str = "guard-apps";
const FILE: &str = "leases.json";
/// Held by the guard for as long as it runs.
const LOCK: &str = "guard.lock";
/// How often the guard checks the leases.
const LOOK: Duration = Duration::from_millis(100);
/// How long the guard stays when there is nothing to guard.
const IDLE: Duration = Duration::from_secs(10);
/// How long the guard waits after it could not end an instance.
const AGAIN: Duration = Duration::from_secs(1);

/// Why an instance that must not run twice does not start.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LeaseError {
    #[error("cannot confirm with the leader that this node may run the single-instance app: {0}")]
    Link(#[from] CallError),
    #[error("cannot save the lease that allows this node to run the single-instance app: {0}")]
    Io(#[from] std::io::Error),
}

/// The lease file that the guard reads.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct LeaseRecord {
    /// The time that an instance may take to end, in ms.
    grace_ms: u64,
    /// When each instance ends, in ms since the machine was booted.
    until: BTreeMap<String, u64>,
}

/// The leases that this node holds.
pub(crate) struct Leases {
    link: Arc<dyn Link>,
    drivers: Arc<Registry>,
    folder: PathBuf,
    settings: Live<Settings>,
    /// The program that has [`COMMAND`]; without it there is no guard.
    program: Option<PathBuf>,
    /// Held while the file is written; the last assignment in which there was nothing to lease.
    idle: Mutex<Option<Revision>>,
}

/// The lease state of an instance of this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Claim {
    /// It is to run.
    Runs,
    /// It is to end, by this node or by the guard.
    Ends,
    /// It needs no lease: it may run twice, or has data that keep it here.
    Free,
}

impl Leases {
    pub(crate) fn new(
        link: Arc<dyn Link>,
        drivers: Arc<Registry>,
        folder: PathBuf,
        settings: Live<Settings>,
        program: Option<PathBuf>,
    ) -> Self {
        Leases {
            link,
            drivers,
            folder,
            settings,
            program,
            idle: Mutex::default(),
        }
    }

    /// Renews leases for as long as it is polled.
    pub(crate) async fn keep(&self) {
        loop {
            let span = self.settings.get().lost_after;
            if let Err(error) = self.renew().await {
                tracing::debug!(%error, "cannot renew the leases that allow this node to run single-instance apps");
                // A slow start can outlast both its lease and the guard.
                if !read(&self.folder).until.is_empty() {
                    let _ = self.ensure_guard();
                }
            }
            // Four times in the term of a lease.
            let _ = tokio::time::timeout(span / 8, self.settings.until(|now| now.lost_after != span)).await;
        }
    }

    /// Renews the leases of all instances that are to run here.
    pub(crate) async fn renew(&self) -> Result<(), LeaseError> {
        let mut idle = self.idle.lock().await;
        let latest = self.link.assignment();
        if *idle == Some(latest.revision) {
            return Ok(());
        }
        let before = read(&self.folder).until;
        let leased: Vec<InstanceId> = before.keys().filter_map(|id| InstanceId::parse(id)).collect();
        if claims(&latest, &leased).is_empty() {
            *idle = Some(latest.revision);
            return Ok(());
        }
        let term_ms = self.settings.get().lost_after.as_millis() as u64 / 2;
        let until = since_boot_ms() + term_ms;
        let confirmed = if mutant::on(Mutant::LeaseUnconfirmed) {
            Arc::clone(&latest)
        } else {
            self.link.confirmed_assignment().await?
        };
        let mut held = LeaseRecord {
            grace_ms: term_ms / 2,
            until: BTreeMap::new(),
        };
        for (id, claim) in claims(&confirmed, &leased) {
            let text = id.to_string();
            let until = match claim {
                Claim::Runs => Some(until),
                Claim::Ends if matches!(self.drivers.status(&id).await, Status::Running(_)) => {
                    before.get(&text).copied()
                }
                Claim::Ends | Claim::Free => None,
            };
            held.until.extend(until.map(|until| (text, until)));
        }
        self.write(&held)?;
        if !held.until.is_empty() {
            self.ensure_guard()?;
        }
        Ok(())
    }

    fn write(&self, held: &LeaseRecord) -> std::io::Result<()> {
        // Lost with the machine, as the instances are: it need not be on the disk.
        let (path, new) = (self.folder.join(FILE), self.folder.join("leases.new"));
        let text = serde_json::to_vec(held).expect("leases have nothing that JSON refuses");
        fs::write(&new, text)?;
        fs::rename(new, path)
    }

    /// Starts the guard, unless it runs. It outlives this process.
    fn ensure_guard(&self) -> std::io::Result<()> {
        let Some(program) = &self.program else {
            return Ok(());
        };
        if lock(&self.folder)?.is_none() {
            return Ok(());
        }
        let mut guard = tokio::process::Command::new(program)
            .args([OsStr::new(COMMAND), self.folder.as_os_str()])
            .current_dir("/")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()?;
        // A child that is not waited for stays a zombie.
        tokio::spawn(async move { guard.wait().await });
        Ok(())
    }
}

/// The lease states of a node's instances that must not run twice, and of those that have a lease.
pub fn claims(assignment: &Assignment, leased: &[InstanceId]) -> BTreeMap<InstanceId, Claim> {
    let single = assignment.apps.values().filter(|app| {
        app.declared.is_single() || app.declared.workers.values().any(|worker| worker.is_single())
    });
    single
        .flat_map(|app| app.instances.keys())
        .chain(leased)
        .map(|id| (id.clone(), claim(assignment, id)))
        .collect()
}

/// Whether an instance may run only while its lease is renewed.
pub(crate) fn is_leased(assignment: &Assignment, id: &InstanceId) -> bool {
    claim(assignment, id) != Claim::Free
}

fn claim(assignment: &Assignment, id: &InstanceId) -> Claim {
    let Some((app, row)) = assignment
        .instance(id)
        .filter(|(_, row)| row.state != State::Draining)
    else {
        return Claim::Ends;
    };
    let spec = app.running_as(id.release);
    let may_move =
        spec.backup.failover || *assignment.data(spec.data_owner(&id.app)) == DataLocation::Nowhere;
    if spec.process(&row.process_name).is_single() && may_move {
        Claim::Runs
    } else {
        Claim::Free
    }
}

fn read(folder: &Path) -> LeaseRecord {
    let text = fs::read(folder.join(FILE)).unwrap_or_default();
    serde_json::from_slice(&text).unwrap_or_default()
}

/// The lock of the guard, if it is free.
fn lock(folder: &Path) -> std::io::Result<Option<File>> {
    let file = File::create(folder.join(LOCK))?;
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// The time since the machine was booted, in ms; it goes on while the machine sleeps.
fn since_boot_ms() -> u64 {
    let text = fs::read_to_string("/proc/uptime").unwrap_or_default();
    let seconds: f64 = text
        .split(' ')
        .next()
        .and_then(|text| text.parse().ok())
        .unwrap_or(0.0);
    (seconds * 1000.0) as u64
}

/// Ends instances whose leases are over, until there are none to look after. `folder` is that of deployments.
pub async fn guard(folder: &Path) -> std::io::Result<()> {
    let Some(mut held) = lock(folder)? else {
        return Ok(());
    };
    // Keyed by the deadline too, because a lease that is renewed after it expired can expire again.
    let mut ending: BTreeMap<(String, u64), JoinHandle<()>> = BTreeMap::new();
    let mut idle = Duration::ZERO;
    loop {
        let leases = read(folder);
        let (now, grace) = (since_boot_ms(), Duration::from_millis(leases.grace_ms));
        let over = leases.until.iter().filter(|(_, until)| **until <= now);
        for (id, &until) in over {
            if let Some(instance) = InstanceId::parse(id) {
                let end = || tokio::spawn(end(folder.to_owned(), instance, until, grace));
                ending.entry((id.clone(), until)).or_insert_with(end);
            }
        }
        ending.retain(|(id, until), task| leases.until.get(id) == Some(until) || !task.is_finished());
        let ended = |(id, until): (&String, &u64)| {
            ending
                .get(&(id.clone(), *until))
                .is_some_and(JoinHandle::is_finished)
        };
        let busy = !leases.until.iter().all(ended);
        idle = if busy { Duration::ZERO } else { idle + LOOK };
        if idle > IDLE || !folder.join(FILE).exists() {
            // A node that writes now finds either this guard or none.
            drop(held);
            match lock(folder) {
                Ok(Some(lock)) if read(folder) != leases => held = lock,
                _ => return Ok(()),
            }
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Ends an instance whose lease expired at `until`, and says why in its log.
async fn end(folder: PathBuf, id: InstanceId, until: u64, grace: Duration) {
    let instances = instances_directory(&folder);
    let log = File::options().append(true).open(id.home(&instances).join("log"));
    if let Ok(mut log) = log {
        let _ = writeln!(
            log,
            "onward: stopping this single-instance app (`single`) because the node lost contact with the \
             cluster"
        );
    }
    while stop_kept(&instances, vec![id.clone()], grace).await.is_err() {
        tokio::time::sleep(AGAIN).await;
    }
    // An instance that was still starting appears later. The task ends with the guard at the latest.
    tokio::spawn(async move {
        while read(&folder).until.get(&id.to_string()) == Some(&until) {
            let _ = stop_kept(&instances, vec![id.clone()], grace).await;
            tokio::time::sleep(LOOK).await;
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_lease_that_is_renewed_after_it_expired_is_enforced_again() {
        let directory = tempfile::tempdir().unwrap();
        let folder = directory.path();
        let id = InstanceId::parse("web/1/2@3").unwrap();
        let home = id.home(&instances_directory(folder));
        fs::create_dir_all(&home).unwrap();
        File::create(home.join("log")).unwrap();
        let stops = || fs::read_to_string(home.join("log")).unwrap().lines().count() as u64;
        let expire_twice = async {
            for until in [1, 2] {
                let record = LeaseRecord {
                    grace_ms: 0,
                    until: [(id.to_string(), until)].into(),
                };
                fs::write(folder.join(FILE), serde_json::to_vec(&record).unwrap()).unwrap();
                while stops() < until {
                    tokio::time::sleep(LOOK).await;
                }
            }
        };
        tokio::select! {
            biased;
            () = expire_twice => assert_eq!(stops(), 2),
            ended = guard(folder) => panic!("the guard ignored a lease: {ended:?}"),
        }
    }
}
